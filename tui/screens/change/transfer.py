"""Shows the progress of a procedure, such as a move or a drain, and then its result."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from backends.change.maintenance.draining import DrainState
from backends.change.maintenance.steps import SurgeState
from backends.change.run import shutdown
from backends.change.run.bound import Prepared
from backends.change.run.progress import TransferProgress
from backends.change.run.report import ChangeResult
from backends.change.transfer.requests import Backup, CopyImage, Restore
from tui.screens.change.waiting import WaitingUi
from tui.screens.dialog import SCROLL, Button, Dialog
from tui.text.fit import wrapped
from tui.text.span import BLANK, Line, line
from tui.text.symbols import gauge, state
from tui.views.render import RenderContext


class TransferDialog(Dialog):
    """Closing it does not cancel the transfer."""

    docked = is_read = _is_cancelled = False

    def __init__(self, ui: WaitingUi, prepared: Prepared) -> None:
        self._ui, self._title, self._step = ui, prepared.plan.title, "starting"
        self._status = state("updating", "running")
        self._procedure = procedure = prepared.compiled.procedure
        self._compose = dict(prepared.plan.facts).get("Compose", "")
        self.verb = "maintenance" if isinstance(procedure, SurgeState) else "transfer"
        """The ``:`` command that opens it again."""
        request = prepared.plan.request
        is_rehearsal = isinstance(request, Restore) and request.options.flag("rehearse")
        self._verdicts = ("passed", "not passed") if is_rehearsal else ("done", "not completed")
        self._cancel = "Cancel and undo" if prepared.plan.undo.possible else "Cancel"
        if is_rehearsal or isinstance(request, Backup | CopyImage):
            self._cancel = "Cancel and clean up"
        self._change: shutdown.RunningChange | None = None
        self._is_paused = False
        self.result: ChangeResult | None = None

    def show_step(self, text: str) -> None:
        """Must be called by the task of the transfer."""
        self._step = text
        if self._change is None:
            self._change = shutdown.current.get()
            self._pass_on_requests()
        if self._ui.dialog.content is self:
            self._ui.dialog.redraw()
        else:
            step = text.figures if isinstance(text, TransferProgress) else text
            self._ui.hint(f"{self._title}: {step}; see :{self.verb}")

    def show_result(self, result: ChangeResult) -> None:
        if isinstance(self._procedure, DrainState) and result.hint and (key := self._ui.keymap.key("node.part")):
            result = replace(result, hint=f"To return the node, press {key} on it in Nodes")
        self.result, self.at = result, 0
        success, failure = self._verdicts
        word, self.border_color = (success, "ok") if result.ok else (failure, "err")
        self._status = state("ready" if result.ok else "failed", word)
        self._compose = self._compose if result.text.endswith(self._compose) else ""
        self._ui.hint("")
        if self._ui.dialog.content is self:
            self._ui.dialog.redraw()
        else:
            self._ui.show_message(f"{self._title}: {word}; :{self.verb} shows the result.", bad=not result.ok)

    def is_paused(self) -> bool:
        return self._is_paused and not self._is_cancelled

    def title(self) -> str:
        return self._title

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        if self.result is not None:
            warnings = (row for text in self.result.outcome.warnings for row in wrapped(text, cells, "warn"))
            text = wrapped(self.result.text.removesuffix(self._compose), cells)
            return [self._status, *text, *wrapped(self._compose, cells, "strong bold"), *warnings]
        if not isinstance(step := self._step, TransferProgress):
            return [self._status, *wrapped(step, cells), BLANK, BLANK]
        bar = gauge(step.done, step.total, cells, "chg")
        return [self._status, *wrapped(step.label, cells), bar, line(step.figures)]

    def buttons(self) -> Sequence[Button]:
        if self.result is not None:
            return (Button("Close", "cancel"),)
        return (Button("Continue in the background", "cancel"), Button(self._cancel, "undo", "^x"))

    def keys(self) -> Sequence[tuple[str, str]]:
        return (("c", "copy the Compose line" if self._compose else "copy"), SCROLL) if self.result else ()

    def press(self, key: str, character: str | None) -> bool:
        if key == "c" and self.result is not None:
            self._ui.copy(self._compose or self.result.text, "the line" if self._compose else "the result")
        elif key == "ctrl+x":
            self.on_button("undo")
        return key in ("c", "ctrl+x")

    def on_button(self, act: str) -> None:
        if act == "cancel":
            self._ui.close_dialog(self)
            self.is_read = self.result is not None
            if not self.is_read:
                self._ui.hint(f"still running; :{self.verb} shows or cancels it")
        elif self.result is None:
            self._is_cancelled = True
            self._pass_on_requests()
            self._status = state("updating", "cancelling; if it is too late for that, it finishes instead")

    def _pass_on_requests(self) -> None:
        """The transfer is known only once it has reported a step."""
        if self._change is not None:
            self._change.paused = self._is_paused
            if self._is_cancelled:
                self._change.cancel.set()
