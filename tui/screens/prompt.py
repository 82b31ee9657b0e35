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


class Asked:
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

    def escapes(self) -> str:
        """Says what ``esc`` does, for the last row."""
        return "cancel"

    def press(self, key: str, character: str | None) -> None:
        """Any key but ``esc``."""

    def paste(self, text: str) -> None:
        """Pasted text."""

    def left(self) -> None:
        """``esc``, or something else is asked instead."""


class Prompt(RowsAbove):
    """Shows one question at a time."""

    def __init__(self, *, id: str) -> None:
        super().__init__(id=id)
        self.asked: Asked | None = None

    @property
    def is_open(self) -> bool:
        """Tells whether something is asked."""
        return self.asked is not None

    def open(self, asked: Asked) -> None:
        """Asks."""
        if self.asked is not None and self.asked.takes_keys:
            self.asked.left()
        self.asked = asked
        self.again()

    def close(self) -> None:
        """Gives the rows and the keys back."""
        if self.asked is not None:
            self.asked = None
            self.hide()

    def leave(self) -> None:
        """Closes it unanswered."""
        asked = self.asked
        self.close()
        if asked is not None:
            asked.left()

    def key(self, event: events.Key) -> bool:
        """Takes a key while open."""
        asked = self.asked
        if asked is None:
            return False
        if event.key in ("escape", "ctrl+c"):
            self.leave()
            return True
        if not asked.takes_keys:
            return False
        asked.press(event.key, event.character)
        self.again()
        return True

    def paste(self, text: str) -> bool:
        """Takes pasted text while open."""
        if self.asked is None or not self.asked.takes_keys:
            return False
        self.asked.paste(text)
        self.again()
        return True

    def rows(self, cells: int) -> Sequence[tuple[Line, str]]:
        """Its rule, then what is asked."""
        asked = self.asked
        if asked is None:
            return ()
        found = [self._rule(asked, cells), *(line("  ", row) for row in asked.rows(cells - 4))]
        return [(row, "on_raised") for row in found[: max(2, self._screen.size.height - 4)]]

    def _rule(self, asked: Asked, cells: int) -> Line:
        thick = sym("heavy")
        title: Line = ((thick * 2, "accent"), (f" {asked.title()} ", "strong bold"))
        right = asked.right()
        room = cells - line_width(title) - 6
        tail: Line = ((f" {right} ", "muted"), (thick * 2, "accent")) if right and len(right) <= room else ()
        fill = max(0, cells - line_width(title) - line_width(tail))
        return line(cut_line(title, cells), (thick * fill, "accent"), tail)

    def show_keys(self, bar: Bar) -> None:
        """Its keys in the last row."""
        if self.asked is not None:
            row = line(" ", key_line(*self.asked.keys()))
            leave = key_line(("esc", f"{self.asked.escapes()} "))
            bar.show([BarItem(row)], [BarItem(leave, drop=1)], base="on_surf")
