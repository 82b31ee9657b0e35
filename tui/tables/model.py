"""The rows of one list as pure data: projected, filtered, grouped and sorted, with cursor and marks by key."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable
from typing import Any, Generic, TypeVar

from msgspec import Struct, field

from backends.model import Changes, Key, Snapshot
from tui.locations import Location
from tui.tables.ranking import Rank, ranker
from tui.tables.spec import RenderContext, TableSpec

R = TypeVar("R")
Predicate = Callable[[Any, RenderContext], bool]


class Delta(Struct):
    """Effect of an update on the rows."""

    rows: set[Key] = field(default_factory=set)
    """Rows that came, changed or went."""
    everything: bool = False
    """Any row may look different; ``rows`` says nothing then."""
    moved: bool = False
    """Whether the list of rows shown, or their order, is another."""


class TableModel(Generic[R]):
    """Rows by key, and the order in which the ones that pass filter and faults-only are shown.

    ``hold`` in updates keeps rows where they are although they would sort elsewhere now: a list keeps its order while
    somebody works in it. New rows come in where they sort; :meth:`settle` puts all right.
    """

    def __init__(self, spec: TableSpec[R], location: Location) -> None:
        self.spec = spec
        self.location = location
        self.ctx: RenderContext | None = None
        self.rows: dict[Key, R] = {}
        """All rows in the place's scope."""
        self.order: list[Key] = []
        """Keys of the rows shown, from the top. Read only."""
        self.predicate: Predicate | None = None
        self.faults = location.faults
        self.sort = location.sort
        self.reverse = location.reverse
        self.cursor: Key | None = None
        self.pending_cursor: Key | None = location.cursor
        """Where the cursor goes as soon as that row is there, unless it is moved before; nowhere else until then."""
        self.lost: tuple[Key, int] | None = None
        """The row under the cursor that went by itself, and its place: nothing has the cursor until it is moved, or
        that row is back."""
        self._last_cursor: Key | None = None
        """Where the cursor was when a filter hid the last row: it goes back if that row is among the first that
        return."""
        self.marks: dict[Key, None] = {}
        """In the order they were set."""
        self.marks_lost = False
        """Whether the last marked row went by itself: what was meant is gone, and the cursor stands elsewhere."""
        self.settled = True
        """Whether every row stands where it sorts."""
        self._ranks: list[Rank] = []
        self._rank_of: dict[Key, Rank] = {}
        self._rank = ranker(spec, self.sort, self.reverse)
        self._rank_cache: dict[Key, Rank] = {}
        """Ranks of rows, shown or not, from the top: what is filtered again and again need not be sorted again."""

    # Rows

    def set(self, ctx: RenderContext, hold: bool = False) -> Delta:
        """All rows anew."""
        self.ctx = ctx
        key = self.spec.key
        self._rank_cache = {}
        self.rows = {key(row): row for row in self.spec.rows(ctx.snapshot, self.location)}
        for removed in [mark for mark in self.marks if mark not in self.rows]:
            self._unmark(removed)
        return Delta(everything=True, moved=self._arrange(hold))

    def update(self, ctx: RenderContext, changes: Changes, hold: bool = False) -> Delta:
        """Only the rows that ``changes`` touch."""
        if self.ctx is None:
            return self.set(ctx)
        keys = self.touched(ctx.snapshot, changes)
        if keys is None:
            return self.set(ctx, hold)
        self.ctx = ctx
        build_row = self.spec.row
        if build_row is None:
            return self.set(ctx, hold) if keys else Delta()
        delta = Delta(everything=changes.links)  # rows of a node that does not answer look different
        rows = self.rows
        for key in keys:
            new, old = build_row(ctx.snapshot, self.location, key), rows.get(key)
            # With an ``affected`` of its own, a list shows more of a row than its object.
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
        """Keys of rows that changes touch, ``None`` for all (see ``TableSpec.affected``)."""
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
        """Sorts all rows; answers whether the order changed."""
        ctx = self.ctx
        if ctx is None:
            return False
        rank = self._rank
        if self.predicate is None and not self.faults:
            ranks = [rank(key, row, ctx) for key, row in self.rows.items()]
        else:
            ranks = [rank(key, row, ctx) for key, row in self.rows.items() if self._shows(row, ctx)]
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
        """Chooses anew which rows are shown; answers whether the order changed."""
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
        """Puts single rows where they belong."""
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
        """Filters and sorts anew where rows were held or their figures changed; answers whether anything moved."""
        if self.settled:
            return False
        if self.spec.row is None and self.ctx is not None:
            return self.set(self.ctx).moved  # which rows there are may depend on them, too
        self._rank_cache = {}
        return self._arrange()

    def shows(self, key: Key) -> bool:
        """True if a row is shown."""
        return key in self._rank_of

    def index(self, key: Key | None) -> int:
        """Place of a row in ``order``, -1 if it is not shown."""
        rank = None if key is None else self._rank_of.get(key)
        return -1 if rank is None else bisect_left(self._ranks, rank)

    def headings(self) -> list[tuple[int, str]]:
        """Groups as (index of the first row, heading); the group without heading is left out."""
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
        """Shows only rows for which it holds; answers whether anything moved. Where it holds for none for which
        ``within`` does not, and that is what is shown, the others are not looked at."""
        narrower = predicate is not None and within is not None and within is self.predicate
        self.predicate = predicate
        if predicate is not None and self.lost is not None and self.lost[0] not in self.rows:
            self.lost = None  # somebody looks for another one
        if not narrower or self.ctx is None:
            return self._refilter()
        rows, ctx = self.rows, self.ctx
        return self._set_order([entry for entry in self._ranks if self._shows(rows[entry[-1]], ctx)], by_user=True)

    def faults_only(self, on: bool) -> bool:
        """Shows only what is wrong; answers whether anything moved."""
        self.faults = on
        return self._refilter()

    def sort_by(self, column: str, reverse: bool = False) -> bool:
        """Sorts by a column, ``""`` is the own order; answers whether anything moved. Columns that do not sort raise
        ``LookupError``."""
        if column and not any(one.id == column and one.sort for one in self.spec.columns):
            raise LookupError(f"{self.spec.id} does not sort by {column}")
        self.sort, self.reverse = column, reverse
        self._rank = ranker(self.spec, column, reverse)
        self._rank_cache = {}
        return self._arrange()

    # Cursor

    def _keep_cursor(self, before: list[Key], by_user: bool) -> None:
        """The cursor stays on its object. Where that went by itself, nothing has it; where somebody chose other rows
        (``chosen``), the next one that is left."""
        if self.pending_cursor is not None and self.pending_cursor in self._rank_of:
            self._select(self.pending_cursor)
        if self.lost is not None and self.lost[0] in self._rank_of:
            self._select(self.lost[0])
        if self.cursor is not None and self.cursor in self._rank_of:
            self._last_cursor = None
            return
        if self.cursor is not None and not by_user:
            self.lost = (self.cursor, before.index(self.cursor) if self.cursor in before else 0)
            self.cursor = None
        if self.lost is not None and before:
            # Its place is behind the row that stood above it, wherever that is now.
            above = next((key for key in reversed(before[: self.lost[1]]) if key in self._rank_of), None)
            self.lost = (self.lost[0], self.index(above) + 1)
        if self.lost is not None or (self.cursor is None and self.pending_cursor is not None):
            return
        if not self.order:
            if self.cursor is not None:
                self._last_cursor = self.cursor
            self.cursor = None
            return
        left, self._last_cursor = self._last_cursor, None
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
        self.cursor, self.pending_cursor, self.lost, self._last_cursor = key, None, None, None

    @property
    def cursor_to_restore(self) -> Key | None:
        """The row that has the cursor, had it until it went, or will have it: what coming back goes to."""
        return self.cursor or (self.lost[0] if self.lost is not None else self.pending_cursor)

    def move(self, by: int) -> bool:
        """Moves the cursor by rows, as far as there are rows; answers whether it moved. From where a row went, one
        step goes to the row that was next to it."""
        at = self.index(self.cursor)
        if at < 0:
            at = (self.lost[1] if self.lost is not None else 0) - (by > 0)
        return bool(self.order) and self.move_to(self.order[min(max(at + by, 0), len(self.order) - 1)])

    def move_to(self, key: Key) -> bool:
        """Puts the cursor on a row; one that is not shown is taken when it comes, and no other meanwhile. Answers
        whether it moved."""
        self.marks_lost = False
        if key not in self._rank_of:
            self.cursor, self.pending_cursor, self.lost = None, key, None
            return False
        moved = self.cursor != key
        self._select(key)
        return moved

    # Marks

    def mark(self) -> None:
        """Marks or unmarks the row under the cursor."""
        self.marks_lost = False
        if self.cursor is None:
            return
        if self.cursor in self.marks:
            del self.marks[self.cursor]
        else:
            self.marks[self.cursor] = None

    def mark_range(self) -> None:
        """Marks from the mark set last to the cursor; without a mark only the row under the cursor."""
        end = self.index(self.cursor)
        if end < 0:
            return
        start = next((at for at in (self.index(key) for key in reversed(self.marks)) if at >= 0), end)
        step = 1 if end >= start else -1
        for at in range(start, end + step, step):
            self.marks[self.order[at]] = None

    @property
    def hidden_marks(self) -> int:
        """Counts marked rows that are not shown."""
        return sum(key not in self._rank_of for key in self.marks)

    def targets(self) -> tuple[Key, ...]:
        """Marked rows that are shown, in their order; without marks the row under the cursor. Where rows were marked,
        and none of them can be seen, it is none."""
        if not self.marks:
            return () if self.cursor is None or self.marks_lost else (self.cursor,)
        return tuple(sorted((key for key in self.marks if key in self._rank_of), key=self.index))
