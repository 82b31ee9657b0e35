"""Keys typed for a shell while it is still being opened: kept in order, as the bytes that a terminal sends."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable

from textual import events
from textual._ansi_sequences import ANSI_SEQUENCES_KEYS

#: Bytes that terminals send for keys that are no character.
_KEY_SEQUENCES = {
    keys[0].value: sent
    for sent, keys in reversed(list(ANSI_SEQUENCES_KEYS.items()))
    if isinstance(keys, tuple) and len(keys) == 1
}
_KEY_SEQUENCES |= {"enter": "\r", "backspace": "\x7f"}
#: The name of a key that nobody can press: it comes behind all that were typed before the terminal was lent.
_END = "<end of what was typed>"
#: Seconds that it is waited for at most.
_TIMEOUT = 2.0


class TypedAhead:
    """From the key that opens a shell until that has the terminal."""

    def __init__(self) -> None:
        self.active = False
        """Whether keys are kept."""
        self._text: list[str] = []
        self._ended = asyncio.Event()

    def start(self) -> None:
        """A shell is wanted."""
        self.active = True
        self._text.clear()
        self._ended.clear()

    def key(self, event: events.Key) -> None:
        """A key for the shell."""
        if event.key == _END:
            self._ended.set()
        else:
            self._text.append(event.character or _KEY_SEQUENCES.get(event.key, ""))

    def paste(self, text: str) -> None:
        """Text for the shell, as a terminal sends it."""
        self._text.append(text.replace("\r\n", "\r").replace("\n", "\r"))

    async def drain(self, post: Callable[[events.Key], None]) -> bytes:
        """Ends it, once the keys that are on their way have come; ``post`` sends one after them."""
        post(events.Key(_END, None))
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_TIMEOUT):
                await self._ended.wait()
        return self.end().encode()

    def end(self) -> str:
        """No shell any more: what was typed for it."""
        self.active = False
        text = "".join(self._text)
        self._text.clear()
        return text
