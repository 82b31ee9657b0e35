"""Renders table rows as lines: which columns fit, the header, and each row from its spec."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import Any, NamedTuple

from msgspec import Struct

from tui.tables.spec import Column, RenderContext, TableSpec
from tui.text.fit import fit, head, line_width, width, wrap_line
from tui.text.span import Line, Span, restyle

#: Cells left of the first column: the cursor bar and the mark.
LEFT = 2
#: Cells right of the last column; the last of them is the scroll bar's.
RIGHT = 2
GAP = 2
#: Maximum indentation of the lines below a row.
INDENT = 8
_GAP: Span = (" " * GAP, "")
#: Indentation where only the row under the cursor has lines below it.
OPENED = 4
#: Panes narrower than this use a column's ``narrow`` width.
NARROW = 100
#: Minimum width of flexible columns: those cut in the middle or at the start (names, images) grow and shrink.
MIN_WIDTH = 8


class Slot(NamedTuple):
    """A column with its position and width."""

    column: Column[Any]
    x: int
    width: int


def place_columns(spec: TableSpec[Any], cells: int, wide: bool, first: str = "") -> tuple[Slot, ...]:
    """Returns the columns that fit into ``cells``, based on the width alone, never on content.

    Wide columns are dropped first, then others by ``drop``, then those in the group of column ``first``, and that one
    last. Columns that are never dropped shrink as a last resort.
    """
    group = next((column.group for column in spec.columns if column.id == first), "")
    room = cells - LEFT - RIGHT
    narrow = cells < NARROW
    shown = [column for column in spec.columns if wide or not column.wide or (group and column.group == group)]

    def size(column: Column[Any]) -> int:
        if narrow and column.narrow is not None:
            return column.narrow
        return column.width or max(MIN_WIDTH, len(column.title))

    def needed() -> int:
        return sum(size(column) for column in shown) + GAP * (len(shown) - 1)

    victims = [column for column in reversed(spec.columns) if column.wide and not column.keep]
    victims += sorted(
        (column for column in spec.columns if not column.wide and not column.keep), key=lambda column: column.drop
    )
    if group:
        victims.sort(key=lambda column: (column.group == group, column.id == first))
    for victim in victims:
        if needed() <= room:
            break
        if victim in shown:
            shown.remove(victim)
    sizes = _stretch(shown, [size(column) for column in shown], room - needed())
    out: list[Slot] = []
    x = LEFT
    for column, cells_of in zip(shown, sizes, strict=True):
        out.append(Slot(column, x, cells_of))
        x += cells_of + GAP
    return tuple(out)


def _stretch(columns: Sequence[Column[Any]], sizes: list[int], spare: int) -> list[int]:
    """Gives spare cells to the fill column, else to names and images up to twice their width.

    Missing cells are taken from the same columns, in that order.
    """
    rest = [index for index, column in enumerate(columns) if column.width == 0]
    soft = [index for index, column in enumerate(columns) if column.cut != "r" and column.width]
    if spare > 0 and rest:
        sizes[rest[0]] += spare
        return sizes
    if rest:
        reclaimed = min(-spare, max(0, sizes[rest[0]] - MIN_WIDTH))
        sizes[rest[0]] -= reclaimed
        spare += reclaimed
    first = list(sizes)
    while spare and soft:
        for index in tuple(soft):
            step = 1 if spare > 0 else -1
            if spare == 0:
                break
            if sizes[index] + step > first[index] * 2 or sizes[index] + step < min(MIN_WIDTH, first[index]):
                soft.remove(index)
                continue
            sizes[index] += step
            spare -= step
    return sizes


def head_line(slots: Sequence[Slot], sort: str, up: bool) -> Line:
    """Returns the header: muted uppercase titles, with the sort column in the accent colour and followed by an
    arrow.
    """
    out: list[Span] = []
    at = 0
    for column, x, size in slots:
        title = head(column.title.upper(), size)
        start = x + (size - width(title) if column.align == "r" else 0)
        by = bool(sort) and column.id == sort
        text = title + (("▴" if up else "▾") if by else "")
        out += [(" " * (start - at), ""), (text, "accent" if by else "muted")]
        at = start + width(text)
    return tuple(out)


class RenderedRow(Struct, frozen=True, dict=True):
    """Rendered row: its cells (each as wide as its slot) and the lines below it, without cursor and mark."""

    cells: tuple[Line, ...]
    under: tuple[Line, ...]

    @cached_property
    def plain_line(self) -> Line:
        """Its first line without cursor, mark or change highlight."""
        return first_line(self, (" ", ""), (" ", ""), "", "", frozenset())


def expands_on_cursor(spec: TableSpec[Any], cells: int) -> bool:
    """True where only the row under the cursor has lines below it."""
    return spec.expanded is not None and cells < NARROW


def under_room(spec: TableSpec[Any], slots: Sequence[Slot], cells: int) -> tuple[int, int]:
    """Returns the start and width of the lines below a row: from the second column, at most ``INDENT``, to the
    margin.
    """
    x = OPENED if expands_on_cursor(spec, cells) else min(slots[1].x, INDENT) if len(slots) > 1 else LEFT + GAP
    return x, max(1, cells - x - RIGHT)


def under_lines(
    spec: TableSpec[Any], row: Any, ctx: RenderContext, slots: Sequence[Slot], cells: int
) -> tuple[Line, ...]:
    """Lines below a row; one that is too long is wrapped, never cut."""
    render_under = spec.expanded if expands_on_cursor(spec, cells) else spec.under
    if render_under is None:
        return ()
    room = under_room(spec, slots, cells)[1]
    out: list[Line] = []
    for line in render_under(row, ctx, room):
        if line_width(line) > room:
            out.extend(wrap_line(line, room))
        else:
            out.append(line)
    return tuple(out)


def lines_needed(spec: TableSpec[Any], rows: Iterable[Any], ctx: RenderContext, cells: int) -> int:
    """Returns the lines that rows need at a width.

    If only the cursor row is expanded, room is reserved for the tallest, so that nothing below the list moves with the
    cursor.
    """
    slots = place_columns(spec, cells, False)
    below = [len(under_lines(spec, row, ctx, slots, cells)) for row in rows]
    return len(below) + (max(below, default=0) if expands_on_cursor(spec, cells) else sum(below))


def render(
    spec: TableSpec[Any],
    row: Any,
    ctx: RenderContext,
    slots: Sequence[Slot],
    cells: int,
    measured: RenderedRow | None = None,
) -> RenderedRow:
    """Renders a row from its spec.

    ``measured`` is the row from before new metrics arrived; only the grouped (metric) columns are then rendered again.
    """
    style = spec.style(row, ctx) if spec.style is not None else ""
    out: list[Line] = []
    for column, _, size in slots:
        if measured is not None and not column.group:
            out.append(measured.cells[len(out)])
            continue
        value = column.cell(row, ctx)
        line: Line
        if isinstance(value, str):
            line = ((fit(value, size, column.align, column.cut), ""),)
        else:
            line = fit(value, size, column.align, column.cut)
        out.append(restyle(line, style) if style else line)
    if measured is not None:
        return RenderedRow(tuple(out), measured.under)
    under = under_lines(spec, row, ctx, slots, cells)
    if style:
        under = tuple([restyle(line, style) for line in under])
    return RenderedRow(tuple(out), under)


_AGE = re.compile(r"\d+[smhdy]\s*$")


def changed_cells(old: RenderedRow, new: RenderedRow) -> frozenset[int]:
    """Finds changed cells; a growing age is no change."""
    out: list[int] = []
    for index, (before, after) in enumerate(zip(old.cells, new.cells, strict=False)):
        if before != after:
            then, now = ("".join([text for text, _ in cell]) for cell in (before, after))
            if then != now and _AGE.sub("", then).strip() != _AGE.sub("", now).strip():
                out.append(index)
    return frozenset(out)


def first_line(block: RenderedRow, bar: Span, mark: Span, name: str, highlight: str, changed: frozenset[int]) -> Line:
    """Returns a row's complete first line: cursor bar, mark, cells.

    ``name`` overrides the style of the first column; ``highlight`` is the attribute for the recently ``changed`` cells.
    """
    out: list[Span] = [bar, mark]
    for index, cell in enumerate(block.cells):
        if index:
            out.append(_GAP)
        if index == 0 and name:
            cell = restyle(cell, name)
        if index in changed:
            cell = tuple([(text, f"{style} {highlight}") for text, style in cell])
        out.extend(cell)
    return tuple(out)


def heading_lines(text: str, blank: bool) -> tuple[Line, ...]:
    """Returns a group's heading; text after two spaces is a remark, shown in ``faint``."""
    title, space, remark = text.partition("  ")
    line: Line = (("  ", ""), (title, "muted bold"), (space, ""), (remark, "faint"))
    return ((), line) if blank else (line,)


def skeleton_line(slots: Sequence[Slot], row: int) -> Line:
    """Returns a placeholder row of grey bars; their lengths vary so that it looks like a list."""
    out: list[Span] = []
    at = 0
    for index, slot in enumerate(slots):
        size = max(1, slot.width * (45 + (row * 37 + index * 23) % 50) // 100)
        x = slot.x + (slot.width - size if slot.column.align == "r" else 0)
        out += [(" " * (x - at), ""), ("─" * size, "line")]
        at = x + size
    return tuple(out)
