"""Runs ``dnet-tui backup``: hold the writers, copy the data on its nodes, let them go on, and write the archive."""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
from collections.abc import Sequence
from dataclasses import dataclass

from msgspec import structs

from backends.change.predict.inspector import engine_in_time
from backends.change.procedure_state import ProcedureState
from backends.change.run.executor import Step, UndoOrder
from backends.change.run.procedure import ProcedureRun, ProcedureSteps
from backends.change.steps import inspect, segment
from backends.change.transfer.archive.earlier import read_earlier
from backends.change.transfer.archive.files import remove_partial, writing
from backends.change.transfer.archive.manifest import BackupPart, Manifest
from backends.change.transfer.archive.members import Contents
from backends.change.transfer.archive.tar import ArchiveWriter
from backends.change.transfer.backup import keeping
from backends.change.transfer.backup.comparing import objections_to_copy, refusal
from backends.change.transfer.backup.copying import NodeCopies, NodeCopy, WritingContainer, owners, to_pause
from backends.change.transfer.backup.label_commands import PlannedLabelCommand, run_commands
from backends.change.transfer.downtime import check_stopped, start_in_order, stop
from backends.change.transfer.requests import Backup
from backends.change.transfer.users import DataUsers
from backends.model.spec import nested
from backends.nodes.volumes.data import NodeData
from backends.nodes.watchdog import MAX_SILENCE
from backends.util.errors import BackendError
from backends.util.wording import duration, listing, plural, size

#: Seconds for a node to confirm, after a failure, that nothing stays paused.
_UNPAUSE_TIMEOUT = 20.0


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupState(ProcedureState):
    file: str
    users: DataUsers
    """Those that it stops, until they run again."""
    depends_on: dict[str, dict[str, str]]
    commands: tuple[PlannedLabelCommand, ...] = ()
    writers: tuple[WritingContainer, ...] = ()
    """Those that it plans to pause."""
    paused: tuple[WritingContainer, ...] = ()
    """Those that it may have paused, and not yet unpaused."""
    copies: tuple[NodeCopy, ...] = ()
    surplus: tuple[str, ...] = ()
    """The paths of the earlier backups that it plans to remove."""


type BackupRun = ProcedureRun[BackupState]


def procedure(state: BackupState) -> ProcedureSteps[BackupState]:
    if state.resumed:  # half an archive cannot be continued, so finishing cleans up as undoing does
        cleanup = Step("removing the partial file", _remove_partial, undo=_remove_partial, undo_order=UndoOrder.FIRST)
        return [cleanup, Step("starting the writers", _give_up, undo=_let_go)]
    backup = _BackupSteps()
    return [
        Step("opening the file", backup.open, undo=_remove_partial, undo_order=UndoOrder.FIRST),
        Step("running the commands of labels", backup.run_commands),
        Step("preparing the nodes, and writing the manifest", backup.prepare),
        Step("stopping or pausing the writers", backup.hold_writers, undo=_let_go),
        Step("copying the data on its nodes", backup.copy),
        Step("archiving the data that has no copy", backup.add_parts_in_place),
        Step("checking that nothing wrote meanwhile", backup.check_writers),
        Step("starting the writers", backup.start_writers),
        Step("archiving the copies", backup.add_copied_parts),
        Step("comparing it with the earlier backup, and replacing that", backup.complete),
        Step("removing the oldest backups", backup.conclude),
    ]


class _BackupSteps:
    """The steps that share the archive and the copies. The file gets its name only once it is complete."""

    _request: Backup
    _manifest: Manifest
    _archive: ArchiveWriter
    _copies: NodeCopies

    def __init__(self) -> None:
        self._contents: dict[str, Contents] = {}
        self._start_error: BackendError | None = None

    @property
    def _stops(self) -> bool:
        return not (self._manifest.live or self._manifest.paused)

    async def open(self, run: BackupRun) -> None:
        assert isinstance(run.request, Backup)
        assert run.request.manifest is not None
        self._request = run.request
        self._manifest = run.request.manifest
        self._archive = await run.resources.enter_async_context(writing(run.state.file, run.id))

    async def run_commands(self, run: BackupRun) -> None:
        await run_commands(run, run.state.users.places, run.state.commands)
        if run.state.commands:  # a dump takes room
            parts = [await _measured_again(run, part) for part in self._manifest.parts]
            self._manifest = structs.replace(self._manifest, parts=tuple(parts))

    async def prepare(self, run: BackupRun) -> None:
        state = run.state
        created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        await self._archive.begin(structs.replace(self._manifest, created=created))
        self._copies = NodeCopies(run, self._manifest.parts, state.users.places, pauses=self._manifest.paused)
        await self._copies.prepare(state.copies, state.writers)

    async def hold_writers(self, run: BackupRun) -> None:
        if self._stops:
            await stop(run, run.state.users)
        elif writers := to_pause(self._copies.writers):
            run.save(paused=tuple(writers))
            run.progress(f"pausing {listing(owners(writers))}")
            await self._copies.pause()

    async def copy(self, run: BackupRun) -> None:
        nodes = [run.cluster.snapshot.node_name(copy.node) for copy in run.state.copies if not copy.obstacle]
        if nodes:
            run.progress(f"copying the data on {listing(nodes)}")
        await self._copies.copy()

    async def add_parts_in_place(self, run: BackupRun) -> None:
        await self._add_parts(run, self._manifest.parts[: self._copies.parts_in_place])

    async def check_writers(self, run: BackupRun) -> None:
        if self._stops:
            await check_stopped(run, run.state.users)
            run.bears_interference = True  # the copy is good, whatever a deploy does from here on
        elif self._manifest.paused:
            run.try_save(paused=())
            await self._copies.check_pause()
            await run.locks.confirm()

    async def start_writers(self, run: BackupRun) -> None:
        """A service that does not start is all the more reason to complete its backup."""
        try:
            await start_in_order(run, run.state.users, run.state.depends_on)
        except BackendError as error:
            self._start_error = error
        else:
            run.try_save(users=DataUsers(), nodes=())

    async def add_copied_parts(self, run: BackupRun) -> None:
        await self._add_parts(run, self._manifest.parts[self._copies.parts_in_place :])

    async def _add_parts(self, run: BackupRun, parts: Sequence[BackupPart]) -> None:
        for part in parts:
            data = await self._copies.source(part)
            label = f"reading {part.name} on {data.node}"
            async with contextlib.aclosing(data.read(prefix=part.path, live=self._manifest.live)) as chunks:
                metered = run.metered(chunks, label, part.measurement.stream_bytes)
                self._contents[part.path] = await self._archive.add(part.path, metered)
            await self._copies.finish_part(part)
            for text in data.warnings:
                run.warn(f"{part.name}: {text}")

    async def complete(self, run: BackupRun) -> None:
        await self._check_against_earlier(run)
        await run.resources.aclose()
        if self._request.value("keep"):
            run.progress(f"verifying {os.path.basename(run.state.file)}")
            await keeping.verify_new(run.state.file)
        run.remember(committed=True)  # not saved: the backup may have filled the disk

    async def _check_against_earlier(self, run: BackupRun) -> None:
        """Raises ``BadCommand`` if that is better. The data, or the file, may have changed since the plan."""
        manifest = self._manifest
        snapshot = run.prepared.snapshot
        earlier = await read_earlier(run.state.file, manifest, self._request.earlier)
        if earlier is None or self._request.options.flag("replace"):
            return
        if objections := objections_to_copy(earlier, manifest, self._contents, self._archive.offset, snapshot):
            raise refusal(earlier, objections, manifest, snapshot)

    async def conclude(self, run: BackupRun) -> str:
        done = f"{self._manifest.name} backed up to {self._archive.name} ({size(self._archive.stored)})"
        if names := owners(to_pause(self._copies.writers)):
            done += f"; {listing(names)} paused for {_seconds(self._copies.paused_seconds)}"
        if removed := await self._remove_surplus(run):
            done += f"; {plural(removed, 'old backup')} removed"
        if self._start_error is not None:
            raise BackendError(f"{done}. {self._start_error}")
        return done

    async def _remove_surplus(self, run: BackupRun) -> int:
        new = keeping.NewBackup(run.state.file, self._manifest, self._contents, self._archive.offset)
        removed, warnings = await keeping.remove_surplus(self._request, new, run.state.surplus, run.prepared.snapshot)
        for text in warnings:
            run.warn(text)
        return removed


def _seconds(seconds: float) -> str:
    return f"{seconds:.1f} s" if seconds < 60 else duration(seconds)


async def _measured_again(run: BackupRun, part: BackupPart) -> BackupPart:
    data = NodeData(await run.cluster.engine_at(part.node), part.name, run.cluster.snapshot.node_name(part.node))
    measurement = await data.measure()
    return structs.replace(part, size=measurement.bytes, entries=measurement.entries)


async def _remove_partial(run: BackupRun) -> None:
    remove_partial(run.state.file, run.id)


async def _let_go(run: BackupRun) -> str:
    if run.state.writers:
        return await _unpause(run)
    users = run.state.users
    await start_in_order(run, users, run.state.depends_on)
    removed = {user.name for user in users.services if not await run.service(user.id)}
    names = [name for name in users.names if name not in removed]
    return f"Started again: {listing(names)}." if names else "Nothing stays stopped."


async def _unpause(run: BackupRun) -> str:
    """Each node does this by itself, unless its helper container was killed too."""
    unreached = []
    for node_id in sorted({writer.node for writer in run.state.paused}):
        try:
            await _unpause_on(run, node_id)
        except BackendError, TimeoutError:
            unreached.append(run.cluster.snapshot.node_name(node_id))
    if unreached:
        return f"{listing(unreached)} was not reached, and unpauses by itself after {MAX_SILENCE} s without contact."
    return "Nothing stays paused."


async def _unpause_on(run: BackupRun, node_id: str) -> None:
    async with asyncio.timeout(_UNPAUSE_TIMEOUT):
        engine = await engine_in_time(run.cluster, node_id)
        for writer in to_pause(run.state.paused, node_id):
            if nested(await inspect(engine, "containers", writer.id), "State", "Paused"):
                await engine.call("POST", f"/containers/{segment(writer.id)}/unpause")


async def _give_up(run: BackupRun) -> str:
    return f"{await _let_go(run)} Run the backup again."
