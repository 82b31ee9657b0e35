"""Defines ``PlannedChange``, which the UI and the subcommands confirm and run, whatever its kind."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace

from backends.change.run.bound import Prepared
from backends.change.run.executor import ChangeRun, Observer, execute
from backends.change.run.journal import ChangeStatus
from backends.change.run.planner import Planner
from backends.change.run.report import ChangeResult

Part = tuple[Planner, Prepared]
"""A command, with the planner of the node on which it runs."""


@dataclass(frozen=True, slots=True)
class PlannedChange:
    """One or more commands that the user confirms together."""

    parts: tuple[Part, ...]
    whole: Prepared
    """The combined plan, which is only shown. The parts are what is sent."""
    start: Callable[[PlannedChange, Observer], ChangeRun]
    all_or_none: bool = False
    """True if it must not be left half done, as with an all-or-nothing batch or a recovery."""
    can_cancel: bool = False
    """True if the user can stop it while it runs, which undoes it."""

    @property
    def always_asks(self) -> bool:
        return self.all_or_none or self.can_cancel

    async def execute(self, observer: Observer) -> ChangeResult:
        """Raises ``ReadOnly``, and ``OSError`` if the journal cannot be written."""
        self.require_writable()
        return await execute(self.start(self, observer))

    @property
    def planner(self) -> Planner:
        """That of the first command. All share one cluster and journal."""
        return self.parts[0][0]

    def require_writable(self) -> None:
        self.planner.require_writable()

    def with_cautions(self, *texts: str) -> PlannedChange:
        return replace(self, whole=self.whole.with_cautions(*texts))

    def with_pins(self) -> PlannedChange:
        """Returns the change that ``whole.pinned`` describes."""
        parts = tuple((planner, prepared.pinned or prepared) for planner, prepared in self.parts)
        return replace(self, parts=parts, whole=self.whole.pinned or self.whole)

    def record_unsent(self, ending: ChangeStatus) -> None:
        """Journals each command as cancelled, or as a dry run. Raises ``OSError``."""
        for planner, prepared in self.parts:
            planner.record_unsent(prepared, ending)
