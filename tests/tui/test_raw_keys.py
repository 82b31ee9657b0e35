"""Raw mode, in which keys reach a shell pane exactly as typed."""

from __future__ import annotations

import signal
import sys
from pathlib import Path

import pytest
from textual.events import Key, Paste

from tests.bench.terminal import TerminalProgram
from tests.tui.test_terminal_driver import until_stopped
from tui.terminal.escapes import PASTE_TIMEOUT
from tui.terminal.raw_input import KEY_DELAY
from tui.terminal.textual_internals.raw_keys import InputDecoder, KeyCapture, RawKeys
from tui.terminal.textual_internals.typeahead import TypedAhead

PREFIX, PREFIX_KEY = "\x1d", "<ctrl+right_square_bracket>"


class Input:
    """A decoder and the events that it has posted."""

    def __init__(self, prefix: str | None = PREFIX) -> None:
        self.capture, self.events = KeyCapture(), []
        self.capture.request(prefix)
        self.decoder = InputDecoder(self.capture, self.events.append)

    def feed(self, *reads: str) -> str:
        """Returns all events so far: raw keys as they are, and others in angle brackets."""
        for text in reads:
            self.decoder.feed(text, 0.0)
        return "".join(event.text if isinstance(event, RawKeys) else f"<{_name(event)}>" for event in self.events)


def _name(event: object) -> str:
    if isinstance(event, Paste):
        return f"paste {event.text}"
    return event.key if isinstance(event, Key) else type(event).__name__


@pytest.mark.parametrize(
    ("sent", "expected"),
    [
        ("\x1bb\x1b6\x1b\x1b[A\x1b[99z\x1b[1;5R\x1bOP\udce9", None),
        ("docker service ls\rexit\r", None),
        ("a\x1b[<0;3;4Mb\x1b[<0;3;4m", "a<MouseDown>b<MouseUp>"),
        ("a\x1b[M !!b\x1b[32;1;1Mc", "abc"),
        ("\x1b\x1b[Ia\x1b[O", "\x1b<AppFocus>a<AppBlur>"),
        ("\x1b[48;24;80;480;800ta\x1b[?2026;2$y", "<Resize>a<TerminalSupportsSynchronizedOutput>"),
        ("a\x1b[200~\x1d\x1b[A\x00\n\x1b[201~b", "a<paste \x1d\x1b[A\x00\n>b"),
        ("\x1b[98;3ua\x1b[1;129A\x1b[P\x1b[57441;2u", "<alt+b>a<up><f1>"),
        ("a\x1db\x1b[A", f"a{PREFIX_KEY}<b><up>"),
        ("\x1b\x1db", f"\x1b{PREFIX_KEY}<b>"),
        ("a\x1b[93;5ub", f"a{PREFIX_KEY}<b>"),
        ("a\x1b[53;133ub", f"a{PREFIX_KEY}<b>"),
        ("a\x1b[97;;99999999ub", "ab"),
    ],
)
def test_events_do_not_depend_on_how_input_is_split(sent: str, expected: str | None) -> None:
    for reads in (list(sent), *([sent[:at], sent[at:]] for at in range(len(sent)))):
        assert Input().feed(*reads) == (expected or sent), reads


@pytest.mark.parametrize(
    ("sequence", "event"),
    [("\x1b[<0;3;4M", "<MouseDown>"), ("\x1b[200~a~\x1db\x1b[201~", "<paste a~\x1db>"), ("\x1b[98;3u", "<alt+b>")],
)
@pytest.mark.parametrize(("before", "after", "expected"), [(None, PREFIX, "<x>{}y"), (PREFIX, None, "x{}<y>")])
def test_switching_inside_a_sequence_loses_nothing(
    sequence: str, event: str, before: str | None, after: str | None, expected: str
) -> None:
    for at in range(len(sequence) + 1):
        typed = Input(before)
        typed.feed("x" + sequence[:at])
        typed.capture.request(after)
        assert typed.feed(sequence[at:] + "y") == expected.format(event), at


def test_held_input_is_posted_after_a_pause() -> None:
    typed = Input()
    assert typed.feed("a\x1b") == "a"
    typed.decoder.tick(KEY_DELAY)
    assert typed.feed("\x1b[<0;") == "a\x1b"
    typed.decoder.tick(KEY_DELAY)  # too early: no key starts like this
    assert typed.feed("1;1M\x1b[200~unterminated") == "a\x1b<MouseDown>"
    typed.decoder.tick(PASTE_TIMEOUT)
    assert typed.feed("b") == "a\x1b<MouseDown><paste unterminated>b"


def test_raw_mode_stays_off_until_the_last_prefix_is_seen() -> None:
    typed = Input()
    typed.feed("a\x1dn\x1d")
    states = []
    for event in typed.events:
        typed.capture.seen(event)
        typed.capture.request(PREFIX)
        states.append(typed.capture.on)
    assert states == [False, False, False, True]


def test_typed_ahead_accepts_both_kinds_of_keys() -> None:
    typed = TypedAhead()
    for event in (RawKeys("\x1bb"), Key("alt+f", None), Key("left_shift", None), Key("f5", None)):
        typed.key(event)
    assert typed.end() == b"\x1bb\x1bf\x1b[15~"


#: Appends raw keys and pastes to a file, and other keys by name. After the prefix, one key is not captured.
_PROGRAM = r"""
import sys
from tui.terminal.textual_internals.base import SteadyScreen, TerminalApp
from tui.terminal.textual_internals.raw_keys import RawKeys
class Main(SteadyScreen):
    def on_mount(self):
        self.app.capture_keys("\x1d")
    def on_key(self, event):
        self.app.capture_keys(None if event.key == "ctrl+right_square_bracket" else "\x1d")
        self.record(event, event.text if isinstance(event, RawKeys) else f"<{event.key}>")
    def on_paste(self, event):
        self.record(event, f"<paste {event.text}>")
    def record(self, event, text):
        event.stop()
        with open(sys.argv[1], "ab", buffering=0) as file:
            file.write(text.encode(errors="surrogateescape"))
            self.app.write_sequence(f"\x1b]0;{file.tell()}\x07")
class Tiny(TerminalApp):
    ENABLE_COMMAND_PALETTE = False
    def get_default_screen(self):
        return Main()
Tiny(ansi_color=True).run()
"""


def test_input_arrives_intact_through_a_terminal(tmp_path: Path) -> None:
    record, expected = tmp_path / "record", bytearray()
    with TerminalProgram([sys.executable, "-c", _PROGRAM, str(record)], controlling=True) as terminal:

        def check(sent: bytes, arrives: bytes | None = None) -> None:
            expected.extend(arrives or sent)
            terminal.send(sent)
            terminal.when(lambda data: b"\x1b]0;%d\x07" % len(expected) in data)
            assert record.read_bytes() == expected

        assert terminal.when(lambda data: b"\x1b[>0u" in data), terminal.since(0)
        check(bytes(code for code in range(128) if code != 0x1D))
        check(b"\x1b")
        check(b"\x1bb\x1bf\x1b.\x1b\x7f\x1b6\x1bOP\x1b[15~\x1b[24;5~\xe9 " + "é日本🐳".encode())
        paste = "".join(f"{number:06} é\x1d\x1b[m\n" for number in range(75_000)).encode()
        check(b"a\x1b[200~" + paste + b"\x1b[201~b", b"a<paste " + paste + b">b")
        check(b"a\x1dn", f"a{PREFIX_KEY}<n>".encode())
        check(b"\x1bb")
        # WHEN it is suspended THEN the terminal's stack of keyboard modes is empty
        terminal.process.send_signal(signal.SIGTSTP)
        until_stopped(terminal)
        assert terminal.when(lambda data: b"\x1b[?1049l" in data)
        assert terminal.since(0).count(b"\x1b[>") == terminal.since(0).count(b"\x1b[<u")
        # AND raw mode is on again after it resumes
        offset = terminal.written
        terminal.process.send_signal(signal.SIGCONT)
        assert terminal.when(lambda data: b"\x1b[>0u" in data, offset=offset)
        check(b"\x1bb\x03")
