"""Event stream of a simulated engine, with subscriptions and a replay buffer like the real engine's."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncGenerator, Callable

from backends.demo.engine_json import Obj

#: Number of past events that a real engine keeps for ``docker events --since`` (``eventsLimit`` in moby).
REPLAY = 256


class Bus:
    """Delivers one simulated engine's Docker events to subscribers, and buffers the latest for ``since`` queries."""

    def __init__(self) -> None:
        self.buffer: deque[Obj] = deque(maxlen=REPLAY)
        self.taps: list[Callable[[Obj], None]] = []
        """Callbacks invoked synchronously with every event."""

    def publish(self, event: Obj) -> None:
        self.buffer.append(event)
        for tap in self.taps:
            tap(event)

    async def follow(self, since: int) -> AsyncGenerator[list[Obj]]:
        """Yields batches of Docker events as they are published.

        The first batch replays past events, like ``docker events --since``. The parameter ``since`` is a Unix time in
        nanoseconds. Pass 0 to get an empty first batch.
        """
        queue = asyncio.Queue[Obj]()
        self.taps.append(queue.put_nowait)
        try:
            yield [event for event in self.buffer if since and event["timeNano"] >= since]
            while True:
                first = await queue.get()
                yield [first, *(queue.get_nowait() for _ in range(queue.qsize()))]
        finally:
            self.taps.remove(queue.put_nowait)
