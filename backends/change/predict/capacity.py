"""Whether the successors of replaced tasks find a node: reservations, host ports, replicas per node. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from backends.change.predict.effects import Action, PredictedEffect
from backends.model import Mode, Service, Snapshot
from backends.state.placement import placement, room
from backends.state.relations import relations
from backends.state.wording import listing

_REPLACED = (Action.REPLACE, Action.MOVE, Action.EVICT)


def _without(task_ids: Collection[str], snapshot: Snapshot) -> Snapshot:
    return replace(snapshot, tasks={id: task for id, task in snapshot.tasks.items() if id not in task_ids})


def needs_room(service: Service) -> bool:
    """Whether the tasks of a service reserve resources or a host port."""
    wants = service.resources
    host_port = any(port.mode == "host" and port.published for port in service.ports)
    return bool(wants.reserve_cpu or wants.reserve_memory or wants.reserve_generic or host_port)


def competitors(ended: Collection[str], snapshot: Snapshot) -> Iterator[tuple[Service, int, set[str]]]:
    """The services with pending tasks that fit once other tasks have ended: how many wait, and for which nodes."""
    waiting: dict[str, list[str]] = {}
    for task in snapshot.tasks.values():
        if task.state == "pending" and task.desired_state not in ("shutdown", "remove") and task.id not in ended:
            waiting.setdefault(task.service_id, []).append(task.node_id)
    freed = {old.node_id for id in ended if (old := snapshot.tasks.get(id)) is not None and old.holds_room}
    if not (waiting and freed):
        return
    after = _without(ended, snapshot)
    for id, node_ids in waiting.items():
        if (service := snapshot.services.get(id)) is not None and (needs_room(service) or service.max_per_node):
            fitting = {node.id for node in placement(service, after).fitting} & freed
            if nodes := fitting if "" in node_ids else fitting & set(node_ids):
                yield service, len(node_ids), nodes


def with_capacity(effects: Sequence[PredictedEffect], service: Service, snapshot: Snapshot) -> list[PredictedEffect]:
    """Corrects the effects on one service, given with its new spec, for successors that stay pending."""
    start_first = any(effect.rollout is not None and effect.rollout.order == "start-first" for effect in effects)
    # With stop-first, nothing is lost where a pending task follows a pending one.
    placed = {task.id: task for task in relations(snapshot).tasks_of(service.id) if task.holds_room or start_first}
    replaced = [e.id for e in effects if e.action in _REPLACED and e.id in placed and not e.note]
    if not replaced or not snapshot.nodes:
        return list(effects)
    # A scale-down frees room in either order, and so does a task that is being stopped.
    freed = {effect.id for effect in effects if effect.action is Action.STOP and not (start_first and effect.delayed)}
    freed |= {id for id, task in placed.items() if task.desired_state != "running"}
    freed |= set() if start_first else set(replaced)
    rivals = [each for each in competitors(freed, snapshot) if each[0].id != service.id and needs_room(service)]
    contested = {node_id for _, _, nodes in rivals for node_id in nodes}
    contest = f"a pending task of {listing([rival.name for rival, _, _ in rivals], 3)} may take the room"
    snapshot = _without(freed, snapshot)
    where = placement(service, snapshot)
    stuck: set[str] = set()
    doubtful: Sequence[str] = ()
    if service.mode is Mode.GLOBAL:
        unfit = {verdict.node.id: verdict for verdict in where.nodes if not verdict.fits}
        stuck = {id for id in replaced if placed[id].node_id in unfit}
        doubtful, doubt = [id for id in replaced if placed[id].node_id in contested and id not in stuck], contest
        nodes = (unfit[placed[id].node_id] for id in replaced if id in stuck)
        reason = next((f"{verdict.node.name}: {', '.join(verdict.reasons)}" for verdict in nodes), "")
    elif not where.fitting:
        stuck, reason, doubt = set(replaced), where.summary, ""
    else:  # with start-first, each old task that stops makes room for the next
        uncontested = replace(snapshot, nodes={id: n for id, n in snapshot.nodes.items() if id not in contested})
        more = None if start_first else room(service, uncontested).more
        doubtful, reason = () if more is None else replaced[more:], ""
        doubt = contest if rivals else f"there is room for {more} of {len(replaced)} tasks"
    if start_first:
        if not stuck:
            return list(effects)
        waiting = [replace(e, certain=False) if e.id in stuck or e.delayed else e for e in effects]
        return [*waiting, PredictedEffect(Action.STALL, "service", service.name, service.id, note=reason)]
    corrected = [
        replace(e, action=Action.EVICT, note=reason) if e.id in stuck and e.action is not Action.EVICT else e
        for e in effects
    ]
    # These tasks end for certain; how many successors stay pending, and which, is the scheduler's choice.
    at_risk = (e for e in effects if e.id in doubtful and e.action in (Action.REPLACE, Action.MOVE))
    return [*corrected, *(replace(e, action=Action.EVICT, certain=False, note=doubt) for e in at_risk)]
