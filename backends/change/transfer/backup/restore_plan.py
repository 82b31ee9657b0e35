"""Plans ``dnet-tui restore`` from a backup's manifest."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError, refuse
from backends.change.diagnostic import DiagnosticLevel
from backends.change.plan_summary import DeployAction, PlanSummary, ServiceChange, Undo
from backends.change.predict.data.hazards import unmounted
from backends.change.predict.inspector import Inspector
from backends.change.prediction import predicted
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
    write_effects,
)
from backends.model import Snapshot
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
    with reading(file := resolved(request.file, env)) as archive:
        manifest = await archive.begin()
    request = replace(request, file=file, manifest=manifest, pipe=archive if file == PIPE else None)
    if manifest.services and not inspector.snapshot.is_manager:
        raise refuse(f"Restoring a {manifest.kind} needs a swarm manager", "", "use one, or run docker swarm init")
    await read_tasks(inspector, cluster)
    placing = Placing(manifest, inspector.snapshot, request.options.values("node"))
    skipped = _one_shots(manifest, inspector.snapshot)
    specs = {name: placing.adapted(spec) for name, spec in manifest.services.items() if name not in skipped}
    specs |= {name: stopped(specs[name]) for name in _left_stopped(manifest, inspector.snapshot)}
    engines = await reach(cluster, (part.node for part in placing.parts))
    await read_nodes(inspector, cluster, engines)
    check_outside(file, placing.parts, inspector.snapshot)
    compiled = await _swarm_writes(request, manifest, specs, placing, inspector, env)
    targets = await _targets(request, placing.parts, engines, inspector.snapshot)
    snapshot, updated = inspector.snapshot, {each.name: as_object(each.after) for each in compiled.targets}
    owners = {name for part in placing.parts for name in part.users if name in specs} | updated.keys()
    existing = {service.name: service for service in snapshot.services.values()}
    places = (Place(part.node, part.kind, part.name) for part in placing.parts)
    users = await users_of(places, inspector, cluster, *(existing[name] for name in owners & existing.keys()))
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
            ServiceUser(id="", name=name, replicas=replicas(spec), homes=placing.homes(spec), was_up=can_run)
            for name, spec in specs.items()
            if name in owners or name not in existing
            for can_run in [bool(matching_nodes(snapshot.nodes.values(), constraints_of(spec)))]
        ),
        depends_on=manifest.depends_on,
    )
    marks = [mark_step(snapshot.nodes[node], names) for node, names in marked_names(targets, snapshot).items()]
    effects = [*write_effects(((each.place, each.existed, each.replaces) for each in targets), snapshot)]
    for name, spec in updated.items():
        effects += unmounted(existing[name], checked_service(spec, existing[name].id).service, snapshot)
    swap = helper_step(*effects)
    steps = (*await _creations(compiled, inspector), *stops, swap, *marks, *starts)
    warnings = (*compiled.warnings, *await downtime_warnings(users, inspector))
    return replace(compiled, steps=steps, warnings=warnings, procedure=state)


def _one_shots(manifest: Manifest, snapshot: Snapshot) -> list[str]:
    """Returns the names of the jobs and finished services, which any write would run again on the restored data."""
    finished = {service.name for service in snapshot.services.values() if has_finished(service, snapshot)}
    return [name for name, spec in manifest.services.items() if is_job(spec) or name in finished]


def _left_stopped(manifest: Manifest, snapshot: Snapshot) -> list[str]:
    """Returns the names of the other services that had finished when they were backed up, unless they run now."""
    running = {service.name for service in snapshot.services.values() if nodes_of(service, snapshot)}
    return sorted({*manifest.finished} & manifest.services.keys() - running - {*_one_shots(manifest, snapshot)})


async def _swarm_writes(
    request: Restore,
    manifest: Manifest,
    specs: Mapping[str, Spec],
    placing: Placing,
    inspector: Inspector,
    env: CommandEnvironment,
) -> Compiled:
    """Returns the writes with the final specs. Raises one ``BadCommand`` for all that the user must do first."""
    recorder, errors = Recorder(inspector.engine), [*placing.unmet(specs)]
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
            FlagError(f"{name}: {each.message}", "skip-checks", suggestion=each.suggestion)
            for name, each in problems
            if each.severity is DiagnosticLevel.ERROR
        ]
    if errors:
        raise BadCommand(*errors)
    return compiled


async def _creations(compiled: Compiled, inspector: Inspector) -> list[ApiCall]:
    """Returns the writes that create objects. The prediction does not know that the new services get their data."""
    steps = tuple(step for step in compiled.writes if step.parsed.action == "create")
    steps = (await predicted(Compiled(compiled.request, steps), inspector)).steps
    return [replace(step, effects=tuple(e for e in step.effects if not e.wants_pin)) for step in steps]


def _unknown_paths(parts: Sequence[BackupPart], snapshot: Snapshot) -> Iterator[FlagError]:
    """Yields an error for each place outside Docker's own volumes that only the backup names."""
    for part in parts:
        data, node = store(snapshot, part.name), snapshot.node_name(part.node)
        copy = data.copy_on(part.node)
        mounts = (mount for s in data.services for mount, other in stores_of(s, snapshot) if other.name == part.name)
        if part.kind == "bind" and all(mount.read_only for mount in mounts):
            message = f"The backup would replace the host path {part.name} on {node}"
        elif part.kind == "volume" and part.is_external and not (copy and copy.volume):
            message = f"The backup would replace whatever {part.name} mounts on {node}{_storage(part)}"
        else:
            continue
        yield FlagError(message, "allow-paths", suggestion="if that is right, add --allow-paths")


def _storage(part: BackupPart) -> str:
    options = redacted({"Options": part.options})["Options"]
    return f" ({', '.join([f'driver {part.driver}', *map('='.join, options.items())])})" * part.is_external


async def _targets(
    request: Restore, parts: Sequence[BackupPart], engines: Mapping[str, Engine], snapshot: Snapshot
) -> tuple[RestoreTarget, ...]:
    targets, taken, checks = [], Counter[tuple[str, str]](), not request.options.flag("skip-checks")
    for part in parts:
        data = NodeData(engines[part.node], part.name, snapshot.node_name(part.node), part.definition)
        measurement, copy = await data.measure(), store(snapshot, part.name).copy_on(part.node)
        disk = part.node, measurement.file_system
        free = max(0, measurement.free - taken[disk]) if checks and measurement.free is not None else None
        taken[disk] += part.measurement.needed
        if problem := obstacle(part.measurement, replace(measurement, free=free)):
            raise refuse(f"{part.name} cannot be restored on {data.node}: {problem}", "node", "see --node OLD=NEW")
        replaces = bool(measurement.entries or (copy and copy.in_use) or measurement.free is None)
        place = Place(part.node, part.kind, part.name)
        targets.append(RestoreTarget(part.path, place, measurement.exists, replaces, part.shared))
    return tuple(targets)


def plan(request: Restore, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title, manifest = f"Restore {request.subjects[0]}", request.manifest
    if compiled is None or manifest is None:
        return PlanSummary(title, ())
    state: RestoreState = compiled.procedure
    main = [f"Restores the {manifest.kind} {manifest.name} as of {manifest.created}: {manifest.contents}."]
    stops = f"stops {listing(state.users.names, 8)}" if state.users.names else "puts it in place"
    main.append(f"It first copies and verifies the data, and only then {stops}.")
    places = [f"{t.place.name} on {snapshot.node_name(t.place.node)}" for t in state.targets if t.replaces]
    losses = (f"Deletes the present data in {listing(places, 8)}.",) if places else ()
    created = [as_object(step.body) for step in compiled.writes if step.path == "/services/create"]
    services = [ServiceChange(spec["Name"], DeployAction.CREATED, pin_of(spec) or "as saved") for spec in created]
    for each in compiled.targets:
        values = changed_values(changes(as_object(each.before), as_object(each.after)), network_names(snapshot))
        services.append(ServiceChange(each.name, DeployAction.CHANGED, "restarts", values=values))
    return PlanSummary(
        title,
        tuple(main),
        action="Restore",
        cautions=(*manifest.cautions, *_cautions(manifest, state, snapshot), *_undone_rotations(compiled)),
        losses=losses,
        facts=tuple(_facts(manifest, compiled, snapshot)),
        services=tuple(services),
    )


def _facts(manifest: Manifest, compiled: Compiled, snapshot: Snapshot) -> Iterator[tuple[str, str]]:
    nodes = {target.path: snapshot.node_name(target.place.node) for target in compiled.procedure.targets}
    for part in manifest.parts:
        route = " → ".join(dict.fromkeys((manifest.nodes[part.node].hostname, nodes.get(part.path, "left out"))))
        yield part.kind, f"{part.name}{_storage(part)}, {size(part.size)}, {route}"
    steps = (step for step in compiled.writes if step.parsed.collection in ("networks", "configs"))
    if created := [f"{step.parsed.collection[:-1]} {nested(step.body, 'Name')}" for step in steps]:
        yield "creates", listing(created, 8)
    yield from downtime_facts(compiled.procedure.users, snapshot)
    yield from compiled.stack.facts if compiled.stack else ()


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
        servers = [s for s in store(snapshot, name).services if not (s.is_job or has_finished(s, snapshot))]
        if others := [service.name for service in servers if service.name not in handled]:
            yield f"{listing(others)} may use another node's copy of {name}, which is not replaced."


def _undone_rotations(compiled: Compiled) -> Iterator[str]:
    def secrets(spec: Json) -> dict[str, str]:
        attached = references(as_object(spec))
        return {reference_key("", noun, each): each["SecretName"] for noun, each in attached if noun == "Secret"}

    for target in compiled.targets:
        before = secrets(target.before)
        for path, name in secrets(target.after).items():
            if before.get(path, name) != name:
                yield f"{target.name} returns to the secret {name}, which {before[path]} has replaced since the backup."


def undo(request: Restore, compiled: Compiled, snapshot: Snapshot) -> Undo:
    replaces = any(target.replaces for target in compiled.procedure.targets)
    return Undo.impossible("back up the present data first") if replaces else Undo()
