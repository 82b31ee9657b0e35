"""Finds a network (host or overlay) over which a node can connect to dnet-tui's relay container on the manager.

If an attempt on one network stalls, the next network is tried in parallel.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Sequence
from typing import Any

from backends.model.access.relay_service import Route
from backends.nodes.relay.planning import RouteFailed


async def first_route[T](
    routes: Sequence[Route],
    attempt: Callable[[Route, Callable[[], None]], Coroutine[Any, Any, T]],
    discard: Callable[[T], None],
) -> T:
    """Calls ``attempt(route, on_stall)`` for each route in turn, and returns the first successful result.

    An attempt that is slow calls ``on_stall``, which starts the next attempt in parallel. The next attempt also starts
    if the current one raises ``RouteFailed``.

    Once an attempt succeeds, the others are cancelled. If another succeeds too, its result is passed to ``discard``. If
    all started attempts fail, the error of the last one to start is raised.
    """
    tasks: list[asyncio.Task[T]] = []
    finished: asyncio.Queue[asyncio.Task[T]] = asyncio.Queue()
    failures, winner, is_over = 0, None, False

    def start(index: int) -> None:
        if index == len(tasks) < len(routes) and not is_over:
            tasks.append(asyncio.create_task(attempt(routes[index], lambda: start(index + 1))))
            tasks[index].add_done_callback(finished.put_nowait)

    def drop(task: asyncio.Task[T]) -> None:
        if not task.cancelled() and task.exception() is None:
            discard(task.result())

    start(0)
    try:
        while error := (task := await finished.get()).exception():
            if isinstance(error, RouteFailed):
                start(tasks.index(task) + 1)
            if (failures := failures + 1) == len(tasks):
                return tasks[-1].result()
        winner = task
        return task.result()
    finally:
        is_over = True
        for task in tasks:
            if task is not winner:
                task.cancel()
                task.add_done_callback(drop)
