"""Helpers for the background work of pages and dialogs."""

from __future__ import annotations

import asyncio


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
