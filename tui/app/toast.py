"""Toast for an error or warning, shown in the lower right corner until a key is pressed."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from msgspec import Struct
from textual import events
from textual.strip import Strip
from textual.widget import Widget

from tui.actions.keys.input_guard import IDLE_TIME, KeyClock
from tui.text.fit import wrap
from tui.text.span import Line
from tui.widgets.paint import painter_of

if TYPE_CHECKING:
    from tui.app.main import MainScreen
    from tui.app.workspace import Workspace

#: Usual text width in cells, and maximum rows per message.
WIDTH, ROWS = 62, 8


class ToastMessage(Struct, frozen=True):
    text: str
    alarms_of: Workspace | None = None
    """If the message announces alarms, the cluster in which they fired; otherwise ``None``."""


class Toast(Widget):
    """Pop-up that shows an error or warning in the lower right corner. It never takes the keyboard focus."""

    DEFAULT_CSS = """
    Toast { layer: toast; display: none; position: absolute; }
    """

    def __init__(self, screen: MainScreen) -> None:
        super().__init__(id="toast")
        self._main = screen
        self.messages: tuple[ToastMessage, ...] = ()
        self._rows: list[Line] = []
        self._color = "err"
        self._since = -math.inf
        self.dismissed: tuple[ToastMessage, ...] = ()
        """The messages that the last key press dismissed."""

    @property
    def text(self) -> str:
        return "\n".join(message.text for message in self.messages)

    def show_message(self, text: str, color: str = "err") -> None:
        """Shows ``text`` in the pop-up, replacing any messages that it shows now."""
        self._show(color, ToastMessage(text))

    def add(self, text: str, color: str = "err") -> None:
        """Adds a message to those that the toast already shows. Errors come first, then the newest messages."""
        if any(message.text.startswith(text) for message in self.messages):
            self._show("err" if color == "err" else self._color, *self.messages)
        elif self.messages and self._color == "err" != color:
            self._show("err", *self.messages, ToastMessage(text))
        else:
            self._show(color, ToastMessage(text), *self.messages)

    def show_alarms(self, workspace: Workspace, text: str, color: str) -> None:
        """Shows ``text``, a summary of one cluster's alarms, below any other messages. Replaces that cluster's last
        summary.
        """
        others = [message for message in self.messages if message.alarms_of is not workspace]
        self._show("err" if others else color, *others, ToastMessage(text, workspace))

    def _show(self, color: str, *messages: ToastMessage) -> None:
        """Displays ``messages``. If this widget is not mounted yet, they appear as soon as it is."""
        self.messages, self._color = messages, color
        self.display = True
        if self.is_attached:
            self._since = self._clock.now()
            self.fit()

    @property
    def _clock(self) -> KeyClock:
        return self._main.input_guard.clock

    def on_mount(self) -> None:
        """Lays out the toast, now that the screen size is known."""
        self.fit()

    def hide(self) -> None:
        self.messages = ()
        self.display = False

    def dismiss_on_input(self, event: events.Event) -> None:
        """Dismisses the toast on a key press or paste. A toast that has just appeared is dismissed only by ``esc``."""
        self.dismissed = ()
        is_escape = isinstance(event, events.Key) and event.key == "escape"
        if self.messages and (is_escape or self._clock.event_time(event) - self._since >= IDLE_TIME):
            self.dismissed = self.messages
            self.hide()

    def fit(self) -> None:
        """Lays out the toast above the footer and any open command line or prompt, and clear of a dialog's buttons."""
        if not self.messages or not self.is_attached:
            return
        workspace = self._main.workspace
        width, height = workspace.size
        height -= max(workspace.command.rows_taken, workspace.prompt_pane.rows_taken)
        limit = max(1, min(ROWS * (self.text.count("\n") + 1), height - 4))
        texts = wrap(self.text, max(8, min(WIDTH, width - 6)))
        if len(texts) > limit:
            texts = wrap(self.text, max(8, min(2 * WIDTH, width - 6)), limit=limit)
        cells = max(len(text) for text in texts) + 4
        self._rows = [(), *(((text, ""),) for text in texts), ()]
        self.styles.width = min(width, cells)
        self.styles.height = len(self._rows)
        bottom, controls = height - 1, workspace.dialog.control_rows
        if controls and bottom - len(self._rows) < controls.stop:
            bottom = min(bottom, controls.start)
        self.styles.offset = (max(0, width - cells - 1), max(0, bottom - len(self._rows)))
        self.refresh(layout=True)

    def on_click(self) -> None:
        self.hide()

    def render_line(self, y: int) -> Strip:
        painter = painter_of(self)
        row = self._rows[y] if y < len(self._rows) else ()
        return painter.strip((("▌", self._color), (" ", ""), *row), self.size.width, "on_raised")
