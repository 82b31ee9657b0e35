"""``docker run`` and ``docker create``: from a request to what the CLI sends (docker/cli ``cli/command/container``)."""

from __future__ import annotations

import asyncio
import copy
import json
import os
from collections.abc import Sequence
from typing import Any
from urllib.parse import parse_qs

from backends.api import Json
from backends.change.cli.check_values import capability
from backends.change.cli.flag_error import BadCommand, FlagError, refuse
from backends.change.cli.image_reference import name_and_tag, reference_error
from backends.change.cli.surroundings import Surroundings, newer
from backends.change.cli.value_types import cut
from backends.change.container import compile
from backends.change.container.run_requests import ContainerCreate, ContainerRun
from backends.change.network import compile as network_compile
from backends.change.service.container_parts import HEALTH, ULIMITS, env_file, resolved
from backends.change.service.mounts import MOUNTS
from backends.change.service.parts import Build, Given
from backends.change.spec import Spec, as_object, assign, nested
from backends.change.steps import ApiCall, Lookup, Recorder, WriteResult, query, segment
from backends.errors import BackendError, NotFound
from backends.quoting import command_line

CREATED = "{id}"
"""Stands for the ID of the new container where it is started."""
#: Networks that every engine has.
PREDEFINED = ("default", "bridge", "host", "none")
_API_SOCKET = "/var/run/docker.sock"
#: API version from which a container can be created with several networks.
_SEVERAL_NETWORKS = "1.44"
#: Fields that are sent only where they were given, though they may be false or zero.
_POINTERS = frozenset({"Init", "StopTimeout"})
#: What the CLI sends without any flag.
_HOST: Spec = {
    **dict.fromkeys(
        (
            *("Binds", "CapAdd", "CapDrop", "DeviceCgroupRules", "DeviceRequests", "ExtraHosts", "GroupAdd", "Links"),
            *("Dns", "MaskedPaths", "ReadonlyPaths", "SecurityOpt", "VolumesFrom"),
        )
    ),
    **dict.fromkeys(
        (
            *("Cgroup", "CgroupParent", "CgroupnsMode", "ContainerIDFile", "CpusetCpus", "CpusetMems", "IpcMode"),
            *("Isolation", "PidMode", "UTSMode", "UsernsMode", "VolumeDriver"),
        ),
        "",
    ),
    **dict.fromkeys(
        (
            *("BlkioWeight", "CpuCount", "CpuPercent", "CpuPeriod", "CpuQuota", "CpuRealtimePeriod", "CpuShares"),
            *("CpuRealtimeRuntime", "IOMaximumBandwidth", "IOMaximumIOps", "Memory", "MemoryReservation"),
            *("MemorySwap", "NanoCpus", "OomScoreAdj", "PidsLimit", "ShmSize"),
        ),
        0,
    ),
    **dict.fromkeys(
        ("AutoRemove", "OomKillDisable", "Privileged", "PublishAllPorts", "ReadonlyRootfs"),
        False,
    ),
    **{
        name: []
        for name in (
            *("BlkioDeviceReadBps", "BlkioDeviceReadIOps", "BlkioDeviceWriteBps", "BlkioDeviceWriteIOps"),
            *("BlkioWeightDevice", "Devices", "DnsOptions", "DnsSearch", "Ulimits"),
        )
    },
    "ConsoleSize": [0, 0],
    "LogConfig": {"Type": "", "Config": {}},
    "MemorySwappiness": -1,
    "NetworkMode": "default",
    "PortBindings": {},
    "RestartPolicy": {"Name": "no", "MaximumRetryCount": 0},
}
_CONTAINER: Spec = {
    **dict.fromkeys(("Hostname", "Domainname", "User", "WorkingDir"), ""),
    **dict.fromkeys(("AttachStdin", "AttachStdout", "AttachStderr", "Tty", "OpenStdin", "StdinOnce"), False),
    **dict.fromkeys(("Env", "Cmd", "Entrypoint")),
    "HostConfig": _HOST,
}


def new_container(request: ContainerCreate, around: Surroundings) -> Spec:
    """The body of ``POST /containers/create``. Raises ``BadCommand`` with all that is wrong."""
    wrong = reference_error(request.image)
    if wrong:
        raise refuse(wrong, "IMAGE", "such as nginx:1.27")
    given = request.options.parsed(request.flags)
    body = copy.deepcopy(_CONTAINER)
    host = body["HostConfig"]
    body |= {"Image": request.image, "Cmd": list(request.command) or None}
    for name, values in given.items():
        flag = request.flags[name]
        if flag.part is not None:
            value = values[-1] if not flag.repeatable else dict(values) if type(values[0]) is tuple else list(values)
            _put(body, flag.part.split("."), value)
    errors: list[FlagError] = []
    for fill in (_fill_process, _fill_storage, _fill_ports, _fill_security, _fill_networks):
        try:
            fill(body, host, given, around)
        except BadCommand as refused:
            errors += refused.errors
    if errors:
        raise BadCommand(*errors)
    if host["AutoRemove"] and host["RestartPolicy"]["Name"] not in ("", "no"):
        raise refuse("conflicting options: cannot specify both --restart and --rm", "restart", "one or the other")
    if not isinstance(request, ContainerRun):
        streams = given.get("attach", ("stdout", "stderr"))
        body |= {"AttachStdout": "stdout" in streams, "AttachStderr": "stderr" in streams}
        body["AttachStdin"] = body["OpenStdin"] or "stdin" in streams
        body["StdinOnce"] = body["OpenStdin"]
    return body


def _put(body: Spec, path: Sequence[str], value: Any) -> None:
    for key in path[:-1]:
        body = body[key]
    if value or path[-1] in body or path[-1] in _POINTERS:
        body[path[-1]] = value


def _fill_process(body: Spec, host: Spec, given: Given, around: Surroundings) -> None:
    """Environment, labels, entry point and health check."""
    files = [line for path in given.get("env-file", ()) for line in _lines(path, "env-file", around, around.environ)]
    typed = {text.partition("=")[0]: text for text in resolved(given.get("env", ()), around.environ)}
    body["Env"] = [*files, *typed.values()] or None
    labels = [line for path in given.get("label-file", ()) for line in _lines(path, "label-file", around, {})]
    body["Labels"] = dict(map(cut, [*labels, *given.get("label", ())]))
    if "entrypoint" in given:
        body["Entrypoint"] = [given["entrypoint"][-1]]
    build = Build({}, around)
    health = {name: values for name, values in given.items() if "health" in name and values[-1]}
    if health:
        HEALTH.create(build, health)
        assign(body, "Healthcheck", build.container.get("Healthcheck"))


def _lines(path: str, flag: str, around: Surroundings, environ: Any) -> list[str]:
    return env_file(around.text(path, flag), path, environ, flag)


def _fill_storage(body: Spec, host: Spec, given: Given, around: Surroundings) -> None:
    """Volumes, mounts and devices."""
    volumes = dict.fromkeys(given.get("volume", ()))
    body["Volumes"] = {text: {} for source, text in volumes if not source}
    host["Binds"] = [
        around.absolute(source) + text[len(source) :] if source.startswith(".") else text
        for source, text in volumes
        if source
    ] or None
    if "mount" in given:
        build = Build({}, around)
        MOUNTS.create(build, given)
        assign(host, "Mounts", build.container.get("Mounts"))
    if given.get("use-api-socket", (False,))[-1]:
        socket = {"Type": "bind", "Source": _API_SOCKET, "Target": _API_SOCKET, "BindOptions": {}}
        host["Mounts"] = [*host.get("Mounts", ()), socket]
    devices = given.get("device", ())
    host["Devices"] = [device for device in devices if isinstance(device, dict)]
    of_vendors = [device for device in devices if isinstance(device, str)]
    requests = [*given.get("gpus", ())]
    if of_vendors:
        empty = {"Count": 0, "Capabilities": None, "Options": None}
        requests.append({"Driver": "cdi", "DeviceIDs": of_vendors, **empty})
    host["DeviceRequests"] = requests or None


def _fill_ports(body: Spec, host: Spec, given: Given, around: Surroundings) -> None:
    exposed = {}
    for port, binding in (one for ports in given.get("publish", ()) for one in ports):
        host["PortBindings"].setdefault(port, []).append(binding)
        exposed[port] = Spec()
    exposed |= {port: Spec() for ports in given.get("expose", ()) for port in ports}
    assign(body, "ExposedPorts", exposed)


def _fill_security(body: Spec, host: Spec, given: Given, around: Surroundings) -> None:
    """Capabilities, limits and security options."""
    for flag, key in (("cap-add", "CapAdd"), ("cap-drop", "CapDrop")):
        host[key] = sorted({capability(name) for name in given.get(flag, ())}) or None
    if "ulimit" in given:
        build = Build({}, around)
        ULIMITS.create(build, given)
        host["Ulimits"] = build.container["Ulimits"]
    options = [_security_option(text, around) for text in given.get("security-opt", ())]
    if "systempaths=unconfined" in options:
        host |= {"MaskedPaths": [], "ReadonlyPaths": []}
    if options:
        host["SecurityOpt"] = [text for text in options if text != "systempaths=unconfined"]


def _security_option(text: str, around: Surroundings) -> str:
    """The option; a seccomp profile is sent as it stands in its file."""
    key, given, value = text.partition("=" if "=" in text else ":")
    if key == "no-new-privileges":
        return text
    if not given or not value:
        raise refuse(f'invalid --security-opt: "{text}"', "security-opt", "such as no-new-privileges")
    if key != "seccomp" or value in ("builtin", "unconfined"):
        return text
    try:
        profile = json.loads(around.text(value, "security-opt"))
    except ValueError as error:
        sentence = f"compacting json for seccomp profile ({value}) failed: {error}"
        raise refuse(sentence, "security-opt", "a file with a seccomp profile") from None
    return f"seccomp={json.dumps(profile, separators=(',', ':'), ensure_ascii=False)}"


# Networks


def is_made(network: str) -> bool:
    """Tells a network that somebody made from those that every engine has, and from another container's."""
    return network not in PREDEFINED and not network.startswith("container:")


def _fill_networks(body: Spec, host: Spec, given: Given, around: Surroundings) -> None:
    """An endpoint for each network. ``--ip``, ``--network-alias`` and their like are for the first."""
    networks = [dict(one) for one in given.get("network", ())]
    first, *others = networks or [{"Target": "default"}]
    for flag, key, what in (
        ("network-alias", "Aliases", "alias"),
        ("ip", "IPv4Address", "IPv4 address"),
        ("ip6", "IPv6Address", "IPv6 address"),
        ("mac-address", "MacAddress", "MAC address"),
        ("link-local-ip", "LinkLocalIPs", "link-local IP addresses"),
    ):
        several = key in ("Aliases", "LinkLocalIPs")
        value = list(given.get(flag, ())) if several else given.get(flag, ("",))[-1]
        if not value:
            continue
        if first.get(key):
            sentence = f"conflicting options: cannot specify both --{flag} and per-network {what}"
            raise refuse(sentence, flag, "one or the other")
        first[key] = value
    if is_made(first["Target"]):
        assign(first, "Links", list(given.get("link", ())))
    names = [str(one["Target"]) for one in (first, *others)]
    for number, one in enumerate((first, *others)):
        if not names[number].strip():
            raise refuse("no name set for network", "network", "the name of a network")
        if names[number] in names[:number]:
            raise refuse(f'network "{names[number]}" is specified multiple times', "network", "each once")
        if one.get("Aliases") and not is_made(names[number]):
            sentence = "network-scoped aliases are only supported for user-defined networks"
            raise refuse(sentence, "network-alias", "add --network with a network that you made")
    if len({is_made(name) for name in names}) > 1:
        sentence = "conflicting options: cannot attach both user-defined and non-user-defined network-modes"
        raise refuse(sentence, "network", "leave host, none and bridge out")
    host["NetworkMode"] = names[0]
    # A single network without settings goes without an endpoint.
    bare = len(networks) == 1 and not any(value for key, value in first.items() if key != "Target")
    endpoints = {} if bare else dict(zip(names, map(_endpoint, (first, *others)), strict=True))
    body["NetworkingConfig"] = {"EndpointsConfig": endpoints}


def _endpoint(attachment: Spec) -> Spec:
    own = {key: value for key, value in attachment.items() if key != "Target"}
    addresses = {key: own.pop(key) for key in ("IPv4Address", "IPv6Address", "LinkLocalIPs") if key in own}
    return network_compile.new_endpoint(**own, IPAMConfig=addresses or None)


# What is sent


async def create(request: ContainerCreate, recorder: Recorder, around: Surroundings) -> None:
    """``docker create``: pulls the image first where the node does not have it. The CLI finds that out by trying.
    An engine that takes only one network at creation is connected to the others afterwards."""
    options = request.options
    pull, platform = options.text("pull", "missing"), options.text("platform").lower()
    if pull not in ("always", "missing", "never", ""):
        sentence = f'invalid pull option: \'{pull}\': must be one of "always", "missing" or "never"'
        raise refuse(sentence, "pull", "missing, always or never")
    body = new_container(request, around)
    typed = {text.partition("=")[0] for text in options.values("env")}
    proxies = {key: text for name, text in around.proxies().items() for key in (name, name.lower()) if key not in typed}
    if proxies:
        body["Env"] = [*(body["Env"] or ()), *(f"{name}={text}" for name, text in proxies.items())]
    of_platform = {"platform": platform} if platform else {}
    if pull == "always" or (pull == "missing" and not await _has(request.image, platform, recorder)):
        auth = await asyncio.to_thread(around.credentials, request.image)
        name, tag = name_and_tag(request.image)
        path = f"/images/create{query(fromImage=name, tag=tag, **of_platform)}"
        recorder.write("POST", path, headers={"X-Registry-Auth": auth})
    name = options.text("name")
    path = f"/containers/create{query(**of_platform, **({'name': name} if name else {}))}"
    endpoints = body["NetworkingConfig"]["EndpointsConfig"]
    others = list(endpoints)[1:] if newer(_SEVERAL_NETWORKS, recorder.api_version) else []
    later = {network: endpoints.pop(network) for network in others}
    recorder.write("POST", path, body, makes=CREATED, id_file=_id_file(options.text("cidfile"), around))
    for network, endpoint in later.items():
        connection = {"Container": CREATED, "EndpointConfig": endpoint}
        recorder.write("POST", f"/networks/{segment(network)}/connect", connection)


def _id_file(given: str, around: Surroundings) -> str:
    """The absolute path of ``--cidfile``. Raises ``BadCommand`` where the file could not be created."""
    if not given:
        return ""
    path = around.absolute(given)
    if os.path.lexists(path):
        message = f"container ID file found, make sure the other container isn't running or delete {given}"
        raise refuse(message, "cidfile", "a file that does not exist yet")
    folder = os.path.dirname(path)
    if not (os.path.isdir(folder) and os.access(folder, os.W_OK | os.X_OK)):
        raise refuse(f"failed to create the container ID file: cannot write to {folder}", "cidfile", "another folder")
    return path


async def run(request: ContainerRun, recorder: Recorder, around: Surroundings) -> None:
    """``docker run -d``."""
    await create(request, recorder, around)
    recorder.write("POST", f"/containers/{CREATED}/start")


async def _has(image: str, platform: str, recorder: Recorder) -> bool:
    try:
        found = await recorder.peek(f"/images/{segment(image)}/json")
    except NotFound:
        return False
    own = [str(found[key]) for key in ("Os", "Architecture", "Variant") if found.get(key)]
    return not platform or all(one == other for one, other in zip(own, platform.split("/"), strict=False))


async def look(step: ApiCall, engine: Lookup) -> WriteResult:
    """Looks whether a write was made whose answer was lost."""
    path, _, tail = step.path.partition("?")
    if path.endswith("/start"):
        return await compile.look(step, engine)
    if path.endswith("/connect"):
        return await network_compile.look(step, engine)
    given = parse_qs(tail)
    if path == "/images/create":
        found = f"/images/{segment(given['fromImage'][0])}:{segment(given['tag'][0])}/json"
    elif "name" in given:
        found = f"/containers/{segment(given['name'][0])}/json"
    else:
        return WriteResult.UNSURE
    try:
        await engine.call("GET", found)
    except NotFound:
        return WriteResult.NOT_YET
    return WriteResult.DONE


async def stays(answers: Sequence[Json], engine: Lookup) -> str:
    """Says that the container is there although it did not start."""
    id = next((str(id) for answer in answers if (id := nested(answer, "Id"))), "")
    try:
        found = as_object(await engine.call("GET", f"/containers/{segment(id)}/json")) if id else {}
    except BackendError:
        return ""
    name = str(found.get("Name", "")).removeprefix("/")
    return f"The container {name} was created and stays: {command_line('docker rm', name)} removes it." if name else ""
