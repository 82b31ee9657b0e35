"""Measures, truncates, pads and wraps text in terminal cells.

Untrusted text must go through ``clean``, which replaces control characters with visible glyphs.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from itertools import accumulate, pairwise
from typing import overload

from backends.util.lazy_pattern import lazy_pattern
from tui.text.clean import clean, clean_lines, is_simple
from tui.text.span import Align, Line, Span, Truncation

ELLIPSIS = "…"


def width(text: str) -> int:
    """Returns the width of ``text`` in terminal cells. Call ``clean()`` on the text first to replace control
    characters.
    """
    if text.isascii() or is_simple(text):
        return len(text)
    from rich.cells import cell_len  # like all of Rich, not needed by most first paints

    return cell_len(text)


def line_width(row: Iterable[Span]) -> int:
    """Returns the width of a styled line in terminal cells."""
    texts = [text for text, _ in row]
    return len(whole) if is_simple(whole := "".join(texts)) else sum([width(clean(text)) for text in texts])


def head(text: str, cells: int) -> str:
    """Returns the longest prefix of ``text`` that fits in ``cells``. ``text`` must have no control characters."""
    if text.isascii() or cells <= 0 or is_simple(text):
        return text[: max(cells, 0)]
    from rich.cells import get_character_cell_size

    used = 0
    for index, char in enumerate(text):
        used += get_character_cell_size(char)
        if used > cells:
            return text[:index]
    return text


def tail(text: str, cells: int) -> str:
    """Returns the longest suffix of ``text`` that fits in ``cells`` terminal cells.

    The result never starts with a combining mark. ``text`` must already have been sanitized with ``clean``.
    """
    if cells <= 0:
        return ""
    if text.isascii() or is_simple(text):
        return text[-cells:]
    from rich.cells import get_character_cell_size

    used = 0
    for index in range(len(text) - 1, -1, -1):
        used += get_character_cell_size(text[index])
        if used > cells:
            rest = text[index + 1 :]
            while rest and get_character_cell_size(rest[0]) == 0:
                rest = rest[1:]
            return rest
    return text


def cut_text(text: str, cells: int, truncate: Truncation = "r") -> str:
    """Shortens ``text`` to ``cells`` columns, marking the cut with ``…``. The text must have no control characters.

    ``truncate`` selects where to cut. ``"r"`` drops the end. ``"w"`` drops whole words at the end. ``"m"`` drops the
    middle. ``"l"`` drops the start. For names, use ``tui.text.names``.
    """
    if width(text) <= cells:
        return text
    if cells <= 0:
        return ""
    if cells == 1:
        return ELLIPSIS
    if truncate == "r":
        return head(text, cells - 1) + ELLIPSIS
    if truncate == "w":
        return words_within(text, cells - 1) + ELLIPSIS
    if truncate == "m":
        front = cells // 2
        return head(text, front) + ELLIPSIS + tail(text, cells - 1 - front)
    return ELLIPSIS + tail(text, cells - 1)


def words_within(text: str, cells: int) -> str:
    """Returns as many whole words from the start of ``text`` as fit in ``cells``.

    If not even the first word fits, it is cut.
    """
    start, end = _breaks(text, cells, cells)[0] if text else (0, 0)
    return text[start:end]


@lru_cache(maxsize=2048)
def image_text(image: str) -> str:
    """Returns an image reference without its digest, or with a short digest if it has no tag."""
    text = clean(image)
    name, at, digest = text.partition("@")
    if at:
        if ":" in name.rpartition("/")[2]:
            text = name
        else:
            algorithm, colon, value = digest.partition(":")
            text = f"{name}@{algorithm}{colon}{value[:12]}" if colon else text
    return text


def image_line(image: str) -> Line:
    """Formats an image reference with its registry and path dimmed, omitting the digest if there is a tag."""
    path, slash, name = image_text(image).rpartition("/")
    return ((path + slash, "muted"), (name, "")) if slash else ((name, ""),)


@overload
def fit(row: str, cells: int, align: Align = "l", truncate: Truncation = "r") -> str: ...
@overload
def fit(row: Line, cells: int, align: Align = "l", truncate: Truncation = "r") -> Line: ...
def fit(row: str | Line, cells: int, align: Align = "l", truncate: Truncation = "r") -> str | Line:
    """Truncates or pads ``row`` to exactly ``cells`` terminal columns. Control characters are replaced."""
    if isinstance(row, str):
        if len(row) <= cells and is_simple(row):
            return row.rjust(cells) if align == "r" else row.ljust(cells)
        text = cut_text(clean(row), cells, truncate)
        pad = " " * (cells - width(text))
        return pad + text if align == "r" else text + pad
    spans, size = _cleaned(row)
    if size > cells:
        spans = _cut(spans, cells, truncate)
        size = sum([width(text) for text, _ in spans])
    missing = cells - size
    if missing <= 0:
        return spans
    pad_span = (" " * missing, "")
    return (pad_span, *spans) if align == "r" else (*spans, pad_span)


def cut_line(row: Line, cells: int, truncate: Truncation = "r") -> Line:
    """Truncates a styled line to at most ``cells`` terminal columns. Control characters are replaced.

    The ``…`` that marks the cut takes the style of the text that it replaces.
    """
    spans, size = _cleaned(row)
    return spans if size <= cells else _cut(spans, cells, truncate)


def _cleaned(row: Line) -> tuple[Line, int]:
    """Replaces the control characters in a styled line. Returns (the new line, its width in terminal columns).

    This must be fast: it is called for every line on screen, often several times.
    """
    whole = "".join([text for text, _ in row])
    if is_simple(whole):
        return tuple(row), len(whole)
    spans = tuple([(clean(text), style) for text, style in row])
    return spans, sum([width(text) for text, _ in spans])


def _cut(spans: Line, cells: int, truncate: Truncation) -> Line:
    if not spans:  # ``cells`` is negative
        return ()
    if len(spans) == 1:
        return ((cut_text(spans[0][0], cells, truncate), spans[0][1]),)
    whole = "".join([text for text, _ in spans])
    shorter = cut_text(whole, cells, truncate)
    mark = shorter.find(ELLIPSIS) if truncate not in ("r", "w") else len(shorter) - 1
    front, back = shorter[:mark], shorter[mark + 1 :]
    if not shorter or whole[: len(front)] != front or not whole.endswith(back):
        return ((shorter, spans[-1][1]),)
    prefix = _slice(spans, 0, len(front))
    suffix = _slice(spans, len(whole) - len(back), len(whole))
    removed = _slice(spans, len(front), len(front) + 1)
    dots: Span = (ELLIPSIS, removed[0][1] if removed else "")
    return (*prefix, dots, *suffix)


def without_head(row: Line, cells: int) -> Line:
    """Removes the first ``cells`` terminal columns from a styled line. Control characters are replaced.

    A wide character that is cut in half becomes a space.
    """
    out: list[Span] = []
    for part, style in row:
        text = clean(part)
        size = width(text)
        if cells >= size:
            cells -= size
            continue
        if cells:
            rest = tail(text, size - cells)
            text = " " * (size - cells - width(rest)) + rest
            cells = 0
        out.append((text, style))
    return tuple(out)


def _slice(spans: Iterable[Span], start: int, end: int) -> Line:
    """Returns characters ``start`` to ``end`` of a line."""
    out: list[Span] = []
    at = 0
    for text, style in spans:
        after = at + len(text)
        if after > start and at < end:
            out.append((text[max(0, start - at) : end - at], style))
        at = after
        if at >= end:
            break
    return tuple(out)


#: The space between a number and its unit, where a row must not end.
_TIME = lazy_pattern(r"\d{4}-\d\d-\d\dT")
_UNIT = lazy_pattern(r"(?<=\d) (?:%|(?:m?s|min|[hd]|[kKMGT]?i?B)\b)")


def _breaks(text: str, first: int, cells: int) -> list[tuple[int, int]]:
    """Wraps ``text`` and returns the (start, end) character offsets of each row.

    The first row is at most ``first`` cells wide, and the others at most ``cells``. ``text`` must contain no control
    characters.
    """
    if text and width(text) <= first:
        return [(0, len(text.rstrip(" ")))]
    out: list[tuple[int, int]] = []
    start, room = 0, max(first, 1)
    length = len(text)
    while start < length:
        piece = head(text[start:], room) or text[start]
        end = start + len(piece)
        if end < length and text[end] != " ":
            space = piece.rfind(" ")
            if space > 1 and piece[:space].strip():  # a leading symbol gets no row of its own
                end = start + space
            elif "=" in piece and _TIME.match(text, value := start + piece.rfind("=") + 1):
                end = value
            elif (joint := max(map(piece.rfind, "," if "," in piece else "/_"))) > len(piece) // 3:
                end = start + joint + 1
            elif ":" in piece[1:] and width(text[start + piece.rfind(":") + 1 :].partition(" ")[0]) <= cells:
                end = start + piece.rfind(":") + 1  # keeps an image's tag whole
            elif (joint := piece.rfind("-")) > len(piece) // 3:
                end = start + joint + 1
        if _UNIT.match(text, end) and (space := text.rfind(" ", start, end)) > start and text[start:space].strip():
            end = space
        stop = end
        while stop > start and text[stop - 1] == " ":
            stop -= 1
        out.append((start, stop))
        start = end
        while start < length and text[start] == " ":
            start += 1
        room = max(cells, 1)
    return out


def wrap(text: str, cells: int, *, limit: int = 0) -> list[str]:
    """Wraps ``text`` into lines of at most ``cells`` terminal columns.

    Existing line breaks are kept. Words longer than a line are split, preferably after ``,``, ``/``, ``_`` or ``-``.
    Empty text gives an empty list.

    A nonzero ``limit`` is the maximum number of lines. If text is cut off, the last line ends in ``…``.
    """
    rows: list[str] = []
    for part in clean_lines(text):
        if not part:
            rows.append("")
        elif part.isascii() or " " in part:
            rows.extend([part[start:end] for start, end in _breaks(part, cells, cells)])
        else:
            from rich.cells import chop_cells

            rows.extend(chop_cells(part, max(cells, 2)))
    if limit and len(rows) > limit:
        last = rows[limit - 1]
        rows = [
            *rows[: limit - 1],
            cut_text(last + ELLIPSIS, cells) if width(last) < cells else cut_text(last + " ", cells),
        ]
    return rows


def wrapped(text: str, cells: int, style: str = "", *, limit: int = 0) -> list[Line]:
    """Wraps ``text`` to ``cells`` terminal columns like ``wrap``, and returns styled lines that all use ``style``."""
    return [((row, style),) for row in wrap(text, cells, limit=limit)]


def chop_line(row: Line, cells: int) -> list[Line]:
    """Splits a clean line every ``cells`` columns. Unlike ``wrap_line``, it keeps all spaces, such as a cursor."""
    from rich.cells import chop_cells

    ends = accumulate(map(len, chop_cells("".join(text for text, _ in row), max(cells, 1))), initial=0)
    return [_slice(row, start, end) for start, end in pairwise(ends)]


def wrap_line(row: Line, cells: int, *, indent: int = 0) -> list[Line]:
    """Wraps a styled line, indenting continuation rows by ``indent`` cells. Returns at least one row."""
    spans, _ = _cleaned(row)
    whole = "".join([text for text, _ in spans])
    pad: Line = ((" " * indent, ""),) if indent else ()
    out: list[Line] = []
    for start, end in _breaks(whole, cells, cells - indent):
        piece = _slice(spans, start, end)
        out.append((*pad, *piece) if out else piece)
    return out or [()]
