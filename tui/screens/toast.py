"""Toast for an error or warning, shown in the lower right corner until a key is pressed."""

from __future__ import annotations

import math
from typing import cast

from textual import events
from textual.strip import Strip
from textual.widget import Widget

from tui.frame.input_guard import IDLE_TIME, KeyClock
from tui.screens.protocol import ScreenUi
from tui.text.fit import wrap
from tui.text.span import Line
from tui.widgets.paint import painter_of

#: Maximum text width in cells, and maximum rows.
WIDTH, ROWS = 62, 8


class Toast(Widget):
    """Has a coloured bar instead of a border, since it takes no keys."""

    DEFAULT_CSS = """
    Toast { layer: toast; display: none; position: absolute; }
    """

    def __init__(self, *, id: str) -> None:
        super().__init__(id=id)
        self._text = ""
        self._rows: list[Line] = []
        self._tone = "err"
        self._since = -math.inf
        self.dismissed_text = ""
        """The text that the last key press dismissed."""

    @property
    def text(self) -> str:
        """The text shown, or an empty string."""
        return self._text

    def show_message(self, text: str, tone: str = "err") -> None:
        """Replaces the text. Text set before the screen exists is shown once it does."""
        self._text, self._tone = text, tone
        self.display = True
        if self.is_attached:
            self._since = self._clock.now()
            self.fit()

    def add(self, text: str, tone: str = "err") -> None:
        """Adds text to any unread text: errors first, then the newest."""
        if not self._text:
            self.show_message(text, tone)
        elif self._tone == "err" != tone:
            self.show_message(f"{self._text}\n{text}")
        elif text not in self._text:
            self.show_message(f"{text}\n{self._text}", tone)

    @property
    def _clock(self) -> KeyClock:
        return cast(ScreenUi, self.screen).input_guard.clock

    def on_mount(self) -> None:
        """Lays out the toast, now that the screen size is known."""
        self.fit()

    def hide(self) -> None:
        self._text = ""
        self.display = False

    def dismiss_on_input(self, event: events.Event) -> None:
        """Dismisses the toast on a key or paste, unless it has only just appeared."""
        self.dismissed_text = ""
        if self._text and self._clock.event_time(event) - self._since >= IDLE_TIME:
            self.dismissed_text = self._text
            self.hide()

    def fit(self) -> None:
        """Lays out the toast above the footer and any open command line or prompt."""
        if not self._text or not self.is_attached:
            return
        screen = cast(ScreenUi, self.screen)
        width, height = screen.size
        height -= max(screen.command.rows_taken, screen.prompt_pane.rows_taken)
        room = max(8, min(WIDTH, width - 6))
        texts = wrap(self._text, room, limit=max(1, min(ROWS, height - 4)))
        cells = max(len(text) for text in texts) + 4
        self._rows = [(), *(((text, ""),) for text in texts), ()]
        self.styles.width = min(width, cells)
        self.styles.height = len(self._rows)
        self.styles.offset = (max(0, width - cells - 1), max(0, height - len(self._rows) - 1))
        self.refresh(layout=True)

    def on_click(self) -> None:
        """Dismisses the toast."""
        self.hide()

    def render_line(self, y: int) -> Strip:
        painter = painter_of(self)
        row = self._rows[y] if y < len(self._rows) else ()
        return painter.strip((("▌", self._tone), (" ", ""), *row), self.size.width, "on_raised")
