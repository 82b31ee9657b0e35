"""Distinguishing the Escape key from escape sequences and pastes."""

from __future__ import annotations

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tui.terminal.escapes import META, PASTE_TIMEOUT, Escape, Escapes

ESC = Escape()


def fed(*texts: str) -> list[str | Escape]:
    """Returns the events for chunks of input followed by a pause, with adjacent strings joined."""
    escapes = Escapes()
    events: list[str | Escape] = []
    for piece in [*(p for text in texts for p in escapes.feed(text, 0.0)), *escapes.tick(0.1)]:
        if isinstance(piece, str) and events and isinstance(events[-1], str):
            events[-1] += piece
        else:
            events.append(piece)
    return events


@pytest.mark.parametrize(
    ("sent", "expected"),
    [
        ("\x1b", [ESC]),
        ("\x1b6", [ESC, "6"]),
        ("\x1b:q\r", [ESC, ":q\r"]),
        ("\x1bn", [ESC, "n"]),
        ("a\x1bN\x1b\r", ["a", ESC, "N", ESC, "\r"]),
        ("\x1b\x1b", ["\x1b", ESC]),
        ("\x1b[A\x1bOP\x1b[<0;1;1M", ["\x1b[A\x1bOP\x1b[<0;1;1M"]),
        ("\x1b\x1b[A", ["\x1b\x1b[A"]),
        ("\x1bé", [ESC, "é"]),
        *((f"\x1b{key}", [f"\x1b{key}"]) for key in META),
        ("\x1b[200~a\x1b6\x1b[201~\x1b6", ["\x1b[200~a\x1b6\x1b[201~", ESC, "6"]),
    ],
)
def test_escape_key_is_distinguished_from_sequences(sent: str, expected: list[str | Escape]) -> None:
    assert fed(sent) == expected


def test_sequence_may_be_split_across_reads() -> None:
    assert fed("x\x1b", "[A") == ["x\x1b[A"]
    assert fed("\x1b", "6") == [ESC, "6"]
    assert fed("\x1b[20", "0~\x1b6\x1b", "[2", "01~\x1b6") == ["\x1b[200~\x1b6\x1b[201~", ESC, "6"]
    assert fed("\x1b[200~\x1b", "6\x1b[201~") == ["\x1b[200~\x1b6\x1b[201~"]


def test_unterminated_paste_times_out() -> None:
    # GIVEN a paste whose end was lost
    escapes = Escapes()
    escapes.feed("\x1b[200~abc", 100.0)
    # WHEN the link is slow THEN it is waited for
    assert escapes.tick(100.0 + PASTE_TIMEOUT) == []
    # WHEN the timeout expires THEN the paste is ended once, and keys work again
    assert escapes.tick(100.1 + PASTE_TIMEOUT) == ["\x1b[201~"]
    assert escapes.tick(200.0) == []
    assert escapes.feed("\x1b6", 201.0) == [ESC, "6"]


def test_pause_inside_the_end_marker_does_not_prolong_the_paste() -> None:
    escapes = Escapes()
    assert escapes.feed("\x1b[200~a\x1b[2", 0.0) == ["\x1b[200~", "a"]
    assert escapes.tick(1.0) == []
    assert escapes.feed("01~\x1b6", 2.0) == ["\x1b[201~", ESC, "6"]


@given(st.text(alphabet="\x1b[~2016ab:\r\t"))
def test_nothing_is_lost(text: str) -> None:
    marks = re.compile("\x1b\\[20[01]~")
    sent = "".join("\x1b" if isinstance(piece, Escape) else piece for piece in fed(text))
    assert marks.sub("", sent) == marks.sub("", text)


@pytest.mark.parametrize(
    "text",
    [
        "docker service scale web=5\r",
        ":scale web=5\n",
        "redis-1\rs5\r",
        "first\r\nsecond\r\n",
        "x" + "ab" * 600,
    ],
)
def test_text_with_a_newline_in_one_read_is_a_paste(text: str) -> None:
    assert fed(text) == [f"\x1b[200~{text}\x1b[201~"]
    # AND also after a focus report
    assert fed(f"\x1b[I{text}") == [f"\x1b[I\x1b[200~{text}\x1b[201~"]


@pytest.mark.parametrize("text", ["s5\r", "s120\r", ":nodes\r", "/web\r", "j" * 60 + "\r", "\r", "docker service ls"])
def test_plausible_typeahead_is_not_a_paste(text: str) -> None:
    assert fed(text) == [text]
