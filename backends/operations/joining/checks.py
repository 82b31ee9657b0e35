"""Pure functions that decide whether a machine can join the swarm, from the results of its preflight tests."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from backends.model import EngineInfo, Node, Snapshot
from backends.model.spec import mapping
from backends.nodes.swarm_ports import GOSSIP_PORT, MANAGER_PORT, data_path_port, manager_port
from backends.operations.joining.machine import Facts
from backends.operations.joining.ports import PortResults, Probe, Reachability
from backends.state.data.advice import advised_pin
from backends.state.data.freeing import freed
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import listing, plural

#: Clock skew in seconds that causes a warning, and the skew at which a new node certificate may not be valid yet
#: (swarmkit backdates certificates by an hour).
WARN_SKEW, MAX_SKEW = 1.0, 3300.0


class CheckState(StrEnum):
    OK = "ok"
    WARN = "warn"
    """The machine can join, with a warning."""
    FAIL = "fail"
    """The machine would not work properly as a swarm node, so the user must confirm the join."""
    STOP = "stop"
    """The machine cannot join until the problem is fixed."""
    UNKNOWN = "unknown"
    """Not tested; the message gives the reason."""
    WAIT = "wait"
    """Still being tested."""
    NONE = "none"
    """Skipped, because an earlier check failed."""


@dataclass(frozen=True, slots=True)
class Check:
    """The result of one check that runs before a machine joins the swarm, such as the check for clock skew."""

    id: str
    """``ssh``, ``engine``, ``swarm``, ``name``, ``clock``, ``modules``, ``managers``, ``data``, or a port such as
    ``7946/udp``.
    """
    state: CheckState
    short: str = ""
    """Short text for a table cell."""
    message: str = ""
    """The full description of the check's result; may be empty."""
    fix: str = ""
    """Command that fixes the problem when run on the machine; empty if there is none."""


@dataclass(frozen=True, slots=True)
class PreflightResults:
    """Data collected so far about a machine that is about to join the swarm. Fields are ``None`` until known."""

    login: str = ""
    problem: BackendError | None = None
    """The connection error, if the machine is unreachable."""
    rtt: float | None = None
    """Round trip time in seconds."""
    facts: Facts | None = None
    engine: EngineInfo | None = None
    engine_problem: BackendError | None = None
    ports: PortResults | None = None
    ahead: float | None = None
    """Seconds by which the joining machine's clock is ahead of the manager's clock."""


def ports_of(snapshot: Snapshot) -> tuple[tuple[int, str], ...]:
    """Returns (port, protocol) for the swarm's manager, gossip and VXLAN ports, which are tested before a join."""
    managers = manager_port(snapshot.nodes.get(snapshot.node_id))
    return ((managers, "tcp"), (GOSSIP_PORT, "tcp"), (GOSSIP_PORT, "udp"), (data_path_port(snapshot), "udp"))


def evaluate(
    preflight: PreflightResults, role: str, snapshot: Snapshot, *, other_managers: int = 0
) -> tuple[Check, ...]:
    """Evaluates whether a machine can join the swarm, from the test results in ``preflight``.

    Returns a ``Check`` for each requirement, such as SSH access or an open port. ``role`` is ``worker`` or ``manager``.
    ``other_managers`` is the number of other machines that will join as managers.
    """
    checks = [_ssh(preflight)]
    blocked = CheckState.NONE if preflight.problem is not None else CheckState.WAIT
    info = preflight.engine
    if info is None:
        if preflight.engine_problem is not None:
            checks.append(Check("engine", CheckState.STOP, "none", preflight.engine_problem.with_hint))
            blocked = CheckState.NONE
        else:
            checks.append(Check("engine", blocked))
        checks += [Check(id, blocked) for id in ("swarm", "name")]
    else:
        checks += [_engine(info, snapshot), _membership(info, snapshot), _name(info, snapshot)]
        checks += _data(info, role, snapshot)
    checks.append(_clock(preflight) if preflight.facts is not None else Check("clock", blocked))
    ports = preflight.ports
    if ports is not None and info is not None and info.swarm.state not in ("", "inactive"):
        ports = replace(ports, busy=())  # its own engine uses them
    if ports is None:
        checks += [Check(f"{port}/{protocol}", blocked) for port, protocol in ports_of(snapshot)]
    else:
        checks += [_port(ports, port, protocol, role) for port, protocol in ports_of(snapshot)]
    checks.append(_modules(preflight.facts) if preflight.facts is not None else Check("modules", blocked))
    if role == "manager":
        checks += _managers(snapshot, other_managers)
    return tuple(checks)


def _ssh(preflight: PreflightResults) -> Check:
    if preflight.problem is not None:
        short = {"HostKeyChanged": "key", "HostKeyUnknown": "key", "HostKeyRevoked": "key", "AuthRefused": "login"}
        kind = type(preflight.problem).__name__
        return Check("ssh", CheckState.STOP, short.get(kind, "none"), preflight.problem.with_hint)
    if preflight.rtt is None:
        return Check("ssh", CheckState.WAIT)
    return Check("ssh", CheckState.OK, f"{max(1, round(preflight.rtt * 1000))} ms")


def _engine(info: EngineInfo, snapshot: Snapshot) -> Check:
    if info.live_restore:
        return Check(
            "engine",
            CheckState.STOP,
            info.version,
            "live-restore is enabled, which is incompatible with swarm mode.",
            info.live_restore_fix,
        )
    short = info.version.partition("+")[0]
    versions = [node.engine_version for node in snapshot.nodes.values() if node.engine_version]
    usual = max(set(versions), key=versions.count) if versions else info.version
    if info.version != usual:
        also = [node.name for node in snapshot.nodes.values() if node.engine_version == info.version]
        tail = f"; {listing(also, 3)} {'is' if len(also) == 1 else 'are'} also on that version" if also else ""
        nodes = plural(versions.count(usual), "node")
        message = f"{info.version}; the swarm runs {usual} on {nodes}. It can join{tail}."
        return Check("engine", CheckState.WARN, short, message)
    return Check("engine", CheckState.OK, short)


def _membership(info: EngineInfo, snapshot: Snapshot) -> Check:
    member, own = info.swarm, snapshot.engine.swarm if snapshot.engine is not None else None
    if member.state in ("", "inactive"):
        return Check("swarm", CheckState.OK, "none")
    if member.node_id in snapshot.nodes or (
        own is not None and member.cluster_id and member.cluster_id == own.cluster_id
    ):
        return Check("swarm", CheckState.STOP, "this", "It is already a node of this swarm.")
    leave = "docker swarm leave --force"
    if member.state == "pending":
        short, message = "pending", "It is already trying to join a swarm; abort that first."
    elif member.state == "locked":
        short, message = "locked", "It is already a manager of a swarm, and is locked (autolock)."
    elif member.state == "error" and not member.node_id:
        reason = member.error or "no reason given"
        short, message = "error", f"It failed to join a swarm, or cannot work as a swarm node: {reason}."
    else:
        managers = listing([address for _, address in member.remote_managers], 2)
        managed = f", managed by {managers}" if managers else ""
        short, message = "other", f"It is in another swarm{managed}: {member.error or member.state}."
        if member.control_available:
            message += " It is a manager there: leaving may break that swarm's quorum or destroy the swarm."
        else:
            leave = "docker swarm leave"
    return Check("swarm", CheckState.STOP, short, message, leave)


def _name(info: EngineInfo, snapshot: Snapshot) -> Check:
    same = [node for node in snapshot.nodes.values() if node.hostname == info.name and node.id != info.swarm.node_id]
    if not same:
        return Check("name", CheckState.OK, "free")
    if all(node.state == "down" for node in same):
        message = (
            f"A node named {info.name} exists and is down. If that was this machine, remove the old node afterwards."
        )
        return Check("name", CheckState.WARN, "down", message)
    message = (
        f"Its host name, {info.name}, is already used by a node of this swarm: the two would be hard to tell apart."
    )
    return Check(
        "name", CheckState.FAIL, "taken", message, f"hostnamectl set-hostname {_suggest_name(info.name, snapshot)}"
    )


def _suggest_name(name: str, snapshot: Snapshot) -> str:
    """Returns a numbered variant of the host name ``name`` that no swarm node has, such as ``worker3``."""
    stem = name.rstrip("0123456789") or f"{name}-"
    taken = {node.hostname for node in snapshot.nodes.values()}
    return next(text for text in (f"{stem}{number}" for number in range(1, 10_000)) if text not in taken)


def _clock(preflight: PreflightResults) -> Check:
    ahead, uncertainty = preflight.ahead, preflight.facts.uncertainty if preflight.facts is not None else 0.0
    if ahead is None:
        return Check("clock", CheckState.UNKNOWN, "", "Its clock could not be read: not tested.")
    short = f"{'+' if ahead >= 0 else '−'}{_span(abs(ahead))}" if abs(ahead) > uncertainty else f"±{_span(uncertainty)}"
    if abs(ahead) - uncertainty <= WARN_SKEW:
        return Check("clock", CheckState.OK, short)
    where = "ahead of" if ahead > 0 else "behind"
    message = f"Its clock is {_span(abs(ahead))} {where} this manager's"
    fix = "timedatectl set-ntp true"
    if abs(ahead) >= MAX_SKEW:
        return Check("clock", CheckState.FAIL, short, f"{message}: certificates may not be valid there.", fix)
    return Check("clock", CheckState.WARN, short, f"{message}: event and log timestamps will be off.", fix)


def _span(seconds: float) -> str:
    if seconds < 0.9995:
        return f"{round(seconds * 1000)} ms"
    if seconds < 120:
        return f"{seconds:.1f} s"
    return f"{round(seconds / 60)} min" if seconds < 7200 else f"{round(seconds / 3600)} h"


def _modules(facts: Facts) -> Check:
    if not facts.missing:
        return Check("modules", CheckState.OK)
    effect_of = {
        "vxlan": "overlay networks will not work",
        "ip_vs": "virtual IPs and the routing mesh will not work",
        "br_netfilter": "overlay traffic may bypass the firewall",
    }
    effects = "; ".join(effect_of[name] for name in facts.missing if name in effect_of)
    names = listing(facts.missing, 3)
    fix = command_line("modprobe -a" if len(facts.missing) > 1 else "modprobe", *facts.missing)
    return Check("modules", CheckState.WARN, names, f"Its kernel lacks {names}: {effects}.", fix)


def _port(ports: PortResults, port: int, protocol: str, role: str) -> Check:
    id = f"{port}/{protocol}"
    managers = protocol == "tcp" and port != GOSSIP_PORT
    # Managers may use different ports, but a joining machine uses the default one.
    probes = [
        p for p in ports.probes if p.protocol == protocol and (p.port != GOSSIP_PORT if managers else p.port == port)
    ]
    if protocol == "tcp" and (MANAGER_PORT if managers else port) in ports.busy:
        message = "Another program uses this port there: the engine would not be able to listen on it."
        return Check(id, CheckState.FAIL, "in use", message)
    if managers and role == "worker":
        # Only managers listen on this port, so a worker needs the inbound direction only after a promotion.
        probes = [p for p in probes if not p.inbound] or probes
    inbound = [p for p in probes if p.inbound and p.result is Reachability.NO]
    outbound = [p for p in probes if not p.inbound and p.result is Reachability.NO]
    if inbound or outbound:
        arrow = "⇄" if inbound and outbound else "→" if inbound else "←"
        sentences = list(_describe_failures(protocol, probes, inbound, outbound))
        failed = {(p.port, p.protocol) for p in (*inbound, *outbound)}
        fixes = [fix for fix in ports.fixes if (fix.port, fix.protocol) in failed]
        # A check shows only one fix. If another is needed, it appears when the checks are run again.
        command = fixes[0].command if fixes else ""
        if nodes := [fix.node for fix in fixes if fix.command == command and fix.node and fixes[0].node]:
            sentences.append(f"Run the fix on {listing(nodes, 3)}.")
        return Check(id, CheckState.FAIL, arrow, " ".join(sentences), command)
    if not probes:
        return Check(id, CheckState.UNKNOWN, "", "Not tested: no swarm node could run the test.")
    unknown = [p for p in probes if p.result is Reachability.UNKNOWN]
    if unknown:
        state = CheckState.UNKNOWN if len(unknown) == len(probes) else CheckState.OK
        return Check(id, state, "?" if state is CheckState.OK else "", f"Not tested {_untested(unknown)}.")
    return Check(id, CheckState.OK)


def _untested(probes: Sequence[Probe]) -> str:
    """Lists the nodes with which a port could not be tested, and the reasons.

    The text follows the words "Not tested". An example is ``with node worker-4: its host key has changed``.
    """
    by_reason: dict[str, dict[str, None]] = {}
    for probe in probes:
        by_reason.setdefault(probe.note, {})[probe.node] = None
    return "; ".join(
        f"with {'node' if len(nodes) == 1 else 'nodes'} {listing(list(nodes), 3)}: {reason}"
        for reason, nodes in by_reason.items()
    )


def _describe_failures(
    protocol: str, probes: Sequence[Probe], inbound: Sequence[Probe], outbound: Sequence[Probe]
) -> Iterator[str]:
    """Yields sentences that describe the failed tests of one port, and say which firewall to check.

    ``probes`` are all tests of the port. ``inbound`` are the failed tests to the new node, and ``outbound`` are the
    failed tests from it.
    """
    verb = "No packets arrive" if protocol == "udp" else "No connection"
    if inbound:
        tested = sum(1 for p in probes if p.inbound and p.result is not Reachability.UNKNOWN)
        everyone = len(inbound) == tested and tested > 1
        sources = f"any of {plural(tested, 'node')}" if everyone else listing([p.node for p in inbound], 3)
        yield f"{verb} from {sources} to the new node ({inbound[0].note})."
    if outbound:
        yield f"{verb} from the new node to {listing([p.node for p in outbound], 3)} ({outbound[0].note})."
    if not outbound and any(p.result is Reachability.YES for p in probes if not p.inbound):
        yield "The other direction works: check the firewall on or in front of the new node."
    elif not inbound:
        where = outbound[0].node if len(outbound) == 1 else "the nodes"
        yield f"Check the firewall on {where}, or the outbound rules on the new node."


def _managers(snapshot: Snapshot, other_managers: int) -> Iterator[Check]:
    before = sum(1 for node in snapshot.nodes.values() if node.role == "manager")
    after = before + other_managers + 1
    if after % 2:
        return
    message = (
        f"{after} managers are no more fault-tolerant than {after - 1} managers. An odd number is better: "
        f"add one more manager to make {after + 1}, or join the new node as a worker."
    )
    yield Check("managers", CheckState.WARN, f"{after}", message)


def _data(info: EngineInfo, role: str, snapshot: Snapshot) -> Iterator[Check]:
    node = Node(
        id="joining",
        hostname=info.name,
        role=role,
        os=info.os_type,
        architecture=info.architecture,
        engine_labels=mapping(info.labels),
    )
    if warning := new_node_warning(node, snapshot):
        yield Check("data", CheckState.WARN, "", warning)


def new_node_warning(node: Node, snapshot: Snapshot) -> str:
    """Names the services that could start on a new node without their data; empty if there are none."""
    after = replace(snapshot, nodes={**snapshot.nodes, node.id: node})
    if not (names := sorted(service.name for service, _ in freed(snapshot, after))):
        return ""
    pin = advised_pin(names[0] if len(names) == 1 else "SERVICE")
    return f"{listing(names, 8)} may then start on the new node, without the local data. To pin first, run {pin}"


def worst(checks: Sequence[Check]) -> CheckState:
    """Returns the most severe state among ``checks``: ``STOP``, then ``FAIL``, then ``WAIT``, otherwise ``OK``."""
    marks = {check.state for check in checks}
    return next((mark for mark in (CheckState.STOP, CheckState.FAIL, CheckState.WAIT) if mark in marks), CheckState.OK)
