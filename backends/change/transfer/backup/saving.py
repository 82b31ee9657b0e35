"""Plans and runs ``dnet-tui backup``: stop the writers, write the archive, start them again."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Mapping
from dataclasses import dataclass, replace

from msgspec import structs

from backends.change.procedure_state import ProcedureState
from backends.change.run.procedure import ProcedureRun, Remaining
from backends.change.transfer.archive.earlier import read_earlier
from backends.change.transfer.archive.files import remove_partial, writing
from backends.change.transfer.archive.manifest import Manifest
from backends.change.transfer.archive.members import Contents
from backends.change.transfer.backup.comparing import (
    objections_to_copy,
    refusal,
)
from backends.change.transfer.downtime import check_stopped, start_in_order, stop
from backends.change.transfer.requests import Backup
from backends.change.transfer.users import (
    DataUsers,
    restart_effects,
)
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


async def forward(run: ProcedureRun[BackupState]) -> str:
    if run.resumed:
        return f"{await back(run)} Run the backup again."
    assert isinstance(run.request, Backup)
    assert run.request.manifest is not None
    manifest, users = run.request.manifest, run.state.users
    async with writing(run.state.file, run.id) as archive:
        await archive.begin(structs.replace(manifest, created=time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())))
        if not manifest.live:
            await stop(run, users)
        archived = {}
        for part in manifest.parts:
            data = NodeData(await run.cluster.engine_at(part.node), part.name, manifest.nodes[part.node].hostname)
            label = f"reading {part.name} on {data.node}"
            async with contextlib.aclosing(data.read(prefix=part.path, live=manifest.live)) as chunks:
                metered = run.metered(chunks, label, part.measurement.stream_bytes)
                archived[part.path] = await archive.add(part.path, metered)
            for text in data.warnings:
                run.warn(f"{part.name}: {text}")
        if not manifest.live:
            await check_stopped(run, users)
        await _check_copy(run.request, manifest, archived, archive.offset, run.prepared.snapshot)
    run.state = replace(run.state, committed=True)  # not saved: the backup may have filled the disk
    done = f"{manifest.name} backed up to {archive.name} ({size(archive.offset)})"
    await start_in_order(run, users, run.state.depends_on, f"{done}.")
    return done


async def back(run: ProcedureRun[BackupState]) -> str:
    remove_partial(run.state.file, run.id)
    await start_in_order(run, users := run.state.users, run.state.depends_on)
    removed = {user.name for user in users.services if not await run.service(user.id)}
    names = [name for name in users.names if name not in removed]
    return f"Started again: {listing(names)}." if names else "Nothing stays stopped."


def remaining(state: BackupState, undo: bool) -> Remaining:
    starts = f"Starts {listing(state.users.names, 8)} again. " * bool(state.users.names)
    return Remaining((f"{starts}Removes any partial file; a backup cannot be resumed.",), restart_effects(state.users))
