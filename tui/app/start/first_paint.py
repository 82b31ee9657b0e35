"""Renders the first screen (a list or the Overview) at start-up, before Textual is loaded. Does no I/O.

The output must match what the app later renders from the same data, except for the key hints and the list of Docker
events. ``tests/tui/test_first_paint.py`` checks this.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from msgspec import Struct

from backends.model import Key
from tui.text.bar import bar_line, place_items
from tui.text.exact import exact_line
from tui.text.look.tokens import Palette
from tui.text.rule import rule_line
from tui.text.span import Line, Span
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.tables.spec import TableSpec
from tui.views.tabs import family
from tui.widgets.frame import states, titles
from tui.widgets.frame.header import Banner, ClusterTab, header, tab_items, worst_state
from tui.widgets.frame.layout import WIDE, Area, Layout, junctions, layout, list_areas, overview_areas, yield_to_list
from tui.widgets.frame.page_tabs import PageTabs
from tui.widgets.frame.tally import Tally
from tui.widgets.rows import row_heights
from tui.widgets.table_layout import TableLayout, TableLook


class _PaneRow(Struct, frozen=True):
    """One line of a pane: its text, background style and optional scrollbar cell."""

    line: Line = ()
    base: str = ""
    edge: Span | None = None


class FirstPaint:
    """The first screen. Its list has a cursor, which can move."""

    def __init__(
        self,
        spec: TableSpec[Any],
        location: Location,
        ctx: RenderContext,
        banner: Banner,
        size: tuple[int, int],
        background: Sequence[str],
    ) -> None:
        """``background`` names the clusters that the app will also open."""
        self._spec, self._ctx, self._size = spec, ctx, size
        width, height = size
        shape = layout(width, height)
        clusters = [ClusterTab(name, "chg") for name in background]
        if clusters:
            clusters.append(ClusterTab(banner.context, worst_state(ctx.snapshot, ctx.now), current=True))
        head = header(ctx, banner, Tally().count(ctx.snapshot, ctx.now), width, clusters=clusters)
        self._bars = [_PaneRow(bar_line(place_items(head.left, head.right, width)), head.base)]
        if shape.tabs:
            self._bars.append(_PaneRow(bar_line(place_items(tab_items(location.view, width), (), width)), "on_surf"))
        self._table = TableLayout(spec, location)
        self._lay_out(location, shape, width, height - len(self._bars) - 1)

    @property
    def cursor(self) -> Key | None:
        return self._table.model.cursor

    def move(self, by: int) -> None:
        self._table.model.move(by)
        self._table.reveal()

    def render(self, palette: Palette, *, with_detail: bool) -> str:
        """Returns the ANSI escape sequences that draw the screen."""
        panes = {**self._panes, "list": self._list(), **self._detail(self.cursor if with_detail else None)}
        return _joined(self._bars, self._areas, panes, self._size, palette, self._ctx.ascii)

    def _lay_out(self, location: Location, shape: Layout, width: int, height: int) -> None:
        """Places the panes, and renders those that do not depend on the cursor."""
        spec, ctx, table = self._spec, self._ctx, self._table
        delta = table.model.set(ctx)
        table.model.select_default()
        rows = table.model.rows
        summary: tuple[Line, ...] = ()
        if location.view == "overview":
            from tui.views.overview.overview import overview
            from tui.views.tables.findings import problem_counts

            findings = row_heights(spec, map(rows.get, table.model.matches), ctx, width)
            body = overview_areas(width, height, findings, shape).get("body")
            summary = overview(ctx, width, body.height) if body else ()
            areas = overview_areas(width, height, findings, shape, len(summary))
            counts = problem_counts(ctx, len(table.model.matches), len(rows))
        else:
            shape = yield_to_list(shape, height, len(table.model.order), spec.detail_rows)
            areas = list_areas(width, height, shape, shape.events, spec.detail is not None)
            counts = titles.counts(
                spec, location, ctx, shown=len(table.model.matches), total=len(rows), marked=0, sort=("", False)
            )
        area = areas["list"]
        table.resize(area.width, area.height, width >= WIDE)
        table.changed(delta, (None, 0))
        table.reveal()
        notice = states.notice(ctx, spec.id, max(20, area.width))
        unlisted = location.view != "overview" and not spec.needs <= ctx.snapshot.listed.keys()
        title = titles.path(ctx.snapshot, location, spec.title)
        tabs = PageTabs(family(location.view), location.view, f"{ctx.hint('F3')}/{ctx.hint('F4')}")
        title, counts = tabs.title(title, () if notice else counts, area.width)
        self._areas, self._is_compact = areas, bool(shape.detail_height)
        self._look = TableLook(focused=True, notice=notice, connecting=unlisted)
        self._panes = {
            "rule": [_PaneRow(rule_line(title, counts, area.width, True, False, {}))],
            "line": [_PaneRow(((junctions(areas).get(y, "│"), "line"),)) for y in range(height)],
            "body": [_PaneRow(line) for line in summary],
        }
        if "events" in areas:
            self._panes["events-rule"] = _rule(titles.events(areas["events"].height), areas["events-rule"])

    def _list(self) -> list[_PaneRow]:
        lines = self._table.screen(self._look, 0.0)
        thumb = self._table.scroll.thumb(self._table.row_lines.lines)
        return [_PaneRow(line, base, ("▕", "line") if y - 1 in thumb else None) for y, (line, base) in enumerate(lines)]

    def _detail(self, key: Key | None) -> dict[str, list[_PaneRow]]:
        if "detail" not in self._areas or self._spec.detail is None:
            return {}
        model, cells = self._table.model, max(10, self._areas["detail"].width - 3)
        detail = Detail("", ())
        if key in model.rows:
            detail = self._spec.detail(model.rows[key], self._ctx, cells)
        shown = detail.compact if self._is_compact and detail.compact else detail.lines
        return {
            "detail-rule": _rule(((detail.title, ""),) if detail.title else (), self._areas["detail-rule"]),
            "detail": [_PaneRow(((" ", ""), *line)) for line in shown],
        }


def _joined(
    bars: list[_PaneRow],
    areas: dict[str, Area],
    panes: dict[str, list[_PaneRow]],
    size: tuple[int, int],
    palette: Palette,
    ascii: bool,
) -> str:
    width, height = size
    top = len(bars)
    # Where two panes overlap, the later one wins: the Overview's rule covers the header of its list.
    rows = {(y, 0): (row, width) for y, row in enumerate(bars)}
    rows[height - 1, 0] = (_PaneRow(((" loading; you can start typing", "muted"),), "on_surf"), width)
    for name, area in sorted(areas.items(), key=lambda pane: pane[0] == "rule"):
        filled = iter(panes.get(name, ()))
        rows |= {(top + area.y + y, area.x): (next(filled, _PaneRow()), area.width) for y in range(area.height)}
    lines: list[list[Span]] = [[] for _ in range(height)]
    ends = [0] * height
    for (y, x), (row, cells) in sorted(rows.items()):
        lines[y] += [(" " * (x - ends[y]), ""), *exact_line(row.line, cells, row.base, row.edge, ascii)]
        ends[y] = x + cells
    return "".join(f"\x1b[{y + 1};1H{palette.escaped(line)}" for y, line in enumerate(lines))


def _rule(title: Line, area: Area) -> list[_PaneRow]:
    return [_PaneRow(rule_line(title, (), area.width, False, False, {}))]
