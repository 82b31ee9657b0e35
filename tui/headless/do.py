"""``dnet-tui do``: runs a docker command and waits until the cluster reaches the requested state."""

from __future__ import annotations

import sys
from dataclasses import replace

from backends.change.diagnostic import format_diagnostic
from backends.change.pins.writes import pin_text
from backends.change.plan import ConfirmationLevel, Plan
from backends.change.run.bound import Prepared
from backends.change.run.dispatch import single_change
from backends.change.run.executor import Observer
from backends.change.run.journal import ChangeStatus, Journal
from backends.change.run.outcome import Outcome
from backends.change.run.planned import PlannedChange
from backends.change.run.report import ChangeResult
from backends.change.run.watch import Goal, interest_for
from backends.change.verbs import verb_of
from backends.model.api import Json
from backends.util.wording import listing
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.commands.spec import ChangeCommand, SwarmCommand, VerbCommand, WithConfirmation
from tui.headless.commands.stacks import StackCommand
from tui.headless.failure import record_error
from tui.headless.plan import USAGE_ERROR, file_report, is_for_stack, pin_remarks, plan_rows, prepare, print_usage
from tui.headless.progress import ProgressPrinter
from tui.headless.settle import ConnectedCluster
from tui.text.clean import clean

#: Exit codes for a change that was refused or failed, and for one whose outcome is unknown.
FAILED, UNKNOWN = 1, 3
_CODES = {
    ChangeStatus.DONE: 0,
    ChangeStatus.ACCEPTED: 0,
    ChangeStatus.UNKNOWN: UNKNOWN,
    ChangeStatus.CANCELLED: USAGE_ERROR,
}


async def run(connection: ConnectedCluster, args: VerbCommand) -> int:
    """Runs ``dnet-tui do``, which previews a docker command, asks for confirmation and runs it.

    Returns the exit code. Raises ``UsageError`` and ``BackendError``.
    """
    if print_usage(args):
        return 0
    prepared = await prepare(connection, args, journal_of(connection, args))
    if prepared is None:
        return USAGE_ERROR
    batch = single_change(*prepared)
    if not (args.yes or args.confirm or connection.readonly) and await _accepts_pins(batch.whole):
        batch = batch.with_pins()
    return await confirm_and_send(batch, args, connection.production)


async def _accepts_pins(prepared: Prepared) -> bool:
    if prepared.pinned is None or not plain.can_ask():
        return False
    for text in prepared.plan.all_warnings:
        if text not in prepared.pinned.plan.all_warnings:
            plain.print_message(text)
    question = f"Pin to the data (--pin-data): keep {pin_text(prepared.pinned.compiled.pins)}?"
    if not prepared.recommends_pins:
        return await plain.agrees(f"{question} Two tasks could then write to the same files.")
    return (await plain.prompt(f"{question} [Y/n] ")).lower() not in ("n", "no")


def journal_of(connection: ConnectedCluster, args: SwarmCommand) -> Journal:
    """Returns the journal.

    It is a file in the user's state directory. For the simulated swarm (``--demo``), it is kept in memory.
    """

    async def without_journal(error: OSError) -> bool:
        """Returns whether to run a docker command that could not be recorded in the journal."""
        if args.without_journal:
            plain.print_message(f"{error} This change is not recorded in the journal.")
            return True
        return plain.can_ask() and await plain.agrees(f"{error} Send it without a journal entry?")

    return Journal(connection.journal_path, without_journal)


async def confirm_and_send(batch: PlannedChange, args: ChangeCommand, production: bool) -> int:
    """Runs the docker commands in ``batch``, after confirmation if needed, and prints the result.

    Returns the exit code.
    """
    changer, prepared = batch.parts[0][0], batch.whole
    plan = prepared.plan
    for_stack = is_for_stack(plan)
    shows_plan = for_stack and prepared.changes and not plan.errors and _prompts(plan, args, production)
    if for_stack and not shows_plan:
        # Warn that an image has no digest only if the command will actually change something.
        warnings = (
            text
            for text in plan.all_warnings
            if prepared.compiled.writes or text not in prepared.compiled.digest_warnings
        )
        for text in (*file_report(plan), *warnings):
            plain.print_message(text)
    if prepared.changes:
        changer.require_writable()
    if plan.errors and not plan.fatal and (prepared.changes or not plan.request.is_docker):
        return _fail(args, FAILED, *map(format_diagnostic, plan.errors))
    for text in () if shows_plan else pin_remarks(plan):
        plain.print_message(text)
    if prepared.changes:
        confirmed = False
        try:
            _require_data_decision(plan, args, production)
            confirmed = await confirm(plan, args, production, in_full=for_stack or batch.can_cancel)
        finally:
            if not confirmed:
                _note_cancelled(batch)
        if not confirmed:
            return _fail(args, USAGE_ERROR, "cancelled; nothing was sent")
    if (prepared.changes or prepared.compiled.ignored or prepared.compiled.outdated) and not for_stack:
        for text in plan.all_warnings:
            plain.print_message(text)

    progress = ProgressPrinter(quiet=args.json)
    watched: list[Goal] = []

    def on_accepted(_: Outcome, goals: tuple[Goal, ...]) -> None:
        watched.extend(goals)
        changer.cluster.watch(interest_for(watched))

    try:
        result = await batch.execute(Observer.of(progress, on_accepted))
    except OSError as error:
        return _fail(args, FAILED, f"{error} Nothing was sent; --without-journal sends it anyway.")
    finally:
        progress.erase()
    for warning in result.outcome.warnings:
        if warning not in plan.all_warnings:
            plain.print_message(warning)
    stack = prepared.compiled.stack
    revision = stack.number if stack is not None and result.outcome.revision else None
    if prepared.changes or prepared.compiled.unchanged or not result.ok:
        _show_result(result, args, revision)
    elif verb_of(plan.request).fetch_output is None:
        _show_result(replace(result, status=ChangeStatus.DONE, message=plan.message.rstrip(".")), args, revision)
    if result.ok and (note := verb_of(plan.request).script_note):
        progress(note)
    _show_secrets(result.outcome)
    return _CODES.get(result.status, FAILED)


def _fail(args: ChangeCommand, code: int, *texts: str) -> int:
    for text in texts:
        plain.print_message(text)
    record_error("\n".join(texts), as_json=args.errors_as_json and args.json)
    return code


def _require_data_decision(plan: Plan, args: WithConfirmation, production: bool) -> None:
    """Raises ``UsageError`` if nobody would see what happens to local data."""
    undecided = [row.name for row in plan.rows if row.needs_decision]
    if undecided and not _prompts(plan, args, production):
        choices = " or ".join(f"--local-data {choice}" for choice in plan.request.flags["local-data"].choices)
        has = "have" if undecided[1:] else "has"
        raise UsageError(f"{listing(undecided, 8)} {has} local data, and would stop; add {choices}, and see --plan")


def _needs_name(plan: Plan, production: bool) -> bool:
    return plan.fatal or (production and plan.verdict >= ConfirmationLevel.CONFIRM)


def _prompts(plan: Plan, args: WithConfirmation, production: bool) -> bool:
    """Returns whether the user will be asked on the terminal to confirm the planned change."""
    is_settled = (
        args.confirmation if _needs_name(plan, production) else args.yes or plan.verdict is ConfirmationLevel.DO
    )
    return not is_settled and plain.can_ask()


async def confirm(plan: Plan, args: WithConfirmation, production: bool, *, in_full: bool = False) -> bool:
    """Asks the user to confirm a docker command if it needs confirmation, and returns whether to proceed.

    For a high-risk command, the full preview is printed before the question. With ``in_full``, lower-risk commands get
    the full preview too. Raises ``UsageError`` if confirmation is needed and there is no terminal.
    """
    if _needs_name(plan, production):
        return await _confirm_by_name(plan, args)
    if plan.verdict is ConfirmationLevel.DO or args.yes:
        return True
    if not plain.can_ask():
        message = plan.message if plan.request.is_docker else " ".join(plan.main)
        review = ", or --plan to see the changes" if isinstance(args, StackCommand) else ""
        raise UsageError(
            f"{plan.title}: {message[0].lower()}{message[1:]} Cannot ask without a terminal; use --yes{review}"
        )
    if plan.verdict is ConfirmationLevel.CONFIRM:
        _note_plan(plan)
        return (await plain.prompt(f"{plan.title}? Type yes: ")).lower() == "yes"
    if in_full:
        _note_plan(plan)
        return await plain.agrees(f"{plan.title}?")
    return await plain.agrees(f"{plan.message} Continue?")


async def _confirm_by_name(plan: Plan, args: WithConfirmation) -> bool:
    why = "the swarm would lose quorum" if plan.fatal else "this cluster is marked production"
    if args.confirm:
        if args.confirmation != plan.confirmation_text:
            raise UsageError(f"--confirm must be {plan.confirmation_text}, because {why}")
        return True
    if not plain.can_ask():
        instead = ", not --yes" if args.yes else ""
        raise UsageError(f"{plan.title}: {why}; it needs --confirm {plan.confirmation_text}{instead}")
    _note_plan(plan)
    return await plain.prompt(f"{why[0].upper()}{why[1:]}. Type {plan.confirmation_text}: ") == plan.confirmation_text


def _note_plan(plan: Plan) -> None:
    for row in plan_rows(plan):
        plain.note(row)


def _note_cancelled(batch: PlannedChange) -> None:
    """Records in the journal that the user cancelled the commands. Prints an error if the write fails."""
    try:
        batch.record_unsent(ChangeStatus.CANCELLED)
    except OSError as error:
        plain.print_message(str(error))


_FIELDS = {
    "seconds": "",
    "outcome": (
        "Exit code 0: `done` (converged) or `taken` (accepted, with `-d`). 1: `refused` (by the engine), `conflict` "
        "(someone else changed it first) or `failing` (applied, but not converged; Swarm may keep retrying). 3: "
        "`unknown` (no response, `stop` with a task on a node that is down, or `update-images` with some images "
        "unchecked). `error` if nothing was sent: 1 after a failed validation or journal write, 2 if invalid or not "
        "confirmed"
    ),
    "text": "The outcome or error as a sentence",
    "ids": "Of the created objects",
    "revision": "The stack revision that was recorded, or `null`",
    "causes": "For each service that failed, an object with `name`, `cause` and `message`, as in `why`",
}
JSON = {"One object, unless interrupted. With `--plan`, see `plan`": _FIELDS}


def _show_result(result: ChangeResult, args: ChangeCommand, revision: int | None) -> None:
    success = f"{result.message.rstrip('.')}. {result.hint}" if result.hint else result.message
    if args.json:
        plain.record(
            {
                "outcome": result.status.value,
                "text": success if result.ok else result.message,
                "seconds": round(result.seconds, 1),
                "ids": list[Json](result.outcome.ids),
                "revision": revision,
                "causes": [
                    {"name": name, "cause": known.cause, "message": known.sentence}
                    for name, known in result.causes.items()
                ],
            }
        )
    elif result.ok:
        plain.write(clean(success) + "\n")
    else:
        first, *rest = result.lines if sys.stderr.isatty() else [result.text]
        plain.print_message(first)
        for text in rest:
            plain.note(text)


def _show_secrets(outcome: Outcome) -> None:
    """Prints the secret output of a command, such as a join token or unlock key, as the docker CLI does.

    A join token is printed as a full ``docker swarm join`` command, or alone with ``--quiet``.
    """
    for name in ("worker", "manager", "unlock-key", "certificate", *outcome.request.subjects):
        text = outcome.output.get(name, "")
        if text and name in ("worker", "manager") and outcome.request.options.flag("quiet"):
            text = text.partition("--token ")[2].partition(" ")[0]
        if text:
            plain.write(text if text.endswith("\n") else f"{text}\n")
