"""Compares the output of one command run in several containers or nodes, grouping identical outputs."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from difflib import SequenceMatcher
from itertools import zip_longest

from backends.operations.exec_results import ExecResult, ResultGroup, grouped
from backends.util.sequences import common_prefix_length
from tui.text.ago import plural, size
from tui.text.clean import clean
from tui.text.fit import cut_line, fit, wrap, wrapped
from tui.text.span import BLANK, Line, line
from tui.text.symbols import state
from tui.views.details.sheet import commas, grid

#: Minimum column width in cells.
MIN_COLUMN_WIDTH = 36
#: Maximum number of lines compared per output; diffing more would be too slow.
MAX_LINES = 2000
#: Group labels; the most common output is ``A``.
NAMES = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"


@dataclass(frozen=True, slots=True)
class ComparedLine:
    """One row in a comparison of a command's output on several replicas or nodes.

    ``texts`` has one line from each output, or ``None`` for an output that lacks this line.
    """

    texts: tuple[str | None, ...]

    @property
    def differs(self) -> bool:
        """True unless the line is the same in all the command outputs being compared."""
        return len(set(self.texts)) > 1


def group_label(number: int) -> str:
    """Returns the label for a group of identical command outputs: ``A`` to ``Z``, then ``A2`` and so on."""
    return NAMES[number % 26] + (str(number // 26 + 1) if number >= 26 else "")


def output_lines(result: ExecResult) -> list[str]:
    """Returns the lines of a command's stdout and then its stderr, with terminal control characters neutralised."""
    rows = [clean(text) for text in result.stdout.decode("utf-8", "replace").splitlines()]
    rows += [f"2> {clean(text)}" for text in result.stderr.decode("utf-8", "replace").splitlines()]
    if result.problem:
        rows.append(f"({clean(result.problem)})")
    return rows[:MAX_LINES]


def align_lines(columns: Sequence[Sequence[str]]) -> list[ComparedLine]:
    """Aligns the lines of several outputs with those of the first output, as ``diff`` does.

    An extra line in one output therefore does not make all later lines differ.
    """
    if not columns:
        return []
    first = list(columns[0])
    aligned: list[list[str | None]] = []
    inserted: list[dict[int, list[str]]] = []
    for column in columns[1:]:
        own: list[str | None] = [None] * len(first)
        more: dict[int, list[str]] = {}
        for _, a1, a2, b1, b2 in SequenceMatcher(None, first, list(column), autojunk=False).get_opcodes():
            pairs = min(a2 - a1, b2 - b1)
            own[a1 : a1 + pairs] = column[b1 : b1 + pairs]
            if b2 - b1 > pairs:
                more.setdefault(a1 + pairs - 1 if pairs else a1 - 1, []).extend(column[b1 + pairs : b2])
        aligned.append(own)
        inserted.append(more)
    rows: list[ComparedLine] = []
    for at in range(-1, len(first)):
        if at >= 0:
            rows.append(ComparedLine((first[at], *(own[at] for own in aligned))))
        rows += [ComparedLine((None, *texts)) for texts in zip_longest(*(more.get(at, []) for more in inserted))]
    return rows


def executed_results(results: Sequence[ExecResult]) -> list[ExecResult]:
    """Filters out the results of commands that never ran, for example because the node was unreachable.

    Their empty output would otherwise count as a difference when the outputs are compared.
    """
    return [result for result in results if result.code is not None or result.stdout or result.stderr]


def output_rows(results: Sequence[ExecResult], cells: int, *, differing: bool) -> list[Line]:
    """Renders a side-by-side comparison of one command's output from several containers or nodes.

    With ``differing``, lines that all outputs share are hidden.
    """
    groups = grouped(executed_results(results))
    if not groups:
        return _table(results, groups, cells)
    across = max(1, min(len(groups), (cells + 3) // (MIN_COLUMN_WIDTH + 3)))
    out: list[Line] = []
    if len(groups) == 1 or across == 1:
        for number, group in enumerate(groups):
            out += _single_output(number, group, cells, groups[0] if number and differing else None)
    else:
        rest = list(range(1, len(groups)))
        while rest:
            band, rest = [0, *rest[: across - 1]], rest[across - 1 :]
            out += _band(band, groups, cells, differing)
    return [*out, *_table(results, groups, cells)]


def _head(number: int, group: ResultGroup) -> Line:
    count = len(group.results)
    return line((f"{group_label(number)}  ", "accent bold"), (plural(count, "result"), "strong bold"))


def _target_names(group: ResultGroup) -> str:
    return ", ".join(result.label for result in group.results)


def _single_output(number: int, group: ResultGroup, cells: int, baseline: ResultGroup | None) -> list[Line]:
    rows = output_lines(group.result)
    common = set(output_lines(baseline.result)) if baseline is not None else set()
    body: list[Line] = [((text, ""),) for row in rows if row not in common for text in wrap(row, cells)]
    who = wrapped(_target_names(group), cells, "muted")
    return [_head(number, group), *who, BLANK, *(body or [(("no output", "faint"),)]), BLANK]


def _band(band: Sequence[int], groups: Sequence[ResultGroup], cells: int, differing: bool) -> list[Line]:
    width = (cells - 3 * (len(band) - 1)) // len(band)
    rows = align_lines([output_lines(groups[number].result) for number in band])
    heads = [_head(number, groups[number]) for number in band]
    targets = [cut_line(((_target_names(groups[number]), "muted"),), width) for number in band]
    shown = [row for row in rows if row.differs] if differing else rows
    body = [_side_by_side([_cell(row, number) for number in range(len(band))], width) for row in shown]
    differ = sum(row.differs for row in rows)
    note = f"{plural(len(rows), 'line')}, {differ} differ{'s' if differ == 1 else ''}"
    return [
        _side_by_side(heads, width),
        _side_by_side(targets, width),
        _side_by_side([BLANK] * len(band), width),
        *body,
        ((note, "muted"), ("; identical lines are grey", "faint")),
        BLANK,
    ]


def _cell(row: ComparedLine, number: int) -> Line:
    text = row.texts[number]
    if text is None:
        return ()
    if not row.differs:
        return ((text, "muted"),)
    if number == 0:
        return ((text, "strong on_selx"),)
    first = row.texts[0]
    if text == first:
        return ((text, "on_selx"),)
    return tuple((part, "strong on_selx bold underline" if other else "on_selx") for part, other in _parts(first, text))


def _parts(first: str | None, text: str) -> list[tuple[str, bool]]:
    """Splits ``text`` into (substring, differs) pairs, to highlight where it differs from the line ``first``.

    Comparing ``v1.3.0`` with ``v1.2.0`` gives ``[("v1.", False), ("3", True), (".0", False)]``. Everything between the
    common prefix and the common suffix counts as different.
    """
    if not first:
        return [(text, True)]
    start = common_prefix_length(first, text)
    end = len(text) - common_prefix_length(first[start:][::-1], text[start:][::-1])
    return [part for part in ((text[:start], False), (text[start:end], True), (text[end:], False)) if part[0]]


def _side_by_side(cells: Sequence[Line], width: int) -> Line:
    out: list[tuple[str, str]] = []
    for number, cell in enumerate(cells):
        if number:
            out.append((" │ ", "line"))
        out += fit(cut_line(cell, width), width)
    return tuple(out)


def _table(results: Sequence[ExecResult], groups: Sequence[ResultGroup], cells: int) -> list[Line]:
    number_of = {id(result): number for number, group in enumerate(groups) for result in group.results}
    on_nodes = not any(result.node for result in results)
    rows: list[list[Line | str]] = []
    for result in results:
        number = number_of.get(id(result))
        errors = plural(len(result.stderr.splitlines()), "line") if result.stderr else ""
        cut = f"{size(result.skipped)} omitted" if result.skipped else ""
        note = result.problem or commas(errors, cut)
        exit_ = _exit(result.code)
        node: list[Line | str] = [] if on_nodes else [result.node]
        rows.append([result.name, "" if number is None else group_label(number), exit_, *node, ((note, "muted"),)])
    heads = ("Nodes", "output", "exit", "stderr") if on_nodes else ("Replicas", "output", "exit", "node", "stderr")
    return grid(heads, rows, cells)


def _exit(code: int | None) -> Line:
    if code is None:
        return state("unreachable", "not run")
    return state("failed" if code else "ready", str(code))
