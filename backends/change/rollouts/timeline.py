"""Timeline of a rollout: when each replica ran its old task, was starting, or ran its new task."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from backends.change.rollouts.rollout import Phase, Replica, Rollout
from backends.model import Task


class IntervalKind(StrEnum):
    """What a replica is doing during one time span of a rolling update's timeline."""

    BEFORE = "before"
    """The replica runs a task of the previous spec or, after a rollback, of the restored spec."""
    STARTING = "starting"
    NEW = "new"
    """The replica runs a task of the new spec."""


@dataclass(frozen=True, slots=True)
class Interval:
    """A period in which one task of a replica was starting or running. Times are in seconds since the epoch."""

    kind: IntervalKind
    start: float
    end: float
    failed: bool = False
    """True if the interval ended with a task failure."""


def intervals(replica: Replica, run: Rollout, now: float) -> tuple[Interval, ...]:
    """Returns the periods that a replica's tasks spent in each state during a rollout, sorted by start time.

    The periods of an old task and its replacement can overlap.

    The swarm leader timestamps a task's creation, but the task's node timestamps its later states. If the node's clock
    is behind the leader's, the task's first period therefore looks shorter than it was.
    """
    spans = (interval for task in replica.tasks for interval in _task_intervals(task, run, now))
    return tuple(sorted(spans, key=lambda interval: interval.start))


def _task_intervals(task: Task, run: Rollout, now: float) -> list[Interval]:
    created = task.created or task.since or run.started or now
    since = max(created, task.since or created)
    kind = IntervalKind.NEW if run.sides.is_new(task) else IntervalKind.BEFORE
    if task.is_over:
        if task.failed:
            # Docker does not keep a failed task's start time, so the whole attempt is one interval.
            shown = IntervalKind.STARTING if kind is IntervalKind.NEW else kind
            return [Interval(shown, created, since, failed=True)]
        return [Interval(kind, created, since)]
    if task.state == "running":
        is_new = created >= (run.started or 0.0)
        startup = [Interval(IntervalKind.STARTING, created, since)] if is_new and since > created else []
        return [*startup, Interval(kind, since, max(now, since))]
    return [Interval(IntervalKind.STARTING, created, max(now, created))]


def span(run: Rollout, now: float) -> tuple[float, float]:
    """Returns the time range to display, from the start of the rollout to its end, or to ``now`` if it is ongoing."""
    start = run.started if run.started is not None else now
    last = max((task.since or 0.0 for replica in run.replicas for task in replica.tasks), default=0.0)
    is_open = run.phase.in_progress or run.phase in (Phase.PAUSED, Phase.ROLLBACK_PAUSED)
    end = now if is_open else max(run.ended or 0.0, last)
    return start, min(now, max(end, start + 1.0)) if now > start else start + 1.0
