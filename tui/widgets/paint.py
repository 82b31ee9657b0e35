"""Converts the app's styled lines, tuples of (text, style), to the ``Strip`` objects that Textual draws."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cache

from rich.segment import Segment
from textual.strip import Strip
from textual.widget import Widget

from tui.text.exact import exact_line
from tui.text.look.tokens import ColorMode, Palette, palette
from tui.text.span import Line, Span

#: Maximum number of cached strips, about 4 kB each. Enough for a few 200x60 screens, including highlighted rows.
_CACHE_SIZE = 384


class AcyclicStrip(Strip):
    """A strip without a reference cycle. ``Strip.divide`` caches ``self``, so only a collection could free it."""

    __slots__ = ()

    def divide(self, cuts: Iterable[int]) -> Sequence[Strip]:
        inside = [cut for cut in cuts if cut <= self.cell_length]
        return [self] if inside == [self.cell_length] else super().divide(inside)


class Painter:
    """Converts styled lines to Textual ``Strip`` objects in the current theme, and caches the results.

    The app's instance is ``app.painter``, which is replaced when the theme changes.
    """

    def __init__(self, palette: Palette, ascii: bool = False) -> None:
        self.palette = palette
        self.ascii = ascii
        self.painted = 0
        """Number of cache misses, for tests."""
        self._strips: dict[tuple[Line, int, str, Span | None], Strip] = {}

    def strip(self, row: Line, width: int, base: str = "", edge: Span | None = None) -> Strip:
        """Converts ``row`` to a Textual ``Strip`` that is safe to print and exactly ``width`` cells wide.

        ``base`` is the default style of the whole row, such as ``"muted on_surf"``. The background defaults to
        ``on_bg``. ``edge`` replaces the last cells, to draw a scroll bar.

        Results are cached: the same arguments return the same object, so callers may compare with ``is``.
        """
        key = (row, width, base, edge)
        strips = self._strips
        cached = strips.get(key)
        if cached is None:
            if len(strips) >= _CACHE_SIZE:
                # Dicts are ordered: evict the older half. This is cheaper than moving an entry on every hit.
                for old in list(strips)[: _CACHE_SIZE // 2]:
                    del strips[old]
            cached = strips[key] = self._paint(row, width, base, edge)
        return cached

    def blank(self, width: int, base: str = "") -> Strip:
        return self.strip((), width, base)

    def _paint(self, row: Line, cells: int, base: str, edge: Span | None) -> Strip:
        self.painted += 1
        resolve = self.palette.resolve
        spans = exact_line(row, cells, base, edge, self.ascii)
        return AcyclicStrip([Segment(text, resolve(style)) for text, style in spans], cells)


@cache
def _default_painter() -> Painter:
    return Painter(palette(ColorMode()))


def painter_of(widget: Widget) -> Painter:
    """Returns the app's ``Painter``, which converts styled lines to Textual's format in the current theme.

    If the widget's app has no painter, returns a default painter with the dark theme.
    """
    painter = getattr(widget.app, "painter", None)
    return painter if isinstance(painter, Painter) else _default_painter()
