"""Data types for the raw input of a timeline: the events, tasks and logs read from a cluster and its recording."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from backends.change.run.journal import JournalEntry
from backends.history.timeline.host_logs import HostReport
from backends.history.timeline.past_change import PastChange
from backends.model import Container, ContainerDetail, Event, Node, Service, Snapshot, Task


@dataclass(frozen=True, slots=True)
class Unread:
    """The reason why some of a timeline's data, such as a node's logs, could not be read, and a hint for the user."""

    reason: str
    hint: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSources:
    """The events, containers and logs that were read from one node. Times are by that node's clock."""

    unread: Unread | None = None
    """Why the node's Docker engine could not be read. If set, only the logs in ``host`` are available."""
    events: Sequence[Event] = ()
    """All the Docker events that the engine still had in memory, in the order in which it returned them."""
    containers: Sequence[tuple[Container, ContainerDetail]] = ()
    """The containers that may have failed during the timeline's period, each with its ``docker inspect`` data."""
    uninspected: int = 0
    """The number of possibly failed containers that were not inspected, because there were too many."""
    engine_start: float | None = None
    """When the engine last started, taken from the creation time of ``bridge``, which it recreates at each start."""
    first_start: float | None = None
    host: HostReport | Unread = Unread("not read")


@dataclass(frozen=True, slots=True, kw_only=True)
class StackRevision:
    stack: str
    number: int
    created: float
    action: str
    restores: int = 0
    status: str
    user: str = ""
    command: str = ""
    changes: Mapping[str, tuple[str, ...]] | None = None
    """What changed in each service, by name, with secrets redacted; ``None`` if the previous revision was deleted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Recorded:
    """The data that was loaded from a recording in order to build a timeline.

    If a list has several versions of one object, the oldest version comes first.
    """

    spans: Sequence[tuple[float, float]] = ()
    events: Sequence[Event] = ()
    events_from: float = 0.0
    """Events before this time were not loaded, because there were too many; 0 if all were loaded."""
    versions_from: float = 0.0
    """Task and service changes before this time were not loaded, because there were too many; 0 if all were loaded."""
    nodes: Sequence[tuple[float, Node]] = ()
    services: Sequence[tuple[float, Service]] = ()
    tasks: Sequence[Task] = ()
    """Each task as it was first recorded after it ended, or its latest version if it has not ended."""
    running: Sequence[Task] = ()
    """The tasks as they were recorded while running. Their status timestamps show when they started."""
    leaderless: Sequence[tuple[float, float, str]] = ()
    """(Start, end, node ID) of each period in which the manager that was being recorded had no leader."""
    last_lines: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The end of failed tasks' logs, by task ID."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Sources:
    since: float
    until: float
    now: float
    snapshot: Snapshot
    live: bool = True
    """False in a replay, where a recording is the only source of data."""
    seen_events: Sequence[Event] = ()
    """The Docker events received since dnet-tui started. The engines may have discarded them by now."""
    tasks: Sequence[Task] = ()
    task_changes: Mapping[str, tuple[PastChange, ...]] = field(default_factory=dict)
    """How a task's spec differs from that of the task that it replaced, by task ID. Not all tasks are compared."""
    undone_changes: Mapping[str, tuple[PastChange, ...]] = field(default_factory=dict)
    """``task_changes`` in the other direction: what a failed update had changed, if the task rolls it back."""
    spec_changes: Mapping[str, tuple[PastChange, ...]] = field(default_factory=dict)
    """How a service's spec differs from its previous spec, by service ID."""
    revisions: Sequence[StackRevision] = ()
    journal: Sequence[JournalEntry] = ()
    recorded: Recorded = Recorded()
    last_lines: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The redacted end of the log of some failed tasks, by task ID."""
    nodes: Mapping[str, NodeSources | Unread] = field(default_factory=dict)
    """The data read from each node, or why it could not be read, by node ID. A standalone engine's ID is ``""``."""
    unread: Mapping[str, Unread] = field(default_factory=dict)
    """Why cluster-wide data could not be read, by the name of the source, such as ``task history``."""
    pending: tuple[str, ...] = ()
