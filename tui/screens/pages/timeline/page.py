"""The ``:timeline`` page: a chart of incidents over time, with the list of those incidents below it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from textual.app import ComposeResult
from textual.geometry import Region
from textual.widget import Widget

from backends.history.timeline.incident import Incident, IncidentKind, Lane, Timeline
from backends.model import Key, Kind
from backends.model.api import Interest
from backends.util.time_input import parse_time
from backends.util.wording import listing
from tui.screens.pages.list import ListPage
from tui.screens.pages.timeline.reader import TimelineUi
from tui.screens.panes import regions_of
from tui.text import hints
from tui.text.ago import duration, moment, plural
from tui.text.fit import cut_line, line_width, wrapped
from tui.text.line_edit import LineEdit
from tui.text.span import Line
from tui.text.symbols import bullet
from tui.views.bridge import Frame
from tui.views.details.machines.access import blocked_nodes
from tui.views.details.sheet import spaced
from tui.views.details.timeline.axis import DEFAULT_SPAN, MAX_SPAN, SPANS, TimeWindow
from tui.views.details.timeline.lanes import CLUSTER, LaneChart, LaneHistory, lane_histories, legend, longest_name
from tui.views.locations import Location
from tui.views.render import RenderContext
from tui.views.scope import in_scope
from tui.views.tables.interest import ALWAYS
from tui.views.tables.timeline.incidents import IncidentRow, incident_rows, incidents_table
from tui.widgets.frame import titles
from tui.widgets.frame.layout import Layout, junctions, list_areas
from tui.widgets.frame.page_tabs import PageTabs
from tui.widgets.lanes import LaneView
from tui.widgets.rule import TitleRule
from tui.widgets.scrolling import MOVES, lines_for_step

#: Minimum number of rows below the lanes for which a narrow screen always shows the detail pane.
_TALL = 20
_TOO_EARLY = "the timeline only goes back one week"


class TimelinePage(ListPage):
    """Page with a chart of incidents over time, one row per node or service, and the list of incidents below it.

    Selecting an incident in the list moves the chart's cursor to the time of that incident. The user can also focus the
    chart and move its cursor directly.
    """

    ui: TimelineUi

    def __init__(self, location: Location) -> None:
        super().__init__(location, incidents_table(lambda: self._rows, self._notes, self._empty_text))
        self.lanes_rule = TitleRule(id="lanes-rule")
        self.lanes = LaneView(id="lanes")
        self._timeline: Timeline | None = None
        self._rows: Sequence[IncidentRow] = ()
        self._histories: Sequence[LaneHistory] = ()
        self._name_width = 0
        self._window = TimeWindow(0, DEFAULT_SPAN)
        self._latest = self._at = 0.0
        """``_latest`` is the time up to which incidents have been loaded. ``_at`` is the time at the chart's cursor."""
        self._lane: Key | None = None
        self._followed: Key | None = None
        """The key of the incident to whose start time the chart's cursor was last moved."""
        self._describes_lane = False
        """Whether the detail pane describes the chart cell under the cursor, rather than the incident selected in the
        list.

        True if the chart had the focus more recently than the list.
        """
        self._replayed: float | None = None
        """When replaying a recording: the playback position to which the chart's cursor was last moved."""
        self._opened_with: str | None = None
        self._fits = False
        """Whether the chart's time range is adjusted automatically to fit the incidents.

        This stops once the user chooses a time range or moves the chart's cursor.
        """
        self._page_actions |= {
            "timeline-replay": self._replay,
            "timeline-zoom-in": partial(self._zoom, -1),
            "timeline-zoom-out": partial(self._zoom, 1),
            "timeline-earlier": partial(self._pan, -1),
            "timeline-later": partial(self._pan, 1),
            "timeline-read": lambda: self._read_from(self.ui.parts.timeline.since),
            "timeline-gaps": self._open_gaps,
            "next-pane": partial(self._cycle_panes, 1),
            "previous-pane": partial(self._cycle_panes, -1),
        }

    def compose(self) -> ComposeResult:
        yield from super().compose()
        yield self.lanes_rule
        yield self.lanes

    # Layout

    @property
    def has_events(self) -> bool:
        return False

    @property
    def _on_lanes(self) -> bool:
        return self.screen.focused is self.lanes

    @property
    def has_detail(self) -> bool:
        return super().has_detail and "detail" in self.regions(*self.size)

    def regions(self, width: int, height: int) -> dict[str, Region]:
        shape = self.pane_layout
        fixed = 1 + LaneView.BAR_TOP + len(legend(width - 4, False))
        top = min(fixed + max(1, len(self._histories)), max(fixed + 1, (height + 1) // 2))
        if shape.only_detail or height - top < 3:
            top = 0
        elif shape.detail_height and self.ui.detail_size == "normal" and height - top < _TALL:
            # Hide the detail pane to make room for the incidents, unless it is describing a cell of the chart.
            shape = Layout(detail_height=min(shape.detail_height, 5) if self._describes_lane else 0)
        areas = list_areas(width, height - top, shape, 0)
        if "line" in areas:
            self.line.show(junctions(areas))
        regions = {name: region.translate((0, top)) for name, region in regions_of(areas).items()}
        if top:
            regions |= {"lanes-rule": Region(0, 0, width, 1), "lanes": Region(0, 1, width, top - 1)}
        return regions

    # Called by the screen

    def open(self, location: Location, ctx: RenderContext) -> None:
        """Shows the timeline.

        ``location.argument`` is the start time that the user typed, such as ``2h``. If the user typed no start time,
        the default time range is shown.
        """
        reader, since = self.ui.parts.timeline, None
        if location.since is None or location.argument != self._opened_with:
            self._opened_with = location.argument
            self._reset_window(location.argument)
            since = self._window.start
        reader.follow(self._on_reading, since)
        super().open(location, ctx)
        self._on_reading()

    def _reset_window(self, start: str) -> None:
        session, now = self.ui.session, self.ui.parts.timeline.now
        if start:
            since = parse_time(start, now)
            if since < now - MAX_SPAN:
                self.ui.hint(_TOO_EARLY)
        else:
            since = now - DEFAULT_SPAN
            if session.replay is not None:
                since = max(min(since, session.clock() - DEFAULT_SPAN / 2), session.replay.spans[0][0])
        self._window = TimeWindow(min(since, now - SPANS[0]), now).within(now)
        self._latest, self._at, self._followed = now, session.clock(), None
        self._fits = not start

    def close(self) -> None:
        self.ui.parts.timeline.unfollow(self._on_reading)

    def frame(self, frame: Frame) -> None:
        super().frame(frame)
        if frame.changes is None:
            self._select_lanes()
        if frame.changes is None or frame.changes.links:
            self._show_lanes()
            self.ui.redraw_footer()

    def set_filter(self, text: str, edit: LineEdit | None = None) -> None:
        super().set_filter(text, edit)
        self._select_lanes()
        self.show_all()

    # Queried by the screen

    @property
    def pane(self) -> str:
        return "lanes" if self._on_lanes else super().pane

    @property
    def current_location(self) -> Location:
        """The page's view state, which is passed to ``open`` when the user navigates back to this page.

        The ``since`` field is used only as a flag. It tells ``open`` to keep the chart's current time range.
        """
        return replace(super().current_location, since=("", self._window.span, None))

    @property
    def interest(self) -> Interest:
        return Interest(ALWAYS | {Kind.ENGINE})

    @property
    def idle_actions(self) -> frozenset[str]:
        idle = {"list.faults", "save"}
        if self.table.cursor_row is None:
            idle.add("timeline.open")
        if not self.ui.parts.timeline.is_recorded:
            idle.add("timeline.replay")
        return frozenset(idle)

    def is_listed(self, ctx: RenderContext) -> bool:
        return self._timeline is not None or not self.ui.parts.timeline.is_reading

    # The timeline

    def _read_from(self, since: float) -> None:
        self.ui.parts.timeline.follow(self._on_reading, since)
        self.show_rules()

    def _on_reading(self) -> None:
        timeline = self.ui.parts.timeline.timeline
        if timeline is not self._timeline:
            self._timeline, self._rows = timeline, incident_rows(timeline)
        if timeline is not None and timeline.until > self._latest:
            if self._window.end >= self._latest - 1:
                # Move the end of the time range to the present. Keep its start where it is if moving it would hide
                # the cursor or the start of the loaded period.
                start = self._window.start
                if start > timeline.since + 1:
                    start = min(start + timeline.until - self._latest, self._at)
                self._window = TimeWindow(start, timeline.until).within(timeline.until)
            self._latest = timeline.until
        if self._fits and timeline is not None and timeline.incidents:
            earliest = min(self.ui.session.clock(), *(incident.start for incident in timeline.incidents))
            start = min(self.ui.parts.timeline.since, self._latest - SPANS[0])
            self._window = TimeWindow(start, self._latest).within(self._latest).fitted(earliest)
        if self.ctx is not None and self.is_attached:
            self.table.update(self.ctx)
            self._select_lanes()
            self.show_all()
            self.ui.redraw_footer()

    def _select_lanes(self) -> None:
        """Chooses which nodes and services get a row in the chart: those involved in a listed incident, and those whose
        name matches the filter.
        """
        ctx, row_filter, faults = self.ctx, self._filter, self.location.faults

        def keeps(lane: Lane) -> bool:
            if ctx is not None and not in_scope(ctx.snapshot, lane.key, ctx.stack_scope):
                return False
            if faults or not row_filter or ctx is None:
                return not faults
            blank = Incident(id="", kind=IncidentKind.CHANGE, severity="off", start=0, title="")
            return row_filter.predicate(IncidentRow(blank, (lane.name,)), ctx) and not (
                row_filter.predicate(IncidentRow(blank), ctx) and "!" not in self.location.filter
            )

        before = len(self._histories)
        incidents = (row.incident for row in self.table.rows_shown)
        self._histories = lane_histories(self._timeline, incidents, keeps, self._window) if self._timeline else ()
        self._name_width = longest_name(self._histories)
        if len(self._histories) != before:
            self.relayout()

    @property
    def _chart(self) -> LaneChart | None:
        if self.ctx is None:
            return None
        return LaneChart(
            timeline=self._timeline or Timeline(since=self._latest, until=self._latest),
            lanes=self._histories,
            window=self._window,
            at=self._at,
            width=self.size.width,
            name_width=self._name_width,
            ctx=self.ctx,
        )

    @property
    def _lane_index(self) -> int:
        return next((index for index, history in enumerate(self._histories) if history.lane.key == self._lane), 0)

    @property
    def _history(self) -> LaneHistory | None:
        return self._histories[self._lane_index] if self._histories else None

    # Drawing

    def _show_lanes(self) -> None:
        if chart := self._chart:
            # Do not scroll until the user moves a cursor, so that the lanes with the worst incidents stay visible.
            self.lanes.show(chart, self._lane_index, reveal=self._describes_lane or self.table.left_key is not None)

    def _move_cursor_to(self, at: float) -> None:
        self._at = at
        if not self._window.overlaps(at, at):
            self._show_period(self._window.shifted(at - self._window.end + self._window.span / 2))
            self._select_lanes()

    def show_detail(self) -> None:
        row: IncidentRow | None = self.table.cursor_row
        is_replay = self.ui.session.replay is not None
        if is_replay and self.ctx is not None and self.ctx.now != self._replayed:
            self._replayed = self.ctx.now
            self._move_cursor_to(self.ctx.now)
        elif row is not None and row.key != self._followed and not self._describes_lane:
            self._followed, self._lane = row.key, (row.incident.lanes or (CLUSTER,))[0]
            if not is_replay or self.table.left_key is not None:
                self._move_cursor_to(max(row.incident.start, self.ui.parts.timeline.since))
        self._show_lanes()
        chart, history = self._chart, self._history
        if self._describes_lane and chart is not None and history is not None:
            self.shown, self.shown_key = chart.detail(history, self.detail.text_width), None
            self.detail.show(self.shown.lines if self.detail.text_width else (), keep=self.on_detail)
        else:
            super().show_detail()

    def show_rules(self) -> None:
        super().show_rules()
        if self.ctx is None:
            return
        on_lanes, has_lanes = self._on_lanes, "lanes" in self.regions(*self.size)
        filtered = titles.filter_part(self.location.filter, self.edit)
        self.rule.show(
            spaced("Incidents", self._title_keys()) if has_lanes else (("Incidents", ""), *filtered),
            active=not on_lanes and not self.on_detail,
        )
        self.rule.show(tabs=PageTabs() if has_lanes else self.tabs)
        self.lanes_rule.show(tabs=self.tabs)
        self.lanes_rule.show((("Timeline", ""), *filtered), self._status(), active=on_lanes, warn=self.stale)

    def _detail_keys(self) -> Line:
        return ()

    def _status(self) -> Line:
        timeline, activity = self._timeline, ""
        if timeline is not None and timeline.pending:
            names = timeline.pending
            activity = f"reading {names[0] if len(names) == 1 else plural(len(names), 'node')}"
        elif self.ui.parts.timeline.is_reading:
            activity = "reading"
        count = len(self._histories)
        lanes = f"row {self._lane_index + 1:,} of {count:,}" if self._on_lanes and count else plural(count, "row")
        span = duration(round(self._window.span / 60) * 60)
        is_current = self._window.end >= self._latest - 1 and self.ui.session.replay is None
        progress: Line = (bullet("changing"), (activity, "chg")) if activity else ()
        return spaced(progress, lanes if timeline else "", f"last {span}" if is_current else span)

    def _title_keys(self) -> Line:
        """Returns the key hints for the rule below the chart: moving the time cursor, and panning.

        While a recording is replayed, the footer has no room for the zoom keys. They then replace the pan keys here.
        """
        if self.location.filter or self.edit is not None:
            return ()
        key = self.ui.keymap.key
        moves = f"{key('move.left')} {key('move.right')}".strip()
        if self.ctx is not None and self.ctx.ascii:
            moves = moves.replace("← →", "left right")  # < and > are keys too
        label, names = ("zoom", ("zoom-in", "zoom-out")) if self.ui.session.replay else ("pan", ("earlier", "later"))
        return hints.keys((moves, "time"), (" ".join(key(f"timeline.{name}") for name in names).strip(), label))

    def title_counts(self, ctx: RenderContext) -> Line:
        if self._timeline is None:
            return ()
        shown, total = self.row_counts
        count = f"{shown:,} of {total:,}" if shown != total else f"{total:,}"
        faults: Line = (("faults only", "accent"),) if self.location.faults else ()
        return spaced(faults, f"{count} since {moment(self._timeline.since, ctx.now, seconds=False)}")

    def _notes(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        """Returns the warnings shown below the list of incidents.

        For example, a warning says that incidents may be missing because a node is unreachable.
        """
        if self._describes_lane and self.pane_layout.detail_height:
            return ()  # the detail pane takes up this space, and also mentions missing data
        timeline, key = self._timeline, self.ui.keymap.key
        rows = wrapped(self.ui.parts.timeline.problem, cells, "warn", limit=2)
        if timeline is not None and timeline.gaps:
            text = "Gaps: some incidents may be missing"
            keys = hints.keys((key("timeline.gaps"), "reasons"))
            if blocked := sorted(map(ctx.snapshot.node_name, blocked_nodes(ctx))):
                nodes = listing(blocked) if len(blocked) < 3 else plural(len(blocked), "node")
                text = f"Gaps in data: SSH does not reach {nodes}"
                keys = spaced(keys, hints.keys((key("timeline.link") or ":link", "connect nodes")), gap=2)
            rows.append(
                spaced(cut_line((bullet("unknown"), (text, "muted")), cells - line_width(keys) - 2), keys, gap=2)
            )
        return rows

    def _empty_text(self, ctx: RenderContext) -> tuple[str, str] | None:
        timeline = self._timeline
        if timeline is None:
            return "The timeline could not be read.", ""
        zoom = self.ui.keymap.key("timeline.zoom-out")
        further = f"Press {zoom} to zoom out and load older data." if zoom else ""
        if timeline.pending:
            return "No incidents so far.", "Still loading the nodes' logs."
        return "No incidents found, but some data is missing." if timeline.gaps else "No incidents.", further

    # Keys

    def act(self, name: str, arguments: Sequence[str]) -> bool:
        step = MOVES.get(name)
        if step in ("left", "right"):
            self._move_time(-1 if step == "left" else 1)
        elif step is not None and self._on_lanes:
            count = len(self._histories)
            by = {"home": -count, "end": count}.get(step) or lines_for_step(step, self.lanes.page_size) or 0
            self._select(self._lane_index + by, None)
        else:
            return super().act(name, arguments)
        return True

    def _select(self, lane: int | None, cell: int | None) -> None:
        """Moves the chart's cursor.

        ``lane`` is the index of a row, which stands for a node or service. ``cell`` is the index of a column, which
        stands for a time. Pass ``None`` to keep the current row or column.
        """
        self._fits = False
        if lane is not None and self._histories:
            self._lane = self._histories[max(0, min(lane, len(self._histories) - 1))].lane.key
        if chart := self._chart:
            self._at = chart.time_in(chart.cursor if cell is None else cell, self._history)
        for incident in self._history.incidents if self._history else ():
            if incident.start == self._at:
                self._followed = IncidentRow(incident).key
                self.table.move_to(self._followed)
        self.show_detail()
        self.show_rules()

    def _focus(self, pane: Widget) -> None:
        """Focuses ``pane`` immediately. ``Widget.focus`` is deferred, so the next key press could still go to the
        previous pane.
        """
        self.screen.set_focus(pane)
        self._note_focus()

    def _note_focus(self) -> None:
        self._describes_lane = self._on_lanes or (self._describes_lane and self.on_detail)

    def _move_time(self, step: int) -> None:
        chart = self._chart
        if chart is None or "lanes" not in self.regions(*self.size):
            self.ui.hint("the window is too small for the timeline chart")
            return
        self._focus(self.lanes)
        if 0 <= chart.cursor + step < chart.cells:
            self._select(None, chart.cursor + step)
        elif self._shift(step * self._window.span / chart.cells):
            self._select(None, chart.cursor)

    def _pan(self, step: int) -> None:
        before = self._window
        if self._shift(step * before.span / 2):
            self._at += self._window.start - before.start
            self._focus(self.lanes)
            self._select_lanes()
            self._select(None, None)

    def _shift(self, seconds: float) -> bool:
        before = self._window
        self._show_period(before.shifted(seconds))
        if abs(self._window.start - before.start) > 1e-3:
            return True
        self.ui.hint(_TOO_EARLY if seconds < 0 else "the timeline ends here")
        return False

    def _zoom(self, step: int) -> None:
        row: IncidentRow | None = self.table.cursor_row
        is_selected = self.ui.session.replay is None or self.table.left_key is not None
        if row is not None and is_selected and not self._describes_lane:
            self._at = max(row.incident.start, self.ui.parts.timeline.since)
        window = self._window.zoomed(step, self._at)
        if window == self._window:
            self.ui.hint(f"the timeline shows at {'most' if step > 0 else 'least'} {duration(SPANS[-(step > 0)])}")
        self._show_period(window)
        self._select_lanes()
        self.show_detail()
        self.show_rules()

    def _show_period(self, window: TimeWindow) -> None:
        """Sets the chart's time range. Loads older incidents if the range starts before the period loaded so far.

        Each load at least doubles the loaded period, so that scrolling back needs few loads. The period never exceeds
        ``MAX_SPAN``.
        """
        self._window, since = window.within(self._latest), self.ui.parts.timeline.since
        self._fits = False
        if self._window.start < since - 1:
            self._read_from(max(min(self._window.start, 2 * since - self._latest), self._latest - MAX_SPAN))

    def _cycle_panes(self, step: int) -> None:
        regions = self.regions(*self.size)
        panes = [pane for pane in (self.table, self.lanes, self.detail) if pane.id in regions]
        current = next((index for index, pane in enumerate(panes) if pane is self.screen.focused), 0)
        if panes:  # there are none until the page is laid out
            self._focus(panes[(current + step) % len(panes)])

    def _activate(self) -> None:
        if (row := self.one_row()) is not None:
            self.ui.go(Location("incident", argument=row.incident.id))

    def _replay(self) -> None:
        history = self._history
        self.ui.replay_at(self._at, history.lane.key if history and history.lane.key != CLUSTER else None)

    def _open_gaps(self) -> None:
        self.ui.go(Location("gaps"))

    # Widget messages

    def on_descendant_focus(self) -> None:
        self._note_focus()
        self.relayout()
        self.show_detail()

    def on_lane_view_resized(self, message: LaneView.Resized) -> None:
        message.stop()
        self.show_detail()

    def on_lane_view_clicked(self, message: LaneView.Clicked) -> None:
        message.stop()
        self._focus(self.lanes)
        self._select(message.lane, message.cell)
        if message.twice and message.cell is not None:
            self._replay()

    def on_title_rule_clicked(self, message: TitleRule.Clicked) -> None:
        if message.rule is self.lanes_rule:
            message.stop()
            message.prevent_default()
            self._focus(self.lanes)
