"""The timeline chart widget, which has one row ("lane") for each node or service below a time axis.

Only the visible rows are rendered.
"""

from __future__ import annotations

from dataclasses import dataclass

from textual import events
from textual.message import Message
from textual.strip import Strip

from tui.text.span import Line
from tui.views.details.timeline.lanes import LaneChart, legend
from tui.widgets.paint import painter_of
from tui.widgets.scrolling import Scrolled


class LaneView(Scrolled, can_focus=True):
    """Shows the timeline chart: a time axis, the lanes, and a legend.

    The lanes scroll, while the axis and the legend stay in place.
    """

    BAR_TOP = 2

    class Resized(Message):
        """Posted when the widget is resized, so that the timeline page rebuilds the chart for the new width."""

    @dataclass
    class Clicked(Message):
        lane: int | None
        """Index of the clicked lane; ``None`` if the click was not on a lane."""
        cell: int | None
        """The clicked column, counted from the start of the time axis; ``None`` if it is left or right of the axis."""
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
        """Draws the timeline chart and highlights the row with index ``selected``.

        With ``reveal``, also scrolls that row into view if the selection or the widget's height has changed.
        """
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
