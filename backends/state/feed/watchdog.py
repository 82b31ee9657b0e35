"""Detects an unresponsive engine, and provides the status message to show while waiting for it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import NamedTuple

from backends.model.api import Engine
from backends.state.feed.clock import Clock
from backends.state.feed.engine_status import EngineStatus
from backends.state.feed.fetcher import Fetcher
from backends.util.errors import ApiError, BackendError, BadResponse, TimedOut

#: Seconds without data after which an engine is pinged.
IDLE_BEFORE_PING = 10.0
#: Replaces ``IDLE_BEFORE_PING`` while a query is in flight.
BUSY_BEFORE_PING = 4.0
#: Ping timeouts in seconds: until the engine is reported as unresponsive, and then until it counts as lost.
FIRST_PING_TIMEOUT, PING_TIMEOUT = 2.0, 5.0
NOT_RESPONDING = "The engine is not responding."
SLOW = "The connection to the engine is slow."
#: Receiving this many bytes over SSH during a ping means that a response is in transit. Keepalives alone are smaller.
_MIN_PROGRESS_BYTES = 1000


class _Received(NamedTuple):
    """Amount of data received from an engine so far."""

    read: int
    """Bytes received in complete responses and on streams."""
    parts: int
    """Number of chunks of response data received, including chunks of responses that are still incomplete."""
    shared_bytes: int
    """Bytes received over the underlying SSH connection, including those not consumed yet."""

    def more_than(self, before: _Received) -> bool:
        """Returns whether the engine has sent anything since ``before``. SSH keepalives do not count."""
        return self[:2] != before[:2] or self.shared_bytes - before.shared_bytes > _MIN_PROGRESS_BYTES


class EngineWatchdog:
    """Detects a hung Docker engine. Pings the engine whenever it has been silent or a request takes too long."""

    def __init__(
        self,
        engine: Engine,
        clock: Clock,
        status: EngineStatus,
        fetcher: Fetcher,
        on_change: Callable[[], None],
        min_idle: Callable[[], float] = lambda: 0.0,
    ) -> None:
        """Creates a watchdog that pings ``engine`` after ``IDLE_BEFORE_PING`` seconds without data.

        The ``min_idle`` callback can lengthen that delay by returning a higher number of seconds.
        """
        self._min_idle = min_idle
        self._engine, self._clock, self._status, self._fetcher = engine, clock, status, fetcher
        self._on_change = on_change
        self.problem = ""
        """A status message if the engine has missed a ping or the connection is slow; otherwise empty."""

    def _received(self) -> _Received:
        stats, shared = self._engine.request_stats, self._engine.shared
        return _Received(stats.bytes, stats.parts, shared.received if shared is not None else 0)

    async def ping(self, limit: float = PING_TIMEOUT) -> bool:
        """Pings the engine, and returns whether it is alive.

        Any data from the engine within ``limit`` seconds counts as alive, even an error or a response to a different
        request. Also returns ``True`` if the ping could not be sent because the SSH connection had no free session.
        """
        sent_at, before = self._clock.monotonic(), self._received()
        try:
            async with asyncio.timeout(2 * limit):
                await self._engine.call("GET", "/_ping", timeout=limit)
        except ApiError, BadResponse:
            pass
        except BackendError, TimeoutError:
            if self._received().more_than(before):
                self._fetcher.slow(sent_at)
                self._set_problem(SLOW)
                return True
            if self._engine.shared is None or not self._engine.shared.starved(sent_at):
                return False
        self._status.mark_alive()
        self._set_problem("")
        return True

    async def watch(self) -> None:
        """Pings the engine whenever it has been silent for a while. Raises ``TimedOut`` if two pings in a row fail.

        A hung engine keeps its connections open, so without a ping it would look like an idle engine.
        """
        while True:
            min_idle = self._min_idle()
            await self._clock.sleep(max(BUSY_BEFORE_PING / 2, min_idle / 10))
            idle = self._clock.monotonic() - self._status.last_seen
            waited = self._fetcher.longest_wait
            recently_active = idle < (BUSY_BEFORE_PING if waited else max(IDLE_BEFORE_PING, min_idle))
            if recently_active and waited < BUSY_BEFORE_PING and self.problem != SLOW:
                continue
            if await self.ping(FIRST_PING_TIMEOUT):
                continue
            self._set_problem(NOT_RESPONDING)
            if not await self.ping():
                raise unresponsive_error()

    def _set_problem(self, problem: str) -> None:
        if problem != self.problem:
            self.problem = problem
            self._on_change()


def unresponsive_error() -> TimedOut:
    return TimedOut("The engine stopped responding.", hint="It may be hung, or the connection may be broken.")
