"""Copies and searches the text of a terminal, joining the rows of wrapped lines."""

from __future__ import annotations

import re
from bisect import bisect_right
from itertools import accumulate, islice

from tui.terminal.emulation.emulator import Emulator
from tui.terminal.emulation.rows import WRAPS, cell_width, cells, plain

#: A row's number and a column.
Point = tuple[int, int]
#: A column beyond the end of any row.
END = 10_000
_MAX_MATCHES = 10_000


def _texts(rows: list[str]) -> list[str]:
    return [plain(row) if row.endswith(WRAPS) else plain(row) + "\n" for row in rows]


def text_between(emulator: Emulator, start: Point, stop: Point) -> str:
    """Returns the terminal's text from ``start`` up to but excluding ``stop``, without trailing blanks.

    Both are (row, column) positions.
    """
    start = max(start, (emulator.first, 0))
    rows = emulator.rows(start[0], stop[0] + 1)
    texts = _texts(rows)
    for index in {0, len(rows) - 1} if rows else ():
        number, row = start[0] + index, cells(rows[index])[0]
        left, right = start[1] if number == start[0] else 0, stop[1] if number == stop[0] else END
        if 0 < left < len(row) and not row[left]:  # the second half of a wide character
            left -= 1
        part = "".join(row[left:right])
        texts[index] = part if rows[index].endswith(WRAPS) else part.rstrip() + "\n"
    return "".join(texts).rstrip()


def find(emulator: Emulator, needle: str) -> list[tuple[Point, Point]]:
    """Searches a terminal's screen and scrollback. Returns the start and end position of each match, oldest first.

    Only the newest ``_MAX_MATCHES`` are returned. The search is case-sensitive only if ``needle`` contains a capital
    letter.
    """
    if not needle:
        return []
    first = emulator.first
    texts = _texts(emulator.rows(first, emulator.top + emulator.size[1]))
    starts = [0, *accumulate(map(len, texts))]
    columns: dict[int, list[int]] = {}

    def point(offset: int, index: int) -> Point:
        column = offset - starts[index]
        if not texts[index].isascii():
            if index not in columns:
                columns[index] = [0, *accumulate(map(cell_width, texts[index].removesuffix("\n")))]
            column = columns[index][min(column, len(columns[index]) - 1)]
        return first + index, column

    # Search backwards, so that the limit drops the oldest matches.
    pattern = re.compile(re.escape(needle[::-1]), re.IGNORECASE if needle == needle.lower() else 0)
    matches = islice(pattern.finditer("".join(texts)[::-1]), _MAX_MATCHES)
    spans = [(starts[-1] - match.end(), starts[-1] - match.start()) for match in matches]
    return [
        (point(start, bisect_right(starts, start) - 1), point(stop, bisect_right(starts, stop - 1) - 1))
        for start, stop in reversed(spans)
    ]
