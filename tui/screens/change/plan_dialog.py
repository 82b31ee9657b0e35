"""Dialogs that preview what a docker command will do, either to confirm a risky one or as a dry run."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import replace

from backends.change.deploy.requests import StackRollback
from backends.change.outline import Row, outline, with_choices
from backends.change.pins.writes import pin_hint, pin_text
from backends.change.plan import ConfirmationLevel, Plan
from backends.change.request import render
from backends.change.run.bound import Prepared
from backends.change.verbs import verb_of
from backends.util.wording import listing, plural
from tui.screens.confirm import ConfirmDialog
from tui.screens.dialog import Button
from tui.screens.protocol import PageUi
from tui.text.fit import wrapped
from tui.text.span import BLANK, Line
from tui.views.details.plan import detail_rows, file_summary, outline_rows, request_rows
from tui.views.details.sheet import hanging_rows
from tui.views.render import RenderContext

_AUTH = "with-registry-auth"


class PlanDialog(ConfirmDialog):
    """Dialog that shows what a docker command will do and asks for confirmation.

    For the riskiest commands, such as one that breaks the swarm's quorum, the user must type a name to confirm.
    """

    details_label = "details and command"
    offers_pins = True

    def __init__(
        self,
        ui: PageUi,
        prepared: Prepared,
        production: bool,
        answer: Callable[[bool], None],
        title: str = "",
        choices: list[Row] | None = None,
    ) -> None:
        """``choices`` are rows that the user can tick. They replace the table, and the list is updated in place."""
        super().__init__(ui, answer)
        self._choices, self._row, plan = choices or [], 0 if choices else -1, prepared.plan
        self._plain, self._production = prepared, production
        self.pins = prepared.recommends_pins and self.offers_pins
        """Whether the dialog shows, and so confirms, ``prepared.pinned``."""
        self._safer = verb_of(plan.request).safer_alternative(plan.request)
        self._offers_login = isinstance(plan.request, StackRollback) and plan.request.lacks(_AUTH)
        self._title = title or plan.title
        self.width = 140 if plan.services else self.width  # a stack's label keys are long
        self.confirm_label = "remove" if choices else plan.confirm_label
        self._show((self.pins and prepared.pinned) or prepared)

    def _show(self, prepared: Prepared) -> None:
        self._prepared, self._plan = prepared, (plan := prepared.plan)
        typed = plan.fatal or (self._production and plan.verdict >= ConfirmationLevel.CONFIRM)
        self.require(plan.confirmation_text if typed else None)
        self._rendered: tuple[object, Sequence[Line]] = (None, ())
        self.status, self.status_is_warning = ConfirmDialog.status, False
        if plan.fatal:
            self.border_color, self.reason, self.status = "err", "NO QUORUM", "needs typed confirmation"
        elif not prepared.changes:
            self.border_color, self.status, self.confirm_label = "accent", "nothing changes", "check service health"
        elif self._choices or not plan.undo.possible:
            self.status, self.status_is_warning = "cannot be undone", True

    def title(self) -> str:
        return f"{self._title}?"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        state = (cells, self.room, self.shows_details, self._row, *self._choices)
        if state != self._rendered[0]:
            self._rendered = (state, self._rows(cells))
        return self._rendered[1]

    def _rows(self, cells: int) -> Sequence[Line]:
        content = outline(self._plan, self._prepared.snapshot, full=self.shows_details)
        if self.shows_details:
            return [*self._pin_rows(cells), *detail_rows(self._plan, content, cells)]
        content, last = with_choices(content, self._choices) if self._choices else content, self._last_rows(cells)
        first = self._pin_rows(cells)
        rows = [*first, *outline_rows(content, cells, self.room - len(first) - len(last), self._row), *last]
        return [BLANK, *rows] if len(rows) < self.room else rows

    def _pin_rows(self, cells: int) -> Sequence[Line]:
        if self._plain.pinned is None:
            return ()
        pins = self._plain.pinned.compiled.pins
        if not self.offers_pins:
            return wrapped(pin_hint(pins), cells, "accent")
        services, nodes = {pin.service for pin in pins}, sorted({pin.node for pin in pins})
        mark, style = "[x] " if self.pins else "[ ] ", "accent bold"
        for text in (pin_text(pins), f"{plural(len(services), 'service')} on {listing(nodes, 2)}"):
            if len(rows := hanging_rows((mark, style), f"Pin to the data: keep {text}", cells, style)) <= 2:
                break
        return rows

    def _last_rows(self, cells: int) -> Sequence[Line]:
        return file_summary(self._plan, cells)

    @property
    def _is_choosing(self) -> bool:
        return bool(self._choices) and not self.shows_details

    def keys(self) -> Sequence[tuple[str, str]]:
        choose = (("↓↑", "move"), ("space", "toggle")) if self._is_choosing else ()
        pause = (("p", f"{self._safer[0]} instead"),) if self._safer is not None and not self.typing else ()
        pin = (("space", "do not pin" if self.pins else "pin"),) if self._plain.pinned and self.offers_pins else ()
        login = (("L", "send my login"),) if self._offers_login and not self.typing else ()
        return (*pin, *choose, *pause, *login, *_copy_keys(self._plan, "^y" if self.typing else "c"))

    def press(self, key: str, character: str | None) -> bool:
        plan = self._plan
        if key == "ctrl+y":
            what = "the command" if plan.redacted_command == plan.command else "the command with its secrets"
            self._ui.copy(plan.command, what, command=True)
        elif self._is_choosing and key in ("up", "down", *(() if self.typing else "kj")):
            self._row = (self._row + (1 if key in ("down", "j") else -1)) % len(self._choices)
        elif self._is_choosing and key == "space":
            self._choices[self._row] = replace(row := self._choices[self._row], chosen=not row.chosen)
        elif key == "space" and self._plain.pinned and self.offers_pins:
            self.pins = not self.pins
            self._show(self._plain.pinned if self.pins else self._plain)
        elif self.typing:
            return super().press(key, character)
        elif key == "c":
            self._ui.copy(plan.redacted_command, "the command", command=True)
        elif key == "p" and self._safer is not None:
            self.on_button("cancel")
            self._ui.change(render(self._safer[1]), targets=self._prepared.keys)
        elif key == "L" and self._offers_login:
            self.on_button("cancel")
            self._ui.change(render(plan.request.with_flag(_AUTH)), targets=())
        else:
            return False
        return True

    def on_button(self, act: str) -> None:
        if act != "cancel" and self._choices and not any(row.chosen for row in self._choices):
            self._ui.hint("nothing is ticked")
        else:
            super().on_button(act)


class DryRunDialog(PlanDialog):
    """Dialog for ``:plan``: shows what a docker command would do and its API requests, without sending them."""

    details_label, shows_details, offers_pins = "", True, False

    def __init__(self, ui: PageUi, prepared: Prepared, go: Callable[[], None]) -> None:
        """``go`` starts the change anew, with its usual confirmation."""
        super().__init__(ui, prepared, False, lambda yes: go() if yes else None)
        self.fields, self._safer, self.border_color, self.status = 0, None, "accent", "nothing was changed"
        self._offers_login = False

    def title(self) -> str:
        return f"Dry run: {self._title}"

    def _rows(self, cells: int) -> Sequence[Line]:
        return [*super()._rows(cells), *request_rows(self._plan.steps, cells)]

    def buttons(self) -> Sequence[Button]:
        can_apply = self._prepared.changes and not self._ui.session.readonly
        return (Button("Close", "cancel"), *((Button(self.confirm_label, "go"),) if can_apply else ()))

    def keys(self) -> Sequence[tuple[str, str]]:
        return (*super().keys(), ("J", "copy API calls"))

    def press(self, key: str, character: str | None) -> bool:
        if key == "J":
            self._ui.copy(json.dumps(self._plan.requests, indent=2), "the requests")
        return key == "J" or super().press(key, character)


def _copy_keys(plan: Plan, key: str) -> Sequence[tuple[str, str]]:
    """Returns the key hints for copying a dialog's docker command, such as ``("c", "copy command")``.

    ``key`` is the shortcut for copying. If the command contains secrets, only ``^y`` copies them.
    """
    if plan.redacted_command == plan.command:
        return ((key, "copy command"),)
    with_secrets = ("^y", "copy with secrets")
    return (with_secrets,) if key == "^y" else ((key, "copy"), with_secrets)
