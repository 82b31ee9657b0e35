"""The widget that shows the lanes of a timeline below their time axis. It renders only the visible lanes."""

from __future__ import annotations

from dataclasses import dataclass

from textual import events
from textual.message import Message
from textual.strip import Strip

from tui.details.timeline.lanes import LaneChart, legend
from tui.text.span import Line
from tui.widgets.paint import painter_of
from tui.widgets.scrolling import Scrolled


class LaneView(Scrolled, can_focus=True):
    """Shows the time axis, the lanes and the legend. Only the lanes scroll."""

    BAR_TOP = 2

    class Resized(Message):
        """Posted when the chart must be built for another width."""

    @dataclass
    class Clicked(Message):
        lane: int | None
        """``None`` outside the lanes."""
        cell: int | None
        """``None`` outside the time axis."""
        twice: bool

    def __init__(self, *, id: str | None = None) -> None:
        super().__init__(id=id)
        self._chart: LaneChart | None = None
        self._selected = 0
        self._revealed: tuple[int, int] | None = None
        self._screen: list[Line] = []

    @property
    def page_size(self) -> int:
        return self._scroll.height

    def show(self, chart: LaneChart, selected: int, *, reveal: bool) -> None:
        """Draws the chart. With ``reveal``, scrolls to the ``selected`` lane when that or the height changes."""
        self._chart, self._selected = chart, selected
        if not reveal:
            self._revealed = None
        elif self._revealed != (selected, self.size.height):
            self._revealed = (selected, self.size.height)
            self._sync(reveal=True)
            return
        self._sync()

    def _line_count(self) -> int:
        return len(self._chart.lanes) if self._chart else 0

    def _scrolled(self) -> None:
        self._sync()

    def _sync(self, *, reveal: bool = False) -> None:
        chart, scroll, (width, height) = self._chart, self._scroll, self.size
        if chart is None:
            return
        foot = legend(width - 4, chart.ctx.ascii)[: max(0, height - self.BAR_TOP - 1)]
        room = max(1, height - self.BAR_TOP - len(foot))
        if room != scroll.height:
            scroll.top, scroll.height = 0, room
        if reveal:
            scroll.reveal(self._selected, self._selected + 1)
        scroll.clamp(len(chart.lanes))
        rows = [
            chart.row(history, selected=index == self._selected, focused=self.has_focus)
            for index, history in enumerate(chart.lanes[scroll.top : scroll.top + room], scroll.top)
        ]
        old, old_thumb = self._screen, self._thumb
        self._screen = [*chart.head(), *rows, *[()] * (room - len(rows)), *[(("  ", ""), *row) for row in foot]]
        self._thumb = scroll.thumb(len(chart.lanes))
        self.refresh_rows(old, self._screen, (old_thumb, self._thumb), top=self.BAR_TOP)

    def render_line(self, y: int) -> Strip:
        edge = ("▕", "line") if y - self.BAR_TOP in self._thumb else None
        return painter_of(self).strip(self._screen[y] if y < len(self._screen) else (), self.size.width, edge=edge)

    def on_resize(self) -> None:
        self.post_message(self.Resized())

    def watch_has_focus(self, has_focus: bool) -> None:
        super().watch_has_focus(has_focus)
        self._sync()

    def on_click(self, event: events.Click) -> None:
        chart, row = self._chart, event.y - self.BAR_TOP
        if chart is not None and row < self._scroll.height and not self._on_bar(event.x):
            lane, cell = self._scroll.top + row, event.x - chart.left
            on_lane = row >= 0 and lane < len(chart.lanes)
            self.post_message(
                self.Clicked(lane if on_lane else None, cell if 0 <= cell < chart.cells else None, event.chain == 2)
            )
