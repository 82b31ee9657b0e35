"""Confirmation before a copy or an edit overwrites files."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from backends.files.writing import Confirm, Declined, Overwrite
from tui.render import RenderContext
from tui.screens.change.plan_dialog import TypedWord
from tui.screens.dialog import Button, Dialog
from tui.screens.protocol import ScreenUi
from tui.text.fit import wrap
from tui.text.span import BLANK, Line


def confirm_on(screen: ScreenUi, name: str) -> Confirm:
    """Returns a callback that asks the user before a file in the container ``name`` is overwritten.

    The callback asks in two cases: the cluster is marked as production, or the file cannot be replaced atomically (a
    bind-mounted file, for example). It raises ``Declined`` if the user cancels.
    """
    production = screen.session.mark == "production"

    async def confirm(overwrite: Overwrite) -> None:
        if not production and not overwrite.risk:
            return
        if not await screen.prompts.confirmed(
            lambda answer: OverwriteDialog(screen, overwrite, name, production, answer)
        ):
            raise Declined("The overwrite was not confirmed.")

    return confirm


class OverwriteDialog(Dialog):
    """Asks the user to confirm overwriting a file in a container. The Cancel button has the focus at first.

    If the cluster is marked as production, the user must also type the container's name.
    """

    docked = False
    tone = "warn"
    confirm_label = "overwrite"

    def __init__(
        self, screen: ScreenUi, overwrite: Overwrite, name: str, production: bool, answer: Callable[[bool], None]
    ) -> None:
        self._screen, self._overwrite, self._name, self._answer = screen, overwrite, name, answer
        self._typed = TypedWord(name, "PRODUCTION") if production else None
        self.fields = 1 if production else 0

    def title(self) -> str:
        return "Overwrite in place" if self._overwrite.risk else "Overwrite"

    def note(self) -> str:
        return "not applied yet"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        return [((row, ""),) for text in self._overwrite.messages(self._name) for row in wrap(text, cells)]

    def foot(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        return (BLANK, self._typed.row(self.at == 0)) if self._typed is not None else ()

    def buttons(self) -> Sequence[Button]:
        ready = self._typed is None or self._typed.is_typed
        return (Button("Cancel", "cancel"), Button("Overwrite", "go") if ready else Button("(Overwrite)", "closed"))

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("esc", "cancel"), *((("enter", self.confirm_label),) if self.at < self.fields else ()))

    def press(self, key: str, character: str | None) -> bool:
        if self._typed is None or self.at > 0:
            return False
        if key == "enter":
            self.on_button(self.buttons()[1].act)
        else:
            self._typed.press(key, character)
        return True

    def on_button(self, act: str) -> None:
        if act == "closed":
            self._screen.hint(f'type "{self._name}" to confirm')
            self.at = 0
            return
        self._screen.dialog.close()
        self._answer(act == "go")
