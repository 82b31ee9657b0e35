"""The emulator: text, modes, replies, scrollback, limits and restoring a screen."""

from __future__ import annotations

import os
import random
import re
import subprocess
import sys

import pytest
from rich.cells import cell_len

from tests.needs import needs_emulator
from tui.terminal.emulation import scrollback
from tui.terminal.emulation.emulator import FEED_SLICE, MIN_SIZE, Emulator, EmulatorMissing
from tui.terminal.emulation.modes import Modes, MouseTracking
from tui.terminal.emulation.mouse import NO_BUTTON, WHEEL_UP, encode_mouse
from tui.terminal.emulation.rows import cells, plain
from tui.terminal.emulation.text import END, text_between
from tui.text.look.tokens import ColorMode, Depth, palette
from tui.widgets.paint import Painter
from tui.widgets.terminal import draw_row

pytestmark = needs_emulator


def fed(text: str, columns: int = 20, rows: int = 4) -> Emulator:
    emulator = Emulator(columns, rows)
    emulator.feed(text.encode())
    return emulator


def screen(emulator: Emulator) -> list[str]:
    return emulator.rows(emulator.top, emulator.top + emulator.size[1])


def everything(emulator: Emulator) -> str:
    return text_between(emulator, (0, 0), (emulator.top + emulator.size[1], END))


def state(emulator: Emulator) -> tuple[object, ...]:
    return [row.removesuffix("\n").rstrip() for row in screen(emulator)], emulator.cursor, emulator.modes


def test_missing_library_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delitem(sys.modules, "tui.terminal.emulation.screen", raising=False)
    monkeypatch.setitem(sys.modules, "avt", None)
    with pytest.raises(EmulatorMissing, match="pyavt"):
        Emulator(80, 24)


def test_library_is_imported_only_for_an_emulator() -> None:
    code = "import sys, tui.widgets.terminal; sys.exit('avt' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code]).returncode == 0


@pytest.mark.parametrize("text", ['a\\u{1b}[31m "b" \\', "it's \\\\n", "ends with ⏎", "x" * 19 + "⏎", "⏎" * 30])
def test_text_that_resembles_the_format_of_avt_is_kept(text: str) -> None:
    assert everything(fed(text + "\r\nnext")) == text + "\nnext"


def test_result_does_not_depend_on_where_the_stream_is_cut() -> None:
    data = "é中q\u0301\x1b]0;title\x1b\\\x1b[1;31mred\x1b[6n\x1bPq\x1b\\".encode()
    data += b"\x1b[?2004h\x1b(0q\x1b]11;?\x1b\\\x1b[2\rCx"
    whole, cut = Emulator(20, 4), Emulator(20, 4)
    assert whole.feed(data) == b"".join(cut.feed(bytes([byte])) for byte in data)
    assert state(whole) == state(cut)
    assert everything(cut) == "é │q\u0301red─"


def test_marks_share_the_cell_of_their_base() -> None:
    emulator = fed("\u0301e\u0301q\u0301\u0302\u0303中\u0301\u202ex\u200d")
    assert cells(screen(emulator)[0])[0] == ["é", "q\u0301\u0302", "中\u0301", "", "x"]
    assert emulator.cursor == (5, 0, True)


@pytest.mark.parametrize(
    ("sgr", "pen"),
    [("4:3", "0;4"), ("4;4:0", "0"), ("58;5;1", "0"), ("58:2::1:2:3;1", "0;1"), ("38;5;58", "0;38:5:58")],
)
def test_underline_styles_and_colours_do_not_become_other_attributes(sgr: str, pen: str) -> None:
    assert cells(screen(fed(f"\x1b[{sgr}mx"))[0])[1] == [pen]


def test_modes_are_tracked_until_a_reset() -> None:
    emulator = fed("\x1b[?1;1000;1002;1006;1049;2004h\x1b=")
    assert emulator.modes == Modes(
        alternate_screen=True,
        application_cursor=True,
        bracketed_paste=True,
        mouse=MouseTracking.DRAG,
        sgr_mouse=True,
    )
    assert "\x1b=" in fed(emulator.restore()).restore()
    emulator.feed(b"\x1bc")
    assert emulator.modes == Modes()
    assert "\x1b=" not in emulator.restore()


def test_only_a_bell_outside_a_string_rings() -> None:
    emulator = fed("\x1b]0;title\x07")
    assert not emulator.take_bell()
    emulator.feed(b"\x07")
    assert [emulator.take_bell(), emulator.take_bell()] == [True, False]


@pytest.mark.parametrize(
    ("query", "reply"),
    [
        ("\x1b[c\x1b[>c\x1b[5n", "\x1b[?62;22c\x1b[>1;10;0c\x1b[0n"),
        ("ab\x1b[6n\r\nc\x1b[?6nd", "\x1b[1;3R\x1b[?2;2R"),
        ("\x1b[2;4r\x1b[?6h\n\x1b[6n", "\x1b[2;1R"),
        ("\x1b[8;99;99t\x1b[18t", "\x1b[8;4;20t"),
        ("\x1b[?2004h\x1b[?2004$p\x1b[?1$p\x1b[?2026$p\x1b[4$p", "\x1b[?2004;1$y\x1b[?1;2$y\x1b[?2026;0$y\x1b[4;2$y"),
        ("\x1b]10;?\x07\x1b]11;?\x1b\\", "\x1b]10;rgb:e5e5/e5e5/e5e5\x07\x1b]11;rgb:0000/0000/0000\x1b\\"),
        ("\x1b]0;ls\x07\x1b[21t\x1b]52;c;?\x07\x1bP$qls\x1b\\\x05\x1b[?62;22c\x1b[>1;10;0c", ""),
    ],
)
def test_replies(query: str, reply: str) -> None:
    assert Emulator(20, 4).feed(query.encode()) == reply.encode()


def test_flood_of_queries_gets_fewer_bytes_back() -> None:
    assert 0 < len(Emulator(20, 4).feed(b"\x1b[c" * 10_000)) < 10_000


@pytest.mark.parametrize("start", ["\x1b]52;c;", "\x1bP", "\x1b[", "\x1b "])
def test_endless_sequence_is_not_kept(start: str) -> None:
    emulator = fed(start + (" " if start.endswith(" ") else "1") * 100_000)
    assert len(emulator._scanner._unfinished) < 300
    emulator.feed(b"\x1b\\ok")
    assert everything(emulator) == "ok"


def test_flood_of_resets_ends_like_the_last_one() -> None:
    assert state(fed("\x1b[?1h\x1b#8old\x1bc" * 100 + "new")) == state(fed("new"))


def test_huge_counts_do_no_more_than_a_screen_of_work() -> None:
    emulator = fed("x\x1b[65535b\x1b[655\x0035b\x9b65535b" + "".join(f"\x1b[65535{final}" for final in "@LMPSTXIZ"))
    assert emulator.top <= 8


@pytest.mark.parametrize("before", ["", "$ cat", "\x1b[31m", "\x1b[2;3r", "\x1b[?7l", "\x1b(0", "\x1b[?1049h", "\x1b]"])
def test_flood_of_plain_lines_gives_the_same_rows_as_a_trickle(before: str) -> None:
    rng = random.Random(1)
    lines = ["q" * rng.choice((0, 1, 19, 20, 21, 40, 45)) + rng.choice(("", " ", "\\")) for _ in range(4000)]
    lines[3000], lines[3500] = "bare\nline feed", "bare\rreturn"
    data = ("\n" * 4 + before + "\r\n".join(lines)).encode()
    flood, trickle = Emulator(20, 4), Emulator(20, 4)
    flood.feed(data)
    for start in range(0, len(data), 100):
        trickle.feed(data[start : start + 100])
    assert (flood.top, state(flood), everything(flood)) == (trickle.top, state(trickle), everything(trickle))


@pytest.mark.parametrize("seed", range(6))
def test_flood_of_coloured_and_wide_text_gives_the_same_rows_as_a_trickle(seed: int) -> None:
    rng = random.Random(seed)
    words = ["log ", "q" * 19, "é", "山田", "😀", "\x1b[1;31merror\x1b[0m", "\x1b[44m" + "山x" * 8 + "\x1b[m", "\udcff"]
    rare = ["\x1b[32m", "e\u0301", "\t", "\x85", "\x1b[58;5;1mx\x1b[m", "\x1b[6n", "\x1b[K", "\r"]
    lines = ["".join(rng.choices(words, k=rng.randrange(6))) for _ in range(1500 * (1 + seed % 2 * 3))]
    for text in rare:
        lines[rng.randrange(len(lines))] += text
    data = "\r\n".join(lines).encode(errors="surrogateescape")
    flood, trickle = Emulator(20 + seed, 4), Emulator(20 + seed, 4)
    replies = b"".join(trickle.feed(data[start : start + 100]) for start in range(0, len(data), 100))
    assert flood.feed(data) == replies
    assert flood._screen.scrollback._pending
    assert (flood.first, flood.top, state(flood)) == (trickle.first, trickle.top, state(trickle))
    assert flood.rows(flood.top - 50, flood.top) == trickle.rows(flood.top - 50, flood.top)
    assert flood.rows(0, flood.top) == trickle.rows(0, flood.top)


def test_rows_that_nothing_has_read_count_towards_the_byte_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scrollback, "MAX_BYTES", 200_000)
    emulator = fed(("\x1b[31mx\x1b[0m" * 20 + "\r\n") * 5000)
    assert 300 < emulator.top - emulator.first < 1000  # a line has 202 bytes
    emulator.feed(b"\x1b[3J")
    assert emulator._screen.scrollback._bytes == 0


def test_scrollback_keeps_the_newest_rows_across_resizes_until_it_is_cleared() -> None:
    emulator = fed("".join(f"{number}\r\n" for number in range(12_003)))
    assert (emulator.first, emulator.top, emulator.rows(0, 2001)) == (2000, 12_000, ["2000"])
    emulator.resize(0, 0)
    assert emulator.size == MIN_SIZE
    assert everything(emulator).split() == [str(number) for number in range(2002, 12_003)]
    emulator.feed(b"\x1b[3J")
    assert everything(emulator) == "12002"


def test_scrollback_is_bounded_in_bytes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scrollback, "MAX_BYTES", 50_000)
    emulator = fed("\x1b[31m😀\x1b[32mx" * 5000)
    assert 25_000 < sum(map(sys.getsizeof, emulator.rows(0, emulator.top))) <= 50_000


def test_scrollback_gets_rows_scrolled_before_the_alternate_screen_but_no_deleted_ones() -> None:
    emulator = fed("1\r\n2\r\n3\r\n4\r\n5\x1b[H\x1b[M\x1b[?1049h" + "other\r\n" * 9 + "\x1b[?1049l")
    assert everything(emulator) == "1\n3\n4\n5"


def test_panic_is_silent_and_returns_to_the_last_good_screen(capfd: pytest.CaptureFixture[str]) -> None:
    class PanicException(BaseException):
        pass

    class Panicking:
        def feed_str(self, text: str) -> None:
            os.write(2, b"thread panicked")
            raise PanicException

    emulator = fed("one\r\n\x1b[1mtwo")
    before = screen(emulator)[:2]
    emulator._screen._vt = Panicking()
    assert emulator.feed(b"lost\x1b[6n\r\nthree") == b"\x1b[2;4R"
    assert screen(emulator) == [*before, "three", ""]
    os.write(2, b"ours")
    assert capfd.readouterr().err == "ours"


def test_real_panic_is_survived(capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tui.terminal.emulation.emulator.MIN_SIZE", (1, 2))
    emulator = fed("中")
    emulator.resize(1, 3)
    emulator.resize(20, 4)
    emulator.feed(b"\r\nalive")
    assert (emulator._screen.panics, everything(emulator).split()[-1], capfd.readouterr().err) == (1, "alive", "")


@pytest.mark.parametrize(
    "text",
    [
        "x" * 21 + "\b \r\nunder a wrapped blank",
        "$ ls\r\n\x1b[1;38;2;1;2;3;48;5;200m中q\u0301\x1b[44m\x1b[K\r\n" + "-" * 30,
        "x" * 20,
        "\x1b[2;3r\x1b[?6h\x1b[4h\x1b(0q\x1b7\x1b[?7l\x1b[?25l\x1b[31m",
        "one\r\n\x1b[32m$ vim\x1b[?1049h\x1b[?1;1003;1006;2004h\x1b=\x1b[m\x1b[2;5Htext",
        "$ vim\x1b[?1049h\x1b[3;3H\x1b7\x1b[?1049l",
    ],
)
@pytest.mark.parametrize("size", [(20, 4), (12, 3), (30, 6)])
def test_restore_reproduces_the_state(text: str, size: tuple[int, int]) -> None:
    original = fed(text)
    original.resize(*size)
    copy = fed("\x1b[45mold\r\ntext" + original.restore(), *size)
    for more in (b"", b"qq\n\n\n\nq", b"\x1b[?1049lq"):
        original.feed(more)
        copy.feed(more)
        assert state(copy) == state(original)


def test_resize_keeps_both_screens_and_their_cursors() -> None:
    emulator = fed("1\r\n2\r\n3\r\n$ vim\x1b[?1049h\x1b[H\x1b[31mtext")
    emulator.resize(10, 2)
    emulator.feed(b"!")
    assert screen(emulator) == ["\x1b[0;31mtext!", ""]
    emulator.feed(b"\x1b[?1049l!")
    assert (everything(emulator), screen(emulator)[1]) == ("1\n2\n3\n$ vim!", "$ vim!")


@pytest.mark.parametrize(
    ("tracking", "action", "button", "x", "sent"),
    [
        (MouseTracking.OFF, "press", 0, 0, b""),
        (MouseTracking.PRESS, "press", 2, 0, b'\x1b[M"!!'),
        (MouseTracking.PRESS, "release", 2, 0, b""),
        (MouseTracking.CLICK, "release", 0, 222, b"\x1b[M3\xff!"),
        (MouseTracking.CLICK, "press", 0, 223, b""),
        (MouseTracking.CLICK, "press", WHEEL_UP, 0, b"\x1b[Mp!!"),
        (MouseTracking.CLICK, "move", 0, 0, b""),
        (MouseTracking.DRAG, "move", NO_BUTTON, 0, b""),
        (MouseTracking.MOTION, "move", NO_BUTTON, 0, b"\x1b[MS!!"),
    ],
)
def test_legacy_mouse_encoding(tracking: MouseTracking, action, button: int, x: int, sent: bytes) -> None:
    assert encode_mouse(action, button, x, 0, Modes(mouse=tracking), alt=False, ctrl=True) == sent


#: All the sequences that ``restore`` may contain.
OWN = re.compile(
    r"\x1b\[[0-9;]*[mrHJCDW`]|\x1b\[(?:4|20|\?(?:1|6|7|9|25|100[0236]|1049|2004))[hl]|\x1b\[u|\x1b[78=]|\x1b[()][0B]"
    r"|\r\n|[\x0e\x0f]"
)
REPLIES = re.compile(rb"(?:\x1b\[[?>]?[0-9;]+(?:[cnRt]|\$y)|\x1b\]1[01];rgb:[0-9a-f/]{14}(?:\x07|\x1b\\))*")


def escape_heavy(rng: random.Random) -> list[bytes]:
    numbers = ("", "0", "1", "2", "3", "4", "6", "7", "18", "38;5", "48;2", "58", "4:3", "47", "1049", "1003", "65535")
    finals = [*"@ABCDEFGHIJKLMPSTWXZ`abcdefghlmmmnrstu", "!p", "$p", "h", "l"]
    others = ["\x1b" + rest for rest in (*"78DEHMc=>[]P_\\", "#8", "(0", "(B", "]52;c;YQ==\x07", "]11;?\x07")]
    others += [*"\r\n\b\t\x07\x0e\x0f\x18\x7f\x9b\x9d\u202e\u2028\u0301\u200d\ufe0f\xad\u093f\U0003e000\U0010e001"]
    texts = ["plain text, " * 3, "中文" * 9, "😀👍🏽🇩🇪", 'x"\\⏎', "\r\n"]
    sequences = [
        f"\x1b[{rng.choice(('', '', '?'))}{';'.join(rng.choices(numbers, k=rng.randint(1, 3)))}{rng.choice(finals)}"
        for _ in range(3000)
    ]
    return [part.encode() for part in sequences + others * 30 + texts * 300]


@pytest.mark.parametrize("count", [1_000_000, pytest.param(10_000_000, marks=pytest.mark.slow)])
def test_random_bytes(capfd: pytest.CaptureFixture[str], count: int) -> None:
    rng = random.Random(38)
    parts = escape_heavy(rng)
    painters = [Painter(palette(ColorMode(depth)), ascii=depth is Depth.C16) for depth in Depth]
    emulator = Emulator(80, 24)
    for make in (lambda: rng.randbytes(20_000), lambda: b"".join(rng.choices(parts, k=1500))):
        end = emulator.fed + count // 2
        while emulator.fed < end:
            data = make()
            cut = rng.randrange(FEED_SLICE)
            assert REPLIES.fullmatch(emulator.feed(data[:cut]) + emulator.feed(data[cut:]))
            if rng.random() < 0.5:
                emulator.resize(rng.choice((0, 9, 11, 40, 80, 200)), rng.randint(0, 30))
            assert OWN.sub("", emulator.restore()).isprintable()
            width, rows = rng.randint(1, 90), emulator.rows(emulator.top - 3, emulator.top + 5)
            for row in rows:
                text = draw_row(row, ((3, 4, "!"),), rng.randint(0, 2), width, rng.choice(painters)).text
                assert (cell_len(text), text.isprintable(), plain(row).isprintable()) == (width, True, True), row
    assert capfd.readouterr() == ("", "")


def test_growing_brings_rows_back_from_the_scrollback() -> None:
    emulator = fed("one\r\n\x1b[31m" + "x" * 25 + "\x1b[m\r\nthree\r\nfour\r\nfive\r\n$ ")
    before = everything(emulator)
    emulator.resize(20, 8)
    assert [plain(row) for row in screen(emulator)] == ["one", "x" * 20, "x" * 5, "three", "four", "five", "$", ""]
    assert (emulator.cursor, everything(emulator)) == ((2, 6, True), before)
