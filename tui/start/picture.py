"""The first picture: a list or the Overview, drawn without Textual. Pure.

It has the cells that the app will draw of the same snapshot, less the hints of keys and the events;
``tests/tui/test_first_picture.py`` compares both.
"""

from __future__ import annotations

from typing import Any

from msgspec import Struct

from tui.frame import states, titles
from tui.frame.header import Banner, header, tab_items
from tui.frame.layout import WIDE, Area, Layout, joints, layout, list_areas, overview_areas
from tui.frame.tally import Tally
from tui.look.tokens import Palette
from tui.places import Place
from tui.tables.spec import Detail, Moment, TableSpec
from tui.text.bar import bar_line, place_items
from tui.text.exact import exact_line
from tui.text.rule import rule_line
from tui.text.span import Line, Span
from tui.widgets.rows import lines_wanted
from tui.widgets.table_layout import TableLayout, TableLook


class _Row(Struct, frozen=True):
    """Row of a pane, as ``exact_line`` takes it."""

    line: Line = ()
    base: str = ""
    edge: Span | None = None


def first_picture(
    spec: TableSpec[Any], place: Place, moment: Moment, banner: Banner, size: tuple[int, int], palette: Palette
) -> str:
    """The whole screen as a frame, as ``ScreenMemory.note`` takes it."""
    width, height = size
    shape = layout(width, height)
    head = header(moment, banner, Tally().count(moment.snapshot, moment.now), width)
    bars = [_Row(bar_line(place_items(head.left, head.right, width)), head.base)]
    if shape.tabs:
        bars.append(_Row(bar_line(place_items(tab_items(place.view, width), (), width)), "on_surf"))
    top = len(bars)
    areas, panes = _page(spec, place, moment, shape, width, height - top - 1)
    # Of two panes with a row in one place the later is seen: the Overview's rule lies over the head of its list.
    rows = {(y, 0): (row, width) for y, row in enumerate(bars)}
    rows[height - 1, 0] = (_Row(((" loading; you can type already", "muted"),), "on_surf"), width)
    for name, area in sorted(areas.items(), key=lambda pane: pane[0] == "rule"):
        filled = iter(panes.get(name, ()))
        rows |= {(top + area.y + y, area.x): (next(filled, _Row()), area.width) for y in range(area.height)}
    lines: list[list[Span]] = [[] for _ in range(height)]
    ends = [0] * height
    for (y, x), (row, cells) in sorted(rows.items()):
        lines[y] += [(" " * (x - ends[y]), ""), *exact_line(row.line, cells, row.base, row.edge, moment.ascii)]
        ends[y] = x + cells
    return "".join(f"\x1b[{y + 1};1H{palette.escaped(line)}" for y, line in enumerate(lines))


def _page(
    spec: TableSpec[Any], place: Place, moment: Moment, shape: Layout, width: int, height: int
) -> tuple[dict[str, Area], dict[str, list[_Row]]]:
    """Areas and rows of the panes, by their ids."""
    table = TableLayout(spec, place)
    delta = table.model.set(moment)
    rows, cursor = table.model.rows, table.model.cursor
    if place.view == "overview":
        areas = overview_areas(width, height, lines_wanted(spec, rows.values(), moment, width), shape)
        counts = titles.findings(len(rows), len(rows))
    else:
        areas = list_areas(width, height, shape, shape.events, spec.detail is not None)
        counts = titles.counts(spec, place, moment, shown=len(rows), total=len(rows), marked=0, sort=("", False))
    area = areas["list"]
    table.resize(area.width, area.height, width >= WIDE)
    table.changed(delta, (None, 0))
    notice = states.notice(moment, spec.id, max(20, area.width))
    unlisted = place.view != "overview" and not spec.needs <= moment.snapshot.listed.keys()
    lines = table.screen(TableLook(focused=True, notice=notice, connecting=unlisted), 0.0)
    thumb = table.scroll.thumb(table.row_lines.lines)
    title = titles.path(moment.snapshot, place, spec.title)
    panes = {
        "list": [_Row(line, base, ("▕", "line") if y - 1 in thumb else None) for y, (line, base) in enumerate(lines)],
        "rule": [_Row(rule_line(title, () if notice else counts, area.width, True, False, {}))],
        "line": [_Row(((joints(areas).get(y, "│"), "line"),)) for y in range(height)],
    }
    if "events" in areas:
        panes["events-rule"] = _rule(titles.events(areas["events"].height), areas["events-rule"])
    if "body" in areas:
        from tui.details.overview.overview import overview

        panes["body"] = [_Row(line) for line in overview(moment, width, areas["body"].height)]
    if "detail" in areas and spec.detail is not None:
        detail = spec.detail(rows[cursor], moment, max(10, areas["detail"].width - 3)) if cursor else Detail("", ())
        panes["detail-rule"] = _rule(((detail.title, ""),) if detail.title else (), areas["detail-rule"])
        shown = detail.compact if shape.detail_height and detail.compact else detail.lines
        panes["detail"] = [_Row(((" ", ""), *line)) for line in shown]
    return areas, panes


def _rule(title: Line, area: Area) -> list[_Row]:
    return [_Row(rule_line(title, (), area.width, False, False, {}))]
