"""``dnet-tui run``: runs a command in a temporary copy of a service, and removes the copy afterwards."""

from __future__ import annotations

import contextlib
import signal

from backends.change.run.changer import Changer
from backends.change.run.journal import ChangeStatus
from backends.change.run.one_off import OneOff, plan_one_off
from backends.model import Kind
from backends.operations.exec_results import exit_code_for
from backends.util.errors import BackendError
from tui.headless import plain
from tui.headless.commands.containers import RunCommand
from tui.headless.do import confirm, journal_of
from tui.headless.execute.exec import attach, build_request, warn_of_unread_input
from tui.headless.find_container import node_id, resolve_name
from tui.headless.plan import USAGE_ERROR
from tui.headless.settle import ConnectedCluster, RequiredData, settle

_KINDS = frozenset({Kind.NODE, Kind.SERVICE})


async def run(connection: ConnectedCluster, args: RunCommand) -> int:
    """Runs ``dnet-tui run``: starts a temporary copy of a service, runs a command in it, and removes the copy.

    Returns the command's exit code. Raises ``UsageError`` and ``BackendError``.
    """
    cluster, request = connection.cluster, build_request(args)
    snapshot = (await settle(cluster, RequiredData(_KINDS, _KINDS), args.timeout)).snapshot
    service = resolve_name(snapshot, args.target, (Kind.SERVICE,))
    changer = connection.changer(journal_of(connection, args))
    copy = await plan_one_off(changer, service.id, request, node_id(snapshot, args.node))
    if not await _confirmed(copy, changer, args, connection.production):
        plain.print_message("cancelled; nothing was sent")
        return USAGE_ERROR
    await cluster.engine_at(copy.node_id)  # fail before creating the copy if its node is unreachable
    try:
        await copy.start(request, _show_progress)
        session = await copy.open(request)
    except BaseException as error:
        await _remove(copy)
        if not isinstance(error, BackendError):
            raise
        plain.print_error(error)
        return exit_code_for(error)
    try:
        code = await attach(session, request, f"the {copy.name}", outlives=False)
        if code == 128 + signal.SIGKILL and await copy.is_gone():
            plain.print_message(f"the {copy.name} was removed while the command was running")
        return code
    finally:
        await _remove(copy)
        await session.close()
        warn_of_unread_input(args)


async def _confirmed(copy: OneOff, changer: Changer, args: RunCommand, production: bool) -> bool:
    confirmed, plan = False, copy.prepared.plan
    try:
        confirmed = await confirm(plan, args, production, in_full=True)
    finally:
        if not confirmed:
            with contextlib.suppress(OSError):  # nothing was sent
                changer.record_unsent(copy.prepared, ChangeStatus.CANCELLED)
    if confirmed and (args.yes or args.confirm):
        for text in plan.all_warnings:
            plain.print_message(text)
    return confirmed


def _show_progress(text: str) -> None:
    """Prints a progress message to stderr if dnet-tui runs on a terminal.

    In a script, nothing is printed, so that progress messages do not mix with the stderr of the user's command.
    """
    if plain.can_ask():
        with contextlib.suppress(OSError):
            plain.note(text)


async def _remove(copy: OneOff) -> None:
    """Removes the temporary service copy that was created to run the user's command.

    An error is printed instead of raised, so that dnet-tui still exits with the exit code of the user's command.
    """
    try:
        await copy.clean_up()
    except BackendError as error:
        with contextlib.suppress(OSError):  # the terminal may be gone
            plain.print_error(error)
