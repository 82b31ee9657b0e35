"""Plans and runs the docker commands that finish or undo an interrupted change."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Self

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, refuse
from backends.change.deploy.requests import StackRollback
from backends.change.diagnostic import DiagnosticLevel, format_diagnostic
from backends.change.predict.inspector import Inspector
from backends.change.request import Request
from backends.change.run.bound import Prepared
from backends.change.run.executor import ChangeFailed, ChangeRun, Ending, Observer, Step, refused
from backends.change.run.identity import digest, fingerprint
from backends.change.run.interrupted import Recovery, RecoveryCommand, is_name_reused
from backends.change.run.journal import ChangeStatus
from backends.change.run.locks import remove_dead_locks
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.parts import TrackedPart, apply_concurrently, wait_for_network_removal
from backends.change.run.planned import Part
from backends.change.run.planner import Planner
from backends.change.run.probing import inspect_target
from backends.change.run.recording import step_of
from backends.change.run.report import ChangeResult
from backends.change.run.unfinished import (
    Operation,
    Tracker,
    folder_of,
)
from backends.change.service.images import check_images, warned
from backends.change.service.requests import is_rollback
from backends.change.stack.remains import may_write
from backends.change.stack.requests import StackDeploy
from backends.change.stack.revisions import read_revisions
from backends.change.steps import Compiled, list_objects
from backends.model import STACK_LABEL, Key, Kind, Service
from backends.state.fresh_tasks import fetch_tasks
from backends.state.service_health import rollback_left_open
from backends.util.errors import BackendError
from backends.util.wording import listing

#: Seconds that a step waits for the rollouts of earlier steps.
_ROLLOUT_TIMEOUT = 300.0
#: Seconds between polls.
_POLL_INTERVAL = 0.5


class ResumingRun(ChangeRun):
    """Finishing stops at the first step that fails. Undoing goes on, to restore as much as possible."""

    operation: Operation
    request: Recovery

    def __init__(
        self,
        planner: Planner,
        recovery: Recovery,
        planned: Sequence[tuple[RecoveryCommand, Part | str]],
        observer: Observer,
    ) -> None:
        super().__init__(recovery, observer, resumed_operation(planner, recovery))
        self._planner = planner
        self._planned = planned
        self._started = planner.clock.monotonic()
        self._project = recovery.unfinished.record.takes_over if recovery.undo else ""
        """The Compose project to restore, if any."""
        self._failures: list[str] = []
        self._results: list[ChangeResult] = []
        self._written: set[str] = set()

    async def begin(self) -> None:
        if self.request.undo:  # the undo commands take no stack lock, so they would not clear a stale one
            await remove_dead_locks(self._planner.engine)

    def steps(self) -> Sequence[Step[Self]]:
        steps: list[Step[Self]] = []
        must_await_stack = bool(self._project)
        for wave in _waves([command for command, _ in self._planned]):
            first = self._planned[wave[0]][0].step
            if must_await_stack and first.collection != "services":
                steps.append(Step("waiting for the stack's tasks to exit", ResumingRun._await_stack))
                must_await_stack = False
            steps.append(Step(first.what, partial(ResumingRun._send_wave, wave=wave)))
        return steps

    async def _await_stack(self) -> None:
        if problem := await self._wait_until_gone(self._project):
            self._failures.append(problem)
            raise ChangeFailed(problem)

    async def _send_wave(self, wave: Sequence[int]) -> None:
        first = self._planned[wave[0]][0].step
        if not first.parallel and (first.collection == "networks" or not self.request.undo):
            await self._wait_for_rollouts()
        parts = await self._parts_of(wave)
        results = await apply_concurrently([part for _, part in parts], self.observer.for_part(), keep_going=True)
        self._results += results
        is_last = wave[-1] + 1 == len(self._planned)
        for (command, part), result in zip(parts, results, strict=True):
            await wait_for_network_removal(part)
            # A service that was broken before must not keep the others from getting their ports back.
            is_tolerated = first.parallel and not is_last and result.outcome.state is OutcomeState.DONE
            if not result.ok and not is_tolerated:
                self._failures.append(f"{command.line}: {result.text.rstrip('.')}.")
        if self._failures and not self.request.undo:
            raise ChangeFailed(self._failures[0])

    async def _parts_of(self, wave: Sequence[int]) -> list[tuple[RecoveryCommand, TrackedPart]]:
        """Plans a command again if the earlier ones may have changed what it sends."""
        parts = []
        for number in wave:
            command, part = self._planned[number]
            if self._project or isinstance(part, str) or part[1].plan.errors or command.step.id in self._written:
                part = await plan_command(self._planner, self.request, command, self.request.parts[number])
            if command.step.id:
                self._written.add(command.step.id)
            if isinstance(part, str):
                self._failures.append(f"{command.line}: {part.rstrip('.')}.")
                continue
            parts.append((command, TrackedPart(*part, Tracker(self.operation, command.positions, self.request.undo))))
            self.progress(f"{number + 1} of {len(self._planned)}: {command.line}")
        return parts

    async def conclude(self, ending: Ending) -> ChangeResult:
        recovery = self.request
        if self._failures:
            hint = " It can still be finished or undone." if self.operation.record.half_done else ""
            message = f"{recovery.summary.title}: {' '.join(self._failures)}{hint}"
            causes = {name: known for result in self._results for name, known in result.causes.items()}
            return replace(refused(recovery, message), causes=causes)
        self.operation.discard()
        seconds = self._planner.clock.monotonic() - self._started
        message = f"{recovery.done} in {max(1, round(seconds))} s"
        _, impossible = recovery.unfinished.commands(undo=recovery.undo)
        if not recovery.undo:
            impossible += [step.what for step in recovery.unfinished.record.steps if is_name_reused(step)]
        if impossible:
            message += f", except: {listing(impossible, 8)}"
        done = ChangeResult(ChangeStatus.DONE, message, Outcome(recovery, OutcomeState.DONE, message), seconds)
        last_by_object = {result.outcome.request.subjects: result for result in self._results}
        for result in last_by_object.values():
            is_done = result.status is ChangeStatus.DONE
            done = done.with_caveats(*(result.caveats if is_done else [result.message.rstrip(".")]))
        self.observer.accepted(done.outcome, ())
        return done

    async def _wait_until_gone(self, stack: str) -> str:
        """Waits until no task of a stack can write to its volumes, and drops its revisions. Returns any error."""
        engine = self._planner.engine
        clock = self._planner.clock
        end = clock.monotonic() + _ROLLOUT_TIMEOUT
        self.progress(f"waiting for the tasks of {stack} to exit")
        try:
            while await may_write(engine, stack):
                if clock.monotonic() > end or await list_objects(engine, "services", f"{STACK_LABEL}={stack}"):
                    return f"The stack {stack} still runs, so the Compose project stays stopped."
                await clock.sleep(_POLL_INTERVAL)
            for revision in await read_revisions(engine, stack):
                await engine.call("DELETE", f"/configs/{revision.id}")
        except BackendError as error:
            return str(error)
        return ""

    async def _wait_for_rollouts(self) -> None:
        """Waits for the rolling updates that an interrupted docker command started.

        Used while finishing or undoing that command. Gives up after ``_ROLLOUT_TIMEOUT`` seconds, on an engine error,
        or when the user skips the wait.
        """
        clock = self._planner.clock
        end = clock.monotonic() + _ROLLOUT_TIMEOUT
        for step in self.operation.record.steps:
            if (step.action, step.collection) != ("update", "services"):
                continue
            while clock.monotonic() < end and not self.operation.running.skip_waiting.is_set():
                try:
                    if not await _is_rolling_out(self._planner, step.id):
                        break
                except BackendError:
                    return
                self.progress(f"waiting for the rollout of {step.name}")
                await clock.sleep(_POLL_INTERVAL)


def resumed_operation(planner: Planner, recovery: Recovery) -> Operation:
    return Operation(recovery.unfinished.record, folder_of(planner.journal), resumes=recovery.unfinished.stored)


async def plan_command(planner: Planner, recovery: Recovery, command: RecoveryCommand, request: Request) -> Part | str:
    """Plans one docker command that finishes or undoes an interrupted change, or returns an error message."""
    step = command.step
    noun = command.step.collection.removesuffix("s")
    creates = step.action == ("remove" if recovery.undo else "create")
    expected = (Key(Kind(noun), step.id),) if step.id and not creates and noun in set(Kind) else ()
    if isinstance(request, StackRollback):
        request = replace(request, stopped=frozenset(recovery.unfinished.record.stopped))
    try:
        request = replace(request, node=step.node if step.node in planner.cluster.snapshot.nodes else request.node)
        node_planner = await planner.for_request(request)
        env = _in_folder(node_planner.environment, recovery.unfinished.record.folder)
        preflight = _require_images if is_rollback(request) else None
        prepared = await node_planner.prepare(request, env, expected=expected, preflight=preflight)
        if not isinstance(prepared, Prepared):
            return format_diagnostic(prepared[0])
        return await _conflict(planner, recovery, command, prepared) or (node_planner, prepared)
    except BadCommand as error:
        return format_diagnostic(error.errors[0])
    except BackendError as error:
        return str(error)


async def _conflict(planner: Planner, recovery: Recovery, command: RecoveryCommand, prepared: Prepared) -> str:
    """Returns why ``command`` cannot safely finish or undo an interrupted change, or ``""`` if it can.

    For example, a rollback is unsafe if someone has updated the service since.
    """
    step = command.step
    steps = recovery.unfinished.record.steps
    ours = {steps[at].target for at in command.positions}
    for write in prepared.compiled.writes:
        if write.method == "DELETE" and (removal := step_of(write, prepared)).target not in ours:
            return (
                f"this would also {removal.what}, which is not part of the interrupted change. To do that anyway, "
                "discard the interrupted change and run the original command again"
            )
        if isinstance(prepared.plan.request, StackDeploy) and (new := step_of(write, prepared)).planned:
            if not any((old.name, old.planned) == (new.name, new.planned) for old in steps):
                return (
                    f"{new.name} would get a different spec than planned: the variables, the compose file, the image "
                    "or the service changed after the interruption. Set the environment variables as they were, "
                    "or discard the interrupted change and deploy again"
                )
        elif is_rollback(prepared.plan.request):
            current = await inspect_target(planner, step, step.id) or {}
            if recovery.undo:
                same = digest(current.get("PreviousSpec")) == step.before
                same = same and fingerprint(step.collection, current) == step.after
            else:
                same = digest(current.get("Spec")) == step.before
            if not same:
                return f"{step.name} was changed again afterwards: a rollback would not restore its earlier version"
    return ""


async def _require_images(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Refuses a rollback that would stop tasks for an image that the nodes cannot get."""
    checked, problems = await check_images(compiled, inspector, restores=True, looks_up=True)
    for name, problem in problems:
        if problem.severity is DiagnosticLevel.ERROR:
            raise refuse(f"{name} is not rolled back: {format_diagnostic(problem)}")
    return warned(checked, problems)


def _in_folder(env: CommandEnvironment, folder: str) -> CommandEnvironment:
    return replace(env, folder=folder, read_file=lambda path: env.read_file(str(Path(folder, path))))


async def _is_rolling_out(planner: Planner, service_id: str) -> bool:
    """Whether the engine is still replacing a service's tasks. Raises ``BackendError``."""
    listed = await planner.engine.list(Kind.SERVICE, {"id": [service_id]})
    service = next((s for s in listed if isinstance(s, Service) and s.id == service_id), None)
    if service is None or service.update is None or service.update.state not in ("updating", "rollback_started"):
        return False
    tasks = await fetch_tasks(planner.engine, planner.cluster.snapshot, {"service": [service_id]})
    return not rollback_left_open(service, [*tasks.values()], planner.cluster.snapshot.nodes)


def _waves(commands: Sequence[RecoveryCommand]) -> list[list[int]]:
    """Groups ``commands`` into batches that can be sent concurrently. Returns each batch as a list of indexes.

    Consecutive commands share a batch if they all have ``step.parallel`` set and act on different objects.
    """
    waves: list[list[int]] = []
    for number, command in enumerate(commands):
        last = [commands[at].step for at in waves[-1]] if waves else []
        if last and command.step.parallel and last[0].parallel and all(step.id != command.step.id for step in last):
            waves[-1].append(number)
        else:
            waves.append([number])
    return waves
