"""Base classes for read-only text pages, such as an object's description, its inspect output, or the help."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from backends.model import Key, Kind, LinkState
from backends.model.api import Interest
from backends.util.errors import BackendError
from tui.screens.pages.text import TextPage
from tui.screens.tasks import TaskSlot
from tui.text.span import BLANK, Line, Span, joined
from tui.text.symbols import sym
from tui.views.bridge import Frame
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.tables.interest import ALWAYS
from tui.widgets.frame import states, titles
from tui.widgets.lines import LinesView

#: Shown in place of an object that no longer exists.
GONE: tuple[Line, ...] = (BLANK, (("Removed.", "strong bold"),), (("esc", "strong bold"), (" to go back.", "muted")))
#: Shown instead of ``GONE`` when replaying a recording, where the object may not have been created yet.
ABSENT: tuple[Line, ...] = (BLANK, (("Not in the recording at this time.", "strong bold"),), GONE[-1])


class FactsPage(TextPage):
    """Text page that is redrawn whenever the cluster's state changes."""

    MARGIN = 1
    """Width of the left margin, in terminal columns."""
    NEEDS: frozenset[Kind] = frozenset()
    """The types of Docker objects, such as nodes, that must be loaded to render the page."""

    view: LinesView

    def __init__(self, location: Location) -> None:
        super().__init__(location, LinesView(id=f"{location.view}-text", margin=self.MARGIN))

    def rows(self, ctx: RenderContext, width: int) -> Sequence[Line]:
        raise NotImplementedError

    def text(self) -> str:
        return joined(self.view.lines)

    def open(self, location: Location, ctx: RenderContext) -> None:
        same = location.scope == self.location.scope and location.argument == self.location.argument
        self.location, self._ctx = location, ctx
        self._show(keep=same)
        self.set_filter(location.filter)

    def frame(self, frame: Frame) -> None:
        self._ctx = frame.ctx
        changes = frame.changes
        if changes is None or changes.links or changes.kinds or changes.keys:
            self._show()

    def tick(self, now: float) -> bool:
        if self._ctx is None:
            return False
        self._ctx = replace(self._ctx, now=now)
        before = self.view.lines
        self._show()
        return self.view.lines != before

    def on_lines_view_resized(self, message: LinesView.Resized) -> None:
        message.stop()
        self._show()

    @property
    def interest(self) -> Interest:
        services = frozenset(key.id for key in self.targets if key.kind is Kind.SERVICE)
        networks = frozenset(key.id for key in self.targets if key.kind is Kind.NETWORK)
        return Interest(self.NEEDS | ALWAYS, services, networks)

    def as_of(self, ctx: RenderContext) -> Line:
        stale = states.state_of(ctx.snapshot) is LinkState.STALE or states.leaderless(ctx.snapshot, self.location.view)
        return titles.as_of(states.read_at(ctx.snapshot, self.location.view), ctx.now) if stale else ()

    def _show(self, *, keep: bool = True) -> None:
        ctx = self._ctx
        if ctx is None or not self.ready:
            return
        width = max(10, self.view.text_width)
        connecting = states.state_of(ctx.snapshot) is LinkState.CONNECTING and ctx.snapshot.engine is None
        if connecting and self.page_id != "help":
            lines: Sequence[Line] = (BLANK, states.connecting(ctx, self.ui.session))
        else:
            lines = states.notice(ctx, self.location.view, width) or self.rows(ctx, width)
        self.view.show(lines, keep=keep, stale=bool(self.as_of(ctx)))
        self._show_rule()


class InspectPage(FactsPage):
    """Text page about one Docker object, for details that are not in the cluster snapshot.

    The details are fetched when the page opens, and again whenever the Docker object changes.
    """

    def __init__(self, location: Location) -> None:
        super().__init__(location)
        self._inspect_task = TaskSlot()
        self._problem = ""
        """Why the last fetch failed."""
        self.forget()

    def forget(self) -> None:
        """Discards the data that ``fetch`` stored. Called when the page is created, and whenever it switches to another
        Docker object.
        """
        raise NotImplementedError

    async def fetch(self, key: Key) -> None:
        """Fetches the data that the page shows about the Docker object ``key``, and stores it on the page. Raises
        ``BackendError``.
        """
        raise NotImplementedError

    @property
    def waiting(self) -> Span:
        """The text to show in place of missing data: a progress message, or the error if loading failed."""
        return (self._problem, "err") if self._problem else (f"{sym('changing')} querying the engine", "chg")

    def open(self, location: Location, ctx: RenderContext) -> None:
        if (location.scope, location.argument) != (self.location.scope, self.location.argument):
            self._problem = ""
            self.forget()
        super().open(location, ctx)
        self._start_inspect()

    def frame(self, frame: Frame) -> None:
        super().frame(frame)
        if frame.changes is not None and frame.changes.keys.intersection(self.location.scope[-1:]):
            self._start_inspect()

    def close(self) -> None:
        self._inspect_task.cancel()

    def _start_inspect(self) -> None:
        for key in self.location.scope[-1:]:
            self._inspect_task.replace(self.ui.start_task(self._read(key), "inspect"))

    async def _read(self, key: Key) -> None:
        try:
            await self.fetch(key)
            self._problem = ""
        except BackendError as error:
            self._problem = error.with_hint
        if self.is_mounted:
            self._show()
