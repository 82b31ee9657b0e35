"""Reads terminal input without Textual, preserving chunk boundaries so that typing can be told from pasting."""

from __future__ import annotations

import codecs
import contextlib
import os
import select
from collections import deque

from tui.terminal.escapes import may_be_paste

_CHUNK = 4096
#: Seconds within which the rest of a paste arrives; faster than any typing or key repeat.
_PASTE_GAP = 0.02


class Keyboard:
    """Reads terminal input as text. Bytes that are not UTF-8 become surrogate escapes."""

    def __init__(self, descriptor: int = 0) -> None:
        self._descriptor = descriptor
        self._decode = codecs.getincrementaldecoder("utf-8")("surrogateescape").decode
        self.buffered: deque[str] = deque()
        """Chunks of input that were read during startup, before the app could handle them."""

    def buffer_pending(self) -> None:
        """Reads any available terminal input and appends it to ``buffered``, to be handled once the app runs."""
        with contextlib.suppress(OSError, EOFError):
            if text := self.read():
                self.buffered.append(text)

    def read(self, *, gather: bool = True) -> str:
        """Returns the input available now, if any. Raises ``OSError`` or ``EOFError`` if the terminal has closed.

        With ``gather``, waits briefly for the rest of what may be a paste.
        """
        text = ""
        while select.select([self._descriptor], [], [], _PASTE_GAP if text else 0)[0]:
            data = os.read(self._descriptor, _CHUNK)
            if not data and not text:
                raise EOFError
            text += self._decode(data)
            if not (data and gather and may_be_paste(text)):
                break
        return text
