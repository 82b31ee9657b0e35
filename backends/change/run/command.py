"""The steps of one docker command: send its writes, and wait until they have taken effect."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import NoReturn, Self

from backends.change.guarding import hooks as guard_hooks
from backends.change.plan import ConfirmationLevel
from backends.change.procedure_state import ProcedureState
from backends.change.run.bound import BoundEngine, Prepared
from backends.change.run.executor import ChangeFailed, ChangeRun, Ending, Observer, Step
from backends.change.run.following import follow, goals_of
from backends.change.run.interrupted import discard_superseded
from backends.change.run.journaling import OpenEntry
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.planner import Planner
from backends.change.run.progress import pull
from backends.change.run.recording import WriteRecorder
from backends.change.run.report import ChangeResult, build_result
from backends.change.run.send import BeforeWrite, send
from backends.change.run.unfinished import Tracker, folder_of
from backends.change.verbs import verb_of


@dataclass(frozen=True, slots=True, kw_only=True)
class SendOptions:
    override: bool = False
    """True to send a command although its plan refuses it."""
    waits: bool = True
    """False to end once the engine has responded."""
    wait_forever: bool = False
    """True to go on watching while the engine is out of reach."""
    tracker: Tracker | None = None
    """Saves the command's progress in the record of a larger change."""


class CommandRun(ChangeRun):
    def __init__(self, planner: Planner, prepared: Prepared, observer: Observer, options: SendOptions) -> None:
        super().__init__(prepared.plan.request, observer)
        self.planner = planner
        self.prepared = prepared
        self.options = options
        self.engine = planner.engine  # a failover must not move the remaining writes to another machine
        self.outcome = Outcome(self.request, OutcomeState.REFUSED, "Nothing was sent.")
        self.result: ChangeResult | None = None
        self._tracker = options.tracker
        if options.tracker is None and len(prepared.compiled.writes) > 1:
            self.operation = planner.operation(prepared.plan.title, (prepared,))
            self._tracker = self.operation.part(0)
        if prepared.compiled.writes:
            # The confirmation may have been open a while.
            self.entry = OpenEntry(planner.journal, replace(prepared.entry, time=planner.now()))

    def steps(self) -> Sequence[Step[Self]]:
        return [
            Step("sending the command", CommandRun.send),
            Step("noting what was sent", CommandRun.note_outcome),
            Step("waiting for its effect", CommandRun.wait),
        ]

    async def begin(self) -> None:
        plan = self.prepared.plan
        if plan.verdict is ConfirmationLevel.REFUSE and not self.options.override and self.prepared.changes:
            self.refuse(_plan_refusal(self.prepared))
        if self.planner.has_switched_since(self.prepared):
            snapshot = self.planner.cluster.snapshot
            name = snapshot.node_name(snapshot.node_id)
            message = f"dnet-tui switched to {name} after this was planned; nothing was sent."
            self.refuse(Outcome(self.request, OutcomeState.REFUSED, message, hint="Run it again."))

    def refuse(self, outcome: Outcome) -> NoReturn:
        self.outcome = outcome
        raise ChangeFailed(outcome.message)

    async def send(self, before_write: BeforeWrite | None = None) -> None:
        """Guards the volumes that the command leaves unused, and sends its writes. A failure is in ``outcome``."""
        compiled = self.prepared.compiled
        snapshot = self.prepared.snapshot
        assert compiled.state(ProcedureState) is None, "the writes of a procedure only describe it"
        warnings: list[str] = []

        async def guard_and_send() -> Outcome:
            warnings.extend(await guard_hooks.before_change(compiled, snapshot, self.planner.cluster))
            return await self._send_writes(before_write)

        outcome = await (self.entry.sending(guard_and_send) if self.entry else guard_and_send())
        if outcome.state in (OutcomeState.REFUSED, OutcomeState.CONFLICT) and not outcome.done:
            warnings[:] = await guard_hooks.after_refusal(compiled, snapshot, self.planner.cluster)
        self.outcome = outcome.with_warnings(*warnings)

    async def _send_writes(self, before_write: BeforeWrite | None) -> Outcome:
        recorder = None
        if self._tracker is not None:
            recorder = WriteRecorder(self._tracker, self.prepared, self.planner.now, self.engine.api_version)
        cluster = self.planner.cluster
        return await send(
            self.prepared.compiled,
            BoundEngine(self.engine, self.prepared.bound, lambda: cluster.snapshot, self.prepared.snapshot),
            readonly=self.planner.readonly,
            reconnect=self.engine.connect,
            clock=self.planner.clock,
            pull=partial(pull, self.engine, on_progress=self.progress),
            observer=recorder,
            before_write=before_write,
        )

    async def note_outcome(self) -> None:
        """Updates the local state: what the verb remembers, and the records for recovery."""
        if self.outcome.state is OutcomeState.DONE:
            remember = verb_of(self.request).on_success
            if remember is not None:
                await remember(self.request, self.engine, self.planner.environment)
            discard_superseded(self.request, folder_of(self.planner.journal), self.planner.cluster.snapshot)
        if self._tracker is not None:
            self._tracker.sent(self.outcome)
        if self.options.tracker is None and self.operation is not None:
            self.operation.close()

    async def wait(self) -> None:
        self.result = await self._followed()
        if not self.result.ok:
            raise ChangeFailed(self.result.message)

    async def conclude(self, ending: Ending) -> ChangeResult:
        return self.result or await self._followed()

    @property
    def rolls_back(self) -> bool:
        return self.request.options.flag("rollback-on-failure")

    async def _followed(self) -> ChangeResult:
        if not self.options.waits:
            return build_result(self.prepared.compiled, self.outcome)
        goals = goals_of(self.planner, self.prepared, self.outcome)
        if self.outcome.state is OutcomeState.DONE:
            self.observer.accepted(self.outcome, goals)
        return await follow(
            self.planner,
            self.prepared,
            self.outcome,
            goals,
            self.progress,
            tracker=self.options.tracker,
            wait_forever=self.options.wait_forever and not self.rolls_back,
        )


def _plan_refusal(prepared: Prepared) -> Outcome:
    plan = prepared.plan
    if plan.refusal is not None:
        hint = "; ".join(plan.refusal.alternatives)
        return Outcome(plan.request, OutcomeState.REFUSED, plan.refusal.message, hint=hint)
    error = plan.errors[0]
    return Outcome(plan.request, OutcomeState.REFUSED, error.message, finding=error, hint=error.suggestion)
