"""Splits terminal input while the user is typing in a shell pane.

Keys go to the shell unchanged. Pastes and the terminal's own reports, such as mouse events, are separated out for
dnet-tui to handle.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from enum import Enum, auto

from tui.terminal.escapes import PASTE_BEGIN, PASTE_END, PASTE_TIMEOUT

#: Seconds to wait for the rest of an escape sequence. ``KEY_DELAY`` applies while the bytes so far could also be a
#: complete key (escape, alt+[, alt+O).
KEY_DELAY, SEQUENCE_DELAY = 0.01, 0.5
_REPORTS = (
    r"<\d+;-?\d+;-?\d+[Mm]|\d+;\d+;\d+M|M[^\x00-\x1f]{3}",  # mouse: SGR, urxvt, X10
    r"[IO]",  # focus
    r"48(?:;\d[\d:]*){4}t",  # in-band resize
    r"\?\d+;\d\$y",  # mode reply
    # Keys in the kitty protocol that differ from xterm's: text keys, F1 to F4, any key with caps lock or num lock.
    r"\d[\d:]*(?:;[\d:]*){0,2}u|[PQS]|13(?:;\d+)?~|\d+;(?:6[5-9]|[7-9]\d|\d{3})[~A-FHPQS]",
    r"\d+;\d+:\d[~A-FHPQS]",  # its repeats and releases
)
_SPECIAL = re.compile(rf"\x1b\[(?:200~|{'|'.join(_REPORTS)})")
_INCOMPLETE = re.compile(r"\x1b(?:O|\[(?:[0-?]{0,64}\$?|M[^\x00-\x1f]{0,2}))?\Z")


class InputKind(Enum):
    KEYS = auto()
    PASTE = auto()
    SEQUENCE = auto()
    """An escape sequence that the app must parse: a mouse, focus or resize event, a reply to a query, or a key in the
    kitty keyboard protocol.
    """


class RawInput:
    """Splits terminal input into keys, pastes and escape sequences. Buffers incomplete pastes and sequences."""

    def __init__(self) -> None:
        self._unread = ""
        self._paste: list[str] | None = None
        self._last_input = 0.0

    @property
    def pasting(self) -> bool:
        return self._paste is not None

    @property
    def deadline(self) -> float | None:
        """The time at which to call ``flush`` unless more input arrives; ``None`` if nothing is buffered."""
        if self.pasting:
            return self._last_input + PASTE_TIMEOUT
        if self._unread:
            return self._last_input + (KEY_DELAY if len(self._unread) <= len("\x1b[") else SEQUENCE_DELAY)
        return None

    def add(self, text: str, now: float) -> None:
        self._unread += text
        self._last_input = now

    def next(self, prefix: str) -> tuple[InputKind, str] | None:
        """Removes and returns the next piece of input: some keys, one paste or one escape sequence.

        Returns ``None`` if no complete piece has arrived yet.

        ``prefix`` is the control key that the user presses to leave a shell pane. That key is returned as a separate
        piece, unless it is part of a paste.
        """
        if self._paste is not None:
            text, end, self._unread = self._unread.partition(PASTE_END)
            if not end:
                text, self._unread = text[: -len(PASTE_END)], text[-len(PASTE_END) :]  # the marker may be split
            self._paste.append(text)
            return self._end_paste() if end else None
        special = _SPECIAL.search(self._unread)
        stop = special or _INCOMPLETE.search(self._unread)
        if keys := self._unread[: stop.start() if stop else None]:
            before, separator, _ = keys.partition(prefix) if prefix else (keys, "", "")
            return InputKind.KEYS, self.take(len(before or separator))
        if special is None:
            return None
        if (sequence := self.take(special.end())) != PASTE_BEGIN:
            return InputKind.SEQUENCE, sequence
        self._paste = []
        return self.next(prefix)

    def take(self, length: int | None = None) -> str:
        """Removes and returns unread input, by default all of it."""
        text = self._unread[:length]
        self._unread = self._unread[len(text) :]
        return text

    def flush(self) -> Iterator[tuple[InputKind, str]]:
        """Stops waiting for the end of an escape sequence or paste, and yields the part that has arrived."""
        if self._paste is not None:
            self._paste.append(self.take())
            yield self._end_paste()
        elif self._unread:
            yield InputKind.KEYS, self.take()

    def _end_paste(self) -> tuple[InputKind, str]:
        text, self._paste = "".join(self._paste or ()), None
        return InputKind.PASTE, text
