"""Renders the confirmation of a change: a first screen that always fits, and its details."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from itertools import accumulate, zip_longest

from backends.change.effects import RiskLevel
from backends.change.outline import Outline, Row
from backends.change.plan import Plan
from backends.change.stack_change import FileNote, Variable
from backends.change.steps import ApiCall
from backends.util import folders
from backends.util.redaction import redacted
from backends.util.wording import plural, truncate_at_difference
from tui.text.fit import cut_line, fit, line_width, width, wrap, wrap_line, wrapped
from tui.text.names import share_width, shorten_names
from tui.text.span import BLANK, Line, line, muted
from tui.text.symbols import bullet, sym
from tui.views.details.sheet import grid, hanging_rows

#: Width of the label column, in cells.
LABEL_WIDTH = 12
#: Rows that a long table keeps, with its heading, before text gives way.
_MIN_TABLE = 5
_STYLES = {RiskLevel.NONE: "muted", RiskLevel.STOPS: "warn", RiskLevel.LOSES: "err"}
#: Items that are shown whole or not at all, each as its wrapped rows.
_Items = Sequence[Sequence[Line]]


def outline_rows(outline: Outline, cells: int, room: int | None = None, cursor: int = -1) -> list[Line]:
    """Renders losses, warnings, the table and the downtime in ``room`` rows. Without a limit, nothing is shortened.

    ``cursor`` is the index of the selected choice.
    """
    alerts = [hanging_rows(bullet("fail"), text, cells, "strong bold") for text in outline.losses]
    alerts += [hanging_rows(bullet("look"), text, cells) for text in outline.warnings]
    sentences = [wrapped(text, cells) for text in outline.sentences]
    downtime = _fact("downtime", outline.downtime, cells, "strong bold")
    facts = [_fact(label, text, cells) for label, text in outline.facts]
    heading, items = _table(outline.rows, cells, cursor, whole=True)
    needed = _height([*alerts, *sentences, heading, *items, *facts]) + 2
    left = needed if room is None else room - len(downtime)
    if room is not None and (needed > left or any(len(item) > 2 for item in items)):
        heading, items = _table(outline.rows, cells, cursor, whole=False)
    height = _height([heading, *items])
    top = _leading(alerts, left - min(height, 3) - bool(sentences), "warning")
    left -= len(top)
    text = _leading(sentences, left - min(height, max(_MIN_TABLE, left // 2)), "note")
    left -= len(text)
    gap = [BLANK] if left >= min(height, _MIN_TABLE) + 2 else []
    top, text = (top + text, []) if outline.leads else (top, text)
    left -= len(gap) * (bool(top) + bool(items)) + len(heading)
    first = max(0, cursor - max(0, left - 2)) if _height(items) > left else 0
    table = [*heading, *_leading(items[first:], left, "", first)]
    left -= len(table) - len(heading)
    blocks = (top, table, [*text, *downtime, *(_leading(facts, left, "note") if left > 0 else ())])
    return [row for block in blocks if block for row in (*gap, *block)][len(gap) :]


def _height(items: _Items) -> int:
    return sum(map(len, items))


def _leading(items: _Items, room: int, noun: str, skipped: int = 0) -> list[Line]:
    """Returns as many of the items as fit, and a row that counts the others."""
    if items and (skipped or _height(items) > room):
        count = sum(end < room for end in accumulate(map(len, items)))
        rest = len(items) - count + skipped
        text = f"{plural(rest, f'more {noun}')} in the details" if noun else f"{rest} more"
        items = [*items[:count], [((text, "warn bold" if noun == "warning" else "muted"),)]]
    return [row for item in items for row in item]


def _table(rows: Sequence[Row], cells: int, cursor: int, *, whole: bool) -> tuple[list[Line], _Items]:
    """Returns the heading and the rows. Long text is wrapped if ``whole`` is set, and otherwise shortened."""
    marks = {None: "", True: "  [x] ", False: "  [ ] "}
    flat = [pair for row in rows for pair in ((marks[row.chosen], row), *(("  ", child) for child in row.children))]
    heads = ("", "NOW", "AFTER", "")
    texts = [(mark + row.label, row.now, row.after, row.note) for mark, row in flat if row.after]
    sizes = [max(map(width, column)) for column in zip(heads, *texts, strict=True)]
    if not whole and all(row.risk is RiskLevel.NONE for _, row in flat):  # names matter more than harmless notes
        sizes[3] = min(sizes[3], max(cells // 5, cells - 6 - sum(sizes[:3])))
    sizes = share_width(sizes, cells - (6 if sizes[3] else 4))
    indent = max((len(mark) for mark, _ in flat), default=0)
    names = {} if whole else shorten_names((row.label for _, row in flat if row.after), sizes[0] - indent)

    def joined(parts: Sequence[str], *styles: str) -> Line:
        spans = (
            (f"{fit(text, size)}  ", style) for text, size, style in zip(parts, sizes, styles, strict=True) if size
        )
        *first, (last, style) = spans
        return (*first, (last.rstrip(), style))

    items = []
    for number, (mark, row) in enumerate(flat):
        if not row.after:  # a heading for the rows below it
            items.append(wrap_line(line((row.label, "strong bold"), (f"  {row.note}", _STYLES[row.risk])), cells))
            continue
        mark = sym("cursor") + mark[1:] if number == cursor else mark
        now, after = row.now, row.after
        if not whole and width(now) > sizes[1] and width(after) > sizes[2]:
            now, after = truncate_at_difference(now, after, min(sizes[1:3]))
        parts = zip(
            (names.get(row.label, row.label), now, after, row.note), (sizes[0] - len(mark), *sizes[1:]), strict=True
        )
        columns = [wrap(text, max(1, size)) if whole else [text] for text, size in parts]
        columns[0] = [(" " * len(mark) if n else mark) + text for n, text in enumerate(columns[0])]
        styles = ("accent bold" if number == cursor else "", "", "strong bold", _STYLES[row.risk])
        items.append([joined(each, *styles) for each in zip_longest(*columns, fillvalue="")])
    return [joined(heads, *["muted"] * 4)] if texts else [], items


def detail_rows(plan: Plan, outline: Outline, cells: int) -> list[Line]:
    """Renders the docker command, the whole outline, and what a deploy found in its files."""
    return [
        *_fact("command", plan.redacted_command, cells),
        BLANK,
        *outline_rows(outline, cells),
        *_file_notes("No effect in Swarm", [note for note in plan.file_notes if not note.translated], cells),
        *_file_notes("Translated for Swarm", [note for note in plan.file_notes if note.translated], cells),
        *_variables(plan.variables, cells),
    ]


def file_summary(plan: Plan, cells: int) -> list[Line]:
    """Counts what ``detail_rows`` lists: ``2 Compose keys without effect, 3 variables``."""
    translated = sum(note.translated for note in plan.file_notes)
    counts = (
        (len(plan.file_notes) - translated, "Compose key", " without effect"),
        (translated, "key", " translated for Swarm"),
        (len(plan.variables), "variable", ""),
    )
    return _fact("in details", ", ".join(f"{plural(n, noun)}{rest}" for n, noun, rest in counts if n), cells)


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


def section(title: str, right: str, cells: int) -> list[Line]:
    """Returns a blank row and a section heading line: ``── title ────────── right ──``."""
    left = f"── {title} "
    tail = f" {right} ──" if right and len(left) + len(right) + 6 < cells else ""
    thin = "─" * max(0, cells - line_width(((left, ""),)) - line_width(((tail, ""),)))
    return [BLANK, line(("── ", "line"), (title, "strong bold"), (f" {thin}", "line"), (tail, "muted"))]


def _fact(label: str, text: str, cells: int, style: str = "") -> list[Line]:
    return hanging_rows((label.ljust(LABEL_WIDTH), "muted"), text, max(20 + LABEL_WIDTH, cells), style)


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
        out += wrap_line(line((f"{step.method:<7}", "muted"), step.path), cells, indent=7)
        if step.body is not None:
            text = json.dumps(redacted(step.body), indent=2, ensure_ascii=False)
            out += [part for row in text.splitlines() for part in wrap_line(line(" " * 7, row), cells, indent=15)]
    return out
