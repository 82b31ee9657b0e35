"""Tracks a cluster's docker commands that are in progress."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from backends.change.run.watch import Goal
    from tui.screens.prompt import Prompt


@dataclass(slots=True, eq=False)
class SentChange:
    """A docker command whose API requests are being sent, or whose result is still being awaited."""

    title: str
    task: asyncio.Task[object] | None
    """The asyncio task that sends the command's API requests and waits for the result."""
    goals: Sequence[Goal] = ()
    """The states that the command should bring about, such as a service with 3 running replicas. Set once the engine
    accepts the command.
    """
    status: str = ""
    waiting: str = ""
    accepted: bool = False
    awaiting_answer: bool = False
    """Whether the change is waiting for a further confirmation before it can be sent."""
    all_or_none: bool = False
    """Whether the change must be applied completely or not at all."""
    fields: frozenset[tuple[str, ...]] = frozenset()
    superseded: bool = False
    """Whether the user has since changed one of ``fields`` again, and so needs no warning that it was overwritten."""
    is_paused: Callable[[], bool] = bool


@dataclass(slots=True)
class ActiveChanges:
    """A cluster's unfinished docker commands, tracked in order to warn about them on quit."""

    sent: list[SentChange] = field(default_factory=list)
    planned: list[Prompt] = field(default_factory=list)
    """The progress prompts of the commands whose preview is still being computed. Each prompt's ``note()`` returns its
    docker command.
    """

    def has_paused(self) -> bool:
        return any(change.is_paused() for change in self.sent)

    def messages(self, joining: Sequence[str]) -> tuple[list[str], list[str]]:
        """Returns two lists of warnings to show before quitting. The first covers docker commands that were already
        sent to the engine, the second those that were not.

        ``joining`` names the hosts that are still joining the swarm.
        """
        from backends.change.run.shutdown import unfinished_titles

        half_done = unfinished_titles()
        sent, dropped = [], [f"{prompt.note()}: not sent; will be discarded." for prompt in self.planned]
        for change in self.sent:
            if change.awaiting_answer:
                dropped.append(f"{change.title}: awaiting confirmation; nothing was sent.")
            elif change.title in half_done:
                awaited = f" ({change.waiting})" if change.waiting else ""
                sent.append(
                    f"{change.title}: partly applied{awaited}. "
                    "You can finish or undo it the next time you start dnet-tui."
                )
            elif change.accepted:
                status = f" ({change.status.rstrip('.')})" if change.status else ""
                sent.append(
                    f"{change.title}: accepted by the engine{status} and will continue; "
                    "the journal will show it as unknown."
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
