"""Memory of the terminal's cells: of each frame only the cells that differ are sent.

Textual sends every line of a region that has changed, whole. A list where one word of one row changes, beside events
that move down one line, is some 4 kB of that, of which 1 kB is news; over SSH the rest is felt.

It is a filter over what Textual writes (``textual._compositor``, ``render_segments``): moves to a line and column, and
behind each one text with styles. What does not look like that is passed on as it is, and nothing is taken for known
after it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from msgspec import Struct

from tui.terminal.sgr import blank_style, parts, switch, with_ink_of

_MOVE = re.compile(r"\x1b\[(\d+);(\d+)H")
_STYLE = re.compile(r"\x1b\[([0-9;]*)m")
#: Characters that every terminal draws one cell wide. Any other may be wider or narrower on the screen than thought,
#: and then what stands behind it is elsewhere: such a line is sent whole.
_SIMPLE = re.compile(
    r"[\x20-\x7e\xa1-\xac\xae-\xff\u2010-\u2027\u2039\u203a\u2190-\u22ff\u2423\u2500-\u25ff\u2605\u2713-\u2718\ufffd]*"
)
#: Cells that are alike between two that differ, and are sent all the same: a move is no shorter.
_GAP = 4
#: Texts whose cells are kept, and styles that are told apart; a screen needs some hundred of one, tens of the other.
_TEXTS, _STYLES = 256, 4096
#: Blanks from which erasing them and moving on is shorter than writing them.
_ERASED = 10
_RUN = re.compile(r"(.)\1*", re.DOTALL)
_WORDS = re.compile(r" +|[^ ]+")
#: Terminals that erase in the colour of the pen. GNU screen does not, whatever it calls itself.
_ERASING = ("xterm", "tmux", "linux", "alacritty", "foot", "wezterm", "rxvt", "putty", "st-")
#: A cell of which nothing is known; no character that is sent.
_UNKNOWN = "\0"


class Cells(NamedTuple):
    """Characters, and in a string of the same length a character for the style of each."""

    text: str
    styles: str


class _Row(Struct):
    pieces: dict[int, str]
    """Text last written at each first column (from 1), unless it was written over in part since."""
    cells: Cells = Cells("", "")
    """From column 1."""


def erases_in_colour(environ: Mapping[str, str]) -> bool:
    """Tells whether erased cells get the background of the pen in this terminal."""
    return "STY" not in environ and ("TMUX" in environ or environ.get("TERM", "").startswith(_ERASING))


class ScreenMemory:
    """Cells of a terminal. Give every frame to :meth:`reduce`, in order."""

    def __init__(self, erases: bool = False) -> None:
        """``erases``: see :func:`erases_in_colour`."""
        self._erases = erases
        self._rows: dict[int, _Row] = {}
        self._texts: dict[str, Cells | None] = {}
        self._styles: list[str] = []
        self._marks: dict[str, str] = {}
        self._cursor = ""
        self._out: list[str] = []
        self._at: tuple[int, int] | None = None
        self._pen = ""

    def forget(self) -> None:
        """Somebody else wrote there: of the next frame everything is sent."""
        self._rows.clear()
        self._cursor = ""

    def forget_row(self, y: int) -> None:
        """Somebody else wrote in a row (from 1)."""
        self._rows.pop(y, None)

    def reduce(self, data: str, height: int = 0) -> str:
        """Returns the part of a frame that has to be sent; may be nothing. A frame that writes all of
        ``height`` rows from their start is sent whole: it mends whatever has disturbed the screen."""
        words = _MOVE.split(data)
        if words[0]:
            self.forget()
            return data
        if len(self._styles) > _STYLES:
            self._rows.clear()
            self._texts.clear()
            self._styles.clear()
            self._marks.clear()
        pieces = [(int(words[at]), int(words[at + 1]), words[at + 2].rstrip("\n")) for at in range(1, len(words), 3)]
        cursor = f"\x1b[{words[-3]};{words[-2]}H" if not words[-1] else ""
        whole = height and [(y, x) for y, x, text in pieces if text] == [(y + 1, 1) for y in range(height)]
        if whole:
            self.forget()
        self._out, self._at, self._pen = [], None, ""
        for y, x, text in pieces:
            if text:
                if whole and self._erases:
                    self._erase(y, text)
                self._write(y, x, text)
        if not self._out and cursor == self._cursor:
            return ""
        self._cursor = cursor
        self._use("")
        return "".join(self._out) + cursor

    def _erase(self, y: int, text: str) -> None:
        """Erases a row in the background with which ``text`` ends: most of its blanks need not be sent then."""
        if (cells := self._parse(text)) is not None and cells.text:
            background = parts(self._styles[ord(cells.styles[-1]) - 1])[2]
            self._move(y, 1)
            self._use_background(background)
            self._out.append("\x1b[K")
            known = len(cells.text) - 1  # the last cell is written: see ``_send``
            self._rows[y] = _Row({}, Cells(" " * known, self._mark(background) * known))

    def _write(self, y: int, x: int, text: str) -> None:
        row = self._rows.setdefault(y, _Row({}))
        if row.pieces.get(x) == text:
            return
        new = self._parse(text)
        if new is None:
            # The terminal shows what Textual wrote, but where that ends cannot be told, nor what is left behind it.
            self._rows[y] = _Row({x: text})
            self._move(y, x)
            self._use("")
            self._out.append(text)
            self._at = None
            return
        start, end = x - 1, x - 1 + len(new.text)
        old = row.cells
        missing = _UNKNOWN * (end - len(old.text))
        old = Cells(old.text + missing, old.styles + missing)
        for first, last in differing(Cells(old.text[start:end], old.styles[start:end]), new):
            self._send(y, x + first, Cells(new.text[first:last], new.styles[first:last]))
        row.cells = Cells(
            old.text[:start] + new.text + old.text[end:], old.styles[:start] + new.styles + old.styles[end:]
        )
        for other in [one for one in row.pieces if one <= end and (one > x or self._reaches(one, row.pieces[one], x))]:
            del row.pieces[other]
        row.pieces[x] = text

    def _reaches(self, start: int, text: str, x: int) -> bool:
        """Tells whether a piece that starts at ``start`` covers column ``x``; one of unknown width does."""
        cells = self._parse(text)
        return cells is None or start + len(cells.text) > x

    def _parse(self, text: str) -> Cells | None:
        """The cells of a piece; ``None`` where it has more than styles and simple characters."""
        if text in self._texts:
            return self._texts[text]
        if len(self._texts) >= _TEXTS:
            # Dicts keep their order: the older half goes.
            for old in list(self._texts)[: _TEXTS // 2]:
                del self._texts[old]
        words = _STYLE.split(text)
        found: Cells | None = None
        plain = "".join(words[::2])
        if _SIMPLE.fullmatch(plain):
            style, styles = "", [self._mark("") * len(words[0])]
            for codes, word in zip(words[1::2], words[2::2], strict=True):
                style = "" if codes in ("", "0") else f"{style};{codes}" if style else codes
                if word:
                    ink, blank = self._mark(style), self._mark(blank_style(style))
                    styles += [(blank if run[0] == " " else ink) * len(run) for run in _WORDS.findall(word)]
            found = Cells(plain, "".join(styles))
        self._texts[text] = found
        return found

    def _mark(self, style: str) -> str:
        mark = self._marks.get(style)
        if mark is None:
            self._styles.append(style)
            mark = self._marks[style] = chr(len(self._styles))
        return mark

    # Sending

    def _send(self, y: int, x: int, cells: Cells) -> None:
        for run in _RUN.finditer(cells.styles):
            start, end = run.span()
            text, style = cells.text[start:end], self._styles[ord(run[1]) - 1]
            self._move(y, x + start)
            blank = text.isspace() and not parts(style)[0]
            (self._use_background if blank else self._use)(style)
            if blank and self._erases and len(text) >= _ERASED:
                self._out.append(f"\x1b[{len(text)}X")
                if end < len(cells.text):
                    continue
                # tmux leaves erased cells at the end of a row out of its captures.
                self._move(y, x + end - 1)
                text = " "
            self._out.append(text)
            self._at = (y, x + end)

    def _move(self, y: int, x: int) -> None:
        if self._at is not None and self._at[0] == y and self._at[1] < x:
            ahead = x - self._at[1]
            self._out.append(f"\x1b[{ahead}C" if ahead > 1 else "\x1b[C")
        elif self._at != (y, x):
            self._out.append(f"\x1b[{y};{x}H")
        self._at = (y, x)

    def _use_background(self, background: str) -> None:
        if blank_style(self._pen) != background:
            self._use(with_ink_of(self._pen, background))

    def _use(self, style: str) -> None:
        if style != self._pen:
            self._out.append(switch(self._pen, style))
            self._pen = style


def differing(old: Cells, new: Cells) -> Iterator[tuple[int, int]]:
    """Runs [start, end) of whole words in which ``new`` differs from ``old``, which is as long; near ones are one.
    Whole words, since whoever reads along (a recording, a screen reader) reads words."""
    if old == new:
        return
    text = new.text
    start, end = -1, -1
    for at, (was, char, had, style) in enumerate(zip(old.text, text, old.styles, new.styles, strict=True)):
        if at < end or (was == char and had == style):
            continue
        first = at if char == " " else text.rfind(" ", 0, at) + 1
        if start >= 0 and first - end > _GAP:
            yield start, end
            start = first
        elif start < 0:
            start = first
        end = at + 1 if char == " " else text.find(" ", at)
        if end < 0:
            end = len(text)
    yield start, end
