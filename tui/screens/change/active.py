"""Tracks the docker commands in progress, and asks for confirmation before quitting while there are any.

After quitting, the user would not see their results.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from tui.look.symbols import sym
from tui.screens.protocol import ScreenUi
from tui.screens.yes_no import YesNo
from tui.text.fit import wrap
from tui.text.span import Line

if TYPE_CHECKING:
    from backends.change.run.watch import Goal
    from tui.screens.change.waiting import WaitingForPlan

#: Maximum number of rows listing changes.
_MAX_ROWS = 5


@dataclass(slots=True, eq=False)
class SentChange:
    """A docker command whose API requests are being sent, or whose result is still being awaited."""

    title: str
    task: asyncio.Task[object] | None
    """The asyncio task that sends and monitors the change."""
    goals: Sequence[Goal] = ()
    """The target states being monitored; set once the engine accepts the change."""
    status: str = ""
    accepted: bool = False
    """Whether the engine accepted the change."""
    awaiting_answer: bool = False
    """Whether the change is waiting for a further confirmation before it can be sent."""
    all_or_none: bool = False
    """Whether the change must be applied completely or not at all."""


@dataclass(slots=True)
class ActiveChanges:
    """The user's unfinished docker commands, tracked in order to warn about them on quit.

    Commands stay listed here even if the user switches to another Docker context.
    """

    sent: list[SentChange] = field(default_factory=list)
    planned: list[WaitingForPlan] = field(default_factory=list)

    def messages(self, joining: Sequence[str]) -> tuple[list[str], list[str]]:
        """Returns two lists of warnings to show before quitting. The first covers docker commands that were already
        sent to the engine, the second those that were not.

        ``joining`` names the hosts that are still joining the swarm.
        """
        from backends.change.run.shutdown import unfinished_titles

        half_done = unfinished_titles()
        sent, dropped = [], [f"{one.line}: not sent; will be discarded." for one in self.planned]
        for change in self.sent:
            if change.awaiting_answer:
                dropped.append(f"{change.title}: awaiting confirmation; nothing was sent.")
            elif change.title in half_done:
                sent.append(
                    f"{change.title}: partly applied. You can finish or undo it the next time you start dnet-tui."
                )
            elif change.accepted:
                status = f" ({change.status.rstrip('.')})" if change.status else ""
                sent.append(
                    f"{change.title}: accepted by the engine{status} and will continue; "
                    "the journal will show it as in progress."
                )
            else:
                sent.append(
                    f"{change.title}: sent, but no response yet; the engine may still apply it, "
                    "and the journal will show it as unknown."
                )
        sent += [
            f"Join of {name}: no result yet; it may still succeed, and the journal will show it as unknown."
            for name in joining
        ]
        return sent, dropped


def confirm_quit(screen: ScreenUi, underway: ActiveChanges) -> bool:
    """Asks "Quit?" if work is unfinished, such as a half-filled form. Returns whether it asked."""
    if isinstance(screen.prompt_pane.prompt, QuitPrompt):
        screen.hint("y: quit; n or esc: stay")
        return True
    sent, dropped = underway.messages(screen.joining())
    dropped += filter(None, [screen.page.unsent_warning])
    dropped += [f"{label}: the copy will be cancelled and its partial data removed." for label in screen.copying]
    dropped += [
        f"{late.title.rstrip('?')}: awaiting confirmation; nothing was sent." for late in screen.prompts.deferred
    ]
    if not sent and not dropped:
        return False
    # A plan arriving during the quit prompt would replace it with another prompt.
    for waiting in tuple(underway.planned):
        waiting.on_dismiss()
    screen.command.close()
    screen.prompt_pane.open(QuitPrompt(screen, sent, dropped))
    return True


class QuitPrompt(YesNo):
    labels = ("Stay", "Quit")

    def __init__(self, screen: ScreenUi, sent: Sequence[str], dropped: Sequence[str]) -> None:
        super().__init__(screen, "", (), "quit", lambda yes: screen.dnet.exit() if yes else None)
        self._sent, self._dropped = sent, dropped

    def title(self) -> str:
        if not self._sent:
            return "Quit? Nothing was sent"
        return (
            "Quit? A change is in progress"
            if len(self._sent) == 1
            else f"Quit? {len(self._sent)} changes are in progress"
        )

    def body(self, cells: int) -> Sequence[Line]:
        out: list[Line] = []
        for text in self._sent:
            out += [((row, ""),) for row in wrap(f"{sym('changing')} {text}", cells, limit=2)]
        for text in self._dropped:
            out += [((row, "muted"),) for row in wrap(text, cells, limit=2)]
        if len(out) > _MAX_ROWS:
            out = [*out[: _MAX_ROWS - 1], (("… and more; :journal lists the sent changes", "muted"),)]
        return out

    def escape_label(self) -> str:
        return "stay"
