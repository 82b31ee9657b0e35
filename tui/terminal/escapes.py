"""Tells the Escape key from an Alt combination when several keys arrive in one read.

A terminal sends the byte ``ESC`` both for the Escape key and as the prefix for Alt. On a slow connection, Escape and
the next key can arrive together. Textual then misreads them: it drops the Escape from ``ESC : q``, and turns ``ESC 6``
into ``§``.

The app uses Alt only with the keys in :data:`META`. So ``ESC`` before any other key is treated as the Escape key.
"""

from __future__ import annotations

import re
from itertools import groupby

from msgspec import Struct

#: Keys used with alt in line editing: word back, word forward, delete word.
META = "bf\x7f"
#: Characters that may follow ``ESC`` in a sequence (ECMA-48: CSI, SS3, DCS, SOS, ST, OSC, PM, APC), and ``ESC``.
_SEQUENCES = "\x1b[OPX\\]^_"
_KEY = re.compile(rf"\x1b(?=[^{re.escape(_SEQUENCES + META)}\t])")
#: Alt or Option with left or right, as rxvt and macOS terminals send it. Escape before up or down is too common.
_ALT_ARROW = re.compile(r"\x1b\x1b[\[O]([CD])")
PASTE_BEGIN, PASTE_END = "\x1b[200~", "\x1b[201~"
#: Seconds without input after which an unterminated paste is closed; otherwise it would swallow every key.
PASTE_TIMEOUT = 10.0


#: Maximum characters that count as typed when they arrive in one read with a newline.
MAX_TYPED = 8
#: A read with more characters than this cannot have been typed.
PASTE_LENGTH = 1000
_SEQUENCE = re.compile(r"(\x1b\[[0-?]*[ -/]*[@-~]|\x1bO.|\x1b)")


class Escape(Struct, frozen=True):
    """Represents a press of the escape key, as opposed to the start of an escape sequence."""


class Escapes:
    """Tells presses of the escape key apart from escape sequences in terminal input.

    Pasted text (a bracketed paste) is passed on unchanged.
    """

    def __init__(self) -> None:
        self._held = ""
        self.pasting = False
        self._last_input = 0.0

    def feed(self, text: str, now: float) -> list[str | Escape]:
        """Splits terminal input into Escape key presses and ordinary input.

        A trailing ``ESC`` is held back, because it may be the start of a sequence such as an arrow key.
        """
        self._last_input = now
        if not self._held and not self.pasting:
            text = "".join(_bracket_paste(part) for part in _SEQUENCE.split(text)) if may_be_paste(text) else text
        text, self._held = self._held + text, ""
        pieces: list[str | Escape] = []
        while text:
            mark = PASTE_END if self.pasting else PASTE_BEGIN
            head, separator, tail = text.partition(mark)
            if not separator:
                # Either the start of a paste marker or an escape key; further input, or its absence, decides.
                prefix_length = next((n for n in range(len(mark) - 1, 0, -1) if head.endswith(mark[:n])), 0)
                head, self._held = head[: len(head) - prefix_length], head[len(head) - prefix_length :]
            piece = head + separator
            pieces += ([piece] if piece else []) if self.pasting else _split(piece)
            self.pasting ^= bool(separator)
            text = tail
        return pieces

    def tick(self, now: float) -> list[str | Escape]:
        """Handles a pause in terminal input, and returns any incomplete escape sequence that was being buffered.

        For example, a lone ``ESC`` followed by a pause is the Escape key. A long pause also ends an unfinished paste.
        """
        if not self.pasting:
            held = self.release()
            return [Escape() if held == "\x1b" else held] if held else []
        if now - self._last_input > PASTE_TIMEOUT:
            self.pasting = False
            return [self.release() + PASTE_END]
        return []

    def release(self) -> str:
        """Removes and returns the input that ``feed`` held back because it may be the start of an escape sequence."""
        held, self._held = self._held, ""
        return held


def may_be_paste(text: str) -> bool:
    """Returns whether terminal input may be pasted text: it has a newline or is too long to have been typed."""
    ends = "\r" in text or "\n" in text or len(text) > PASTE_LENGTH
    return ends and len(text) > 1 and PASTE_BEGIN not in text


def _bracket_paste(text: str) -> str:
    """Wraps ``text`` in bracketed-paste markers if it looks pasted, so that its newlines do not act as Enter.

    GNU screen and the Linux console do not mark pastes themselves. A held key (``jjjj``) does not count as a paste.
    """
    pasted = may_be_paste(text) and sum(1 for _ in groupby(text)) > MAX_TYPED
    return f"{PASTE_BEGIN}{text}{PASTE_END}" if pasted else text


def _split(piece: str) -> list[str | Escape]:
    pieces: list[str | Escape] = []
    piece = _ALT_ARROW.sub("\x1b[1;3\\1", piece)
    for number, part in enumerate(_KEY.split(piece)):
        pieces += [Escape()] if number else []
        pieces += [part] if part else []
    return pieces
