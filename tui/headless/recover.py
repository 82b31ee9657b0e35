"""``dnet-tui recover``: handles multi-step changes, such as a stack deploy, that were interrupted halfway.

It lists them, or finishes, undoes or discards one of them.
"""

from __future__ import annotations

from backends.change.diagnostic import format_diagnostic
from backends.change.run.changer import Changer
from backends.change.run.interrupted import Unfinished, discard, find_unfinished
from backends.change.run.journal import Journal
from backends.change.run.planned import PlannedChange
from backends.change.run.recovery import prepare_recovery
from backends.change.run.unfinished import InUse, abandoned, folder_of
from backends.model import Kind
from backends.model.api import Json
from backends.state.findings import held_services
from backends.util.quoting import command_line
from backends.util.wording import listing
from tui.config.options import UsageError
from tui.headless import do, plain
from tui.headless.commands.changes import RecoverCommand
from tui.headless.plan import plan_rows
from tui.headless.settle import ConnectedCluster, RequiredData, settle
from tui.text.ago import stamp
from tui.text.clean import clean

_ACTIONS = ("finish", "undo", "discard")


def notice(connection: ConnectedCluster) -> None:
    """Warns on stderr about multi-step changes to this cluster that dnet-tui started but did not finish."""
    records, _ = abandoned(folder_of(Journal(connection.journal_path)))
    for record in records:
        if record.belongs_to(connection.cluster.snapshot):
            plain.print_message(
                f"{record.title} was interrupted and may be incomplete; run dnet-tui recover to finish or undo it."
            )


async def run(connection: ConnectedCluster, args: RecoverCommand) -> int:
    """Runs ``dnet-tui recover``, which handles docker commands that an earlier run left unfinished.

    It lists, finishes, undoes or discards them. Returns the exit code. Raises ``UsageError`` or ``BackendError``.
    """
    action, *ids = args.positionals or ("",)
    if (args.positionals and action not in _ACTIONS) or len(ids) > 1:
        raise UsageError("recover takes finish, undo or discard, and the ID of one change")
    await settle(connection.cluster, RequiredData(frozenset({Kind.NODE, Kind.SERVICE})), args.timeout)
    changer = connection.changer(do.journal_of(connection, args))
    changes, unreadable = await find_unfinished(changer)
    for path in unreadable:
        plain.print_message(f"{path} is damaged, or was written by another user or a newer dnet-tui; it is ignored.")
    if not action:
        for change in changes:
            await _show(changer, change, args.json)
        if not changes and not args.json:
            plain.write("No unfinished changes.\n")
        return do.FAILED if changes else 0
    changer.require_writable()
    if not changes and not ids:
        plain.print_message("no unfinished changes")
        return 0
    chosen = [change for change in changes if not ids or change.record.id == ids[0]]
    if len(chosen) != 1:
        available = listing([change.record.id for change in changes], 8) or "none"
        raise UsageError(f"recover {action} needs the ID of an unfinished change; available: {available}")
    if action == "discard":
        try:
            discard(changer, chosen[0])
        except InUse as error:
            plain.print_message(str(error))
            return do.FAILED
        plain.print_message(f"{chosen[0].record.title}: recovery record discarded; applied steps were not undone.")
        for service in held_services(connection.cluster.snapshot) if chosen[0].record.locks else ():
            why = command_line("dnet-tui why", service.name)
            plain.print_message(f"{service.name} stays stopped; {why} shows how to start it on its data.")
        return 0
    planned = await plan_recovery(changer, chosen[0], undo=action == "undo")
    if isinstance(planned, str):
        plain.print_message(planned)
        return do.FAILED
    return await do.confirm_and_send(planned, args, connection.production)


async def plan_recovery(changer: Changer, change: Unfinished, *, undo: bool) -> PlannedChange | str:
    request = change.request(undo=undo)
    if isinstance(request, str):
        return request
    planned = await prepare_recovery(changer, request)
    return planned if isinstance(planned, PlannedChange) else format_diagnostic(planned[0])


_FIELDS = {
    "id title time": "The change's ID, description and start",
    "steps[step]": "Such as `update service web`",
    "steps[state]": "`done`, `pending`, `sent` (interrupted while applying) or `undoing` (interrupted while undoing)",
    "finish[commands] undo[commands]": "The docker commands that it would run",
    "finish[impossible] undo[impossible]": "The steps that cannot run. They prevent finishing; an undo skips them",
    "finish[problem] undo[problem]": "The error that it would print, or empty",
}
JSON = {"One object per interrupted change. For `finish` and `undo`, see `do`": _FIELDS}


async def _show(changer: Changer, change: Unfinished, as_json: bool) -> None:
    record = change.record
    rows = [f"{record.id}  {record.title}, started {stamp(record.time)}: {change.summary}"]
    fields: dict[str, Json] = {
        "id": record.id,
        "title": record.title,
        "time": stamp(record.time),
        "steps": [{"step": step.what, "state": step.state.value} for step in record.steps],
    }
    for action, undo in (("finish", False), ("undo", True)):
        planned = await plan_recovery(changer, change, undo=undo)
        problem = planned if isinstance(planned, str) else ""
        commands, impossible = change.commands(undo=undo)
        fields[action] = {"commands": [c.line for c in commands], "impossible": [*impossible], "problem": problem}
        body = [planned] if isinstance(planned, str) else plan_rows(planned.whole.plan)
        rows += ["", f"dnet-tui recover {action} {record.id}", *(f"  {row}" for row in body)]
    if as_json:
        plain.record(fields)
    else:
        plain.write("".join(f"{clean(row)}\n" for row in (*rows, "")))
