"""Sanitizes external text, removing anything that a terminal would interpret or lay out unpredictably.

Engines, images, labels and logs can contain anything. Non-printable characters become visible glyphs, so names that
differ only in invisible characters still look different. ``clean`` is idempotent.
"""

from __future__ import annotations

import re
import unicodedata
from functools import lru_cache

#: Replaces unsafe characters that have no control picture.
REPLACEMENT = "�"
#: Replaces a line break inside a row.
NEWLINE = "↵"
#: Replaces non-ASCII spaces (no-break, ideographic, …).
SPACE = "␣"
TAB = " " * 4
#: Maximum combining marks per base character; more would paint over neighbouring rows.
MAX_MARKS = 2

#: Printable for Python, but drawn at a width that depends on the neighbours or on the terminal: joining Hangul
#: letters, variation selectors (Mongolian ones as well), regional indicators and skin styles.
_UNSTABLE_WIDTH = (
    (0x034F, 0x034F),
    (0x115F, 0x11FF),
    (0x17B4, 0x17B5),
    (0x180B, 0x180F),
    (0x3164, 0x3164),
    (0xD7B0, 0xD7FF),
    (0xFE00, 0xFE0F),
    (0xFFA0, 0xFFA0),
    (0x1F1E6, 0x1F1FF),
    (0x1F3FB, 0x1F3FF),
    (0xE0000, 0xE0FFF),
)


#: ASCII and the UI's own symbols: punctuation, arrows, lines, blocks, shapes and check marks.
_SIMPLE = re.compile(r"[ -~\u2010-\u2027\u2190-\u21ff\u2500-\u25fc\u2605\u2713-\u2718]*")


def is_simple(text: str) -> bool:
    """Returns whether ``text`` has only printable ASCII and the UI's own symbols.

    Such text needs no sanitizing, and each character is one terminal column wide.
    """
    return text.isprintable() if text.isascii() else _SIMPLE.fullmatch(text) is not None


def _glyph(code: int) -> str:
    char = chr(code)
    if code == 0x09:
        return TAB
    if code == 0x0A or code in (0x85, 0x2028, 0x2029):
        return NEWLINE
    if code < 0x20:
        return chr(0x2400 + code)
    if code == 0x7F:
        return "␡"
    category = unicodedata.category(char)
    if category == "Zs" and code != 0x20:
        return SPACE
    if category == "Me" or not char.isprintable():
        return REPLACEMENT
    if any(first <= code <= last for first, last in _UNSTABLE_WIDTH):
        return REPLACEMENT
    return char


class _TranslationTable(dict[int, str]):
    """``str.translate`` table that maps unsafe characters to visible glyphs. Entries are computed on first use."""

    def __missing__(self, code: int) -> str:
        glyph = self[code] = _glyph(code)
        return glyph


_TABLE = _TranslationTable()


def _bound_marks(text: str) -> str:
    out: list[str] = []
    marks = MAX_MARKS
    for char in text:
        if unicodedata.category(char) == "Mn":
            marks += 1
            if marks > MAX_MARKS:
                if marks == MAX_MARKS + 1:
                    out.append(REPLACEMENT)
                continue
        else:
            marks = 0
        out.append(char)
    return "".join(out)


def clean(text: str) -> str:
    """Returns ``text`` as a single line that is safe to print in a terminal.

    Control, bidirectional and invisible characters are replaced by visible glyphs.
    """
    if text.isascii() and text.isprintable():
        return text
    return _cleaned_short(text) if len(text) <= 256 else _cleaned(text)


def _cleaned(text: str) -> str:
    if text.isascii():
        return text.translate(_TABLE)
    # Compose first, so that ordinary accents are single characters and do not count as marks.
    return _bound_marks(unicodedata.normalize("NFC", text.translate(_TABLE)).translate(_TABLE))


#: Cached, because symbols and rules recur in every frame.
_cleaned_short = lru_cache(maxsize=1024)(_cleaned)


def clean_lines(text: str) -> list[str]:
    """Splits ``text`` at line breaks (LF or CRLF) and sanitizes each line; drops trailing blank lines."""
    lines = [clean(row.removesuffix("\r")) for row in text.split("\n")]
    while lines and not lines[-1].strip():
        lines.pop()
    return lines
