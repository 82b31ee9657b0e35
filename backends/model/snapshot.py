"""Defines ``Snapshot``, an immutable record of everything that is known about a cluster at one point in time."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from types import MappingProxyType
from typing import Any

from msgspec import Struct

from backends.model.base import Key, Kind, Value
from backends.model.container import Container
from backends.model.guard import GuardService
from backends.model.load import NodeLoad
from backends.model.network import Network
from backends.model.node import Node
from backends.model.relay import RelayService
from backends.model.service import Service
from backends.model.storage import Config, Image, Secret, Stack, Volume
from backends.model.swarm import ClockOffset, EngineInfo, Swarm
from backends.model.task import Task
from backends.util.errors import SuggestedCommand


class AccessMethod(StrEnum):
    FORWARDED = "ssh"
    DIAL_STDIO = "ssh, dial-stdio"
    SUDO = "ssh, with sudo"


class LinkState(StrEnum):
    CONNECTING = "connecting"
    LIVE = "live"
    STALE = "stale"
    """The engine has stopped responding, so the data shown is out of date. ``Link.since`` is when that began."""
    DENIED = "denied"
    UNREACHABLE = "unreachable"
    """The engine has never responded in this session."""


class Link(Value, frozen=True, kw_only=True):
    """The state of dnet-tui's connection to one Docker engine."""

    endpoint: str
    """The engine's address for display, such as ``unix:///var/run/docker.sock``."""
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
    suggestion: SuggestedCommand | None = None


def _empty() -> Mapping[Any, Any]:
    return MappingProxyType({})


class NetworkCheckFault(Value, frozen=True, kw_only=True):
    """What the Overview and recordings keep of one of the doctor's faults: no evidence, and no fix."""

    identity: tuple[str, ...] = ()
    """(cause, node, subject); empty in older recordings."""
    name: str
    """Name of the affected node, or of both nodes if the fault is between two."""
    message: str
    severe: bool = True
    since: float = 0.0


class KnownCause(Value, frozen=True, kw_only=True):
    """What views and recordings keep of a diagnosis by ``why``: no evidence, and no fix."""

    cause: str
    sentence: str
    task_id: str = ""
    version: int = 0
    """Of the service or node at that time."""


class Caches(dict[Callable[[], Any], Any]):
    """The caches of one cluster, keyed by the factory function that creates each cache.

    ``caches[make]`` calls ``make()`` on first use, and returns the same cache from then on.

    All snapshots of the cluster share these caches, including the hypothetical snapshots built to preview a change. An
    entry may thus come from a different snapshot, so a cache must check that the entry's inputs still match.

    A cache should not hold a reference to a snapshot. The reference cycle would keep a closed cluster in memory until a
    full garbage collection.
    """

    def __missing__(self, make: Callable[[], Any]) -> Any:
        cache = self[make] = make()
        return cache


@dataclass(frozen=True, slots=True, weakref_slot=True, eq=False, repr=False, kw_only=True)
class Snapshot:
    """The cluster's known state at one moment: all Docker objects, in one mapping by ID for each kind.

    A snapshot is immutable, and is compared by identity.
    """

    taken: float = 0.0
    link: Link = field(default_factory=lambda: Link(endpoint=""))
    """Connection to the primary engine: the engine that dnet-tui connected to at startup, or after a failover."""
    links: Mapping[str, Link] = field(default_factory=_empty)
    """Connections to the engines of the other nodes, by node ID."""
    engine: EngineInfo | None = None
    engines: Mapping[str, EngineInfo] = field(default_factory=_empty)
    """``docker info`` of the other nodes' engines, by node ID. ``engine`` holds that of the primary engine."""
    clocks: Mapping[str, ClockOffset] = field(default_factory=_empty)
    """Clock offsets of the engines that responded, by node ID (an empty ID on a standalone engine)."""
    swarm: Swarm | None = None
    manager_problem: str = ""
    """Why swarm objects are unavailable or stale (the node is a worker, has no quorum or is locked); empty otherwise.
    """
    failover: str = ""
    """A message that says which manager dnet-tui last failed over to, and why; empty if there was no failover.

    After a failover, ``link``, ``engine`` and ``node_id`` describe the new manager's engine.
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
    """The swarm configs in which dnet-tui stores each stack's deploy history and deploy lock, by ID. They are left out
    of ``configs``.
    """
    relays: Mapping[str, RelayService] = field(default_factory=_empty)
    """The relay services, by ID.

    They are left out of ``services``, and their tasks are left out of ``tasks``.
    """
    relays_seen: Mapping[str, RelayService] = field(default_factory=_empty)
    """Like ``relays``, but also keeps recently removed services, in the order of their removal. Used to describe Docker
    events that refer to a service that no longer exists.
    """
    relay_networks: Mapping[str, Network] = field(default_factory=_empty)
    """The temporary overlay networks of the services in ``relays``, by ID. They are left out of ``networks``."""
    guard_services: Mapping[str, GuardService] = field(default_factory=_empty)
    """The guard services, by ID. Like the relay services, they and their tasks are left out of the lists."""
    relay_ids: frozenset[str] = frozenset()
    """IDs of the temporary containers and images that dnet-tui creates to reach nodes without SSH.

    Their Docker events are hidden. The IDs are remembered because some events carry only an ID, and no labels.
    """
    load: Mapping[str, NodeLoad] = field(default_factory=_empty)
    """Latest metrics of nodes and their containers, by node ID."""
    network_mounts: Mapping[str, tuple[str, ...]] = field(default_factory=_empty)
    """Mount points of network file systems, by node ID. Nodes whose mount table was not read are absent."""
    killed: Mapping[str, float] = field(default_factory=_empty)
    """Time of the last OOM kill, by service ID, or by container ID for standalone containers.

    It is 0 for a container whose limits have been updated since.
    """
    network_faults: tuple[NetworkCheckFault, ...] = ()
    """Problems found by the most recent run of the doctor."""
    diagnoses: Mapping[str, KnownCause] = field(default_factory=_empty)
    """By service or node ID. Read them with ``known_cause``."""
    declared_tools: Mapping[str, str] = field(default_factory=_empty)
    """The setting ``managed_by``: the name of a deploy tool by a pattern for the names of services and stacks."""
    listed: Mapping[Kind, float] = field(default_factory=_empty)
    """Time at which all objects of each kind were last fetched. Kinds that were never requested are absent."""
    tasks_of: Mapping[str, float] = field(default_factory=_empty)
    """Time at which each service's tasks were last fetched, by service ID."""
    listed_on: Mapping[tuple[Kind, str], float] = field(default_factory=_empty)
    """Time at which a node's objects of one kind, such as its containers, were last fetched, by (kind, node ID)."""
    as_of: Mapping[Key, float] = field(default_factory=_empty)
    """For each object that was updated after the last full list of its kind was fetched, the time of that update.

    Such updates come from Docker events or filtered list requests. Removed objects keep their entry until the next full
    list arrives, so that an older response that is still in flight does not bring them back.
    """
    caches: Caches = field(default_factory=Caches, repr=False)
    """Cached values computed from this cluster's snapshots. They are not cluster state: a snapshot copied with
    ``dataclasses.replace`` shares the same caches.
    """

    @property
    def node_id(self) -> str:
        """The swarm node ID of the engine that dnet-tui is connected to; empty if that engine is not in a swarm."""
        return self.engine.swarm.node_id if self.engine else ""

    @property
    def connected_nodes(self) -> set[str]:
        """IDs of the nodes whose engines can be asked without a new login."""
        return {self.node_id, *(id for id, link in self.links.items() if id and link.state is LinkState.LIVE)}

    def time_on(self, node_id: str, now: float) -> float:
        """Converts ``now`` from the clock that is furthest ahead, which ``taken`` follows too, to a node's own."""
        ahead = {id: clock.significant for id, clock in self.clocks.items()}
        return now - max(ahead.values(), default=0.0) + ahead.get(node_id, 0.0)

    def node_name(self, node_id: str) -> str:
        """Returns a node's host name. Falls back to the short node ID if the node is not in this snapshot.

        Outside a swarm, returns the host name of the engine that dnet-tui is connected to.
        """
        node = self.nodes.get(node_id)
        if node is not None:
            return node.name
        return (self.engine.name if self.engine and node_id == self.node_id else "") or node_id[:12]

    @property
    def is_manager(self) -> bool:
        """True if the engine that dnet-tui is connected to is a manager of an active swarm."""
        return bool(self.engine and self.engine.swarm.control_available)

    @property
    def in_swarm(self) -> bool:
        """True if the engine that dnet-tui is connected to is a member of a swarm."""
        return bool(self.engine and self.engine.swarm.state not in ("", "inactive"))

    @property
    def lacks_swarm_state(self) -> bool:
        """True if other nodes' services and tasks are unknown: on a worker, or a manager that never had a leader."""
        return self.in_swarm and not self.nodes and (not self.is_manager or bool(self.manager_problem))


#: The initial snapshot, used until the engine's first response arrives.
EMPTY = Snapshot()


class Changes(Struct, frozen=True):
    keys: frozenset[Key] = frozenset()
    """Objects that were added, changed or removed."""
    kinds: frozenset[Kind] = frozenset()
    """Kinds in which an object changed, or which were fetched for the first time."""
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
