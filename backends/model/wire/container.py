"""Decodes the container list of the Engine API (``GET /containers/json``)."""

import re
from functools import cache, lru_cache
from typing import NamedTuple

from msgspec.structs import replace

from backends.model import Attachment, Container, ContainerMount, PortBinding
from backends.model.container import TASK_LABEL
from backends.model.relay import HELPER as HELPER
from backends.model.wire.lenient import ListDecoder, StrList, StrMap, Wire

_UNITS = {
    "second": 1.0,
    "minute": 60.0,
    "hour": 3600.0,
    "day": 86400.0,
    "week": 7 * 86400.0,
    "month": 30 * 86400.0,
    "year": 365 * 86400.0,
}
# Ages as formatted by HumanDuration in github.com/docker/go-units: "Less than a second", "About a minute", "About an
# hour", "3 weeks".
_AGE = re.compile(
    r"(?P<less>Less than a second)|(?:About an? |(?P<n>\d+) )(?P<unit>second|minute|hour|day|week|month|year)s?"
)
_CODE = re.compile(r"\((-?\d+)\)")
_HEALTH = re.compile(r"\((?:health: )?(starting|healthy|unhealthy)\)$")


class Status(NamedTuple):
    """Age, health and exit code, parsed from a container's status text such as ``Up 2 days (healthy)``."""

    age: float | None = None
    """Seconds since the container entered its current state. Approximate, since the status text is rounded, as in ``2
    days``.
    """
    health: str = ""
    exit_code: int | None = None


def parse(text: str) -> Status:
    """Parses a container's status text, such as ``Up 2 days (healthy)`` or ``Exited (137) 3 minutes ago``."""
    age = None
    if match := _AGE.search(text):
        age = 0.0 if match["less"] else int(match["n"] or 1) * _UNITS[match["unit"]]
    code = _CODE.search(text) if text.startswith(("Exited", "Restarting")) else None
    health = _HEALTH.search(text) if text.startswith("Up") else None
    return Status(age, health[1] if health else "", int(code[1]) if code else None)


def with_health(container: Container, health: str) -> Container:
    """Corrects a container's health, also in its status text."""
    shown = "health: starting" if health == "starting" else health
    return replace(container, health=health, status=_HEALTH.sub(lambda _: f"({shown})", container.status))


class EndpointSettings(Wire):
    """A container's attachment to one network: an entry of ``NetworkSettings.Networks`` in the Engine API."""

    NetworkID: str = ""
    EndpointID: str = ""
    IPAddress: str = ""
    IPPrefixLen: int = 0
    GlobalIPv6Address: str = ""
    Gateway: str = ""
    MacAddress: str = ""
    Aliases: StrList = None
    DNSNames: StrList = None


class _SettingsWire(Wire):
    Networks: dict[str, EndpointSettings | None] | None = None


class _ContainerPortWire(Wire):
    IP: str = ""
    PrivatePort: int = 0
    PublicPort: int = 0
    Type: str = "tcp"


class Mount(Wire):
    """An entry of a container's ``Mounts`` in the Engine API."""

    Type: str = "bind"
    Name: str = ""
    Source: str = ""
    Destination: str = ""
    RW: bool = True


class _HostConfigWire(Wire):
    NetworkMode: str = ""


class _HealthWire(Wire):
    Status: str = ""


class _ContainerWire(Wire):
    Id: str = ""
    Names: StrList = None
    Image: str = ""
    ImageID: str = ""
    Command: str = ""
    Created: int = 0
    State: str = ""
    Status: str = ""
    Health: _HealthWire | None = None
    Labels: StrMap = None
    Ports: list[_ContainerPortWire] | None = None
    NetworkSettings: _SettingsWire | None = None
    HostConfig: _HostConfigWire | None = None
    Mounts: list[Mount] | None = None


_CONTAINERS = ListDecoder(_ContainerWire)
_HEALTHS = frozenset({"starting", "healthy", "unhealthy"})
#: Labels whose values no other container has.
_UNIQUE_LABELS = frozenset({TASK_LABEL, "com.docker.swarm.task.name"})
#: Interns strings across nodes to save memory, since the replicas of a service have most of them in common.
_share = lru_cache(maxsize=1 << 15)(str)


def container_name(names: list[str] | None) -> str:
    """Returns the container's own name from ``Names``, which also contains ``/other/alias`` for each legacy link."""
    if not names:
        return ""
    own = names[0] if len(names) == 1 else next((n for n in names if n.count("/") < 2), names[0])
    return own.removeprefix("/")


def attachments(networks: dict[str, EndpointSettings | None] | None) -> tuple[Attachment, ...]:
    """Converts a container's ``NetworkSettings.Networks`` to ``Attachment`` objects, in the engine's order."""
    result: tuple[Attachment, ...] = ()
    for name, end in (networks or {}).items():
        if end is not None:
            attachment = Attachment(
                network=name,
                network_id=_share(end.NetworkID),
                endpoint_id=end.EndpointID,
                ipv4=end.IPAddress,
                prefix=end.IPPrefixLen,
                ipv6=end.GlobalIPv6Address,
                gateway=end.Gateway,
                mac=end.MacAddress,
                aliases=tuple(end.Aliases or end.DNSNames or ()),
            )
            result += (attachment,)
    return result


def mounts(entries: list[Mount] | None) -> tuple[ContainerMount, ...]:
    if not entries:
        return ()
    return tuple(
        ContainerMount(type=m.Type, name=m.Name, source=m.Source, destination=m.Destination, read_only=not m.RW)
        for m in entries
    )


def _ports(entries: list[_ContainerPortWire]) -> tuple[PortBinding, ...]:
    return tuple(
        PortBinding(container_port=p.PrivatePort, protocol=_share(p.Type), host_ip=_share(p.IP), host_port=p.PublicPort)
        for p in entries
    )


def _created_only(container: _ContainerWire) -> float | None:
    """Returns the container's creation time if it was never started; otherwise ``None``."""
    return float(container.Created) if container.State == "created" and container.Created else None


def containers(data: bytes, node_id: str, now: float) -> list[Container]:
    """Decodes a node's container list, without the temporary containers that dnet-tui itself runs.

    Ages such as ``Up 2 days`` are converted to timestamps using ``now`` (seconds since the epoch). Raises
    ``BadResponse`` if ``data`` is not a list.
    """
    status, state = cache(parse), cache(str.lower)
    result = []
    for c in _CONTAINERS.decode(data):
        if not c.Id or (c.Labels and HELPER in c.Labels):
            continue
        parsed = status(c.Status)
        health = parsed.health
        # Since API 1.52. It is "unhealthy" for every container that is paused or stopped.
        if c.Health is not None and c.State == "running":
            health = c.Health.Status if c.Health.Status in _HEALTHS else ""
        # Pass at most 15 keyword arguments. With more, Python builds a dict, which costs a fifth of the decoding time.
        container = Container(
            id=c.Id,
            name=container_name(c.Names),
            node_id=node_id,
            image=_share(c.Image),
            image_id=_share(c.ImageID),
            command=_share(c.Command),
            created=float(c.Created) if c.Created else None,
            since=now - parsed.age if parsed.age is not None else _created_only(c),
            state=state(c.State) or "created",
            status=_share(c.Status),
            labels={k: v if k in _UNIQUE_LABELS else _share(v) for k, v in c.Labels.items()} if c.Labels else {},
            ports=_ports(c.Ports) if c.Ports else (),
            networks=attachments(c.NetworkSettings.Networks) if c.NetworkSettings else (),
            network_mode=_share(c.HostConfig.NetworkMode) if c.HostConfig else "",
            mounts=mounts(c.Mounts) if c.Mounts else (),
        )
        if health or parsed.exit_code is not None:
            container = replace(container, health=health, exit_code=parsed.exit_code)
        result.append(container)
    return result
