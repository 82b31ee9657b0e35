"""Inline yes/no prompts."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from tui.screens.dialog import Button
from tui.screens.prompt import Prompt
from tui.screens.protocol import PageUi
from tui.text.fit import wrap
from tui.text.span import Line
from tui.views.render import RenderContext


class YesNo(Prompt):
    cancel_label = "Cancel"

    def __init__(
        self, ui: PageUi, title: str, messages: Sequence[str], confirm_label: str, answer: Callable[[bool], None]
    ) -> None:
        """Creates a yes/no prompt that calls ``answer`` with the user's choice.

        ``confirm_label`` is the text shown beside the ``y`` key, such as ``send``.
        """
        self._ui, self._title, self._messages = ui, title, messages
        self.confirm_label, self._on_answer = confirm_label, answer

    @classmethod
    async def ask(cls, ui: PageUi, title: str, messages: Sequence[str], confirm_label: str) -> bool:
        """Shows the prompt and waits for the answer."""
        return await ui.prompts.confirmed(lambda answer: cls(ui, title, messages, confirm_label, answer))

    def title(self) -> str:
        return self._title

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        return [((row, ""),) for text in self._messages for row in wrap(text, cells)]

    def buttons(self) -> Sequence[Button]:
        return (Button(self.cancel_label, "cancel"), Button(self.confirm_label, "go"))

    def on_button(self, act: str) -> None:
        self._ui.close_dialog(self)
        self._on_answer(act == "go")
