"""The time axis of the incident timeline: zooming, scrolling, and the labels of the tick marks."""

from __future__ import annotations

import math
import time
from collections.abc import Iterator

from msgspec import Struct

from tui.text.ago import day

_MINUTE, _HOUR, _DAY = 60, 3600, 86_400
#: Length of the time range that the timeline shows initially, in seconds.
DEFAULT_SPAN = 12 * _HOUR
#: How far back the timeline can go, in seconds.
MAX_SPAN = 7 * _DAY
#: The zoom levels, in seconds.
SPANS = (*(n * _MINUTE for n in (2, 5, 15, 30)), *(n * _HOUR for n in (1, 3, 6, 12, 24, 72)), MAX_SPAN)
_TICKS = (10, 15, 30, *(n * _MINUTE for n in (1, 2, 5, 10, 15, 30)), *(n * _HOUR for n in (1, 2, 3, 6, 12, 24, 48)))


class TimeWindow(Struct, frozen=True):
    """The time range that a timeline chart shows, in seconds since the epoch.

    Methods with a ``cells`` parameter convert between times and screen columns, for a chart that is ``cells`` columns
    wide.
    """

    start: float
    end: float

    @property
    def span(self) -> float:
        return self.end - self.start

    def cell_of(self, at: float, cells: int) -> int:
        """Returns the column of the timestamp ``at``, clamped to a chart that is ``cells`` columns wide."""
        return max(0, min(cells - 1, int((at - self.start) / self.span * cells)))

    def cells_of(self, start: float, end: float, cells: int) -> range:
        """Converts a period, from ``start`` to ``end``, to a range of chart columns. ``cells`` is the chart's width.

        Even a very short period gets one column. A period outside this time window gives an empty range.
        """
        if end < self.start or start > self.end:
            return range(0)
        return range(self.cell_of(start, cells), self.cell_of(max(start, end - 1e-3), cells) + 1)

    def period_of(self, cell: int, cells: int) -> TimeWindow:
        return TimeWindow(self.start + self.span * cell / cells, self.start + self.span * (cell + 1) / cells)

    def overlaps(self, start: float, end: float) -> bool:
        return bool(self.cells_of(start, end, 1))

    def shifted(self, seconds: float) -> TimeWindow:
        return TimeWindow(self.start + seconds, self.end + seconds)

    def within(self, latest: float) -> TimeWindow:
        """Returns this time window, shifted as little as possible to lie in the seven days before ``latest``."""
        start = max(latest - MAX_SPAN, min(self.start, latest - self.span))
        return TimeWindow(start, min(latest, start + self.span))

    def fitted(self, earliest: float) -> TimeWindow:
        """Returns a time window that is zoomed in to fit the data. ``earliest`` is the timestamp at which the data
        starts.

        The end of the window stays the same. Zooming happens only if it makes the window at least three times shorter;
        otherwise this returns ``self``.
        """
        span = next((span for span in SPANS[1:] if span >= 1.1 * (self.end - earliest)), math.inf)
        return TimeWindow(self.end - span, self.end) if span <= self.span / 3 else self

    def zoomed(self, step: int, at: float) -> TimeWindow:
        """Returns the time window at the next zoom level, centred on the timestamp ``at``.

        ``step`` is -1 to zoom in and 1 to zoom out. If there is no further level, the window is returned unchanged.
        """
        levels = [span for span in SPANS[::step] if (span - self.span) * step > 0.1 * self.span]
        return TimeWindow(at - levels[0] / 2, at + levels[0] / 2) if levels else self


def ticks(window: TimeWindow, cells: int) -> Iterator[tuple[int, str]]:
    """Yields (column, label) for each tick mark on a time axis that is ``cells`` columns wide.

    Tick marks are at round local times, such as ``14:30``. Midnight is labelled with the date.
    """
    seconds_per_cell = window.span / cells
    step = next((s for s in _TICKS if s >= seconds_per_cell * (10 if s < _MINUTE else 7.5)), _TICKS[-1])
    # UTC offsets are multiples of 15 minutes. A stride that divides 15 minutes therefore hits every round local time,
    # in any time zone and across a change of daylight saving time.
    stride = math.gcd(step, 15 * _MINUTE)
    for at in range(-int(-window.start // stride) * stride, int(window.end) + 1, stride):
        local = time.localtime(at)
        if (at + local.tm_gmtoff) % step == 0:
            is_midnight = (at + local.tm_gmtoff) % _DAY == 0
            label = day(at) if is_midnight else time.strftime("%H:%M:%S" if step < _MINUTE else "%H:%M", local)
            yield window.cell_of(at, cells), label
