"""Finds the time at which the recorded state first reflects a Docker event.

An event is recorded before the affected object is fetched again. In between, a task that has failed still appears to be
running.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from backends.history.replay.periods import Spans
from backends.model import Event, Kind, Task
from backends.model.task import ENDED

if TYPE_CHECKING:
    from backends.history.recording.api import RecordedHistory

#: Maximum seconds by which a time is moved forward to show an event's effect.
MAX_LAG = 5.0
#: Seconds after an event within which any change of its object counts as its result. Tasks are matched by state.
_OBJECT_LAG = 2.0
#: Seconds that an event may take to reach the recorder, and by which two timestamps of one occurrence may differ.
_DELIVERY = 0.25
_MAX_EVENTS = 5000
_KINDS = {kind.value: kind for kind in (Kind.TASK, Kind.SERVICE, Kind.NODE, Kind.CONTAINER)}
#: Other events of a container, such as those of a health check's command, leave its state as it is.
_CONTAINER_CHANGES = ("create", "start", "die", "destroy", "pause", "unpause", "health_status")


class SettledTimes:
    """Finds the time in a recording at which the effect of a Docker event becomes visible in the recorded state.

    The methods read the recording synchronously, so do not call them on the event loop.
    """

    def __init__(self, recording: RecordedHistory, spans: Spans) -> None:
        self._recording, self._spans = recording, spans
        self._covered = (math.inf, math.inf)
        self._lags: Sequence[tuple[float, float]] = ()
        """(Time of an event, time at which its effect was recorded) for the events near ``_covered``, oldest first."""

    def showing(self, at: float) -> float:
        """Given the time of a Docker event, returns the time at which the recorded state shows the event's effect."""
        return self._settled(min(at + _DELIVERY, self._span_of(at)[1]))

    def adjacent_event(self, at: float, step: int) -> float | None:
        """Finds the next or previous Docker event, and returns the time at which the recorded state shows its effect.

        The search starts at the time ``at``. ``step`` is 1 to search forward, or -1 to search backward. Returns
        ``None`` if there are no more events in that direction.
        """
        recorded: float | None = at
        while recorded is not None and (recorded := self._recording.adjacent_event(recorded, step)) is not None:
            if ((settled := self._settled(recorded)) - at) * step > 0:
                return settled
        return None

    def _span_of(self, at: float) -> tuple[float, float]:
        return next(((start, end) for start, end in self._spans if start <= at <= end), (at, at))

    def _settled(self, at: float) -> float:
        """Advances the time ``at`` until the recorded state has caught up with all earlier Docker events.

        Events that occur in the skipped interval must be caught up with too. The time advances by at most ``MAX_LAG``
        seconds.
        """
        if not self._covered[0] <= at <= self._covered[1]:
            start, end = self._span_of(at)
            self._lags = sorted(self._read_lags(max(start, at - 2 * MAX_LAG), min(end, at + MAX_LAG)))
            self._covered = (max(start, at - MAX_LAG), at)
        settled = at
        for occurred, shown in self._lags:
            if occurred <= settled < shown <= at + MAX_LAG:
                settled = shown
        return settled

    def _read_lags(self, since: float, until: float) -> Iterator[tuple[float, float]]:
        events: defaultdict[Kind, defaultdict[str, list[Event]]] = defaultdict(lambda: defaultdict(list))
        for event in self._recording.events(since, until, _MAX_EVENTS):
            kind = _KINDS.get(event.type)
            if kind is not None and (kind is not Kind.CONTAINER or event.action.startswith(_CONTAINER_CHANGES)):
                events[kind][event.id].append(event)
        for kind, waiting in events.items():
            for at, id, version in self._recording.versions(kind, since, until):
                for event in tuple(waiting.get(id, ())):
                    if _is_result(event, at, version):
                        waiting[id].remove(event)
                        if at - event.at <= MAX_LAG:
                            yield event.at, at


def _is_result(event: Event, at: float, version: object) -> bool:
    """Returns whether a recorded version of a Docker object shows the effect of ``event``.

    ``event`` must be about the same object. ``version`` was recorded at the time ``at``. It is ``None`` if the object's
    removal was recorded instead.
    """
    if not isinstance(version, Task):
        return event.at <= at <= event.at + (MAX_LAG if event.type == "task" else _OBJECT_LAG)
    if event.action in ENDED:
        return version.is_over
    return event.action != "running" or version.state == "running" or version.is_over
