"""Keys and pastes as the bytes that xterm sends."""

from __future__ import annotations

import string

import pytest
from textual._keyboard_protocol import FUNCTIONAL_KEYS, MODIFIER_FUNCTIONAL_KEYS
from textual._xterm_parser import XTermParser

from tui.terminal.emulation.keys import encode_key, encode_paste, encode_raw
from tui.terminal.emulation.modes import Modes

APPLICATION, BRACKETED = Modes(application_cursor=True), Modes(bracketed_paste=True)


def encoded(sent: str) -> str:
    """Returns what a program receives for terminal input that has gone through Textual's parser."""
    return b"".join(encode_key(key.key, key.character, Modes()) for key in XTermParser().feed(sent)).decode()


def test_xterm_keys_survive_the_parser() -> None:
    keys = [chr(code) for code in range(128) if code != 0x1B] + ["é", "日", "\x1b[Z"]
    keys += [f"\x1b[{letter}" for letter in "ABCDEFH"] + [f"\x1bO{letter}" for letter in "PQRS"]
    for modifiers in ("", *(f";{number}" for number in range(2, 9))):
        keys += [f"\x1b[{number}{modifiers}~" for number in (2, 3, 5, 6, 15, 17, 18, 19, 20, 21, 23, 24)]
        keys += [f"\x1b[1{modifiers}{letter}" for letter in "ABCDFHPQS" if modifiers]
    assert [encoded(key) for key in keys] == keys


def test_every_printable_kitty_key_with_and_without_alt() -> None:
    for character in string.ascii_lowercase + string.digits + string.punctuation + " é§":
        code = ord(character)
        assert encoded(f"\x1b[{code};;{code}u") == encoded(f"\x1b[{code}u") == character
        assert encoded(f"\x1b[{code};3u") == f"\x1b{character}"


@pytest.mark.parametrize(
    ("sent", "expected"),
    [
        ("97;2;65u", "A"),
        ("97;4u", "\x1bA"),
        ("44;4u", "\x1b<"),
        ("99;5u", "\x03"),
        ("99;133u", "\x03"),
        ("99;7u", "\x1b\x03"),
        ("99;9u", ""),
        ("32;5u", "\x00"),
        ("45;6u", "\x1f"),
        ("92;5u", "\x1c"),
        ("27u", "\x1b"),
        ("13;129u", "\r"),
        ("13;3u", "\x1b\r"),
        ("9;2u", "\x1b[Z"),
        ("127;3u", "\x1b\x7f"),
        ("127;5u", "\x08"),
        ("1;129A", "\x1b[A"),
        ("13;5~", "\x1b[1;5R"),
        ("57376u", "\x1b[1;2P"),
        ("57413u", "+"),
        ("57414u", "\r"),
    ],
)
def test_kitty_keys(sent: str, expected: str) -> None:
    assert encoded(f"\x1b[{sent}") == expected


def test_only_modifier_lock_and_media_keys_send_nothing() -> None:
    names = set(FUNCTIONAL_KEYS.values())
    silent = {name for name in names if not encode_key(name, None, Modes())}
    media = {name for name in names if name.startswith("media_") or name.endswith(("_volume", "_lock"))}
    assert silent == MODIFIER_FUNCTIONAL_KEYS | media | {"print_screen", "pause"}


def test_application_cursor_mode() -> None:
    assert encode_key("up", None, APPLICATION) == b"\x1bOA"
    assert encode_key("ctrl+up", None, APPLICATION) == b"\x1b[1;5A"
    assert encode_raw("\x1b[Aa\x1b[H\x1b[1;5A\udce9", APPLICATION) == b"\x1bOAa\x1bOH\x1b[1;5A\xe9"
    assert encode_raw("\x1bOA\x1bOP", Modes()) == b"\x1b[A\x1bOP"


def test_paste() -> None:
    assert encode_paste("a\r\nb\n", Modes()) == b"a\rb\r"
    assert encode_paste("a\n", BRACKETED) == b"\x1b[200~a\r\x1b[201~"


@pytest.mark.parametrize("text", ["\x1b[201~", "\x1b[20\x1b[201~1~", "\x1b\x1b[201~", "\x1b[\x9b201~", "\x03"])
def test_paste_cannot_end_its_bracket(text: str) -> None:
    inside = encode_paste(text, BRACKETED).decode().removesuffix("\x1b[201~")
    assert [end for end in ("\x1b[201~", "\x9b201~", "\x03") if end in inside] == []
