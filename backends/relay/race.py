"""Tries a node's routes in order, without waiting for a stalled one to time out."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any, TypeVar

from backends.access.swarm_link import Route
from backends.relay.planning import RouteFailed

_T = TypeVar("_T")


async def first_route(
    routes: Sequence[Route],
    attempt: Callable[[Route, Callable[[], None]], Coroutine[Any, Any, _T]],
    discard: Callable[[_T], Awaitable[None]],
) -> _T:
    """Returns the result of the first ``attempt(route, on_stall)`` that succeeds, and cancels or discards the others.

    The next route starts when an attempt calls ``on_stall`` or raises ``RouteFailed``. Any other error ends the race.
    """
    tasks: list[asyncio.Task[_T]] = []
    finished: asyncio.Queue[asyncio.Task[_T]] = asyncio.Queue()
    failures, winner, is_over = 0, None, False

    def start(index: int) -> None:
        if index == len(tasks) < len(routes) and not is_over:
            tasks.append(asyncio.create_task(attempt(routes[index], lambda: start(index + 1))))
            tasks[index].add_done_callback(finished.put_nowait)

    start(0)
    try:
        while isinstance((task := await finished.get()).exception(), RouteFailed):
            if (failures := failures + 1) == len(routes):
                return tasks[-1].result()
            start(tasks.index(task) + 1)
        winner = task
        return task.result()
    finally:
        is_over, losers = True, [task for task in tasks if task is not winner]
        for task in losers:
            task.cancel()
        for result in await asyncio.gather(*losers, return_exceptions=True):
            if not isinstance(result, BaseException):
                await discard(result)
