"""Entries of the event log: Docker events, task events that dnet-tui infers, and markers for gaps in the stream."""

from __future__ import annotations

from enum import StrEnum
from typing import Any

from backends.model.base import Value


class EventSource(StrEnum):
    ENGINE = "engine"
    DERIVED = "derived"
    """dnet-tui inferred the event by comparing two successive task lists, because Docker emits no task events."""
    GAP = "gap"
    """Marks a gap in the event log: events between this entry and the previous one may be missing."""
    STREAM = "stream"
    """Marks the point in the event log at which an engine's event stream ended or resumed."""


class Event(Value, frozen=True, kw_only=True):
    """Entry of the event log: a Docker event, an event inferred by dnet-tui, or a marker for a gap in the stream."""

    time: float
    """Timestamp by the clock of the engine that reported the event, so that it can be compared with the times of that
    engine's other responses.
    """
    time_nano: int = 0
    """``time`` in nanoseconds, as reported by the engine; used to detect duplicates."""
    ahead: float = 0.0
    """Seconds by which the reporting engine's clock is ahead of the local clock; 0 if that is unknown or within the
    measurement error.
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
    """For an entry that dnet-tui added to the event log itself, its description as a sentence fragment."""
    severity: str = ""
    """``ok``, ``chg`` (something is changing), ``warn``, ``err``, or empty for a routine event."""

    @classmethod
    def marker(cls, source: EventSource, at: float, node_id: str, text: str, **fields: Any) -> Event:
        """Returns an event log entry which notes that a node's event stream has a gap, has ended or has resumed.

        Its severity is ``warn`` unless ``fields`` sets another.
        """
        fields.setdefault("severity", "warn")
        return cls(time=at, time_nano=int(at * 1e9), source=source, node_id=node_id, text=text, **fields)

    @property
    def is_marker(self) -> bool:
        return self.source in (EventSource.GAP, EventSource.STREAM)

    @property
    def at(self) -> float:
        """The event's time, converted from the engine's clock to this machine's clock. Use it for display and ages."""
        return self.time - self.ahead

    @property
    def order(self) -> int:
        """Sort key: the event's time in nanoseconds, corrected for its node's clock skew."""
        return (self.time_nano or int(self.time * 1e9)) - int(self.ahead * 1e9)
