"""Events: those from the engine, derived ones, and markers for gaps."""

from __future__ import annotations

from enum import StrEnum

from backends.model.base import Value


class EventSource(StrEnum):
    """Origin of an event."""

    ENGINE = "engine"
    DERIVED = "derived"
    """Computed from the difference of two listings (tasks send no events)."""
    GAP = "gap"
    """Marker: events between this one and the previous one may be missing."""
    STREAM = "stream"
    """Marker: the stream ended or resumed."""


class Event(Value, frozen=True, kw_only=True):
    """Row of the event list."""

    time: float
    """Time by the clock that stamped it, for comparison with listings of the same engine."""
    time_nano: int = 0
    """The same in nanoseconds, as the engine reports it, for finding duplicates."""
    ahead: float = 0.0
    """Seconds by which that clock is ahead of ours, if known and above the measurement error."""
    source: EventSource = EventSource.ENGINE
    scope: str = "local"
    """``local`` or ``swarm``."""
    type: str = ""
    """``container service node network volume image config secret daemon plugin task``."""
    action: str = ""
    """Action as the engine names it, including ``exec_create: sh`` and ``health_status: healthy``."""
    id: str = ""
    name: str = ""
    node_id: str = ""
    """Node whose engine reported it."""
    attributes: dict[str, str] = {}
    text: str = ""
    """Description of a derived event or a marker, as a sentence fragment."""
    severity: str = ""
    """``ok``, ``chg``, ``warn``, ``err``, or empty for a routine event."""

    @property
    def at(self) -> float:
        """Time by our clock, for display and for ages."""
        return self.time - self.ahead

    @property
    def order(self) -> int:
        """``at`` in nanoseconds, the sort order of events of all nodes."""
        return (self.time_nano or int(self.time * 1e9)) - int(self.ahead * 1e9)
