"""Renders the preview that the user sees before confirming a docker command.

It shows a summary, warnings, the values that change, the tasks that move and the command itself.
"""

from __future__ import annotations

import json
import os
from collections.abc import Sequence

from backends.change.diagnostic import format_diagnostic
from backends.change.effects import PredictedEffect
from backends.change.plan import Plan
from backends.change.plan_summary import ChangedValue, DeployAction, Effect, ServiceChange
from backends.change.predict.drain import DisplacedTasks, Drain
from backends.change.predict.quorum import ManagerCounts, QuorumChange
from backends.change.predict.summary import lost_volumes, mounted_at, when_deleted
from backends.change.stack_change import FileNote, Variable
from backends.change.steps import ApiCall
from backends.util import folders
from backends.util.redaction import redacted
from backends.util.wording import listing, plural, truncate_at_difference
from tui.text.fit import cut_line, line_width, wrap
from tui.text.span import BLANK, Line, line, muted
from tui.text.symbols import ACTION_MARKS, bullet, sym
from tui.views.details.sheet import grid, hanging_rows

#: Width of the label column, in cells.
LABEL_WIDTH = 12
#: Minimum width for tables with all of their columns.
FULL_TABLE_WIDTH = 90
#: Maximum number of rows for one message about a stack. Such messages may list many services or end with a command.
_STACK_ROWS = 20
#: Maximum number of rows for any other warning, which may end with its fix.
_WARNING_ROWS = 8


def plan_rows(plan: Plan, cells: int, *, with_command: bool = True) -> list[Line]:
    """Renders the body of the dialog that confirms a change: what would happen, warnings and the docker command."""
    limit = _STACK_ROWS if plan.services else 0
    return [
        BLANK,
        *_summary(plan, cells),
        *_listed_below(plan, cells),
        *_errors(plan, cells),
        *_warnings([text for text in plan.all_warnings if text not in plan.footnotes], cells, limit or _WARNING_ROWS),
        *(((row, "muted"),) for text in plan.notes for row in wrap(text, cells, limit=2)),
        *(_quorum(plan.quorum, cells) if plan.quorum is not None else ()),
        *_volumes(lost_volumes(plan.effects), cells),
        *_changes(plan.values, cells),
        *_services(plan.services, cells),
        *(_moves(plan.drain, cells) if plan.drain is not None else ()),
        *_alternatives(plan, cells),
        *_warnings(plan.footnotes, cells),
        BLANK,
        *(row for label, text in plan.facts for row in _fact(label, text, cells, limit or 4)),
        *(_fact("command", plan.redacted_command, cells) if with_command else ()),
        *_file_notes("No effect in Swarm", [note for note in plan.file_notes if not note.translated], cells),
        *_file_notes("Translated for Swarm", [note for note in plan.file_notes if note.translated], cells),
        *_variables(plan.variables, cells),
    ]


def _listed_below(plan: Plan, cells: int) -> list[Line]:
    """Renders a line such as ``Listed below: 2 Compose keys without effect, 3 variables``.

    In the preview of a stack deploy, these lists are at the very end. The line tells the user to scroll down to them.
    """
    translated = sum(note.translated for note in plan.file_notes)
    counts = (
        (len(plan.file_notes) - translated, "Compose key", " without effect"),
        (translated, "key", " translated for Swarm"),
        (len(plan.variables), "variable", ""),
    )
    text = ", ".join(f"{plural(count, noun)}{rest}" for count, noun, rest in counts if count)
    return hanging_rows(("Listed below: ", "muted"), text, cells) if text else []


def _file_notes(title: str, notes: Sequence[FileNote], cells: int) -> list[Line]:
    """Renders a section of notes about keys in Compose files, such as keys that Swarm ignores.

    The notes are grouped by file and sorted by line number.
    """
    out = section(title, plural(len(notes), "key"), cells) if notes else []
    paths = list(dict.fromkeys(note.file.path for note in notes if note.file is not None))
    names = [os.path.basename(path) for path in paths]
    for path, name in zip(paths, names, strict=True):
        shown = folders.abbreviate(path) if names.count(name) > 1 else "the input" if path == "-" else name
        out.append(cut_line(muted(shown), cells))
        located = [(note.file.line, note) for note in notes if note.file is not None and note.file.path == path]
        for number, note in sorted(located, key=lambda pair: pair[0]):
            out += hanging_rows((f"{number:4}  ", "muted"), f"{note.key} {note.message}", cells)
    unlocated = (note.text for note in notes if note.file is None)
    return [*out, *(row for text in unlocated for row in hanging_rows(("   -  ", "muted"), text, cells))]


def _variables(variables: Sequence[Variable], cells: int) -> list[Line]:
    if not variables:
        return []
    rows = [(var.name, var.value or muted("empty"), muted(var.origin)) for var in variables]
    out = section("Variables", plural(len(variables), "variable"), cells)
    return [*out, *grid(("NAME", "VALUE", "FROM"), rows, cells, "lll", "mml")]


def _summary(plan: Plan, cells: int) -> list[Line]:
    """Renders a summary of what a docker command will do, or the reason why dnet-tui will not run it."""
    if plan.refusal is not None:
        return hanging_rows(bullet("fail"), plan.refusal.message, cells, "strong bold", limit=3)
    # The quorum has a table of its own.
    texts = [text for text in plan.main if plan.quorum is None or text != plan.quorum.message]
    return [((row, ""),) for text in texts for row in wrap(text, cells, limit=4)]


def _errors(plan: Plan, cells: int) -> list[Line]:
    mark = bullet("fail")
    return [
        row for finding in plan.errors for row in hanging_rows(mark, format_diagnostic(finding), cells, "err", limit=3)
    ]


def _warnings(texts: Sequence[str], cells: int, limit: int = _WARNING_ROWS) -> list[Line]:
    out: list[Line] = [BLANK] if texts else []
    if len(texts) > 1:
        out.append(line(bullet("look"), (f"{len(texts)} warnings", "strong bold")))
    mark = (f"{sym('look')} " if len(texts) == 1 else "- ", "warn")
    return [*out, *(row for text in texts for row in hanging_rows(mark, text, cells, limit=limit))]


def section(title: str, right: str, cells: int) -> list[Line]:
    """Returns a blank row and a section heading line: ``── title ────────── right ──``."""
    left = f"── {title} "
    tail = f" {right} ──" if right and len(left) + len(right) + 6 < cells else ""
    thin = "─" * max(0, cells - line_width(((left, ""),)) - line_width(((tail, ""),)))
    return [BLANK, line(("── ", "line"), (title, "strong bold"), (f" {thin}", "line"), (tail, "muted"))]


def _quorum(change: QuorumChange, cells: int) -> list[Line]:
    def row(label: str, votes: ManagerCounts) -> tuple[str | Line, ...]:
        marks = sym("ok") * min(votes.managers, 9)
        spare = str(max(0, votes.fault_tolerance)) if votes.has_quorum else f"{sym('fail')} no quorum"
        style = "" if votes.has_quorum else "err"
        count = line((marks, "ok" if votes.has_quorum else "err"), f"  {votes.managers}")
        return (label, count, str(votes.needed), ((spare, style),))

    rows = [row("now", change.before), row("after", change.after)]
    return [BLANK, *grid(("", "MANAGERS", "NEEDED", "TOLERANCE"), rows, cells, "llll")]


_EFFECTS = {Effect.NONE: ("nothing restarts", "muted"), Effect.MOVES: ("tasks may move", "warn")}


def _changes(values: Sequence[ChangedValue], cells: int) -> list[Line]:
    """Renders a table of the settings that a docker command changes: old value, new value and effect on tasks."""
    if not values:
        return []
    rows = [_value_row(v, "", (_EFFECTS.get(v.effect, ("restarts", "warn")),), cells) for v in values]
    out = section("Changes", plural(len(values), "value"), cells)
    return [*out, *_value_grid(("SETTING", "FROM → TO", "TASKS"), rows, cells)]


#: A table row: its cells, and an optional full-width line of text to show below them.
_Row = tuple[tuple[str | Line, ...], str]


def _value_row(value: ChangedValue, indent: str, remark: Line, cells: int) -> _Row:
    """Builds the table row of a changed setting: ``old → new``.

    Long values go on a separate line below the row, trimmed to the part that differs.
    """
    setting, text, (before, after) = value.label, value.transition, value.sides
    if value.is_member:
        if len(indent + setting) <= cells // 2:
            return (f"{indent}{setting}", "added" if value.after else after, remark), ""
        setting = setting.removesuffix(f" {value.before or value.after}")
    if len(text) <= cells // 3:
        return (f"{indent}{setting}", text, remark), ""
    indent_below = f"{indent}  "
    if len(indent_below + text) > cells:
        text = " → ".join(truncate_at_difference(before, after, (cells - len(indent_below) - 3) // 2))
    return (f"{indent}{setting}", "", remark), f"{indent_below}{text}"


def _value_grid(heads: Sequence[str], rows: Sequence[_Row], cells: int) -> list[Line]:
    head, *lines = grid(heads, [row for row, _ in rows], cells, "lll", "mmr")
    out = [head]
    for shown, (_, below) in zip(lines, rows, strict=True):
        out += [shown, cut_line(((below, ""),), cells)] if below else [shown]
    return out


def _volumes(volumes: Sequence[PredictedEffect], cells: int) -> list[Line]:
    """Lists the anonymous volumes that will be deleted."""
    if not volumes:
        return []
    rows: list[tuple[str | Line, ...]] = [
        (volume.name[:12] or "name unknown", mounted_at(volume), ((when_deleted(volume), "err"),)) for volume in volumes
    ]
    out = section("Anonymous volumes", plural(len(volumes), "volume"), cells)
    return [*out, *grid(("VOLUME", "MOUNTED AT", "DATA"), rows, cells, "lll", "rmr")]


def _services(services: Sequence[ServiceChange], cells: int) -> list[Line]:
    """Renders what a stack deploy would do to each service, and which of the service's settings would change."""
    if not services:
        return []
    rows: list[_Row] = []
    for service in services:
        mark, style, _ = ACTION_MARKS[service.action]
        quiet = "muted" if service.action is DeployAction.UNCHANGED else ""
        name = line((f"{mark} ", style), (service.name, quiet or "strong bold"))
        rows.append(((name, ((service.action, quiet),), ((service.tasks, "warn" if service.stops else "muted"),)), ""))
        for value in service.values:
            lost: Line = ((f"{sym('look')} changed since deploy", "warn"),) if value.manually_changed else BLANK
            rows.append(_value_row(value, "    ", lost, cells))
    out = section("Services", "only these changes are applied", cells)
    return [*out, *_value_grid(("SERVICE", "FROM → TO", "TASKS"), rows, cells)]


def _moves(effects: Drain, cells: int) -> list[Line]:
    if not effects.moved:
        return []
    wide = cells >= FULL_TABLE_WIDTH
    heads = ("SERVICE", "TASKS", *(("MAY RUN ON",) if wide else ()), "LIKELY ON", "DOWNTIME", "NOTE")
    rows: list[tuple[str | Line, ...]] = []
    for moved in effects.moved:
        row: list[str | Line] = [((moved.service.name, "strong"),), str(len(moved.tasks))]
        if wide:
            row.append(listing(moved.destinations, 3) if moved.destinations else "")
        likely: str | Line = moved.destinations[0] if moved.destinations else ""
        if moved.stranded:
            likely = ((f"{sym('fail')} no node", "err"),)
        style = "warn" if not moved.other_tasks and not moved.stop_only else ""
        rows.append((*row, likely, ((moved.downtime, style),), _note(moved)))
    out = section("Rescheduled tasks", "estimate: the scheduler decides", cells)
    out += grid(heads, rows, cells, "lr" + "l" * (len(heads) - 2), "mr" + "r" * (len(heads) - 2))
    return out


def _note(moved: DisplacedTasks) -> Line:
    if moved.stop_only:
        return (("stops, not rescheduled", "muted"),)
    if moved.leaves_data:
        return ((f"{sym('fail')} data stays behind", "err"),)
    if moved.ports:
        return ((f"port {listing(moved.ports, 2)} moves too", "warn"),)
    total = moved.other_tasks + len(moved.tasks)
    return muted(f"{moved.other_tasks} of {total} tasks stay up") if moved.other_tasks else ()


def _alternatives(plan: Plan, cells: int) -> list[Line]:
    if plan.refusal is None or not plan.refusal.alternatives:
        return []
    out = section("Safe alternatives", "", cells)
    for number, alternative in enumerate(plan.refusal.alternatives, 1):
        out += hanging_rows((f"{number}  ", "accent"), alternative, cells, limit=2)
    return out


def _fact(label: str, text: str, cells: int, limit: int = 4) -> list[Line]:
    return hanging_rows((label.ljust(LABEL_WIDTH), "muted"), text, max(20 + LABEL_WIDTH, cells), limit=limit)


def request_rows(steps: Sequence[ApiCall], cells: int) -> list[Line]:
    """Renders the API requests of a docker command that has not run yet.

    First come the GET requests that were sent to prepare the command. Then come the requests that would change
    something. Secrets in JSON bodies are redacted.
    """
    reads = [step for step in steps if step.reads]
    writes = [step for step in steps if not step.reads]
    out: list[Line] = []
    if reads:
        out += section("Read requests already sent", "", cells)
        out += [cut_line(line(("GET    ", "muted"), step.path), cells) for step in reads]
    out += section("Requests to send, in order" if writes else "No requests to send", "", cells)
    for step in writes:
        out.append(cut_line(line((f"{step.method:<7}", "muted"), step.path), cells))
        if step.body is not None:
            text = json.dumps(redacted(step.body), indent=2, ensure_ascii=False)
            out += [line(("       ", ""), (row, "")) for row in text.splitlines()]
    return out
