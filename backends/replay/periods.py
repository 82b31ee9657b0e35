"""Looks up times within the periods that a recording covers. Does no I/O."""

from __future__ import annotations

import re
from collections.abc import Sequence

from backends.state.time_input import parse_time

#: (start, end) of each period in which the recorder was running, oldest first.
Spans = Sequence[tuple[float, float]]

_DAY = 86_400
_TIME_OF_DAY = re.compile(r"\d\d?:\d\d(:\d\d)?", re.ASCII)


def nearest_recorded(spans: Spans, at: float, direction: int = 0) -> float:
    """Returns ``at`` if it lies within one of the recorded periods ``spans``, otherwise the nearest time that does.

    A ``direction`` of 1 prefers the next recorded time and -1 the previous one, even if the other is nearer. ``spans``
    must not be empty.
    """
    if any(start <= at <= end for start, end in spans):
        return at
    sides = [side for side in around(spans, at) if side is not None]
    if direction:
        return sides[-1] if direction > 0 else sides[0]
    return min(sides, key=lambda side: abs(side - at))


def around(spans: Spans, at: float) -> tuple[float | None, float | None]:
    """Returns (last recorded time before ``at``, first recorded time after it), for a time that was not recorded."""
    return (
        max((end for _, end in spans if end < at), default=None),
        min((start for start, _ in spans if start > at), default=None),
    )


def resolve_time(text: str, now: float, spans: Spans = (), shown: float | None = None, *, file: bool = False) -> float:
    """Parses a time that the user typed, such as ``14:32``, into a Unix time. Raises ``ValueError``.

    During a replay, ``shown`` is the time on screen and ``spans`` are the recorded periods. A time of day without a
    date then means the nearest such time within the recording.

    Set ``file`` when replaying an exported file. Durations and weekdays then count back from the end of the file, and
    only ``today`` and ``yesterday`` are relative to ``now``.
    """
    if not spans or shown is None:
        return parse_time(text, now)
    first, last = spans[0][0], spans[-1][1]
    if _TIME_OF_DAY.fullmatch(text.strip()):
        days = [parse_time(text, max(2 * _DAY, shown + offset)) for offset in (-_DAY, 0, _DAY)]
        return min(days, key=lambda at: (max(first - at, at - last, 0.0), abs(at - shown)))
    return parse_time(text, last if file and not text.lower().lstrip().startswith(("today", "yesterday")) else now)
