"""Looks up what the last diagnosis of a service found."""

from __future__ import annotations

import re
from functools import lru_cache

from backends.model import Kind, KnownCause, Snapshot, Task
from backends.state.evaluation import services_health
from backends.state.grouping import Memo
from backends.state.service_health import ServiceHealth
from backends.state.severity import rank


def known_cause(snapshot: Snapshot, id: str) -> KnownCause | None:
    """Returns ``None`` if the service has changed since. The caller checks that it still has a problem."""
    known, subject = snapshot.diagnoses.get(id), snapshot.services.get(id) or snapshot.nodes.get(id)
    return known if known is not None and subject is not None and known.version == subject.version else None


def has_problem(health: ServiceHealth) -> bool:
    return health.problem is not None or health.severity in ("err", "warn")


def troubled_services(snapshot: Snapshot, now: float) -> list[str]:
    """Returns the IDs of the services that have a problem and whose tasks are loaded, worst first."""
    health = services_health(snapshot, now)

    def worst_first() -> list[str]:
        return sorted((id for id in health if has_problem(health[id])), key=lambda id: rank(health[id].state))

    ids = _TROUBLED.get(snapshot, (health,), worst_first)
    return [id for id in ids if Kind.TASK in snapshot.listed or id in snapshot.tasks_of]


_TROUBLED: Memo[list[str]] = Memo()


def service_cause(snapshot: Snapshot, id: str, now: float) -> str:
    """Returns the sentence of ``why`` for as long as the service has a problem."""
    known = known_cause(snapshot, id) if id in snapshot.services else None
    return known.sentence if known is not None and has_problem(services_health(snapshot, now)[id]) else ""


def task_cause(snapshot: Snapshot, task: Task) -> str:
    """Returns the sentence of ``why`` if it is about this task, or one of the same rollout with the same symptoms."""
    known = known_cause(snapshot, task.service_id)
    if known is None or task.is_up or (seen := snapshot.tasks.get(known.task_id)) is None:
        return ""
    update = snapshot.services[task.service_id].update
    start = (update.started if update else None) or 0.0
    is_same_rollout = ((task.created or 0.0) < start) == ((seen.created or 0.0) < start)
    return known.sentence if is_same_rollout and symptoms(seen) == symptoms(task) else ""


def symptoms(task: Task) -> tuple[object, ...]:
    """What stays the same from one restart of a loop to the next."""
    return task.state, task.exit_code, task.image, _without_ids(task.error)


@lru_cache(maxsize=1024)
def _without_ids(error: str) -> str:
    return re.sub(r"[0-9a-z]{25,}", "", error)
