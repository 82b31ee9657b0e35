"""Finds the periods in which a service had no running task.

A task's exact start or end may be unknown. The task then counts as running for as long as it could have run, so that
downtimes are never overstated.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from backends.history.timeline.deploys import PastUpdate
from backends.history.timeline.nodes import Episode, was_found_dead
from backends.history.timeline.past import TOLERANCE, Past
from backends.model import Service, Task
from backends.model.container import TASK_LABEL
from backends.model.task import BEFORE_RUNNING
from backends.state.exits import keeps_running

#: Seconds after its restart delay within which a task usually runs.
_USUAL_START = 5.0


class Downtime(NamedTuple):
    start: float
    end: float
    """Infinite if the service is still down."""
    is_exact: bool
    """False if the downtime may have been longer than ``start`` to ``end``."""


class _Uptime(NamedTuple):
    """A period in which a task may have been running."""

    start: float
    end: float
    is_start_exact: bool
    is_end_exact: bool
    is_removed: bool
    """True if the task ended because its service was scaled down or removed, so that no downtime follows.

    Also true if the tasks that replaced it are missing from Swarm's task history.
    """


def find_downtimes(past: Past, episodes: Iterable[Episode], updates: Iterable[PastUpdate]) -> dict[str, list[Downtime]]:
    """Returns the periods in which each service had no running task, by service ID and oldest first."""
    gone_by: dict[str, float] = {}
    for episode in episodes:
        known = [at for at in (episode.down and episode.down[0], episode.restarted) if at]
        if known:
            ended = (*episode.moved, *(failure.task for failure in episode.failures if failure.task is not None))
            gone_by |= dict.fromkeys((task.id for task in ended), min(known))
    # Scaling down removes the tasks of the dropped replicas from the history, so earlier periods are unknown.
    known_from = defaultdict(float, past.pruned)
    stops: dict[str, list[float]] = defaultdict(list)
    for update in updates:
        scale_downs = [change for change in update.changes if change.is_scale_down]
        if scale_downs:
            known_from[update.service_id] = max(known_from[update.service_id], update.start)
        if update.state == "removed" or any(change.after == "0" for change in scale_downs):
            stops[update.service_id].append(update.start)
    downtimes, starts = {}, _starts(past)
    for service_id, of_service in past.tasks_of.items():
        service = past.services.get(service_id)
        if service is None or service.is_job or all(task.is_up for task in of_service):
            continue
        periods = sorted(
            filter(
                None, (_running(past, task, starts.get(task.id), gone_by.get(task.id, math.inf)) for task in of_service)
            )
        )
        failed = [past.ended(task) for task in of_service if task.state in ("failed", "rejected")]
        if failed and not periods:  # no known task has ever started
            periods = [_Uptime(min(failed), min(failed), False, False, False)]
        listed_from = known_from[service_id] if past.sources.live else math.inf
        downtimes[service_id] = [
            downtime
            for downtime in _until_stopped(_between(periods, _should_run(past, service, of_service)), stops[service_id])
            if downtime.start >= listed_from
            or past.recorded_from(min(downtime.end, past.now, listed_from)) <= downtime.start
        ]
    return downtimes


def _until_stopped(downtimes: Iterable[Downtime], stops: Sequence[float]) -> Iterator[Downtime]:
    """Cuts each downtime short at the first of ``stops``, the times when the service was scaled to 0 or removed."""
    for downtime in downtimes:
        yield downtime._replace(end=min([downtime.end, *(at for at in stops if at >= downtime.start)]))


def _should_run(past: Past, service: Service, tasks: Sequence[Task]) -> bool:
    if service.id not in past.snapshot.services or service.replicas == 0 or service.is_stopped:
        return False
    if not keeps_running(service) and service.id not in past.problems:  # a periodic task waits for its next run
        tasks = [task for task in tasks if not task.is_delayed] or tasks
    return max(tasks, key=lambda task: task.created or 0.0).state not in ("complete", "shutdown")


def _starts(past: Past) -> dict[str, float]:
    """Maps task IDs to the time at which each task started running. Tasks with an unknown start are left out.

    The timestamp in a running task's status is unreliable. Swarm resets it when the task is asked to stop, and when a
    new leader is elected. The timestamp is therefore used only if a container event, the recording or the task's
    creation time confirms it.
    """
    signs: dict[str, list[float]] = defaultdict(list)
    thawed: set[str] = set()
    for event in past.events["container"]:
        if event.action == "unpause":  # the engine reports the next check that passes, as after a start
            thawed.add(event.id)
        elif event.action in ("start", "health_status: healthy") and event.id not in thawed:
            signs[event.attributes.get(TASK_LABEL, "")].append(event.at)
    reports: dict[str, Task] = {}
    for task in (*past.sources.recorded.running, *past.sources.tasks):
        if task.is_up:
            reports.setdefault(task.id, task)
    starts = {}
    for task in reports.values():
        if task.since is None or task.created is None or (service := past.services.get(task.service_id)) is None:
            continue
        at, created = past.local_time(task.since, task.node_id), past.swarm_time(task.created) or 0.0
        if task.id in signs:
            is_confirmed = any(abs(at - sign) <= TOLERANCE for sign in signs[task.id][:2])
        else:
            is_confirmed = past.recorded_from(at) <= created or at - created <= service.restart.delay + _USUAL_START
        if is_confirmed:
            starts[task.id] = at
    return {task_id: times[0] for task_id, times in signs.items()} | starts


def _running(past: Past, task: Task, start: float | None, gone_by: float) -> _Uptime | None:
    """Returns the period in which a task may have been running; ``None`` if it never started.

    ``start`` is the task's exact start time, if known.

    ``gone_by`` is a time by which the task's node is known to have failed. The period never extends past ``gone_by``.
    The task's own end time would be too late, because a failed node reports it only after recovering.
    """
    if task.state in BEFORE_RUNNING or task.created is None:
        return None
    # When its node is removed, a task loses its status, with the container's ID.
    has_no_container = not task.container_id and task.state != "orphaned"
    if task.is_over and (has_no_container or task.error.startswith("starting container failed")):
        return None
    is_start_exact = start is not None
    if start is None:
        container = past.snapshot.containers.get(task.container_id)
        start = max(task.created, past.local_time((container and container.created) or 0.0, task.node_id))
    end = past.ended(task) if task.is_over else math.inf
    is_end_exact = end <= gone_by and end == task.since and task.state != "orphaned" and not was_found_dead(task)
    is_removed = "remove" in (task.state, task.desired_state)
    if task.slot and past.has_lost_successor(task):  # its lost replacement may have run until the next known task
        is_removed |= task.state == "shutdown"
        end, is_end_exact = past.successors[task.id].created or end, False
    return _Uptime(start, min(end, gone_by), is_start_exact, is_end_exact, is_removed)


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
