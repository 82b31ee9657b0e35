"""Applies a change to a stack, such as a deploy or a rollback.

The stack is locked against concurrent changes. Each service is updated only once the services in its ``depends_on`` are
ready. Finally, the stack's new state is saved as a revision.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from backends.change.deploy.requests import WAIT_TIMEOUT, ComposeDeploy, StackRollback
from backends.change.line import parse_line
from backends.change.request import Request
from backends.change.run.bound import Prepared
from backends.change.run.identity import fingerprint
from backends.change.run.locks import StackLock
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.unfinished import InUse, Operation, abandoned
from backends.change.run.watch import Goal, progress_text, watch_all, watches
from backends.change.service.convergence import Convergence, ConvergenceState, Watch
from backends.change.stack import history
from backends.change.stack.remains import read_remains
from backends.change.stack.requests import StackDeploy, StackRemove
from backends.change.stack.revisions import RevisionStatus, differences, read_revisions, read_stack
from backends.change.stack_change import StackChange
from backends.change.steps import ApiCall, Compiled, Lookup
from backends.model import STOPPED_LABEL, Snapshot
from backends.model.spec import as_object, nested, replicas
from backends.nodes.cluster_api import Cluster
from backends.state.evaluation import services_health
from backends.state.feed.clock import Clock
from backends.state.relations import relations
from backends.util.errors import ApiError, BackendError, NotFound
from backends.util.wording import duration, listing, plural

#: Timeout in seconds for saving a revision after a change has been cancelled.
_EXIT_TIMEOUT = 3.0
_FORBIDDEN = 403
#: Seconds that a removal may take beyond the stop grace period of its tasks, and seconds between checks.
_REMOVAL_MARGIN, _REMOVAL_POLL = 60.0, 1.0


@dataclass
class StackRun:
    """Applies one change to a stack, such as a deploy, while the stack is locked against other changes."""

    prepared: Prepared
    change: StackChange
    engine: Lookup
    cluster: Cluster
    clock: Clock
    on_progress: Callable[[str], None]
    on_waiting: Callable[[Outcome, tuple[Goal, ...]], None]
    _ready: set[str] = field(default_factory=set)
    _waited: float = 0.0
    _has_sent: bool = False
    _failed: tuple[str, ...] = ()

    def __post_init__(self) -> None:
        self._lock = StackLock(self.engine, self.change.name)
        self._unsent = self.prepared.compiled.writes

    async def run(self, send: Callable[[], Awaitable[Outcome]]) -> Outcome:
        """Locks the stack, applies the change, saves the stack's new state as a revision, and releases the lock.

        ``send`` is the function that makes the API requests. It must call ``before_write`` before each request.
        """
        request = self.prepared.plan.request
        try:
            try:
                await self._lock.acquire()
                if conflict := await self._conflict():
                    hint = "Run it again: the plan shows what would change now."
                    return Outcome(request, OutcomeState.CONFLICT, f"{conflict}; nothing was sent.", hint=hint)
            except BackendError as error:
                if not (isinstance(error, ApiError) and error.status == _FORBIDDEN and request.is_docker):
                    return Outcome(request, OutcomeState.REFUSED, f"{error} Nothing was sent.", hint=error.hint)
                # docker stack deploy must also work behind a proxy that forbids creating configs.
                self.change = replace(self.change, baseline=b"")
                outcome = await send()
                return replace(outcome, warnings=(*outcome.warnings, f"No revision was recorded: {error}"))
            complete = False
            try:
                outcome = await send()
                complete = outcome.state is OutcomeState.DONE
                return await self._finish(replace(outcome, waited=self._waited, failed_services=self._failed))
            except asyncio.CancelledError:
                with contextlib.suppress(BackendError, TimeoutError):  # also raised if the revision was already saved
                    async with asyncio.timeout(_EXIT_TIMEOUT):
                        await self._record(complete=complete)
                raise
        finally:
            await self._lock.release()

    async def _conflict(self) -> str:
        """Returns an error message if someone has deployed or removed the stack since this change was planned, else
        ``""``.
        """
        newest = next(reversed(await read_revisions(self.engine, self.change.name)), None)
        if (newest.id if newest is not None else "") == self.change.newest:
            return ""
        if newest is None:
            return f"{self.change.name} was removed in the meantime"
        return (
            f"{newest.data.user or 'Someone'} recorded revision {newest.number} of {self.change.name} in the meantime"
        )

    async def before_write(self, step: ApiCall, so_far: Outcome) -> str:
        """Delays the API request that deploys a service until the services in its ``depends_on`` are ready.

        ``step`` is the request that is about to be sent. ``so_far`` is the outcome of the earlier requests.

        Returns ``""`` if the request may now be sent. Otherwise returns an error message, for example because a
        dependency failed or the stack's lock was lost.
        """
        compiled = self.prepared.compiled
        self._unsent = compiled.writes[len(so_far.done) :]
        names = {*step.waits_for} - self._ready
        goals = watches(so_far, compiled, self.prepared.snapshot) if names else ()
        if awaited := tuple(goal for goal in goals if isinstance(goal, Watch) and goal.name in names):
            dependent = str(nested(step.body, "Name"))
            self.on_waiting(replace(so_far, continues=True, waiting=_waits_for(dependent, awaited)), awaited)
            started = self.clock.monotonic()
            failure = await self._wait(awaited, dependent)
            self._waited += self.clock.monotonic() - started
            if failure:
                skipped = [str(nested(each.body, "Name")) for each in self._unsent]
                return f"{failure.rstrip('.')}. The remaining services were not changed: {listing(skipped, 6)}."
        self._ready |= names
        try:
            if self._follows_removal(step, so_far) and (failure := await self._wait_for_removal()):
                return failure
            await self._lock.confirm()
            if not self._has_sent:
                await history.record_baseline(self.engine, self.change, after_crash=self._lock.was_abandoned)
        except BackendError as error:
            return f"{len(so_far.done)} of {len(compiled.writes)} done, then stopped: {error}"
        self._has_sent = True
        return ""

    def _follows_removal(self, step: ApiCall, so_far: Outcome) -> bool:
        """True for the first request, and for the first that starts tasks after this change has removed a service."""
        methods = [each.method for each in so_far.done if each.parsed.collection == "services"]
        starts_tasks = step.parsed.collection == "services" and step.method == "POST"
        return not self._has_sent or (starts_tasks and methods[-1:] == ["DELETE"])

    async def _wait_for_removal(self) -> str:
        """Waits until a removal or stop of the stack's services has finished. Raises ``BackendError``.

        Returns an error message if a removed network stays on the manager, which then cannot create it, or if an old
        task still writes to the data of a new one. Otherwise returns ``""``.
        """
        read = partial(read_remains, self.engine, self.change.name, self._unsent)
        remains, started, last_text = await read(), self.clock.monotonic(), ""
        if not remains.text:
            return ""
        limit = min(remains.grace + _REMOVAL_MARGIN, self._wait_limit or math.inf)
        while remains.text and self.clock.monotonic() - started < limit:
            if remains.text != last_text:
                self.on_progress(f"waiting for {remains.text} to go")
            await self.clock.sleep(_REMOVAL_POLL)
            last_text, remains = remains.text, await read()
        if remains.networks:
            return (
                f"The removed network {listing(remains.networks)} is still on the manager after {duration(limit)}; "
                "nothing was sent. Stop the containers that docker network inspect lists there, then deploy again."
            )
        if remains.writers:
            return (
                f"{plural(remains.writers, 'old task')} of {self.change.name} did not stop within {duration(limit)}. "
                "No task was started on the same data; try again later."
            )
        self._waited += self.clock.monotonic() - started
        return ""

    @property
    def _wait_limit(self) -> float:
        """The value of ``--wait-timeout`` in seconds; 0 is unlimited."""
        return float(self.prepared.plan.request.value("wait-timeout", WAIT_TIMEOUT)) / 1e9

    async def _wait(self, goals: tuple[Watch, ...], dependent: str) -> str:
        """Waits until the dependencies of a service are ready.

        ``goals`` has one entry per dependency. ``dependent`` is the name of the waiting service, for progress messages.
        Returns an error message if a dependency fails or the wait times out, else ``""``.
        """
        limit = self._wait_limit
        waiting, last_text = list(goals), ""
        async with contextlib.aclosing(
            watch_all(goals, self.cluster, clock=self.clock, limit=limit or None)
        ) as updates:
            async for statuses in updates:
                if stopped := stopped_meanwhile(self.prepared.compiled, goals, self.cluster.snapshot):
                    return stopped
                pending = [pair for pair in zip(goals, statuses, strict=True) if not self._is_ready(*pair)]
                if failed := {goal.service_id: status.message for goal, status in pending if status.progress.ended}:
                    self._failed = tuple(failed)
                    return failed[self._failed[0]]
                if not (waiting := [goal for goal, _ in pending]):
                    return ""
                text = f"{_waits_for(dependent, waiting)}: {progress_text(goals, statuses)}"
                if text != last_text:
                    self.on_progress(last_text := text)
        self._failed, names = tuple(goal.service_id for goal in waiting), [goal.name for goal in waiting]
        return f"{listing(names)} did not become ready within {duration(limit)} (--wait-timeout)"

    def _is_ready(self, goal: Watch, status: Convergence) -> bool:
        """Returns whether a service is ready, so that the services that depend on it can be deployed.

        A job or a rolling update must have finished. Any other service is ready as soon as all its tasks are running.
        Swarm reports a task as running only after its health check has passed, so there is no need to wait for
        ``--update-monitor`` as well.
        """
        snapshot = self.cluster.snapshot
        service = snapshot.services.get(goal.service_id)
        if status.progress.ended or goal.replaces or service is None or service.is_job:
            return status.progress is ConvergenceState.CONVERGED
        health = services_health(snapshot, snapshot.taken)[service.id]
        return 0 < status.desired <= status.running and health.severity in ("ok", "off")

    async def _record(self, *, complete: bool) -> str:
        if not self.change.number or not (complete or self._has_sent):
            return ""
        await self._lock.confirm()
        unsent = None if complete else {str(nested(step.body, "Name")) for step in self._unsent}
        return await history.record(self.engine, self.change, self.prepared.plan.redacted_command, unsent)

    async def _finish(self, outcome: Outcome) -> Outcome:
        """Saves the stack's new state as a revision, then removes old revisions and unused versions of secrets and
        configs.

        Errors here only add warnings to ``outcome``, since the change itself has already been sent.
        """
        complete, warnings = outcome.state is OutcomeState.DONE, list(outcome.warnings)
        if not complete and not outcome.done and outcome.state is not OutcomeState.UNKNOWN:
            return outcome
        try:
            revision = await self._record(complete=complete)
        except BackendError as error:
            return replace(outcome, warnings=(*warnings, f"Revision {self.change.number} was not recorded: {error}"))
        for step in self.prepared.compiled.housekeeping:
            if step.method == "DELETE":
                try:
                    await self.engine.call(step.method, step.path)
                except NotFound:
                    pass
                except BackendError as error:
                    warnings.append(f"The old {step.effects[0].kind} {step.effects[0].name} was not removed: {error}")
        return replace(outcome, warnings=tuple(warnings), revision=revision)


def _waits_for(dependent: str, goals: Sequence[Watch]) -> str:
    return f"{dependent} waits for {listing([goal.name for goal in goals])}"


async def changed_by_others(engine: Lookup, failed: Prepared, outcome: Outcome) -> list[str]:
    """Returns the names of the services that someone else changed or stopped during a failed change to their stack.

    An automatic rollback of the stack would undo that person's work too. Raises ``BackendError``.
    """
    change, before = failed.compiled.stack, failed.snapshot.services
    assert change is not None
    state = await read_stack(engine, change.name)
    restored = next((each.data.services for each in state.revisions if each.number == change.undo), {})
    writes = [step for step in outcome.done if step.parsed.collection == "services"]
    # The hash of each service spec that the failed change sent; ``None`` for a service that it removed.
    ours: dict[str, str | None] = {before[step.parsed.name].name: None for step in writes if step.method == "DELETE"}
    ours |= {
        str(step.body["Name"]): fingerprint("services", step.body, engine.api_version)
        for step in writes
        if isinstance(step.body, dict)
    }
    current = {name: fingerprint("services", item) for name, item in state.services.items()}
    names = {
        each.name for each in differences(restored, state.specs) if current.get(each.name) != ours.get(each.name, "")
    }
    stopped = {name for name, item in state.services.items() if nested(item, "Spec", "Labels", STOPPED_LABEL)}
    return sorted(names | stopped - {service.name for service in before.values() if service.is_stopped})


def paused_by_chance(outcome: Outcome, snapshot: Snapshot) -> frozenset[str]:
    """Returns the names of the failed services whose update paused because an engine cancelled a task's start."""
    return frozenset(
        service.name
        for service in map(snapshot.services.get, outcome.failed_services)
        if service and service.update and service.update.state == "paused"
        for task in relations(snapshot).tasks_of(service.id)
        if service.update.message.endswith(f" {task.id}") and task.was_cancelled
    )


def stopped_meanwhile(compiled: Compiled, goals: Sequence[Goal], snapshot: Snapshot) -> str:
    """Returns an error message if someone stopped a service while dnet-tui was waiting for it to converge, else ``""``.

    Without this check, the stack's deploy would appear to succeed, because a service with 0 of 0 tasks counts as
    converged.
    """
    if compiled.stack is None:
        return ""
    sent = {nested(step.body, "Name"): as_object(step.body) for step in compiled.writes}
    for goal in goals:
        service = snapshot.services.get(goal.service_id) if isinstance(goal, Watch) and goal.name in sent else None
        if service is not None and service.version > goal.version:
            spec = sent[goal.name]
            was_scaled = service.replicas == 0 and replicas(spec)
            if was_scaled or (service.is_stopped and nested(spec, "Labels", STOPPED_LABEL) is None):
                return f"Someone stopped {goal.name} before it had converged."
    return ""


def discard_superseded(request: Request, folder: Path | None, snapshot: Snapshot) -> None:
    """Deletes the crash recovery records of a stack's interrupted deploys and rollbacks.

    ``request`` is a command that has just run. If it deployed, rolled back or removed the stack, the records are
    obsolete, and dnet-tui should stop offering to resume them.
    """
    if not isinstance(request, StackDeploy | StackRollback | StackRemove):
        return
    for record in (record for record in abandoned(folder)[0] if not record.procedure):
        earlier = parse_line(record.steps[0].line)
        is_of_stack = isinstance(earlier, ComposeDeploy | StackRollback) and earlier.name in request.subjects
        if is_of_stack and record.belongs_to(snapshot) and len({step.line for step in record.steps}) == 1:
            with contextlib.suppress(InUse), Operation(record, folder, resumes=record) as operation:
                operation.discard()


async def record_result(engine: Lookup, outcome: Outcome, *, succeeded: bool) -> None:
    """Sets the status of a stack's new revision to ``deployed`` or ``failed``.

    Call this after the stack's rolling updates have ended. If the engine returns an error, the revision keeps the
    status ``unconfirmed``.
    """
    if outcome.revision and outcome.state is OutcomeState.DONE:
        with contextlib.suppress(BackendError):
            status = RevisionStatus.DEPLOYED if succeeded else RevisionStatus.FAILED
            await history.set_status(engine, outcome.revision, status)
