"""Inline prompts: a few rows above the footer for entering one value or answering one question.

The current table stays visible while a prompt is open, and the selected row does not change.
"""

from __future__ import annotations

from collections.abc import Sequence

from textual import events

from tui.screens.dialog import Dialog, OverlayUi, button_row, handle_key, long_title, titled
from tui.screens.footer_popup import FooterPopup
from tui.text.bar import BarItem
from tui.text.fit import line_width
from tui.text.hints import keys as key_line
from tui.text.span import Line, line
from tui.text.symbols import sym
from tui.widgets.bar import Bar


class Prompt(Dialog):
    """A dialog that is shown inline, in a few rows above the footer.

    A subclass usually overrides ``note`` to show the equivalent docker command beside the title. In a prompt without
    buttons, every key except Esc goes to the ``press`` method.
    """

    docked = False
    takes_keys = True
    """Whether the prompt receives all keys. Otherwise it gets only ``esc``, and the rest go to the page."""
    escape_label = "cancel"


class PromptPane(FooterPopup):
    """Pane above the footer that shows one inline prompt at a time."""

    def __init__(self, ui: OverlayUi) -> None:
        super().__init__(ui)
        self.prompt: Prompt | None = None

    @property
    def is_open(self) -> bool:
        return self.prompt is not None

    def open(self, prompt: Prompt) -> None:
        """Shows a prompt, dismissing the current one."""
        if self.prompt is not None and self.prompt.takes_keys:
            self.leave()
        self.prompt = prompt
        self.redraw()

    def close(self) -> None:
        if self.prompt is not None:
            self.prompt = None
            self.hide()

    def leave(self) -> None:
        """Dismisses the prompt without an answer."""
        prompt = self.prompt
        self.close()
        if prompt is not None:
            prompt.on_button("cancel")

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
        if prompt.buttons():
            handle_key(self._ui, prompt, event, is_open=lambda: self.prompt is prompt)
        else:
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
        prompt = self.prompt
        if prompt is None:
            return ()
        thick, note, long = sym("heavy"), prompt.note(), long_title(self._ui, prompt, cells - 2)
        label = titled(self._ui, prompt, cells - 2, (thick, "accent"), only_cluster=bool(long))
        title = line((thick * 2, "accent"), label)
        fits = len(note) <= cells - line_width(title) - 6
        tail: Line = ((f" {note} ", "muted"), (thick * 2, "accent")) if note and fits else ()
        rule = line(title, (thick * max(0, cells - line_width(title) - line_width(tail)), "accent"), tail)
        buttons = [button_row(prompt, active=True)] if prompt.buttons() else []
        body = [*long, *prompt.body(self._ui.ctx, cells - 4)]
        # The buttons stay visible on a short terminal.
        body = body[: max(1, self._ui.size.height - 5 - len(buttons))] + buttons
        return [(row, "on_raised") for row in (rule, *(line("  ", row) for row in body))]

    def show_keys(self, bar: Bar) -> None:
        if self.prompt is not None:
            row = line(" ", key_line(*self.prompt.other_keys()))
            leave = () if self.prompt.buttons() else key_line(("esc", f"{self.prompt.escape_label} "))
            bar.show([BarItem(row)], [BarItem(leave, drop_order=1)], base="on_surf")
