"""Decides what a backup holds: what its name means, and which node's copy of each store counts."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Literal

from backends.change.cli.flag_error import did_you_mean, refuse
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
from backends.state.data.stores import Stray, store, stores_of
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
    name, wanted, services = request.name, request.options.text("type"), inspector.snapshot.services.values()
    matches: dict[Subject, list[Service]] = {
        "stack": [each for each in services if each.stack == name != "" and not each.is_one_off],
        "service": [each for each in services if each.name == name],
    }
    matches = {kind: members for kind, members in matches.items() if members and wanted in ("", kind)}
    volumes, unread = {m.source for each in services for m in each.mounts if m.type == "volume"} - {""}, set[str]()
    volumes |= {name} if store(inspector.snapshot, name).services else set()  # Volumes also lists host paths
    if not matches and name not in volumes:
        ids = [*inspector.snapshot.nodes] or [inspector.snapshot.node_id]
        errors = await asyncio.gather(*(read_nodes(inspector, cluster, [id]) for id in ids), return_exceptions=True)
        unread = {id for id, error in zip(ids, errors, strict=True) if error}
    volumes |= {volume.name for volume in inspector.snapshot.volumes.values()}
    is_included = any(m.source == name for members in matches.values() for each in members for m in each.mounts)
    if (name in volumes or (wanted and unread)) and wanted in ("", "volume") and not is_included:
        matches["volume"] = []
    if len(matches) > 1:
        raise refuse(f"{name} is a {' and a '.join(matches)}", "type", f"add --type {' or --type '.join(matches)}")
    if not matches:
        hint = did_you_mean(name, {*volumes, *(text for s in services for text in (s.name, s.stack))} - {"", name})
        doubt = f" ({listing(sorted(map(inspector.snapshot.node_name, unread)))} cannot be asked)" * bool(unread)
        raise refuse(f"There is no {wanted or 'stack, service or volume'} {name}{doubt}", "", hint)
    return next(iter(matches.items()))


def saved_stores(services: Iterable[Service], snapshot: Snapshot) -> dict[str, list[Service]]:
    """Returns the names of the stores to back up, each with those of ``services`` that mount it."""
    mounts = [(service, *pair) for service in services for pair in stores_of(service, snapshot)]
    names = {d.name for _, m, d in mounts if not d.disposable and (m.type == "volume" or not m.read_only)}
    names -= {data.name for _, mount, data in mounts if mount.type == "cluster"}
    return {name: [service for service, _, data in mounts if data.name == name] for name in sorted(names)}


def omissions(services: Iterable[Service], saved: Collection[str], snapshot: Snapshot) -> Iterator[str]:
    for service in services:
        stores = dict(stores_of(service, snapshot))
        for mount in service.mounts:
            if (data := stores.get(mount)) is None:
                if mount.type == "volume" or "{{" in mount.source:
                    yield f"{mount.target} of {service.name} (no fixed name)"
                elif mount.type == "bind" and not mount.read_only and not mount.source.endswith(".sock"):
                    yield f"{mount.source} (system path)"
            elif not any(f"{data.name}/".startswith(f"{name}/") for name in saved):
                yield f"{data.name} ({'disposable' if data.disposable else 'read-only' if mount.read_only else 'CSI'})"


def check_outside(file: str, parts: Iterable[BackupPart], snapshot: Snapshot) -> None:
    """Raises ``BadCommand`` if a backup's file lies inside its own data, where a restore would delete it."""
    for part in (part for part in parts if part.shared or part.node == snapshot.node_id):
        volume = snapshot.volumes.get(f"{part.node}/{part.name}")
        root = part.name if part.kind == "bind" else bound_path(part.options) or (volume and volume.mountpoint)
        if root and file.startswith(f"{os.path.realpath(root)}/"):
            raise refuse(f"{file} is inside {part.name}, which a restore replaces", "FILE", "keep backups elsewhere")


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

    async def having(ids: Iterable[str]) -> list[str]:
        engines, name_of = await reach(cluster, ids), inspector.snapshot.node_name
        return [id for id, at in engines.items() if (await NodeData(at, name, name_of(id)).measure()).exists]

    if chosen is not None and await having([chosen]):
        await read_nodes(inspector, cluster, [chosen])
        return [chosen]
    snapshot = inspector.snapshot
    data = store(snapshot, name)
    known, searched = copies_to_read(data, users, snapshot), list[str]()
    if not (users and known and any(copy.in_use for copy in data.copies)):
        fitting = {node.id for each in users for node in matching_nodes(snapshot.nodes.values(), each.constraints)}
        searched = sorted(fitting or snapshot.nodes or [snapshot.node_id])
    await read_nodes(inspector, cluster, searched or known)
    data = store(snapshot := inspector.snapshot, name)
    for stray in (each for each in data.strays if each.witnessed and not allows_strays):
        raise refuse(
            displacement(stray, name, snapshot), "from", "choose the copy with --from NODE, or see dnet-tui check"
        )
    nodes = copies_to_read(data, users, snapshot)
    if not nodes or (searched and any(map(is_spread, users))):
        nodes = await having(searched)
        per_node = any(is_spread(each) and name in map(store_name, each.mounts) for each in users)
        if nodes[1:] and data.sharing != "shared" and not per_node:
            message = f"{listing([*map(snapshot.node_name, nodes)])} have a copy of {name}, and none is in use"
            raise refuse(message, "from", "choose one with --from NODE")
    return nodes[:1] if data.sharing == "shared" else nodes


def displacement(stray: Stray, name: str, snapshot: Snapshot) -> str:
    home, here = snapshot.node_name(stray.home), snapshot.node_name(stray.use.node_id)
    return f"{stray.use.name} left {name} behind on {home}, and has another copy on {here}"


async def users_of(
    places: Iterable[Place], inspector: Inspector, cluster: Cluster, *also: Service, writers_only: bool = False
) -> DataUsers:
    """Like ``find_users``, but includes the other nodes of shared storage, and services that are between two tasks."""
    snapshot, everywhere, services = inspector.snapshot, set(places), [*also]
    for place in sorted(everywhere):
        data = store(snapshot, place.name)
        for service in data.services:  # a held one has no task, and its data may be half restored
            refuse_if_held(service)
        for use in (use for use in uses_of(snapshot, place.name) if use.writes or not writers_only):
            is_coming = (task := snapshot.tasks.get(use.key.id)) is not None and task.is_active
            if (use.running or use.latest or is_coming) and (use.node_id == place.node or data.sharing == "shared"):
                services += [each for each in data.services if each.id == use.service_id]
                everywhere |= {Place(use.node_id, place.kind, place.name)} if use.running else set()
    return await find_users(inspector, cluster, services, everywhere, writers_only=writers_only)
