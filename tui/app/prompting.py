"""Decides when to show confirmations and SSH login prompts.

A prompt caused by the user's own action opens at once. Any other prompt is queued until the user opens it, so that it
does not interrupt them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import TYPE_CHECKING

from msgspec import Struct

from tui.actions.keys.input_guard import KEY_ORIGIN, KeyOrigin
from tui.screens.dialog import Dialog
from tui.views.details.machines.access import blocked_nodes, held_questions, question_of
from tui.views.details.objects import is_connected
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from backends.model.access.questions import Question
    from tui.app.workspace import Workspace

#: Seconds after a key that connects to a node during which its login prompts count as triggered by the user.
REQUEST_WINDOW = 60.0


class DeferredPrompt(Struct, frozen=True, eq=False):
    """A prompt that was queued because the user was busy with something else."""

    question: Dialog
    drop: Callable[[], None]
    """Called if the prompt is discarded without being opened."""


class PromptScheduler:
    """Opens each confirmation or SSH login prompt immediately, or defers it if it would interrupt the user."""

    def __init__(self, workspace: Workspace) -> None:
        self.workspace = workspace
        self._queue = workspace.session.question_queue
        self.deferred: list[DeferredPrompt] = []
        self._requested_nodes: dict[str, float] = {}
        """Expiry time of each of the user's requests to connect to a node, by node ID."""
        self._unless_blocked: set[str] = set()
        """IDs of the nodes whose host key and password prompts stay queued until the user chooses to connect over SSH.
        """
        self._last_answered: tuple[object, float] | None = None
        """``Question.key`` of the last answered question, and a deadline. If the same question is asked again before
        the deadline, it opens immediately.
        """
        self._seen: set[Question] = set()

    @property
    def waiting(self) -> tuple[Question, ...]:
        """The unanswered SSH login questions, oldest first."""
        return self._queue.waiting if self._queue is not None else ()

    @property
    def any_unanswered(self) -> bool:
        """Whether a dialog or prompt is open or queued."""
        asked = self.waiting and not held_questions(self.workspace.render_context()).issuperset(self.waiting)
        return bool(self.deferred or asked or self.workspace.dialog.content or self.workspace.prompt_pane.prompt)

    @property
    def ctx(self) -> RenderContext:
        return self.workspace.ctx

    def set_origin(self) -> None:
        KEY_ORIGIN.set(KeyOrigin(self.workspace.input_guard.count, self.workspace.nav.location))

    def expect_login(self, node_id: str, *, unless_blocked: bool = False, when_free: bool = False) -> None:
        """Records that the user asked to connect to a node, so that the node's SSH prompts open immediately.

        This lasts for ``REQUEST_WINDOW`` seconds. Normally, a prompt such as a password request is queued, so that it
        does not interrupt the user.

        Set ``unless_blocked`` if the user will first be asked whether to use SSH at all. Host key and password prompts
        then stay queued.

        A prompt that is already queued opens during this call. Set ``when_free`` to skip that if the user is typing in
        a text field.
        """
        self._requested_nodes[node_id] = asyncio.get_running_loop().time() + REQUEST_WINDOW
        (self._unless_blocked.add if unless_blocked else self._unless_blocked.discard)(node_id)
        question = self._question_for(node_id)
        if question is not None and self.workspace.on_screen and not (when_free and self.workspace.input_has_focus):
            self._open_login(question, unsolicited=when_free)

    def expects(self, node_id: str) -> bool:
        """Returns whether the user is still waiting to log in to this node, as recorded by ``expect_login``.

        This becomes false when the user skips or postpones an SSH prompt.
        """
        return node_id in self._requested_nodes

    async def reach(
        self,
        node_ids: Iterable[str],
        *,
        optional: bool = False,
        host: bool = False,
        patient: bool = True,
        changes: bool = False,
        to: str = "",
        on_no_helpers: Callable[[], object] | None = None,
    ) -> bool:
        """Connects to the nodes that an action needs. Returns ``False`` if the user cancels.

        If SSH fails, asks the user how to connect instead. Nodes that are already connected or down are skipped.
        ``PromptQueue.reach`` describes the options.
        """
        snapshot = self.workspace.cluster.snapshot
        nodes = (snapshot.nodes.get(id) for id in dict.fromkeys(node_ids) if not is_connected(snapshot, id))
        missing = [node.id for node in nodes if node is not None and node.state != "down"]
        if not missing or (reach := self.workspace.parts.node_reach) is None:
            return True
        return await reach.reach(
            missing, optional=optional, host=host, patient=patient, changes=changes, to=to, on_no_helpers=on_no_helpers
        )

    def done(self, node_id: str) -> None:
        """Records that the user is no longer waiting to connect to a node.

        From now on, the node's SSH prompts are queued instead of opening immediately. This undoes ``expect_login``.
        """
        self._requested_nodes.pop(node_id, None)

    def open_next(self) -> None:
        """Opens the next queued question for the user, such as a confirmation or an SSH password prompt.

        If a dialog is already open but does not have the focus, focuses that dialog instead. If nothing is queued but
        SSH has failed for some nodes, offers other ways to connect to them.
        """
        dialog, ctx = self.workspace.dialog, self.workspace.render_context()
        held = held_questions(ctx)
        if dialog.content is not None and not dialog.active:
            dialog.activate(True)
        elif self.deferred:
            deferred = self.deferred.pop(0)
            self._update_header()
            self._open(deferred.question)
        elif question := next((one for one in self.waiting if one not in held), None):
            self._open_login(question)
        elif blocked_nodes(ctx):
            self.workspace.call("link-offer")
        else:
            self.workspace.hint("no pending prompts")

    def offer(self, question: Dialog, drop: Callable[[], None] = lambda: None) -> None:
        """Shows ``question`` to the user now, or queues it if the user is busy, for example with another dialog.

        ``drop`` is called if ``question`` is later removed from the queue without being shown.
        """
        workspace = self.workspace
        if self.is_free:
            self._open(question, unsolicited=True)
            return
        self.deferred.append(DeferredPrompt(question, drop))
        self._update_header()
        key = workspace.keymap.key("question.open")
        pending = f"{question.title().rstrip('?')}: confirmation pending"
        if workspace.on_screen:
            workspace.hint(f"{pending}, press {key}")
        else:
            workspace.show_toast(f"{pending}. Switch to that cluster and press {key}.", "warn")

    def reopen(self, text: str, refused: str) -> None:
        """Reopens the ``:`` command line so that the user can correct a rejected command.

        ``text`` is the command, and ``refused`` is the error message. If the user has since changed page or started
        typing, only the error message is shown.
        """
        if text and self.is_free:
            self.workspace.edit_command(text, refused=refused)
            self.workspace.input_guard.interrupt()
        else:
            self.workspace.show_message(refused, bad=True)

    async def confirmed(self, question: Callable[[Callable[[bool], None]], Dialog]) -> bool:
        """Asks the user a yes/no question, and returns ``True`` for yes.

        If the user is busy with something else, the question is queued. ``question`` is a function that builds the
        dialog, such as ``lambda on_answer: SomeDialog(on_answer)``.
        """
        answer: asyncio.Future[tuple[bool, KeyOrigin | None]] = asyncio.get_running_loop().create_future()

        def on_answer(yes: bool) -> None:
            if not answer.done():
                answer.set_result((yes, KEY_ORIGIN.get()))

        prompt = question(on_answer)
        self.offer(prompt, lambda: on_answer(False))
        try:
            yes, origin = await answer
        except asyncio.CancelledError:
            self._withdraw(prompt)
            raise
        KEY_ORIGIN.set(origin)  # whatever follows was caused by the key that answered
        return yes

    def _withdraw(self, question: Dialog) -> None:
        """Removes a prompt whose answer is no longer needed, whether it is on screen or still queued."""
        if not self.workspace.screen.is_running:
            return
        self.workspace.close_dialog(question)
        self.deferred = [one for one in self.deferred if one.question is not question]
        self._update_header()

    def discard_deferred(self) -> None:
        """Drops the prompts that are still waiting to be shown. Called when the cluster is closed."""
        queued, self.deferred = self.deferred, []
        for prompt in queued:
            prompt.drop()

    def _update_header(self) -> None:
        workspace = self.workspace
        workspace.ctx = replace(
            workspace.ctx, pending_confirmations=tuple(one.question.title() for one in self.deferred)
        )
        workspace.screen.chrome.update()

    @property
    def is_free(self) -> bool:
        """Whether a prompt can open without interrupting the user.

        A prompt may appear long after the key press that caused it. If the user has since gone to another page or
        cluster, or started typing, this is false.
        """
        workspace, origin = self.workspace, KEY_ORIGIN.get()
        if not workspace.on_screen or workspace.input_has_focus or workspace.shells.is_busy:
            return False
        if origin is None:
            return True
        previous, current = origin.location, workspace.nav.location
        if (previous.view, previous.scope, previous.argument) != (current.view, current.scope, current.argument):
            return False
        return not workspace.page.typing or workspace.input_guard.count == origin.number

    def on_questions_changed(self) -> None:
        """Opens the dialog for a new SSH prompt if the user expects one, such as after asking to connect to a node."""
        if not self.workspace.on_screen:
            self.workspace.screen.chrome.header()
            return
        new = [question for question in self.waiting if question not in self._seen]
        self._seen = set(self.waiting)
        self.workspace.dialog.redraw()
        if self.workspace.dialog.content is None and not self.workspace.input_has_focus:
            for question in new:
                if self._is_expected(question):
                    self._open_login(question, unsolicited=True)
                    return

    def on_nodes_changed(self) -> None:
        """Opens a pending SSH prompt, such as for a password, if the user just asked to connect to its node."""
        if self.workspace.dialog.content is None and self._requested_nodes and not self.workspace.input_has_focus:
            now = asyncio.get_running_loop().time()
            self._requested_nodes = {node: end for node, end in self._requested_nodes.items() if end > now}
            for node_id in self._requested_nodes:
                question = self._question_for(node_id)
                if question is not None:
                    self._open_login(question, unsolicited=True)
                    return

    def answer(self, question: Question, text: str | None) -> None:
        """Submits the user's reply to an SSH login prompt, such as a password. ``None`` cancels the prompt."""
        self._last_answered = (
            (question.key, asyncio.get_running_loop().time() + REQUEST_WINDOW) if text is not None else None
        )
        self.workspace.dialog.close()
        if self._queue is not None:
            self._queue.answer(question, text)
        if text is None:
            self._requested_nodes.clear()

    def postpone(self) -> None:
        """Closes the SSH login dialog without answering it, so that the user can answer later.

        Also cancels any shell that is waiting for the login.
        """
        self._requested_nodes.clear()
        self.workspace.dialog.close()
        self.workspace.shells.cancel()

    def _question_for(self, node_id: str) -> Question | None:
        status = self.ctx.access_status.get(node_id)
        if node_id in self._unless_blocked and status is not None and (status.obstacle or status.relay):
            return None
        question = question_of(status, self.ctx)
        return question if question in self.waiting else None

    def _is_expected(self, question: Question) -> bool:
        now = asyncio.get_running_loop().time()
        if self._last_answered is not None and self._last_answered[0] == question.key and self._last_answered[1] > now:
            return True
        if self.ctx.snapshot.engine is None:
            return True  # there is nothing else to show until the first engine responds
        if self.workspace.typed_ahead.active and question not in held_questions(self.workspace.render_context()):
            return True  # the shell being opened may need this login, and all keys are buffered for that shell
        if self.workspace.page.expects_question(question):
            return True
        return any(self._question_for(node) == question for node, end in self._requested_nodes.items() if end > now)

    def _open_login(self, question: Question, *, unsolicited: bool = False) -> None:
        from tui.app.questions import SecretDialog, UnknownHostKeyDialog

        dialog = UnknownHostKeyDialog if question.kind == "host key" else SecretDialog
        self._open(dialog(self, question), unsolicited=unsolicited)

    def _open(self, question: Dialog, *, unsolicited: bool = False) -> None:
        """Opens and focuses a prompt.

        ``unsolicited`` means that the user may not expect it. Keys are then ignored until the user pauses typing, so
        that the prompt is not answered by accident.
        """
        progress = self.workspace.prompt_pane.prompt
        if progress is not None and not progress.takes_keys:
            self.workspace.close_dialog(progress)  # the progress message would take the esc meant for the question
        self.workspace.open_dialog(question)
        if unsolicited:
            self.workspace.input_guard.interrupt()
