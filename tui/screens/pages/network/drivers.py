"""``:drivers``: the network drivers, and a diagram of the user's networks in Docker's Container Network Model."""

from __future__ import annotations

from textual.app import ComposeResult
from textual.geometry import Region

from tui.screens.pages.list import ListPage
from tui.views.bridge import Frame
from tui.views.details.network.model import model_lines
from tui.views.locations import Location
from tui.views.tables.network.drivers import DRIVER_TABLE, DriverRow
from tui.widgets.lines import LinesView
from tui.widgets.rule import TitleRule

#: Minimum height at which the diagram is shown.
MIN_DIAGRAM_ROWS = 6


class DriversPage(ListPage):
    """List of network drivers, with a diagram of the networks below it."""

    def __init__(self, location: Location) -> None:
        super().__init__(location, DRIVER_TABLE)
        self.body = LinesView(id="body", margin=0)
        self.body_rule = TitleRule(id="body-rule")

    def compose(self) -> ComposeResult:
        yield self.rule
        yield self.table
        yield self.line
        yield self.detail_rule
        yield self.detail
        yield self.body_rule
        yield self.body

    def regions(self, width: int, height: int) -> dict[str, Region]:
        """Returns the pane positions: the list takes at most half of the height, and the diagram takes the rest."""
        regions = super().regions(width, height)
        space = regions.get("list")
        if space is None:
            return regions
        # The column headers, and two rows per driver.
        rows = min(1 + 2 * max(1, self.table.total), max(5, space.height // 2))
        rest = space.height - rows - 1
        if rest >= MIN_DIAGRAM_ROWS:
            regions["list"] = Region(space.x, space.y, space.width, rows)
            regions["body-rule"] = Region(space.x, space.y + rows, space.width, 1)
            regions["body"] = Region(space.x, space.y + rows + 1, space.width, rest)
            if "line" in regions:
                self.line.show({0: "┬", space.y + rows: "┤"})
        return regions

    def show_all(self) -> None:
        super().show_all()
        self.relayout()
        self._show_body()

    def frame(self, frame: Frame) -> None:
        super().frame(frame)
        self._show_body()

    def show_detail(self) -> None:
        super().show_detail()
        self._show_body()

    def _show_body(self) -> None:
        if self.ctx is None:
            return
        row = self.table.cursor_row
        driver = row.name if isinstance(row, DriverRow) else ""
        width = max(20, self.body.text_width)
        self.body.show(model_lines(self.ctx, width, driver), stale=self.stale)
        self.body_rule.show((("The container network model, with your networks", ""),), (), active=False)

    def on_lines_view_resized(self, message: LinesView.Resized) -> None:
        super().on_lines_view_resized(message)
        self._show_body()

    def _activate(self) -> None:
        row = self.one_row()
        if isinstance(row, DriverRow):
            self.ui.go(Location("networks", argument=row.name))
