"""Snapshot: the complete known state at one point in time, as an immutable value."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from types import MappingProxyType
from typing import TypeVar

from backends.model.base import Key, Kind, Value
from backends.model.container import Container
from backends.model.load import NodeLoad
from backends.model.network import Network
from backends.model.node import Node
from backends.model.service import Service
from backends.model.storage import Config, Image, Secret, Stack, Volume
from backends.model.swarm import ClockOffset, EngineInfo, Swarm
from backends.model.task import Task

_T = TypeVar("_T")


class LinkState(StrEnum):
    """State of the connection to an engine."""

    CONNECTING = "connecting"
    LIVE = "live"
    STALE = "stale"
    """Responded earlier but no longer does; the state shown is as of ``since``."""
    DENIED = "denied"
    UNREACHABLE = "unreachable"
    """Has never responded in this session."""


class Link(Value, frozen=True, kw_only=True):
    """Connection to one engine."""

    endpoint: str
    """Address for display: ``unix:///var/run/docker.sock``."""
    node_id: str = ""
    state: LinkState = LinkState.CONNECTING
    since: float = 0.0
    """Start of this state."""
    fresh: float = 0.0
    """Time of the engine's last sign of life."""
    problem: str = ""
    """Reason why it is not live, as one sentence."""
    hint: str = ""
    """Advice for the user."""
    attempt: int = 0
    next_try: float | None = None


def _none(_: type[_T]) -> Mapping[str, _T]:
    return MappingProxyType({})


class Trouble(Value, frozen=True, kw_only=True):
    """A fault on a node or between nodes, found by a network check."""

    name: str
    """The node, or both ends of a path."""
    message: str
    severe: bool = True
    since: float = 0.0


@dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class Snapshot:
    """All known objects, keyed by ``Key.id`` per kind. Compared by identity; replaced, never changed."""

    taken: float = 0.0
    link: Link = field(default_factory=lambda: Link(endpoint=""))
    """Connection to the primary engine."""
    links: Mapping[str, Link] = field(default_factory=lambda: _none(Link))
    """Connections to engines of other nodes by node ID."""
    engine: EngineInfo | None = None
    engines: Mapping[str, EngineInfo] = field(default_factory=lambda: _none(EngineInfo))
    """Info of the engines of other nodes, by node ID."""
    clocks: Mapping[str, ClockOffset] = field(default_factory=lambda: _none(ClockOffset))
    """Clock offsets of the engines that responded, by node ID (an empty ID on a standalone engine)."""
    swarm: Swarm | None = None
    manager_problem: str = ""
    """Reason why the swarm's own objects cannot be read or are old: a worker, no quorum, locked; else empty."""
    nodes: Mapping[str, Node] = field(default_factory=lambda: _none(Node))
    services: Mapping[str, Service] = field(default_factory=lambda: _none(Service))
    tasks: Mapping[str, Task] = field(default_factory=lambda: _none(Task))
    containers: Mapping[str, Container] = field(default_factory=lambda: _none(Container))
    networks: Mapping[str, Network] = field(default_factory=lambda: _none(Network))
    volumes: Mapping[str, Volume] = field(default_factory=lambda: _none(Volume))
    images: Mapping[str, Image] = field(default_factory=lambda: _none(Image))
    configs: Mapping[str, Config] = field(default_factory=lambda: _none(Config))
    secrets: Mapping[str, Secret] = field(default_factory=lambda: _none(Secret))
    stacks: Mapping[str, Stack] = field(default_factory=lambda: _none(Stack))
    """Derived from labels by the fold."""
    load: Mapping[str, NodeLoad] = field(default_factory=lambda: _none(NodeLoad))
    """Latest metrics of nodes and their containers, by node ID."""
    killed: Mapping[str, float] = field(default_factory=lambda: MappingProxyType({}))
    """Time of the last OOM kill, by service ID, or by container ID for standalone containers."""
    examined: tuple[Trouble, ...] = ()
    """Faults from the last check of all networks."""
    listed: Mapping[Kind, float] = field(default_factory=lambda: MappingProxyType({}))
    """Time of the last full listing of each kind; a missing kind was never requested."""
    tasks_of: Mapping[str, float] = field(default_factory=lambda: MappingProxyType({}))
    """Time of the last listing of a service's tasks, by service ID."""
    listed_on: Mapping[tuple[Kind, str], float] = field(default_factory=lambda: MappingProxyType({}))
    """Time of the last full listing of a node-local kind, by (kind, node ID)."""
    as_of: Mapping[Key, float] = field(default_factory=lambda: MappingProxyType({}))
    """Time of an object's last individual update, from an event or a partial listing, if later than the last full
    listing.

    Removed objects stay here until the next full listing, so that a response still in flight does not resurrect them.
    """

    @property
    def node_id(self) -> str:
        """ID of this node in the swarm, or empty."""
        return self.engine.swarm.node_id if self.engine else ""

    def node_name(self, node_id: str) -> str:
        """Returns a node's host name, or its short ID if unknown. Without a swarm, returns this machine's name."""
        node = self.nodes.get(node_id)
        if node is not None:
            return node.name
        return (self.engine.name if self.engine and node_id == self.node_id else "") or node_id[:12]

    @property
    def is_manager(self) -> bool:
        """True if this engine is a manager of an active swarm."""
        return bool(self.engine and self.engine.swarm.control_available)

    @property
    def in_swarm(self) -> bool:
        """True if this engine takes part in a swarm."""
        return bool(self.engine and self.engine.swarm.state not in ("", "inactive"))


#: State before the first response.
EMPTY = Snapshot()


@dataclass(frozen=True, slots=True)
class Changes:
    """Difference between two snapshots."""

    keys: frozenset[Key] = frozenset()
    """Objects that were added, changed or removed."""
    kinds: frozenset[Kind] = frozenset()
    """Kinds of which any object changed, or that were listed for the first time."""
    links: bool = False
    """True if a link, the engine's info or ``manager_problem`` changed."""
    events: int = 0
    """Number of events added to the event log."""
    load: bool = False
    """True if new CPU, memory, network or disk metrics arrived."""
    traffic: bool = False
    """True if connections were opened or closed."""

    def __bool__(self) -> bool:
        return bool(self.keys or self.kinds or self.links or self.events or self.load or self.traffic)
