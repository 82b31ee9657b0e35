"""A table's rows as plain data: filtered, grouped and sorted.

The cursor and the rows selected for a bulk action are stored as object keys, so they survive reordering.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Collection, Iterable
from operator import itemgetter
from typing import Any

from msgspec import Struct, field

from backends.model import Changes, Key, Kind, Snapshot
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.scope import any_in_scope
from tui.views.tables.ranking import Rank, ranker
from tui.views.tables.spec import TableSpec

Predicate = Callable[[Any, RenderContext], bool]
#: Number of matches that are searched for the best one on each key.
_MAX_PREFERRED = 500
_STACK_AND_SECTION = itemgetter(0, 1)


class Delta(Struct):
    """Describes which table rows an update changed, so that only those are redrawn."""

    rows: set[Key] = field(default_factory=set)
    """Rows that were added, changed or removed."""
    everything: bool = False
    """Whether any row may have changed; ``rows`` is then meaningless."""
    moved: bool = False
    """Whether rows were shown, hidden or reordered."""


class Folds(Struct):
    """How the user has arranged the groups of a cluster's lists. It outlives their models."""

    flat: bool = False
    by_list: dict[tuple[str, tuple[Key, ...]], set[Key]] = field(default_factory=dict)


class TableModel[R]:
    """Holds a table's rows, filter, sort order and cursor, and the rows marked for a bulk action.

    An update with ``hold=True`` does not move existing rows, so the table stays still while the user works in it. New
    rows are still inserted in sort order. :meth:`settle` sorts all rows again.
    """

    def __init__(self, spec: TableSpec[R], location: Location, folds: Folds | None = None) -> None:
        self.spec = spec
        self.location = location
        self.ctx: RenderContext | None = None
        self.sorted_ctx: RenderContext | None = None
        """The state by which the rows were last sorted. A ranking shows its metrics, so that they match the order."""
        self.rows: dict[Key, R] = {}
        """All rows by key, including those hidden by the filter."""
        self.matches: list[Key] = []
        """Keys of the rows that pass the filter, in display order, even if they are folded away. Read-only."""
        self.order: list[Key] = []
        """What the cursor can be on: the headings of stacks, and the matches that are not folded away. Read-only."""
        self.groups: dict[Key, slice] = {}
        """For each stack or Compose project that has a heading, its part of ``matches``."""
        self.sections: dict[int, str] = {}
        """Captions such as ``Past tasks``, by the index in ``order`` of their first row."""
        self._shifts: dict[Key | None, int] = {}
        """By group, a row's index in ``order`` minus its index in ``matches``."""
        self.folds = folds or Folds()
        self.folded = self._unfiltered_folds = self.folds.by_list.setdefault((spec.id, location.scope), set())
        self.grouped = False
        self.chosen = location.cursor is not None
        """Whether the cursor is where the user put it."""
        self.predicate: Predicate | None = None
        self.faults = location.faults
        self.stack_scope = ""
        """The cluster's scope, if it applies to this list."""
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
        applies = self.spec.scoped and not self.location.scope
        before, self.stack_scope = self.stack_scope, ctx.stack_scope if applies else ""
        if self.stack_scope != before:
            self.lost, self.marks_lost = None, False
        hold = not self._regroup() and hold
        key = self.spec.key
        self._rank_cache = {}
        self.rows = {key(row): row for row in self.spec.rows(ctx.snapshot, self.location)}
        for removed in [mark for mark in self.marks if mark not in self.rows]:
            self._unmark(removed)
        hidden = self.stack_scope != before and self.is_outside(self.cursor)
        moved = self._arrange(hold)
        if hidden:
            self.lost = None
            self.select_default()
        return Delta(everything=True, moved=moved)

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
        folded = self.folded and self.folded.intersection(map(self.heading_of, delta.rows))
        if len(delta.rows) > 64 + len(rows) // 32:
            delta.moved = self._arrange(hold, delta.rows)
        elif delta.rows:
            delta.moved = self._rearrange(delta.rows, hold)
        if self.folded:
            delta.rows |= folded | self.folded.intersection(map(self.heading_of, delta.rows))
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

    def is_outside(self, key: Key | None) -> bool:
        if not self.stack_scope or self.ctx is None or key not in self.rows:
            return False
        return not any_in_scope(self.spec.objects_of(self.rows[key]), self.ctx)

    def count_outside(self, ctx: RenderContext) -> int:
        """Counts the rows that only the scope hides."""
        return sum(self.is_outside(key) and self._passes(row, ctx) for key, row in self.rows.items())

    def _shows(self, row: R, ctx: RenderContext) -> bool:
        return self._passes(row, ctx) and (not self.stack_scope or any_in_scope(self.spec.objects_of(row), ctx))

    def _passes(self, row: R, ctx: RenderContext) -> bool:
        if self.faults and not self.spec.fault(row, ctx):
            return False
        return self.predicate is None or self.predicate(row, ctx)

    def _arrange(self, hold: bool = False, changed: Collection[Key] | None = None) -> bool:
        """Filters and sorts the rows, or only the ``changed`` ones. Returns whether the order changed.

        With ``hold``, rows that are already shown keep their order, even if the values that they are sorted by have
        changed.
        """
        ctx = self.ctx
        if ctx is None:
            return False
        rank = self._rank
        unfiltered = self.predicate is None and not self.faults and not self.stack_scope
        if not self.settled or self.ranked:
            changed = None  # the other rows' values may have changed too
        rows = self.rows if changed is None else {key: self.rows[key] for key in changed if key in self.rows}
        ranks = [rank(key, row, ctx) for key, row in rows.items() if unfiltered or self._shows(row, ctx)]
        self.settled = True
        if hold:
            previous = self._rank_of
            for index, new in enumerate(ranks):
                old = previous.get(new[-1])
                if old is not None and old != new:
                    ranks[index] = old
                    self.settled = False
        if self.settled:
            self.sorted_ctx = ctx
        if changed is not None:
            ranks += [entry for entry in self._ranks if entry[-1] not in changed]
        ranks.sort()
        return self._set_order(ranks)

    def _refilter(self) -> bool:
        """Reapplies the filter. Returns whether the visible rows changed."""
        ctx, rows = self.ctx, self.rows
        if ctx is None:
            return False
        if not self._rank_cache and self.settled and len(self._ranks) == len(rows):
            self._rank_cache = {entry[-1]: entry for entry in self._ranks}
        missing = rows.keys() - self._rank_cache.keys() if len(rows) != len(self._rank_cache) else ()
        new = [self._rank(key, rows[key], ctx) for key in missing]
        if len(new) == len(rows):
            self.sorted_ctx = ctx
        if new:
            self._rank_cache = {entry[-1]: entry for entry in sorted([*self._rank_cache.values(), *new])}
        self.settled = True
        if self.predicate is None and not self.faults and not self.stack_scope:
            return self._set_order(list(self._rank_cache.values()), by_user=True)
        return self._show_matching(self._rank_cache.values(), ctx)

    def _show_matching(self, ranks: Iterable[Rank], ctx: RenderContext) -> bool:
        rows, shows = self.rows, self._shows if self.faults or self.stack_scope else self.predicate or self._shows
        return self._set_order([entry for entry in ranks if shows(rows[entry[-1]], ctx)], by_user=True)

    def _set_order(self, ranks: list[Rank], *, by_user: bool = False) -> bool:
        before = self.order
        if ranks != self._ranks:
            self._ranks = ranks
            self.matches = [entry[-1] for entry in ranks]
            self._rank_of = dict(zip(self.matches, ranks, strict=True))
        self._outline()
        self._keep_cursor(before, by_user)
        return before != self.order

    def _rearrange(self, keys: Iterable[Key], hold: bool) -> bool:
        """Moves only the rows in ``keys`` to their sorted positions. Returns whether any row moved."""
        ctx = self.ctx
        assert ctx is not None
        moved = False
        before = self.order
        for key in keys:
            row = self.rows.get(key)
            old = self._rank_of.get(key)
            new = None if row is None or not self._shows(row, ctx) else self._rank(key, row, ctx)
            if old == new:
                continue
            if hold and old is not None and new is not None:
                self.settled = False
                continue
            if old is not None:
                at = bisect_left(self._ranks, old)
                del self._ranks[at], self.matches[at], self._rank_of[key]
            if new is not None:
                at = bisect_left(self._ranks, new)
                self._ranks.insert(at, new)
                self.matches.insert(at, key)
                self._rank_of[key] = new
            moved = True
        if moved:
            self._outline()
            self._keep_cursor(before, False)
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
        """Returns the position of a row or heading in ``order``, or -1."""
        if key in self.groups:
            return int(self.groups[key].start) + self._shifts[key] - 1
        if key not in self._rank_of or (heading := self.heading_of(key)) in self.folded:
            return -1
        return bisect_left(self._ranks, self._rank_of[key]) + self._shifts[heading]

    # Groups

    @property
    def in_one_stack(self) -> bool:
        inside = any(key.kind in (Kind.STACK, Kind.PROJECT, Kind.SERVICE) for key in self.location.scope[-1:])
        return inside or bool(self.stack_scope)

    @property
    def ranked(self) -> bool:
        """Whether the user has chosen an order other than by name."""
        return self.reverse or self.sort not in ("", self.spec.columns[0].id)

    def _regroup(self) -> bool:
        """Decides whether to group by stack, and how to rank rows. Returns whether the former has changed."""
        before = self.grouped
        self.grouped = self.spec.by_stack is not None and not (self.folds.flat or self.ranked or self.in_one_stack)
        self._rank = ranker(self.spec, self.sort, self.reverse, self.grouped)
        if self.cursor in self.groups and not self.grouped:
            self.cursor = self.members(self.cursor)[0]
        return self.grouped != before

    def _outline(self) -> None:
        """Derives ``order`` from ``matches``, with one step for each group rather than for each row."""
        self.order, self.groups, self.sections, self._shifts = [], {}, {}, {}
        ranks, start = self._ranks, 0
        while start < len(ranks):
            (_, _, heading), section = part = ranks[start][:2]
            end = bisect_right(ranks, part, start, key=_STACK_AND_SECTION)
            if heading in self.groups:
                self.groups[heading] = slice(self.groups[heading].start, end)
            elif heading is not None:
                self.groups[heading] = slice(start, end)
                self.order.append(heading)
            self._shifts.setdefault(heading, len(self.order) - start)
            if heading not in self.folded:
                if section:
                    self.sections[len(self.order)] = section if isinstance(section, str) else section[1]
                self.order += self.matches[start:end]
            start = end

    def heading_of(self, key: Key | None) -> Key | None:
        return self._rank_of[key][0][-1] if key in self._rank_of else None

    def members(self, key: Key) -> list[Key]:
        """Returns the rows under a heading. A row is its own only member."""
        return self.matches[self.groups[key]] if key in self.groups else [key]

    def fold(self, headings: Collection[Key]) -> Delta:
        """Folds these groups, or unfolds them if all are folded."""
        if self.folded.issuperset(headings):
            self.folded.difference_update(headings)
        else:
            self.folded.update(headings)
        before = self.order
        self._outline()
        if (heading := self.heading_of(self.cursor)) in self.folded:
            self.cursor = heading
        self._keep_cursor(before, True)
        return Delta(set(headings), moved=True)

    def _unfold_for_filter(self) -> None:
        """Shows every match of a filter. The user's folds return when it is cleared."""
        self.folded = set() if self.predicate is not None or self.faults else self._unfiltered_folds

    # Filter and order

    def filter_by(
        self,
        predicate: Predicate | None,
        within: Predicate | None = None,
        prefer: Predicate | None = None,
        *,
        is_new: bool = False,
    ) -> bool:
        """Shows only rows that match ``predicate``. Returns whether the visible rows changed.

        ``within`` is an optimisation. If the new filter only narrows the current one, pass the current filter as
        ``within``. Only the visible rows are then tested. The cursor goes to a row that matches ``prefer``, if any.
        ``is_new`` says that the user has typed another filter, and so no longer waits for a missing row.
        """
        narrower = predicate is not None and within is not None and within is self.predicate
        self.predicate = predicate
        self._unfold_for_filter()
        if predicate is not None and self.lost is not None and self.lost[0] not in self.rows:
            self.lost = None  # the user is searching for another row
        chosen, rows, ctx = self._displaced.get(self.cursor, self.cursor), self.rows, self.ctx
        changed = self._show_matching(self._ranks, ctx) if narrower and ctx is not None else self._refilter()
        if is_new and predicate is not None and self.cursor is None:
            self.cursor, self.pending_cursor, self.lost = next(iter(self.matches), None), None, None
        if predicate is not None and self.cursor is not None:
            self.cursor = chosen if self.chosen and chosen in self._rank_of else self.matches[0]
            if prefer is not None and ctx is not None:
                candidates = (self.cursor, *self.matches[:_MAX_PREFERRED])
                self.cursor = next((key for key in candidates if prefer(rows[key], ctx)), self.cursor)
        self._displaced = {} if predicate is None and self.order else {self.cursor: chosen}
        return changed

    def faults_only(self, on: bool) -> bool:
        """Sets whether only rows with a problem are shown. Returns whether the visible rows changed."""
        self.faults = on
        self._unfold_for_filter()
        return self._refilter()

    def sort_by(self, column: str, reverse: bool = False) -> bool:
        """Sorts the rows by ``column``, and returns whether any row moved.

        Pass ``""`` for the table's default order. Raises ``LookupError`` if the column is not sortable.
        """
        if column and not any(candidate.id == column and candidate.sort for candidate in self.spec.columns):
            raise LookupError(f"{self.spec.id} cannot be sorted by {column}")
        self.sort, self.reverse = column, reverse
        self._regroup()
        self._rank_cache = {}
        return self._arrange()

    # Cursor

    def _keep_cursor(self, before: list[Key], by_user: bool) -> None:
        """Keeps the cursor on the same object after the table's rows change.

        If a new filter hides the selected row, the cursor moves to a neighbouring row. If the row disappears for
        another reason, most tables clear the selection instead (see ``TableSpec.reports_lost_row``).
        """
        is_heading = self.pending_cursor and self.pending_cursor.kind in (Kind.STACK, Kind.PROJECT)
        if self.is_outside(self.pending_cursor) or (self.stack_scope and is_heading):
            self.pending_cursor = None
        for wanted in (self.pending_cursor, self.lost and self.lost[0]):
            if wanted in self._rank_of or wanted in self.groups:
                self._select(wanted)
        if self.cursor in self._rank_of or self.cursor in self.groups:
            self._unfold_cursor()
            self._displaced.pop(None, None)
            return
        if self.cursor is not None and not by_user and self.spec.reports_lost_row:
            self.lost = (self.cursor, before.index(self.cursor) if self.cursor in before else 0)
            self.cursor = None
        if self.lost is not None and before:
            # Keep the missing row's placeholder just below the row that was above it.
            above = next((key for key in reversed(before[: self.lost[1]]) if self.index(key) >= 0), None)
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
            self._select(left)
            return
        at = before.index(self.cursor) if self.cursor is not None and self.cursor in before else -1
        if at >= 0:
            for key in (*before[at + 1 :], *reversed(before[:at])):
                if key in self._rank_of:
                    self._select(key)
                    return
        self.cursor = self._or_heading(self.matches[0])

    def _or_heading(self, key: Key) -> Key:
        return heading if (heading := self.heading_of(key)) in self.folded else key

    def select_default(self) -> None:
        """Selects the worst current problem. A history or a ranking starts at its first row instead."""
        spec, rows, ctx = self.spec, self.rows, self.ctx
        if ctx is None or not self.matches:
            return
        faults: list[Key] = []
        if spec.needs and not (spec.cursor_stays_on_top or self.ranked or self.predicate):
            faults = [key for key, row in rows.items() if spec.fault(row, ctx) and key in self._rank_of]
            faults.sort(key=self._rank_of.__getitem__)
            faults = [key for key in faults if not (spec.by_stack and spec.by_stack.past(rows[key], ctx))]
        if state := next((column.sort for column in spec.columns if column.id == "state"), None):
            faults.sort(key=lambda key: state(rows[key], ctx))
        self._select(self._or_heading((faults or self.matches)[0]))

    def _unfold_cursor(self) -> None:
        if (heading := self.heading_of(self.cursor)) in self.folded:
            self.folded.remove(heading)
            self._outline()

    def _select(self, key: Key) -> None:
        self.cursor, self.pending_cursor, self.lost = key, None, None
        self._unfold_cursor()
        self._displaced.pop(None, None)

    @property
    def cursor_to_restore(self) -> Key | None:
        """Key of the row to select when the user returns to this table, even if that row is currently missing."""
        return self.cursor or (self.lost[0] if self.lost is not None else self.pending_cursor)

    def move(self, by: int) -> bool:
        """Moves the cursor up or down, stopping at the table's ends. Returns whether the cursor moved.

        ``by`` is the number of rows; a negative number moves up. If the selected row has disappeared, the move starts
        from where that row was. The heading of an open group is skipped.
        """
        if not self.order:
            return False
        at = self.index(self.cursor)
        if at < 0:
            at = (self.lost[1] if self.lost is not None else 0) - (by > 0)
        at = min(max(at + by, 0), len(self.order) - 1)
        if self.order[at] in self.groups and self.order[at] not in self.folded:
            at += -1 if by < 0 < at else 1
        return self.move_to(self.order[at])

    def move_to(self, key: Key) -> bool:
        """Moves the cursor to the row ``key``. Returns whether the cursor moved.

        If that row is filtered out or not loaded yet, clears the selection and returns ``False``. The row is then
        selected as soon as it appears.
        """
        self.marks_lost, self.chosen = False, True
        if key not in self._rank_of and key not in self.groups:
            self.cursor, self.pending_cursor, self.lost = None, key, None
            return False
        moved = self.cursor != key
        self._select(key)
        return moved

    # Marks

    def mark(self) -> None:
        """Marks the row or group under the cursor for a bulk action, or unmarks it if it is already marked."""
        self.marks_lost = False
        if self.cursor is None:
            return
        keys = dict.fromkeys(self.members(self.cursor))
        if keys.keys() <= self.marks.keys():
            for key in keys:
                del self.marks[key]
        else:
            self.marks |= keys

    def mark_range(self) -> None:
        """Marks a range of rows for a bulk action: from the most recently marked row to the row under the cursor.

        If no row is marked yet, marks only the row under the cursor.
        """
        end = self.index(self.cursor)
        if end < 0:
            return
        start = next((at for at in (self.index(self._or_heading(key)) for key in reversed(self.marks)) if at >= 0), end)
        step = 1 if end >= start else -1
        for at in range(start, end + step, step):
            if (key := self.order[at]) not in self.groups or key in self.folded:
                self.marks |= dict.fromkeys(self.members(key))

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
        return tuple(sorted((key for key in self.marks if key in self._rank_of), key=self._rank_of.__getitem__))
