"""What the pages and dialogs that build their own requests may use of their workspace."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from tui.screens.dialog import OverlayUi
from tui.screens.protocol import PageUi

if TYPE_CHECKING:
    from tui.screens.change.flow import ChangeFlow


class ChangeUi(PageUi, Protocol):
    @property
    def change_flow(self) -> ChangeFlow: ...

    def show_toast(self, text: str, style: str = "err", *, replace: bool = False) -> None:
        """Shows a pop-up until a key is pressed. With ``replace``, it takes the place of earlier messages."""


class ChangeDialogUi(ChangeUi, OverlayUi, Protocol):
    """For dialogs that also use the drawn state, the screen's size or the dialog widget."""
