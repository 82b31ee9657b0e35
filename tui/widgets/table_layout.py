"""Computes the screen lines of a table from its model, scroll position and rendered rows. Independent of Textual."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from math import inf
from typing import Any

from msgspec import Struct

from backends.model import Key, Kind
from backends.state.projects import group_name
from tui.text.ago import plural
from tui.text.clean import clean
from tui.text.fit import cut_line, fit, line_width, wrap_line
from tui.text.names import shorten_name
from tui.text.span import Line, Span, plain, restyle
from tui.views.details.objects import name_of
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.scope import hidden_by_scope
from tui.views.tables.groups import summary
from tui.views.tables.model import Delta, Folds, TableModel
from tui.views.tables.spec import Column, TableSpec
from tui.widgets import rows
from tui.widgets.column_names import BATCH, ColumnNames
from tui.widgets.columns import drawn_columns
from tui.widgets.row_lines import RowLines
from tui.widgets.scroll import Scroll

#: A screen line and its base style.
Painted = tuple[Line, str]

#: Seconds that a changed cell stays highlighted.
HIGHLIGHT_SECONDS = 1.0
#: Maximum seconds between re-renders of a row to update its ages. Rows that do not change are re-rendered less often.
MAX_TICK_INTERVAL = 15.0
#: In tables with multi-line rows, group headings get a blank line above them if the table is at least this wide.
SPACED_HEADINGS_WIDTH = 100

_NO_SPAN: Span = (" ", "")
_NO_CELLS: frozenset[int] = frozenset()
_BARS = 8
#: Lines reserved for the header and the message of an empty table.
_MESSAGE = 5
#: Seconds after which the columns are measured again, if one was dropped or if cut text may now fit.
_MEASURE_INTERVAL = 5.0
#: In a longer list, a row counts as one line until it comes near the screen.
_ALL_COUNTED = 200


class TableLook(Struct, frozen=True):
    """Display state of a table: focus, stale or loading data, and messages to show instead of rows."""

    focused: bool = False
    stale: bool = False
    connecting: bool = False
    notice: Sequence[Line] = ()
    filter_text: str = ""
    hint: str = ""
    """A hint to show if no row matches the filter, such as the values that the filtered field can have."""
    highlight: str = "bold"
    """The text style, such as bold or underline, that highlights recently changed cells."""


class TableLayout:
    """Renders a table's header, rows and footer as lines of text that fit a given width and height."""

    def __init__(self, spec: TableSpec[Any], location: Location, folds: Folds | None = None) -> None:
        self.spec = spec
        """The table with its columns as they are drawn. ``model.spec`` has the full text."""
        self.passed: list[frozenset[str]] = []
        """The IDs of the columns that each step to the right has left behind."""
        self._arrangement: object = None
        self.model: TableModel[Any] = TableModel(spec, location, folds)
        self.row_lines = RowLines()
        self.scroll = Scroll()
        self.slots: tuple[rows.PlacedColumn, ...] = ()
        self.width = self.height = 0
        self.rendered = 0
        self.moved_by_user = spec.cursor_stays_on_top and location.cursor is not None
        """Whether the user has moved the cursor."""
        self._wide = False
        self.first = ""
        """ID of the column that the table is sorted by, if it belongs to a group of columns, such as the resource
        metrics.

        Otherwise empty. If the table is too narrow, the columns of that group are the last to be hidden.
        """
        self._content: rows.ColumnMeasurements | None = None
        """Column measurements. ``None`` until a cell is truncated, since most lists never need measuring."""
        self._measured_filters: object = None
        self._measured_matches: set[Key] | None = None
        self._measured_at = -inf
        self.measure_at = inf
        """Time at which the columns are next measured."""
        self._empty_columns: list[Column[Any]] = []
        """Columns that are hidden until a row has text for them."""
        self._names: dict[tuple[str, int], ColumnNames] = {}
        self._opened: Key | None = None
        """Key of the row whose extra lines, such as an error, are shown. Used if only the selected row shows them."""
        self._blocks: dict[Key, rows.RenderedRow] = {}
        self._before: dict[Key, rows.RenderedRow] = {}
        self._under: dict[Key, int] = {}
        self._highlights: dict[Key, tuple[frozenset[int], float]] = {}
        self._pace: dict[Key, tuple[float, float]] = {}
        self._headings: dict[int, tuple[Line, ...]] = {}
        self._foot: tuple[Line, ...] = ()
        self.lost = ""
        """Why the selected row disappeared, such as ``web no longer exists``; empty while a row is selected."""
        self._lost_name = ""
        self._end: tuple[Line, ...] = ()
        """Lines drawn after the last table row.

        If the last row was selected and has disappeared, they hold a notice such as ``web no longer exists``.
        """

    # Size and rows

    def resize(self, width: int, height: int, wide: bool) -> None:
        """Sets the table's size. With ``wide=True``, the table also shows the columns that are normally hidden."""
        anchor = self.anchor() if self.scroll.height and self.model.chosen else (None, 0)
        self.width, self.height, self._wide = width, height, wide
        self._choose_columns()
        self.relayout(anchor)
        self.reveal()

    def _choose_columns(self) -> bool:
        """Starts the columns afresh if anything that decides them has changed, and returns whether it did."""
        model = self.model
        by = model.sort or next(iter(self.spec.order), "")
        self.first = next((column.id for column in model.spec.columns if column.id == by and column.group), "")
        arrangement = (self.width, self._wide, self.first, model.grouped, model.in_one_stack, *self.passed)
        if arrangement == self._arrangement:
            return False
        self._arrangement = arrangement
        self.spec = drawn_columns(model, self.width < rows.NARROW and not self._wide, self.passed)
        self._blocks.clear()
        self._under.clear()
        self._content, self._empty_columns = None, []
        self.slots = rows.place_columns(self.spec, self.width, self._wide, self.first)
        return True

    @property
    def shown_columns(self) -> frozenset[str]:
        """The IDs of the columns on screen, without those that appear only in their brief form."""
        brief = [column.brief for column in self.model.spec.columns]
        return frozenset(slot.column.id for slot in self.slots if slot.column not in brief)

    def anchor(self) -> tuple[Key | None, int]:
        """Chooses a row to keep in place during an update, so that the table does not jump.

        Returns (row key, screen line). The selected row is chosen if it is visible. Otherwise, the top visible row is
        chosen. The key is ``None`` if the table should stay scrolled to the top.
        """
        model, scroll = self.model, self.scroll
        follows_top = self.first or model.ranked or (self.spec.cursor_stays_on_top and not self.moved_by_user)
        if scroll.top == 0 and (follows_top or (model.lost is not None and not model.lost[1])):
            return None, 0
        index = model.index(model.cursor) if model.lost is None else model.lost[1] - 1
        if index >= 0 and index < self.row_lines.count:
            line = self.row_lines.top(index) - scroll.top
            if 0 <= line < max(scroll.height, 1):
                return model.order[index], line
        first, _ = self.row_lines.at(scroll.top)
        if 0 <= first < len(model.order):
            return model.order[first], self.row_lines.top(first) - scroll.top
        return None, 0

    def changed(self, delta: Delta, anchor: tuple[Key | None, int]) -> None:
        """Updates the layout after the rows have changed as ``delta`` describes.

        ``anchor`` is the (row key, screen line) that :meth:`anchor` returned before the change. That row is kept on the
        same screen line.
        """
        delta.moved |= self._choose_columns()
        if self._content is not None and self.model.sort not in self._content.filled:
            self.measure_at = -inf
        elif (delta.everything or delta.rows) and self._state_may_shrink():
            self.measure_at = min(self.measure_at, self._measured_at + _MEASURE_INTERVAL)
        if delta.everything:
            self._before, self._blocks = self._blocks, {}
            self._under.clear()
            if len(self._pace) > 1000:
                self._pace.clear()
        else:
            for key in delta.rows:
                block = self._blocks.pop(key, None)
                if block is not None:
                    self._before[key] = block
                self._pace.pop(key, None)
        if delta.everything or self._height_changed(delta) or delta.moved:
            self.relayout(anchor)
        else:
            self._pin_foot()

    def _state_may_shrink(self) -> bool:
        """A passing state, such as an update's progress, returns its room only if other text is cut."""
        is_measured = self._content is not None and "state" in self._content.widths
        return is_measured and any(block.truncated for block in self._blocks.values())

    def relayout(self, anchor: tuple[Key | None, int]) -> None:
        """Recomputes the line on which each row is drawn.

        ``anchor`` is (row key, screen line). If possible, the table scrolls so that this row stays on that line.
        """
        model, spec = self.model, self.spec
        self._pin_foot()
        spaced = self.width >= SPACED_HEADINGS_WIDTH and spec.extra_lines is not None and not model.groups
        self._headings = {
            at: rows.heading_lines(text, spaced and at > 0, model.heading_of(model.order[at]) is not None)
            for at, text in model.sections.items()
        }
        self._end = ()
        gone = self._placeholder_lines()
        if gone and model.lost is not None:
            at = model.lost[1]
            if at < len(model.order):
                self._headings[at] = (*gone, *self._headings.get(at, ()))
            else:
                self._end = gone
        above = {at: len(lines) for at, lines in self._headings.items()}
        key, line = anchor
        index = model.index(key)
        self._count_near(index)
        self.row_lines.layout(len(model.order), above, self._sizes(), len(self._end))
        if index >= 0:
            self.scroll.top = self.row_lines.top(index) - line
        elif not self.moved_by_user and key is None:
            self.scroll.top = 0
        self.scroll.clamp(self.row_lines.lines)

    def _placeholder_lines(self) -> tuple[Line, ...]:
        """Returns a placeholder line, such as ``web no longer exists``, if the selected row has left the table."""
        lost = self.model.lost
        if lost is None:
            self.lost = ""
            return ()
        block = self._before.get(lost[0]) or self._blocks.get(lost[0])
        at = next((number for number, slot in enumerate(self.slots) if slot.column.id not in ("state", "kind")), 0)
        name = plain(block.cells[at]).strip() if block is not None and at < len(block.cells) else ""
        name = group_name(lost[0]) if lost[0].kind in (Kind.STACK, Kind.PROJECT) else name
        if name or not self.lost:
            # If the row is still in the model, it was only filtered out.
            reason = "no longer matches" if lost[0] in self.model.rows else self.spec.gone
            self.lost = f"{name or 'the row'} {reason}"
            self._lost_name = name
        text = f"{self.lost}; another has its name" if self._is_beside_namesake(lost[1], at) else self.lost
        return ((("▌", "muted"), (" ", ""), (text, "muted")),) if self.model.order else ()

    def _is_beside_namesake(self, index: int, name_column: int) -> bool:
        """Whether a row next to the lost one has its name, as after it was recreated."""
        neighbours = [key for key in self.model.order[max(0, index - 1) : index + 1] if key in self.model.rows]
        stale = [key for key in neighbours if key not in self._blocks]
        blocks = [self._blocks.get(key) or self._render(key) for key in neighbours]
        for key in stale:
            del self._blocks[key]  # only ``_block`` highlights what has changed, and only if it renders the row
        names = {plain(block.cells[name_column]).strip() for block in blocks if name_column < len(block.cells)}
        return bool(self._lost_name) and self._lost_name in names

    def _height_changed(self, delta: Delta) -> bool:
        """Returns whether any changed row now takes up a different number of lines."""
        if self.spec.extra_lines is None:
            return False
        before = {key: self._under.pop(key) for key in delta.rows if key in self._under}
        return any(self._count_under(key) != before[key] for key in before if self.model.shows(key))

    def _count_under(self, key: Key) -> int:
        ctx = self.model.ctx
        assert ctx is not None
        row = self.model.rows.get(key)
        lines = () if row is None else rows.under_lines(self.spec, row, ctx, self.slots, self.width)
        under = self._under[key] = len(lines)
        return under

    def _is_open(self, key: Key) -> bool:
        """Returns whether a row's extra lines, such as its error, are shown."""
        return key == self.model.cursor or not rows.expands_on_cursor(self.spec, self.width)

    def _sizes(self) -> list[int] | None:
        """Returns the line count of each row, or ``None`` if all rows have one line."""
        if self.spec.extra_lines is None:
            return None
        sizes, self._opened = [1] * len(self.model.order), self.model.cursor
        for key, count in self._under.items():
            if count and self._is_open(key) and (index := self.model.index(key)) >= 0:
                sizes[index] += count
        return sizes

    def _count_near(self, index: int) -> bool:
        """Counts the extra lines of the rows around ``index``. Returns whether it found new ones."""
        if self.spec.extra_lines is None:
            return False
        keys = self.model.order
        if len(keys) > _ALL_COUNTED:
            keys = keys[max(0, index - self.height) : max(0, index) + self.height]
        return sum(self._count_under(key) for key in keys if key not in self._under) > 0

    def _pin_foot(self) -> None:
        ctx, foot = self.model.ctx, self.spec.footer
        room = max(1, self.width - rows.LEFT - rows.RIGHT)
        lines = foot(ctx, self.model.location, room) if foot is not None and ctx is not None else ()
        pinned = [(("  ", ""), *cut_line(line, room)) for line in lines]
        # The footer may take a third of the height. In an empty table, it may take all but the message's lines.
        max_lines = max(0, self.height // 3, 0 if self.model.order else self.height - _MESSAGE)
        if 0 < max_lines < len(pinned):
            # Say how many lines were omitted.
            pinned[max_lines - 1 :] = [(("  ", ""), (f"and {len(pinned) - max_lines + 1} more", "muted"))]
        if ctx is not None and (remark := self.spec.footer_remark(ctx)):
            pinned.append(cut_line(((f"  {remark}", "muted"),), rows.LEFT + room))
        self._foot = tuple(pinned[:max_lines])
        self.scroll.height = max(0, self.height - 1 - len(self._foot))

    def reveal(self) -> None:
        """Scrolls as little as possible to show the cursor's whole row and the heading above it.

        Until the user moves, the list stays at its top if the row is visible there.
        """
        other = self._opened != self.model.cursor and rows.expands_on_cursor(self.spec, self.width)
        taller = self._count_near(index := self.model.index(self.model.cursor))
        if other or taller or self.row_lines.count != len(self.model.order) or (self.lost and self.model.lost is None):
            self.relayout(self.anchor())
        if 0 <= index < self.row_lines.count:
            pinned = self.scroll.height > 1 and self.model.heading_of(self.model.cursor) is not None
            start, end = self.row_lines.start(index) - pinned, self.row_lines.end(index)
            if self.model.chosen or self.moved_by_user:
                self.scroll.reveal(start, end)
            elif end <= self.scroll.height:
                self.scroll.top = 0
            else:
                self.scroll.reveal(start, end + 2)  # a list opens on a problem; more may follow
                self._avoid_lone_row(start, end)
            self.scroll.clamp(self.row_lines.lines)

    def _avoid_lone_row(self, start: int, end: int) -> None:
        """Scrolls by a line if the top row lacks its heading. Lines ``start`` to ``end`` stay visible."""
        scroll = self.scroll
        scroll.clamp(self.row_lines.lines)
        if self._heading_at(scroll.top) is None or self._pinned_heading() is not None:
            return
        if scroll.top < min(start, self.row_lines.lines - scroll.height):
            scroll.top += 1
        elif end < scroll.top + scroll.height:
            scroll.top -= 1

    def _heading_at(self, line: int) -> Key | None:
        """Returns the heading of the row at ``line``, if it is in a group."""
        index, _ = self.row_lines.at(line)
        return self.model.heading_of(self.model.order[index]) if 0 <= index < len(self.model.order) else None

    def _pinned_heading(self) -> Key | None:
        """Returns the heading that has scrolled away from the top row, and that is drawn over the first line.

        A heading never covers the last line of its group, which would then look empty.
        """
        model, (index, line) = self.model, self.row_lines.at(self.scroll.top)
        if not 0 <= index < len(model.order) or (model.order[index] == model.cursor and line == 0):
            return None
        heading = self._heading_at(self.scroll.top)
        return heading if heading == self._heading_at(self.scroll.top + 1) else None

    def row_at(self, y: int) -> Key | None:
        """Returns the identifier of the row at screen line ``y``, or ``None`` if that line shows no row."""
        if not 1 <= y <= self.scroll.height:
            return None
        if y == 1 and (heading := self._pinned_heading()):
            return heading
        index, line = self.row_lines.at(self.scroll.top + y - 1)
        return self.model.order[index] if 0 <= index < len(self.model.order) and line >= 0 else None

    # Rendering

    def visible(self) -> range:
        """Indices of the rows on the screen."""
        count = len(self.model.order)
        if not count or not self.scroll.height:
            return range(0)
        first = max(0, self.row_lines.at(self.scroll.top)[0])
        last = self.row_lines.at(self.scroll.top + self.scroll.height - 1)[0]
        return range(first, (count if last < 0 else last + 1))

    def _block(self, key: Key, clock: float) -> rows.RenderedRow:
        block = self._blocks.get(key)
        if key in self.model.groups and block is not None and (len(block.cells) > 1) != (key in self.model.folded):
            block = None  # only a folded heading has a summary
        if block is None:
            block = self._render(key)
            before = self._before.get(key)
            if before is not None and key not in self.model.groups:
                changed = rows.changed_cells(before, block)
                if changed:
                    old = self._highlights.get(key)
                    if old is not None and old[1] > clock:
                        changed |= old[0]
                    self._highlights[key] = (changed, clock + HIGHLIGHT_SECONDS)
        return block

    def _render(self, key: Key, measured: rows.RenderedRow | None = None) -> rows.RenderedRow:
        ctx = self.model.ctx
        assert ctx is not None
        self.rendered += 1
        if key in self.model.groups:
            block = self._blocks[key] = measured or rows.RenderedRow(self._heading_cells(key, ctx), ())
            return block
        row, metrics = self.model.rows[key], self.model.sorted_ctx if self.first else None
        block = rows.render(self.spec, row, ctx, self.slots, self.width, measured, self._shorten, metrics)
        self._blocks[key] = block
        known = self._content.widths if self._content is not None else {}
        if any(size > known.get(id, 0) for id, size in block.truncated) and not self.spec.fixed_columns:
            self.measure_at = -inf
        if any(plain(rows.cell_line(column, row, ctx)) for column in self._empty_columns):
            self.measure_at = -inf
        return block

    def _shorten(self, slot: rows.PlacedColumn, name: str) -> str:
        model, ctx = self.model, self.model.ctx
        if ctx is None or (self._content is None and not self.spec.fixed_columns):
            return name  # if it is too long, the columns are measured and the row is rendered again

        def batch() -> list[str]:
            start = max(0, min(self.visible().start - BATCH // 3, len(model.order) - BATCH))
            keys = [key for key in model.order[start : start + BATCH] if key in model.rows]
            others = [other for key in keys for other in slot.column.among(model.rows[key], ctx)]
            return [clean(plain(rows.cell_line(slot.column, model.rows[key], ctx))) for key in keys] + others

        if (place := (slot.column.id, slot.width)) not in self._names:
            self._names[place] = ColumnNames(slot.width)
        return self._names[place].get(name, batch, len(model.order))

    def _heading_cells(self, key: Key, ctx: RenderContext) -> tuple[Line, ...]:
        """Renders a stack's heading. If it is folded, its summary lines up with the columns where there is room."""
        model, by, room = self.model, self.spec.by_stack, self.width - rows.LEFT - rows.RIGHT
        name = shorten_name(
            key.id,
            (room * 2 // 3 if key in model.folded else room) - 2,
            (other.id for other in model.order if other not in model.rows),
        )
        label: Line = (("▸ " if key in model.folded else "▾ ", "muted"), (name, "strong bold"))
        if key.kind is Kind.PROJECT and key.id in ctx.snapshot.stacks:
            label = (*label, (" (Compose)", "muted"))
        if by is None or key not in model.folded:
            return (cut_line(label, room),)
        members = [model.rows[member] for member in model.members(key)]
        ready = by.ready(members, ctx)
        before = ready + " " * rows.GAP if ready else ""
        state = next((slot.x for slot in self.slots if slot.column.id == "state"), room // 2)
        size = max(line_width(label), state - rows.LEFT - rows.GAP - len(before))
        return fit(label, size), cut_line(((before, ""), *summary(by, members, ctx)), room - size - rows.GAP)

    def _fit_columns(self, clock: float) -> bool:
        """Resizes the columns to fit their content, and returns whether the column layout changed.

        ``clock`` is the current time. To limit how often the content is measured, calls before ``self.measure_at`` do
        nothing, unless the filter or the scope has changed.
        """
        model = self.model
        filters = (model.predicate, model.faults, model.stack_scope)
        if self._content is not None and filters != self._measured_filters:
            # A list that stays long keeps its columns, since they are only estimated from its first rows.
            matches = set(model.matches) if len(model.matches) <= rows.MEASURED_ROWS else None
            if matches != self._measured_matches:
                self._content, self.measure_at, self._measured_matches = rows.ColumnMeasurements(), -inf, matches
        self._measured_filters = filters
        if clock < self.measure_at or model.ctx is None:
            return False
        keys = dict.fromkeys((*model.matches[: rows.MEASURED_ROWS], *(model.order[index] for index in self.visible())))
        columns = [slot.column for slot in rows.place_columns(self.spec, self.width, self._wide, self.first)]
        placed = len(columns)
        columns += [column for column in self.spec.columns if column.if_filled and column not in columns]
        sample = [model.rows[key] for key in keys if key in model.rows]
        known, self._measured_at = self._content or rows.ColumnMeasurements(), clock
        if self._state_may_shrink():
            known = rows.ColumnMeasurements({**known.widths, "state": 0}, known.filled, known.essential)
        content = rows.measure(columns, sample, model.ctx, known)
        was_measured = self._content is not None
        # The sort column stays on screen, however empty it is.
        self._content = rows.ColumnMeasurements(content.widths, content.filled | {model.sort}, content.essential)
        slots = rows.place_columns(self.spec, self.width, self._wide, self.first, self._content)
        self.measure_at = clock + _MEASURE_INTERVAL if len(slots) < placed else inf
        shown = {slot.column.id for slot in slots}
        self._empty_columns = [one for one in columns if one.id not in shown and not content.widths.get(one.id)]
        if was_measured and slots == self.slots:
            return False
        anchor, self.slots = self.anchor(), slots
        for cache in (self._blocks, self._before, self._under, self._highlights, self._names):
            cache.clear()
        self.relayout(anchor)
        return True

    def tick(self, now: float, measured: RenderContext | None = None) -> bool:
        """Re-renders the visible rows so that ages, such as ``5m``, stay current. Returns whether any row changed.

        ``measured`` is an optional render context with new metrics, such as CPU usage. If it is given, the rows'
        metrics are updated instead of their ages.
        """
        model = self.model
        if model.ctx is None:
            return False
        anchor = self.anchor()
        model.ctx = measured or replace(model.ctx, now=now)
        if measured is not None:
            self._forget_unseen()  # they would come back with old metrics
        differs = taller = False
        for index in self.visible():
            key = model.order[index]
            due, step = self._pace.get(key, (0.0, 0.5))
            old = self._blocks.get(key)
            if old is None or (due > now and measured is None):
                continue
            new = self._render(key, old if measured is not None and not old.expanded else None)
            if new == old:
                self._blocks[key] = old
                step = min(step * 2, MAX_TICK_INTERVAL)
            else:
                differs, step = True, 1.0
                if len(new.extra_lines) != len(old.extra_lines):
                    self._under[key] = len(new.extra_lines)
                    taller = True
            if measured is not None:
                continue
            self._pace[key] = (now + step, step)
        if taller:
            self.relayout(anchor)
        else:
            self._pin_foot()
        return differs or taller

    def expire_highlights(self, clock: float) -> float | None:
        """Removes the expired highlights from recently changed cells.

        Returns the time at which the next highlight expires, or ``None`` if no highlights remain.
        """
        for key in [key for key, (_, until) in self._highlights.items() if until <= clock]:
            del self._highlights[key]
        return min((until for _, until in self._highlights.values()), default=None)

    def screen(self, view: TableLook, clock: float) -> list[Painted]:
        """Renders the table's visible lines, from the header to the footer, each with its background style."""
        body: list[Painted]
        head: Line = ()
        if view.notice:
            body = self._notice(view.notice)
        elif view.connecting and not self.model.order:
            head = rows.head_line(self.slots, self.model.sort, self._upwards())
            body = [(rows.skeleton_line(self.slots, row), "") for row in range(min(_BARS, self.scroll.height))]
        elif not self.model.order:
            body = self._empty(view)
        else:
            if self._count_near(self.visible().start):
                self.relayout(self.anchor())
            body = self._rows(view, clock)
            if self._fit_columns(clock):
                body = self._rows(view, clock)
            for names in [names for names in self._names.values() if names.revised]:
                names.revised, self._blocks, self._before = False, {}, {}
                body = self._rows(view, clock)
            head = rows.head_line(self.slots, self.model.sort, self._upwards())
        self._before.clear()
        del body[self.scroll.height :]
        body += [((), "")] * (self.scroll.height - len(body))
        out = [(head, ""), *body, *[(line, "") for line in self._foot]]
        if view.stale:
            out = [(restyle(line, "muted"), base) for line, base in out]
        return out[: self.height]

    def _upwards(self) -> bool:
        model = self.model
        column = next((candidate for candidate in self.spec.columns if candidate.id == model.sort), None)
        return column is not None and (column.descending == model.reverse)

    def _forget_unseen(self) -> None:
        keep = {self.model.order[index] for index in self.visible()}
        self._blocks = {key: block for key, block in self._blocks.items() if key in keep}

    def _rows(self, view: TableLook, clock: float) -> list[Painted]:
        model, scroll = self.model, self.scroll
        if len(self._blocks) > 512 and len(self._blocks) > 4 * scroll.height:
            self._forget_unseen()
        shift = " " * rows.under_room(self.spec, self.slots, self.width)[0]
        out: list[Painted] = []
        first_line = scroll.top
        for index in self.visible():
            key = model.order[index]
            block = self._block(key, clock)
            current = key == model.cursor
            base, bar, name = "", _NO_SPAN, ""
            if current:
                block = block.expanded or block
                base = "on_sel" if view.focused else "on_selx"
                bar = ("▌", "accent" if view.focused else "muted")
                name = "strong bold" if view.focused else ""
            marked = model.marks and key in model.folded and not model.marks.keys().isdisjoint(model.members(key))
            mark = ("◆", "accent") if marked or key in model.marks else _NO_SPAN
            highlight = self._highlights.get(key)
            changed = highlight[0] if highlight is not None and highlight[1] > clock else _NO_CELLS
            lines: list[Painted] = [(line, "") for line in self._headings.get(index, ())]
            is_plain = not current and mark is _NO_SPAN and not changed
            first = block.plain_line if is_plain else rows.first_line(block, bar, mark, name, view.highlight, changed)
            lines.append((first, base))
            for line in block.extra_lines if self._is_open(key) else ():
                lines.append(((bar, (shift[1:], ""), *line), base))
            out += lines[first_line - self.row_lines.start(index) :] if not out else lines
        if out and (heading := self._pinned_heading()):
            count = self.visible().start - model.index(heading)
            above = f"  {plural(count, 'more row')} above"
            out[0] = (
                cut_line((*self._block(heading, clock).plain_line, (above, "muted")), self.width - rows.RIGHT),
                "",
            )
        return [*out, *((line, "") for line in self._end)]

    def _empty(self, view: TableLook) -> list[Painted]:
        """Returns a centred message that explains why there are no rows."""
        empty_message, ctx = self.spec.empty_override, self.model.ctx
        title, hint = (empty_message(ctx) if empty_message is not None and ctx is not None else None) or self.spec.empty
        hidden = len(self.model.rows)
        others = getattr(ctx.snapshot, self.spec.id, ()) if ctx is not None else ()
        if self.model.location.scope and others and not hidden and ctx is not None:
            title = f"No {self.spec.title.lower()} for {name_of(ctx.snapshot, self.model.location.scope[-1])}."
            hint = "Press esc to go back."
        if ctx is not None and self.model.stack_scope and (outside := self.model.count_outside(ctx)):
            title, hint = hidden_by_scope(
                outside, ctx, filtered=bool(view.filter_text), problems=self.model.faults or self.spec.id == "overview"
            )
        elif hidden:
            hidden_note = f"{hidden:,} {'is' if hidden == 1 else 'are'} hidden"
            if view.filter_text:
                title = f"Nothing matches /{view.filter_text}."
                hint = "  ".join(filter(None, (view.hint, f"{hidden_note}; esc clears the filter.")))
            elif self.model.faults:
                title, hint = "No problems found.", f"{hidden_note}; f2 shows all."
            else:
                title, hint = "Nothing to show.", f"{hidden_note}."
        lines: list[Line] = []
        for text, style in ((title, "strong bold"), ("", ""), (hint, "muted")):
            for line in wrap_line(((text, style),), max(10, self.width - 4)):
                lines.append(((" " * max(0, (self.width - line_width(line)) // 2), ""), *line))
        top = max(0, (self.scroll.height - len(lines)) // 3)
        return [((), "")] * top + [(line, "") for line in lines]

    def _notice(self, notice: Sequence[Line]) -> list[Painted]:
        room = max(10, self.width - rows.LEFT - rows.RIGHT)
        return [((("  ", ""), *part), "") for line in notice for part in wrap_line(line, room)]
