"""The keys and replies of real terminals, byte by byte."""

from __future__ import annotations

import pytest
from textual.events import Key

from tui.actions.keys.fallbacks import fallback
from tui.terminal.textual_internals.raw_keys import BackgroundReported, InputDecoder, KeyCapture, RawKeys

WHITE, BLACK = "\x1b]11;rgb:ffff/ffff/ffff\x1b\\", "\x1b]11;rgb:00/00/00\a"


def read(*chunks: str, in_shell: bool = False, pauses: bool = False) -> list[str]:
    """Returns the names of the keys as the app takes them, or the text for a shell; replies as ``<dark>``."""
    capture, events = KeyCapture(), []
    capture.request("\x1d" if in_shell else None)
    decoder = InputDecoder(capture, events.append)
    for second, chunk in enumerate(chunks):
        decoder.feed(chunk, second)
        if pauses or second == len(chunks) - 1:
            decoder.tick(second + 0.9)
    return [_name(event) for event in events]


def _name(event: Key | BackgroundReported) -> str:
    if isinstance(event, BackgroundReported):
        return "<dark>" if event.dark else "<light>"
    return event.text if isinstance(event, RawKeys) else fallback(event.key)


@pytest.mark.parametrize("in_shell", [False, True])
def test_modifiers_locks_and_releases_are_no_keys(in_shell: bool) -> None:
    alone = [f"\x1b[{code};2u" for code in (57358, 57359, 57360, *range(57441, 57455))]
    releases = ["\x1b[106;1:3u", "\x1b[1;1:3A", "\x1b[3;5:3~", "\x1b[1089::99;5:3u", "\x1b[57441;1:3u"]
    for sequence in (*alone, *releases):
        assert read(f"a{sequence}b", in_shell=in_shell) == ["a", "b"], sequence


@pytest.mark.parametrize(
    ("key", "sequences"),
    [
        ("slash", ["\x1b[57410u", "\x1b[57410;129u", "\x1b[57410;129;47u", "\x1bOo"]),
        ("minus", ["\x1b[57412;129u", "\x1bOm"]),
        ("asterisk", ["\x1b[57411;193u", "\x1bOj"]),
        ("plus", ["\x1b[57413u", "\x1bOk"]),
        ("comma", ["\x1b[57416;129u", "\x1b[57409;129;44u", "\x1bOl", "б"]),
        ("7", ["\x1b[57406;129u", "\x1b[57406;2u", "\x1bOw"]),
        ("enter", ["\x1b[57414;129u", "\x1b[13;65u", "\x1b[13;2u", "\x1b[109;5u", "\x1bOM"]),
        ("backspace", ["\x1b[127;2u", "\x1b[127;129u"]),
        ("escape", ["\x1b[27u", "\x1b[27;193u", "\x1b[91;5u", "\x1b"]),
        ("down", ["\x1b[57420u", "\x1b[1;129B", "\x1b[1;1:2B", "\x1b[1;3B", "\x1b[1;9B"]),
        ("f3", ["\x1b[13;129~", "\x1bOR"]),
        ("shift+tab", ["\x1b[9;130u", "\x1b[Z"]),
        ("ctrl+p", ["\x1b[112;69u", "\x1b[1079::112;5u", "\x1b[1079;133u", "\x1b[3618::112;5u", "\x1b[112::114;5u"]),
        ("ctrl+left", ["\x1b[1;3D", "\x1b[1;9D", "\x1b[1;131D", "\x1bb", "\x1b[98;3u", "\x1b\x1b[D"]),
        ("j", ["о", "ξ", "ח", "ت", "\x1b[106;1:2u"]),
        ("G", ["П", "Γ", "\x1b[103:71;2;71u"]),
        ("colon", ["Ж"]),
        ("number_sign", ["№"]),
        ("question_mark", ["؟"]),
    ],
)
def test_each_way_to_send_a_key(key: str, sequences: list[str]) -> None:
    assert {sequence: read(sequence) for sequence in sequences} == {sequence: [key] for sequence in sequences}


def test_option_arrow_is_one_key_without_the_kitty_protocol(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("textual.constants.DISABLE_KITTY_KEY", True)
    assert read("\x1b[1;3C") == ["ctrl+right"]


def test_the_middle_of_the_keypad_is_no_key() -> None:
    assert read("\x1b[E\x1bOE\x1b[57427~\x1b[1;129Ea") == ["a"]


@pytest.mark.parametrize("in_shell", [False, True])
@pytest.mark.parametrize(("reply", "name"), [(WHITE, "<light>"), (BLACK, "<dark>")])
def test_a_reply_never_becomes_keys(reply: str, name: str, in_shell: bool) -> None:
    for at in range(len(reply)):
        assert sorted(read("x" + reply[:at], reply[at:], "y", in_shell=in_shell)) == [name, "x", "y"], at
    # After a pause, ESC and ESC ] have been taken for keys, but the rest is still recognised.
    for at in range(3, len(reply)):
        assert read(reply[:at], reply[at:], in_shell=in_shell, pauses=True) == [name], at
    assert read(reply[0], reply[1:], in_shell=in_shell, pauses=True)[1:] == [name]


@pytest.mark.parametrize("reply", ["\x1b]11;\a", "\x1b]11;rgb:ff/\x1b\\", "\x1b]11;rgb:ff"])
def test_a_broken_reply_is_dropped(reply: str) -> None:
    assert read(reply, "x") == ["x"]


def test_what_only_starts_like_a_reply_reaches_the_shell() -> None:
    assert read("\x1b]", "\x1b", in_shell=True, pauses=True) == ["\x1b]", "\x1b"]
