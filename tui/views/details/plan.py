"""Renders the confirmation of a change: a first screen that always fits, and its details."""

from __future__ import annotations

import json
import os
import re
import sys
from bisect import bisect
from collections.abc import Iterable, Sequence
from difflib import SequenceMatcher
from itertools import accumulate, zip_longest

from backends.change.effects import RiskLevel
from backends.change.outline import Outline, Row, removals
from backends.change.plan import Plan
from backends.change.stack_change import FileNote, Variable
from backends.change.steps import ApiCall
from backends.util import folders
from backends.util.redaction import redacted
from backends.util.wording import plural, truncate_at_difference
from tui.text.fit import cut_line, fit, line_width, width, wrap, wrap_line, wrapped
from tui.text.names import share_width, shorten_line, shorten_name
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

    def lost(texts: Iterable[str]) -> list[list[Line]]:
        return [hanging_rows(bullet("fail"), text, cells, "strong bold") for text in texts]

    rows, losses = outline.rows, lost(outline.losses)
    warnings = [hanging_rows(bullet("look"), text, cells) for text in outline.warnings]
    sentences = [wrapped(text, cells) for text in outline.sentences]
    downtime = _fact("downtime", outline.downtime, cells, "strong bold")
    facts = [_fact(label, text, cells) for label, text in outline.facts]
    left = (sys.maxsize if room is None else room) - len(downtime)
    others = [row for row in rows if not row.removes]
    least = min(_table_height(others), 3)
    lead = min(_height(sentences), 3 if outline.leads else 1)
    free = left - _height(losses) - min(_height(warnings), left // 4) - lead - least
    # A sentence holds more names than the table, where long settings would also squeeze them.
    if (removed := len(rows) - len(others)) >= free or (room and any(not row.after for row in others)):
        names = bisect(range(1, min(removed, cells * left) + 1), free, key=lambda n: _height(lost(removals(rows, n))))
        rows, losses = others, [*lost(removals(rows, names)), *losses]
    elif removed:
        least += removed + 1
    height = _table_height(rows)
    top = _leading(losses, left - bool(warnings) - bool(sentences) - bool(rows), "loss", "err bold")
    top += _leading(warnings, left - len(top) - min(least, height) - lead, "warning", "warn bold")
    left -= len(top)
    text = _leading(sentences, max(min(lead, left - least), left - min(height, max(least, _MIN_TABLE, left // 2))))
    left -= len(text)
    gap = [BLANK] if left >= height + 2 else []
    top, text = (top + text, []) if outline.leads else (top, text)
    left -= len(gap) * (bool(top) + bool(rows))
    table = _table(rows, cells, cursor, left - (bool(facts) and left > height))
    left -= len(table)
    blocks = (top, table, [*text, *downtime, *(_leading(facts, left) if left > 0 else ())])
    return [row for block in blocks if block for row in (*gap, *block)][len(gap) :]


def _height(items: _Items) -> int:
    return sum(map(len, items))


def _table_height(rows: Sequence[Row]) -> int:
    return sum(1 + len(row.children) for row in rows) + any(row.after or row.children for row in rows)


def _leading(items: _Items, room: int, noun: str = "note", style: str = "muted") -> list[Line]:
    """Returns as many of the items as fit, and a row that counts the others."""
    if _height(items) > max(1, room):
        count = sum(end < room for end in accumulate(map(len, items)))
        rest = plural(len(items) - count, f"more {noun}", f"more {noun}es" * noun.endswith("s"))
        items = [*items[:count], [((f"{rest} in the details", style),)]]
    return [row for item in items for row in item]


def _table(rows: Sequence[Row], cells: int, cursor: int, room: int) -> list[Line]:
    """Shows as many rows as fit. Long text is wrapped while there is room left, and then shortened."""
    marks = {None: "  " * (cursor >= 0), True: "  [x] ", False: "  [ ] "}
    flat = [pair for row in rows for pair in ((marks[row.chosen], row), *(("  ", child) for child in row.children))]
    spare = room - _table_height(rows)
    count = max(room - 2, int(cursor >= 0)) if rows and spare < 0 else len(flat)
    first = max(0, cursor + 1 - count)
    shown = flat[first : first + count]
    measured = [pair for pair in (shown if cursor < 0 else flat) if pair[1].after]  # scrolling moves no column
    heads, labels = ("", "NOW", "AFTER", ""), {row.label for _, row in measured}
    texts = [(mark + row.label, row.now, row.after, row.note) for mark, row in measured]
    sizes = [max(map(width, column)) for column in zip(heads, *texts, strict=True)]
    if spare < count and all(row.risk is RiskLevel.NONE for _, row in flat):  # names matter more than harmless notes
        sizes[3] = min(sizes[3], max(cells // 5, cells - 6 - sum(sizes[:3])))
    sizes = share_width(sizes, cells - (6 if sizes[3] else 4))
    out = [_joined(heads, sizes, ["muted"] * 4)] if texts else []
    for number, (mark, row) in enumerate(shown, first):
        if row.after:
            mark = sym("cursor") + mark[1:] if number == cursor else mark
            styles = ("accent bold" if number == cursor else "", "", "strong bold", _STYLES[row.risk])
            lent = max(0, min(sizes[1] - max(1, width(row.now)), width(mark + row.label) - sizes[0])) * row.is_setting
            own = (sizes[0] + lent, sizes[1] - lent, *sizes[2:])  # a long key takes the room that its value leaves
            parts = zip((row.label, row.now, row.after, row.note), (own[0] - len(mark), *own[1:]), strict=True)
            columns = [wrap(text, max(1, size)) for text, size in parts]
            if max(map(len, columns)) > max(1, spare + 1):
                values = [[fit(row.now, own[1], truncate="m")], [fit(row.after, own[2], truncate="m")]]
                if row.is_setting and width(row.now) > own[1] and width(row.after) > own[2]:
                    values = _differences(row.now, row.after, min(own[1:3]), max(1, spare + 1))
                columns = [[_label(row, own[0] - len(mark), labels)], *values, [row.note]]
            columns[0] = [(" " * len(mark) if n else mark) + text for n, text in enumerate(columns[0])]
            item = [_joined(each, own, styles) for each in zip_longest(*columns, fillvalue="")]
        else:  # a heading for the rows below it
            heading = line((row.label, "strong bold"), (f"  {row.note}", _STYLES[row.risk]))
            item = whole if len(whole := wrap_line(heading, cells)) <= spare + 1 else [shorten_line(heading, cells)]
        out += item
        spare -= len(item) - 1
    return [*out, muted(f"{len(flat) - count} more")] if count < len(flat) else out


def _differences(now: str, after: str, cells: int, room: int) -> list[list[str]]:
    """Returns two columns with a row for each line or word that differs. Those beyond ``room`` are counted."""
    old, new = (re.split(r"\s*\n\s*" if "\n" in now.strip() else r"[,;\s]+", value) for value in (now, after))
    edits = [edit for edit in SequenceMatcher(None, old, new).get_opcodes() if edit[0] != "equal"]
    pairs = [pair for _, a, b, c, d in edits for pair in zip_longest(old[a:b], new[c:d], fillvalue="")]
    pairs = [(f"…{was}", f"…{will}") for was, will in pairs] if pairs[1:] else [(now, after)]
    rows = [truncate_at_difference(*pair, cells) for pair in pairs[:room]]
    if pairs[room:]:
        more = f" +{len(pairs) - room} more"
        was, will = truncate_at_difference(*pairs[room - 1], max(2, cells - len(more)))
        rows[-1] = (was, will + more)
    return [list(column) for column in zip(*rows, strict=True)]


def _joined(parts: Sequence[str], sizes: Sequence[int], styles: Sequence[str]) -> Line:
    *first, (last, style) = ((f"{fit(text, n)}  ", s) for text, n, s in zip(parts, sizes, styles, strict=True) if n)
    return (*first, (last.rstrip(), style))


def _label(row: Row, cells: int, among: set[str]) -> str:
    """Unlike a host name, a setting keeps both ends, if they set it apart: ``label traefik…tls.certresolver``."""
    ends = fit(row.label, cells, truncate="m")
    is_clear = row.is_setting and sum(fit(other, cells, truncate="m") == ends for other in among) == 1
    return ends if is_clear else shorten_name(row.label, cells, among)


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
