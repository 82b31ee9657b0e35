"""Daemon threads that all engines share for blocking calls.

The pool of ``concurrent.futures`` is not used because it joins its threads at interpreter exit, so one hung engine
would block the exit.
"""

from __future__ import annotations

import asyncio
import queue
import threading
from collections.abc import Callable, Coroutine
from concurrent.futures import Future
from typing import Any

Work = Callable[[], None]
#: Seconds that an idle thread waits for more work before it ends.
IDLE_TIMEOUT = 5.0


class ThreadPool:
    """Thread pool that grows on demand, so work is never queued. Callers limit their own concurrency."""

    def __init__(self, name: str = "engine", idle: float = IDLE_TIMEOUT) -> None:
        self._name, self._idle_timeout = name, idle
        self._idle: list[queue.SimpleQueue[Work]] = []
        self._lock = threading.Lock()
        self._created = 0

    def run(self, work: Work) -> None:
        """Runs ``work``, which must not raise, on an idle or a new thread."""
        with self._lock:
            inbox = self._idle.pop() if self._idle else None
            self._created += inbox is None
            number = self._created
        if inbox is not None:
            inbox.put(work)
            return
        threading.Thread(target=self._work, args=(work,), name=f"{self._name}-{number}", daemon=True).start()

    def _work(self, work: Work) -> None:
        inbox: queue.SimpleQueue[Work] = queue.SimpleQueue()
        while True:
            work()
            del work  # an idle thread must not keep its last work's objects alive
            with self._lock:
                self._idle.append(inbox)
            try:
                work = inbox.get(timeout=self._idle_timeout)
            except queue.Empty:
                with self._lock:
                    if inbox in self._idle:
                        self._idle.remove(inbox)
                        return
                work = inbox.get()  # work arrived just now


#: Shared by the process.
THREAD_POOL = ThreadPool()


class LoopCalls:
    """Lets one worker thread run coroutines on the event loop in which this object was created."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._task: asyncio.Task[Any] | None = None
        self._stopped = False

    def run[T](self, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
        """Runs the coroutine ``work()`` on the event loop, blocks until it finishes, and returns its result.

        The coroutine's exceptions propagate. Raises ``ConnectionAbortedError`` if ``stop`` prevented or cancelled it.
        """
        finished: Future[asyncio.Task[T] | None] = Future()

        def start() -> None:
            if self._stopped:
                finished.set_result(None)
                return
            self._task = task = self._loop.create_task(work())
            task.add_done_callback(finished.set_result)

        self._loop.call_soon_threadsafe(start)
        task = finished.result()
        if task is None or task.cancelled():
            raise ConnectionAbortedError("the request was abandoned")
        return task.result()

    def stop(self, *, interrupt: bool) -> None:
        """Makes all later calls to ``run`` fail. Must be called from the event loop's thread.

        If ``interrupt`` is true, the coroutine that is currently running is cancelled too.
        """
        self._stopped = True
        if interrupt and self._task is not None:
            self._task.cancel()
