"""Injectable clock, so that tests control time."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator, Callable
from typing import Protocol

#: Seconds to pause between batches of long work. A key press needs several loop iterations, so yielding once is not
#: enough.
YIELD_DELAY = 0.003


class Clock(Protocol):
    """Source of time and timers, which tests replace with a fake clock."""

    def time(self) -> float:
        """Seconds since the epoch."""

    def monotonic(self) -> float:
        """Monotonic time in seconds, for measuring intervals."""

    async def sleep(self, seconds: float) -> None: ...

    def call_later(self, seconds: float, call: Callable[[], object]) -> Callable[[], object]:
        """Schedules a callback after a delay in seconds. Returns a function that cancels the callback.

        This is several times cheaper than a task that sleeps, which matters when hundreds of engines are monitored.
        """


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
    """Like ``asyncio.timeout``, but some time does not count towards the limit, such as time spent receiving data.

    ``excluded_time`` is a function that returns the running total of the seconds that do not count.
    """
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
    """An asyncio sleep that another task can interrupt by calling ``wake``."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._woken = asyncio.Event()

    def wake(self) -> None:
        """Ends the current ``wait`` early. If nothing is waiting, the next ``wait`` returns immediately."""
        self._woken.set()

    def clear(self) -> None:
        """Discards an earlier call to ``wake``, so that the next ``wait`` does not return immediately."""
        self._woken.clear()

    async def wait(self, seconds: float | None) -> None:
        """Waits until woken, for at most ``seconds``; ``None`` means no limit."""
        cancel = None if seconds is None else self._clock.call_later(seconds, self.wake)
        try:
            await self._woken.wait()
        finally:
            if cancel is not None:
                cancel()
        self._woken.clear()
