"""Page that lists the periods for which the incident timeline is missing data, with the reason for each."""

from __future__ import annotations

from tui.screens.pages.list import ListPage
from tui.screens.pages.timeline.reader import TimelineUi
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.timeline.gaps import gaps_table


class GapsPage(ListPage):
    ui: TimelineUi

    def __init__(self, location: Location) -> None:
        super().__init__(location, gaps_table(lambda: self.ui.parts.timeline.timeline))

    @property
    def has_events(self) -> bool:
        return False

    def is_listed(self, ctx: RenderContext) -> bool:
        return self.ui.parts.timeline.timeline is not None or not self.ui.parts.timeline.is_reading

    def open(self, location: Location, ctx: RenderContext) -> None:
        self.ui.parts.timeline.follow(self.reload_rows)
        super().open(location, ctx)

    def close(self) -> None:
        self.ui.parts.timeline.unfollow(self.reload_rows)
