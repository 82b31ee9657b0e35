"""Finds and removes the swarm objects of relay services that have ended."""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Collection, Iterable, Sequence
from typing import Any, NamedTuple

from backends.api import Engine
from backends.change.spec import as_object
from backends.errors import ApiError, NotFound
from backends.model import Snapshot, Task
from backends.model.relay import HUB_LABEL, NAME_PREFIX, RUN_LABEL, is_relay
from backends.wire import rfc3339
from backends.wire.task import tasks as decode_tasks

#: In the order of removal.
_COLLECTIONS = ("services", "configs", "networks")
#: Seconds within which a live run replaces a task that has ended, and within which it gives up one that does not start.
_ENDED_GRACE, _START_GRACE = 15.0, 180.0
#: Seconds after which a run that has no service counts as ended, if its hub cannot be looked up.
_IDLE_GRACE = 24 * 3600.0


class RelayObject(NamedTuple):
    """A service, config or network of a relay service."""

    collection: str
    id: str
    name: str
    run: str
    hub_node_id: str
    created: float


async def _list(engine: Engine, collection: str, **filters: Sequence[str]) -> list[dict[str, Any]]:
    items = await engine.call("GET", f"/{collection}", params={"filters": json.dumps(filters)})
    return [as_object(item) for item in items] if isinstance(items, list) else []


async def find(engine: Engine) -> list[RelayObject]:
    """Returns the objects of all runs. Raises ``BackendError``."""
    listings = await asyncio.gather(*(_list(engine, name, label=[RUN_LABEL]) for name in _COLLECTIONS))
    leftovers = []
    for collection, items in zip(_COLLECTIONS, listings, strict=True):
        for item in items:
            spec = item.get("Spec", item)  # a network has none
            name, labels = str(spec.get("Name")), as_object(spec.get("Labels"))
            if is_relay(name, labels):
                id, created = item.get("ID") or item["Id"], rfc3339.parse(item.get("CreatedAt") or item.get("Created"))
                leftovers.append(
                    RelayObject(collection, id, name, labels[RUN_LABEL], labels.get(HUB_LABEL, ""), created or 0.0)
                )
    return leftovers


async def tasks_of(engine: Engine, service_ids: Sequence[str]) -> list[Task]:
    """Returns the tasks of relay services, which ``Engine.list`` leaves out. Raises ``BackendError``."""
    items = await _list(engine, "tasks", service=service_ids) if service_ids else []
    return decode_tasks(json.dumps(items).encode(), with_relays=True)


async def remove_runs(engine: Engine, runs: Collection[str]) -> list[RelayObject]:
    """Removes the objects of ``runs``, and returns those that are still there. Raises ``BackendError``."""

    async def delete(item: RelayObject) -> bool:
        try:
            with contextlib.suppress(NotFound):
                await engine.call("DELETE", f"/{item.collection}/{item.id}")
        except ApiError:
            return False
        return True

    objects, deleted = [item for item in await find(engine) if item.run in runs], []
    for collection in _COLLECTIONS:
        deleted += await asyncio.gather(*(delete(item) for item in objects if item.collection == collection))
    # The engine also reports an error if the hub is removing the same network at that moment.
    return [] if all(deleted) else [item for item in await find(engine) if item.run in runs]


def has_ended(objects: Sequence[RelayObject], tasks: Iterable[Task], hub_runs: bool | None, now: float) -> bool:
    """Returns whether the run that owns ``objects`` has ended. ``hub_runs`` is ``None`` if that is unknown.

    A hub on another manager cannot be looked up. But a task ends when its hub is gone, and a live run removes it.
    """
    if hub_runs is not None:
        return not hub_runs
    services = {item.id: item for item in objects if item.collection == "services"}
    if not services:
        return all(now - item.created > _IDLE_GRACE for item in objects)
    states = {id: now - service.created > _START_GRACE for id, service in services.items()}
    for task in tasks:
        if task.service_id not in services:
            continue
        if task.is_over or task.desired_state != "running":
            states[task.service_id] = now - (task.updated or 0.0) > _ENDED_GRACE
        elif task.state == "running":
            return False
    return all(states.values())


async def sweep(engine: Engine, snapshot: Snapshot, *, live: str, ended: Collection[str]) -> list[str]:
    """Removes what ended runs have left, and returns the names. Raises ``BackendError``.

    ``live`` is this program's own run, and ``ended`` are its earlier ones.
    """
    runs: dict[str, list[RelayObject]] = {}
    for item in await find(engine):
        if item.run != live:
            runs.setdefault(item.run, []).append(item)
    if not runs:
        return []
    # The hubs are listed after the objects: a hub starts before its run creates any.
    hubs, info = await asyncio.gather(_list(engine, "containers/json", label=[RUN_LABEL]), engine.info())
    running = {name for hub in hubs for name in hub.get("Names") or ()}
    services = [item.id for objects in runs.values() for item in objects if item.collection == "services"]
    tasks = await tasks_of(engine, services)
    dead = []
    for run, objects in runs.items():
        hub_node_id, hub_runs = objects[0].hub_node_id, None
        if hub_node_id == info.swarm.node_id:
            hub_runs = f"/{NAME_PREFIX}{run}" in running
        elif snapshot.nodes and hub_node_id not in snapshot.nodes:
            hub_runs = False
        if run in ended or has_ended(objects, tasks, hub_runs, info.system_time):
            dead += objects
    left = dead
    for _ in range(10):  # a network is free only once its tasks are gone
        if not (left := left and await remove_runs(engine, {item.run for item in left})):
            break
        await asyncio.sleep(0.5)
    return [item.name for item in dead if item not in left]
