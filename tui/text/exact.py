"""The last rendering step for every line: sanitizes it, then truncates or pads it to an exact width."""

from __future__ import annotations

import unicodedata

from tui.text.fit import fit, width
from tui.text.span import Line, Span
from tui.text.symbols import ASCII


class _AsciiTable(dict[int, str]):
    """Translation table that maps each character to ASCII text of the same width."""

    def __missing__(self, code: int) -> str:
        char = chr(code)
        if code < 0x80:
            plain = char
        elif char in ASCII:
            plain = ASCII[char]
        else:
            base = unicodedata.normalize("NFKD", char)[0]
            plain = base if base.isascii() and base.isprintable() else "?"
            plain = (plain + "?")[: width(char)]
        self[code] = plain
        return plain


_TO_ASCII = _AsciiTable()


def to_ascii(text: str) -> str:
    """Replaces each non-ASCII character by ASCII text of the same width."""
    return text.translate(_TO_ASCII)


def exact_line(row: Line, cells: int, base: str, edge: Span | None, ascii: bool) -> list[Span]:
    """Truncates or pads a styled line to an exact width, and strips its control characters.

    ``cells`` is the width. ``base`` is the default style; each span's own style is added to it. ``edge`` is an optional
    span for the right end, such as a piece of a scroll bar. If ``ascii`` is true, non-ASCII symbols are replaced by
    ASCII ones.
    """
    room = cells - width(edge[0]) if edge else cells
    if room < 0:
        row, room, edge = (), cells, None
    return [
        (to_ascii(text) if ascii else text, f"{base} {style}" if style else base)
        for text, style in (*fit(row, room), edge or ("", ""))
        if text
    ]
