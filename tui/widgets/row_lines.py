"""Tracks which screen lines each table row occupies."""

from __future__ import annotations

from bisect import bisect_right
from itertools import accumulate


class RowLines:
    """Maps between table rows and line numbers, given that rows can span several lines and have group headings."""

    def __init__(self) -> None:
        self.count = 0
        self.lines = 0
        self._end = 0
        """Index of the first line after the last row."""
        self._tops: list[int] | None = None
        self._above: dict[int, int] = {}

    def layout(self, count: int, above: dict[int, int], sizes: list[int] | None, below: int = 0) -> None:
        """Computes the line number at which each of a table's ``count`` rows starts.

        ``sizes`` is the height of each row in lines, or ``None`` if every row is one line. ``above`` makes room for
        group headings: ``{5: 2}`` puts two lines above row 5. ``below`` is the number of extra lines after the last
        row.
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
        """Returns the line on which row ``index`` starts, counted from the top of the table.

        A row can span several lines. A group heading above the row is not part of the row.
        """
        return index if self._tops is None else self._tops[index] + self._above.get(index, 0)

    def start(self, index: int) -> int:
        """Returns the line number at which table row ``index`` starts, including any group heading above it."""
        return index if self._tops is None else self._tops[index]

    def end(self, index: int) -> int:
        """Returns the line number just past the end of table row ``index``. A row on lines 4 and 5 gives 6."""
        if self._tops is None:
            return index + 1
        return self._tops[index + 1] if index + 1 < self.count else self._end

    def at(self, line: int) -> tuple[int, int]:
        """Returns ``(row index, offset)`` for a line number: which table row it is in, and how far down.

        The offset is 0 on the row's first line. It is negative in a group heading above the row. Returns ``(-1, 0)`` if
        the line belongs to no row.
        """
        if not 0 <= line < self._end:
            return -1, 0
        if self._tops is None:
            return line, 0
        index = bisect_right(self._tops, line) - 1
        return index, line - self._tops[index] - self._above.get(index, 0)
