"""Runs ``dnet-tui restore --rehearse``. It holds no lock, and writes only to objects with its own label."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncIterable
from functools import partial

from backends.change.request import secrets_in
from backends.change.run.executor import Step
from backends.change.run.outcome import id_of
from backends.change.run.procedure import Halted, ProcedureRun, ProcedureSteps
from backends.change.steps import inspect
from backends.change.transfer.archive.files import reopened
from backends.change.transfer.archive.members import MemberScanner, SavedFile
from backends.change.transfer.rehearsal import choosing, proving, removing
from backends.change.transfer.rehearsal.state import RehearsalState, TrialVolume
from backends.change.transfer.requests import Restore
from backends.model.rehearsal import REHEARSAL_LABEL
from backends.model.spec import Spec, nested
from backends.nodes.volumes import guard
from backends.nodes.volumes.data import NodeData
from backends.util.errors import BackendError
from backends.util.redaction import secrets_of
from backends.util.wording import duration, listing, plural


def procedure(state: RehearsalState) -> ProcedureSteps[RehearsalState]:
    return [
        Step("starting the watchdogs", removing.start_watchdogs, is_done=state.resumed),
        Step("rehearsing", _rehearse, is_done=state.resumed, undo=removing.remove_all),
        Step("removing the temporary objects", _finish, is_announced=True),
    ]


async def _rehearse(run: ProcedureRun[RehearsalState]) -> str:
    request = run.request
    assert isinstance(request, Restore)
    assert request.manifest is not None
    began = run.clock.monotonic()
    await _fill_volumes(run, request)
    times = [f"copy {_time(run.clock.monotonic() - began)}"]
    proof = "No service was started, so only the files are proved."
    if run.state.services:
        proof = await _prove(run, request, times)
        await _check_kept(run)
    restored = {volume.part for volume in run.state.volumes}
    if skipped := [part.name for part in request.manifest.parts if part.path not in restored]:
        proof += f" Not restored: {listing(skipped, 8)}."
    subject = f"{request.manifest.name} as of {request.manifest.created}"
    return f"The rehearsal of {subject} passed ({', '.join(times)}). All checksums match. {proof}"


async def _finish(run: ProcedureRun[RehearsalState]) -> str:
    """If something is left, the verdict still stands, and an undo would only fail again."""
    try:
        return await removing.remove_all(run)
    except BackendError as error:
        raise Halted(" ".join((*run.sentences, str(error)))) from error


async def _check_kept(run: ProcedureRun[RehearsalState]) -> None:
    """A node that loses touch removes its volumes. A service would then have started on a new, empty one."""
    for volume in run.state.volumes:
        engine = await run.cluster.engine_at(volume.node)
        if not await inspect(engine, "containers", guard.guard_name(run.id, volume.name)):
            node = run.cluster.snapshot.node_name(volume.node)
            message = f"the copy of {volume.original} on {node} may have been removed meanwhile, so nothing is proved."
            raise BackendError(message, hint="Check the connection to that node, and rehearse again.")


def _time(seconds: float) -> str:
    return f"{seconds:.0f} s" if seconds < 600 else duration(seconds)


async def _fill_volumes(run: ProcedureRun[RehearsalState], request: Restore) -> None:
    volumes = {volume.part: volume for volume in run.state.volumes}
    assert request.manifest is not None
    async with reopened(request.file, request.pipe, request.manifest) as archive:
        for part in request.manifest.parts:
            if volume := volumes.get(part.path):
                chunks = archive.part(part.path, MemberScanner(part.path, partial(_refuse_link, volume)))
                label = f"copying {part.name} to {run.cluster.snapshot.node_name(volume.node)}"
                await _fill(run, volume, run.metered(chunks, label, part.measurement.stream_bytes), part.path)
            else:
                async for _ in archive.part(part.path):
                    pass
        await archive.end()
    for volume in run.state.volumes:
        if not volume.part:
            async with contextlib.aclosing((await _data(run, volume.node, volume.original)).read()) as copied:
                await _fill(run, volume, copied, "data")


async def _data(run: ProcedureRun[RehearsalState], node: str, source: str) -> NodeData:
    name = run.cluster.snapshot.node_name(node)
    return NodeData(await run.cluster.engine_at(node), source, name, _definition(run.state))


def _definition(state: RehearsalState) -> Spec:
    return {"Driver": "local", "Labels": {REHEARSAL_LABEL: state.token}}


async def _fill(
    run: ProcedureRun[RehearsalState], volume: TrialVolume, chunks: AsyncIterable[bytes], prefix: str
) -> None:
    """The guard creates the volume, and keeps a prune from it."""
    await guard.place(await run.cluster.engine_at(volume.node), volume.name, run.id, _definition(run.state))
    data = await _data(run, volume.node, volume.destination)
    await data.stage(run.id, chunks, prefix=prefix)
    run.progress(f"verifying {volume.original}")
    await data.verify(run.id)
    await data.commit(run.id)
    for text in data.warnings:
        run.warn(f"{volume.original}: {text}")


def _refuse_link(volume: TrialVolume, file: SavedFile) -> None:
    """The engine would follow a link in the source of a bind mount, perhaps to the live data."""
    if file.link and any(f"{inner}/".startswith(f"/{file.path}/") for inner in volume.inner):
        message = f"a service mounts {volume.original}/{file.path}, but the backup has only a symbolic link there."
        raise BackendError(message, hint="Mount the link's target instead.")


async def _prove(run: ProcedureRun[RehearsalState], request: Restore, times: list[str]) -> str:
    """Returns what was and was not proved, and adds to ``times``."""
    assert request.manifest is not None
    calls = [call for call in run.compiled.writes if call.parsed.collection in ("configs", "networks")]
    responses = zip(calls, (await run.send(*calls)).responses, strict=True)
    ids = {call.id_placeholder: id_of(response) for call, response in responses if call.id_placeholder}
    writes = run.compiled.with_ids(ids).writes
    services = {nested(call.body, "Name"): call for call in writes if call.parsed.collection == "services"}
    secrets = secrets_of(*request.manifest.services.values(), *(call.body for call in services.values()))
    trial = proving.Trial(run, services, secrets | secrets_in(request))
    times.append(f"start {_time(await trial.start())}")

    if run.state.checked:
        began = run.clock.monotonic()
        for service, value in zip(run.state.checked, request.options.values("check"), strict=True):
            await trial.check(service, choosing.split_check(value)[1])
        times.append(f"check {_time(run.clock.monotonic() - began)}")
        await trial.confirm()
    return _proof(run.state, trial.unchecked)


def _proof(state: RehearsalState, unchecked: list[str]) -> str:
    required = [service.original for service in state.services if service.is_required]
    steady = duration(proving.STEADY)
    sentences = []
    if healthy := [name for name in required if name not in unchecked]:
        sentences.append(f"{listing(healthy, 8)} became healthy, and stayed up for {steady}.")
    if unchecked:
        sentences.append(f"{listing(unchecked, 8)} stayed up for {steady}, without a health check.")
    if state.checked:
        sentences.append(f"{plural(len(state.checked), 'check')} passed.")
    if names := [name for name in required if name not in state.checked]:
        sentences.append(f"No --check has read the data of {listing(names, 8)}: a new, empty database would pass too.")
    return " ".join(sentences)
