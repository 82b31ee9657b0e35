"""The main screen's interface, for type annotations in other UI modules. Imports nothing at runtime."""

from typing import TYPE_CHECKING, Any, TypeAlias

if TYPE_CHECKING:
    from tui.screens.main import MainScreen

    ScreenUi: TypeAlias = MainScreen
else:
    ScreenUi = Any
