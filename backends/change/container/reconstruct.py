"""Works out the ``docker run`` command that would recreate an existing container, from its ``docker inspect`` data."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from typing import Any

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand
from backends.change.cli.flags import Flag, OptionSet
from backends.change.container.requests import ContainerRun
from backends.change.container.run_compile import is_user_defined, new_container
from backends.change.container.run_flags import RUN
from backends.change.service.container_parts import HEALTH, ULIMITS
from backends.change.service.mounts import show_mount
from backends.change.service.references import show_attachment
from backends.model.container import TASK_LABEL
from backends.model.spec import Spec, as_object, nested
from backends.util.wording import bracketed

#: Labels set by Compose and Swarm, which would mistake the new container for one of theirs.
_OWNED_LABELS = ("com.docker.compose.", "com.docker.swarm.", "com.docker.stack.")
#: For each flag, the values that the engine reports if the flag was not given.
_DEFAULTS: Mapping[str, tuple[object, ...]] = {
    "restart": ({"Name": "no", "MaximumRetryCount": 0}, {"Name": "", "MaximumRetryCount": 0}),
    "log-driver": ("json-file",),
    "shm-size": (64 << 20,),
    "memory-swappiness": (-1,),
    "ipc": ("private",),
    "runtime": ("runc",),
    "isolation": ("default",),
}
#: ``HostConfig`` fields that the engine fills in, or derives from a flag's value.
_FILLED_IN = ("ConsoleSize", "MaskedPaths", "ReadonlyPaths", "NetworkMode", "ContainerIDFile", "Links")


def _device_limit(limit: Spec) -> str:
    return f"{limit.get('Path')}:{limit.get('Rate', limit.get('Weight'))}"


#: Formatters for flags whose type cannot format an API value.
_WRITERS: Mapping[str, Callable[[Any], str]] = {
    "restart": lambda policy: f"{policy.get('Name')}:{policy.get('MaximumRetryCount') or ''}".rstrip(":"),
    "tmpfs": lambda pair: ":".join(filter(None, pair)),
    "link": lambda link: ":".join(part.rpartition("/")[2] for part in link.split(":")),
    "blkio-weight-device": _device_limit,
    **{f"device-{direction}-{unit}": _device_limit for direction in ("read", "write") for unit in ("bps", "iops")},
}


def as_run(
    inspected: Spec,
    image: Spec,
    skipped_networks: Collection[str] = (),
    addressed: Collection[str] = (),
    *,
    info: Spec | None = None,
    mac_address: bool = False,
) -> ContainerRun:
    """Returns the ``docker run`` command that recreates a container from its ``docker inspect`` data.

    The new container reuses the old container's volumes. Settings inherited from the image are left out of the command.

    ``skipped_networks`` names the networks to leave out. ``addressed`` names the networks on which static IP addresses
    are kept.
    """
    full_config, host = as_object(inspected.get("Config") or {}), as_object(inspected.get("HostConfig") or {})
    config = {key: value for key, value in full_config.items() if value != image.get(key)}
    mode = str(host.get("NetworkMode") or "")
    shares_hostname = mode == "host" or mode.startswith("container:") or host.get("UTSMode") == "host"
    if shares_hostname or str(inspected.get("Id", "")).startswith(config.get("Hostname") or ""):
        config.pop("Hostname", None)
    body = {**config, "HostConfig": host}
    flag_values = {
        flag.name: _format_values(flag, nested(body, *flag.part.split("."))) for flag in RUN.values() if flag.part
    }
    if host.get("MemorySwap") == 2 * (host.get("Memory") or 0):
        del flag_values["memory-swap"]
    if info is not None and host.get("CgroupnsMode") == _default_cgroupns(info, host):
        del flag_values["cgroupns"]
    flag_values["mac-address"] = [full_config["MacAddress"]] if mac_address and full_config.get("MacAddress") else []
    as_task = {"TaskTemplate": {"ContainerSpec": {**config, "Ulimits": host.get("Ulimits")}}}
    flag_values |= {name: list(texts) for part in (HEALTH, ULIMITS) for name, texts in part.read(as_task, {}).items()}
    # --entrypoint takes only the executable, and it clears the image's CMD. So its arguments go into the command.
    entrypoint = list(full_config.get("Entrypoint") or ())
    own_entrypoint = entrypoint != (image.get("Entrypoint") or [])
    command = (*entrypoint[1:], *(full_config.get("Cmd") or ())) if own_entrypoint else tuple(config.get("Cmd") or ())
    published, exposed = host.get("PortBindings") or {}, image.get("ExposedPorts") or {}
    flag_values |= {
        "detach": ["true"],
        "name": list(filter(None, [str(inspected.get("Name", "")).removeprefix("/")])),
        "network": list(_networks(inspected, mode, skipped_networks, addressed)),
        "publish": [_port(port, binding) for port, bindings in published.items() for binding in bindings or ()],
        "expose": [port for port in config.get("ExposedPorts") or () if port not in published and port not in exposed],
        "env": [text for text in config.get("Env") or () if text not in (image.get("Env") or ())],
        "volume": list(host.get("Binds") or ()),
        "mount": [show_mount(mount) for mount in _mounts(inspected, host)],
        "label": [
            f"{key}={value}"
            for key, value in (config.get("Labels") or {}).items()
            if not key.startswith(_OWNED_LABELS) and nested(image, "Labels", key) != value
        ],
        "cap-add": list(host.get("CapAdd") or ()),
        "cap-drop": list(host.get("CapDrop") or ()),
        # The engine stores a seccomp profile's content, but the flag takes a file path.
        "security-opt": [text for text in host.get("SecurityOpt") or () if not text.startswith("seccomp={")],
        "device": [
            f"{device.get('PathOnHost')}:{device.get('PathInContainer')}:{device.get('CgroupPermissions') or 'rwm'}"
            for device in host.get("Devices") or ()
        ],
        "gpus": [
            "all" if request["Count"] < 0 else str(request["Count"])
            for request in host.get("DeviceRequests") or ()
            if request.get("Count") and request.get("Capabilities") == [["gpu"]]
        ],
        "entrypoint": (entrypoint[:1] or [""]) if own_entrypoint else [],
    }
    if host.get("MaskedPaths") == [] and not host.get("Privileged"):
        flag_values["security-opt"].append("systempaths=unconfined")
    return ContainerRun(
        image=str(full_config.get("Image", "")), command=command, options=OptionSet.of(RUN, flag_values)
    )


def unreproduced_fields(
    inspected: Spec, request: ContainerRun, skipped_networks: Collection[str] = ()
) -> tuple[str, ...]:
    """Returns the settings that a container would lose if it were recreated with ``docker run``.

    ``inspected`` is the container's ``docker inspect`` data. ``request`` is the ``docker run`` command that ``as_run``
    built from that data.
    """
    try:
        body = new_container(request, CommandEnvironment(environ={}))
    except BadCommand as refused:
        return tuple(f"a valid {error.flag or 'value'}" for error in refused.errors)
    # A field that maps directly to a flag is never lost: either the flag sets it, or it has the engine's default.
    covered = {*_FILLED_IN, *(flag.part.split(".")[1] for flag in RUN.values() if flag.part and "." in flag.part)}
    names = [
        key
        for key, value in (inspected.get("HostConfig") or {}).items()
        if value and key not in covered and _count(body["HostConfig"].get(key)) < _count(value)
    ]
    test = nested(body, "Healthcheck", "Test")
    if test and test != nested(inspected, "Config", "Healthcheck", "Test"):
        names.append("health check in exec form (CMD)")
    return (*names, *_unreproduced_endpoints(inspected, body, skipped_networks))


def _unreproduced_endpoints(inspected: Spec, body: Spec, skipped: Collection[str]) -> Iterator[str]:
    """Yields a description of each network setting that would be lost by recreating a container.

    ``inspected`` is the existing container, and ``body`` is the request that recreates it. The settings checked are
    static IP addresses, MAC addresses and gateway priorities.
    """
    if nested(inspected, "Config", "Labels", TASK_LABEL):
        return  # Swarm assigns all addresses of a task
    written = nested(body, "NetworkingConfig", "EndpointsConfig") or {}
    own_mac = nested(inspected, "Config", "MacAddress")
    if own_mac and not any(endpoint.get("MacAddress") for endpoint in written.values()):
        yield f"MAC address {own_mac}"
    mode = nested(inspected, "HostConfig", "NetworkMode")
    for name, endpoint in (nested(inspected, "NetworkSettings", "Networks") or {}).items():
        if name in skipped or not endpoint:
            continue
        for key, value in (endpoint.get("IPAMConfig") or {}).items():
            if value and value != nested(written, name, "IPAMConfig", key):
                yield f"address {', '.join(value) if isinstance(value, list) else value} on {name}"
        # The engine reports a user-set MAC address only for the first network. On other networks it may be random,
        # unless it has the prefix of addresses derived from the IP address.
        mac, is_first = endpoint.get("MacAddress"), name == ("bridge" if mode == "default" else mode)
        if mac and mac != own_mac and not is_first and not mac.startswith("02:42:"):
            yield f"MAC address {mac} on {name} (may be auto-assigned)"
        if endpoint.get("GwPriority"):
            yield f"gateway priority on {name}"


def _default_cgroupns(info: Spec, host: Spec) -> str:
    """Returns the engine's default cgroup namespace mode, used when ``--cgroupns`` is not given."""
    if host.get("Privileged") and info.get("CgroupVersion") != "2":
        return "host"
    return "private" if "name=cgroupns" in (info.get("SecurityOptions") or ()) else "host"


def _count(value: Any) -> int:
    return len(value) if isinstance(value, list | dict) else bool(value)


def _format_values(flag: Flag, value: Any) -> list[str]:
    """Converts one container setting from ``docker inspect`` into values for the matching ``docker run`` flag.

    The list is empty if the setting is unset or has its default value.
    """
    zero_counts = value == 0 and flag.name in ("stop-timeout", "memory-swappiness")
    if (not value and not zero_counts) or value in _DEFAULTS.get(flag.name, ()):
        return []
    if flag.is_bool:
        return ["true"]
    values = (value.items() if isinstance(value, dict) else value) if flag.repeatable else (value,)
    return list(map(_WRITERS.get(flag.name, flag.type.show), values))


def _port(port: str, binding: Spec) -> str:
    address = str(binding.get("HostIp") or "")
    address = bracketed(address)
    return f"{address}:{binding.get('HostPort') or ''}:{port.removesuffix('/tcp')}".lstrip(":")


def _mounts(inspected: Spec, host: Spec) -> Iterator[Spec]:
    """Yields the ``--mount`` entries needed to recreate a container.

    Anonymous volumes are included under their generated names, so that the new container gets the same data.
    """
    volumes = {mount.get("Destination"): mount for mount in inspected.get("Mounts") or () if mount.get("Name")}
    for bind in host.get("Binds") or ():
        volumes.pop([*bind.split(":"), ""][1], None)
    for mount in host.get("Mounts") or ():
        volume = volumes.pop(mount.get("Target"), {})
        yield {**mount, "Source": mount.get("Source") or volume.get("Name")}
    for target, volume in () if host.get("VolumesFrom") else volumes.items():
        yield {"Type": "volume", "Source": volume["Name"], "Target": target, "ReadOnly": volume.get("RW") is False}


def _networks(inspected: Spec, mode: str, skipped: Collection[str], addressed: Collection[str]) -> Iterator[str]:
    """Yields a ``docker run --network`` value for each network of a container.

    ``mode`` is the network that the container was created on, which comes first. ``skipped`` names the networks to
    leave out. ``addressed`` names the networks on which static IP addresses are kept.
    """
    if mode in ("host", "none") or mode.startswith("container:"):
        yield mode
        return
    endpoints = nested(inspected, "NetworkSettings", "Networks") or {}
    # Older engines list the container's ID and host name among its aliases.
    automatic = (str(inspected.get("Id", ""))[:12], nested(inspected, "Config", "Hostname"))
    for name in sorted(endpoints, key=lambda name: name != mode):
        if is_user_defined(name) and name not in skipped:
            endpoint = endpoints[name] or {}
            aliases = [alias for alias in endpoint.get("Aliases") or () if alias not in automatic]
            own = {"Target": name, "Aliases": aliases, "DriverOpts": endpoint.get("DriverOpts")}
            addresses = endpoint.get("IPAMConfig") if name in addressed else None
            yield show_attachment({**(addresses or {}), **own})
