"""Decides which volumes are guarded against a prune while dnet-tui has their users stopped, and until when.

A guard's owner is the ID of a procedure's record, the ID of a service that ``dnet-tui stop`` has stopped, or ``DRAIN``.
A guard is a container. On a node that cannot be reached, ``stop`` uses a swarm service instead.
A guard that fails never fails a change, but becomes a warning.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any

from backends.change.predict.inspector import Inspector, engine_in_time
from backends.change.stack.stopping import is_stopped
from backends.change.steps import Compiled
from backends.model import STOPPED_LABEL, Kind, Node, Service, Snapshot, Task
from backends.model.base import HELD_LABEL
from backends.model.guard import GUARD_LABEL, GuardService
from backends.model.spec import as_object, nested
from backends.nodes.cluster_api import Cluster
from backends.nodes.volumes import guard, guard_service
from backends.state.constraints import matching_nodes, without_stop
from backends.state.data.mounts import named_mounts, store_name
from backends.state.data.stores import store
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import listing

DRAIN = "drain"
#: Seconds for a task that has just been started to get its container.
_START_TIMEOUT = 15.0
#: The volumes of each node, by its ID.
NodeVolumes = Mapping[str, Collection[str]]


def volumes_in_use(tasks: Iterable[Task], snapshot: Snapshot) -> dict[str, set[str]]:
    """Returns the named volumes with local data that the active ones among ``tasks`` mount."""
    volumes: dict[str, set[str]] = {}
    for task in tasks:
        service = snapshot.services.get(task.service_id)
        if service is None or not (task.is_active and task.node_id):
            continue
        for mount in (mount for mount in service.mounts if mount.type == "volume" and not mount.device):
            name = store_name(mount, service, task.slot, snapshot.nodes.get(task.node_id))
            if name and store(snapshot, name).at_risk:
                volumes.setdefault(task.node_id, set()).add(name)
    return volumes


def volumes_to_drain(tasks: Iterable[Task], node_ids: Collection[str], snapshot: Snapshot) -> dict[str, set[str]]:
    """Like ``volumes_in_use`` for the given nodes, plus the volumes whose guard service stops with the drain."""
    volumes = volumes_in_use((task for task in tasks if task.node_id in node_ids), snapshot)
    for each in snapshot.guards.values():
        if each.node_id in node_ids:
            volumes.setdefault(each.node_id, set()).add(each.volume)
    return volumes


def _unguarded(volumes: Iterable[str], node: str, why: str) -> str:
    return f"A prune on {node} could delete {listing(sorted(volumes), 8)} meanwhile: {why.rstrip('.')}."


async def with_unguarded(compiled: Compiled, volumes: NodeVolumes, inspector: Inspector) -> Compiled:
    """Adds to a plan the nodes on which ``volumes`` cannot get a guard, and a warning for each."""
    listed = await asyncio.gather(*map(inspector.volumes, volumes))
    ids = tuple(id for id, known in zip(volumes, listed, strict=True) if known is None)
    why = "the node cannot be reached. Without SSH, use the relay service (--via-swarm)"
    warnings = (_unguarded(volumes[id], inspector.snapshot.node_name(id), why) for id in ids)
    return replace(compiled, warnings=(*warnings, *compiled.warnings), unguarded=ids)


def _names(volumes: NodeVolumes) -> str:
    return listing(sorted({name for own in volumes.values() for name in own}), 8)


def guard_facts(volumes: NodeVolumes, until: str = "") -> tuple[tuple[str, str], ...]:
    """Returns the row for a plan, if there are volumes. ``until`` is the command that ends a lasting guard."""
    names = _names(volumes)
    when = f"until {until}, on nodes that can be reached" if until else "meanwhile"
    return (("guards", f"{names} against a prune, with an idle container, {when}"),) if names else ()


async def place(cluster: Cluster, owner: str, volumes: NodeVolumes, like: Mapping[str, Any] | None = None) -> list[str]:
    """Guards volumes, and returns a warning for each node on which that failed. ``like`` creates a missing one."""
    placing = (_place_containers(cluster, owner, node_id, names, like) for node_id, names in volumes.items())
    return [text for text in await asyncio.gather(*placing) if text]


async def _place_containers(
    cluster: Cluster, owner: str, node_id: str, volumes: Collection[str], like: Mapping[str, Any] | None = None
) -> str:
    """Returns a warning if that failed."""
    try:
        engine = await engine_in_time(cluster, node_id)
        for name in sorted(volumes):
            await guard.place(engine, name, owner, like)
    except (BackendError, TimeoutError) as error:
        return _unguarded(volumes, cluster.snapshot.node_name(node_id), str(error) or "no response")
    return ""


async def _place_for_stop(cluster: Cluster, owner: Service, node: Node, volumes: Collection[str]) -> list[str]:
    """Guards volumes with containers, or else with services. Returns warnings."""

    async def place_service(volume: str) -> str:
        try:
            await guard_service.place(cluster.engine, owner, node, volume)
        except BackendError as error:
            return _unguarded([volume], node.name, str(error))
        return ""

    warnings = [await _place_containers(cluster, owner.id, node.id, volumes)]
    if any(warnings) and guard_service.can_run(node):
        warnings = await asyncio.gather(*map(place_service, sorted(volumes)))
    return [text for text in warnings if text]


async def release(cluster: Cluster, owner: str, node_ids: Iterable[str], only: str = "") -> list[str]:
    """Removes an owner's guards, or ``only`` that volume's. Returns the IDs of the nodes on which that failed."""
    return await _remove(cluster, node_ids, lambda own, volume: own == owner and only in ("", volume))


async def hand_over(cluster: Cluster, owner: str, node_ids: Iterable[str], written: Collection[str]) -> list[str]:
    """Ends a procedure's guards, like ``release``. A volume whose user stays stopped or waiting gets a lasting one.

    ``written`` has the IDs of the services that it has updated. Those that it started or moved lose their guards too.
    """
    failed = []
    for node_id in node_ids:
        try:
            engine = await engine_in_time(cluster, node_id)
            heirs = await _heirs(cluster, node_id)
            for id, own, volume in await guard.guards(engine):
                if own == owner:
                    for heir in (heir for heir, volumes in heirs.items() if volume in volumes):
                        await guard.place(engine, volume, heir)
                if own == owner or (own in written and own not in heirs):
                    await guard.remove(engine, id, volume)
            for each in cluster.snapshot.guards.values():
                if each.node_id == node_id and each.owner in written and each.owner not in heirs:
                    await guard_service.remove(cluster.engine, each)
        except (BackendError, TimeoutError):
            failed.append(node_id)
    return failed


async def _heirs(cluster: Cluster, node_id: str) -> dict[str, set[str]]:
    """Returns the owners of lasting guards on a node, with their volumes."""
    if not cluster.snapshot.is_manager:
        return {}
    nodes, services = await asyncio.gather(cluster.engine.list(Kind.NODE), cluster.engine.list(Kind.SERVICE))
    node = next((each for each in nodes if isinstance(each, Node) and each.id == node_id), None)
    if node is None:
        return {}
    users = [each for each in services if isinstance(each, Service) and _may_run_on(each, node)]
    heirs = {service.id: {*dict(named_mounts(service))} for service in users if service.is_stopped}
    if node.availability == "drain":
        heirs[DRAIN] = {name for service in users for name, _ in named_mounts(service)}
    return heirs


def _may_run_on(service: Service, node: Node) -> bool:
    return bool(matching_nodes([node], without_stop(service.constraints)))


async def release_drain(cluster: Cluster, node_id: str) -> bool:
    """Removes an activated node's guards of a drain, once its guard services run. Returns whether that succeeded."""
    node = cluster.snapshot.nodes.get(node_id)
    returning = [each for each in cluster.snapshot.guards.values() if each.node_id == node_id]
    if node is not None and node.state == "ready":
        with contextlib.suppress(BackendError):
            await asyncio.gather(*(guard_service.wait_for_start(cluster.engine, each) for each in returning))
    return not await release(cluster, DRAIN, [node_id])


def leftover_warning(owner: str, node: str) -> str:
    listed = command_line("docker ps -aq --filter", f"label={GUARD_LABEL}={owner}")
    return f"An idle container may still keep a volume in use on {node}. There, {listed} lists it for removal."


async def _remove(
    cluster: Cluster, node_ids: Iterable[str], selects: Callable[[str, str], bool], timeout: float = 0.0
) -> list[str]:
    """``selects`` gets the owner and the volume of each guard."""

    async def on_node(node_id: str) -> list[str]:
        try:
            engine = await engine_in_time(cluster, node_id)
            chosen = [(id, volume) for id, owner, volume in await guard.guards(engine) if selects(owner, volume)]
            await asyncio.gather(*(guard.remove(engine, id, volume, timeout) for id, volume in chosen))
        except (BackendError, TimeoutError):
            return [node_id]
        return []

    return [id for failed in await asyncio.gather(*map(on_node, set(node_ids))) for id in failed]


# Changes that are not procedures


def _being_stopped(compiled: Compiled, snapshot: Snapshot) -> Mapping[str, NodeVolumes]:
    """Returns the volumes by the ID of each service that a change stops as ``dnet-tui stop`` does."""
    ids = (each.id for each in compiled.targets if nested(each.after, "Labels", STOPPED_LABEL) is not None)
    return {id: volumes_in_use(relations(snapshot).tasks_of(id), snapshot) for id in ids}


def stopped_volumes(compiled: Compiled, snapshot: Snapshot) -> NodeVolumes:
    volumes: dict[str, set[str]] = {}
    for own in _being_stopped(compiled, snapshot).values():
        for node_id, names in own.items():
            volumes.setdefault(node_id, set()).update(names)
    return volumes


async def with_guard_warnings(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Like ``with_unguarded``, for a change that stops services. A guard service needs no access to its node."""
    snapshot = inspector.snapshot
    volumes = stopped_volumes(compiled, snapshot)
    served = {id for id, node in snapshot.nodes.items() if guard_service.can_run(node)}
    return await with_unguarded(compiled, {id: volumes[id] for id in volumes if id not in served}, inspector)


def stop_facts(compiled: Compiled, snapshot: Snapshot) -> tuple[tuple[str, str], ...]:
    """Like ``guard_facts``, for a change that stops services."""
    names = _names(stopped_volumes(compiled, snapshot))
    how = "with an idle container, or an idle service where a node cannot be reached"
    return (("guards", f"{names} against a prune until dnet-tui start, {how}"),) if names else ()


async def before_change(compiled: Compiled, snapshot: Snapshot, cluster: Cluster) -> list[str]:
    """Guards what a change stops, and frees the volumes that it removes, unless a procedure needs them.

    Returns warnings.
    """
    if compiled.request.short_name() == "volume rm":
        users = {name: store(cluster.snapshot, name).services for name in compiled.request.subjects}
        free = {name for name, services in users.items() if not any(HELD_LABEL in each.labels for each in services)}
        await _remove(cluster, [snapshot.node_id], lambda _, volume: volume in free)
        await _free_of_services(cluster, snapshot.node_id, free)
    elif unused := _deleted(compiled, "volumes"):  # a prune spares the volumes that a service mounts
        await _remove(cluster, [snapshot.node_id], lambda owner, volume: owner == DRAIN and volume in unused)
    placing = (
        _place_for_stop(cluster, snapshot.services[id], snapshot.nodes[node_id], names)
        for id, volumes in _being_stopped(compiled, snapshot).items()
        for node_id, names in volumes.items()
        if node_id in snapshot.nodes
    )
    return [text for warnings in await asyncio.gather(*placing) for text in warnings]


async def _free_of_services(cluster: Cluster, node_id: str, volumes: Collection[str]) -> None:
    """Removes the guard services of a node's volumes, and waits until the node has deleted their containers."""
    chosen = [each for each in cluster.snapshot.guards.values() if each.node_id == node_id and each.volume in volumes]
    await _remove_services(cluster, chosen)
    with contextlib.suppress(BackendError, TimeoutError):
        for each in chosen:
            await guard.wait_until_freed(await engine_in_time(cluster, node_id), each.volume, _START_TIMEOUT)


async def _remove_services(cluster: Cluster, guards: Iterable[GuardService]) -> None:
    for each in guards:
        with contextlib.suppress(BackendError):
            await guard_service.remove(cluster.engine, each)


def _deleted(compiled: Compiled, collection: str) -> set[str]:
    paths = (step.parsed for step in compiled.writes if step.method == "DELETE")
    return {path.name for path in paths if path.collection == collection}


async def after_refusal(compiled: Compiled, snapshot: Snapshot, cluster: Cluster) -> None:
    """Removes the guards of a change that was not applied at all."""
    owners = {id: volumes for id, volumes in _being_stopped(compiled, snapshot).items() if volumes}
    for id, volumes in owners.items():
        await release(cluster, id, volumes)
    if owners:
        with contextlib.suppress(BackendError):
            listed = await guard_service.guards(cluster.engine)
            await _remove_services(cluster, (each for each in listed if each.owner in owners))


async def after_change(compiled: Compiled, before: Snapshot, cluster: Cluster) -> None:
    """Removes the guards of the services that a change has started or removed, and of a node that it has activated."""
    updated = {each.id: as_object(each.after) for each in compiled.targets}
    deleted = _deleted(compiled, "services")
    with_guards = [each for each in before.services.values() if STOPPED_LABEL in each.labels and each.mounts]
    started = [each for each in with_guards if each.id in updated and not is_stopped(updated[each.id])]
    removed = [each for each in with_guards if not deleted.isdisjoint((each.id, each.name))]
    drained = (id for id, node in before.nodes.items() if node.availability == "drain")
    activated = [id for id in drained if nested(updated.get(id), "Availability") == "active"]
    await _release_services(cluster, started, before, _START_TIMEOUT)
    await _release_services(cluster, removed, before, 0.0)
    await _remove(cluster, activated, lambda owner, _: owner == DRAIN, _START_TIMEOUT)
    await _release_guard_services(compiled, before, cluster)


async def _release_guard_services(compiled: Compiled, before: Snapshot, cluster: Cluster) -> None:
    """Also removes those of the services that the plain docker CLI has started or removed, if their stack changes."""
    updated = {each.id: as_object(each.after) for each in compiled.targets}
    deleted = _deleted(compiled, "services")
    stack = compiled.stack.name if compiled.stack is not None else None
    starting, idle = [], []
    for each in before.guards.values():
        owner = before.services.get(each.owner)
        if owner is not None and not deleted.isdisjoint((owner.id, owner.name)):
            idle.append(each)
        elif each.owner in updated:
            if not is_stopped(updated[each.owner]):
                starting.append(each)
        elif each.stack == stack and (owner is None or not owner.is_stopped):
            idle.append(each)
    with contextlib.suppress(BackendError):
        await asyncio.gather(*(guard_service.wait_for_owner(cluster.engine, each, _START_TIMEOUT) for each in starting))
    await _remove_services(cluster, (*starting, *idle))


async def _release_services(cluster: Cluster, services: list[Service], snapshot: Snapshot, timeout: float) -> None:
    """A stopped service has no task that tells its node, so every node that it could run on is asked."""
    ids, node_ids = {service.id for service in services}, set[str]()
    for service in services:
        node_ids.update(node.id for node in snapshot.nodes.values() if _may_run_on(service, node))
    # The record of the procedure that held a service may have been discarded.
    held = {name for service in services if HELD_LABEL in service.labels for name, _ in named_mounts(service)}
    await _remove(cluster, node_ids, lambda owner, volume: owner in ids or (volume in held and owner != DRAIN), timeout)
