"""Batches of changes: planned together, confirmed once and applied in sequence, with a result for each."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.data.verbs import DataCreate
from backends.change.node.drain import Drain
from backends.change.plan import Plan
from backends.change.predict.effects import Action
from backends.change.predict.summary import warnings
from backends.change.predict.writes import predicted
from backends.change.request import Request, Several
from backends.change.run.bound import Bound
from backends.change.run.changer import AcceptedCallback, Changer, Prepared, ProgressCallback
from backends.change.run.journal import Ending
from backends.change.run.report import ChangeResult
from backends.change.run.unfinished import Operation
from backends.change.steps import Compiled, awaited_id
from backends.change.verbs import verb_of
from backends.model import Key, Snapshot
from backends.network_survey import survey
from backends.state.wording import listing

#: Shown in the confirmation of a batch.
ORDER = "One after the other; after a failure the rest is not changed."


@dataclass(frozen=True, slots=True)
class Batch:
    """Several changes in order, each with its changer, and one plan for all."""

    parts: tuple[tuple[Changer, Prepared], ...]
    whole: Prepared
    """The plan that is shown and confirmed; only its parts are sent."""

    async def apply(
        self, on_progress: ProgressCallback, *, on_accepted: AcceptedCallback | None = None
    ) -> tuple[ChangeResult, ...]:
        """Applies the changes until one fails, and returns the results of those that were started.

        A change whose response was lost is rechecked when the engine is back. Raises as ``Changer.apply`` does.
        """
        first = self.parts[0][0]
        first.require_writable()
        with first.operation(self.whole.plan.title, [prepared for _, prepared in self.parts]) as operation:
            return await self._apply(self.tracked(operation), on_progress, on_accepted)

    def tracked(self, operation: Operation) -> list[tuple[Changer, Prepared]]:
        """Returns the parts with changers that record their progress in ``operation``."""
        return [(replace(at, tracker=operation.part(n)), prepared) for n, (at, prepared) in enumerate(self.parts)]

    @staticmethod
    async def _apply(
        parts: Sequence[tuple[Changer, Prepared]], on_progress: ProgressCallback, on_accepted: AcceptedCallback | None
    ) -> tuple[ChangeResult, ...]:
        results: list[ChangeResult] = []
        created_ids: dict[str, str] = {}
        for number, (changer, planned) in enumerate(parts, 1):
            prepared = replace(planned, plan=replace(planned.plan, compiled=planned.compiled.with_ids(created_ids)))
            result = await apply_part(changer, prepared, with_step_prefix(on_progress, number, len(parts)), on_accepted)
            results.append(result)
            if not result.ok:
                break
            request = prepared.plan.request
            if isinstance(request, DataCreate):
                created_ids.update(zip((awaited_id(request.noun, request.name),), result.outcome.ids, strict=False))
        return tuple(results)

    def record_unsent(self, ending: Ending) -> None:
        """Records in the journal that the changes were not sent. Raises ``OSError``."""
        for changer, prepared in self.parts:
            changer.record_unsent(prepared, ending)

    def summarize(self, results: Sequence[ChangeResult]) -> str:
        """Summarizes the results, and the changes that were not started."""
        skipped = [name for _, prepared in self.parts[len(results) :] for name in prepared.plan.request.subjects]
        texts = [end.text if not end.ok else end.message for end in results]
        if skipped:
            texts.append(f"{listing(skipped)} {'was' if len(skipped) == 1 else 'were'} not changed")
        return " ".join(f"{text.rstrip('.')}." for text in texts)


async def apply_part(
    changer: Changer,
    prepared: Prepared,
    on_progress: ProgressCallback,
    on_accepted: AcceptedCallback | None,
    *,
    waits: bool = True,
) -> ChangeResult:
    """Applies one change of a batch. With ``waits``, a lost response is rechecked when the engine is back."""
    result = await changer.apply(
        prepared, on_progress, override=prepared.plan.fatal, wait_forever=True, on_accepted=on_accepted
    )
    if result.outcome.lost is not None and waits:
        on_progress(result.message)
        result = await changer.recheck(prepared, result.outcome, on_progress, on_accepted=on_accepted) or result
    return result


def with_step_prefix(on_progress: ProgressCallback, number: int, count: int) -> ProgressCallback:
    """Wraps a progress callback to prefix each message with ``N of M``."""
    return lambda text: on_progress(f"{number} of {count}: {text}")


async def prepare_all(
    changer: Changer, requests: Sequence[Request], *, expected: Collection[Key], in_order: bool = False
) -> Batch | tuple[FlagError, ...]:
    """Plans all requests, or returns the errors of the first invalid one. Read-only.

    ``expected`` is as in ``Changer.prepare``. With ``in_order``, each request is planned as if only the earlier ones
    had been applied. Raises ``BackendError`` if the engine cannot be queried.
    """
    parts: list[tuple[Changer, Prepared]] = []
    seen: Snapshot | None = None
    for number, request in enumerate(requests):
        try:
            if request.node and seen is None:  # once for all of them
                seen = (await survey(changer.cluster)).snapshot
            node_changer = await changer.for_request(request, seen if request.node else None)
        except BadCommand as refused:
            return refused.errors
        coming = frozenset((one.noun, one.name) for one in requests[:number] if isinstance(one, DataCreate))
        beside = (*requests[:number], *(() if in_order else requests[number + 1 :]))
        result = await node_changer.prepare(
            request, replace(node_changer.environment, pending=coming), expected=expected, alongside=beside
        )
        if not isinstance(result, Prepared):
            names = listing(request.subjects)
            about = "" if names in result[0].message else f"{names}: "
            return (replace(result[0], message=f"{about}{result[0].message}"), *result[1:])
        parts.append((node_changer, result))
    planned = [prepared for _, prepared in parts]
    whole = merge_plans(planned)
    return Batch(tuple(parts), whole if in_order else await _with_joint_effects(whole, planned, changer))


async def _with_joint_effects(whole: Prepared, parts: Sequence[Prepared], changer: Changer) -> Prepared:
    """Adds effects that no part causes alone: new tasks competing for capacity, and services losing all their tasks."""
    compiled = whole.compiled
    writes = tuple(step for step in compiled.writes if step.parsed.collection in ("services", "nodes"))
    if sum(any(effect.kind == "task" for effect in step.effects) for step in writes) < 2:
        return whole
    tasks = dict(whole.snapshot.tasks)
    for part in parts:  # each has listed the tasks of its own services
        ids = {target.id for target in part.compiled.targets} | {effect.id for effect in part.plan.effects}
        tasks |= {id: task for id, task in part.snapshot.tasks.items() if task.service_id in ids}
    snapshot = replace(whole.snapshot, tasks=tasks)
    joint = await predicted(replace(compiled, steps=writes), changer.inspector(snapshot))
    shown = {(effect.action, effect.kind, effect.owner or effect.name) for effect in compiled.effects}
    added = [
        effect
        for effect in joint.effects
        if effect.action in (Action.EVICT, Action.OVERCOMMIT)
        or (effect.action, effect.kind) == (Action.STOP, "service")
        if (effect.action, effect.kind, effect.owner or effect.name) not in shown
    ]
    steps = (replace(step, effects=(*step.effects, *added)) if step is writes[-1] else step for step in compiled.steps)
    cautions = (*warnings(added), *whole.plan.cautions)
    return replace(whole, plan=replace(whole.plan, compiled=replace(compiled, steps=tuple(steps)), cautions=cautions))


def merge_plans(parts: Sequence[Prepared]) -> Prepared:
    """Joins several plans into one."""
    first, plans = parts[0], [part.plan for part in parts]
    request = Several(parts=tuple(plan.request for plan in plans))
    compiled = Compiled(
        request,
        tuple(step for part in parts for step in part.compiled.steps),
        tuple(text for part in parts for text in part.compiled.warnings),
        tuple(target for part in parts for target in part.compiled.targets),
    )
    drains = [plan.drain for plan in plans if plan.drain is not None]
    shared = set.intersection(*(set(plan.facts) for plan in plans))
    facts = [fact for fact in first.plan.facts if fact in shared]
    facts += [
        (word, f"{_name(plan)}: {text}") for plan in plans for word, text in plan.facts if (word, text) not in shared
    ]
    whole = Plan(
        _title(plans, _node_names(parts)),
        (*(text for plan in plans for text in plan.main), ORDER),
        next((plan.refusal for plan in plans if plan.refusal is not None), None),
        next((plan.quorum for plan in plans if plan.quorum is not None), None),
        _drains(drains) if drains else None,
        tuple(dict.fromkeys(text for plan in plans for text in plan.cautions)),
        tuple(facts),
        tuple(replace(value, what=f"{_name(plan)}: {value.what}") for plan in plans for value in plan.values),
        request=request,
        command=" && ".join(plan.command for plan in plans),
        findings=tuple(dict.fromkeys(finding for plan in plans for finding in plan.findings)),
        warnings=compiled.warnings,
        compiled=compiled,
    )
    bound: Bound = {one: id for part in parts for one, id in part.bound.items()}
    return Prepared(whole, first.snapshot, first.entry, bound)


def _name(plan: Plan) -> str:
    return listing(plan.request.subjects) or verb_of(plan.request).name


def _drains(drains: Sequence[Drain]) -> Drain:
    return Drain(
        tuple(node for one in drains for node in one.nodes),
        tuple(moved for one in drains for moved in one.moved),
        tuple(text for one in drains for text in one.standalone),
        all(one.tasks_listed for one in drains),
        sum(one.memory for one in drains),
        min(one.free for one in drains),
        tuple(dict.fromkeys(name for one in drains for name in one.full_networks)),
    )


def _node_names(parts: Sequence[Prepared]) -> str:
    """Lists the nodes that the node-local changes apply to."""
    local = [one for one in parts if verb_of(one.plan.request).is_node_local(one.plan.request, one.snapshot)]
    return listing([*dict.fromkeys(one.snapshot.node_name(one.snapshot.node_id) for one in local)])


def _title(plans: Sequence[Plan], nodes: str = "") -> str:
    """Returns the title of a batch.

    Examples: ``Restart 3 services``, ``Create config web_v2 and update 3 services``, ``Clean up worker-1``. Falls back
    to the number of changes.
    """
    if len(plans) > 1 and [isinstance(plan.request, DataCreate) for plan in plans[:2]] == [True, False]:
        then = plans[1].title if len(plans) == 2 else _title(plans[1:], nodes)
        return f"{plans[0].title} and {then[0].lower()}{then[1:]}"
    if all(verb_of(plan.request).words[-1] == "prune" for plan in plans):
        return f"Clean up {nodes}"
    verbs, noun = set(), verb_of(plans[0].request).words[0]
    for plan in plans:
        names = plan.request.subjects
        # ``Remove image nginx on worker-1``
        verbs.add(plan.title.partition(f" {names[0]}")[0].removesuffix(f" {noun}") if names else plan.title)
    count = sum(len(plan.request.subjects) or 1 for plan in plans)
    what = f"{verbs.pop()} {count} {noun}s" if len(verbs) == 1 else f"{len(plans)} changes"
    return f"{what} on {nodes}" if nodes else what
