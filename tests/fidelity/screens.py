"""Screens as grids of cells, and the screens that tmux shows for a recording."""

from __future__ import annotations

import functools
import os
import re
import select
import tty
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from rich.ansi import AnsiDecoder
from rich.cells import cell_len
from rich.color import Color
from rich.console import Console
from rich.segment import Segment
from rich.style import Style

from tests.fidelity.recording import Step
from tests.walk.tmux import TIMEOUT, Tmux

_ATTRIBUTES = ("bold", "dim", "italic", "underline", "blink", "reverse", "conceal", "strike")
_CURSOR = "#{cursor_x} #{cursor_y} #{cursor_flag}"
_CONSOLE = Console()
_STATUS_QUERY, _STATUS_REPLY = b"\x1b[5n", b"\x1b[0n"
#: tmux captures line-drawing characters as letters between SO and SI.
_SHIFTED = re.compile("\x0e([^\x0f]*)\x0f?")
_LINE_DRAWING = str.maketrans("jklmnqtuvwx", "┘┐┌└┼─├┤┴┬│")


class Pen(NamedTuple):
    """Colours are palette numbers, ``#rrggbb``, or ``None`` for the default."""

    foreground: int | str | None = None
    background: int | str | None = None
    attributes: frozenset[str] = frozenset()


#: A character with its combining marks. The second cell of a wide character has an empty string.
Cell = tuple[str, Pen]


class Screen(NamedTuple):
    """``cursor`` is (column, row), or ``None`` if it is hidden."""

    rows: list[list[Cell]]
    cursor: tuple[int, int] | None


def cells(segments: Iterable[Segment]) -> list[Cell]:
    row: list[Cell] = []
    for segment in segments:
        pen = _pen(segment.style or Style.null())
        if segment.text.isascii():
            row += [(character, pen) for character in segment.text]
            continue
        for character in segment.text:
            if width := cell_len(character):
                row += [(character, pen), ("", pen)][:width]
            else:
                base = -1 if row[-1][0] else -2
                row[base] = (row[base][0] + character, row[base][1])
    return row


@functools.cache
def _pen(style: Style) -> Pen:
    attributes = frozenset(name for name in _ATTRIBUTES if getattr(style, name))
    return Pen(_colour(style.color), _colour(style.bgcolor), attributes)


def _colour(colour: Color | None) -> int | str | None:
    if colour is None or colour.is_default:
        return None
    return colour.triplet.hex if colour.triplet else colour.number


class Reference(Tmux):
    """An idle tmux pane, to whose terminal a recording is written."""

    def __init__(self, size: tuple[int, int]) -> None:
        super().__init__(["sleep", "infinity"], columns=size[0], rows=size[1], env={"LC_ALL": "C.UTF-8"})
        self._size = size

    def play(self, steps: Sequence[Step]) -> Iterator[Screen]:
        """Yields the screen after each step. The reply to a status query shows that tmux has caught up."""
        with open(os.open(self._tty, os.O_RDWR | os.O_NOCTTY), "wb") as terminal:
            tty.setraw(terminal)
            for step in steps:
                if step.size != self._size:
                    self._size = step.size
                    self.resize(*step.size)
                terminal.write(step.output + _STATUS_QUERY)
                terminal.flush()
                replies = b""
                while not replies.endswith(_STATUS_REPLY):
                    assert select.select([terminal], [], [], TIMEOUT)[0], "tmux did not reply"
                    replies += os.read(terminal.fileno(), 4096)
                yield self._capture()

    def _capture(self) -> Screen:
        text = self._tmux("display-message", "-p", _CURSOR, ";", "capture-pane", "-p", "-e", "-N")
        cursor, *lines, _ = _SHIFTED.sub(_drawn, text).split("\n")
        columns, rows, style = self._size[0], [], Style.null()
        for line in lines:
            row, style = _parsed(line, style, columns)
            rows.append(row)
        x, y, visible = map(int, cursor.split())
        # After a character in the last column, tmux reports the column beyond it but shows the cursor on it.
        return Screen(rows, (min(x, columns - 1), y) if visible else None)


@functools.lru_cache(1024)
def _parsed(line: str, style: Style, columns: int) -> tuple[list[Cell], Style]:
    """Returns a captured line's cells, and the style that carries over to the next line."""
    decoder = AnsiDecoder()
    decoder.style = style
    row = cells(decoder.decode_line(line).render(_CONSOLE))
    return row + [(" ", Pen())] * (columns - len(row)), decoder.style


def _drawn(shifted: re.Match[str]) -> str:
    parts = re.split(r"(\x1b\[[\d;]*m)", shifted[1])
    return "".join(part if part.startswith("\x1b") else part.translate(_LINE_DRAWING) for part in parts)
