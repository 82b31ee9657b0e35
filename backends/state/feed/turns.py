"""Spaces out work on many nodes, so that keys stay fast."""

from __future__ import annotations

import asyncio
import contextlib
import time
from bisect import bisect
from collections.abc import AsyncIterator
from functools import partial
from math import inf

from backends.state.feed.queries import MANY_NODES
from backends.util.keys import POLL, TYPING, wait_out

#: Seconds within which an iteration of the event loop counts as idle.
_IDLE_ITERATION = 0.0005
#: How many busy iterations a turn waits for, by whether the work is urgent.
_MAX_SKIPPED = {True: 4, False: 64}
#: How many turns may run at once while the user types, and otherwise if they are not urgent. After a stall of the
#: network, their responses arrive together.
MAX_WHILE_TYPING, MAX_NOT_URGENT = 4, 16
#: Seconds after which a turn no longer counts as running, since its node may hang.
TURN_TIMEOUT = 1.0


class Turns:
    """Lets one caller go ahead whenever the event loop is nearly idle, and few turns of the same urgency are running.

    A key needs several iterations of the loop, and each one would otherwise serve dozens of nodes.
    """

    def __init__(self) -> None:
        self._queues = {is_urgent: asyncio.Lock() for is_urgent in _MAX_SKIPPED}
        self._running: dict[bool, list[float]] = {is_urgent: [] for is_urgent in _MAX_SKIPPED}
        """The start times of the running turns, oldest first."""

    @contextlib.asynccontextmanager
    async def take(self, nodes: int, is_urgent: bool = True) -> AsyncIterator[None]:
        """Waits for a turn, if there are many ``nodes``."""
        if nodes >= MANY_NODES:
            async with self._queues[is_urgent]:
                await self._wait(is_urgent)
        self._running[is_urgent].append(started := time.monotonic())
        try:
            yield
        finally:
            self._running[is_urgent].remove(started)

    async def _wait(self, is_urgent: bool) -> None:
        for _ in range(_MAX_SKIPPED[is_urgent]):
            started = time.perf_counter()
            await asyncio.sleep(0)
            if time.perf_counter() - started < _IDLE_ITERATION:
                break
        await wait_out(partial(self._delay, is_urgent))

    def _delay(self, is_urgent: bool) -> float:
        running = self._running[is_urgent]
        count = len(running) - bisect(running, time.monotonic() - TURN_TIMEOUT)
        limit = MAX_WHILE_TYPING if TYPING.is_active else inf if is_urgent else MAX_NOT_URGENT
        return POLL if count >= limit else TYPING.step_delay()
