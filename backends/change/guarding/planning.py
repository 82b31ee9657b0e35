"""Decides which volumes need a guard, and what a plan says about them."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from backends.change.predict.inspector import Inspector
from backends.change.stack.stopping import is_stopped
from backends.change.steps import Compiled
from backends.model import STOPPED_LABEL, Service, Snapshot, Task
from backends.model.spec import as_object, nested
from backends.nodes.volumes import guard_service
from backends.state.data.mounts import store_name
from backends.state.data.stores import store, stores_at_risk
from backends.state.relations import relations
from backends.util.wording import listing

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
    for each in snapshot.guard_services.values():
        if each.node_id in node_ids:
            volumes.setdefault(each.node_id, set()).add(each.volume)
    return volumes


def being_stopped(compiled: Compiled, snapshot: Snapshot) -> Mapping[str, NodeVolumes]:
    """Returns the volumes by the ID of each service that a change stops as ``dnet-tui stop`` does."""
    marked = (each for each in compiled.targets if nested(each.after, "Labels", STOPPED_LABEL) is not None)
    ids = (each.id for each in marked if is_stopped(as_object(each.after)))
    services = (snapshot.services[id] for id in ids if id in snapshot.services)
    return {service.id: _volumes_of(service, snapshot) for service in services if not service.is_stopped}


def _volumes_of(service: Service, snapshot: Snapshot) -> NodeVolumes:
    """Includes the copies that only its ended tasks have used, since a stop deletes their containers too."""
    volumes = volumes_in_use(relations(snapshot).tasks_of(service.id), snapshot)
    for mount, data in stores_at_risk(service, snapshot):
        if mount.type != "volume" or mount.device:
            continue
        for copy in data.copies:
            is_own = any(use.service_id == service.id for use in copy.uses)
            if is_own and data.state_of(copy) in ("current", "left behind"):
                volumes.setdefault(copy.node_id, set()).add(data.name)
    return volumes


def _stopped_volumes(compiled: Compiled, snapshot: Snapshot) -> NodeVolumes:
    volumes: dict[str, set[str]] = {}
    for own in being_stopped(compiled, snapshot).values():
        for node_id, names in own.items():
            volumes.setdefault(node_id, set()).update(names)
    return volumes


def unguarded_warning(volumes: Iterable[str], node: str, why: str) -> str:
    return f"A prune on {node} could delete {listing(sorted(volumes), 8)} meanwhile: {why.rstrip('.')}."


async def with_unguarded(compiled: Compiled, volumes: NodeVolumes, inspector: Inspector) -> Compiled:
    """Adds to a plan the nodes on which ``volumes`` cannot get a guard, and a warning for each."""
    listed = await asyncio.gather(*map(inspector.volumes, volumes))
    ids = tuple(id for id, known in zip(volumes, listed, strict=True) if known is None)
    why = "the node cannot be reached. Without SSH, use the relay service (--via-swarm)"
    warnings = (unguarded_warning(volumes[id], inspector.snapshot.node_name(id), why) for id in ids)
    return replace(compiled, warnings=(*warnings, *compiled.warnings), unguarded=ids)


async def with_guard_warnings(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Like ``with_unguarded``, for a change that stops services. A guard service needs no access to its node."""
    snapshot = inspector.snapshot
    volumes = _stopped_volumes(compiled, snapshot)
    served = {id for id, node in snapshot.nodes.items() if guard_service.can_run(node)}
    return await with_unguarded(compiled, {id: volumes[id] for id in volumes if id not in served}, inspector)


def _names(volumes: NodeVolumes) -> str:
    return listing(sorted({name for own in volumes.values() for name in own}), 8)


def guard_facts(volumes: NodeVolumes, until: str = "") -> tuple[tuple[str, str], ...]:
    """Returns the row for a plan, if there are volumes. ``until`` is the command that ends a lasting guard."""
    names = _names(volumes)
    when = f"until {until}, on nodes that can be reached" if until else "meanwhile"
    return (("guards", f"{names} against a prune, with an idle container, {when}"),) if names else ()


def stop_facts(compiled: Compiled, snapshot: Snapshot) -> tuple[tuple[str, str], ...]:
    """Like ``guard_facts``, for a change that stops services."""
    names = _names(_stopped_volumes(compiled, snapshot))
    how = "with an idle container, or an idle service where a node cannot be reached"
    return (("guards", f"{names} against a prune until dnet-tui start, {how}"),) if names else ()
