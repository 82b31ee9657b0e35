"""Combines the plans of several commands into the one that the user confirms."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from backends.change.data.verbs import DataCreate
from backends.change.effects import Action
from backends.change.plan import Plan, with_warnings
from backends.change.predict.drain import Drain
from backends.change.prediction import predicted
from backends.change.request import RequestSequence, knowing
from backends.change.run.bound import Bound, Prepared
from backends.change.run.planner import Planner
from backends.change.steps import Compiled
from backends.change.verbs import verb_of
from backends.util.wording import listing, plural

#: Shown in the confirmation of a batch.
ORDER = "Applied one by one; after a failure the rest are skipped."


async def with_joint_effects(whole: Prepared, parts: Sequence[Prepared], planner: Planner) -> Prepared:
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
    joint = await predicted(replace(compiled, steps=writes), planner.inspector(snapshot))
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
    first = parts[0]
    plans = [part.plan for part in parts]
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
    has_one_action = len({plan.action for plan in plans}) == 1
    action = first.plan.action if has_one_action else ""
    whole = Plan(
        _title(plans, _node_names(parts)),
        (*(text for plan in plans for text in plan.main), ORDER),
        next((plan.refusal for plan in plans if plan.refusal is not None), None),
        quorum,
        _drains(drains) if drains else None,
        tuple(dict.fromkeys(text for plan in plans for text in plan.cautions)),
        tuple(facts),
        tuple(replace(value, label=f"{_name(plan)}: {value.label}") for plan in plans for value in plan.values),
        action=action,
        asides=tuple(asides),
        losses=tuple(text for plan in plans for text in plan.losses),
        is_overwritten=any(plan.is_overwritten for plan in plans),
        request=request,
        command=" && ".join(plan.command for plan in plans),
        findings=tuple(dict.fromkeys(finding for plan in plans for finding in plan.findings)),
        warnings=compiled.warnings,
        compiled=compiled,
    )
    bound: Bound = {target: id for part in parts for target, id in part.bound.items()}
    return Prepared(whole, first.snapshot, first.entry, bound)


def all_prune(plans: Sequence[Plan]) -> bool:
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
        lost_routes=tuple(text for each in drains for text in each.lost_routes),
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
    if all_prune(plans):
        return f"Clean up {nodes}"
    verbs = {plan.action for plan in plans}
    noun = verb_of(plans[0].request).words[0]
    count = sum(len(plan.request.subjects) or 1 for plan in plans)
    action = f"{verbs.pop()} {plural(count, noun)}" if len(verbs) == 1 and all(verbs) else f"{len(plans)} changes"
    return f"{action} on {nodes}" if nodes else action
