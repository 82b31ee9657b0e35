"""Parses the time that the user wants to replay, and checks it against the periods that a recording covers.

This module does no I/O.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from backends.util.time_input import parse_time

#: (start, end) of each period in which the recorder was running, oldest first.
Spans = Sequence[tuple[float, float]]

_DAY = 86_400
_TIME_OF_DAY = re.compile(r"\d\d?:\d\d(:\d\d)?", re.ASCII)


def nearest_recorded(spans: Spans, at: float, direction: int = 0) -> float:
    """Returns the time closest to ``at`` for which the cluster's history was recorded.

    ``spans`` lists the recorded periods, and must not be empty. If ``at`` falls between two periods, ``direction``
    chooses between them: 1 for the later period, -1 for the earlier one, and 0 for the nearer one.
    """
    if any(start <= at <= end for start, end in spans):
        return at
    sides = [side for side in around(spans, at) if side is not None]
    if direction:
        return sides[-1] if direction > 0 else sides[0]
    return min(sides, key=lambda side: abs(side - at))


def around(spans: Spans, at: float) -> tuple[float | None, float | None]:
    """Returns the start and end of the gap in a recording that contains the time ``at``.

    ``spans`` lists the recorded periods. The start is ``None`` if nothing was recorded before ``at``. The end is
    ``None`` if nothing was recorded after ``at``.
    """
    return (
        max((end for _, end in spans if end < at), default=None),
        min((start for start, _ in spans if start > at), default=None),
    )


def resolve_time(text: str, now: float, spans: Spans = (), shown: float | None = None, *, file: bool = False) -> float:
    """Parses a time that the user typed, such as ``14:32``, into a Unix time. Raises ``ValueError``.

    During a replay, ``shown`` is the time on screen and ``spans`` lists the recorded periods. If the user typed no
    date, a date within the recording is preferred. Among several such dates, the one closest to ``shown`` is chosen.

    Set ``file`` when replaying an exported file. Durations and weekdays then count back from the end of the file. Only
    ``today`` and ``yesterday`` remain relative to ``now``.
    """
    if not spans or shown is None:
        return parse_time(text, now)
    first, last = spans[0][0], spans[-1][1]
    if _TIME_OF_DAY.fullmatch(text.strip()):
        days = [parse_time(text, max(2 * _DAY, shown + offset)) for offset in (-_DAY, 0, _DAY)]
        return min(days, key=lambda at: (max(first - at, at - last, 0.0), abs(at - shown)))
    return parse_time(text, last if file and not text.lower().lstrip().startswith(("today", "yesterday")) else now)
