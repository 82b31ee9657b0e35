"""Plans how to finish or undo an interrupted change, such as a half-done ingress network replacement."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from backends.change.cli.flag_error import FlagError
from backends.change.diagnostic import DiagnosticLevel
from backends.change.plan import Plan
from backends.change.run.bound import Prepared
from backends.change.run.executor import ChangeRun, Observer
from backends.change.run.identity import digest, fingerprint
from backends.change.run.interrupted import Recovery
from backends.change.run.journal import new_entry
from backends.change.run.merging import merge_plans
from backends.change.run.planned import Part, PlannedChange
from backends.change.run.planner import Planner
from backends.change.run.report import target_noun
from backends.change.run.resuming import ResumingRun, plan_command, resumed_operation
from backends.change.run.unfinished import (
    ChangeRecord,
    StepState,
)
from backends.change.steps import ApiCall, Compiled
from backends.util.wording import listing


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


async def prepare_recovery(planner: Planner, recovery: Recovery) -> PlannedChange | tuple[FlagError, ...]:
    """Plans the docker commands that finish or undo an interrupted change. Sends none of them.

    Returns the plan, or the errors that prevent it.

    Some commands cannot be planned until earlier commands have run. Such a command is listed in the plan anyway, and is
    planned just before it runs.
    """
    if recovery.procedure is not None:
        return _procedure_plan(planner, recovery)
    commands, _ = recovery.unfinished.commands(undo=recovery.undo)
    planned = [await plan_command(planner, recovery, *pair) for pair in zip(commands, recovery.parts, strict=True)]
    parts = tuple(part for part in planned if not isinstance(part, str))
    first = planned[0]
    if not parts or (isinstance(first, str) and not recovery.undo):
        return (FlagError(f"{recovery.summary.title}: {first}"),)
    whole = merge_plans([prepared for _, prepared in parts])
    summary = recovery.summary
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

    def start(_: PlannedChange, observer: Observer) -> ChangeRun:
        return ResumingRun(planner, recovery, tuple(zip(commands, planned, strict=True)), observer)

    return PlannedChange(parts, replace(whole, plan=plan), start, all_or_none=True)


class _ResumePlan(Plan):
    @property
    def redacted_command(self) -> str:
        return self.command  # that of ``recover``, not the interrupted one


def _procedure_plan(planner: Planner, recovery: Recovery) -> PlannedChange:
    (request,) = recovery.parts
    snapshot = planner.cluster.snapshot
    updates = ApiCall("POST", "/services/ID/update", effects=recovery.effects)
    compiled = Compiled(request, (updates,), procedure=recovery.procedure)
    command = f"dnet-tui recover {recovery.name} {recovery.unfinished.record.id}"
    plan = _ResumePlan.of(recovery.summary, request=recovery, command=command, compiled=compiled)
    entry = replace(new_entry(request, planner.context, planner.now(), snapshot), line=command, told=plan.lines)
    whole = Prepared(plan, snapshot, replace(entry, noun=target_noun(request), name=listing(request.subjects)))

    def start(_: PlannedChange, observer: Observer) -> ChangeRun:
        run = planner.procedure_run(whole, observer, resumed_operation(planner, recovery))
        run.only_undoes = recovery.undo
        return run

    return PlannedChange(((planner, whole),), whole, start, can_cancel=True)
