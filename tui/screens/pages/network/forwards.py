"""The ``:forwards`` page, which lists the local ports that dnet-tui is forwarding."""

from __future__ import annotations

from backends.operations.port_forwards import Forward
from tui.screens.forwarding import ForwardsUi
from tui.screens.pages.list import ListPage
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.network.forwards import forwards_table


class ForwardsPage(ListPage):
    """List of port forwards, with traffic counters that are refreshed every second."""

    ui: ForwardsUi

    def __init__(self, location: Location) -> None:
        super().__init__(location, forwards_table(lambda: self.ui.parts.forwards.open.values()))
        self._page_actions |= {"forward-end": self._stop_forward, "forward-copy": self._copy}

    def open(self, location: Location, ctx: RenderContext) -> None:
        super().open(location, ctx)
        self.reload_rows()

    def tick(self, now: float) -> bool:
        before = self.table.rows_rendered
        self.reload_rows()
        return super().tick(now) or self.table.rows_rendered != before

    def _stop_forward(self) -> None:
        row: Forward | None = self.one_row()
        if row is not None:
            self.ui.parts.forwards.end(row.id)
            self.reload_rows()
            self.ui.show_message(
                f"{row.listen_address} is closed; existing connections stay open"
                if row.active
                else f"{row.listen_address} is closed"
            )

    def _copy(self) -> None:
        row: Forward | None = self.one_row()
        if row is not None:
            self.ui.copy(row.listen_address, row.listen_address)
