"""The screens that tmux shows for a recording."""

from __future__ import annotations

import functools
import os
import re
import select
import tty
from collections.abc import Iterable, Mapping, Sequence
from itertools import groupby

from rich.ansi import AnsiDecoder
from rich.segment import Segment
from rich.style import NULL_STYLE, Style

from tests.fidelity.recording import Step
from tests.fidelity.screens import Cell, Screen, cells
from tests.walk.tmux import TIMEOUT, Tmux

_IDLE = ("sleep", "infinity")
_STATUS_QUERY, _STATUS_REPLY = b"\x1b[5n", b"\x1b[0n"
#: tmux captures line-drawing characters as letters between SO and SI.
_SHIFTED = re.compile("\x0e([^\x0f]*)\x0f?")
_LINE_DRAWING = str.maketrans("jklmnqtuvwx", "┘┐┌└┼─├┤┴┬│")
_SGR = re.compile(r"(\x1b\[[\d;]*m)")


class Reference(Tmux):
    """Plays a recording in one idle window per step, each up to its step: reading a screen completely destroys it."""

    def __init__(self, steps: Sequence[Step]) -> None:
        columns, rows = steps[0].size
        super().__init__(_IDLE, columns=columns, rows=rows, env={"LC_ALL": "C.UTF-8"})
        self._steps = steps
        self._windows = range(len(steps))
        self._terminals: list[int] = []

    def __exit__(self, *_: object) -> None:
        for terminal in self._terminals:
            os.close(terminal)
        super().__exit__()

    def screens(self) -> list[Screen]:
        """Returns the screen after each step."""
        self._open()
        self._play()
        cursors = self._each(self._windows, "display-message", "-p", "#{cursor_x} #{cursor_y} #{cursor_flag}")
        screens = []
        for step, rows, cursor in zip(self._steps, self._complete(self._capture()), cursors, strict=True):
            x, y, visible = map(int, cursor.split())
            # After a character in the last column, tmux reports the column beyond it but shows the cursor on it.
            screens.append(Screen(rows, (min(x, step.size[0] - 1), y) if visible else None))
        return screens

    def _each(self, windows: Iterable[int], command: str, *arguments: str) -> list[str]:
        """Runs a command on several windows in one call; returns the lines of output."""
        words = [word for window in windows for word in (command, "-t", f"walk:{window}", *arguments, ";")]
        return self._tmux(*words).split("\n")[:-1]

    def _open(self) -> None:
        self._each(self._windows[1:], "new-window", "-d", *_IDLE)
        for path in self._each(self._windows, "display-message", "-p", "#{pane_tty}"):
            self._terminals.append(os.open(path, os.O_RDWR | os.O_NOCTTY))
            tty.setraw(self._terminals[-1])

    def _write(self, outputs: Mapping[int, bytes]) -> None:
        """Writes to windows. The reply to a status query shows that tmux has interpreted all of it."""
        for window, output in outputs.items():
            with open(self._terminals[window], "wb", closefd=False) as terminal:
                terminal.write(output + _STATUS_QUERY)
        for window in outputs:
            replies = b""
            while not replies.endswith(_STATUS_REPLY):
                assert select.select([self._terminals[window]], [], [], TIMEOUT)[0], "tmux did not reply"
                replies += os.read(self._terminals[window], 4096)

    def _play(self) -> None:
        start = 0
        for (columns, rows), steps in groupby(self._steps, lambda step: step.size):
            outputs, windows = [step.output for step in steps], self._windows[start:]
            self._each(windows, "resize-window", "-x", str(columns), "-y", str(rows))
            self._write({window: b"".join(outputs[: window - start + 1]) for window in windows})
            start += len(outputs)

    def _capture(self) -> list[list[list[Cell]]]:
        lines = iter(self._each(self._windows, "capture-pane", "-p", "-e", "-N"))
        screens = []
        for step in self._steps:
            text = "\n".join(next(lines) for _ in range(step.size[1]))
            rows, style = [], NULL_STYLE
            for line in _SHIFTED.sub(_line_drawing, text).split("\n"):
                row, style = _parse(line, style)
                rows.append(row)
            screens.append(rows)
        return screens

    def _complete(self, screens: list[list[list[Cell]]]) -> list[list[list[Cell]]]:
        """Adds the erased cells at the end of each row. They have a background, but tmux 3.3 does not capture them.

        Deletes the cells already known, which moves the others to the left, and puts a character in the last column.
        """
        self._write({window: "".join(_uncover(rows)).encode() for window, rows in enumerate(screens)})
        return [
            # In a row that is erased entirely, the character has replaced the last cell: repeat its neighbour.
            [(head + tail[:-1] + tail[-2:-1])[: step.size[0]] for head, tail in zip(heads, tails, strict=True)]
            for step, heads, tails in zip(self._steps, screens, self._capture(), strict=True)
        ]


def _uncover(rows: list[list[Cell]]) -> Iterable[str]:
    yield "\x1b[m\x1b[?6l"
    for y, row in enumerate(rows, 1):
        yield f"\x1b[{y}H" + (f"\x1b[{len(row)}P" if row else "") + "\x1b[999G|"


@functools.lru_cache(1024)
def _parse(line: str, style: Style) -> tuple[list[Cell], Style]:
    """Returns a captured line's cells, and the style that carries over to the next line."""
    first, *parts = _SGR.split(line)
    segments = [Segment(first, style)]
    for sequence, text in zip(parts[::2], parts[1::2], strict=True):
        style = _apply(sequence, style)
        segments.append(Segment(text, style))
    return cells(segments), style


@functools.cache
def _apply(sequence: str, style: Style) -> Style:
    decoder = AnsiDecoder()
    decoder.style = style
    decoder.decode_line(sequence)
    return decoder.style


def _line_drawing(shifted: re.Match[str]) -> str:
    parts = _SGR.split(shifted[1])
    return "".join(part if part.startswith("\x1b") else part.translate(_LINE_DRAWING) for part in parts)
