"""Connects to the nodes that an action needs. If SSH fails for some of them, asks the user how to connect instead.

The alternative to SSH is dnet-tui's relay service.
"""

from __future__ import annotations

import contextlib
import getpass
import os
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING

from backends.model import LinkState, Snapshot
from backends.model.access.questions import YES, Question, QuestionKind
from backends.model.access.status import LinkPhase, SshStep
from backends.nodes.cluster_api import Nodes
from backends.state.waiting import wait_until
from backends.util import own_container
from backends.util.errors import BackendError, Unreachable
from backends.util.quoting import command_line
from backends.util.wording import bracketed, listing, plural
from tui.config.relay_service import journal_problem
from tui.screens.reaching import HostKeyList, MissingKey, ReachDialog, WaitingForNodes
from tui.screens.yes_no import YesNo
from tui.views.details.machines.access import blocked_nodes, is_blocked, question_of
from tui.views.details.objects import is_connected
from tui.views.details.reaching import Choices
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from tui.app.prompting import PromptScheduler
    from tui.app.workspace import Workspace

#: Seconds to wait for the first connection attempts to the other nodes, so that one dialog can cover all failures.
SETTLE = 2.0
#: Seconds that a node's status may take to reflect a new connection attempt. Until then it may show the last failure.
GRACE = 1.0
#: Seconds before the progress message appears, and between its updates.
_TICK = 0.25


class _StoppedWaiting(Exception):
    """Raised when the user cancels waiting for nodes to connect."""


def own_machine_command(snapshot: Snapshot, *, local: bool) -> str:
    """Returns a ``dnet-tui -H ssh://user@manager`` command for the user to run on their own workstation.

    dnet-tui suggests this command when it is running on a manager and cannot log in to the other nodes from there.
    """
    node = snapshot.nodes.get(snapshot.node_id)
    user, host = "USER", (node.address or node.name) if node is not None else "MANAGER"
    if local and not own_container.inside():
        with contextlib.suppress(KeyError, OSError):
            user = os.environ.get("SUDO_USER") or getpass.getuser()
        if len(connection := os.environ.get("SSH_CONNECTION", "").split()) == 4:
            address, port = connection[2:]
            host = bracketed(address) + ("" if port == "22" else f":{port}")
    return command_line("dnet-tui -H", f"ssh://{user}@{host}")


class NodeReach:
    """Connects to the nodes that a user's action needs, and asks the user what to do if SSH fails.

    It also starts and stops dnet-tui's relay service.
    """

    def __init__(self, workspace: Workspace, nodes: Nodes) -> None:
        self._workspace, self._cluster, self._nodes = workspace, workspace.cluster, nodes
        self._prompts: PromptScheduler = workspace.prompts
        self._declined = False
        """Whether the user has declined to connect. Actions that can run without some nodes then do not ask again."""
        self._chose_ssh = False
        """Whether the user chose SSH over the relay service. Login prompts for further nodes then open without asking
        again.
        """
        self._allowed_helpers = False
        self._unservable: set[str] = set()
        """IDs of the nodes that were reported to the user as not reachable through dnet-tui's relay service."""

    async def reach(
        self,
        node_ids: Sequence[str],
        *,
        optional: bool,
        host: bool,
        patient: bool,
        changes: bool,
        to: str,
        on_no_helpers: Callable[[], object] | None,
    ) -> bool:
        """Connects to the nodes that an action needs. If SSH fails, asks the user how to connect instead.

        Returns ``False`` if the user cancels. See ``PromptQueue.reach`` for the keyword arguments.
        """
        limit = None if patient else SETTLE

        def tried(ctx: RenderContext) -> bool:
            # An action that can run without a node waits only for the first connection attempt, not for retries.
            links = ctx.snapshot.links
            first = (id for id in node_ids if id not in links or links[id].state is LinkState.CONNECTING)
            return not self._any_busy(first if optional else node_ids, ctx)

        def decided(ctx: RenderContext) -> bool:
            return bool(self._blocked(node_ids, ctx, host)) or tried(ctx)

        def finished(ctx: RenderContext) -> bool:
            # Decline the unanswered SSH prompts, or requests to those nodes would wait for them forever.
            self._answer(self._questions(self._blocked(node_ids, ctx, host), ctx), None)
            return tried(ctx)

        try:
            if not optional:
                await self._attempt(node_ids, lambda ctx: all(self._is_current(id, ctx) for id in node_ids), GRACE)
            await self._attempt(node_ids, decided, limit)
            if not (patient or optional):  # the relay service takes longer than SSH, especially with a firewall
                await self._wait(node_ids, lambda ctx: not self._any_busy(self._first_links(node_ids, ctx), ctx))
            ctx = self._workspace.render_context()
            needs_choice = self._blocked(node_ids, ctx, host)
            if (self._chose_ssh or self._nodes.relay_service.refusal) and self._can_log_in(needs_choice, ctx):
                await self._use_ssh(needs_choice)
            if not (optional and self._declined):
                can_skip = optional and not changes
                if not await self._resolve(node_ids, optional=can_skip, host=host, to=to, on_no_helpers=on_no_helpers):
                    self._declined |= optional
                    if not can_skip:
                        return False
            if not optional:
                self._raise_if_link_failed(node_ids)
            elif needs_choice:
                await self._attempt(node_ids, finished, limit)
        except _StoppedWaiting:
            return False
        return True

    async def offer(self) -> None:
        """Handles the user's request to connect to the nodes where SSH has failed.

        Opens the dialog that offers other ways to connect to those nodes.
        """
        self._nodes.connect_all()
        with contextlib.suppress(_StoppedWaiting):
            await self._settle()
            node_ids = blocked_nodes(self._workspace.render_context())
            if not node_ids:
                self._workspace.hint("SSH has not failed for any node")
            elif await self._resolve(node_ids, optional=False, host=False):
                live = [node_id for node_id in node_ids if is_connected(self._cluster.snapshot, node_id)]
                if live:
                    self._workspace.show_message(f"connected to {self._names(live)}")
                self._raise_if_link_failed(id for id in node_ids if id not in self._unservable)

    async def end(self) -> None:
        """Removes dnet-tui's relay service.

        Asks first if shells, port forwards or file copies are using it.
        """
        workspace, served = self._workspace, self._nodes.relay_service.served
        forwards = sum(one.node_id in served for one in workspace.parts.forwards.open.values())
        copies = sum(one.node_id in served for one in workspace.parts.running_copies)
        shells = sum(one.end is None and one.target.node_id in served for one in workspace.shells.open)
        used = [plural(shells, "shell")] if shells else []
        used += [plural(forwards, "port forward")] if forwards else []
        used += [plural(copies, "file copy", "file copies")] if copies else []
        if used and not await YesNo.ask(
            workspace, "End the relay service?", (f"This interrupts {listing(used)}.",), "end"
        ):
            return
        workspace.hint("ending the relay service")
        if self._allowed_helpers:
            self._cluster.inside.helpers, self._allowed_helpers = None, False
            await self._cluster.inside.aclose()
        await self._nodes.relay_service.end()
        workspace.show_message("the relay service has ended")

    # The steps

    async def _attempt(
        self, node_ids: Sequence[str], done: Callable[[RenderContext], bool], limit: float | None
    ) -> None:
        """Starts connecting to the nodes, and waits until the callback ``done`` returns true.

        ``limit`` is the longest wait in seconds. If an SSH key needs a passphrase during the wait, the user is prompted
        for it immediately.
        """
        try:
            for node_id in node_ids:
                self._prompts.expect_login(node_id, unless_blocked=True)
                if node_id not in self._cluster.snapshot.links:
                    await self._nodes.try_again(node_id)
            await self._wait(node_ids, done, limit)
        finally:
            for node_id in node_ids:
                self._prompts.done(node_id)

    async def _resolve(
        self,
        node_ids: Sequence[str],
        *,
        optional: bool,
        host: bool,
        to: str = "",
        on_no_helpers: Callable[[], object] | None = None,
    ) -> bool:
        """Asks the user how to connect to the nodes where SSH has failed, and carries out the choice.

        The user can retry SSH, or start the relay service. The dialog reappears if SSH fails again. Returns ``False``
        if the user declines.
        """
        link, again = self._nodes.relay_service, False
        while needed := self._blocked(node_ids, self._workspace.render_context(), host):
            if link.automatic:
                await self._outcome(needed)
                break
            choices = await self._choices(again, to, helpers_only=on_no_helpers is not None)
            yes, instead = await self._ask(choices, needed, optional)
            if yes:
                link.start(choices.plans)
                self._unservable = {plan.node_id for plan in choices.plans if plan.problem}
                if choices.helpers:
                    self._cluster.inside.helpers = self._allowed_helpers = True
                await self._outcome([plan.node_id for plan in choices.servable if plan.node_id in node_ids])
                for plan in choices.plans if not optional and len(node_ids) == 1 else ():
                    if plan.problem and plan.node_id in needed:
                        raise Unreachable(f"{self._names(needed)} {plan.problem}.", hint=plan.hint)
                break
            if instead == "helpers":
                self._cluster.inside.helpers = True
                return False
            if not instead:
                if on_no_helpers is not None and choices.offers_helpers_only:
                    on_no_helpers()
                return False
            if instead == "ssh":
                again = await self._use_ssh(needed)
                self._chose_ssh |= again
            else:
                again = False
                await self._outcome(needed)
        return True

    async def _settle(self) -> None:
        """Waits up to ``SETTLE`` seconds until the first SSH attempt to every node has succeeded or failed."""
        await self._wait((), lambda ctx: not self._trying(ctx), SETTLE)

    async def _choices(self, again: bool, purpose: str, *, helpers_only: bool) -> Choices:
        nodes, link, session = self._nodes, self._nodes.relay_service, self._workspace.session
        self._workspace.hint("checking the other nodes")
        nodes.connect_all()
        await self._settle()
        ctx = self._workspace.render_context()
        obstacles = dict.fromkeys(self._trying(ctx)) | {id: ctx.access_status[id].obstacle for id in blocked_nodes(ctx)}
        refusal = link.refusal
        try:
            plans = () if refusal else await link.plan(blocked_nodes(ctx))
        except BackendError as error:
            plans, refusal = (), error.with_hint
        self._workspace.hint("")
        name = session.context if session.mark == "production" and not session.marked_by else link.confirmation
        return Choices(
            obstacles=obstacles,
            plans=plans,
            refusal=refusal,
            relay_image=link.relay_image,
            journaled=not journal_problem(session.journal),
            confirmation="" if all(plan.problem for plan in plans) else name,
            helpers=bool(plans) and self._cluster.inside.helpers is None,
            command="" if nodes.remote else own_machine_command(ctx.snapshot, local=nodes.local and not session.demo),
            again=again,
            purpose=purpose,
            offers_helpers_only=helpers_only and not all(plan.problem for plan in plans),
        )

    async def _ask(self, choices: Choices, needed: Sequence[str], optional: bool) -> tuple[bool, str]:
        """Shows the dialog that offers to reach nodes through the relay service instead of SSH.

        Returns whether the user agrees, and ``ReachDialog.instead``.
        """
        dialogs: list[ReachDialog] = []

        def build(on_answer: Callable[[bool], None]) -> ReachDialog:
            dialogs.append(ReachDialog(self._workspace, on_answer, choices, needed, optional=optional))
            return dialogs[0]

        self._workspace.ctx = self._workspace.render_context()  # the next frame may come after the dialog
        return await self._prompts.confirmed(build), dialogs[0].instead

    async def _use_ssh(self, needed: Sequence[str]) -> bool:
        """Retries SSH on all nodes where it failed, and shows the login prompts that come up.

        Unknown host keys are confirmed for all nodes at once. Passwords are requested only for the ``needed`` nodes.
        Returns ``False`` if the user backs out.
        """
        ctx = self._workspace.render_context()
        everyone = blocked_nodes(ctx)
        for node_id in everyone:
            if not self._questions((node_id,), ctx):
                await self._nodes.try_again(node_id)
        while await self._outcome(needed, or_question=True):
            await self._wait((), lambda ctx: all(self._is_at_rest(id, ctx) for id in everyone), SETTLE)
            ctx = self._workspace.render_context()
            if keys := [one for one in self._questions(everyone, ctx) if one.kind == QuestionKind.HOST_KEY]:
                if not (await self._has_login(needed, ctx) and await self._trusted(keys)):
                    return False
                self._answer(keys, YES)
                await self._answered(needed, keys, lambda: True)
            elif node_id := next((id for id in needed if self._questions((id,), ctx)), ""):
                await self._log_in(node_id, self._questions((node_id,), ctx))
        return True

    async def _has_login(self, needed: Sequence[str], ctx: RenderContext) -> bool:
        """Returns whether an SSH login to the ``needed`` nodes is worth trying.

        If every failed login lacks an SSH key, only a password can help, so the user is asked whether they have a
        password. dnet-tui cannot yet tell whether the servers accept passwords. A server reveals that only after its
        host key has been trusted.
        """
        obstacles = {id: ctx.access_status[id].obstacle for id in self._blocked(needed, ctx, False)}
        keyless = {id: one for id, one in obstacles.items() if one is not None and one.step is SshStep.KEY}
        if self._chose_ssh or not keyless or len(keyless) < len(obstacles):
            return True
        return await self._prompts.confirmed(lambda on_answer: MissingKey(self._workspace, on_answer, keyless))

    async def _trusted(self, keys: Sequence[Question]) -> bool:
        return await self._prompts.confirmed(lambda on_answer: HostKeyList(self._workspace, on_answer, keys))

    async def _log_in(self, node_id: str, questions: Sequence[Question]) -> None:
        self._prompts.expect_login(node_id, when_free=True)
        try:
            await self._answered((node_id,), questions, lambda: self._prompts.expects(node_id))
            if not self._prompts.expects(node_id):
                raise _StoppedWaiting  # the prompt was skipped or postponed
        finally:
            self._prompts.done(node_id)

    async def _answered(self, node_ids: Sequence[str], questions: Sequence[Question], go: Callable[[], bool]) -> None:
        await self._wait(node_ids, lambda _: not go() or not {*questions} & {*self._prompts.waiting})

    async def _outcome(self, node_ids: Sequence[str], *, or_question: bool = False) -> bool:
        """Waits until the connection attempts that were just started to these nodes have succeeded or failed.

        If ``or_question`` is true, the wait also ends when an SSH prompt for one of the nodes needs the user's answer.
        Returns whether such a prompt ended the wait.
        """

        def asks(ctx: RenderContext) -> bool:
            return or_question and bool(self._questions(node_ids, ctx))

        def busy(ctx: RenderContext) -> bool:
            return self._any_busy(node_ids, ctx) and (or_question or not self._blocked(node_ids, ctx, False))

        def live(ctx: RenderContext) -> bool:
            return all(is_connected(ctx.snapshot, node_id) for node_id in node_ids)

        await self._wait(node_ids, lambda ctx: live(ctx) or busy(ctx), GRACE)
        await self._wait(node_ids, lambda ctx: asks(ctx) or not busy(ctx))
        await self._wait(node_ids, lambda ctx: asks(ctx) or live(ctx), GRACE)  # the engine responds after the login
        return asks(self._workspace.render_context())

    async def _wait(
        self, node_ids: Sequence[str], done: Callable[[RenderContext], bool], limit: float | None = None
    ) -> None:
        """Waits until the callback ``done`` returns true, and meanwhile shows the nodes' connection progress.

        ``limit`` is the longest wait in seconds. Raises ``_StoppedWaiting`` if the user presses ``esc``.
        """
        workspace, waited = self._workspace, 0.0
        progress, pane = WaitingForNodes(workspace, node_ids), workspace.prompt_pane
        try:
            while not await wait_until(self._cluster, lambda: done(workspace.render_context()), _TICK):
                waited += _TICK
                if progress.cancelled:
                    raise _StoppedWaiting
                if limit is not None and waited >= limit:
                    return
                if node_ids and not pane.is_open and not workspace.input_has_focus:
                    pane.open(progress)
        finally:
            if workspace.screen.is_running:
                workspace.close_dialog(progress)
        if progress.cancelled:
            raise _StoppedWaiting

    # The state of the nodes

    def _blocked(self, node_ids: Iterable[str], ctx: RenderContext, host: bool) -> list[str]:
        """Returns the nodes where SSH has failed and the user has yet to choose how to connect.

        Pass ``host=True`` if a shell on the node is enough. A node is then left out if its SSH login works and only its
        Docker engine is inaccessible.
        """
        obstacles = ((id, ctx.access_status[id].obstacle) for id in node_ids if is_blocked(id, ctx))
        return [id for id, obstacle in obstacles if not (host and obstacle and obstacle.step is SshStep.ENGINE)]

    def _first_links(self, node_ids: Iterable[str], ctx: RenderContext) -> list[str]:
        """Returns the nodes that are still making their first connection through dnet-tui's relay service."""
        relayed = (id for id in node_ids if (status := ctx.access_status.get(id)) and status.relay)
        return [id for id in relayed if (link := ctx.snapshot.links.get(id)) and link.state is LinkState.CONNECTING]

    def _can_log_in(self, node_ids: Sequence[str], ctx: RenderContext) -> bool:
        """Returns whether SSH is likely to work on all these nodes once the user answers the pending prompts.

        Such a prompt asks the user to trust a host key or to enter a password.
        """
        obstacles = (ctx.access_status[id].obstacle for id in node_ids)
        has_key = not any(one is not None and one.step is SshStep.KEY for one in obstacles)
        return bool(node_ids) and (has_key or self._chose_ssh) and all(self._questions((id,), ctx) for id in node_ids)

    def _any_busy(self, node_ids: Iterable[str], ctx: RenderContext) -> bool:
        return any(self._is_busy(node_id, ctx) for node_id in node_ids)

    def _is_busy(self, node_id: str, ctx: RenderContext) -> bool:
        """Returns whether an attempt to connect to a node is in progress."""
        link, status = ctx.snapshot.links.get(node_id), ctx.access_status.get(node_id)
        if node_id not in ctx.snapshot.nodes or is_connected(ctx.snapshot, node_id):
            return False
        if status is not None and status.relay is not None:
            lost = status.problem is not None or (link is not None and link.state is LinkState.STALE)
            return status.relay.phase == "starting" or (status.relay.phase == "up" and not lost)
        if link is None or link.state is LinkState.CONNECTING:
            return True
        report = status.link if status is not None else None
        return report is not None and report.phase in (LinkPhase.OPENING, LinkPhase.ASKING)

    def _is_current(self, node_id: str, ctx: RenderContext) -> bool:
        """Returns whether a node's connection status is up to date.

        The status is briefly out of date after the user asks for a retry. Until the new attempt starts, the status
        still says "failed" but no longer gives a reason.
        """
        link, status = ctx.snapshot.links.get(node_id), ctx.access_status.get(node_id)
        failed = link is not None and link.state in (LinkState.DENIED, LinkState.UNREACHABLE)
        return not failed or bool(status and (status.obstacle or status.relay)) or self._is_busy(node_id, ctx)

    def _is_at_rest(self, node_id: str, ctx: RenderContext) -> bool:
        return not self._is_busy(node_id, ctx) or bool(self._questions((node_id,), ctx))

    def _trying(self, ctx: RenderContext) -> list[str]:
        """Returns the nodes whose SSH connection attempt has neither succeeded nor failed yet."""
        statuses = ((id, ctx.access_status.get(id)) for id, node in ctx.snapshot.nodes.items() if node.state != "down")
        return [id for id, one in statuses if not (one and (one.obstacle or one.relay)) and self._is_busy(id, ctx)]

    def _questions(self, node_ids: Iterable[str], ctx: RenderContext) -> list[Question]:
        """Returns the unanswered SSH prompts, such as password requests, that hold up the logins to these nodes."""
        asked = dict.fromkeys(question_of(ctx.access_status.get(node_id), ctx) for node_id in node_ids)
        waiting = {*self._prompts.waiting}
        return [question for question in asked if question is not None and question in waiting]

    def _answer(self, questions: Iterable[Question], text: str | None) -> None:
        if (queue := self._workspace.session.question_queue) is not None:
            for question in questions:
                queue.answer(question, text)

    def _raise_if_link_failed(self, node_ids: Iterable[str]) -> None:
        for node_id in node_ids:
            status = self._nodes.access_status(node_id)
            if status is not None and status.relay is not None and status.relay.phase == "failed":
                why, hint = str(status.problem or status.relay.reason), status.problem.hint if status.problem else ""
                raise Unreachable(f"{self._names((node_id,))}: {why}", hint=hint)

    def _names(self, node_ids: Iterable[str]) -> str:
        return listing(sorted(map(self._cluster.snapshot.node_name, node_ids)))
