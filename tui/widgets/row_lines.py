"""Maps a list's screen lines to its rows. A row has one or more lines, and groups of rows may have headings."""

from __future__ import annotations

from bisect import bisect_right
from itertools import accumulate


class RowLines:
    """Maps between table rows and line numbers, given that rows can span several lines and have group headings."""

    def __init__(self) -> None:
        self.count = 0
        self.lines = 0
        """Total number of lines."""
        self._end = 0
        """Index of the first line after the last row."""
        self._tops: list[int] | None = None
        self._above: dict[int, int] = {}

    def layout(self, count: int, above: dict[int, int], sizes: list[int] | None, below: int = 0) -> None:
        """Lays out ``count`` rows, followed by ``below`` extra lines.

        ``above`` maps row indices to their number of heading lines. ``sizes`` is the line count of each row, or
        ``None`` if all rows have one line.
        """
        self.count = count
        self._above = above
        if sizes is None and not above:
            self._tops, self._end, self.lines = None, count, count + below
            return
        sizes = [1] * count if sizes is None else sizes
        for index, more in above.items():
            sizes[index] += more
        tops = list(accumulate(sizes, initial=0))
        self._end = tops.pop()
        self.lines = self._end + below
        self._tops = tops

    def top(self, index: int) -> int:
        """Returns the line number at which table row ``index`` starts, excluding any group heading above it."""
        return index if self._tops is None else self._tops[index] + self._above.get(index, 0)

    def start(self, index: int) -> int:
        """Returns the line number at which table row ``index`` starts, including any group heading above it."""
        return index if self._tops is None else self._tops[index]

    def end(self, index: int) -> int:
        """Returns the number of the first line after table row ``index``."""
        if self._tops is None:
            return index + 1
        return self._tops[index + 1] if index + 1 < self.count else self._end

    def at(self, line: int) -> tuple[int, int]:
        """Returns the index of the table row at a line number, and the line's offset within that row.

        The offset is negative in a group heading. Returns ``(-1, 0)`` if the line is outside all rows.
        """
        if not 0 <= line < self._end:
            return -1, 0
        if self._tops is None:
            return line, 0
        index = bisect_right(self._tops, line) - 1
        return index, line - self._tops[index] - self._above.get(index, 0)
