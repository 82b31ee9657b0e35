"""Entries of the event log: Docker events, task events that dnet-tui infers, and markers for gaps in the stream."""

from __future__ import annotations

from enum import StrEnum
from typing import Any

from backends.model.base import Value


class EventSource(StrEnum):
    """Origin of an event."""

    ENGINE = "engine"
    DERIVED = "derived"
    """Inferred by comparing two successive listings, because Docker emits no events for tasks."""
    GAP = "gap"
    """Marks a gap in the event log: events between this entry and the previous one may be missing."""
    STREAM = "stream"
    """Marks the point in the event log at which an engine's event stream ended or resumed."""


class Event(Value, frozen=True, kw_only=True):
    """Entry of the event log: a Docker event, an event inferred by dnet-tui, or a marker for a gap in the stream."""

    time: float
    """Timestamp by the originating engine's clock, for comparison with listings from the same engine."""
    time_nano: int = 0
    """``time`` in nanoseconds, as reported by the engine; used to detect duplicates."""
    ahead: float = 0.0
    """Seconds by which the originating clock is ahead of the local clock; 0 if unknown or within the measurement error.
    """
    source: EventSource = EventSource.ENGINE
    scope: str = "local"
    """``local`` or ``swarm``."""
    type: str = ""
    """``container``, ``service``, ``node``, ``network``, ``volume``, ``image``, ``config``, ``secret``, ``daemon``,
    ``plugin`` or ``task``.
    """
    action: str = ""
    """Action as reported by the engine, including any suffix: ``exec_create: sh``, ``health_status: healthy``."""
    id: str = ""
    name: str = ""
    node_id: str = ""
    """ID of the node whose engine reported the event."""
    attributes: dict[str, str] = {}
    text: str = ""
    """Description of a derived event or a marker, as a sentence fragment."""
    severity: str = ""
    """``ok``, ``chg``, ``warn``, ``err``, or empty for a routine event."""

    @classmethod
    def marker(cls, source: EventSource, at: float, node_id: str, text: str, **fields: Any) -> Event:
        """Returns a marker for a gap in a node's event stream, or for its end or resumption. By default, a warning."""
        fields.setdefault("severity", "warn")
        return cls(time=at, time_nano=int(at * 1e9), source=source, node_id=node_id, text=text, **fields)

    @property
    def at(self) -> float:
        """The event's time by this machine's clock, for display and for computing ages."""
        return self.time - self.ahead

    @property
    def order(self) -> int:
        """Sort key: the event's time in nanoseconds, corrected for its node's clock skew."""
        return (self.time_nano or int(self.time * 1e9)) - int(self.ahead * 1e9)
