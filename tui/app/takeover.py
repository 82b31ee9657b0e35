"""Replaces the start-up screen with the Textual app without flicker, and replays keys typed while loading."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING

from textual.events import Event

from backends.nodes.cluster_api import Cluster
from tui.app.start.startup import Startup
from tui.config.settings import SLOW_RATE
from tui.terminal.textual_internals.frame_driver import FrameDriver
from tui.terminal.textual_internals.painting import is_busy, paint_all

if TYPE_CHECKING:
    from tui.app.app import DnetApp

#: Number of polls, a millisecond apart, after which the takeover stops waiting.
_POLLS = 200
#: Number of polls for which queued keys wait for the cluster's data, which their actions need to look up objects.
_FEED_POLLS = 5000


class Takeover:
    """Switches from the start-up screen, shown while Textual loads, to the real app without losing keystrokes."""

    def __init__(self, startup: Startup) -> None:
        self._startup = startup
        self.snapshot, startup.snapshot = startup.snapshot, None  # so that it is freed after the takeover
        self.keys: deque[Event] = deque()
        """The key presses and pastes that arrived during startup. They are replayed once the app is on screen."""

    async def catch_up(self, cluster: Cluster) -> None:
        """Connects to the cluster and briefly waits for data, so that the app does not start with empty tables."""
        if self.snapshot is not None:
            await cluster.start()
            await _until(lambda: self._caught_up(cluster))

    def _caught_up(self, cluster: Cluster) -> bool:
        live = cluster.snapshot
        return self.snapshot is None or bool(live.link.problem) or self.snapshot.listed.keys() <= live.listed.keys()

    def prepare(self, driver: FrameDriver) -> None:
        """Hands the terminal's state over from the start-up screen to Textual's driver.

        Call this before the driver starts. The driver's output is suppressed for now, so the start-up screen stays
        visible.
        """
        self._terminal = driver
        driver.memory, driver.keyboard = self._startup.memory, self._startup.keyboard
        driver.held = True
        if self._startup.config.slow_link:
            driver.rate = SLOW_RATE

    async def run(self, app: DnetApp) -> None:
        """Replaces the startup screen with the Textual app's screen, once that is fully rendered.

        Then replays the keys that the user typed during startup, one by one.
        """
        startup, driver, screen, cluster = self._startup, self._terminal, app.main, app.workspace.cluster
        # Shells and editors must get the terminal's original settings, not those of the startup screen.
        driver.set_original_modes(startup.skeleton.attributes)
        await _until(lambda: not is_busy(app.screen))
        first_paint_valid = self.snapshot is not None and screen.size == startup.size
        if not first_paint_valid:
            driver.memory.forget()
        driver.reveal(first_paint_valid)
        paint_all(screen)
        if not self._caught_up(cluster):
            await _until(lambda: self._caught_up(cluster), _FEED_POLLS)
        screen.typed_blind = startup.typed_blind or self.snapshot is None
        for _ in range(len(self.keys)):
            app.forward(self.keys.popleft(), app.main)
            await _until(lambda: not is_busy(app.screen))
        screen.typed_blind = False
        # These keys were typed after the app appeared. Waiting after each one would never finish if a key is held down.
        while self.keys:
            app.forward(self.keys.popleft(), app.main)


async def _until(done: Callable[[], bool], polls: int = _POLLS) -> None:
    for _ in range(polls):
        await asyncio.sleep(0.001)
        if done():
            return
