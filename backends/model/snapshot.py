"""Snapshot: the complete known state at one point in time, as an immutable value."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from types import MappingProxyType
from typing import Any

from backends.model.base import Key, Kind, Value
from backends.model.container import Container
from backends.model.load import NodeLoad
from backends.model.network import Network
from backends.model.node import Node
from backends.model.relay import RelayService
from backends.model.service import Service
from backends.model.storage import Config, Image, Secret, Stack, Volume
from backends.model.swarm import ClockOffset, EngineInfo, Swarm
from backends.model.task import Task


class LinkState(StrEnum):
    """State of the connection to an engine."""

    CONNECTING = "connecting"
    LIVE = "live"
    STALE = "stale"
    """The engine has stopped responding; the data shown dates from ``Link.since``."""
    DENIED = "denied"
    UNREACHABLE = "unreachable"
    """The engine has never responded in this session."""


class Link(Value, frozen=True, kw_only=True):
    """The state of dnet-tui's connection to one Docker engine."""

    endpoint: str
    """Address for display: ``unix:///var/run/docker.sock``."""
    node_id: str = ""
    state: LinkState = LinkState.CONNECTING
    since: float = 0.0
    """Time at which the connection entered its current state."""
    fresh: float = 0.0
    """Time at which data was last received from the engine."""
    problem: str = ""
    """One-sentence description of the connection error."""
    hint: str = ""
    """Advice on how to fix the connection error."""
    attempt: int = 0
    next_try: float | None = None


def _empty() -> Mapping[Any, Any]:
    return MappingProxyType({})


class NetworkCheckFault(Value, frozen=True, kw_only=True):
    """A network problem on a node or between two nodes, found by the swarm network check."""

    name: str
    """Name of the affected node, or of both nodes if the fault is between two."""
    message: str
    severe: bool = True
    since: float = 0.0


class Caches(dict[Callable[[], Any], Any]):
    """The caches of one cluster, each stored under the function that creates it. ``caches[make]`` creates on first use.

    A cache must check its inputs, because it serves every snapshot of the cluster, including those that plans derive.
    It should not refer to a snapshot: that cycle would keep a closed cluster in memory until a full garbage collection.
    """

    def __missing__(self, make: Callable[[], Any]) -> Any:
        cache = self[make] = make()
        return cache


@dataclass(frozen=True, slots=True, weakref_slot=True, eq=False, kw_only=True)
class Snapshot:
    """The cluster's known state at one moment: all Docker objects, in one mapping by ID for each kind.

    A snapshot is immutable, and is compared by identity.
    """

    taken: float = 0.0
    link: Link = field(default_factory=lambda: Link(endpoint=""))
    """Connection to the primary engine, the one that dnet-tui was started on."""
    links: Mapping[str, Link] = field(default_factory=_empty)
    """Connections to engines of other nodes by node ID."""
    engine: EngineInfo | None = None
    engines: Mapping[str, EngineInfo] = field(default_factory=_empty)
    """``docker info`` of each node's engine by node ID, except for the engine that dnet-tui was started on."""
    clocks: Mapping[str, ClockOffset] = field(default_factory=_empty)
    """Clock offsets of the engines that responded, by node ID (an empty ID on a standalone engine)."""
    swarm: Swarm | None = None
    manager_problem: str = ""
    """Why swarm objects are unavailable or stale (the node is a worker, has no quorum or is locked); empty otherwise.
    """
    failover: str = ""
    """Says to which manager dnet-tui last switched, and why; empty if it never has.

    That manager's engine is then the primary one: ``link``, ``engine`` and ``node_id`` describe it.
    """
    nodes: Mapping[str, Node] = field(default_factory=_empty)
    services: Mapping[str, Service] = field(default_factory=_empty)
    tasks: Mapping[str, Task] = field(default_factory=_empty)
    containers: Mapping[str, Container] = field(default_factory=_empty)
    networks: Mapping[str, Network] = field(default_factory=_empty)
    volumes: Mapping[str, Volume] = field(default_factory=_empty)
    images: Mapping[str, Image] = field(default_factory=_empty)
    configs: Mapping[str, Config] = field(default_factory=_empty)
    secrets: Mapping[str, Secret] = field(default_factory=_empty)
    stacks: Mapping[str, Stack] = field(default_factory=_empty)
    """Stacks by name, derived from the objects' stack labels."""
    own_configs: Mapping[str, Config] = field(default_factory=_empty)
    """The revisions and locks of all stacks, by ID. They are not in ``configs``."""
    relays: Mapping[str, RelayService] = field(default_factory=_empty)
    """The services of all relay services, by ID. They are not in ``services``, and their tasks are not in ``tasks``."""
    relays_seen: Mapping[str, RelayService] = field(default_factory=_empty)
    """The latest ``relays``, for the events that name them. Removed ones stay, in the order of their removal."""
    relay_networks: Mapping[str, Network] = field(default_factory=_empty)
    """The overlays of all relay services, by ID. They are not in ``networks``."""
    relay_ids: frozenset[str] = frozenset()
    """IDs of the links' containers and images that events have named. Some later events have only the ID."""
    load: Mapping[str, NodeLoad] = field(default_factory=_empty)
    """Latest metrics of nodes and their containers, by node ID."""
    killed: Mapping[str, float] = field(default_factory=_empty)
    """Time of the last OOM kill, by service ID, or by container ID for standalone containers."""
    network_faults: tuple[NetworkCheckFault, ...] = ()
    """Faults found by the most recent health check of the swarm's networks."""
    listed: Mapping[Kind, float] = field(default_factory=_empty)
    """Time at which all objects of each kind were last fetched. Kinds that were never requested are absent."""
    tasks_of: Mapping[str, float] = field(default_factory=_empty)
    """Time of the last listing of a service's tasks, by service ID."""
    listed_on: Mapping[tuple[Kind, str], float] = field(default_factory=_empty)
    """Time at which a node's objects of one kind, such as its containers, were last fetched, by (kind, node ID)."""
    as_of: Mapping[Key, float] = field(default_factory=_empty)
    """Time of each object's last update from an event or partial listing, if later than the last full listing.

    Removed objects stay here until the next full listing, so that a response still in flight does not resurrect them.
    """
    caches: Caches = field(default_factory=Caches, repr=False)
    """Values computed from this cluster's snapshots. Not part of the state; ``replace`` passes it on."""

    @property
    def node_id(self) -> str:
        """Swarm node ID of the engine that dnet-tui was started on; empty outside a swarm."""
        return self.engine.swarm.node_id if self.engine else ""

    def node_name(self, node_id: str) -> str:
        """Returns a node's host name, or its short ID if unknown. Without a swarm, returns the engine's host name."""
        node = self.nodes.get(node_id)
        if node is not None:
            return node.name
        return (self.engine.name if self.engine and node_id == self.node_id else "") or node_id[:12]

    @property
    def is_manager(self) -> bool:
        """True if the engine that dnet-tui was pointed at is a manager of an active swarm."""
        return bool(self.engine and self.engine.swarm.control_available)

    @property
    def in_swarm(self) -> bool:
        """True if the engine that dnet-tui connected to at startup is a swarm member."""
        return bool(self.engine and self.engine.swarm.state not in ("", "inactive"))


#: State before the first response.
EMPTY = Snapshot()


@dataclass(frozen=True, slots=True)
class Changes:
    """Difference between two snapshots of the cluster's state."""

    keys: frozenset[Key] = frozenset()
    """Objects that were added, changed or removed."""
    kinds: frozenset[Kind] = frozenset()
    """Kinds that have a changed object or were listed for the first time."""
    links: bool = False
    """True if the state of an engine connection, the engine's info, ``manager_problem`` or ``relays`` changed."""
    events: int = 0
    """Number of events added to the event log."""
    load: bool = False
    """True if new CPU, memory, network or disk metrics arrived."""
    traffic: bool = False
    """True if network connections between containers were opened or closed."""

    def __bool__(self) -> bool:
        return bool(self.keys or self.kinds or self.links or self.events or self.load or self.traffic)
