"""Reads what the nodes have, and applies the rules in ``hazards`` to a whole command."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from backends.change.effects import Action, PredictedEffect
from backends.change.predict.data.hazards import (
    Hazards,
    Paths,
    forgotten,
    is_stopping,
    missing_shares,
    rejections,
    second_writers,
    unmounted,
    widened,
)
from backends.change.predict.data.starts import Start, starts_of
from backends.change.predict.inspector import Inspector
from backends.change.predict.node_queries import query_nodes
from backends.change.predict.probes import has_bind_source
from backends.change.predict.summary import may_stop
from backends.change.predict.volumes import mounts_of
from backends.change.steps import segment
from backends.model import MountSpec, Snapshot
from backends.model.spec import Spec, as_object, nested
from backends.state.data.freeing import freed
from backends.state.data.mounts import named_mounts, store_name
from backends.state.data.stores import store
from backends.state.relations import relations


async def of_services(
    effects: Sequence[PredictedEffect], after: Snapshot, inspector: Inspector, *, awaits_stops: bool
) -> list[PredictedEffect]:
    """``after`` has the services and nodes as the command with the ``effects`` leaves them.

    ``awaits_stops`` says that it first waits for the last tasks of stopped services. Raises ``BackendError``.
    """
    starts, known = _starts(effects, after), inspector.snapshot.services
    updates = [(known[id], new) for id, new in after.services.items() if known.get(id, new) is not new]
    remounted = [(old, new) for old, new in updates if old.mounts != new.mounts]
    leaving = [old for old, new in updates if old.mounts != new.mounts or is_stopping(old, new, after)]
    leaving += [service for service, _ in freed(inspector.snapshot, after)]
    users: dict[str, list[tuple[Start, MountSpec]]] = {}
    for start in starts:
        for name, mount in start.stores(after):
            users.setdefault(name, []).append((start, mount))
    names = {*users, *(name for old in leaving for name, _ in named_mounts(old))}
    if names := {name for name in names if not name.startswith("/") or _is_written(name, after, inspector.snapshot)}:
        # A command on one container is no reason to connect to all nodes, which may start the relay service.
        is_local = after.services == known and after.nodes == inspector.snapshot.nodes
        stay = not leaving and all(start.nodes == {start.origin} or (is_local and start.origin) for start in starts)
        await inspector.read_stores(names, {start.origin for start in starts} if stay else after.nodes)
    paths, before, ended = await _paths(starts, inspector), inspector.snapshot, _ended(effects)
    stopped = [old for old, _ in updates if awaits_stops and old.replicas == 0]
    awaited = {task.id for old in stopped for task in relations(before).tasks_of(old.id)}
    hazards = [effect for start in starts for effect in rejections(start, paths, before)]
    hazards += widened(before, after)
    after = replace(before, services=after.services)
    for name in sorted(names & users.keys()):
        if (data := store(after, name)).at_risk:
            hazards += Hazards(data, before, ended | awaited, paths).of_tasks(users[name])
        elif data.sharing == "shared":
            hazards += second_writers(data, users[name], before, awaited)
        hazards += missing_shares(data, users[name], before)
    hazards += [effect for pair in updates for effect in forgotten(*pair, before)]
    hazards += [effect for pair in remounted for effect in unmounted(*pair, before)]
    return [*dict.fromkeys(hazards)]


async def of_container(name: str, body: Spec, inspector: Inspector) -> list[PredictedEffect]:
    """Predicts the hazards of starting a container, given as its create request or its inspect data."""
    image, host = str(nested(body, "Config", "Image") or body.get("Image")), as_object(body.get("HostConfig"))
    mounts = mounts_of(host)
    for other, _, mode in (str(text).partition(":") for text in host.get("VolumesFrom") or ()):
        if mode != "ro":
            mounts += mounts_of(
                as_object(nested(await inspector.read(f"/containers/{segment(other)}/json"), "HostConfig"))
            )
    named = {store_name(mount): mount for mount in mounts if mount.type == "volume" or not mount.read_only}
    named.pop("", None)
    if named:
        await inspector.read_stores(named, [inspector.snapshot.node_id])
    return [
        effect
        for source, mount in named.items()
        if (data := store(inspector.snapshot, source)).at_risk
        for effect in Hazards(data, inspector.snapshot, (), {}).of_container(name or image, image, mount)
    ]


def _starts(effects: Sequence[PredictedEffect], after: Snapshot) -> list[Start]:
    by_owner: dict[str, list[PredictedEffect]] = {}
    for effect in effects:
        if effect.kind == "task":
            by_owner.setdefault(effect.owner, []).append(effect)
    services = (service for service in after.services.values() if service.mounts and service.name in by_owner)
    return [start for each in services for start in starts_of(each, by_owner[each.name], after) if start.nodes]


def _is_written(path: str, *snapshots: Snapshot) -> bool:
    services = (service for snapshot in snapshots for service in store(snapshot, path).services)
    return any(name == path and not mount.read_only for each in services for name, mount in named_mounts(each))


def _ended(effects: Sequence[PredictedEffect]) -> set[str]:
    return {e.id for e in effects if may_stop((e,)) or (e.action, e.kind) == (Action.STOP, "container")}


async def _paths(starts: Sequence[Start], inspector: Inspector) -> Paths:
    """Asks for all host paths of a task that must move, and for those with data if it may."""
    questions: dict[str, set[str]] = {}
    for start in starts:
        moves = start.origin and start.origin not in start.nodes
        may_move = start.service.id in inspector.snapshot.services and not start.service.mode.is_global
        for mount in start.service.mounts if may_move else ():
            has_data = store_name(mount) and not mount.read_only
            if mount.type == "bind" and "{{" not in mount.source and (moves or has_data):
                for id in start.nodes - {start.origin}:
                    questions.setdefault(id, set()).add(mount.source)
    return await query_nodes(questions, partial(has_bind_source, inspector), inspector)
