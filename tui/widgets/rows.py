"""Renders a table's header and rows as styled lines, and decides which columns fit."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cached_property
from typing import Any, NamedTuple

from msgspec import Struct

from tui.text.clean import clean
from tui.text.fit import ELLIPSIS, fit, head, line_width, width, without_head, words_within, wrap_line
from tui.text.names import share_width, shorten_name, styled_like, width_without_domains
from tui.text.span import Line, Span, plain, restyle
from tui.views.render import RenderContext
from tui.views.tables.spec import Column, TableSpec

#: Cells left of the first column: the cursor bar and the mark.
LEFT = 2
#: Cells right of the last column: a space and the scroll bar.
RIGHT = 2
GAP = 2
_GAP: Span = (" " * GAP, "")
#: Indentation of the lines below a row, in tables that show such lines only for the selected row.
OPENED = 4
#: Panes narrower than this use a column's ``narrow`` width.
NARROW = 100
#: Minimum width of the columns that can grow and shrink, such as names and images.
MIN_WIDTH = 8
#: Rows from the top that are measured for the column widths, in addition to the visible ones.
MEASURED_ROWS = 100
#: If the column that fills the remaining space wraps or is mostly empty, it shrinks to this width to fit long names.
_SPARSE_WIDTH = 16
#: Cells that even the longest name leaves to the other columns.
_BESIDE_NAME = 60


class PlacedColumn(NamedTuple):
    """A visible table column with its horizontal position and width in cells."""

    column: Column[Any]
    x: int
    width: int


class ColumnMeasurements(Struct, frozen=True):
    """How much space the content of each table column needs, based on all rows measured so far.

    Only the width of STATE ever decreases, so that columns do not keep changing size.
    """

    widths: Mapping[str, int] = {}
    """Width of the widest cell, by column ID."""
    filled: frozenset[str] = frozenset()
    """IDs of the columns that had text in at least half of the rows."""
    essential: Mapping[str, int] = {}
    """Width of the widest image without its registry and path, by column ID."""


def cell_line(column: Column[Any], row: Any, ctx: RenderContext) -> Line:
    value = column.cell(row, ctx)
    return ((value, ""),) if isinstance(value, str) else value


def measure(
    columns: Iterable[Column[Any]], rows: Sequence[Any], ctx: RenderContext, before: ColumnMeasurements
) -> ColumnMeasurements:
    """Measures the width of each column's content in ``rows``.

    The argument ``before`` holds earlier measurements, which are merged into the result. Metrics are skipped: they
    change all the time, so their columns are never resized.
    """
    widths, filled, essential = dict(before.widths), set(before.filled), dict(before.essential)
    for column in columns:
        if not column.group:
            texts = [clean(plain(cell_line(column, row, ctx))) for row in rows]
            widths[column.id] = max([widths.get(column.id, 0), *map(width, texts)])
            if 2 * texts.count("") <= len(texts):
                filled.add(column.id)
            if column.truncate == "l" and widths[column.id] > column.width:
                sizes = (width(text.rpartition("/")[2]) for text in texts)
                essential[column.id] = max([essential.get(column.id, 0), *sizes])
            elif column.truncate == "m":
                essential[column.id] = max(essential.get(column.id, 0), width_without_domains(texts))
    return ColumnMeasurements(widths, frozenset(filled), essential)


def place_columns(
    spec: TableSpec[Any], cells: int, wide: bool, first: str = "", content: ColumnMeasurements | None = None
) -> tuple[PlacedColumn, ...]:
    """Chooses the columns that fit in a table, and returns them with their positions and widths.

    ``cells`` is the table's width in characters. ``wide=True`` adds the columns that are normally hidden.

    ``first`` is the ID of the sort column. If that column belongs to a group, such as the metrics, the group is shown
    even if it is normally hidden. When space is short, its columns are the last to be dropped.
    """
    group = next((column.group for column in spec.columns if column.id == first), "")
    room = cells - LEFT - RIGHT
    narrow = cells < NARROW
    shown = [column for column in spec.columns if wide or not column.wide or (group and column.group == group)]
    widths = content.widths if content is not None else {}
    shown = [column for column in shown if wide or not column.if_filled or widths.get(column.id)]

    def size(column: Column[Any]) -> int:
        if narrow and column.narrow is not None:
            return column.narrow
        return column.width or max(MIN_WIDTH, len(column.title))

    def needed() -> int:
        return sum(size(column) for column in shown) + GAP * (len(shown) - 1)

    droppable = [column for column in reversed(spec.columns) if column.wide and not column.keep]
    droppable += sorted(
        (column for column in spec.columns if not column.wide and not column.keep), key=lambda column: column.drop_order
    )
    if group:
        droppable.sort(key=lambda column: (column.group == group, column.id == first))
    for candidate in droppable:
        if needed() <= room:
            break
        if candidate in shown:
            shown.remove(candidate)
    # Dropping a wide column may leave room for a narrower one, which stays for as long as no text is cut.
    extras: list[Column[Any]] = []
    if all(column.width for column in shown) and not spec.fixed_columns:
        for extra in reversed(droppable):
            is_wanted = not extra.wide and (not extra.if_filled or widths.get(extra.id))
            if extra.width and is_wanted and extra not in shown and needed() + GAP + size(extra) <= room:
                shown = [column for column in spec.columns if column in shown or column is extra]
                extras.insert(0, extra)
    while True:
        declared = [size(column) for column in shown]
        sizes = _stretch(shown, list(declared), room - needed())
        if content is None:
            break
        sizes, cut = _follow_content(shown, sizes, declared, room, content)
        # An empty column gives way to any text, and a mostly empty one to names.
        sparse = [column for column in shown[1:] if column.id in content.widths.keys() - content.filled]
        idle = [column for column in sparse if not content.widths[column.id]]
        if idle:  # even to a domain
            sized = zip(shown, sizes, strict=True)
            cut += [one for one, size in sized if one.truncate == "m" and size < content.widths.get(one.id, 0)]
        idle += [column for column in extras if column in shown]
        if any(column.keep and holds_names(column) for column in cut) and not wide:
            idle += [column for column in droppable if column in sparse]
        # A kept column that starts out tiny takes the room for its text from the others.
        tiny = [one for one in cut if one.keep and (one.narrow or one.width) < min(one.width, MIN_WIDTH)]
        name_is_short = shown[0] in tiny and sizes[0] < cells - _BESIDE_NAME
        if name_is_short or (narrow and any(sizes[shown.index(one)] < 20 for one in tiny)):
            idle += [column for column in droppable if column in shown]
        if not cut or not idle:
            break
        shown.remove(idle[0])
    out: list[PlacedColumn] = []
    x = LEFT
    for column, cells_of in zip(shown, sizes, strict=True):
        out.append(PlacedColumn(column, x, cells_of))
        x += cells_of + GAP
    return tuple(out)


def _stretch(columns: Sequence[Column[Any]], sizes: list[int], spare: int) -> list[int]:
    """Distributes ``spare`` characters of unused width among a table's flexible columns, and returns the new widths.

    ``sizes`` holds the current column widths and is updated in place. If ``spare`` is negative, the columns shrink.
    """
    rest = [index for index, column in enumerate(columns) if column.width == 0]
    flexible = [index for index, column in enumerate(columns) if column.truncate != "r" and column.width]
    if spare > 0 and rest:
        sizes[rest[0]] += spare
        return sizes
    if rest:
        reclaimed = min(-spare, max(0, sizes[rest[0]] - MIN_WIDTH))
        sizes[rest[0]] -= reclaimed
        spare += reclaimed
    first = list(sizes)
    while spare and flexible:
        for index in tuple(flexible):
            step = 1 if spare > 0 else -1
            if spare == 0:
                break
            if sizes[index] + step > first[index] * 2 or sizes[index] + step < min(MIN_WIDTH, first[index]):
                flexible.remove(index)
                continue
            sizes[index] += step
            spare -= step
    return sizes


def holds_names(column: Column[Any]) -> bool:
    return column.truncate in ("m", "l")


def _follow_content(
    columns: Sequence[Column[Any]], usual: list[int], declared: Sequence[int], room: int, content: ColumnMeasurements
) -> tuple[list[int], list[Column[Any]]]:
    """Divides ``room`` so that no text is cut while another column has space to spare.

    ``usual`` holds the widths for content that fits. Returns the widths, and the columns that still lose needed text.
    """
    sizes, first, essential, whole = list[int](), list[int](), list[int](), list[int]()
    for column, size, least in zip(columns, usual, declared, strict=True):
        title = min(size, max(len(column.title), 1))
        whole.append(max(title, content.widths.get(column.id, size)))
        essential.append(max(title, content.essential.get(column.id, whole[-1])))
        sizes.append(min(essential[-1], size, least if column.width else max(least, column.narrow or 0, _SPARSE_WIDTH)))
        yields = column.yields or column.wraps or not (column.keep if column.width else column.id in content.filled)
        first.append(0 if yields else essential[-1])
    spare = room - sum(sizes) - GAP * (len(columns) - 1)
    for goals in (first, essential, whole, usual):
        shares = share_width([max(0, goal - size) for goal, size in zip(goals, sizes, strict=True)], spare)
        sizes = [size + share for size, share in zip(sizes, shares, strict=True)]
        spare -= sum(shares)
    return sizes, [column for column, size, need in zip(columns, sizes, essential, strict=True) if size < need]


def head_line(slots: Sequence[PlacedColumn], sort: str, up: bool) -> Line:
    """Renders the header line of a table.

    ``sort`` is the ID of the sort column, which is highlighted and gets an arrow. The arrow points up if ``up`` is
    true.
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
    """A rendered table row: its cells, each fitted to its column, and any extra lines below it."""

    cells: tuple[Line, ...]
    extra_lines: tuple[Line, ...]
    truncated: tuple[tuple[str, int], ...] = ()
    """A (column ID, width needed) pair for each cell whose text was truncated."""
    expanded: RenderedRow | None = None
    """The rendering to use while the row is selected, if it differs.

    It omits the ellipsis from a truncated cell, because the rest of the cell's text is shown below the row.
    """

    @cached_property
    def plain_line(self) -> Line:
        """The row's first screen line, without the highlights for the cursor, multi-selection or recent changes."""
        return first_line(self, (" ", ""), (" ", ""), "", "", frozenset())


def expands_on_cursor(spec: TableSpec[Any], cells: int) -> bool:
    """Returns whether to show extra lines, such as errors, only below the selected row. Narrow tables do this."""
    return spec.expands_on_cursor and cells < NARROW


def under_room(spec: TableSpec[Any], slots: Sequence[PlacedColumn], cells: int) -> tuple[int, int]:
    """Returns the x offset and width of the extra lines, such as errors, shown below a table row."""
    x = OPENED if expands_on_cursor(spec, cells) else min(slots[1].x, spec.indent) if len(slots) > 1 else LEFT + GAP
    return x, max(1, cells - x - RIGHT)


def under_lines(
    spec: TableSpec[Any], row: Any, ctx: RenderContext, slots: Sequence[PlacedColumn], cells: int
) -> tuple[Line, ...]:
    """Returns the extra lines shown below a table row, such as a full error. Long lines are wrapped."""
    if spec.extra_lines is None:
        return ()
    start, room = under_room(spec, slots, cells)
    out: list[Line] = []
    for column, x, size in slots:
        if column.wraps and (rest := _overflow(cell_line(column, row, ctx), size)):
            # Aligned with its column, unless that leaves too little room.
            indent, text_room = (0, room) if expands_on_cursor(spec, cells) or size < 32 else (x - start, size)
            out += [((" " * indent, ""), *part) for part in wrap_line(rest, text_room)]
    for line in spec.extra_lines(row, ctx, room):
        if line_width(line) > room:
            out.extend(wrap_line(line, room))
        else:
            out.append(line)
    return tuple(out)


def _overflow(cell: Line, size: int) -> Line:
    """Returns the text that is left over when a table cell is cut to a width of ``size``.

    The cut is made between words. The caller shows the leftover text below the row.
    """
    text = clean(plain(cell))
    if width(text) <= size:
        return ()
    rest = text[len(words_within(text, size - 1)) :].lstrip()
    return without_head(cell, width(text) - width(rest))


def lines_needed(spec: TableSpec[Any], rows: Iterable[Any], ctx: RenderContext, cells: int) -> int:
    """Returns how many screen lines a table needs to show ``rows`` at a width of ``cells`` characters."""
    return sum(row_heights(spec, rows, ctx, cells))


def row_heights(spec: TableSpec[Any], rows: Iterable[Any], ctx: RenderContext, cells: int) -> tuple[int, ...]:
    """Returns the number of screen lines of each row, in a table that is ``cells`` characters wide."""
    rows = list(rows)
    slots = place_columns(
        spec, cells, False, content=measure(spec.columns, rows[:MEASURED_ROWS], ctx, ColumnMeasurements())
    )
    return tuple(1 + len(under_lines(spec, row, ctx, slots, cells)) for row in rows)


def render(
    spec: TableSpec[Any],
    row: Any,
    ctx: RenderContext,
    slots: Sequence[PlacedColumn],
    cells: int,
    measured: RenderedRow | None = None,
    shorten: Callable[[PlacedColumn, str], str] = lambda slot, name: shorten_name(name, slot.width),
    metrics: RenderContext | None = None,
) -> RenderedRow:
    """Renders a table row. ``slots`` holds the visible columns.

    ``measured`` is an optional earlier rendering of the same row. Pass it if only metrics, such as CPU usage, have
    changed. All cells other than metrics are then reused. ``shorten`` returns the text to show for a name.
    ``metrics`` replaces ``ctx`` in the metric columns.
    """
    style = spec.style(row, ctx) if spec.style is not None else ""
    out: list[Line] = []
    truncated: list[tuple[str, int]] = []
    wrapped = -1
    for slot in slots:
        column, _, size = slot
        if measured is not None and not column.group:
            out.append(measured.cells[len(out)])
            continue
        value = column.cell(row, metrics if metrics and column.group else ctx)
        if not column.group:
            text = clean(value if isinstance(value, str) else plain(value))
            if width(text) > size:
                truncated.append((column.id, width(text)))
                wrapped = len(out) if column.wraps else wrapped
            if holds_names(column) and (short := shorten(slot, text)) != text:
                value = short if isinstance(value, str) else styled_like(value, short)
        fitted = fit(value, size, column.align, column.truncate)
        line: Line = ((fitted, ""),) if isinstance(fitted, str) else fitted
        out.append(restyle(line, style) if style else line)
    if measured is not None:
        return RenderedRow(tuple(out), measured.extra_lines, measured.truncated, measured.expanded)
    under = under_lines(spec, row, ctx, slots, cells)
    if style:
        under = tuple([restyle(line, style) for line in under])
    block = RenderedRow(tuple(out), under, tuple(truncated))
    if spec.unselected_lines is not None:
        lines = tuple(spec.unselected_lines(row, ctx, under_room(spec, slots, cells)[1]))
        return block if lines == under else RenderedRow(block.cells, lines, block.truncated, block)
    if wrapped < 0:
        return block
    last = max(at for at, (text, _) in enumerate(out[wrapped]) if ELLIPSIS in text)
    out[wrapped] = tuple(
        (" ".join(text.rsplit(ELLIPSIS, 1)) if at == last else text, color)
        for at, (text, color) in enumerate(out[wrapped])
    )
    expanded = RenderedRow(tuple(out), under, block.truncated)
    return RenderedRow(block.cells, under, block.truncated, expanded) if expands_on_cursor(spec, cells) else expanded


_AGE = re.compile(r"\d+[smhdy]\s*$")


def changed_cells(old: RenderedRow, new: RenderedRow) -> frozenset[int]:
    """Returns the indices of the cells that differ between two renderings of a row.

    An elapsed time that has merely advanced, as from ``5m`` to ``6m``, is not a difference.
    """
    out: list[int] = []
    for index, (before, after) in enumerate(zip(old.cells, new.cells, strict=False)):
        if before != after:
            then, now = ("".join([text for text, _ in cell]) for cell in (before, after))
            if then != now and _AGE.sub("", then).strip() != _AGE.sub("", now).strip():
                out.append(index)
    return frozenset(out)


def first_line(block: RenderedRow, bar: Span, mark: Span, name: str, highlight: str, changed: frozenset[int]) -> Line:
    """Renders the first screen line of a table row.

    The line starts with two symbols: ``bar`` shows the cursor, and ``mark`` shows whether the row is multi-selected.
    ``name`` is the style of the first cell. ``changed`` holds the indices of the recently changed cells, which get the
    style ``highlight``.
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


def heading_lines(text: str, blank: bool, nested: bool = False) -> tuple[Line, ...]:
    """Renders the heading of a group of rows, after a blank line if ``blank`` is set.

    Two spaces in ``text`` separate the title from a dimmed remark, as in ``"Past tasks  newest first"``.
    """
    title, space, remark = text.partition("  ")
    line: Line = (("    " if nested else "  ", ""), (title, "muted bold"), (space, ""), (remark, "faint"))
    return ((), line) if blank else (line,)


def skeleton_line(slots: Sequence[PlacedColumn], row: int) -> Line:
    """Returns a row of grey bars of varying length, shown in place of a table row while the data loads."""
    out: list[Span] = []
    at = 0
    for index, slot in enumerate(slots):
        size = max(1, slot.width * (45 + (row * 37 + index * 23) % 50) // 100)
        x = slot.x + (slot.width - size if slot.column.align == "r" else 0)
        out += [(" " * (x - at), ""), ("─" * size, "line")]
        at = x + size
    return tuple(out)
