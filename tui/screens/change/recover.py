"""Asks the user whether to finish, undo or discard a multi-step change to the swarm that was interrupted.

The user must confirm the choice before it takes effect.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from backends import folders
from backends.change.run.recovery import Unfinished, discard, find_unfinished
from backends.change.run.unfinished import InUse
from backends.model import LinkState
from backends.state.wording import duration
from tui.render import RenderContext
from tui.screens.prompt import Prompt
from tui.screens.protocol import ScreenUi
from tui.screens.yes_no import YesNo
from tui.text.fit import wrap
from tui.text.span import Line

#: Seconds between checks for whether the engine has responded.
_POLL_INTERVAL = 0.5


async def offer_recovery(screen: ScreenUi, *, explicit: bool) -> None:
    """Asks the user whether to finish, undo or discard each interrupted sequence of docker commands.

    Only sequences for the current cluster are offered, newest first. ``explicit`` means that the user asked for this,
    so a message is shown even if there is nothing to recover.
    """
    session, flow = screen.session, screen.change_flow
    while (snapshot := session.cluster.snapshot).link.state is not LinkState.LIVE or snapshot.engine is None:
        if explicit or screen.session is not session:
            screen.hint("the engine does not respond" if explicit else "")
            return
        await asyncio.sleep(_POLL_INTERVAL)
    changes, unreadable = await find_unfinished(flow.changer)
    if screen.session is not session:
        return
    if unreadable:
        path = folders.abbreviate(str(unreadable[0]))
        screen.show_message(f"{path} is corrupt, or was written by another user or a newer dnet-tui.", bad=True)
    elif explicit and not changes:
        screen.hint("no unfinished changes")
    if changes and session.readonly:
        screen.show_toast(
            f"{changes[-1].record.title} is partly applied; recover it from a session that is not read-only."
        )
    elif changes:
        screen.prompts.offer(RecoveryPrompt(screen, changes))


class RecoveryPrompt(Prompt):
    """Prompt that offers to finish, undo or discard an interrupted multi-step change.

    The prompt itself sends no API request. Choosing to finish or undo first shows what will be sent.
    """

    escape_label = "later"

    def __init__(self, screen: ScreenUi, changes: Sequence[Unfinished]) -> None:
        self._screen, self._changes, self._at = screen, changes, len(changes) - 1
        self._flow = screen.change_flow

    @property
    def _change(self) -> Unfinished:
        return self._changes[self._at]

    def title(self) -> str:
        return f"Unfinished: {self._change.record.title}"

    def note(self) -> str:
        return f"{len(self._changes) - self._at} of {len(self._changes)}" if len(self._changes) > 1 else ""

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        age = duration(max(1.0, self._screen.session.clock() - self._change.record.time))
        text = f"Started {age} ago and interrupted: {self._change.summary}"
        return [
            *(((row, ""),) for row in wrap(text, cells, limit=4)),
            (("Finishing or undoing shows a plan first. :recover reopens this prompt.", "muted"),),
        ]

    def keys(self) -> Sequence[tuple[str, str]]:
        others = (("tab", "next"),) if len(self._changes) > 1 else ()
        return (("f", "finish"), ("u", "undo"), ("d", "discard"), *others)

    def press(self, key: str, character: str | None) -> None:
        screen = self._screen
        if key == "tab":
            self._at = (self._at - 1) % len(self._changes)
        elif key == "n":
            screen.prompt_pane.close()
        elif key in ("f", "u"):
            request = self._change.request(undo=key == "u")
            if isinstance(request, str):
                screen.show_message(request, bad=True)
            else:
                screen.prompt_pane.close()
                self._flow.request(request, ())
        elif key == "d":
            message = "The cluster stays partly changed, and recovery will not be offered again."
            title = f"Discard the record of {self._change.record.title}?"
            screen.prompt_pane.open(YesNo(screen, title, (message,), "discard", self._discard))
        else:
            # Any other key was meant for something else, and an "f" or "d" may follow.
            screen.input_guard.interrupt()
            screen.hint("f: finish; u: undo; esc: decide later")

    def _discard(self, yes: bool) -> None:
        try:
            if yes:
                discard(self._flow.changer, self._change)
                self._screen.show_message("Record discarded; applied steps were not undone")
        except InUse as error:
            self._screen.show_message(str(error), bad=True)
