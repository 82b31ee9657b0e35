"""Reduces the many escape sequences that terminals send for one key to the one that Textual reads correctly."""

from __future__ import annotations

import re

#: A key in the kitty keyboard protocol or xterm's format: ``CSI code:shifted:base ; modifiers:event ; text final``.
_KEY = re.compile(
    r"\x1b\[(?P<code>\d*)(?::\d*(?::(?P<base>\d+))?)?"
    r"(?:;(?P<modifiers>\d*)(?::(?P<event>\d))?(?:;(?P<text>[\d:]*))?)?(?P<final>[u~A-FHPQS])"
)
_RELEASE = "3"
_SHIFT, _ALT, _CTRL, _SUPER, _CAPS_LOCK, _NUM_LOCK = 1, 2, 4, 8, 64, 128
#: The protocol numbers keys without a character from this private use area.
_FUNCTIONAL = range(57344, 63744)
#: Lock, print screen and pause keys; the middle of the keypad, media keys and modifiers.
_SILENT = frozenset((*range(57358, 57363), *range(57427, 57455)))
_KEYPAD = dict(enumerate("0123456789./*-+\r=,", 57399))
#: Keypad keys that Textual does not know: comma, equals, and 5 without Num Lock.
_OTHER = {"\x1bOl": ",", "\x1bOX": "=", "\x1bOE": ""}
#: Keys that mean the same with shift, which is often still held after a capital: enter, escape, space and backspace.
_SAME_WITH_SHIFT = (13, 27, 32, 127)
_ARROWS = "ABCD"


def simplified(sequence: str) -> str:
    """Returns the sequence or character to read instead of ``sequence``; empty if it is not a key press to act on.

    The keypad becomes the main keyboard, and ctrl or alt with a non-Latin letter becomes the Latin key in its place.
    """
    key = _KEY.fullmatch(sequence)
    if key is None:
        return _OTHER.get(sequence, sequence)
    code, final = int(key["code"] or 1), key["final"]
    if key["event"] == _RELEASE or code in _SILENT or final == "E":
        return ""
    reported = max(int(key["modifiers"] or 1), 1) - 1
    held = reported & ~(_CAPS_LOCK | _NUM_LOCK)
    if final in _ARROWS and held == _SUPER:
        held = _ALT  # xterm's "meta", which iTerm2 sends for Option
    if final == "u":
        if code in _KEYPAD:
            code = ord(_KEYPAD[code])
            held &= ~_SHIFT  # it only inverts Num Lock
        if held == _SHIFT and code in _SAME_WITH_SHIFT:
            held = 0
        if held & (_CTRL | _ALT) and key["base"] and code > 127 and code not in _FUNCTIONAL:
            code = int(key["base"])
        if key["text"]:
            return f"\x1b[{code};{held + 1};{key['text']}u"
        if not held and code < 128:
            return chr(code)
    return f"\x1b[{code};{held + 1}{final}"
