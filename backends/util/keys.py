"""Fits background work between key presses. All clusters and threads share one interpreter, and so one ``TYPING``."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from functools import partial
from math import inf

#: Seconds without a key after which the user has stopped typing.
PAUSE = 0.2
#: The part of the time between keys that short steps may use, right after each key.
STEP_SHARE = 0.4
#: Seconds after which a waiting step asks again.
POLL = 0.005
#: While the user keeps typing, long jobs run together once in this many seconds, so that they delay only one key.
#: A job with the same period misses every other run.
LONG_JOB_INTERVAL = 3.0


class Typing:
    """All times are those of ``time.monotonic``, like the event loop's."""

    def __init__(self) -> None:
        self.last_key = self._free_until = -inf

    def on_key_drawn(self) -> None:
        now = time.monotonic()
        gap = min(now - self.last_key, PAUSE)
        self._free_until, self.last_key = max(self._free_until, now + STEP_SHARE * gap), now

    @property
    def is_active(self) -> bool:
        return time.monotonic() < self.last_key + PAUSE

    def step_delay(self) -> float:
        """Returns the seconds after which a few milliseconds of work should ask again, or 0 if it may run."""
        return POLL if self.is_active and time.monotonic() > self._free_until else 0.0

    def long_job_delay(self, due: float) -> float:
        """The same for a job that cannot be split, and has been waiting since ``due``."""
        deadline = (due // LONG_JOB_INTERVAL + 1) * LONG_JOB_INTERVAL
        return max(0.0, min(self.last_key + PAUSE, deadline) - time.monotonic())

    async def before_step(self) -> None:
        """Waits until ``step_delay`` is 0. If it already is, this does not yield to the event loop."""
        await wait_out(self.step_delay)

    async def before_long_job(self) -> None:
        """Waits for a pause in the keys, but at most ``LONG_JOB_INTERVAL``."""
        await wait_out(partial(self.long_job_delay, time.monotonic()))

    def before_step_on_thread(self) -> None:
        """Never blocks the main thread."""
        while (delay := self.step_delay()) and threading.current_thread() is not threading.main_thread():
            time.sleep(delay)


async def wait_out(delay: Callable[[], float]) -> None:
    """Sleeps for ``delay()`` seconds until that is 0."""
    import asyncio  # the first paint imports this module, and must not wait for asyncio

    for seconds in iter(delay, 0.0):
        await asyncio.sleep(seconds)


TYPING = Typing()
