"""Time as a dependency, so that tests decide how fast it goes."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable
from typing import Protocol

#: Seconds between two parts of long work. A key needs several turns of the loop, so a single one is not enough.
BREATH = 0.003


class Clock(Protocol):
    """Time source of the state layer."""

    def time(self) -> float:
        """Seconds since the epoch."""

    def monotonic(self) -> float:
        """Seconds that never go back; for intervals."""

    async def sleep(self, seconds: float) -> None:
        """Waits."""

    def call_later(self, seconds: float, call: Callable[[], object]) -> Callable[[], object]:
        """Calls after so many seconds; returns a function that cancels this. Hundreds of feeds wait all the time, and a
        task that sleeps costs several times as much."""


class SystemClock:
    def time(self) -> float:
        return time.time()

    def monotonic(self) -> float:
        return time.monotonic()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def call_later(self, seconds: float, call: Callable[[], object]) -> Callable[[], object]:
        return asyncio.get_running_loop().call_later(seconds, call).cancel


@contextlib.asynccontextmanager
async def within(clock: Clock, seconds: float, spared: Callable[[], float]) -> AsyncIterator[None]:
    """Cancels the block and raises ``TimeoutError`` after so many seconds of ``clock``. Does not count the seconds by
    which ``spared`` grows meanwhile."""
    deadline = clock.monotonic() + seconds - spared()
    cancel: Callable[[], object]

    def look() -> None:
        nonlocal cancel
        if (left := deadline + spared() - clock.monotonic()) > 1e-6:
            cancel = clock.call_later(left, look)
        else:
            limit.reschedule(0)

    async with asyncio.timeout(None) as limit:
        cancel = clock.call_later(seconds, look)
        try:
            yield
        finally:
            cancel()


class Alarm:
    """Timer that can be ended early."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._over = asyncio.Event()

    def ring(self) -> None:
        """Ends the wait, or the next one."""
        self._over.set()

    def clear(self) -> None:
        """Cancels an earlier ``ring``."""
        self._over.clear()

    async def wait(self, seconds: float | None) -> None:
        """Waits until it is rung, for so many seconds at most; ``None`` is no limit."""
        cancel = None if seconds is None else self._clock.call_later(seconds, self.ring)
        try:
            await self._over.wait()
        finally:
            if cancel is not None:
                cancel()
        self._over.clear()
