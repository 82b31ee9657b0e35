"""Spaces out work on many nodes, so that keys stay fast."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import AsyncIterator

from backends.state.feed.queries import MANY_NODES
from backends.util.keys import KEYS

#: Seconds within which an iteration of the event loop counts as idle.
_IDLE_ITERATION = 0.0005
#: How many busy iterations a turn waits for, by whether the work is urgent.
_MAX_SKIPPED = {True: 4, False: 64}
#: Seconds without urgent responses after which other work resumes.
QUIET = 0.5
#: While the user types, at most this many turns run at once. Otherwise, their responses arrive together.
MAX_RUNNING = 4
#: With ``_BACKLOG`` turns running, work that is not urgent starts ``_TRICKLE`` seconds apart. Some nodes may hang.
_BACKLOG, _TRICKLE = 16, 0.1


class Turns:
    """Lets one caller go ahead whenever the event loop is nearly idle.

    A key needs several iterations of the loop, and each one would otherwise serve dozens of nodes.
    """

    def __init__(self) -> None:
        self._queues = {is_urgent: asyncio.Lock() for is_urgent in _MAX_SKIPPED}
        self._running = dict.fromkeys(_MAX_SKIPPED, 0)
        self._held_until = 0.0

    def hold(self) -> None:
        """Notes an urgent response. While more of them follow, work that is not urgent waits."""
        self._held_until = time.monotonic() + QUIET

    @contextlib.asynccontextmanager
    async def take(self, nodes: int, is_urgent: bool = True) -> AsyncIterator[None]:
        """Waits for a turn, if there are many ``nodes``."""
        if nodes >= MANY_NODES:
            async with self._queues[is_urgent]:
                await self._wait(is_urgent)
        self._running[is_urgent] += 1
        try:
            yield
        finally:
            self._running[is_urgent] -= 1

    async def _wait(self, is_urgent: bool) -> None:
        until = time.monotonic()
        while not is_urgent and until < self._held_until:
            until = self._held_until
            await asyncio.sleep(until - time.monotonic())
        if not is_urgent and self._running[is_urgent] >= _BACKLOG:
            await asyncio.sleep(_TRICKLE)
        for _ in range(_MAX_SKIPPED[is_urgent]):
            started = time.perf_counter()
            await asyncio.sleep(0)
            if time.perf_counter() - started < _IDLE_ITERATION:
                break
        await KEYS.before_step(lambda: self._running[is_urgent] >= MAX_RUNNING)
