"""Screen layout as a pure function of the terminal size."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import accumulate
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

#: Sizes of the detail pane, in the order that ``v`` cycles through them.
DETAIL_SIZES = ("normal", "bigger", "off")
#: Minimum terminal width for wide columns.
WIDE = 200
_COMPACT = 6


class Area(NamedTuple):
    """Position and size of a pane on its page, in cells."""

    x: int
    y: int
    width: int
    height: int


class Layout(Struct, frozen=True):
    """The sizes of a page's panes, in cells.

    ``detail_width`` is set if the detail pane is beside the list. ``detail_height`` is set if the detail pane is below
    the list. An unused size is 0.
    """

    detail_width: int = 0
    detail_height: int = 0
    events: int = 0
    """Height of the events strip in rows, excluding its title rule; 0 if it is collapsed."""
    only_detail: bool = False
    """Whether the detail pane replaces the list."""
    tabs: bool = True


def layout(width: int, height: int, detail: str = "normal") -> Layout:
    """Computes the pane sizes for a screen of ``width`` x ``height`` cells.

    ``detail`` is the size of the detail pane: ``normal``, ``bigger`` or ``off``.
    """
    tabs = height >= 15
    # Subtract the header, tab bar and footer; the rest holds the panes and their rules.
    body = height - 2 - (1 if tabs else 0)

    if height >= 40:
        events = max(3, body // 3)
    elif height >= 30:
        events = min(10, max(1, body - 20))
    elif height >= 24:
        events = 1
    else:
        events = 0
    if width < 80:
        events = 0

    detail_width = detail_height = 0
    only_detail = False
    if width >= 200:
        detail_width = {"normal": 64, "bigger": width // 2, "off": 0}[detail]
    elif width >= 120:
        detail_width = {"normal": min(54, max(44, width // 3)), "bigger": width // 2, "off": 0}[detail]
    elif width >= 80:
        small = _COMPACT if height >= 20 else (3 if height >= 15 else 0)
        detail_height = {"normal": small, "bigger": max(6, body // 2), "off": 0}[detail]
        if height < 15 and detail == "bigger":
            detail_height, only_detail = 0, True
    else:
        only_detail = detail == "bigger"
    return Layout(detail_width, detail_height, events, only_detail, tabs)


def yield_to_list(shape: Layout, height: int, rows: int, detail_rows: int) -> Layout:
    """Shrinks the panes below a list of ``rows`` rows that would not fit. The cursor and filter play no part."""
    # Allow for the titles, and for two lines of notes.
    needed = rows + 5 + (shape.detail_height and shape.detail_height + 1)
    events = min(shape.events, max(height // 10, height - needed))
    is_compact = shape.detail_height == _COMPACT and needed + events > height
    return replace(shape, events=events, detail_height=detail_rows if is_compact else shape.detail_height)


def list_areas(width: int, height: int, shape: Layout, events: int, detail: bool = True) -> dict[str, Area]:
    """Lays out the list, detail and events panes of a list page. Returns each widget's area by ID.

    ``events`` is the desired height of the events pane.
    """
    if width <= 0 or height <= 0:
        return {}
    detail_width, detail_height = (shape.detail_width, shape.detail_height) if detail else (0, 0)
    if shape.only_detail and detail:
        return {"detail-rule": Area(0, 0, width, 1), "detail": Area(0, 1, width, max(0, height - 1))}
    if detail_width:
        left = max(1, width - detail_width - 1)
        right = width - left - 1
        events = _fit(events, height - 4 - 1)
        table = height - 1 - (events + 1 if events else 0)
        areas = {
            "rule": Area(0, 0, left, 1),
            "list": Area(0, 1, left, table),
            "line": Area(left, 0, 1, height),
            "detail-rule": Area(left + 1, 0, right, 1),
            "detail": Area(left + 1, 1, right, height - 1),
        }
        if events:
            areas["events-rule"] = Area(0, 1 + table, left, 1)
            areas["events"] = Area(0, 2 + table, left, events)
        return areas
    detail_height = _fit(detail_height, height - 4 - 1)
    below = detail_height + 1 if detail_height else 0
    events = _fit(events, height - 4 - below - 1)
    table = max(0, height - 1 - below - (events + 1 if events else 0))
    areas = {"rule": Area(0, 0, width, 1), "list": Area(0, 1, width, table)}
    y = 1 + table
    if detail_height:
        areas["detail-rule"] = Area(0, y, width, 1)
        # Indented by one cell to align its text with the list's.
        areas["detail"] = Area(1, y + 1, width - 1, detail_height)
        y += below
    if events:
        areas["events-rule"] = Area(0, y, width, 1)
        areas["events"] = Area(0, y + 1, width, events)
    return areas


def _fit(wanted: int, room: int) -> int:
    return max(0, min(wanted, room))


def junctions(areas: Mapping[str, Area]) -> dict[int, str]:
    """Finds the screen rows in which a horizontal rule meets the vertical divider between panes.

    Returns the character to draw in each such row: ``┬`` or ``┤``.
    """
    return {areas[name].y: joint for name, joint in (("rule", "┬"), ("events-rule", "┤")) if name in areas}


def overview_areas(
    width: int, height: int, findings: Sequence[int], shape: Layout, summary: int = 0, recap: int = 0
) -> dict[str, Area]:
    """Lays out the panes of the Overview page: problems, swarm summary, past incidents and events.

    Three parameters are preferred heights: ``findings`` for each problem, ``summary`` for the swarm summary, and
    ``recap`` for the past incidents.

    Each pane gets what those before it leave. The incidents load last and must not move the content above them, so a
    few rows are always kept for them.
    """
    if height < 3:
        return {"rule": Area(0, 0, width, 1), "list": Area(0, 0, width, height)}
    # At least as high as the all-clear message. The list has no column titles, so the rule covers its first row.
    lines, limit = max(sum(findings), 3) + (height >= 30), max(height // 2, height - 7)
    if lines > limit:
        # End between two problems, unless that leaves too few lines for the longest one.
        whole = max((end for end in accumulate(findings) if end <= limit), default=0)
        lines = whole if whole >= max((3, *findings)) else limit
    y = 1 + lines
    areas = {"rule": Area(0, 0, width, 1), "list": Area(0, 0, width, y)}
    if body := _fit(summary or height, height - y - _fit(height // 6, height - y - 4)):
        areas["body"] = Area(0, y, width, body)
    y += body
    if shape.events and height - y >= height // 5 + 3:
        recap = min(recap, height // 5)
    for name, wanted in (("recap", recap), ("events", height if shape.events else 0)):
        if rows := _fit(wanted, height - y - 1):
            areas |= {f"{name}-rule": Area(0, y, width, 1), name: Area(0, y + 1, width, rows)}
            y += rows + 1
    return areas
