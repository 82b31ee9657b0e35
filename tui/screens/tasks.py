"""Helpers for the background work of pages and dialogs."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from backends.cluster_api import Cluster


class TaskSlot:
    """Holds a task, such as a lookup, that is obsolete once another takes its place."""

    _task: asyncio.Task[None] | None = None

    def replace(self, task: asyncio.Task[None]) -> None:
        self.cancel()
        self._task = task

    def cancel(self) -> None:
        if self._task is not None:
            self._task.cancel()
            self._task = None

    @property
    def running(self) -> bool:
        """``False`` inside the task itself, so that it can draw its result as final."""
        return self._task is not None and not self._task.done() and self._task is not asyncio.current_task()


async def wait_until(cluster: Cluster, condition: Callable[[], bool], timeout: float | None) -> bool:
    """Waits until a change of the cluster makes ``condition`` true. Returns ``False`` after ``timeout`` seconds."""
    updated = asyncio.Event()
    unsubscribe = cluster.subscribe(lambda _: updated.set())
    try:
        async with asyncio.timeout(timeout):
            while not condition():
                updated.clear()
                await updated.wait()
    except TimeoutError:
        return False
    finally:
        unsubscribe()
    return True
