"""Dialogs shown over the page. A dialog receives keys only while it has the focus."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property
from typing import cast

from msgspec import Struct
from textual import events
from textual.strip import Strip
from textual.widget import Widget

from tui.frame.titles import keys as key_line
from tui.screens.protocol import ScreenUi
from tui.tables.spec import RenderContext
from tui.text.bar import BarItem
from tui.text.fit import cut_line, fit, line_width
from tui.text.span import BLANK, Line, Span, line
from tui.widgets.bar import Bar
from tui.widgets.paint import painter_of

#: Maximum width of a centred dialog, in cells.
WIDTH = 104
#: Below this screen width, a dialog fills the screen.
FULL_SCREEN_BELOW = 120


def answer_key(screen: ScreenUi, key: str, confirm_label: str, answer: Callable[[bool], None]) -> None:
    """Handles a key in a yes/no dialog or prompt: ``y`` confirms, ``n`` declines, and other keys show a hint.

    ``confirm_label`` says what ``y`` does. If it is empty, the dialog can only be closed, and ``y`` shows the hint too.
    """
    guard = screen.input_guard
    if key == "y" and confirm_label:
        guard.expect_rest_of_answer("es")
        # A held key would otherwise confirm one prompt after another.
        guard.call_if_fresh_press(lambda: answer(True))
    elif key == "n":
        guard.expect_rest_of_answer("o")
        answer(False)
    else:
        screen.hint(
            f"y: {confirm_label}; n or esc: cancel" if confirm_label else "nothing to confirm here; n or esc closes"
        )
        # The user is typing for something else, and a "y" may follow.
        guard.interrupt()


class Button(Struct, frozen=True):
    """A dialog button. ``act`` identifies it, and is passed to :meth:`Dialog.on_button` when it is pressed."""

    label: str
    act: str


class Dialog:
    """Base class for a dialog's content and key handling. ``at`` is the index of the focused field or button.

    ``y``, ``n``, ``esc``, ``tab`` and ``enter`` work the same in every dialog. A subclass must not give them another
    meaning in ``press``, except for typing into a text field.
    """

    docked = True
    """Whether the dialog covers the detail pane and leaves the list usable. Otherwise it is centred."""
    tone = "accent"
    """Border colour."""
    fields = 0
    """Number of fields before the buttons."""
    width = WIDTH
    """Maximum width in cells when centred."""
    cursor = -1
    """Index of the body row to keep scrolled into view; -1 for none."""
    confirm_act = "go"
    """Action ID of the confirm button, which the ``y`` key presses. A disabled confirm button has the ID ``"closed"``
    instead.
    """
    confirm_label = "confirm"
    """Label shown for the ``y`` key in the dialog's key hints."""

    def __init__(self) -> None:
        self.at = 0

    @property
    def typing(self) -> bool:
        """Whether a text field has the focus, so that letter keys type text instead of acting as shortcuts."""
        return self.at < self.fields

    @property
    def yes(self) -> str:
        """The ID of the confirm button, which the ``y`` key presses; empty if the dialog has no such button."""
        return next((button.act for button in self.buttons() if button.act in (self.confirm_act, "closed")), "")

    def all_keys(self) -> Sequence[tuple[str, str]]:
        """Returns all of the dialog's key hints as (key, label) pairs, including ``y`` for confirm when it applies."""
        return (("y", self.confirm_label), *self.keys()) if self.yes and not self.typing else self.keys()

    def title(self) -> str:
        """Returns the title in the top border."""
        raise NotImplementedError

    def note(self) -> str:
        """Returns the text at the right of the top border."""
        return ""

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        """Renders the dialog's content, ``cells`` wide. Called after every key press and cluster update."""
        raise NotImplementedError

    def foot(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        """Returns the rows pinned above the buttons while the body scrolls."""
        return ()

    def buttons(self) -> Sequence[Button]:
        """Returns the buttons, with the non-destructive one first."""
        return ()

    def keys(self) -> Sequence[tuple[str, str]]:
        """Returns (key, label) hints for the bottom border and the footer."""
        return ()

    def on_button(self, act: str) -> None:
        """Handles a button press. ``act`` is the button's ID, such as ``cancel``.

        The Escape key counts as pressing ``cancel``.
        """

    def intercept_key(self, key: str, character: str | None) -> bool:
        """Handles a key before the standard dialog keys, and returns whether it was consumed.

        This lets an open suggestion list use ``tab`` and ``esc``.
        """
        return False

    def press(self, key: str, character: str | None) -> bool:
        """Lets a subclass handle a key press, such as a typed letter. Returns whether it handled the key.

        Not called for the keys that all dialogs share, such as ``tab`` and ``esc``.
        """
        return False

    def act(self, name: str) -> bool:
        """Runs the dialog's handler for the action ``name``. Returns ``False`` if the dialog has no such handler."""
        return False

    def paste(self, text: str) -> None:
        """Handles pasted text."""

    def is_relevant(self, ctx: RenderContext) -> bool:
        """Returns whether the dialog should stay open.

        For example, a dialog about a node returns ``False`` once that node has been removed.
        """
        return True


class DialogWidget(Widget):
    """Shows one dialog at a time. The main screen passes key presses to it; Textual's focus is not used."""

    DEFAULT_CSS = """
    DialogWidget { layer: over; display: none; position: absolute; }
    """

    def __init__(self, *, id: str) -> None:
        super().__init__(id=id)
        self.content: Dialog | None = None
        self.active = False
        """Whether the dialog has the keyboard focus."""
        self._rows: list[Line] = []
        self._tail: list[Line] = []
        self._top = 0
        self._button_spans: list[tuple[int, int, str]] = []

    @property
    def has_keys(self) -> bool:
        """Whether a dialog is open and has the keyboard focus."""
        return self.content is not None and self.active

    @cached_property
    def _screen(self) -> ScreenUi:
        return cast(ScreenUi, self.screen)

    def open(self, content: Dialog) -> None:
        """Shows a dialog and focuses it."""
        self.content, self.active, self._top = content, True, 0
        self.display = True
        self.fit()
        self._screen.chrome.footer()

    def close(self) -> None:
        """Hides the dialog and returns the keyboard focus to the page behind it."""
        if self.content is not None:
            self.content, self.active = None, False
            self._rows = []
            self.display = False
            self._screen.chrome.footer()

    def leave(self) -> None:
        """Closes the dialog as if the user had pressed its Cancel button."""
        if self.content is not None:
            self.content.on_button("cancel")
        self.close()

    def activate(self, on: bool) -> None:
        """Gives the keyboard focus to the dialog if ``on`` is true, otherwise to the page behind it."""
        self.active = on
        self.redraw()
        self._screen.chrome.footer()

    # Keys

    def key(self, event: events.Key) -> bool:
        """Handles a key. Returns ``False`` if the dialog is not focused."""
        content = self.content
        if content is None or not self.active:
            return False
        if content.intercept_key(event.key, event.character):
            self.redraw()
            return True
        stops = content.fields + len(content.buttons())
        match event.key:
            case "escape" | "ctrl+c":
                content.on_button("cancel")
            case "tab":
                if content.at + 1 < stops:
                    content.at += 1
                else:
                    content.at = 0
                    if content.docked and not self._full_screen:
                        self.activate(False)
            case "shift+tab":
                content.at = (content.at - 1) % max(1, stops)
            case "enter" if content.at >= content.fields:
                # If enter is still held from submitting a line, it must not answer the resulting dialog.
                self._screen.input_guard.call_if_fresh_press(lambda: self._choose(content))
            case "left" | "right" if content.at >= content.fields and content.buttons():
                step = 1 if event.key == "right" else -1
                content.at = content.fields + (content.at - content.fields + step) % len(content.buttons())
            case key:
                if not content.press(key, event.character) and not self._scroll(key) and not content.typing:
                    confirm_label = content.confirm_label if content.yes else ""
                    answer_key(self._screen, key, confirm_label, lambda yes: self._answer(content, yes))
        self.redraw()
        return True

    def _answer(self, content: Dialog, yes: bool) -> None:
        if self.content is content:
            content.on_button(content.yes if yes else "cancel")
            self.redraw()

    def _choose(self, content: Dialog) -> None:
        if self.content is content and content.at >= content.fields:
            content.on_button(content.buttons()[content.at - content.fields].act)
            self.redraw()

    def paste(self, text: str) -> bool:
        """Handles pasted text. Returns ``False`` if the dialog is not focused."""
        if not self.has_keys or self.content is None:
            return False
        self.content.paste(text)
        self.redraw()
        return True

    def _scroll(self, key: str) -> bool:
        page = max(1, self._room - 1)
        step = {"up": -1, "down": 1, "pageup": -page, "pagedown": page, "home": -9999, "end": 9999}.get(key, 0)
        self._top = max(0, min(self._top + step, len(self._rows) - self._room))
        return step != 0

    # Drawing

    @property
    def _full_screen(self) -> bool:
        return self._screen.size.width < FULL_SCREEN_BELOW

    @property
    def _room(self) -> int:
        return max(1, self.size.height - 2 - len(self._tail))

    def redraw(self) -> None:
        """Redraws the dialog, or closes it if it no longer applies."""
        if self.content is None:
            return
        if not self.content.is_relevant(self._screen.ctx):
            if self.active:
                self._screen.input_guard.interrupt()
            self.close()
            return
        self.fit()

    def fit(self) -> None:
        """Renders the dialog's content, and sets its size and position for the current screen size."""
        content = self.content
        if content is None:
            return
        screen = self._screen
        width, height = screen.size
        top = 2 if screen.pane_layout.tabs and not self._full_screen else 1
        max_rows = max(4, height - top - 1)
        if self._full_screen:
            x, cells = 0, width
        elif content.docked:
            cells = max(54, screen.pane_layout.detail_width)
            x = width - cells
        else:
            cells = min(content.width, width - 4)
            x = (width - cells) // 2
        inner = max(10, cells - 6)
        self._rows = list(content.body(screen.ctx, inner))
        foot = list(content.foot(screen.ctx, inner))
        self._tail = [*foot, BLANK, self._button_row(content)] if content.buttons() else foot
        needed = len(self._rows) + len(self._tail) + 2
        rows = max_rows if self._full_screen else min(max_rows, needed)
        y = top if self._full_screen or content.docked else max(top, (height - rows) // 2)
        room = rows - 2 - len(self._tail)
        if content.cursor >= 0:
            self._top = max(min(self._top, content.cursor), content.cursor - room + 1)
        self._top = max(0, min(self._top, len(self._rows) - room))
        self.styles.width, self.styles.height, self.styles.offset = cells, rows, (x, y)
        self.refresh(layout=True)

    def _button_row(self, content: Dialog) -> Line:
        out: list[Span] = []
        self._button_spans = []
        at = 3
        for number, button in enumerate(content.buttons()):
            focused = self.active and content.at == content.fields + number
            text = f"  {button.label}  "
            out += [(text, "onaccent on_accent bold" if focused else "strong on_field"), ("  ", "")]
            self._button_spans.append((at, at + len(text), button.act))
            at += len(text) + 2
        return tuple(out)

    def render_line(self, y: int) -> Strip:
        painter, width = painter_of(self), self.size.width
        content, height = self.content, self.size.height
        if content is None:
            return painter.blank(width)
        tone = content.tone if self.active or content.tone == "err" else "line"
        base = "on_raised"
        if y == 0:
            return painter.strip(
                _edge("╭", "╮", ((content.title(), "strong bold"),), content.note(), width, tone), width, base
            )
        if y == height - 1:
            hints = key_line(*content.all_keys()) if self.active else (("list has focus", "muted"),)
            return painter.strip(_edge("╰", "╯", hints, "", width, tone), width, base)
        row: Line = ()
        inner, tail = y - 1, height - 2 - len(self._tail)
        if inner >= tail:
            row = self._tail[inner - tail]
        elif self._top + inner < len(self._rows):
            row = self._rows[self._top + inner]
        more = len(self._rows) > tail and inner == tail - 1 and self._top + tail < len(self._rows)
        edge: Span = ("▾" if more else "│", tone)
        return painter.strip(line(("│", tone), "  ", fit(row, width - 6), "  ", edge), width, base)

    def show_keys(self, bar: Bar, hint: Line) -> None:
        """Shows the dialog's key hints in the footer ``bar``.

        A full-screen dialog hides the tab bar, where status messages normally appear. In that case, a non-empty status
        message ``hint`` is shown instead of the key hints.
        """
        content = self.content
        if hint and self._full_screen:
            bar.show([BarItem(hint)], base="on_surf")
        elif content is not None:
            row = line(" ", key_line(*content.all_keys()))
            bar.show([BarItem(row)], [BarItem((("  dialog has focus ", "muted"),), drop_order=1)], base="on_surf")

    def on_click(self, event: events.Click) -> None:
        """Presses the clicked button, or else focuses the dialog."""
        event.stop()
        content = self.content
        if content is None:
            return
        if self._tail and event.y == self.size.height - 2:
            for start, end, act in self._button_spans:
                if start <= event.x < end:
                    content.on_button(act)
                    self.redraw()
                    return
        if not self.active:
            self.activate(True)


def _edge(left: str, right: str, label: Line, note: str, width: int, tone: str) -> Line:
    tail: Line = ((f" {note} ", "muted"), ("─", tone)) if note else ()
    room = width - 4 - line_width(tail)
    shown = cut_line(line(" ", label, " "), room) if label else ()
    fill = width - 3 - line_width(shown) - line_width(tail)
    if fill < 0:
        tail, fill = (), width - 3 - line_width(shown)
    return line((left + "─", tone), shown, ("─" * max(0, fill), tone), tail, (right, tone))
