"""Stores a terminal row compactly as one string, and converts such a string to cells or plain text.

A string takes far less memory than the cell objects of avt, the terminal emulation library. The format is:

- The string holds the row's text without trailing blanks.
- Each ANSI style (SGR) sequence gives the complete style, independent of earlier sequences.
- The string ends with a newline if the text wraps onto the next row.
"""

from __future__ import annotations

import re
import unicodedata
from functools import lru_cache
from typing import TYPE_CHECKING

from tui.text.clean import REPLACEMENT, clean, is_simple

if TYPE_CHECKING:
    from avt import Line

WRAPS = "\n"
_DEFAULT_PEN = "\x1b[0m"
_SGR = re.compile(r"\x1b\[([0-9;:]*)m")
_ANY_SGR = re.compile(r"\x1b[^m]*+m")
_MAYBE_WIDE = re.compile(r"[\u1100-\U0010ffff]+")
_ASCII = bytes(range(128))
_RUST_ESCAPE = re.compile(r"\\(?:u\{(\w+)\}|(.))")


def row_of(line: Line) -> str:
    """Converts a ``Line`` of avt, the terminal emulation library, to a string with ANSI style codes.

    Parses the line's ``repr``, which is many times faster than reading its cells.
    """
    row = repr(line)[6:-2]
    if "\\\\" not in row:
        row = row.replace("\\u{1b}", "\x1b")
    if "\\" in row:
        row = _RUST_ESCAPE.sub(lambda match: match[2] or chr(int(match[1], 16)), row)
    row = row.removeprefix(_DEFAULT_PEN)
    # avt appends "⏎" to a wrapped line, but the text itself may also contain that character.
    if row.endswith("⏎") and row.count("⏎") > line.text.count("⏎"):
        return row[:-1] + WRAPS
    last = row.rfind("\x1b")
    if last < 0 or row.startswith(_DEFAULT_PEN, last):
        # Only spaces are padding, but ``rstrip`` is much faster without an argument.
        return row.rstrip().removesuffix(_DEFAULT_PEN)
    return row


@lru_cache(maxsize=8192)
def cell_width(char: str) -> int:
    """Returns the number of cells that the emulator gives to a printable character."""
    if unicodedata.category(char) in ("Mn", "Me", "Cf") and char != "\xad":
        return 0
    from avt import Vt

    probe = Vt(4, 1, 0)
    probe.feed(char)
    return int(probe.cursor.col)


def non_ascii(data: bytes) -> set[str]:
    """Returns the set of non-ASCII characters in the UTF-8 text ``data``."""
    return set() if data.isascii() else set(data.translate(None, _ASCII).decode(errors="replace"))


def _mark_wide(match: re.Match[str]) -> str:
    """Replaces a run of possibly double-width characters with one placeholder per terminal cell.

    The length of the result is then the width on screen. A double-width character becomes NUL and a space. The NUL
    tells ``count_rows`` not to wrap in the middle of that character.
    """
    return "".join(["\0 " if cell_width(char) == 2 else " " for char in match[0]])


def count_rows(text: str, columns: int) -> int:
    """Returns how many rows ``text`` fills on a terminal of the given width.

    ``text`` may contain ANSI style codes, but no zero-width characters.
    """
    text = _ANY_SGR.sub("", text)
    if not text.isascii():
        text = _MAYBE_WIDE.sub(_mark_wide, text)
    return len(re.findall(f"[^\r\n]{{1,{columns}}}(?<!\0)", text)) + text.split("\r\n").count("")


@lru_cache(maxsize=8192)
def _safe(char: str) -> str:
    if char.isspace():
        return " " * cell_width(char)
    if clean("a" + char).endswith(REPLACEMENT):
        return REPLACEMENT.ljust(cell_width(char))
    return char


def printable(text: str) -> str:
    """Replaces characters that are unsafe to print with placeholders of the same width, so that the columns stay
    aligned.
    """
    return text if is_simple(text) else "".join(map(_safe, text))


def plain(row: str) -> str:
    """Returns a terminal row's text without style codes or unprintable characters.

    Trailing blanks are kept only if the text wraps onto the next row.
    """
    text = printable(_SGR.sub("", row).removesuffix(WRAPS))
    return text if row.endswith(WRAPS) else text.rstrip()


def cells(row: str) -> tuple[list[str], list[str]]:
    """Splits a terminal row into cells. Returns (each cell's character, each cell's ANSI style parameters).

    A double-width character takes two cells. The second cell's character is an empty string.
    """
    texts: list[str] = []
    pens: list[str] = []
    parts = ["0", *_SGR.split(row.removesuffix(WRAPS))]
    for pen, text in zip(parts[::2], parts[1::2], strict=True):
        if is_simple(text):
            texts += text
        else:
            for char in printable(text):
                if width := cell_width(char):
                    texts += (char, "")[:width]
                elif texts:
                    texts[-1 if texts[-1] else -2] += char
        pens += [pen] * (len(texts) - len(pens))
    return texts, pens
