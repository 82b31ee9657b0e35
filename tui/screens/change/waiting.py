"""Shows progress messages while a docker command is being prepared, or is waiting for the engine's response."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Sequence
from typing import Any, Protocol

from backends.change.request import OWN_PROGRAM, Request, redacted_line
from backends.change.verbs import verb_of
from backends.util.wording import listing
from tui.screens.change.active import ActiveChanges, SentChange
from tui.screens.dialog import OverlayUi
from tui.screens.prompt import Prompt, PromptPane
from tui.screens.protocol import PageUi
from tui.text.fit import cut_line, width
from tui.text.names import shorten_name
from tui.text.span import Line, line
from tui.views.render import RenderContext

#: Seconds before the waiting prompt appears, so that fast responses show nothing.
SHOWN_AFTER = 0.1
#: Seconds between reminders that the engine has not responded.
_REMINDER_INTERVAL = 3


class WaitingUi(PageUi, OverlayUi, Protocol):
    prompt_pane: PromptPane


class PlanningCancelled(Exception):
    """Raised if the user cancels while a docker command is being prepared, before it has changed anything."""


class WaitingForPlan(Prompt):
    """Progress prompt shown while dnet-tui works out what a docker command will do.

    It takes no input, so keys still go to the page behind it.
    """

    takes_keys = False

    def __init__(self, ui: WaitingUi, request: Request, underway: ActiveChanges) -> None:
        self._ui, self._underway = ui, underway
        words = [word for word in verb_of(request).words if word != OWN_PROGRAM]
        self._title = " ".join(words).capitalize()
        self._names = listing(request.subjects) or words[0]
        self.status = redacted_line(request)
        self._started = asyncio.get_running_loop().time()
        self._work: asyncio.Future[Any] | None = None
        self._cancelled = False

    async def result[T](self, work: Awaitable[T]) -> T:
        """Awaits ``work``, and shows this prompt if it takes a while.

        Raises ``PlanningCancelled`` if the user cancels.
        """
        self._work = future = asyncio.ensure_future(work)
        self._underway.planned.append(self)
        showing = self._ui.start_task(self._show(), "waiting")
        try:
            value: T = await future
            return value
        except asyncio.CancelledError:
            future.cancel()
            if self._cancelled:
                raise PlanningCancelled from None
            raise
        finally:
            showing.cancel()
            self._underway.planned.remove(self)
            self._ui.close_dialog(self)

    async def _show(self) -> None:
        await asyncio.sleep(SHOWN_AFTER)
        ui, pane = self._ui, self._ui.prompt_pane
        while True:
            if pane.prompt is self:
                pane.redraw()
            elif pane.is_open or ui.dialog.has_keys:
                # Do not displace an open prompt or command line.
                ui.hint(f"querying the engine for {shorten_name(self._names, 30)} … {self._seconds} s")
            else:
                pane.open(self)
            await asyncio.sleep(1.0)

    @property
    def _seconds(self) -> int:
        return int(asyncio.get_running_loop().time() - self._started)

    def title(self) -> str:
        return self._title

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        room = max(10, cells - len("querying the engine for  … 9999 s"))
        names = shorten_name(self._names, room)
        row = line(("querying the engine for ", "muted"), (names, "strong"), (f" … {self._seconds} s", ""))
        return (row, cut_line(line(("Nothing has been sent.", "muted")), cells))

    def on_button(self, act: str) -> None:
        self._cancelled = True
        if self._work is not None:
            self._work.cancel()


async def show_pending(ui: WaitingUi, change: SentChange, *, takes_time: bool) -> None:
    """Keeps showing how long a docker command has been pending, until cancelled.

    A typical message is ``sent, no response for 5 s``. ``takes_time`` is true for a command that is expected to be
    slow. The message then says ``running`` instead of ``no response``.
    """
    state = "running" if takes_time else "no response"
    seconds = 0
    while True:
        if not change.awaiting_answer and not change.status:
            ui.hint(f"{change.title}: sent" + (f", {state} for {seconds} s" if seconds else ""))
        elif change.all_or_none and not change.awaiting_answer:
            ui.hint(f"{seconds} s, {change.status}")
        await asyncio.sleep(_REMINDER_INTERVAL)
        seconds += _REMINDER_INTERVAL


def status_row(text: str, title: str, name: str, cells: int, *, rollout: bool) -> str:
    """Returns the one-line progress message of a running docker command.

    ``text`` is the status. ``title`` is put in front, unless the status already mentions ``name``, the object being
    changed. If ``rollout`` is true, ``see :rollouts`` is appended if there is room.
    """
    named = text if name and name in text else f"{title}: {text}"
    more = f"{named.rstrip('.')}; see :rollouts"
    return more if rollout and width(more) + 2 <= cells else named
