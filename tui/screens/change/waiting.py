"""Rows that are shown while an engine does not answer."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Sequence
from typing import Any, TypeVar

from backends.change.line import redacted_line
from backends.change.request import Request
from backends.change.verbs import verb_of
from backends.state.wording import listing
from tui.screens.change.quitting import ActiveChanges, SentChange
from tui.screens.prompt import Prompt
from tui.screens.protocol import ScreenUi
from tui.text.fit import cut_line, cut_text, width
from tui.text.span import Line, line

T = TypeVar("T")

#: Seconds after which it is shown that the engine is being asked: an answer that comes sooner needs no row.
SHOWN_AFTER = 0.1
#: Seconds after which it is said once more that the engine has not answered.
_REMINDER_INTERVAL = 3


class PlanningCancelled(Exception):
    """The user did not want to wait any more; nothing was sent."""


class WaitingForPlan(Prompt):
    """The engine is being asked what a change would do. Keys go on to the page: nothing is asked of the user."""

    takes_keys = False

    def __init__(self, screen: ScreenUi, request: Request, underway: ActiveChanges) -> None:
        self._screen, self._session, self._underway = screen, screen.session, underway
        words = verb_of(request).words
        self._title = " ".join(words).capitalize()
        self._names = listing(request.subjects) or words[0]
        self.line = redacted_line(request)
        self._started = asyncio.get_running_loop().time()
        self._work: asyncio.Future[Any] | None = None
        self._cancelled = False

    async def result(self, work: Awaitable[T]) -> T:
        """The answer; raises ``GivenUp`` where the user gave up or another engine is shown by now, and whatever the
        work raises."""
        self._work = future = asyncio.ensure_future(work)
        self._underway.planned.append(self)
        showing = self._screen.start_task(self._show(), "waiting")
        try:
            value: T = await future
            if self._screen.session is not self._session:
                raise PlanningCancelled
            return value
        except asyncio.CancelledError:
            future.cancel()
            if self._cancelled:
                raise PlanningCancelled from None
            raise
        finally:
            showing.cancel()
            self._underway.planned.remove(self)
            if self._screen.prompt_pane.prompt is self:
                self._screen.prompt_pane.close()

    async def _show(self) -> None:
        await asyncio.sleep(SHOWN_AFTER)
        screen, pane = self._screen, self._screen.prompt_pane
        while True:
            if screen.session is not self._session:
                self.on_dismiss()
            elif pane.prompt is self:
                pane.redraw()
            elif pane.is_open or screen.dialog.has_keys:
                # An open question or line keeps its rows and its keys.
                screen.hint(f"asking the engine for {cut_text(self._names, 30, 'm')} … {self._seconds} s")
            else:
                pane.open(self)
            await asyncio.sleep(1.0)

    @property
    def _seconds(self) -> int:
        return int(asyncio.get_running_loop().time() - self._started)

    def title(self) -> str:
        return self._title

    def right(self) -> str:
        return self.line

    def rows(self, cells: int) -> Sequence[Line]:
        room = max(10, cells - len("asking the engine for  … 9999 s"))
        names = cut_text(self._names, room, "m")
        row = line(("asking the engine for ", "muted"), (names, "strong"), (f" … {self._seconds} s", ""))
        return (row, cut_line(line(("Nothing has been sent.", "muted")), cells))

    def escape_label(self) -> str:
        return "gives up"

    def on_dismiss(self) -> None:
        self._cancelled = True
        if self._work is not None:
            self._work.cancel()


async def show_pending(screen: ScreenUi, change: SentChange, *, takes_time: bool) -> None:
    """Says that a change was sent, for as long as the engine says nothing; ends by being cancelled. One that
    ``takes_time`` is answered only when it is done; one of several parts says again and again how it stands."""
    state = "under way" if takes_time else "no answer"
    seconds = 0
    while True:
        if not change.awaiting_answer and not change.status:
            screen.hint(f"{change.title}: sent" + (f", {state} for {seconds} s" if seconds else ""))
        elif change.all_or_none and not change.awaiting_answer:
            screen.hint(f"{seconds} s, {change.status}")
        await asyncio.sleep(_REMINDER_INTERVAL)
        seconds += _REMINDER_INTERVAL


def status_row(text: str, title: str, name: str, cells: int, *, rollout: bool) -> str:
    """The status of a change in one row that begins with its object: ``title`` stands before a text that lacks
    ``name``. Of a ``rollout`` it says where more is to be seen, if that fits into ``cells``."""
    named = text if name and name in text else f"{title}: {text}"
    more = f"{named.rstrip('.')}; :rollouts shows it"
    return more if rollout and width(more) + 2 <= cells else named
