"""Scrolling view of pre-rendered lines, used for details, help, topology, YAML and other text pages."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from textual import events
from textual.geometry import Region, Size
from textual.message import Message
from textual.strip import Strip

from tui.text.fit import line_width, without_head
from tui.text.search import CURRENT, HIT, Match, find, marked
from tui.text.span import Line, restyle
from tui.widgets.paint import painter_of
from tui.widgets.scrolling import Scrolled, lines_for_step

#: Cells per horizontal scroll step.
HORIZONTAL_STEP = 8


class LinesView(Scrolled, can_focus=True):
    """Scrollable, searchable view of styled lines.

    It does not wrap text: the caller must wrap the lines to ``text_width``.
    """

    DEFAULT_CSS = "LinesView { width: 1fr; height: 1fr; }"

    class Resized(Message):
        """Posted when the view is resized, so that the page containing it can wrap the lines to the new width."""

    @dataclass
    class Clicked(Message):
        """Posted when a line is clicked; ``index`` is its position among all lines."""

        view: LinesView
        index: int

    def __init__(self, *, margin: int = 1, id: str | None = None) -> None:
        super().__init__(id=id)
        self._margin = margin
        self._lines: tuple[Line, ...] = ()
        self._stale = False
        self._left = 0
        self._screen: list[Line] = []
        self._fits = Size(0, 0)
        """The widget size for which the rows were last laid out."""
        self._needle = ""
        self._matches: list[Match] = []
        self._current = -1

    @property
    def text_width(self) -> int:
        """The width available for text: the widget's width minus the left margin, a space and the scroll bar."""
        return max(0, self.size.width - self._margin - 2)

    @property
    def lines(self) -> Sequence[Line]:
        return self._lines

    @property
    def top(self) -> int:
        """Index of the first visible line."""
        return self._scroll.top

    @property
    def matches(self) -> int:
        return len(self._matches)

    @property
    def current(self) -> int:
        """The 1-based number of the current search match, or 0 if there is none."""
        return self._current + 1

    def show(self, lines: Sequence[Line], *, keep: bool = True, stale: bool = False) -> None:
        """Sets the lines, and redraws only the rows that differ.

        ``keep`` preserves the scroll position; pass ``False`` when showing a different object. ``stale`` dims all text,
        to show that it is out of date.
        """
        if keep and stale == self._stale and lines == self._lines and self._fits == self.size:
            return
        self._lines = tuple(lines)
        self._stale = stale
        if not keep:
            self._scroll.top = self._left = 0
        if self._needle:
            at = self._matches[self._current] if self._current >= 0 else None
            self._matches = find(self._lines, self._needle)
            self._current = next((index for index, match in enumerate(self._matches) if at and match >= at), -1)
            if self._current < 0 and self._matches:
                self._current = len(self._matches) - 1 if at else 0
        self._sync()

    def move(self, step: str) -> None:
        """Scrolls by one step. Raises ``LookupError`` for an unknown step.

        ``step`` is ``up``, ``down``, ``page-up``, ``page-down``, ``home``, ``end``, ``left`` or ``right``.
        """
        by = lines_for_step(step, self._scroll.height)
        if by is not None:
            self._scroll.top += by
        elif step in ("home", "end"):
            self._scroll.top = 0 if step == "home" else len(self._lines)
        elif step in ("left", "right"):
            widest = max((line_width(line) for line in self._lines), default=0)
            max_left = max(0, widest - self.text_width)
            self._left = max(0, min(max_left, self._left + (HORIZONTAL_STEP if step == "right" else -HORIZONTAL_STEP)))
        else:
            raise LookupError(step)
        self._sync()

    def reveal(self, line: int) -> None:
        """Scrolls as little as possible to make a line visible."""
        self._scroll.reveal(line, line + 1)
        self._sync()

    def search(self, needle: str) -> int:
        """Highlights all matches of ``needle`` and returns their count.

        Scrolls to the first match at or below the top of the view. The search is case-sensitive only if ``needle``
        contains an uppercase letter. An empty ``needle`` ends the search. Repeating the same search, even on new text,
        keeps the current match and does not scroll.
        """
        repeated = needle == self._needle
        at = self._matches[self._current] if repeated and 0 <= self._current < len(self._matches) else None
        self._needle = needle
        self._matches = find(self._lines, needle)
        if at in self._matches:
            self._current = self._matches.index(at)
            self._sync()
            return len(self._matches)
        self._current = next((index for index, match in enumerate(self._matches) if match.row >= self._scroll.top), -1)
        if self._current < 0 and self._matches:
            self._current = 0
        if repeated:
            self._sync()
        else:
            self._to_match()
        return len(self._matches)

    def step(self, by: int) -> int:
        """Moves to the next (``by=1``) or previous (``by=-1``) search match, wrapping around.

        Returns the match's 1-based number, or 0 if there are no matches.
        """
        if self._matches:
            self._current = (self._current + by) % len(self._matches)
            self._to_match()
        return self.current

    def _to_match(self) -> None:
        if self._current >= 0:
            row = self._matches[self._current].row
            if not self._scroll.top <= row < self._scroll.top + self._scroll.height:
                # Leave some context above the match.
                self._scroll.top = row - self._scroll.height // 3
        self._sync()

    def _line_count(self) -> int:
        return len(self._lines)

    def _scrolled(self) -> None:
        self._sync()

    # Drawing

    def _compose_screen(self) -> list[Line]:
        scroll = self._scroll
        visible = range(scroll.top, min(scroll.top + scroll.height, len(self._lines)))
        highlights: dict[int, list[tuple[int, int, str]]] = {}
        for index, match in enumerate(self._matches):
            if match.row in visible:
                style = CURRENT if index == self._current else HIT
                highlights.setdefault(match.row, []).append((match.start, match.end, style))
        out: list[Line] = []
        for row in visible:
            line = self._lines[row]
            if self._stale:
                line = restyle(line, "muted")
            out.append(marked(line, highlights[row]) if row in highlights else line)
        return out

    def _sync(self) -> None:
        """Draws the rows that differ from what is on the screen."""
        old, bars = self._screen, self._thumb
        self._fit()
        self.refresh_rows(old, self._screen, (bars, self._thumb))

    def _fit(self) -> None:
        """Lays out all rows for the current size."""
        self._fits = self.size
        self._scroll.height = self._fits.height
        self._scroll.clamp(len(self._lines))
        new = self._compose_screen()
        if self._left:
            new = [without_head(line, self._left) for line in new]
        self._screen = new
        self._thumb = self._scroll.thumb(len(self._lines))

    def render_lines(self, crop: Region) -> list[Strip]:
        """Renders the visible lines. After a resize, redoes the layout first, so that the first frame is correct."""
        if self._fits != self.size:
            self._fit()
        return super().render_lines(crop)

    def render_line(self, y: int) -> Strip:
        painter, width = painter_of(self), self._fits.width
        line: Line = ((" " * self._margin, ""), *self._screen[y]) if y < len(self._screen) else ()
        edge = ("▕" if y in self._thumb else " ", "line") if self._thumb else None
        return painter.strip(line, width, edge=edge)

    def on_resize(self, event: events.Resize) -> None:
        """Posts ``Resized``, so that the page or pane containing this widget renders new lines for the new width."""
        if self._fits != self.size:
            self._screen = []
            self._sync()
            self.refresh()
        self.post_message(self.Resized())

    # Mouse

    def on_click(self, event: events.Click) -> None:
        """Posts a ``Clicked`` message for the line under the mouse pointer."""
        row = self._scroll.top + event.y
        if row < len(self._lines) and not self._on_bar(event.x):
            self.post_message(self.Clicked(self, row))
