"""Tracks which lines of a scrollable widget are visible. Does not depend on Textual."""

from __future__ import annotations


class Scroll:
    """The vertical scroll position of a widget: its first visible line (``top``) and its ``height`` in lines."""

    def __init__(self) -> None:
        self.top = 0
        self.height = 0

    def clamp(self, lines: int) -> None:
        """Limits the scroll position so that the view stays within the content. ``lines`` is the content's length."""
        self.top = max(0, min(self.top, lines - self.height))

    def reveal(self, start: int, end: int) -> None:
        """Scrolls as little as possible to show lines ``start`` to ``end``. If they do not fit, shows ``start``."""
        if end > self.top + self.height:
            self.top = end - self.height
        if start < self.top:
            self.top = start

    def thumb(self, lines: int) -> range:
        """Returns the rows that the scroll bar's thumb occupies. ``lines`` is the length of the content.

        The range is empty if the content fits without scrolling.
        """
        height = self.height
        if lines <= height or height <= 0:
            return range(0)
        size = max(1, height * height // lines)
        max_top = lines - height
        at = round((height - size) * min(self.top, max_top) / max_top)
        if 0 < self.top < max_top and height - size > 1:
            # The thumb touches an end of the bar only at that end of the list.
            at = min(max(at, 1), height - size - 1)
        return range(at, at + size)

    def drag(self, row: int, lines: int) -> None:
        """Scrolls the list when the user drags the scroll bar.

        ``row`` is the mouse position, counted from the top of the bar. ``lines`` is the length of the list.
        """
        if self.height > 1:
            self.top = round((lines - self.height) * min(max(row, 0), self.height - 1) / (self.height - 1))
        self.clamp(lines)
