"""The ``:routes`` page: lists the routes of reverse proxies. The user can test a route with a network trace."""

from __future__ import annotations

from dataclasses import replace

from backends.diagnosis.proxy.reading import read_files
from backends.diagnosis.proxy.settings import FilesByProxy, proxies, route_sources
from backends.model import Snapshot
from backends.model.api import Interest
from tui.screens.pages.list import ListPage
from tui.views.bridge import Frame
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.network.routes import RouteRow, routes_table


class RoutesPage(ListPage):
    """Page that lists the HTTP routes of the cluster's reverse proxies, such as Traefik.

    The proxies' configuration files are read each time the page opens, and again when a proxy or any service changes,
    as it does when a deploy tool rewrites them.
    """

    def __init__(self, location: Location) -> None:
        super().__init__(location, routes_table(lambda: self._files))
        self._files: FilesByProxy = {}
        self._read_for: object = None
        self._is_reading = False
        self._proxy_ids: frozenset[str] = frozenset()
        self._page_actions |= {"routes-trace": self._trace}

    @property
    def interest(self) -> Interest:
        """The cluster data that must be kept up to date for this page.

        This includes the tasks of the reverse proxies. A proxy's configuration files are read on the node that runs its
        task.
        """
        interest = super().interest
        return replace(interest, services=interest.services | self._proxy_ids)

    @property
    def idle_actions(self) -> frozenset[str]:
        return super().idle_actions | ({"routes.trace"} if self.table.cursor_row is None else set())

    def open(self, location: Location, ctx: RenderContext) -> None:
        self._read_for = None
        self._read_files(ctx.snapshot)
        super().open(location, ctx)

    def frame(self, frame: Frame) -> None:
        if frame.changes is not None and frame.changes.keys:
            self._read_files(self.ui.cluster.snapshot)
        super().frame(frame)

    def _read_files(self, snapshot: Snapshot) -> None:
        detected = proxies(snapshot, {})
        self._proxy_ids = frozenset(proxy.workload.key.id for proxy in detected if proxy.workload.is_service)
        with_files = [proxy.workload for proxy in detected if proxy.files or route_sources(proxy)]
        places = [(workload.key, workload.node_ids) for workload in with_files]
        versions = places, {id: service.version for id, service in snapshot.services.items()}
        if places and versions != self._read_for and not self._is_reading:
            self._read_for, self._is_reading = versions, True
            self.ui.start_task(self._read(), "reading the configuration of proxies")

    async def _read(self) -> None:
        try:
            self._files = await read_files(self.ui.cluster)
        finally:
            self._is_reading = False
        if self.is_mounted:
            selected: RouteRow | None = self.table.cursor_row
            self.reload_rows()
            if selected is not None and selected.gap and self.table.cursor_row is None:
                self.table.move("home")  # off the row that stood for the routes until now
                self.show_all()
            self._read_files(self.ui.cluster.snapshot)

    def _trace(self) -> None:
        row: RouteRow | None = self.one_row()
        if row is not None and row.url:
            self.ui.go(Location("trace", argument=row.url))
        elif row is not None:
            self.ui.hint("this route has no single URL to test: type :trace URL")
