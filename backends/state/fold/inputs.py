"""Inputs of ``fold``, and the questions that they leave."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal, NamedTuple

from msgspec import Struct

from backends.model import ClockOffset, EngineInfo, Event, Kind, Link, Network, Swarm, Value

#: Kinds that each node has for itself; networks are of either sort, by their scope.
LOCAL_KINDS = frozenset({Kind.CONTAINER, Kind.VOLUME, Kind.IMAGE, Kind.NETWORK})
#: Kinds that only managers can list.
SWARM_KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.CONFIG, Kind.SECRET})


class Dirty(NamedTuple):
    """Object that must be requested again: an event reported its change, but not the new state."""

    kind: Kind
    scope: Literal["id", "service", "node", "whole", "endpoints"]
    """``id`` one object; ``service`` the tasks of one; ``node`` the tasks on one; ``whole`` all of the kind;
    ``endpoints`` an inspection of one network."""
    id: str = ""
    node_id: str = ""
    """Node whose engine reported it."""


class Scope(Struct, frozen=True):
    """Request of a partial listing; objects in it that the answer lacks are gone."""

    ids: frozenset[str] = frozenset()
    """Ids as in ``Key.id``."""
    services: frozenset[str] = frozenset()
    """Services of which all tasks are listed."""


class Listing(Struct, frozen=True):
    """Answer to a listing."""

    kind: Kind
    items: Sequence[Value]
    at: float
    """Request time, by the engine's clock: the answer includes all earlier changes."""
    node_id: str = ""
    """Node whose engine answered."""
    scope: Scope | None = None
    """``None`` for a whole listing."""
    authority: bool = True
    """True if the engine can speak for the whole swarm: a manager with quorum."""
    start: int = 0
    stop: int | None = None
    """Slice of a whole listing's items that is folded now. What it lacks is dropped with the slice that has no end."""

    @property
    def complete(self) -> bool:
        return self.scope is None


@dataclass(frozen=True, slots=True)
class EngineEvents:
    """Events from an engine's stream, in the order they came."""

    events: Sequence[Event]
    replay: bool = False
    """True if they happened before the stream was opened: the listings that follow are newer."""


class EngineInfoReceived(Struct, frozen=True):
    """Info of an engine. ``primary`` is the one we are started on."""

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
    """Node whose engine answered; it knows its own endpoints only."""


class LinkChanged(Struct, frozen=True):
    """Connection state of an engine. ``node_id`` empty is the one we are started on."""

    link: Link
    node_id: str = ""


class ManagerProblem(Struct, frozen=True):
    """Reason why the swarm's objects cannot be read, or are old; empty when they can."""

    text: str


class ClockChanged(Struct, frozen=True):
    """Setback of an engine's clock: no known time counts as later than ``at``, its present time."""

    at: float
    node_id: str = ""
    primary: bool = True


class ClockMeasured(Struct, frozen=True):
    """Offset of an engine's clock from ours, by which later events are ordered."""

    clock: ClockOffset
    node_id: str = ""


class NodeLeft(Struct, frozen=True):
    """Removal of a node from the swarm: its engine is not asked again, and its own objects are no longer shown."""

    node_id: str


class StreamMark(Struct, frozen=True):
    """End or return of an engine's event stream."""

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
