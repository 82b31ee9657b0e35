"""Time as a dependency, so that tests decide how fast it goes."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Coroutine
from typing import Protocol, TypeVar

T = TypeVar("T")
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


class SystemClock:
    def time(self) -> float:
        return time.time()

    def monotonic(self) -> float:
        return time.monotonic()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)


async def within(
    clock: Clock, seconds: float, work: Coroutine[object, object, T], spared: Callable[[], float] = lambda: 0.0
) -> T:
    """Returns the result of ``work``; raises ``TimeoutError``, and cancels it, after so many seconds of ``clock``. Does
    not count the seconds by which ``spared`` grows meanwhile."""
    task = asyncio.ensure_future(work)
    deadline = clock.monotonic() + seconds - spared()
    try:
        while (left := deadline + spared() - clock.monotonic()) > 1e-6:
            timer = asyncio.ensure_future(_slept(clock, left))
            try:
                await asyncio.wait({task, timer}, return_when=asyncio.FIRST_COMPLETED)
            finally:
                timer.cancel()
                await asyncio.gather(timer, return_exceptions=True)
            if task.done():
                return task.result()
        raise TimeoutError
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def _slept(clock: Clock, seconds: float) -> None:
    await clock.sleep(seconds)


class Alarm:
    """Timer that can be ended early."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._rung = asyncio.Event()

    def ring(self) -> None:
        """Ends the wait, or the next one."""
        self._rung.set()

    def clear(self) -> None:
        """Cancels an earlier ``ring``."""
        self._rung.clear()

    async def wait(self, seconds: float | None) -> bool:
        """Waits; returns whether it was rung. ``None`` waits without a limit."""
        if seconds is not None and seconds <= 0 and not self._rung.is_set():
            await asyncio.sleep(0)
        elif not self._rung.is_set():
            await self._wait(seconds)
        rung = self._rung.is_set()
        self._rung.clear()
        return rung

    async def _wait(self, seconds: float | None) -> None:
        if seconds is None:
            await self._rung.wait()
            return
        pending = {asyncio.ensure_future(self._rung.wait()), asyncio.ensure_future(_slept(self._clock, seconds))}
        try:
            await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for one in pending:
                one.cancel()
            await asyncio.gather(*pending, return_exceptions=True)
