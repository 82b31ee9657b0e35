"""The main screen's type, for annotations in dialogs, prompts, pages and change flows. Imports nothing at runtime."""

from typing import TYPE_CHECKING, Any, TypeAlias

if TYPE_CHECKING:
    from tui.screens.main import MainScreen

    ScreenUi: TypeAlias = MainScreen
else:
    ScreenUi = Any
