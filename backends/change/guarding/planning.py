"""Decides which volumes need a guard, and what a plan says about them."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace

from backends.change.predict.inspector import Inspector
from backends.change.procedure_state import GuardedVolume
from backends.change.service.pinning import constraints_of, pin_of
from backends.change.service.stopping import is_stopped
from backends.change.steps import Compiled
from backends.model import STOPPED_LABEL, Service, Snapshot, Task
from backends.model.guard import GUARD_PREFIX
from backends.model.spec import as_object, nested
from backends.model.storage import short_name
from backends.nodes.volumes import guard_service
from backends.state.constraints import matching_nodes, without_stop
from backends.state.data.advice import can_leave_data
from backends.state.data.mounts import store_name
from backends.state.data.stores import store, stores_at_risk
from backends.state.relations import relations
from backends.util.wording import listing

#: The volumes of each node, by its ID.
NodeVolumes = Mapping[str, Collection[str]]
_USE_RELAY = "Without SSH, it needs the relay service (--via-swarm)"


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


def nodes_for_services(compiled: Compiled, snapshot: Snapshot) -> set[str]:
    """Returns the IDs of the nodes on which a stop may use guard services.

    Swarm prefers the node with the fewest tasks, guards included. They would drive a service away from its data, so a
    node gets none if such a service is free to start elsewhere.
    """
    specs = {each.id: as_object(each.after) for each in compiled.targets}
    node_ids = {id for id, node in snapshot.nodes.items() if guard_service.can_run(node)}
    for id, volumes in being_stopped(compiled, snapshot).items():
        service = snapshot.services[id]
        if service.mode.is_global or not stores_at_risk(service, snapshot):
            continue
        homes = {*volumes, *(task.node_id for task in relations(snapshot).tasks_of(id) if task.is_active)}
        allowed = matching_nodes(snapshot.nodes.values(), without_stop(constraints_of(specs[id])))
        if any(node.id not in homes for node in allowed):
            node_ids -= homes
    return node_ids


def for_guard_services(
    volumes: NodeVolumes, homes: Mapping[str, Collection[str]], snapshot: Snapshot
) -> Iterator[GuardedVolume]:
    """Like ``nodes_for_services``, for a procedure. ``homes`` has the node IDs of each service that it stops, by ID."""
    for node_id, names in volumes.items():
        node = snapshot.nodes.get(node_id)
        users = [snapshot.services[id] for id, node_ids in homes.items() if node_id in node_ids]
        is_any_free = any(can_leave_data(user, snapshot) for user in users)
        if node is not None and users and guard_service.can_run(node) and not is_any_free:
            for name in names:
                yield GuardedVolume(service=_owner(name, users, snapshot).id, node=node_id, name=name)


def _owner(volume: str, users: Collection[Service], snapshot: Snapshot) -> Service:
    """Prefers one that mounts the volume. Any would do, since the guard only needs an image that is on the node."""
    return max(users, key=lambda user: any(data.name == volume for _, data in stores_at_risk(user, snapshot)))


async def unreachable_nodes(node_ids: Collection[str], inspector: Inspector) -> list[str]:
    listed = await asyncio.gather(*map(inspector.volumes, node_ids))
    return [id for id, known in zip(node_ids, listed, strict=True) if known is None]


def _with_warnings(compiled: Compiled, volumes: NodeVolumes, snapshot: Snapshot, remedy: str) -> Compiled:
    why = f"the node cannot be reached. {remedy}"
    warnings = (unguarded_warning(names, snapshot.node_name(id), why) for id, names in volumes.items())
    return replace(compiled, warnings=(*warnings, *compiled.warnings), unguarded=(*compiled.unguarded, *volumes))


async def with_unguarded(compiled: Compiled, volumes: NodeVolumes, inspector: Inspector) -> Compiled:
    """Adds to a plan the nodes on which ``volumes`` cannot get a guard container, and a warning for each."""
    unguarded = {id: volumes[id] for id in await unreachable_nodes(volumes, inspector)}
    return _with_warnings(compiled, unguarded, inspector.snapshot, _USE_RELAY)


async def with_guard_warnings(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Like ``with_unguarded``, for a change that stops services. A guard service needs no access to its node."""
    snapshot = inspector.snapshot
    volumes, served = _stopped_volumes(compiled, snapshot), nodes_for_services(compiled, snapshot)
    for id in await unreachable_nodes(volumes, inspector):
        if id in served:
            compiled = replace(compiled, guarded_by_services=(*compiled.guarded_by_services, id))
        elif id in snapshot.nodes and guard_service.can_run(snapshot.nodes[id]):
            remedy = f"{_USE_RELAY}, or pin the services that have data there (--pin-data)"
            compiled = _with_warnings(compiled, {id: volumes[id]}, snapshot, remedy)
        else:
            compiled = _with_warnings(compiled, {id: volumes[id]}, snapshot, _USE_RELAY)
    return compiled


async def with_drained_guards(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Warns of the guard services that a plain ``docker node update`` stops."""
    snapshot, warnings = inspector.snapshot, []
    for target in compiled.targets:
        volumes = {each.volume for each in snapshot.guard_services.values() if each.node_id == target.id}
        if volumes and nested(target.after, "Availability") == "drain":
            why = "the drain stops their guard service. dnet-tui drain can replace it"
            warnings.append(unguarded_warning(volumes, snapshot.node_name(target.id), why))
    return replace(compiled, warnings=(*warnings, *compiled.warnings))


def _names(volumes: NodeVolumes) -> str:
    return listing(sorted({short_name(name) for own in volumes.values() for name in own}), 8)


def guard_facts(volumes: NodeVolumes, until: str = "") -> tuple[tuple[str, str], ...]:
    """Returns the row for a plan, if there are volumes. ``until`` is the command that ends a lasting guard."""
    names = _names(volumes)
    when = f"until {until}, on nodes that can be reached" if until else "meanwhile"
    noun = "volumes" if len({name for own in volumes.values() for name in own}) > 1 else "volume"
    return (("guards", f"the {noun} {names} against a prune, with an idle container, {when}"),) if names else ()


def guard_kinds(by_containers: NodeVolumes, by_services: NodeVolumes) -> str:
    """Says which volumes get which kind of guard. Empty if there are none."""
    parts = []
    if by_containers:
        parts.append(f"{_names(by_containers)} with an idle container")
    if by_services:
        parts.append(f"{_names(by_services)} with an idle service and config ({GUARD_PREFIX}*)")
    return "; ".join(parts)


def stop_facts(compiled: Compiled, snapshot: Snapshot) -> tuple[tuple[str, str], ...]:
    """Like ``guard_facts``, for a change that stops services."""
    volumes = {id: names for id, names in _stopped_volumes(compiled, snapshot).items() if id not in compiled.unguarded}
    by_services = {id: names for id, names in volumes.items() if id in compiled.guarded_by_services}
    by_containers = {id: names for id, names in volumes.items() if id not in by_services}
    if not (kinds := guard_kinds(by_containers, by_services)):
        return ()
    text = f"against a prune until dnet-tui start: {kinds}"
    if by_services and any(pin_of(as_object(each.after)) for each in compiled.targets):
        text += ". A plain docker stack deploy drops pins, and then prefers other nodes: put them in the Compose file"
    return (("guards", text),)
