"""``dnet-tui revisions``: lists the stored versions (revisions) of a stack, or compares two of them."""

from __future__ import annotations

import re
import time
from collections.abc import Sequence

from backends.change.cli.flag_error import BadCommand
from backends.change.deploy.rollback import chosen_revision
from backends.change.diagnostic import with_suggestion
from backends.change.plan_summary import DeployAction, ServiceChange
from backends.change.stack.drift import drift_of
from backends.change.stack.revisions import Revision, RevisionStatus, StackState, differences, read_stack
from backends.model import Kind
from backends.model.api import Json
from backends.util.errors import BackendError
from backends.util.redaction import redacted_text
from backends.util.wording import listing
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.commands.stacks import RevisionsCommand
from tui.headless.service_changes import service_rows
from tui.headless.settle import ConnectedCluster, RequiredData, settle
from tui.text.ago import age, stamp
from tui.text.clean import clean
from tui.text.span import Line

#: Exit code if one of the listed revisions cannot be read.
_PARTIAL = 3
_TITLES = ("REVISION", "CURRENT", "STATUS", "AGE", "BY", "CHANGES")
_TONES: dict[str, str] = {RevisionStatus.FAILED: "err", RevisionStatus.UNCONFIRMED: "warn"}
_Changes = Sequence[ServiceChange]


async def run(connection: ConnectedCluster, args: RevisionsCommand) -> int:
    """Runs ``dnet-tui revisions`` and returns the exit code. Raises ``UsageError`` and ``BackendError``."""
    if len(args.positionals) not in (1, 2, 3):
        raise UsageError("revisions needs a stack, and at most two numbers: dnet-tui revisions STACK [N [M]]")
    stack, *numbers = args.positionals
    for number in numbers:
        if not re.fullmatch(r"[0-9]{1,9}", number):
            raise UsageError(f"{number} is not a revision number; use a number such as 3")
    await settle(connection.cluster, RequiredData(frozenset(), frozenset({Kind.SERVICE})), args.timeout)
    state = await read_stack(connection.cluster.engine, stack)
    if not state.revisions and not state.services:
        raise UsageError(f"Nothing found in stack: {stack}; dnet-tui stacks lists the stacks")
    if numbers:
        _compare(state, [_readable(state, number) for number in numbers], args.json)
        return 0
    if not state.revisions:
        plain.print_message(f"{stack} has no revisions; dnet-tui records one with each deploy")
    elif args.json:
        for revision in state.revisions:
            changes = state.changes_of(revision)
            plain.record(_record(state, revision, changes))
    else:
        _show_table(state, connection.style)
    unreadable = [revision for revision in state.revisions if revision.problem]
    for revision in unreadable:
        plain.print_message(_unreadable(state, revision))
    return _PARTIAL if unreadable else 0


def _unreadable(state: StackState, revision: Revision) -> str:
    return f"Revision {revision.number} of {state.name} cannot be read: {revision.problem}."


def _readable(state: StackState, number: str) -> Revision:
    for revision in state.revisions:
        if revision.number == int(number) and revision.problem:
            raise BackendError(_unreadable(state, revision))
    try:
        return chosen_revision(state, number)
    except BadCommand as refused:
        raise UsageError(with_suggestion(str(refused), refused.errors[0].suggestion)) from None


def _compare(state: StackState, revisions: Sequence[Revision], as_json: bool) -> None:
    """Prints the differences between two revisions of a stack.

    If ``revisions`` has only one entry, that revision is compared with the running services.
    """
    old, new = revisions[0], revisions[1] if revisions[1:] else None
    changes = differences(old.data.services, state.specs if new is None else new.data.services)
    target = "the running services" if new is None else f"revision {new.number}"
    if as_json:
        for change in changes:
            plain.record(_change_record(change))
    elif changes:
        _show_changes(f"{state.name}, from revision {old.number} to {target}:", changes)
    else:
        plain.write(clean(f"{state.name}: no difference between revision {old.number} and {target}.") + "\n")


def _show_table(state: StackState, style: plain.Style) -> None:
    now, rows = time.time(), list[list[Line]]()
    for revision in state.revisions:
        changes = state.changes_of(revision)
        words = (
            (str(revision.number), ""),
            ("*" if revision is state.newest else "", "bold"),
            (revision.status, _TONES.get(revision.status, "")),
            (age(revision.created, now), ""),
            (revision.data.user, ""),
        )
        cells: list[Line] = [(("_".join(text.split()) or "-", color),) for text, color in words]
        rows.append([*cells, ((_summary(state.name, revision, changes), "err" if revision.problem else ""),)])
    plain.table(_TITLES, rows, style, "lllr")
    drift = drift_of(state)
    for cause, changes in (
        ("Drift: changed by hand", drift.by_hand),
        ("Rolled back after a failed update", drift.rolled_back),
    ):
        if changes:
            plain.write("\n")
            _show_changes(f"{cause} since revision {state.revisions[-1].number}:", changes)


def _summary(stack: str, revision: Revision, changes: _Changes | None) -> str:
    """Summarises one deploy of a stack in a line: the action, the affected services, and their changed settings.

    Example: ``deploy: changed web (image); created cache``.
    """
    if revision.problem:
        return f"cannot be read: {revision.problem}"
    action = redacted_text(revision.data.action) or "-"
    if changes is None:
        return action
    groups: dict[DeployAction, list[str]] = {}
    for change in changes:
        groups.setdefault(change.action, []).append(change.summary(stack))
    return (
        f"{action}: {'; '.join(f'{what} {listing(names)}' for what, names in groups.items()) or 'no service changed'}"
    )


def _show_changes(heading: str, changes: _Changes) -> None:
    plain.write("".join(f"{clean(row)}\n" for row in (heading, *service_rows(changes))))


_CHANGE_FIELDS = {
    "service values[setting before after]": "",
    "action": "`created`, `changed` or `removed`",
}


_FIELDS = {
    "revision current status created user action command": "",
    "changes": "From the previous revision, as below; `null` if either is unreadable or deleted",
    "drift": "The manual changes since the current revision, as below; `null` for older ones",
    "problem": "Why it cannot be read",
}
JSON = {"One object per revision": _FIELDS, "With N, one object per service": _CHANGE_FIELDS}


def _record(state: StackState, revision: Revision, changes: _Changes | None) -> dict[str, Json]:
    def records(service_changes: _Changes | None) -> Json:
        return None if service_changes is None else [_change_record(change) for change in service_changes]

    return {
        "revision": revision.number,
        "current": revision is state.newest,
        "status": revision.status,
        "created": stamp(revision.created),
        "user": revision.data.user,
        "action": redacted_text(revision.data.action),
        "command": redacted_text(revision.data.command),
        "problem": revision.problem,
        "changes": records(changes),
        "drift": records(drift_of(state).by_hand if revision is state.newest and not revision.problem else None),
    }


def _change_record(change: ServiceChange) -> dict[str, Json]:
    values: Json = [{"setting": each.label, "before": each.before, "after": each.after} for each in change.values]
    return {"service": change.name, "action": change.action.value, "values": values}
