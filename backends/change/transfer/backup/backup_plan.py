"""Checks and describes ``dnet-tui backup``."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from dataclasses import replace

from msgspec import structs

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import refuse
from backends.change.effects import Action, PredictedEffect
from backends.change.names import node_named
from backends.change.plan_summary import PlanSummary
from backends.change.predict.inspector import Inspector
from backends.change.run.procedure import Remaining
from backends.change.service.check import checked_service
from backends.change.steps import ApiCall, Compiled, segment
from backends.change.transfer.anonymous import check_anonymous
from backends.change.transfer.archive.earlier import EarlierBackup, read_earlier
from backends.change.transfer.archive.files import PIPE, check_output
from backends.change.transfer.archive.manifest import BackupPart, Manifest, SavedNode, as_file_name
from backends.change.transfer.backup import keeping, selection
from backends.change.transfer.backup.comparing import (
    objections_to_plan,
    refusal,
    replacement_warning,
)
from backends.change.transfer.backup.copying import (
    NodeCopy,
    WritingContainer,
    find_writers,
    owners,
    plan_copies,
    to_pause,
)
from backends.change.transfer.backup.label_commands import as_planned, find_commands, skipped_warnings
from backends.change.transfer.backup.objects import with_objects
from backends.change.transfer.backup.saving import BackupState
from backends.change.transfer.requests import Backup
from backends.change.transfer.users import (
    DataUsers,
    Place,
    downtime_facts,
    downtime_warnings,
    guarded_nodes,
    helper_step,
    planned_steps,
    read_depends_on,
    restart_effects,
)
from backends.model import Service, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.nodes.volumes.data import NodeData
from backends.nodes.volumes.measurement import estimate_seconds
from backends.nodes.watchdog import MAX_SILENCE
from backends.state.data.stores import store
from backends.state.slots import has_finished
from backends.util.processes import operator
from backends.util.wording import duration, listing, plural, size


async def draft(request: Backup, inspector: Inspector, cluster: Cluster, env: CommandEnvironment) -> Compiled:
    live = request.options.flag("live")
    pauses = request.options.flag("pause")
    if live and pauses:
        raise refuse("--pause and --live exclude each other", "live", "use --pause for a consistent copy")
    target, file = keeping.target_of(request, env)
    check_output(file)
    kind, members = await selection.subject_of(request, inspector, cluster)
    manifest = Manifest(kind=kind, name=request.name, user=operator(), live=live, paused=pauses)
    earlier = await read_earlier(file, manifest)  # may take long, so the specs and tasks are read afterwards
    manifest, services = await _with_services(manifest, members, inspector, cluster)
    source = request.options.text("from")
    # With an earlier backup, _check_plan decides about a displaced service.
    manifest = await _with_parts(manifest, services, source, inspector, cluster, allows_strays=earlier is not None)

    selection.check_outside(file, manifest.parts, inspector.snapshot)
    warnings = []
    if earlier is not None:
        warnings += await _check_plan(request, earlier, manifest, inspector, cluster)
    check_output(file, needed=sum(part.measurement.stream_bytes for part in manifest.parts))

    if unasked := selection.unasked_nodes(manifest.parts, inspector.snapshot):
        warnings.append(f"{listing(unasked)} could not be asked for another copy of {manifest.name}.")

    users = await _users(manifest, inspector, cluster)
    stops, starts = await planned_steps(request, users, inspector)
    warnings += await downtime_warnings(users, inspector)
    await check_anonymous(stops, inspector.snapshot, cluster)
    snapshot = inspector.snapshot
    commands = as_planned(await find_commands(users.places, cluster, snapshot))
    warnings += skipped_warnings(services, commands)
    writers = await find_writers(users.places, cluster) if pauses else ()
    copies: tuple[NodeCopy, ...] = ()
    if writers or users.names:
        copies = await plan_copies(manifest.parts, to_pause(writers), file, cluster, snapshot)
    state = BackupState(
        phase="writing the backup",
        locks=(*users.locks, *(f"pause of {name}" for name in owners(writers))),
        nodes=tuple({user.node for user in users.containers}),
        guarded=guarded_nodes(users, snapshot) if users.names else (),
        file=file,
        users=users,
        depends_on=await read_depends_on(users, inspector),
        commands=commands,
        writers=tuple(to_pause(writers)),
        copies=copies,
        surplus=tuple(await keeping.surplus(request, file, manifest)),
    )
    pausing = _pause_steps(state.writers, Action.PAUSE, snapshot)
    unpausing = _pause_steps(state.writers, Action.UNPAUSE, snapshot)
    steps = (*stops, *pausing, helper_step(), *unpausing, *starts)
    request = replace(request, file=target, manifest=_in_reading_order(manifest, copies), earlier=earlier)
    return Compiled(request, steps, tuple(warnings), procedure=state)


async def _users(manifest: Manifest, inspector: Inspector, cluster: Cluster) -> DataUsers:
    """Returns the places of the data, with the users that must stop."""
    places = [Place(part.node, part.kind, part.name) for part in manifest.parts]
    if manifest.live:
        return DataUsers(places=tuple(places))
    if manifest.paused:
        _, places = selection.known_uses(places, inspector.snapshot, writers_only=True)
        return DataUsers(places=tuple(places))
    return await selection.users_of(places, inspector, cluster, writers_only=True)


def _in_reading_order(manifest: Manifest, copies: Sequence[NodeCopy]) -> Manifest:
    """The parts without a copy come first, because the writers wait for them."""
    copied = {copy.node for copy in copies if not copy.obstacle}
    return structs.replace(manifest, parts=tuple(sorted(manifest.parts, key=lambda part: part.node in copied)))


def _pause_steps(writers: Sequence[WritingContainer], action: Action, snapshot: Snapshot) -> Iterator[ApiCall]:
    for writer in writers:
        node = snapshot.node_name(writer.node)
        effect = PredictedEffect(action, "container", writer.name, writer.id, node)
        yield ApiCall("POST", f"/containers/{segment(writer.id)}/{action}", effects=(effect,))


async def _with_services(
    manifest: Manifest, members: Sequence[Service], inspector: Inspector, cluster: Cluster
) -> tuple[Manifest, list[Service]]:
    """Also returns the services as the manifest has them. Fetches the tasks into ``inspector``."""
    ids = {service.name: service.id for service in members}
    if ids:
        manifest = await with_objects(manifest, ids, inspector.engine)
    services = [checked_service(spec, ids[name]).service for name, spec in manifest.services.items()]
    await selection.read_tasks(inspector, cluster)
    finished = tuple(service.name for service in members if has_finished(service, inspector.snapshot))
    return structs.replace(manifest, finished=finished), services


async def _check_plan(
    request: Backup, earlier: EarlierBackup, manifest: Manifest, inspector: Inspector, cluster: Cluster
) -> list[str]:
    """Raises ``BadCommand`` if the earlier backup is better. With ``--replace``, returns a warning instead."""
    await selection.read_sharing(manifest.parts, inspector, cluster)
    objections = objections_to_plan(earlier, manifest, inspector.snapshot)
    if objections and not request.options.flag("replace"):
        raise refusal(earlier, objections, manifest, inspector.snapshot)
    return [replacement_warning(earlier, objections)] if objections else []


async def _with_parts(
    manifest: Manifest,
    services: Sequence[Service],
    source: str,
    inspector: Inspector,
    cluster: Cluster,
    *,
    allows_strays: bool,
) -> Manifest:
    snapshot = inspector.snapshot
    chosen = node_named(snapshot, source, "from") if source else None
    if services:
        stores = selection.saved_stores(services, snapshot)
    else:
        stores = {manifest.name: list(store(snapshot, manifest.name).services)}
    omitted = list(selection.omissions(services, stores, snapshot))
    parts: list[BackupPart] = []
    for name, users in stores.items():
        nodes = await selection.source_nodes(name, users, chosen, inspector, cluster, allows_strays=allows_strays)
        if not nodes:
            omitted.append(f"{name} (does not exist)")
        for node in _other_copies_in_use(name, nodes, inspector.snapshot):
            omitted.append(f"{name} on {snapshot.node_name(node)} (another copy in use)")
        for node in nodes:
            part = await _part(name, node, users, inspector.snapshot, cluster, is_only=len(nodes) == 1)
            _add(parts, part)
    if manifest.live or manifest.paused:  # a stop is refused unless these are empty
        omitted += selection.anonymous_volumes(services, inspector.snapshot)
    needs_data = bool(source) or not services
    has_data = any(chosen is None or part.node == chosen for part in parts)
    if needs_data and not has_data:
        raise refuse(f"{manifest.name} has no data on {source or 'any node'}", "", "dnet-tui volumes lists the copies")
    saved_nodes = {part.node: SavedNode(snapshot.node_name(part.node)) for part in parts}
    saved_nodes |= {id: SavedNode(node.hostname, node.role) for id, node in snapshot.nodes.items()}
    return structs.replace(manifest, parts=tuple(parts), nodes=saved_nodes, omitted=tuple(dict.fromkeys(omitted)))


def _other_copies_in_use(name: str, saved_nodes: Sequence[str], snapshot: Snapshot) -> list[str]:
    """Returns the IDs of their nodes."""
    data = store(snapshot, name)
    return [copy.node_id for copy in data.copies if copy.in_use and data.at_risk and copy.node_id not in saved_nodes]


async def _part(
    name: str, node: str, users: Sequence[Service], snapshot: Snapshot, cluster: Cluster, *, is_only: bool
) -> BackupPart:
    data = NodeData(await cluster.engine_at(node), name, snapshot.node_name(node))
    known = store(snapshot, name)
    measurement = await data.measure()
    if not measurement.exists:
        raise refuse(f"{name} was last used on {data.node}, but is gone", "from", "choose a copy with --from NODE")
    definition = await data.definition()
    label = name if is_only else f"{name}@{data.node}"
    return BackupPart(
        path=f"{known.kind}s/{as_file_name(label)[:240]}",
        kind="bind" if known.kind == "bind" else "volume",
        name=name,
        node=node,
        shared=known.sharing == "shared",
        users=tuple(sorted({user.name for user in users})),
        size=measurement.bytes,
        entries=measurement.entries,
        is_file=measurement.is_file,
        remap=measurement.remap,
        driver=definition.get("Driver", "local"),
        options=definition.get("DriverOpts", {}),
        labels=definition.get("Labels", {}),
    )


def _add(parts: list[BackupPart], new: BackupPart) -> None:
    """Adds a part under an unused path, unless it lies inside an earlier one."""
    for index, part in enumerate(parts):
        if part.kind == "bind" and part.node == new.node and new.name.startswith(f"{part.name}/"):
            users = tuple(sorted({*part.users, *new.users}))
            parts[index] = structs.replace(part, users=users, inner=(*part.inner, new))
            return
    while any(part.path == new.path for part in parts):
        new = structs.replace(new, path=f"{new.path}_")
    parts.append(new)


def plan(request: Backup, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Back up {request.name}"
    manifest = request.manifest
    state = compiled.state(BackupState) if compiled else None
    if state is None or manifest is None:
        return PlanSummary(title, ())
    main = [f"Writes the {manifest.kind} {manifest.name} to {_name(state.file)}: {manifest.contents}."]
    seconds = duration(_seconds_held(manifest, state.copies))
    if names := state.users.names:
        main.append(f"Stops {listing(names, 8)} for about {seconds}, plus the time to stop and start.")
    if names := owners(state.writers):
        main.append(f"Pauses {listing(names, 8)} for about {seconds}. Connections stay open, and nothing restarts.")
    cautions = (*manifest.cautions, *_long_waits(state))
    facts = tuple(_facts(request, manifest, state, snapshot))
    return PlanSummary(title, tuple(main), action="Back up", cautions=cautions, facts=facts)


def _seconds_held(manifest: Manifest, copies: Sequence[NodeCopy]) -> float:
    """The nodes copy side by side. The parts without a copy are then read one by one."""
    copied = {copy.node for copy in copies if not copy.obstacle}
    in_place = (part for part in manifest.parts if part.node not in copied)
    reading = sum(estimate_seconds(part.measurement, verified=False) for part in in_place)
    return max((copy.seconds for copy in copies), default=0.0) + reading


def _long_waits(state: BackupState) -> Iterator[str]:
    held = "paused" if state.writers else "stopped"
    for copy in state.copies:
        if copy.obstacle:
            yield f"{copy.obstacle}. The writers stay {held} for the whole transfer, however slow its receiver is."


def _facts(request: Backup, manifest: Manifest, state: BackupState, snapshot: Snapshot) -> Iterator[tuple[str, str]]:
    for part in manifest.parts:
        yield part.kind, f"{part.name} on {snapshot.node_name(part.node)}, {size(part.size)}"
    for command in state.commands:
        yield "first runs", f"in {command.owner}: {command.text}"
    for copy in state.copies:
        if not copy.obstacle:
            method = "shares its blocks with the data (reflink)" if copy.is_cloned else f"takes {size(copy.size)}"
            yield "copy", f"on {snapshot.node_name(copy.node)} until the transfer ends; {method}"
    if state.writers:
        yield "if killed", f"the node unpauses them by itself within {MAX_SILENCE} s"
    yield from downtime_facts(state.users, snapshot)
    if state.surplus:
        names = listing([os.path.basename(path) for path in state.surplus], 8)
        condition = "" if request.options.flag("replace") else ", unless it is far worse"
        yield "removes", f"{names}, once the new backup is verified{condition}"
    if manifest.services:
        counts = f"{plural(len(manifest.networks), 'network')}, {plural(len(manifest.configs), 'config')}"
        yield "includes", f"{counts} and all environment variables, unencrypted"
    if manifest.secrets:
        yield "secrets", f"{listing(list(manifest.secrets), 8)}: not included; a restore needs their values"


def _name(file: str) -> str:
    return "standard output" if file == PIPE else file


def remaining(state: BackupState, undo: bool) -> Remaining:
    sentences = []
    if state.users.names:
        sentences.append(f"Starts {listing(state.users.names, 8)} again.")
    if state.paused:
        sentences.append(f"Unpauses {listing(owners(state.paused), 8)}, if still paused.")
    sentences.append("Removes any partial file; a backup cannot be resumed.")
    return Remaining((" ".join(sentences),), restart_effects(state.users))
