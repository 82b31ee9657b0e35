"""Runs ``dnet-tui restore``.

Before any data is replaced, every part is staged and verified on its node, and every service has its final spec, but is
stopped. Until then the restore can be undone. Afterwards it can be finished without the backup, which may be a pipe.
"""

from __future__ import annotations

import contextlib
from collections.abc import AsyncGenerator, AsyncIterable
from dataclasses import dataclass, replace
from functools import partial

from backends.change.guarding import placing as guards
from backends.change.overrides.applying import held
from backends.change.overrides.interference import reimposed
from backends.change.overrides.override import holder
from backends.change.procedure_state import ProcedureState
from backends.change.run.executor import Step, UndoOrder, UndoPostponed
from backends.change.run.outcome import id_of
from backends.change.run.procedure import ProcedureRun, ProcedureSteps
from backends.change.service.stopping import is_stopped, stopped
from backends.change.stack import history
from backends.change.stack.revisions import RevisionStatus
from backends.change.steps import ApiCall, list_objects, segment
from backends.change.transfer.archive.files import reopened
from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.archive.tar import ArchiveReader
from backends.change.transfer.backup.subtree import SubtreeFilter
from backends.change.transfer.downtime import check_stopped, hold, start_in_order, stop, wait_for_exit
from backends.change.transfer.marking import mark_current
from backends.change.transfer.requests import Restore
from backends.change.transfer.restore_scope import RestoreScope
from backends.change.transfer.users import DataUsers, Place, ServiceUser
from backends.model import Snapshot
from backends.model.spec import Spec, as_object, nested
from backends.nodes.volumes.container import StepFailed
from backends.nodes.volumes.data import MissingData, NodeData
from backends.state.data.old_copies import OLD_COPY_GUARD, OldCopy
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import listing


@dataclass(frozen=True, slots=True)
class RestoreTarget:
    path: str
    """Of the part in the archive."""
    place: Place
    existed: bool
    replaces: bool
    shared: bool
    subtree: str = ""
    """The only file or directory that is restored, if not all."""
    old_copy: OldCopy | None = None
    """Where the replaced data is kept, unless it is deleted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreState(ProcedureState):
    name: str
    targets: tuple[RestoreTarget, ...]
    users: DataUsers
    """As they were or, once ``committed``, as they will be."""
    restored: tuple[ServiceUser, ...]
    """The services that get their spec from the backup, without IDs."""
    depends_on: dict[str, dict[str, str]]
    created: tuple[tuple[str, str], ...] = ()
    """The collection and name of each swarm object that may have been created."""
    swapped: int = 0
    """Number of targets that are known to be replaced. The others must still have their staging directory."""
    is_beside: bool = False
    """True if it restores under a new name."""
    only_adds: bool = False
    """True if it restores only paths that are missing, for which their users keep running."""
    unkept: tuple[str, ...] = ()
    """The paths of the targets whose old copy could not be completed."""

    @property
    def old_copies(self) -> list[OldCopy]:
        return [target.old_copy for target in self.targets if target.old_copy]


def marked_names(state: RestoreState, snapshot: Snapshot) -> dict[str, list[str]]:
    """Returns the stores that get their one current copy, by node ID."""
    whole = [target for target in state.targets if not (target.subtree or state.is_beside)]
    places = [target.place for target in whole if not target.shared and target.place.node in snapshot.nodes]
    places = [place for place in places if sum(other.name == place.name for other in places) == 1]
    return {place.node: [other.name for other in places if other.node == place.node] for place in places}


def procedure(state: RestoreState) -> ProcedureSteps[RestoreState]:
    """The staged copies are removed first, which frees the disks before the services start."""
    is_prepared = state.committed
    new_ids: dict[str, str] = {}
    return [
        Step("staging the backup", _stage_all, is_done=is_prepared, undo=_remove_staged, undo_order=UndoOrder.FIRST),
        Step("creating what is missing", partial(_create_all, new_ids), is_done=is_prepared, undo=_remove_created),
        Step("stopping the users of the data", _stop_users, is_done=is_prepared, undo=_start_as_before),
        Step("writing the saved specs, and committing", partial(_park, new_ids), is_done=is_prepared, undo=_unpark),
        # From here on, it can only be finished.
        Step("checking what happened since the interruption", _resume, is_done=not state.resumed),
        *(
            Step(f"putting {target.place.name} in place", partial(_replace, number, target), is_announced=True)
            for number, target in enumerate(state.targets, 1)
        ),
        Step("checking that nothing ran meanwhile", _report_interference),
        Step("marking the restored copies as current", _mark_copies),
        Step("starting the services", _start_restored),
        Step("recording the stack's revision", _record_revision),
    ]


async def _stage_all(run: ProcedureRun[RestoreState]) -> None:
    request = run.request
    assert isinstance(request, Restore)
    assert request.manifest is not None
    assert request.scope is not None
    if request.scope.old_copies:
        staged = await _stage_old_copies(run, request.scope)
    else:
        async with reopened(request.file, request.pipe, request.manifest) as archive:
            staged = await _stage_archive(run, archive, request.manifest, request.scope)
    for target in run.state.targets:
        run.progress(f"verifying {target.place.name}")
        await staged[target.path].verify(_transfer(run, target))
        await _create_old_copy(run, target)


async def _create_all(new_ids: dict[str, str], run: ProcedureRun[RestoreState]) -> None:
    new_ids.update(await _create(run))


async def _stop_users(run: ProcedureRun[RestoreState]) -> None:
    await stop(run, run.state.users)
    if await _phases(run) - {"verified"}:
        raise BackendError("A user of the data has removed the new copy.", hint="Stop it, then restore again.")
    await check_stopped(run, run.state.users)


async def _park(new_ids: dict[str, str], run: ProcedureRun[RestoreState]) -> None:
    """Gives each service its spec from the backup, but keeps it stopped."""
    specs = {target.name: as_object(target.after) for target in run.compiled.with_ids(new_ids).targets}
    services = {user.name: user for user in run.state.users.services}
    ids = await _ids(run, "services")
    for user in run.state.restored:
        if user.name in services:
            await run.update_service(services[user.name].id, partial(_parked, run, specs.get(user.name)))
        services[user.name] = replace(
            services.get(user.name, user),
            id=ids[user.name],
            homes=user.homes,
            replicas=user.replicas,
            was_up=user.was_up,
        )
    users = replace(run.state.users, services=tuple(services.values()))
    run.save(phase="replacing the data and starting its users", committed=True, users=users)


async def _resume(run: ProcedureRun[RestoreState]) -> None:
    if any(await _phases(run)):  # someone may have started a service
        for user in run.state.users.services:
            await hold(run, user)
        await wait_for_exit(run, run.state.users)
    for target in run.state.targets[run.state.swapped :]:
        data = await _data(run, target)
        if not await data.phase(_transfer(run, target)):
            message = f"{target.place.name} may not be restored: its staged copy is gone."
            hint = "Run dnet-tui recover discard, start the services as dnet-tui why shows, then restore again."
            raise BackendError(message, hint=hint)


async def _replace(number: int, target: RestoreTarget, run: ProcedureRun[RestoreState]) -> None:
    """``swap`` replaces the files, and resumes where it was killed: see ``backends/nodes/volumes/script.py``.

    ``commit`` then removes the staging directory, which is the only proof of the swap until ``swapped`` is saved.
    """
    data = await _data(run, target)
    if number > run.state.swapped:
        await wait_for_exit(run, run.state.users)  # someone may have started one
        await data.swap(_transfer(run, target), hold=target.old_copy is not None, adds=run.state.only_adds)
        run.try_save(swapped=number)
    if target.old_copy:
        if run.resumed:  # someone may have removed it
            await _create_old_copy(run, target)
        try:
            await data.retire(_transfer(run, target), target.old_copy.name)
        except (StepFailed, MissingData) as error:  # the services must start all the same
            run.remember(unkept=(*run.state.unkept, target.path))
            held_at = data.held_path(_transfer(run, target))
            run.failures.append(
                f"{error} Do not use {target.old_copy.name}: what it lacks is in {held_at} at the data."
            )
            return
    await data.commit(_transfer(run, target))


async def _create_old_copy(run: ProcedureRun[RestoreState], target: RestoreTarget) -> None:
    """The guard creates the volume, so that no prune can come in between."""
    if (copy := target.old_copy) is None:
        return
    like: Spec = {"Driver": "local", "Labels": copy.labels}
    for text in await guards.place(run.cluster, OLD_COPY_GUARD, {target.place.node: [copy.name]}, like):
        run.warn(text)
    await run.send(ApiCall("POST", "/volumes/create", {**like, "Name": copy.name}), node=target.place.node)


async def _report_interference(run: ProcedureRun[RestoreState]) -> None:
    if run.state.targets:
        for user in run.state.users.services:
            await run.service(user.id)  # which notices a deploy
    if run.interfered.is_set():
        run.failures.append("That was while the data was replaced, so it may be damaged. Restore it again.")


async def _mark_copies(run: ProcedureRun[RestoreState]) -> None:
    for node, names in marked_names(run.state, run.cluster.snapshot).items():
        await mark_current(run, node, names)


async def _start_restored(run: ProcedureRun[RestoreState]) -> str:
    kept = _kept(run)
    await start_in_order(run, run.state.users, run.state.depends_on, f"The data is restored{kept}.")
    return f"{run.state.name} restored{kept}"


def _kept(run: ProcedureRun[RestoreState]) -> str:
    """The name of the group would also stand for an incomplete copy."""
    state = run.state
    copies = [target.old_copy for target in state.targets if target.old_copy and target.path not in state.unkept]
    if not copies:
        return ""
    text = f". The replaced data is kept in {listing(sorted({copy.name for copy in copies}))}"
    if state.unkept:
        return text
    nodes = run.cluster.nodes
    flags = ["--via-swarm"] if nodes and not nodes.relay_service.served.isdisjoint(state.nodes) else []
    return f"{text}; to bring it back, run {command_line('dnet-tui restore', *flags, copies[0].group)}"


async def _data(run: ProcedureRun[RestoreState], target: RestoreTarget, like: Spec | None = None) -> NodeData:
    engine = await run.cluster.engine_at(target.place.node)
    return NodeData(engine, target.place.name, run.cluster.snapshot.node_name(target.place.node), like, target.subtree)


def _transfer(run: ProcedureRun[RestoreState], target: RestoreTarget) -> str:
    """A release that knows no subtrees must not find a staged one, which it would take for all the data."""
    return f"{run.id} {target.path} {target.subtree}" if target.subtree else f"{run.id} {target.path}"


async def _phases(run: ProcedureRun[RestoreState]) -> set[str]:
    return {await (await _data(run, target)).phase(_transfer(run, target)) for target in run.state.targets}


async def _stage_archive(
    run: ProcedureRun[RestoreState], archive: ArchiveReader, manifest: Manifest, scope: RestoreScope
) -> dict[str, NodeData]:
    wanted = {part.path: part for part in scope.manifest.parts}
    targets = {target.path: target for target in run.state.targets}
    staged = {}
    for part in manifest.parts:
        chunks: AsyncIterable[bytes] = archive.part(part.path)
        if (target := targets.get(part.path)) is None:
            async for _ in _metered(run, chunks, part, f"skipping {part.name}"):
                pass
            continue
        chunks = _metered(run, chunks, part, _copying(run, target))
        if target.subtree and not part.is_file:
            chunks = SubtreeFilter(part.path, scope.subtrees[part.path], part.name).filtered(chunks)
        staged[part.path] = await _stage(run, target, chunks, wanted[part.path].definition)
    await archive.end()
    return staged


async def _stage_old_copies(run: ProcedureRun[RestoreState], scope: RestoreScope) -> dict[str, NodeData]:
    parts = {part.path: part for part in scope.manifest.parts}
    staged = {}
    for target in run.state.targets:
        part = parts[target.path]
        node, name = scope.old_copies[part.path]
        source = NodeData(await run.cluster.engine_at(node), name, run.cluster.snapshot.node_name(node))
        async with contextlib.aclosing(source.read(prefix=part.path)) as stream:
            chunks = _metered(run, stream, part, _copying(run, target))
            if target.subtree and not part.is_file:
                chunks = SubtreeFilter(part.path, scope.subtrees[part.path], name).filtered(chunks)
            staged[part.path] = await _stage(run, target, chunks, part.definition)
    return staged


def _copying(run: ProcedureRun[RestoreState], target: RestoreTarget) -> str:
    return f"copying {target.place.name} to {run.cluster.snapshot.node_name(target.place.node)}"


def _metered(run: ProcedureRun, chunks: AsyncIterable[bytes], part: BackupPart, label: str) -> AsyncGenerator[bytes]:
    return run.metered(chunks, label, part.measurement.stream_bytes)


async def _stage(
    run: ProcedureRun[RestoreState], target: RestoreTarget, chunks: AsyncIterable[bytes], like: Spec
) -> NodeData:
    data = await _data(run, target, like)
    if target.place.kind == "volume":
        await run.guard({target.place.node: [target.place.name]}, like)
    await data.stage(_transfer(run, target), chunks, prefix=target.path, replace=target.replaces)
    for text in data.warnings:
        run.warn(f"{data.source}: {text}")
    return data


def _holder(run: ProcedureRun[RestoreState]) -> str:
    """Tells the specs that come from the backup from those that were only stopped."""
    return f"{run.title}, {run.id}"


def _parked(run: ProcedureRun[RestoreState], restored: Spec | None, spec: Spec) -> Spec:
    homes = next(user.homes for user in run.state.restored if user.name == spec["Name"])
    return stopped(held(restored or spec, _holder(run), homes, run.prepared.snapshot.nodes.values()))


async def _ids(run: ProcedureRun[RestoreState], collection: str) -> dict[str, str]:
    listed = await list_objects(run.cluster.engine, collection) if run.prepared.snapshot.is_manager else ()
    return {each.get("Spec", each)["Name"]: each.get("ID") or each["Id"] for each in listed}


async def _create(run: ProcedureRun[RestoreState]) -> dict[str, str]:
    """Creates the missing networks, configs and stopped services. Returns their IDs by placeholder."""
    calls = [
        replace(call, body=_parked(run, None, as_object(call.body))) if call.parsed.collection == "services" else call
        for call in run.compiled.writes
        if call.parsed.action == "create" and call.body
    ]
    created = tuple((call.parsed.collection, str(nested(call.body, "Name"))) for call in calls)
    existing = {collection: await _ids(run, collection) for collection in dict(created)}
    if taken := [name for collection, name in created if name in existing[collection]]:
        raise BackendError(f"Someone has created {listing(taken)} since this was planned.")
    run.save(phase="preparing the services", created=created)
    responses = (await run.send(*calls)).responses
    return {
        call.id_placeholder: id_of(each) for call, each in zip(calls, responses, strict=True) if call.id_placeholder
    }


async def _record_revision(run: ProcedureRun[RestoreState]) -> None:
    if (change := run.compiled.stack) is None:
        return
    try:
        await history.record_baseline(engine := run.cluster.engine, change, after_crash=False)
        id = await history.record(engine, change, run.prepared.plan.redacted_command, None)
        await history.set_status(engine, id, RevisionStatus.FAILED if run.failures else RevisionStatus.DEPLOYED)
        await run.send(*(call for call in run.compiled.housekeeping if call.method == "DELETE"))
    except BackendError as error:
        run.warn(f"The revisions of {change.name} were not updated: {error}")


# Undoing


async def _remove_staged(run: ProcedureRun[RestoreState]) -> None:
    """The services must start even if a node cannot be reached."""
    problems = []
    for target in run.state.targets:
        try:
            if not target.existed:
                await guards.release(run.cluster, run.id, [target.place.node], only=target.place.name)
            data = await _data(run, target)
            await data.abort(_transfer(run, target), remove=not target.existed)
            if target.old_copy:  # it is still empty
                await guards.release(run.cluster, OLD_COPY_GUARD, [target.place.node], only=target.old_copy.name)
                removal = ApiCall("DELETE", f"/volumes/{segment(target.old_copy.name)}", missing_ok=True)
                await run.send(removal, node=target.place.node)
        except BackendError as error:
            problems.append(str(error))
    if problems:
        raise UndoPostponed(f"No data was replaced. {problems[0]}")


async def _unpark(run: ProcedureRun[RestoreState]) -> None:
    for user in run.state.users.services:
        service = await run.service(user.id)
        if holder(service.get("Spec")) == _holder(run):
            await run.update_service(user.id, partial(_previous_spec, run, service))


async def _start_as_before(run: ProcedureRun[RestoreState]) -> str:
    await start_in_order(run, run.state.users, run.state.depends_on, "No data was replaced.")
    return "No data was replaced."


async def _remove_created(run: ProcedureRun[RestoreState]) -> None:
    for collection, name in reversed(run.state.created):
        id = (await _ids(run, collection)).get(name)
        if id and (collection != "services" or holder(await run.spec(id)) == _holder(run)):
            await run.send(ApiCall("DELETE", f"/{collection}/{segment(id)}", missing_ok=True))


def _previous_spec(run: ProcedureRun[RestoreState], service: Spec, spec: Spec) -> Spec:
    """A previous spec that runs was written by a deploy since, and must not start the service elsewhere."""
    previous = as_object(service["PreviousSpec"])
    return previous if is_stopped(previous) else reimposed(spec, previous, run.cluster.snapshot.nodes.values())
