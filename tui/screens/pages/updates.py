"""The ``:updates`` page: checks the images of a stack's services for newer digests, and updates the chosen ones."""

from __future__ import annotations

import asyncio

from backends.model import Service
from backends.operations.newer_images import ImageComparison, compare
from backends.util.quoting import command_line
from tui.screens.pages.list import ListPage
from tui.views.bridge import Frame
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.stack.updates import services_of, updates_table

#: Number of concurrent registry requests.
_CONCURRENCY = 6


class UpdatesPage(ListPage):
    """Page that shows which of a stack's services have a newer image in the registry.

    Each image is checked only once while the page is open, unless the user asks to check again, because registries have
    rate limits.
    """

    def __init__(self, location: Location) -> None:
        super().__init__(location, updates_table(lambda service: self._results.get(service.image)))
        self._results: dict[str, ImageComparison] = {}
        self._checks: dict[str, asyncio.Task[None]] = {}
        self._gate = asyncio.Semaphore(_CONCURRENCY)
        self._page_actions |= {"updates-apply": self._update, "updates-again": self._check_again}

    def open(self, location: Location, ctx: RenderContext) -> None:
        if location.scope != self.location.scope:
            self.close()
        super().open(location, ctx)
        self._check_new_images()

    def frame(self, frame: Frame) -> None:
        super().frame(frame)
        self._check_new_images()

    def close(self) -> None:
        for task in self._checks.values():
            task.cancel()
        self._results, self._checks = {}, {}

    def _check_again(self) -> None:
        self.close()
        self._check_new_images()
        self.reload_rows()

    def _check_new_images(self) -> None:
        for service in services_of(self.ctx.snapshot, self.location) if self.ctx else ():
            if service.image not in self._checks and not service.is_pinned:
                self._checks[service.image] = self.ui.start_task(self._check(service), "checking the registry")

    async def _check(self, service: Service) -> None:
        async with self._gate:
            (self._results[service.image],) = await compare(self.ui.cluster, (service,))
        if self.is_mounted:
            self.reload_rows()

    def _update(self) -> None:
        keys, stack = self.table.targets, self.location.scope[-1]
        services: list[Service] = [row for key in keys if (row := self.table.row_of(key)) is not None]
        if not services:
            self.ui.hint(self.no_target_reason)
        elif all(service.is_pinned for service in services):
            self.ui.hint("pinned to a digest: change the image in the Compose file")
        else:
            line = command_line("dnet-tui update-images", stack.id, *(service.name for service in services))
            self.ui.change(line, targets=(stack, *keys))
