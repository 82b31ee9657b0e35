"""The ``:revisions`` page: compares a stack's revisions, and rolls the stack back to one."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from textual.geometry import Region

from backends.model import Kind
from backends.util.quoting import command_line
from tui.screens.pages.list import ListPage
from tui.screens.panes import regions_of
from tui.text import hints
from tui.text.fit import wrapped
from tui.text.span import BLANK, Line
from tui.views.bridge import Frame
from tui.views.details.sheet import spaced
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.stack.revisions import RevisionRow, revisions_table
from tui.widgets.frame.layout import Layout, list_areas
from tui.widgets.table import ResourceTable

if TYPE_CHECKING:
    from backends.change.plan_summary import ServiceChange
    from backends.change.stack.drift import StackDrift
    from backends.change.stack.revisions import Revision

#: Height of the list, with its column titles, while the detail pane is expanded.
_SHORT_LIST = 4


class RevisionsPage(ListPage):
    """Page that lists a stack's revisions and shows the differences between them.

    The differences are always shown below the list, never beside it, because the list is short and changed values can
    be long.
    """

    def __init__(self, location: Location) -> None:
        super().__init__(location, revisions_table(lambda: self._rows, self._marked_rows, self._compare))
        self._drift: StackDrift | None = None
        self._rows: Sequence[RevisionRow] = ()
        self._compared: dict[tuple[str, str], Sequence[ServiceChange]] = {}
        self._needs_cursor = True
        self._page_actions["revisions-rollback"] = self._roll_back

    def regions(self, width: int, height: int) -> dict[str, Region]:
        if not self.has_detail or self.pane_layout.only_detail:
            return super().regions(width, height)
        fitting = max(_SHORT_LIST, min(len(self._rows) + 1, height * 2 // 5)) if self._rows else height
        rows = _SHORT_LIST if self.ui.detail_size == "bigger" else fitting
        return regions_of(list_areas(width, height, Layout(detail_height=max(0, height - rows - 2)), 0))

    def open(self, location: Location, ctx: RenderContext) -> None:
        self._needs_cursor = location.cursor is None
        self._load(location, ctx)
        super().open(location, ctx)
        self._show_rows()

    def frame(self, frame: Frame) -> None:
        before = self._drift
        self._load(self.location, frame.ctx)
        super().frame(frame)
        if self._drift is not before:
            self._show_rows()

    def is_listed(self, ctx: RenderContext) -> bool:
        stack = ctx.snapshot.stacks.get(self.location.scope[-1].id)
        return self._drift is not None or (Kind.CONFIG in ctx.snapshot.listed and not (stack and stack.own_configs))

    def show_state(self) -> None:
        super().show_state()
        if self._drift is not None and self._drift.problem and not self._rows and not self.table.notice:
            text = f"The revisions cannot be read: {self._drift.problem}"
            self.table.set_state(notice=(BLANK, *wrapped(text, max(20, self.size.width - 4))))

    def _detail_keys(self) -> Line:
        compare = hints.keys((self.ui.keymap.key("mark.row"), "mark two to compare")) if self._rows[1:] else ()
        return spaced(compare, super()._detail_keys(), gap=2)

    def _load(self, location: Location, ctx: RenderContext) -> None:
        name = location.scope[-1].id
        stack = ctx.snapshot.stacks.get(name)
        drift = ctx.drift.get(name) if stack and stack.own_configs else None
        if drift is self._drift:
            return
        self._drift, self._compared = drift, {}
        self._rows = []
        if drift is not None:
            state = drift.state
            self._rows = [RevisionRow(name, rev, state.changes_of(rev), rev is state.newest) for rev in state.revisions]

    def _compare(self, old: Revision | None, new: Revision) -> Sequence[ServiceChange]:
        from backends.change.stack.revisions import differences

        pair = (old.id if old else "", new.id)
        if pair not in self._compared and self._drift is not None:
            self._compared[pair] = differences(old.data.services if old else self._drift.state.specs, new.data.services)
        return self._compared.get(pair, ())

    def _show_rows(self) -> None:
        self.relayout()
        self.reload_rows()
        if self._needs_cursor and self._drift is not None and self._rows:
            self._needs_cursor = False
            target = self._drift.state.default_target()
            self.table.move_to(next((row for row in self._rows if row.revision is target), self._rows[-1]).key)

    def _marked_rows(self) -> Sequence[RevisionRow]:
        return [row for row in self._rows if row.key in self.table.marks]

    def on_resource_table_counted(self, message: ResourceTable.Counted) -> None:
        """Redraws the detail pane when the user marks or unmarks rows, because the pane compares the marked revisions.

        There is no need to call ``super()``: Textual also calls the base class's handler.
        """
        self.show_detail()

    def _roll_back(self) -> None:
        row: RevisionRow | None = self.one_row()
        if row is not None:
            line = command_line("dnet-tui rollback", row.stack, str(row.revision.number))
            self.ui.change(line, targets=self.location.scope[-1:])
