"""Lays out titled sections in a grid with thin dividers, for the Overview, Info and Drivers pages."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate, groupby, zip_longest
from operator import itemgetter

from msgspec import Struct

from tui.text.clean import clean
from tui.text.fit import cut_line, cut_text, fit, line_width, width
from tui.text.names import shorten_line
from tui.text.span import BLANK, Line, Span, line
from tui.views.details.sheet import spaced


class Block(Struct, frozen=True):
    """A titled section of a page, such as "Swarm" on the overview. Its rows are truncated to its width."""

    title: str
    rows: tuple[Line, ...]
    right: str = ""
    """Text at the right end of the title line, such as a count."""


#: Padding on each side of a column's text, in cells.
MARGIN = 2


def text_cells(width: int) -> int:
    """Returns the width left for text in a column that is ``width`` characters wide, after subtracting the margins."""
    return max(width - 2 * MARGIN, 8)


def rule(blocks: Sequence[Block], widths: Sequence[int]) -> Line:
    """Draws the title line for a row of side-by-side page sections: ``── Swarm ───┬── Nodes ─── 8 ──``."""
    total = sum(widths) + len(widths) - 1
    cells: list[tuple[str, str]] = [("─", "line")] * total
    dividers = [end - 1 for end in accumulate(size + 1 for size in widths[:-1])]
    for block, size, start in zip(blocks, widths, (0, *(x + 1 for x in dividers)), strict=True):
        title, right = cut_text(clean(f" {block.title} "), max(size - 4, 0)), f" {block.right} "
        write(cells, start + 2, title, "muted")
        if block.right and width(title) + width(right) + 3 <= size - 4:
            write(cells, start + size - 2 - width(right), right, "muted")
    for column in dividers:
        cells[column] = ("┬", "line")
    return merge_cells(cells)


def write(cells: list[Span], at: int, text: str, style: str) -> None:
    """Writes ``text`` into ``cells``, starting at column ``at``.

    ``cells`` has one (character, style) pair per column. A wide character takes two columns.
    """
    for char in text:
        size = max(width(char), 1)
        if not 0 <= at <= len(cells) - size:
            return
        cells[at : at + size] = [(char, style), ("", style)][:size]
        at += size


def merge_cells(cells: Sequence[tuple[str, str]]) -> Line:
    """Joins (character, style) pairs into a line of styled text, merging neighbors that have the same style."""
    return tuple(("".join(char for char, _ in run), style) for style, run in groupby(cells, key=itemgetter(1)))


def equal_widths(cells: int, count: int) -> tuple[int, ...]:
    """Splits ``cells`` into ``count`` columns, leaving one cell for each divider."""
    size, rest = divmod(cells - count + 1, count)
    return (*[size] * (count - 1), size + rest)


def side_by_side(blocks: Sequence[Block], widths: Sequence[int]) -> list[Line]:
    """Renders page sections (``blocks``) side by side, under a horizontal line that shows their titles."""
    out = [rule(blocks, widths)]
    for lines in zip_longest(*(block.rows for block in blocks), fillvalue=BLANK):
        row: list[tuple[str, str]] = []
        for column, (inner, size) in enumerate(zip(lines, widths, strict=True)):
            if column:
                row.append(("│", "line"))
            text = cut_line(inner, text_cells(size))
            # Padding at the end of a row would be truncated to "…" as soon as the pane has a scroll bar.
            row += [(" " * MARGIN, ""), *(fit(text, size - MARGIN) if column < len(widths) - 1 else text)]
        out.append(tuple(row))
    return out


def flow(items: Sequence[Line], cells: int, rows: int) -> list[Line]:
    """Packs ``items`` side by side, and starts a new line whenever a line is full.

    ``cells`` is the line width in terminal columns. ``rows`` is the maximum number of lines. If some items do not fit,
    the last line ends with their count, such as ``4 more``.
    """
    out: list[list[Line]] = [[]]
    for index, item in enumerate(items):
        if out[-1] and line_width(spaced(*out[-1], item)) > cells:
            if len(out) == rows:
                hidden = len(items) - index
                while out[-1] and line_width(spaced(*out[-1], f"{hidden} more")) > cells:
                    out[-1].pop()
                    hidden += 1
                out[-1].append(line((f"{hidden} more", "faint")))
                break
            out.append([])
        out[-1].append(shorten_line(item, cells))
    return [spaced(*row) for row in out]
