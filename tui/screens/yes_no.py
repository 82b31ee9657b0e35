"""Inline yes/no prompts."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from tui.screens.dialog import answer_key
from tui.screens.prompt import Prompt
from tui.screens.protocol import ScreenUi
from tui.text.fit import wrap
from tui.text.span import Line, line


class YesNo(Prompt):
    """Inline yes/no prompt. As in dialogs, ``y`` confirms, ``n`` and ``esc`` decline, and ``enter`` presses the focused
    button.
    """

    labels = ("Cancel", "Yes")

    def __init__(
        self, screen: ScreenUi, title: str, messages: Sequence[str], confirm_label: str, answer: Callable[[bool], None]
    ) -> None:
        """Creates a yes/no prompt that calls ``answer`` with the user's choice.

        ``confirm_label`` is the text shown beside the ``y`` key in the footer, such as ``send``.
        """
        self._screen, self._title, self._messages = screen, title, messages
        self._confirm_label, self._on_answer = confirm_label, answer
        self._on_yes = False

    @classmethod
    async def ask(cls, screen: ScreenUi, title: str, messages: Sequence[str], confirm_label: str) -> bool:
        """Shows the prompt and waits for the answer."""
        return await screen.prompts.confirmed(lambda answer: cls(screen, title, messages, confirm_label, answer))

    def title(self) -> str:
        return self._title

    def body(self, cells: int) -> Sequence[Line]:
        """Returns the lines of the message, shown above the buttons."""
        return [((row, ""),) for text in self._messages for row in wrap(text, cells, limit=4)]

    def rows(self, cells: int) -> Sequence[Line]:
        on, off = "onaccent on_accent bold", "strong on_field"
        no, yes = self.labels
        buttons = line((f"  {no}  ", off if self._on_yes else on), "  ", (f"  {yes}  ", on if self._on_yes else off))
        # Keep the buttons visible on a short terminal.
        return [*self.body(cells)[: max(1, self._screen.size.height - 6)], buttons]

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("y", self._confirm_label), ("tab", "next"))

    def on_dismiss(self) -> None:
        self._on_answer(False)

    def press(self, key: str, character: str | None) -> None:
        if key in ("tab", "shift+tab", "left", "right"):
            self._on_yes = not self._on_yes
        elif key == "enter":
            self._screen.input_guard.call_if_fresh_press(lambda: self.answer(self._on_yes))
        else:
            answer_key(self._screen, key, self._confirm_label, self.answer)

    def answer(self, yes: bool) -> None:
        """Closes the prompt and passes the user's answer to the callback."""
        if self._screen.prompt_pane.prompt is self:
            self._screen.prompt_pane.close()
            self._on_answer(yes)
