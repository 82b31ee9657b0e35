"""Positions a page's widgets, using only the page's width and height.

CSS is ignored, so a pane does not move when its content changes.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from textual.geometry import NULL_OFFSET, NULL_SPACING, Region, Size
from textual.layout import Layout, WidgetPlacement
from textual.widget import Widget

from tui.widgets.frame.layout import Area
from tui.widgets.rule import TitleRule

#: Maps a size to regions by widget ID. A widget without a region is hidden.
LayoutPlan = Callable[[int, int], Mapping[str, Region]]


class PlannedLayout(Layout):
    """Textual layout that positions widgets with ``plan(width, height)``, which maps widget IDs to regions."""

    name = "planned"

    def __init__(self, plan: LayoutPlan) -> None:
        self._plan = plan

    def arrange(self, parent: Widget, children: list[Widget], size: Size, greedy: bool = True) -> list[WidgetPlacement]:
        """Places each child widget in the region that the ``plan`` function gives it. A child without a region is
        hidden.
        """
        regions = self._plan(size.width, size.height)
        return [
            # Title rules are drawn on top, so that they cover the first row of a list without column titles.
            WidgetPlacement(region, NULL_OFFSET, NULL_SPACING, child, order=int(isinstance(child, TitleRule)))
            for child in children
            if (region := regions.get(child.id or "")) is not None and region.area
        ]


class PlannedWidget(Widget):
    """A widget whose children are positioned by a function, once ``lay_out`` has been called."""

    _planned: PlannedLayout | None = None

    @property
    def layout(self) -> Layout:
        """The layout set by ``lay_out``, or else Textual's default.

        This override is needed because Textual's styles accept only the name of a layout, not a layout object.
        """
        return self._planned or super().layout

    def lay_out(self, plan: LayoutPlan) -> None:
        self._planned = PlannedLayout(plan)

    def relayout(self) -> None:
        """Forces Textual to recompute this widget's layout, even if the widget's size has not changed.

        Refreshing the widget itself would reuse Textual's cached layout, so a child is refreshed instead.
        """
        for child in self.children[:1]:
            child.refresh(layout=True)


def regions_of(areas: Mapping[str, Area]) -> dict[str, Region]:
    return {name: Region(*area) for name, area in areas.items()}
