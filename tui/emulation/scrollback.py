"""The rows that have scrolled off the screen."""

from __future__ import annotations

import sys

MAX_ROWS = 10_000
MAX_BYTES = 4 * 1024 * 1024
_EMPTY = sys.getsizeof("")


def _size(rows: list[str]) -> int:
    """Returns an upper bound of the memory that the rows take."""
    text = "".join(rows)
    return len(rows) * _EMPTY + len(text) if text.isascii() else sum(map(str.__sizeof__, rows))


class Scrollback:
    """Keeps the newest rows, within ``MAX_ROWS`` and ``MAX_BYTES``. A row keeps its number when older ones go."""

    def __init__(self) -> None:
        self.rows: list[str] = []
        self.first = 0
        """Number of the oldest row."""
        self._bytes = 0

    def extend(self, rows: list[str]) -> None:
        self.rows += rows
        self._bytes += _size(rows)
        if len(self.rows) > MAX_ROWS:
            self._drop(len(self.rows) - MAX_ROWS)
        while self._bytes > MAX_BYTES and self.rows:
            self._drop(min(len(self.rows), 16))

    def drop_newest(self, count: int) -> None:
        self._bytes -= _size(self.rows[-count:])
        del self.rows[-count:]

    def clear(self) -> None:
        self._drop(len(self.rows))

    def _drop(self, count: int) -> None:
        self._bytes -= _size(self.rows[:count])
        del self.rows[:count]
        self.first += count
