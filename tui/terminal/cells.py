"""Parses Textual's ANSI output into terminal cells: one character and its style per screen column."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from tui.terminal.sgr import blank_style
from tui.text import fit

_STYLE = re.compile(r"\x1b\[([0-9;]*)m")
#: Characters that every terminal draws one cell wide. Any other may be wider or narrower than expected, which shifts
#: the rest of the row.
_SIMPLE = re.compile(
    r"[\x20-\x7e\xa1-\xac\xae-\xff\u2010-\u2027\u2039\u203a\u2190-\u22ff\u2423\u2500-\u25ff\u2605\u2713-\u2718\ufffd]*"
)
#: Size of the parsed-text cache; a screen needs a few hundred entries.
_CACHE_SIZE = 256
#: Up to this many unchanged cells between two changes are resent, since a cursor move is no shorter.
GAP = 4
#: The character and style ID of a cell whose content is unknown. It is never sent to the terminal.
UNKNOWN = "\0"
_KNOWN = re.compile(f"[^{UNKNOWN}]+")


class Cells(NamedTuple):
    """A run of terminal cells, stored as two strings of equal length.

    ``text`` holds each cell's character, and ``marks`` holds each cell's one-character style ID.
    """

    text: str = ""
    marks: str = ""

    def part(self, start: int, end: int) -> Cells:
        """Returns the cells [start, end). Positions past the last cell are filled with the ``UNKNOWN`` placeholder."""
        return Cells(
            self.text[start:end].ljust(end - start, UNKNOWN), self.marks[start:end].ljust(end - start, UNKNOWN)
        )

    def put(self, start: int, new: Cells) -> Cells:
        """Returns a copy of these cells with ``new`` written over them from index ``start``."""
        before, end = self.part(0, start), start + len(new.text)
        return Cells(before.text + new.text + self.text[end:], before.marks + new.marks + self.marks[end:])


class Styles:
    """Splits ANSI-styled text into terminal cells. Each style gets a one-character ID, called a mark."""

    def __init__(self) -> None:
        self.of: dict[str, str] = {}
        """Maps each mark (one-character style ID) to its style."""
        self._marks: dict[str, str] = {}
        self._tables: dict[str, dict[int, str]] = {}
        self._texts: dict[str, Cells | None] = {}

    def mark(self, style: str) -> str:
        mark = self._marks.get(style)
        if mark is None:
            mark = self._marks[style] = chr(len(self.of) + 1)
            self.of[mark] = style
        return mark

    def blank(self, mark: str) -> str:
        """Returns the style ID to use for a space, given the style ID ``mark`` of the text around it.

        Attributes that are invisible on a space, such as the foreground colour, are dropped.
        """
        return self.mark(blank_style(self.of[mark]))

    def _table(self, style: str) -> dict[int, str]:
        """Creates a ``str.translate`` table that replaces each character with the one-character ID of ``style``.

        A space gets the ID of the same style without the attributes that are invisible on a space.
        """
        ink = self.mark(style)
        table = self._tables[style] = defaultdict(lambda: ink, {ord(" "): self.blank(ink)})
        return table

    def cells(self, text: str) -> Cells | None:
        """Splits text with ANSI style codes into terminal cells, each with a character and a style.

        Returns ``None`` if the text has a character whose width may differ between terminals.
        """
        if text in self._texts:
            return self._texts[text]
        if len(self._texts) >= _CACHE_SIZE:
            # Dicts keep insertion order, so this evicts the older half.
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
                    marks.append(piece.translate(self._tables.get(style) or self._table(style)))
            parsed = Cells(plain, "".join(marks))
        self._texts[text] = parsed
        return parsed


def width(text: str) -> int:
    """Returns the width of ``text`` in terminal cells, ignoring its ANSI style codes."""
    return fit.width(_STYLE.sub("", text))


def differing(old: Cells, new: Cells) -> Iterator[tuple[int, Cells]]:
    """Yields ``(start, cells)`` for each part of a terminal line that changed from ``old`` to ``new``.

    Parts are widened to whole words, so that screen readers and terminal recordings get readable text.
    """
    if old == new:
        return
    for known in _KNOWN.finditer(new.text):
        first, last = known.span()
        text, marks = cells = new.part(first, last)
        for start, end in _changed_words(old.part(first, last), cells):
            yield first + start, Cells(text[start:end], marks[start:end])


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
