"""Dialog for an error in a Compose file. It shows the offending line, then the error and a suggested fix."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path

from backends.change.cli.flag_error import FilePosition, FlagError
from backends.redaction import redacted_text
from tui.render import RenderContext
from tui.screens.custom_command import TerminalUi
from tui.screens.dialog import Button, Dialog
from tui.terminal.editor import EditorError, edit_file
from tui.text.fit import cut_line, wrap
from tui.text.span import BLANK, Line, line
from tui.text.symbols import sym

#: Lines of context before and after the error.
_CONTEXT_LINES = 5


class FileErrorDialog(Dialog):
    """Dialog that shows an error in a Compose file, found before any change was sent to the engine.

    The dialog calls ``retry`` to reload the file and try again.
    """

    status = "nothing has been sent"
    docked = False
    tone = "err"
    confirm_act, confirm_label = "again", "reload"

    def __init__(self, ui: TerminalUi, error: FlagError, file: FilePosition, retry: Callable[[], None]) -> None:
        self._ui, self._error, self._file, self._retry = ui, error, file, retry

    def title(self) -> str:
        return f"Error in {self._file}"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        at, rows = self._file.line, list[Line]()
        for number, text in enumerate(self._file.text, 1):
            if not at - _CONTEXT_LINES <= number <= at + _CONTEXT_LINES:
                continue
            is_error = number == at
            shown = redacted_text(text).expandtabs(4)
            row = line((f"{number:4}  ", "err" if is_error else "muted"), (shown, "strong" if is_error else ""))
            rows.append(cut_line(row, cells))
            if is_error:
                rows += self._error_rows(cells)
        return [BLANK, *rows, BLANK, (("File  ", "muted"), (self._file.path, ""))]

    def _error_rows(self, cells: int) -> list[Line]:
        """Renders the error message and the suggested fix, shown below the offending line of the Compose file."""
        texts = [(row, "err") for row in wrap(self._error.message, cells - 8, limit=4)]
        texts += [(row, "") for row in wrap(self._error.suggestion, cells - 8, limit=2) if row]
        return [line((f"      {sym('fail')} " if n == 0 else "        ", "err"), text) for n, text in enumerate(texts)]

    def buttons(self) -> Sequence[Button]:
        may_edit = self._file.path != "-"
        return (
            Button("Close", "cancel"),
            *((Button("Edit file", "edit"),) if may_edit else ()),
            Button("Reload", "again"),
        )

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("esc", "close"), ("tab", "next"), ("e", "edit file"), ("↑↓", "scroll"))

    def press(self, key: str, character: str | None) -> bool:
        if key not in ("e", "r") or (key == "e" and self._file.path == "-"):
            return False
        self.on_button("edit" if key == "e" else "again")
        return True

    def on_button(self, act: str) -> None:
        self._ui.close_dialog(self)
        if act == "again":
            self._retry()
        elif act == "edit":
            self._ui.start_task(self._edit(), "editor")

    async def _edit(self) -> None:
        try:
            await edit_file(self._ui, Path(self._file.path))
        except EditorError as error:
            self._ui.show_message(str(error), bad=True)
        else:
            self._retry()
