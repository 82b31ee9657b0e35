"""Starts and ends guards around a change that is not a procedure. Each hook returns warnings."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Collection
from dataclasses import replace

from backends.change.guarding.placing import (
    DRAIN,
    may_run_on,
    place_for_stop,
    release,
    remove_containers,
    remove_services,
)
from backends.change.guarding.planning import being_stopped, nodes_for_services
from backends.change.predict.inspector import engine_in_time
from backends.change.service.stopping import is_stopped
from backends.change.steps import Compiled
from backends.model import STOPPED_LABEL, Kind, Service, Snapshot
from backends.model.guard import as_guard, is_guard
from backends.model.spec import as_object, nested
from backends.nodes.cluster_api import Cluster
from backends.nodes.volumes import guard
from backends.state.data.mounts import named_mounts
from backends.state.data.problems import data_problem
from backends.state.data.stores import store
from backends.state.fresh_tasks import fetch_service_tasks, with_fresh_tasks
from backends.util.errors import BackendError
from backends.util.wording import listing

#: Seconds for a task that has just been started to get its container.
_START_TIMEOUT = 15.0
_POLL = 0.2
#: Seconds to remove the guards of a stop that is cancelled before its first write.
_EXIT_TIMEOUT = 3.0


async def before_change(compiled: Compiled, snapshot: Snapshot, cluster: Cluster) -> list[str]:
    """Guards what a change stops, and frees the volumes that it removes, unless a procedure needs them."""
    if compiled.request.short_name() == "volume rm":
        users = {name: store(cluster.snapshot, name).services for name in compiled.request.subjects}
        free = {name for name, services in users.items() if not any(each.is_held for each in services)}
        return await _free(cluster, snapshot.node_id, free)
    if unused := _deleted(compiled, "volumes"):  # a prune spares the volumes that a service mounts
        await remove_containers(cluster, [snapshot.node_id], lambda owner, volume: owner == DRAIN and volume in unused)
    served = nodes_for_services(compiled, snapshot)
    placing = (
        place_for_stop(
            cluster, snapshot.services[id], snapshot.nodes[node_id], names, may_use_services=node_id in served
        )
        for id, volumes in being_stopped(compiled, snapshot).items()
        for node_id, names in volumes.items()
        if node_id in snapshot.nodes
    )
    try:
        return [text for warnings in await asyncio.gather(*placing) for text in warnings]
    except asyncio.CancelledError:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_EXIT_TIMEOUT):
                await after_refusal(compiled, snapshot, cluster)
        raise


async def _free(cluster: Cluster, node_id: str, volumes: Collection[str]) -> list[str]:
    """Removes all guards of some of a node's volumes, and waits until their containers are gone."""
    await remove_containers(cluster, [node_id], lambda _, volume: volume in volumes)
    on_node = (each for each in cluster.snapshot.guard_services.values() if each.node_id == node_id)
    services = [each for each in on_node if each.volume in volumes]
    warnings = await remove_services(cluster, services)
    with contextlib.suppress(BackendError, TimeoutError):
        for each in services:
            await guard.wait_until_freed(await engine_in_time(cluster, node_id), each.volume, _START_TIMEOUT)
    return warnings


def _deleted(compiled: Compiled, collection: str) -> set[str]:
    paths = (step.parsed for step in compiled.writes if step.method == "DELETE")
    return {path.name for path in paths if path.collection == collection}


async def after_refusal(compiled: Compiled, snapshot: Snapshot, cluster: Cluster) -> list[str]:
    """Removes the guards of a stop that was not applied at all, unless someone else has stopped the service."""
    owners = {id: volumes for id, volumes in being_stopped(compiled, snapshot).items() if volumes}
    try:
        listed = await cluster.engine.list(Kind.SERVICE) if owners else []
    except BackendError:
        return []
    services = [each for each in listed if isinstance(each, Service)]
    running = owners.keys() - {each.id for each in services if each.is_stopped}
    guards = (as_guard(each) for each in services if is_guard(each.name, each.labels))
    warnings = await remove_services(cluster, (each for each in guards if each.owner in running))
    for id in running:
        await release(cluster, id, owners[id])
    return warnings


async def after_change(compiled: Compiled, before: Snapshot, cluster: Cluster) -> list[str]:
    """Removes the guards of the services that a change has started or removed, and of a node that it has activated.

    A service keeps its guards if it does not start, or if it leaves its data behind.
    """
    starting, removed = _ending_owners(compiled, before)
    results = await asyncio.gather(*(_has_taken_over(cluster, service) for service in starting))
    ended = [*removed, *(service for service, has_taken_over in zip(starting, results, strict=True) if has_taken_over)]
    await _remove_containers_of(cluster, ended, before)

    updated = {each.id: each.after for each in compiled.targets}
    drained = (id for id, node in before.nodes.items() if node.availability == "drain")
    activated = [id for id in drained if nested(updated.get(id), "Availability") == "active"]
    await remove_containers(cluster, activated, lambda owner, _: owner == DRAIN, _START_TIMEOUT)

    owners = {service.id for service in ended}
    stack = compiled.stack.name if compiled.stack is not None else None
    guards = before.guard_services.values()
    owners.update(each.owner for each in guards if each.stack == stack and each.owner not in before.services)
    warnings = await remove_services(cluster, (each for each in guards if each.owner in owners))
    were_stopped = {each.owner for each in guards} | {each.id for each in starting if STOPPED_LABEL in each.labels}
    if kept := [service.name for service in starting if service.id in were_stopped - owners]:
        warnings.append(f"Any guards against a prune stay until all tasks of {listing(kept)} run on their data.")
    return warnings


def _ending_owners(compiled: Compiled, before: Snapshot) -> tuple[list[Service], list[Service]]:
    """Returns the services that may have guards and should now run, and those that a change has removed.

    The first list includes the members of the changed stack that the plain docker CLI has started.
    """
    updated = {each.id: as_object(each.after) for each in compiled.targets}
    deleted = _deleted(compiled, "services")
    served = {each.owner for each in before.guard_services.values()}
    stack = compiled.stack.name if compiled.stack is not None else None
    starting, removed = [], []
    for service in before.services.values():
        is_deleted = not deleted.isdisjoint((service.id, service.name))
        is_changed = is_deleted or service.id in updated
        if service.id not in served and not (is_changed and _may_have_containers(service, before)):
            continue
        if is_deleted:
            removed.append(service)
        elif service.id in updated:
            if not is_stopped(updated[service.id]):
                starting.append(service)
        elif service.stack == stack and not service.is_stopped and service.replicas != 0:
            starting.append(service)
    return starting, removed


def _may_have_containers(service: Service, snapshot: Snapshot) -> bool:
    has_volumes = any(mount.type == "volume" for mount in service.mounts)
    return has_volumes and (STOPPED_LABEL in service.labels or _has_left_data(service, snapshot))


def _has_left_data(service: Service, snapshot: Snapshot) -> bool:
    problem = data_problem(service, snapshot)
    return problem is not None and bool(problem.strays)


async def _has_taken_over(cluster: Cluster, service: Service) -> bool:
    """Returns whether a service's own containers now keep its data in use. If that cannot be read, they do not."""
    try:
        if not await _has_started(cluster, service):
            return False
        listed = await cluster.engine.list(Kind.SERVICE, {"id": [service.id]})
        current = {each.id: each for each in listed if isinstance(each, Service)}
        snapshot = replace(cluster.snapshot, services={**cluster.snapshot.services, **current})
        snapshot = await with_fresh_tasks(cluster.engine, snapshot, [service.id])
    except BackendError:
        return False
    return not any(_has_left_data(each, snapshot) for each in current.values())


async def _has_started(cluster: Cluster, service: Service) -> bool:
    """Waits until each task of a service has its container. Raises ``BackendError``."""
    deadline = time.monotonic() + _START_TIMEOUT
    while True:
        tasks = await fetch_service_tasks(cluster.engine, cluster.snapshot, service.id)
        current = [task for task in tasks if task.is_active or task.state == "complete"]
        if current and all(task.container_id for task in current):
            return True
        if time.monotonic() >= deadline:
            return False
        await asyncio.sleep(_POLL)


async def _remove_containers_of(cluster: Cluster, services: Collection[Service], snapshot: Snapshot) -> None:
    """A stopped service has no task that tells its node, so every node that it could run on is asked."""
    marked = [service for service in services if _may_have_containers(service, snapshot)]
    ids = {service.id for service in marked}
    node_ids = {node.id for node in snapshot.nodes.values() if any(may_run_on(service, node) for service in marked)}
    # The record of the procedure that held a service may have been discarded.
    held = {name for service in marked if service.is_held for name, _ in named_mounts(service)}
    await remove_containers(
        cluster, node_ids, lambda owner, volume: owner in ids or (volume in held and owner != DRAIN)
    )
