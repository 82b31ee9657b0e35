"""Dialog that asks whether a machine should join the swarm despite a failed check."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from backends.operations.joining.checks import CheckState
from backends.operations.joining.join_queue import JoinCandidate
from tui.screens.confirm import ConfirmDialog
from tui.screens.protocol import PageUi
from tui.text.fit import wrap
from tui.text.span import BLANK, Line
from tui.text.symbols import sym
from tui.views.details.sheet import hanging_rows
from tui.views.render import RenderContext


class JoinAnyway(ConfirmDialog):
    """Dialog that asks whether a machine should join the swarm despite its failed checks. Cancel has the focus."""

    status = "nothing has been changed yet"
    confirm_label = "join anyway"

    def __init__(self, ui: PageUi, row: JoinCandidate, on_confirm: Callable[[], None]) -> None:
        super().__init__(ui, lambda yes: on_confirm() if yes else None)
        self._row = row

    def title(self) -> str:
        return f"Join {self._row.name} anyway?"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        out: list[Line] = [BLANK]
        for check in self._row.checks:
            if check.state is CheckState.FAIL:
                out += hanging_rows((f"{sym('fail')} ", "err"), f"{check.id}: {check.message}", max(22, cells - 2))
        risk = "It would become a node, but its tasks may not reach those on other nodes, or it may appear as down."
        return [*out, BLANK, *(((text, "muted"),) for text in wrap(risk, cells))]
