"""Splits the output of a program in a shell pane into text and escape sequences.

The text can go straight to avt, the terminal emulation library. It includes the common escape sequences that avt
handles correctly. dnet-tui must handle all other sequences itself.
"""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterator
from typing import Literal

#: Longer sequences are ignored.
_MAX_SEQUENCE = 256
_TOKEN = re.compile(
    # Text, and the common sequences that avt handles correctly and at a bounded cost.
    r"(?P<text>(?:[^\x00-\x07\x10-\x1f\x7f-\x9f\u2028\u2029]++"
    r"|\x1b\[(?:(?!58)[0-9]{0,3};){0,15}(?!58)[0-9]{0,3}[@A-ILPTXZ`adefgmsuK]|\x1b[78DEHM]|\x1b[()][0AB])+)"
    r"|\x1b\[(?P<csi>[^@-~\x18\x1a\x1b]*+[@-~]?)"
    r"|\x1b(?P<string>[]PX^_k][^\x07\x18\x1a\x1b]*+(?:\x07|\x1b\\|\x1b\Z)?)"
    r"|\x1b(?P<escape>[ -/]*+[0-~]?)"
    r"|(?P<bell>\x07++)"
    r"|[\x00-\x06\x10-\x1a\x1c-\x1f\x7f-\x9f\u2028\u2029]++"
)
_CONTROLS = re.compile(r"[\x00-\x1f\x7f]")
_MOVES = re.compile(r"[\x08-\x0f]")

Kind = Literal["text", "csi", "string", "escape", "bell"]


class Scanner:
    """Decodes terminal output as UTF-8 and splits it into text and complete escape sequences, across chunk boundaries.

    Only complete sequences are passed on, so the parser of the emulation library (avt) is never left in the middle of
    one.
    """

    def __init__(self) -> None:
        self._decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self._unfinished = ""

    @property
    def idle(self) -> bool:
        """Whether no incomplete UTF-8 character or escape sequence is being buffered."""
        return not self._unfinished and not self._decoder.getstate()[0]

    def scan(self, data: bytes) -> Iterator[tuple[Kind, str]]:
        """Splits the next chunk of terminal output into text and escape sequences. Yields (kind, text) for each piece.

        An escape sequence is yielded without its leading ``ESC``. A CSI sequence also loses the ``[`` that follows. If
        the chunk ends in the middle of a sequence, that sequence is buffered for the next call.
        """
        text, self._unfinished = self._unfinished + self._decoder.decode(data), ""
        for match in _TOKEN.finditer(text):
            kind = match.lastgroup
            if kind is None:
                continue
            body = match[kind]
            if kind == "text":
                yield "text", body
                continue
            if kind == "bell":
                yield "bell", ""
                continue
            if kind == "csi":
                if not body.isprintable():  # control characters take effect in the middle of a sequence
                    yield "text", "".join(_MOVES.findall(body))
                    body = _CONTROLS.sub("", body)
                whole = "@" <= body[-1:] <= "~"
            elif kind == "string":
                whole = body.endswith(("\x07", "\x1b\\"))
            else:
                whole = body[-1:] >= "0"
            if whole and len(body) < _MAX_SEQUENCE:
                yield kind, body  # type: ignore[misc]
            elif not whole and match.end() == len(text):
                # Truncate an overlong sequence. Keep enough to still reject it as too long, and to find its end.
                kept = body[:_MAX_SEQUENCE] + body[_MAX_SEQUENCE:][-1:]
                self._unfinished = ("\x1b[" if kind == "csi" else "\x1b") + kept
