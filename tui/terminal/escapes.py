"""Tells the escape key from what begins with its byte, where both come in one piece.

A terminal sends ``ESC`` for the escape key and for alt with another key alike, and over a slow link two keys that
were pressed one after the other come together: Textual then reads ``ESC : q`` as ``: q`` and ``ESC 6`` as ``§``. Alt
means nothing here but with the keys of :data:`META`, so everything else is the escape key and then the other one.
"""

from __future__ import annotations

import re
from itertools import groupby

from msgspec import Struct

#: Letters that alt makes something of while a line is edited: a word back, a word on, a word away.
META = "bf\x7f"
#: Characters that may follow ``ESC`` in a sequence (ECMA-48: CSI, SS3, DCS, SOS, ST, OSC, PM, APC), and ``ESC``.
_SEQUENCES = "\x1b[OPX\\]^_"
_KEY = re.compile(rf"\x1b(?=[^{re.escape(_SEQUENCES + META)}\t])")
_BEGIN, _END = "\x1b[200~", "\x1b[201~"
#: Seconds of silence after which a paste that never ended is ended: no key would do anything any more.
PASTE_TIMEOUT = 10.0


#: Characters that may have been typed before a line end, and come with it in one piece.
MAX_TYPED = 8
#: Characters in one piece that nobody typed.
PASTE_LENGTH = 1000
_SEQUENCE = re.compile(r"(\x1b\[[0-?]*[ -/]*[@-~]|\x1bO.|\x1b)")


class Escape(Struct, frozen=True):
    """The escape key."""


class Escapes:
    """Splits what a terminal sends; text in brackets of a paste stays as it is."""

    def __init__(self) -> None:
        self._held = ""
        self._pasting = False
        self._last_input = 0.0

    def feed(self, text: str, now: float) -> list[str | Escape]:
        """Pieces for the parser, and escape keys between them. ``now`` in seconds of a steady clock."""
        self._last_input = now
        if not self._held and not self._pasting:
            text = "".join(_bracket_paste(part) for part in _SEQUENCE.split(text)) if may_be_paste(text) else text
        text, self._held = self._held + text, ""
        pieces: list[str | Escape] = []
        while text:
            mark = _END if self._pasting else _BEGIN
            head, separator, tail = text.partition(mark)
            if not separator:
                # The beginning of a mark, or an escape key: which of them is known when more comes, or nothing does.
                prefix_length = next((n for n in range(len(mark) - 1, 0, -1) if head.endswith(mark[:n])), 0)
                head, self._held = head[: len(head) - prefix_length], head[len(head) - prefix_length :]
            piece = head + separator
            pieces += ([piece] if piece else []) if self._pasting else _split(piece)
            self._pasting ^= bool(separator)
            text = tail
        return pieces

    def tick(self, now: float) -> list[str | Escape]:
        """Nothing has come for a moment."""
        held, self._held = self._held, ""
        if held:
            return [Escape()] if held == "\x1b" and not self._pasting else [held]
        if self._pasting and now - self._last_input > PASTE_TIMEOUT:
            self._pasting = False
            return [_END]
        return []


def may_be_paste(text: str) -> bool:
    """Tells whether input came in one piece with a line end, or is too long to have been typed: of a paste more may
    follow at once."""
    ends = "\r" in text or "\n" in text or len(text) > PASTE_LENGTH
    return ends and len(text) > 1 and _BEGIN not in text


def _bracket_paste(text: str) -> str:
    """Marks a paste where the terminal does not (GNU screen, the Linux console): its line ends would be keys. While a
    link hangs, typed keys come in one piece too, but not that many; a key held down counts once."""
    pasted = may_be_paste(text) and sum(1 for _ in groupby(text)) > MAX_TYPED
    return f"{_BEGIN}{text}{_END}" if pasted else text


def _split(piece: str) -> list[str | Escape]:
    pieces: list[str | Escape] = []
    for number, part in enumerate(_KEY.split(piece)):
        pieces += [Escape()] if number else []
        pieces += [part] if part else []
    return pieces
