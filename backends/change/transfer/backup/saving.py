"""Runs ``dnet-tui backup``: stop the writers, write the archive, start them again."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Mapping
from dataclasses import dataclass

from msgspec import structs

from backends.change.procedure_state import ProcedureState
from backends.change.run.executor import Step, UndoOrder
from backends.change.run.procedure import ProcedureRun, ProcedureSteps
from backends.change.transfer.archive.earlier import read_earlier
from backends.change.transfer.archive.files import remove_partial, writing
from backends.change.transfer.archive.manifest import Manifest
from backends.change.transfer.archive.members import Contents
from backends.change.transfer.archive.tar import ArchiveWriter
from backends.change.transfer.backup.comparing import (
    objections_to_copy,
    refusal,
)
from backends.change.transfer.downtime import check_stopped, start_in_order, stop
from backends.change.transfer.requests import Backup
from backends.change.transfer.users import DataUsers
from backends.model import Snapshot
from backends.nodes.volumes.data import NodeData
from backends.util.wording import listing, size


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupState(ProcedureState):
    file: str
    users: DataUsers
    depends_on: dict[str, dict[str, str]]


async def _check_copy(
    request: Backup, manifest: Manifest, archived: Mapping[str, Contents], written: int, snapshot: Snapshot
) -> None:
    """Raises ``BadCommand`` if the earlier backup is better. The data, or the file, may have changed since the plan."""
    earlier = await read_earlier(request.file, manifest, request.earlier)
    if earlier is None or request.options.flag("replace"):
        return
    if objections := objections_to_copy(earlier, manifest, archived, written, snapshot):
        raise refusal(earlier, objections, manifest, snapshot)


def procedure(state: BackupState) -> ProcedureSteps[BackupState]:
    if state.resumed:  # half an archive cannot be continued, so finishing cleans up as undoing does
        cleanup = Step("removing the partial file", _remove_partial, undo=_remove_partial, undo_order=UndoOrder.FIRST)
        return [cleanup, Step("starting the writers", _give_up, undo=_start_again)]
    file = _BackupFile()
    return [
        Step("opening the file", file.open, undo=_remove_partial, undo_order=UndoOrder.FIRST),
        Step("stopping the writers", _stop_writers, undo=_start_again),
        Step("archiving the data", file.add_parts),
        Step("checking that nothing wrote meanwhile", _check_writers),
        Step("comparing it with the earlier backup, and replacing that", file.complete),
        Step("starting the writers", file.start_writers),
    ]


def _planned(run: ProcedureRun[BackupState]) -> tuple[Backup, Manifest]:
    assert isinstance(run.request, Backup)
    assert run.request.manifest is not None
    return run.request, run.request.manifest


class _BackupFile:
    """The steps that share the archive. It gets its name only once it is complete."""

    _archive: ArchiveWriter

    def __init__(self) -> None:
        self._contents: dict[str, Contents] = {}

    async def open(self, run: ProcedureRun[BackupState]) -> None:
        _, manifest = _planned(run)
        self._archive = await run.resources.enter_async_context(writing(run.state.file, run.id))
        created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        await self._archive.begin(structs.replace(manifest, created=created))

    async def add_parts(self, run: ProcedureRun[BackupState]) -> None:
        _, manifest = _planned(run)
        for part in manifest.parts:
            data = NodeData(await run.cluster.engine_at(part.node), part.name, manifest.nodes[part.node].hostname)
            label = f"reading {part.name} on {data.node}"
            async with contextlib.aclosing(data.read(prefix=part.path, live=manifest.live)) as chunks:
                metered = run.metered(chunks, label, part.measurement.stream_bytes)
                self._contents[part.path] = await self._archive.add(part.path, metered)
            for text in data.warnings:
                run.warn(f"{part.name}: {text}")

    async def complete(self, run: ProcedureRun[BackupState]) -> None:
        request, manifest = _planned(run)
        await _check_copy(request, manifest, self._contents, self._archive.offset, run.prepared.snapshot)
        await run.resources.aclose()
        run.remember(committed=True)  # not saved: the backup may have filled the disk

    async def start_writers(self, run: ProcedureRun[BackupState]) -> str:
        _, manifest = _planned(run)
        done = f"{manifest.name} backed up to {self._archive.name} ({size(self._archive.offset)})"
        await start_in_order(run, run.state.users, run.state.depends_on, f"{done}.")
        return done


async def _stop_writers(run: ProcedureRun[BackupState]) -> None:
    _, manifest = _planned(run)
    if not manifest.live:
        await stop(run, run.state.users)


async def _check_writers(run: ProcedureRun[BackupState]) -> None:
    _, manifest = _planned(run)
    if not manifest.live:
        await check_stopped(run, run.state.users)


async def _remove_partial(run: ProcedureRun[BackupState]) -> None:
    remove_partial(run.state.file, run.id)


async def _start_again(run: ProcedureRun[BackupState]) -> str:
    users = run.state.users
    await start_in_order(run, users, run.state.depends_on)
    removed = {user.name for user in users.services if not await run.service(user.id)}
    names = [name for name in users.names if name not in removed]
    return f"Started again: {listing(names)}." if names else "Nothing stays stopped."


async def _give_up(run: ProcedureRun[BackupState]) -> str:
    return f"{await _start_again(run)} Run the backup again."
