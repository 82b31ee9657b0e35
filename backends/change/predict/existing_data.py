"""Predicts whether a service's tasks may start on a node that lacks the data of their named volumes.

A local volume's data is on one node only, and the Swarm scheduler ignores volumes. A task placed on a different node
gets a new, empty volume.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from backends.change.effects import Action, PredictedEffect
from backends.change.predict.inspector import Inspector
from backends.change.predict.tasks import data_of_pending, eligible_nodes, local_data, volumes_in_use
from backends.change.steps import filters, query
from backends.model import Mode, MountSpec, Service, Snapshot
from backends.model.spec import nested
from backends.state.placement import placement
from backends.util.wording import listing


async def with_missed_data(
    service: Service, effects: list[PredictedEffect], snapshot: Snapshot, inspector: Inspector
) -> list[PredictedEffect]:
    """Adds warnings about missing data to the predicted effects of a docker command, and returns the new list.

    The data of a named volume or bind mount is on one node. The warnings say that a task of ``service`` may start on a
    different node, without that data.
    """
    if not service.mounts:
        return effects
    effects = [*effects, *data_of_pending(service, snapshot)]
    if not snapshot.is_manager:
        return effects
    old = snapshot.services.get(service.id)
    in_use = volumes_in_use(old, effects, snapshot) if old is not None else ()
    if old is not None and (new := await _new_volumes(old, effects, inspector)):
        effects = [e for e in effects if not (_leaves_volume(e, old) and e.name in new)]
    missed = await _missed_data(service, in_use, snapshot, inspector)
    starts = any(effect.starts_task and effect.certain and effect.owner == service.name for effect in effects)
    if missed and not starts and not placement(service, snapshot).fitting:
        missed = [replace(effect, certain=False) for effect in missed]
    replaced = {(effect.action, effect.kind, effect.name, service.name) for effect in missed}
    return [*(e for e in effects if (e.action, e.kind, e.name, e.owner.partition(".")[0]) not in replaced), *missed]


def _leaves_volume(effect: PredictedEffect, service: Service) -> bool:
    return (effect.action, effect.kind, effect.owner.partition(".")[0]) == (Action.ABANDON, "volume", service.name)


async def _new_volumes(old: Service, effects: list[PredictedEffect], inspector: Inspector) -> set[str]:
    """Returns the volumes that an update adds and that no node has; none if a node cannot be queried."""
    added = {effect.name for effect in effects if _leaves_volume(effect, old)} - {mount.source for mount in old.mounts}
    added = {name for name in added if "{{" not in name}  # the nodes know a template only by its expansions
    if not added or await inspector.read_volumes(inspector.snapshot.nodes):
        return set()
    return added - {volume.name for volume in inspector.snapshot.volumes.values()}


async def _missed_data(
    service: Service, in_use: Collection[str], snapshot: Snapshot, inspector: Inspector
) -> list[PredictedEffect]:
    """Returns warnings that a task of ``service`` may start on a node that lacks the data of a local named volume.

    ``in_use`` holds the names of volumes to skip.
    """
    eligible = {node.id for node in eligible_nodes(service, snapshot)}
    # Mounts of a network share are included: if a local volume of that name exists, Docker ignores the mount's options.
    sources = {mount.source for mount in service.mounts if mount.type == "volume" and mount.driver in ("", "local")}
    if len(snapshot.nodes) < 2 or not eligible or sources <= {"", *in_use}:
        return []
    unreadable = await inspector.read_volumes(snapshot.nodes)
    snapshot = replace(snapshot, volumes=inspector.snapshot.volumes)
    volumes = snapshot.volumes.values()
    # Only for a new service: an update already gets a warning if its tasks can move to another node.
    in_doubt = service.id not in snapshot.services and unreadable and len(eligible | unreadable) > 1
    effects: list[PredictedEffect] = []
    for mount in _named(service, in_use, snapshot):
        name = mount.source
        effect = PredictedEffect(Action.ABANDON, "volume", name, owner=service.name, path=mount.target)
        running, past = await _task_nodes(name, snapshot, inspector)
        holders = {volume.node_id for volume in volumes if volume.name == name} | running | (past & unreadable)
        # If running tasks use the volume, volumes of the same name on other nodes are assumed to be stale.
        current = running or holders
        # A global service is meant to have a volume of its own on each node.
        is_global = service.mode in (Mode.GLOBAL, Mode.GLOBAL_JOB)
        if current and not (eligible & current if is_global else eligible <= current):
            nodes = sorted(map(snapshot.node_name, current))
            note = f"{name} is {'in use ' if running else ''}on {listing(nodes)}"
            certain = not eligible & (holders | unreadable)
            effects += [replace(effect, node=node, certain=certain, note=note) for node in nodes]
        elif not current and not is_global and in_doubt:
            note = f"{listing(sorted(map(snapshot.node_name, unreadable)))} cannot be queried"
            effects.append(replace(effect, action=Action.CREATE, certain=False, note=note))
    return effects


async def _task_nodes(name: str, snapshot: Snapshot, inspector: Inspector) -> tuple[set[str], set[str]]:
    """Finds the nodes on which tasks have mounted the volume called ``name``.

    Returns two sets of node IDs. The first is for running tasks, and the second is for earlier tasks.

    The data comes from the manager's task list, so it also covers nodes that dnet-tui cannot connect to.
    """
    running, past = set[str](), set[str]()
    for service in snapshot.services.values():
        if not any((mount.type, mount.source) == ("volume", name) for mount in service.mounts):
            continue
        for task in await inspector.objects(f"/tasks{query(filters=filters(service=[service.id]))}"):
            mounts = nested(task, "Spec", "ContainerSpec", "Mounts") or ()
            started = nested(task, "Status", "ContainerStatus", "ContainerID")
            if started and task.get("NodeID") in snapshot.nodes and any(m.get("Source") == name for m in mounts):
                is_running = task.get("DesiredState") == nested(task, "Status", "State") == "running"
                (running if is_running else past).add(task["NodeID"])
    return running, past


def _named(service: Service, in_use: Collection[str], snapshot: Snapshot) -> list[MountSpec]:
    mounts = local_data(service, snapshot)
    return [mount for mount in mounts if mount.type == "volume" and mount.source and mount.source not in in_use]
