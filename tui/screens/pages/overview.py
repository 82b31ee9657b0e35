"""The Overview: what needs attention as a list, the whole swarm below it, the newest events at the bottom."""

from __future__ import annotations

from dataclasses import replace

from textual.app import ComposeResult
from textual.geometry import Region

from backends.model import LinkState
from backends.state.findings import findings
from backends.state.judged import services_health
from tui.bridge import Frame
from tui.details.findings import FINDINGS
from tui.details.overview.overview import overview
from tui.frame import states, titles
from tui.frame.layout import overview_areas
from tui.places import Place
from tui.screens.pages.list import ListPage
from tui.screens.panes import regions_of
from tui.tables.spec import Moment
from tui.text.span import Line
from tui.widgets.lines import LinesView
from tui.widgets.rows import lines_wanted

#: Seconds after which faults of networks that are shown are looked at again.
_AGAIN = 60.0


class OverviewPage(ListPage):
    """A list like any other, but its detail is the whole swarm."""

    def __init__(self, place: Place) -> None:
        super().__init__(place, FINDINGS, "overview")
        self.body = LinesView(id="body", margin=0)
        self._rows = 1
        self._judged: object = None
        self._found: object = None
        self._examined = 0.0
        """When the networks were last examined from here."""

    def compose(self) -> ComposeResult:
        yield self.rule
        yield self.table
        yield self.body
        yield self.events_rule
        yield self.strip

    @property
    def has_detail(self) -> bool:
        """The list has no detail beside it: each finding has its error and its keys below it."""
        return False

    def regions(self, width: int, height: int) -> dict[str, Region]:
        return regions_of(overview_areas(width, height, self._rows, self.shape))

    def frame(self, frame: Frame) -> None:
        super().frame(frame)
        changes = frame.changes
        found = findings(frame.moment.snapshot, frame.moment.snapshot.taken)
        if changes is None or changes.keys or changes.kinds or changes.links:
            self._show_body()
        elif found is not self._found:
            self.table.update(frame.moment)
            self._show_body()
        self._found = found

    def show_all(self) -> None:
        super().show_all()
        self._show_body()

    def is_listed(self, moment: Moment) -> bool:
        """Without a leader the verdict stands where the swarm's objects would."""
        return moment.snapshot.engine is not None

    def counted(self, moment: Moment) -> Line:
        return titles.findings(self.table.shown, self.table.total)

    def tick(self, now: float) -> bool:
        """Ages below the findings."""
        if self.moment is None:
            return False
        if self.moment.snapshot.examined and now - self._examined > _AGAIN:
            self._examined = now
            self.ui.begin(self._examine(), "the examination")
        before = self.body.lines
        self.moment = replace(self.moment, now=now)
        health = services_health(self.moment.snapshot, now)
        if health is not self._judged:
            # Time alone changed how a service is: row 0 says so, and so does the list.
            self._judged = health
            self.table.update(self.moment)
        self._show_body()
        return self.body.lines != before

    async def _examine(self) -> None:
        """Looks whether what the doctor has found still lasts."""
        from backends.doctor.examine import examine

        await examine(self.ui.cluster)

    def _show_body(self) -> None:
        moment = self.moment
        if moment is None:
            return
        found = FINDINGS.rows(moment.snapshot, self.place)
        rows = lines_wanted(FINDINGS, found, moment, self.size.width)
        if rows != self._rows:
            self._rows = rows
            self.divide()
        width, height = self.body.size
        lines: tuple[Line, ...] = ()
        if moment.snapshot.manager_problem and moment.snapshot.is_manager:
            lines = states.no_quorum(moment, max(20, width))
        elif width and height:
            lines = overview(moment, width, height)
        if not lines and moment.snapshot.link.state is LinkState.CONNECTING:
            lines = ((), (("  ", ""), *states.connecting(moment, self.ui.session)))
        self.body.show(lines, stale=self.stale)

    def on_lines_view_resized(self, message: LinesView.Resized) -> None:
        message.stop()
        self._show_body()
