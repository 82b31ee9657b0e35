"""Takes the terminal's reply about its background colour (OSC 11) out of the input, whenever it arrives."""

from __future__ import annotations

import os
import re

#: The first alternative also matches a reply that was cut short. The second is one whose start was taken for a key.
_REPLY = re.compile(r"\x1b\]11;([\da-fA-Frg:/]*)(?:\a|\x1b\\)?|\]?11;(rgba?:[\da-fA-F/]+)(?:\a|\x1b\\)")
_UNFINISHED = re.compile(r"\x1b(?:\](?:1(?:1(?:;[\da-fA-Frg:/]*\x1b?)?)?)?)?\Z")
_COLOUR = re.compile(r"rgba?:([\da-f]{1,4})/([\da-f]{1,4})/([\da-f]{1,4})", re.IGNORECASE)
#: What may be the start of a reply, but also the escape key or alt+].
_KEYS = ("\x1b", "\x1b]")


class BackgroundReplies:
    """Filters terminal input, which may be split anywhere."""

    def __init__(self) -> None:
        self._held = ""
        self.dark: bool | None = None
        """What the latest reply said; ``None`` before the first."""

    @property
    def holds_key(self) -> bool:
        return self._held in _KEYS

    def feed(self, text: str) -> str:
        """Returns ``text`` without replies, and without an ending that may be the start of one."""
        text, self._held = self._held + text, ""
        if unfinished := _UNFINISHED.search(text):
            text, self._held = text[: unfinished.start()], unfinished[0]
        return _REPLY.sub(self._read, text)

    def release_key(self) -> str:
        """Returns the key that ``feed`` held back, if any. Call this after a pause in the input."""
        if not self.holds_key:
            return ""
        key, self._held = self._held, ""
        return key

    def _read(self, reply: re.Match[str]) -> str:
        if colour := _COLOUR.match(reply[1] or reply[2] or ""):
            red, green, blue = (int(digits, 16) / (16 ** len(digits) - 1) for digits in colour.groups())
            self.dark = 0.299 * red + 0.587 * green + 0.114 * blue < 0.5
        return ""


def remember_background(dark: bool) -> None:
    """Records the background in ``COLORFGBG``, from which the theme ``auto`` is chosen."""
    os.environ["COLORFGBG"] = "15;0" if dark else "0;15"
