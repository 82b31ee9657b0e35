"""Remembers what the terminal shows, so that only changed cells are sent to it.

Textual on its own resends whole lines, which is slow over SSH.

Some characters have different widths in different terminals. Text with such a character cannot be mapped to cells, so
it is still sent in full.
"""

from __future__ import annotations

import re

from msgspec import Struct

from tui.terminal.cells import Cells, Styles, differing, width
from tui.terminal.pen import Pen

_MOVE = re.compile(r"\x1b\[(\d+);(\d+)H")
#: Maximum number of distinct styles; a screen needs a few dozen.
_MAX_STYLES = 4096
#: The writes to one screen row in order, as (start column, text). Columns count from 1.
Pieces = list[tuple[int, str]]


class _ScreenRow(Struct):
    pieces: dict[int, str] = {}
    """Maps a start column to the text last written there. Partly overwritten entries are removed."""
    cells: Cells = Cells()
    """The row's cells, starting at column 1."""


class ScreenMemory:
    """Remembers what the terminal shows, so that only changed cells are sent to it.

    Pass every frame of output to :meth:`add_frame` in order. :meth:`changes` returns the output to send, and can be
    called after any frame.
    """

    def __init__(self, erases: bool = False) -> None:
        """Pass ``erases=True`` if the terminal fills erased cells with the current background colour."""
        self._erases = erases
        self._styles = Styles()
        self._rows: dict[int, _ScreenRow] = {}
        self._pending: dict[int, Pieces] = {}
        self._cursor = self._pending_cursor = ""
        self._size = (0, 0)
        self.whole = False
        """Whether the output queued for the terminal redraws the whole screen."""

    def forget(self) -> None:
        """Invalidates all cells after something else wrote to the terminal, so that the next frame is sent in full."""
        self._rows.clear()
        self._cursor = ""

    def forget_row(self, y: int) -> None:
        """Forgets the content of screen row ``y`` (1-based), so that the next write to it is sent in full."""
        self._rows.pop(y, None)

    def add_frame(self, frame: str, height: int = 0) -> None:
        """Queues one screen update from Textual, given as text and escape codes.

        ``height`` is the number of rows on the screen. It is used to recognise an update that redraws the whole screen.
        """
        fields = _MOVE.split(frame)
        moves = zip(fields[1::3], fields[2::3], fields[3::3], strict=True)
        pieces = [(int(y), int(x), text) for y, x, rest in moves if (text := rest.rstrip("\n"))]
        if height and [(y, x) for y, x, _ in pieces] == [(y + 1, 1) for y in range(height)]:
            size = (width(pieces[0][2]), height)
            if self._size not in ((0, 0), size):
                self.forget()  # terminals truncate and shift rows when they shrink
            self._pending, self._size, self.whole = {}, size, True
        for y, x, text in pieces:
            before = self._pending.get(y, [])
            end = x + width(text) if before else 0
            self._pending[y] = [*((at, old) for at, old in before if at < x or at + width(old) > end), (x, text)]
        self._pending_cursor = f"\x1b[{fields[-3]};{fields[-2]}H" if not fields[-1] else ""

    def changes(self) -> str:
        """Returns the text and escape codes that bring the terminal up to date; empty if nothing has changed."""
        if len(self._styles.of) > _MAX_STYLES:
            self._styles = Styles()
            self._rows.clear()
        pen, pending, self._pending = Pen(self._styles, self._erases), self._pending, {}
        if self.whole:
            self.whole = False
            rows = {y: cells for y, pieces in pending.items() if (cells := self._joined(pieces)) is not None}
            unchanged = [
                y for y, row in self._rows.items() if rows.get(y) == row.cells or dict(pending.get(y, ())) == row.pieces
            ]
            if 2 * len(unchanged) < len(pending):
                self.forget()
                if self._erases and rows:
                    pen.repaint(rows)
                    self._rows = {y: _ScreenRow(cells=cells) for y, cells in rows.items()}
                    pending = {y: pieces for y, pieces in pending.items() if y not in rows}
        for y, pieces in sorted(pending.items()):
            self._write(pen, y, pieces)
        sent = pen.done()
        if not sent and self._pending_cursor == self._cursor:
            return ""
        self._cursor = self._pending_cursor
        return sent + self._cursor

    def _joined(self, pieces: Pieces) -> Cells | None:
        """Combines (column, text) ``pieces`` into a row of terminal cells.

        Returns ``None`` if it is not known how many cells one of the texts occupies.
        """
        cells = Cells()
        for x, text in pieces:
            if (new := self._styles.cells(text)) is None:
                return None
            cells = cells.put(x - 1, new)
        return cells

    def _write(self, pen: Pen, y: int, pieces: Pieces) -> None:
        row = self._rows.setdefault(y, _ScreenRow())
        shown = row.cells

        def catch_up() -> None:
            for start, cells in differing(shown, row.cells):
                pen.write(y, start + 1, cells)

        for x, text in pieces:
            if row.pieces.get(x) == text:
                continue
            if (new := self._styles.cells(text)) is None:
                # The terminal shows what Textual wrote, but where that ends and what remains after it is unknown.
                catch_up()
                pen.write_raw(y, x, text)
                row.pieces, row.cells, shown = {}, Cells(), Cells()
            else:
                end = x + len(new.text)
                row.cells = row.cells.put(x - 1, new)
                row.pieces = {at: old for at, old in row.pieces.items() if at >= end or self._ends_by(at, old, x)}
            row.pieces[x] = text
        catch_up()

    def _ends_by(self, start: int, text: str, x: int) -> bool:
        """Returns whether ``text``, written at column ``start``, ends before column ``x``.

        Returns ``False`` if the width of ``text`` is unknown.
        """
        cells = self._styles.cells(text)
        return cells is not None and start + len(cells.text) <= x
