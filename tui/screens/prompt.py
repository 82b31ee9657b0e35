"""Inline prompts: a few rows above the footer for entering one value or answering one question.

Unlike a dialog, a prompt leaves the table on screen and its cursor in place.
"""

from __future__ import annotations

from collections.abc import Sequence

from textual import events

from tui.frame.titles import keys as key_line
from tui.look.symbols import sym
from tui.screens.footer_popup import FooterPopup
from tui.text.bar import BarItem
from tui.text.fit import cut_line, line_width
from tui.text.span import Line, line
from tui.widgets.bar import Bar


class Prompt:
    """Base class for a question shown in a pane of the main screen. Defines its content and key handling."""

    takes_keys = True
    """Whether the prompt receives all keys. Otherwise it gets only ``esc``, and the rest go to the page."""
    has_input = False
    """Whether the prompt has a text field, whose content ``esc`` discards."""

    def title(self) -> str:
        """Returns the title, such as ``Scale web``."""
        raise NotImplementedError

    def right(self) -> str:
        """Returns the text at the right end of the title bar, usually the equivalent Docker command."""
        return ""

    def rows(self, cells: int) -> Sequence[Line]:
        """Returns the lines below the prompt's title, such as an input field. Each is ``cells`` columns wide."""
        raise NotImplementedError

    def keys(self) -> Sequence[tuple[str, str]]:
        """Returns (key, label) hints for the footer."""
        return ()

    def escape_label(self) -> str:
        """Returns the footer label for ``esc``."""
        return "cancel"

    def press(self, key: str, character: str | None) -> None:
        """Handles any key except ``esc``."""

    def paste(self, text: str) -> None:
        """Handles pasted text."""

    def on_dismiss(self) -> None:
        """Called when the prompt is closed without an answer: by ``esc``, or because another prompt replaces it."""


class PromptPane(FooterPopup):
    """Pane above the footer that shows one inline prompt at a time."""

    def __init__(self, *, id: str) -> None:
        super().__init__(id=id)
        self.prompt: Prompt | None = None

    @property
    def is_open(self) -> bool:
        return self.prompt is not None

    def open(self, prompt: Prompt) -> None:
        """Shows a prompt, dismissing the current one."""
        if self.prompt is not None and self.prompt.takes_keys:
            self.prompt.on_dismiss()
        self.prompt = prompt
        self.redraw()

    def close(self) -> None:
        """Hides the prompt and returns keyboard input to the page."""
        if self.prompt is not None:
            self.prompt = None
            self.hide()

    def leave(self) -> None:
        """Dismisses the prompt without an answer."""
        prompt = self.prompt
        self.close()
        if prompt is not None:
            prompt.on_dismiss()

    def key(self, event: events.Key) -> bool:
        """Handles a key. Returns whether it was consumed."""
        prompt = self.prompt
        if prompt is None:
            return False
        if event.key in ("escape", "ctrl+c"):
            self.leave()
            return True
        if not prompt.takes_keys:
            return False
        prompt.press(event.key, event.character)
        self.redraw()
        return True

    def paste(self, text: str) -> bool:
        """Handles pasted text. Returns whether it was consumed."""
        if self.prompt is None or not self.prompt.takes_keys:
            return False
        self.prompt.paste(text)
        self.redraw()
        return True

    def rows(self, cells: int) -> Sequence[tuple[Line, str]]:
        """Returns the prompt's title bar and body lines, each with its background style."""
        prompt = self.prompt
        if prompt is None:
            return ()
        lines = [self._rule(prompt, cells), *(line("  ", row) for row in prompt.rows(cells - 4))]
        return [(row, "on_raised") for row in lines[: max(2, self._screen.size.height - 4)]]

    def _rule(self, prompt: Prompt, cells: int) -> Line:
        thick = sym("heavy")
        title: Line = ((thick * 2, "accent"), (f" {prompt.title()} ", "strong bold"))
        right = prompt.right()
        room = cells - line_width(title) - 6
        tail: Line = ((f" {right} ", "muted"), (thick * 2, "accent")) if right and len(right) <= room else ()
        fill = max(0, cells - line_width(title) - line_width(tail))
        return line(cut_line(title, cells), (thick * fill, "accent"), tail)

    def show_keys(self, bar: Bar) -> None:
        """Shows the prompt's key hints in the footer."""
        if self.prompt is not None:
            row = line(" ", key_line(*self.prompt.keys()))
            leave = key_line(("esc", f"{self.prompt.escape_label()} "))
            bar.show([BarItem(row)], [BarItem(leave, drop_order=1)], base="on_surf")
