"""Takes a change to the cluster, such as scaling a service, from the user's input to its result.

The change is previewed, confirmed and sent, and then its result is reported. The user starts it with a key, a ``:``
command or a form.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Protocol

from backends.change.cli.flag_error import FlagError
from backends.change.cli.words import separate_commands
from backends.change.deploy.requests import ComposeDeploy
from backends.change.effects import Action
from backends.change.maintenance.requests import Maintain
from backends.change.maintenance.rolling_state import MaintainState
from backends.change.names import find_node
from backends.change.outline import Row, prune_choice
from backends.change.plan import ConfirmationLevel, Plan
from backends.change.pruning import Prune
from backends.change.request import Request, RequestSequence, render
from backends.change.run.batch import is_clean_up, only
from backends.change.run.bound import Prepared
from backends.change.run.changer import Changer
from backends.change.run.dispatch import single_change
from backends.change.run.executor import AcceptedCallback, Observer
from backends.change.run.following import follow_lost_response
from backends.change.run.interrupted import Recovery
from backends.change.run.journal import ChangeStatus, Journal
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.overwritten import written_fields
from backends.change.run.planned import PlannedChange
from backends.change.run.reaching import NodesNeeded, RootNeeded, offering
from backends.change.run.report import ChangeResult, is_inconclusive, target_noun
from backends.change.run.watch import Goal, interest_for, is_watched
from backends.change.service.requests import is_rollback
from backends.change.stack.requests import StackDeploy
from backends.change.steps import Compiled
from backends.change.transfer.requests import CopyImage, Restore
from backends.change.usage import help_target
from backends.change.verbs import verb_of
from backends.model import Key
from backends.model.api import Interest, Json
from backends.util.errors import ApiError, BackendError, ReadOnly
from backends.util.wording import listing
from tui.actions.changing import format_error, may_be_elsewhere, request_of
from tui.actions.line.own_lines import OWN_LINE
from tui.screens.change.active import ActiveChanges, SentChange
from tui.screens.change.backup_dialog import BackupDialog
from tui.screens.change.file_error import FileErrorDialog, offered_deploy
from tui.screens.change.maintenance import MaintenanceDialog
from tui.screens.change.plan_dialog import DryRunDialog, PlanDialog
from tui.screens.change.rows_dialog import RowsDialog
from tui.screens.change.transfer import TransferDialog
from tui.screens.change.usage_dialog import UsageDialog
from tui.screens.change.waiting import PlanningCancelled, WaitingForPlan, WaitingUi, show_pending, status_row
from tui.screens.custom_command import TerminalUi
from tui.screens.dialog import Dialog
from tui.screens.helper_consent import prepare_node_access
from tui.screens.page import Page
from tui.screens.yes_no import YesNo
from tui.views.details.objects import is_connected, unreached_nodes

if TYPE_CHECKING:
    from tui.terminal.emulation.shell import Shell

#: The title and button of the question that offers a flag, if only that flag's absence stops a command.
_OFFERED_FLAGS = {
    "replace": ("Replace the existing copy?", "plan to replace it"),
    "allow-paths": ("Use the paths that the backup names?", "plan with these paths"),
    "allow-managed": ("Move a service that another tool manages?", "plan the move"),
    "with-registry-auth": ("Send your registry login?", "plan with the login"),
}
#: Completes "to …" in the question about the nodes that a command needs.
_PURPOSES: dict[type, str] = {Maintain: "maintain the nodes", CopyImage: "copy the image"}


class FlowUi(WaitingUi, TerminalUi, Protocol):
    @property
    def page(self) -> Page: ...

    @property
    def all_shells(self) -> Sequence[Shell]: ...

    def show_toast(self, text: str, style: str = "err", *, replace: bool = False) -> None: ...

    def defer_until_confirmed(self, retry: Callable[[], object]) -> bool: ...


@dataclass(frozen=True, slots=True, kw_only=True)
class ChangeCallbacks:
    """Callbacks that notify a form or dialog of what happened to the docker command that it submitted.

    Besides ``asking``, at most one is called per attempt, but ``ended`` can follow. A retry after an error in
    a file uses the same callbacks.
    """

    refused: Callable[[str, str, str], None] | None = None
    """Called if the docker command is invalid, or if the engine rejects it or does not respond.

    The arguments are the error message, the name of the offending flag or argument (such as ``IMAGE``), and the
    engine's own error text. The last two may be empty. If this callback is ``None``, the error is shown on the ``:``
    command line or in a toast.
    """
    done: Callable[[Outcome], None] | None = None
    """Called when the engine accepts the docker command. A rollout that the command started may still be in progress.
    """
    started: Callable[[], None] = lambda: None
    """Called instead of ``done`` when a procedure starts, whose own dialog shows its progress and result."""
    is_followed: bool = False
    """True if ``ended`` asks for another confirmation, which a procedure's result must not hide."""
    unknown: Callable[[Outcome], None] | None = None
    """Called instead of ``refused`` if it is unknown whether the change took effect."""
    conflict: Callable[[Outcome], None] | None = None
    """Called if the docker command was not sent because someone else changed the same object in the meantime.

    If this callback is ``None``, the user is shown a preview of both changes merged (``Outcome.retry``).
    """
    asking: Callable[[bool], None] = lambda _: None
    """Called with ``True`` when the confirmation opens, and with ``False`` once the command may be sent."""
    cancelled: Callable[[], None] | None = None
    """Called if the user cancels instead of confirming the docker command."""
    ended: Callable[[], None] | None = None
    """Called after ``done`` or ``started``, once the change has completed successfully."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Change:
    """A docker command that the user wants to run, with the context needed to plan it and report its result."""

    request: Request
    targets: tuple[Key, ...] = ()
    title: str = ""
    read: Json = None
    typed: str = ""
    """The text typed in the ``:`` command line, which is reopened with this text if the change is rejected."""
    then: str = ""
    """The remaining commands, if the user entered several at once. They are previewed after the engine has accepted
    ``request``.
    """
    dry: bool = False
    confirm: bool = False
    dialog: Callable[[Prepared, Callable[[bool], None]], Dialog] | None = None
    merged: Compiled | None = None
    """If someone else changed the same object in the meantime: both changes combined. It is sent instead of
    ``request``.
    """
    page: Page | None = None
    """The page on which the user selected the objects in ``targets``."""
    left_out: str = ""
    """A warning that the command skips some of the rows that the user marked, because the list's filter hides them;
    otherwise empty.
    """
    on: ChangeCallbacks = ChangeCallbacks()


class ChangeFlow:
    """Runs the docker commands that the user requests: previews each command, asks for confirmation, sends it and
    reports the result.
    """

    def __init__(self, ui: FlowUi, underway: ActiveChanges) -> None:
        self._ui, self._underway = ui, underway
        self._journal = Journal(ui.session.journal, self._without_journal)
        self._planning: list[_Change] = []
        self._transfers: list[TransferDialog] = []
        self._unjournaled_task: asyncio.Task[object] | None = None
        """The asyncio task whose docker command the user agreed to send even though it cannot be written to the
        journal. Stored so that the user is asked only once per task.
        """

    @property
    def changer(self) -> Changer:
        session = self._ui.session
        return Changer(session.cluster, self._journal, session.id, session.refusal, session.clock)

    def lines(self, lines: Sequence[str], targets: Sequence[Key], typed: str = "", dry: bool = False) -> None:
        """Previews, confirms and runs docker commands, such as ``docker service scale web=3``.

        The user confirms all the entries of ``lines`` together. If one entry holds several commands, as a pasted script
        does, those commands are confirmed one at a time.

        ``typed`` is the text that the user entered at the ``:`` prompt. It is restored if a command is rejected. If
        ``dry`` is true, the commands are only previewed.
        """
        if dry and (verb := help_target(lines[0].split())) is not None:
            self._ui.open_dialog(UsageDialog(self._ui, verb, f"{typed.replace(' --help', '')} "))
            return
        requests: list[Request] = []
        rest: Sequence[str] = ()
        for line in lines:
            commands = separate_commands(line)
            first, *rest = commands if isinstance(commands, tuple) and commands else (line,)
            request = request_of(first, self.changer.engine.api_version)
            if not isinstance(request, Request):
                self._ui.prompts.reopen(typed, format_error(request[0]))
                return
            requests.append(request)
        combined = requests[0] if len(requests) == 1 else RequestSequence(parts=tuple(requests))
        if isinstance(combined, Restore) and not dry and not rest and self._opens_backup(combined, typed):
            self._ui.open_dialog(BackupDialog(self._ui, combined.file, self.changer.environment))
            return
        self._start(_Change(request=combined, targets=tuple(targets), typed=typed, then="\n".join(rest), dry=dry))

    def _opens_backup(self, request: Restore, typed: str) -> bool:
        """A bare ``:restore FILE`` first shows what the file holds. The whole ``dnet-tui`` command asks for a plan."""
        is_bare = request == Restore(file=request.file) and not OWN_LINE.match(typed)
        return is_bare and os.path.exists(self.changer.environment.input_path(request.file))

    def request(
        self,
        request: Request,
        targets: Sequence[Key],
        *,
        title: str = "",
        node: str = "",
        read: Json = None,
        confirm: bool = False,
        on: ChangeCallbacks | None = None,
        dialog: Callable[[Prepared, Callable[[bool], None]], Dialog] | None = None,
    ) -> None:
        """Previews a docker command, asks the user to confirm it, and sends it, all in the background.

        ``read`` is for edit forms: it is the object's spec from when the form opened. It is used to detect concurrent
        edits.

        ``dialog`` is a function that builds a custom confirmation dialog. With it, or with ``confirm``, the user must
        confirm even a harmless command.
        """
        on = on or ChangeCallbacks()
        request = replace(request, node=node or request.node)
        change = _Change(request=request, targets=tuple(targets), title=title, read=read, on=on, dialog=dialog)
        self._start(replace(change, confirm=confirm))

    def _start(self, change: _Change) -> None:
        if not change.dry and self._ui.defer_until_confirmed(lambda: self._start(change)):
            return  # checked here too, because applying a dry run bypasses the check in the key actions
        if change.targets:
            change = replace(change, left_out=self._ui.page.skipped_note, page=self._ui.page)
        parts = change.request.parts if isinstance(change.request, RequestSequence) else (change.request,)
        if any(isinstance(part, Prune) for part in parts) and (scope := self._ui.ctx.stack_scope):
            change = replace(change, left_out=f"This is not limited to {scope}. {change.left_out}".rstrip())
        self._ui.hint("planning…")
        self._ui.start_task(self._run(change), change.title or "change")

    async def _run(self, change: _Change) -> None:
        if change in self._planning:
            return  # the user pressed the same key twice
        self._planning.append(change)
        try:
            batch = await self._plan(change)
        finally:
            self._planning.remove(change)
        mark = self._ui.session.mark
        if batch is None or (batch := await self._confirm(batch, change)) is None:
            return
        if self._ui.session.refusal or self._ui.session.mark != mark:
            self._refused("The cluster's safeguards have just changed, so nothing was sent. Try again.", change)
        else:
            page = self._ui.page
            await self._send(batch, change)
            if any(isinstance(part.plan.request, Prune) for _, part in batch.parts):
                page.after_prune()

    # Planning

    async def _plan(self, change: _Change) -> PlannedChange | None:
        """Works out what a docker command would do, without running it, so that the user can confirm it.

        If there is nothing to confirm, tells the user why and returns ``None``.
        """
        ui = self._ui
        try:
            if not change.dry:
                self.changer.require_writable()
            parts = change.request.parts if isinstance(change.request, RequestSequence) else (change.request,)
            nodes = (find_node(ui.cluster.snapshot, part.node) for part in parts if part.node)
            if not await ui.prompts.reach((node.id for node in nodes if node is not None), to="plan this change"):
                raise PlanningCancelled
            batch = await self._prepare_with_nodes(change)
            if await self._connect_more_nodes(change.request, batch) or await self._connect_for_guards(batch):
                batch = await WaitingForPlan(ui, change.request, self._underway).result(self._prepare(change))
        except PlanningCancelled:
            self._cancelled("cancelled, nothing was sent", change)
            return None
        except BackendError as error:
            original = error.original if isinstance(error, ApiError) else ""
            self._refused(error.with_hint, change, original=original)
            return None
        if not isinstance(batch, PlannedChange):
            self._show_errors(batch, change)
            return None
        ui.hint("")
        plan = batch.whole.plan
        if change.dry:
            self._record(batch, ChangeStatus.DRY)
            apply = lambda: self.request(change.request, batch.whole.keys)  # noqa: E731
            ui.prompts.offer(DryRunDialog(ui, batch.whole, apply))
        elif (conflict := _changed_since(batch.whole, change.read)) is not None:
            self._conflict(conflict, change)
        elif plan.errors and not plan.fatal and change.merged is None:
            self._refused(format_error(plan.errors[0]), change, plan.errors[0].flag)
        elif batch.whole.changes or change.on.done is not None or _has_deploy_notes(plan):
            return batch
        elif is_inconclusive(batch.whole.compiled):
            return batch  # nothing is sent, but the result is reported and recorded
        elif batch.whole.compiled.unchanged and is_watched(change.request):
            return batch  # nothing is sent, but its services may be failing
        elif verb_of(change.request).fetch_output is None:
            ui.hint(plan.message.rstrip("."))
            if batch.whole.compiled.ignored:
                ui.show_toast(" ".join((f"{plan.title}:", *plan.all_warnings)), "warn")
        else:
            self._refused(f"{plan.title}: to see the output, run dnet-tui do -- {plan.redacted_command}", change)
        return None

    async def _prepare_with_nodes(self, change: _Change) -> PlannedChange | tuple[FlagError, ...]:
        """A procedure finds out while planning which nodes it needs. The user is asked once about each."""
        ui, asked = self._ui, set[tuple[type, str]]()
        if isinstance(recovery := change.request, Recovery) and recovery.nodes:
            with offering(ui.cluster, recovery.spare_image, recovery.nodes):
                # A recovery can start the services without the nodes.
                if not await ui.prompts.reach(recovery.nodes, optional=True, changes=True, to="recover this change"):
                    raise PlanningCancelled
        while True:
            try:
                return await WaitingForPlan(ui, change.request, self._underway).result(self._prepare(change))
            except NodesNeeded as needed:
                if asked.issuperset(questions := [(type(needed), id) for id in needed.ids]):
                    raise
                asked.update(questions)
                to = _PURPOSES.get(type(change.request), "reach the data")
                with offering(ui.cluster, needed.spare_image, needed.ids):
                    if isinstance(needed, RootNeeded):
                        agrees = await prepare_node_access(ui, needed.ids, to=to, optional=False, maintains=True)
                    else:
                        agrees = await ui.prompts.reach(needed.ids, to=to)
                if not agrees:
                    raise PlanningCancelled from None

    def _show_errors(self, errors: Sequence[FlagError], change: _Change) -> None:
        """Shows why a docker command is invalid. Errors in Compose files open a dialog from which the user can edit the
        file.
        """
        if errors[0].flag == "take-over" and (offer := offered_deploy(errors)):
            self._start(replace(change, request=offer, confirm=True))  # the plan itself is the offer
            return
        if errors[0].flag in _OFFERED_FLAGS and change.request.lacks(errors[0].flag):
            self._ui.start_task(self._offer_flag(errors[0], change), "change")
            return
        is_deploy = isinstance(change.request, StackDeploy)
        in_files = any(error.file is not None for error in errors) and (is_deploy or change.on.refused is None)
        if not (in_files or (is_deploy and (len(errors) > 1 or offered_deploy(errors)))):
            self._refused(format_error(errors[0]), change, errors[0].flag)
            return

        def retry(instead: Request | None) -> None:
            self._start(change if instead is None else replace(change, request=instead, typed=render(instead)))

        self._cancelled("", change)  # a form can be edited and sent again
        self._ui.prompts.offer(FileErrorDialog(self._ui, errors, retry))

    async def _offer_flag(self, error: FlagError, change: _Change) -> None:
        (title, button), request = _OFFERED_FLAGS[error.flag], change.request
        self._ui.hint("")
        if await YesNo.ask(self._ui, title, (f"{error.message.rstrip('.')}.",), button):
            self._start(replace(change, request=request.with_flag(error.flag)))
        else:
            self._cancelled("cancelled, nothing was sent", change)

    async def _connect_more_nodes(self, request: Request, batch: PlannedChange | tuple[FlagError, ...]) -> bool:
        """Connects to more nodes if the command names an object, such as a container, that was not found on the nodes
        connected so far.

        Returns ``True`` if at least one more node is now connected, so that looking for the object again is worthwhile.
        """
        cluster, errors = self._ui.cluster, batch.whole.plan.errors if isinstance(batch, PlannedChange) else batch
        if not errors or not may_be_elsewhere(request, errors[0], cluster.snapshot):
            return False
        node_ids = unreached_nodes(cluster.snapshot)
        with contextlib.suppress(BackendError):  # even if one node fails, the object may be on another
            if not await self._ui.prompts.reach(node_ids, patient=False, to="look for that name on the other nodes"):
                raise PlanningCancelled
        return any(is_connected(cluster.snapshot, node_id) for node_id in node_ids)

    async def _connect_for_guards(self, batch: PlannedChange | tuple[FlagError, ...]) -> bool:
        """Offers other ways than SSH to the nodes whose volumes need a guard. Returns whether one is now connected."""
        parts = batch.parts if isinstance(batch, PlannedChange) else ()
        node_ids = {id for _, prepared in parts for id in prepared.compiled.unguarded}
        if not await self._ui.prompts.reach(node_ids, optional=True, to="guard the volumes against a prune"):
            raise PlanningCancelled
        return any(is_connected(self._ui.cluster.snapshot, id) for id in node_ids)

    async def _prepare(self, change: _Change) -> PlannedChange | tuple[FlagError, ...]:
        planned: PlannedChange | tuple[FlagError, ...]
        if change.merged is not None:
            planned = single_change(self.changer, await self.changer.prepare_merged(change.merged))
        else:
            planned = await self.changer.plan(change.request, expected=change.targets)
        return planned.with_cautions(change.left_out) if isinstance(planned, PlannedChange) else planned

    # Confirmation

    async def _confirm(self, batch: PlannedChange, change: _Change) -> PlannedChange | None:
        """Asks the user to confirm the docker commands in ``batch``, if needed. Returns those to send."""
        ui, whole = self._ui, _with_shell_warning(batch, self._ui.all_shells)
        if whole.pinned is not None:
            whole = replace(whole, pinned=_with_shell_warning(batch.with_pins(), ui.all_shells))
        choices = _choices(batch, ui.page)
        dialog: Dialog | None = None

        def question(answer: Callable[[bool], None]) -> Dialog:
            nonlocal dialog
            change.on.asking(True)
            if change.dialog is not None:
                dialog = change.dialog(whole, answer)
            elif any(row.choices[1:] for row in whole.plan.rows):
                dialog = RowsDialog(ui, whole, ui.session.mark == "production", answer, plan_again)
            else:
                dialog = PlanDialog(ui, whole, ui.session.mark == "production", answer, change.title, choices)
            return dialog

        async def plan_again(request: Request) -> Prepared | str:
            nonlocal batch
            try:
                planned = await self._prepare(replace(change, request=request))
            except NodesNeeded:  # the question about them takes the dialog's place
                ui.dialog.leave()
                self._start(replace(change, request=request))
                return ""
            except BackendError as error:
                return error.with_hint
            if not isinstance(planned, PlannedChange) and planned[0].flag == "allow-managed":
                ui.dialog.leave()  # as for the nodes
                self._start(replace(change, request=request))
                return ""
            if not isinstance(planned, PlannedChange):
                return planned[0].message
            batch = planned
            return _with_shell_warning(batch, ui.all_shells)

        needs_confirmation = (
            whole.plan.verdict is not ConfirmationLevel.DO
            or change.confirm
            or whole.pinned is not None
            or whole.plan.is_overwritten
            or any(effect.advisory for effect in whole.plan.effects)
            or change.dialog is not None
            or bool(whole.plan.services)
            or batch.always_asks
        )
        if not whole.changes and _has_deploy_notes(whole.plan) and not await ui.prompts.confirmed(question):
            self._cancelled(f"nothing changes{_skipped_commands(change.then, '; ')}", change)
            return None
        if whole.changes and needs_confirmation and not await ui.prompts.confirmed(question):
            self._record(batch, ChangeStatus.CANCELLED)
            self._cancelled(f"cancelled, nothing was sent{_skipped_commands(change.then, '; ')}", change)
            return None
        change.on.asking(False)
        if change.page is not None:
            change.page.unmark(change.targets)
        if isinstance(dialog, PlanDialog) and dialog.pins:
            return batch.with_pins()
        chosen = [bool(row.chosen) for row in choices]
        return only(batch, chosen) if any(chosen) else batch

    def _cancelled(self, hint: str, change: _Change) -> None:
        self._ui.hint(hint)
        if change.on.cancelled is not None:
            change.on.cancelled()

    def _record(self, batch: PlannedChange, ending: ChangeStatus) -> None:
        try:
            batch.record_unsent(ending)
        except OSError as error:
            self._ui.show_message(str(error), bad=True)

    # Sending

    async def _send(self, batch: PlannedChange, change: _Change) -> None:
        """Sends the API requests of the user's docker commands, and monitors the cluster until they take effect.

        Failed requests are not retried.
        """
        ui, plan, several = self._ui, batch.whole.plan, len(batch.parts) > 1
        on_done = change.on.done
        # Without a confirmation, the user has not seen the plan's warnings yet.
        was_shown = bool(plan.services) if batch.whole.changes else _has_deploy_notes(plan)
        unseen = plan.all_warnings if plan.verdict is ConfirmationLevel.DO and not was_shown else ()
        seen = {*plan.all_warnings} - {*unseen}
        warned: list[str] = []

        def warn(outcome: Outcome) -> None:
            """Shows the warnings that the user has not seen yet, without waiting for the rollout to end."""
            if new := [text for text in dict.fromkeys((*unseen, *outcome.warnings)) if text not in seen]:
                seen.update(new)
                warned.extend(new)
                ui.show_toast(" ".join((f"{plan.title}:", *new)), "warn")

        def on_accepted(outcome: Outcome, goals: Sequence[Goal]) -> None:
            nonlocal on_done
            sent.goals, sent.accepted, sent.waiting = goals, True, outcome.waiting
            waiting.cancel()
            if target_noun(plan.request) == "swarm":
                ui.cluster.refresh()  # no event reports a change in the engine's own swarm membership
            ui.subscriptions.watch_soon()
            warn(outcome)
            if on_done is not None:
                on_done(outcome)
                on_done = None  # if there are several commands, call back only for the first
            if change.then and not outcome.continues:
                ui.change(change.then, targets=(), typed=change.then)

        def on_followed(outcome: Outcome, goals: Sequence[Goal]) -> None:
            sent.goals, sent.waiting = (*sent.goals, *goals), outcome.waiting
            ui.subscriptions.watch_soon()
            if outcome.state is OutcomeState.DONE:
                warn(outcome)

        def on_status(text: str) -> None:
            sent.status = text
            # Do not suggest :rollouts if the user is already on a rollout page.
            rollout = target_noun(plan.request) == "service" and not ui.nav.location.view.startswith("rollout")
            name = "" if several else listing(plan.request.subjects)
            ui.hint(status_row(text, plan.title, name, ui.size.width, rollout=rollout and bool(sent.goals)))

        fields = written_fields(batch.whole.compiled)
        for earlier in self._underway.sent:
            earlier.superseded |= bool(earlier.fields & fields)
        with self.in_flight(plan.title) as sent:
            sent.fields = fields
            takes_time = any(step.timeout is not None for step in batch.whole.compiled.writes)
            sent.all_or_none = batch.all_or_none
            waiting = ui.start_task(show_pending(ui, sent, takes_time=takes_time), "waiting")
            try:
                if batch.can_cancel:
                    waiting.cancel()
                    change.on.started()
                    end = await self._transfer(batch, sent, on_followed)
                    if end.ok and change.on.is_followed and isinstance(shown := ui.dialog.content, TransferDialog):
                        ui.close_dialog(shown)
                    if end.ok and change.on.ended is not None:
                        change.on.ended()
                    if end.ok and change.then:
                        ui.change(change.then, targets=(), typed=change.then)
                    return
                observer = Observer(on_status, on_accepted, on_followed, waits_forever=True)
                end = await batch.execute(observer)
                waiting.cancel()
                if end.overwritten and sent.superseded:
                    return
                # A form is closed once the first requests are accepted, so later failures cannot be shown in it.
                self._report(end, replace(change, on=ChangeCallbacks()) if sent.accepted else change)
                if end.ok and change.on.ended is not None:
                    change.on.ended()
                if end.outcome.unanswered_call is not None:
                    on_done = None  # the form has already been told that the outcome is unknown
                    result = await follow_lost_response(*batch.parts[0], end.outcome, observer)
                    self._report_recheck(plan, result, warned)
            except ReadOnly as error:
                self._refused(str(error), change)
            except OSError as error:
                self._refused(f"{error} Nothing {'more ' if several else ''}was sent.", change)
            finally:
                waiting.cancel()

    async def _transfer(self, batch: PlannedChange, sent: SentChange, on_waiting: AcceptedCallback) -> ChangeResult:
        is_rolling = batch.whole.compiled.state(MaintainState) is not None
        dialog = (MaintenanceDialog if is_rolling else TransferDialog)(self._ui, batch.whole)
        self._transfers.append(dialog)
        sent.is_paused = dialog.is_paused
        self._ui.open_dialog(dialog)
        try:
            end = await batch.execute(Observer.of(dialog.show_step, on_waiting))
        except Exception:
            self._transfers.remove(dialog)
            self._ui.close_dialog(dialog)
            raise
        dialog.show_result(end)
        return end

    def show_transfer(self, verb: str) -> None:
        """Opens the procedures of a ``TransferDialog.verb`` that are running or unread, in turn, or else the last."""
        if not (dialogs := [one for one in self._transfers if one.verb == verb]):
            what = (
                "move, backup, restore or network update" if verb == "transfer" else "maintenance, drain or rebalancing"
            )
            self._ui.hint(f"no {what} has been started")
            return
        dialog = next((one for one in dialogs if not one.is_read), dialogs[-1])
        self._transfers.sort(key=lambda one: one is dialog)
        self._ui.open_dialog(dialog)

    @contextlib.contextmanager
    def in_flight(self, title: str) -> Iterator[SentChange]:
        """Registers a docker command as in progress during the ``with`` block.

        If the user tries to quit meanwhile, dnet-tui warns that the command is unfinished.
        """
        change = SentChange(title, asyncio.current_task())
        self._underway.sent.append(change)
        try:
            yield change
        finally:
            self._underway.sent.remove(change)

    def with_running_changes(self, interest: Interest) -> Interest:
        """Returns ``interest`` plus the data needed to show the progress of running docker commands.

        An ``Interest`` lists the cluster data that dnet-tui keeps up to date. For example, while ``docker service
        update web`` runs, the tasks of ``web`` are added.
        """
        return interest.merged(interest_for([goal for change in self._underway.sent for goal in change.goals]))

    async def _without_journal(self, error: OSError) -> bool:
        """Asks whether to send a change even though it cannot be recorded in the journal."""
        task = asyncio.current_task()
        if task is self._unjournaled_task:
            return True
        messages = (str(error), "Nothing has been sent yet. You can send the change without a journal entry.")
        waiting = [change for change in self._underway.sent if change.task is task]
        for change in waiting:
            change.awaiting_answer = True
        try:
            sends = await YesNo.ask(self._ui, "Send without recording the change?", messages, "send")
        finally:
            for change in waiting:
                change.awaiting_answer = False
        self._unjournaled_task = task if sends else self._unjournaled_task
        return sends

    # Reporting

    def _refused(self, text: str, change: _Change, flag: str = "", original: str = "") -> None:
        """Shows why a docker command was rejected.

        The message appears in the form or ``:`` command line where the user entered the command, or else as a toast.
        """
        self._ui.hint("")
        if change.on.refused is not None:
            change.on.refused(text, flag, original)
        else:
            self._ui.prompts.reopen(change.typed, text)

    def _report(self, end: ChangeResult, change: _Change) -> None:
        outcome = end.outcome
        if outcome.state is not OutcomeState.DONE:
            self._ui.hint("")  # clear the hint that the change was sent
        if outcome.state is not OutcomeState.DONE and change.on.refused and isinstance(change.request, StackDeploy):
            change.on.refused(end.text, "", "")  # the text says how to roll back; stack deploys are never merged
        elif outcome.state is OutcomeState.CONFLICT:
            self._conflict(outcome, change)
        elif outcome.state is OutcomeState.UNKNOWN and change.on.unknown is not None:
            change.on.unknown(outcome)
        elif outcome.state is not OutcomeState.DONE and change.on.refused is not None:
            original = outcome.error.original if outcome.error is not None else ""
            change.on.refused(outcome.message, outcome.finding.flag if outcome.finding else "", original)
        elif not end.ok:
            rest = _skipped_commands(change.then, " ") if outcome.state is not OutcomeState.DONE else ""
            self._ui.show_toast(f"{end.text}{rest}")
        else:
            self._show_end(end.message, [end])

    def _show_end(self, text: str, ends: Sequence[ChangeResult]) -> None:
        if not all(end.ok for end in ends):
            self._ui.show_toast(text)
        elif any(end.caveats for end in ends):
            self._ui.hint("")
            self._ui.show_toast(text, "warn")
        else:
            self._ui.show_message(text)

    def _report_recheck(self, plan: Plan, end: ChangeResult | None, warnings: Sequence[str]) -> None:
        """Tells the user whether a docker command took effect, in the case that the engine's response was lost.

        ``end`` is the command's result, as found by asking the engine later. It is ``None`` if the result is still
        unknown.
        """
        if end is None:
            self._ui.show_message(f"{plan.title}: its outcome is still unknown. It was not sent again.", bad=True)
        elif end.ok:
            # The "outcome unknown" toast stays until a key is pressed, so it is replaced. That also removes the
            # toasts with warnings, so the warnings are repeated here.
            text = " ".join((f"{end.message}: the change was applied after all.", *warnings))
            self._ui.show_toast(text, "warn" if warnings else "ok", replace=True)
        else:
            self._ui.show_message(end.text, bad=True)

    def _conflict(self, outcome: Outcome, change: _Change) -> None:
        """Tells the user that someone else changed the object first, and offers to merge both changes."""
        if change.on.conflict is not None:
            change.on.conflict(outcome)
        elif is_rollback(change.request):
            self._ui.show_toast(f"{outcome.message} Nothing was rolled back: that would now undo their change.")
        elif outcome.retry is None:
            self._ui.show_message(outcome.with_hint, bad=True)
        else:
            self._ui.show_message(outcome.message, bad=True)
            both, on = outcome.retry, ChangeCallbacks(done=change.on.done)
            title = f"Merge both changes to {listing(both.request.subjects) or 'the swarm'}"
            self._start(_Change(request=both.request, merged=both, title=title, on=on))


def _choices(batch: PlannedChange, page: Page) -> list[Row]:
    """Returns a row to tick for each command of ``batch``, if the user may choose among them."""
    parts = [part for _, part in batch.parts] if is_clean_up(batch) else []
    freed = {use.node_id: use.freed for use in page.disk_uses or ()}
    several = len({part.snapshot.node_id for part in parts}) > 1
    return [prune_choice(part, freed.get(part.snapshot.node_id, {}), names_node=several) for part in parts]


def _has_deploy_notes(plan: Plan) -> bool:
    """Returns whether ``plan`` is for ``dnet-tui deploy`` and has any warnings, or notes about the Compose file.

    Such a plan is shown to the user even if the deploy would change nothing.
    """
    return isinstance(plan.request, ComposeDeploy) and bool(plan.file_notes or plan.all_warnings)


def _changed_since(prepared: Prepared, read: Json) -> Outcome | None:
    """Returns a ``CONFLICT`` outcome if someone else changed an object while the user was editing it in a form.

    The parameter ``read`` holds the object's spec from when the form opened. Returns ``None`` if there is no conflict.
    """
    targets = prepared.compiled.targets
    if not isinstance(read, dict) or not targets or targets[0].before == read:
        return None
    message = f"{targets[0].name or targets[0].kind} was changed by someone else in the meantime."
    return Outcome(prepared.plan.request, OutcomeState.CONFLICT, message, retry=prepared.compiled)


def _skipped_commands(then: str, prefix: str) -> str:
    """Returns a note that says how many commands were skipped, such as ``2 more commands were not run``.

    The parameter ``then`` holds the text of the skipped commands. The note starts with ``prefix``. Returns ``""`` if no
    command was skipped.
    """
    commands = separate_commands(then)
    count = len(commands) if isinstance(commands, tuple) else 1
    return f"{prefix}{count} more command{'s were' if count > 1 else ' was'} not run" if count else ""


def _with_shell_warning(batch: PlannedChange, shells: Sequence[Shell]) -> Prepared:
    """Returns ``batch.whole``, with a warning if it stops a container in which the user has a shell."""
    stopping = Action.STOP, Action.RESTART, Action.REPLACE, Action.MOVE, Action.EVICT, Action.REMOVE
    effects = (each for _, part in batch.parts for each in part.compiled.effects if each.action in stopping)
    ids = {id for effect in effects if effect.kind != "node" for id in (effect.id, effect.container)}
    targets = (shell.target for shell in shells if shell.is_in_use and shell.target.request.tools is None)
    if not (names := [target.name for target in targets if target.key.id in ids]):
        return batch.whole
    plan = batch.whole.plan
    warning = f"Can end your {'shells' if names[1:] else 'shell'} in {listing(sorted({*names}))}."
    return replace(batch.whole, plan=replace(plan, cautions=(*plan.cautions, warning)))
