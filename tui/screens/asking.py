"""Questions to the user: one that came by itself waits for a key, one that the user caused opens at once."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING

from msgspec import Struct

from tui.details.machines.reach import question_of
from tui.frame.hearing import CAUSE, Cause
from tui.frame.questions import QuestionDesk
from tui.screens.box import Content
from tui.screens.prompt import Asked
from tui.screens.protocol import ScreenUi
from tui.tables.spec import Moment

if TYPE_CHECKING:
    from backends.ssh.questions import Question

#: Seconds for which a question counts as asked for after a key that connects to its node.
ASKED_FOR = 60.0


class Late(Struct, frozen=True, eq=False):
    """A question that came when its keys were wanted elsewhere."""

    question: Asked | Content
    drop: Callable[[], None]
    """Called where it is never opened."""

    @property
    def title(self) -> str:
        """Its question."""
        return self.question.title()


class Asking:
    """Belongs to one main screen."""

    def __init__(self, screen: ScreenUi) -> None:
        self.screen = screen
        self.late: list[Late] = []
        self._caused: dict[str, float] = {}
        """Node ids that the user has asked for, with when that ends to count."""
        self._again: tuple[object, float] | None = None
        """The question answered last: asked once more at once, it is the same conversation."""
        self._seen: set[Question] = set()

    @property
    def desk(self) -> QuestionDesk | None:
        """Desk where questions wait."""
        return self.screen.session.desk

    @property
    def waiting(self) -> tuple[Question, ...]:
        """Open questions in the order they came."""
        return self.desk.waiting if self.desk is not None else ()

    @property
    def moment(self) -> Moment:
        """State of the cluster now."""
        return self.screen.moment

    @property
    def active(self) -> bool:
        """Tells whether the box has the keys."""
        return self.screen.box.active

    def cause(self, node_id: str) -> None:
        """The user wants this node: a question that comes of it opens at once."""
        self._caused[node_id] = asyncio.get_running_loop().time() + ASKED_FOR
        question = self._of(node_id)
        if question is not None:
            self._open_login(question)

    def done(self, node_id: str) -> None:
        """The node has been connected to, or not."""
        self._caused.pop(node_id, None)

    def next(self) -> None:
        """Opens the first question that waits, or gives its box the keys."""
        box = self.screen.box
        if box.content is not None and not box.active:
            box.activate(True)
        elif self.late:
            late = self.late.pop(0)
            self._count()
            self._open(late.question)
        elif self.waiting:
            self._open_login(self.waiting[0])
        else:
            self.screen.hint("no question waits")

    def offer(self, question: Asked | Content, drop: Callable[[], None] = lambda: None) -> None:
        """Opens a question that comes of a key of some time ago; where something else was begun since, it waits.
        ``drop`` is called where it is never opened."""
        screen = self.screen
        if self.is_free:
            self._open(question, unasked=True)
            return
        self.late.append(Late(question, drop))
        self._count()
        key = screen.keymap.key("question.open")
        screen.hint(f"{question.title().rstrip('?')}: waits for your answer, {key} opens it")

    def reopen(self, text: str, refused: str) -> None:
        """Puts a ``:`` line that was refused back, with the reason; only says it where something else was begun."""
        if text and self.is_free:
            self.screen.command.open(text, refused=refused)
            self.screen.hearing.interrupt()
        else:
            self.screen.say(refused, bad=True)

    async def confirmed(self, question: Callable[[Callable[[bool], None]], Asked | Content]) -> bool:
        """Offers a question, made with what hears its answer, and waits for that. Another session that takes the
        screen is a no."""
        answer: asyncio.Future[tuple[bool, Cause | None]] = asyncio.get_running_loop().create_future()

        def hear(yes: bool) -> None:
            if not answer.done():
                answer.set_result((yes, CAUSE.get()))

        self.offer(question(hear), lambda: hear(False))
        yes, cause = await answer
        CAUSE.set(cause)  # whatever follows was caused by the key that answered
        return yes

    def forget(self) -> None:
        """Another session is shown: what was to be changed in this one is not asked about there."""
        late, self.late = self.late, []
        for one in late:
            one.drop()

    def _count(self) -> None:
        screen = self.screen
        screen.moment = replace(screen.moment, asked=tuple(one.title for one in self.late))
        screen.chrome.update(screen.moment)

    @property
    def is_free(self) -> bool:
        """Tells whether nothing else was begun since the key that caused this."""
        screen, cause = self.screen, CAUSE.get()
        if screen.has_keys_elsewhere or screen.opening_shell:
            return False
        if cause is None:
            return True
        there, here = cause.place, screen.past.place
        if (there.view, there.scope, there.argument) != (here.view, here.scope, here.argument):
            return False
        return not screen.page.typing or screen.hearing.count == cause.number

    def told(self) -> None:
        """Questions came or went."""
        new = [question for question in self.waiting if question not in self._seen]
        self._seen = set(self.waiting)
        self.screen.box.again()
        if self.screen.box.content is None and not self.screen.has_keys_elsewhere:
            for question in new:
                if self._wanted(question):
                    self._open_login(question, unasked=True)
                    return

    def looked(self) -> None:
        """A new state of the nodes: only it tells which node a question is of."""
        if self.screen.box.content is None and self._caused and not self.screen.has_keys_elsewhere:
            now = asyncio.get_running_loop().time()
            self._caused = {node: end for node, end in self._caused.items() if end > now}
            for node_id in self._caused:
                question = self._of(node_id)
                if question is not None:
                    self._open_login(question, unasked=True)
                    return

    def answer(self, question: Question, text: str | None) -> None:
        """Gives an answer; ``None`` for no."""
        self._again = (question.key, asyncio.get_running_loop().time() + ASKED_FOR) if text is not None else None
        self.screen.box.close()
        if self.desk is not None:
            self.desk.answer(question, text)
        if text is None:
            self._caused.clear()

    def later(self) -> None:
        """The question goes on waiting; nothing is waited for on its account."""
        self._caused.clear()
        self.screen.box.close()
        self.screen.give_up_entering()

    def _of(self, node_id: str) -> Question | None:
        question = question_of(self.moment.reach.get(node_id), self.moment)
        return question if question in self.waiting else None

    def _wanted(self, question: Question) -> bool:
        now = asyncio.get_running_loop().time()
        if self._again is not None and self._again[0] == question.key and self._again[1] > now:
            return True
        if self.moment.snapshot.engine is None:
            return True  # nothing else can be looked at before the first engine answers
        if self.screen.typed_ahead.on:
            return True  # a shell may wait for it, and the key that opens questions is text for that
        if self.screen.page.causes(question):
            return True
        return any(self._of(node) == question for node, end in self._caused.items() if end > now)

    def _open_login(self, question: Question, *, unasked: bool = False) -> None:
        from tui.screens.questions import content_of

        self._open(content_of(self, question), unasked=unasked)

    def _open(self, question: Asked | Content, *, unasked: bool = False) -> None:
        """Gives a question the keys; one that comes ``unasked`` hears none that are on their way to something else."""
        if isinstance(question, Asked):
            self.screen.prompt_pane.open(question)
        else:
            self.screen.box.open(question)
        if unasked:
            self.screen.hearing.interrupt()
