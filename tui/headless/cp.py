"""``dnet-tui cp``: copies files between this machine and a container on any node."""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
import time

from backends.change.run.journal import Journal
from backends.operations.files.copying import copy_in, copy_out
from backends.operations.files.journaling import copy_line, journaled
from backends.operations.files.tree import CopyProgress
from backends.operations.files.writing import Declined, Overwrite
from tui.actions.copy_line import parse_copy
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.commands.containers import CpCommand
from tui.headless.find_container import Finder
from tui.headless.settle import ConnectedCluster
from tui.text.ago import size

_CLEAR_ROW = "\r\x1b[K"


async def run(connection: ConnectedCluster, args: CpCommand) -> int:
    """Runs ``cp`` and returns the exit code. Raises ``UsageError`` and ``BackendError``."""
    cluster = connection.cluster
    try:
        line = parse_copy((*["-L"] * args.follow_link, *["-a"] * args.archive, "--", *args.positionals))
    except ValueError as problem:
        raise UsageError(str(problem)) from None
    finder = Finder(cluster, args.timeout)
    container = await finder.find_one(line.name, args.node, stopped=True)
    name = finder.name(container)
    progress, terminal = CopyProgress(), asyncio.Lock()
    progress_task = asyncio.create_task(_show_progress(progress, terminal)) if os.isatty(2) and not args.quiet else None

    async def confirm(overwrite: Overwrite) -> None:
        async with terminal:
            if progress_task is not None:
                sys.stderr.write(_CLEAR_ROW)
            await _confirm(overwrite, line.name, args, connection.production and line.into)

    try:
        if line.into:
            changer = connection.changer(Journal(connection.journal_path))
            command = copy_line(changer, container, line.local, line.path, *line.flags)
            options = {"follow_link": line.follow_link, "archive": line.archive}
            work = copy_in(cluster, container, line.local, line.path, progress, confirm, **options)
            destination = f"{name}:" + await journaled(changer, container, command, work)
        else:
            destination = str(
                await copy_out(
                    cluster, container, line.path, line.local, progress, confirm, follow_link=line.follow_link
                )
            )
    except Declined as declined:
        raise UsageError(str(declined)) from None
    except asyncio.CancelledError as cancelled:
        plain.print_message(f"cancelled. {str(cancelled) or 'No partial copy remains.'}")
        raise
    except OSError as error:
        plain.print_message(f"{error} Nothing was copied.")
        return 1
    finally:
        if progress_task is not None:
            progress_task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await progress_task
    for text in progress.skipped:
        plain.print_message(f"skipped: {text}")
    if progress.warning:
        plain.print_message(progress.warning)
    if not args.quiet:
        plain.note(f"{size(progress.done)} copied to {destination}")
    return 0


async def _confirm(overwrite: Overwrite, name: str, args: CpCommand, production: bool) -> None:
    """Asks the user for confirmation before ``cp`` overwrites files. Raises ``Declined`` unless the user agrees.

    Confirmation is needed in two cases:

    - The files are in a container of a cluster that is marked production.
    - A file cannot be replaced atomically, so a failed copy would destroy it. A bind-mounted file is an example.
    """
    loss = " ".join(overwrite.messages(name))
    if production and args.confirm:
        if args.confirmation != name:
            raise Declined(f"--confirm must be {name}, because this cluster is marked production.")
    elif production or (overwrite.risk and not args.yes):
        why = "This cluster is marked production"
        if not plain.can_ask():
            need = f"{why}; it needs --confirm {name}" if production else "Cannot ask without a terminal; use --yes"
            raise Declined(f"{loss} {need}.")
        plain.note(loss)
        reply = await plain.prompt(f"{why}. Type {name}: " if production else "Overwrite in place? [y/N] ")
        if not (reply == name if production else reply.lower() in ("y", "yes")):
            raise Declined("cancelled; nothing was changed")


async def _show_progress(progress: CopyProgress, terminal: asyncio.Lock) -> None:
    """Updates a progress line on the terminal, and clears it at the end."""
    started = time.monotonic()
    try:
        while True:
            await asyncio.sleep(0.5)
            if not progress.done:
                started = time.monotonic()
            if not progress.done or terminal.locked():  # a prompt is open
                continue
            rate = progress.done / (time.monotonic() - started)
            of = f" of {size(progress.total)}" if progress.total else ""
            sys.stderr.write(f"{_CLEAR_ROW}{size(progress.done)}{of}, {size(rate)}/s")
            sys.stderr.flush()
    finally:
        sys.stderr.write(_CLEAR_ROW)
        sys.stderr.flush()
