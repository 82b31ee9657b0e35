"""Base class of the dialogs that confirm a risky change."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from tui.screens.dialog import SCROLL, Button, Dialog
from tui.screens.protocol import PageUi
from tui.text.fit import line_width, wrap_line
from tui.text.line_edit import LineEdit
from tui.text.span import BLANK, Line, line
from tui.text.symbols import sym
from tui.views.render import RenderContext


class ConfirmDialog(Dialog):
    """Dialog with a Cancel button and a confirm button. It calls ``answer(True)`` if the user confirms, and
    ``answer(False)`` if they cancel.

    If ``word`` is given, such as a service's name, the user must type that word before they can confirm. Pasting is
    ignored, so that confirmation is deliberate.
    """

    docked = False
    confirm_label = ""
    """What confirming does, such as ``roll back``."""
    details_label = ""
    """What ``d`` shows; empty if the dialog has no details."""
    shows_details = False
    border_color = "warn"
    status = "not applied yet"
    reason = "PRODUCTION"
    """The badge beside the input field that says why the user must type a word to confirm, such as ``NO QUORUM``."""

    def __init__(self, ui: PageUi, answer: Callable[[bool], None], word: str | None = None) -> None:
        self._ui, self._answer = ui, answer
        self.require(word)

    def require(self, word: str | None) -> None:
        """Sets the word to type, and starts the confirmation anew."""
        self._word, self._typed, self.at = word, LineEdit(), 0
        self.fields = 0 if word is None else 1

    @property
    def can_confirm(self) -> bool:
        return self._word in (None, self._typed.text)

    def foot(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        return (BLANK, *self.word_rows(cells)) if self.fields else ()

    def word_rows(self, cells: int) -> Sequence[Line]:
        """Renders the confirmation line, such as ``PRODUCTION  Type web to continue:``, with the input so far."""
        request = line((f" {self.reason} ", "onaccent on_err bold"), f"  Type {self._word} to continue:  ")
        fits = line_width(request) + len(self._word or "") + 4 <= cells
        typed = line(
            self._typed.render(cells - 3 - line_width(request) * fits, active=self.at == 0),
            (f"  {sym('check')}" if self._typed.text == self._word else "", "ok"),
        )
        return [request + typed] if fits else [*wrap_line(request, cells), typed]

    def buttons(self) -> Sequence[Button]:
        label, act = (self.confirm_label, "go") if self.can_confirm else (f"({self.confirm_label.lower()})", "closed")
        return (Button("Cancel", "cancel"), Button(label, act, "enter" if self.at < self.fields else ""))

    def other_keys(self) -> list[tuple[str, str]]:
        details = ("?" if self.typing else "d", "summary" if self.shows_details else self.details_label)
        return [*([details] if self.details_label else ()), *super().other_keys(), SCROLL]

    def intercept_key(self, key: str, character: str | None) -> bool:
        if not self.details_label or not (character == "?" or (key == "d" and not self.typing)):
            return False
        self.shows_details, self.top = not self.shows_details, 0
        return True

    def press(self, key: str, character: str | None) -> bool:
        if self.at >= self.fields or key in ("up", "down", "pageup", "pagedown"):
            return False
        if key == "enter":
            self.on_button(self.yes)
        else:
            self._typed = self._typed.key(key, character) or self._typed
        return True

    def on_button(self, act: str) -> None:
        if act == "closed":
            self._ui.hint(f'type "{self._word}" to confirm')
            self.at = 0
            return
        self._ui.close_dialog(self)
        self._answer(act == "go")
