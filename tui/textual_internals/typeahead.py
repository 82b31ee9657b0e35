"""Buffers keys typed while a shell is opening, as the bytes that a terminal would send."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable

from textual import events
from textual._ansi_sequences import ANSI_SEQUENCES_KEYS

#: Sequences that terminals send for non-character keys.
_KEY_SEQUENCES = {
    keys[0].value: sent
    for sent, keys in reversed(list(ANSI_SEQUENCES_KEYS.items()))
    if isinstance(keys, tuple) and len(keys) == 1
}
_KEY_SEQUENCES |= {"enter": "\r", "backspace": "\x7f"}
#: Sentinel key, posted after all keys that were typed before the handover.
_END = "<end of what was typed>"
#: Seconds to wait for the sentinel.
_TIMEOUT = 2.0


class TypedAhead:
    """Buffers the keys typed while a shell is opening, so that they can be sent to the shell."""

    def __init__(self) -> None:
        self.active = False
        """Whether keys are being buffered."""
        self._text: list[str] = []
        self._ended = asyncio.Event()

    def start(self) -> None:
        self.active = True
        self._text.clear()
        self._ended.clear()

    def key(self, event: events.Key) -> None:
        """Buffers a key press as the characters that a terminal would send for it."""
        if event.key == _END:
            self._ended.set()
        else:
            self._text.append(event.character or _KEY_SEQUENCES.get(event.key, ""))

    def paste(self, text: str) -> None:
        """Buffers pasted text, converting line endings to the carriage returns that a terminal would send."""
        self._text.append(text.replace("\r\n", "\r").replace("\n", "\r"))

    async def drain(self, post: Callable[[events.Key], None]) -> bytes:
        """Stops buffering and returns the keys typed while the shell was opening.

        Some may still be in Textual's event queue, so this posts a marker key and waits for it to come through.
        """
        post(events.Key(_END, None))
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_TIMEOUT):
                await self._ended.wait()
        return self.end().encode()

    def end(self) -> str:
        """Stops buffering and returns the buffered text."""
        self.active = False
        text = "".join(self._text)
        self._text.clear()
        return text
