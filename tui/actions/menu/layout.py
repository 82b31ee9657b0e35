"""Arranges the action menu's entries in columns."""

from __future__ import annotations

from collections.abc import Sequence

from tui.actions.menu.entries import Distance, Entry
from tui.text.clean import clean
from tui.text.columns import GAP
from tui.text.fit import cut_text, fit, line_width, width
from tui.text.names import shorten_line, shorten_names
from tui.text.span import BLANK, Line

#: The rows of a column. A heading or gap has no entry.
Column = list[tuple[Line, Entry | None]]
_VALUE_WIDTH = 8


def column_width(column: Column) -> int:
    return max((line_width(row) for row, _ in column), default=0) + GAP


def in_sections(sections: Sequence[Sequence[Entry]], cells: int) -> list[Column]:
    """Returns the lowest arrangement that fits in ``cells``. Each section goes to the first column with room."""
    blocks = [_block(section) for section in sections]
    height = max(map(len, blocks), default=0)
    while True:
        columns: list[Column] = []
        for block in blocks:
            if column := next((one for one in columns if len(one) + len(block) < height), None):
                column.extend([(BLANK, None), *block])
            else:
                columns.append([*block])
        if len(columns) < 2 or sum(map(column_width, columns)) - 1 <= cells:
            return columns
        height += 1


def _block(entries: Sequence[Entry]) -> Column:
    key_width = min(2, max(len(entry.key) for entry in entries))
    rows: Column = [(((entries[0].section.upper(), "accent bold"),), None)]
    for entry in entries:
        row = (f"{entry.key:{key_width}} " if key_width else "", "strong bold"), (entry.action.title, "")
        rows.append(((*row, (_value(entry), "muted")), entry))
    return rows


def _value(entry: Entry) -> str:
    action = entry.action
    if action.value is None or entry.distance is Distance.OTHER_LIST or (action.kinds and entry.context.targets[1:]):
        return ""
    return f" {cut_text(clean(action.value(entry.context)), _VALUE_WIDTH)}".rstrip()


def as_results(entries: Sequence[Entry], cells: int) -> Column:
    key_width = max(len(entry.key) for entry in entries)
    note_width = min(cells // 2, max(width(entry.note) for entry in entries))
    titles = shorten_names([entry.action.title for entry in entries], cells - key_width - note_width - 2 * GAP)
    title_width = max(map(width, titles.values())) + GAP
    rows: Column = []
    for entry in entries:
        dim = "" if entry.applies is True else "faint"
        key, title = f"{entry.key:{key_width}} ", fit(titles[entry.action.title], title_width)
        note = shorten_line(((entry.note, dim or "muted"),), cells - 1 - width(key + title))
        rows.append((((key, dim or "strong bold"), (title, dim), *note), entry))
    return rows
