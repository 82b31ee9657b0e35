"""Screens as grids of cells, in a form in which equal cells look the same."""

from __future__ import annotations

import functools
import unicodedata
from collections.abc import Iterable
from typing import NamedTuple

from rich.cells import cell_len
from rich.color import Color
from rich.segment import Segment
from rich.style import NULL_STYLE, Style

_ATTRIBUTES = ("bold", "dim", "italic", "underline", "blink", "reverse", "conceal", "strike")


class Pen(NamedTuple):
    """Colours are palette numbers, ``#rrggbb``, or ``None`` for the default."""

    foreground: int | str | None = None
    background: int | str | None = None
    attributes: frozenset[str] = frozenset()


#: A character with its combining marks, in NFC. The second cell of a wide character has an empty string.
Cell = tuple[str, Pen]


class Difference(NamedTuple):
    x: int
    y: int
    expected: Cell
    actual: Cell


class Screen(NamedTuple):
    """``cursor`` is (column, row), or ``None`` if it is hidden."""

    rows: list[list[Cell]]
    cursor: tuple[int, int] | None

    def differences(self, drawn: list[list[Cell]]) -> list[Difference]:
        """Compares with rows that show the cursor as the widget does: by inverting the character under it."""
        drawn = list(drawn)
        if self.cursor:
            x, y = self.cursor
            row = drawn[y] = list(drawn[y])
            x -= not row[x][0]
            for index in range(x, x + cell_len(row[x][0])):
                text, pen = row[index]
                row[index] = _visible(text, pen._replace(attributes=pen.attributes ^ {"reverse"}))
        return [
            Difference(x, y, *pair)
            for y, rows in enumerate(zip(self.rows, drawn, strict=True))
            if rows[0] != rows[1]
            for x, pair in enumerate(zip(*rows, strict=True))
            if pair[0] != pair[1]
        ]


def cells(segments: Iterable[Segment], default: Style = NULL_STYLE) -> list[Cell]:
    """Converts a line. The colours of ``default`` count as the terminal's default colours."""
    row: list[Cell] = []
    for text, style, _ in segments:
        row += _run(text, style or NULL_STYLE, default)
    return row


@functools.lru_cache(4096)
def _run(text: str, style: Style, default: Style) -> list[Cell]:
    pen, blank = _pens(style, default)
    run: list[Cell] = []
    for character in unicodedata.normalize("NFC", text):
        if character.isascii():
            run.append(blank if character == " " else (character, pen))
        elif width := cell_len(character):
            run += [(character, pen), ("", pen)][:width]
        else:
            base = -1 if run[-1][0] else -2
            run[base] = (run[base][0] + character, pen)
    return run


@functools.cache
def _pens(style: Style, default: Style) -> tuple[Pen, Cell]:
    """Returns a style's pen, and a blank in that style."""
    attributes = frozenset(name for name in _ATTRIBUTES if getattr(style, name))
    pen = Pen(_colour(style.color, default.color), _colour(style.bgcolor, default.bgcolor), attributes)
    return pen, _visible(" ", pen)


def _visible(text: str, pen: Pen) -> Cell:
    """Drops what cannot be seen on a blank: its foreground and weight, unless it has a line or is reversed."""
    plain = text == " " and not pen.attributes & {"underline", "reverse", "strike"}
    return text, Pen(background=pen.background) if plain else pen


def _colour(colour: Color | None, default: Color | None) -> int | str | None:
    if colour is None or colour.is_default or colour == default:
        return None
    return colour.triplet.hex if colour.triplet else colour.number
