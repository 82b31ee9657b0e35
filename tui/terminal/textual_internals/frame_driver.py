"""A Textual driver that redraws only the characters that have changed on screen.

It also keeps dnet-tui's loading screen visible until the app's first frame is ready.
"""

from __future__ import annotations

import asyncio
import math
import os
import re
import signal
import time
from collections.abc import Callable
from functools import cached_property, partial
from types import FrameType

from textual.events import Key, Paste
from textual.message import Message

from tui.terminal.backlog import Backlog, ssh_connection, tcp_progress
from tui.terminal.busy import BusyIndicator
from tui.terminal.memory import ScreenMemory
from tui.terminal.textual_internals.handover_driver import HandoverDriver
from tui.terminal.textual_internals.painting import is_painted, paint_row
from tui.terminal.textual_internals.raw_keys import RawKeys

_ALTERNATE, _PRIMARY = "\x1b[?1049h", "\x1b[?1049l"
#: Synchronized output: wraps a frame so that terminals show it atomically.
_SYNC_START, _SYNC_END = "\x1b[?2026h", "\x1b[?2026l"
#: Seconds after a key press before checking whether it was handled, so that its effect is written first.
_KEY_CHECK_DELAY = 0.005
#: Maximum seconds for which a new page's frames are batched, and the interval for polling whether it is complete.
_MAX_BATCH_TIME, _BATCH_POLL = 0.08, 0.002
_MAX_LOADING_TIME = 10.0
#: Seconds of output that may be in flight on a slow connection. That is about one page, so the next key is not delayed
#: if the connection is faster than ``rate``.
_MAX_IN_FLIGHT = 1.0
#: Seconds between polls of a long backlog.
_BACKLOG_POLL = 0.02
_FRAME = re.compile(r"\x1b\[\d+;\d+H")
#: Pointer shape, clipboard, bell and modes: sequences that do not change any cell.
_HARMLESS = ("\x1b]", "\x1bP", "\x07", "\x1b[?", "\x1b[>", "\x1b[<")


class FrameDriver(HandoverDriver):
    """Terminal driver that writes only the cells that differ from what the terminal already shows.

    At startup, dnet-tui has already drawn a placeholder on the terminal's alternate screen. This driver does not enter
    the alternate screen again, because that would clear the placeholder.
    """

    left = False
    """Whether the driver has left the alternate screen and not re-entered it."""
    _entered = False
    _supports_sync = False

    held = False
    """Whether the app's output is being discarded. This keeps the startup screen visible until the app's first frame is
    complete.
    """
    _revealing = False

    rate = float("inf")
    """Connection throughput in bytes per second. Frames produced faster than this are merged to keep the output queue
    short.
    """
    behind = False
    """Whether the terminal lags behind the app because SSH has not yet delivered earlier frames."""
    _free_at = _batch_until = 0.0
    """Two deadlines: when the terminal connection will have sent its queued output, and when to stop merging the frames
    of a newly opened page.
    """
    _next: asyncio.TimerHandle | None = None
    _is_loading: Callable[[], bool] | None = None
    """Set from the opening of a page until its first frame."""
    _page_drawn = 0.0

    @cached_property
    def memory(self) -> ScreenMemory:
        """The cells that the terminal currently shows."""
        return ScreenMemory()

    @cached_property
    def _backlog(self) -> Backlog:
        return Backlog(partial(tcp_progress, ssh_connection(os.environ, 1)))

    @cached_property
    def _working(self) -> BusyIndicator:
        return BusyIndicator(super().write)

    def send_message(self, message: Message) -> None:
        """Posts a message to the app from any thread.

        This override is faster than Textual's version, which creates a task and two futures per message. It also
        reports key presses and pastes to the busy indicator. The indicator appears if the app is slow to handle them.
        """
        if isinstance(message, (Key, Paste)) and not (self.held or isinstance(message, RawKeys)):
            self._working.on_key(message.time)
            self._loop.call_soon_threadsafe(self._post_input, message)
        else:
            self._loop.call_soon_threadsafe(self._app.post_message, message)

    def was_stale(self, arrival: float) -> bool:
        """Whether the key that came at ``arrival`` was typed at a screen that lagged or was frozen."""
        return self.behind or self._working.was_stale(arrival, math.inf if self._is_loading else self._page_drawn)

    def _post_input(self, message: Message) -> None:
        self._app.post_message(message)
        self._loop.call_later(_KEY_CHECK_DELAY, self._app.call_after_refresh, self._key_done)

    def input_paused(self) -> None:
        if self._working.show_if_due(self._app.size.width):
            # The callback from ``_post_input`` may be lost: a closing screen, such as the palette, drops its callbacks.
            self._loop.call_soon_threadsafe(self._app.call_after_refresh, self._key_done)

    def _key_done(self) -> None:
        if self._next is not None and self._loop.time() >= self._free_at:
            self._loop.call_later(_KEY_CHECK_DELAY, self._key_done)  # the page that the key opened is not drawn yet
        elif self._working.key_done():
            self.memory.forget_row(1)
            paint_row(self._app.screen, 0)

    def reveal(self, over_first_paint: bool) -> None:
        """Starts drawing the app on the terminal. Until this call, everything that the app draws is discarded.

        Pass ``over_first_paint=True`` to draw over the loading screen without erasing the screen first.
        """
        self.held, self._revealing = False, over_first_paint

    def batch_frames(self, is_loading: Callable[[], bool] | None = None) -> None:
        """Briefly holds back screen output, so that the next few frames are written as one.

        Textual paints a new page up to four times before its layout is final. While the page ``is_loading``, the old
        one stays on screen instead of a blank.
        """
        if is_loading is not None:
            deadline = self._loop.time() + _MAX_LOADING_TIME
            self._is_loading = lambda: is_loading() and self._loop.time() < deadline
        if self._next is None:
            self._batch_until = self._loop.time() + _MAX_BATCH_TIME

    def write(self, data: str) -> None:
        """Writes Textual's output to the terminal. For a screen update, only the changed cells are written.

        Textual's first switch to the alternate screen is dropped, because it would clear the screen drawn at startup.
        """
        if data in (_SYNC_START, _SYNC_END):
            self._supports_sync = True
        elif _FRAME.match(data):
            if not self.held:
                self.memory.add_frame(data, 0 if self._revealing else self._app.size.height)
                self._revealing = False
                if self.memory.whole:
                    self.batch_frames()
                if self._next is None:
                    self._send()
        elif data == _ALTERNATE and not self._entered:
            self._entered = True
        else:
            if data in (_ALTERNATE, _PRIMARY):
                self.left = data == _PRIMARY
            if data in (_ALTERNATE, _PRIMARY) or not data.startswith(_HARMLESS):
                self.memory.forget()
            super().write(data)

    def _send(self) -> None:
        """Writes pending screen changes to the terminal.

        Tries again later if the terminal has not caught up with earlier output, or the screen is still being painted.
        """
        self._next, now = None, self._loop.time()
        if self.left:
            return
        self.behind = self._backlog.is_long()
        if self.behind:
            self._free_at = max(self._free_at, now + _BACKLOG_POLL)
        if is_loading := self._is_loading and self._is_loading():
            self._batch_until = now + _MAX_BATCH_TIME
        if is_loading or now < self._free_at or (now < self._batch_until and not is_painted(self._app.screen)):
            self._next = self._loop.call_at(max(self._free_at, now + _BATCH_POLL), self._send)
            return
        if self._is_loading:
            self._page_drawn = time.monotonic()
        self._batch_until, self._is_loading = 0.0, None
        if new := self.memory.changes():
            size = len(new.encode(errors="replace"))
            self._backlog.add(size)
            self._working.on_frame()
            self._free_at = max(self._free_at, now - _MAX_IN_FLIGHT) + size / self.rate
            super().write(_SYNC_START + new + _SYNC_END if self._supports_sync else new)

    def start_application_mode(self) -> None:
        """Starts Textual's application mode, and installs a handler that repaints after a window resize.

        If the window shrinks and quickly grows back, Textual sees no change in size. The terminal may still have cut
        off text, so a repaint is needed.
        """
        super().start_application_mode()
        app_handler = signal.getsignal(signal.SIGWINCH)

        def resized(number: int, frame: FrameType | None) -> None:
            if callable(app_handler):
                app_handler(number, frame)
            self._loop.call_soon_threadsafe(self._resized)

        signal.signal(signal.SIGWINCH, resized)

    def _resized(self) -> None:
        if not self.held and self._get_terminal_size() == self._app.size:
            self.memory.forget()
            self._repaint()

    def resume_application_mode(self) -> None:
        """Resumes the app and clears the cached screen contents, since another program has drawn on the terminal."""
        self.memory.forget()
        super().resume_application_mode()
