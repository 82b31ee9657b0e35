"""Predicts whether Swarm will find a node for the new tasks that a docker command starts.

Considers resource reservations, host ports and ``--replicas-max-per-node``. Does no I/O.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from operator import attrgetter

from backends.change.effects import Action, PredictedEffect
from backends.model import Kind, Mode, Node, Resources, Service, Snapshot, Task
from backends.state.placement import capacity, generic_of, matches, placement, reserved
from backends.state.relations import relations
from backends.util.wording import listing

_REPLACED = (Action.REPLACE, Action.MOVE, Action.EVICT)
#: For each resource, getters for a task's reservation and a node's capacity.
_RESOURCES = (
    (attrgetter("reserve_cpu"), attrgetter("nano_cpus")),
    (attrgetter("reserve_memory"), attrgetter("memory")),
)


def _without(task_ids: Collection[str], snapshot: Snapshot) -> Snapshot:
    """Returns a copy of the cluster state without the given tasks, to simulate scheduling after they have stopped.

    The copy's task list is marked as complete, because the scheduling checks report "unknown" for an incomplete list.
    Some tasks may in fact be missing. They do not affect the result, because all tasks that reserve resources have been
    fetched.
    """
    tasks = {id: task for id, task in snapshot.tasks.items() if id not in task_ids}
    return replace(snapshot, tasks=tasks, listed={Kind.TASK: 0.0, **snapshot.listed})


def needs_room(service: Service) -> bool:
    """Whether the tasks of a service reserve resources or a host port."""
    requested = service.resources
    host_port = any(port.mode == "host" and port.published for port in service.ports)
    return bool(requested.reserve_cpu or requested.reserve_memory or requested.reserve_generic or host_port)


def with_new_tasks(service: Service, count: int, snapshot: Snapshot) -> tuple[list[str], Snapshot]:
    """Places up to ``count`` more tasks as the scheduler would. Returns their node IDs, and the room that is left."""
    index, chosen = relations(snapshot), list[str]()
    own = Counter(task.node_id for task in index.tasks_of(service.id) if task.is_active)
    fitting = placement(service, snapshot).fitting if count else ()
    load = {node.id: sum(task.is_active for task in index.tasks_on(node.id)) for node in fitting}
    while fitting and len(chosen) < count:
        node_id = min((node.id for node in fitting), key=lambda id: (own[id], load[id]))
        chosen.append(node_id)
        own[node_id] += 1
        if needs_room(service) or service.max_per_node:
            task = Task(id=f"new {len(snapshot.tasks)}", service_id=service.id, node_id=node_id, state="running")
            snapshot = replace(snapshot, tasks={**snapshot.tasks, task.id: task})
            fitting = placement(service, snapshot).fitting
    return chosen, snapshot


def is_too_small(node: Node, resources: Resources) -> bool:
    """Returns whether a task's CPU or memory reservation exceeds the node's total capacity."""
    return any(amount(resources) > size(node) for amount, size in _RESOURCES)


def competitors(ended: Collection[str], snapshot: Snapshot) -> Iterator[tuple[Service, int, set[str]]]:
    """Finds the services whose pending tasks could take the resources that stopping tasks will free.

    ``ended`` holds the IDs of the stopping tasks. Yields (service, number of pending tasks, IDs of the nodes that could
    then run the pending tasks).
    """
    waiting: dict[str, list[str]] = {}
    for task in snapshot.tasks.values():
        if task.state == "pending" and task.is_desired and task.id not in ended:
            waiting.setdefault(task.service_id, []).append(task.node_id)
    freed = {old.node_id for id in ended if (old := snapshot.tasks.get(id)) is not None and old.holds_resources}
    if not (waiting and freed):
        return
    after = _without(ended, snapshot)
    for id, node_ids in waiting.items():
        if (service := snapshot.services.get(id)) is not None and (needs_room(service) or service.max_per_node):
            fitting = {node.id for node in placement(service, after).fitting} & freed
            if nodes := fitting if "" in node_ids else fitting & set(node_ids):
                yield service, len(node_ids), nodes


def with_capacity(effects: Sequence[PredictedEffect], service: Service, snapshot: Snapshot) -> list[PredictedEffect]:
    """Returns the predicted effects of a service update, with a warning added if new tasks may not fit on any node.

    With ``stop-first``, such a task stays pending after the old task has stopped. With ``start-first``, the update
    stalls. ``service`` must already have the new spec.
    """
    start_first = any(map(_starts_first, effects))
    # With stop-first, tasks that are already pending are ignored: replacing one with another pending task is harmless.
    placed = {task.id: task for task in relations(snapshot).tasks_of(service.id) if task.holds_resources or start_first}
    replaced = [e.id for e in effects if e.action in _REPLACED and e.id in placed and not e.note]
    if not replaced or not snapshot.nodes:
        return list(effects)
    # Tasks that a scale-down removes, or that are already stopping, free their resources with either update order.
    freed = {effect.id for effect in effects if effect.action is Action.STOP and not (start_first and effect.delayed)}
    freed |= {id for id, task in placed.items() if task.desired_state != "running"}
    freed |= set() if start_first else set(replaced)
    rivals = [each for each in competitors({*freed, *replaced}, snapshot) if each[0].id != service.id]
    rivals = rivals if needs_room(service) else []
    contested = {node_id for _, _, nodes in rivals for node_id in nodes}
    uncertain_reason = (
        f"a pending task of {listing([rival.name for rival, _, _ in rivals], 3)} may take the free CPU or memory first"
    )
    snapshot = _without(freed, snapshot)
    eligible = placement(service, snapshot)
    stuck: set[str] = set()
    doubtful: Sequence[str] = ()
    reason = eligible.summary
    if service.mode is Mode.GLOBAL:
        unfit = {verdict.node.id: verdict for verdict in eligible.nodes if not verdict.fits}
        stuck = {id for id in replaced if placed[id].node_id in unfit}
        doubtful = [id for id in replaced if placed[id].node_id in contested and id not in stuck and not start_first]
        nodes = (unfit[placed[id].node_id] for id in replaced if id in stuck)
        reason = next((f"{verdict.node.name}: {', '.join(verdict.reasons)}" for verdict in nodes), "")
    elif not eligible.fitting:
        stuck = set(replaced)
    else:
        uncontested = replace(snapshot, nodes={id: n for id, n in snapshot.nodes.items() if id not in contested})
        more = capacity(service, uncontested).more
        added = sum(effect.count for effect in effects if effect.action is Action.START)
        needed = len(replaced)
        if start_first:  # room for one task is enough, if each old task that stops makes room for the next new one
            needed = min(needed, 1 + sum(not _makes_room(placed[id], service, uncontested) for id in replaced))
        if more is not None and more - added < needed:
            doubtful = replaced[max(0, more - added) :]
            uncertain_reason = (
                uncertain_reason if rivals else f"there is capacity for {more} of {len(replaced) + added} tasks"
            )
    if start_first:
        if not stuck and not doubtful:
            return list(effects)
        waiting = [replace(e, certain=False) if e.id in replaced or e.delayed else e for e in effects]
        stall = PredictedEffect(Action.STALL, "service", service.name, service.id, certain=bool(stuck))
        return [*waiting, replace(stall, note=reason if stuck else uncertain_reason)]
    corrected = [
        replace(e, action=Action.EVICT, note=reason) if e.id in stuck and e.action is not Action.EVICT else e
        for e in effects
    ]
    return [*corrected, *may_stay_pending((effect for effect in effects if effect.id in doubtful), uncertain_reason)]


def may_stay_pending(effects: Iterable[PredictedEffect], reason: str) -> Iterator[PredictedEffect]:
    """Yields a warning for each task in ``effects`` that is stopped before its replacement starts.

    The warning predicts that the replacement may stay pending. ``reason`` is the explanation shown to the user, such as
    ``there is capacity for 2 of 3 tasks``.
    """
    for effect in effects:
        if effect.action in (Action.REPLACE, Action.MOVE) and not _starts_first(effect):
            yield replace(effect, action=Action.EVICT, certain=False, note=reason)


def _starts_first(effect: PredictedEffect) -> bool:
    return effect.rollout is not None and effect.rollout.order == "start-first"


def _makes_room(old: Task, service: Service, snapshot: Snapshot) -> bool:
    """Returns whether a task's replacement fits on the same node, using only the resources that the old task frees.

    ``service`` has the updated spec that the replacement will use.
    """
    node, requested = snapshot.nodes.get(old.node_id), service.resources
    released = old.resources or snapshot.services.get(old.service_id, service).resources
    generic = all(generic_of(kind)(released) >= count for kind, count in requested.reserve_generic)
    enough = generic and all(amount(released) >= amount(requested) for amount, _ in _RESOURCES)
    return enough and old.holds_resources and node is not None and node.takes_tasks and matches(service, node)


def contended(
    effects: Sequence[PredictedEffect], services: Mapping[str, Service], snapshot: Snapshot
) -> Iterator[PredictedEffect]:
    """Yields warnings for replacement tasks that may stay pending because a docker command starts too many tasks.

    Each task may fit on its own, while the nodes lack the capacity for all of them together. ``services`` and the nodes
    in ``snapshot`` must already include the command's changes.
    """
    new: dict[str, list[PredictedEffect]] = {}
    for effect in effects:
        starts = effect.action in (Action.START, Action.REPLACE, Action.MOVE) and effect.certain
        owner = services.get(effect.owner) if effect.kind == "task" and starts else None
        if owner is not None and (needs_room(owner) or owner.max_per_node):
            new.setdefault(effect.owner, []).append(effect)
    if not new:
        return
    ending = (e for e in effects if e.kind == "task" and e.action in (Action.STOP, *_REPLACED) and e.certain)
    after = _without({effect.id for effect in ending if not _starts_first(effect)}, snapshot)
    index, warned = relations(after), {effect.owner for effect in effects if effect.action is Action.EVICT}
    nodes = {name: {node.id for node in placement(services[name], after).fitting} for name in new}
    counts = {name: sum(effect.count for effect in own) for name, own in new.items()}
    free = [
        {node.id: size(node) - reserved(node, index, amount) for node in after.nodes.values()}
        for amount, size in _RESOURCES
    ]
    for name, own in new.items():
        service, rivals = services[name], [other for other in new if other != name and nodes[other] & nodes[name]]
        more = None if service.mode.is_global or name in warned else capacity(service, after).more
        if more is not None and more < counts[name]:
            moved = [effect for effect in own if effect.action is Action.MOVE]
            yield from may_stay_pending(
                moved[more - counts[name] :], f"there is capacity for {more} of {counts[name]} tasks"
            )
        for (amount, _), left in zip(_RESOURCES, free, strict=True):
            demand = {other: amount(services[other].resources) * counts[other] for other in rivals}
            spare = _spare([left[id] for id in nodes[name]], amount(service.resources), counts[name], service)
            if rivals and name not in warned and spare < sum(demand.values()):
                names = listing([other for other in rivals if demand[other]], 3)
                yield from may_stay_pending(own, f"new tasks of {names} may take the free CPU or memory first")
                break


def _spare(free: Sequence[int], wanted: int, count: int, service: Service) -> float:
    """Returns how much CPU or memory other services can reserve without blocking the new tasks of ``service``.

    The result assumes the worst distribution of those reservations across the nodes. ``free`` is the unreserved amount
    on each node. ``wanted`` is the amount that one new task reserves. ``count`` is the number of new tasks.
    """
    if not wanted or not free:
        return float("inf")
    if service.mode.is_global:
        return min(free) - wanted
    surplus = max(0, sum(amount // wanted for amount in free) - count)
    # A node fits one task fewer as soon as other services reserve more than ``amount % wanted`` on it, and another one
    # fewer for each further ``wanted``. The worst case starts with the nodes that have the smallest remainders.
    remainders = sorted(amount % wanted for amount in free)[: surplus + 1]
    return sum(remainders) + (surplus + 1 - len(remainders)) * wanted
