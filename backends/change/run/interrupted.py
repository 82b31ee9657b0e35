"""Finds the interrupted changes, and says what is left to do."""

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
from backends.change.run.planner import Planner
from backends.change.run.probing import probed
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
from backends.change.verbs import verb_of
from backends.model import Snapshot
from backends.util.wording import listing, plural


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
        done = [step for step in steps if step.state is StepState.DONE]
        text = f"{len(done)} of {plural(len(steps), 'step')} done"
        if unknown := [step for step in steps if step.state in (StepState.SENT, StepState.UNDOING)]:
            text += f", {len(unknown)} with an unknown result"
        return f"{text}; remaining: {left}."

    def commands(self, *, undo: bool) -> tuple[list[RecoveryCommand], list[str]]:
        """Returns the docker commands that finish an interrupted change or, with ``undo``, revert it.

        Also returns descriptions of the steps that no command can finish or revert.
        """
        if self.record.procedure:
            return [], []
        commands = _undoing_commands(self.record) if undo else _finishing_commands(self.record)
        possible = [command for command in commands if command.line]
        return possible, [command.step.what for command in commands if not command.line]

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
        lost = [command.step.name for command in commands if command.step.collection in ("secrets", "configs")]
        if undo and lost:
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


def _undoing_commands(record: ChangeRecord) -> list[RecoveryCommand]:
    """Returns one for each step that has begun, the last first. What someone else has changed since gets no line."""
    commands = []
    for position, step in reversed(list(enumerate(record.steps))):
        if step.state is not StepState.PENDING:
            commands.append(RecoveryCommand("" if step.foreign else step.undo, step, (position,)))
    return commands


def _finishing_commands(record: ChangeRecord) -> list[RecoveryCommand]:
    """Returns one for each group that has steps left."""
    steps = record.steps
    left = [position for position, step in enumerate(steps) if step.state is not StepState.DONE]
    left = [position for position in left if not is_name_reused(steps[position])]
    commands = []
    for _, group in groupby(left, lambda position: steps[position].group):
        positions = list(group)
        first = steps[positions[0]]
        writes = tuple(position for position in positions if steps[position].action != CONVERGE)
        commands.append(RecoveryCommand(first.line, first, writes))
    return commands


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

    @property
    def nodes(self) -> tuple[str, ...]:
        """IDs of the nodes that it must reach before it is planned."""
        return self.procedure.nodes if self.procedure else ()

    @property
    def spare_image(self) -> str:
        return self.procedure.spare_image if self.procedure else ""


async def find_unfinished(planner: Planner) -> tuple[list[Unfinished], list[Path]]:
    """Finds the multi-step changes to this cluster that were interrupted halfway.

    Each change saves its progress in a file, so that it can be finished or undone later. This function reads those
    files, and deletes the file of a change that completed or never started.

    Returns (the interrupted changes, the paths of unreadable files).
    """
    records, unreadable = abandoned(folder_of(planner.journal))
    changes = []
    for record in (record for record in records if record.belongs_to(planner.cluster.snapshot)):
        states = await asyncio.gather(*(probed(planner, step) for step in record.steps))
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
