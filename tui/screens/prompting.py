"""Decides when prompts open: those the user triggered open at once, unsolicited ones wait for a key."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING

from msgspec import Struct

from tui.details.machines.reach import question_of
from tui.frame.input_guard import KEY_ORIGIN, KeyOrigin
from tui.frame.questions import QuestionQueue
from tui.screens.dialog import Dialog
from tui.screens.prompt import Prompt
from tui.screens.protocol import ScreenUi
from tui.tables.spec import RenderContext

if TYPE_CHECKING:
    from backends.ssh.questions import Question

#: Seconds after a key that connects to a node during which its login prompts count as triggered by the user.
REQUEST_WINDOW = 60.0


class DeferredPrompt(Struct, frozen=True, eq=False):
    """A prompt that arrived while the keyboard was in use elsewhere."""

    question: Prompt | Dialog
    drop: Callable[[], None]
    """Called if the prompt is discarded without being opened."""

    @property
    def title(self) -> str:
        return self.question.title()


class PromptScheduler:
    """Opens or defers the prompts of the main screen."""

    def __init__(self, screen: ScreenUi) -> None:
        self.screen = screen
        self.deferred: list[DeferredPrompt] = []
        self._requested_nodes: dict[str, float] = {}
        """Nodes that the user asked to connect to: node ID to expiry time."""
        self._last_answered: tuple[object, float] | None = None
        """Key and expiry time of the last answered question. If it is repeated promptly, it opens at once."""
        self._seen: set[Question] = set()

    @property
    def queue(self) -> QuestionQueue | None:
        """The session's queue of login questions."""
        return self.screen.session.question_queue

    @property
    def waiting(self) -> tuple[Question, ...]:
        """Pending login questions, oldest first."""
        return self.queue.waiting if self.queue is not None else ()

    @property
    def ctx(self) -> RenderContext:
        """The screen's current render context."""
        return self.screen.ctx

    @property
    def active(self) -> bool:
        """Whether the dialog has the focus."""
        return self.screen.dialog.active

    def expect_login(self, node_id: str) -> None:
        """Records that the user is connecting to a node, so that its login prompts open at once."""
        self._requested_nodes[node_id] = asyncio.get_running_loop().time() + REQUEST_WINDOW
        question = self._question_for(node_id)
        if question is not None:
            self._open_login(question)

    def done(self, node_id: str) -> None:
        """Records that the connection attempt to a node has ended."""
        self._requested_nodes.pop(node_id, None)

    def open_next(self) -> None:
        """Opens the first pending prompt, or focuses the open dialog."""
        dialog = self.screen.dialog
        if dialog.content is not None and not dialog.active:
            dialog.activate(True)
        elif self.deferred:
            deferred = self.deferred.pop(0)
            self._update_header()
            self._open(deferred.question)
        elif self.waiting:
            self._open_login(self.waiting[0])
        else:
            self.screen.hint("no question waits")

    def offer(self, question: Prompt | Dialog, drop: Callable[[], None] = lambda: None) -> None:
        """Opens a prompt that results from an earlier key press, or defers it if the user has moved on.

        ``drop`` is called if it is never opened.
        """
        screen = self.screen
        if self.is_free:
            self._open(question, unsolicited=True)
            return
        self.deferred.append(DeferredPrompt(question, drop))
        self._update_header()
        key = screen.keymap.key("question.open")
        screen.hint(f"{question.title().rstrip('?')}: waits for your answer, {key} opens it")

    def reopen(self, text: str, refused: str) -> None:
        """Reopens a rejected ``:`` line with the reason. If the user has moved on, only shows the reason."""
        if text and self.is_free:
            self.screen.command.open(text, refused=refused)
            self.screen.input_guard.interrupt()
        else:
            self.screen.show_message(refused, bad=True)

    async def confirmed(self, question: Callable[[Callable[[bool], None]], Prompt | Dialog]) -> bool:
        """Offers the prompt that ``question`` builds from an answer callback, and waits for the answer.

        Switching sessions counts as no.
        """
        answer: asyncio.Future[tuple[bool, KeyOrigin | None]] = asyncio.get_running_loop().create_future()

        def on_answer(yes: bool) -> None:
            if not answer.done():
                answer.set_result((yes, KEY_ORIGIN.get()))

        self.offer(question(on_answer), lambda: on_answer(False))
        yes, origin = await answer
        KEY_ORIGIN.set(origin)  # whatever follows was caused by the key that answered
        return yes

    def discard_deferred(self) -> None:
        """Drops the deferred prompts, so that they do not carry over to another session."""
        late, self.deferred = self.deferred, []
        for prompt in late:
            prompt.drop()

    def _update_header(self) -> None:
        screen = self.screen
        screen.ctx = replace(screen.ctx, pending_confirmations=tuple(one.title for one in self.deferred))
        screen.chrome.update(screen.ctx)

    @property
    def is_free(self) -> bool:
        """Whether the user has started nothing else since the key press that led here."""
        screen, origin = self.screen, KEY_ORIGIN.get()
        if screen.has_keys_elsewhere or screen.opening_shell:
            return False
        if origin is None:
            return True
        previous, current = origin.location, screen.nav.location
        if (previous.view, previous.scope, previous.argument) != (current.view, current.scope, current.argument):
            return False
        return not screen.page.typing or screen.input_guard.count == origin.number

    def on_questions_changed(self) -> None:
        """Opens a new login question if the user is waiting for it."""
        new = [question for question in self.waiting if question not in self._seen]
        self._seen = set(self.waiting)
        self.screen.dialog.redraw()
        if self.screen.dialog.content is None and not self.screen.has_keys_elsewhere:
            for question in new:
                if self._is_expected(question):
                    self._open_login(question, unsolicited=True)
                    return

    def on_nodes_changed(self) -> None:
        """Opens the login prompt of a requested node. Only the node state links a question to its node."""
        if self.screen.dialog.content is None and self._requested_nodes and not self.screen.has_keys_elsewhere:
            now = asyncio.get_running_loop().time()
            self._requested_nodes = {node: end for node, end in self._requested_nodes.items() if end > now}
            for node_id in self._requested_nodes:
                question = self._question_for(node_id)
                if question is not None:
                    self._open_login(question, unsolicited=True)
                    return

    def answer(self, question: Question, text: str | None) -> None:
        """Answers a login question; ``None`` declines it."""
        self._last_answered = (
            (question.key, asyncio.get_running_loop().time() + REQUEST_WINDOW) if text is not None else None
        )
        self.screen.dialog.close()
        if self.queue is not None:
            self.queue.answer(question, text)
        if text is None:
            self._requested_nodes.clear()

    def postpone(self) -> None:
        """Closes the dialog but leaves its question pending, and stops waiting for the login."""
        self._requested_nodes.clear()
        self.screen.dialog.close()
        self.screen.cancel_shell()

    def _question_for(self, node_id: str) -> Question | None:
        question = question_of(self.ctx.reach.get(node_id), self.ctx)
        return question if question in self.waiting else None

    def _is_expected(self, question: Question) -> bool:
        now = asyncio.get_running_loop().time()
        if self._last_answered is not None and self._last_answered[0] == question.key and self._last_answered[1] > now:
            return True
        if self.ctx.snapshot.engine is None:
            return True  # there is nothing else to show until the first engine responds
        if self.screen.typed_ahead.active:
            return True  # a shell may be waiting for it, and would receive the key that opens prompts as text
        if self.screen.page.expects_question(question):
            return True
        return any(self._question_for(node) == question for node, end in self._requested_nodes.items() if end > now)

    def _open_login(self, question: Question, *, unsolicited: bool = False) -> None:
        from tui.screens.questions import dialog_for

        self._open(dialog_for(self, question), unsolicited=unsolicited)

    def _open(self, question: Prompt | Dialog, *, unsolicited: bool = False) -> None:
        """Opens and focuses a prompt. An ``unsolicited`` one ignores keys that were typed for something else."""
        if isinstance(question, Prompt):
            self.screen.prompt_pane.open(question)
        else:
            self.screen.dialog.open(question)
        if unsolicited:
            self.screen.input_guard.interrupt()
