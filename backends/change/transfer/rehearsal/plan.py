"""Plans ``dnet-tui restore --rehearse``."""

from __future__ import annotations

import asyncio
import re
import secrets
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from msgspec import structs

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import refuse
from backends.change.effects import Action, PredictedEffect
from backends.change.plan_summary import PlanSummary
from backends.change.predict.inspector import Inspector
from backends.change.run.procedure import Remaining
from backends.change.run.reaching import reach
from backends.change.steps import ApiCall, Compiled, Recorder
from backends.change.transfer.archive.files import PIPE, reading, resolved_backup
from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.backup.objects import with_objects
from backends.change.transfer.backup.placing import Placing
from backends.change.transfer.backup.selection import read_tasks
from backends.change.transfer.rehearsal import choosing, specs
from backends.change.transfer.rehearsal.state import RehearsalState, TrialService, TrialVolume
from backends.change.transfer.rehearsal.storage import TrialStorage
from backends.change.transfer.requests import Restore
from backends.change.transfer.users import helper_step
from backends.model import Snapshot
from backends.model.rehearsal import REHEARSAL_PREFIX
from backends.model.spec import Spec, image_of, nested
from backends.nodes.cluster_api import Cluster
from backends.state.data.stores import store
from backends.state.slots import has_finished
from backends.util.wording import listing, plural, size

_FLAGS = ("rehearse", "check", "node", "service", "with-registry-auth", "skip-checks", "wait-timeout")


async def draft(request: Restore, inspector: Inspector, cluster: Cluster, env: CommandEnvironment) -> Compiled:
    _check_flags(request)
    file = await resolved_backup(request.file, env)
    with reading(file) as archive:
        manifest = await archive.begin()
    request = replace(request, file=file, manifest=manifest, pipe=archive if file == PIPE else None)
    if manifest.services and not inspector.snapshot.is_manager:
        raise refuse(f"Rehearsing a {manifest.kind} needs a swarm manager", "", "use one, or run docker swarm init")
    await read_tasks(inspector, cluster)
    snapshot = inspector.snapshot
    if manifest.kind == "volume":
        manifest = await _with_present_users(manifest, inspector)
    finished = [service.name for service in snapshot.services.values() if has_finished(service, snapshot)]
    saved = choosing.startable(manifest, finished)
    parts = Placing(manifest, snapshot, request.options.values("node")).parts
    if not parts:
        raise refuse(f"There is no data of {manifest.name} to rehearse", "", "name a backup that has some")

    token = secrets.token_hex(4)
    owners = {name for part in parts for name in part.users if name in saved}
    wanted = {choosing.named(text, saved, "service") for text in request.options.values("service")} or owners
    checked = tuple(choosing.checked(value, saved, wanted) for value in request.options.values("check"))
    services = _services({*wanted, *checked}, manifest, saved, parts, token)
    if "service" in request.options:
        parts = [part for part in parts if any(service.original in part.users for service in services)]
    engines = await reach(cluster, {each.node for each in services} | {part.node for part in parts})
    storage = TrialStorage(token, parts, engines, snapshot)
    copies = {}
    for service in services:
        spec = saved[service.original]
        mounts, slot = await storage.mounts(spec, service.node)
        copies[service.original] = specs.isolated(spec, service.name, token, snapshot.nodes[service.node], mounts, slot)
    mounted = {volume.part for volume in storage.volumes}
    idle = [await storage.restore(part, part.node) for part in parts if part.path not in mounted]
    await storage.check_room(skips_size=request.options.flag("skip-checks"))

    recorder = Recorder(inspector.engine)
    recorder.warnings += _warnings(parts, idle, storage.remarks, snapshot)
    if copies:
        await _queue_objects(request, manifest, copies, token, recorder, env)
    state = RehearsalState(
        phase="rehearsing on temporary copies",
        nodes=tuple(engines),
        token=token,
        volumes=storage.volumes,
        services=services,
        checked=checked,
        not_started=tuple(sorted(saved.keys() - copies.keys())),
    )
    compiled = recorder.compiled(request)
    steps = (_volume_step(state, snapshot), *map(_with_effect, compiled.writes))
    return replace(compiled, steps=steps, procedure=state)


def _check_flags(request: Restore) -> None:
    if not request.options.flag("rehearse"):
        raise refuse("--check runs only in a rehearsal", "check", "add --rehearse")
    for flag, _ in request.options.items:
        if flag not in _FLAGS:
            raise refuse(f"--{flag} does not apply to a rehearsal, which keeps nothing", flag, "omit it")


async def _with_present_users(manifest: Manifest, inspector: Inspector) -> Manifest:
    """The backup of a volume has no specs, so today's services stand in."""
    names = tuple(sorted(service.name for service in store(inspector.snapshot, manifest.name).services))
    if names:
        manifest = await with_objects(manifest, names, inspector.engine)
    return structs.replace(manifest, parts=tuple(structs.replace(part, users=names) for part in manifest.parts))


def _services(
    wanted: set[str], manifest: Manifest, saved: Mapping[str, Spec], parts: Sequence[BackupPart], token: str
) -> tuple[TrialService, ...]:
    """A service without data runs beside the one that needs it."""
    local_first = sorted(parts, key=lambda part: part.shared)
    owners = {name: part.node for part in reversed(local_first) for name in part.users if name in saved}
    needed_by = choosing.with_needed(sorted(wanted), saved, manifest)
    nodes = dict(owners)
    services = []
    for number, (name, user) in enumerate(needed_by.items(), 1):
        node = nodes.setdefault(name, nodes.get(user, parts[0].node))
        label = re.sub(r"[^A-Za-z0-9]", "", choosing.short_name(saved[name]))[:24]
        service = TrialService(
            name=f"{REHEARSAL_PREFIX}{token}-{label}{number}",
            original=name,
            node=node,
            is_required=name in wanted or name in owners,
            after=tuple(other for other in manifest.depends_on.get(name, ()) if other in needed_by),
        )
        services.append(service)
    return tuple(services)


async def _queue_objects(
    request: Restore,
    manifest: Manifest,
    copies: Mapping[str, Spec],
    token: str,
    recorder: Recorder,
    env: CommandEnvironment,
) -> None:
    await specs.attach_secrets(copies, recorder)
    specs.attach_configs(copies.values(), token, manifest, recorder)
    recorder.write("POST", "/networks/create", specs.network(token, manifest))
    for spec in copies.values():
        headers = None
        if request.options.flag("with-registry-auth"):
            headers = {"X-Registry-Auth": await asyncio.to_thread(env.credentials, image_of(spec))}
        recorder.write("POST", "/services/create", spec, headers)


def _warnings(
    parts: Sequence[BackupPart], idle: Sequence[TrialVolume], remarks: Sequence[str], snapshot: Snapshot
) -> Iterator[str]:
    if empty := [part.name for part in parts if not part.entries]:
        yield f"Empty in the backup: {listing(empty, 8)}. A database would set itself up anew there, and look healthy."
    if names := [f"{volume.original} on {snapshot.node_name(volume.node)}" for volume in idle]:
        yield f"No service starts on {listing(names, 8)}, so only the files are restored and verified."
    if remarks:
        yield f"Mounts without data in the backup: {'; '.join(dict.fromkeys(remarks))}."


def _volume_step(state: RehearsalState, snapshot: Snapshot) -> ApiCall:
    places = ((volume.name, snapshot.node_name(volume.node)) for volume in state.volumes)
    return helper_step(*(PredictedEffect(Action.CREATE, "volume", name, node=node) for name, node in places))


def _with_effect(call: ApiCall) -> ApiCall:
    effect = PredictedEffect(Action.CREATE, call.parsed.collection.removesuffix("s"), nested(call.body, "Name"))
    return replace(call, effects=(effect,))


def plan(request: Restore, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Rehearse restoring {request.subjects[0]}"
    manifest = request.manifest
    state = compiled.state(RehearsalState) if compiled else None
    if state is None or manifest is None:
        return PlanSummary(title, ())
    main = [f"Restores the {manifest.kind} {manifest.name} as of {manifest.created} into temporary volumes."]
    if state.services:
        main.append("Starts copies of its services on an internal network, without ports, routes or live mounts.")
    if state.checked:
        main.append(f"Once they are healthy, runs {plural(len(state.checked), 'check')}.")
    main.append(f"Then removes everything ({REHEARSAL_PREFIX}{state.token}*). Nothing else is changed.")
    facts = tuple(_facts(manifest, state, snapshot))
    return PlanSummary(title, tuple(main), action="Rehearse", cautions=manifest.cautions, facts=facts)


def _facts(manifest: Manifest, state: RehearsalState, snapshot: Snapshot) -> Iterator[tuple[str, str]]:
    nodes = {volume.part: snapshot.node_name(volume.node) for volume in state.volumes}
    for part in manifest.parts:
        yield part.kind, f"{part.name}, {size(part.size)}, {nodes.get(part.path, 'checksum only')}"
    for service in state.services:
        role = "" if service.is_required else ", only because another service needs it"
        today = ", with today's spec" if manifest.kind == "volume" else ""
        yield "starts", f"a copy of {service.original} on {snapshot.node_name(service.node)}{today}{role}"
    if state.not_started:
        yield "skips", listing(state.not_started, 8)


def remaining(state: RehearsalState, undo: bool) -> Remaining:
    return Remaining((f"Removes what is left of {REHEARSAL_PREFIX}{state.token}*; a rehearsal cannot be resumed.",))
