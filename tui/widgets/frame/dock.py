"""Pure functions that lay out the dock, and render its row of tabs."""

from __future__ import annotations

from collections.abc import Sequence
from enum import IntEnum

from msgspec import Struct

from tui.text.bar import BarItem
from tui.text.fit import cut_text, line_width
from tui.text.names import shorten_names
from tui.text.span import Line, Span
from tui.text.symbols import sym
from tui.widgets.frame.layout import Area

#: Minimum (columns, rows) of the page and of the dock.
_MIN_WIDTH, _MIN_HEIGHT = 40, 4
#: Minimum screen width for a dock beside the page.
BESIDE_WIDTH = 120
#: The dock shows two panes from this width if it is below the page, and from this height if it is beside it.
_SPLIT_WIDTH, _SPLIT_HEIGHT = 140, 30
#: Limits for the length of the (other, current) tabs' names, tried in turn until the tabs fit.
_NAME_LIMITS = (
    (80, 80),
    *((n, max(n, 20)) for n in range(40, 5, -1)),
    (5, 13),
    (4, 13),
    (3, 13),
    (0, 20),
    (0, 13),
    (0, 6),
    (0, 0),
)
#: If a tab's name is shortened to fewer cells than this, the "running" symbol in front of it is left out.
_SYMBOL_LIMIT = 8


class News(IntEnum):
    """The activity in a hidden shell or log tab since the user last saw it. Higher values are more important."""

    NONE = 0
    OUTPUT = 1
    ENDED = 2
    ERROR = 3


_MARKS: dict[News, Span] = {
    News.NONE: ("", ""),
    News.OUTPUT: ("+ ", "accent bold"),
    News.ENDED: (f"{sym('ended')} ", "warn bold"),
    News.ERROR: (f"{sym('fail')} ", "err bold"),
}


class DockShape(Struct, frozen=True, kw_only=True):
    """The size and position that the user has chosen for the dock."""

    share: float = 0.55
    """The fraction of the height that the panel takes, or of the width if it is ``beside`` the main page."""
    beside: bool = False
    split: bool = True
    """Whether to show two panes if there is room."""
    zoomed: bool = False
    collapsed: bool = False
    """Whether the panes are hidden, so that only their row of tabs is shown."""


class DockAreas(Struct, frozen=True):
    """The screen areas of the main page and of the shell and log panel (dock). An area is ``None`` if it is hidden.

    ``strip`` is the panel's row of tabs.
    """

    page: Area | None
    strip: Area | None = None
    panes: tuple[Area, ...] = ()
    edge: Area | None = None
    """The vertical line between the main page and the shell and log panes, if they are side by side."""
    divider: Area | None = None
    """The line between two panes that are side by side."""


def dock_areas(width: int, height: int, shape: DockShape, tabs: int) -> DockAreas:
    """Divides the screen between the main page and the dock.

    ``tabs`` is the number of open tabs. If the screen has too few rows for both, the dock gets all the space, unless
    the dock is collapsed.
    """
    if not tabs or height < 2:
        return DockAreas(Area(0, 0, width, height))
    if shape.collapsed:
        return DockAreas(Area(0, 0, width, height - 1), Area(0, height - 1, width, 1))
    if shape.zoomed or is_too_low(height):
        return DockAreas(None, Area(0, 0, width, 1), (Area(0, 1, width, height - 1),))
    two = shape.split and tabs > 1
    if shape.beside and width >= BESIDE_WIDTH:
        cells = max(_MIN_WIDTH, min(round(width * shape.share), width - _MIN_WIDTH - 1))
        x, upper = width - cells, (height - 1) // 2
        panes = (Area(x, 1, cells, upper), Area(x, 1 + upper, cells, height - 1 - upper))
        shown = panes if two and height >= _SPLIT_HEIGHT else (Area(x, 1, cells, height - 1),)
        return DockAreas(Area(0, 0, x - 1, height), Area(x, 0, cells, 1), shown, Area(x - 1, 0, 1, height))
    rows = max(_MIN_HEIGHT, min(round(height * shape.share), height - _MIN_HEIGHT)) - 1
    y, left = height - rows, (width - 1) // 2
    page, strip = Area(0, 0, width, y - 1), Area(0, y - 1, width, 1)
    if not two or width < _SPLIT_WIDTH:
        return DockAreas(page, strip, (Area(0, y, width, rows),))
    panes = (Area(0, y, left, rows), Area(left + 1, y, width - left - 1, rows))
    return DockAreas(page, strip, panes, divider=Area(left, y, 1, rows))


def is_too_low(height: int) -> bool:
    return height < 2 * _MIN_HEIGHT


class TabLabel(Struct, frozen=True):
    name: str
    news: News = News.NONE
    visible: bool = False
    current: bool = False


def strip_items(tabs: Sequence[TabLabel], width: int, *, focused: bool) -> list[BarItem]:
    """Renders the row of shell and log tabs, shortening their names until they fit in ``width``.

    If even the tab numbers alone do not fit, the first tabs are left out so that the current tab stays visible.
    """
    rows: list[Line] = []
    for limits in _NAME_LIMITS:
        if limits[1] and sum(min(len(tab.name), limits[tab.current]) for tab in tabs) > width:
            continue
        names = [_names(tabs, limit) for limit in limits]
        rows = [_tab(at + 1, tab, names[tab.current][at], focused) for at, tab in enumerate(tabs)]
        if sum(map(line_width, rows)) <= width:
            break
    first, current = 0, next((at for at, tab in enumerate(tabs) if tab.current), 0)
    while first < current and sum(map(line_width, rows[first : current + 1])) > width:
        first += 1
    return [BarItem(row, f"dock:tab:{at}") for at, row in enumerate(rows)][first:]


def _names(tabs: Sequence[TabLabel], limit: int) -> list[str]:
    # The name of an ended shell starts with the same symbol as its mark.
    names = [tab.name.removeprefix(_MARKS[tab.news][0]) for tab in tabs]
    if limit < _SYMBOL_LIMIT:  # only the tabs' numbers can tell them apart
        return [cut_text(name.removeprefix(f"{sym('ok')} "), limit) for name in names]
    short = shorten_names(names, limit)
    return [short[name] for name in names]


def _tab(number: int, tab: TabLabel, name: str, focused: bool) -> Line:
    style = "accent bold reverse" if tab.current and focused else "strong bold" if tab.visible else "muted"
    text = f"{number} {name}".rstrip()
    return ((f"[{text}]" if tab.current else f" {text} ", style), _MARKS[tab.news], (" ", ""))
