"""Buffers keys typed while a shell is opening, as the bytes that a terminal would send."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable

from textual import events

from tui.terminal.emulation.keys import encode_key, encode_paste, encode_raw
from tui.terminal.emulation.modes import Modes
from tui.terminal.textual_internals.raw_keys import RawKeys

#: Sentinel key, posted after all keys that were typed before the shell took over the terminal.
_END = "<end of what was typed>"
#: Seconds to wait for the sentinel.
_TIMEOUT = 2.0


class TypedAhead:
    """Buffers the keys typed while a shell is opening, so that they can be sent to the shell."""

    def __init__(self) -> None:
        self.active = False
        """Whether keys are being buffered."""
        self._typed = bytearray()
        self._ended = asyncio.Event()

    def start(self) -> None:
        self.active = True
        self._typed.clear()
        self._ended.clear()

    def key(self, event: events.Key) -> None:
        """Buffers a key press as the bytes that a terminal would send for it."""
        if event.key == _END:
            self._ended.set()
        elif isinstance(event, RawKeys):
            self._typed += encode_raw(event.text, Modes())
        else:
            self._typed += encode_key(event.key, event.character, Modes())

    def paste(self, text: str) -> None:
        """Buffers text that the user pasted while a shell is opening, so that it can be sent to the shell later.

        Line endings are converted to carriage returns, as a terminal does.
        """
        self._typed += encode_paste(text, Modes())

    async def drain(self, post: Callable[[events.Key], None]) -> bytes:
        """Stops buffering and returns the keys typed while the shell was opening.

        Some may still be in Textual's event queue, so this posts a marker key and waits for it to come through.
        """
        post(events.Key(_END, None))
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_TIMEOUT):
                await self._ended.wait()
        return self.end()

    def end(self) -> bytes:
        """Stops buffering and returns the buffered bytes."""
        self.active = False
        typed = bytes(self._typed)
        self._typed.clear()
        return typed
