"""Translates ``docker run`` and ``docker create`` into the API requests that the docker CLI would send.

Follows ``cli/command/container`` in the docker/cli repository.
"""

from __future__ import annotations

import asyncio
import copy
import json
import os
from collections.abc import Sequence
from typing import Any

from backends.change.check_values import capability
from backends.change.cli.environment import CommandEnvironment, requires_newer_api
from backends.change.cli.flag_error import BadCommand, Example, FlagError, refuse
from backends.change.cli.image_reference import name_and_tag, reference_error
from backends.change.cli.value_types import cut
from backends.change.container import compile
from backends.change.container.requests import ContainerCreate, ContainerRun
from backends.change.network import compile as network_compile
from backends.change.service.container_parts import HEALTH, ULIMITS, env_file, resolve_env
from backends.change.service.mounts import MOUNTS
from backends.change.service.parts import Build, FlagValues
from backends.change.steps import ApiCall, Lookup, Recorder, WriteResult, inspect, pulled_reference, query, segment
from backends.model.api import Json
from backends.model.spec import Spec, as_object, assign, nested
from backends.util.errors import BackendError, NotFound
from backends.util.quoting import command_line
from backends.util.utf8 import as_utf8

CREATED = "{id}"
"""Placeholder for a new container's ID in queued API requests, such as ``/containers/{id}/start``. It is replaced with
the real ID once the container has been created.
"""
#: Networks that every engine has.
PREDEFINED = ("default", "bridge", "host", "none")
_API_SOCKET = "/var/run/docker.sock"
#: API version from which a container can be created with several networks.
_SEVERAL_NETWORKS = "1.44"
#: Fields for which false or zero differs from unset (pointers in Go). They are sent whenever their flag is given.
_POINTERS = frozenset({"Init", "StopTimeout"})
#: The ``HostConfig`` that the docker CLI sends if no flags are given.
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


def new_container(request: ContainerCreate, env: CommandEnvironment) -> Spec:
    """Builds the body of ``POST /containers/create``. Raises ``BadCommand`` with every error found."""
    image_error = reference_error(request.image)
    if image_error:
        raise refuse(image_error, "IMAGE", Example("such as nginx:1.27"))
    flag_values = request.options.parsed(request.flags)
    body = copy.deepcopy(_CONTAINER)
    host = body["HostConfig"]
    body |= {"Image": request.image, "Cmd": list(request.command) or None}
    for name, values in flag_values.items():
        flag = request.flags[name]
        if flag.part is not None:
            value = values[-1] if not flag.repeatable else dict(values) if type(values[0]) is tuple else list(values)
            _put(body, flag.part.split("."), value)
    errors: list[FlagError] = []
    for fill in (_fill_process, _fill_storage, _fill_ports, _fill_security, _fill_networks):
        try:
            fill(body, host, flag_values, env)
        except BadCommand as refused:
            errors += refused.errors
    if errors:
        raise BadCommand(*errors)
    if host["AutoRemove"] and host["RestartPolicy"]["Name"] not in ("", "no"):
        raise refuse("conflicting options: cannot specify both --restart and --rm", "restart", "use one or the other")
    if not isinstance(request, ContainerRun):
        streams = flag_values.get("attach", ("stdout", "stderr"))
        body |= {"AttachStdout": "stdout" in streams, "AttachStderr": "stderr" in streams}
        body["AttachStdin"] = body["OpenStdin"] or "stdin" in streams
        body["StdinOnce"] = body["OpenStdin"]
    return body


def _put(body: Spec, path: Sequence[str], value: Any) -> None:
    for key in path[:-1]:
        body = body[key]
    if value or path[-1] in body or path[-1] in _POINTERS:
        body[path[-1]] = value


def _fill_process(body: Spec, host: Spec, flag_values: FlagValues, env: CommandEnvironment) -> None:
    """Sets the environment, labels, entrypoint and health check in the body of a container create request."""
    files = [line for path in flag_values.get("env-file", ()) for line in _lines(path, "env-file", env, env.environ)]
    typed = {text.partition("=")[0]: text for text in resolve_env(flag_values.get("env", ()), env.environ)}
    body["Env"] = [*files, *typed.values()] or None
    labels = [line for path in flag_values.get("label-file", ()) for line in _lines(path, "label-file", env, {})]
    body["Labels"] = dict(map(cut, [*labels, *flag_values.get("label", ())]))
    if "entrypoint" in flag_values:
        body["Entrypoint"] = [flag_values["entrypoint"][-1]]
    build = Build({}, env)
    health = {name: values for name, values in flag_values.items() if "health" in name and values[-1]}
    if health:
        HEALTH.create(build, health)
        assign(body, "Healthcheck", build.container.get("Healthcheck"))


def _lines(path: str, flag: str, env: CommandEnvironment, environ: Any) -> list[str]:
    return env_file(env.text(path, flag), path, environ, flag)


def _fill_storage(body: Spec, host: Spec, flag_values: FlagValues, env: CommandEnvironment) -> None:
    """Sets the volumes, mounts and devices in the body of a container create request."""
    volumes = dict.fromkeys(flag_values.get("volume", ()))
    body["Volumes"] = {text: {} for source, text in volumes if not source}
    host["Binds"] = [
        env.absolute(source) + text[len(source) :] if source.startswith(".") else text
        for source, text in volumes
        if source
    ] or None
    if "mount" in flag_values:
        build = Build({}, env)
        MOUNTS.create(build, flag_values)
        assign(host, "Mounts", build.container.get("Mounts"))
    if flag_values.get("use-api-socket", (False,))[-1]:
        socket = {"Type": "bind", "Source": _API_SOCKET, "Target": _API_SOCKET, "BindOptions": {}}
        host["Mounts"] = [*host.get("Mounts", ()), socket]
    devices = flag_values.get("device", ())
    host["Devices"] = [device for device in devices if isinstance(device, dict)]
    cdi_devices = [device for device in devices if isinstance(device, str)]
    requests = [*flag_values.get("gpus", ())]
    if cdi_devices:
        empty = {"Count": 0, "Capabilities": None, "Options": None}
        requests.append({"Driver": "cdi", "DeviceIDs": cdi_devices, **empty})
    host["DeviceRequests"] = requests or None


def _fill_ports(body: Spec, host: Spec, flag_values: FlagValues, env: CommandEnvironment) -> None:
    exposed = {}
    for port, binding in (pair for ports in flag_values.get("publish", ()) for pair in ports):
        host["PortBindings"].setdefault(port, []).append(binding)
        exposed[port] = Spec()
    exposed |= {port: Spec() for ports in flag_values.get("expose", ()) for port in ports}
    assign(body, "ExposedPorts", exposed)


def _fill_security(body: Spec, host: Spec, flag_values: FlagValues, env: CommandEnvironment) -> None:
    """Sets the capabilities, ulimits and security options in the body of a container create request."""
    for flag, key in (("cap-add", "CapAdd"), ("cap-drop", "CapDrop")):
        host[key] = sorted({capability(name) for name in flag_values.get(flag, ())}) or None
    if "ulimit" in flag_values:
        build = Build({}, env)
        ULIMITS.create(build, flag_values)
        host["Ulimits"] = build.container["Ulimits"]
    options = [_security_option(text, env) for text in flag_values.get("security-opt", ())]
    if "systempaths=unconfined" in options:
        host |= {"MaskedPaths": [], "ReadonlyPaths": []}
    if options:
        host["SecurityOpt"] = [text for text in options if text != "systempaths=unconfined"]


def _security_option(text: str, env: CommandEnvironment) -> str:
    """Converts a ``--security-opt`` value to the form that the API expects.

    In ``seccomp=profile.json``, the path is replaced by the file's content. Values without a path are unchanged.
    """
    key, separator, value = text.partition("=" if "=" in text else ":")
    if key == "no-new-privileges":
        return text
    if not separator or not value:
        raise refuse(f'invalid --security-opt: "{text}"', "security-opt", Example("such as no-new-privileges"))
    if key != "seccomp" or value in ("builtin", "unconfined"):
        return text
    try:
        profile = json.loads(env.text(value, "security-opt"))
    except ValueError as error:
        message = f"compacting json for seccomp profile ({value}) failed: {error}"
        raise refuse(message, "security-opt", "use a file with a seccomp profile") from None
    return f"seccomp={json.dumps(profile, separators=(',', ':'), ensure_ascii=False)}"


# Networks


def is_user_defined(network: str) -> bool:
    """Returns whether a network is user-defined, that is, neither predefined nor ``container:NAME``."""
    return network not in PREDEFINED and not network.startswith("container:")


def _fill_networks(body: Spec, host: Spec, flag_values: FlagValues, env: CommandEnvironment) -> None:
    """Adds an endpoint for each ``--network`` to the body of a container create request.

    ``--ip``, ``--network-alias`` and similar flags apply to the first network.
    """
    networks = [dict(network) for network in flag_values.get("network", ())]
    first, *others = networks or [{"Target": "default"}]
    for flag, key, label in (
        ("network-alias", "Aliases", "alias"),
        ("ip", "IPv4Address", "IPv4 address"),
        ("ip6", "IPv6Address", "IPv6 address"),
        ("mac-address", "MacAddress", "MAC address"),
        ("link-local-ip", "LinkLocalIPs", "link-local IP addresses"),
    ):
        several = key in ("Aliases", "LinkLocalIPs")
        value = list(flag_values.get(flag, ())) if several else flag_values.get(flag, ("",))[-1]
        if not value:
            continue
        if first.get(key):
            message = f"conflicting options: cannot specify both --{flag} and per-network {label}"
            raise refuse(message, flag, "use one or the other")
        first[key] = value
    if is_user_defined(first["Target"]):
        assign(first, "Links", list(flag_values.get("link", ())))
    names = [str(network["Target"]) for network in (first, *others)]
    for number, attachment in enumerate((first, *others)):
        if not names[number].strip():
            raise refuse("no name set for network", "network", "use the name of a network")
        if names[number] in names[:number]:
            raise refuse(f'network "{names[number]}" is specified multiple times', "network", "list each network once")
        if attachment.get("Aliases") and not is_user_defined(names[number]):
            message = "network-scoped aliases are only supported for user-defined networks"
            raise refuse(message, "network-alias", "add --network with a user-defined network")
    if len({is_user_defined(name) for name in names}) > 1:
        message = "conflicting options: cannot attach both user-defined and non-user-defined network-modes"
        raise refuse(message, "network", "omit host, none and bridge")
    host["NetworkMode"] = names[0]
    # A single network without settings needs no endpoint.
    bare = len(networks) == 1 and not any(value for key, value in first.items() if key != "Target")
    endpoints = {} if bare else dict(zip(names, map(_endpoint, (first, *others)), strict=True))
    body["NetworkingConfig"] = {"EndpointsConfig": endpoints}


def _endpoint(attachment: Spec) -> Spec:
    own = {key: value for key, value in attachment.items() if key != "Target"}
    addresses = {key: own.pop(key) for key in ("IPv4Address", "IPv6Address", "LinkLocalIPs") if key in own}
    return network_compile.new_endpoint(**own, IPAMConfig=addresses or None)


# API calls


async def create(request: ContainerCreate, recorder: Recorder, env: CommandEnvironment) -> None:
    """Queues the API requests for ``docker create`` in ``recorder``, without sending them.

    If the node lacks the image, a pull is queued first. (The docker CLI pulls only after creation fails.) Before API
    1.44, a container can be created with only one network, so it is connected to its other networks afterwards.
    """
    options = request.options
    pull, platform = options.text("pull", "missing"), options.text("platform").lower()
    if pull not in ("always", "missing", "never", ""):
        message = f'invalid pull option: \'{pull}\': must be one of "always", "missing" or "never"'
        raise refuse(message, "pull", "missing, always or never")
    body = new_container(request, env)
    body["HostConfig"]["ContainerIDFile"] = as_utf8(options.text("cidfile"))  # the engine only stores it
    typed = {text.partition("=")[0] for text in options.values("env")}
    proxies = {key: text for name, text in env.proxies().items() for key in (name, name.lower()) if key not in typed}
    if proxies:
        body["Env"] = [*(body["Env"] or ()), *(f"{name}={text}" for name, text in proxies.items())]
    platform_query = {"platform": platform} if platform else {}
    if pull == "always" or (pull == "missing" and not await _has_image(request.image, platform, recorder)):
        auth = await asyncio.to_thread(env.credentials, request.image)
        name, tag = name_and_tag(request.image)
        path = f"/images/create{query(fromImage=name, tag=tag, **platform_query)}"
        recorder.write("POST", path, headers={"X-Registry-Auth": auth})
    name = options.text("name")
    path = f"/containers/create{query(**platform_query, **({'name': name} if name else {}))}"
    endpoints = body["NetworkingConfig"]["EndpointsConfig"]
    others = list(endpoints)[1:] if requires_newer_api(_SEVERAL_NETWORKS, recorder.api_version) else []
    later = {network: endpoints.pop(network) for network in others}
    recorder.write("POST", path, body, id_placeholder=CREATED, id_file=_id_file(options.text("cidfile"), env))
    for network, endpoint in later.items():
        connection = {"Container": CREATED, "EndpointConfig": endpoint}
        recorder.write("POST", f"/networks/{segment(network)}/connect", connection)


def _id_file(typed_path: str, env: CommandEnvironment) -> str:
    """Returns the absolute path of the ``--cidfile`` file. Raises ``BadCommand`` if the file already exists or its
    directory is not writable.
    """
    if not typed_path:
        return ""
    path = env.absolute(typed_path)
    if os.path.lexists(path):
        message = f"container ID file found, make sure the other container isn't running or delete {typed_path}"
        raise refuse(message, "cidfile", "use a file that does not exist yet")
    folder = os.path.dirname(path)
    if not (os.path.isdir(folder) and os.access(folder, os.W_OK | os.X_OK)):
        raise refuse(
            f"failed to create the container ID file: cannot write to {folder}", "cidfile", "use another directory"
        )
    return path


async def run(request: ContainerRun, recorder: Recorder, env: CommandEnvironment) -> None:
    """Adds the API requests for ``docker run -d`` (create, then start) to ``recorder``, to be sent later."""
    await create(request, recorder, env)
    recorder.write("POST", f"/containers/{CREATED}/start")


async def _has_image(image: str, platform: str, recorder: Recorder) -> bool:
    try:
        inspected = await recorder.peek(f"/images/{segment(image)}/json")
    except NotFound:
        return False
    own = [str(inspected[key]) for key in ("Os", "Architecture", "Variant") if inspected.get(key)]
    return not platform or all(actual == wanted for actual, wanted in zip(own, platform.split("/"), strict=False))


async def verify_write(step: ApiCall, engine: Lookup) -> WriteResult:
    """Finds out whether an API request took effect, when it was sent but no response arrived.

    Handles the requests that ``docker run`` makes: pull, create, network connect and start.
    """
    path = step.parsed
    if path.action == "start":
        return await compile.verify_write(step, engine)
    if path.action == "connect":
        return await network_compile.verify_write(step, engine)
    name = pulled_reference(path.params) if step.is_pull else path.params.get("name")
    if not name:
        return WriteResult.UNSURE
    return WriteResult.NOT_YET if await inspect(engine, path.collection, name) is None else WriteResult.DONE


async def describe_leftovers(responses: Sequence[Json], engine: Lookup) -> str:
    """Returns a note on how to remove the container that a failed ``docker run`` left behind.

    Returns an empty string if there is no such container.
    """
    id = next((str(id) for response in responses if (id := nested(response, "Id"))), "")
    try:
        inspected = as_object(await engine.call("GET", f"/containers/{segment(id)}/json")) if id else {}
    except BackendError:
        return ""
    name = str(inspected.get("Name", "")).removeprefix("/")
    if not name:
        return ""
    return f"The container {name} was created and still exists: {command_line('docker rm', name)} removes it."
