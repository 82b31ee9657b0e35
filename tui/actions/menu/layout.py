"""Arranges the action menu's entries in columns."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from tui.actions.menu.entries import Distance, MenuEntry
from tui.text.clean import clean
from tui.text.columns import GAP
from tui.text.fit import cut_text, fit, line_width, width
from tui.text.names import shorten_line, shorten_names
from tui.text.span import BLANK, Line

#: The rows of a column. A heading or gap has no entry.
Column = list[tuple[Line, MenuEntry | None]]
_VALUE_WIDTH = 8
#: If space is short, a longer entry loses its value.
_TERSE_WIDTH = 18


def column_width(column: Column) -> int:
    return max((line_width(row) for row, _ in column), default=0) + GAP


def in_sections(
    sections: Sequence[Sequence[MenuEntry]], cells: int, height: int, *, terse: bool = False
) -> list[Column]:
    """Packs the sections into columns, which exceed ``height`` only if there is no other way to fit in ``cells``."""
    blocks = [_block(section, terse) for section in sections]
    widths = [min(cells, column_width(block)) for block in blocks]

    def pack(columns: list[list[int]], at: int) -> Iterator[list[list[int]]]:
        too_wide = sum(max(widths[block] for block in column) for column in columns) - 1 > cells
        if too_wide or any(sum(len(blocks[block]) + 1 for block in column) - 1 > height for column in columns):
            return
        if at == len(blocks):
            yield columns
            return
        yield from pack([*columns, [at]], at + 1)
        for target in columns:
            yield from pack([[*column, at] if column is target else column for column in columns], at + 1)

    while (packed := next(pack([], 0), None)) is None:
        if not terse:
            return in_sections(sections, cells, height, terse=True)
        height += 2
    return [[row for block in column for row in ((BLANK, None), *blocks[block])][1:] for column in packed]


def _block(entries: Sequence[MenuEntry], terse: bool) -> Column:
    key_width = min(2, max(len(entry.key) for entry in entries))
    rows: Column = [(((entries[0].section.upper(), "accent bold"),), None)]
    for entry in entries:
        dim = "" if entry.applies is True else "faint"
        row = (f"{entry.key:{key_width}} " if key_width else "", dim or "strong bold"), (entry.action.title, dim)
        valued = (*row, (_value(entry), "muted"))
        rows.append((row if dim or (terse and line_width(valued) > _TERSE_WIDTH) else valued, entry))
    return rows


def _value(entry: MenuEntry) -> str:
    action = entry.action
    if action.value is None or entry.distance is Distance.OTHER_LIST or (action.kinds and entry.context.targets[1:]):
        return ""
    return f" {cut_text(clean(action.value(entry.context)), _VALUE_WIDTH)}".rstrip()


def as_results(entries: Sequence[MenuEntry], cells: int) -> Column:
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
