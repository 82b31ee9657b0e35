"""Fetches tasks outside the feed. Docker emits no events for tasks, so those of a snapshot may be out of date."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from msgspec import structs

from backends.model import Kind, Snapshot, Task
from backends.model.api import Engine, Filters
from backends.state.secrets import with_safe_error
from backends.util.errors import NotFound
from backends.util.redaction import RedactionCache


async def fetch_tasks(engine: Engine, snapshot: Snapshot, filters: Filters | None = None) -> dict[str, Task]:
    """Returns tasks by ID, with their errors masked and their exits marked as in the feed. Raises ``BackendError``."""
    return {
        task.id: structs.replace(task, interrupted=True)
        if snapshot.tasks.get(task.id, task).interrupted
        else with_safe_error(task, snapshot.services.get(task.service_id), snapshot.caches[RedactionCache])
        for task in await engine.list(Kind.TASK, filters)
        if isinstance(task, Task)
    }


async def fetch_service_tasks(engine: Engine, snapshot: Snapshot, service_id: str) -> list[Task]:
    """Like ``fetch_tasks``. A service that has been removed has none."""
    try:
        return [*(await fetch_tasks(engine, snapshot, {"service": [service_id]})).values()]
    except NotFound:
        return []


async def with_fresh_tasks(engine: Engine, snapshot: Snapshot, service_ids: Collection[str]) -> Snapshot:
    """Returns ``snapshot`` with the tasks of some services fetched again. Raises ``BackendError``."""
    wanted = set(service_ids)
    try:
        tasks = await fetch_tasks(engine, snapshot, {"service": list(service_ids)})
    except NotFound:  # the engine cannot filter by a service that has been removed
        tasks = await fetch_tasks(engine, snapshot)
    others = {id: task for id, task in snapshot.tasks.items() if task.service_id not in wanted}
    return replace(snapshot, tasks=others | {id: task for id, task in tasks.items() if task.service_id in wanted})
