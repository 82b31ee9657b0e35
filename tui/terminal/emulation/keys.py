"""Encodes keys and pastes as the bytes that xterm would send to a program."""

from __future__ import annotations

import re
import unicodedata

from tui.terminal.emulation.modes import Modes

_MODIFIER_BITS = {"shift": 1, "alt": 2, "ctrl": 4, "meta": 8, "super": 8, "hyper": 8}
_SHIFT, _ALT, _CTRL, _META = 1, 2, 4, 8
#: Keys whose sequence ends in a letter, and keys whose sequence is a number and a tilde.
_CURSOR = {"up": "A", "down": "B", "right": "C", "left": "D", "kp_begin": "E", "end": "F", "home": "H"}
_LETTERS = _CURSOR | {"f1": "P", "f2": "Q", "f3": "R", "f4": "S"}
_NUMBERS = {"insert": 2, "delete": 3, "pageup": 5, "pagedown": 6, "menu": 29}
_NUMBERS |= {"f5": 15, "f6": 17, "f7": 18, "f8": 19, "f9": 20, "f10": 21, "f11": 23, "f12": 24}
#: In xterm's terminfo entry, F13 to F24 are F1 to F12 with shift, and F25 to F36 the same with ctrl.
_HIGH_FUNCTION_KEYS = {
    f"f{n + base}": (f"f{n}", bit) for n in range(1, 13) for base, bit in ((12, _SHIFT), (24, _CTRL))
}
#: Key names that are not the Unicode name of their character.
_CHARACTERS = {"enter": "\r", "tab": "\t", "backspace": "\x7f", "escape": "\x1b", "slash": "/", "backslash": "\\"}
_CHARACTERS |= {
    "at": "@",
    "minus": "-",
    "plus": "+",
    "underscore": "_",
    "less_than_sign": "<",
    "greater_than_sign": ">",
}
_CHARACTERS |= {"decimal": ".", "divide": "/", "multiply": "*", "subtract": "-", "add": "+", "equal": "="}
_CHARACTERS |= {"separator": ","}
#: With alt or ctrl, the kitty protocol reports the unshifted key and no text. This assumes the US layout.
_SHIFTED = dict(zip("`1234567890-=[]\\;',./", '~!@#$%^&*()_+{}|:"<>?', strict=True))
_CONTROLS = {chr(code): chr(code & 0x1F) for code in range(0x40, 0x7F)}
_CONTROLS |= dict(zip(" 2345678/-?\x7f", "\x00\x00\x1b\x1c\x1d\x1e\x1f\x7f\x1f\x1f\x7f\x08", strict=True))
_CURSOR_KEY = re.compile(r"\x1b[\[O]([A-DFH])")
#: What would end a bracketed paste early: its end marker, and ^c, after which a shell reads the rest as typed input.
_ENDS_PASTE = re.compile(r"\x1b(?=\[201~)|\x9b(?=201~)|\x03")


def encode_key(key: str, character: str | None, modes: Modes) -> bytes:
    """Converts a Textual key name, such as ``ctrl+left``, to the bytes that xterm sends for that key.

    The result is empty if xterm sends nothing, for example for shift by itself.
    """
    *modifiers, name = key.split("+") if len(key) > 1 else [key]
    name, bits = _HIGH_FUNCTION_KEYS.get(name, (name, 0))
    for modifier in modifiers:
        bits |= _MODIFIER_BITS.get(modifier, 0)
    if name in _NUMBERS:
        text = f"\x1b[{_NUMBERS[name]};{bits + 1}~" if bits else f"\x1b[{_NUMBERS[name]}~"
    elif name in _LETTERS and bits:
        text = f"\x1b[1;{bits + 1}{_LETTERS[name]}"
    elif name in _LETTERS:
        text = ("\x1bO" if modes.application_cursor or name not in _CURSOR else "\x1b[") + _LETTERS[name]
    else:
        text = "\x1b[Z" if name == "tab" and bits & _SHIFT else character or _character(name, bits)
        if text and bits & _ALT:
            text = "\x1b" + text
    return _encode(text)


def encode_raw(text: str, modes: Modes) -> bytes:
    """Converts raw input from the user's terminal to bytes for a program that runs in dnet-tui's terminal emulator.

    Cursor keys are rewritten to match the program's cursor key mode (DECCKM). The user's terminal does not know that
    mode.
    """
    return _encode(_CURSOR_KEY.sub("\x1bO\\1" if modes.application_cursor else "\x1b[\\1", text))


def encode_paste(text: str, modes: Modes) -> bytes:
    """Converts pasted text to the bytes that a terminal sends to a program.

    In bracketed paste mode, characters that could end the paste early are replaced with U+FFFD.
    """
    text = text.replace("\r\n", "\r").replace("\n", "\r")
    if modes.bracketed_paste:
        text = "\x1b[200~" + _ENDS_PASTE.sub("\ufffd", text) + "\x1b[201~"
    return _encode(text)


def _character(name: str, bits: int) -> str:
    """Returns the character that the key called ``name`` produces, or ``""`` if the key produces no character.

    ``bits`` is the bit mask of the modifiers that are held, such as shift and ctrl.
    """
    if bits & _META:
        return ""  # a shortcut of the desktop, such as cmd+c
    try:
        text = name if len(name) == 1 else _CHARACTERS.get(name) or unicodedata.lookup(name.replace("_", " "))
    except KeyError:
        return ""
    if bits & _SHIFT:
        text = _SHIFTED.get(text, text.upper())
    return _CONTROLS.get(text, text) if bits & _CTRL else text


def _encode(text: str) -> bytes:
    return text.encode(errors="surrogateescape")
