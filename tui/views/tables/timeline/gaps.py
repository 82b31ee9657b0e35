"""The table of gaps in the cluster's timeline: periods for which a data source, such as a log, has no data."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from backends.model import Key, Kind
from tui.text.ago import clock, duration
from tui.text.span import muted
from tui.views.details.sheet import Sheet
from tui.views.details.timeline.incidents import period
from tui.views.render import Detail, RenderContext
from tui.views.tables.spec import Column, TableSpec

if TYPE_CHECKING:
    from backends.history.timeline.incident import HistoryGap, Timeline


class GapRow(Struct, frozen=True):
    gap: HistoryGap
    name: str
    key: Key
    uncovered: tuple[HistoryGap, ...]
    """The periods within this gap for which no other data source has data either."""

    @property
    def order(self) -> tuple[bool, bool, str, float]:
        """The row's sort key. Data gaps of the whole cluster come first, then those of nodes, then the rest."""
        lane = self.gap.lane
        return lane is not None, lane is not None and lane.kind is not Kind.NODE, self.name, self.gap.start


def _joined(gaps: Iterable[HistoryGap]) -> Iterable[HistoryGap]:
    """Merges data gaps that overlap or are at most a second apart.

    Gaps are merged only if they have the same data source, reason and hint, and concern the same node or service.
    """
    runs: dict[HistoryGap, list[HistoryGap]] = {}
    for gap in sorted(gaps, key=lambda gap: gap.start):
        run = runs.setdefault(replace(gap, start=0.0, end=0.0, total=False), [])
        if run and gap.start <= run[-1].end + 1:
            run[-1] = replace(run[-1], end=max(run[-1].end, gap.end))
        else:
            run.append(gap)
    return [gap for run in runs.values() for gap in run]


def gap_rows(timeline: Timeline | None) -> Iterable[GapRow]:
    if timeline is None:
        return ()
    names = {lane.key: lane.name for lane in timeline.lanes}
    rows: dict[Key, GapRow] = {}
    totals: dict[tuple[Key | None, str, str], list[HistoryGap]] = {}
    for gap in _joined(gap for gap in timeline.gaps if gap.total):
        totals.setdefault((gap.lane, gap.source, gap.reason), []).append(gap)
    for gap in _joined(timeline.gaps):
        parts = totals.get((gap.lane, gap.source, gap.reason), ())
        uncovered = tuple(part for part in parts if gap.start <= part.start <= gap.end)
        key = Key(Kind.ENGINE, f"gap/{gap.lane}/{gap.source}")
        if key in rows:
            key = Key(Kind.ENGINE, f"{key.id}/{gap.start}/{gap.reason}")
        name = "cluster" if gap.lane is None else names.get(gap.lane, gap.lane.id[:12])
        rows[key] = GapRow(gap, name, key, uncovered)
    return rows.values()


def _impact(row: GapRow, now: float) -> str:
    if not row.uncovered:
        return "some incidents may be missing, because this source has no data for the period"
    first, last = row.uncovered[0].start, row.uncovered[-1].end
    if len(row.uncovered) > 1:
        return f"nothing is known about {len(row.uncovered)} intervals in the period {period(first, last, now)}"
    if (first, last) == (row.gap.start, row.gap.end):
        return "nothing is known about this period"
    return f"nothing is known from {period(first, last, now)}; some incidents may be missing in the rest of the period"


def _detail(row: GapRow, ctx: RenderContext, cells: int) -> Detail:
    gap, sheet = row.gap, Sheet(ctx, cells, label=8)
    sheet.fact("reason", gap.reason)
    sheet.fact("hint", gap.hint)
    sheet.fact("period", period(gap.start, gap.end, ctx.now), (f"   {duration(gap.end - gap.start)}", "muted"))
    sheet.fact("impact", _impact(row, ctx.now))
    return Detail(f"{row.name}: {gap.source}", sheet.lines)


def gaps_table(get_timeline: Callable[[], Timeline | None]) -> TableSpec[GapRow]:
    return TableSpec(
        id="gaps",
        title="Gaps in the timeline",
        rows=lambda _, __: gap_rows(get_timeline()),
        subject=lambda _: None,
        affected=lambda _, __, ___: (),
        columns=(
            Column(
                "name", "NAME", 14, lambda r, ctx: r.name, lambda r, ctx: r.order, truncate="m", keep=True, narrow=10
            ),
            Column(
                "source", "SOURCE", 14, lambda r, ctx: r.gap.source, lambda r, ctx: r.gap.source, keep=True, narrow=12
            ),
            Column("from", "FROM", 12, lambda r, ctx: muted(clock(r.gap.start, ctx.now)), drop_order=1, narrow=8),
            Column(
                "until",
                "UNTIL",
                12,
                lambda r, ctx: muted(clock(r.gap.end, ctx.now)),
                lambda r, ctx: r.gap.end,
                drop_order=2,
                narrow=8,
            ),
            Column("reason", "REASON", 0, lambda r, ctx: r.gap.reason, truncate="w", keep=True, wraps=True, narrow=24),
        ),
        order=("name",),
        extra_lines=lambda *_: (),
        reports_lost_row=False,
        fault=lambda r, ctx: bool(r.uncovered),
        detail=_detail,
        empty=("No gaps.", "All data sources cover the whole period."),
        shows_ages=False,
    )


#: An empty instance of the table, from which key bindings and help are generated.
GAPS = gaps_table(lambda: None)
