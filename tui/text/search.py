"""Searches styled lines and highlights the matches."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from tui.text.clean import clean
from tui.text.span import Line, Span


class Match(NamedTuple):
    """The position of a search match: a line index and a range of characters in that line.

    ``start`` and ``end`` are offsets into the sanitized text that ``clean()`` returns, not into the original text.
    """

    row: int
    start: int
    end: int


def find(lines: Sequence[Line], needle: str, limit: int = 10_000) -> list[Match]:
    """Returns up to ``limit`` matches of ``needle``.

    The search ignores case, unless ``needle`` has a capital letter.
    """
    needle = clean(needle)
    if not needle:
        return []
    exact = needle != needle.lower()
    out: list[Match] = []
    for row, line in enumerate(lines):
        text = "".join([clean(part) for part, _ in line])
        # Lowercasing must not shift offsets: a few letters become two (İ), so those lines are searched unchanged.
        lower = text.lower()
        hay = text if exact or len(lower) != len(text) else lower
        at = hay.find(needle)
        while at >= 0:
            out.append(Match(row, at, at + len(needle)))
            if len(out) >= limit:
                return out
            at = hay.find(needle, at + len(needle))
    return out


#: Styles of a match and of the current match.
HIT, CURRENT = "accent underline", "accent reverse"


def marked(line: Line, ranges: Sequence[tuple[int, int, str]]) -> Line:
    """Returns ``line`` with each ``(start, end, style)`` range restyled.

    The ranges must be sorted and must not overlap.
    """
    out: list[Span] = []
    at = 0
    todo = list(ranges)
    for part, span_style in line:
        text = clean(part)
        done = 0
        while todo and todo[0][0] < at + len(text):
            start, end, style = todo[0]
            first, last = max(start - at, done), min(end - at, len(text))
            if first > done:
                out.append((text[done:first], span_style))
            if last > first:
                out.append((text[first:last], style))
            done = max(done, last)
            if end > at + len(text):
                break
            todo.pop(0)
        if done < len(text):
            out.append((text[done:], span_style))
        at += len(text)
    return tuple(out)
