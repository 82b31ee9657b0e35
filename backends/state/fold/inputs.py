"""Inputs of ``fold``, and the dirty markers that it returns."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal, NamedTuple

from msgspec import Struct

from backends.model import ClockOffset, EngineInfo, Event, Kind, Link, Network, Swarm, Value

#: Kinds that are local to each node; a network is local or swarm-wide depending on its scope.
LOCAL_KINDS = frozenset({Kind.CONTAINER, Kind.VOLUME, Kind.IMAGE, Kind.NETWORK})
#: Kinds that only managers can list.
SWARM_KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.CONFIG, Kind.SECRET})


class Dirty(NamedTuple):
    """Object that must be requested again: an event reported its change, but not the new state."""

    kind: Kind
    scope: Literal["id", "service", "node", "whole", "endpoints"]
    """``id``: one object; ``service``: a service's tasks; ``node``: a node's tasks; ``whole``: all of the kind;
    ``endpoints``: an inspection of one network.
    """
    id: str = ""
    node_id: str = ""
    """Node whose engine reported it."""


class Scope(Struct, frozen=True):
    """Filter of a partial listing. Requested objects that are missing from the response no longer exist."""

    ids: frozenset[str] = frozenset()
    """Ids as in ``Key.id``."""
    services: frozenset[str] = frozenset()
    """Services of which all tasks are listed."""


class Listing(Struct, frozen=True):
    """Response to a list request."""

    kind: Kind
    items: Sequence[Value]
    at: float
    """Request time by the engine's clock: the response includes all earlier changes."""
    node_id: str = ""
    """Node whose engine responded."""
    scope: Scope | None = None
    """``None`` for a full listing."""
    authority: bool = True
    """True if the engine is authoritative for the whole swarm: a manager with quorum."""
    start: int = 0
    stop: int | None = None
    """Slice of a full listing's items to fold now.

    Missing objects are dropped with the last slice, whose ``stop`` is ``None``.
    """

    @property
    def complete(self) -> bool:
        return self.scope is None


@dataclass(frozen=True, slots=True)
class EngineEvents:
    """Events from an engine's stream, in order of arrival."""

    events: Sequence[Event]
    replay: bool = False
    """True if they happened before the stream was opened: the listings that follow are newer."""


class EngineInfoReceived(Struct, frozen=True):
    """An engine's info. The ``primary`` engine is the one the program was started on."""

    info: EngineInfo
    at: float
    primary: bool = True


class SwarmReceived(Struct, frozen=True):
    """Settings of the swarm."""

    swarm: Swarm
    at: float


class NetworkInspected(Struct, frozen=True):
    """Network with its endpoints."""

    network: Network
    at: float
    node_id: str = ""
    """Node whose engine responded; it knows only its own endpoints."""


class LinkChanged(Struct, frozen=True):
    """Connection state of an engine. ``node_id`` is empty for the primary engine."""

    link: Link
    node_id: str = ""


class ManagerProblem(Struct, frozen=True):
    """Reason why the swarm's objects cannot be read, or are old; empty when they can."""

    text: str


class ClockChanged(Struct, frozen=True):
    """An engine's clock was set back: recorded times are capped at ``at``, its current time."""

    at: float
    node_id: str = ""
    primary: bool = True


class ClockMeasured(Struct, frozen=True):
    """Offset of an engine's clock from ours, by which later events are ordered."""

    clock: ClockOffset
    node_id: str = ""


class NodeLeft(Struct, frozen=True):
    """A node was removed from the swarm: its engine is no longer queried, and its local objects are dropped."""

    node_id: str


class StreamMark(Struct, frozen=True):
    """An engine's event stream ended or resumed."""

    at: float
    ended: bool
    text: str = ""
    node_id: str = ""


class Gap(Struct, frozen=True):
    """Time span in which events of an engine may be missing."""

    start: float
    end: float
    node_id: str = ""
    text: str = ""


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
