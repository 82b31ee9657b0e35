"""Asks the user for confirmation before a file in a container is overwritten by a copy or an edit."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from backends.operations.files.writing import Confirm, Declined, Overwrite
from tui.screens.confirm import ConfirmDialog
from tui.screens.protocol import PageUi
from tui.text.fit import wrap
from tui.text.span import Line
from tui.views.render import RenderContext


def confirm_on(ui: PageUi, name: str) -> Confirm:
    """Returns a callback that asks the user before a file in the container ``name`` is overwritten.

    The callback asks in two cases: the cluster is marked as production, or the file cannot be replaced atomically (a
    bind-mounted file, for example). It raises ``Declined`` if the user cancels.
    """
    production = ui.session.mark == "production"

    async def confirm(overwrite: Overwrite) -> None:
        if not production and not overwrite.risk:
            return
        if not await ui.prompts.confirmed(lambda answer: OverwriteDialog(ui, overwrite, name, production, answer)):
            raise Declined("The overwrite was not confirmed.")

    return confirm


class OverwriteDialog(ConfirmDialog):
    """Asks the user to confirm overwriting a file in a container. The Cancel button has the focus at first.

    If the cluster is marked as production, the user must also type the container's name.
    """

    confirm_label = "overwrite"

    def __init__(
        self, ui: PageUi, overwrite: Overwrite, name: str, production: bool, answer: Callable[[bool], None]
    ) -> None:
        super().__init__(ui, answer, name if production else None)
        self._overwrite, self._name = overwrite, name

    def title(self) -> str:
        return "Overwrite in place" if self._overwrite.risk else "Overwrite"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        return [((row, ""),) for text in self._overwrite.messages(self._name) for row in wrap(text, cells)]
