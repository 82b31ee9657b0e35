"""Timeline of each replica's tasks, as intervals."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from backends.model import Task
from backends.rollouts.rollout import Phase, Replica, Rollout


class IntervalKind(StrEnum):
    """State of a replica during an interval."""

    BEFORE = "before"
    """Runs a task of the previous spec; after a rollback, of the restored one."""
    STARTING = "starting"
    NEW = "new"
    """Runs a task of the new spec."""


@dataclass(frozen=True, slots=True)
class Interval:
    """Time span from ``start`` to ``end``, in seconds since the epoch."""

    kind: IntervalKind
    start: float
    end: float
    failed: bool = False
    """True if it ended with a failure."""


def intervals(lane: Replica, run: Rollout, now: float) -> tuple[Interval, ...]:
    """Returns the intervals of a replica, oldest first. If two overlap, the later one is the newer task.

    A task's states are timestamped by its node and its creation by the leader, so clock skew can shorten an interval.
    """
    result: list[Interval] = []
    for task in lane.tasks:
        result += _task_intervals(task, run, now)
    return tuple(sorted(result, key=lambda interval: interval.start))


def _task_intervals(task: Task, run: Rollout, now: float) -> list[Interval]:
    created = task.created or task.since or run.started or now
    since = max(created, task.since or created)
    kind = IntervalKind.NEW if run.sides.is_new(task) else IntervalKind.BEFORE
    if task.is_over:
        if task.failed:
            # Its start is not kept: the whole attempt is one interval.
            shown = IntervalKind.STARTING if kind is IntervalKind.NEW else kind
            return [Interval(shown, created, max(since, created), failed=True)]
        return [Interval(kind, created, since)]
    if task.state == "running":
        waited = (
            [Interval(IntervalKind.STARTING, created, since)]
            if created >= (run.started or 0.0) and since > created
            else []
        )
        return [*waited, Interval(kind, since, max(now, since))]
    return [Interval(IntervalKind.STARTING, created, max(now, created))]


def span(run: Rollout, now: float) -> tuple[float, float]:
    """Returns the start and end of the displayed time range: the rollout, up to now or to its end."""
    start = run.started if run.started is not None else now
    last = max((task.since or 0.0 for lane in run.replicas for task in lane.tasks), default=0.0)
    end = (
        now
        if run.phase.in_progress or run.phase in (Phase.PAUSED, Phase.ROLLBACK_PAUSED)
        else max(run.ended or 0.0, last)
    )
    return start, min(now, max(end, start + 1.0)) if now > start else start + 1.0
