"""Changes under way, and the question about them when the program is quit: nobody here would see how they end."""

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

#: Rows of changes at most; further ones are counted.
_MAX_ROWS = 5


@dataclass(slots=True, eq=False)
class SentChange:
    """A change that was sent and has not come to its end."""

    title: str
    task: asyncio.Task[object] | None
    """Sends and follows it."""
    goals: Sequence[Goal] = ()
    """Watched since the engine took it."""
    status: str = ""
    accepted: bool = False
    """Whether the engine took it."""
    awaiting_answer: bool = False
    """Whether it waits for another answer; nothing is sent before that."""
    all_or_none: bool = False
    """Whether it has parts of which all are made or none."""


@dataclass(slots=True)
class ActiveChanges:
    """Changes of one screen that have not come to an end, whichever session they were made in."""

    sent: list[SentChange] = field(default_factory=list)
    planned: list[WaitingForPlan] = field(default_factory=list)

    def messages(self, joining: Sequence[str]) -> tuple[list[str], list[str]]:
        """(what the engine has or may have, what was not sent and is dropped), a sentence each. ``joining`` are the
        names of machines whose join has no result yet."""
        from backends.change.run.shutdown import unfinished_titles

        half_done = unfinished_titles()
        sent, dropped = [], [f"{one.line}: not sent, and dropped." for one in self.planned]
        for change in self.sent:
            if change.awaiting_answer:
                dropped.append(f"{change.title}: waits for an answer; nothing was sent.")
            elif change.title in half_done:
                sent.append(f"{change.title}: half done. The next start offers to finish or undo it.")
            elif change.accepted:
                status = f" ({change.status.rstrip('.')})" if change.status else ""
                sent.append(
                    f"{change.title}: the engine has it{status}, and goes on with it; the journal will show it as"
                    " taken."
                )
            else:
                sent.append(
                    f"{change.title}: sent, and not answered; the engine may still do it, and the journal will show"
                    " it as unknown."
                )
        sent += [
            f"Join of {name}: without a result so far; it may still happen, and the journal will show it as unknown."
            for name in joining
        ]
        return sent, dropped


def confirm_quit(screen: ScreenUi, underway: ActiveChanges) -> bool:
    """Asks whether to quit, where something is under way or a form half filled; a change that was not sent is dropped
    then, whatever the answer. ``False`` where there is nothing to ask."""
    if isinstance(screen.prompt_pane.prompt, QuitPrompt):
        screen.hint("y quits, n or esc stays")
        return True
    sent, dropped = underway.messages(screen.joining())
    dropped += filter(None, [screen.page.unsent_warning])
    dropped += [f"{label}: the copy is ended, and nothing of it is left." for label in screen.copying]
    dropped += [f"{late.title.rstrip('?')}: waits for an answer; nothing was sent." for late in screen.prompts.deferred]
    if not sent and not dropped:
        return False
    # An answer that came while one is asked about leaving would put another question under the keys.
    for waiting in tuple(underway.planned):
        waiting.on_dismiss()
    screen.command.close()
    screen.prompt_pane.open(QuitPrompt(screen, sent, dropped))
    return True


class QuitPrompt(YesNo):
    """The question whether to quit."""

    labels = ("Stay", "Quit")

    def __init__(self, screen: ScreenUi, sent: Sequence[str], dropped: Sequence[str]) -> None:
        super().__init__(screen, "", (), "quits", lambda yes: screen.dnet.exit() if yes else None)
        self._sent, self._dropped = sent, dropped

    def title(self) -> str:
        if not self._sent:
            return "Quit? Nothing was sent"
        return (
            "Quit? A change is under way" if len(self._sent) == 1 else f"Quit? {len(self._sent)} changes are under way"
        )

    def body(self, cells: int) -> Sequence[Line]:
        out: list[Line] = []
        for text in self._sent:
            out += [((row, ""),) for row in wrap(f"{sym('changing')} {text}", cells, limit=2)]
        for text in self._dropped:
            out += [((row, "muted"),) for row in wrap(text, cells, limit=2)]
        if len(out) > _MAX_ROWS:
            out = [*out[: _MAX_ROWS - 1], (("… and more; :journal has those that were sent", "muted"),)]
        return out

    def escape_label(self) -> str:
        return "stays"
