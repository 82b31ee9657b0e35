"""Asks before quitting or closing a cluster, if that would end unfinished work."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from backends.util.wording import plural
from tui.screens.yes_no import YesNo
from tui.text.fit import wrap
from tui.text.span import Line
from tui.text.symbols import sym
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from tui.app.workspace import Workspace

#: Maximum number of rows listing changes.
_MAX_ROWS = 5


def confirm_leaving(
    workspace: Workspace, ending: Sequence[Workspace], leave: Callable[[], None], *, quitting: bool
) -> None:
    """Quits dnet-tui or closes clusters, asking the user first if that would end unfinished work.

    ``ending`` holds the clusters that will be closed. The ``leave`` callback does the actual quitting or closing.
    ``workspace`` is the cluster on screen, where the prompt appears.
    """
    if isinstance(workspace.prompt_pane.prompt, LeavePrompt):
        workspace.hint(f"y: {workspace.prompt_pane.prompt.verb.lower()}; n or esc: stay")
        return
    sent: list[str] = []
    dropped: list[str] = []
    running: list[str] = []
    for closing in ending:
        for shell in closing.shells.open:
            if shell.is_in_use:
                fate = "will be closed" if shell.one_off is None else "will be closed, and the copy removed"
                running.append(closing.labelled(f"The shell {shell.target.where} {fate}."))
        own_sent, own_dropped = _unfinished(closing)
        if not (quitting and closing.on_screen) and closing.parts.forward_count:
            running.append(closing.labelled(f"{plural(closing.parts.forward_count, 'port forward')} will be stopped."))
        sent += map(closing.labelled, own_sent) if quitting else own_sent
        dropped += map(closing.labelled, own_dropped) if quitting else own_dropped
    if not (sent or dropped or running):
        leave()
        return
    # Cancel the changes that are still being planned, because their confirmation would replace this prompt.
    for waiting in tuple(workspace.active_changes.planned):
        waiting.on_button("cancel")
    workspace.command.close()
    workspace.prompt_pane.open(LeavePrompt(workspace, "Quit" if quitting else "Close", sent, dropped, leave, running))


def _unfinished(workspace: Workspace) -> tuple[list[str], list[str]]:
    """Returns two lists of warnings to show before a cluster is closed.

    The first is about changes that were already sent to the engine. The second is about work that would be dropped,
    such as an unsent form or a running file copy.
    """
    sent, dropped = workspace.active_changes.messages(workspace.joining())
    dropped += filter(None, [workspace.pages.page.unsent_warning])
    copies = workspace.parts.running_copies
    dropped += [f"{copy.label}: the copy will be cancelled and its partial data removed." for copy in copies]
    unanswered = [queued.question for queued in workspace.prompts.deferred]
    if not workspace.on_screen:
        unanswered += filter(None, (workspace.prompt_pane.prompt, workspace.dialog.content))
    dropped += [
        f"{confirmation.title().rstrip('?')}: awaiting confirmation; nothing was sent."
        for confirmation in unanswered
        if confirmation not in workspace.active_changes.planned
    ]
    return sent, dropped


class LeavePrompt(YesNo):
    cancel_label = "Stay"

    def __init__(
        self,
        workspace: Workspace,
        verb: str,
        sent: Sequence[str],
        dropped: Sequence[str],
        leave: Callable[[], None],
        running: Sequence[str] = (),
    ) -> None:
        super().__init__(workspace, "", (), verb.lower(), lambda yes: leave() if yes else None)
        self.verb, self.names_cluster = verb, verb != "Quit"
        self._sent, self._dropped, self._running = sent, dropped, running

    def title(self) -> str:
        if not self._sent:
            return f"{self.verb}? Nothing was sent" if self._dropped else f"{self.verb}?"
        changes = "A change is" if len(self._sent) == 1 else f"{len(self._sent)} changes are"
        return f"{self.verb}? {changes} in progress"

    def body(self, ctx: RenderContext, cells: int) -> Sequence[Line]:
        texts = [(f"{sym('changing')} {text}", "") for text in self._sent]
        texts += [(text, "muted") for text in (*self._dropped, *self._running)]
        out: list[Line] = []
        for shown, (text, style) in enumerate(texts):
            rows, left = wrap(text, cells, limit=2), len(texts) - shown
            if len(out) + len(rows) + (left > 1) > _MAX_ROWS:
                return [*out, ((f"… and {left} more; see :journal and :sessions", "muted"),)]
            out += [((row, style),) for row in rows]
        return out
