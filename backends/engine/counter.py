"""Traffic of one engine: the figures behind ``Budget``."""

from __future__ import annotations

import threading
import time
from types import MappingProxyType

from backends.api import Budget
from backends.engine.paths import family

#: Bytes a second below which an answer does not count as arriving: the engine itself hesitates.
_MIN_RATE = 1000.0


class Counter:
    """Counter of requests, of the bytes of their answers and of the time in which these arrive; thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._requests = 0
        self._bytes = 0
        self._by_path: dict[str, int] = {}
        self._arriving = self._arrived = 0.0
        self._parts = 0

    def request(self, method: str, path: str) -> None:
        """Counts a request; reads under their path, all others with the method before it."""
        name = family(path) if method == "GET" else f"{method} {family(path)}"
        with self._lock:
            self._requests += 1
            self._by_path[name] = self._by_path.get(name, 0) + 1

    def received(self, size: int) -> None:
        """Counts ``size`` bytes of a body."""
        with self._lock:
            self._bytes += size

    def arrived(self, since: float, size: int) -> None:
        """Counts ``size`` bytes that arrived just now, awaited since then in monotonic seconds. Time in which parts of
        several answers were awaited counts once."""
        self._parts += 1
        self._add_transfer_time(since, size / _MIN_RATE)

    def slow(self, since: float) -> None:
        """Notes that the connection was so slow since then that no answer could be expected."""
        self._add_transfer_time(since, float("inf"))

    def _add_transfer_time(self, since: float, max_seconds: float) -> None:
        now = time.monotonic()
        with self._lock:
            self._arriving += min(max(0.0, now - max(since, self._arrived)), max_seconds)
            self._arrived = now

    @property
    def arriving(self) -> float:
        """Seconds in which answers were arriving. Limits do not count them: slow is not gone."""
        return self._arriving

    @property
    def budget(self) -> Budget:
        with self._lock:
            return Budget(
                self._requests, self._bytes, MappingProxyType(dict(self._by_path)), self._arriving, self._parts
            )
