"""The steps of a command that changes a stack, such as a deploy or a rollback."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import replace
from typing import Self

from backends.change.cli.flags import OptionSet
from backends.change.deploy.requests import StackRollback
from backends.change.diagnostic import format_diagnostic
from backends.change.run.bound import Prepared
from backends.change.run.command import CommandRun, SendOptions
from backends.change.run.deploy_waits import DeployWaits
from backends.change.run.executor import Observer, Step, execute
from backends.change.run.identity import fingerprint
from backends.change.run.journal import ChangeStatus
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.planner import Planner
from backends.change.run.report import ChangeResult
from backends.change.stack import history
from backends.change.stack.revisions import differences, read_revisions, read_stack
from backends.change.steps import ApiCall, Lookup
from backends.model import STOPPED_LABEL, Snapshot
from backends.model.spec import nested
from backends.state.relations import relations
from backends.util.errors import ApiError, BackendError, NotFound
from backends.util.wording import listing

#: Timeout in seconds for saving a revision after a change has been cancelled.
_EXIT_TIMEOUT = 3.0
_FORBIDDEN = 403


def command_run(planner: Planner, prepared: Prepared, observer: Observer, options: SendOptions) -> CommandRun:
    """Returns the run that sends a command's writes as they were planned."""
    if prepared.compiled.stack is not None and prepared.changes:
        return DeployRun(planner, prepared, observer, options)
    return CommandRun(planner, prepared, observer, options)


class DeployRun(CommandRun):
    """The stack is locked until its new revision is recorded."""

    def __init__(self, planner: Planner, prepared: Prepared, observer: Observer, options: SendOptions) -> None:
        super().__init__(planner, prepared, observer, options)
        assert prepared.compiled.stack is not None
        self.stack = prepared.compiled.stack
        self._waits = DeployWaits(prepared, self.stack.name, self.engine, planner.cluster, planner.clock, observer)
        self._unsent = prepared.compiled.writes
        self._has_sent = False
        self._lock_error: ApiError | None = None
        """Set if a proxy forbids the lock, and so revisions too."""

    def steps(self) -> Sequence[Step[Self]]:
        return self.deploy_steps(undo=DeployRun.roll_back_if_asked)

    def deploy_steps(self, undo: Callable[[Self], Awaitable[None]]) -> Sequence[Step[Self]]:
        return [
            Step("updating the services in the order of depends_on", DeployRun.send_in_order, undo=undo),
            Step("recording the revision and unlocking the stack", DeployRun.record_revision),
            Step("noting what was sent", DeployRun.note_outcome),
            Step("waiting for the services", DeployRun.wait),
        ]

    async def begin(self) -> None:
        await super().begin()
        try:
            await self.locks.acquire(self.engine, [self.stack.name])
            conflict = await self._conflict()
        except BackendError as error:
            # docker stack deploy must also work behind a proxy that forbids creating configs.
            if isinstance(error, ApiError) and error.status == _FORBIDDEN and self.request.is_docker:
                self._lock_error = error
                return
            self.refuse(Outcome(self.request, OutcomeState.REFUSED, f"{error} Nothing was sent.", hint=error.hint))
        if conflict:
            hint = "Run it again: the plan shows what would change now."
            self.refuse(Outcome(self.request, OutcomeState.CONFLICT, f"{conflict}; nothing was sent.", hint=hint))

    async def _conflict(self) -> str:
        """Returns an error message if someone has deployed or removed the stack since the plan, else ``""``."""
        revisions = await read_revisions(self.engine, self.stack.name)
        if not revisions:
            return f"{self.stack.name} was removed in the meantime" if self.stack.newest else ""
        newest = revisions[-1]
        if newest.id == self.stack.newest:
            return ""
        user = newest.data.user or "Someone"
        return f"{user} recorded revision {newest.number} of {self.stack.name} in the meantime"

    async def send_in_order(self) -> None:
        """The lock also covers the guards: a refusal could otherwise remove those of another session's stop."""
        async with self._recording_if_cancelled():
            await self.send(self._before_write)

    async def _before_write(self, write: ApiCall, so_far: Outcome) -> str:
        """Delays a write until it is safe. Returns an error message if it must not be sent, else ``""``."""
        writes = self.prepared.compiled.writes
        self._unsent = writes[len(so_far.done) :]
        if failure := await self._waits.for_dependencies(write, so_far):
            skipped = [str(nested(unsent.body, "Name")) for unsent in self._unsent]
            return f"{failure.rstrip('.')}. The remaining services were not changed: {listing(skipped, 6)}."
        try:
            may_meet_remains = not self._has_sent or _follows_removal(write, so_far)
            if may_meet_remains and (failure := await self._waits.for_removal(self._unsent)):
                return failure
            await self.locks.confirm()
            if not self._has_sent and self._lock_error is None:
                await history.record_baseline(self.engine, self.stack, after_crash=self.locks.was_abandoned)
        except BackendError as error:
            return f"{len(so_far.done)} of {len(writes)} done, then stopped: {error}"
        self._has_sent = True
        return ""

    async def record_revision(self) -> None:
        """Also removes old revisions, secrets and configs. An error is only a warning: the change has been sent."""
        if self._lock_error is not None:
            self.outcome = self.outcome.with_warnings(f"No revision was recorded: {self._lock_error}")
        else:
            self.outcome = replace(self.outcome, waited=self._waits.seconds, failed_services=self._waits.failed)
            if self.outcome.done or self.outcome.state in (OutcomeState.DONE, OutcomeState.UNKNOWN):
                async with self._recording_if_cancelled():
                    self.outcome = await self._with_revision(self.outcome)
        await self.locks.release()

    async def _with_revision(self, outcome: Outcome) -> Outcome:
        try:
            outcome = replace(outcome, revision=await self._record())
        except BackendError as error:
            return outcome.with_warnings(f"Revision {self.stack.number} was not recorded: {error}")
        removals = (call for call in self.prepared.compiled.housekeeping if call.method == "DELETE")
        for removal in removals:
            try:
                await self.engine.call(removal.method, removal.path)
            except NotFound:
                pass
            except BackendError as error:
                old = removal.effects[0]
                outcome = outcome.with_warnings(f"The old {old.kind} {old.name} was not removed: {error}")
        return outcome

    async def _record(self) -> str:
        """Returns the ID of the new revision; empty if there is none."""
        is_complete = self.outcome.state is OutcomeState.DONE
        if not self.stack.number or not (is_complete or self._has_sent):
            return ""
        await self.locks.confirm()
        unsent = None if is_complete else {str(nested(write.body, "Name")) for write in self._unsent}
        return await history.record(self.engine, self.stack, self.prepared.plan.redacted_command, unsent)

    @contextlib.asynccontextmanager
    async def _recording_if_cancelled(self) -> AsyncIterator[None]:
        try:
            yield
        except asyncio.CancelledError:
            if self._lock_error is None:
                with contextlib.suppress(BackendError, TimeoutError):  # also raised if the revision was already saved
                    async with asyncio.timeout(_EXIT_TIMEOUT):
                        await self._record()
            raise

    # --rollback-on-failure

    @property
    def rolls_back(self) -> bool:
        return super().rolls_back and not self.stack.takes_over

    async def roll_back_if_asked(self) -> None:
        failed = self.result
        assert failed is not None
        if not (self.rolls_back and self.options.waits and self.outcome.done):
            return
        if failed.status in (ChangeStatus.FAILING, ChangeStatus.REFUSED) and not failed.only_left_data:
            self.result = await self._rolled_back(failed)

    async def _rolled_back(self, failed: ChangeResult) -> ChangeResult:
        cause = f"{failed.message.rstrip('.')}."
        if not self.stack.undo:
            return replace(failed, message=f"{cause} There is no earlier revision to roll back to.")
        self.progress(f"{cause} Rolling back to revision {self.stack.undo}.")
        try:
            rollback = await self._roll_back(self._rollback_request(), self.prepared, failed.outcome)
        except (BackendError, OSError) as error:
            rollback = str(error)
        if isinstance(rollback, str):
            return replace(failed, message=f"{cause} {self.stack.name} was not rolled back: {rollback.rstrip('.')}.")
        if rollback.ok:
            return replace(failed, message=f"{cause} {rollback.message}", hint="")
        return replace(failed, message=f"{cause} The rollback failed too: {rollback.message}", hint="")

    def _rollback_request(self) -> StackRollback:
        names = ("with-registry-auth", "skip-checks", "wait-timeout")
        options = OptionSet.of(StackRollback.flags, {name: self.request.options.values(name) for name in names})
        stopped = frozenset(service.name for service in self.prepared.snapshot.services.values() if service.is_stopped)
        return StackRollback(name=self.stack.name, revision=str(self.stack.undo), options=options, stopped=stopped)

    async def _roll_back(self, request: StackRollback, failed: Prepared, outcome: Outcome) -> ChangeResult | str:
        """Rolls the stack back unless someone has changed it since ``failed``. Returns the result, or the obstacle."""
        assert failed.compiled.stack is not None
        rollback = await self.planner.prepare(request, expected=())
        if not isinstance(rollback, Prepared):
            return format_diagnostic(rollback[0])
        our_revisions = (outcome.revision, failed.compiled.stack.newest)
        if rollback.compiled.stack and rollback.compiled.stack.newest not in our_revisions:
            return "someone else has deployed since"
        if names := await _changed_by_others(self.planner.engine, failed, outcome):
            return f"someone else has changed {listing(names)} since"
        self.planner.require_writable()
        result = await execute(command_run(self.planner, rollback, self.observer.for_undo(), SendOptions()))
        if result.ok:
            return replace(result, message=" ".join((f"{result.message}.", *rollback.compiled.warnings)))
        paused = _paused_by_chance(result.outcome, self.planner.cluster.snapshot)
        if request.forced or not paused:
            return result
        self.progress(f"An engine cancelled a task of {listing(sorted(paused))}. Resuming the rollback.")
        resumed = await self._roll_back(replace(request, forced=paused), rollback, result.outcome)
        if isinstance(resumed, str):
            return replace(result, message=f"{result.message.rstrip('.')}. It was not resumed: {resumed.rstrip('.')}.")
        return resumed


def _follows_removal(write: ApiCall, so_far: Outcome) -> bool:
    """True for the first write that starts tasks after this change has removed a service."""
    methods = [done.method for done in so_far.done if done.parsed.collection == "services"]
    starts_tasks = write.parsed.collection == "services" and write.method == "POST"
    return starts_tasks and methods[-1:] == ["DELETE"]


async def _changed_by_others(engine: Lookup, failed: Prepared, outcome: Outcome) -> list[str]:
    """Returns the names of the services that someone else changed or stopped during a failed change to their stack.

    An automatic rollback of the stack would undo that person's work too. Raises ``BackendError``.
    """
    stack = failed.compiled.stack
    assert stack is not None
    before = failed.snapshot.services
    state = await read_stack(engine, stack.name)
    restored = next((revision.data.services for revision in state.revisions if revision.number == stack.undo), {})
    writes = [write for write in outcome.done if write.parsed.collection == "services"]
    # The hash of each service spec that the failed change sent; ``None`` for a service that it removed.
    ours: dict[str, str | None] = {before[write.parsed.name].name: None for write in writes if write.method == "DELETE"}
    ours |= {
        str(write.body["Name"]): fingerprint("services", write.body, engine.api_version)
        for write in writes
        if isinstance(write.body, dict)
    }
    current = {name: fingerprint("services", service) for name, service in state.services.items()}
    to_restore = {difference.name for difference in differences(restored, state.specs)}
    changed = {name for name in to_restore if current.get(name) != ours.get(name, "")}
    stopped = {name for name, service in state.services.items() if nested(service, "Spec", "Labels", STOPPED_LABEL)}
    stopped_before = {service.name for service in before.values() if service.is_stopped}
    return sorted(changed | (stopped - stopped_before))


def _paused_by_chance(outcome: Outcome, snapshot: Snapshot) -> frozenset[str]:
    """Returns the names of the failed services whose update paused because an engine cancelled a task's start."""
    return frozenset(
        service.name
        for service in map(snapshot.services.get, outcome.failed_services)
        if service and service.update and service.update.state == "paused"
        for task in relations(snapshot).tasks_of(service.id)
        if service.update.message.endswith(f" {task.id}") and task.was_cancelled
    )
