"""Starts and removes guards."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any

from backends.change.guarding.planning import NodeVolumes, unguarded_warning
from backends.change.predict.inspector import engine_in_time
from backends.change.procedure_state import GuardedVolume
from backends.model import Kind, Node, Service
from backends.model.guard import GUARD_LABEL, GUARD_SERVICE_LABEL, GuardService, as_guard, is_guard
from backends.nodes.cluster_api import Cluster
from backends.nodes.volumes import guard, guard_service
from backends.state.constraints import matching_nodes, without_stop
from backends.state.data.mounts import named_mounts
from backends.state.data.stores import store
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import listing

DRAIN = "drain"


async def place(cluster: Cluster, owner: str, volumes: NodeVolumes, like: Mapping[str, Any] | None = None) -> list[str]:
    """Starts containers. Returns a warning for each node on which that failed. ``like`` creates a missing volume."""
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
        return unguarded_warning(volumes, cluster.snapshot.node_name(node_id), str(error) or "no response")
    return ""


async def place_for_stop(
    cluster: Cluster, owner: Service, node: Node, volumes: Collection[str], *, may_use_services: bool
) -> list[str]:
    """Guards volumes with containers, or else with services. Returns warnings."""

    async def place_service(volume: str) -> str:
        copy = store(cluster.snapshot, volume).copy_on(node.id)
        last_used = copy.last_use.end if copy and copy.last_use else None
        return await _place_service(cluster, owner, node, volume, last_used, in_stack=True)

    warnings = [await _place_containers(cluster, owner.id, node.id, volumes)]
    if any(warnings) and may_use_services:
        warnings = await asyncio.gather(*map(place_service, sorted(volumes)))
    return [text for text in warnings if text]


async def place_services(cluster: Cluster, volumes: Collection[GuardedVolume]) -> list[str]:
    """Starts a procedure's guard services, outside the stacks, where no deploy prunes them. Returns warnings."""
    nodes, services = await _nodes_and_services(cluster)
    placing = (
        _place_service(cluster, services[each.service], nodes[each.node], each.name, last_used=None, in_stack=False)
        for each in volumes
        if each.service in services and each.node in nodes
    )
    return [text for text in await asyncio.gather(*placing) if text]


async def _place_service(
    cluster: Cluster, owner: Service, node: Node, volume: str, last_used: float | None, *, in_stack: bool
) -> str:
    """Returns a warning if that failed."""
    try:
        await guard_service.place(cluster.engine, owner, node, volume, last_used, in_stack=in_stack)
    except BackendError as error:
        return unguarded_warning([volume], node.name, str(error))
    return ""


async def release_services(cluster: Cluster, volumes: Collection[GuardedVolume]) -> list[str]:
    """Ends ``place_services``. A service that someone has stopped meanwhile keeps its guards. Returns warnings."""
    try:
        _, services = await _nodes_and_services(cluster)
    except BackendError:
        names = listing(sorted({each.name for each in volumes}))
        listed = command_line("docker service ls --filter", f"label={GUARD_SERVICE_LABEL}")
        return [f"An idle service may still keep {names} in use. {listed} lists it for removal."]
    stopped = {service.id for service in services.values() if service.is_stopped}
    owners = {each.service for each in volumes} - stopped
    guards = (as_guard(service) for service in services.values() if is_guard(service.name, service.labels))
    return await remove_services(cluster, (each for each in guards if each.owner in owners))


async def release(cluster: Cluster, owner: str, node_ids: Iterable[str], only: str = "") -> list[str]:
    """Removes an owner's containers, or ``only`` that volume's. Returns the IDs of the nodes on which that failed."""
    return await remove_containers(cluster, node_ids, lambda own, volume: own == owner and only in ("", volume))


async def release_drain(cluster: Cluster, node_id: str) -> bool:
    """Removes the guard containers of a drain. Returns whether the node was reached.

    One that stands in for a guard service stays unless that service runs again.
    """

    async def runs(service: GuardService) -> bool:
        with contextlib.suppress(BackendError):
            task = await guard_service.wait_for_start(cluster.engine, service)
            return task is not None and task.is_up
        return False

    services = [each for each in cluster.snapshot.guard_services.values() if each.node_id == node_id]
    results = await asyncio.gather(*map(runs, services))
    kept = {each.volume for each, is_running in zip(services, results, strict=True) if not is_running}
    return not await remove_containers(cluster, [node_id], lambda own, volume: own == DRAIN and volume not in kept)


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
            for each in cluster.snapshot.guard_services.values():
                if each.node_id == node_id and each.owner in written and each.owner not in heirs:
                    await guard_service.remove(cluster.engine, each)
        except BackendError, TimeoutError:
            failed.append(node_id)
    return failed


async def _heirs(cluster: Cluster, node_id: str) -> dict[str, set[str]]:
    """Returns the owners of lasting guards on a node, with their volumes."""
    if not cluster.snapshot.is_manager:
        return {}
    nodes, services = await _nodes_and_services(cluster)
    node = nodes.get(node_id)
    if node is None:
        return {}
    users = [each for each in services.values() if may_run_on(each, node)]
    heirs = {service.id: {*dict(named_mounts(service))} for service in users if service.is_stopped}
    if node.availability == "drain":
        heirs[DRAIN] = {name for service in users for name, _ in named_mounts(service)}
    return heirs


async def _nodes_and_services(cluster: Cluster) -> tuple[dict[str, Node], dict[str, Service]]:
    """Asks the manager, since the snapshot may be out of date."""
    nodes, services = await asyncio.gather(cluster.engine.list(Kind.NODE), cluster.engine.list(Kind.SERVICE))
    return (
        {each.id: each for each in nodes if isinstance(each, Node)},
        {each.id: each for each in services if isinstance(each, Service)},
    )


def may_run_on(service: Service, node: Node) -> bool:
    return bool(matching_nodes([node], without_stop(service.constraints)))


def leftover_warning(owner: str, node: str) -> str:
    listed = command_line("docker ps -aq --filter", f"label={GUARD_LABEL}={owner}")
    return f"An idle container may still keep a volume in use on {node}. There, {listed} lists it for removal."


async def remove_containers(
    cluster: Cluster, node_ids: Iterable[str], selects: Callable[[str, str], bool], timeout: float = 0.0
) -> list[str]:
    """``selects`` gets the owner and the volume of each guard."""

    async def on_node(node_id: str) -> list[str]:
        try:
            engine = await engine_in_time(cluster, node_id)
            chosen = [(id, volume) for id, owner, volume in await guard.guards(engine) if selects(owner, volume)]
            await asyncio.gather(*(guard.remove(engine, id, volume, timeout) for id, volume in chosen))
        except BackendError, TimeoutError:
            return [node_id]
        return []

    return [id for failed in await asyncio.gather(*map(on_node, set(node_ids))) for id in failed]


async def remove_services(cluster: Cluster, guards: Iterable[GuardService]) -> list[str]:
    """Returns a warning for each guard service that could not be removed."""
    warnings = []
    for each in guards:
        try:
            await guard_service.remove(cluster.engine, each)
        except BackendError:
            command = command_line("docker service rm", each.name)
            warnings.append(f"An idle service may still keep {each.volume} in use. {command} removes it.")
    return warnings
