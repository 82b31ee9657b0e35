"""Renders a pane's title bar: a horizontal line with text on the left and right."""

from __future__ import annotations

from collections.abc import Mapping

from tui.text.fit import cut_line, line_width
from tui.text.line_edit import scroll_offset, scrolled
from tui.text.names import shorten_line
from tui.text.span import Line, Span


def rule_line(left: Line, right: Line, width: int, active: bool, warn: bool, junctions: Mapping[int, str]) -> Line:
    """Renders a pane's title bar, such as ``━━ Services ━━━━━ 12 ━━``, ``width`` cells wide.

    The left text is shortened first; the right text is dropped if there is not enough room. ``junctions`` maps columns
    to junction characters such as ``┬``.
    """
    char, rule_style = ("━", "warn" if warn else "accent") if active else ("─", "warn" if warn else "line")
    title_style = "strong bold" if active else "muted"
    first = tuple([(text, style or title_style) for text, style in left])
    second = tuple([(text, style or "muted") for text, style in right])
    room = width - 4
    # A title that is just a name matters more than the hints beside it.
    least = max(8, line_width(first) + 2) if len(first) == 1 and not (warn or active) else 8
    if second and line_width(second) + 2 + least > room:
        second = ()
    tail = line_width(second) + 2 if second else 0
    first = _title(first, max(0, room - tail - 2)) if first else ()
    out: list[Span] = [(char * min(2, width), rule_style)]
    if first:
        out += [(" ", ""), *first, (" ", "")]
    used = line_width(out) + (tail + 2 if second else 0)
    fill = max(0, width - used)
    out.append((char * fill, rule_style))
    if second:
        out += [(" ", ""), *second, (" ", ""), (char * 2, rule_style)]
    return _joined(tuple(out), junctions, "warn" if warn and not active else "line") if junctions else tuple(out)


def _title(title: Line, cells: int) -> Line:
    """Shortens the names in a title. A search term at its end stays whole if it takes at most half the room."""
    if line_width(title) <= cells:
        return title
    at = next((at for at, (text, _) in enumerate(title) if at and text.lstrip().startswith("/")), len(title))
    start = shorten_line(title[:at], cells - min(line_width(title[at:]), cells // 2))
    term, room = title[at:], cells - line_width(start)
    has_cursor = scroll_offset(term, 0) > 0
    return (*start, *(scrolled(term, room) if has_cursor else cut_line(term, room, "l")))


def _joined(row: Line, junctions: Mapping[int, str], style: str) -> Line:
    """Inserts junction characters such as ``┬`` into a title bar at the columns in ``junctions``, never over text."""
    out: list[Span] = []
    at = 0
    for text, span_style in row:
        columns = [x for x in sorted(junctions) if at <= x < at + len(text)] if text.strip("━─") == "" and text else []
        start = 0
        for x in columns:
            if x - at > start:
                out.append((text[start : x - at], span_style))
            out.append((junctions[x], style))
            start = x - at + 1
        if start < len(text):
            out.append((text[start:], span_style))
        at += line_width(((text, span_style),))
    return tuple(out)
