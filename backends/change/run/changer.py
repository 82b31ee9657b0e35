"""Defines ``Changer``, through which the UI and the subcommands plan and run every change."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass

from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.plan_summary import AtomicSequence
from backends.change.request import Request, RequestSequence
from backends.change.run.atomic import prepare_atomic
from backends.change.run.batch import prepare_all
from backends.change.run.bound import Prepared
from backends.change.run.command import SendOptions
from backends.change.run.dispatch import single_change
from backends.change.run.executor import AcceptedCallback, Observer, ProgressCallback
from backends.change.run.interrupted import Recovery
from backends.change.run.outcome import Outcome
from backends.change.run.parts import submit
from backends.change.run.planned import PlannedChange
from backends.change.run.planner import Planner
from backends.change.run.recovery import prepare_recovery
from backends.model import Key


@dataclass(frozen=True, slots=True)
class Changer(Planner):
    """Sending raises ``ReadOnly`` in a read-only session, and ``OSError`` if the journal cannot be written."""

    async def plan(self, request: Request, *, expected: Collection[Key]) -> PlannedChange | tuple[FlagError, ...]:
        """Plans a request of any kind. ``expected`` is as for ``prepare``."""
        if isinstance(request, Recovery):
            return await prepare_recovery(self, request)
        if isinstance(request, AtomicSequence):
            return await prepare_atomic(self, request, expected=expected)
        if isinstance(request, RequestSequence):
            return await prepare_all(self, request.parts, expected=expected)
        try:
            planner = await self.for_request(request)
        except BadCommand as refused:
            return refused.errors
        prepared = await planner.prepare(request, expected=expected)
        return single_change(planner, prepared) if isinstance(prepared, Prepared) else prepared

    async def submit(
        self,
        prepared: Prepared,
        *,
        override: bool = False,
        on_progress: ProgressCallback = lambda _: None,
        on_waiting: AcceptedCallback | None = None,
    ) -> Outcome:
        """Sends one docker command, without waiting for its effect. A deploy's ``depends_on`` calls ``on_waiting``."""
        options = SendOptions(override=override, waits=False)
        return await submit(self, prepared, Observer.of(on_progress, on_waiting), options)
