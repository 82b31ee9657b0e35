"""Toast for an error or warning, shown in the lower right corner until a key is pressed."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from textual import events
from textual.strip import Strip
from textual.widget import Widget

from tui.frame.input_guard import IDLE_TIME, KeyClock
from tui.text.fit import wrap
from tui.text.span import Line
from tui.widgets.paint import painter_of

if TYPE_CHECKING:
    from tui.app.main import MainScreen

#: Usual text width in cells, and maximum rows per message.
WIDTH, ROWS = 62, 8


class Toast(Widget):
    """Pop-up that shows an error or warning in the lower right corner. It never takes the keyboard focus."""

    DEFAULT_CSS = """
    Toast { layer: toast; display: none; position: absolute; }
    """

    def __init__(self, screen: MainScreen) -> None:
        super().__init__(id="toast")
        self._main = screen
        self._text = ""
        self._rows: list[Line] = []
        self._tone = "err"
        self._since = -math.inf
        self.dismissed_text = ""
        """The toast message that the last key press dismissed; empty if it dismissed none."""

    @property
    def text(self) -> str:
        """The current message, or an empty string."""
        return self._text

    def show_message(self, text: str, tone: str = "err") -> None:
        """Replaces the message. A message set before the toast is mounted is shown after mounting."""
        self._text, self._tone = text, tone
        self.display = True
        if self.is_attached:
            self._since = self._clock.now()
            self.fit()

    def add(self, text: str, tone: str = "err") -> None:
        """Adds a message to those that the toast already shows. Errors come first, then the newest messages."""
        if not self._text:
            self.show_message(text, tone)
        elif f"\n{text}" in f"\n{self._text}":
            self.show_message(self._text, "err" if tone == "err" else self._tone)
        elif self._tone == "err" != tone:
            self.show_message(f"{self._text}\n{text}")
        else:
            self.show_message(f"{text}\n{self._text}", tone)

    @property
    def _clock(self) -> KeyClock:
        return self._main.input_guard.clock

    def on_mount(self) -> None:
        """Lays out the toast, now that the screen size is known."""
        self.fit()

    def hide(self) -> None:
        self._text = ""
        self.display = False

    def dismiss_on_input(self, event: events.Event) -> None:
        """Dismisses the toast on a key press or paste. A toast that has just appeared is dismissed only by ``esc``."""
        self.dismissed_text = ""
        is_escape = isinstance(event, events.Key) and event.key == "escape"
        if self._text and (is_escape or self._clock.event_time(event) - self._since >= IDLE_TIME):
            self.dismissed_text = self._text
            self.hide()

    def fit(self) -> None:
        """Lays out the toast above the footer and any open command line or prompt."""
        if not self._text or not self.is_attached:
            return
        workspace = self._main.workspace
        width, height = workspace.size
        height -= max(workspace.command.rows_taken, workspace.prompt_pane.rows_taken)
        limit = max(1, min(ROWS * (self._text.count("\n") + 1), height - 4))
        texts = wrap(self._text, max(8, min(WIDTH, width - 6)))
        if len(texts) > limit:
            texts = wrap(self._text, max(8, min(2 * WIDTH, width - 6)), limit=limit)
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
