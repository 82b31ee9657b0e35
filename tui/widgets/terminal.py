"""The widget that shows an emulated terminal, with scrollback, search, text selection and mouse support."""

from __future__ import annotations

import time
from bisect import bisect_left
from collections.abc import Callable
from itertools import groupby

from rich.cells import cell_len
from rich.color import parse_rgb_hex
from rich.segment import Segment
from textual import events
from textual.message import Message
from textual.strip import Strip

from tui.terminal.emulation.emulator import FEED_SLICE, Emulator
from tui.terminal.emulation.mouse import NO_BUTTON, WHEEL_DOWN, WHEEL_UP, Action, encode_mouse
from tui.terminal.emulation.pens import INVERTED, pen_style
from tui.terminal.emulation.rows import cells, plain
from tui.terminal.emulation.text import END, Point, find, text_between
from tui.text.clean import REPLACEMENT, is_simple
from tui.text.exact import to_ascii
from tui.text.look.colors import THEMED
from tui.text.search import CURRENT, HIT
from tui.widgets.cached import CachedWidget
from tui.widgets.lines import HORIZONTAL_STEP
from tui.widgets.paint import AcyclicStrip, Painter, painter_of
from tui.widgets.scrolling import WHEEL, lines_for_step

#: Seconds between repaints during a flood of output.
_FLOOD_FRAME = 0.05
#: A highlighted part of a row: (start column, end column, style or ``INVERTED``). The end is exclusive.
_Mark = tuple[int, int, str]


def draw_row(row: str, marks: tuple[_Mark, ...], left: int, width: int, painter: Painter) -> Strip:
    """Renders ``width`` cells of a terminal row, starting at column ``left``.

    ``marks`` are the column ranges to highlight. Wide characters are padded or replaced where needed, so that every
    character appears in the column where the terminal emulator placed it.
    """
    texts, pens = cells(row)
    missing = left + width + 1 - len(texts)
    texts += " " * missing
    pens += "0" * missing
    for start, stop, style in marks:
        if start < len(texts) and not texts[start]:
            start -= 1
        pens[start:stop] = [pen + style if style == INVERTED else style for pen in pens[start:stop]]
    # If the left or right edge of the view cuts a double-width character in half, draw a space instead.
    if not texts[left + width]:
        texts[left + width - 1] = " "
    texts[left] = texts[left] or " "
    if not is_simple("".join(texts)):
        for x in range(left, left + width):
            if not texts[x].isascii():
                room = 1 if texts[x + 1] or x + 1 == left + width else 2
                if room == 2:
                    pens[x + 1] = pens[x]
                text = texts[x] if cell_len(texts[x]) <= room else REPLACEMENT
                texts[x] = text + " " * (room - cell_len(text))
    segments, x = [], left
    for pen, run in groupby(pens[left : left + width]):
        start, x = x, x + len(list(run))
        text = "".join(texts[start:x])
        segments.append(Segment(to_ascii(text) if painter.ascii else text, pen_style(pen, painter.palette)))
    return AcyclicStrip(segments, width)


class TerminalView(CachedWidget, can_focus=True):
    """Displays the screen of a terminal emulator.

    The page that contains this widget passes output to the emulator, resizes it, and handles key presses. It must call
    ``update`` after the emulator's screen has changed.
    """

    DEFAULT_CSS = "TerminalView { width: 1fr; height: 1fr; }"

    class Scrolled(Message):
        """Posted when the user scrolls through the terminal's history with the mouse."""

    class Resized(Message):
        """Posted when the widget is resized, so that its page can resize the emulator and the remote terminal."""

    def __init__(
        self, emulator: Emulator, *, send: Callable[[bytes], None], copy: Callable[[str], None], id: str | None = None
    ) -> None:
        super().__init__(id=id)
        self.emulator = emulator
        self._send, self._copy = send, copy
        self._typing = False
        self._held: int | None = None
        """Number of the first visible row while the view is scrolled back or frozen; ``None`` while it follows new
        output.
        """
        self._left = 0
        self._shown: list[tuple[str, tuple[_Mark, ...], int]] = []
        self._needle = ""
        self._matches: list[tuple[Point, Point]] = []
        self._match = -1
        self._searched: dict[int, str] = {}
        """The terminal's screen rows at the time of the last search, by row number.

        Search matches are not highlighted in rows that have changed since then.
        """
        self._selection: tuple[Point, Point] | None = None
        """The (row, column) positions at which the text selection starts and ends; ``None`` if nothing is selected."""
        self._by_line = False
        self._pressed: Point | None = None
        self._button = NO_BUTTON
        """The mouse button last reported as pressed to the program in the terminal; ``NO_BUTTON`` after its release."""
        self._drawn_at, self._drawn_fed, self._waiting = 0.0, 0, False

    @property
    def typing(self) -> bool:
        """Whether key presses are sent to the program running in the terminal.

        The cursor is drawn, and mouse events are sent to the program, only while this is true.
        """
        return self._typing

    @typing.setter
    def typing(self, typing: bool) -> None:
        self._typing = typing
        self._sync()

    @property
    def scrolled(self) -> int:
        """How many rows the user has scrolled back in the terminal's history; 0 if the latest output is shown."""
        return self.emulator.top - self._top

    @property
    def matches(self) -> int:
        return len(self._matches)

    @property
    def current(self) -> int:
        """The 1-based number of the current search match, or 0 if there is none."""
        return self._match + 1

    @property
    def _top(self) -> int:
        return self.emulator.top if self._held is None else max(self._held, self.emulator.first)

    @property
    def _height(self) -> int:
        return self.size.height or self.emulator.size[1]

    @property
    def _last(self) -> int:
        return self.emulator.top + self.emulator.size[1] - 1

    # Drawing

    def update(self) -> None:
        """Repaints the rows that have changed. While output arrives very quickly, repaints are rate-limited."""
        if self._waiting:
            return
        wait = self._drawn_at + _FLOOD_FRAME - time.monotonic()
        if wait > 0 and self.emulator.fed - self._drawn_fed >= FEED_SLICE and self.is_running:
            self._waiting = True
            self.set_timer(wait, self._sync)
        else:
            self._sync()

    def _sync(self) -> None:
        self._drawn_at, self._drawn_fed, self._waiting = time.monotonic(), self.emulator.fed, False
        top = self._top
        rows = self.emulator.rows(top, top + self._height)
        marks = self._marks(top, rows)
        old, self._shown = self._shown, [(row, marks.get(top + y, ()), self._left) for y, row in enumerate(rows)]
        if old != self._shown and self.is_attached:
            self.refresh_rows(old, self._shown)

    def _marks(self, top: int, rows: list[str]) -> dict[int, tuple[_Mark, ...]]:
        marks: dict[int, tuple[_Mark, ...]] = {}

        def mark(start: Point, stop: Point, style: str) -> None:
            for number in range(max(start[0], top), min(stop[0] + 1, top + len(rows))):
                row = rows[number - top]
                if style == INVERTED or self._searched.get(number, row) == row:
                    columns = start[1] if number == start[0] else 0, stop[1] if number == stop[0] else END
                    marks[number] = (*marks.get(number, ()), (*columns, style))

        for index in range(max(bisect_left(self._matches, ((top, 0),)) - 1, 0), len(self._matches)):
            if self._matches[index][0][0] >= top + len(rows):
                break
            mark(*self._matches[index], CURRENT if index == self._match else HIT)
        if selected := self._selected():
            mark(*selected, INVERTED)
        x, y, visible = self.emulator.cursor
        if self._typing and visible:
            mark((self.emulator.top + y, x), (self.emulator.top + y, x + 1), INVERTED)
        return marks

    def render_line(self, y: int) -> Strip:
        row, marks, left = self._shown[y] if y < len(self._shown) else ("", (), 0)
        width = self.size.width
        return draw_row(row, marks, left, width, painter_of(self)) if width else Strip([], 0)

    def on_mount(self) -> None:
        self.notify_style_update()
        self._sync()

    def notify_style_update(self) -> None:
        """Passes the theme's text and background colours to the terminal emulator after a style change.

        Programs such as vim query these colours to choose a light or dark colour scheme.
        """
        super().notify_style_update()
        if self.is_attached:
            text, background = THEMED["text"], THEMED["bg"]
            light = not painter_of(self).palette.choice.dark
            self.emulator.colors = parse_rgb_hex(text[light][0][1:]), parse_rgb_hex(background[light][0][1:])

    def on_resize(self) -> None:
        self._sync()
        self.post_message(self.Resized())

    # Scrollback

    def _hold(self, top: int) -> None:
        """Scrolls so that row ``top`` is the first visible row.

        Scrolling to the bottom makes the view follow new output again. While text is selected, the view never follows
        new output, so that the selection stays visible.
        """
        live = self.emulator.top
        self._held = None if top >= live and not self._selection else max(min(top, live), self.emulator.first)

    def move(self, move: str) -> None:
        """Scrolls the terminal. If the user is selecting rows with the keyboard, a vertical move extends the selection.

        ``move`` is ``up``, ``down``, ``page-up``, ``page-down``, ``home``, ``end``, ``left`` or ``right``.
        """
        first, top = self.emulator.first, self._top
        if move in ("left", "right"):  # rows from before a resize can be wider than the view
            widest = max((cell_len(plain(row)) for row, _, _ in self._shown), default=0)
            left = self._left + (HORIZONTAL_STEP if move == "right" else -HORIZONTAL_STEP)
            self._left = max(0, min(left, widest - self.size.width))
        else:
            by = lines_for_step(move, self._height) or {"home": -1, "end": 1}[move] * (self._last - first)
            if self._selection and self._by_line:
                anchor, (end, _) = self._selection
                end = max(first, min(end + by, self._last))
                self._selection = anchor, (end, 0)
                self._hold(max(min(top, end), end - self._height + 1))
            else:
                self._hold(top + by)
        self._sync()

    def follow(self) -> None:
        """Scrolls to the latest output and follows it. Also clears the text selection and the search."""
        if self._held is not None or self._selection or self._needle or self._left:
            self._held, self._selection, self._left = None, None, 0
            self.search("")

    def search(self, text: str) -> None:
        """Highlights all matches of ``text``, and jumps to the nearest one, searching up from the view's last row."""
        self._needle = text
        self._find()
        below = bisect_left(self._matches, ((self._top + self._height, 0),))
        self._go_to_match(max(below - 1, 0))

    def step(self, direction: int) -> bool:
        """Moves to the next (1) or previous (-1) search match, wrapping around. Returns whether a match exists."""
        at = self._matches[self._match] if self._matches else None
        self._find()
        index = bisect_left(self._matches, at) if at else 0
        self._go_to_match(index + direction if direction < 0 or at in self._matches[index : index + 1] else index)
        return bool(self._matches)

    def _find(self) -> None:
        top = self.emulator.top
        self._matches = find(self.emulator, self._needle)
        self._searched = dict(enumerate(self.emulator.rows(top, self._last + 1), top))

    def _go_to_match(self, index: int) -> None:
        self._match = index % len(self._matches) if self._matches else -1
        if self._matches:
            (row, column), top = self._matches[self._match][0], self._top
            self._hold(top if top <= row < top + self._height else row - self._height // 3)
            width = self.size.width or self.emulator.size[0]
            self._left = 0 if column < width else column - width // 2
        self._sync()

    # Selection and text

    def toggle_selection(self) -> None:
        """Starts selecting whole rows with the keyboard, or cancels the current selection.

        The selection starts at the current search match if that is visible, or else at the cursor if that is visible,
        or else at the bottom row of the view.
        """
        top = self._top
        if self._selection:
            self._selection = None
        else:
            rows = [self._matches[self._match][0][0]] if self._matches else []
            rows += self.emulator.top + self.emulator.cursor[1], top + self._height - 1
            row = next(row for row in rows if top <= row < top + self._height)
            self._selection, self._by_line = ((row, 0), (row, 0)), True
        self._hold(top)
        self._sync()

    def _selected(self) -> tuple[Point, Point] | None:
        if self._selection is None:
            return None
        start, end = sorted(self._selection)
        return start, (end[0], END if self._by_line else end[1] + 1)

    def selected_text(self) -> str:
        selected = self._selected()
        return text_between(self.emulator, *selected) if selected else ""

    def text(self) -> str:
        """Returns the scrollback and the screen as plain text. Wrapped lines are joined."""
        return text_between(self.emulator, (0, 0), (self._last, END))

    def visible_text(self) -> str:
        return text_between(self.emulator, (self._top, 0), (self._top + self._height - 1, END))

    # Mouse

    def _forwards(self, event: events.MouseEvent) -> bool:
        """Returns whether to send a mouse event to the program running in the terminal.

        As in xterm, holding Shift bypasses the program, so that the user can still select text and scroll.
        """
        return self._typing and bool(self.emulator.modes.mouse) and not event.shift and not self.scrolled

    def _forward(self, action: Action, button: int, event: events.MouseEvent) -> None:
        columns, rows = self.emulator.size
        x, y = max(0, min(event.x, columns - 1)), max(0, min(event.y, rows - 1))
        if data := encode_mouse(action, button, x, y, self.emulator.modes, alt=event.meta, ctrl=event.ctrl):
            self._send(data)

    def _point(self, event: events.MouseEvent) -> Point:
        row = max(self.emulator.first, min(self._top + max(-1, min(event.y, self._height)), self._last))
        return row, self._left + max(0, min(event.x, self.size.width - 1))

    def _mouse_scroll(self, top: int) -> None:
        before = self.scrolled
        self._hold(top)
        self._sync()
        if self.scrolled != before:
            self.post_message(self.Scrolled())

    def on_mouse_down(self, event: events.MouseDown) -> None:
        if self._forwards(event) and 1 <= event.button <= 3:
            self._button = event.button - 1
            self._forward("press", self._button, event)
            self.capture_mouse()
        elif event.button == 1:
            self._pressed, self._selection = self._point(event), None
            self.capture_mouse()
            self._mouse_scroll(self._top)

    def on_mouse_move(self, event: events.MouseMove) -> None:
        if self._pressed:
            point = self._point(event)
            if self._selection or point != self._pressed:
                self._selection, self._by_line = (self._pressed, point), False
                self._mouse_scroll(max(min(self._top, point[0]), point[0] - self._height + 1))
        elif self._forwards(event):
            self._forward("move", self._button, event)

    def on_mouse_up(self, event: events.MouseUp) -> None:
        self.release_mouse()
        if self._button != NO_BUTTON and self._typing:
            self._forward("release", self._button, event)
        if self._pressed:
            if text := self.selected_text():
                self._copy(text)
            self._selection = None
            self._mouse_scroll(self._top)
        self._pressed, self._button = None, NO_BUTTON

    def on_mouse_scroll_up(self, event: events.MouseScrollUp) -> None:
        self._wheel(event, up=True)

    def on_mouse_scroll_down(self, event: events.MouseScrollDown) -> None:
        self._wheel(event, up=False)

    def _wheel(self, event: events.MouseEvent, *, up: bool) -> None:
        event.stop()
        modes = self.emulator.modes
        if self._forwards(event):
            self._forward("press", WHEEL_UP if up else WHEEL_DOWN, event)
        elif self._typing and modes.alternate_screen and not event.shift and not self.scrolled:
            self._send(f"\x1b{'O' if modes.application_cursor else '['}{'A' if up else 'B'}".encode() * WHEEL)
        else:
            self._mouse_scroll(self._top + (-WHEEL if up else WHEEL))
