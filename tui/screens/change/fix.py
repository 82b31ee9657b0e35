"""Previews, confirms and runs a command that fixes a problem found by ``:trace``, ``:doctor`` or ``:why``."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from backends.change.request import Request
from backends.change.run.bound import Prepared
from backends.change.run.journal import ChangeStatus
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.faults.fix_plan import DockerFix, IncompleteFix, ShellFix, plan_fix
from backends.diagnosis.faults.fix_run import FixResult, engine_is_back, entry_for, reloaded, run_fix
from backends.diagnosis.why.diagnosis import Explanation
from backends.nodes.probe.helper import CAPABILITIES
from backends.nodes.probe.probes import PrivilegeMethod
from backends.util.errors import BackendError
from backends.util.redaction import redacted_text
from backends.util.wording import plural
from tui.screens.change.flow import ChangeCallbacks
from tui.screens.change.plan_dialog import PlanDialog
from tui.screens.change.protocol import ChangeUi
from tui.screens.confirm import ConfirmDialog
from tui.screens.dialog import SCROLL, Button, Dialog
from tui.screens.helper_consent import prepare_node_access
from tui.text.fit import wrapped
from tui.text.span import BLANK, Line
from tui.text.symbols import sym
from tui.views.details.fix import result_lines
from tui.views.details.sheet import Sheet
from tui.views.render import RenderContext

#: Age in seconds after which the confirmation dialog warns that the diagnosis may be out of date.
_OLD = 120.0
_LABEL = 10


@dataclass(frozen=True, slots=True)
class FixOffer:
    """Offers to run the command that fixes ``fault``, and runs it if the user confirms.

    ``found_at`` is the Unix time at which the problem was diagnosed.
    """

    ui: ChangeUi
    fault: NetworkFault | Explanation
    found_at: float
    is_current: Callable[[], bool]
    """Returns whether the diagnosis that suggested this fix is still on screen."""
    on_changed: Callable[[FixResult | None], bool]
    """Called after the fix has run, with the result of its shell command, or with ``None`` if the fix consisted of
    docker commands.

    Returns ``True`` if the calling page shows the result itself. Otherwise a shell command's result is shown in a
    dialog.
    """
    on_sent: Callable[[], None] = lambda: None
    """Called when the engine has accepted the last docker command, before its rollout ends."""
    goal: str = ""
    """The title of each docker command's confirmation, if the commands do not tell their purpose."""

    async def run(self) -> None:
        ui = self.ui
        match plan_fix(self.fault.fix, ui.cluster.snapshot):
            case str(reason):
                ui.show_toast(f"Nothing was run: {reason}.", "warn")
            case IncompleteFix(line, placeholders):
                ui.edit_command(line, placeholders=placeholders)
            case DockerFix(requests):
                self._send(requests)
            case ShellFix() as fix:
                try:
                    await self._in_shell(fix)
                except (BackendError, OSError) as error:
                    ui.show_toast(f"{str(error).rstrip('.')}. Nothing was run.")

    def _send(self, requests: Sequence[Request]) -> None:
        """Previews, confirms and runs the fix's docker commands one at a time.

        A command is previewed only after the previous command has finished, because it may need a network that the
        previous command creates.
        """
        if requests:
            on = ChangeCallbacks(
                done=None if requests[1:] else lambda _: self.on_sent(),
                ended=lambda: self._send(requests[1:]),
                is_followed=bool(requests[1:]),
            )
            dialog = partial(DockerFixDialog, self, requests[1:])
            self.ui.parts.change_flow.request(requests[0], (), on=on, dialog=dialog)
        else:
            self.ui.start_task(self._sent(), "fix")

    async def _sent(self) -> None:
        await reloaded(self.ui.cluster)
        self.on_changed(None)

    async def _in_shell(self, fix: ShellFix) -> None:
        ui, changer = self.ui, self.ui.parts.change_flow.changer
        changer.require_writable()
        ui.hint(f"connecting to {fix.node}")
        goes_ahead = await prepare_node_access(ui, (fix.node_id,), to="run the fix")
        accesses = await ui.cluster.inside.check_access((fix.node_id,)) if goes_ahead else ()
        ui.hint("")
        if not accesses or not self.is_current():
            ui.hint("cancelled, nothing was run")
            return
        method = accesses[0].method
        if method is None:
            ui.show_toast(f"Nothing was run: dnet-tui has no root access on {fix.node}: {accesses[0].reason}")
            return
        if not await ui.prompts.confirmed(lambda answer: FixDialog(self, fix, method, answer)):
            with contextlib.suppress(OSError):  # nothing was run
                changer.journal.append(entry_for(changer, fix).ended(ChangeStatus.CANCELLED))
            ui.hint("cancelled, nothing was run")
            return
        ui.hint(f"running on {fix.node}")
        with ui.parts.change_flow.in_flight(f"Fix on {fix.node}"):
            result = await run_fix(changer, fix, method)
        if result.started and fix.stops_engine and not result.code:
            ui.hint(f"waiting for the engine of {fix.node}")
            await engine_is_back(ui.cluster, fix.node_id)
        if result.started and fix.changes_docker:
            await reloaded(ui.cluster)
        ui.hint("")
        if not result.started or not self.on_changed(result):
            ui.prompts.offer(FixResultDialog(ui, result))


class DockerFixDialog(PlanDialog):
    """Dialog that asks the user to confirm one docker command of a suggested fix.

    The user did not type this command, so the dialog always shows it, in full.
    """

    def __init__(
        self, offer: FixOffer, later: Sequence[Request], prepared: Prepared, answer: Callable[[bool], None]
    ) -> None:
        prepared = prepared.with_cautions(offer.fault.fix.warning)
        super().__init__(offer.ui, prepared, offer.ui.session.mark == "production", answer)
        self._later = f"then {plural(len(later), 'more command')}, each with its own plan" if later else ""
        if offer.goal:
            steps = len(offer.fault.fix.steps)
            self._title = offer.goal + f" (step {steps - len(later)} of {steps})" * (steps > 1)

    def _last_rows(self, cells: int) -> Sequence[Line]:
        return [*wrapped(self._plan.redacted_command, cells, "accent"), *wrapped(self._later, cells, "muted")]


class FixDialog(ConfirmDialog):
    """Dialog that asks the user to confirm running a shell command on a node.

    It shows the command, the node, how dnet-tui gets root access on that node, and the command's effects.
    """

    status = "not run yet"

    def __init__(self, offer: FixOffer, fix: ShellFix, method: PrivilegeMethod, answer: Callable[[bool], None]) -> None:
        ui = offer.ui
        is_typed = fix.loses_quorum or ui.session.mark == "production"
        status = ui.cluster.nodes.access_status(fix.node_id) if ui.cluster.nodes is not None else None
        self._is_linked = status is not None and status.relay is not None
        self._in_container = self._is_linked or method is PrivilegeMethod.HELPER
        self._obstacle = ""
        if ui.session.demo:
            self._obstacle = "The demo's nodes are simulated, and cannot run this command."
        elif self._in_container and fix.continues_after_stop:
            self._obstacle = (
                "This command stops Docker, which would kill the helper container that runs it. "
                "Log in to the node and run the command there."
            )
        super().__init__(ui, answer, fix.node if is_typed and not self._obstacle else None)
        self.confirm_label = f"run on {fix.node}"
        self._offer, self._fix, self._method = offer, fix, method
        if fix.loses_quorum:
            self.border_color, self.reason = "err", "NO QUORUM"

    def title(self) -> str:
        return f"Run the fix on {self._fix.node}?"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        sheet, fix, fault = Sheet(ctx, cells, label=_LABEL), self._fix, self._offer.fault
        warnings = list(fix.warnings)
        if fix.stops_engine and self._in_container:
            warnings.append("Stopping Docker also stops the helper container, so the exit code may be unknown.")
        if (age := time.time() - self._offer.found_at) > _OLD:
            warnings.append(f"This was found {plural(int(age // 60), 'minute')} ago. The node may have changed since.")
        for text in filter(None, (*warnings, self._obstacle)):
            sheet.text((f"{sym('look')} {text}", "warn"), hang=2)
        sheet.gap()
        sheet.verbatim(redacted_text(fix.command), "accent")
        sheet.gap()
        sheet.facts("effect", fix.effects)
        sheet.fact("node", (fix.node, "strong bold"))
        sheet.fact("as root", self._root())
        sheet.fact("reason", fault.message, (f"  {fault.cause.value}", "muted"))
        return sheet.lines

    def _root(self) -> str:
        enters = "a helper container that enters the host's namespaces and can change its files"
        if self._is_linked:
            return f"in {enters}; started through dnet-tui's relay service"
        if self._method is PrivilegeMethod.HELPER:
            return f"in {enters}; it has {', '.join(CAPABILITIES)}"
        return "with sudo -n" if self._method is PrivilegeMethod.SUDO else "the login user is root"

    def buttons(self) -> Sequence[Button]:
        return (Button("Close", "cancel"),) if self._obstacle else super().buttons()

    def keys(self) -> Sequence[tuple[str, str]]:
        return () if self.typing else (("c", "copy command"),)

    def press(self, key: str, character: str | None) -> bool:
        if self.typing or key != "c":
            return super().press(key, character)
        self._ui.copy(self._fix.command, "the command")
        return True


class FixResultDialog(Dialog):
    """Dialog with the exit code and output of a shell command that was run on a node."""

    docked = False

    def __init__(self, ui: ChangeUi, result: FixResult) -> None:
        self._ui, self._result = ui, result

    def title(self) -> str:
        return f"Result on {self._result.fix.node}"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        return (BLANK, *result_lines(self._result, ctx, cells))

    def buttons(self) -> Sequence[Button]:
        return (Button("Close", "cancel"),)

    def keys(self) -> Sequence[tuple[str, str]]:
        return (SCROLL,)

    def on_button(self, act: str) -> None:
        self._ui.close_dialog(self)
