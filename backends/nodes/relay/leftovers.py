"""Finds and removes the Docker objects that dnet-tui's relay service has left behind."""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Collection, Iterable, Sequence
from typing import Any, NamedTuple

from backends.model import Snapshot, Task
from backends.model.api import Engine
from backends.model.relay import HUB_LABEL, NAME_PREFIX, RUN_LABEL, is_relay
from backends.model.spec import as_object
from backends.model.wire import rfc3339
from backends.model.wire.task import tasks as decode_tasks
from backends.util.errors import ApiError, NotFound

#: In the order of removal.
_COLLECTIONS = ("services", "configs", "networks")
#: Seconds within which a running dnet-tui replaces a relay task that has exited, and within which it gives up on a task
#: that does not start. A task that stays longer was abandoned.
_ENDED_GRACE, _START_GRACE = 15.0, 180.0
#: Seconds after which a relay without services counts as stopped, if its container on the manager cannot be inspected.
_IDLE_GRACE = 24 * 3600.0


class RelayObject(NamedTuple):
    """A temporary swarm service, config or network that belongs to the relay service."""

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
    """Lists the services, configs and networks that any dnet-tui process created for its relay service.

    Raises ``BackendError``.
    """
    listings = await asyncio.gather(*(_list(engine, name, label=[RUN_LABEL]) for name in _COLLECTIONS))
    leftovers = []
    for collection, items in zip(_COLLECTIONS, listings, strict=True):
        for item in items:
            spec = item.get("Spec", item)  # a network has no Spec
            name, labels = str(spec.get("Name")), as_object(spec.get("Labels"))
            if is_relay(name, labels):
                id, created = item.get("ID") or item["Id"], rfc3339.parse(item.get("CreatedAt") or item.get("Created"))
                leftovers.append(
                    RelayObject(collection, id, name, labels[RUN_LABEL], labels.get(HUB_LABEL, ""), created or 0.0)
                )
    return leftovers


async def tasks_of(engine: Engine, service_ids: Sequence[str]) -> list[Task]:
    """Returns the tasks of the given services. Raises ``BackendError``.

    Unlike ``Engine.list``, this includes the tasks of dnet-tui's own temporary services.
    """
    items = await _list(engine, "tasks", service=service_ids) if service_ids else []
    return decode_tasks(json.dumps(items).encode(), with_own=True)


async def remove_runs(engine: Engine, runs: Collection[str]) -> list[RelayObject]:
    """Removes the services, configs and networks of dnet-tui's relay service.

    Each start of the relay service has an ID. Only the objects labelled with an ID in ``runs`` are removed.

    Returns the objects that could not be removed. Raises ``BackendError``.
    """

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
    # The engine also reports an error if the relay container is removing the same network at that moment.
    return [] if all(deleted) else [item for item in await find(engine) if item.run in runs]


async def remove_orphans(node: Engine, manager: Engine) -> None:
    """Removes a node's stopped containers of relay services that no longer exist. Raises ``BackendError``.

    Swarm can forget a task's container if the service is removed while the node's engine restarts.
    """
    stopped = await _list(node, "containers/json", label=[RUN_LABEL], status=["created", "exited", "dead"])
    existing = {item.name for item in await find(manager)} if stopped else set()
    for container in stopped:
        labels = as_object(container.get("Labels"))
        service = labels.get("com.docker.swarm.service.name", "")
        if is_relay(service, labels) and service not in existing:
            with contextlib.suppress(ApiError):  # Swarm may be removing it too
                await node.call("DELETE", f"/containers/{container['Id']}", params={"v": "1"})


def has_ended(objects: Sequence[RelayObject], tasks: Iterable[Task], hub_runs: bool | None, now: float) -> bool:
    """Returns whether one run of dnet-tui's relay service has stopped.

    ``objects`` are the run's services, configs and networks. They can be removed once the run has stopped.

    A run lasts as long as its relay container on a manager. ``hub_runs`` says whether that container is running. It is
    ``None`` if the container is on another manager and cannot be inspected.

    In that case, the run's tasks are checked instead, because they exit when the container is gone. A running dnet-tui
    soon removes the service of an exited task. So if that service is still there after a grace period, the run has
    stopped.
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
    """Removes what earlier runs of dnet-tui's relay service have left behind.

    Each run has an ID. ``live`` is the ID of this process's current run, whose objects are kept. ``ended`` has the IDs
    of this process's earlier runs. Objects of other processes are removed only if their run has stopped.

    Returns the names of the removed services, configs and networks. Raises ``BackendError``.
    """
    runs: dict[str, list[RelayObject]] = {}
    for item in await find(engine):
        if item.run != live:
            runs.setdefault(item.run, []).append(item)
    if not runs:
        return []
    # List the relay containers last. Each starts before its objects are created, so a live one cannot be missed.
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
