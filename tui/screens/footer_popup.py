"""Base class of the panes that open directly above the footer: command completions and prompts."""

from __future__ import annotations

from collections.abc import Sequence

from textual.strip import Strip
from textual.widget import Widget

from tui.screens.dialog import OverlayUi
from tui.text.span import Line
from tui.widgets.paint import painter_of


class FooterPopup(Widget):
    """Base class of pop-up panes directly above the footer, such as command completions and inline prompts.

    The main screen sends keys to the open pane, which never takes Textual's focus.
    """

    DEFAULT_CSS = """
    FooterPopup { layer: over; display: none; position: absolute; }
    """

    def __init__(self, ui: OverlayUi) -> None:
        super().__init__()
        self._ui = ui
        self._rows: Sequence[tuple[Line, str]] = ()

    @property
    def is_open(self) -> bool:
        """Whether the popup is visible and receives keyboard input."""
        raise NotImplementedError

    def rows(self, cells: int) -> Sequence[tuple[Line, str]]:
        """Returns (line, background style) for each row of the popup. ``cells`` is the width in terminal columns."""
        raise NotImplementedError

    @property
    def rows_taken(self) -> int:
        """The pane's height in rows; 0 if it is closed."""
        return len(self._rows) if self.is_open else 0

    def redraw(self) -> None:
        if self.is_open:
            self.fit()
            self._ui.redraw_footer()

    def hide(self) -> None:
        self.display = False
        self._ui.redraw_footer()

    def fit(self) -> None:
        """Sizes the popup for the current screen and places it just above the footer."""
        if not self.is_open or not self._ui.on_screen:
            return
        self.display = True
        width, height = self._ui.size
        shape = self._ui.pane_layout
        cells = width - shape.detail_width - 1 if shape.detail_width and not self._ui.has_dock else width
        self._rows = self.rows(cells)
        self.styles.width, self.styles.height = cells, len(self._rows)
        self.styles.offset = (0, max(0, height - 1 - len(self._rows)))
        self.refresh(layout=True)

    def render_line(self, y: int) -> Strip:
        row, base = self._rows[y] if y < len(self._rows) else ((), "on_raised")
        return painter_of(self).strip(row, self.size.width, base)
