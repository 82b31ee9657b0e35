"""Runs a procedure: a change that does other work, such as copying a volume, between its API writes.

A procedure saves its state before its first step. ``forward`` and ``back`` decide from that state and from the cluster,
so ``recover`` can call either after a kill at any point.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Awaitable, Callable, Iterable
from dataclasses import dataclass, field, replace
from typing import Any

import msgspec

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand
from backends.change.deploy.requests import WAIT_TIMEOUT
from backends.change.diagnostic import format_diagnostic
from backends.change.effects import PredictedEffect
from backends.change.guarding import placing as guards
from backends.change.guarding.planning import NodeVolumes
from backends.change.predict.inspector import Inspector
from backends.change.procedure_state import ProcedureState
from backends.change.request import Request
from backends.change.run.bound import Prepared
from backends.change.run.holds import Holds, Overtaken, ResponseLost
from backends.change.run.journal import ChangeStatus, Journal, JournalEntry
from backends.change.run.locks import StackLock
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.progress import TransferProgress
from backends.change.run.reaching import offering
from backends.change.run.report import ChangeResult
from backends.change.run.send import send, with_outcome
from backends.change.run.shutdown import uninterrupted
from backends.change.run.unfinished import ChangeRecord, Operation, abandoned, folder_of
from backends.change.run.watch import Goal, progress_text, watch_all
from backends.change.service.convergence import Convergence, ConvergenceState, Watch
from backends.change.steps import ApiCall, Compiled, Recorder, inspect
from backends.change.verb import Verb
from backends.model import KnownCause, Task
from backends.model.api import Engine
from backends.model.spec import Spec
from backends.nodes.cluster_api import Cluster
from backends.state.feed.clock import Clock
from backends.state.fresh_tasks import fetch_service_tasks
from backends.util.errors import BackendError
from backends.util.wording import duration, listing

#: Seconds between two reports of a transfer's progress.
_REPORT_INTERVAL = 0.25
#: Seconds for which a failure is checked against a service's current tasks, and between two such checks.
_FEED_TIMEOUT, _FEED_POLL = 20.0, 0.3
INTERFERED = "another change interfered."


@dataclass(frozen=True, slots=True)
class Remaining:
    """What finishing or undoing an interrupted procedure will do."""

    lines: tuple[str, ...]
    effects: tuple[PredictedEffect, ...] = ()
    losses: tuple[str, ...] = ()


async def _no_calls(*_: object) -> None:
    return None


@dataclass(frozen=True, slots=True, kw_only=True)
class ProcedureVerb[R: Request, S: ProcedureState](Verb[R]):
    compile: Callable[[R, Recorder, CommandEnvironment], Awaitable[None]] = _no_calls
    state: type[S]
    draft: Callable[[R, Inspector, Cluster, CommandEnvironment], Awaitable[Compiled]]
    """Returns the steps with their effects, and the first state as ``procedure``. Raises ``BadCommand`` or
    ``BackendError``.
    """
    forward: Callable[[ProcedureRun[S]], Awaitable[str]]
    """Does whatever is left, and returns the success message. Raises ``BackendError`` or ``OSError``."""
    back: Callable[[ProcedureRun[S]], Awaitable[str]]
    """Undoes whatever was done, and returns a sentence on the result. If it raises, the record is kept."""
    remaining: Callable[[S, bool], Remaining | str]
    """Describes finishing or, given ``True``, undoing. A string says why that is impossible."""
    suspends: bool = False
    """True if a termination signal leaves it to ``recover``, instead of undoing it."""


class Halted(BackendError):
    """Ends a procedure without undoing it. Its record is kept."""


def blocking_records(journal: Journal, cluster: Cluster, locks: Iterable[str]) -> list[ChangeRecord]:
    """Returns the interrupted procedures that held one of ``locks``."""
    wanted, (records, _) = set(locks), abandoned(folder_of(journal))
    return [r for r in records if r.belongs_to(cluster.snapshot) and wanted & {*r.procedure.get("locks", ())}]


@dataclass
class ProcedureRun[S: ProcedureState]:
    """One attempt to carry out, finish or undo a procedure."""

    verb: ProcedureVerb[Any, S]
    prepared: Prepared
    operation: Operation
    cluster: Cluster
    journal: Journal
    clock: Clock
    progress: Callable[[str], None]
    on_waiting: Callable[[Outcome, tuple[Goal, ...]], None]
    observed: dict[str, str] = field(default_factory=dict)
    """Digests of objects, or the times of nodes, by ID, with which steps detect other people's changes."""
    failures: list[str] = field(default_factory=list)
    """Sentences on services that stay unhealthy. They fail the procedure, but leave nothing to recover."""
    causes: dict[str, KnownCause] = field(default_factory=dict)
    """Why services failed, by name."""
    hint: str = ""
    """The command to run next, as a sentence. The UI may name a key instead."""
    suspended: str = ""
    """If set, however the procedure ends, it is left to ``recover`` with this message."""
    parent: ProcedureRun[Any] | None = None
    interfered: asyncio.Event = field(default_factory=asyncio.Event)
    """Set once someone else has started a held service. ``failures`` then says what happened."""
    _warnings: list[str] = field(default_factory=list)
    _updated: set[str] = field(default_factory=set)
    _locks: list[StackLock] = field(default_factory=list)
    _in_doubt: bool = False
    """True if a write got no response, and may still be applied."""

    def __post_init__(self) -> None:
        self.request: Request = self.compiled.request
        self.state: S = self.compiled.procedure
        self._was_saved = self.parent is not None and bool(self.parent.state.part)
        own = Holds(self.cluster, self.clock, self.send_recorded, self.warn, self._on_harm)
        self.holds: Holds = own if self.parent is None else self.parent.holds

    @property
    def id(self) -> str:
        return self.operation.record.id

    @property
    def resumed(self) -> bool:
        return self.operation.resumed if self.parent is None else self._was_saved

    @property
    def compiled(self) -> Compiled:
        """The confirmed steps. They are not available if ``resumed``."""
        return self.prepared.compiled

    def save(self, **fields: Any) -> None:
        """Changes the state, on disk first. Raises ``BackendError``."""
        state = replace(self.state, **fields)
        try:
            if self.parent is not None:
                self.parent.save(part=msgspec.to_builtins(state), committed=state.committed)
            else:
                self.operation.save(state.phase, msgspec.to_builtins(state))
        except OSError as error:
            message = f"The progress cannot be saved in {folder_of(self.journal)}: {error.strerror or error}."
            raise BackendError(message) from error
        self.state = state

    def try_save(self, **fields: Any) -> None:
        """For a change that recovery can also infer from the cluster: a full disk must not keep services stopped."""
        self.state = replace(self.state, **fields)
        with contextlib.suppress(BackendError):
            self.save()

    def warn(self, text: str) -> None:
        self._warnings.append(text)

    async def guard(self, volumes: NodeVolumes, like: Spec | None = None) -> None:
        """Keeps a prune from deleting volumes until the procedure has ended. ``like`` creates a missing one.

        Only the nodes in ``state.guarded`` get guards, because only those are cleaned up.
        """
        planned = {id: names for id, names in volumes.items() if id in self.state.guarded}
        self._warnings += await guards.place(self.cluster, self.id, planned, like)

    async def _release_guards(self) -> None:
        for node_id in await guards.hand_over(self.cluster, self.id, {*self.state.guarded}, self.holds.written):
            self.warn(guards.leftover_warning(self.id, self.cluster.snapshot.node_name(node_id)))

    async def confirm_locks(self) -> None:
        for lock in self._locks:
            await lock.confirm()

    async def release_locks(self) -> None:
        await asyncio.gather(*(lock.release() for lock in self._locks))
        self._locks.clear()

    @contextlib.asynccontextmanager
    async def locking(self, names: Iterable[str]) -> AsyncIterator[None]:
        """Holds more locks for one step. Raises ``BackendError``."""
        locks = [StackLock(self.cluster.engine, name) for name in sorted(set(names))]
        self._locks += locks
        try:
            for lock in locks:
                await lock.acquire()
            yield
        finally:
            self._locks[:] = [lock for lock in self._locks if lock not in locks]
            await uninterrupted(asyncio.gather(*(lock.release() for lock in locks)))

    async def run_part(self, verb: ProcedureVerb[Any, Any], state: ProcedureState, *, undo: bool = False) -> str:
        """Runs another procedure as one step, or undoes it. Its state is saved in ``part`` until it has ended."""
        compiled = replace(self.compiled, procedure=state)
        prepared = replace(self.prepared, plan=replace(self.prepared.plan, compiled=compiled))
        part = replace(self, verb=verb, prepared=prepared, parent=self, observed={})
        async with self.locking(state.locks):
            if not self.state.part:
                part.save()
            try:
                message = await (verb.back if undo else verb.forward)(part)
            finally:
                self._in_doubt |= part._in_doubt
            await part._release_guards()
        self.save(part={}, committed=False)
        if self.operation.running.cancel.is_set() and not undo:  # it came when the part could only be finished
            raise BackendError(f"it was cancelled. {message}")
        return message

    async def metered(self, chunks: AsyncIterable[bytes], label: str, total: int) -> AsyncGenerator[bytes]:
        """Passes ``chunks`` on, and reports the progress. ``total`` is an estimate in bytes; 0 if unknown."""
        done, started = 0, self.clock.monotonic()
        self.progress(TransferProgress(label, 0, total, reported := 0.0))
        async for chunk in chunks:
            done += len(chunk)
            if (elapsed := self.clock.monotonic() - started) - reported >= _REPORT_INTERVAL:
                self.progress(TransferProgress(label, done, total, reported := elapsed))
            yield chunk

    async def send(self, *calls: ApiCall, node: str = "") -> Outcome:
        """Sends writes to a node, or to the manager. Raises ``BackendError`` unless all were applied."""
        return await self._send(Compiled(self.request, calls), await self.cluster.engine_at(node))

    async def send_recorded(self, recorder: Recorder) -> Outcome:
        """Like ``send``, but an update is retried if only its object's version has changed."""
        return await self._send(recorder.compiled(self.request), self.cluster.engine)

    async def _send(self, compiled: Compiled, engine: Engine) -> Outcome:
        async def to_the_end() -> Outcome:  # a write that is left in flight could arrive after its undo
            outcome = await send(compiled, engine, reconnect=engine.connect, clock=self.clock)
            self._in_doubt |= outcome.state is OutcomeState.UNKNOWN
            return outcome

        outcome = await uninterrupted(to_the_end())
        if outcome.state is not OutcomeState.DONE:
            errors = {OutcomeState.CONFLICT: Overtaken, OutcomeState.UNKNOWN: ResponseLost}
            raise errors.get(outcome.state, BackendError)(outcome.message)
        return outcome

    async def service(self, id: str) -> Spec:
        """Inspects a service, after restoring its hold if someone has overridden that. Empty if it has been removed."""
        return await self.holds.read(id)

    async def tasks(self, service_id: str) -> list[Task]:
        """Fetches a service's tasks, since those of the snapshot may be out of date."""
        return await fetch_service_tasks(self.cluster.engine, self.cluster.snapshot, service_id)

    async def update_service(self, id: str, change: Callable[[Spec], Spec], *, always: bool = False) -> None:
        """Applies ``change`` to the current spec. Skips a removed service and, unless ``always``, an equal spec."""
        await self.holds.update(id, change, always=always)

    def _on_harm(self, harm: str) -> None:
        if harm not in self.failures:
            self.progress(harm)
            self.failures.append(harm)
            self.interfered.set()

    async def update_node(self, id: str, change: Callable[[Spec], Spec]) -> None:
        """Like ``update_service``."""
        current, recorder = await inspect(self.cluster.engine, "nodes", id), Recorder(self.cluster.engine)
        if current and (after := change(current["Spec"])) != current["Spec"]:
            recorder.update("node", current, after, self.cluster.snapshot.node_name(id))
            self._updated.add(f"node/{id}")
            await self.send_recorded(recorder)

    @property
    def time_limit(self) -> float | None:
        """The seconds that one wait may take."""
        return self.request.value("wait-timeout", WAIT_TIMEOUT) / 1e9 or None

    async def wait(self, service_ids: Iterable[str], ignored: frozenset[str] = frozenset()) -> dict[str, str]:
        """Waits until services are healthy, not counting the failures of the ``ignored`` tasks. See ``follow``."""
        services = [service for id in service_ids if (service := await self.service(id))]
        return await self.follow(
            Watch(s["ID"], False, ignored, version=s["Version"]["Index"] - 1, name=s["Spec"]["Name"], written=False)
            for s in services
        )

    async def follow(self, targets: Iterable[Goal]) -> dict[str, str]:
        """Waits until goals are reached. Returns a sentence for each that is not, by service or node ID."""
        goals, deadline = tuple(targets), self.clock.monotonic() + _FEED_TIMEOUT
        statuses = await self._watch(goals)
        while self.clock.monotonic() < deadline:
            again = [at for at, goal in enumerate(goals) if await self._is_outdated(goal, statuses[at])]
            if not again:
                break
            await self.clock.sleep(_FEED_POLL)
            for at, status in zip(again, await self._watch(tuple(goals[at] for at in again)), strict=True):
                statuses[at] = status
        is_skipped = self.operation.running.skip_waiting.is_set()
        late, problems = "yet" if is_skipped else f"after {duration(self.time_limit or 0)}", {}
        for goal, status in zip(goals, statuses, strict=True):
            id, wanted = (goal.service_id, "healthy") if isinstance(goal, Watch) else (goal.node_id, "empty")
            if status.progress is not ConvergenceState.CONVERGED:
                problems[id] = status.message if status.progress.ended else f"{goal.name} is not {wanted} {late}."
        return problems

    async def _watch(self, goals: tuple[Goal, ...]) -> list[Convergence]:
        self.on_waiting(Outcome(self.request, OutcomeState.DONE, "", continues=True), goals)
        statuses, shown = tuple[Convergence, ...](), ""
        until = self.operation.running.skip_waiting
        updates = watch_all(goals, self.cluster, clock=self.clock, limit=self.time_limit, until=until)
        async with contextlib.aclosing(updates):
            async for statuses in updates:
                services = self.cluster.snapshot.services
                known = (goal for goal in goals if isinstance(goal, Watch) and goal.service_id in services)
                if any(services[goal.service_id].version <= goal.version for goal in known):
                    continue  # its count of running tasks is 0 until then
                if (text := progress_text(goals, statuses)) not in ("", shown):
                    shown = text
                    self.progress(text if goals[1:] or goals[0].name in text else f"{goals[0].name}: {text}")
        return list(statuses)

    async def _is_outdated(self, goal: Goal, status: Convergence) -> bool:
        """The feed may still show only the deleted tasks of a service that was scaled down and up."""
        if not isinstance(goal, Watch) or status.progress is not ConvergenceState.FAILED:
            return False
        try:
            tasks = await self.tasks(goal.service_id)
        except BackendError:
            return False
        return bool(tasks) and all(task.is_active and task.node_id for task in tasks)

    async def execute(self, *, undo: bool = False) -> ChangeResult:
        """Runs the procedure, and undoes it if it fails or is cancelled.

        Raises ``OSError`` if the journal cannot be written, and ``InUse``. In both cases nothing was sent.
        """
        with self.operation:
            await self.journal.record_start(self._entry)
            self.operation.running.undoes, self.operation.running.suspends = True, self.verb.suspends
            work = asyncio.ensure_future(self._journaled(undo))
            try:
                return await uninterrupted(work, self.operation.running.cancel.set)
            except asyncio.CancelledError:
                self.progress(" ".join((work.result().text, *self._warnings)))
                raise

    @property
    def _entry(self) -> JournalEntry:
        entry, nodes = self.prepared.entry, (f"node/{id}" for id in self.state.restarts)
        objects = tuple(dict.fromkeys((*entry.objects, *nodes)))  # for the timeline, should this process be killed
        return replace(entry, objects=objects, procedure=True, record=self.id, restarts=self.state.restarts)

    async def _journaled(self, undo: bool) -> ChangeResult:
        started = self.clock.monotonic()
        watching = asyncio.ensure_future(self.holds.watch())
        try:
            with offering(self.cluster, self.state.spare_image, self.state.nodes):
                status, message = await self._locked(undo)
        finally:
            watching.cancel()
            await asyncio.wait([watching])
            await self.release_locks()
        if self.failures:
            status = ChangeStatus.FAILING if status is ChangeStatus.DONE else status
            message = "".join(f"{text.rstrip('.')}. " for text in (message, *self.failures)) + "See dnet-tui why."
        state = OutcomeState.DONE if status in (ChangeStatus.DONE, ChangeStatus.FAILING) else OutcomeState(status.value)
        outcome = Outcome(self.request, state, message, warnings=tuple(dict.fromkeys(self._warnings)))
        seconds = self.clock.monotonic() - started
        updated = {*self._updated, *(f"service/{id}" for id in self.holds.written)}
        entry = replace(self._entry, objects=tuple(sorted(updated)))
        with contextlib.suppress(OSError):
            self.journal.append(with_outcome(entry, outcome).ended(status, message, seconds))
        return ChangeResult(status, message, outcome, seconds, self.hint, causes=self.causes)

    async def _locked(self, undo: bool) -> tuple[ChangeStatus, str]:
        try:
            await self._begin()
        except BackendError as error:
            return ChangeStatus.REFUSED, f"{error.with_hint} Nothing was sent."
        self.operation.keep, cause = True, ""
        self.on_waiting(Outcome(self.request, OutcomeState.DONE, "", continues=True), ())
        try:
            try:
                message = await (self.verb.back(self) if undo else self._forward())
            except Exception as error:  # even after a bug, the services must run again
                if self.suspended:
                    return ChangeStatus.UNKNOWN, self.suspended
                if undo or self.state.committed or isinstance(error, Halted):
                    raise
                cause = f"{self.operation.record.title} did not complete: {_sentence(error)} "
                self.progress("undoing the completed steps")
                message = await self.verb.back(self)
                cause = "" if self.state.committed else cause  # it was safer to finish
        except (BackendError, OSError) as error:
            return ChangeStatus.FAILING, f"{cause}{_sentence(error)} Steps remain: run dnet-tui recover."
        if self._in_doubt:
            return ChangeStatus.UNKNOWN, f"{cause}{message} A request may still be applied: run dnet-tui recover."
        await self._release_guards()
        self.operation.discard()
        return ChangeStatus.FAILING if cause else ChangeStatus.DONE, f"{cause}{message}"

    async def _begin(self) -> None:
        for name in sorted(set(self.state.locks)) if self.prepared.snapshot.is_manager else ():
            self._locks.append(StackLock(self.cluster.engine, name))
            await self._locks[-1].acquire()
        if not self.resumed:
            if titles := [record.title for record in blocking_records(self.journal, self.cluster, self.state.locks)]:
                raise BackendError(f"{listing(titles)} was interrupted.", hint="Run dnet-tui recover first.")
            self.save()

    async def _forward(self) -> str:
        work = asyncio.ensure_future(self.verb.forward(self))
        # One that suspends may be running the user's command, and ends by itself after that.
        cancel = self.operation.running.cancel
        events = (cancel,) if self.verb.suspends else (cancel, self.interfered)
        stops = [asyncio.ensure_future(event.wait()) for event in events]
        try:
            await asyncio.wait((work, *stops), return_when=asyncio.FIRST_COMPLETED)
            if not self.state.committed:
                work.cancel()
            await asyncio.wait((work,))
        finally:
            for task in (work, *stops):
                task.cancel()
        if work.cancelled():
            if self.verb.suspends and self.operation.running.signalled and not self.suspended:
                self.suspended = f"It was interrupted while {self.state.phase}. To go on, run dnet-tui recover."
            raise BackendError("it was cancelled." if cancel.is_set() else INTERFERED)
        return work.result()


def _sentence(error: Exception) -> str:
    if isinstance(error, BadCommand):
        text = format_diagnostic(error.errors[0])
    elif isinstance(error, BackendError):
        text = error.with_hint
    else:
        text = str(error) if isinstance(error, OSError) else f"internal error: {error!r}"
    return f"{text.rstrip('.')}."
