"""Counts the API requests, response bytes and transfer time of one engine connection."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator
from types import MappingProxyType

from backends.engine.paths import path_template
from backends.model.api import RequestStats

#: Slowest plausible download rate in bytes per second. Any further delay is blamed on the engine, not the network.
_MIN_RATE = 1000.0


class Counter:
    """Counter of requests, response bytes and transfer time. Update it only on the event loop."""

    def __init__(self) -> None:
        self._bytes = 0
        self._by_path: dict[str, int] = {}
        self._arriving = self._arrived = 0.0
        self._parts = 0
        self._decoding_since: list[float] = []

    def request(self, method: str, path: str) -> None:
        """Counts one API request under its endpoint, such as ``/services``.

        For methods other than GET, the endpoint is prefixed with the method, as in ``POST /services/create``.
        """
        name = path_template(path) if method == "GET" else f"{method} {path_template(path)}"
        self._by_path[name] = self._by_path.get(name, 0) + 1

    def received(self, size: int) -> None:
        """Adds ``size`` to the count of response body bytes."""
        self._bytes += size

    def arrived(self, since: float, size: int) -> None:
        """Adds the time spent downloading ``size`` bytes to the transfer time, which request timeouts do not count.

        ``since`` is the ``time.monotonic()`` value at which the download began. The added time is at most ``size /
        _MIN_RATE`` seconds, so a stalled engine still times out.
        """
        self._parts += 1
        self._add_transfer_time(since, size / _MIN_RATE)

    def slow(self, since: float) -> None:
        """Adds a delay caused by a slow connection to the transfer time, which request timeouts do not count.

        ``since`` is the ``time.monotonic()`` value at which the delay began.
        """
        self._add_transfer_time(since, float("inf"))

    @contextlib.contextmanager
    def decoding(self) -> Iterator[None]:
        """Adds the time in the block to the transfer time as it passes. Decoding gives way to keys, so may be slow."""
        self._decoding_since.append(since := time.monotonic())
        try:
            yield
        finally:
            self._decoding_since.remove(since)
            self.slow(since)

    def _add_transfer_time(self, since: float, max_seconds: float) -> None:
        now = time.monotonic()
        self._arriving += min(max(0.0, now - max(since, self._arrived)), max_seconds)
        self._arrived = now

    @property
    def arriving(self) -> float:
        """Total seconds spent receiving responses.

        Request timeouts are extended by this time, so that a response that is still arriving over a slow connection
        does not time out.
        """
        if self._decoding_since:
            self.slow(self._decoding_since[0])
        return self._arriving

    @property
    def request_stats(self) -> RequestStats:
        by_path = MappingProxyType(dict(self._by_path))
        return RequestStats(sum(by_path.values()), self._bytes, by_path, self.arriving, self._parts)
