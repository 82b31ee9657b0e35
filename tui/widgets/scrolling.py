"""Base class of widgets that do their own scrolling: viewport, mouse wheel and scroll bar."""

from __future__ import annotations

from textual import events

from tui.widgets.cached import CachedWidget
from tui.widgets.scroll import Scroll

#: Lines per mouse wheel step.
WHEEL = 3
#: Maps the ID of each scrolling action to the ``step`` argument for a widget's ``move`` method.
MOVES = {
    "cursor-down": "down",
    "cursor-up": "up",
    "cursor-first": "home",
    "cursor-last": "end",
    "page-down": "page-down",
    "page-up": "page-up",
    "scroll-left": "left",
    "scroll-right": "right",
}


def lines_for_step(step: str, height: int) -> int | None:
    """Converts ``up``, ``down``, ``page-up`` or ``page-down`` to a number of lines to scroll (negative for up).

    Returns ``None`` for any other ``step``, such as ``home``.
    """
    page = max(1, height - 1)
    return {"up": -1, "down": 1, "page-up": -page, "page-down": page}.get(step)


class Scrolled(CachedWidget):
    """Base class for widgets that scroll vertically.

    A scroll bar appears in the rightmost column when the content does not fit.
    """

    BAR_TOP = 0
    """The row at which the scrolling area and its scroll bar start. Rows above it, such as a header, stay fixed."""

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self._scroll = Scroll()
        self._thumb = range(0)
        self._dragging = False

    def _line_count(self) -> int:
        """Returns the total number of lines of content, visible or not."""
        raise NotImplementedError

    def _scrolled(self) -> None:
        """Redraws after the user has scrolled."""
        raise NotImplementedError

    def _on_bar(self, x: int) -> bool:
        return bool(self._thumb) and x == self.size.width - 1

    def _drag(self, y: int) -> None:
        self._scroll.drag(y - self.BAR_TOP, self._line_count())
        self._scrolled()

    def _wheel(self, by: int) -> None:
        self._scroll.top += by
        self._scroll.clamp(self._line_count())
        self._scrolled()

    def on_mouse_down(self, event: events.MouseDown) -> None:
        """Starts dragging the scroll bar."""
        if self._on_bar(event.x) and event.y >= self.BAR_TOP:
            self._dragging = True
            self.capture_mouse()
            self._drag(event.y)

    def on_mouse_move(self, event: events.MouseMove) -> None:
        if self._dragging:
            self._drag(event.y)

    def on_mouse_up(self) -> None:
        if self._dragging:
            self._dragging = False
            self.release_mouse()

    def on_mouse_scroll_down(self, event: events.MouseScrollDown) -> None:
        """Scrolls down without changing which row is selected."""
        event.stop()
        self._wheel(WHEEL)

    def on_mouse_scroll_up(self, event: events.MouseScrollUp) -> None:
        event.stop()
        self._wheel(-WHEEL)
