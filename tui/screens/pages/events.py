"""The Events view, which lists either activities or raw events."""

from __future__ import annotations

from dataclasses import replace
from itertools import islice
from typing import Any, Protocol

from backends.state.activity.wording import sentence
from tui.screens.pages.list import ListPage
from tui.screens.protocol import PageUi
from tui.text.line_edit import LineEdit
from tui.views.details.activity import happened
from tui.views.locations import Location
from tui.views.tables.activity import EventTables, is_raw
from tui.views.tables.events import EVENTS
from tui.views.tables.spec import TableSpec
from tui.widgets.frame.dock import News


class EventsUi(PageUi, Protocol):
    stack_scope: str


class EventsPage(ListPage):
    ui: EventsUi

    def __init__(self, location: Location) -> None:
        super().__init__(location, EVENTS)
        self._tables: EventTables | None = None
        self._seen_events: dict[int, int] = {}
        self._page_actions |= {"events-expand": self._expand, "events-raw": self._toggle_raw}

    def table_for(self, location: Location) -> TableSpec[Any]:
        if self._tables is None or self._tables.stack != self.ui.stack_scope:
            self._tables = EventTables(self.ui.cluster.events, self.ui.stack_scope)
        return self._tables.raw if is_raw(location) else self._tables.folded

    def set_filter(self, text: str, edit: LineEdit | None = None) -> None:
        location = replace(self.location, filter=text, cursor=None)
        if self.ctx is not None and is_raw(location) != is_raw(self.location):
            self.open(location, self.ctx)
        super().set_filter(text, edit)

    @property
    def idle_actions(self) -> frozenset[str]:
        return super().idle_actions | ({"events.expand"} if is_raw(self.location) else set())

    def news(self) -> News:
        snapshot, subject = self.ui.cluster.snapshot, next(reversed(self.location.scope), None)
        latest = list(islice(happened(self.ui.cluster.events, snapshot, subject, self.ui.stack_scope), 100))
        fresh = [one for one in latest if self._seen_events.get(one.id) != one.lead.order]
        self._seen_events = {one.id: one.lead.order for one in latest}
        if any(sentence(one, snapshot).severity == "err" for one in fresh):
            return News.ERROR
        return News.OUTPUT if fresh else News.NONE

    def _toggle_raw(self) -> None:
        was_raw = is_raw(self.location)
        location = replace(self.location, argument="" if was_raw else "raw", cursor=None)
        self.ui.go(replace(location, filter="") if is_raw(location) == was_raw else location, replace=True)

    def _expand(self) -> None:
        if self._tables is None or is_raw(self.location) or self.table.cursor_row is None:
            self.ui.hint("there is nothing to expand")
            return
        self.table.move_to(self._tables.toggle(self.table.cursor_row))
        self.reload_rows()
