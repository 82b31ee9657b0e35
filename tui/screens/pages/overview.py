"""The overview page: problems that need attention, a summary of the swarm, past incidents and the latest events."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING

from textual.app import ComposeResult
from textual.geometry import Region

from backends.model import Key, LinkState
from backends.state.evaluation import services_health
from backends.state.findings import findings
from tui.screens.pages.list import ListPage
from tui.screens.panes import regions_of
from tui.text.fit import line_width
from tui.text.span import Line
from tui.views.bridge import Frame
from tui.views.locations import Location
from tui.views.overview.overview import overview
from tui.views.render import RenderContext
from tui.views.tables.findings import FINDINGS, problem_counts
from tui.widgets.frame import states
from tui.widgets.frame.layout import overview_areas
from tui.widgets.lines import LinesView
from tui.widgets.rows import row_heights
from tui.widgets.rule import TitleRule

if TYPE_CHECKING:
    from tui.screens.pages.timeline.visit import VisitUi
    from tui.views.overview.recap import Recap

#: Seconds after which displayed network faults are checked again.
_RECHECK_INTERVAL = 60.0
#: Seconds after the first data until the past incidents are read, so that start-up is not delayed.
RECAP_DELAY = 1.0


class OverviewPage(ListPage):
    """Page with the problems found in the swarm, and a summary of the whole swarm below them."""

    ui: VisitUi

    def __init__(self, location: Location) -> None:
        super().__init__(location, FINDINGS)
        self.table.counts_scrolled = True
        self.body = LinesView(id="body", margin=0)
        self.recap_rule = TitleRule(id="recap-rule")
        self.recap_view = LinesView(id="recap", margin=2)
        self.recap_view.can_focus = False
        self._recap: Recap | None = None
        self._shown_recap: Recap | None = None
        """The recap without the current problems."""
        self._recap_started = False
        self._page_actions["overview-timeline"] = self._open_timeline
        self._rows: tuple[int, ...] = ()
        self._summary_rows = self._recap_rows = 0
        self._health: object = None
        self._findings: object = None
        self._last_check = 0.0
        """When this page last checked the networks."""

    def compose(self) -> ComposeResult:
        yield self.rule
        yield self.table
        yield self.body
        yield self.recap_rule
        yield self.recap_view
        yield self.events_rule
        yield self.strip

    @property
    def has_detail(self) -> bool:
        """Always false: the overview has no detail pane, because each problem is explained in the list itself."""
        return False

    def regions(self, width: int, height: int) -> dict[str, Region]:
        areas = overview_areas(width, height, self._rows, self.pane_layout, self._summary_rows, self._recap_rows)
        return regions_of(areas)

    @property
    def reported(self) -> frozenset[Key]:
        """The objects whose problems the list shows, so that the other panes need not."""
        return frozenset(row.finding.key for row in self.table.rows_in_scope)

    def frame(self, frame: Frame) -> None:
        super().frame(frame)
        changes = frame.changes
        current = findings(frame.ctx.snapshot, frame.ctx.snapshot.taken)
        if changes is None or changes.keys or changes.kinds or changes.links:
            self._show_body()
        elif current is not self._findings:
            self.table.update(frame.ctx)
            self._show_body()
        elif changes.load:
            self._show_body(same_problems=True)
        self._findings = current

    def show_all(self) -> None:
        super().show_all()
        self._show_body()

    def is_listed(self, ctx: RenderContext) -> bool:
        """Returns whether ``docker info`` has loaded, which is enough to draw the page.

        The page does not wait for the lists of nodes and services, because these never load if the swarm has lost its
        quorum.
        """
        return ctx.snapshot.engine is not None

    def title_counts(self, ctx: RenderContext) -> Line:
        return problem_counts(ctx, self.table.shown, self.table.total, self.table.scrolled_away)

    def tick(self, now: float) -> bool:
        """Updates the displayed ages and service health. Returns whether the swarm summary changed.

        While there are known network faults, it also repeats the network checks periodically.
        """
        if self.ctx is None:
            return False
        if self.ctx.snapshot.network_faults and now - self._last_check > _RECHECK_INTERVAL:
            self._last_check = now
            self.ui.start_task(self._recheck(), "network check")
        before = self.body.lines
        self.ctx = replace(self.ctx, now=now)
        health = services_health(self.ctx.snapshot, now)
        if is_new := health is not self._health:
            # A service's health changed with time alone: update the list to match the header.
            self._health = health
            self.table.update(self.ctx)
        self._show_body(same_problems=not is_new)
        return self.body.lines != before

    async def _recheck(self) -> None:
        """Runs ``:doctor`` again, to see whether the reported problems still exist."""
        from backends.diagnosis.doctor.examine import examine

        await examine(self.ui.cluster)

    def _show_body(self, *, same_problems: bool = False) -> None:
        ctx = self.ctx
        if ctx is None:
            return
        rows = self._rows
        if not same_problems:
            rows = row_heights(FINDINGS, islice(self.table.rows_in_scope, self.size.height), ctx, self.size.width)
            self._shown_recap = self._recap and self._recap.beside(self.reported, ctx)
        # The body has its new size only after the next layout, and lines for its old size would overflow.
        body = overview_areas(*self.size, rows, self.pane_layout).get("body")
        width, height = (body.width, body.height) if body else (0, 0)
        lines: tuple[Line, ...] = ()
        if ctx.snapshot.manager_problem and ctx.snapshot.is_manager:
            lines = states.no_quorum(ctx, max(20, width))
        elif width and height:
            lines = overview(ctx, width, height)
        area = overview_areas(*self.size, rows, self.pane_layout, len(lines), self.size.height).get("recap")
        heights = rows, len(lines), self._show_recap(ctx, area.height if area else 0)
        if heights != (self._rows, self._summary_rows, self._recap_rows):
            self._rows, self._summary_rows, self._recap_rows = heights
            self.relayout()
        if not lines and ctx.snapshot.link.state is LinkState.CONNECTING:
            lines = ((), (("  ", ""), *states.connecting(ctx, self.ui.session)))
        self.body.show(lines, stale=self.stale)

    def _show_recap(self, ctx: RenderContext, height: int) -> int:
        """Draws the past incidents, such as crashes, in at most ``height`` rows. Returns the rows used.

        If the incidents have not been loaded yet, starts loading them once the engine has responded.
        """
        session = self.ui.session
        if (recap := self._shown_recap) is not None:
            title, key = recap.title(ctx.now), self.ui.keymap.key("overview.timeline")
            shown = len(recap.fitting(ctx.now, self.size.width - 4, height))
            self.recap_rule.show(title, recap.counts(shown, key, self.size.width - line_width(title) - 9))
            self.recap_view.show(recap.lines(ctx.now, self.size.width - 4, height))
            return len(self.recap_view.lines)
        if not self._recap_started and self.is_listed(ctx) and session.replay is None:
            self._recap_started = True
            self.ui.start_task(self._read_recap(), "past incidents")
        return 0

    async def _read_recap(self) -> None:
        await asyncio.sleep(RECAP_DELAY)
        from tui.screens.pages.timeline.visit import follow_visit

        await follow_visit(self.ui, self._set_recap, lambda: self.display and self.ui.on_screen)

    def _set_recap(self, recap: Recap) -> None:
        self._recap = recap
        if self.is_attached:
            self._show_body()

    def _open_timeline(self) -> None:
        recap = self._recap
        self.ui.go(Location("timeline", argument=f"{recap.timeline.since:.3f}" if recap and recap.since_visit else ""))

    def on_lines_view_clicked(self, message: LinesView.Clicked) -> None:
        if message.view is self.recap_view:
            self._open_timeline()

    def on_title_rule_clicked(self, message: TitleRule.Clicked) -> None:
        if message.rule is self.recap_rule:
            message.stop().prevent_default()
            self._open_timeline()

    def on_resize(self) -> None:
        """Redraws the swarm summary to fit the page's new size.

        The summary is only as tall as its text, so it may get no resize event of its own.
        """
        self._show_body()

    def on_lines_view_resized(self, message: LinesView.Resized) -> None:
        message.stop()
        self._show_body()
