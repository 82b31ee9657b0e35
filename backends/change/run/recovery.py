"""Finishes or undoes an interrupted multi-step change, such as a half-done ingress network replacement.

This module first asks the engine which steps took effect. It then works out the docker commands that are still needed.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from pathlib import Path

import msgspec

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, FlagError, refuse
from backends.change.deploy.requests import StackRollback
from backends.change.diagnostic import DiagnosticLevel, format_diagnostic
from backends.change.effects import PredictedEffect
from backends.change.line import parse_line
from backends.change.plan import Plan
from backends.change.plan_summary import AtomicSequence, PlanSummary
from backends.change.predict.inspector import Inspector
from backends.change.procedure_state import ProcedureState
from backends.change.request import Request
from backends.change.run.atomic import AtomicBatch, Part, apply_concurrently, refused, wait_for_network_removal
from backends.change.run.batch import merge_plans
from backends.change.run.bound import Prepared
from backends.change.run.changer import AcceptedCallback, Changer, ProgressCallback
from backends.change.run.identity import digest, fingerprint, inspected_identity
from backends.change.run.journal import ChangeStatus, new_entry
from backends.change.run.locks import remove_dead_locks
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.procedure import ProcedureVerb
from backends.change.run.recording import step_of
from backends.change.run.report import ChangeResult, target_noun
from backends.change.run.unfinished import (
    CONVERGE,
    ChangeRecord,
    InUse,
    Operation,
    Step,
    StepState,
    Tracker,
    abandoned,
    folder_of,
)
from backends.change.service.images import check_images, warned
from backends.change.service.requests import is_rollback
from backends.change.stack.remains import may_write
from backends.change.stack.requests import StackDeploy
from backends.change.stack.revisions import read_revisions
from backends.change.steps import ApiCall, Compiled, inspect, list_objects
from backends.change.verbs import verb_of
from backends.model import STACK_LABEL, Key, Kind, Service
from backends.model.spec import Spec, nested
from backends.model.wire import rfc3339
from backends.state.fresh_tasks import fetch_tasks
from backends.state.service_health import rollback_left_open
from backends.util.errors import BackendError
from backends.util.wording import listing, plural

#: Seconds that a step waits for the rollouts of earlier steps, and seconds between polls.
_ROLLOUT_TIMEOUT, _POLL_INTERVAL = 300.0, 0.5
#: Timeout in seconds for querying the state of a step.
_PROBE_TIMEOUT = 10.0
#: A create request can take effect at most this many seconds after it was sent; the managers give up after 20.
#: If the engine's clock is further ahead than this, our own object looks like someone else's, and an undo keeps it.
_IN_FLIGHT = 30.0
#: For each container action: the field of ``State`` that shows whether it took effect, and the expected value.
_CONTAINER_STATES = {
    "start": ("Running", True),
    "stop": ("Running", False),
    "pause": ("Paused", True),
    "unpause": ("Paused", False),
}
_INSPECTED = ("services", "nodes", "networks", "secrets", "configs", "containers", "volumes", "images")


@dataclass(frozen=True, slots=True)
class RecoveryCommand:
    """A docker command that finishes or undoes part of an interrupted operation, such as a stack deploy.

    ``positions`` holds the indexes of the steps that it covers.
    """

    line: str
    step: Step
    positions: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Unfinished:
    """A sequence of docker commands that was interrupted partway, and can be finished or undone."""

    stored: ChangeRecord
    record: ChangeRecord
    """The saved steps of the interrupted change, with each step's state updated by querying the engine."""

    @property
    def summary(self) -> str:
        """The progress of the interrupted change, such as ``2 of 5 steps done; remaining: …``."""
        steps = self.record.steps
        if self.record.procedure:
            return f"it was {steps[0].what}."
        left = listing([*dict.fromkeys(step.what for step in steps if step.state is not StepState.DONE)], 4)
        unknown = sum(step.state in (StepState.SENT, StepState.UNDOING) for step in steps)
        count = f"{sum(step.state is StepState.DONE for step in steps)} of {plural(len(steps), 'step')} done"
        return f"{count}{f', {unknown} with an unknown result' if unknown else ''}; remaining: {left}."

    def commands(self, *, undo: bool) -> tuple[list[RecoveryCommand], list[str]]:
        """Returns the docker commands that finish an interrupted change or, with ``undo``, revert it.

        Also returns descriptions of the steps that no command can finish or revert.
        """
        if self.record.procedure:
            return [], []
        steps = list(enumerate(self.record.steps))
        if undo:
            started = ((at, step) for at, step in reversed(steps) if step.state is not StepState.PENDING)
            commands = [RecoveryCommand("" if step.foreign else step.undo, step, (at,)) for at, step in started]
        else:
            left = ((at, step) for at, step in steps if step.state is not StepState.DONE and not _replaced(step))
            groups = (list(members) for _, members in groupby(left, lambda pair: pair[1].group))
            commands = [
                RecoveryCommand(g[0][1].line, g[0][1], tuple(at for at, s in g if s.action != CONVERGE)) for g in groups
            ]
        return [c for c in commands if c.line], [c.step.what for c in commands if not c.line]

    def request(self, *, undo: bool) -> Recovery | str:
        """Returns a request that finishes this interrupted change, or that reverts it if ``undo`` is true.

        If no such request can be built, returns a message that explains why.
        """
        if self.record.procedure:
            return self._procedure_request(undo)
        commands, impossible = self.commands(undo=undo)
        if impossible and not undo:
            return (
                f"dnet-tui cannot finish this change: {listing(impossible)} needs a sensitive value or standard"
                " input, which is never stored. Undo the change, or run the original command again."
            )
        foreign = listing([*dict.fromkeys(step.name for step in self.record.steps if step.foreign)], 8)
        note = f"Someone else has probably changed or created {foreign} since the interruption." if foreign else ""
        if not commands and not undo:
            return f"Nothing is left to finish. {note}"
        if not commands:
            return f"This change cannot be undone: there is no undo command for {listing(impossible)}. {note}".strip()
        parts = [parse_line(command.line) for command in commands]
        if errors := next((part for part in parts if not isinstance(part, Request)), None):
            return f"The record of the interrupted change contains an invalid command: {format_diagnostic(errors[0])}"
        title = self.record.title
        cautions = [f"Cannot be undone: {listing(impossible, 8)}."] if impossible else []
        cautions += [note] if note else []
        if undo and (lost := [c.step.name for c in commands if c.step.collection in ("secrets", "configs")]):
            cautions.append(f"The content of {listing(lost, 8)} is lost.")
        if not undo and any(isinstance(part, StackDeploy) for part in parts):
            cautions.append("The compose file and its variables are read again, with their current content.")
        return Recovery(
            parts=tuple(part for part in parts if isinstance(part, Request)),
            name="undo" if undo else "finish",
            summary=PlanSummary(f"{'Undo' if undo else 'Finish'}: {title}", (), cautions=tuple(cautions)),
            done=f"{title}: {'undone' if undo else 'finished'}",
            unfinished=self,
            undo=undo,
        )

    def _procedure_request(self, undo: bool) -> Recovery | str:
        request, name = parse_line(self.record.steps[0].line), "undo" if undo else "finish"
        if not isinstance(request, Request) or not isinstance(verb := verb_of(request), ProcedureVerb):
            return f"This version of dnet-tui cannot {name} {self.record.steps[0].line}."
        try:
            state = msgspec.convert(self.record.procedure, verb.state)
        except msgspec.ValidationError as error:
            return f"The record of the interrupted change is damaged: {error}."
        if undo and state.committed:
            return f"This change can only be finished: {self.summary}"
        if isinstance(left := verb.remaining(state, undo), str):
            return left
        title = f"{name.capitalize()}: {self.record.title}"
        summary = PlanSummary(title, left.lines, action=name.capitalize(), losses=left.losses)
        recovery = Recovery(parts=(request,), name=name, summary=summary, done="", unfinished=self, undo=undo)
        return replace(recovery, procedure=state, effects=left.effects)


def _replaced(step: Step) -> bool:
    """Returns whether ``step`` would remove the wrong volume or image, because its name has been reused.

    For example, a command was interrupted before it removed the volume ``data``. Someone has since recreated ``data``.
    Finishing the command must not remove that new volume.
    """
    return step.foreign and step.action == "remove" and step.collection in ("volumes", "images")


@dataclass(frozen=True, slots=True, kw_only=True)
class Recovery(AtomicSequence):
    """A request to finish or undo a multi-step cluster change that was interrupted, for example by a crash."""

    unfinished: Unfinished
    undo: bool
    procedure: ProcedureState | None = None
    effects: tuple[PredictedEffect, ...] = ()


async def find_unfinished(changer: Changer) -> tuple[list[Unfinished], list[Path]]:
    """Finds the multi-step changes to this cluster that were interrupted halfway.

    Each change saves its progress in a file, so that it can be finished or undone later. This function reads those
    files, and deletes the file of a change that completed or never started.

    Returns (the interrupted changes, the paths of unreadable files).
    """
    records, unreadable = abandoned(folder_of(changer.journal))
    changes = []
    for record in (record for record in records if record.belongs_to(changer.cluster.snapshot)):
        states = await asyncio.gather(*(_probed(changer, step) for step in record.steps))
        if record.takes_over:  # a container that still runs may be about to stop
            states = [old if old.action == "stop" else new for old, new in zip(record.steps, states, strict=True)]
        change = Unfinished(record, replace(record, steps=tuple(states)))
        if change.record.half_done:
            changes.append(change)
        else:
            with contextlib.suppress(InUse):
                discard(changer, change)
    return changes, unreadable


def discard(changer: Changer, change: Unfinished) -> None:
    """Gives up on an interrupted operation: deletes the file that would let dnet-tui finish or undo it.

    The cluster is not touched. Raises ``InUse`` if another process is using the file.
    """
    with Operation(change.record, folder_of(changer.journal), resumes=change.stored) as operation:
        operation.discard()


async def _inspect(changer: Changer, step: Step, reference: str) -> Spec | None:
    """Inspects the Docker object with the ID or name ``reference``; returns ``None`` if it does not exist.

    The object's type and node are taken from ``step``.
    """
    own = step.node in ("", changer.cluster.snapshot.node_id)
    engine = changer.engine if own else await changer.cluster.engine_at(step.node)
    return await inspect(engine, step.collection, reference)


async def _probed(changer: Changer, step: Step) -> Step:
    """Asks the engine whether one API call of an interrupted change took effect.

    ``step`` is the saved record of that call. Returns the record with its state updated.
    """
    in_flight = step.state in (StepState.SENT, StepState.UNDOING)
    # The response with the ID was lost, or the name may belong to another volume or image by now.
    unidentified = (step.action, step.state) == ("create", StepState.DONE) and not (step.id or step.identity)
    by_identity = step.action == "remove" and step.state is not StepState.DONE and bool(step.identity)
    if not (in_flight or unidentified or by_identity) or step.collection not in _INSPECTED or not step.name:
        return step
    creates = unidentified or (step.action, step.state) in (("create", StepState.SENT), ("remove", StepState.UNDOING))
    try:
        async with asyncio.timeout(_PROBE_TIMEOUT):
            current = await _inspect(changer, step, step.name if creates else step.id or step.name)
    except BackendError, TimeoutError:
        return step
    step = replace(step, foreign=False)
    if step.action in ("create", "remove"):
        if current is not None and creates:
            if not _is_our_creation(step, current):
                return replace(step, foreign=True)
            id = str(current.get("ID") or current.get("Id") or "")
            step = replace(step, id=id, identity=inspected_identity(step.collection, current))
        elif current is not None and step.identity not in ("", inspected_identity(step.collection, current)):
            return replace(step, foreign=True)
        done = (current is None) == (step.action == "remove")
    elif step.action == "update" and step.collection != "containers" and current is not None:
        written = fingerprint(step.collection, current)
        if digest(current.get("Spec")) == step.before or (step.state is StepState.UNDOING and written == step.reverted):
            done = False
        elif written == step.after:
            done = True
        else:
            return replace(step, foreign=True)
    elif (step.action, step.collection) == ("disconnect", "containers"):
        done = nested(current, "NetworkSettings", "Networks", step.identity.partition("/")[2]) is None
    elif step.action in _CONTAINER_STATES:
        field, value = _CONTAINER_STATES[step.action]
        done = current is not None and nested(current, "State", field) is value
    else:
        return step
    return replace(step, state=StepState.DONE if done else StepState.PENDING)


def _is_our_creation(step: Step, current: Spec) -> bool:
    """Returns whether our interrupted command, rather than someone else, created a Docker object.

    ``current`` is the object's inspect JSON.
    """
    created = rfc3339.parse(str(current.get("CreatedAt") or current.get("Created") or ""))
    expected = step.reverted if step.state is StepState.UNDOING else step.after
    in_time = created is not None and created <= step.time + _IN_FLIGHT
    return in_time and fingerprint(step.collection, current) == expected


async def _conflict(changer: Changer, recovery: Recovery, command: RecoveryCommand, prepared: Prepared) -> str:
    """Returns why ``command`` cannot safely finish or undo an interrupted change, or ``""`` if it can.

    For example, a rollback is unsafe if someone has updated the service since.
    """
    step, steps = command.step, recovery.unfinished.record.steps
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
            current = await _inspect(changer, step, step.id) or {}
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


def _changed_since(record: ChangeRecord, parts: Sequence[Part]) -> list[str]:
    """Returns the names of the objects that someone else has changed since a command was interrupted.

    Finishing or undoing the command could overwrite that person's work.
    """
    names = []
    to_create = {step.target for step in record.steps if step.action == "create" and step.state is not StepState.DONE}
    for target in (target for _, prepared in parts for target in prepared.compiled.targets):
        steps = [step for step in record.steps if step.id == target.id and (step.before or step.after)]
        digests = {value for step in steps for value in (step.before, step.after, step.reverted)}
        collection = f"{target.kind}s"
        changed = steps and not digests & {digest(target.before), fingerprint(collection, target.before)}
        if changed or (collection, target.name) in to_create:
            names.append(target.name)
    return list(dict.fromkeys(names))


async def _plan(changer: Changer, recovery: Recovery, command: RecoveryCommand, request: Request) -> Part | str:
    """Plans one docker command that finishes or undoes an interrupted change, or returns an error message."""
    step, noun = command.step, command.step.collection.removesuffix("s")
    creates = step.action == ("remove" if recovery.undo else "create")
    expected = (Key(Kind(noun), step.id),) if step.id and not creates and noun in set(Kind) else ()
    if isinstance(request, StackRollback):
        request = replace(request, stopped=frozenset(recovery.unfinished.record.stopped))
    try:
        request = replace(request, node=step.node if step.node in changer.cluster.snapshot.nodes else request.node)
        node_changer = await changer.for_request(request)
        env = _in_folder(node_changer.environment, recovery.unfinished.record.folder)
        preflight = _require_images if is_rollback(request) else None
        prepared = await node_changer.prepare(request, env, expected=expected, preflight=preflight)
        if not isinstance(prepared, Prepared):
            return format_diagnostic(prepared[0])
        return await _conflict(changer, recovery, command, prepared) or (node_changer, prepared)
    except BadCommand as error:
        return format_diagnostic(error.errors[0])
    except BackendError as error:
        return str(error)


def _in_folder(env: CommandEnvironment, folder: str) -> CommandEnvironment:
    return replace(env, folder=folder, read_file=lambda path: env.read_file(str(Path(folder, path))))


async def prepare_recovery(changer: Changer, recovery: Recovery) -> RecoveryPlan | tuple[FlagError, ...]:
    """Plans the docker commands that finish or undo an interrupted change. Sends none of them.

    Returns the plan, or the errors that prevent it.

    Some commands cannot be planned until earlier commands have run. Such a command is listed in the plan anyway, and is
    planned just before it runs.
    """
    if recovery.procedure is not None:
        return _procedure_plan(changer, recovery)
    commands, _ = recovery.unfinished.commands(undo=recovery.undo)
    planned = [await _plan(changer, recovery, *pair) for pair in zip(commands, recovery.parts, strict=True)]
    parts = tuple(part for part in planned if not isinstance(part, str))
    first = planned[0]
    if not parts or (isinstance(first, str) and not recovery.undo):
        return (FlagError(f"{recovery.summary.title}: {first}"),)
    whole, summary = merge_plans([prepared for _, prepared in parts]), recovery.summary
    later = [
        f"{command.line} cannot be previewed yet ({part.rstrip('.')}); it is tried after the earlier steps."
        for command, part in zip(commands, planned, strict=True)
        if isinstance(part, str) and not recovery.unfinished.record.takes_over
    ]
    if changed := _changed_since(recovery.unfinished.record, parts):
        later.append(f"This may overwrite later changes that someone else made to {listing(changed, 8)}.")
    plan = replace(
        whole.plan,
        title=summary.title,
        action=recovery.name.capitalize(),
        main=(
            f"It was interrupted: {recovery.unfinished.summary}",
            *(f"{n}. {c.line}" for n, c in enumerate(commands, 1)),
        ),
        cautions=(*summary.cautions, *later, *whole.plan.cautions),
        facts=tuple(fact for fact in whole.plan.facts if fact[0] != "undo"),
        request=recovery,
        command=" && ".join(command.line for command in commands),
        findings=tuple(finding for finding in whole.plan.findings if finding.severity is not DiagnosticLevel.ERROR),
    )
    return RecoveryPlan(parts, replace(whole, plan=plan), changer, tuple(zip(commands, planned, strict=True)))


class _ResumePlan(Plan):
    @property
    def redacted_command(self) -> str:
        return self.command  # that of ``recover``, not the interrupted one


def _procedure_plan(changer: Changer, recovery: Recovery) -> RecoveryPlan:
    (request,), snapshot = recovery.parts, changer.cluster.snapshot
    updates = ApiCall("POST", "/services/ID/update", effects=recovery.effects)
    compiled = Compiled(request, (updates,), procedure=recovery.procedure)
    command = f"dnet-tui recover {recovery.name} {recovery.unfinished.record.id}"
    plan = _ResumePlan.of(recovery.summary, request=recovery, command=command, compiled=compiled)
    entry = replace(new_entry(request, changer.context, changer.now(), snapshot), line=command, told=plan.lines)
    whole = Prepared(plan, snapshot, replace(entry, noun=target_noun(request), name=listing(request.subjects)))
    return RecoveryPlan(((changer, whole),), whole, changer, ())


@dataclass(frozen=True, slots=True)
class RecoveryPlan(AtomicBatch):
    """The plan to finish or undo a multi-step change that was interrupted.

    Finishing stops at the first step that fails. Undoing continues after a failure, to restore as much as possible.
    """

    planned: tuple[tuple[RecoveryCommand, Part | str], ...]

    async def execute(self, on_progress: ProgressCallback, on_accepted: AcceptedCallback) -> ChangeResult:
        recovery = self.whole.plan.request
        assert isinstance(recovery, Recovery)
        self.changer.require_writable()
        change, started = recovery.unfinished, self.changer.clock.monotonic()
        operation = Operation(change.record, folder_of(self.changer.journal), resumes=change.stored)
        try:
            if recovery.procedure is not None:
                run = self.changer.procedure(self.whole, operation, on_progress, on_accepted)
                return await run.execute(undo=recovery.undo)
            with operation:
                if recovery.undo:  # the undo commands take no stack lock, so they would not clear a stale one
                    await remove_dead_locks(self.changer.engine)
                failures, results = await self._send_all(operation, recovery, on_progress, on_accepted)
                if not failures:
                    operation.discard()
                hint = " It can still be finished or undone." if operation.record.half_done else ""
        except InUse as error:
            return refused(recovery, str(error))
        if failures:
            causes = {name: known for result in results for name, known in result.causes.items()}
            return replace(refused(recovery, f"{recovery.summary.title}: {' '.join(failures)}{hint}"), causes=causes)
        seconds = self.changer.clock.monotonic() - started
        message = f"{recovery.done} in {max(1, round(seconds))} s"
        skipped = [step.what for step in change.record.steps if _replaced(step) and not recovery.undo]
        if impossible := change.commands(undo=recovery.undo)[1] + skipped:
            message += f", except: {listing(impossible, 8)}"
        done = ChangeResult(ChangeStatus.DONE, message, Outcome(recovery, OutcomeState.DONE, message), seconds)
        last = {result.outcome.request.subjects: result for result in results}
        for result in last.values():
            is_done = result.status is ChangeStatus.DONE
            done = done.with_caveats(*(result.caveats if is_done else [result.message.rstrip(".")]))
        return done

    async def _send_all(
        self, operation: Operation, recovery: Recovery, on_progress: ProgressCallback, on_accepted: AcceptedCallback
    ) -> tuple[list[str], list[ChangeResult]]:
        failures: list[str] = []
        all_results: list[ChangeResult] = []
        written: set[str] = set()
        stack = project = operation.record.takes_over if recovery.undo else ""
        for wave in _batches([command for command, _ in self.planned]):
            step = self.planned[wave[0]][0].step
            if stack and step.collection != "services":
                if problem := await self._wait_until_gone(stack, on_progress):
                    return [*failures, problem], all_results
                stack = ""
            if not step.parallel and (step.collection == "networks" or not recovery.undo):
                await self._wait_for_rollouts(operation, on_progress)
            parts: list[tuple[RecoveryCommand, Part]] = []
            for number in wave:
                command, part = self.planned[number]
                if project or isinstance(part, str) or part[1].plan.errors or command.step.id in written:
                    part = await _plan(self.changer, recovery, command, recovery.parts[number])
                written.update(filter(None, [command.step.id]))
                if isinstance(part, str):
                    failures.append(f"{command.line}: {part.rstrip('.')}.")
                    continue
                tracker = Tracker(operation, command.positions, recovery.undo)
                parts.append((command, (replace(part[0], tracker=tracker), part[1])))
                on_progress(f"{number + 1} of {len(self.planned)}: {command.line}")
            results = await apply_concurrently([part for _, part in parts], on_progress, on_accepted, keep_going=True)
            all_results += results
            for (command, part), result in zip(parts, results, strict=True):
                await wait_for_network_removal(*part)
                # A service that was broken before must not keep the others from getting their ports back.
                tolerated = (
                    step.parallel and wave[-1] + 1 < len(self.planned) and result.outcome.state is OutcomeState.DONE
                )
                if not result.ok and not tolerated:
                    failures.append(f"{command.line}: {result.text.rstrip('.')}.")
            if failures and not recovery.undo:
                break
        return failures, all_results

    async def _wait_until_gone(self, stack: str, on_progress: ProgressCallback) -> str:
        """Waits until no task of a stack can write to its volumes, and drops its revisions. Returns any error."""
        engine, clock = self.changer.engine, self.changer.clock
        end = clock.monotonic() + _ROLLOUT_TIMEOUT
        on_progress(f"waiting for the tasks of {stack} to exit")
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

    async def _wait_for_rollouts(self, operation: Operation, on_progress: ProgressCallback) -> None:
        """Waits for the rolling updates that an interrupted docker command started.

        Used while finishing or undoing that command. Gives up after ``_ROLLOUT_TIMEOUT`` seconds, on an engine error,
        or when the user skips the wait.
        """
        clock = self.changer.clock
        end = clock.monotonic() + _ROLLOUT_TIMEOUT
        for step in operation.record.steps:
            if (step.action, step.collection) != ("update", "services"):
                continue
            while clock.monotonic() < end and not operation.running.skip_waiting.is_set():
                try:
                    if not await _is_rolling_out(self.changer, step.id):
                        break
                except BackendError:
                    return
                on_progress(f"waiting for the rollout of {step.name}")
                await clock.sleep(_POLL_INTERVAL)


async def _is_rolling_out(changer: Changer, service_id: str) -> bool:
    """Whether the engine is still replacing a service's tasks. Raises ``BackendError``."""
    listed = await changer.engine.list(Kind.SERVICE, {"id": [service_id]})
    service = next((s for s in listed if isinstance(s, Service) and s.id == service_id), None)
    if service is None or service.update is None or service.update.state not in ("updating", "rollback_started"):
        return False
    tasks = await fetch_tasks(changer.engine, changer.cluster.snapshot, {"service": [service_id]})
    return not rollback_left_open(service, [*tasks.values()], changer.cluster.snapshot.nodes)


def _batches(commands: Sequence[RecoveryCommand]) -> list[list[int]]:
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
