"""Cells of a terminal's row, read from text with styles as Textual writes it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from tui.terminal.sgr import blank_style
from tui.text import fit

_STYLE = re.compile(r"\x1b\[([0-9;]*)m")
#: Characters that every terminal draws one cell wide. Any other may be wider or narrower on the screen than thought,
#: and then what stands behind it is elsewhere.
_SIMPLE = re.compile(
    r"[\x20-\x7e\xa1-\xac\xae-\xff\u2010-\u2027\u2039\u203a\u2190-\u22ff\u2423\u2500-\u25ff\u2605\u2713-\u2718\ufffd]*"
)
_WORDS = re.compile(r" +|[^ ]+")
#: Texts whose cells are kept; a screen needs some hundred.
_CACHE_SIZE = 256
#: Cells that are alike between two that differ, and are sent all the same: a move is no shorter.
GAP = 4
#: Character and mark of a cell of which nothing is known; no character that is sent.
UNKNOWN = "\0"
_KNOWN = re.compile(f"[^{UNKNOWN}]+")


class Cells(NamedTuple):
    """Characters, and in a string of the same length the mark of each one's style."""

    text: str = ""
    marks: str = ""

    def part(self, start: int, end: int) -> Cells:
        """Returns the cells [start, end), with unknown ones where there are too few."""
        return Cells(
            self.text[start:end].ljust(end - start, UNKNOWN), self.marks[start:end].ljust(end - start, UNKNOWN)
        )

    def put(self, start: int, new: Cells) -> Cells:
        """Returns these cells with ``new`` written over them."""
        before, end = self.part(0, start), start + len(new.text)
        return Cells(before.text + new.text + self.text[end:], before.marks + new.marks + self.marks[end:])


class Styles:
    """Gives each style one character as its mark, and reads text into cells. A blank has the mark of what is seen of
    its style, mostly the background alone."""

    def __init__(self) -> None:
        self.of: dict[str, str] = {}
        """Style of each mark."""
        self._marks: dict[str, str] = {}
        self._texts: dict[str, Cells | None] = {}

    def mark(self, style: str) -> str:
        mark = self._marks.get(style)
        if mark is None:
            mark = self._marks[style] = chr(len(self.of) + 1)
            self.of[mark] = style
        return mark

    def blank(self, mark: str) -> str:
        """Returns the mark that blanks have in the style of a mark."""
        return self.mark(blank_style(self.of[mark]))

    def cells(self, text: str) -> Cells | None:
        """Reads a text; ``None`` where it has more than styles and simple characters."""
        if text in self._texts:
            return self._texts[text]
        if len(self._texts) >= _CACHE_SIZE:
            # Dicts keep their order: the older half goes.
            for old in list(self._texts)[: _CACHE_SIZE // 2]:
                del self._texts[old]
        pieces = _STYLE.split(text)
        parsed: Cells | None = None
        plain = "".join(pieces[::2])
        if _SIMPLE.fullmatch(plain):
            style, marks = "", [self.mark("") * len(pieces[0])]
            for codes, piece in zip(pieces[1::2], pieces[2::2], strict=True):
                style = "" if codes in ("", "0") else f"{style};{codes}" if style else codes
                if piece:
                    ink, blank = self.mark(style), self.mark(blank_style(style))
                    marks += [(blank if run[0] == " " else ink) * len(run) for run in _WORDS.findall(piece)]
            parsed = Cells(plain, "".join(marks))
        self._texts[text] = parsed
        return parsed


def width(text: str) -> int:
    """Returns the cells that Textual takes a text with styles to have."""
    return fit.width(_STYLE.sub("", text))


def differing(old: Cells, new: Cells) -> Iterator[tuple[int, Cells]]:
    """Yields start and cells of each run of whole words in which known cells of ``new`` differ from ``old``; near ones
    are one. Whole words, since whoever reads along (a recording, a screen reader) reads words."""
    if old == new:
        return
    for known in _KNOWN.finditer(new.text):
        cells = new.part(*known.span())
        for start, end in _changed_words(old.part(*known.span()), cells):
            yield known.start() + start, cells.part(start, end)


def _changed_words(old: Cells, new: Cells) -> Iterator[tuple[int, int]]:
    text = new.text
    start, end = -1, -1
    for at, (was, char, had, mark) in enumerate(zip(old.text, text, old.marks, new.marks, strict=True)):
        if at < end or (was == char and had == mark):
            continue
        first = at if char == " " else text.rfind(" ", 0, at) + 1
        if start >= 0 and first - end > GAP:
            yield start, end
            start = first
        elif start < 0:
            start = first
        end = at + 1 if char == " " else text.find(" ", at)
        if end < 0:
            end = len(text)
    if start >= 0:
        yield start, end
