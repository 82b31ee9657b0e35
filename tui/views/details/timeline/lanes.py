"""Draws the incident timeline as a chart with one row ("lane") per node or service.

Each state has its own symbol, so the chart is readable without colour.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from functools import cached_property
from itertools import groupby

from msgspec import Struct

from backends.history.timeline.incident import HistoryGap, Incident, Lane, Timeline
from backends.model import Key, Kind
from tui.text.ago import duration, moment
from tui.text.fit import fit, line_width, width
from tui.text.names import fit_names
from tui.text.span import Line, Span
from tui.views.details.sheet import Sheet
from tui.views.details.timeline.axis import TimeWindow, ticks
from tui.views.details.timeline.incidents import add_gap, last_known, period, rank, summary_line
from tui.views.render import Detail, RenderContext

#: Key of the row for incidents that do not belong to any node or service.
CLUSTER = Key(Kind.SWARM, "")
#: Minimum chart width at which each row also shows its object type, such as "node" or "service".
_WIDE = 120
#: Maximum number of incidents, and of outages, in the detail pane.
_MAX_DESCRIBED = 20


class LaneSymbol(Struct, frozen=True):
    glyph: str
    ascii: str
    style: str
    meaning: str = ""

    def span(self, ascii: bool) -> Span:
        return (self.ascii if ascii else self.glyph, self.style)


#: Symbols for the start of an incident, indexed by ``rank(incident)``.
_STARTS = (
    LaneSymbol("✗", "x", "err bold", "error"),
    LaneSymbol("▲", "!", "warn", "warning"),
    LaneSymbol("◐", "~", "chg", "change"),
)
_LASTING = tuple(LaneSymbol("━", "=", color, "duration") for color in ("err", "warn", "chg"))
_AFFECTED = LaneSymbol("┼", "+", "warn", "affected")
_DOWN = LaneSymbol("█", "#", "err", "down")
_PARTIAL = LaneSymbol("·", ".", "muted", "partial")
_UNKNOWN = LaneSymbol("░", "?", "faint", "unknown")
_QUIET = LaneSymbol("─", "-", "line")
_ABSENT = LaneSymbol(" ", " ", "")
_RECORDED = LaneSymbol("═", "*", "ok")


class LaneHistory(Struct, frozen=True):
    """The data for one row of the timeline chart: a node or service, its incidents, and its gaps."""

    lane: Lane
    incidents: Sequence[Incident]
    gaps: Sequence[HistoryGap]
    pending: bool

    def is_subject_of(self, incident: Incident) -> bool:
        return (incident.lanes or (CLUSTER,))[0] == self.lane.key

    def order(self, window: TimeWindow) -> tuple[int, bool, bool, str]:
        """Returns the sort key of this row (a node or service) in the timeline chart.

        Rows that are the main subject of an incident in ``window`` come first, most severe at the top. Rows that were
        only affected by an incident come next.
        """
        visible = (incident for incident in self.incidents if window.overlaps(incident.start, last_known(incident)))
        worst = min((rank(incident) if self.is_subject_of(incident) else 3 for incident in visible), default=4)
        if any(window.overlaps(*outage) for outage in self.lane.outages):
            worst = min(worst, 1)
        return worst, not self.incidents, self.lane.key.kind is not Kind.NODE, self.lane.name


def lane_histories(
    timeline: Timeline, incidents: Iterable[Incident], keeps: Callable[[Lane], bool], window: TimeWindow
) -> list[LaneHistory]:
    """Returns the rows of the timeline chart, one per node or service, in display order.

    Every node or service involved in one of ``incidents`` gets a row. ``keeps`` is a function that selects further
    nodes and services to show.
    """
    by_lane: defaultdict[Key, list[Incident]] = defaultdict(list)
    for incident in sorted(incidents, key=lambda incident: incident.start):
        for key in incident.lanes or (CLUSTER,):
            by_lane[key].append(incident)
    gaps: defaultdict[Key | None, list[HistoryGap]] = defaultdict(list)
    for gap in timeline.gaps:
        gaps[gap.lane].append(gap)
    lanes = {lane.key: lane for lane in timeline.lanes if lane.key in by_lane or keeps(lane)}
    if CLUSTER in by_lane:
        lanes.setdefault(CLUSTER, Lane(key=CLUSTER, name="cluster"))
    histories = [
        LaneHistory(
            lane, by_lane[key], (*gaps[key], *gaps[None]), key.kind is Kind.NODE and lane.name in timeline.pending
        )
        for key, lane in lanes.items()
    ]
    return sorted(histories, key=lambda history: history.order(window))


def legend(cells: int, ascii: bool) -> list[Line]:
    """Renders the legend of the timeline chart's symbols, wrapped to ``cells`` columns."""
    symbols = (*_STARTS, _LASTING[0], _AFFECTED, _DOWN, _PARTIAL, _UNKNOWN)
    rows: list[Line] = [()]
    for symbol in symbols:
        entry = (symbol.span(ascii), (f" {symbol.meaning}", "muted"))
        if rows[-1] and line_width((*rows[-1], *entry)) + 1 > cells:
            rows.append(())
        rows[-1] += ((("   " if cells >= 100 else " ", ""),) if rows[-1] else ()) + entry
    return rows


class LaneChart(Struct, frozen=True, dict=True, kw_only=True):
    """The timeline chart: a time axis, one row per node or service, and a cursor at the timestamp ``at``."""

    timeline: Timeline
    lanes: Sequence[LaneHistory]
    window: TimeWindow
    at: float
    width: int
    name_width: int
    """The width of the longest node or service name, in characters."""
    ctx: RenderContext

    @property
    def left(self) -> int:
        """The column at which the time axis begins."""
        return self._names + (13 if self.width >= _WIDE else 3)

    @property
    def cells(self) -> int:
        return max(1, self.width - self.left - 2)

    @property
    def cursor(self) -> int:
        return self.window.cell_of(self.at, self.cells)

    @property
    def _names(self) -> int:
        return max(min(self.name_width, self.width * 3 // 10), 15 if self.width >= 70 else 8)

    @cached_property
    def _labels(self) -> dict[str, str]:
        return fit_names((history.lane.name for history in self.lanes), self._names)

    def head(self) -> tuple[Line, Line]:
        """Renders the two header rows of the timeline chart.

        The first row shows the time at the cursor and the labels of the time axis. The second row is the axis itself,
        on which the periods that can be replayed from a recording are highlighted.
        """
        ascii, cells = self.ctx.ascii, self.cells
        labels, axis = "", [_QUIET.span(ascii)] * cells
        for cell, label in ticks(self.window, cells):
            axis[cell] = ("┬", "muted")
            column = max(0, min(cell - len(label) // 2, cells - len(label)))
            if not labels or column > len(labels):
                labels = labels.ljust(column) + label
        for start, end in self.timeline.recorded:
            for cell in self.window.cells_of(start, end, cells):
                axis[cell] = ("╤" if axis[cell][0] in "┬╤" else _RECORDED.span(ascii)[0], _RECORDED.style)
        axis[self.cursor] = ("▾", "accent bold")
        recorded: Line = (_RECORDED.span(ascii), (" recorded", "muted"))
        return (
            (
                ("  ", ""),
                *fit(((moment(self.at, self.ctx.now), "accent"),), self.left - 2, "l", "l"),
                (labels, "muted"),
            ),
            (
                ("  ", ""),
                *fit(recorded if self.timeline.recorded else (("not recorded", "faint"),), self.left - 2),
                *_merged(axis),
            ),
        )

    def row(self, history: LaneHistory, *, selected: bool, focused: bool) -> Line:
        lane = history.lane
        cells = [symbol.span(self.ctx.ascii) for symbol in self._symbols(history)]
        glyph, style = cells[self.cursor]
        cells[self.cursor] = (glyph, "accent reverse" if selected and focused else f"{style} on_selx")
        name_style = "strong bold" if selected else "bold" if lane.key.kind is Kind.NODE else ""
        return (
            ("▌ " if selected else "  ", "accent" if focused else "muted"),
            (self._labels[lane.name], name_style),
            (f" {lane.key.kind.value:<10}" if self.width >= _WIDE else " ", "muted"),
            *_merged(cells),
        )

    def _symbols(self, history: LaneHistory) -> list[LaneSymbol]:
        """Returns one symbol per column for a node's or service's row in the timeline chart.

        The symbols are drawn in order of increasing importance, so later ones overwrite earlier ones.
        """
        window, lane = self.window, history.lane
        cells = [_PARTIAL if history.pending else _QUIET] * self.cells

        def paint(start: float, end: float, symbol: LaneSymbol) -> None:
            covered = window.cells_of(start, end, len(cells))
            cells[covered.start : covered.stop] = [symbol] * len(covered)

        for gap in sorted(history.gaps, key=lambda gap: gap.total):
            paint(gap.start, gap.end, _UNKNOWN if gap.total else _PARTIAL)
        if self.timeline.since > window.start + 1:
            paint(window.start, self.timeline.since, _UNKNOWN)
        if lane.created is not None and lane.created > window.start:
            before = len(cells) if lane.created > window.end else window.cell_of(lane.created, len(cells))
            cells[:before] = [_ABSENT] * before
        worst_last = sorted(history.incidents, key=rank, reverse=True)
        own = [incident for incident in worst_last if history.is_subject_of(incident)]
        for incident in own:
            paint(incident.start, last_known(incident), _LASTING[rank(incident)])
        for incident in worst_last:
            if not history.is_subject_of(incident):
                paint(incident.start, incident.start, _AFFECTED)
        for start, end in lane.outages:
            paint(start, end, _DOWN)
        for incident in own:
            paint(incident.start, incident.start, _STARTS[rank(incident)])
        return cells

    def time_in(self, cell: int, history: LaneHistory | None) -> float:
        """Returns the timestamp to select when the cursor moves to column ``cell`` of the timeline chart.

        A column covers a range of time. The start of an incident in that range is preferred, then a time that can be
        replayed from a recording, then the middle of the range.
        """
        within = self.window.period_of(cell, self.cells)
        for incident in sorted(history.incidents if history else (), key=rank):
            if self.window.cells_of(incident.start, incident.start, self.cells) == range(cell, cell + 1):
                return incident.start
        for start, end in self.timeline.recorded:
            if within.overlaps(start, end):
                return (max(start, within.start) + min(end, within.end)) / 2
        return (within.start + within.end) / 2

    def detail(self, history: LaneHistory, cells: int) -> Detail:
        """Builds the detail pane for the period under the timeline's cursor: incidents, outages and missing data."""
        within, now, lane = self.window.period_of(self.cursor, self.cells), self.ctx.now, history.lane
        sheet = Sheet(self.ctx, cells)
        incidents = [
            incident
            for incident in sorted(history.incidents, key=rank)
            if within.overlaps(incident.start, last_known(incident))
        ]
        for incident in incidents[:_MAX_DESCRIBED]:
            sheet.text((f"{moment(incident.start, now)} ", "muted"), summary_line(incident), hang=2)
        sheet.more(len(incidents) - _MAX_DESCRIBED)
        outages = [outage for outage in lane.outages if within.overlaps(*outage)]
        for start, end in outages[:_MAX_DESCRIBED]:
            sheet.text(
                _DOWN.span(self.ctx.ascii), f" down for {duration(end - start)}, {period(start, end, now)}", hang=2
            )
        sheet.more(len(outages) - _MAX_DESCRIBED)
        if lane.created is not None and lane.created >= within.end and not incidents:
            sheet.note(f"Created later, at {moment(lane.created, now)}.")
        elif within.start < self.timeline.since - 1:
            sheet.note("This period has not been loaded yet.")
        else:
            if history.pending:
                sheet.note("The node's logs are still being read.")
            gaps = [gap for gap in history.gaps if within.overlaps(gap.start, gap.end)]
            for gap in {(gap.source, gap.reason): gap for gap in sorted(gaps, key=lambda gap: not gap.total)}.values():
                add_gap(sheet, gap)
        if not sheet.rows:
            sheet.note("No incidents in this period.")
        return Detail(f"{lane.name}, {period(within.start, within.end, now)}", sheet.lines)


def longest_name(lanes: Iterable[LaneHistory]) -> int:
    return max((width(history.lane.name) for history in lanes), default=0)


def _merged(cells: Iterable[Span]) -> Line:
    return tuple(("".join(text for text, _ in run), style) for style, run in groupby(cells, lambda cell: cell[1]))
