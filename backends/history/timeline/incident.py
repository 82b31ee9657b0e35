"""Data types of the incident timeline.

Times are Unix times by this machine's clock. All text comes from the cluster and is untrusted.
"""

from __future__ import annotations

from enum import StrEnum

from backends.model.base import Key, Value
from backends.state.severity import Severity


class IncidentKind(StrEnum):
    """The type of an incident on the timeline. The values appear in the JSON output."""

    NODE_LOST = "node-lost"
    NODE_REBOOTED = "node-rebooted"
    NODE_DRAINED = "node-drained"
    TASKS_MOVED = "tasks-moved"
    """Swarm moved all tasks off a node, and it is unknown whether a drain, an outage or a constraint caused it."""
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
    """A service had no running task, and the outage began before the timeline's period."""
    SERVICE_STUCK = "service-stuck"
    DATA_LEFT_BEHIND = "data-left-behind"
    CONTAINER_FAILED = "container-failed"
    DEPLOY = "deploy"
    ROLLBACK = "rollback"
    CHANGE = "change"
    """A command that was run through dnet-tui, and is not part of a deploy, rollback or drain."""


class Observation(Value, frozen=True, kw_only=True):
    """One piece of evidence: a log line, an event or a task's status."""

    at: float
    source: str
    """Where the evidence comes from, such as ``task history`` or ``kernel log``."""
    node: str = ""
    """Name of the node that the evidence comes from or refers to."""
    text: str


class Incident(Value, frozen=True, kw_only=True):
    """One entry on the timeline, such as a node reboot or a crash loop, with its cause, effects and evidence."""

    id: str
    """Identifies the incident. It stays the same when the timeline is refreshed with more evidence."""
    kind: IncidentKind
    severity: Severity
    start: float
    end: float | None = None
    """Equal to ``start`` for an instant; ``None`` if the incident is not over, or its end is unknown."""
    started_earlier: bool = False
    """True if the incident may have begun before ``start``."""
    title: str
    """What happened: ``worker-2 rebooted``."""
    past_title: str = ""
    """Replaces the present tense of an ongoing incident's ``title`` once the timeline is out of date."""
    cause: str = ""
    """Why the incident happened; empty unless ``evidence`` proves a cause."""
    changes: tuple[str, ...] = ()
    """What a deploy or rollback changed, such as ``replicas 2 → 3``."""
    effects: tuple[str, ...] = ()
    """The incident's consequences, such as ``7 tasks moved`` and ``shop_db was down for 48 s``."""
    past_effects: tuple[str, ...] = ()
    """Like ``past_title``; may be empty if ``effects`` has no present tense."""
    concurrent: tuple[str, ...] = ()
    """Titles of incidents on related nodes and services that began at about the same time."""
    count: int = 1
    stack: str = ""
    """The name of the stack, if this is a deploy of a whole stack."""
    is_creation: bool = False
    """True if the incident is just the creation of a service."""
    is_removal: bool = False
    is_unexplained_kill: bool = False
    """True if the cause is a SIGKILL that is not known to be an OOM kill."""
    lanes: tuple[Key, ...] = ()
    """The nodes, services and containers on whose lanes the incident is shown, the main one first."""
    evidence: tuple[Observation, ...] = ()

    @property
    def details(self) -> str:
        """The part of ``summary`` that follows the title."""
        return "; ".join((self.cause and f": {self.cause}", *self.changes, *self.effects))

    @property
    def summary(self) -> str:
        return f"{self.title}{self.details}"


class HistoryGap(Value, frozen=True, kw_only=True):
    """A period for which one of the timeline's data sources, such as the kernel log, has no data."""

    start: float
    end: float
    lane: Key | None = None
    """The node or service whose data is missing; ``None`` for the whole cluster."""
    source: str
    reason: str
    hint: str = ""
    """Advice for the user on how to avoid missing this data in future."""
    total: bool = False
    """True if no other source has data on this node or service for the period either."""


class Lane(Value, frozen=True, kw_only=True):
    """One row of the timeline: a node, service or standalone container, which may no longer exist."""

    key: Key
    name: str
    created: float | None = None
    outages: tuple[tuple[float, float], ...] = ()
    """Periods in which the node is known to have been down, or the service to have had no running task."""


class Timeline(Value, frozen=True, kw_only=True):
    """The incidents in a cluster between ``since`` and ``until``, and the periods for which data is missing."""

    since: float
    until: float
    lanes: tuple[Lane, ...] = ()
    incidents: tuple[Incident, ...] = ()
    """Oldest first."""
    gaps: tuple[HistoryGap, ...] = ()
    recorded: tuple[tuple[float, float], ...] = ()
    """The (start, end) of each period that ``dnet-tui record`` has recorded, and that can therefore be replayed."""
    pending: tuple[str, ...] = ()
    """Names of the nodes whose events and logs are still being fetched."""
