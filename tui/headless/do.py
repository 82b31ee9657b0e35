"""``do``: runs a docker command and waits until it has converged."""

from __future__ import annotations

import contextlib
import os
import sys
from dataclasses import replace
from pathlib import Path

from backends import folders
from backends.api import Json
from backends.change.container.run_requests import ContainerRun
from backends.change.diagnostic import said
from backends.change.plan import Plan, Verdict
from backends.change.run.batch import Batch
from backends.change.run.journal import Ending, Journal
from backends.change.run.outcome import Outcome
from backends.change.run.report import ChangeResult
from backends.change.run.together import AllOrNone
from backends.change.run.watch import Goal, wanted
from backends.change.verbs import verb_of
from tui.cli import UsageError
from tui.headless import plain
from tui.headless.arguments import Arguments
from tui.headless.plan import WRONG, plan_rows, prepare, print_usage
from tui.headless.settle import ConnectedCluster
from tui.text.clean import clean

#: Exit codes: it was refused or fails, its outcome is not known.
FAILED, UNKNOWN = 1, 3
_CODES = {Ending.DONE: 0, Ending.TAKEN: 0, Ending.UNKNOWN: UNKNOWN, Ending.CANCELLED: WRONG}


async def run(connection: ConnectedCluster, given: Arguments) -> int:
    """Runs ``do``; the exit code. Raises ``UsageError`` and ``BackendError``."""
    if print_usage(given):
        return 0
    prepared = await prepare(connection, given, journal_of(connection, given))
    if prepared is None:
        return WRONG
    return await confirm_and_send(Batch((prepared,), prepared[1]), given, connection.production)


def journal_of(connection: ConnectedCluster, given: Arguments) -> Journal:
    """The user's journal; the demo's is in memory."""

    async def without_journal(error: OSError) -> bool:
        """Decides whether to send a change that the journal will miss."""
        if given.without_journal:
            plain.say(f"{error} This change is not recorded in the journal.")
            return True
        return _is_terminal() and _ask(f"{error} Send it without a journal entry? [y/N] ") in ("y", "yes")

    path = None if connection.demo else Path(folders.state(), "journal.jsonl")
    return Journal(path, without_journal)


async def confirm_and_send(batch: Batch, given: Arguments, production: bool) -> int:
    """Makes one change, or all parts of an ``AllOrNone``; the exit code."""
    changer, prepared = batch.parts[0][0], batch.whole
    plan = prepared.plan
    if prepared.changes:
        changer.refuse()
        if plan.errors and not plan.fatal:
            for finding in plan.errors:
                plain.say(said(finding))
            return FAILED
        agreed = False
        try:
            agreed = _agreed(plan, given, production)
        finally:
            if not agreed:
                _note_cancelled(batch)
        if not agreed:
            plain.say("cancelled; nothing was sent")
            return WRONG
    if prepared.changes or prepared.compiled.ignored:
        for text in plan.warned:
            plain.say(text)

    def progress(text: str) -> None:
        if not given.json:
            with contextlib.suppress(OSError):  # the terminal may be gone, and the change has to go on
                plain.note(text)

    watched: list[Goal] = []

    def taken(_: Outcome, goals: tuple[Goal, ...]) -> None:
        watched.extend(goals)
        changer.cluster.watch(wanted(watched))

    try:
        if isinstance(batch, AllOrNone):
            end = await batch.make(progress, taken)
        else:
            end = await changer.apply(prepared, progress, override=plan.fatal, taken=taken)
    except OSError as error:
        plain.say(f"{error} Nothing was sent; --without-journal sends it anyway.")
        return FAILED
    for warning in end.outcome.warnings:
        if warning not in plan.warned:
            plain.say(warning)
    if prepared.changes or not end.good:
        _show_end(end, given)
    elif verb_of(plan.request).prints is None:
        _show_end(replace(end, ending=Ending.DONE, sentence=plan.sentence.rstrip(".")), given)
    if end.good and isinstance(plan.request, ContainerRun):
        progress("It runs in the background; its exit code is not checked.")
    _show_secrets(end.outcome)
    return _CODES.get(end.ending, FAILED)


def _agreed(plan: Plan, given: Arguments, production: bool) -> bool:
    """Asks at the terminal as far as the plan requires; true to send it. Raises ``UsageError`` without a terminal."""
    if plan.fatal or (production and plan.verdict >= Verdict.CONFIRM):
        return _agreed_by_name(plan, given)
    if plan.verdict is Verdict.DO or given.yes:
        return True
    if not _is_terminal():
        sentence = plan.sentence[0].lower() + plan.sentence[1:]
        raise UsageError(f"{plan.title}: {sentence} There is no terminal to ask; use --yes")
    if plan.verdict is Verdict.CONFIRM:
        _note_plan(plan)
        return _ask(f"{plan.title}? Type yes: ") == "yes"
    return _ask(f"{plan.sentence} Continue? [y/N] ") in ("y", "yes")


def _agreed_by_name(plan: Plan, given: Arguments) -> bool:
    why = "it would leave the swarm without a majority" if plan.fatal else "this context is marked production"
    if given.confirm:
        if given.confirm != plan.typed:
            raise UsageError(f"--confirm has to be {plan.typed}, since {why}")
        return True
    if not _is_terminal():
        instead = ", not --yes" if given.yes else ""
        raise UsageError(f"{plan.title}: {why}; it needs --confirm {plan.typed}{instead}")
    _note_plan(plan)
    return _ask(f"{why[0].upper()}{why[1:]}. Type {plan.typed}: ", exactly=True) == plan.typed


def _note_plan(plan: Plan) -> None:
    for row in plan_rows(plan):
        plain.note(row)


def _is_terminal() -> bool:
    return os.isatty(0) and os.isatty(2)


def _ask(question: str, *, exactly: bool = False) -> str:
    sys.stderr.write(clean(question))
    sys.stderr.flush()
    answer = sys.stdin.readline().strip()
    return answer if exactly else answer.lower()


def _note_cancelled(batch: Batch) -> None:
    """Records in the journal that it was not confirmed; an error here is only shown."""
    try:
        batch.note(Ending.CANCELLED)
    except OSError as error:
        plain.say(str(error))


def _show_end(end: ChangeResult, given: Arguments) -> None:
    if given.json:
        plain.record(
            {
                "outcome": end.ending.value,
                "text": end.sentence,
                "seconds": round(end.seconds, 1),
                "ids": list[Json](end.outcome.ids),
            }
        )
    elif end.good:
        plain.write(clean(end.sentence) + "\n")
    else:
        plain.say(end.text)


def _show_secrets(outcome: Outcome) -> None:
    """Join lines, keys and certificates that the docker CLI prints of the same line; with ``-q`` the token alone."""
    for name in ("worker", "manager", "unlock-key", "certificate", *outcome.request.subjects):
        text = outcome.shown.get(name, "")
        if text and name in ("worker", "manager") and outcome.request.options.flag("quiet"):
            text = text.partition("--token ")[2].partition(" ")[0]
        if text:
            plain.write(text if text.endswith("\n") else f"{text}\n")
