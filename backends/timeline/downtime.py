"""Finds the periods in which a service had no running task. Where a time is unknown, the task counts as running."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from backends.model import Service, Task
from backends.model.task import BEFORE_RUNNING
from backends.timeline.deploys import PastUpdate
from backends.timeline.nodes import Episode
from backends.timeline.past import Past


class Downtime(NamedTuple):
    start: float
    end: float
    """Infinite if the service is still down."""
    is_exact: bool
    """False if it may have been longer."""


class _Uptime(NamedTuple):
    """A period in which a task may have been running."""

    start: float
    end: float
    is_start_exact: bool
    is_end_exact: bool
    is_removed: bool
    """True if it ended because its service was scaled down or removed."""


def find_downtimes(past: Past, episodes: Iterable[Episode], updates: Iterable[PastUpdate]) -> dict[str, list[Downtime]]:
    """Returns them by service ID, oldest first."""
    gone_by: dict[str, float] = {}
    for episode in episodes:
        known = [at for at in (episode.down and episode.down[0], episode.restarted) if at]
        if known:
            ended = (*episode.moved, *(failure.task for failure in episode.failures if failure.task is not None))
            gone_by |= dict.fromkeys((task.id for task in ended), min(known))
    # Scaling down removes the tasks of the dropped replicas from the history, so earlier periods are unknown.
    known_from = defaultdict(float, past.pruned)
    for update in updates:
        if any(_is_scale_down(change) for change in update.changes):
            known_from[update.service_id] = max(known_from[update.service_id], update.start)
    downtimes = {}
    for service_id, of_service in past.tasks_of.items():
        service = past.services.get(service_id)
        if (
            service is None
            or service.is_job
            or all(task.desired_state == "running" == task.state for task in of_service)
        ):
            continue
        periods = sorted(filter(None, (_running(past, task, gone_by.get(task.id, math.inf)) for task in of_service)))
        downtimes[service_id] = [
            downtime
            for downtime in _between(periods, _should_run(past, service, of_service))
            if (past.sources.live and downtime.start >= known_from[service_id])
            or past.recorded_from(min(downtime.end, past.now)) <= downtime.start
        ]
    return downtimes


def _is_scale_down(change: str) -> bool:
    words = change.split()
    return len(words) == 4 and words[0] == "replicas" and f"{words[1]:>20}" > f"{words[3]:>20}"


def _should_run(past: Past, service: Service, tasks: Sequence[Task]) -> bool:
    if service.id not in past.snapshot.services or service.replicas == 0 or service.is_stopped:
        return False
    return max(tasks, key=lambda task: task.created or 0.0).state not in ("complete", "shutdown")


def _running(past: Past, task: Task, gone_by: float) -> _Uptime | None:
    """``gone_by`` is a time by which the task's node had failed. The node reports the task's end only later."""
    if task.state in BEFORE_RUNNING or task.state == "rejected" or task.created is None:
        return None
    if task.is_over and (not task.container_id or task.error.startswith("starting container failed")):
        return None
    start = past.starts.get(task.id, task.created)
    end = past.ended(task) if task.is_over else math.inf
    is_end_exact, is_removed = end <= gone_by and end == task.since, "remove" in (task.state, task.desired_state)
    return _Uptime(start, min(end, gone_by), task.id in past.starts, is_end_exact, is_removed)


def _between(runs: Sequence[_Uptime], should_run: bool) -> Iterator[Downtime]:
    if not runs:
        return
    last = runs[0]
    for run in runs[1:]:
        if run.start > last.end and not last.is_removed:
            yield Downtime(last.end, run.start, last.is_end_exact and run.is_start_exact)
        last = run if run.end > last.end else last
    if last.end < math.inf and should_run and not last.is_removed:
        yield Downtime(last.end, math.inf, True)
