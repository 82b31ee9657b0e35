"""Dialog that asks whether a machine should join the swarm despite a failed check."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from backends.joining.checks import CheckState
from backends.joining.join_queue import JoinCandidate
from tui.details.sheet import hanging_rows
from tui.render import RenderContext
from tui.screens.dialog import Button, Dialog
from tui.screens.protocol import ScreenUi
from tui.text.fit import wrap
from tui.text.span import BLANK, Line
from tui.text.symbols import sym


class JoinAnyway(Dialog):
    """Dialog that asks whether a machine should join the swarm despite its failed checks. Cancel has the focus."""

    docked = False
    tone = "warn"

    def __init__(self, screen: ScreenUi, row: JoinCandidate, on_confirm: Callable[[], None]) -> None:
        self._screen, self._row, self._on_confirm = screen, row, on_confirm

    def title(self) -> str:
        return f"Join {self._row.name} anyway?"

    def note(self) -> str:
        return "nothing has been changed yet"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        out: list[Line] = [BLANK]
        for check in self._row.checks:
            if check.state is CheckState.FAIL:
                out += hanging_rows((f"{sym('fail')} ", "err"), f"{check.id}: {check.message}", max(22, cells - 2))
        risk = "It would become a node, but its tasks may not reach those on other nodes, or it may appear as down."
        return [*out, BLANK, *(((text, "muted"),) for text in wrap(risk, cells))]

    def buttons(self) -> Sequence[Button]:
        return (Button("Cancel", "cancel"), Button("Join anyway", "go"))

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("esc", "cancel"), ("tab", "move"))

    def on_button(self, act: str) -> None:
        self._screen.dialog.close()
        if act == "go":
            self._on_confirm()
