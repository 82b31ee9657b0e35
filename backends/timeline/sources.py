"""What was read from a cluster and its recording, before any interpretation."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from backends.change.run.journal import JournalEntry
from backends.model import Container, ContainerDetail, Event, Node, Service, Snapshot, Task
from backends.timeline.host_logs import HostReport


@dataclass(frozen=True, slots=True)
class Unread:
    """Why a source was not read."""

    reason: str
    hint: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSources:
    """What one node still holds. Times are by its own clock."""

    unread: Unread | None = None
    """Set if the engine did not respond, so that there is only ``host``."""
    events: Sequence[Event] = ()
    """The engine's whole buffer, in its order."""
    containers: Sequence[tuple[Container, ContainerDetail]] = ()
    """The containers that may have failed in the period."""
    uninspected: int = 0
    """The number of further such containers."""
    engine_start: float | None = None
    """When the engine last started; it creates its ``bridge`` network anew each time."""
    first_start: float | None = None
    host: HostReport | Unread = Unread("not read")


@dataclass(frozen=True, slots=True, kw_only=True)
class StackRevision:
    stack: str
    number: int
    created: float
    action: str
    status: str
    user: str = ""
    command: str = ""
    changes: Mapping[str, tuple[str, ...]] | None = None
    """The redacted changes by service name; ``None`` if the previous revision is no longer kept."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Recorded:
    """The part of a recording that concerns the period. The versions of objects are oldest first."""

    spans: Sequence[tuple[float, float]] = ()
    events: Sequence[Event] = ()
    events_from: float = 0.0
    """Earlier events were not loaded."""
    versions_from: float = 0.0
    """Earlier versions of tasks and services were not loaded."""
    nodes: Sequence[tuple[float, Node]] = ()
    services: Sequence[tuple[float, Service]] = ()
    tasks: Sequence[Task] = ()
    """The version in which each has ended, or else its last one."""
    running: Sequence[Task] = ()
    """The versions of tasks while they ran, which tell when they started."""
    leaderless: Sequence[tuple[float, float, str]] = ()
    """The periods in which the recorder's manager had no leader, with its node ID."""
    last_lines: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The end of failed tasks' logs, by task ID."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Sources:
    since: float
    until: float
    now: float
    snapshot: Snapshot
    live: bool = True
    """False if there is only a recording."""
    seen_events: Sequence[Event] = ()
    """The events that this session has received. The engines may no longer have them."""
    tasks: Sequence[Task] = ()
    task_changes: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """How a task's spec differs from that of the task that it replaced, by task ID. Not all tasks are compared."""
    spec_changes: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """How a service's spec differs from its previous spec, by service ID."""
    revisions: Sequence[StackRevision] = ()
    journal: Sequence[JournalEntry] = ()
    recorded: Recorded = Recorded()
    nodes: Mapping[str, NodeSources | Unread] = field(default_factory=dict)
    """By node ID, which is empty outside a swarm."""
    unread: Mapping[str, Unread] = field(default_factory=dict)
    """The cluster-wide sources that failed, by name."""
    pending: tuple[str, ...] = ()
