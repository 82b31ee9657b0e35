"""Reads the terminal's input in the pieces in which it comes, which tell typing from pasting. No Textual."""

from __future__ import annotations

import codecs
import contextlib
import os
import select
from collections import deque

from tui.terminal.escapes import may_be_paste

_CHUNK = 4096
#: Seconds within which the rest of a paste comes; nobody types that fast, and no held key repeats so soon.
_PASTE_GAP = 0.02


class Keyboard:
    """Input of a terminal as text; bytes that are no UTF-8 are replaced."""

    def __init__(self, descriptor: int = 0) -> None:
        self._descriptor = descriptor
        self._decode = codecs.getincrementaldecoder("utf-8")("replace").decode
        self.buffered: deque[str] = deque()
        """Pieces that came before anything could take them."""

    def buffer_pending(self) -> None:
        """Keeps the input that has come by now as one piece."""
        with contextlib.suppress(OSError, EOFError):
            if text := self.read():
                self.buffered.append(text)

    def read(self) -> str:
        """The input that has come by now, if any. Raises ``OSError`` or ``EOFError`` where the terminal is gone."""
        text = ""
        while select.select([self._descriptor], [], [], _PASTE_GAP if text else 0)[0]:
            data = os.read(self._descriptor, _CHUNK)
            if not data and not text:
                raise EOFError
            text += self._decode(data)
            if not data or not may_be_paste(text):
                break
        return text
