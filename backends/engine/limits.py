"""Timeouts for engine requests."""

from __future__ import annotations

import time
from collections.abc import Callable

from msgspec import Struct


class Timeouts(Struct, frozen=True):
    """Timeouts for Engine API requests, in seconds.

    ``write`` applies to requests that change something. It is long because, without quorum, the engine takes 10 to 20 s
    to report that such a request failed.
    """

    read: float = 10.0
    listing: float = 20.0
    write: float = 30.0
    stream: float = 15.0
    """Timeout for a stream's headers; the stream itself may stay idle forever."""
    events: float = 6.0
    """Timeout for the event stream's headers, which the engine sends before it looks up any events."""

    progress: float = 120.0
    """Timeout for a pull's headers, which the engine sends once the registry has responded."""


class Deadline:
    """A timeout of ``limit`` seconds that can be paused, for example while a response is downloading.

    ``excluded_time()`` must return the total number of seconds paused so far.
    """

    __slots__ = ("_end", "_excluded_time")

    def __init__(self, limit: float, excluded_time: Callable[[], float]) -> None:
        self._excluded_time = excluded_time
        self._end = time.monotonic() + limit - excluded_time()

    @property
    def left(self) -> float:
        """Remaining seconds; negative after the deadline."""
        return self._end + self._excluded_time() - time.monotonic()
