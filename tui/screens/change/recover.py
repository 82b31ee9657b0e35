"""Asks the user whether to finish, undo or discard a multi-step change to the swarm that was interrupted.

The user must confirm the choice before it takes effect.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from backends.change.run.interrupted import Unfinished, discard, find_unfinished
from backends.change.run.unfinished import InUse, folder_of, path_of
from backends.model import LinkState
from backends.util import folders
from backends.util.wording import duration
from tui.screens.change.protocol import ChangeDialogUi
from tui.screens.prompt import Prompt
from tui.screens.yes_no import YesNo
from tui.text.fit import wrap
from tui.text.span import Line
from tui.views.render import RenderContext

#: Seconds between checks for whether the engine has responded.
_POLL_INTERVAL = 0.5


async def offer_recovery(ui: ChangeDialogUi, *, explicit: bool) -> None:
    """Asks the user whether to finish, undo or discard each interrupted sequence of docker commands.

    Only sequences for the current cluster are offered, newest first. ``explicit`` means that the user asked for this,
    so a message is shown even if there is nothing to recover.
    """
    session, flow = ui.session, ui.parts.change_flow
    while (snapshot := session.cluster.snapshot).link.state is not LinkState.LIVE or snapshot.engine is None:
        if explicit:
            ui.hint("the engine is not responding")
            return
        await asyncio.sleep(_POLL_INTERVAL)
    changes, unreadable = await find_unfinished(flow.changer)
    if folder := folder_of(flow.changer.journal):
        ui.parts.unfinished = {path_of(change.record, folder): change.record.title for change in changes}
        ui.redraw()
    if unreadable:
        path = folders.abbreviate(str(unreadable[0]))
        ui.show_message(f"{path} is corrupt, or was written by another user or a newer dnet-tui.", bad=True)
    elif explicit and not changes:
        ui.hint("no unfinished changes")
    if changes and session.readonly:
        ui.show_toast(f"{changes[-1].record.title} is partly applied; recover it from a session that is not read-only.")
    elif changes:
        ui.prompts.offer(RecoveryPrompt(ui, changes))


class RecoveryPrompt(Prompt):
    """Prompt that offers to finish, undo or discard an interrupted multi-step change.

    The prompt itself sends no API request. Choosing to finish or undo first shows what will be sent.
    """

    escape_label = "later"

    def __init__(self, ui: ChangeDialogUi, changes: Sequence[Unfinished]) -> None:
        self._ui, self._changes, self._at = ui, changes, len(changes) - 1
        self._flow = ui.parts.change_flow

    @property
    def _change(self) -> Unfinished:
        return self._changes[self._at]

    def title(self) -> str:
        return f"Unfinished: {self._change.record.title}"

    def note(self) -> str:
        return f"{len(self._changes) - self._at} of {len(self._changes)}" if len(self._changes) > 1 else ""

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        age = duration(max(1.0, self._ui.session.clock() - self._change.record.time))
        text = f"Started {age} ago and interrupted: {self._change.summary}"
        return [
            *(((row, ""),) for row in wrap(text, cells, limit=4)),
            (("Finishing or undoing shows a plan first. :recover reopens this prompt.", "muted"),),
        ]

    def keys(self) -> Sequence[tuple[str, str]]:
        others = (("tab", "next"),) if len(self._changes) > 1 else ()
        return (("f", "finish"), ("u", "undo"), ("d", "discard"), *others)

    def press(self, key: str, character: str | None) -> None:
        ui = self._ui
        if key == "tab":
            self._at = (self._at - 1) % len(self._changes)
        elif key == "n":
            ui.close_dialog(self)
        elif key in ("f", "u"):
            request = self._change.request(undo=key == "u")
            if isinstance(request, str):
                ui.show_message(request, bad=True)
            else:
                ui.close_dialog(self)
                self._flow.request(request, ())
        elif key == "d":
            message = "The cluster stays partly changed, and recovery will not be offered again."
            title = f"Discard the record of {self._change.record.title}?"
            ui.open_dialog(YesNo(ui, title, (message,), "discard", self._discard))
        else:
            # The user is probably typing text meant for something else. An "f" or "d" in it must not count as a choice.
            ui.input_guard.interrupt()
            ui.hint("f: finish; u: undo; esc: decide later")

    def _discard(self, yes: bool) -> None:
        try:
            if yes:
                discard(self._flow.changer, self._change)
                self._ui.redraw()
                self._ui.show_message("Record discarded; applied steps were not undone")
        except InUse as error:
            self._ui.show_message(str(error), bad=True)
