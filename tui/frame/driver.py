"""The terminal driver: the skeleton frame stays until the app paints over it, and only what differs is sent."""

from __future__ import annotations

import asyncio
import os
import re
import signal
from functools import cached_property, partial
from types import FrameType

from textual.events import Key, Paste
from textual.message import Message

from tui.screens.painting import is_painted, paint_row
from tui.terminal.backlog import Backlog, ssh_connection, tcp_progress
from tui.terminal.driver import HandoverDriver
from tui.terminal.memory import ScreenMemory
from tui.terminal.working import BusyIndicator

_ALTERNATE, _PRIMARY = "\x1b[?1049h", "\x1b[?1049l"
#: Around a frame, so that terminals show it in one go.
_SYNC_START, _SYNC_END = "\x1b[?2026h", "\x1b[?2026l"
#: Seconds after a key at which it is looked whether it is done: not before its effect was written.
_KEY_CHECK_DELAY = 0.005
#: Seconds for which the frames of a new page are gathered at most, and between two looks whether it is complete.
_MAX_BATCH_TIME, _BATCH_POLL = 0.08, 0.002
#: Seconds of output that may be on their way over a slow link: one page, so that a key after it need not wait where the
#: link is faster than ``rate``.
_MAX_IN_FLIGHT = 1.0
#: Seconds between two looks at a long backlog.
_BACKLOG_POLL = 0.02
_FRAME = re.compile(r"\x1b\[\d+;\d+H")
#: The pointer's shape, the clipboard, a bell, modes: these leave the cells alone.
_HARMLESS = ("\x1b]", "\x1bP", "\x07", "\x1b[?", "\x1b[>")


class FrameDriver(HandoverDriver):
    """Does not enter the alternate screen a second time, which would clear what the skeleton drew; of frames it
    writes what the terminal does not show already."""

    left = False
    """Whether the alternate screen has been left, by the last word written about it."""
    _entered = False
    _supports_sync = False
    """Whether the terminal knows ``_SYNC_START``."""

    held = False
    """Whether frames are dropped: the first picture stays until the app's own is complete."""
    _revealing = False

    rate = float("inf")
    """Bytes a second that the link takes. Frames that come faster are sent as one, so that few queue up on the way."""
    behind = False
    """Whether frames wait for SSH to deliver earlier ones: the terminal does not show what the app does."""
    _free_at = _batch_until = 0.0
    """Times until which the link is taken, and until which a new page may be waited for."""
    _next: asyncio.TimerHandle | None = None

    @cached_property
    def memory(self) -> ScreenMemory:
        """The cells on the terminal."""
        return ScreenMemory()

    @cached_property
    def _backlog(self) -> Backlog:
        return Backlog(partial(tcp_progress, ssh_connection(os.environ, 1)))

    @cached_property
    def _working(self) -> BusyIndicator:
        return BusyIndicator(super().write)

    def send_message(self, message: Message) -> None:
        """Posts to the app from any thread, and looks out for the effect of a key. Textual's own makes a task and two
        futures for each."""
        if isinstance(message, (Key, Paste)) and not self.held:
            self._working.on_key()
            self._loop.call_soon_threadsafe(self._post_input, message)
        else:
            self._loop.call_soon_threadsafe(self._app.post_message, message)

    def _post_input(self, message: Message) -> None:
        self._app.post_message(message)
        self._loop.call_later(_KEY_CHECK_DELAY, self._app.call_after_refresh, self._key_done)

    def input_paused(self) -> None:
        if self._working.show_if_due(self._app.size.width):
            # The call of ``_typed`` may be lost: a screen that closes, as the palette does, drops its calls.
            self._loop.call_soon_threadsafe(self._app.call_after_refresh, self._key_done)

    def _key_done(self) -> None:
        if self._next is not None and self._loop.time() >= self._free_at:
            self._loop.call_later(_KEY_CHECK_DELAY, self._key_done)  # its page is still being gathered
        elif self._working.key_done():
            self.memory.forget_row(1)
            paint_row(self._app.screen, 0)

    def reveal(self, over_first_paint: bool) -> None:
        """Ends ``held``. Over a first picture that is ``standing``, nothing is erased for the next frame."""
        self.held, self._revealing = False, over_first_paint

    def batch_frames(self) -> None:
        """Sends the next frames as one: Textual paints a new page up to four times before it stands."""
        if self._next is None:
            self._batch_until = self._loop.time() + _MAX_BATCH_TIME

    def write(self, data: str) -> None:
        """Writes a frame as far as it is new, anything else as it is; except the first entry into the alternate
        screen."""
        if data in (_SYNC_START, _SYNC_END):
            self._supports_sync = True
        elif _FRAME.match(data):
            if not self.held:
                self.memory.note(data, 0 if self._revealing else self._app.size.height)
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
        """Sends the frames noted, or looks again when they may be due."""
        self._next, now = None, self._loop.time()
        if self.left:
            return
        self.behind = self._backlog.is_long()
        if self.behind:
            self._free_at = max(self._free_at, now + _BACKLOG_POLL)
        if now < self._free_at or (now < self._batch_until and not is_painted(self._app.screen)):
            self._next = self._loop.call_at(max(self._free_at, now + _BATCH_POLL), self._send)
            return
        self._batch_until = 0.0
        if new := self.memory.changes():
            size = len(new.encode(errors="replace"))
            self._backlog.add(size)
            self._free_at = max(self._free_at, now - _MAX_IN_FLIGHT) + size / self.rate
            super().write(_SYNC_START + new + _SYNC_END if self._supports_sync else new)

    def start_application_mode(self) -> None:
        """Also hears of a window that is back at its size before anybody looked: the terminal may have cut its rows."""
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
        """Somebody else drew on the terminal meanwhile."""
        self.memory.forget()
        super().resume_application_mode()
