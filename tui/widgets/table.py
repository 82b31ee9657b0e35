"""The table widget. It renders only the visible rows, and repaints only the rows that changed."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from msgspec.structs import replace
from textual import events
from textual.geometry import Region
from textual.message import Message
from textual.strip import Strip
from textual.timer import Timer

from backends.model import Changes, Key, Kind
from backends.state.evaluation import services_health
from tui.text.look.tokens import Depth
from tui.text.span import Line
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.model import Delta, Predicate
from tui.views.tables.spec import TableSpec
from tui.widgets.frame.layout import WIDE
from tui.widgets.paint import painter_of
from tui.widgets.rows import PlacedColumn
from tui.widgets.scrolling import Scrolled, lines_for_step
from tui.widgets.table_layout import Painted, TableLayout, TableLook

#: Seconds after a key press during which rows are not reordered.
HOLD = 2.0
#: Maximum fraction of time spent re-sorting after new metrics arrive. Sorting 10,000 rows causes a noticeable pause.
SORT_TIME_SHARE = 0.04
#: A list with at most this many rows is sorted with every sample.
_SHORT_LIST = 300
#: Seconds during which keys do not act on a row that the cursor moved to automatically.
JUMP_GUARD = 0.5


def _listed(ctx: RenderContext | None, kinds: frozenset[Kind]) -> bool:
    """Returns whether the Docker objects of every type in ``kinds`` have been loaded."""
    return ctx is not None and all(kind in ctx.snapshot.listed for kind in kinds)


def _problems_known(ctx: RenderContext | None, spec: TableSpec[Any]) -> bool:
    """Returns whether the rows have loaded, and also the tasks that tell a failing service from a starting one."""
    if ctx is None or not _listed(ctx, spec.needs):
        return False
    snapshot = ctx.snapshot
    if spec.kind not in (Kind.SERVICE, Kind.STACK) or Kind.TASK in snapshot.listed:
        return True
    healths = services_health(snapshot, ctx.now)
    return all(health.severity != "chg" or id in snapshot.tasks_of for id, health in healths.items())


class ResourceTable(Scrolled, can_focus=True):
    """Table widget for Docker objects. Key bindings call its methods, such as :meth:`move` and :meth:`mark`."""

    DEFAULT_CSS = "ResourceTable { width: 1fr; height: 1fr; }"
    BAR_TOP = 1

    @dataclass
    class RowHighlighted(Message):
        """Posted when the cursor moves to another row. ``key`` is ``None`` if no row is selected."""

        key: Key | None

    @dataclass
    class RowSelected(Message):
        """Posted when a row is opened with Enter or a double click."""

        key: Key

    @dataclass
    class Sorted(Message):
        """Posted when the sort column or direction changes."""

        column: str
        reverse: bool

    class Counted(Message):
        """Posted when the number of shown, total or marked rows changes, so that the title can be updated."""

    def __init__(
        self,
        spec: TableSpec[Any],
        location: Location,
        *,
        clock: Callable[[], float] = time.monotonic,
        id: str | None = None,
    ) -> None:
        super().__init__(id=id)
        self._clock = clock
        self.counts_scrolled = False
        """Whether scrolling posts ``Counted``, for a title that shows ``scrolled_away``."""
        self._look = TableLook()
        self._explain: Callable[[Iterable[Any], RenderContext], str] = lambda rows, ctx: ""
        """Callback that returns a hint, such as the values a field can have, to show if no row matches the filter."""
        self._connecting: bool | None = None
        self._wide: bool | None = None
        self._screen: list[Painted] = []
        self._cursor_moved_at = float("-inf")
        self._next_sort_at = float("-inf")
        """Earliest time at which the whole list may be sorted again."""
        self._jumped = float("-inf")
        """The time at which the cursor last moved to another row without the user moving it."""
        self._fits = (0, 0, False)
        """The (width, height, wide mode) for which the table was last laid out."""
        self._posted: tuple[Key | None, int, int, int, tuple[int, int]] = (None, 0, 0, 0, (0, 0))
        """The (cursor key, shown count, total count, mark count, rows scrolled away) last reported in messages."""
        self._highlight_timer: Timer | None = None
        self._settle_timer: Timer | None = None
        self._set_layout(TableLayout(spec, location))

    def _set_layout(self, table: TableLayout) -> None:
        self._table = table
        self._scroll = table.scroll
        self._opening = True
        """Whether the cursor may still move to a worse problem, because data is loading and no key was pressed."""

    def note_key(self) -> None:
        self._opening = self._opening and not self.total

    # Rows

    def show(self, spec: TableSpec[Any], location: Location, ctx: RenderContext) -> None:
        """Switches to another table, restoring the sort order and cursor from ``location``."""
        self.clear(spec, location)
        self.update(ctx)

    def clear(self, spec: TableSpec[Any], location: Location) -> None:
        """Like ``show``, but leaves the table without rows."""
        old = self._table
        self._set_layout(TableLayout(spec, location, old.model.folds))
        self._table.rendered = old.rendered
        self._table.resize(old.width, old.height, self.wide)
        self._look = replace(self._look, notice=(), filter_text="")
        self._cursor_moved_at = self._next_sort_at = self._jumped = float("-inf")

    def update(self, ctx: RenderContext, changes: Changes | None = None) -> None:
        """Updates the rows that ``changes`` affects, or all rows if it is ``None``."""
        model = self._table.model
        hold = self._clock() - self._cursor_moved_at < HOLD
        self._apply(lambda: model.set(ctx, hold) if changes is None else model.update(ctx, changes, hold))
        if not model.settled and self._settle_timer is None:
            self._settle()

    def tick(self, now: float) -> None:
        """Redraws the visible rows in which an age, such as ``3m``, has changed. Call once a second."""
        if self._table.tick(now) or self._table.measure_at <= self._clock():
            self._sync()

    def update_metrics(self, ctx: RenderContext, resort: bool) -> None:
        """Redraws the visible rows with new metrics, such as CPU usage.

        If ``resort`` is true, the rows are also sorted and filtered again. Sorting can be slow, so it may be postponed
        to keep the UI responsive.
        """
        model = self._table.model
        model.ctx = ctx
        if not self._table.first:  # a ranking gets its new numbers when it is sorted
            self._table.tick(ctx.now, ctx)
        if resort or self._table.first:
            model.settled = False
            if self._settle_timer is not None:
                self._settle_timer.stop()
            self._settle()
            if model.settled:
                return
        self._sync()

    def filter_by(
        self,
        predicate: Predicate | None,
        text: str = "",
        explain: Callable[[Iterable[Any], RenderContext], str] = lambda rows, ctx: "",
        *,
        within: Predicate | None = None,
        prefer: Predicate | None = None,
        is_new: bool = False,
    ) -> None:
        """Shows only the rows that match ``predicate``.

        ``text`` is the filter as the user typed it. ``explain`` returns a hint to show if no row matches.

        If the new filter matches only a subset of the previous filter's rows, pass the previous predicate as
        ``within``. This makes filtering faster.
        """
        self._explain = explain
        if predicate is not None:
            self._jumped = float("-inf")
        self._look = replace(self._look, filter_text=text if predicate is not None else "")
        model = self._table.model
        self._apply(
            lambda: Delta(set(model.folded), moved=model.filter_by(predicate, within, prefer, is_new=is_new)),
            by_user=True,
        )

    def faults_only(self, on: bool) -> None:
        """Sets whether only rows with a problem are shown."""
        if on != (model := self._table.model).faults:
            self._apply(lambda: Delta(set(model.folded), moved=model.faults_only(on)), by_user=True)

    def set_state(self, *, notice: Sequence[Line] = (), stale: bool = False, connecting: bool | None = None) -> None:
        """Sets how the table is displayed when its data is missing or out of date.

        ``notice`` is a message shown instead of the rows. ``stale`` dims everything. ``connecting`` shows placeholder
        rows; if it is ``None``, they are shown until the table's data has loaded.
        """
        new_look = replace(self._look, notice=tuple(notice), stale=stale)
        if (new_look, connecting) != (self._look, self._connecting):
            self._look, self._connecting = new_look, connecting
            self._sync()

    @property
    def wide(self) -> bool:
        """Whether the table's optional extra columns are shown.

        By default they are shown if the terminal is at least 200 characters wide.
        """
        return self.app.size.width >= WIDE if self._wide is None else self._wide

    @wide.setter
    def wide(self, on: bool) -> None:
        self._wide = on
        self._resize()

    def more_columns(self) -> bool:
        """Shows the extra columns or, if none fits, the next hidden ones. Returns ``False`` if there are no more."""
        table, was_wide = self._table, self.wide
        shown = table.shown_columns
        if shown.union(*table.passed).issuperset(column.id for column in self.spec.columns):
            return False
        self.wide = True
        if not any(slot.column.wide and slot.column.id not in shown for slot in table.slots):
            self.wide = was_wide
            table.passed.append(shown | {column.id for column in table.spec.columns if column.keep})
            self._fit()
            self._sync()
        return True

    def fewer_columns(self) -> bool:
        """Undoes a step of :meth:`more_columns`. Returns whether the columns changed."""
        before = self._table.shown_columns
        if self._table.passed:
            self._table.passed.pop()
        else:
            self._wide = False
        self._fit()
        self._sync()
        return self._table.shown_columns != before

    def toggle_columns(self) -> bool:
        """Switches between the usual columns and the others. Returns whether the columns changed."""
        if self._table.passed:
            self._table.passed, self._wide = self._table.passed[:1], None
        return self.fewer_columns() or self.more_columns()

    def fold(self, every: bool = False) -> bool:
        """Folds or unfolds the cursor's group, or every group. Returns ``False`` if there is none."""
        model = self._table.model
        own = model.heading_of(model.cursor) or model.cursor
        if headings := [key for key in model.groups if every or key == own]:
            model.chosen = True
            self._apply(lambda: model.fold(headings), by_user=True)
        return bool(headings)

    def toggle_flat(self) -> bool:
        """Switches between groups and the flat list. Returns ``False`` if this list has nothing to group."""
        model = self._table.model
        if self.spec.by_stack is None or model.in_one_stack or (model.grouped and not model.groups):
            return False
        model.folds.flat = model.grouped
        self.sort_by("", False)
        return True

    @property
    def groups(self) -> Collection[Key]:
        """The stacks and Compose projects that have a heading."""
        return self._table.model.groups

    @property
    def nearby(self) -> Sequence[Key]:
        """The rows that are at most one screen above or below the cursor."""
        model, height = self._table.model, max(1, self.size.height)
        at = max(0, model.index(model.cursor))
        return [key for key in model.order[max(0, at - height) : at + height] if key in model.rows]

    @property
    def spec(self) -> TableSpec[Any]:
        return self._table.model.spec

    @property
    def notice(self) -> Sequence[Line]:
        return self._look.notice

    @property
    def rows_rendered(self) -> int:
        """Running count of row renders. Compare it before and after an update to see whether any row was redrawn."""
        return self._table.rendered

    @property
    def keys(self) -> Sequence[Key]:
        """Keys of the rows that pass the filter, in display order."""
        return self._table.model.matches

    @property
    def rows_shown(self) -> Sequence[Any]:
        """The rows that pass the filter, in display order."""
        model = self._table.model
        return [model.rows[key] for key in model.matches]

    @property
    def rows_in_scope(self) -> Iterable[Any]:
        """All rows of the table, including those hidden by the filter but not those outside the scope."""
        model = self._table.model
        return (row for key, row in model.rows.items() if not model.is_outside(key))

    def row_of(self, key: Key) -> Any | None:
        """Returns the row with this key, even if the filter hides it; ``None`` if it does not exist."""
        return self._table.model.rows.get(key)

    @property
    def shown(self) -> int:
        """The number of rows left after the filter and the "only rows with problems" toggle are applied."""
        return len(self._table.model.matches)

    @property
    def scrolled_away(self) -> tuple[int, int]:
        """The number of rows that start above the table, and of those below it, if ``counts_scrolled`` is set."""
        table = self._table
        if not (self.counts_scrolled and (visible := table.visible())):
            return 0, 0
        is_cut = table.row_lines.at(table.scroll.top)[1] > 0
        return visible.start + is_cut, len(table.model.order) - visible.stop

    @property
    def total(self) -> int:
        """The number of rows in the table, including those hidden by the filter."""
        return len(self._table.model.rows)

    @property
    def sort(self) -> tuple[str, bool]:
        """The current sort order as (column ID, reversed). The ID is empty for the default order."""
        return self._table.model.sort, self._table.model.reverse

    @property
    def column_layout(self) -> tuple[PlacedColumn, ...]:
        """The visible columns, each with its offset and width."""
        return self._table.slots

    @property
    def names_region(self) -> Region:
        """The part of the screen that shows the cursor and the first cell of each row."""
        cells = sum(slot.x + slot.width for slot in self._table.slots[:1])
        return self.region.crop_size((cells, 1 + self._table.row_lines.lines))

    # Cursor and marks

    @property
    def cursor_key(self) -> Key | None:
        """Key of the row under the cursor, or ``None`` if no row is selected."""
        return self._table.model.cursor

    @property
    def cursor_row(self) -> Any | None:
        model = self._table.model
        return None if model.cursor is None else model.rows.get(model.cursor)

    @property
    def left_key(self) -> Key | None:
        """The key of the row to select when the user returns to this table; ``None`` for the default row."""
        table = self._table
        return None if table.spec.cursor_stays_on_top and not table.moved_by_user else table.model.cursor_to_restore

    @property
    def marks(self) -> frozenset[Key]:
        """Keys of the rows that the user selected for a bulk action, including those hidden by the filter."""
        return frozenset(self._table.model.marks)

    @property
    def marks_lost(self) -> bool:
        """Whether all marked rows have disappeared, so that actions apply to nothing."""
        return self._table.model.marks_lost

    @property
    def hidden_marks(self) -> int:
        """The number of rows that the user has marked for a bulk action but that the filter hides."""
        return self._table.model.hidden_marks

    @property
    def targets(self) -> tuple[Key, ...]:
        """Keys of the rows to act on: the visible rows that the user marked, or else the row under the cursor.

        The row under the cursor is not returned if the cursor has only just moved there automatically, because the user
        probably meant the previous row.
        """
        if not self.marks and self._clock() - self._jumped < JUMP_GUARD:
            return ()
        return self._table.model.targets()

    @property
    def no_targets_reason(self) -> str:
        """Explains why there is no row to act on, such as ``the marked rows are hidden (2)``."""
        model = self._table.model
        if model.marks:
            return f"the marked rows are hidden ({len(model.marks)})"
        if model.marks_lost:
            return "the marked rows no longer exist; mark again or move the cursor"
        if model.cursor is None:
            return self.no_row_reason + ("; move the cursor first" if model.lost else "")
        return "key ignored: the rows just moved; check the cursor and retry"

    @property
    def no_row_reason(self) -> str:
        """Explains why no row is selected, such as ``web no longer exists``."""
        return self._table.lost if self._table.model.lost else "no row is under the cursor"

    def move(self, step: str) -> None:
        """Moves the cursor by one step. Raises ``LookupError`` for an unknown step.

        ``step`` is ``up``, ``down``, ``page-up``, ``page-down``, ``home`` or ``end``.
        """
        table = self._table
        if step == "home" and not table.model.settled:
            self._apply(lambda: Delta(moved=table.model.settle()), by_user=True)
        count = len(table.model.order)
        by = {"home": -count, "end": count}.get(step)
        if by is None:
            by = lines_for_step(step, table.scroll.height)
            if by is None:
                raise LookupError(step)
            if table.spec.extra_lines is not None and abs(by) > 1:
                by = self._lines_as_rows(by)
        table.model.move(by)
        self._moved()
        if step == "home" and table.first:
            self._follow_top()

    def _follow_top(self) -> None:
        """Selects the first row. In a ranking by load, the cursor then stays on top until the user moves it."""
        table = self._table
        table.moved_by_user = table.model.chosen = False
        table.model.select_default()
        table.scroll.top = 0

    def _lines_as_rows(self, by: int) -> int:
        """Converts a cursor move of ``by`` screen lines into table rows. A row can be several lines high."""
        model, lines = self._table.model, self._table.row_lines
        if not lines.count:
            return by
        index = model.index(model.cursor) if model.lost is None else model.lost[1]
        index = min(max(index, 0), lines.count - 1)
        line = min(max(lines.top(index) + by, 0), lines.end(lines.count - 1) - 1)
        rows = lines.at(line)[0] - index
        return rows or (1 if by > 0 else -1)

    def move_to(self, key: Key) -> None:
        """Moves the cursor to the row with this key. If that row is not shown yet, the cursor moves when the row
        appears.
        """
        self._table.model.move_to(key)
        self._moved()

    def follow(self, key: Key) -> None:
        """Moves the cursor to the row ``key`` automatically, for example when a new task replaces the selected one.

        Actions ignore the new row for ``JUMP_GUARD`` seconds, so that a key press meant for the old row does not affect
        the new one.
        """
        self.move_to(key)
        self._jumped = self._clock()

    def _moved(self) -> None:
        """Scrolls the table to the cursor and redraws it. Called after the cursor has moved."""
        self._jumped = float("-inf")
        self._cursor_moved_at = self._clock()
        self._table.moved_by_user = True
        self._table.reveal()
        self._sync()

    def select(self) -> None:
        """Posts :class:`RowSelected` for the selected row."""
        if self.cursor_key is not None:
            self.post_message(self.RowSelected(self.cursor_key))

    def sort_by(self, column: str, reverse: bool | None = None) -> None:
        """Sorts the table by ``column``, or in its default order if ``column`` is empty.

        If ``reverse`` is ``None``, sorting by the same column again flips the direction. Raises ``LookupError`` for a
        column that cannot be sorted.
        """
        table, model, was_at_top = self._table, self._table.model, not self._scroll.top
        is_reversed = (column == model.sort and not model.reverse) if reverse is None else reverse
        self._apply(lambda: Delta(moved=model.sort_by(column, is_reversed)), by_user=True)
        self._cursor_moved_at = self._next_sort_at = float("-inf")
        if was_at_top:
            table.scroll.top = 0
        if table.first or (model.ranked and not model.chosen and model.index(model.cursor) not in table.visible()):
            self._follow_top()
        table.reveal()
        self._sync()
        self.post_message(self.Sorted(column, is_reversed))

    def mark(self) -> None:
        """Marks or unmarks the row under the cursor for a bulk action, then moves the cursor down."""
        model = self._table.model
        model.mark()
        if model.cursor not in model.groups or model.cursor in model.folded:
            model.move(1)
        self._moved()

    def mark_range(self) -> None:
        """Marks all rows from the most recently marked row to the cursor, for a bulk action."""
        self._table.model.mark_range()
        self._sync()

    def unmark(self, keys: Collection[Key]) -> None:
        for key in keys:
            self._table.model.marks.pop(key, None)
        self._sync()

    def clear_marks(self) -> None:
        self._table.model.marks.clear()
        self._table.model.marks_lost = False
        self._sync()

    def on_click(self, event: events.Click) -> None:
        """Handles a click on a row or a column title.

        A click on a row moves the cursor there. A ctrl-click also marks the row, and a double click opens it. A click
        on a column title sorts by that column, and one on a heading folds its group.
        """
        key = self._table.row_at(event.y)
        if event.button == 3:
            if key is not None:
                self.move_to(key)
        elif event.y == 0 and self._table.model.order:
            slot = next((slot for slot in self.column_layout if slot.x <= event.x < slot.x + slot.width + 1), None)
            if slot is not None and slot.column.sort is not None:
                self.sort_by(slot.column.id)
        elif key is not None and not self._on_bar(event.x):
            if event.chain == 2 and not event.ctrl:
                # Open the row that the first click selected. A different row may be under the pointer by now.
                if self.cursor_key not in self.groups:
                    self.select()
                return
            self.move_to(key)
            if event.ctrl:
                self._table.model.mark()
                self._sync()
            elif key in self.groups:
                self.fold()

    # Changing

    def _apply(self, change: Callable[[], Delta], *, by_user: bool = False) -> None:
        """Updates the rows by calling ``change``, and decides which row the cursor is on afterwards."""
        table = self._table
        anchor, model = table.anchor(), table.model
        cursor, sorted_ctx = model.cursor, model.sorted_ctx
        keep_in_sight = (table.first or model.ranked) and anchor[0] is None and model.index(cursor) in table.visible()
        opening = self._opening and not (model.chosen or table.moved_by_user)
        follows_top = table.spec.cursor_stays_on_top or (table.first and not model.chosen)
        on_top = follows_top and cursor == next(iter(model.order), None)
        delta = change()
        self._opening = opening and not (model.rows and _problems_known(model.ctx, table.spec))
        if not (by_user or table.moved_by_user or model.pending_cursor) and (on_top or opening):
            model.select_default()
            anchor = (None, 0)
            if cursor not in (None, model.cursor):
                self._jumped = self._clock()
        table.changed(delta, anchor)
        if by_user or model.cursor != cursor or opening or keep_in_sight:
            table.reveal()
        if table.first and model.ctx is not None and model.sorted_ctx is not sorted_ctx:
            table.tick(model.ctx.now, model.ctx)
        self._sync()

    def _settle(self) -> None:
        """Re-sorts the table after updates have left rows out of order.

        Waits until the user stops pressing keys. Sorts are spaced out so that they take at most ``SORT_TIME_SHARE`` of
        the elapsed time.
        """
        self._settle_timer = None
        started = self._clock()
        wait = max(self._cursor_moved_at + HOLD, self._next_sort_at) - started
        if wait > 0:
            self._settle_timer = self.set_timer(wait, self._settle)
            return
        self._apply(lambda: Delta(moved=self._table.model.settle()))
        now = self._clock()
        if len(self._table.model.rows) > _SHORT_LIST:
            self._next_sort_at = now + (now - started) / SORT_TIME_SHARE

    def _line_count(self) -> int:
        return self._table.row_lines.lines

    def _scrolled(self) -> None:
        self._table.moved_by_user = True
        self._sync()

    # Drawing

    def _sync(self) -> None:
        """Repaints the lines that have changed.

        Also posts a Textual message if the cursor has moved or the row counts have changed.
        """
        table = self._table
        now = self._clock()
        old, bars = self._screen, self._thumb
        self._compose_screen(now)
        self.refresh_rows(old, self._screen, (bars, self._thumb), top=1)
        due = table.expire_highlights(now)
        if due is not None and self._highlight_timer is None and self.is_running:
            self._highlight_timer = self.set_timer(max(0.05, due - now), self._on_highlight_timer)
        self._post_changes()

    def _compose_screen(self, now: float) -> None:
        table = self._table
        model, ctx = table.model, table.model.ctx
        connecting = not _listed(ctx, table.spec.needs) if self._connecting is None else self._connecting
        unmatched = self._look.filter_text and model.rows and not model.order
        look = replace(
            self._look,
            hint=self._explain(model.rows.values(), ctx) if unmatched and ctx is not None else "",
            focused=self.has_focus,
            connecting=connecting,
            highlight="underline" if painter_of(self).palette.choice.depth is Depth.MONO else "bold",
        )
        self._screen = table.screen(look, now)
        bar = model.order and not look.notice
        self._thumb = table.scroll.thumb(table.row_lines.lines) if bar else range(0)

    def _on_highlight_timer(self) -> None:
        self._highlight_timer = None
        self._sync()

    def _post_changes(self) -> None:
        model, before = self._table.model, self._posted
        now = (model.cursor, len(model.matches), len(model.rows), len(model.marks), self.scrolled_away)
        if now == before or not self.is_running:
            return
        self._posted = now
        if now[0] != before[0]:
            self.post_message(self.RowHighlighted(now[0]))
        if now[1:] != before[1:]:
            self.post_message(self.Counted())

    def render_lines(self, crop: Region) -> list[Strip]:
        """Renders the visible lines. After a resize, it first redoes the layout so that no frame uses the old size."""
        if self._fits != self._measure():
            self._fit()
            self._compose_screen(self._clock())
        return super().render_lines(crop)

    def render_line(self, y: int) -> Strip:
        painter, width = painter_of(self), self._fits[0]
        if y >= len(self._screen):
            return painter.blank(width)
        line, base = self._screen[y]
        return painter.strip(line, width, base, ("▕", "line") if y - 1 in self._thumb else None)

    def _measure(self) -> tuple[int, int, bool]:
        return *self.size, self.wide

    def _fit(self) -> None:
        """Lays out the table's columns and rows for the widget's current size."""
        self._strips.clear()
        self._fits = self._measure()
        self._table.resize(*self._fits)

    def _resize(self) -> None:
        if self._fits != self._measure():
            self._fit()
            self._screen = []
            self._sync()
            self.refresh()

    def on_resize(self, event: events.Resize) -> None:
        self._resize()
        self._sync()

    def on_mount(self) -> None:
        """Posts the Textual messages for earlier cursor moves and row count changes.

        A widget cannot post messages until it is mounted.
        """
        self._sync()

    def watch_has_focus(self, has_focus: bool) -> None:
        """Redraws the table, because the selected row is highlighted more brightly while the table has the focus."""
        super().watch_has_focus(has_focus)
        if self.is_running:
            self._sync()
