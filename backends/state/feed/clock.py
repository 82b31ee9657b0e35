"""Time as a dependency, so that tests decide how fast it goes."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable
from typing import Protocol

#: Seconds between two parts of long work. A key needs several turns of the loop, so a single one is not enough.
YIELD_DELAY = 0.003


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
async def clock_timeout(clock: Clock, seconds: float, excluded_time: Callable[[], float]) -> AsyncIterator[None]:
    """Cancels the block and raises ``TimeoutError`` after so many seconds of ``clock``. Does not count the seconds by
    which ``spared`` grows meanwhile."""
    deadline = clock.monotonic() + seconds - excluded_time()
    cancel: Callable[[], object]

    def check() -> None:
        nonlocal cancel
        if (left := deadline + excluded_time() - clock.monotonic()) > 1e-6:
            cancel = clock.call_later(left, check)
        else:
            limit.reschedule(0)

    async with asyncio.timeout(None) as limit:
        cancel = clock.call_later(seconds, check)
        try:
            yield
        finally:
            cancel()


class WakeableTimer:
    """Timer that can be ended early."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._woken = asyncio.Event()

    def wake(self) -> None:
        """Ends the wait, or the next one."""
        self._woken.set()

    def clear(self) -> None:
        """Cancels an earlier ``ring``."""
        self._woken.clear()

    async def wait(self, seconds: float | None) -> None:
        """Waits until it is rung, for so many seconds at most; ``None`` is no limit."""
        cancel = None if seconds is None else self._clock.call_later(seconds, self.wake)
        try:
            await self._woken.wait()
        finally:
            if cancel is not None:
                cancel()
        self._woken.clear()
