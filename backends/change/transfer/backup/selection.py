"""Decides what a backup holds: what its name means, and which node's copy of each store counts."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Literal

from backends.change.cli.flag_error import BadCommand, did_you_mean, refuse
from backends.change.overrides.respecting import refuse_if_held
from backends.change.predict.inspector import Inspector
from backends.change.run.reaching import reach
from backends.change.transfer.archive.manifest import BackupPart
from backends.change.transfer.requests import Backup
from backends.change.transfer.users import DataUsers, Place, find_users
from backends.model import Kind, Service, Snapshot
from backends.model.storage import bound_path
from backends.nodes.cluster_api import Cluster
from backends.nodes.volumes.data import NodeData
from backends.state.constraints import matching_nodes
from backends.state.data.current import copies_to_read, is_spread
from backends.state.data.mounts import store_name
from backends.state.data.stores import DataStore, Stray, store, stores_of
from backends.state.data.uses import uses_of
from backends.state.exits import keeps_running
from backends.state.fold.fold import fold
from backends.state.fold.inputs import Listing
from backends.state.fresh_tasks import with_fresh_tasks
from backends.util.wording import listing

Subject = Literal["stack", "service", "volume"]


async def read_nodes(inspector: Inspector, cluster: Cluster, node_ids: Iterable[str]) -> None:
    """Lists the nodes' volumes and containers into ``inspector``. Raises ``BackendError``."""
    for id, engine in (await reach(cluster, node_ids)).items():
        for kind in (Kind.VOLUME, Kind.CONTAINER):
            listed = Listing(kind, tuple(await engine.list(kind)), time.time(), id, None, False)
            inspector.snapshot = fold(inspector.snapshot, [listed]).snapshot


async def read_tasks(inspector: Inspector, cluster: Cluster) -> None:
    """Fetches the tasks of the services that have data, or may have finished."""
    services = inspector.snapshot.services.values()
    if ids := [service.id for service in services if service.mounts or not keeps_running(service)]:
        inspector.snapshot = await with_fresh_tasks(cluster.engine, inspector.snapshot, ids)


async def read_sharing(parts: Iterable[BackupPart], inspector: Inspector, cluster: Cluster) -> None:
    """Finds out which of the parts lie on a network mount, where that is unknown."""
    unknown = [part for part in parts if store(inspector.snapshot, part.name).sharing == "unknown"]
    if unknown:
        paths = {bound_path(part.options) or part.name for part in unknown}
        await cluster.read_storage(inspector.snapshot.nodes, paths=paths, connects=False)
        inspector.snapshot = replace(inspector.snapshot, network_mounts=cluster.snapshot.network_mounts)


async def subject_of(request: Backup, inspector: Inspector, cluster: Cluster) -> tuple[Subject, list[Service]]:
    """Returns what the name means, and its services. A service or stack outranks a volume that it includes."""
    name = request.name
    wanted_type = request.options.text("type")
    services = inspector.snapshot.services.values()
    matches = _stack_or_service(name, wanted_type, services)
    volumes = {mount.source for service in services for mount in service.mounts if mount.type == "volume"} - {""}
    if store(inspector.snapshot, name).services:  # Volumes also lists host paths
        volumes.add(name)
    unread_nodes: set[str] = set()
    if not matches and name not in volumes:
        unread_nodes = await read_reachable(inspector, cluster, _possible_nodes((), inspector.snapshot))
    volumes |= {volume.name for volume in inspector.snapshot.volumes.values()}

    members = [service for group in matches.values() for service in group]
    is_included = any(mount.source == name for service in members for mount in service.mounts)
    may_be_volume = name in volumes or (wanted_type == "volume" and bool(unread_nodes))
    if may_be_volume and wanted_type in ("", "volume") and not is_included:
        matches["volume"] = []
    if len(matches) > 1:
        raise refuse(f"{name} is a {' and a '.join(matches)}", "type", f"add --type {' or --type '.join(matches)}")
    if not matches:
        known_names = volumes | {service.name for service in services} | {service.stack for service in services}
        raise _unknown_subject(name, wanted_type, known_names, unread_nodes, inspector.snapshot)
    return matches.popitem()


def _stack_or_service(name: str, wanted_type: str, services: Collection[Service]) -> dict[Subject, list[Service]]:
    stack_services = [service for service in services if service.stack and not service.is_one_off]
    candidates: dict[Subject, list[Service]] = {
        "stack": [service for service in stack_services if service.stack == name],
        "service": [service for service in services if service.name == name],
    }
    return {kind: members for kind, members in candidates.items() if members and wanted_type in ("", kind)}


async def read_reachable(inspector: Inspector, cluster: Cluster, ids: Sequence[str]) -> set[str]:
    """Returns the IDs of the nodes that could not be read."""
    errors = await asyncio.gather(*(read_nodes(inspector, cluster, [id]) for id in ids), return_exceptions=True)
    return {id for id, error in zip(ids, errors, strict=True) if error}


def _unknown_subject(
    name: str, wanted_type: str, known_names: set[str], unread_nodes: set[str], snapshot: Snapshot
) -> BadCommand:
    message = f"There is no {wanted_type or 'stack, service or volume'} {name}"
    if unread_nodes:
        message += f" ({listing(sorted(map(snapshot.node_name, unread_nodes)))} cannot be asked)"
    return refuse(message, "", did_you_mean(name, known_names - {"", name}))


def saved_stores(services: Iterable[Service], snapshot: Snapshot) -> dict[str, list[Service]]:
    """Returns the names of the stores to back up, each with those of ``services`` that mount it."""
    users: dict[str, list[Service]] = {}
    worth_saving = set()
    cluster_volumes = set()
    for service in services:
        for mount, data in stores_of(service, snapshot):
            users.setdefault(data.name, []).append(service)
            if not data.disposable and (mount.type == "volume" or not mount.read_only):
                worth_saving.add(data.name)
            if mount.type == "cluster":
                cluster_volumes.add(data.name)
    return {name: users[name] for name in sorted(worth_saving - cluster_volumes)}


def omissions(services: Iterable[Service], saved: Collection[str], snapshot: Snapshot) -> Iterator[str]:
    for service in services:
        stores = dict(stores_of(service, snapshot))
        for mount in service.mounts:
            data = stores.get(mount)
            if data is None:
                if mount.type == "volume" or "{{" in mount.source:
                    yield f"{mount.target} of {service.name} (no fixed name)"
                elif mount.type == "bind" and not mount.read_only and not mount.source.endswith(".sock"):
                    yield f"{mount.source} (system path)"
            elif not any(f"{data.name}/".startswith(f"{name}/") for name in saved):
                if data.disposable:
                    yield f"{data.name} (disposable)"
                elif mount.read_only:
                    yield f"{data.name} (read-only)"
                else:
                    yield f"{data.name} (CSI)"


def anonymous_volumes(services: Iterable[Service], snapshot: Snapshot) -> Iterator[str]:
    """Like ``omissions``, for the volumes that images declare. Only the nodes with other data have been read."""
    targets = {service.id: {mount.target for mount in service.mounts} for service in services}
    for container in snapshot.containers.values():
        if container.service_id in targets and container.state == "running":
            for mount in container.mounts:
                if mount.type == "volume" and mount.destination not in targets[container.service_id]:
                    yield f"{mount.destination} of {container.service_name} (anonymous volume)"


def check_outside(file: str, parts: Iterable[BackupPart], snapshot: Snapshot) -> None:
    """Raises ``BadCommand`` if a backup's file lies inside its own data, where a restore would delete it."""
    local_parts = [part for part in parts if part.shared or part.node == snapshot.node_id]
    for part in local_parts:
        root = _host_path(part, snapshot)
        if root and file.startswith(f"{os.path.realpath(root)}/"):
            raise refuse(f"{file} is inside {part.name}, which a restore replaces", "FILE", "keep backups elsewhere")


def _host_path(part: BackupPart, snapshot: Snapshot) -> str:
    """Returns where the part's files are on its node; empty if that is unknown."""
    if part.kind == "bind":
        return part.name
    volume = snapshot.volumes.get(f"{part.node}/{part.name}")
    mountpoint = volume.mountpoint if volume else ""
    return bound_path(part.options) or mountpoint


async def source_nodes(
    name: str,
    users: Sequence[Service],
    chosen: str | None,
    inspector: Inspector,
    cluster: Cluster,
    *,
    allows_strays: bool,
) -> list[str]:
    """Returns the nodes to read a store from. ``chosen`` wins if it has a copy. Raises if there is any doubt.

    With ``allows_strays``, a displaced service counts with its new copy.
    """

    if chosen is not None and await _nodes_having(name, [chosen], inspector, cluster):
        await read_nodes(inspector, cluster, [chosen])
        return [chosen]

    data = store(inspector.snapshot, name)
    known = copies_to_read(data, users, inspector.snapshot)
    is_located = users and known and any(copy.in_use for copy in data.copies)
    await read_nodes(inspector, cluster, known)
    searched = [] if is_located else await _search(name, users, known, inspector, cluster)

    snapshot = inspector.snapshot
    data = store(snapshot, name)
    strays = [stray for stray in data.strays if stray.witnessed]
    if strays and not allows_strays:
        hint = "choose the copy with --from NODE, or see dnet-tui check"
        raise refuse(displacement(strays[0], name, snapshot), "from", hint)
    nodes = copies_to_read(data, users, snapshot)
    if not nodes or (searched and any(map(is_spread, users))):
        nodes = await _nodes_having(name, searched, inspector, cluster)
        is_per_node = any(is_spread(user) and name in map(store_name, user.mounts) for user in users)
        if len(nodes) > 1 and data.sharing != "shared" and not is_per_node:
            message = f"{listing([snapshot.node_name(id) for id in nodes])} have a copy of {name}, and none is in use"
            raise refuse(message, "from", "choose one with --from NODE")
    return nodes[:1] if data.sharing == "shared" else nodes


async def _search(
    name: str, users: Sequence[Service], already_read: Collection[str], inspector: Inspector, cluster: Cluster
) -> list[str]:
    """Reads the nodes that may have a copy, and returns their IDs. Leaves out an unreachable one if that is safe."""
    possible = _possible_nodes(users, inspector.snapshot)
    unread = await read_reachable(inspector, cluster, [id for id in possible if id not in already_read])
    data = store(inspector.snapshot, name)
    if not _can_do_without(unread, data, users, inspector.snapshot):
        await read_nodes(inspector, cluster, unread)  # which raises, and lets the UI offer a way to connect
        return possible
    return [id for id in possible if id not in unread]


def _can_do_without(unread: set[str], data: DataStore, users: Sequence[Service], snapshot: Snapshot) -> bool:
    """Whether the right copy is on another node. A service that has left no trace may have run anywhere."""
    if any(copy.node_id in unread for copy in data.copies if data.state_of(copy) != "old"):
        return False
    if users:
        return not any(map(is_spread, users)) and data.has_history and bool(copies_to_read(data, users, snapshot))
    return bool(data.copies)


def unasked_nodes(parts: Sequence[BackupPart], snapshot: Snapshot) -> list[str]:
    """Returns the names of the nodes that may have a copy of a volume that no service accounts for."""
    stores = (store(snapshot, part.name) for part in parts if part.kind == "volume" and not part.users)
    return sorted({snapshot.node_name(id) for data in stores for id in data.unknown})


def _possible_nodes(users: Sequence[Service], snapshot: Snapshot) -> list[str]:
    """Returns the nodes that the users may run on, or else all nodes."""
    allowed = {node.id for user in users for node in matching_nodes(snapshot.nodes.values(), user.constraints)}
    return sorted(allowed or snapshot.nodes or [snapshot.node_id])


async def _nodes_having(name: str, node_ids: Iterable[str], inspector: Inspector, cluster: Cluster) -> list[str]:
    engines = await reach(cluster, node_ids)
    holders = []
    for node_id, engine in engines.items():
        measurement = await NodeData(engine, name, inspector.snapshot.node_name(node_id)).measure()
        if measurement.exists:
            holders.append(node_id)
    return holders


def displacement(stray: Stray, name: str, snapshot: Snapshot) -> str:
    home = snapshot.node_name(stray.home)
    here = snapshot.node_name(stray.use.node_id)
    return f"{stray.use.name} left {name} behind on {home}, and has another copy on {here}"


async def users_of(
    places: Iterable[Place], inspector: Inspector, cluster: Cluster, *also: Service, writers_only: bool = False
) -> DataUsers:
    """Like ``find_users``, but includes the other nodes of shared storage, and services that are between two tasks."""
    services, all_places = known_uses(places, inspector.snapshot, writers_only=writers_only)
    return await find_users(inspector, cluster, [*also, *services], all_places, writers_only=writers_only)


def known_uses(places: Iterable[Place], snapshot: Snapshot, *, writers_only: bool) -> tuple[list[Service], list[Place]]:
    """Returns the services on the data, and its places on all nodes that use it. Raises ``BadCommand``."""
    all_places = set(places)
    services: list[Service] = []
    for place in sorted(all_places):
        data = store(snapshot, place.name)
        for service in data.services:  # a held one has no task, and its data may be half restored
            refuse_if_held(service)
        uses = [use for use in uses_of(snapshot, place.name) if use.writes or not writers_only]
        for use in uses:
            task = snapshot.tasks.get(use.key.id)
            is_coming = task is not None and task.is_active
            is_same_copy = use.node_id == place.node or data.sharing == "shared"
            if is_same_copy and (use.running or use.latest or is_coming):
                services += [service for service in data.services if service.id == use.service_id]
                if use.running:
                    all_places.add(Place(use.node_id, place.kind, place.name))
    return services, sorted(all_places)
