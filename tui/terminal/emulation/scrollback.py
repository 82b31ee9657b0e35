"""Stores the rows that have scrolled off the top of an emulated terminal.

Rows are strings, because avt would store every cell, blank or not. They are never rewrapped, so the cost of a resize
does not depend on their number.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import NamedTuple

MAX_ROWS = 10_000
MAX_BYTES = 4 * 1024 * 1024
_EMPTY = sys.getsizeof("")


def _size(rows: list[str]) -> int:
    """Returns an upper bound of the memory that the rows take."""
    text = "".join(rows)
    return len(rows) * _EMPTY + len(text) if text.isascii() else sum(map(str.__sizeof__, rows))


class _LazyRows(NamedTuple):
    """Placeholder for scrollback rows that are not built until they are first read.

    It covers the row numbers in ``range(start, stop)``. ``size`` is the memory in bytes that the rows' source text
    takes. ``make`` is the function that builds the rows.
    """

    start: int
    stop: int
    size: int
    make: Callable[[], list[str]]


class Scrollback:
    """Stores the rows that have scrolled off a terminal's screen, up to ``MAX_ROWS`` rows and ``MAX_BYTES`` bytes.

    Rows are numbered from the start of the session, so a row's number does not change when older rows are dropped.
    """

    def __init__(self) -> None:
        self._rows: list[str] = []
        self.first = 0
        """The row number of the oldest row that is still stored."""
        self._bytes = 0
        self._pending: list[_LazyRows] = []

    @property
    def stop(self) -> int:
        """The row number that the next added row will get."""
        return self.first + len(self._rows)

    def read(self, start: int, stop: int) -> list[str]:
        """Returns the stored rows numbered ``start`` to ``stop - 1``, first building any that were added lazily.

        Reading never evicts rows, even if building them takes the scrollback over its memory limit.
        """
        for block in [block for block in self._pending if block.start < stop and start < block.stop]:
            self._pending.remove(block)
            count, end = block.stop - max(block.start, self.first), block.stop - self.first
            rows = ([""] * count + block.make())[-count:]
            self._rows[end - count : end] = rows
            self._bytes += _size(rows) - count * _EMPTY - block.size
        return self._rows[max(start - self.first, 0) : max(stop - self.first, 0)]

    def extend_lazily(self, count: int, size: int, make: Callable[[], list[str]]) -> None:
        """Adds ``count`` rows, but does not build them until they are first read.

        This saves work when a program prints very fast, because most rows are then dropped unread. ``make`` is the
        function that builds the rows. ``size`` is the memory in bytes that the rows' source text takes until then.
        """
        self._pending.append(_LazyRows(self.stop, self.stop + count, size, make))
        self._bytes += size
        self.extend([""] * count)

    def extend(self, rows: list[str]) -> None:
        self._rows += rows
        self._bytes += _size(rows)
        if len(self._rows) > MAX_ROWS:
            self._drop(len(self._rows) - MAX_ROWS)
        while self._bytes > MAX_BYTES and self._rows:
            self._drop(min(len(self._rows), 16))

    def drop_newest(self, count: int) -> None:
        self._bytes -= _size(self.read(self.stop - count, self.stop))
        del self._rows[-count:]

    def clear(self) -> None:
        self._drop(len(self._rows))

    def _drop(self, count: int) -> None:
        self._bytes -= _size(self._rows[:count])
        del self._rows[:count]
        self.first += count
        while self._pending and self._pending[0].stop <= self.first:
            self._bytes -= self._pending.pop(0).size
