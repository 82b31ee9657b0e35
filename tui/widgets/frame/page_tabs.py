"""The tabs of related views, which take the place of a page's name in its title rule."""

from __future__ import annotations

from msgspec import Struct

from tui.text.fit import cut_line, line_width
from tui.text.span import Line
from tui.views.catalog import VIEWS

#: Cells of a title rule that are left to the line and the padding.
_FRAME = 9


class PageTabs(Struct, frozen=True):
    views: tuple[str, ...] = ()
    current: str = ""
    keys: str = ""

    def title(self, left: Line, right: Line, width: int) -> tuple[Line, Line]:
        """Replaces the first span of ``left`` with one span for each tab, and shortens ``right`` to fit.

        The other tabs give way to the rest of ``left``, such as a filter.
        """
        if not self.views:
            return left, right
        current = (f"[{VIEWS[self.current].label}]", "")
        labels = (current if view == self.current else (f" {VIEWS[view].label} ", "muted") for view in self.views)
        tabs = (*labels, (f" {self.keys}".rstrip(), "accent"), *left[1:])
        room = width - _FRAME - line_width(tabs)
        if room < min(line_width(right), width if left[1:] else 20):
            return (current, *left[1:]), right
        # Three spaces separate the parts of ``right``. The last ones, such as the sort order, matter least.
        ends = (at for at, (text, _) in enumerate(right) if text[:3] == " " * 3)
        for end in sorted(ends, reverse=True):
            right = right[:end] if line_width(right) > room else right
        return tabs, cut_line(right, room, "w")

    def view_at(self, left: Line, x: int) -> str:
        """Returns the other tab at cell ``x`` of the result of ``title``, if any."""
        for view, (text, _) in zip(self.views, left, strict=False):
            if 0 <= x < len(text) and text.strip() == VIEWS[view].label:
                return view
            x -= len(text)
        return ""
