"""Holds SSH login prompts, such as password requests, until the user chooses to answer them.

dnet-tui connects to nodes in the background, so a prompt can arrive at any time. Showing it immediately would interrupt
the user.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from backends.model.access.questions import Question


class QuestionQueue:
    """Holds SSH login prompts until the user answers them in the UI. Implements the ``Questions`` protocol."""

    def __init__(self) -> None:
        self._open: dict[Question, asyncio.Future[str | None]] = {}
        self.on_change: Callable[[], None] = lambda: None
        """Called whenever ``waiting`` has changed; the screen sets it."""

    @property
    def waiting(self) -> tuple[Question, ...]:
        """The unanswered SSH login prompts, oldest first."""
        return tuple(self._open)

    async def ask(self, question: Question) -> str | None:
        """Queues a question for the user and waits for the answer. Cancelling the call removes the question."""
        answer: asyncio.Future[str | None] = asyncio.get_running_loop().create_future()
        self._open[question] = answer
        self.on_change()
        try:
            return await answer
        finally:
            self._open.pop(question, None)
            self.on_change()

    def answer(self, question: Question, text: str | None) -> None:
        """Answers an SSH login question; ``None`` declines it.

        Does nothing if the question is no longer waiting for an answer.
        """
        answer = self._open.get(question)
        if answer is not None and not answer.done():
            answer.set_result(text)
