"""Writes cells to a terminal in as few bytes as possible, using only VT220 escape codes."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Mapping
from itertools import groupby

from tui.terminal.cells import GAP, UNKNOWN, Cells, Styles
from tui.terminal.sgr import blank_style, parts, switch, with_foreground_of

#: Minimum run of blanks for which erasing and moving on is shorter than writing them.
_MIN_ERASE = 10
_RUN = re.compile(r"(.)\1*", re.DOTALL)
#: One row down: in the same column (IND), and to the first one (NEL).
_DOWN, _NEXT_LINE = "\x1bD", "\x1bE"
#: Terminals that erase with the current background colour (BCE). GNU screen does not, whatever its TERM says.
_ERASING = ("xterm", "tmux", "linux", "alacritty", "foot", "wezterm", "rxvt", "putty", "st-")


def erases_in_colour(environ: Mapping[str, str]) -> bool:
    """Returns whether this terminal gives erased cells the current background colour."""
    return "STY" not in environ and ("TMUX" in environ or environ.get("TERM", "").startswith(_ERASING))


class Pen:
    """Builds the escape codes for one screen update, omitting redundant cursor moves and style changes.

    Rows and columns count from 1.
    """

    def __init__(self, styles: Styles, erases: bool) -> None:
        """``erases`` is whether the terminal fills erased cells with the current background colour."""
        self._styles, self._erases = styles, erases
        self._out: list[str] = []
        self._at: tuple[int, int] | None = None
        self._style = ""
        self._width = 0
        """Screen width, set only during a full repaint.

        Only a full repaint moves the cursor between rows with relative moves. Otherwise they are unsafe: terminals
        differ in where they leave the cursor after the last column, and may scroll if the window has shrunk.
        """

    def done(self) -> str:
        """Returns the accumulated output, ending with a style reset."""
        self._use("")
        return "".join(self._out)

    def write(self, y: int, x: int, cells: Cells) -> None:
        for run in _RUN.finditer(cells.marks):
            start, end = run.span()
            text, style = cells.text[start:end], self._styles.of[run[1]]
            self._move(y, x + start)
            blank = text.isspace() and not parts(style)[0]
            (self._use_background if blank else self._use)(style)
            if blank and self._erases and len(text) >= _MIN_ERASE:
                self._out.append(f"\x1b[{len(text)}X")
                if end < len(cells.text):
                    continue
                self._move(y, x + end - 1)  # the last cell is written: see ``_erase``
                text = " "
            self._out.append(text)
            self._at = (y, x + end)

    def write_raw(self, y: int, x: int, text: str) -> None:
        """Writes text at row ``y`` and column ``x``. The text may contain style codes, and its width may be unknown."""
        self._move(y, x)
        self._use("")
        self._out.append(text)
        self._at = None

    def repaint(self, rows: Mapping[int, Cells]) -> None:
        """Erases the screen and writes all rows.

        All text of one style is written together, wherever it is on the screen. This saves bytes: a cursor move is half
        as long as a style change.
        """
        self._width = max(len(cells.text) for cells in rows.values())
        # A row's base colour is the background of most of its blanks.
        plain = [mark for mark, style in self._styles.of.items() if style == parts(style)[2]] or [self._styles.mark("")]
        backgrounds = {y: max(plain, key=cells.marks.count) for y, cells in rows.items()}
        self._erase(backgrounds)
        stretches: dict[str, list[tuple[int, int, int]]] = defaultdict(list)
        for y, cells in rows.items():
            for mark, start, end in self._stretches(cells, backgrounds[y]):
                stretches[mark].append((y, start, end))
        for alike in sorted(stretches.values(), key=len, reverse=True):
            for y, start, end in alike:
                self.write(y, start + 1, rows[y].part(start, end))
        self._width = 0

    def _erase(self, backgrounds: Mapping[int, str]) -> None:
        """Clears the screen and fills each row with its background color.

        It also writes a space in each row's last column. Without that space, ``tmux capture-pane`` would drop the row's
        trailing blanks.
        """
        usual = Counter(backgrounds.values()).most_common(1)[0][0]
        self._move(1, 1)
        self._use_background(self._styles.of[usual])
        self._out.append("\x1b[J")
        # Adjacent rows of one background. Lines do not wrap, so the cursor stays in the last column.
        for (ground, _), band in groupby(enumerate(backgrounds), lambda row: (backgrounds[row[1]], row[1] - row[0])):
            ys = [y for _, y in band]
            self._use_background(self._styles.of[ground])
            for y in ys if ground != usual else ():
                self._move(y, 1)
                self._out.append("\x1b[K")
            self._move(ys[0], self._width)
            self._out.append(_DOWN.join(" " * len(ys)))
            self._at = None

    def _stretches(self, cells: Cells, ground: str) -> list[tuple[str, int, int]]:
        """Splits a screen row into runs of one style, and returns each run as (style ID, start, end).

        ``ground`` is the ID of the row's background style. Runs of blanks in that style are skipped, because the
        background is already painted.
        """
        runs: list[tuple[str, int, int]] = []
        for run in _RUN.finditer(cells.marks):
            mark, (start, end) = run[1], run.span()
            blank = cells.text[start:end].isspace()
            if mark == UNKNOWN or (blank and mark == ground):
                continue
            last, last_start, last_end = runs[-1] if runs else ("", 0, 0)
            near = start - last_end <= GAP and not cells.marks[last_end:start].strip(self._styles.blank(mark))
            if not runs:
                runs.append((mark, 0 if near else start, end))
            elif near and mark == (self._styles.blank(last) if blank else last):
                runs[-1] = (last, last_start, end)
            else:
                runs.append((mark, start, end))
        return runs

    def _move(self, y: int, x: int) -> None:
        if self._at == (y, x):
            return
        move = f"\x1b[{y};{x}H"
        if self._at is not None:
            down, right = y - self._at[0], x - self._at[1]
            if not down and right > 0:
                move = _move_horizontally(right)
            elif self._width and down > 0:
                move = min(move, _NEXT_LINE * down + _move_horizontally(x - 1), key=len)
                if self._at[1] <= self._width:
                    move = min(move, _DOWN * down + _move_horizontally(right), key=len)
        self._out.append(move)
        self._at = (y, x)

    def _use_background(self, background: str) -> None:
        if blank_style(self._style) != background:
            self._use(with_foreground_of(self._style, background))

    def _use(self, style: str) -> None:
        if style != self._style:
            self._out.append(switch(self._style, style))
            self._style = style


def _move_horizontally(right: int) -> str:
    """Returns the escape sequence that moves the cursor within its row.

    ``right`` is the number of columns to move. A negative number moves left.
    """
    return f"\x1b[{abs(right) if abs(right) > 1 else ''}{'C' if right > 0 else 'D'}" if right else ""
