"""The plan of a drain or maintenance, in which the user can change how each service is treated."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence

from backends.change.maintenance.handling import Method
from backends.change.maintenance.planning import AUTO
from backends.change.maintenance.requests import with_choice
from backends.change.request import Request
from backends.change.run.bound import Prepared
from tui.screens.change.plan_dialog import PlanDialog
from tui.screens.change.waiting import WaitingUi
from tui.text.fit import wrapped
from tui.text.span import Line
from tui.views.render import RenderContext

#: The order in which ``space`` offers the methods.
_ORDER = (AUTO, *Method)


class RowsDialog(PlanDialog):
    _ui: WaitingUi

    def __init__(
        self,
        ui: WaitingUi,
        prepared: Prepared,
        production: bool,
        answer: Callable[[bool], None],
        plan_again: Callable[[Request], Awaitable[Prepared | str]],
    ) -> None:
        """``plan_again`` returns the new plan, or why there is none."""
        super().__init__(ui, prepared, production, answer)
        self._plan_again, self._row, self._is_planning = plan_again, 0, False
        self._refused: tuple[int, str, str] | None = None
        """The row, the method and the error of the last choice, if that was refused."""

    def foot(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        error = wrapped(self._refused[2], cells, "err", limit=2) if self._refused else []
        return [*error, *super().foot(ctx, cells)]

    def note(self) -> str:
        return "planning…" if self._is_planning else super().note()

    def keys(self) -> Sequence[tuple[str, str]]:
        return (*(() if self.shows_details else (("↓↑", "move"), ("space", "change row"))), *super().keys())

    def press(self, key: str, character: str | None) -> bool:
        rows = self._plan.rows
        if self.shows_details or not rows or key not in ("space", "up", "down", *(() if self.typing else "kj")):
            return super().press(key, character)
        if key != "space":
            self._row = (self._row + (1 if key in ("down", "j") else -1)) % len(rows)
        elif not (row := rows[self._row]).choices[1:]:
            self._ui.hint(f"there is no other choice for {row.name}")
        elif not self._is_planning:
            order = sorted(row.choices, key=_ORDER.index)
            last = self._refused[1] if self._refused and self._refused[0] == self._row else row.choices[0]
            self._is_planning = True
            self._ui.start_task(self._change(self._row, order[(order.index(last) + 1) % len(order)]), "plan")
        return True

    async def _change(self, row: int, method: str) -> None:
        try:
            planned = await self._plan_again(with_choice(self._plan.request, self._plan.rows[row].name, method))
        finally:
            self._is_planning = False
        self._refused = (row, method, planned) if isinstance(planned, str) else None
        if isinstance(planned, Prepared):
            self._plain, self._row = planned, max(0, min(self._row, len(planned.plan.rows) - 1))
            self._show(planned)
        self._ui.dialog.redraw()

    def on_button(self, act: str) -> None:
        if act == "go" and self._is_planning:
            self._ui.hint("still planning")
        else:
            super().on_button(act)
