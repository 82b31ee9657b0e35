"""Spaces out work on many nodes, so that keys stay fast."""

from __future__ import annotations

import asyncio
import time

from backends.state.feed.queries import MANY_NODES

#: Seconds within which an iteration of the event loop counts as idle.
_IDLE_ITERATION = 0.0005
#: How many busy iterations a turn waits for, by whether the work is urgent.
_MAX_SKIPPED = {True: 4, False: 64}
#: Seconds without urgent responses after which other work resumes.
QUIET = 0.5
#: Seconds for which work pauses after a key, and for which it then runs even if a key is held down.
KEY_PAUSE, _MIN_RUN = 0.04, 0.02


class Turns:
    """Lets one caller go ahead whenever the event loop is nearly idle.

    A key needs several iterations of the loop, and each one would otherwise serve dozens of nodes.
    """

    def __init__(self) -> None:
        self._queues = {is_urgent: asyncio.Lock() for is_urgent in _MAX_SKIPPED}
        self._held_until = self._paused_until = 0.0

    def on_key(self) -> None:
        if (now := time.monotonic()) > self._paused_until + _MIN_RUN:
            self._paused_until = now + KEY_PAUSE

    @property
    def pause(self) -> float:
        """The seconds for which work should still wait, so that the last key is drawn first."""
        return max(0.0, self._paused_until - time.monotonic())

    def hold(self) -> None:
        """Notes an urgent response. While more of them follow, work that is not urgent waits."""
        self._held_until = time.monotonic() + QUIET

    async def wait(self, nodes: int, is_urgent: bool = True) -> None:
        """Returns at once unless there are many ``nodes``."""
        if nodes < MANY_NODES:
            return
        async with self._queues[is_urgent]:
            until = time.monotonic()
            while not is_urgent and until < self._held_until:
                until = self._held_until
                await asyncio.sleep(until - time.monotonic())
            for _ in range(_MAX_SKIPPED[is_urgent]):
                started = time.perf_counter()
                await asyncio.sleep(0)
                if time.perf_counter() - started < _IDLE_ITERATION:
                    break
            if pause := self.pause:
                await asyncio.sleep(pause)
