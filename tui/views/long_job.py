"""A timer for work that cannot be split, and so waits for a pause in the keys."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from math import inf

from backends.util.keys import TYPING


class LongJob:
    """Calls ``run`` once when it is due. If ``may_wait()`` is true then, typing delays the call."""

    def __init__(self, run: Callable[[], None], may_wait: Callable[[], bool]) -> None:
        self._run, self._may_wait = run, may_wait
        self._timer: asyncio.TimerHandle | None = None
        self._due = inf

    def schedule(self, due: float) -> None:
        """Sets the event loop time of the call, unless it is already due sooner."""
        if self._timer is None or due < self._timer.when():
            self._due = min(self._due, due)
            self._arm(due)

    def cancel(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer, self._due = None, inf

    def _arm(self, at: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_at(at, self._on_timer)

    def _on_timer(self) -> None:
        if self._may_wait() and (delay := TYPING.long_job_delay(self._due)):
            self._arm(asyncio.get_running_loop().time() + delay)
        else:
            self.cancel()
            self._run()
