"""Dialogs shown over the page. A dialog receives keys only while it has the focus."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Protocol

from msgspec import Struct
from textual import events
from textual.geometry import Size
from textual.strip import Strip
from textual.widget import Widget

from tui.actions.keys.input_guard import InputGuard
from tui.text.bar import BarItem
from tui.text.fit import cut_line, fit, line_width, wrapped
from tui.text.fit import width as width_of
from tui.text.hints import keys as key_line
from tui.text.names import shorten_line, shorten_name
from tui.text.span import BLANK, Line, Span, line, plain
from tui.views.render import RenderContext
from tui.widgets.bar import Bar
from tui.widgets.frame.layout import Layout
from tui.widgets.frame.session import Session
from tui.widgets.paint import painter_of

#: Maximum width of a centred dialog, in cells.
WIDTH = 104
#: Below this screen width, a dialog fills the screen.
FULL_SCREEN_BELOW = 120
#: A key hint with this label is shown only if the dialog does not fit.
SCROLL = ("↓↑", "scroll")


class OverlayUi(Protocol):
    """The parts of the app that dialogs and pop-up panes use, such as the screen size and the footer."""

    session: Session
    input_guard: InputGuard
    dialog: DialogWidget
    ctx: RenderContext
    """The cluster state and display settings with which the screen was last drawn."""

    @property
    def on_screen(self) -> bool: ...

    @property
    def size(self) -> Size: ...

    @property
    def pane_layout(self) -> Layout: ...

    @property
    def has_dock(self) -> bool: ...

    def hint(self, text: str) -> None: ...

    def redraw_footer(self) -> None: ...


class Button(Struct, frozen=True):
    """A dialog button. ``act`` identifies it, and is passed to :meth:`Dialog.on_button` when it is pressed."""

    label: str
    act: str
    key: str = ""
    """The button's key, unless that is ``y`` or ``esc``."""


class Dialog:
    """Base class for a dialog's content and key handling. ``at`` is the index of the focused field or button.

    ``y``, ``n``, ``esc``, ``tab`` and ``enter`` work the same in every dialog. A subclass must not give them another
    meaning in ``press``, except for typing into a text field.
    """

    docked = True
    """Whether the dialog is placed at the right, over the detail pane, so that the list beside it stays usable. If
    false, the dialog is centred.
    """
    is_menu = False
    """Whether the selection follows the mouse, and a click beside the dialog closes it."""
    border_color = "accent"
    fields = 0
    """Number of input fields. They come before the buttons in the tab order."""
    width = WIDTH
    """Maximum width in cells when centred."""
    cursor = -1
    """Index of the body row to keep scrolled into view; -1 for none."""
    confirm_act = "go"
    """Action ID of the confirm button, which the ``y`` key presses. A disabled confirm button has the ID ``"closed"``
    instead.
    """
    fills_screen = False
    """Whether the dialog takes all rows of a narrow screen, so that it does not jump when its height changes."""
    room = 18
    """The number of body rows that fit without scrolling. Set before each call of ``body``."""
    top = 0
    """Index of the first body row on screen."""

    names_cluster = True
    """Whether the cluster's name follows the title, so that the user sees which cluster they are about to change."""
    status_is_warning = False
    """Whether a long title moves into the body to leave room for ``status``."""
    status = ""
    """Fixed text for the right end of the top border, such as ``not applied yet``. Override ``note`` for text that
    changes.
    """
    at = 0

    @property
    def typing(self) -> bool:
        """Whether a text field has the focus, so that letter keys type text instead of acting as shortcuts."""
        return self.at < self.fields

    @property
    def yes(self) -> str:
        """The ID of the confirm button, which the ``y`` key presses; empty if the dialog has no such button."""
        return next((button.act for button in self.buttons() if button.act in (self.confirm_act, "closed")), "")

    def button_keys(self) -> Sequence[tuple[str, str]]:
        """Returns the (key, label) pair of each button. While letters are typed into a field, they press no button."""
        keys = {"cancel": "esc", self.yes: "" if self.typing else "y"}
        return [(one.key or keys.get(one.act, ""), one.label[:1].lower() + one.label[1:]) for one in self.buttons()]

    @property
    def first_key(self) -> str:
        """``enter`` while the first field or button has the focus; for the button that the key then presses."""
        return "" if self.at else "enter"

    def other_keys(self) -> list[tuple[str, str]]:
        """Returns the key hints that no button shows."""
        shown = dict(self.button_keys())
        return [pair for pair in self.keys() if pair[0] not in shown]

    def title(self) -> str:
        raise NotImplementedError

    def note(self) -> str:
        """Returns the text shown at the right end of the dialog's top border."""
        return self.status

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        """Renders the dialog's content, ``cells`` wide. Called after every key press and cluster update."""
        raise NotImplementedError

    def foot(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        """Returns the rows that stay visible above the dialog's buttons while the rest of its content scrolls."""
        return ()

    def buttons(self) -> Sequence[Button]:
        """Returns the buttons, with the non-destructive one first."""
        return ()

    def keys(self) -> Sequence[tuple[str, str]]:
        """Returns the key hints shown in the dialog's bottom border, as (key, label) pairs."""
        return ()

    def on_button(self, act: str) -> None:
        """Handles a button press. ``act`` is the button's ID, such as ``cancel``.

        Also called with ``cancel`` when the user presses Escape, or when a newer prompt replaces this one.
        """

    def intercept_key(self, key: str, character: str | None) -> bool:
        """Handles a key before the standard dialog keys, and returns whether it was consumed.

        This lets an open suggestion list use ``tab`` and ``esc``.
        """
        return False

    def press(self, key: str, character: str | None) -> bool | None:
        """Lets a subclass handle a key press, such as a typed letter. Returns whether it handled the key.

        Not called for the keys that all dialogs share, such as ``tab`` and ``esc``.
        """
        return False

    def act(self, name: str) -> bool:
        """Runs the dialog's handler for the action ``name``. Returns ``False`` if the dialog has no such handler."""
        return False

    def paste(self, text: str) -> None:
        """Handles pasted text."""

    def point(self, x: int, row: int, *, clicked: bool) -> None:
        """Handles the mouse over a menu's body."""

    def is_relevant(self, ctx: RenderContext) -> bool:
        """Returns whether the dialog should stay open.

        For example, a dialog about a node returns ``False`` once that node has been removed.
        """
        return True


def handle_key(
    ui: OverlayUi,
    dialog: Dialog,
    event: events.Key,
    *,
    is_open: Callable[[], bool],
    scroll: Callable[[str], bool] = lambda _: False,
) -> None:
    """Handles a key in a dialog. The keys that all dialogs share are handled here, and others go to ``press``."""
    guard, buttons = ui.input_guard, dialog.buttons()
    stops, on_button = max(1, dialog.fields + len(buttons)), dialog.at >= dialog.fields and bool(buttons)

    def choose(act: Callable[[], str]) -> None:
        if is_open():
            dialog.on_button(act())
            ui.dialog.redraw()

    match event.key:
        case "escape" | "ctrl+c":
            dialog.on_button("cancel")
        case "tab" | "shift+tab":
            dialog.at = (dialog.at + (1 if event.key == "tab" else -1)) % stops
        case "enter" if on_button:
            # If enter is still held from submitting a line, it must not answer the resulting dialog.
            guard.call_if_fresh_press(lambda: choose(lambda: dialog.buttons()[dialog.at - dialog.fields].act))
        case "left" | "right" if on_button:
            dialog.at = dialog.fields + (dialog.at - dialog.fields + (1 if event.key == "right" else -1)) % len(buttons)
        case key if dialog.press(key, event.character) or scroll(key) or dialog.typing:
            pass
        case "y" if dialog.yes and event.character != "y":
            # The letter is on the y key in one Cyrillic layout, but on the n key in others.
            ui.hint("to confirm, type a Latin y, or select the button with tab and press enter")
            guard.interrupt()
        case "y" if dialog.yes:
            guard.expect_rest_of_answer("es")
            # A held key would otherwise confirm one prompt after another.
            guard.call_if_fresh_press(lambda: choose(lambda: dialog.yes))
        case "n":
            guard.expect_rest_of_answer("o")
            dialog.on_button("cancel")
        case _:
            label = dict(dialog.button_keys()).get("y")
            ui.hint(f"y: {label}; n or esc: cancel" if label else "nothing to confirm here; n or esc closes")
            # The user is probably typing text meant for something else. A "y" in it must not confirm this dialog.
            guard.interrupt()


def titled(ui: OverlayUi, dialog: Dialog, cells: int, border: Span, *, only_cluster: bool = False) -> Line:
    """Renders a dialog's title followed by the cluster's name, at most ``cells`` columns wide.

    If space is short, the title is truncated so that the cluster's name stays visible.
    """
    cluster: Line = ()
    if dialog.names_cluster:
        style = {"production": "strong on_prodbg bold", "staging": "strong on_stagebg bold"}.get(ui.session.mark)
        name = shorten_name(ui.session.context, max(8, cells // 2 - 10))
        cluster = (border, (" cluster ", "muted"), (name, style or "strong"), (" ", ""))
    if only_cluster:
        return cluster[1:]
    cells -= len(dialog.note()) + 2 if dialog.status_is_warning else 0
    return line(" ", shorten_line(((dialog.title(), "strong bold"),), cells - line_width(cluster) - 2), " ", cluster)


def long_title(ui: OverlayUi, dialog: Dialog, cells: int) -> list[Line]:
    """Returns the title as rows of the body; none if it fits into ``cells`` of the border."""
    fits = dialog.title() in plain(titled(ui, dialog, cells, ("─", "")))
    return [] if fits else wrapped(shorten_name(dialog.title(), 2 * cells - 8), cells - 2, "strong bold", limit=4)


def button_row(dialog: Dialog, *, active: bool) -> Line:
    """Renders a dialog's buttons, each followed by a gap."""
    out: list[Span] = []
    for number, pair in enumerate(dialog.button_keys(), dialog.fields):
        style = "onaccent on_accent bold" if active and dialog.at == number else "strong on_field"
        out += [(f" {' '.join(pair).strip()} ", style), ("  ", "")]
    return tuple(out)


class DialogWidget(Widget):
    """Shows one dialog at a time. The main screen passes key presses to it; Textual's focus is not used."""

    DEFAULT_CSS = """
    DialogWidget { layer: over; display: none; position: absolute; }
    """

    def __init__(self, ui: OverlayUi) -> None:
        super().__init__()
        self._ui = ui
        self.content: Dialog | None = None
        self.active = False
        self._rows: list[Line] = []
        self._tail: list[Line] = []
        self._title: list[Line] = []
        """The first rows, if the title is too long for the border."""
        self._y = self._message_rows = 0
        self._keys: list[tuple[str, str]] = []
        self._spilled: list[tuple[str, str]] = []
        """The key hints for which the bottom border has no room."""

    @property
    def has_keys(self) -> bool:
        """Whether a dialog is open and has the keyboard focus."""
        return self.content is not None and self.active

    def open(self, content: Dialog) -> None:
        """Shows a dialog and focuses it."""
        self.content, self.active = content, True
        self.fit()
        self._ui.redraw_footer()

    def close(self) -> None:
        """Hides the dialog and returns the keyboard focus to the page behind it."""
        if self.content is not None:
            self.content, self.active = None, False
            self._rows, self._message_rows = [], 0
            self.display = False
            self._ui.redraw_footer()

    def leave(self) -> None:
        """Closes the dialog as if the user had pressed its Cancel button."""
        if self.content is not None:
            self.content.on_button("cancel")
        self.close()

    def close_menu(self) -> None:
        if self.content is not None and self.content.is_menu:
            self.content.on_button("cancel")

    def activate(self, on: bool) -> None:
        """Gives the keyboard focus to the dialog if ``on`` is true, otherwise to the page behind it."""
        self.active = on
        self.redraw()
        self._ui.redraw_footer()

    # Keys

    def key(self, event: events.Key) -> bool:
        """Handles a key. Returns ``False`` if the dialog is not focused."""
        content = self.content
        if content is None or not self.active:
            return False
        last = content.at + 1 >= content.fields + len(content.buttons())
        if not content.intercept_key(event.key, event.character):
            handle_key(
                self._ui, content, event, is_open=lambda: self.content is content, scroll=partial(self._scroll, content)
            )
            if event.key == "tab" and last and content.docked and not self._full_screen:
                self.activate(False)
        self.redraw()
        return True

    def paste(self, text: str) -> bool:
        """Handles pasted text. Returns ``False`` if the dialog is not focused."""
        if not self.has_keys or self.content is None:
            return False
        self.content.paste(text)
        self.redraw()
        return True

    def _scroll(self, content: Dialog, key: str) -> bool:
        page = max(1, self._room - 1)
        step = {"up": -1, "down": 1, "pageup": -page, "pagedown": page, "home": -9999, "end": 9999}.get(key, 0)
        content.top = max(0, min(content.top + step, len(self._rows) - self._room))
        return step != 0

    # Drawing

    @property
    def _full_screen(self) -> bool:
        return self._ui.size.width < FULL_SCREEN_BELOW

    @property
    def _room(self) -> int:
        return max(1, self.size.height - 2 - len(self._tail))

    def redraw(self) -> None:
        """Redraws the dialog, or closes it if it no longer applies."""
        if self.content is None:
            return
        if not self.content.is_relevant(self._ui.ctx):
            if self.active:
                self._ui.input_guard.interrupt()
            self.close()
            return
        self.fit()

    def make_room_above(self, rows: int) -> int:
        """Leaves ``rows`` free for messages until the dialog closes, and returns the dialog's first row."""
        if rows > self._message_rows:
            self._message_rows = rows
            self.fit()
        return self._y

    def fit(self) -> None:
        """Renders the dialog's content, and sets its size and position for the current screen size."""
        content = self.content
        if content is None or not self._ui.on_screen:
            return
        self.display = True
        ui = self._ui
        width, height = ui.size
        top = max(2 if ui.pane_layout.tabs and not self._full_screen else 1, min(self._message_rows, height // 3))
        max_rows = max(4, height - top - 1)
        if self._full_screen:
            x, cells = 0, width
        elif content.docked:
            cells = max(54, ui.pane_layout.detail_width)
            x = width - cells
        else:
            cells = min(content.width, width - 4)
            x = (width - cells) // 2
        inner = max(10, cells - 6)
        foot = list(content.foot(ui.ctx, inner))
        self._tail = [*foot, BLANK, button_row(content, active=self.active)] if content.buttons() else foot
        title = self._title = [] if content.fills_screen else long_title(ui, content, cells - 4)
        content.room = max_rows - 2 - len(self._tail) - len(title)
        self._rows = [*title, *content.body(ui.ctx, inner)]
        excess = len(self._rows) - len(title) - content.room
        if not content.is_menu and excess <= self._rows.count(BLANK):
            for _ in range(excess):
                self._rows.remove(BLANK)
        needed = len(self._rows) + len(self._tail) + 2
        rows = max_rows if self._full_screen and content.fills_screen else min(max_rows, needed)
        y = top + max_rows - rows if self._full_screen else top if content.docked else max(top, (height - rows) // 2)
        self._keys = [pair for pair in content.other_keys() if pair[1] != SCROLL[1] or needed > rows]
        spilled: list[tuple[str, str]] = []
        while self._keys and line_width(key_line(*self._keys)) > cells - 6:
            spilled.insert(0, self._keys.pop())
        if spilled != self._spilled:
            self._spilled = spilled
            ui.redraw_footer()
        room = rows - 2 - len(self._tail)
        self._y = y
        if content.cursor >= 0:
            content.top = max(min(content.top, content.cursor), len(title) + content.cursor - room + 1)
        content.top = max(0, min(content.top, len(self._rows) - room))
        self.styles.width, self.styles.height, self.styles.offset = cells, rows, (x, y)
        self.refresh(layout=True)

    def render_line(self, y: int) -> Strip:
        painter, width = painter_of(self), self.size.width
        content, height = self.content, self.size.height
        if content is None:
            return painter.blank(width)
        color = content.border_color if self.active or content.border_color == "err" else "line"
        base = "on_raised"
        if y == 0:
            title = titled(
                self._ui, content, width - 4, ("─", color), only_cluster=bool(self._title) and not content.top
            )
            return painter.strip(_edge("╭", "╮", title, content.note(), width, color), width, base)
        if y == height - 1:
            hints = key_line(*self._keys) if self.active else (("list has focus", "muted"),)
            return painter.strip(_edge("╰", "╯", line(" ", hints, " ") if hints else (), "", width, color), width, base)
        row: Line = ()
        inner, tail = y - 1, height - 2 - len(self._tail)
        if inner >= tail:
            row = self._tail[inner - tail]
        elif content.top + inner < len(self._rows):
            row = self._rows[content.top + inner]
        more = len(self._rows) > tail and inner == tail - 1 and content.top + tail < len(self._rows)
        edge: Span = ("▾" if more else "│", color)
        return painter.strip(line(("│", color), "  ", fit(row, width - 6), "  ", edge), width, base)

    def show_keys(self, bar: Bar) -> None:
        bar.show([BarItem(line(" ", key_line(*self._spilled)))], base="on_surf")

    def on_mouse_move(self, event: events.MouseEvent) -> None:
        if self.content is not None and self.content.is_menu:
            clicked = isinstance(event, events.Click) and event.button == 1
            self.content.point(event.x - 3, event.y - 1, clicked=clicked)
            self.redraw()

    def on_mouse_scroll_down(self, event: events.MouseEvent) -> None:
        if self.content is not None and self.content.is_menu:
            self.key(events.Key("up" if isinstance(event, events.MouseScrollUp) else "down", None))

    on_mouse_scroll_up = on_mouse_scroll_down

    def on_click(self, event: events.Click) -> None:
        """Presses the clicked button, or else focuses the dialog."""
        event.stop()
        content = self.content
        if content is None:
            return
        if self._tail and event.y == self.size.height - 2:
            start = 3
            for button, (text, _) in zip(content.buttons(), self._tail[-1][::2], strict=False):
                end = start + width_of(text)
                if start <= event.x < end:
                    content.on_button(button.act)
                    self.redraw()
                    return
                start = end + 2
        if not self.active:
            self.activate(True)
        self.on_mouse_move(event)


def _edge(left: str, right: str, label: Line, note: str, width: int, color: str) -> Line:
    tail: Line = ((f" {note} ", "muted"), ("─", color)) if note else ()
    shown = cut_line(label, width - 4)
    fill = width - 3 - line_width(shown) - line_width(tail)
    if fill < 0:
        tail, fill = (), width - 3 - line_width(shown)
    return line((left + "─", color), shown, ("─" * max(0, fill), color), tail, (right, color))
