"""Helpers that style text in forms: hints beside fields, such as ``✓ free``, headings and wrapped text."""

from __future__ import annotations

from tui.look.symbols import sym
from tui.text.fit import cut_line, fit, line_width, wrap
from tui.text.span import Line, line


def good(text: str) -> Line:
    """Formats ``text`` as a positive hint beside a form field, with a check mark: ``✓ free``."""
    return ((f"{sym('check')} ", "ok"), (text, "muted"))


def caution(text: str) -> Line:
    """Returns ``text`` with a warning sign (``▲``) in front, as a hint for a form field."""
    return ((f"{sym('look')} ", "warn"), (text, ""))


def bad(text: str) -> Line:
    """Returns an error hint, such as ``✗ in use``."""
    return ((f"{sym('fail')} ", "err"), (text, "err"))


def quiet(text: str) -> Line:
    """Returns ``text`` as a dimmed hint for a form field, without a status symbol such as ``✓``."""
    return ((text, "muted"),)


def wrapped(text: str, cells: int, style: str = "muted", *, indent: int = 0, limit: int = 0) -> list[Line]:
    """Wraps text into lines of one style. A non-zero ``limit`` is the maximum number of lines."""
    return [((" " * indent + row, style),) for row in wrap(text, max(10, cells - indent), limit=limit)]


def heading(title: str, right: Line, cells: int) -> Line:
    """Returns a heading with right-aligned text."""
    room = max(len(title), cells - line_width(right))
    return line(*fit(((title, "strong bold"),), room), right)


def pair(name: str, text: Line, cells: int, label: int = 12) -> Line:
    """Returns a label and its value in two columns."""
    wide = max(label, min(18, cells // 3))
    return cut_line(line(*fit(((name, ""),), wide - 1, truncate="m"), " ", text), cells)
