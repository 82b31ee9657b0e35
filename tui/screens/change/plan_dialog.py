"""Dialogs that preview what a docker command will do, either to confirm a risky one or as a dry run."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence

from backends.change.line import render
from backends.change.plan import ConfirmationLevel, Plan
from backends.change.run.changer import Prepared
from backends.change.verbs import verb_of
from tui.details.plan import plan_rows, request_rows
from tui.render import RenderContext
from tui.screens.dialog import Button, Dialog
from tui.screens.protocol import ScreenUi
from tui.text.line_edit import LineEdit
from tui.text.span import BLANK, Line, line
from tui.text.symbols import sym


class TypedWord:
    """Text input in which the user must type a given word, such as a service's name, to confirm a risky change.

    Pasting is ignored, so that confirmation is deliberate.
    """

    def __init__(self, word: str, why: str) -> None:
        self.word, self._why = word, why
        self._edit = LineEdit()

    @property
    def is_typed(self) -> bool:
        return self._edit.text == self.word

    def press(self, key: str, character: str | None) -> None:
        self._edit = self._edit.key(key, character) or self._edit

    def row(self, focused: bool) -> Line:
        """Renders the confirmation line, such as ``PRODUCTION  Type web to continue:``, with the input so far."""
        before, at, after = self._edit.parts
        return line(
            (f" {self._why} ", "onaccent on_err bold"),
            f"  Type {self.word} to continue:  ",
            (before, "strong bold"),
            (at or " ", "reverse" if focused else ""),
            after,
            (f"  {sym('check')}" if self.is_typed else "", "ok"),
        )


class PlanDialog(Dialog):
    """Dialog that shows what a docker command will do and asks for confirmation.

    For the riskiest commands, such as one that breaks the swarm's quorum, the user must type a name to confirm.
    """

    docked = False

    def __init__(
        self,
        screen: ScreenUi,
        prepared: Prepared,
        production: bool,
        answer: Callable[[bool], None],
        title: str = "",
    ) -> None:
        self._screen, self._prepared, self._answer = screen, prepared, answer
        self._plan = plan = prepared.plan
        self._milder = verb_of(plan.request).safer_alternative(plan.request)
        self._title = title or plan.title
        typed = plan.fatal or (production and plan.verdict >= ConfirmationLevel.CONFIRM)
        self._typed = TypedWord(plan.confirmation_text, "NO QUORUM" if plan.fatal else "PRODUCTION") if typed else None
        self.tone = "err" if plan.fatal else "warn"
        self.fields = 1 if typed else 0

    def title(self) -> str:
        return self._title

    def note(self) -> str:
        return "needs typed confirmation" if self._plan.fatal else "not applied yet"

    @property
    def _can_confirm(self) -> bool:
        return self._typed is None or self._typed.is_typed

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        return plan_rows(self._plan, cells)

    def foot(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        """Renders the field in which the user must type a word, such as the service's name, to confirm.

        The field stays visible while the text above it scrolls. Returns no rows if the change needs no typed
        confirmation.
        """
        return (BLANK, self._typed.row(self.at == 0)) if self._typed is not None else ()

    def buttons(self) -> Sequence[Button]:
        do = Button(self._plan.title, "go") if self._can_confirm else Button(f"({self._plan.title})", "closed")
        return (Button("Cancel", "cancel"), do)

    def keys(self) -> Sequence[tuple[str, str]]:
        copy_key = "^y" if self._typed is not None and self.at == 0 else "c"
        pause = (("p", f"{self._milder[0]} instead"),) if self._milder is not None and copy_key == "c" else ()
        enter = (("enter", "confirm"),) if self.typing else ()
        return (("esc", "cancel"), *enter, *_copy_keys(self._plan, copy_key), *pause, ("↑↓", "scroll"))

    def press(self, key: str, character: str | None) -> bool:
        if key == "ctrl+y":
            _copy_with_secrets(self._screen, self._plan)
            return True
        if self._typed is not None and self.at == 0:
            if key in ("up", "down", "pageup", "pagedown"):
                return False
            if key == "enter":
                self.on_button("go" if self._can_confirm else "closed")
            else:
                self._typed.press(key, character)
            return True
        if key == "c":
            self._screen.copy(self._plan.redacted_command, "the command")
            return True
        if key == "p" and self._milder is not None:
            self._screen.dialog.close()
            self._answer(False)
            self._screen.change(render(self._milder[1]), targets=self._prepared.keys)
            return True
        return False

    def on_button(self, act: str) -> None:
        if act == "closed":
            self._screen.hint(f'type "{self._plan.confirmation_text}" to confirm')
            self.at = 0
            return
        self._screen.dialog.close()
        self._answer(act == "go")


class DryRunDialog(Dialog):
    """Dialog for ``:plan``: shows what a docker command would do and its API requests, without sending them."""

    docked = False

    def __init__(self, screen: ScreenUi, prepared: Prepared, go: Callable[[], None]) -> None:
        self._screen, self._prepared, self._go = screen, prepared, go

    def title(self) -> str:
        return f"Dry run: {self._prepared.plan.title}"

    def note(self) -> str:
        return "nothing was changed"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        rows = plan_rows(self._prepared.plan, cells)
        return [*rows, *request_rows(self._prepared.plan.steps, cells)]

    def buttons(self) -> Sequence[Button]:
        return (Button("Close", "cancel"), *((Button(self._prepared.plan.title, "go"),) if self._can_apply else ()))

    @property
    def _can_apply(self) -> bool:
        """Whether the dialog offers to run the docker command.

        It does so only if the command would change something and read-only mode is off.
        """
        return self._prepared.changes and not self._screen.session.readonly

    def keys(self) -> Sequence[tuple[str, str]]:
        return (
            ("esc", "close"),
            ("↑↓", "scroll"),
            *_copy_keys(self._prepared.plan, "c"),
            ("J", "copy API calls"),
        )

    def press(self, key: str, character: str | None) -> bool:
        if key == "c":
            self._screen.copy(self._prepared.plan.redacted_command, "the command")
        elif key == "ctrl+y":
            _copy_with_secrets(self._screen, self._prepared.plan)
        elif key == "J":
            self._screen.copy(json.dumps(self._prepared.plan.requests, indent=2), "the requests")
        else:
            return False
        return True

    def on_button(self, act: str) -> None:
        self._screen.dialog.close()
        if act == "go":
            self._go()


def _copy_keys(plan: Plan, key: str) -> Sequence[tuple[str, str]]:
    """Returns the key hints for copying a dialog's docker command, such as ``("c", "copy command")``."""
    if plan.redacted_command == plan.command:
        return ((key, "copy command"),)
    with_secrets = ("^y", "copy with secrets")
    return (with_secrets,) if key == "^y" else ((key, "copy"), with_secrets)


def _copy_with_secrets(screen: ScreenUi, plan: Plan) -> None:
    screen.copy(
        plan.command, "the command" if plan.redacted_command == plan.command else "the command with its secrets"
    )
