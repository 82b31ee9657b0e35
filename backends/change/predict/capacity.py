"""Whether the successors of replaced tasks find a node: reservations, host ports, replicas per node. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from backends.change.predict.effects import Action, PredictedEffect
from backends.model import Mode, Service, Snapshot
from backends.state.placement import placement, room
from backends.state.relations import relations

_REPLACED = (Action.REPLACE, Action.MOVE, Action.EVICT)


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
    snapshot = replace(snapshot, tasks={id: task for id, task in snapshot.tasks.items() if id not in freed})
    where, certain = placement(service, snapshot), True
    if service.mode is Mode.GLOBAL:
        unfit = {verdict.node.id: verdict for verdict in where.nodes if not verdict.fits}
        stuck = {id for id in replaced if placed[id].node_id in unfit}
        nodes = (unfit[placed[id].node_id] for id in replaced if id in stuck)
        reason = next((f"{verdict.node.name}: {', '.join(verdict.reasons)}" for verdict in nodes), "")
    elif not where.fitting:
        stuck, reason = set(replaced), where.summary
    else:  # with start-first, each old task that stops makes room for the next
        more = None if start_first else room(service, snapshot).more
        stuck, certain = set(() if more is None else replaced[more:]), False
        reason = f"there is room for {more} of {len(replaced)} tasks"
    if not stuck:
        return list(effects)
    if start_first:
        waiting = [replace(e, certain=False) if e.id in stuck or e.delayed else e for e in effects]
        return [*waiting, PredictedEffect(Action.STALL, "service", service.name, service.id, note=reason)]
    return [
        replace(effect, action=Action.EVICT, certain=certain and effect.certain, note=reason)
        if effect.id in stuck and effect.action is not Action.EVICT
        else effect
        for effect in effects
    ]
