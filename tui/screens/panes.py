"""Places widgets by a pure function of the size: no style decides where a pane is, so nothing jumps."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from textual.geometry import NULL_OFFSET, NULL_SPACING, Region, Size
from textual.layout import Layout, WidgetPlacement
from textual.widget import Widget

from tui.frame.layout import Area
from tui.widgets.rule import TitleRule

#: Gives regions by widget id for a size; a widget without one is not shown.
LayoutPlan = Callable[[int, int], Mapping[str, Region]]


class PlannedLayout(Layout):
    """A Textual layout that asks a :data:`Plan`."""

    name = "planned"

    def __init__(self, plan: LayoutPlan) -> None:
        self._plan = plan

    def arrange(self, parent: Widget, children: list[Widget], size: Size, greedy: bool = True) -> list[WidgetPlacement]:
        """Places each child that the plan names and that has an area."""
        regions = self._plan(size.width, size.height)
        return [
            # Title rules lie over what they head: a list without column titles begins below its rule.
            WidgetPlacement(region, NULL_OFFSET, NULL_SPACING, child, order=int(isinstance(child, TitleRule)))
            for child in children
            if (region := regions.get(child.id or "")) is not None and region.area
        ]


def regions_of(areas: Mapping[str, Area]) -> dict[str, Region]:
    """Areas as Textual's regions."""
    return {name: Region(*area) for name, area in areas.items()}
