"""Decides which volumes are guarded against a prune while dnet-tui has their users stopped, and until when.

A guard's owner is the ID of a procedure's record, the ID of a service that ``dnet-tui stop`` has stopped, or ``DRAIN``.
A guard that fails never fails a change, but becomes a warning.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any

from backends.change.predict.inspector import Inspector, engine_in_time
from backends.change.stack.stopping import is_stopped
from backends.change.steps import Compiled
from backends.model import STOPPED_LABEL, Kind, Node, Service, Snapshot, Task
from backends.model.base import HELD_LABEL
from backends.model.relay import GUARD_LABEL
from backends.model.spec import as_object, nested
from backends.nodes.cluster_api import Cluster
from backends.nodes.volumes import guard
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


def _unguarded(volumes: Iterable[str], node: str, why: str) -> str:
    return f"A prune on {node} could delete {listing(sorted(volumes), 8)} meanwhile: {why.rstrip('.')}."


async def with_unguarded(compiled: Compiled, volumes: NodeVolumes, inspector: Inspector) -> Compiled:
    """Adds to a plan the nodes on which ``volumes`` cannot get a guard, and a warning for each."""
    listed = await asyncio.gather(*map(inspector.volumes, volumes))
    ids = tuple(id for id, known in zip(volumes, listed, strict=True) if known is None)
    why = "the node cannot be reached. Without SSH, use the relay service (--via-swarm)"
    warnings = (_unguarded(volumes[id], inspector.snapshot.node_name(id), why) for id in ids)
    return replace(compiled, warnings=(*warnings, *compiled.warnings), unguarded=ids)


def guard_facts(volumes: NodeVolumes, until: str = "") -> tuple[tuple[str, str], ...]:
    """Returns the row for a plan, if there are volumes. ``until`` is the command that ends a lasting guard."""
    names = listing(sorted({name for own in volumes.values() for name in own}), 8)
    when = f"until {until}, on nodes that can be reached" if until else "meanwhile"
    return (("guards", f"{names} against a prune, with an idle container, {when}"),) if names else ()


async def place(cluster: Cluster, owner: str, volumes: NodeVolumes, like: Mapping[str, Any] | None = None) -> list[str]:
    """Guards volumes, and returns a warning for each node on which that failed. ``like`` creates a missing one."""

    async def on_node(node_id: str) -> str:
        try:
            engine = await engine_in_time(cluster, node_id)
            for name in sorted(volumes[node_id]):
                await guard.place(engine, name, owner, like)
        except (BackendError, TimeoutError) as error:
            return _unguarded(volumes[node_id], cluster.snapshot.node_name(node_id), str(error) or "no response")
        return ""

    return [text for text in await asyncio.gather(*map(on_node, volumes)) if text]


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
    return await with_unguarded(compiled, stopped_volumes(compiled, inspector.snapshot), inspector)


async def before_change(compiled: Compiled, snapshot: Snapshot, cluster: Cluster) -> list[str]:
    """Guards what a change stops, and frees the volumes that it removes, unless a procedure needs them.

    Returns warnings.
    """
    if compiled.request.short_name() == "volume rm":
        users = {name: store(cluster.snapshot, name).services for name in compiled.request.subjects}
        free = {name for name, services in users.items() if not any(HELD_LABEL in each.labels for each in services)}
        await _remove(cluster, [snapshot.node_id], lambda _, volume: volume in free)
    elif unused := _deleted(compiled, "volumes"):  # a prune spares the volumes that a service mounts
        await _remove(cluster, [snapshot.node_id], lambda owner, volume: owner == DRAIN and volume in unused)
    placing = (place(cluster, id, volumes) for id, volumes in _being_stopped(compiled, snapshot).items())
    return [text for warnings in await asyncio.gather(*placing) for text in warnings]


def _deleted(compiled: Compiled, collection: str) -> set[str]:
    paths = (step.parsed for step in compiled.writes if step.method == "DELETE")
    return {path.name for path in paths if path.collection == collection}


async def after_refusal(compiled: Compiled, snapshot: Snapshot, cluster: Cluster) -> None:
    """Removes the guards of a change that was not applied at all."""
    for id, volumes in _being_stopped(compiled, snapshot).items():
        await release(cluster, id, volumes)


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


async def _release_services(cluster: Cluster, services: list[Service], snapshot: Snapshot, timeout: float) -> None:
    """A stopped service has no task that tells its node, so every node that it could run on is asked."""
    ids, node_ids = {service.id for service in services}, set[str]()
    for service in services:
        node_ids.update(node.id for node in snapshot.nodes.values() if _may_run_on(service, node))
    # The record of the procedure that held a service may have been discarded.
    held = {name for service in services if HELD_LABEL in service.labels for name, _ in named_mounts(service)}
    await _remove(cluster, node_ids, lambda owner, volume: owner in ids or (volume in held and owner != DRAIN), timeout)
