"""Event stream of a simulated engine, with subscriptions and a replay buffer like the real engine's."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable

from backends.fake.engine_json import Obj

#: Number of events that an engine keeps for ``since`` (moby ``daemon/events``, ``eventsLimit``).
REPLAY = 256


class Subscription:
    """Queue of the events published since one client subscribed."""

    def __init__(self) -> None:
        self._queue: list[Obj] = []
        self._waiting: asyncio.Future[None] | None = None

    def push(self, event: Obj) -> None:
        self._queue.append(event)
        if self._waiting is not None and not self._waiting.done():
            self._waiting.set_result(None)

    async def take(self) -> list[Obj]:
        """Waits for events and returns all that were queued since the last call."""
        while not self._queue:
            self._waiting = asyncio.get_running_loop().create_future()
            await self._waiting
        taken, self._queue = self._queue, []
        return taken


class Bus:
    """Delivers one simulated engine's Docker events to subscribers, and buffers the latest for ``since`` queries."""

    def __init__(self) -> None:
        self.buffer: deque[Obj] = deque(maxlen=REPLAY)
        self._listeners: list[Subscription] = []
        self.taps: list[Callable[[Obj], None]] = []
        """Callbacks invoked synchronously with every event; for tests and scripts."""

    def publish(self, event: Obj) -> None:
        self.buffer.append(event)
        for listener in self._listeners:
            listener.push(event)
        for tap in self.taps:
            tap(event)

    def replay(self, since_nano: int) -> list[Obj]:
        """Returns the buffered events from ``since_nano`` on (inclusive), as the real engine does."""
        return [e for e in self.buffer if e["timeNano"] >= since_nano]

    def subscribe(self) -> Subscription:
        subscription = Subscription()
        self._listeners.append(subscription)
        return subscription

    def unsubscribe(self, subscription: Subscription) -> None:
        self._listeners.remove(subscription)
