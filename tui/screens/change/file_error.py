"""Dialog for errors in Compose files. It shows each offending line, then the error and a suggested fix."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path

from backends.change.cli.flag_error import FilePosition, FlagError
from backends.change.deploy.requests import ComposeDeploy
from backends.change.line import parse_line
from backends.change.request import Request
from backends.util import folders
from backends.util.redaction import redacted_text
from tui.screens.custom_command import TerminalUi
from tui.screens.dialog import SCROLL, Button, Dialog
from tui.terminal.editor import EditorError, edit_file
from tui.text.fit import cut_line
from tui.text.span import BLANK, Line, line
from tui.text.symbols import sym
from tui.views.details.plan import section
from tui.views.details.sheet import hanging_rows
from tui.views.render import RenderContext

#: Lines of context before and after a single error. Several errors get none, so that more of them fit.
_CONTEXT_LINES = 4


def offered_deploy(errors: Sequence[FlagError]) -> ComposeDeploy | None:
    """Returns the ``dnet-tui deploy`` command that one of the errors suggests; ``None`` if no error does.

    Some errors of ``docker stack deploy`` suggest this command as an alternative.
    """
    offers = (parse_line(error.alternative) for error in errors if error.alternative)
    return next((offer for offer in offers if isinstance(offer, ComposeDeploy)), None)


class FileErrorDialog(Dialog):
    """Dialog that shows errors in Compose files, found before any change was sent to the engine.

    When the user wants to try again, the dialog calls ``retry``. The argument is ``None`` to retry the same deploy
    command, or else the alternative command that an error message suggests.
    """

    status = "nothing has been sent"
    docked = False
    border_color = "err"
    confirm_act = "again"

    def __init__(self, ui: TerminalUi, errors: Sequence[FlagError], retry: Callable[[Request | None], None]) -> None:
        self._ui, self._errors, self._retry = ui, errors, retry
        self._offer = offered_deploy(errors)
        self._editable = {
            str(number): error.file
            for number, error in enumerate(errors, 1)
            if error.file is not None and error.file.path != "-"
        }

    def title(self) -> str:
        file = self._errors[0].file
        if len(self._errors) > 1:
            return f"{len(self._errors)} errors"
        return f"Error in {file}" if file is not None else "Cannot deploy"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        if len(self._errors) > 1:
            return [
                row
                for number, error in enumerate(self._errors, 1)
                for row in (*section(f"{number}  {error.file or ''}".strip(), "", cells), *_rows(error, 0, cells))
            ]
        (error,) = self._errors
        path = hanging_rows(("File  ", "muted"), folders.abbreviate(error.file.path), cells) if error.file else []
        return [BLANK, *_rows(error, _CONTEXT_LINES, cells), BLANK, *path]

    def buttons(self) -> Sequence[Button]:
        return (
            Button("Close", "cancel"),
            *((Button("Edit file", "edit", "e"),) if self._editable else ()),
            Button("Reload", "again"),
            *((Button("Use dnet-tui deploy", "deploy", "d"),) if self._offer else ()),
        )

    def keys(self) -> Sequence[tuple[str, str]]:
        edit = (f"1-{min(9, len(self._errors))}", "edit at that error")
        return (*((edit,) if len(self._editable) > 1 else ()), SCROLL)

    def press(self, key: str, character: str | None) -> bool:
        act = {"e": "edit", "r": "again", "d": "deploy"}.get(key, key)
        if act not in self._editable and act not in (button.act for button in self.buttons()):
            return False
        self.on_button(act)
        return True

    def on_button(self, act: str) -> None:
        self._ui.close_dialog(self)
        if act in ("again", "deploy"):
            self._retry(self._offer if act == "deploy" else None)
        elif act != "cancel":
            file = self._editable.get(act) or next(iter(self._editable.values()))
            self._ui.start_task(self._edit(file), "editor")

    async def _edit(self, file: FilePosition) -> None:
        try:
            await edit_file(self._ui, Path(file.path), line=file.line)
        except EditorError as error:
            self._ui.show_message(str(error), bad=True)
        else:
            self._retry(None)


def _rows(error: FlagError, context: int, cells: int) -> list[Line]:
    """Renders the offending line of a Compose file, followed by the error message and the suggested fix.

    ``context`` is the number of surrounding lines to show before and after.
    """
    at, texts = (error.file.line, error.file.text) if error.file is not None else (0, ())

    def source(first: int, last: int) -> list[Line]:
        rows = []
        for number in range(max(1, first), min(last, len(texts)) + 1):
            shown = redacted_text(texts[number - 1]).expandtabs(4)
            gutter, style = ("err", "strong") if number == at else ("muted", "")
            rows.append(cut_line(line((f"{number:4}  ", gutter), (shown, style)), cells))
        return rows

    return [
        *source(at - context, at),
        *hanging_rows((f"      {sym('fail')} ", "err"), error.message, cells, "err", limit=8),
        *(hanging_rows((" " * 8, ""), error.suggestion, cells, limit=8) if error.suggestion else ()),
        *source(at + 1, at + context),
    ]
