"""Decodes the swarm's nodes from the Engine API (``GET /nodes``)."""

from backends.model import ManagerStatus, Node, Plugin
from backends.model.wire import rfc3339
from backends.model.wire.common import ObjectVersion
from backends.model.wire.lenient import ListDecoder, StrMap, Wire
from backends.model.wire.service_json import LimitsWire, PlatformWire, generic


class _NodeSpecWire(Wire):
    Role: str = "worker"
    Availability: str = "active"
    Labels: StrMap = None


class _PluginWire(Wire):
    Type: str = ""
    Name: str = ""


class _EngineWire(Wire):
    EngineVersion: str = ""
    Labels: StrMap = None
    Plugins: list[_PluginWire] | None = None


class _DescriptionWire(Wire):
    Hostname: str = ""
    Platform: PlatformWire | None = None
    Resources: LimitsWire | None = None
    Engine: _EngineWire | None = None


class _NodeStatusWire(Wire):
    State: str = "unknown"
    Message: str = ""
    Addr: str = ""


class _ManagerWire(Wire):
    Leader: bool = False
    Reachability: str = "unknown"
    Addr: str = ""


class _NodeWire(Wire):
    ID: str = ""
    Version: ObjectVersion | None = None
    CreatedAt: str = ""
    UpdatedAt: str = ""
    Spec: _NodeSpecWire | None = None
    Description: _DescriptionWire | None = None
    Status: _NodeStatusWire | None = None
    ManagerStatus: _ManagerWire | None = None


_NODES = ListDecoder(_NodeWire)


def _address(n: _NodeWire) -> str:
    """Returns the node's IP address.

    A manager's reported address may be empty, 0.0.0.0 or 127.0.0.1. Its Raft address is then used instead.
    """
    seen = n.Status.Addr if n.Status else ""
    if seen in ("", "0.0.0.0", "127.0.0.1") and n.ManagerStatus and n.ManagerStatus.Addr:
        raft = n.ManagerStatus.Addr.rpartition(":")[0].strip("[]")
        return raft if raft not in ("", "0.0.0.0") else seen
    return seen


def _node(n: _NodeWire) -> Node:
    spec = n.Spec or _NodeSpecWire()
    description = n.Description or _DescriptionWire()
    engine = description.Engine or _EngineWire()
    platform = description.Platform or PlatformWire()
    size = description.Resources or LimitsWire()
    status = n.Status or _NodeStatusWire()
    m = n.ManagerStatus
    return Node(
        id=n.ID,
        version=n.Version.Index if n.Version else 0,
        hostname=description.Hostname,
        role=spec.Role,
        availability=spec.Availability,
        state=status.State,
        message=status.Message,
        address=_address(n),
        manager=ManagerStatus(leader=m.Leader, reachability=m.Reachability, address=m.Addr) if m else None,
        engine_version=engine.EngineVersion,
        os=platform.OS,
        architecture=platform.Architecture,
        nano_cpus=size.NanoCPUs,
        memory=size.MemoryBytes,
        generic=generic(size.GenericResources),
        labels=spec.Labels or {},
        engine_labels=engine.Labels or {},
        plugins=tuple(Plugin(type=p.Type, name=p.Name) for p in engine.Plugins or ()),
        created=rfc3339.parse(n.CreatedAt),
        updated=rfc3339.parse(n.UpdatedAt),
    )


def nodes(data: bytes) -> list[Node]:
    """Decodes the response of ``GET /nodes``; raises ``BadResponse`` if it is not a list."""
    return [_node(n) for n in _NODES.decode(data) if n.ID]
