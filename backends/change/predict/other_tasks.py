"""Predicts which tasks a docker command starts or stops as a side effect.

For example, a command that frees memory may let a pending task start. A command that updates a node may stop running
tasks: Swarm then checks again that they fit on the node, and this check is stricter than the scheduler's (see
swarmkit's ``constraintenforcer``).

That check adds up reservations in order of task ID. Replacing a rejected task can change the node's overlay
attachments, which runs the check again, possibly without end.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, replace
from math import ceil

from backends.change.effects import Action, PredictedEffect
from backends.change.predict import tasks
from backends.change.predict.capacity import competitors, is_too_small, may_stay_pending, needs_room
from backends.model import Mode, Node, Resources, Service, Snapshot, Task
from backends.state.placement import matches
from backends.state.relations import relations
from backends.util.versions import is_older
from backends.util.wording import listing

_ENDING = (Action.STOP, Action.REPLACE, Action.MOVE, Action.EVICT)
_STARTING = (Action.START, Action.REPLACE, Action.MOVE, Action.EVICT)
_IGNORES_COMPLETED_SINCE = (29, 6)
#: Maximum number of tasks per service counted on one node; bounds the work for a huge scale-up.
_MAX_NEW_CLAIMS = 1000


@dataclass(frozen=True, slots=True)
class _Claim:
    """The CPU and memory that one task reserves on a node.

    Used to predict which tasks Swarm will stop because the reservations on their node exceed its capacity.
    """

    service: Service
    resources: Resources
    task: Task | None = None
    """The task that reserves the resources; ``None`` for a task that does not exist yet, because the docker command
    being previewed will start it.
    """

    @property
    def runs(self) -> bool:
        return self.task is not None and self.task.holds_resources

    @property
    def may_run(self) -> bool:
        """Whether Swarm might start this task even on a node without enough free CPU or memory."""
        return self.service.is_job or (self.task is None and not self.service.mode.is_global)

    @property
    def is_scheduled(self) -> bool:
        """Whether Swarm's scheduler takes this task's CPU and memory reservations into account when it places other
        tasks.
        """
        return self.runs if self.task is not None else not (self.service.is_job or self.service.mode.is_global)


def affected_services(snapshot: Snapshot) -> list[str]:
    """Returns the IDs of the services whose tasks may reserve CPU, memory or host ports.

    All jobs are included, and so are all services with an unfinished update. Their tasks may come from an older spec,
    and so may hold reservations that the current spec does not show.
    """
    ids = {
        service.id
        for service in snapshot.services.values()
        if needs_room(service) or service.is_job or (service.update and not service.update.state.endswith("completed"))
    }
    reserving = (task for task in snapshot.tasks.values() if task.holds_resources)
    return sorted(ids | {task.service_id for task in reserving if task.resources and _reserves(task.resources)})


def _reserves(resources: Resources) -> bool:
    return bool(resources.reserve_cpu or resources.reserve_memory)


def affected(
    effects: Sequence[PredictedEffect],
    written: Set[str],
    services: Mapping[str, Service],
    snapshot: Snapshot,
    *,
    several_writes: bool,
) -> list[PredictedEffect]:
    """Predicts which tasks a docker command starts or stops as a side effect.

    For example, a pending task may start because the command frees memory.

    - ``effects``: the command's direct effects.
    - ``written``: the IDs of the nodes that the command updates, as with ``docker node update``.
    - ``services`` and ``snapshot.nodes``: the state after the command.
    - ``several_writes``: whether the command makes its changes in more than one API request.
    """

    def effects_on(node_ids: Set[str]) -> list[PredictedEffect]:
        side_effects: list[PredictedEffect] = []
        for _ in range(2):  # the tasks that the first round starts may be rejected in turn
            causes = [*effects, *side_effects]
            ended = {e.id for e in causes if e.kind == "task" and e.action in _ENDING and e.certain}
            new = _new_claims(causes, services, snapshot)
            side_effects = [
                effect
                for id, node in snapshot.nodes.items()
                if node.availability == "active" and (id in node_ids or new[id])
                for effect in _enforced(node, ended, new[id], services, snapshot, id in node_ids, several_writes)
            ]
            side_effects = [*dict.fromkeys(side_effects), *_admitted([*effects, *side_effects], snapshot)]
            side_effects += _resumed([*effects, *side_effects], snapshot)
            side_effects += _jobs_reconciled([*effects, *side_effects], snapshot)
            if not side_effects:
                break
        return side_effects

    # The swarm also updates a node object when the first task of an overlay network arrives there, or the last one
    # leaves.
    attached = {service.name for service in (*snapshot.services.values(), *services.values()) if service.networks}
    side_effects = effects_on(written)
    if any(effect.kind == "task" and effect.owner in attached for effect in (*effects, *side_effects)):
        return effects_on(snapshot.nodes.keys())
    return side_effects


def unsettled(
    effect: PredictedEffect, crowded: Sequence[Node], services: Mapping[str, Service]
) -> Iterator[PredictedEffect]:
    """Adds a "may stay pending" warning to a predicted effect on a task, where needed.

    Yields ``effect`` first. The warning follows if the task's replacement could be scheduled on an overcommitted node.
    A node is overcommitted if its tasks reserve more CPU or memory than the node has. These nodes are passed in
    ``crowded``.
    """
    service = services.get(effect.owner) if effect.kind == "task" and effect.certain else None
    if service is not None and _reserves(service.resources):
        nodes = (node for node in crowded if matches(service, node) and not is_too_small(node, service.resources))
        if names := [node.name for node in nodes if effect.node == node.name or not service.mode.is_global]:
            reason = effect.note or f"reservations exceed the resources of {listing(names, 3)}"
            effect = replace(effect, action=Action.REPLACE, note="") if effect.action is Action.EVICT else effect
            yield from (effect, *may_stay_pending((effect,), reason))
            return
    yield effect


def _enforced(
    node: Node,
    ended: Set[str],
    new: Sequence[_Claim],
    services: Mapping[str, Service],
    snapshot: Snapshot,
    written: bool,
    several_writes: bool,
) -> Iterator[PredictedEffect]:
    before = list(_claims(node, services, snapshot))
    after = [*(claim for claim in before if claim.task is not None and claim.task.id not in ended), *new]
    excess = _excess(after, node) + (_excess(before, node) if several_writes else [])
    excess = [claim for claim in excess if claim.task is None or claim.task.id not in ended]
    victims = [claim for claim in excess if claim.runs or (claim.may_run and not is_too_small(node, claim.resources))]
    if written or any(claim.task is None for claim in excess):
        unscheduled = listing(sorted({claim.service.name for claim in (*before, *new) if _overbooks(claim)}), 3)
        for name in dict.fromkeys(claim.service.name for claim in victims):
            yield PredictedEffect(Action.OVERCOMMIT, "node", node.name, node.id, owner=name, note=unscheduled)
    if not written:
        return
    unfit = {name for name, each in {c.service.name: c.service for c in after}.items() if not matches(each, node)}
    misplaced = [claim for claim in after if claim.service.name in unfit]
    for service in {claim.service.name: claim.service for claim in excess if claim.task is None}.values():
        yield PredictedEffect(Action.RENEW, "task", node=node.name, owner=service.name, certain=False)
        yield from (effect for effect in tasks.new_ones_rejected(service, snapshot) if effect.id not in ended)
    for task in {claim.task.id: claim.task for claim in (*excess, *misplaced) if claim.task is not None}.values():
        yield from tasks.rejected(task, snapshot)


def _overbooks(claim: _Claim) -> bool:
    return not claim.is_scheduled and _reserves(claim.resources)


def _claims(node: Node, services: Mapping[str, Service], snapshot: Snapshot) -> Iterator[_Claim]:
    managers = (each for each in snapshot.nodes.values() if each.manager is not None and each.manager.leader)
    counts_completed = all(is_older(each.engine_version, _IGNORES_COMPLETED_SINCE) is not False for each in managers)
    for task in relations(snapshot).tasks_on(node.id):
        service = snapshot.services.get(task.service_id)
        counted = task.desired_state in ("ready", "running", "complete") and (counts_completed or not task.is_over)
        if service is not None and counted:
            yield _Claim(services.get(service.name, service), task.resources or service.resources, task)


def _new_claims(
    effects: Sequence[PredictedEffect], services: Mapping[str, Service], snapshot: Snapshot
) -> dict[str, list[_Claim]]:
    """Estimates, by node ID, the CPU and memory that a docker command's new tasks will reserve.

    Assumes that replicas are spread evenly.
    """
    starting: dict[str, list[PredictedEffect]] = {}
    for effect in effects:
        service = services.get(effect.owner) if effect.kind == "task" and effect.action in _STARTING else None
        if service is not None and _reserves(service.resources):
            starting.setdefault(service.name, []).append(effect)
    claims: dict[str, list[_Claim]] = {id: [] for id in snapshot.nodes}
    for name, own in starting.items():
        service, count, named = services[name], sum(e.count for e in own), {e.node for e in own}
        claim, eligible = _Claim(service, service.resources), tasks.eligible_nodes(service, snapshot)
        for node in eligible:
            if service.mode.is_global:
                claims[node.id] += [claim] * (node.name in named)
            elif not is_too_small(node, claim.resources):
                claims[node.id] += [claim] * min(ceil(count / len(eligible)), _MAX_NEW_CLAIMS)
    return claims


def _reserved(claim: _Claim) -> tuple[int, int]:
    return claim.resources.reserve_cpu, claim.resources.reserve_memory


def _excess(claims: Sequence[_Claim], node: Node) -> list[_Claim]:
    """Returns the CPU and memory reservations that do not fit on ``node``. Swarm may reject their tasks."""
    excess = [claim for claim in claims if is_too_small(node, claim.resources)]
    rest = [claim for claim in claims if not is_too_small(node, claim.resources)]
    for resource, size in enumerate((node.nano_cpus, node.memory)):
        users = [claim for claim in rest if _reserved(claim)[resource]]
        if any(map(_overbooks, users)) and sum(_reserved(claim)[resource] for claim in users) > size:
            excess += users
    return excess


def _admitted(effects: Sequence[PredictedEffect], snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts which pending tasks may start because a docker command stops other tasks and frees resources."""
    ended = {effect.id for effect in effects if effect.kind == "task" and effect.action in _ENDING}
    for service, pending, _ in competitors(ended, snapshot):
        yield PredictedEffect(Action.START, "task", owner=service.name, count=pending, certain=False, note="pending")


def _resumed(effects: Sequence[PredictedEffect], snapshot: Snapshot) -> list[PredictedEffect]:
    """Predicts which tasks stop and start when a docker command unblocks a stalled rolling update.

    For example, removing ``db`` frees the memory that an update of ``web`` is waiting for.
    """
    starting = {e.owner for e in effects if (e.action, e.kind) == (Action.START, "task") and not e.certain}
    seen = {effect.id for effect in effects}
    services = (service for service in snapshot.services.values() if service.name in starting)
    return [effect for each in services for effect in tasks.update_resumed(each, snapshot) if effect.id not in seen]


def _jobs_reconciled(effects: Sequence[PredictedEffect], snapshot: Snapshot) -> list[PredictedEffect]:
    """Predicts which tasks of global jobs may start or stop as a side effect of a docker command.

    If the command ends one task of a global job, Swarm checks again which nodes should run that job.
    """
    of_tasks = [effect for effect in effects if effect.kind == "task" and effect.action is not Action.REMOVE]
    names = {effect.owner for effect in of_tasks if effect.id} - {e.name for e in effects if e.kind == "service"}
    seen = {(effect.owner, effect.node) for effect in of_tasks}
    jobs = (each for each in snapshot.services.values() if each.mode is Mode.GLOBAL_JOB and each.name in names)
    return [e for job in jobs for e in tasks.job_reconciled(job, snapshot) if (e.owner, e.node) not in seen]
