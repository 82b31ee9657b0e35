"""Plans ``dnet-tui restore`` from a backup's manifest."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError, refuse
from backends.change.diagnostic import DiagnosticLevel
from backends.change.effects import Action, PredictedEffect
from backends.change.plan_summary import DeployAction, PlanSummary, ServiceChange, Undo
from backends.change.predict.data.hazards import unmounted
from backends.change.predict.inspector import Inspector
from backends.change.prediction import predicted
from backends.change.run.procedure import Remaining
from backends.change.run.reaching import reach
from backends.change.service.changes import changed_values, changes
from backends.change.service.check import checked_service
from backends.change.service.edit import network_names
from backends.change.service.images import check_images, warned
from backends.change.service.pinning import constraints_of, pin_of
from backends.change.service.stopping import is_job, stopped
from backends.change.stack.history import plan_revision
from backends.change.stack.revisions import reference_key, references
from backends.change.steps import ApiCall, Compiled, Recorder
from backends.change.transfer.archive.files import PIPE, reading, resolved
from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.backup import objects
from backends.change.transfer.backup.placing import Placing
from backends.change.transfer.backup.restoring import RestoreState, RestoreTarget, marked_names
from backends.change.transfer.backup.selection import check_outside, read_nodes, read_tasks, users_of
from backends.change.transfer.marking import mark_step
from backends.change.transfer.move.scope import nodes_of
from backends.change.transfer.requests import Restore
from backends.change.transfer.users import (
    Place,
    ServiceUser,
    downtime_facts,
    downtime_warnings,
    guarded_nodes,
    helper_step,
    planned_steps,
    restart_effects,
    write_effects,
)
from backends.model import Service, Snapshot
from backends.model.api import Engine, Json
from backends.model.spec import Spec, as_object, nested, replicas
from backends.nodes.cluster_api import Cluster
from backends.nodes.volumes.data import NodeData
from backends.nodes.volumes.measurement import obstacle
from backends.state.constraints import matching_nodes
from backends.state.data.stores import store, stores_of
from backends.state.slots import has_finished
from backends.util.redaction import redacted
from backends.util.wording import listing, size


async def draft(request: Restore, inspector: Inspector, cluster: Cluster, env: CommandEnvironment) -> Compiled:
    file = resolved(request.file, env)
    with reading(file) as archive:
        manifest = await archive.begin()
    request = replace(request, file=file, manifest=manifest, pipe=archive if file == PIPE else None)
    if manifest.services and not inspector.snapshot.is_manager:
        raise refuse(f"Restoring a {manifest.kind} needs a swarm manager", "", "use one, or run docker swarm init")
    await read_tasks(inspector, cluster)
    placing = Placing(manifest, inspector.snapshot, request.options.values("node"))
    specs = _specs_to_restore(manifest, placing, inspector.snapshot)

    engines = await reach(cluster, (part.node for part in placing.parts))
    await read_nodes(inspector, cluster, engines)
    check_outside(file, placing.parts, inspector.snapshot)
    compiled = await _swarm_writes(request, manifest, specs, placing, inspector, env)
    targets = await _targets(request, placing.parts, engines, inspector.snapshot)

    snapshot = inspector.snapshot
    updated = {target.name: as_object(target.after) for target in compiled.targets}
    owners = {name for part in placing.parts for name in part.users if name in specs} | updated.keys()
    existing = {service.name: service for service in snapshot.services.values()}
    existing_owners = [existing[name] for name in owners & existing.keys()]
    places = [Place(part.node, part.kind, part.name) for part in placing.parts]
    users = await users_of(places, inspector, cluster, *existing_owners)
    stops, starts = await planned_steps(request, users, inspector, lambda spec: updated.get(spec["Name"], spec))
    state = RestoreState(
        phase="copying the backup to the nodes",
        locks=(*users.locks, manifest.name if manifest.kind == "stack" else f"{manifest.kind} {manifest.name}"),
        nodes=tuple({place.node for place in users.places}),
        guarded=guarded_nodes(users, snapshot),
        name=manifest.name,
        targets=targets,
        users=users,
        restored=tuple(
            _restored_user(name, spec, placing, snapshot)
            for name, spec in specs.items()
            if name in owners or name not in existing
        ),
        depends_on=manifest.depends_on,
    )

    data_steps = _data_steps(targets, updated, existing, snapshot)
    creations = await _creations(compiled, inspector)
    warnings = (*compiled.warnings, *await downtime_warnings(users, inspector))
    return replace(compiled, steps=(*creations, *stops, *data_steps, *starts), warnings=warnings, procedure=state)


def _specs_to_restore(manifest: Manifest, placing: Placing, snapshot: Snapshot) -> dict[str, Spec]:
    skipped = _one_shots(manifest, snapshot)
    specs = {name: placing.adapted(spec) for name, spec in manifest.services.items() if name not in skipped}
    for name in _left_stopped(manifest, snapshot):
        specs[name] = stopped(specs[name])
    return specs


def _data_steps(
    targets: Sequence[RestoreTarget], updated: Mapping[str, Spec], existing: Mapping[str, Service], snapshot: Snapshot
) -> list[ApiCall]:
    """Returns the steps that put the data in place and mark it as current."""
    marks = [mark_step(snapshot.nodes[node], names) for node, names in marked_names(targets, snapshot).items()]
    writes = [(target.place, target.existed, target.replaces) for target in targets]
    effects = list(write_effects(writes, snapshot))
    for name, spec in updated.items():
        before = existing[name]
        after = checked_service(spec, before.id).service
        effects += unmounted(before, after, snapshot)
    return [helper_step(*effects), *marks]


def _restored_user(name: str, spec: Spec, placing: Placing, snapshot: Snapshot) -> ServiceUser:
    can_run = bool(matching_nodes(snapshot.nodes.values(), constraints_of(spec)))
    return ServiceUser(id="", name=name, replicas=replicas(spec), homes=placing.homes(spec), was_up=can_run)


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
    placing: Placing,
    inspector: Inspector,
    env: CommandEnvironment,
) -> Compiled:
    """Returns the writes with the final specs. Raises one ``BadCommand`` for all that the user must do first."""
    recorder = Recorder(inspector.engine)
    errors = list(placing.unmet(specs))
    if not request.options.flag("allow-paths"):
        errors += _unknown_paths(placing.parts, inspector.snapshot)
    if specs:
        state = await objects.read_services(inspector.engine, manifest, specs)
        errors += objects.restore_networks(manifest, state.networks, recorder)
        errors += await objects.restore_references(manifest, specs, recorder)
        credentials = env.credentials if request.options.flag("with-registry-auth") else None
        await objects.restore_services(specs, state, recorder, credentials)
        if manifest.kind == "stack" and recorder.steps:
            plan_revision(recorder, state, "restore", manifest.depends_on, manifest.declared)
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
    request: Restore, parts: Sequence[BackupPart], engines: Mapping[str, Engine], snapshot: Snapshot
) -> tuple[RestoreTarget, ...]:
    targets = []
    bytes_taken = Counter[tuple[str, str]]()
    for part in parts:
        data = NodeData(engines[part.node], part.name, snapshot.node_name(part.node), part.definition)
        measurement = await data.measure()
        disk = (part.node, measurement.file_system)
        free = None
        if measurement.free is not None and not request.options.flag("skip-checks"):
            free = max(0, measurement.free - bytes_taken[disk])
        bytes_taken[disk] += part.measurement.needed
        if problem := obstacle(part.measurement, replace(measurement, free=free)):
            raise refuse(f"{part.name} cannot be restored on {data.node}: {problem}", "node", "see --node OLD=NEW")
        copy = store(snapshot, part.name).copy_on(part.node)
        is_in_use = copy is not None and copy.in_use
        replaces = measurement.entries > 0 or is_in_use or measurement.free is None
        place = Place(part.node, part.kind, part.name)
        targets.append(RestoreTarget(part.path, place, measurement.exists, replaces, part.shared))
    return tuple(targets)


def plan(request: Restore, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Restore {request.subjects[0]}"
    manifest = request.manifest
    state = compiled.state(RestoreState) if compiled else None
    if compiled is None or state is None or manifest is None:
        return PlanSummary(title, ())
    next_step = f"stops {listing(state.users.names, 8)}" if state.users.names else "puts it in place"
    main = (
        f"Restores the {manifest.kind} {manifest.name} as of {manifest.created}: {manifest.contents}.",
        f"It first copies and verifies the data, and only then {next_step}.",
    )
    return PlanSummary(
        title,
        main,
        action="Restore",
        cautions=(*manifest.cautions, *_cautions(manifest, state, snapshot), *_undone_rotations(compiled)),
        losses=_losses(state, snapshot),
        facts=tuple(_facts(manifest, compiled, state, snapshot)),
        services=tuple(_service_changes(compiled, snapshot)),
    )


def _losses(state: RestoreState, snapshot: Snapshot) -> tuple[str, ...]:
    replaced = [target.place for target in state.targets if target.replaces]
    names = [f"{place.name} on {snapshot.node_name(place.node)}" for place in replaced]
    return (f"Deletes the present data in {listing(names, 8)}.",) if names else ()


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
    manifest: Manifest, compiled: Compiled, state: RestoreState, snapshot: Snapshot
) -> Iterator[tuple[str, str]]:
    destinations = {target.path: snapshot.node_name(target.place.node) for target in state.targets}
    for part in manifest.parts:
        origin = manifest.nodes[part.node].hostname
        destination = destinations.get(part.path, "left out")
        route = origin if origin == destination else f"{origin} → {destination}"
        yield part.kind, f"{part.name}{_storage(part)}, {size(part.size)}, {route}"
    steps = [step for step in compiled.writes if step.parsed.collection in ("networks", "configs")]
    if steps:
        created = [f"{step.parsed.collection.removesuffix('s')} {nested(step.body, 'Name')}" for step in steps]
        yield "creates", listing(created, 8)
    yield from downtime_facts(state.users, snapshot)
    if compiled.stack:
        yield from compiled.stack.facts


def _cautions(manifest: Manifest, state: RestoreState, snapshot: Snapshot) -> Iterator[str]:
    if names := _one_shots(manifest, snapshot):
        yield f"Jobs and finished services are not restored, because that would run them: {listing(names)}."
    if names := _left_stopped(manifest, snapshot):
        yield f"Restored with 0 replicas, because they had finished and would run again: {listing(names)}."
    for user in state.restored:
        if user.replicas == 0 and user.name in state.users.names:
            yield f"{user.name} had 0 replicas when it was backed up, so it will stay stopped."
        if not user.was_up:
            yield f"No node meets the constraints of {user.name}, so it will not run."
        if len(set(user.homes)) > 1:
            yield f"{user.name} starts on its data, but cannot be pinned, because that is on several nodes."
    handled = {user.name for user in state.users.services}
    for name in sorted({target.place.name for target in state.targets if not target.shared}):
        services = store(snapshot, name).services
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
    replaces = state is not None and any(target.replaces for target in state.targets)
    return Undo.impossible("back up the present data first") if replaces else Undo()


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
    return Remaining(("Puts the remaining verified copies in place of the present data.", *starts), effects)
