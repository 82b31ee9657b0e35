"""Renders the first screen (a list or the Overview) at start-up, before Textual is loaded. Does no I/O.

The output must match what the app later renders from the same data, except for the key hints and the list of Docker
events. ``tests/tui/test_first_paint.py`` checks this.
"""

from __future__ import annotations

from typing import Any

from msgspec import Struct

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
from tui.widgets.frame.header import Banner, header, tab_items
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


def render_first_paint(
    spec: TableSpec[Any],
    location: Location,
    ctx: RenderContext,
    banner: Banner,
    size: tuple[int, int],
    palette: Palette,
) -> str:
    """Returns the ANSI escape sequences that draw the first paint."""
    width, height = size
    shape = layout(width, height)
    head = header(ctx, banner, Tally().count(ctx.snapshot, ctx.now), width)
    bars = [_PaneRow(bar_line(place_items(head.left, head.right, width)), head.base)]
    if shape.tabs:
        bars.append(_PaneRow(bar_line(place_items(tab_items(location.view, width), (), width)), "on_surf"))
    top = len(bars)
    areas, panes = _page(spec, location, ctx, shape, width, height - top - 1)
    # Where two panes overlap, the later one wins: the Overview's rule covers the header of its list.
    rows = {(y, 0): (row, width) for y, row in enumerate(bars)}
    rows[height - 1, 0] = (_PaneRow(((" loading; you can start typing", "muted"),), "on_surf"), width)
    for name, area in sorted(areas.items(), key=lambda pane: pane[0] == "rule"):
        filled = iter(panes.get(name, ()))
        rows |= {(top + area.y + y, area.x): (next(filled, _PaneRow()), area.width) for y in range(area.height)}
    lines: list[list[Span]] = [[] for _ in range(height)]
    ends = [0] * height
    for (y, x), (row, cells) in sorted(rows.items()):
        lines[y] += [(" " * (x - ends[y]), ""), *exact_line(row.line, cells, row.base, row.edge, ctx.ascii)]
        ends[y] = x + cells
    return "".join(f"\x1b[{y + 1};1H{palette.escaped(line)}" for y, line in enumerate(lines))


def _page(
    spec: TableSpec[Any], location: Location, ctx: RenderContext, shape: Layout, width: int, height: int
) -> tuple[dict[str, Area], dict[str, list[_PaneRow]]]:
    """Renders the panes of the screen shown at startup.

    Returns two dicts keyed by pane name, such as ``list``: each pane's position and size, and its lines.
    """
    table = TableLayout(spec, location)
    delta = table.model.set(ctx)
    table.model.select_default()
    rows, cursor = table.model.rows, table.model.cursor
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
    lines = table.screen(TableLook(focused=True, notice=notice, connecting=unlisted), 0.0)
    thumb = table.scroll.thumb(table.row_lines.lines)
    title = titles.path(ctx.snapshot, location, spec.title)
    tabs = PageTabs(family(location.view), location.view, f"{ctx.hint('F3')}/{ctx.hint('F4')}")
    title, counts = tabs.title(title, () if notice else counts, area.width)
    panes = {
        "list": [
            _PaneRow(line, base, ("▕", "line") if y - 1 in thumb else None) for y, (line, base) in enumerate(lines)
        ],
        "rule": [_PaneRow(rule_line(title, counts, area.width, True, False, {}))],
        "line": [_PaneRow(((junctions(areas).get(y, "│"), "line"),)) for y in range(height)],
    }
    if "events" in areas:
        panes["events-rule"] = _rule(titles.events(areas["events"].height), areas["events-rule"])
    if "body" in areas:
        panes["body"] = [_PaneRow(line) for line in summary]
    if "detail" in areas and spec.detail is not None:
        detail = spec.detail(rows[cursor], ctx, max(10, areas["detail"].width - 3)) if cursor else Detail("", ())
        panes["detail-rule"] = _rule(((detail.title, ""),) if detail.title else (), areas["detail-rule"])
        shown = detail.compact if shape.detail_height and detail.compact else detail.lines
        panes["detail"] = [_PaneRow(((" ", ""), *line)) for line in shown]
    return areas, panes


def _rule(title: Line, area: Area) -> list[_PaneRow]:
    return [_PaneRow(rule_line(title, (), area.width, False, False, {}))]
