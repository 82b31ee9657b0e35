"""A timeline and its parts. Times are seconds since the epoch by this machine's clock, and all text is untrusted."""

from __future__ import annotations

from enum import StrEnum

from backends.model.base import Key, Value
from backends.state.severity import Severity


class IncidentKind(StrEnum):
    """The values appear in the JSON output."""

    NODE_LOST = "node-lost"
    NODE_REBOOTED = "node-rebooted"
    NODE_DRAINED = "node-drained"
    TASKS_MOVED = "tasks-moved"
    """Swarm took tasks off a node, but nothing says whether it was drained, lost, or no longer met a constraint."""
    ENGINE_RESTARTED = "engine-restarted"
    LEADER_CHANGED = "leader-changed"
    QUORUM_LOST = "quorum-lost"
    DISK_FULL = "disk-full"
    OOM_KILL = "oom-kill"
    UNHEALTHY = "unhealthy"
    CRASH_LOOP = "crash-loop"
    TASK_FAILED = "task-failed"
    TASK_PENDING = "task-pending"
    SERVICE_DOWN = "service-down"
    """A service had no running task, since before the period."""
    CONTAINER_FAILED = "container-failed"
    DEPLOY = "deploy"
    ROLLBACK = "rollback"
    CHANGE = "change"
    """Another change from dnet-tui's journal."""


class Observation(Value, frozen=True, kw_only=True):
    """One piece of evidence: a log line, an event or a task's status."""

    at: float
    source: str
    """Where it was read, such as ``task history`` or ``kernel log``."""
    node: str = ""
    """Name of the node that it was read on or is about."""
    text: str


class Incident(Value, frozen=True, kw_only=True):
    """Related observations, with their cause and effects."""

    id: str
    """Stays the same when a later reading adds evidence."""
    kind: IncidentKind
    severity: Severity
    start: float
    end: float | None = None
    """Equal to ``start`` for an instant; ``None`` if the incident is not over, or its end is unknown."""
    started_earlier: bool = False
    """True if the incident may have begun before ``start``."""
    title: str
    """What happened: ``worker-2 rebooted``."""
    cause: str = ""
    """Set only if ``evidence`` proves it."""
    effects: tuple[str, ...] = ()
    """Such as ``7 tasks moved`` and ``shop_db was down for 48 s``."""
    concurrent: tuple[str, ...] = ()
    """Titles of what happened at the same time, without evidence of a connection."""
    count: int = 1
    is_creation: bool = False
    """True if a service was created, and nothing else."""
    lanes: tuple[Key, ...] = ()
    """The subject first, then the other nodes and services that were affected."""
    evidence: tuple[Observation, ...] = ()

    @property
    def summary(self) -> str:
        return "; ".join((f"{self.title}: {self.cause}" if self.cause else self.title, *self.effects))


class HistoryGap(Value, frozen=True, kw_only=True):
    """A period that one source does not cover."""

    start: float
    end: float
    lane: Key | None = None
    """``None`` if it concerns the whole cluster."""
    source: str
    reason: str
    hint: str = ""
    """How to avoid such a gap."""
    total: bool = False
    """True if no other source covers the lane in this period either."""


class Lane(Value, frozen=True, kw_only=True):
    """A node, service or standalone container, which may no longer exist."""

    key: Key
    name: str
    created: float | None = None
    outages: tuple[tuple[float, float], ...] = ()
    """Periods in which the node is known to have been down, or the service to have had no running task."""


class Timeline(Value, frozen=True, kw_only=True):
    """What happened between ``since`` and ``until``."""

    since: float
    until: float
    lanes: tuple[Lane, ...] = ()
    incidents: tuple[Incident, ...] = ()
    """Oldest first."""
    gaps: tuple[HistoryGap, ...] = ()
    recorded: tuple[tuple[float, float], ...] = ()
    """The periods that can be replayed."""
    pending: tuple[str, ...] = ()
    """Names of the nodes that are still being read."""
