"""Waits until the app is idle, in place of the 40 ms that Textual's ``Pilot`` sleeps after each key."""

from __future__ import annotations

import asyncio

from textual._context import active_app

from tui.screens.pages.list import FOLLOW_DELAY
from tui.textual_internals.painting import is_busy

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
