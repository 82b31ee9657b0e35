"""One-row bar widget, used for the header, the tab bar and the footer."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from textual import events
from textual.message import Message
from textual.strip import Strip

from tui.text.bar import BarItem, PlacedItem, bar_line, place_items
from tui.widgets.cached import CachedWidget
from tui.widgets.paint import painter_of


class Bar(CachedWidget):
    """A one-row bar with left-aligned and right-aligned items. No separators are added between items."""

    DEFAULT_CSS = "Bar { width: 1fr; height: 1; }"

    @dataclass
    class Clicked(Message):
        """Posted when a bar item that has an action is clicked."""

        act: str

    def __init__(self, base: str = "on_surf", *, id: str | None = None) -> None:
        super().__init__(id=id)
        self._base = base
        self._left: tuple[BarItem, ...] = ()
        self._right: tuple[BarItem, ...] = ()
        self._placed: list[PlacedItem] = []
        self._placed_for = -1

    def show(self, left: Sequence[BarItem], right: Sequence[BarItem] = (), *, base: str | None = None) -> None:
        """Sets the bar's items and, optionally, its background style (``base``). Redraws only if they changed."""
        new_state = (tuple(left), tuple(right), self._base if base is None else base)
        if new_state != (self._left, self._right, self._base):
            self._left, self._right, self._base = new_state
            self._placed_for = -1
            self.refresh()

    @property
    def placed(self) -> Sequence[PlacedItem]:
        """The items that fit in the bar at its current width, with their positions."""
        if self._placed_for != self.size.width:
            self._placed = place_items(self._left, self._right, self.size.width)
            self._placed_for = self.size.width
        return self._placed

    def render_line(self, y: int) -> Strip:
        return painter_of(self).strip(() if y else bar_line(self.placed), self.size.width, self._base)

    def on_click(self, event: events.Click) -> None:
        """Posts a ``Clicked`` message if the item under the mouse pointer has an action."""
        for placed in self.placed:
            if placed.x <= event.x < placed.x + placed.width and placed.item.act:
                self.post_message(self.Clicked(placed.item.act))
