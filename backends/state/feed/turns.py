"""Spaces out work on many nodes, so that keys stay fast."""

from __future__ import annotations

import asyncio
import time

from backends.state.feed.queries import MANY_NODES

#: Seconds within which an iteration of the event loop counts as idle, and how many busy ones a turn waits for.
_IDLE_ITERATION, _MAX_SKIPPED = 0.0005, 4


class Turns:
    """Lets one caller go ahead whenever the event loop is nearly idle.

    A key needs several iterations of the loop, and each one would otherwise serve dozens of nodes.
    """

    def __init__(self) -> None:
        self._lock = asyncio.Lock()

    async def wait(self, nodes: int) -> None:
        """Returns at once unless there are many ``nodes``."""
        if nodes < MANY_NODES:
            return
        async with self._lock:
            for _ in range(_MAX_SKIPPED):
                started = time.perf_counter()
                await asyncio.sleep(0)
                if time.perf_counter() - started < _IDLE_ITERATION:
                    break
