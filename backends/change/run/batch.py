"""Runs several commands that the user confirms once, one after another until one fails."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial
from itertools import compress
from typing import Self

from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.data.verbs import DataCreate
from backends.change.network_survey import survey
from backends.change.request import Request, RequestSequence
from backends.change.run.bound import Prepared
from backends.change.run.command import SendOptions
from backends.change.run.dispatch import run_of, start_single
from backends.change.run.executor import ChangeFailed, ChangeRun, Ending, Observer, Step, execute, refused
from backends.change.run.following import follow_lost_response
from backends.change.run.merging import all_prune, merge_plans, with_joint_effects
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.run.parts import TrackedPart
from backends.change.run.planned import Part, PlannedChange
from backends.change.run.planner import Planner
from backends.change.run.report import ChangeResult
from backends.change.run.unfinished import Operation
from backends.change.steps import awaited_id
from backends.model import Key, Snapshot
from backends.util.wording import listing


async def prepare_all(
    planner: Planner, requests: Sequence[Request], *, expected: Collection[Key], in_order: bool = False
) -> PlannedChange | tuple[FlagError, ...]:
    """Plans several docker commands as one batch, without running them. Returns errors if a command is invalid.

    By default, each command's effects are predicted as if all the other commands had already run. If ``in_order`` is
    true, only the earlier commands are assumed to have run.

    ``expected`` identifies the objects that the user selected. It is an error if one of them has since been removed or
    replaced.
    """
    parts: list[Part] = []
    seen: Snapshot | None = None
    for number, request in enumerate(requests):
        try:
            if request.node and seen is None:  # query all nodes once for the whole batch
                seen = (await survey(planner.cluster)).snapshot
            node_planner = await planner.for_request(request, seen if request.node else None)
        except BadCommand as refused:
            return refused.errors
        pending = frozenset(
            (earlier.noun, earlier.name) for earlier in requests[:number] if isinstance(earlier, DataCreate)
        )
        alongside = (*requests[:number], *(() if in_order else requests[number + 1 :]))
        result = await node_planner.prepare(
            request, replace(node_planner.environment, pending=pending), expected=expected, alongside=alongside
        )
        if not isinstance(result, Prepared):
            names = listing(request.subjects)
            about = "" if names in result[0].message else f"{names}: "
            return (replace(result[0], message=f"{about}{result[0].message}"), *result[1:])
        parts.append((node_planner, result))
    planned = [prepared for _, prepared in parts]
    whole = merge_plans(planned)
    if not in_order and any(part.pinned for part in planned):
        pinned = [part.pinned or part for part in planned]
        whole = replace(whole, pinned=await with_joint_effects(merge_plans(pinned), pinned, planner))
    if not in_order:
        whole = await with_joint_effects(whole, planned, planner)
    return _batch_of(tuple(parts), whole)


def is_clean_up(change: PlannedChange) -> bool:
    """Whether the commands are independent prunes, of which the user may skip some."""
    return type(change.whole.plan.request) is RequestSequence and all_prune([part.plan for _, part in change.parts])


def only(change: PlannedChange, chosen: Sequence[bool]) -> PlannedChange:
    """Returns a batch with the chosen commands."""
    parts = tuple(compress(change.parts, chosen))
    plans = [prepared for _, prepared in parts]
    return _batch_of(parts, merge_plans(plans) if len(plans) > 1 else plans[0])


def _batch_of(parts: tuple[Part, ...], whole: Prepared) -> PlannedChange:
    return PlannedChange(parts, whole, BatchRun if len(parts) > 1 else start_single)


class BatchRun(ChangeRun):
    """Nothing is undone after a failure."""

    operation: Operation

    def __init__(self, change: PlannedChange, observer: Observer) -> None:
        commands = [prepared for _, prepared in change.parts]
        operation = change.planner.operation(change.whole.plan.title, commands)
        super().__init__(change.whole.plan.request, Observer.of(observer.progress, observer.accepted), operation)
        self._parts = change.parts
        self._results: list[ChangeResult] = []
        self._created_ids: dict[str, str] = {}

    def steps(self) -> Sequence[Step[Self]]:
        return [
            Step(prepared.plan.title, partial(BatchRun._apply, index=index))
            for index, (_, prepared) in enumerate(self._parts)
        ]

    async def _apply(self, index: int) -> None:
        planner, planned = self._parts[index]
        prepared = replace(planned, plan=replace(planned.plan, compiled=planned.compiled.with_ids(self._created_ids)))
        part = TrackedPart(planner, prepared, self.operation.part(index))
        result = await apply_part(part, self.observer.numbered(index + 1, len(self._parts)))
        self._results.append(result)
        if not result.ok:
            raise ChangeFailed(result.message)
        request = prepared.plan.request
        if isinstance(request, DataCreate) and result.outcome.ids:
            self._created_ids[awaited_id(request.noun, request.name)] = result.outcome.ids[0]

    async def conclude(self, ending: Ending) -> ChangeResult:
        """Says how each command ended, and which objects were skipped."""
        texts = [result.message if result.ok else result.text for result in self._results]
        skipped = [name for _, unsent in self._parts[len(self._results) :] for name in unsent.plan.request.subjects]
        if skipped:
            texts.append(f"{listing(skipped)} {'was' if len(skipped) == 1 else 'were'} not changed")
        message = " ".join(f"{text.rstrip('.')}." for text in texts)
        last = self._results[-1]
        if not last.ok:
            return replace(refused(self.request, message), status=last.status)
        caveats = tuple(text for result in self._results for text in result.caveats)
        return ChangeResult(last.status, message, Outcome(self.request, OutcomeState.DONE, message), caveats=caveats)


async def apply_part(part: TrackedPart, observer: Observer, *, rechecks: bool = True) -> ChangeResult:
    """Runs one command to its end. After a lost response, it ``rechecks`` once the engine is back."""
    options = SendOptions(override=part.prepared.plan.fatal, wait_forever=True, tracker=part.tracker)
    result = await execute(run_of(part.planner, part.prepared, observer, options))
    if result.outcome.unanswered_call is None or not rechecks:
        return result
    observer.progress(result.message)
    return await follow_lost_response(part.planner, part.prepared, result.outcome, observer, part.tracker) or result
