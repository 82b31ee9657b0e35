"""Traffic counters of one engine, from which ``Budget`` is built."""

from __future__ import annotations

import threading
import time
from types import MappingProxyType

from backends.api import Budget
from backends.engine.paths import family

#: Rate in bytes per second below which time does not count as transfer time: the engine itself is stalling.
_MIN_RATE = 1000.0


class Counter:
    """Thread-safe counter of requests, response bytes and transfer time."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._requests = 0
        self._bytes = 0
        self._by_path: dict[str, int] = {}
        self._arriving = self._arrived = 0.0
        self._parts = 0

    def request(self, method: str, path: str) -> None:
        """Counts a request by its path; methods other than GET are prefixed to the path."""
        name = family(path) if method == "GET" else f"{method} {family(path)}"
        with self._lock:
            self._requests += 1
            self._by_path[name] = self._by_path.get(name, 0) + 1

    def received(self, size: int) -> None:
        """Counts ``size`` bytes of a body."""
        with self._lock:
            self._bytes += size

    def arrived(self, since: float, size: int) -> None:
        """Records ``size`` bytes that just arrived, awaited from monotonic time ``since``.

        Overlapping waits for several responses count once.
        """
        self._parts += 1
        self._add_transfer_time(since, size / _MIN_RATE)

    def slow(self, since: float) -> None:
        """Records that the connection has been too slow for any response from ``since`` until now."""
        self._add_transfer_time(since, float("inf"))

    def _add_transfer_time(self, since: float, max_seconds: float) -> None:
        now = time.monotonic()
        with self._lock:
            self._arriving += min(max(0.0, now - max(since, self._arrived)), max_seconds)
            self._arrived = now

    @property
    def arriving(self) -> float:
        """Seconds spent receiving responses. Timeouts exclude them, so a slow link is not mistaken for a dead one."""
        return self._arriving

    @property
    def budget(self) -> Budget:
        with self._lock:
            return Budget(
                self._requests, self._bytes, MappingProxyType(dict(self._by_path)), self._arriving, self._parts
            )
