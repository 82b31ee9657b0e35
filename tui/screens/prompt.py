"""The smallest changes: a few rows above the keys, where one value is typed or one line answered. Not boxed: it is a
line like ``:``; list and cursor row stay where they are."""

from __future__ import annotations

from collections.abc import Sequence

from textual import events

from tui.frame.titles import keys as key_line
from tui.look.symbols import sym
from tui.screens.rows_above import RowsAbove
from tui.text.bar import BarItem
from tui.text.fit import cut_line, line_width
from tui.text.span import Line, line
from tui.widgets.bar import Bar


class Prompt:
    """Question of a prompt: its rows and its keys."""

    takes_keys = True
    """Whether all keys are its own; else ``esc`` alone is, and the others go to the page."""

    def title(self) -> str:
        """Verb and name: ``Scale web``."""
        raise NotImplementedError

    def right(self) -> str:
        """At the right end of its rule: the docker command that it equals."""
        return ""

    def rows(self, cells: int) -> Sequence[Line]:
        """Value, and what follows of it."""
        raise NotImplementedError

    def keys(self) -> Sequence[tuple[str, str]]:
        """For the last row."""
        return ()

    def escape_label(self) -> str:
        """Says what ``esc`` does, for the last row."""
        return "cancel"

    def press(self, key: str, character: str | None) -> None:
        """Any key but ``esc``."""

    def paste(self, text: str) -> None:
        """Pasted text."""

    def on_dismiss(self) -> None:
        """``esc``, or something else is asked instead."""


class PromptPane(RowsAbove):
    """Shows one question at a time."""

    def __init__(self, *, id: str) -> None:
        super().__init__(id=id)
        self.prompt: Prompt | None = None

    @property
    def is_open(self) -> bool:
        """Tells whether something is asked."""
        return self.prompt is not None

    def open(self, prompt: Prompt) -> None:
        """Asks."""
        if self.prompt is not None and self.prompt.takes_keys:
            self.prompt.on_dismiss()
        self.prompt = prompt
        self.redraw()

    def close(self) -> None:
        """Gives the rows and the keys back."""
        if self.prompt is not None:
            self.prompt = None
            self.hide()

    def leave(self) -> None:
        """Closes it unanswered."""
        prompt = self.prompt
        self.close()
        if prompt is not None:
            prompt.on_dismiss()

    def key(self, event: events.Key) -> bool:
        """Takes a key while open."""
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
        """Takes pasted text while open."""
        if self.prompt is None or not self.prompt.takes_keys:
            return False
        self.prompt.paste(text)
        self.redraw()
        return True

    def rows(self, cells: int) -> Sequence[tuple[Line, str]]:
        """Its rule, then what is asked."""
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
        """Its keys in the last row."""
        if self.prompt is not None:
            row = line(" ", key_line(*self.prompt.keys()))
            leave = key_line(("esc", f"{self.prompt.escape_label()} "))
            bar.show([BarItem(row)], [BarItem(leave, drop=1)], base="on_surf")
