"""Page that lists the differences between a recorded past state of the cluster and its current state."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Protocol

from backends.history.replay.differences import StateComparison, compare
from backends.model import Snapshot
from backends.util.errors import BackendError
from tui.screens.pages.facts import FactsPage
from tui.screens.protocol import PageUi
from tui.screens.tasks import TaskSlot
from tui.text.ago import clock
from tui.text.fit import wrapped
from tui.text.span import Line
from tui.text.symbols import sym
from tui.views.bridge import Frame
from tui.views.details.differences import count_changes, difference_lines
from tui.views.locations import Location
from tui.views.render import RenderContext

#: Minimum seconds between two comparisons while the live cluster keeps changing.
_INTERVAL = 1.0


class Present(Protocol):
    async def present(self) -> Snapshot | str:
        """Returns the cluster's current state, or a message that says why it is unavailable.

        If a recording was opened from a file, the last state in that file counts as the current state.
        """

    def follow_present(self, on_change: Callable[[], None]) -> Callable[[], None]:
        """Calls ``on_change`` whenever the live cluster's state changes. Returns a function that unsubscribes."""


class DifferencesParts(Protocol):
    @property
    def replay(self) -> Present | None: ...


class DifferencesUi(PageUi, Protocol):
    @property
    def parts(self) -> DifferencesParts: ...


class DifferencesPage(FactsPage):
    ui: DifferencesUi

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self._comparing = TaskSlot()
        self._outdated = asyncio.Event()
        self._compared: Snapshot | None = None
        self._result: StateComparison | str = ""
        self._rendered: tuple[object, int, Sequence[Line]] = (None, 0, ())

    @property
    def _file_end(self) -> float | None:
        cluster = self.ui.session.replay
        return cluster.spans[-1][1] if cluster is not None and cluster.is_file else None

    def open(self, location: Location, ctx: RenderContext) -> None:
        self._restart(ctx)
        super().open(location, ctx)

    def frame(self, frame: Frame) -> None:
        if frame.ctx.snapshot is not self._compared:
            self._restart(frame.ctx)
        super().frame(frame)

    def close(self) -> None:
        self._comparing.cancel()

    def _restart(self, ctx: RenderContext) -> None:
        self._compared, self._result = ctx.snapshot, ""
        if self.ui.parts.replay is not None:
            self._comparing.replace(
                self.ui.start_task(self._compare(self.ui.parts.replay, ctx.snapshot), "Differences")
            )

    async def _compare(self, replay: Present, past: Snapshot) -> None:
        stop = replay.follow_present(self._outdated.set)
        try:
            while True:
                self._outdated.clear()
                try:
                    now = await replay.present()
                except BackendError as error:
                    now = str(error)
                self._result = now if isinstance(now, str) else await asyncio.to_thread(compare, past, now)
                self._show()
                await asyncio.sleep(_INTERVAL)
                await self._outdated.wait()
        finally:
            stop()

    def rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        result = self._result
        if isinstance(result, str):
            return wrapped(f"? unknown: {result}" if result else f"{sym('changing')} comparing", width, "muted")
        if self._rendered[0] is not result or self._rendered[1] != width:
            self._rendered = (result, width, difference_lines(result, width, is_file=self._file_end is not None))
        return self._rendered[2]

    def title(self, ctx: RenderContext) -> Line:
        end = "now" if self._file_end is None else f"{clock(self._file_end, ctx.now)} (end of file)"
        return ((f"Differences {clock(ctx.now, ctx.now)} {sym('to')} {end}", ""),)

    def title_counts(self, ctx: RenderContext) -> Line:
        counts = "" if isinstance(self._result, str) else count_changes(self._result)
        return ((self.hits or counts, ""),)

    def as_of(self, ctx: RenderContext) -> Line:
        return ()
