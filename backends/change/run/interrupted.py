"""Finds the interrupted changes, asks the engine which of their steps took effect, and says what is left to do."""

from __future__ import annotations

import asyncio
import contextlib
from dataclasses import dataclass, replace
from itertools import groupby
from pathlib import Path

import msgspec

from backends.change.deploy.requests import ComposeDeploy, StackRollback
from backends.change.diagnostic import format_diagnostic
from backends.change.effects import PredictedEffect
from backends.change.line import parse_line
from backends.change.plan_summary import AtomicSequence, PlanSummary
from backends.change.procedure_state import ProcedureState
from backends.change.request import Request
from backends.change.run.identity import digest, fingerprint, inspected_identity
from backends.change.run.planner import Planner
from backends.change.run.procedure import ProcedureVerb
from backends.change.run.unfinished import (
    CONVERGE,
    ChangeRecord,
    InUse,
    Operation,
    SavedStep,
    StepState,
    abandoned,
    folder_of,
)
from backends.change.stack.requests import StackDeploy, StackRemove
from backends.change.steps import inspect
from backends.change.verbs import verb_of
from backends.model import Snapshot
from backends.model.spec import Spec, nested
from backends.model.wire import rfc3339
from backends.util.errors import BackendError
from backends.util.wording import listing, plural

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
    step: SavedStep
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
            left = ((at, step) for at, step in steps if step.state is not StepState.DONE and not is_name_reused(step))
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
        action = "undo" if undo else "finish"
        return Recovery(
            parts=tuple(part for part in parts if isinstance(part, Request)),
            name=action,
            summary=PlanSummary(f"{action.capitalize()}: {title}", (), cautions=tuple(cautions)),
            done=f"{title}: {'undone' if undo else 'finished'}",
            unfinished=self,
            undo=undo,
        )

    def _procedure_request(self, undo: bool) -> Recovery | str:
        request = parse_line(self.record.steps[0].line)
        name = "undo" if undo else "finish"
        if not isinstance(request, Request) or not isinstance(verb := verb_of(request), ProcedureVerb):
            return f"This version of dnet-tui cannot {name} {self.record.steps[0].line}."
        try:
            state = verb.state.from_record(self.record.procedure)
        except msgspec.ValidationError as error:
            return f"The record of the interrupted change is damaged: {error}."
        if undo and state.committed:
            return f"This change can only be finished: {self.summary}"
        if isinstance(left := verb.describe_recovery(state, undo=undo), str):
            return left
        title = f"{name.capitalize()}: {self.record.title}"
        summary = PlanSummary(title, left.lines, action=name.capitalize(), losses=left.losses)
        recovery = Recovery(parts=(request,), name=name, summary=summary, done="", unfinished=self, undo=undo)
        return replace(recovery, procedure=state, effects=left.effects)


def is_name_reused(step: SavedStep) -> bool:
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


async def find_unfinished(planner: Planner) -> tuple[list[Unfinished], list[Path]]:
    """Finds the multi-step changes to this cluster that were interrupted halfway.

    Each change saves its progress in a file, so that it can be finished or undone later. This function reads those
    files, and deletes the file of a change that completed or never started.

    Returns (the interrupted changes, the paths of unreadable files).
    """
    records, unreadable = abandoned(folder_of(planner.journal))
    changes = []
    for record in (record for record in records if record.belongs_to(planner.cluster.snapshot)):
        states = await asyncio.gather(*(_probed(planner, step) for step in record.steps))
        if record.takes_over:  # a container that still runs may be about to stop
            states = [old if old.action == "stop" else new for old, new in zip(record.steps, states, strict=True)]
        change = Unfinished(record, replace(record, steps=tuple(states)))
        if change.record.half_done:
            changes.append(change)
        else:
            with contextlib.suppress(InUse):
                discard(planner, change)
    return changes, unreadable


def discard(planner: Planner, change: Unfinished) -> None:
    """Gives up on an interrupted operation: deletes the file that would let dnet-tui finish or undo it.

    The cluster is not touched. Raises ``InUse`` if another process is using the file.
    """
    with Operation(change.record, folder_of(planner.journal), resumes=change.stored) as operation:
        operation.discard()


async def inspect_target(planner: Planner, step: SavedStep, reference: str) -> Spec | None:
    """Inspects the Docker object with the ID or name ``reference``; returns ``None`` if it does not exist.

    The object's type and node are taken from ``step``.
    """
    own = step.node in ("", planner.cluster.snapshot.node_id)
    engine = planner.engine if own else await planner.cluster.engine_at(step.node)
    return await inspect(engine, step.collection, reference)


async def _probed(planner: Planner, step: SavedStep) -> SavedStep:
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
            current = await inspect_target(planner, step, step.name if creates else step.id or step.name)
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


def _is_our_creation(step: SavedStep, current: Spec) -> bool:
    """Returns whether our interrupted command, rather than someone else, created a Docker object.

    ``current`` is the object's inspect JSON.
    """
    created = rfc3339.parse(str(current.get("CreatedAt") or current.get("Created") or ""))
    expected = step.reverted if step.state is StepState.UNDOING else step.after
    in_time = created is not None and created <= step.time + _IN_FLIGHT
    return in_time and fingerprint(step.collection, current) == expected


def discard_superseded(request: Request, folder: Path | None, snapshot: Snapshot) -> None:
    """Deletes the records of a stack's interrupted deploys and rollbacks, which ``request`` has superseded."""
    if not isinstance(request, StackDeploy | StackRollback | StackRemove):
        return
    records, _ = abandoned(folder)
    for record in records:
        earlier = parse_line(record.steps[0].line)
        is_of_stack = isinstance(earlier, ComposeDeploy | StackRollback) and earlier.name in request.subjects
        if is_of_stack and record.belongs_to(snapshot) and len({step.line for step in record.steps}) == 1:
            with contextlib.suppress(InUse), Operation(record, folder, resumes=record) as operation:
                operation.discard()
