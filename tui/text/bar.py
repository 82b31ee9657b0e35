"""Lays out the text items of a one-line bar, such as the header. Items that do not fit are dropped by priority."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from tui.text.fit import cut_line, line_width
from tui.text.span import Line, Span


class BarItem(Struct, frozen=True):
    """A piece of text in the header, tab bar or footer, optionally clickable."""

    row: Line
    act: str = ""
    """Action for a click on the item, reported in ``Bar.Clicked``."""
    drop_order: int = 0
    """The order in which items are hidden if the bar is too narrow: 1 first. An item with 0 is truncated instead."""


class PlacedItem(Struct, frozen=True):
    """A piece of text in the header, tab bar or footer, with its x position and width."""

    item: BarItem
    x: int
    width: int


def place_items(left: Sequence[BarItem], right: Sequence[BarItem], width: int) -> list[PlacedItem]:
    """Positions the ``left`` and ``right`` items at the two ends of a one-line bar, ``width`` cells wide.

    If they do not fit, optional items are dropped in the order given by ``BarItem.drop_order``. If that is not enough,
    the left items are truncated first, then the right ones.
    """
    sizes = {id(item): line_width(item.row) for item in (*left, *right)}
    visible = [*left, *right]
    for item in sorted((item for item in visible if item.drop_order), key=lambda item: item.drop_order):
        if sum([sizes[id(other)] for other in visible]) <= width:
            break
        visible.remove(item)
    rights = [item for item in right if item in visible]
    start = max(0, width - sum([sizes[id(item)] for item in rights]))
    out: list[PlacedItem] = []
    for items, x, end in (([item for item in left if item in visible], 0, start), (rights, start, width)):
        for item in items:
            room = min(sizes[id(item)], end - x)
            if room > 0:
                out.append(PlacedItem(item, x, room))
                x += room
    return out


def bar_line(items: Sequence[PlacedItem]) -> Line:
    """Renders the positioned items of a bar, such as the header, as one line."""
    out: list[Span] = []
    at = 0
    for placed in items:
        if placed.x > at:
            out.append((" " * (placed.x - at), ""))
        out += cut_line(placed.item.row, placed.width)
        at = placed.x + placed.width
    return tuple(out)
