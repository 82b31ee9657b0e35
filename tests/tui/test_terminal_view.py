"""The terminal widget: what it draws, and its scrollback, search, selection and mouse."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
from rich.cells import cell_len
from rich.color import Color, ColorType
from rich.style import Style
from textual import events
from textual.pilot import Pilot

from tests.needs import needs_emulator
from tests.tui.widget_app import HOSTILE, WidgetApp, screen_text
from tui.terminal.emulation.emulator import Emulator
from tui.text.look.tokens import ColorMode, Depth
from tui.widgets.terminal import TerminalView

pytestmark = needs_emulator

NUMBERS = "".join(f"line {number}\r\n" for number in range(30))


class Pane:
    pilot: Pilot[None]

    def __init__(self) -> None:
        self.sent: list[bytes] = []
        self.copied: list[str] = []
        self.emulator = Emulator(20, 5)
        self.view = TerminalView(self.emulator, send=self.sent.append, copy=self.copied.append)

    def feed(self, text: str) -> None:
        self.emulator.feed(text.encode(errors="replace"))
        self.view.update()

    def row(self, y: int) -> str:
        return self.view.render_line(y).text.rstrip()

    def styled(self, y: int, attribute: str = "reverse") -> str:
        return "".join(part.text for part in self.view.render_line(y) if getattr(part.style, attribute))

    def style(self) -> Style:
        return next(iter(self.view.render_line(0))).style

    async def mouse(self, kind: type[events.MouseEvent], x: int, y: int, button: int = 1, shift: bool = False) -> None:
        self.pilot.app.screen._forward_event(kind(None, x, y, 0, 0, button, shift, False, False))
        await self.pilot.pause(0)


@asynccontextmanager
async def shown(text: str = "", **options) -> AsyncIterator[Pane]:
    pane = Pane()
    async with WidgetApp(lambda: pane.view, **options).run_test(size=(20, 5)) as pane.pilot:
        pane.feed(text)
        yield pane


async def test_only_changed_rows_are_drawn_again() -> None:
    async with shown("one\r\ntwo\r\nthree") as pane:
        before = pane.view.render_lines(pane.view.size.region)
        pane.feed("\x1b[2;1HTWO")
        after = pane.view.render_lines(pane.view.size.region)
        assert [old is new for old, new in zip(before, after, strict=True)] == [True, False, True, True, True]
        await pane.pilot.pause()
        assert screen_text(pane.pilot.app) == ["one", "TWO", "three", "", ""]


async def test_view_works_before_it_is_mounted() -> None:
    pane = Pane()
    pane.view.typing = True
    pane.feed("early")
    async with WidgetApp(lambda: pane.view).run_test(size=(20, 5)) as pilot:
        assert screen_text(pilot.app)[0] == "early"


async def test_the_end_of_a_flood_is_drawn() -> None:
    async with shown() as pane:
        for _ in range(3):
            pane.feed(NUMBERS * 20)
        pane.feed("done")
        while pane.row(4) != "done":
            await pane.pilot.pause(0.02)
        assert pane.row(3) == "line 29"


async def test_cursor_is_drawn_on_its_cell_only_while_typing() -> None:
    async with shown("中q\u0301x\x1b[3G") as pane:
        assert pane.styled(0) == ""
        pane.view.typing = True
        assert pane.styled(0) == "q\u0301"
        pane.feed("\x1b[2G")
        assert pane.styled(0) == "中"
        pane.feed("\x1b[?25l")
        assert pane.styled(0) == ""


@pytest.mark.parametrize("ascii", [False, True])
async def test_hostile_text_is_drawn_printable_and_at_the_exact_width(ascii: bool) -> None:
    async with shown(ascii=ascii) as pane:
        pane.emulator.resize(30, 5)
        for text in (*HOSTILE, "a" + "中" * 14, "हिन्दी 👍🏽 \u3000\ue0b0"):
            pane.feed(f"\x1bc{text}")
            for y in range(5):
                drawn = pane.view.render_line(y).text
                assert (cell_len(drawn), drawn.isprintable()) == (20, True), text
                assert drawn.isascii() or not ascii


@pytest.mark.parametrize(
    ("depth", "kind"),
    [(Depth.TRUE, ColorType.TRUECOLOR), (Depth.C256, ColorType.EIGHT_BIT), (Depth.C16, ColorType.STANDARD)],
)
async def test_colours_suit_the_terminal(depth: Depth, kind: ColorType) -> None:
    async with shown("\x1b[1;38;2;200;90;10;104mx", choice=ColorMode(depth)) as pane:
        style = pane.style()
        assert (style.color.type, style.bgcolor.number, style.bold) == (kind, 12, True)


async def test_without_colours_a_bar_is_reversed() -> None:
    async with shown("\x1b[30;46mbar\x1b[0;31mred", choice=ColorMode(Depth.MONO)) as pane:
        assert (pane.styled(0), pane.styled(0, "color"), pane.styled(0, "bgcolor")) == ("bar", "", "")


async def test_default_colours_are_those_of_the_theme() -> None:
    async with shown("x", choice=ColorMode(dark=False)) as pane:
        background: Color = pane.pilot.app.painter.palette.color("bg")
        assert pane.style().bgcolor == background
        assert pane.emulator.colors[1] == background.triplet


async def test_scrolled_view_stays_put_while_output_arrives() -> None:
    async with shown(NUMBERS) as pane:
        pane.view.move("page-up")
        pane.feed("more\r\n")
        assert (pane.row(0), pane.view.scrolled) == ("line 22", 5)
        pane.view.move("home")
        assert pane.view.visible_text() == "line 0\nline 1\nline 2\nline 3\nline 4"
        pane.view.move("end")
        pane.feed("last\r\n")
        assert (pane.row(3), pane.view.scrolled) == ("last", 0)


async def test_rows_wider_than_the_view_scroll_sideways() -> None:
    async with shown() as pane:
        pane.emulator.resize(40, 5)
        pane.feed("abcdefghijklmnopqrstuvwxyz\r\n" + NUMBERS)
        pane.emulator.resize(20, 5)
        pane.view.move("home")
        pane.view.move("right")
        assert pane.row(0) == "ghijklmnopqrstuvwxyz"


async def test_search_starts_at_the_newest_match_and_crosses_wrapped_rows() -> None:
    async with shown("中" * 9 + "Needle\r\n" + NUMBERS + "a needle") as pane:
        view = pane.view
        view.search("needle")
        assert (view.current, view.matches, pane.styled(4)) == (2, 2, "needle")
        assert view.step(-1)
        assert (view.current, pane.styled(0), pane.styled(1)) == (1, "Ne", "edle")
        view.search("Needle")
        assert view.matches == 1
        view.follow()
        assert (view.matches, view.scrolled, view.step(1)) == (0, 0, False)


async def test_keyboard_selects_whole_rows() -> None:
    async with shown(NUMBERS + "$") as pane:
        pane.view.toggle_selection()
        pane.view.move("page-up")
        pane.view.move("up")
        assert pane.view.selected_text() == "line 25\nline 26\nline 27\nline 28\nline 29\n$"
        assert pane.styled(0) == "line 25".ljust(20)
        pane.view.toggle_selection()
        assert pane.view.selected_text() == ""


async def test_drag_copies_cells_and_a_click_copies_nothing() -> None:
    async with shown("a中b\r\n" + "x" * 22) as pane:
        await pane.mouse(events.MouseDown, 2, 0)
        await pane.mouse(events.MouseUp, 2, 0)
        await pane.mouse(events.MouseDown, 2, 0)
        await pane.mouse(events.MouseMove, 0, 2)
        await pane.mouse(events.MouseUp, 0, 2)
        assert (pane.copied, pane.sent) == (["中b\n" + "x" * 21], [])


async def test_mouse_goes_to_the_program_only_while_typing_and_without_shift() -> None:
    async with shown("\x1b[?1002;1006h") as pane:
        for typing, shift in ((False, False), (True, True), (True, False)):
            pane.view.typing = typing
            for kind, x in ((events.MouseDown, 1), (events.MouseMove, 2), (events.MouseUp, 2), (events.MouseMove, 3)):
                await pane.mouse(kind, x, 0, shift=shift)
        await pane.mouse(events.MouseScrollUp, 0, 0)
        assert pane.sent == [b"\x1b[<0;2;1M", b"\x1b[<32;3;1M", b"\x1b[<0;3;1m", b"\x1b[<64;1;1M"]


async def test_wheel_scrolls_back_or_sends_cursor_keys_to_a_full_screen_program() -> None:
    async with shown(NUMBERS) as pane:
        pane.view.typing = True
        await pane.mouse(events.MouseScrollUp, 0, 0)
        assert (pane.view.scrolled, pane.sent) == (3, [])
        pane.view.follow()
        pane.feed("\x1b[?1049;1h")
        await pane.mouse(events.MouseScrollDown, 0, 0)
        assert pane.sent == [b"\x1bOB" * 3]
