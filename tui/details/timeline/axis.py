"""The visible period of a timeline: zooming, panning and the labels of the time axis."""

from __future__ import annotations

import math
import time
from collections.abc import Iterator

from msgspec import Struct

from tui.text.ago import day

_MINUTE, _HOUR, _DAY = 60, 3600, 86_400
#: Seconds that the timeline shows at first.
DEFAULT_SPAN = 12 * _HOUR
#: Seconds that the timeline reaches back at most.
MAX_SPAN = 7 * _DAY
#: The zoom levels, in seconds.
SPANS = (*(n * _MINUTE for n in (2, 5, 15, 30)), *(n * _HOUR for n in (1, 3, 6, 12, 24, 72)), MAX_SPAN)
_TICKS = (10, 15, 30, *(n * _MINUTE for n in (1, 2, 5, 10, 15, 30)), *(n * _HOUR for n in (1, 2, 3, 6, 12, 24, 48)))


class TimeWindow(Struct, frozen=True):
    """A period in seconds since the epoch, which is drawn in a number of cells."""

    start: float
    end: float

    @property
    def span(self) -> float:
        return self.end - self.start

    def cell_of(self, at: float, cells: int) -> int:
        """Returns the cell that contains ``at``, or the nearest one."""
        return max(0, min(cells - 1, int((at - self.start) / self.span * cells)))

    def cells_of(self, start: float, end: float, cells: int) -> range:
        """Returns the cells that a period touches. However short it is, it gets one."""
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
        """Moves the window as little as possible into the week before ``latest``."""
        start = max(latest - MAX_SPAN, min(self.start, latest - self.span))
        return TimeWindow(start, min(latest, start + self.span))

    def fitted(self, earliest: float) -> TimeWindow:
        """Zooms in on the end of the window, if the time from ``earliest`` on is only a small part of it."""
        span = next((span for span in SPANS[1:] if span >= 1.1 * (self.end - earliest)), math.inf)
        return TimeWindow(self.end - span, self.end) if span <= self.span / 3 else self

    def zoomed(self, step: int, at: float) -> TimeWindow:
        """Returns the next shorter (``step`` -1) or longer (1) period with ``at`` in its middle, if there is one."""
        levels = [span for span in SPANS[::step] if (span - self.span) * step > 0.1 * self.span]
        return TimeWindow(at - levels[0] / 2, at + levels[0] / 2) if levels else self


def ticks(window: TimeWindow, cells: int) -> Iterator[tuple[int, str]]:
    """Yields the cell and the label of round local times. Midnight is labelled with its date."""
    seconds_per_cell = window.span / cells
    step = next((s for s in _TICKS if s >= seconds_per_cell * (10 if s < _MINUTE else 7.5)), _TICKS[-1])
    # Strides that divide 15 minutes find the round times in every zone, and across a change of daylight saving time.
    stride = math.gcd(step, 15 * _MINUTE)
    for at in range(-int(-window.start // stride) * stride, int(window.end) + 1, stride):
        local = time.localtime(at)
        if (at + local.tm_gmtoff) % step == 0:
            is_midnight = (at + local.tm_gmtoff) % _DAY == 0
            label = day(at) if is_midnight else time.strftime("%H:%M:%S" if step < _MINUTE else "%H:%M", local)
            yield window.cell_of(at, cells), label
