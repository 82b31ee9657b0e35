"""A table's rows as plain data: filtered, grouped and sorted.

The cursor and the rows selected for a bulk action are stored as object keys, so they survive reordering.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable
from typing import Any, Generic, TypeVar

from msgspec import Struct, field

from backends.model import Changes, Key, Snapshot
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.ranking import Rank, ranker
from tui.views.tables.spec import TableSpec

R = TypeVar("R")
Predicate = Callable[[Any, RenderContext], bool]


class Delta(Struct):
    """Describes which table rows an update changed, so that only those are redrawn."""

    rows: set[Key] = field(default_factory=set)
    """Rows that were added, changed or removed."""
    everything: bool = False
    """Whether any row may have changed; ``rows`` is then meaningless."""
    moved: bool = False
    """Whether rows were shown, hidden or reordered."""


class TableModel(Generic[R]):
    """Holds a table's rows, filter, sort order and cursor, and the rows marked for a bulk action.

    An update with ``hold=True`` does not move existing rows, so the table stays still while the user works in it. New
    rows are still inserted in sort order. :meth:`settle` sorts all rows again.
    """

    def __init__(self, spec: TableSpec[R], location: Location) -> None:
        self.spec = spec
        self.location = location
        self.ctx: RenderContext | None = None
        self.rows: dict[Key, R] = {}
        """All rows by key, including those hidden by the filter."""
        self.order: list[Key] = []
        """Keys of the visible rows, in display order. Read-only."""
        self.predicate: Predicate | None = None
        self.faults = location.faults
        self.sort = location.sort
        self.reverse = location.reverse
        self.cursor: Key | None = None
        self.pending_cursor: Key | None = location.cursor
        """Key of a row to select once it appears, unless the user moves the cursor first. No row is selected meanwhile.
        """
        self.lost: tuple[Key, int] | None = None
        """If the selected row has disappeared, its key and former index; otherwise ``None``.

        No row is selected until that row reappears or the user moves the cursor.
        """
        self._displaced: dict[Key | None, Key | None] = {}
        """Maps where the filter has moved the cursor (``None``: no rows) to the row that the user had selected.

        A half-typed filter can hide that row: ``no`` matches other rows than ``node=w1``.
        """
        self.marks: dict[Key, None] = {}
        """Keys of the rows that the user has marked for a bulk action, in the order they were marked."""
        self.marks_lost = False
        """Whether the user had marked rows for a bulk action, and all of those rows have since disappeared.

        If so, the action must not apply to the row under the cursor instead, because the user did not choose that row.
        """
        self.settled = True
        """Whether all rows are in sort order."""
        self._ranks: list[Rank] = []
        self._rank_of: dict[Key, Rank] = {}
        self._rank = ranker(spec, self.sort, self.reverse)
        self._rank_cache: dict[Key, Rank] = {}
        """Sort keys of all rows, including hidden ones, in sorted order, so that refiltering needs no sorting."""

    # Rows

    def set(self, ctx: RenderContext, hold: bool = False) -> Delta:
        """Rebuilds all rows from the cluster state in ``ctx``. With ``hold``, existing rows are not reordered."""
        self.ctx = ctx
        key = self.spec.key
        self._rank_cache = {}
        self.rows = {key(row): row for row in self.spec.rows(ctx.snapshot, self.location)}
        for removed in [mark for mark in self.marks if mark not in self.rows]:
            self._unmark(removed)
        return Delta(everything=True, moved=self._arrange(hold))

    def update(self, ctx: RenderContext, changes: Changes, hold: bool = False) -> Delta:
        """Updates only the rows affected by ``changes``."""
        if self.ctx is None:
            return self.set(ctx)
        keys = self.touched(ctx.snapshot, changes)
        if keys is None:
            return self.set(ctx, hold)
        self.ctx = ctx
        build_row = self.spec.row
        if build_row is None:
            return self.set(ctx, hold) if keys else Delta()
        delta = Delta(everything=changes.links)  # rows of an unresponsive node are rendered differently
        rows = self.rows
        for key in keys:
            new, old = build_row(ctx.snapshot, self.location, key), rows.get(key)
            # If the table defines ``affected``, its cells also depend on other objects, so redraw even the same row.
            if new is old and (new is None or self.spec.affected is None):
                continue
            delta.rows.add(key)
            self._rank_cache.pop(key, None)
            if new is None:
                del rows[key]
                self._unmark(key)
            else:
                rows[key] = new
        if len(delta.rows) > 64 + len(rows) // 8:
            delta.moved = self._arrange(hold)
        elif delta.rows:
            delta.moved = self._rearrange(delta.rows, hold)
        return delta

    def _unmark(self, key: Key) -> None:
        if key in self.marks:
            del self.marks[key]
            self.marks_lost = not self.marks

    def touched(self, snapshot: Snapshot, changes: Changes) -> Iterable[Key] | None:
        """Returns the keys of the rows to rebuild after ``changes``, or ``None`` if all rows must be rebuilt."""
        spec = self.spec
        if spec.affected is not None:
            return spec.affected(snapshot, self.location, changes)
        if changes.links or not changes.kinds.isdisjoint(spec.depends):
            return None
        if spec.kind is None:
            return None if changes.keys or changes.kinds else ()
        keys = [key for key in changes.keys if key.kind == spec.kind]
        return None if not keys and spec.kind in changes.kinds and not self.rows else keys

    def _shows(self, row: R, ctx: RenderContext) -> bool:
        if self.faults and not self.spec.fault(row, ctx):
            return False
        return self.predicate is None or self.predicate(row, ctx)

    def _arrange(self, hold: bool = False) -> bool:
        """Filters and sorts the rows. Returns whether the order changed.

        With ``hold``, rows that are already shown keep their order, even if the values that they are sorted by have
        changed.
        """
        ctx = self.ctx
        if ctx is None:
            return False
        rank = self._rank
        unfiltered = self.predicate is None and not self.faults
        ranks = [rank(key, row, ctx) for key, row in self.rows.items() if unfiltered or self._shows(row, ctx)]
        self.settled = True
        if hold:
            previous = self._rank_of
            for index, new in enumerate(ranks):
                old = previous.get(new[-1])
                if old is not None and old != new:
                    ranks[index] = old
                    self.settled = False
        ranks.sort()
        return self._set_order(ranks)

    def _refilter(self) -> bool:
        """Reapplies the filter. Returns whether the visible rows changed."""
        ctx, rows = self.ctx, self.rows
        if ctx is None:
            return False
        if not self._rank_cache and self.settled and len(self._ranks) == len(rows):
            self._rank_cache = {entry[-1]: entry for entry in self._ranks}
        rank = self._rank
        new = [rank(key, row, ctx) for key, row in rows.items() if key not in self._rank_cache]
        if new:
            self._rank_cache = {entry[-1]: entry for entry in sorted([*self._rank_cache.values(), *new])}
        self.settled = True
        if self.predicate is None and not self.faults:
            return self._set_order(list(self._rank_cache.values()), by_user=True)
        shown = [entry for key, entry in self._rank_cache.items() if self._shows(rows[key], ctx)]
        return self._set_order(shown, by_user=True)

    def _set_order(self, ranks: list[Rank], *, by_user: bool = False) -> bool:
        before = self.order
        self._ranks = ranks
        self.order = [entry[-1] for entry in ranks]
        self._rank_of = dict(zip(self.order, ranks, strict=True))
        self._keep_cursor(before, by_user)
        return before != self.order

    def _rearrange(self, keys: Iterable[Key], hold: bool) -> bool:
        """Moves only the rows in ``keys`` to their sorted positions. Returns whether any row moved."""
        ctx = self.ctx
        assert ctx is not None
        moved = False
        before: list[Key] | None = None
        for key in keys:
            row = self.rows.get(key)
            old = self._rank_of.get(key)
            new = None if row is None or not self._shows(row, ctx) else self._rank(key, row, ctx)
            if old == new:
                continue
            if hold and old is not None and new is not None:
                self.settled = False
                continue
            if before is None and (self.lost is not None or (key == self.cursor and new is None)):
                before = self.order.copy()
            if old is not None:
                at = bisect_left(self._ranks, old)
                del self._ranks[at], self.order[at], self._rank_of[key]
            if new is not None:
                at = bisect_left(self._ranks, new)
                self._ranks.insert(at, new)
                self.order.insert(at, key)
                self._rank_of[key] = new
            moved = True
        if moved:
            self._keep_cursor(before or [], False)
        return moved

    def settle(self) -> bool:
        """Sorts and filters the rows again if they may be out of order. Returns whether any row moved.

        Rows may be out of order after new metrics arrive, or after ``update(hold=True)``, which updates rows without
        moving them.
        """
        if self.settled:
            return False
        if self.spec.row is None and self.ctx is not None:
            return self.set(self.ctx).moved  # the set of rows may depend on the metrics, too
        self._rank_cache = {}
        return self._arrange()

    def shows(self, key: Key) -> bool:
        """Returns whether the row with this key exists and passes the current filter."""
        return key in self._rank_of

    def index(self, key: Key | None) -> int:
        """Returns a row's position among the rows that are shown, or -1 if the row is not shown."""
        rank = None if key is None else self._rank_of.get(key)
        return -1 if rank is None else bisect_left(self._ranks, rank)

    def headings(self) -> list[tuple[int, str]]:
        """Returns (index of the first row, heading) for each group of rows, such as ``Past tasks``."""
        if self.spec.group is None:
            return []
        out: list[tuple[int, str]] = []
        last = ""
        for index, rank in enumerate(self._ranks):
            if rank[0] != last:
                last = rank[0]
                out.append((index, last if isinstance(last, str) else last[1]))
        return out

    # Filter and order

    def filter_by(self, predicate: Predicate | None, within: Predicate | None = None) -> bool:
        """Shows only rows that match ``predicate``. Returns whether the visible rows changed.

        ``within`` is an optimisation. If the new filter only narrows the current one, pass the current filter as
        ``within``. Only the visible rows are then tested.
        """
        narrower = predicate is not None and within is not None and within is self.predicate
        self.predicate = predicate
        if predicate is not None and self.lost is not None and self.lost[0] not in self.rows:
            self.lost = None  # the user is searching for another row
        chosen, rows, ctx = self._displaced.get(self.cursor, self.cursor), self.rows, self.ctx
        if not narrower or ctx is None:
            changed = self._refilter()
        else:
            changed = self._set_order([one for one in self._ranks if self._shows(rows[one[-1]], ctx)], by_user=True)
        if predicate is not None and self.cursor is not None and chosen in self._rank_of:
            self.cursor = chosen
        self._displaced = {} if predicate is None and self.order else {self.cursor: chosen}
        return changed

    def faults_only(self, on: bool) -> bool:
        """Sets whether only rows with a problem are shown. Returns whether the visible rows changed."""
        self.faults = on
        return self._refilter()

    def sort_by(self, column: str, reverse: bool = False) -> bool:
        """Sorts the rows by ``column``, and returns whether any row moved.

        Pass ``""`` for the table's default order. Raises ``LookupError`` if the column is not sortable.
        """
        if column and not any(candidate.id == column and candidate.sort for candidate in self.spec.columns):
            raise LookupError(f"{self.spec.id} cannot be sorted by {column}")
        self.sort, self.reverse = column, reverse
        self._rank = ranker(self.spec, column, reverse)
        self._rank_cache = {}
        return self._arrange()

    # Cursor

    def _keep_cursor(self, before: list[Key], by_user: bool) -> None:
        """Keeps the cursor on the same object after the table's rows change.

        If a new filter hides the selected row, the cursor moves to a neighbouring row. If the row disappears for
        another reason, most tables clear the selection instead (see ``TableSpec.reports_lost_row``).
        """
        if self.pending_cursor is not None and self.pending_cursor in self._rank_of:
            self._select(self.pending_cursor)
        if self.lost is not None and self.lost[0] in self._rank_of:
            self._select(self.lost[0])
        if self.cursor is not None and self.cursor in self._rank_of:
            self._displaced.pop(None, None)
            return
        if self.cursor is not None and not by_user and self.spec.reports_lost_row:
            self.lost = (self.cursor, before.index(self.cursor) if self.cursor in before else 0)
            self.cursor = None
        if self.lost is not None and before:
            # Keep the missing row's placeholder just below the row that was above it.
            above = next((key for key in reversed(before[: self.lost[1]]) if key in self._rank_of), None)
            self.lost = (self.lost[0], self.index(above) + 1)
        if self.lost is not None or (self.cursor is None and self.pending_cursor is not None):
            return
        if not self.order:
            if self.cursor is not None:
                self._displaced[None] = self.cursor
            self.cursor = None
            return
        left = self._displaced.pop(None, None)
        if left is not None and left in self._rank_of:
            self.cursor = left
            return
        at = before.index(self.cursor) if self.cursor is not None and self.cursor in before else -1
        if at >= 0:
            for key in (*before[at + 1 :], *reversed(before[:at])):
                if key in self._rank_of:
                    self.cursor = key
                    return
        self.cursor = self.order[0]

    def _select(self, key: Key) -> None:
        self.cursor, self.pending_cursor, self.lost = key, None, None
        self._displaced.pop(None, None)

    @property
    def cursor_to_restore(self) -> Key | None:
        """Key of the row to select when the user returns to this table, even if that row is currently missing."""
        return self.cursor or (self.lost[0] if self.lost is not None else self.pending_cursor)

    def move(self, by: int) -> bool:
        """Moves the cursor up or down, stopping at the table's ends. Returns whether the cursor moved.

        ``by`` is the number of rows; a negative number moves up. If the selected row has disappeared, the move starts
        from where that row was.
        """
        at = self.index(self.cursor)
        if at < 0:
            at = (self.lost[1] if self.lost is not None else 0) - (by > 0)
        return bool(self.order) and self.move_to(self.order[min(max(at + by, 0), len(self.order) - 1)])

    def move_to(self, key: Key) -> bool:
        """Moves the cursor to the row ``key``. Returns whether the cursor moved.

        If that row is filtered out or not loaded yet, clears the selection and returns ``False``. The row is then
        selected as soon as it appears.
        """
        self.marks_lost = False
        if key not in self._rank_of:
            self.cursor, self.pending_cursor, self.lost = None, key, None
            return False
        moved = self.cursor != key
        self._select(key)
        return moved

    # Marks

    def mark(self) -> None:
        """Marks the row under the cursor for a bulk action, or unmarks it if it is already marked."""
        self.marks_lost = False
        if self.cursor is None:
            return
        if self.cursor in self.marks:
            del self.marks[self.cursor]
        else:
            self.marks[self.cursor] = None

    def mark_range(self) -> None:
        """Marks a range of rows for a bulk action: from the most recently marked row to the row under the cursor.

        If no row is marked yet, marks only the row under the cursor.
        """
        end = self.index(self.cursor)
        if end < 0:
            return
        start = next((at for at in (self.index(key) for key in reversed(self.marks)) if at >= 0), end)
        step = 1 if end >= start else -1
        for at in range(start, end + step, step):
            self.marks[self.order[at]] = None

    @property
    def hidden_marks(self) -> int:
        """The number of rows that the user has marked for a bulk action but that the filter hides."""
        return sum(key not in self._rank_of for key in self.marks)

    def targets(self) -> tuple[Key, ...]:
        """Returns the keys of the rows that an action applies to.

        These are the visible rows that the user has marked or, if the user has marked none, the row under the cursor.
        If all marked rows are hidden by the filter or no longer exist, the result is empty.
        """
        if not self.marks:
            return () if self.cursor is None or self.marks_lost else (self.cursor,)
        return tuple(sorted((key for key in self.marks if key in self._rank_of), key=self.index))
