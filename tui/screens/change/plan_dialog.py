"""Dialogs that preview what a docker command will do, either to confirm a risky one or as a dry run."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence

from backends.change.plan import ConfirmationLevel, Plan
from backends.change.request import render
from backends.change.run.bound import Prepared
from backends.change.verbs import verb_of
from tui.screens.confirm import ConfirmDialog
from tui.screens.dialog import Button, Dialog
from tui.screens.protocol import PageUi
from tui.text.span import Line
from tui.views.details.plan import plan_rows, request_rows
from tui.views.render import RenderContext


class PlanDialog(ConfirmDialog):
    """Dialog that shows what a docker command will do and asks for confirmation.

    For the riskiest commands, such as one that breaks the swarm's quorum, the user must type a name to confirm.
    """

    def __init__(
        self, ui: PageUi, prepared: Prepared, production: bool, answer: Callable[[bool], None], title: str = ""
    ) -> None:
        self._prepared = prepared
        self._plan = plan = prepared.plan
        typed = plan.fatal or (production and plan.verdict >= ConfirmationLevel.CONFIRM)
        super().__init__(ui, answer, plan.confirmation_text if typed else None)
        self._safer = verb_of(plan.request).safer_alternative(plan.request)
        self._title = title or plan.title
        if plan.fatal:
            self.border_color, self.reason, self.status = "err", "NO QUORUM", "needs typed confirmation"
        elif not prepared.changes:
            self.border_color, self.status, self.confirm_label = "accent", "nothing changes", "check service health"

    def title(self) -> str:
        return self._title

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        return plan_rows(self._plan, cells)

    def button_label(self) -> str:
        return self._plan.title if self._prepared.changes else "Check the services"

    def keys(self) -> Sequence[tuple[str, str]]:
        copy_key = "^y" if self.typing else "c"
        pause = (("p", f"{self._safer[0]} instead"),) if self._safer is not None and copy_key == "c" else ()
        enter = (("enter", "confirm"),) if self.typing else ()
        return (("esc", "cancel"), *enter, *_copy_keys(self._plan, copy_key), *pause, ("↑↓", "scroll"))

    def press(self, key: str, character: str | None) -> bool:
        if key == "ctrl+y":
            _copy_with_secrets(self._ui, self._plan)
        elif self.typing:
            return super().press(key, character)
        elif key == "c":
            self._ui.copy(self._plan.redacted_command, "the command")
        elif key == "p" and self._safer is not None:
            self.on_button("cancel")
            self._ui.change(render(self._safer[1]), targets=self._prepared.keys)
        else:
            return False
        return True


class DryRunDialog(Dialog):
    """Dialog for ``:plan``: shows what a docker command would do and its API requests, without sending them."""

    status = "nothing was changed"
    docked = False

    def __init__(self, ui: PageUi, prepared: Prepared, go: Callable[[], None]) -> None:
        self._ui, self._prepared, self._go = ui, prepared, go

    def title(self) -> str:
        return f"Dry run: {self._prepared.plan.title}"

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
        return self._prepared.changes and not self._ui.session.readonly

    def keys(self) -> Sequence[tuple[str, str]]:
        return (
            ("esc", "close"),
            ("↑↓", "scroll"),
            *_copy_keys(self._prepared.plan, "c"),
            ("J", "copy API calls"),
        )

    def press(self, key: str, character: str | None) -> bool:
        if key == "c":
            self._ui.copy(self._prepared.plan.redacted_command, "the command")
        elif key == "ctrl+y":
            _copy_with_secrets(self._ui, self._prepared.plan)
        elif key == "J":
            self._ui.copy(json.dumps(self._prepared.plan.requests, indent=2), "the requests")
        else:
            return False
        return True

    def on_button(self, act: str) -> None:
        self._ui.close_dialog(self)
        if act == "go":
            self._go()


def _copy_keys(plan: Plan, key: str) -> Sequence[tuple[str, str]]:
    """Returns the key hints for copying a dialog's docker command, such as ``("c", "copy command")``.

    ``key`` is the shortcut for copying. If the command contains secrets, only ``^y`` copies them.
    """
    if plan.redacted_command == plan.command:
        return ((key, "copy command"),)
    with_secrets = ("^y", "copy with secrets")
    return (with_secrets,) if key == "^y" else ((key, "copy"), with_secrets)


def _copy_with_secrets(ui: PageUi, plan: Plan) -> None:
    ui.copy(plan.command, "the command" if plan.redacted_command == plan.command else "the command with its secrets")
