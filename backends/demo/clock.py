"""The simulation's scheduler of delayed callbacks."""

from __future__ import annotations

import asyncio
import contextlib
import heapq
import itertools
import logging
from collections.abc import Callable

_LOG = logging.getLogger(__name__)


class Schedule:
    """Runs the simulated swarm's delayed callbacks. Times are in seconds since the simulation started.

    ``run`` calls them in real time. Tests call ``advance`` to skip ahead without waiting.
    """

    def __init__(self) -> None:
        self.now = 0.0
        self._heap: list[tuple[float, int, Callable[[], None]]] = []
        self._order = itertools.count()
        self._changed = asyncio.Event()

    def after(self, delay: float, step: Callable[[], None]) -> None:
        heapq.heappush(self._heap, (self.now + max(0.0, delay), next(self._order), step))
        self._changed.set()

    def advance(self, seconds: float) -> None:
        """Moves the simulated time forward and runs the callbacks that become due, in order."""
        until = self.now + seconds
        while self._heap and self._heap[0][0] <= until:
            due, _, step = heapq.heappop(self._heap)
            self.now = max(self.now, due)
            step()
        self.now = max(self.now, until)

    async def run(self) -> None:
        """Runs the scheduled callbacks in real time until cancelled."""
        loop = asyncio.get_running_loop()
        offset = loop.time() - self.now
        self._changed = asyncio.Event()  # an asyncio.Event cannot be reused in another event loop
        while True:
            try:
                self.advance(loop.time() - offset - self.now)
            except Exception:
                # A failing step must not stop the simulation. Tests use ``advance``, which lets it propagate.
                _LOG.exception("a simulation step failed")
                continue
            self._changed.clear()
            wait = self._heap[0][0] - (loop.time() - offset) if self._heap else None
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(wait):
                    await self._changed.wait()
