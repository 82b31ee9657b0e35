"""Runs a procedure: a change that does other work, such as copying a volume, between its API writes.

Its state is saved before the first step. Its verb lists the steps from that state, and each step looks at the cluster
before it acts, so ``recover`` can finish or undo it after a kill at any point.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncGenerator, AsyncIterable, Awaitable, Callable, Iterable, Sequence
from dataclasses import dataclass, replace
from typing import Any, Generic, Self, TypeVar

import msgspec

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand
from backends.change.deploy.requests import WAIT_TIMEOUT
from backends.change.diagnostic import format_diagnostic
from backends.change.effects import Action, PredictedEffect
from backends.change.guarding import placing as guards
from backends.change.guarding.planning import NodeVolumes
from backends.change.predict.inspector import Inspector
from backends.change.procedure_state import ProcedureState
from backends.change.request import Request
from backends.change.run.bound import Prepared
from backends.change.run.executor import ChangeCancelled, ChangeRun, Ending, Observer, Step, do_steps, undo_steps
from backends.change.run.journal import ChangeStatus, Journal
from backends.change.run.journaling import OpenEntry
from backends.change.run.keeper import OverrideKeeper, Overtaken, ResponseLost, SpecUpdate
from backends.change.run.locks import remove_dead_locks
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.progress import TransferProgress
from backends.change.run.reaching import offering
from backends.change.run.report import ChangeResult
from backends.change.run.send import send
from backends.change.run.shutdown import uninterrupted
from backends.change.run.unfinished import Operation, abandoned, folder_of
from backends.change.run.watch import Goal, progress_text, watch_all
from backends.change.service.convergence import Convergence, ConvergenceState, Watch
from backends.change.steps import ApiCall, Compiled, Recorder, inspect
from backends.change.verb import Verb
from backends.model import Kind, KnownCause, Node, Task
from backends.model.api import Engine
from backends.model.spec import Spec
from backends.nodes.cluster_api import Cluster
from backends.state.feed.clock import Clock
from backends.state.fresh_tasks import fetch_service_tasks
from backends.util.errors import BackendError
from backends.util.wording import duration, listing

#: Seconds between two reports of a transfer's progress.
_REPORT_INTERVAL = 0.25
#: Seconds for which a failure is checked against a service's current tasks.
_FEED_TIMEOUT = 20.0
#: Seconds between two such checks.
_FEED_POLL = 0.3

type ProcedureSteps[S: ProcedureState] = Sequence[Step[ProcedureRun[S]]]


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
    """Returns the writes with their effects, and the first state as ``procedure``. Raises ``BadCommand`` or
    ``BackendError``.
    """
    procedure: Callable[[S], ProcedureSteps[S]]
    """Lists the steps from the saved state. They raise ``BackendError`` or ``OSError``."""
    remaining: Callable[[S, bool], Remaining | str] | None = None
    """Describes finishing or, given ``True``, undoing. A string says why that is impossible. By default, the steps are
    listed.
    """
    suspends: bool = False
    """True if a termination signal leaves it to ``recover``, instead of undoing it."""
    finishes_after_undo: bool = False
    """True if its steps, or ``remaining``, cope with an undo that was killed. Otherwise only that undo can go on."""
    failure: str = ""
    """Precedes the cause of an undo, in place of "TITLE did not complete"."""

    def describe_recovery(self, state: S, *, undo: bool) -> Remaining | str:
        if state.is_undoing and not (undo or state.committed):
            return "This change can only be undone, because its undo has already begun."
        if self.remaining is not None:
            return self.remaining(state, undo)
        steps = self.procedure(state)
        effects = (PredictedEffect(Action.RESTART, "task", certain=False),)
        if undo:
            names = [step.what for step in reversed(steps) if step.undo is not None]
            return Remaining((f"Undoes whatever was done of: {'; '.join(names)}.",), effects)
        names = [step.what for step in steps if not step.is_done]
        return Remaining((f"Goes on with: {'; '.join(names)}.",), effects)


class Halted(BackendError):
    """Ends a procedure without undoing it. Its record is kept."""


# Covariant, so that a step for any procedure takes a plain ``ProcedureRun``. mypy does not infer that.
S_co = TypeVar("S_co", bound=ProcedureState, default=ProcedureState, covariant=True)


class ProcedureRun(ChangeRun, Generic[S_co]):
    """What the steps of a procedure work with. Its methods raise ``BackendError``."""

    can_cancel = True
    operation: Operation
    entry: OpenEntry

    def __init__(
        self,
        verb: ProcedureVerb[Any, S_co],
        state: S_co,
        prepared: Prepared,
        observer: Observer,
        operation: Operation,
        cluster: Cluster,
        journal: Journal,
        clock: Clock,
    ) -> None:
        nodes = (f"node/{id}" for id in state.restarts)
        objects = tuple(dict.fromkeys((*prepared.entry.objects, *nodes)))  # for the timeline, should this be killed
        record = operation.record.id
        entry = replace(prepared.entry, objects=objects, procedure=True, record=record, restarts=state.restarts)
        super().__init__(prepared.compiled.request, observer, operation, OpenEntry(journal, entry))
        self.prepared = prepared
        self.cluster = cluster
        self.clock = clock
        self.overrides = OverrideKeeper(cluster, clock, self.send_recorded, self.warn, self._on_harm)
        self.observed: dict[str, str] = {}
        """Digests of objects, or the times of nodes, by ID, with which steps detect other people's changes."""
        self.failures: list[str] = []
        """Sentences on services that stay unhealthy. They fail the procedure, but leave nothing to recover."""
        self.causes: dict[str, KnownCause] = {}
        """Why services failed, by name."""
        self.hint = ""
        """The command to run next, as a sentence. The UI may name a key instead."""
        self.suspended = ""
        """If set, however the procedure ends, it is left to ``recover`` with this message."""
        self.interfered = asyncio.Event()
        """Set once someone else has started a held service. ``failures`` then says what happened."""
        self.bears_interference = False
        """If set, such a start no longer ends the steps, but still fails the procedure.

        Unlike a ``committed`` procedure, it can still be cancelled and undone.
        """
        self._verb = verb
        self._state = state
        self._journal = journal
        self._parent: ProcedureRun | None = None
        self._warnings: list[str] = []
        self._has_placed_services = False
        self._updated_nodes: set[str] = set()
        self._unanswered: list[Outcome] = []
        """The writes that got no response, and may still be applied."""
        self._lifetime = contextlib.AsyncExitStack()
        self._started = 0.0

    # The state

    @property
    def state(self) -> S_co:
        return self._state

    @property
    def id(self) -> str:
        return self.operation.record.id

    @property
    def title(self) -> str:
        return self.operation.record.title

    @property
    def resumed(self) -> bool:
        return self._state.resumed

    @property
    def compiled(self) -> Compiled:
        """The confirmed writes. They are not available if ``resumed``."""
        return self.prepared.compiled

    def save(self, **fields: Any) -> None:
        """Changes the state, on disk first. Call it before whatever recovery cannot infer from the cluster."""
        state = replace(self._state, **fields)
        stored = msgspec.to_builtins(state)
        del stored["resumed"]
        try:
            if self._parent is not None:
                self._parent.save(part=stored, committed=state.committed)
            else:
                self.operation.save(state.phase, stored)
        except OSError as error:
            message = f"The progress cannot be saved in {folder_of(self._journal)}: {error.strerror or error}."
            raise BackendError(message) from error
        self._state = state

    def try_save(self, **fields: Any) -> None:
        """For a change that recovery can also infer from the cluster: a full disk must not keep services stopped."""
        self.remember(**fields)
        with contextlib.suppress(BackendError):
            self.save()

    def remember(self, **fields: Any) -> None:
        """Changes the state in memory only, until the next ``save``."""
        self._state = replace(self._state, **fields)

    def warn(self, text: str) -> None:
        self._warnings.append(text)

    # Reading and writing

    async def service(self, id: str) -> Spec:
        """Inspects a service; empty if it has been removed."""
        return await self.overrides.read(id)

    async def spec(self, service_id: str) -> Spec:
        """Returns a service's current spec; empty if it has been removed."""
        spec: Spec = (await self.service(service_id)).get("Spec", {})
        return spec

    async def tasks(self, service_id: str) -> list[Task]:
        """Fetches a service's tasks, since those of the snapshot may be out of date."""
        return await fetch_service_tasks(self.cluster.engine, self.cluster.snapshot, service_id)

    async def nodes(self) -> list[Node]:
        """Asks the manager, like ``tasks``."""
        return [node for node in await self.cluster.engine.list(Kind.NODE) if isinstance(node, Node)]

    async def update_service(self, id: str, change: SpecUpdate, *, always: bool = False) -> None:
        """Applies ``change`` to the current spec. Skips a removed service and, unless ``always``, an equal spec."""
        await self.overrides.update(id, change, always=always)

    async def update_node(self, id: str, change: SpecUpdate) -> None:
        """Like ``update_service``."""
        current = await inspect(self.cluster.engine, "nodes", id)
        if current and (after := change(current["Spec"])) != current["Spec"]:
            recorder = Recorder(self.cluster.engine)
            recorder.update("node", current, after, self.cluster.snapshot.node_name(id))
            self._updated_nodes.add(id)
            await self.send_recorded(recorder)

    async def send(self, *calls: ApiCall, node: str = "") -> Outcome:
        """Sends writes to a node, or to the manager. Raises unless all were applied."""
        return await self._send(Compiled(self.request, calls), await self.cluster.engine_at(node))

    async def send_recorded(self, recorder: Recorder) -> Outcome:
        """Like ``send``, but an update is retried if only its object's version has changed."""
        return await self._send(recorder.compiled(self.request), self.cluster.engine)

    async def _send(self, compiled: Compiled, engine: Engine) -> Outcome:
        async def to_the_end() -> Outcome:  # a write that is left in flight could arrive after its undo
            outcome = await send(compiled, engine, reconnect=engine.connect, clock=self.clock)
            if outcome.state is OutcomeState.UNKNOWN:
                self._unanswered.append(outcome)
            return outcome

        outcome = await uninterrupted(to_the_end())
        if outcome.state is not OutcomeState.DONE:
            errors = {OutcomeState.CONFLICT: Overtaken, OutcomeState.UNKNOWN: ResponseLost}
            raise errors.get(outcome.state, BackendError)(outcome.message)
        return outcome

    def _on_harm(self, harm: str) -> None:
        if harm not in self.failures:
            self.progress(harm)
            self.failures.append(harm)
            if not self.bears_interference:
                self.interfered.set()

    async def guard(self, volumes: NodeVolumes, like: Spec | None = None) -> None:
        """Keeps a prune from deleting volumes until the procedure has ended. ``like`` creates a missing one.

        Only the nodes in ``state.guarded`` get containers, because only those are cleaned up. The volumes in
        ``state.guarded_by_services`` get services, at the first call.
        """
        planned = {id: names for id, names in volumes.items() if id in self._state.guarded}
        self._warnings += await guards.place(self.cluster, self.id, planned, like)
        if self._state.guarded_by_services and not self._has_placed_services:
            self._has_placed_services = True
            self.progress("guarding the volumes against a prune")
            self._warnings += await guards.place_services(self.cluster, self._state.guarded_by_services)

    async def _release_guards(self) -> None:
        for node_id in await guards.hand_over(self.cluster, self.id, set(self._state.guarded), self.overrides.written):
            self.warn(guards.leftover_warning(self.id, self.cluster.snapshot.node_name(node_id)))
        if self._state.guarded_by_services:
            self._warnings += await guards.release_services(self.cluster, self._state.guarded_by_services)

    async def metered(self, chunks: AsyncIterable[bytes], label: str, total: int) -> AsyncGenerator[bytes]:
        """Passes ``chunks`` on, and reports the progress. ``total`` is an estimate in bytes; 0 if unknown."""
        started = self.clock.monotonic()
        done = 0
        reported = 0.0
        self.progress(TransferProgress(label, done, total, reported))
        async for chunk in chunks:
            done += len(chunk)
            elapsed = self.clock.monotonic() - started
            if elapsed - reported >= _REPORT_INTERVAL:
                reported = elapsed
                self.progress(TransferProgress(label, done, total, elapsed))
            yield chunk

    # Another procedure as a step

    async def run_part[P: ProcedureState](self, verb: ProcedureVerb[Any, P], state: P, *, undo: bool = False) -> str:
        """Runs another procedure, or undoes it, and returns its result. Its state is in ``part`` until it has ended."""
        part = self._part(verb, state)
        async with self.locks.holding(self.cluster.engine, state.locks):
            if not self._state.part:
                part.save()
            await (undo_steps(part) if undo else do_steps(part))
            await part._release_guards()
        self.save(part={}, committed=False)
        message = " ".join(part.sentences)
        if self.operation.running.cancel.is_set() and not undo:  # it came when the part could only be finished
            raise BackendError(f"it was cancelled. {message}")
        return message

    def _part[P: ProcedureState](self, verb: ProcedureVerb[Any, P], state: P) -> ProcedureRun[P]:
        """Returns a run with its own state, whose writes and problems count as this one's."""
        part = ProcedureRun(
            verb, state, self.prepared, self.observer, self.operation, self.cluster, self._journal, self.clock
        )
        part._parent = self
        part.locks = self.locks
        part.overrides = self.overrides
        part.interfered = self.interfered
        part.failures = self.failures
        part.causes = self.causes
        part._warnings = self._warnings
        part._updated_nodes = self._updated_nodes
        part._unanswered = self._unanswered
        return part

    # Waiting

    @property
    def time_limit(self) -> float | None:
        """The seconds that one wait may take."""
        return self.request.value("wait-timeout", WAIT_TIMEOUT) / 1e9 or None

    async def wait(self, service_ids: Iterable[str], ignored: frozenset[str] = frozenset()) -> dict[str, str]:
        """Waits until services are healthy, not counting the failures of the ``ignored`` tasks. See ``follow``."""
        services = [service for id in service_ids if (service := await self.service(id))]
        return await self.follow(_watch_of(service, ignored) for service in services)

    async def follow(self, targets: Iterable[Goal]) -> dict[str, str]:
        """Waits until goals are reached. Returns a sentence for each that is not, by service or node ID."""
        goals = tuple(targets)
        deadline = self.clock.monotonic() + _FEED_TIMEOUT
        statuses = await self._watch(goals)
        while self.clock.monotonic() < deadline:
            outdated = [index for index, goal in enumerate(goals) if await self._is_outdated(goal, statuses[index])]
            if not outdated:
                break
            await self.clock.sleep(_FEED_POLL)
            renewed = await self._watch(tuple(goals[index] for index in outdated))
            for index, status in zip(outdated, renewed, strict=True):
                statuses[index] = status
        problems = {}
        for goal, status in zip(goals, statuses, strict=True):
            if status.progress is not ConvergenceState.CONVERGED:
                id = goal.service_id if isinstance(goal, Watch) else goal.node_id
                problems[id] = status.message if status.progress.ended else self._timeout_text(goal)
        return problems

    def _timeout_text(self, goal: Goal) -> str:
        wanted = "healthy" if isinstance(goal, Watch) else "empty"
        if self.operation.running.skip_waiting.is_set():
            return f"{goal.name} is not {wanted} yet."
        return f"{goal.name} is not {wanted} after {duration(self.time_limit or 0)}."

    async def _watch(self, goals: tuple[Goal, ...]) -> list[Convergence]:
        self._report_waiting(goals)
        statuses: tuple[Convergence, ...] = ()
        last_text = ""
        until = self.operation.running.skip_waiting
        updates = watch_all(goals, self.cluster, clock=self.clock, limit=self.time_limit, until=until)
        async with contextlib.aclosing(updates):
            async for statuses in updates:
                services = self.cluster.snapshot.services
                known = (goal for goal in goals if isinstance(goal, Watch) and goal.service_id in services)
                if any(services[goal.service_id].version <= goal.version for goal in known):
                    continue  # its count of running tasks is 0 until then
                text = progress_text(goals, statuses)
                if text and text != last_text:
                    last_text = text
                    has_names = len(goals) > 1 or goals[0].name in text
                    self.progress(text if has_names else f"{goals[0].name}: {text}")
        return list(statuses)

    def _report_waiting(self, goals: tuple[Goal, ...]) -> None:
        self.observer.waiting(Outcome(self.request, OutcomeState.DONE, "", continues=True), goals)

    async def _is_outdated(self, goal: Goal, status: Convergence) -> bool:
        """The feed may still show only the deleted tasks of a service that was scaled down and up."""
        if not isinstance(goal, Watch) or status.progress is not ConvergenceState.FAILED:
            return False
        try:
            tasks = await self.tasks(goal.service_id)
        except BackendError:
            return False
        return bool(tasks) and all(task.is_active and task.node_id for task in tasks)

    # What the executor calls

    async def begin(self) -> None:
        self._started = self.clock.monotonic()
        self.operation.running.suspends = self._verb.suspends
        self._lifetime.push_async_callback(_stop, asyncio.ensure_future(self.overrides.watch()))
        self._lifetime.enter_context(offering(self.cluster, self._state.spare_image, self._state.nodes))
        if self.prepared.snapshot.is_manager:
            if self.resumed:  # a step may have held further locks
                await remove_dead_locks(self.cluster.engine)
            await self.locks.acquire(self.cluster.engine, self._state.locks)
        if not self.resumed:
            if titles := self._interrupted_rivals():
                raise BackendError(f"{listing(titles)} was interrupted.", hint="Run dnet-tui recover first.")
            self.save()
        self.operation.keep = True
        self._report_waiting(())

    def _interrupted_rivals(self) -> list[str]:
        """Returns the titles of the interrupted procedures that held one of this one's locks."""
        records, _ = abandoned(folder_of(self._journal))
        of_this_swarm = (record for record in records if record.belongs_to(self.cluster.snapshot))
        return [record.title for record in of_this_swarm if set(self._state.locks) & set(record.locks)]

    def steps(self) -> Sequence[Step[Self]]:
        return self._verb.procedure(self._state)

    @property
    def is_committed(self) -> bool:
        return self._state.committed

    def undoes_after(self, error: Exception) -> bool:
        """Even after a bug, the services must run again."""
        return not (self._suspension(error) or isinstance(error, Halted))

    def reports(self, error: Exception) -> bool:
        return isinstance(error, BackendError | OSError) or bool(self._suspension(error))

    def before_undo(self) -> None:
        if not self._verb.finishes_after_undo:
            self.try_save(is_undoing=True)

    def interruptions(self) -> Sequence[asyncio.Event]:
        """One that suspends may be running the user's command, and ends by itself after that."""
        return () if self._verb.suspends else (self.interfered,)

    def _suspension(self, error: Exception | None) -> str:
        """Returns the result if the procedure is left to ``recover`` on purpose, else ``""``."""
        if self.suspended and error is not None:
            return self.suspended
        if isinstance(error, ChangeCancelled) and self._verb.suspends and self.operation.running.signalled:
            return f"It was interrupted while {self._state.phase}. To go on, run dnet-tui recover."
        return ""

    async def conclude(self, ending: Ending) -> ChangeResult:
        status, message = await self._settled(ending)
        await self.close()
        if self.failures:
            status = ChangeStatus.FAILING if status is ChangeStatus.DONE else status
            message = "".join(f"{text.rstrip('.')}. " for text in (message, *self.failures)) + "See dnet-tui why."
        state = OutcomeState.DONE if status is ChangeStatus.FAILING else OutcomeState(status.value)
        outcome = Outcome(self.request, state, message, warnings=tuple(dict.fromkeys(self._warnings)))
        seconds = self.clock.monotonic() - self._started
        result = ChangeResult(status, message, outcome, seconds, self.hint, causes=self.causes)
        updated = [*(f"node/{id}" for id in self._updated_nodes), *(f"service/{id}" for id in self.overrides.written)]
        self.entry.entry = replace(self.entry.entry, objects=tuple(sorted(updated)))
        self.entry.end(result, seconds)
        return result

    async def _settled(self, ending: Ending) -> tuple[ChangeStatus, str]:
        """Removes the guards and the record, unless anything remains to be done."""
        if ending.refusal is not None:
            return ChangeStatus.REFUSED, f"{ending.refusal.with_hint} Nothing was sent."
        if suspension := self._suspension(ending.error):
            return ChangeStatus.UNKNOWN, suspension
        failure = self._verb.failure or f"{self.title} did not complete"
        cause = f"{failure}: {_sentence(ending.undone_for)} " if ending.undone_for else ""
        if ending.error is not None:
            return ChangeStatus.FAILING, f"{cause}{_sentence(ending.error)} Steps remain: run dnet-tui recover."
        message = cause + " ".join(self.sentences)
        if self._unanswered:
            return ChangeStatus.UNKNOWN, f"{message} A request may still be applied: run dnet-tui recover."
        if problem := await self._left_over():
            return ChangeStatus.FAILING, f"{cause}{problem} Steps remain: run dnet-tui recover."
        await self._release_guards()
        self.operation.discard()
        return (ChangeStatus.FAILING if cause else ChangeStatus.DONE), message

    async def _left_over(self) -> str:
        """What ran before must run afterwards. Returns a sentence if the steps have not seen to that."""
        try:
            names = await self.overrides.left_over()
        except BackendError as error:
            return _sentence(error)
        return f"A temporary change of {listing(names)} was not removed." if names else ""

    async def close(self) -> None:
        await self._lifetime.aclose()
        await super().close()


def _watch_of(service: Spec, ignored: frozenset[str]) -> Watch:
    version = service["Version"]["Index"] - 1
    return Watch(service["ID"], False, ignored, version=version, name=service["Spec"]["Name"], written=False)


async def _stop(task: asyncio.Future[None]) -> None:
    task.cancel()
    await asyncio.wait([task])


def _sentence(error: Exception) -> str:
    if isinstance(error, BadCommand):
        text = format_diagnostic(error.errors[0])
    elif isinstance(error, BackendError):
        text = error.with_hint
    elif isinstance(error, OSError):
        text = str(error)
    else:
        text = f"internal error: {error!r}"
    return f"{text.rstrip('.')}."
