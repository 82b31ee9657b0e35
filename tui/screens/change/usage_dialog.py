"""Dialog for ``--help`` in a command that is typed at the ``:`` prompt."""

from __future__ import annotations

from collections.abc import Sequence

from backends.change.request import OWN_PROGRAM
from backends.change.usage import usage_lines
from backends.change.verbs import AnyVerb
from tui.screens.dialog import SCROLL, Button, Dialog
from tui.screens.protocol import PageUi
from tui.text.span import BLANK, Line
from tui.views.details.sheet import hanging_rows
from tui.views.render import RenderContext

_PLAN_OPTION = "--plan  Show the plan and its API requests, and send nothing"


class UsageDialog(Dialog):
    """Dialog that lists a command's flags, like ``--help``.

    Its "Edit command" button reopens the ``:`` prompt with the command that the user had typed.
    """

    docked = False
    names_cluster = False

    def __init__(self, ui: PageUi, verb: AnyVerb, typed: str) -> None:
        self._ui, self._verb, self._typed = ui, verb, typed

    def title(self) -> str:
        return self._verb.usage

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        options = (*usage_lines(self._verb)[3:], *((_PLAN_OPTION,) if self._verb.words[0] == OWN_PROGRAM else ()))
        rows: list[Line] = [BLANK]
        for option in options:
            signature, _, text = option.strip().partition("  ")
            rows += [((signature, "strong bold"),), *hanging_rows(("    ", ""), text.strip(), cells)]
        return rows if options else [BLANK, (("This command has no options.", "muted"),)]

    def buttons(self) -> Sequence[Button]:
        return (Button("Close", "cancel"), Button("Edit command", "go"))

    def keys(self) -> Sequence[tuple[str, str]]:
        return (SCROLL,)

    def on_button(self, act: str) -> None:
        self._ui.close_dialog(self)
        if act == "go":
            self._ui.edit_command(self._typed)
