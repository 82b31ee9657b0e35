"""Plans ``dnet-tui restore`` from a backup's manifest."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from msgspec import structs

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError, refuse
from backends.change.diagnostic import DiagnosticLevel
from backends.change.effects import Action, PredictedEffect
from backends.change.plan_summary import DeployAction, PlanSummary, ServiceChange, Undo
from backends.change.predict.data.hazards import unmounted
from backends.change.predict.inspector import Inspector
from backends.change.prediction import predicted
from backends.change.run.procedure import Remaining
from backends.change.service.changes import changed_values, changes
from backends.change.service.check import checked_service
from backends.change.service.edit import network_names
from backends.change.service.images import check_images, warned
from backends.change.service.pinning import constraints_of, pin_of
from backends.change.service.stopping import is_job, stopped
from backends.change.stack.history import plan_revision
from backends.change.stack.revisions import reference_key, references
from backends.change.steps import ApiCall, Compiled, Recorder, list_objects
from backends.change.transfer.archive.files import PIPE, reading, resolved, resolved_backup
from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.archive.tar import ArchiveReader
from backends.change.transfer.backup import beside, objects
from backends.change.transfer.backup.keeping import shrinkage_cautions
from backends.change.transfer.backup.narrowing import narrowed
from backends.change.transfer.backup.old_copy_plan import OldCopyPlanner, earlier_facts, names_old_copy, read_old_copies
from backends.change.transfer.backup.placing import Placing
from backends.change.transfer.backup.restoring import RestoreState, RestoreTarget, marked_names
from backends.change.transfer.backup.selection import check_outside, known_uses, read_nodes, read_tasks, users_of
from backends.change.transfer.backup.subtree import SubtreeFilter
from backends.change.transfer.marking import mark_step
from backends.change.transfer.move.scope import nodes_of
from backends.change.transfer.requests import Restore
from backends.change.transfer.restore_scope import RestoreScope
from backends.change.transfer.users import (
    DataUsers,
    Place,
    ServiceUser,
    downtime_facts,
    downtime_warnings,
    guarded_nodes,
    helper_step,
    planned_steps,
    read_depends_on,
    restart_effects,
    write_effects,
)
from backends.model import Service, Snapshot
from backends.model.api import Json
from backends.model.spec import Spec, as_object, nested, replicas
from backends.nodes.cluster_api import Cluster
from backends.nodes.volumes.data import NodeData
from backends.nodes.volumes.measurement import Measurement, obstacle
from backends.state.constraints import matching_nodes
from backends.state.data.stores import store, stores_of
from backends.state.slots import has_finished
from backends.util.redaction import redacted
from backends.util.wording import listing, size


async def draft(request: Restore, inspector: Inspector, cluster: Cluster, env: CommandEnvironment) -> Compiled:
    await read_tasks(inspector, cluster)
    request, scope = await _opened(request, inspector, cluster, env)
    manifest = scope.manifest
    if scope.has_specs and not inspector.snapshot.is_manager:
        hint = "use one, run docker swarm init, or add --data-only"
        raise refuse(f"Restoring a {manifest.kind} needs a swarm manager", "", hint)
    is_beside = "as" in request.options
    choices = request.options.values("node")
    placing = Placing(beside.as_local(manifest) if is_beside else manifest, inspector.snapshot, choices)
    specs = _specs_to_restore(manifest, placing, inspector.snapshot) if scope.has_specs else {}
    homes = {name: placing.homes(spec) for name, spec in specs.items()}
    errors = list(placing.unmet(specs))
    if scope.has_specs:
        scope = replace(scope, cautions=(*scope.cautions, *_spec_cautions(manifest, inspector.snapshot)))

    parts: Sequence[BackupPart] = placing.parts
    await read_nodes(inspector, cluster, (part.node for part in parts))
    if is_beside:
        homes = {beside.renaming_of(scope, request.options.text("as")).of(name): homes[name] for name in homes}
        scope = await _beside(request, scope, parts, specs, inspector)
        manifest = scope.manifest
        parts = manifest.parts
        specs = manifest.services
    check_outside(request.file, parts, inspector.snapshot)
    compiled = await _swarm_writes(request, manifest, specs, parts, errors, inspector, env)
    targets, scope = await _targets(request, scope, parts, cluster, inspector.snapshot)
    request = replace(request, scope=scope)

    snapshot = inspector.snapshot
    updated = {target.name: as_object(target.after) for target in compiled.targets}
    owners = {name for part in parts for name in part.users if name in specs} | updated.keys()
    existing = {service.name: service for service in snapshot.services.values()}
    existing_owners = [existing[name] for name in owners & existing.keys()]
    places = [Place(part.node, part.kind, part.name) for part in parts]
    only_adds = bool(targets) and not specs and all(target.subtree and not target.replaces for target in targets)
    if only_adds:
        users = DataUsers()
        involved = DataUsers(places=tuple(known_uses(places, snapshot, writers_only=False)[1]))
    else:
        involved = users = await users_of(places, inspector, cluster, *existing_owners)
    stops, starts = await planned_steps(request, users, inspector, lambda spec: updated.get(spec["Name"], spec))
    state = RestoreState(
        phase="copying the backup to the nodes",
        locks=(*involved.locks, manifest.name if manifest.kind == "stack" else f"{manifest.kind} {manifest.name}"),
        nodes=tuple({place.node for place in involved.places}),
        guarded=guarded_nodes(involved, snapshot),
        name=_subject(request, scope),
        targets=targets,
        users=users,
        restored=tuple(
            _restored_user(name, spec, homes[name], snapshot)
            for name, spec in specs.items()
            if name in owners or name not in existing
        ),
        depends_on=manifest.depends_on if specs else await read_depends_on(users, inspector),
        is_beside=is_beside,
        only_adds=only_adds,
    )

    data_steps = _data_steps(state, updated, existing, snapshot)
    creations = await _creations(compiled, inspector)
    warnings = (*compiled.warnings, *await downtime_warnings(users, inspector))
    steps = (*creations, *stops, *data_steps, *starts)
    return replace(compiled, request=request, steps=steps, warnings=warnings, procedure=state)


async def _opened(
    request: Restore, inspector: Inspector, cluster: Cluster, env: CommandEnvironment
) -> tuple[Restore, RestoreScope]:
    """Reads the manifest of a backup, or finds the old copies of that name."""
    if names_old_copy(request.file, env):
        old = await read_old_copies(request.file, inspector, cluster)
        if old.subtrees and "path" in request.options:
            raise refuse(f"{request.file} has only one path already", "path", "leave out --path")
        scope = narrowed(old.manifest, request.options)
        scope = replace(scope, subtrees={**old.subtrees, **scope.subtrees}, old_copies=old.old_copies)
        return replace(request, manifest=old.manifest), scope
    file = await resolved_backup(request.file, env)
    with reading(file) as archive:
        manifest = await archive.begin()
        scope = narrowed(manifest, request.options)
        if scope.subtrees and file != PIPE:
            scope = await _surveyed(scope, manifest, archive)
    if file != resolved(request.file, env):  # the newest one of a directory
        scope = replace(scope, cautions=tuple(await shrinkage_cautions(file, scope.manifest)))
    return replace(request, file=file, manifest=manifest, pipe=archive if file == PIPE else None), scope


async def _surveyed(scope: RestoreScope, whole: Manifest, archive: ArchiveReader) -> RestoreScope:
    """Adds the sizes and hard links of the subtrees, for which it reads the backup up to the last one."""
    left = dict(scope.subtrees)
    subtrees = {}
    for part in whole.parts:
        if not left:
            break
        chunks = archive.part(part.path)
        if subtree := left.pop(part.path, None):
            subtrees[part.path] = await SubtreeFilter(part.path, subtree, part.name).survey(chunks)
        if left:
            async for _ in chunks:
                pass
    return replace(scope, subtrees=subtrees)


async def _beside(
    request: Restore, scope: RestoreScope, parts: Sequence[BackupPart], specs: Mapping[str, Spec], inspector: Inspector
) -> RestoreScope:
    is_volume = scope.manifest.kind == "volume" or "volume" in request.options or "path" in request.options
    scope = beside.copied(scope, parts, specs, request.options.text("as"), is_volume=is_volume)
    networks = await list_objects(inspector.engine, "networks") if specs else ()
    beside.check_unused(scope.manifest, [network["Name"] for network in networks], inspector.snapshot)
    return scope


def _subject(request: Restore, scope: RestoreScope) -> str:
    """Names what is restored, for the result."""
    manifest = scope.manifest
    if "as" in request.options:
        return manifest.name
    if scope.has_specs:
        return listing(list(manifest.services)) if "service" in request.options else manifest.name
    return listing(sorted({_described(part.name, scope.path_in(part)) for part in manifest.parts}))


def _described(name: str, subtree: str) -> str:
    return f"{name}/{subtree}" if subtree else name


def _specs_to_restore(manifest: Manifest, placing: Placing, snapshot: Snapshot) -> dict[str, Spec]:
    skipped = _one_shots(manifest, snapshot)
    specs = {name: placing.adapted(spec) for name, spec in manifest.services.items() if name not in skipped}
    for name in _left_stopped(manifest, snapshot):
        specs[name] = stopped(specs[name])
    return specs


def _data_steps(
    state: RestoreState, updated: Mapping[str, Spec], existing: Mapping[str, Service], snapshot: Snapshot
) -> list[ApiCall]:
    """Returns the steps that put the data in place and mark it as current."""
    marks = [mark_step(snapshot.nodes[node], names) for node, names in marked_names(state, snapshot).items()]
    writes = [(target.place, target.existed, target.replaces) for target in state.targets]
    writes += [
        (Place(each.place.node, "volume", each.old_copy.name), False, False) for each in state.targets if each.old_copy
    ]
    effects = list(write_effects(writes, snapshot))
    for name, spec in updated.items():
        before = existing[name]
        after = checked_service(spec, before.id).service
        effects += unmounted(before, after, snapshot)
    return [helper_step(*effects), *marks]


def _restored_user(name: str, spec: Spec, homes: tuple[str, ...], snapshot: Snapshot) -> ServiceUser:
    can_run = bool(matching_nodes(snapshot.nodes.values(), constraints_of(spec)))
    return ServiceUser(id="", name=name, replicas=replicas(spec), homes=homes, was_up=can_run)


def _one_shots(manifest: Manifest, snapshot: Snapshot) -> list[str]:
    """Returns the names of the jobs and finished services, which any write would run again on the restored data."""
    finished = {service.name for service in snapshot.services.values() if has_finished(service, snapshot)}
    return [name for name, spec in manifest.services.items() if is_job(spec) or name in finished]


def _left_stopped(manifest: Manifest, snapshot: Snapshot) -> list[str]:
    """Returns the names of the other services that had finished when they were backed up, unless they run now."""
    running = {service.name for service in snapshot.services.values() if nodes_of(service, snapshot)}
    finished = set(manifest.finished) & manifest.services.keys()
    return sorted(finished - running - set(_one_shots(manifest, snapshot)))


async def _swarm_writes(
    request: Restore,
    manifest: Manifest,
    specs: Mapping[str, Spec],
    parts: Sequence[BackupPart],
    unmet: Sequence[FlagError],
    inspector: Inspector,
    env: CommandEnvironment,
) -> Compiled:
    """Returns the writes with the final specs. Raises one ``BadCommand`` for all that the user must do first."""
    recorder = Recorder(inspector.engine)
    errors = list(unmet)
    if not request.options.flag("allow-paths"):
        errors += _unknown_paths(parts, inspector.snapshot)
    if specs:
        state = await objects.read_services(inspector.engine, manifest, specs)
        errors += objects.restore_networks(manifest, state.networks, recorder)
        missing = await objects.restore_references(manifest, specs, recorder)
        if specs.keys() & state.services.keys():
            other_way = "or keep the present specs with --data-only"
            missing = [replace(error, suggestion=f"{error.suggestion}, {other_way}") for error in missing]
        errors += missing
        credentials = env.credentials if request.options.flag("with-registry-auth") else None
        await objects.restore_services(specs, state, recorder, credentials)
        if manifest.kind == "stack" and recorder.steps:
            is_partial = "service" in request.options and bool(state.services)
            depends_on = state.data.depends_on if is_partial else manifest.depends_on
            plan_revision(recorder, state, "restore", depends_on, manifest.declared)
    compiled = recorder.compiled(request)
    if specs and not request.options.flag("skip-checks"):
        compiled, problems = await check_images(compiled, inspector, looks_up=True)
        compiled = warned(compiled, problems)
        errors += [
            FlagError(f"{name}: {problem.message}", "skip-checks", suggestion=problem.suggestion)
            for name, problem in problems
            if problem.severity is DiagnosticLevel.ERROR
        ]
    if errors:
        raise BadCommand(*errors)
    return compiled


async def _creations(compiled: Compiled, inspector: Inspector) -> list[ApiCall]:
    """Returns the writes that create objects. The prediction does not know that the new services get their data."""
    creations = tuple(step for step in compiled.writes if step.parsed.action == "create")
    prediction = await predicted(Compiled(compiled.request, creations), inspector)
    steps = []
    for step in prediction.steps:
        effects = tuple(effect for effect in step.effects if not effect.wants_pin)
        steps.append(replace(step, effects=effects))
    return steps


def _unknown_paths(parts: Sequence[BackupPart], snapshot: Snapshot) -> Iterator[FlagError]:
    """Yields an error for each place outside Docker's own volumes that only the backup names."""
    for part in parts:
        node = snapshot.node_name(part.node)
        if part.kind == "bind" and not _is_mounted_for_writing(part.name, snapshot):
            message = f"The backup would replace the host path {part.name} on {node}"
        elif part.kind == "volume" and part.is_external and not _volume_exists(part, snapshot):
            message = f"The backup would replace whatever {part.name} mounts on {node}{_storage(part)}"
        else:
            continue
        yield FlagError(message, "allow-paths", suggestion="if that is right, add --allow-paths")


def _is_mounted_for_writing(name: str, snapshot: Snapshot) -> bool:
    return any(
        data.name == name and not mount.read_only
        for service in store(snapshot, name).services
        for mount, data in stores_of(service, snapshot)
    )


def _volume_exists(part: BackupPart, snapshot: Snapshot) -> bool:
    copy = store(snapshot, part.name).copy_on(part.node)
    return copy is not None and copy.volume is not None


def _storage(part: BackupPart) -> str:
    options = redacted({"Options": part.options})["Options"]
    settings = [f"driver {part.driver}", *(f"{key}={value}" for key, value in options.items())]
    return f" ({', '.join(settings)})" if part.is_external else ""


async def _targets(
    request: Restore, scope: RestoreScope, parts: Sequence[BackupPart], cluster: Cluster, snapshot: Snapshot
) -> tuple[tuple[RestoreTarget, ...], RestoreScope]:
    """Returns the scope too, with what the plan says about old copies."""
    targets = []
    bytes_taken = Counter[tuple[str, str]]()
    replaced = []
    for part in parts:
        subtree = scope.path_in(part)
        engine = await cluster.engine_at(part.node)
        data = NodeData(engine, part.name, snapshot.node_name(part.node), part.definition, subtree)
        present = await data.measure()
        incoming = _incoming(part, scope, present)
        disk = (part.node, present.device)
        free = None
        if present.free is not None and not request.options.flag("skip-checks"):
            free = max(0, present.free - bytes_taken[disk])
        bytes_taken[disk] += incoming.needed
        if problem := obstacle(incoming, replace(present, free=free)):
            raise refuse(f"{part.name} cannot be restored on {data.node}: {problem}", "node", "see --node OLD=NEW")
        copy = store(snapshot, part.name).copy_on(part.node)
        may_be_written = present.exists if subtree else copy is not None and copy.in_use
        replaces = present.entries > 0 or may_be_written or present.free is None
        existed = present.exists or (copy is not None and bool(copy.exists))
        place = Place(part.node, part.kind, part.name)
        targets.append(RestoreTarget(part.path, place, existed, replaces, part.shared, subtree))
        if replaces and not request.options.flag("no-old-copy"):
            replaced.append((part, subtree, present))
    planner = OldCopyPlanner(scope.manifest.name, snapshot, bytes_taken)
    for part, subtree, present in replaced:
        await planner.add(part, subtree, present, cluster)
    copies = planner.planned()
    facts = (*scope.facts, *earlier_facts(parts, snapshot))
    scope = replace(scope, facts=facts, cautions=(*scope.cautions, *planner.cautions))
    return tuple(replace(target, old_copy=copies.get(target.path)) for target in targets), scope


def _incoming(part: BackupPart, scope: RestoreScope, present: Measurement) -> Measurement:
    """A subtree may replace a file of another type. Its size is unknown while it is in a pipe."""
    subtree = scope.subtrees.get(part.path)
    if subtree is None:
        return part.measurement
    size, entries = subtree.contents or (part.contents if part.is_file or scope.old_copies else (0, 0))
    return replace(part.measurement, bytes=size, entries=entries, is_file=present.is_file)


def plan(request: Restore, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Restore {request.subjects[0]}"
    manifest = request.manifest
    scope = request.scope
    state = compiled.state(RestoreState) if compiled else None
    if compiled is None or state is None or manifest is None or scope is None:
        return PlanSummary(title, ())
    next_step = f"stops {listing(state.users.names, 8)}" if state.users.names else "puts it in place"
    main = (*_summary(manifest, scope, state), f"It first copies and verifies the data, and only then {next_step}.")
    return PlanSummary(
        f"{title} as {state.name}" if state.is_beside else f"Restore {state.name}",
        main,
        action="Restore",
        cautions=(*manifest.cautions, *scope.cautions, *_cautions(state, snapshot), *_undone_rotations(compiled)),
        losses=tuple(_losses(state, snapshot)),
        facts=tuple(_facts(manifest, scope, compiled, state, snapshot)),
        services=tuple(_service_changes(compiled, snapshot)),
    )


def _summary(manifest: Manifest, scope: RestoreScope, state: RestoreState) -> Iterator[str]:
    source = "the old copy" if scope.old_copies else f"the {manifest.kind} {manifest.name}"
    paths = {target.path for target in state.targets}
    chosen = structs.replace(
        scope.manifest,
        services=scope.manifest.services if scope.has_specs else {},
        parts=tuple(part for part in scope.manifest.parts if part.path in paths),
    )
    contents = "" if scope.subtrees else f": {chosen.contents}"
    if state.is_beside:
        yield f"Restores from {source} as of {manifest.created} under the new name {state.name}{contents}."
        yield "The original is neither stopped nor changed."
    elif state.name == manifest.name and not scope.old_copies:
        yield f"Restores {source} as of {manifest.created}{contents}."
    else:
        yield f"Restores {state.name} from {source} as of {manifest.created}{contents}."
    if state.only_adds and not state.is_beside:
        yield "That path is missing now, so nothing is replaced, and nothing stops."
    if state.users.services and not scope.has_specs:
        yield "The services keep their present specs."


def _losses(state: RestoreState, snapshot: Snapshot) -> Iterator[str]:
    def names(targets: Iterable[RestoreTarget]) -> str:
        places = [
            f"{_described(each.place.name, each.subtree)} on {snapshot.node_name(each.place.node)}" for each in targets
        ]
        return listing(places, 8)

    if kept := names(target for target in state.targets if target.old_copy):
        yield f"Replaces the present data in {kept}, and keeps it as an old copy."
    if deleted := names(target for target in state.targets if target.replaces and not target.old_copy):
        yield f"Deletes the present data in {deleted}."


def _service_changes(compiled: Compiled, snapshot: Snapshot) -> Iterator[ServiceChange]:
    for step in compiled.writes:
        if step.path == "/services/create":
            spec = as_object(step.body)
            yield ServiceChange(spec["Name"], DeployAction.CREATED, pin_of(spec) or "as saved")
    for target in compiled.targets:
        changed = changes(as_object(target.before), as_object(target.after))
        values = changed_values(changed, network_names(snapshot))
        yield ServiceChange(target.name, DeployAction.CHANGED, "restarts", values=values)


def _facts(
    manifest: Manifest, scope: RestoreScope, compiled: Compiled, state: RestoreState, snapshot: Snapshot
) -> Iterator[tuple[str, str]]:
    targets = {target.path: target for target in state.targets}
    chosen = {part.path for part in scope.manifest.parts}
    for part in (part for part in manifest.parts if part.path in chosen):
        target = targets.get(part.path)
        origin = manifest.nodes[part.node].hostname
        destination = snapshot.node_name(target.place.node) if target else "left out"
        route = origin if origin == destination else f"{origin} → {destination}"
        subtree = None if part.is_file else scope.subtrees.get(part.path)
        name = _described(part.name, subtree.path if subtree else "")
        name += f" → volume {target.place.name}" if target and state.is_beside else _storage(part)
        contents = subtree.contents if subtree else part.contents
        yield part.kind, f"{name}, {size(contents.size)}, {route}" if contents else f"{name}, {route}"
    if copies := state.old_copies:
        kept = f"{listing(sorted({copy.name for copy in copies}), 8)}, {size(sum(copy.size for copy in copies))}"
        yield "old copy", f"{kept}, guarded against a prune until you remove it; --no-old-copy keeps none"
    yield from scope.facts
    steps = [step for step in compiled.writes if step.parsed.collection in ("networks", "configs")]
    if steps:
        created = [f"{step.parsed.collection.removesuffix('s')} {nested(step.body, 'Name')}" for step in steps]
        yield "creates", listing(created, 8)
    yield from downtime_facts(state.users, snapshot)
    if compiled.stack:
        yield from compiled.stack.facts


def _spec_cautions(manifest: Manifest, snapshot: Snapshot) -> Iterator[str]:
    if names := _one_shots(manifest, snapshot):
        yield f"Jobs and finished services are not restored, because that would run them: {listing(names)}."
    if names := _left_stopped(manifest, snapshot):
        yield f"Restored with 0 replicas, because they had finished and would run again: {listing(names)}."


def _cautions(state: RestoreState, snapshot: Snapshot) -> Iterator[str]:
    if not state.is_beside and any(target.subtree for target in state.targets):
        yield "The other files stay as they are now. Single files of a database are rarely consistent with those."
    for user in state.restored:
        if user.replicas == 0 and user.name in state.users.names:
            yield f"{user.name} had 0 replicas when it was backed up, so it will stay stopped."
        if not user.was_up:
            yield f"No node meets the constraints of {user.name}, so it will not run."
        if len(set(user.homes)) > 1:
            yield f"{user.name} starts on its data, but cannot be pinned, because that is on several nodes."
    handled = {user.name for user in state.users.services}
    for name in sorted({target.place.name for target in state.targets if not (target.shared or state.only_adds)}):
        services = store(snapshot, name).services
        if not (services or state.restored or state.users.containers or state.is_beside):
            yield f"No service or running container uses {name} at present."
        servers = [service for service in services if not (service.is_job or has_finished(service, snapshot))]
        if others := [service.name for service in servers if service.name not in handled]:
            yield f"{listing(others)} may use another node's copy of {name}, which is not replaced."


def _undone_rotations(compiled: Compiled) -> Iterator[str]:
    def secrets(spec: Json) -> dict[str, str]:
        attached = references(as_object(spec))
        return {reference_key("", noun, entry): entry["SecretName"] for noun, entry in attached if noun == "Secret"}

    for target in compiled.targets:
        before = secrets(target.before)
        for path, name in secrets(target.after).items():
            if before.get(path, name) != name:
                yield f"{target.name} returns to the secret {name}, which {before[path]} has replaced since the backup."


def undo(request: Restore, compiled: Compiled, snapshot: Snapshot) -> Undo:
    state = compiled.state(RestoreState)
    if state is None:
        return Undo()
    if any(target.replaces and not target.old_copy for target in state.targets):
        return Undo.impossible("back up the present data first")
    if not state.old_copies:
        return Undo()
    back = Restore(file=state.old_copies[0].group)
    if request.options.flag("allow-paths"):
        back = back.with_flag("allow-paths")
    return Undo(back, "that returns the data, but not the specs" if compiled.targets else "")


def remaining(state: RestoreState, undo: bool) -> Remaining | str:
    effects = restart_effects(state.users)
    starts = (f"Starts {listing(state.users.names, 8)}, if stopped.",) if state.users.names else ()
    if undo:
        removed = listing(["the partial copies", *(f"{kind[:-1]} {name}" for kind, name in state.created)], 8)
        return Remaining((f"Removes {removed}. No data has been replaced.", *starts), effects)
    if not state.committed:
        return "No data has been replaced yet. Run dnet-tui recover undo, then restore again."
    places = [target.place for target in state.targets if target.replaces]
    effects += tuple(PredictedEffect(Action.REMOVE, place.kind, place.name, certain=False) for place in places)
    kept = listing(sorted({copy.name for copy in state.old_copies}), 8)
    keeps = (f"Keeps the replaced data in {kept}.",) if kept else ()
    return Remaining(("Puts the remaining verified copies in place of the present data.", *keeps, *starts), effects)
