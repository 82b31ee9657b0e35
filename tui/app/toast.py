"""The messages in the lower right corner: a toast that stays until a key is pressed, and a passing status."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from msgspec import Struct
from textual import events
from textual.geometry import Region
from textual.strip import Strip
from textual.timer import Timer
from textual.widget import Widget

from tui.actions.keys.input_guard import IDLE_TIME, KeyClock
from tui.text.fit import line_width, wrap, wrap_line
from tui.text.fit import width as cell_width
from tui.text.span import Line
from tui.text.symbols import bullet
from tui.widgets.paint import painter_of
from tui.widgets.table import ResourceTable

if TYPE_CHECKING:
    from tui.app.main import MainScreen
    from tui.app.workspace import Workspace

#: Usual text width in cells, and maximum rows per message.
WIDTH, ROWS = 62, 8
#: Seconds for which a status message is shown.
STATUS_SECONDS = 4.0
#: Rows of the header and the tab bar.
_TOP = 2


class ToastMessage(Struct, frozen=True):
    text: str
    alarms_of: Workspace | None = None
    """If the message announces alarms, the cluster in which they fired; otherwise ``None``."""
    hint: str = ""
    """A key and its label, which follow the text and stay on one row."""


class _Popup(Widget):
    """Rows of text above the page, which never take the keyboard focus."""

    DEFAULT_CSS = "_Popup { layer: toast; display: none; position: absolute; }"

    def __init__(self, screen: MainScreen, id: str, color: str) -> None:
        super().__init__(id=id)
        self._main, self._color = screen, color
        self._rows: list[Line] = []
        self.area = Region()

    @property
    def _bottom(self) -> int:
        """The first row of the footer, or of the open command line or prompt."""
        workspace = self._main.workspace
        return workspace.size.height - 1 - max(workspace.command.rows_taken, workspace.prompt_pane.rows_taken)

    def _area(self, rows: list[Line], bottom: int) -> Region:
        width = self._main.size.width
        cells = min(width, max(map(line_width, rows)) + 4)
        return Region(max(0, width - cells - 1), max(0, bottom - len(rows)), cells, len(rows))

    def _place(self, rows: list[Line], bottom: int) -> None:
        """Shows ``rows`` above the row ``bottom``, and above an open dialog."""
        dialog = self._main.workspace.dialog
        if dialog.content is not None:
            rows = [row for row in rows if row] or rows
            bottom = min(bottom, dialog.make_room_above(len(rows) + isinstance(self, Toast)))  # a status may follow
        self._rows, self.area = rows, self._area(rows, bottom)
        self.styles.width, self.styles.height = self.area.size
        self.styles.offset = self.area.offset
        self.refresh()

    def render_line(self, y: int) -> Strip:
        row = self._rows[y] if y < len(self._rows) else ()
        return painter_of(self).strip((("▌", self._color), (" ", ""), *row), self.size.width, "on_raised")


class StatusMessage(_Popup):
    """A result or hint, shown for a few seconds."""

    def __init__(self, screen: MainScreen) -> None:
        super().__init__(screen, "status", "accent")
        self.line: Line = ()
        self._timer: Timer | None = None

    def announce(self, text: str = "", *, done: bool = True) -> None:
        """Replaces the message. ``done=False`` omits the check mark."""
        self.line = () if not text else (bullet("check"), (text, "strong bold")) if done else ((text, ""),)
        self.display = bool(text)
        self.fit()
        if self._timer is not None:
            self._timer.stop()
        self._timer = self.set_timer(STATUS_SECONDS, self.announce) if text else None

    def fit(self) -> None:
        """Lays out the message above the toast, and above the dock, whose last row may be a shell's prompt.

        If it would hide a list's rows or part of a form, it covers the tab bar instead, since keys still act on those.
        """
        if self.line and self.is_attached:
            workspace, toast = self._main.workspace, self._main.toast
            bottom = toast.area.y if toast.messages else self._bottom
            if workspace.has_dock:
                page = workspace.pages.page.region
                bottom = min(bottom, page.bottom if page.width == workspace.size.width else 0)
            rows = wrap_line(self.line, max(8, workspace.size.width - 3))
            area = self._area(rows, bottom)
            tables = workspace.page.query_children(ResourceTable)
            hides_rows = workspace.page.typing or any(area.overlaps(table.names_region) for table in tables)
            self._place(rows, _TOP if hides_rows and workspace.dialog.content is None else bottom)


class Toast(_Popup):
    """Errors and warnings."""

    def __init__(self, screen: MainScreen) -> None:
        super().__init__(screen, "toast", "err")
        self.messages: tuple[ToastMessage, ...] = ()
        self._since = -math.inf
        self.dismissed: tuple[ToastMessage, ...] = ()
        """The messages that the last key press dismissed."""

    @property
    def text(self) -> str:
        return "\n".join(message.text + (message.hint and f"   {message.hint}") for message in self.messages)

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

    def show_alarms(self, workspace: Workspace, text: str, color: str, hint: str) -> None:
        """Shows ``text``, a summary of one cluster's alarms, below any other messages. Replaces that cluster's last
        summary.
        """
        others = [message for message in self.messages if message.alarms_of is not workspace]
        self._show("err" if others else color, *others, ToastMessage(text, workspace, hint))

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
        """Dismisses the toast on a key press or paste. A toast that has just appeared is dismissed only by ``esc``.

        An alarm interrupts typing, so it counts as new until the keys have paused.
        """
        self.dismissed = ()
        is_escape = isinstance(event, events.Key) and event.key == "escape"
        if self.messages and (is_escape or self._clock.event_time(event) - self._since >= IDLE_TIME):
            self.dismissed = self.messages
            self.hide()
        elif any(message.alarms_of for message in self.messages):
            self._since = self._clock.event_time(event)

    def fit(self) -> None:
        if not self.messages or not self.is_attached:
            return
        width = self._main.size.width
        limit = max(1, min(ROWS * (self.text.count("\n") + 1), self._bottom - 3))
        texts = wrap(self.text, max(8, min(WIDTH, width - 6)))
        if len(texts) > limit:
            texts = wrap(self.text, max(8, min(2 * WIDTH, width - 6)), limit=limit)
        hint = self.messages[-1].hint
        if len(texts) < limit and not texts[-1].endswith(hint):
            texts = [*wrap(self.text.removesuffix(hint).rstrip(), max(map(cell_width, texts))), hint]
        self._place([(), *(((text, ""),) for text in texts), ()], self._bottom)
        self._main.chrome.status.fit()

    def on_click(self) -> None:
        self.hide()
