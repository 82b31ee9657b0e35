"""Screen diffing: only changed cells are sent, and the result equals a full repaint."""

from __future__ import annotations

import random
import re
from itertools import accumulate, product

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tui.terminal.memory import ScreenMemory
from tui.terminal.pen import erases_in_colour
from tui.terminal.sgr import parts, switch
from tui.text.symbols import ASCII

STYLES = ("", "38;5;253;48;5;233", "38;5;253;48;5;234", "1;38;5;75;48;5;233", "4;38;2;1;2;3;48;2;4;5;6", "2", "31;42")
WIDTH, HEIGHT = 30, 4

_TOKEN = re.compile(r"\x1b\[(\d+);(\d+)H|\x1b\[(\d*[CD])|\x1b\[([0-9;]*)m|\x1b\[(\d+X|K|J)|(\x1b[DE]|[^\x1b])")


class Terminal:
    """The part of a terminal that our frames need: cells by line and column, each (character, style). It does not
    wrap."""

    def __init__(self, width: int = WIDTH, height: int = HEIGHT) -> None:
        self.cells: dict[tuple[int, int], tuple[str, object]] = {}
        self.width, self.height = width, height
        self.y = self.x = 1
        self.pen = ""

    def feed(self, data: str) -> None:
        at = 0
        while at < len(data):
            token = _TOKEN.match(data, at)
            assert token is not None, repr(data[at : at + 20])
            at = token.end()
            y, x, sideways, codes, erased, char = token.groups()
            if y:
                self.y, self.x = int(y), int(x)
            elif sideways:
                self.x += int(sideways[:-1] or 1) * (1 if sideways[-1] == "C" else -1)
            elif codes is not None:
                words = f";{codes}" if codes else ";0"
                self.pen = words if not codes or codes.startswith((";", "0")) else self.pen + words
            elif char in ("\n", "\x1bD", "\x1bE"):
                assert self.y < self.height or char == "\n", "the screen would scroll"
                self.y, self.x = self.y + 1, 1 if char == "\x1bE" else self.x
            elif erased:
                assert erased != "J" or self.x == 1
                rows = range(self.y, (self.height if erased == "J" else self.y) + 1)
                columns = range(self.x, self.x + int(erased[:-1]) if erased[:-1] else self.width + 1)
                self.cells |= dict.fromkeys(product(rows, columns), (" ", parts(self.pen)[2]))
            else:
                attributes, _, background = style = parts(self.pen)
                # A space shows only its background, unless it is underlined, reversed or struck through.
                plain = char == " " and not attributes & {"4", "7", "9"}
                self.cells[self.y, self.x] = (char, background if plain else style)
                self.x = min(self.x + 1, self.width)


def cells_of(data: str, *size: int) -> dict[tuple[int, int], tuple[str, object]]:
    terminal = Terminal(*size)
    terminal.feed(data)
    return terminal.cells


def send(memory: ScreenMemory, data: str, height: int = 0) -> str:
    memory.add_frame(data, height)
    return memory.changes()


def piece(x: int, y: int, *spans: tuple[str, str]) -> str:
    """Returns styled text at a position, as Textual writes it."""
    return f"\x1b[{y};{x}H" + "".join(f"\x1b[{style}m{text}\x1b[0m" if style else text for text, style in spans)


def frame(*pieces: str) -> str:
    return "\n".join(pieces) + "\x1b[1;1H"


FULL = frame(*(piece(1, y, (f"row {y} of the list", STYLES[1]), (" " * 13, STYLES[2])) for y in range(1, HEIGHT + 1)))


def test_unchanged_content_sends_nothing() -> None:
    memory = ScreenMemory()
    # GIVEN a screen that was drawn
    assert cells_of(send(memory, FULL, HEIGHT)) == cells_of(FULL)
    # WHEN a part of it is drawn again as it is, THEN nothing is sent
    assert send(memory, frame(piece(1, 2, ("row 2 of the list", STYLES[1])))) == ""


def test_only_the_changed_word_is_sent() -> None:
    memory = ScreenMemory()
    send(memory, FULL, HEIGHT)
    # WHEN a word in a row becomes another
    sent = send(memory, frame(piece(1, 2, ("row 2 in the list", STYLES[1]), (" " * 13, STYLES[2]))))
    # THEN only that word is sent, with its position and style
    assert sent == "\x1b[2;7H\x1b[38;5;253;48;5;233min\x1b[m\x1b[1;1H"


def whole(*words: str) -> str:
    return frame(*(piece(1, y + 1, (word.ljust(WIDTH), STYLES[1])) for y, word in enumerate(words)))


@pytest.mark.parametrize("erases", [True, False])
def test_page_change_repairs_the_screen(erases: bool) -> None:
    memory, terminal = ScreenMemory(erases), Terminal()
    terminal.feed(send(memory, whole("head", "a", "b", "c"), HEIGHT))
    # GIVEN another program has written to the screen
    terminal.feed(piece(1, 1, ("Broadcast message", "")))
    # WHEN most rows of a whole frame differ, THEN the others are sent, too
    terminal.feed(send(memory, whole("head", "x", "y", "z"), HEIGHT))
    assert terminal.cells == cells_of(whole("head", "x", "y", "z"))


def test_one_changed_letter_in_a_full_frame_sends_one_word() -> None:
    memory = ScreenMemory(erases=True)
    send(memory, whole("we", "a", "b", "c"), HEIGHT)
    assert send(memory, whole("web", "a", "b", "c"), HEIGHT) == "\x1b[1;1H\x1b[38;5;253;48;5;233mweb\x1b[m\x1b[1;1H"


def test_shorter_window_is_repainted() -> None:
    memory = ScreenMemory(erases=True)
    send(memory, whole("a", "b", "c", "d"), HEIGHT)
    assert cells_of(send(memory, whole("a", "b", "c"), 3), WIDTH, 3) == cells_of(whole("a", "b", "c"), WIDTH, 3)


def test_changes_reverted_before_sending_are_not_sent() -> None:
    memory = ScreenMemory(erases=True)
    send(memory, FULL, HEIGHT)
    for data in (whole("", "", "", ""), FULL):
        memory.add_frame(data, HEIGHT)
    assert memory.changes() == ""


def test_row_of_uncertain_width_sends_only_its_last_version() -> None:
    memory = ScreenMemory()
    for number in range(9):
        memory.add_frame(frame(piece(3, 1, (f"日本 {number}", ""))))
    assert memory.changes() == "\x1b[1;3H日本 8\x1b[1;1H"


def test_temporarily_narrower_window_is_repainted() -> None:
    memory = ScreenMemory(erases=True)
    send(memory, FULL, HEIGHT)
    memory.add_frame(frame(*(piece(1, y + 1, ("cut", "")) for y in range(HEIGHT))), HEIGHT)
    assert cells_of(send(memory, FULL, HEIGHT)) == cells_of(FULL)


def test_repaint_sets_each_colour_once() -> None:
    rows = (piece(1, y + 1, ("name".ljust(15), "38;5;253"), ("state".ljust(15), "38;5;78")) for y in range(HEIGHT))
    sent = send(ScreenMemory(erases=True), frame(*rows), HEIGHT)
    assert (sent.count("38;5;253"), sent.count("38;5;78")) == (1, 1)


def test_everything_is_resent_after_forget() -> None:
    memory = ScreenMemory()
    send(memory, FULL, HEIGHT)
    memory.forget()
    again = frame(piece(1, 2, ("row 2 of the list", STYLES[1])))
    assert "row 2 of the list" in send(memory, again)


@pytest.mark.parametrize("text", ["日本", "e\u0301", "👩", "\x1b]8;;x\x1b\\link"])
def test_line_of_uncertain_width_is_sent_verbatim(text: str) -> None:
    memory = ScreenMemory()
    send(memory, FULL, HEIGHT)
    line = piece(1, 2, (f"{text} one", STYLES[1]))
    # WHEN a line has a character of uncertain width, THEN the whole line is sent
    assert line in send(memory, frame(line))
    assert send(memory, frame(line)) == ""
    # AND the rest of that line counts as unknown
    behind = piece(20, 2, (" " * 11, STYLES[2]))
    assert cells_of(send(memory, frame(behind))) == cells_of(behind)


def test_style_switch_sends_only_the_difference() -> None:
    assert switch("38;5;253;48;5;233", "38;5;75;48;5;233") == "\x1b[38;5;75m"
    assert switch("38;5;253;48;5;233", "1;38;5;253;48;5;233") == "\x1b[1m"
    assert switch("1;38;5;253", "38;5;253") == "\x1b[22m"
    assert switch("4;38;5;253", "38;5;253") == "\x1b[;38;5;253m"
    assert switch("38;5;1", "") == "\x1b[m"
    assert switch("31;42", "42") == "\x1b[39m"


def cut(x: int, y: int, spans: list[tuple[str, str]]) -> str:
    """Returns a piece that is clipped to the screen width."""
    starts = accumulate((len(text) for text, _ in spans), initial=x - 1)
    return piece(x, y, *((text[: max(0, WIDTH - at)], style) for (text, style), at in zip(spans, starts, strict=False)))


texts = st.text("ab ─●", min_size=1, max_size=8) | st.sampled_from((" " * 12, " ", "a" * 9, "ł"))
styles = st.sampled_from((*STYLES, "7;31", "42"))
spans = st.lists(st.tuples(texts, styles), min_size=1, max_size=6)
parts_of_screen = st.lists(st.builds(cut, st.integers(1, 25), st.integers(1, HEIGHT), spans), min_size=1, max_size=3)
whole_screens = st.tuples(
    *(st.builds(lambda s, rest, y=y: cut(1, y + 1, [*s, (" " * WIDTH, rest)]), spans, styles) for y in range(HEIGHT))
)


@given(st.lists(parts_of_screen | whole_screens, min_size=1, max_size=8), st.randoms(use_true_random=False))
def test_diffed_output_matches_full_output(frames: list[list[str]], rng: random.Random) -> None:
    # GIVEN two terminals, of which one gets everything
    memory, reference, reduced = ScreenMemory(erases=rng.random() < 0.8), Terminal(), Terminal()
    for data in (FULL, *(FULL if rng.random() < 0.1 else frame(*drawn) for drawn in frames)):
        reference.feed(data)
        memory.add_frame(data, HEIGHT)
        if rng.random() < 0.7:
            # WHEN the other gets the diff of one or more frames
            reduced.feed(memory.changes())
            # THEN both show the same, with the cursor in the same place
            assert reduced.cells == reference.cells
            assert (reduced.y, reduced.x) == (reference.y, reference.x)


@given(st.lists(st.sampled_from(STYLES), min_size=2, max_size=6))
def test_style_switches_reach_the_target_style(styles: list[str]) -> None:
    terminal, pen = Terminal(), ""
    for style in styles:
        terminal.feed(switch(pen, style))
        pen = style
        assert parts(terminal.pen) == parts(style)


def test_a_word_is_sent_whole() -> None:
    memory = ScreenMemory()
    send(memory, frame(piece(1, 1, ("shop_api.1 running", STYLES[1]))))
    # WHEN letters of two words differ, THEN the whole words are sent
    sent = send(memory, frame(piece(1, 1, ("shop_web.1 runs   ", STYLES[1]))))
    assert "shop_web.1 runs   " in sent


def test_ui_symbols_are_one_cell_wide() -> None:
    # WHEN a line holds any symbol that the interface draws
    memory = ScreenMemory()
    symbols = "".join(symbol for symbol in ASCII if len(symbol) == 1)
    send(memory, frame(piece(1, 1, (symbols, ""), (" one", ""))))
    # THEN a change after them sends only that change
    sent = send(memory, frame(piece(1, 1, (symbols, ""), (" two", ""))))
    assert sent == f"\x1b[1;{len(symbols) + 2}Htwo\x1b[1;1H"


@pytest.mark.parametrize(
    ("environ", "erased"),
    [
        ({"TERM": "xterm-256color"}, True),
        ({"TERM": "screen-256color", "TMUX": "x"}, True),
        ({"TERM": "screen-256color"}, False),
        ({"TERM": "xterm-256color", "STY": "x"}, False),
        ({"TERM": "vt100"}, False),
    ],
)
def test_blanks_are_erased_only_where_they_keep_their_colour(environ: dict[str, str], erased: bool) -> None:
    sent = send(ScreenMemory(erases_in_colour(environ)), FULL, HEIGHT)
    assert ("\x1b[J" in sent, " " * 13 in sent) == (erased, not erased)
