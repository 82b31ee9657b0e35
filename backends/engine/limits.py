"""Time limits of an engine's answers."""

from __future__ import annotations

import time
from collections.abc import Callable

from msgspec import Struct


class Timeouts(Struct, frozen=True):
    """Limits in seconds. Without quorum a write hangs for 10 to 20 s before the engine reports that."""

    read: float = 10.0
    listing: float = 20.0
    write: float = 30.0
    stream: float = 15.0
    """Limit for the header of a stream; the stream itself may be quiet for ever."""
    events: float = 6.0
    """Limit for the header of the events, which an engine sends before it looks for any."""

    progress: float = 120.0
    """Limit for the header of a pull, which an engine sends when the registry has answered it."""

    def header(self, what: str) -> float:
        """Returns the limit for the header of a stream of ``events``, ``log``, ``statistics`` or ``progress``."""
        if what == "progress":
            return self.progress
        return min(self.events, self.stream) if what == "events" else self.stream


class Deadline:
    """End of ``limit`` seconds from now on, not counting the seconds by which ``spared`` grows meanwhile."""

    __slots__ = ("_end", "_excluded_time")

    def __init__(self, limit: float, excluded_time: Callable[[], float]) -> None:
        self._excluded_time = excluded_time
        self._end = time.monotonic() + limit - excluded_time()

    @property
    def left(self) -> float:
        """Remaining seconds; negative once it is over."""
        return self._end + self._excluded_time() - time.monotonic()
