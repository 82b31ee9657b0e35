"""Protocols for pages and dialogs that run docker commands. They declare which parts of the app such code may use."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from tui.screens.dialog import OverlayUi
from tui.screens.protocol import PageUi

if TYPE_CHECKING:
    from pathlib import Path

    from tui.screens.change.flow import ChangeFlow


class ChangeParts(Protocol):
    unfinished: dict[Path, str]

    @property
    def change_flow(self) -> ChangeFlow: ...


class ChangeUi(PageUi, Protocol):
    @property
    def parts(self) -> ChangeParts: ...

    def show_toast(self, text: str, style: str = "err", *, replace: bool = False) -> None:
        """Shows a pop-up message until the user presses a key. With ``replace``, earlier messages are removed."""


class ChangeDialogUi(ChangeUi, OverlayUi, Protocol):
    """The parts of the app that a dialog for a docker command may use. Combines ``ChangeUi`` and ``OverlayUi``."""

    def redraw(self) -> None: ...
