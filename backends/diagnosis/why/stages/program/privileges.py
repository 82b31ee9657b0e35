"""What a program needs from its node: the Docker socket, capabilities, devices and addresses."""

from __future__ import annotations

import re

from backends.diagnosis.fix import NO_FIX
from backends.diagnosis.why import fixes, process
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.queries import NodeOutputQuery
from backends.diagnosis.why.stages.program.log import LogRule, path_in
from backends.model import MountSpec
from backends.model.spec import mapping, nested

_SOCKET = "/var/run/docker.sock"
_ROOT_ACCESS = "Access to the Docker socket amounts to root on the node."
#: An entry point that prepares files and then leaves root needs all of these.
_ENTRYPOINT = ("CHOWN", "DAC_OVERRIDE", "FOWNER", "SETGID", "SETUID")
#: An operation, its capabilities, and whether containers have them by default.
_CAPABILITIES = (
    (r"chown|chmod|changing (owner|permission)|set(res|e)?[ug]id|(set|init) ?groups|switching to", _ENTRYPOINT, True),
    (r"\bping\b|raw socket", ("NET_RAW",), True),
    (r"chroot|change root", ("SYS_CHROOT",), True),
    (r"mknod", ("MKNOD",), True),
    (r"iptables|\bnft\b|netlink|SIOC[SA]|TUNSETIFF|NET_ADMIN", ("NET_ADMIN",), False),
    (r"\bmount(ing)?\b|unshare|sethostname|new namespace|SYS_ADMIN", ("SYS_ADMIN",), False),
    (r"mlock|lock memory|IPC_LOCK", ("IPC_LOCK",), False),
    (r"setrlimit|ulimit|setting limit", ("SYS_RESOURCE",), False),
    (r"setpriority|sched_set|\bnice\b", ("SYS_NICE",), False),
    (r"adjtime|settime|set date", ("SYS_TIME",), False),
    (r"ptrace", ("SYS_PTRACE",), False),
)


def _socket(case: Case, match: re.Match[str]) -> Explanation | None:
    path = match[1] or _SOCKET
    if not any(process.mount_at(case, each) for each in (path, path.removeprefix("/var"), f"/var{path}")):
        fix = fixes.remount(case, MountSpec(type="bind", source=_SOCKET, target=path)).warned(_ROOT_ACCESS)
        message = f"the program needs the Docker socket, which is not mounted at {path}"
        return Explanation(Cause.DOCKER_SOCKET, message, (), fix, confirmed=True)
    if not re.search("denied|EACCES", match.string, re.I):
        return None
    mount = process.mount_at(case, path)
    source = mount.source if mount and mount.target == path else _SOCKET
    gid = (case.ask(NodeOutputQuery(case.task.node_id, ("stat", "-Lc%g", source))) or "").strip()
    if gid in (process.spec(case).get("Groups") or ()):
        return None
    fix = case.update("--group-add", gid or "GID", placeholders=() if gid else ("GID",)).warned(_ROOT_ACCESS)
    message = f"the program's user is not in the group of the Docker socket on {case.node}"
    advice = "" if gid else f"GID is the output of stat -c %g {source} on {case.node}."
    return Explanation(Cause.DOCKER_SOCKET, message, (), fix, advice, bool(gid and process.user_ids(case)[0]))


def _on_worker(case: Case, match: re.Match[str]) -> Explanation | None:
    if (node := case.snapshot.nodes.get(case.task.node_id)) is None or node.role == "manager":
        return None
    message = f"the program needs a manager's Docker socket, but runs on the worker {case.node}"
    fix = fixes.move(case, "node.role==manager")
    advice = "" if fix else f"Copy its data from {case.node} to a manager, and constrain it to that node."
    return Explanation(Cause.NEEDS_MANAGER, message, (), fix, advice, True)


def _api_version(case: Case, match: re.Match[str]) -> Explanation:
    used, age, supported = match.groups()
    message = f"the program uses Docker API {used}, which is too {age} for the engine on {case.node}"
    is_set = process.environment(case).get("DOCKER_API_VERSION") == used
    advice = "" if is_set else f"If the program ignores this variable, use a release that supports API {supported}."
    fix = fixes.set_variable(case, "DOCKER_API_VERSION", supported)
    return Explanation(Cause.DOCKER_API_VERSION, message, (), fix, advice, is_set)


def _capability(case: Case, match: re.Match[str]) -> Explanation | None:
    operation = re.sub(r"/\S+", "", match.string)
    if re.search(r"(?i)\s40[13]\s|mount error\(13\)", operation):  # a server has refused
        return None
    names, is_default = next((row[1:] for row in _CAPABILITIES if re.search(row[0], operation, re.I)), ((), True))
    if not names and path_in(match):
        names = ("DAC_OVERRIDE",)
    lacking = [name for name in names if not process.is_listed(name, case.service.cap_add)]
    lacking = [name for name in lacking if not is_default or process.is_listed(name, case.service.cap_drop)]
    user = case.service.user or case.config.get("User") or "root"
    if not lacking or user.partition(":")[0] not in ("0", "root"):  # only root gets added capabilities
        return None
    reason = "its settings drop" if is_default else "containers lack by default"
    message = (
        f"the program needs {'capabilities such as' if lacking[1:] else 'the capability'} {lacking[0]}, which {reason}"
    )
    fix = case.update(*(word for name in lacking for word in ("--cap-add", name)))
    advice = "Swarm ignores privileged: true." if case.in_swarm and not is_default else ""
    fix = fix.warned("Gives the program more privileges.")
    is_dropped = process.is_listed(lacking[0], case.service.cap_drop)
    return Explanation(Cause.CAPABILITY, message, (), fix, advice, is_dropped)


def _device(case: Case, match: re.Match[str]) -> Explanation:
    if not case.in_swarm:
        advice = f"Create the container with --device {match[0]}."
        return Explanation(Cause.DEVICE, f"the program cannot use the device {match[0]}", advice=advice)
    message = f"the program cannot use {match[0]}, because Swarm passes no devices to services"
    advice = f"Swarm ignores devices and privileged. Run the program as a container with --device {match[0]}."
    return Explanation(Cause.DEVICE, message, advice=advice, confirmed=not process.mount_at(case, match[0]))


def _is_on_host_network(case: Case) -> bool:
    return any(network.network_name == "host" for network in case.task.networks)


def _port(case: Case, line: str) -> str:
    """Returns "port 80", or "its port"."""
    match = re.search(r"(?:\.\d+:|[] :*]:|port |', )(\d{2,5})\b", line)
    match = match or re.search(r"(?:-p |port[ =])(\d{2,5})\b", " ".join(process.command(case)))
    return f"port {match[1]}" if match else "its port"


def _low_port(case: Case, match: re.Match[str]) -> Explanation | None:
    setting, port = "net.ipv4.ip_unprivileged_port_start", _port(case, match.string)
    if path_in(match):
        return None
    if nested(process.spec(case), "Sysctls", setting) not in (None, "0"):
        fix = case.update("--sysctl-add", f"{setting}=0")
    elif _is_on_host_network(case):
        more = ("--cap-add", "NET_BIND_SERVICE") if process.is_listed("NET_BIND_SERVICE", case.service.cap_drop) else ()
        fix = case.update("--user", "0", *more).warned("The program runs as root.")
    else:
        return None
    message = f"the program may not listen on {port}: ports below 1024 need root with NET_BIND_SERVICE"
    return Explanation(Cause.PRIVILEGED_PORT, message, (), fix, "Or use a port above 1023.", True)


def _address_in_use(case: Case, match: re.Match[str]) -> Explanation | None:
    port, cause = _port(case, match.string), Cause.LISTEN_CONFLICT
    if path_in(match):
        return None
    if not _is_on_host_network(case):
        advice = "Remove the second start of the server, or the second listener in its configuration."
        return Explanation(cause, f"{port} is opened twice inside the container", advice=advice)
    if rival := next((task for task in process.rivals(case, case.service) if task.node_id == case.task.node_id), None):
        message = f"another of its tasks holds {port} on the host network of {case.node}"
        if rival.slot == case.task.slot:
            return Explanation(cause, message, (), fixes.stop_first(case), confirmed=True)
        advice = "Each replica then needs a node of its own."
        return Explanation(cause, message, (), case.update("--replicas-max-per-node", 1), advice, True)
    advice = f"Free the port, or give the program another port. {process.unknown_holder(case, 'sudo ss -lntup')}"
    message = f"another process holds {port} on {case.node}, and it uses the host network"
    return Explanation(cause, message, advice=advice, confirmed=True)


def _foreign_address(case: Case, match: re.Match[str]) -> Explanation | None:
    host = match.groupdict().get("host")
    if not host and (not re.search("(?i)bind|listen|Errno 99", match.string) or "connect" in match.string.lower()):
        return None
    words, variables = process.command(case), mapping(case.service.env)
    listeners = (value for name, value in variables.items() if re.search("BIND|LISTEN|^HOST$", name))
    named = re.search(r"\b(?!0\.|127\.)\d+(\.\d+){3}\b", " ".join((match.string, *listeners, *words)))
    address, fix = host or (named[0] if named else "an address"), NO_FIX
    pattern = rf"\b{re.escape(address)}\b"
    if host:  # a name may also be that of a module, or part of a URL
        pattern = rf"(?<![\w./@-])\[?{re.escape(host)}\]?(?=:{match['port']}\b)"
    if (changed := tuple(re.sub(pattern, "0.0.0.0", word) for word in words)) != words:
        fix = fixes.set_command(case, changed)
    elif len(names := [name for name, value in variables.items() if re.search(pattern, value)]) == 1:
        fix = fixes.set_variable(case, names[0], re.sub(pattern, "0.0.0.0", variables[names[0]]))
    message = f"the program tries to listen on {address}, which its container does not have"
    fix = fix and fix.warned("The program listens on all its networks.")
    return Explanation(Cause.LISTEN_ADDRESS, message, (), fix, "Make it listen on 0.0.0.0.", bool(fix))


LOG_RULES: tuple[LogRule, ...] = (
    (r"not a swarm manager", _on_worker),
    (r"client version (1\.\d+) is too (old|new)\. M\w+ supported API version is (1\.\d+)", _api_version),
    (
        r"^(?=.*(?:can.?t|not|no such|denied|unable|fail|error)).*?((?:/\w+)+/docker\.sock)"
        r"|fetching server API version.*(?:No such file|denied)",
        _socket,
    ),
    (r"^(?=.*\b(bind|listen)).*(permission denied|EACCES)", _low_port),
    (r"address (already )?in use", _address_in_use),
    (r"can(not|'t) assign requested address|address not available", _foreign_address),
    (r"Invalid address: \('(?P<host>[\w.:-]+)', (?P<port>\d+)\)", _foreign_address),
    (
        r"/dev/(net/tun|fuse|kvm|dri|snd|tty[A-Z]|serial|video|gpio|i2c|nvidia)[\w/-]*(?=.*(no such|not permitted))",
        _device,
    ),
    (r"operation not permitted|permission denied|failed to lock memory", _capability),
)
