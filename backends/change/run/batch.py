"""Runs several docker commands as a batch: the user confirms once, and they are sent one after another."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from itertools import compress

from backends.change.cli.flag_error import BadCommand, FlagError
from backends.change.data.verbs import DataCreate
from backends.change.effects import Action
from backends.change.network_survey import survey
from backends.change.plan import Plan, with_warnings
from backends.change.predict.drain import Drain
from backends.change.prediction import predicted
from backends.change.request import Request, RequestSequence, knowing
from backends.change.run.bound import Bound, Prepared
from backends.change.run.changer import AcceptedCallback, Changer, ProgressCallback
from backends.change.run.journal import ChangeStatus
from backends.change.run.report import ChangeResult
from backends.change.run.unfinished import Operation
from backends.change.steps import Compiled, awaited_id
from backends.change.verbs import verb_of
from backends.model import Key, Snapshot
from backends.util.wording import listing, plural

#: Shown in the confirmation of a batch.
ORDER = "Applied one by one; after a failure the rest are skipped."


@dataclass(frozen=True, slots=True)
class Batch:
    """Several docker commands that the user confirms together and that then run in order."""

    parts: tuple[tuple[Changer, Prepared], ...]
    whole: Prepared
    """The combined plan, used only for display and confirmation; the individual parts are what is sent."""

    async def apply(
        self, on_progress: ProgressCallback, *, on_accepted: AcceptedCallback | None = None
    ) -> tuple[ChangeResult, ...]:
        """Runs the docker commands in order until one fails. Returns the results of those that were started.

        If the connection drops before the engine responds, checks after reconnecting whether the command took effect.
        Raises the same exceptions as ``Changer.apply``.
        """
        first = self.parts[0][0]
        first.require_writable()
        results: list[ChangeResult] = []
        created_ids: dict[str, str] = {}
        with first.operation(self.whole.plan.title, [prepared for _, prepared in self.parts]) as operation:
            parts = self.tracked(operation)
            for number, (changer, planned) in enumerate(parts, 1):
                prepared = replace(planned, plan=replace(planned.plan, compiled=planned.compiled.with_ids(created_ids)))
                report_step = with_step_prefix(on_progress, number, len(parts))
                result = await apply_part(changer, prepared, report_step, on_accepted)
                results.append(result)
                if not result.ok:
                    break
                if isinstance(request := prepared.plan.request, DataCreate):
                    created_ids.update(zip((awaited_id(request.noun, request.name),), result.outcome.ids, strict=False))
        return tuple(results)

    @property
    def is_clean_up(self) -> bool:
        """Whether the commands are independent prunes, of which the user may skip some."""
        return type(self.whole.plan.request) is RequestSequence and _all_prune([part.plan for _, part in self.parts])

    def with_pins(self) -> Batch:
        """Returns the batch that ``whole.pinned`` describes."""
        return Batch(tuple((at, part.pinned or part) for at, part in self.parts), self.whole.pinned or self.whole)

    def only(self, chosen: Sequence[bool]) -> Batch:
        parts = tuple(compress(self.parts, chosen))
        return Batch(parts, merge_plans([part for _, part in parts]) if parts[1:] else parts[0][1])

    def tracked(self, operation: Operation) -> list[tuple[Changer, Prepared]]:
        """Returns the batch's docker commands, each set up to save its progress in ``operation``. The saved progress
        allows the batch to be finished or undone after a crash.
        """
        return [(replace(at, tracker=operation.part(n)), prepared) for n, (at, prepared) in enumerate(self.parts)]

    def record_unsent(self, ending: ChangeStatus) -> None:
        """Adds each of the batch's docker commands to the journal, marked as not sent.

        The ``ending`` argument gives the reason: a cancellation or a dry run. Raises ``OSError`` if the journal cannot
        be written.
        """
        for changer, prepared in self.parts:
            changer.record_unsent(prepared, ending)

    def summarize(self, results: Sequence[ChangeResult]) -> str:
        """Returns one message that says how each command ended, and which objects were skipped after a failure."""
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
    """Applies one of several docker commands that the user confirmed together.

    If the engine's response is lost, this waits for a reconnect and then checks whether the command was applied. Pass
    ``waits=False`` to skip that wait.
    """
    result = await changer.apply(
        prepared, on_progress, override=prepared.plan.fatal, wait_forever=True, on_accepted=on_accepted
    )
    if result.outcome.unanswered_call is not None and waits:
        on_progress(result.message)
        result = await changer.recheck(prepared, result.outcome, on_progress, on_accepted=on_accepted) or result
    return result


def with_step_prefix(on_progress: ProgressCallback, number: int, count: int) -> ProgressCallback:
    """Wraps a progress callback so that each message starts with the step number, such as ``2 of 5:``."""
    return lambda text: on_progress(f"{number} of {count}: {text}")


async def prepare_all(
    changer: Changer, requests: Sequence[Request], *, expected: Collection[Key], in_order: bool = False
) -> Batch | tuple[FlagError, ...]:
    """Plans several docker commands as one batch, without running them. Returns errors if a command is invalid.

    By default, each command's effects are predicted as if all the other commands had already run. If ``in_order`` is
    true, only the earlier commands are assumed to have run.

    ``expected`` identifies the objects that the user selected. It is an error if one of them has since been removed or
    replaced.
    """
    parts: list[tuple[Changer, Prepared]] = []
    seen: Snapshot | None = None
    for number, request in enumerate(requests):
        try:
            if request.node and seen is None:  # query all nodes once for the whole batch
                seen = (await survey(changer.cluster)).snapshot
            node_changer = await changer.for_request(request, seen if request.node else None)
        except BadCommand as refused:
            return refused.errors
        pending = frozenset(
            (earlier.noun, earlier.name) for earlier in requests[:number] if isinstance(earlier, DataCreate)
        )
        alongside = (*requests[:number], *(() if in_order else requests[number + 1 :]))
        result = await node_changer.prepare(
            request, replace(node_changer.environment, pending=pending), expected=expected, alongside=alongside
        )
        if not isinstance(result, Prepared):
            names = listing(request.subjects)
            about = "" if names in result[0].message else f"{names}: "
            return (replace(result[0], message=f"{about}{result[0].message}"), *result[1:])
        parts.append((node_changer, result))
    planned = [prepared for _, prepared in parts]
    whole = merge_plans(planned)
    if not in_order and any(part.pinned for part in planned):
        pinned = [part.pinned or part for part in planned]
        whole = replace(whole, pinned=await _with_joint_effects(merge_plans(pinned), pinned, changer))
    return Batch(tuple(parts), whole if in_order else await _with_joint_effects(whole, planned, changer))


async def _with_joint_effects(whole: Prepared, parts: Sequence[Prepared], changer: Changer) -> Prepared:
    """Adds warnings about problems that the docker commands of a batch cause only in combination.

    For example, the nodes may have enough memory for either of two services, but not for both. Returns the batch's
    combined plan (``whole``) with the warnings added.
    """
    compiled = whole.compiled
    writes = tuple(step for step in compiled.writes if step.parsed.collection in ("services", "nodes"))
    if sum(any(effect.kind == "task" for effect in step.effects) for step in writes) < 2:
        return whole
    tasks = dict(whole.snapshot.tasks)
    for part in parts:  # each command has fetched fresh tasks only for the services that it affects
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
    plan = replace(whole.plan, compiled=replace(compiled, steps=tuple(steps)))
    return replace(whole, plan=with_warnings(plan, added))


def merge_plans(parts: Sequence[Prepared]) -> Prepared:
    """Combines the previews of several docker commands into one preview, so that the user can confirm them together."""
    first, plans = parts[0], [part.plan for part in parts]
    request = RequestSequence(parts=tuple(plan.request for plan in plans))
    compiled = Compiled(
        request,
        tuple(step for part in parts for step in part.compiled.steps),
        tuple(text for part in parts for text in part.compiled.warnings),
        tuple(target for part in parts for target in part.compiled.targets),
        pins=tuple(pin for part in parts for pin in part.compiled.pins),
    )
    drains = [plan.drain for plan in plans if plan.drain is not None]
    shared = set.intersection(*(set(plan.facts) for plan in plans))
    facts = [fact for fact in first.plan.facts if fact in shared]
    quorum = next((plan.quorum for plan in plans if plan.quorum is not None), None)
    asides = [text for plan in plans if plan.quorum in (None, quorum) for text in plan.asides]
    for plan in plans:
        facts += [(label, f"{_name(plan)}: {text}") for label, text in plan.facts if (label, text) not in shared]
        asides += [f"{_name(plan)}: {text}" for _, text in plan.facts if text in plan.asides]
        request = knowing(request, plan.request.known_secrets)
    whole = Plan(
        _title(plans, _node_names(parts)),
        (*(text for plan in plans for text in plan.main), ORDER),
        next((plan.refusal for plan in plans if plan.refusal is not None), None),
        quorum,
        _drains(drains) if drains else None,
        tuple(dict.fromkeys(text for plan in plans for text in plan.cautions)),
        tuple(facts),
        tuple(replace(value, label=f"{_name(plan)}: {value.label}") for plan in plans for value in plan.values),
        action=first.plan.action if len({plan.action for plan in plans}) == 1 else "",
        asides=tuple(asides),
        losses=tuple(text for plan in plans for text in plan.losses),
        request=request,
        command=" && ".join(plan.command for plan in plans),
        findings=tuple(dict.fromkeys(finding for plan in plans for finding in plan.findings)),
        warnings=compiled.warnings,
        compiled=compiled,
    )
    bound: Bound = {target: id for part in parts for target, id in part.bound.items()}
    return Prepared(whole, first.snapshot, first.entry, bound)


def _all_prune(plans: Sequence[Plan]) -> bool:
    return all(verb_of(plan.request).words[-1] == "prune" for plan in plans)


def _name(plan: Plan) -> str:
    return listing(plan.request.subjects) or verb_of(plan.request).name


def _drains(drains: Sequence[Drain]) -> Drain:
    return Drain(
        tuple(node for each in drains for node in each.nodes),
        tuple(moved for each in drains for moved in each.moved),
        tuple(text for each in drains for text in each.standalone),
        all(each.tasks_listed for each in drains),
        sum(each.memory for each in drains),
        min(each.free for each in drains),
        tuple(dict.fromkeys(name for each in drains for name in each.full_networks)),
        tuple(name for each in drains for name in each.linked),
        tuple(job for each in drains for job in each.jobs),
    )


def _node_names(parts: Sequence[Prepared]) -> str:
    """Returns the nodes that the docker commands in ``parts`` act on, as text: ``node1 and node2``.

    Swarm-wide commands, such as ``docker service update``, are ignored.
    """
    local = [part for part in parts if verb_of(part.plan.request).is_node_local(part.plan.request, part.snapshot)]
    return listing([*dict.fromkeys(part.snapshot.node_name(part.snapshot.node_id) for part in local)])


def _title(plans: Sequence[Plan], nodes: str = "") -> str:
    """Returns one title for several changes that are applied together.

    Examples: ``Restart 3 services``, ``Create config web_v2 and update 3 services``, ``Clean up worker-1``. Changes of
    different kinds get a title such as ``4 changes``.

    ``nodes`` is the text that names the affected nodes, such as ``worker-1``. It is empty for swarm-wide changes.
    """
    if len(plans) > 1 and [isinstance(plan.request, DataCreate) for plan in plans[:2]] == [True, False]:
        then = plans[1].title if len(plans) == 2 else _title(plans[1:], nodes)
        return f"{plans[0].title} and {then[0].lower()}{then[1:]}"
    if _all_prune(plans):
        return f"Clean up {nodes}"
    verbs, noun = {plan.action for plan in plans}, verb_of(plans[0].request).words[0]
    count = sum(len(plan.request.subjects) or 1 for plan in plans)
    action = f"{verbs.pop()} {plural(count, noun)}" if len(verbs) == 1 and all(verbs) else f"{len(plans)} changes"
    return f"{action} on {nodes}" if nodes else action
