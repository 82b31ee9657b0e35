"""Base classes for dnet-tui's app and screen. They wrap the private parts of Textual that dnet-tui needs."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Any

from textual.app import App
from textual.dom import NoScreen
from textual.driver import Driver
from textual.events import Event, Key
from textual.screen import Screen
from textual.widget import Widget

from tui.terminal.textual_internals.frame_driver import FrameDriver
from tui.terminal.textual_internals.painting import SteadyCompositor

_log = logging.getLogger(__name__)


class TerminalApp(App[object], inherit_bindings=False):
    """A Textual app that has direct access to its terminal driver and can survive unhandled errors."""

    prepare_driver: Callable[[FrameDriver], None] | None = None
    """Called with the terminal driver before it starts."""

    def __init__(self, *, ansi_color: bool) -> None:
        super().__init__(driver_class=FrameDriver, ansi_color=ansi_color)

    async def _process_messages(self, *args: Any, **kwargs: Any) -> None:
        # Textual has just made tasks start inside ``create_task``. All our code expects asyncio's default, in which a
        # task starts after its creator has yielded.
        asyncio.get_running_loop().set_task_factory(None)
        await super()._process_messages(*args, **kwargs)

    def _build_driver(self, headless: bool, inline: bool, mouse: bool, size: tuple[int, int] | None) -> Driver:
        driver = super()._build_driver(headless, inline, mouse, size)
        if self.prepare_driver is not None and isinstance(driver, FrameDriver):
            self.prepare_driver(driver)
        return driver

    def forward(self, event: Event, target: Widget) -> None:
        """Passes an input event straight to ``target``."""
        self.app_focus = True
        target._forward_event(event)

    def gather_frames(self, is_loading: Callable[[], bool] | None = None) -> None:
        """Merges the next few repaints into one, so that a newly opened page does not appear half drawn."""
        if isinstance(self._driver, FrameDriver):
            self._driver.batch_frames(is_loading)

    def was_stale(self, arrival: float) -> bool:
        """Whether the key that came at ``arrival`` was typed at an outdated screen, on a slow link or machine."""
        return isinstance(self._driver, FrameDriver) and self._driver.was_stale(arrival)

    @property
    def left_alternate_screen(self) -> bool:
        return isinstance(self._driver, FrameDriver) and self._driver.left

    def write_sequence(self, sequence: str) -> None:
        if sequence and self._driver is not None:
            self._driver.write(sequence)

    def enqueue_key(self, event: Key) -> None:
        """Queues a key event as if it came from the terminal, behind all keys received so far."""
        if self._driver is not None:
            self._driver.send_message(event)

    def capture_keys(self, prefix: str | None) -> None:
        """Turns off key parsing, so that input can be passed to a shell unchanged, as ``RawKeys`` events.

        ``prefix`` is the control character that the user types to turn parsing back on. That character and the keys
        after it arrive as ordinary key events. Passing ``None`` also turns parsing back on.

        A call is ignored while a typed prefix is still waiting in the event queue. Repeat the call after every key, so
        that an ignored call is retried.
        """
        if isinstance(self._driver, FrameDriver):
            self._driver.capture_keys(prefix)

    def key_seen(self, event: Event) -> None:
        """Tells the terminal driver that the app has started to handle the key press ``event``.

        The driver needs this to know when the key that leaves a shell is no longer in the event queue. Until then, it
        ignores ``capture_keys``.
        """
        if isinstance(event, Key) and isinstance(self._driver, FrameDriver):
            self._driver.capture.seen(event)

    def handle_error(self, error: Exception) -> None:
        """Hook for an unhandled error, which would normally make Textual exit. Subclasses must implement it."""
        raise NotImplementedError

    def _handle_exception(self, error: Exception) -> None:
        if isinstance(error, NoScreen) and not self.is_running:
            _log.debug("a timer fired during screen teardown", exc_info=error)
        elif self.is_headless:  # in tests, the error is raised
            super()._handle_exception(error)
        else:
            self.handle_error(error)


class SteadyScreen(Screen[None]):
    """A Textual screen that ignores updates of hidden widgets.

    Such an update triggers a Textual bug that leaves stale content on screen.
    """

    def __init__(self) -> None:
        super().__init__()
        self._compositor = SteadyCompositor()

    async def on_event(self, event: Event) -> None:
        if isinstance(event, Key) and isinstance(self.app, TerminalApp):
            self.app.key_seen(event)
        await super().on_event(event)


async def wait_until_mounted(widget: Widget) -> None:
    if widget.is_attached:
        await widget._mounted_event.wait()
