"""Base class of widgets that draw line by line and repaint only what changed."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Self

from textual.geometry import Region, Size
from textual.strip import Strip
from textual.widget import Widget


class CachedWidget(Widget):
    """Widget that caches its rendered lines until ``refresh`` is called.

    This saves work, because Textual often asks again for lines that have not changed.
    """

    ALLOW_SELECT = False

    def __init__(self, *, id: str | None = None) -> None:
        self._strips: dict[int, Strip] = {}
        self._painted_for = Size(0, 0)
        super().__init__(id=id)

    @property
    def size(self) -> Size:
        """The widget's size. It equals ``region.size``, because the widget has no border or padding."""
        return self.region.size

    def refresh(self, *regions: Region, repaint: bool = True, layout: bool = False, recompose: bool = False) -> Self:
        """Invalidates the cached lines of the given regions, or all of them."""
        if not regions:
            self._strips.clear()
        for region in regions:
            for y in region.line_range:
                self._strips.pop(y, None)
        return super().refresh(*regions, repaint=repaint, layout=layout, recompose=recompose)

    def refresh_rows(
        self, old: Sequence[Any], new: Sequence[Any], bars: tuple[range, range] = (range(0), range(0)), top: int = 0
    ) -> None:
        """Repaints only the rows whose content or scroll bar cell has changed.

        ``old`` and ``new`` hold the content of each row before and after the change. ``bars`` holds the rows of the
        scroll bar's thumb before and after the change. ``top`` is the widget row at which the scroll bar starts.
        """
        (width, room), height = self.size, max(len(old), len(new))
        if not width or not room:
            self.refresh()  # the widget has no size yet, so clear the whole cache
            return
        dirty = {y for y in range(height) if y >= len(old) or y >= len(new) or old[y] != new[y]}
        before, after = bars
        if before != after:
            dirty.update(y + top for y in range(height) if (y in before) != (y in after))
            if bool(before) != bool(after):
                dirty.update(range(height))
        start: int | None = None
        for y in range(height + 1):
            if y in dirty and start is None:
                start = y
            elif y not in dirty and start is not None:
                self.refresh(Region(0, start, width, y - start))
                start = None

    def notify_style_update(self) -> None:
        self._strips.clear()
        super().notify_style_update()

    def render_lines(self, crop: Region) -> list[Strip]:
        """Returns the widget's lines from its cache, rendering those that are missing.

        Textual's styles and filters are skipped, because applying them would copy every line. ``Painter`` makes them
        unnecessary: it has already adapted the colours and characters to the terminal.
        """
        size, strips = self.size, self._strips
        if size != self._painted_for:
            self._painted_for = size
            strips.clear()
        for y in crop.line_range:
            if y not in strips:
                strips[y] = self.render_line(y)
        lines = [strips[y] for y in crop.line_range]
        return lines if crop.width == size.width else [line.crop(crop.x, crop.right) for line in lines]
