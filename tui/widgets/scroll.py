"""The window of a widget over its lines. No Textual."""

from __future__ import annotations


class Scroll:
    """A window of ``height`` lines over lines; knows its thumb."""

    def __init__(self) -> None:
        self.top = 0
        self.height = 0

    def clamp(self, lines: int) -> None:
        """Brings the window back over what there is."""
        self.top = max(0, min(self.top, lines - self.height))

    def reveal(self, start: int, end: int) -> None:
        """Moves as little as possible so that lines ``start`` to ``end`` are seen, the first before the last."""
        if end > self.top + self.height:
            self.top = end - self.height
        if start < self.top:
            self.top = start

    def thumb(self, lines: int) -> range:
        """Rows of the window where the scroll bar's thumb is; empty if all is seen."""
        height = self.height
        if lines <= height or height <= 0:
            return range(0)
        size = max(1, height * height // lines)
        max_top = lines - height
        at = round((height - size) * min(self.top, max_top) / max_top)
        if 0 < self.top < max_top and height - size > 1:
            # The ends of the bar mean the ends of the list.
            at = min(max(at, 1), height - size - 1)
        return range(at, at + size)

    def drag(self, row: int, lines: int) -> None:
        """The scroll bar was pressed at a row of the window: that part of the list is shown."""
        if self.height > 1:
            self.top = round((lines - self.height) * min(max(row, 0), self.height - 1) / (self.height - 1))
        self.clamp(lines)
