"""Fits background work between key presses. All clusters and threads share one interpreter, and so one ``KEYS``."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Callable
from functools import partial
from math import inf

#: Seconds after a key in which another is expected.
TYPING = 0.2
#: The part of the time between keys that short steps may use, right after each key.
SHARE = 0.4
#: Seconds after which a waiting step looks again for the next key.
_POLL = 0.005
#: While the user keeps typing, long jobs run together once in this many seconds, so that they delay only one key.
LONG_JOB_INTERVAL = 3.0


class Keys:
    """All times are those of ``time.monotonic``, like the event loop's."""

    def __init__(self) -> None:
        self.last = self._free_until = -inf

    def on_drawn(self) -> None:
        now = time.monotonic()
        self._free_until, self.last = now + SHARE * min(now - self.last, TYPING), now

    def step_delay(self, is_busy: bool = False) -> float:
        """Returns the seconds after which a few milliseconds of work should ask again, or 0 if it may run.

        ``is_busy`` says that other work already uses the time between keys.
        """
        now = time.monotonic()
        return _POLL if now < self.last + TYPING and (is_busy or now > self._free_until) else 0.0

    def long_job_delay(self, due: float) -> float:
        """The same for a job that cannot be split, and has been waiting since ``due``."""
        deadline = (due // LONG_JOB_INTERVAL + 1) * LONG_JOB_INTERVAL
        return max(0.0, min(self.last + TYPING, deadline) - time.monotonic())

    async def before_step(self, is_busy: Callable[[], bool] = bool) -> None:
        await _wait(lambda: self.step_delay(is_busy()))

    async def before_long_job(self) -> None:
        await _wait(partial(self.long_job_delay, time.monotonic()))

    def before_step_on_thread(self) -> None:
        """Never blocks the main thread."""
        while (delay := self.step_delay()) and threading.current_thread() is not threading.main_thread():
            time.sleep(delay)


async def _wait(delay: Callable[[], float]) -> None:
    for seconds in iter(delay, 0.0):
        await asyncio.sleep(seconds)


KEYS = Keys()
