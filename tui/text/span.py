"""Styled text as plain values, returned by every renderer and painted by every widget.

A ``Span`` is ``(text, style)``; a ``Line`` is a tuple of spans on one row. A style is a space-separated string: a
foreground token (``err``), ``on_`` plus a background token (``on_sel``), and any of ``bold dim italic underline reverse
strike``, such as ``"err bold"`` or ``"onaccent on_accent"``. The empty style is ``text``. There is no markup, so data
can never become style.

Span text is untrusted: ``tui.widgets.paint`` sanitizes it. Spans must not contain newlines.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Literal

Span = tuple[str, str]
Line = tuple[Span, ...]
Align = Literal["l", "r"]
Cut = Literal["r", "w", "l", "m"]

#: An empty row.
BLANK: Line = ()

#: Foreground and background colour tokens.
TOKENS = frozenset(
    {"bg", "surf", "raised", "field", "fieldf", "sel", "selx", "shade", "line", "text", "strong", "muted"}
    | {
        "faint",
        "accent",
        "onaccent",
        "ok",
        "chg",
        "warn",
        "err",
        "off",
        "errbg",
        "prodbg",
        "prodbar",
        "stagebg",
    }
    | {"term", "r1", "r2", "r3", "r4", "r5", "r6"}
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


def plain(row: Iterable[Span]) -> str:
    """The text of a line without its styles."""
    return "".join(text for text, _ in row)


def restyle(row: Line, style: str) -> Line:
    """Returns the line with all spans in one style, for stale panes and dimmed rows."""
    return tuple((text, style) for text, _ in row)


def joined(rows: Sequence[Line]) -> str:
    """Joins lines into plain text, for copying and for tests."""
    return "\n".join(plain(row).rstrip() for row in rows)
