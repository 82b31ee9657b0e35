"""Puts each service's current problem on the timeline, with the sentence that ``why`` has for it."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Container, Iterator, Sequence

from msgspec.structs import replace

from backends.diagnosis.why.causes import ServiceCause
from backends.history.timeline.deploys import PastUpdate
from backends.history.timeline.incident import Incident, IncidentKind, Observation
from backends.history.timeline.past import TOLERANCE, Past
from backends.model import Key, Kind, Task
from backends.state.known_causes import known_cause
from backends.state.slots import Problem
from backends.util.wording import plural

_PENDING = (Problem.UNALLOCATED, Problem.UNSCHEDULABLE)
#: No failed task shows these problems.
_WAITING = (*_PENDING, Problem.BLOCKED_BY_OLD_TASK, Problem.NO_PROGRESS)
#: Seconds after a node's incident in which it still accounts for the problems of its services.
_AFTERMATH = 30.0


def waiting_incidents(past: Past, moved: Container[str]) -> Iterator[Incident]:
    """Yields the services whose tasks cannot proceed. ``moved`` has the tasks that a node's incident covers."""
    for id, health in past.problems.items():
        if health.problem in _WAITING and not (health.culprit and health.culprit.id in moved):
            yield _incident(past, id)


def with_problems(past: Past, incidents: Sequence[Incident], updates: Sequence[PastUpdate]) -> list[Incident]:
    """Gives each current problem's incidents their diagnosis, and adds an incident if there is none."""
    result, positions = list(incidents), defaultdict(list)
    latest = {update.service_id: update for update in updates}
    for index, incident in enumerate(incidents):
        for key in incident.lanes:
            positions[key.id].append(index)
    for id, health in past.problems.items():
        current, known = _incident(past, id), known_cause(past.snapshot, id)
        shown = [index for index in positions[id] if _shows(incidents[index], current, health.problem)]
        if health.problem is Problem.ROLLED_BACK and health.culprit is None:
            known = None  # without the task that failed, the diagnosis knows less than the events
        is_covered = health.problem in (Problem.NODE_DOWN, Problem.ROLLED_BACK)
        if not shown and not is_covered and current.start <= past.until:
            shown = [len(result)]
            result.append(current)
        if id in latest and any(_began_with(latest[id], result[index], health.culprit) for index in shown):
            pause = replace(current, start=latest[id].end)
            shown += [index for index in positions[id] if _shows(incidents[index], pause, Problem.UPDATE_PAUSED)]
        for index in set(shown):
            if health.state == "failing" and result[index].kind is IncidentKind.TASK_FAILED:
                result[index] = replace(result[index], end=None)
            # That a service is recovering does not explain its failures.
            if known is not None and known.cause != ServiceCause.RECOVERING and result[index].lanes[0].id == id:
                result[index] = _diagnosed(result[index], past.service_name(id), known.sentence)
    return result


def _shows(incident: Incident, current: Incident, problem: Problem | None) -> bool:
    end = math.inf if incident.end is None else incident.end
    if incident.lanes[0].kind is Kind.NODE:
        return incident.start - TOLERANCE <= current.start <= end + _AFTERMATH
    if incident.severity == "chg" or incident.kind is IncidentKind.CHANGE or end < current.start - TOLERANCE:
        return False
    if problem in (Problem.ROLLED_BACK, Problem.UPDATE_PAUSED):
        return incident.kind in (IncidentKind.DEPLOY, IncidentKind.ROLLBACK)
    return problem not in (*_WAITING, Problem.NODE_DOWN) or incident.id == current.id


def _began_with(update: PastUpdate, loop: Incident, culprit: Task | None) -> bool:
    """Returns whether a crash loop reaches back to a paused update, whose tasks did not end in another way."""
    if update.state != "paused" or loop.kind is not IncidentKind.CRASH_LOOP or culprit is None:
        return False
    codes = {failure.exit_code or 0 for failure in update.failures if failure.error or failure.exit_code}
    return codes <= {culprit.exit_code or 0} and (loop.started_earlier or loop.start <= update.end + TOLERANCE)


def _diagnosed(incident: Incident, name: str, sentence: str) -> Incident:
    symptom = [Observation(at=incident.start, source="timeline", text=incident.cause)] if incident.cause else []
    cause = f"{name}: {sentence}" if incident.stack else sentence
    return replace(incident, cause=cause, evidence=(*incident.evidence, *symptom))


def _incident(past: Past, id: str) -> Incident:
    health, name = past.problems[id], past.service_name(id)
    culprits = [slot.culprit for slot in health.slots if slot.problem is health.problem] or [health.culprit]
    tasks = [past.tasks[task.id] for task in culprits if task is not None and task.id in past.tasks]
    times = (past.ended(task) if task.is_over else task.created or past.now for task in tasks)
    incident = Incident(
        id=f"problem/{id}",
        kind=IncidentKind.TASK_FAILED if health.state == "failing" else IncidentKind.SERVICE_STUCK,
        severity=health.severity,
        start=min(times, default=past.swarm_time(past.services[id].updated) or past.now),
        started_earlier=all(task.is_over for task in tasks),
        title=f"{name} is {health.state}",
        past_title=f"{name} was {health.state}",
        cause=health.detail or health.reason,
        lanes=(Key(Kind.SERVICE, id),),
        evidence=tuple(map(past.task_observation, tasks)),
    )
    if health.problem not in _PENDING or not tasks:
        return incident
    pending = plural(len(tasks), "pending task")
    return replace(
        incident,
        id=f"pending/{id}",
        kind=IncidentKind.TASK_PENDING,
        title=f"{name} has {pending}",
        past_title=f"{name} had {pending}",
        cause=health.error or incident.cause,
        count=len(tasks),
    )
