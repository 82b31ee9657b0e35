"""Maps lines of a list to rows: rows have one or more lines, and headings between groups."""

from __future__ import annotations

from bisect import bisect_right
from itertools import accumulate


class RowLines:
    """Line numbers from 0. A row's block is its heading (if a group starts with it) and the row's own lines."""

    def __init__(self) -> None:
        self.count = 0
        self.lines = 0
        """Total number of lines."""
        self._end = 0
        """The line after the last row."""
        self._tops: list[int] | None = None
        self._above: dict[int, int] = {}

    def layout(self, count: int, above: dict[int, int], sizes: list[int] | None, below: int = 0) -> None:
        """Lays out ``count`` rows, followed by ``below`` extra lines.

        ``above`` has the heading lines by row index; ``sizes`` has the rows' own lines, or is ``None`` if each has one.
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
        """First line of a row itself, below its heading."""
        return index if self._tops is None else self._tops[index] + self._above.get(index, 0)

    def start(self, index: int) -> int:
        """First line of a row's block, with its heading."""
        return index if self._tops is None else self._tops[index]

    def end(self, index: int) -> int:
        """The line after a row."""
        if self._tops is None:
            return index + 1
        return self._tops[index + 1] if index + 1 < self.count else self._end

    def at(self, line: int) -> tuple[int, int]:
        """Row index and line in the row, which is negative in its heading; ``(-1, 0)`` outside of all rows."""
        if not 0 <= line < self._end:
            return -1, 0
        if self._tops is None:
            return line, 0
        index = bisect_right(self._tops, line) - 1
        return index, line - self._tops[index] - self._above.get(index, 0)
