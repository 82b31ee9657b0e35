"""Tracks running operations that send several API requests, such as ``docker stack deploy``.

On SIGHUP or SIGTERM, dnet-tui can then wait for them before it exits. This module is fast to import.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextvars import ContextVar
from dataclasses import dataclass, field
from pathlib import Path

#: Directory for the records of unfinished changes, next to the journal.
FOLDER = "unfinished"
#: Seconds after a termination signal until changes stop waiting for rollouts.
HURRY_AFTER = 30.0
#: Seconds after it until the process exits regardless.
LIMIT = 60.0


@dataclass(eq=False, slots=True)
class RunningChange:
    """An operation in progress that sends several API requests. The app waits for it before exiting."""

    title: str
    skip_waiting: asyncio.Event = field(default_factory=asyncio.Event)
    """Set when dnet-tui is shutting down and time is short. The remaining API requests are then sent without waiting
    for rolling updates to finish.
    """
    finished: asyncio.Event = field(default_factory=asyncio.Event)
    """Set once the change has no more API requests to send."""
    signalled: bool = False
    """True once a termination signal has been received, so the user will not see the result."""
    undoes: bool = False
    """True for a procedure, which obeys ``cancel``."""
    cancel: asyncio.Event = field(default_factory=asyncio.Event)
    """Asks a procedure to undo its steps, unless it can only be finished."""
    suspends: bool = False
    """True if a termination signal leaves it to ``recover`` instead."""
    paused: bool = False
    """Asks a rolling maintenance to wait before the next node."""


running: set[RunningChange] = set()
#: The change that the current task started last.
current: ContextVar[RunningChange | None] = ContextVar("running change", default=None)


def has_records(state: Path) -> bool:
    """Whether dnet-tui's state directory ``state`` holds the saved progress of an unfinished multi-step change."""
    try:
        return any(path.suffix == ".json" for path in (state / FOLDER).iterdir())
    except OSError:
        return False


def unfinished_titles() -> list[str]:
    """Returns the titles of the running docker commands that still have API requests to send."""
    return sorted(change.title for change in running if not change.finished.is_set())


async def finish_changes() -> None:
    """Waits at shutdown until each multi-step change to the cluster has finished or been undone.

    Gives up after ``LIMIT`` seconds.
    """
    changes = tuple(running)
    for change in changes:
        change.signalled = True
        change.cancel.set()
    for seconds in (HURRY_AFTER, LIMIT - HURRY_AFTER):
        try:
            async with asyncio.timeout(seconds):
                for change in changes:
                    await change.finished.wait()
                return
        except TimeoutError:
            for change in changes:
                change.skip_waiting.set()


async def uninterrupted[T](work: Awaitable[T], on_cancel: Callable[[], object] = lambda: None) -> T:
    """Awaits ``work``, and delays a cancellation until it has ended."""
    task = asyncio.ensure_future(work)
    cancelled = False
    while not task.done():
        try:
            await asyncio.wait([task])
        except asyncio.CancelledError:
            cancelled = True
            on_cancel()
    if cancelled:
        raise asyncio.CancelledError from task.exception()
    return task.result()
