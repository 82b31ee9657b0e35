"""Types of the updates that can be applied to a snapshot: engine responses, events and connection changes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal, NamedTuple

from msgspec import Struct

from backends.model import ClockOffset, EngineInfo, Event, Kind, Link, Network, Swarm, Value

#: Kinds that are local to each node; a network is local or swarm-wide depending on its scope.
LOCAL_KINDS = frozenset({Kind.CONTAINER, Kind.VOLUME, Kind.IMAGE, Kind.NETWORK})
#: Kinds that only managers can list.
SWARM_KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.CONFIG, Kind.SECRET})


class Dirty(NamedTuple):
    """An object to refetch, because an event reported a change but not the new state."""

    kind: Kind
    scope: Literal["id", "service", "node", "whole", "endpoints"]
    """What to refetch: one object (``id``), a service's tasks (``service``), a node's tasks (``node``), all objects of
    the kind (``whole``), or one network's endpoints (``endpoints``).
    """
    id: str = ""
    node_id: str = ""
    """ID of the node whose engine reported the change."""


class Scope(Struct, frozen=True):
    """The filter of a Docker list request, such as "only the tasks of service ``web``".

    It lets dnet-tui tell a deleted object from one that was just not requested.
    """

    ids: frozenset[str] = frozenset()
    """IDs of the requested objects, in the format of ``Key.id``."""
    services: frozenset[str] = frozenset()
    """IDs of the services whose tasks were requested."""


class Listing(Struct, frozen=True):
    """An engine's response to a list request, such as ``GET /containers/json``."""

    kind: Kind
    items: Sequence[Value]
    at: float
    """Time at which the request was sent, by the engine's clock. The response reflects all changes before this time."""
    node_id: str = ""
    """ID of the node whose engine sent the response."""
    scope: Scope | None = None
    """Filter of the request; ``None`` if all objects were requested."""
    authority: bool = True
    """True if the response came from a manager with quorum, so that its list of swarm objects can be trusted."""
    start: int = 0
    stop: int | None = None
    """A long response is applied to the snapshot in batches; the current batch is ``items[start:stop]``.

    ``stop`` is ``None`` for the last batch, which also removes the objects that are missing from the response.
    """

    @property
    def complete(self) -> bool:
        return self.scope is None


class EngineEvents(Struct, frozen=True):
    """Events from an engine's stream, in order of arrival."""

    events: Sequence[Event]
    replay: bool = False
    """True for the past events that the engine sends when dnet-tui connects. They trigger no refetch, because all
    objects are fetched after connecting anyway.
    """


class EngineInfoReceived(Struct, frozen=True):
    """An engine's ``docker info`` data was received.

    ``primary`` is true for the engine that dnet-tui connected to at startup, and false for those of other nodes.
    """

    info: EngineInfo
    at: float
    primary: bool = True


class SwarmReceived(Struct, frozen=True):
    """An engine's response to ``GET /swarm``, which contains the swarm's settings."""

    swarm: Swarm
    at: float


class NetworkInspected(Struct, frozen=True):
    """A network inspect response, including the network's endpoints."""

    network: Network
    at: float
    node_id: str = ""
    """ID of the node whose engine responded. The response contains only the endpoints on that node."""


class LinkChanged(Struct, frozen=True):
    """The state of the connection to an engine changed.

    ``node_id`` is empty for the engine that dnet-tui connected to at startup.
    """

    link: Link
    node_id: str = ""


class ManagerProblem(Struct, frozen=True):
    """Reports why swarm objects cannot be listed, such as a lost quorum. An empty ``text`` clears the problem."""

    text: str


class ClockChanged(Struct, frozen=True):
    """Reports that a Docker engine's clock was set back. ``at`` is its new time."""

    at: float
    node_id: str = ""
    primary: bool = True


class ClockMeasured(Struct, frozen=True):
    """A new measurement of the offset between an engine's clock and this machine's clock.

    The offset is used to sort events from different nodes by time. It applies only to events that arrive from now on.
    """

    clock: ClockOffset
    node_id: str = ""


class NodeLeft(Struct, frozen=True):
    """Signals that a node was removed from the swarm.

    Its engine is no longer queried, and its containers, volumes and images are dropped from the cached state.
    """

    node_id: str


class StreamMark(Struct, frozen=True):
    """Records that an engine's event stream has ended or resumed."""

    at: float
    ended: bool
    text: str = ""
    node_id: str = ""


class Gap(Struct, frozen=True):
    """A period in which dnet-tui may have missed some of an engine's Docker events."""

    start: float
    end: float
    node_id: str = ""
    text: str = ""
    action: str = "gap"
    """Why the events are missing.

    ``gap``: dnet-tui was disconnected. The other two values apply to the time before dnet-tui first connected.
    ``overflow``: the engine had already dropped the events from its buffer. ``restarted``: the engine was restarted at
    ``end``.
    """


Input = (
    Listing
    | EngineEvents
    | EngineInfoReceived
    | SwarmReceived
    | NetworkInspected
    | LinkChanged
    | ManagerProblem
    | ClockChanged
    | ClockMeasured
    | NodeLeft
    | StreamMark
    | Gap
)
