"""Waits until the app is idle, in place of the 40 ms that Textual's ``Pilot`` sleeps after each key."""

from __future__ import annotations

import asyncio
from typing import Any

from textual._context import active_app
from textual.message_pump import MessagePump
from textual.pilot import Pilot, WaitForScreenTimeout

from tui.screens.pages.list import FOLLOW_DELAY
from tui.terminal.textual_internals.painting import is_busy

#: Timers up to this many seconds long count as part of handling a key, such as the detail pane following the cursor.
_SHORT_TIMER = FOLLOW_DELAY + 0.005
#: Seconds after which an app that never rests, for example during an event flood, is left to the test's own checks.
_LIMIT = 1.0


async def wait_for_idle(*_: float) -> None:
    """Returns once no callback, message, mount, layout or short timer is pending."""
    loop, app = asyncio.get_running_loop(), active_app.get()
    start, quiet = loop.time(), 0
    timers_end = None
    while quiet < 3 and loop.time() < start + _LIMIT:
        await asyncio.sleep(0)
        if loop._ready:
            quiet = 0
        elif app.is_running and app.screen_stack and is_busy(app.screen):
            quiet = 0
            await asyncio.sleep(0.001)
        else:
            timers_end = timers_end or loop.time() + _SHORT_TIMER
            due = [timer.when() for timer in loop._scheduled if not timer.cancelled() and timer.when() < timers_end]
            quiet = 0 if due else quiet + 1
            if due:
                await asyncio.sleep(max(0.0, min(due) - loop.time()))


async def wait_for_screen(pilot: Pilot[Any], timeout: float = 30.0) -> None:
    """Returns once the screen and its widgets have handled the messages that they have now, or the app has crashed.

    Textual's version sends a message through every widget at each pause, although most of them have nothing to do.
    """
    app = pilot.app
    if not app.screen_stack:
        return
    waiting: set[MessagePump] = set()
    finished = asyncio.Event()

    def handled(pump: MessagePump) -> None:
        waiting.remove(pump)
        if not waiting:
            finished.set()

    for pump in (app, app.screen, *filter(_has_work, app.screen.walk_children())):
        if pump.call_later(handled, pump):
            waiting.add(pump)
    if not waiting:
        return
    tasks = [asyncio.create_task(event.wait()) for event in (finished, app._exception_event)]
    done, pending = await asyncio.wait(tasks, timeout=timeout, return_when=asyncio.FIRST_COMPLETED)
    for task in pending:
        task.cancel()
    if not done:
        raise WaitForScreenTimeout(f"timed out waiting for {waiting}")


def _has_work(pump: MessagePump) -> bool:
    """Whether a widget does anything but wait for its next message."""
    queue = pump._message_queue
    return not (queue.empty() and queue.ready_event._waiters)
