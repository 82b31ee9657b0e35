"""``:df``: disk usage of every node, measured on request."""

from __future__ import annotations

from backends.operations.disk_usage import query_all
from tui.screens.pages.list import ListPage
from tui.screens.tasks import TaskSlot
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.disk import disk_table


class DiskPage(ListPage):
    """Page that lists each node's Docker disk usage, like ``docker system df``.

    It refreshes by itself only after a prune, because each request makes the engines measure every volume.
    """

    def __init__(self, location: Location) -> None:
        super().__init__(location, disk_table(lambda: self.disk_uses))
        self._measuring = TaskSlot()
        self._page_actions["disk-again"] = self._start_measuring

    def open(self, location: Location, ctx: RenderContext) -> None:
        super().open(location, ctx)
        if not location.by_tab:
            self._start_measuring()

    def is_listed(self, ctx: RenderContext) -> bool:
        return self.disk_uses is not None or not self._measuring.running

    def _start_measuring(self) -> None:
        self.ui.hint("measuring disk usage on all nodes")
        self._measuring.replace(self.ui.start_task(self._measure(), "disk"))
        self.show_state()

    async def _measure(self) -> None:
        self.ui.prompts.set_origin()
        await self.ui.prompts.reach(
            self.ui.cluster.snapshot.nodes, optional=True, patient=False, to="measure disk usage"
        )
        await self._query()
        self.ui.hint("")

    def after_prune(self) -> None:
        self._measuring.replace(self.ui.start_task(self._query(), "disk"))

    async def _query(self) -> None:
        self.disk_uses = await query_all(self.ui.cluster)
        if self.ctx is not None and self.is_mounted:
            self.spec = disk_table(lambda: self.disk_uses, any(usage.disk for usage in self.disk_uses))
            self.table.show(self.spec, self.location, self.ctx)
            self._apply_list_filter(self.location.filter)
            self.show_all()
