"""Full-screen error page, shown when there is no engine or access to it is denied."""

from __future__ import annotations

from textual import events
from textual.app import ComposeResult

from tui.screens.page import Page
from tui.text.hints import keys
from tui.text.span import Line, line
from tui.views.locations import Location
from tui.widgets.frame.states import FullPageError
from tui.widgets.lines import LinesView
from tui.widgets.rule import TitleRule

_MOVES = {"up": "up", "down": "down", "pageup": "page-up", "pagedown": "page-down"}


class StatePage(Page):
    """Page that shows why the Docker engine cannot be used, with numbered suggestions for fixing it."""

    def __init__(self) -> None:
        super().__init__(Location("state"))
        self.rule = TitleRule(id="state-rule")
        self.view = LinesView(id="state-text")
        self._shown: FullPageError | None = None

    def compose(self) -> ComposeResult:
        yield self.rule
        yield self.view

    def show_state(self, error: FullPageError) -> None:
        self._shown = error
        if self.ready:
            self._show()

    def on_mount(self) -> None:
        self._show()

    def _show(self) -> None:
        if self._shown is not None:
            self.rule.show(((self._shown.title, ""),), active=True)
            self.view.show(self._shown.lines)

    def focus_pane(self) -> None:
        self.view.focus()

    def consume_key(self, event: events.Key) -> bool:
        """Handles a key press, and returns whether it was handled.

        There are keys to scroll, copy a suggested command, switch to a simulated swarm, retry the connection and quit.
        """
        ui, key = self.ui, event.key
        copies = self._shown.copies if self._shown else ()
        if key in _MOVES:
            self.view.move(_MOVES[key])
        elif key == "c" and copies:
            ui.copy(copies[0], "line 1")
        elif key.isdigit() and 1 <= int(key) <= len(copies):
            if int(key) == len(copies):
                ui.call("demo")
            else:
                ui.copy(copies[int(key) - 1], f"line {key}: {copies[int(key) - 1]}")
        elif key == "d":
            ui.call("demo")
        elif key in ("r", "enter"):
            ui.call("refresh")
        elif key == "q":
            ui.call("quit")
        else:
            return False
        return True

    def footer(self, width: int) -> Line | None:
        copies = self._shown.copies if self._shown else ()
        key = self.ui.keymap.key
        first = copies[0] if copies and len(copies[0]) <= width // 3 else "command 1"
        pairs = [
            ("c", f"copy {first}"),
            (key("refresh"), "retry"),
            (str(len(copies)), "demo"),
            (key("quit"), "quit"),
        ]
        return line(" ", keys(*pairs), ("  ", ""), keys((":ctx", "switch context")))
