"""The terminal driver: the skeleton frame stays until the app paints over it, and only what differs is sent."""

from __future__ import annotations

import re
from functools import cached_property

from textual.events import Key, Paste
from textual.message import Message

from tui.screens.painting import paint_row
from tui.terminal.driver import LendingDriver
from tui.terminal.memory import ScreenMemory
from tui.terminal.working import WorkingSign

_ALTERNATE, _PRIMARY = "\x1b[?1049h", "\x1b[?1049l"
#: Around a frame, so that terminals show it in one go.
_SYNC_START, _SYNC_END = "\x1b[?2026h", "\x1b[?2026l"
#: Seconds after a key at which it is looked whether it is done: not before its effect was written.
_SOON = 0.005
_FRAME = re.compile(r"\x1b\[\d+;\d+H")
#: The pointer's shape, the clipboard, a bell, modes: these leave the cells alone.
_HARMLESS = ("\x1b]", "\x1bP", "\x07", "\x1b[?", "\x1b[>")


class FrameDriver(LendingDriver):
    """Does not enter the alternate screen a second time, which would clear what the skeleton drew; of frames it
    writes what the terminal does not show already."""

    left = False
    """Whether the alternate screen has been left, by the last word written about it."""
    _entered = False
    _sync = ""
    """``_SYNC_START`` while a frame was begun and nothing of it was written."""

    held = False
    """Whether frames are dropped: the first picture stays until the app's own is complete."""
    _revealing = False

    @cached_property
    def memory(self) -> ScreenMemory:
        """The cells on the terminal."""
        return ScreenMemory()

    @cached_property
    def _working(self) -> WorkingSign:
        return WorkingSign(super().write)

    def send_message(self, message: Message) -> None:
        """Posts to the app from any thread, and looks out for the effect of a key. Textual's own makes a task and two
        futures for each."""
        if isinstance(message, (Key, Paste)) and not self.held:
            self._working.key_came()
            self._loop.call_soon_threadsafe(self._typed, message)
        else:
            self._loop.call_soon_threadsafe(self._app.post_message, message)

    def _typed(self, message: Message) -> None:
        self._app.post_message(message)
        self._loop.call_later(_SOON, self._app.call_after_refresh, self._key_done)

    def input_paused(self) -> None:
        self._working.show_if_due(self._app.size.width)

    def _key_done(self) -> None:
        if self._working.key_done():
            self.memory.forget_row(1)
            paint_row(self._app.screen, 0)

    def reveal(self) -> None:
        """Ends ``held``. Of the next frame only what differs is sent, also where it is a whole one."""
        self.held, self._revealing = False, True

    def write(self, data: str) -> None:
        """Writes a frame as far as it is new, anything else as it is; except the first entry into the alternate
        screen."""
        if data == _SYNC_START:
            self._sync = data
        elif data == _SYNC_END:
            if not self._sync:
                super().write(data)
            self._sync = ""
        elif _FRAME.match(data):
            new = "" if self.held else self.memory.reduce(data, 0 if self._revealing else self._app.size.height)
            self._revealing = False
            if new:
                super().write(self._sync + new)
                self._sync = ""
        elif data == _ALTERNATE and not self._entered:
            self._entered = True
        else:
            if data in (_ALTERNATE, _PRIMARY):
                self.left = data == _PRIMARY
            if data in (_ALTERNATE, _PRIMARY) or not data.startswith(_HARMLESS):
                self.memory.forget()
            super().write(data)

    def resume_application_mode(self) -> None:
        """Somebody else drew on the terminal meanwhile."""
        self.memory.forget()
        super().resume_application_mode()
