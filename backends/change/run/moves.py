"""Follows the replicas that must leave a node that is drained, relabelled or removed."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

from backends.change.service.convergence import Convergence, ConvergenceState, Watch
from backends.change.steps import Compiled
from backends.model import Mode, Snapshot, Task
from backends.model.spec import nested
from backends.state.evaluation import listed_tasks, services_health
from backends.state.exits import SCHEDULE_DELAY
from backends.state.relations import relations
from backends.util.wording import count_of

#: Seconds for which the new tasks must keep running.
_STEADY = 5.0
#: A replica has not survived its move once this many new tasks have ended.
_MAX_ENDED = 2
#: A task created this many seconds after the node changed is not the first, even if the history shows no other.
_RETRY = 30.0


@dataclass(frozen=True, slots=True)
class MoveWatch(Watch):
    leaving: tuple[Task, ...] = ()
    was_healthy: bool = True


def drained_nodes(compiled: Compiled) -> set[str]:
    return {target.id for target in compiled.targets if nested(target.after, "Availability") == "drain"}


def move_watches(compiled: Compiled, before: Snapshot, current: Snapshot) -> tuple[MoveWatch, ...]:
    """``current`` adds the tasks that have reached a drained node since the plan, as happens in a batch."""
    if any(target.id == before.node_id and nested(target.after, "Role") == "worker" for target in compiled.targets):
        return ()  # a manager that demotes itself can no longer list tasks
    # A task that only may be replaced, as when a stuck update resumes, could be awaited forever.
    effects = (effect for step in compiled.writes if step.parsed.collection == "nodes" for effect in step.effects)
    replaced_ids = {effect.id for effect in effects if effect.certain}
    tasks = {task.id: task for id in drained_nodes(compiled) for task in relations(current).tasks_on(id)}
    tasks |= {id: before.tasks[id] for id in replaced_ids & before.tasks.keys()}
    watches = []
    for id, service in before.services.items():
        if service.mode is not Mode.REPLICATED or service.is_one_off:
            continue
        leaving = tuple(task for task in tasks.values() if task.service_id == id and task.is_up)
        if leaving:
            was_healthy = services_health(before, before.taken)[id].state == "healthy"
            watches.append(MoveWatch(id, name=service.name, leaving=leaving, was_healthy=was_healthy))
    return tuple(watches)


def evaluate_move(watch: MoveWatch, snapshot: Snapshot, steady: float) -> Convergence:
    """A replica that waits for a node, or is never restarted, does not fail the change: its plan has said so."""
    service = snapshot.services.get(watch.service_id)
    if service is None:
        return Convergence(ConvergenceState.CONVERGED, f"{watch.name} no longer exists.")
    tasks = listed_tasks(service, snapshot)
    health = services_health(snapshot, snapshot.taken)[service.id]
    if tasks is None or not _have_left(watch, snapshot):
        return Convergence(ConvergenceState.WORKING, f"Waiting for {watch.name} to move.")
    counts = (health.running, health.desired)
    message = f"{watch.name}: {count_of(*counts, 'running')}."
    successors = _successors(watch, tasks)
    ended = [task for task in successors if task.is_over]
    is_tolerated = not watch.was_healthy or service.restart.condition == "none"
    keeps_ending = health.state == "failing" and (len(ended) >= _MAX_ENDED or _has_retry(watch, ended, snapshot))
    if keeps_ending or health.state == "stuck":
        state = ConvergenceState.CONVERGED if is_tolerated else ConvergenceState.FAILED
        return Convergence(state, f"{watch.name} is {health.state}: {health.reason}.", *counts)
    starting = [task for task in successors if task.is_active and not task.is_up and not task.is_unschedulable]
    if service.restart.delay >= SCHEDULE_DELAY and health.severity != "chg":
        starting = [task for task in starting if not task.is_delayed]
    # A rejected task stays desired until Swarm creates the next one.
    awaits_retry = not is_tolerated and any(task.failed and task.is_desired for task in ended)
    if starting or awaits_retry:
        return Convergence(ConvergenceState.WORKING, message, *counts, wait=_STEADY)
    if 0 < health.running == health.desired and steady < _STEADY:
        return Convergence(ConvergenceState.WORKING, message, *counts, wait=_STEADY - steady)
    return Convergence(ConvergenceState.CONVERGED, message, *counts)


def _have_left(watch: MoveWatch, snapshot: Snapshot) -> bool:
    remaining = [snapshot.tasks[old.id] for old in watch.leaving if old.id in snapshot.tasks]
    return not any(task.is_up for task in remaining)


def _successors(watch: MoveWatch, tasks: Iterable[Task]) -> list[Task]:
    """Returns the newer tasks in the slots of the leaving ones."""
    created_by_slot = {old.slot: old.created or 0.0 for old in watch.leaving}
    in_slots = [task for task in tasks if task.slot in created_by_slot]
    return [task for task in in_slots if (task.created or 0.0) > created_by_slot[task.slot]]


def _has_retry(watch: MoveWatch, tasks: Iterable[Task], snapshot: Snapshot) -> bool:
    """Whether one of ``tasks`` was created too late to be the first attempt."""
    node = snapshot.nodes.get(watch.leaving[0].node_id)
    if node is None or not node.updated:
        return False
    return any((task.created or 0.0) > node.updated + _RETRY for task in tasks)
