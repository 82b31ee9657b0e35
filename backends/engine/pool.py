"""Runs blocking calls on background threads.

All Docker engines share the threads. Each engine may run only a few calls at once, so a hung engine cannot take them
all.
"""

from __future__ import annotations

import asyncio
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from functools import partial

from backends.engine.limits import Deadline
from backends.engine.threads import THREAD_POOL, ThreadPool, Work
from backends.util.errors import Disconnected, TimedOut

#: Seconds past a call's timeout after which its thread is abandoned.
_GRACE = 0.5
#: Timeout in seconds for local work such as decoding, which is slow only on an overloaded machine.
_COMPUTE_TIMEOUT = 600.0


class CallPool:
    """Runs blocking calls on shared threads, a few at a time, so that a hung engine cannot occupy every thread."""

    def __init__(
        self, size: int = 4, threads: ThreadPool = THREAD_POOL, excluded_time: Callable[[], float] = lambda: 0.0
    ) -> None:
        """Creates a pool that runs at most ``size`` calls at once.

        ``excluded_time()`` returns a running total of seconds that do not count towards the calls' timeouts. An example
        is time spent downloading a response.
        """
        self._size, self._threads, self._excluded_time = size, threads, excluded_time
        self._jobs: deque[Work] = deque()
        self._lock = threading.Lock()
        self._working = 0
        self._closed = False

    async def run[T](self, function: Callable[[float], T], limit: float, what: str) -> T:
        """Runs ``function`` on a thread and returns its result.

        ``function`` receives the number of seconds left until the timeout. The ``what`` argument names the call in
        error messages.

        Raises ``TimedOut`` after ``limit`` seconds, including the wait for a free thread. Raises ``Disconnected`` if
        the pool is closed.

        Cancelling does not stop a function that has started. The function finishes, and its result is discarded.
        """
        if self._closed:
            raise Disconnected("The connection to the engine has been closed.")
        job: Future[T] = Future()
        future = asyncio.wrap_future(job)
        deadline = Deadline(limit, self._excluded_time)
        with self._lock:
            self._jobs.append(partial(_run_job, job, function, deadline))
            needs_worker = self._working < self._size
            self._working += needs_worker
        if needs_worker:
            self._threads.run(self._work)
        try:
            while not future.done() and (left := deadline.left + _GRACE) > 0:
                await asyncio.wait((future,), timeout=left)
            if future.done():
                return future.result()
        finally:
            job.cancel()  # at once, so that a queued call never starts
            future.cancel()
        raise TimedOut(f"The engine did not respond to {what} within {limit:.3g} s.", request=what)

    async def compute[T](self, function: Callable[[], T]) -> T:
        """Runs a slow function on a thread, so that it does not stall the event loop, and returns its result."""
        return await self.run(lambda _: function(), _COMPUTE_TIMEOUT, "the request")

    def close(self) -> None:
        """Rejects new calls. Calls that are already running are not interrupted."""
        self._closed = True

    def _work(self) -> None:
        """Runs queued calls on the current worker thread until the queue is empty."""
        while (job := self._next()) is not None:
            job()
            del job  # do not keep a response alive until the next job

    def _next(self) -> Work | None:
        with self._lock:
            if self._jobs:
                return self._jobs.popleft()
            self._working -= 1
            return None


def _run_job[T](job: Future[T], function: Callable[[float], T], deadline: Deadline) -> None:
    if not job.set_running_or_notify_cancel():
        return
    try:
        if (left := deadline.left) <= 0:
            raise TimedOut("The engine is busy with other requests.")
        job.set_result(function(left))
    except BaseException as error:
        job.set_exception(error)
