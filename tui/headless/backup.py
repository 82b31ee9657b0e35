"""``dnet-tui backup`` and ``dnet-tui restore``: what they need beyond other changes to run in a pipe and from cron."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Callable

from backends.change.line import parse_line
from backends.change.run.interrupted import find_unfinished
from backends.change.run.unfinished import abandoned, folder_of
from backends.change.transfer.requests import Backup, Restore
from backends.model import Kind
from backends.util.errors import BackendError
from backends.util.quoting import join
from tui.config.options import UsageError
from tui.headless import do, plain, recover, stack
from tui.headless.commands.data import ArchiveCommand, BackupCommand, RestoreCommand
from tui.headless.settle import ConnectedCluster, RequiredData, settle


async def run(connection: ConnectedCluster, args: BackupCommand) -> int:
    if args.plan:
        return await stack.run(connection, args)
    if args.has_pipe and os.isatty(1):
        raise UsageError("a backup cannot be written to a terminal; name a file, or use a pipe")
    with contextlib.redirect_stdout(sys.stderr):
        await _undo_interrupted(connection, args, lambda request: isinstance(request, Backup))
    with contextlib.redirect_stdout(sys.stderr if args.has_pipe else sys.stdout):
        return await stack.run(connection, args)


async def restore(connection: ConnectedCluster, args: RestoreCommand) -> int:
    if args.has_pipe and os.isatty(0):
        raise UsageError("a backup cannot be read from a terminal; name a file, or use a pipe")
    if not args.plan and _is_rehearsal(parse_line(join(args.words))):
        try:
            with contextlib.redirect_stdout(sys.stderr):
                await _undo_interrupted(connection, args, _is_rehearsal)
        except BackendError as error:  # what is left is not in the new rehearsal's way
            plain.print_error(error)
    return await stack.run(connection, args)


def _is_rehearsal(request: object) -> bool:
    return isinstance(request, Restore) and request.options.flag("rehearse")


async def _undo_interrupted(
    connection: ConnectedCluster, args: ArchiveCommand, is_alike: Callable[[object], bool]
) -> None:
    """Cleans up after killed commands of the same kind. Under cron, nobody is there to run ``recover``."""
    changer = connection.changer(do.journal_of(connection, args))
    if not abandoned(folder_of(changer.journal))[0]:
        return
    await settle(connection.cluster, RequiredData(frozenset({Kind.NODE, Kind.SERVICE})), args.timeout)
    for change in (await find_unfinished(changer))[0]:
        if is_alike(parse_line(change.record.steps[0].line)):
            plain.print_message(f"{change.record.title} was interrupted earlier; cleaning up first.")
            if not isinstance(planned := await recover.plan_recovery(changer, change, undo=True), str):
                await do.confirm_and_send(planned, args, connection.production)
