"""Helpers for the background work of pages and dialogs."""

from __future__ import annotations

import asyncio


class TaskSlot:
    """Holds at most one asyncio task, such as a running lookup. Storing a new task cancels the previous task."""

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
        """Whether this slot holds an asyncio task that is still running.

        The task itself always reads ``False`` here. This lets it draw its final result without a "loading" indicator.
        """
        return self._task is not None and not self._task.done() and self._task is not asyncio.current_task()
