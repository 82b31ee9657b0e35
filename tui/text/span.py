"""Types for styled text, which all renderers return and all widgets paint.

A ``Span`` is ``(text, style)``. A ``Line`` is a tuple of spans that make up one row.

A style is a string of space-separated words, such as ``"err bold on_sel"``. A theme colour such as ``err`` sets the
foreground. With the prefix ``on_``, it sets the background. The attributes are ``bold``, ``dim``, ``italic``,
``underline``, ``reverse`` and ``strike``. An empty style uses the theme's ``text`` colour.

Span text is untrusted. It is never parsed as markup, and ``tui.widgets.paint`` sanitizes it. It must not contain
newlines.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Literal

Span = tuple[str, str]
Line = tuple[Span, ...]
Align = Literal["l", "r"]
Truncation = Literal["r", "w", "l", "m"]

#: An empty row.
BLANK: Line = ()

#: Foreground and background colour tokens.
TOKENS = frozenset(
    {"bg", "surf", "raised", "field", "fieldf", "sel", "selx", "shade", "line", "text", "strong", "muted", "faint"}
    | {"accent", "onaccent", "ok", "chg", "warn", "err", "off", "errbg", "prodbg", "prodbar", "stagebg"}
    | {"replaybar", "term", "r1", "r2", "r3", "r4", "r5", "r6"}
)
ATTRIBUTES = frozenset({"bold", "dim", "italic", "underline", "reverse", "strike"})


def line(*parts: str | Span | Line) -> Line:
    """Joins strings, spans and lines into one styled line. Plain strings get the default style."""
    out: list[Span] = []
    for part in parts:
        if isinstance(part, str):
            out.append((part, ""))
        elif part and isinstance(part[0], str):
            out.append(part)
        else:
            out.extend(part)
    return tuple(out)


def muted(text: str) -> Line:
    return ((text, "muted"),)


def plain(row: Iterable[Span]) -> str:
    """The text of a line without its styles."""
    return "".join(text for text, _ in row)


def restyle(row: Line, style: str) -> Line:
    """Returns the line with all of its text in ``style``. Used to dim rows and outdated data."""
    return tuple((text, style) for text, _ in row)


def joined(rows: Sequence[Line]) -> str:
    """Joins lines into plain text, for copying and for tests."""
    return "\n".join(plain(row).rstrip() for row in rows)
