"""Predicts which tasks Swarm starts, stops or replaces when a service or a node changes. Does no I/O.

The rules follow swarmkit's ``manager/orchestrator`` (``task.go``, ``replicated``, ``global``, ``jobs``, ``restart``,
``taskreaper``, ``constraintenforcer``).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from types import MappingProxyType

from backends.change.effects import Action, PredictedEffect
from backends.change.predict.capacity import with_capacity
from backends.model import Mode, Node, Service, Snapshot, Task
from backends.model.spec import Spec, as_object
from backends.state.placement import matches, placement
from backends.state.relations import relations

#: Go's sort is stable only up to this many items. With more replicas, it is unpredictable which of two equally ranked
#: ones a scale-down removes.
_STABLE_SORT = 12
#: Seconds by which the manager's status timestamp, which the API does not show, may lag the node's.
_STATUS_DELAY = 1.0


@dataclass(frozen=True, slots=True)
class SpecUpdate:
    """The old and new specs of a service update, normalized for comparison."""

    before: Spec
    after: Spec
    previous: Spec
    """The service's ``PreviousSpec`` before this update, that is, the spec that was in effect before ``before``."""
    templates: Mapping[str, Spec]
    """Maps each task's ID to the ``TaskTemplate`` that the task was created from. That template may be older than the
    one in the service's current spec.
    """
    rollback: bool = False
    other_logins: Collection[str] = ()
    """IDs of the tasks whose registry login may differ from the one that the service stores after this update."""

    @property
    def ports_changed(self) -> bool:
        """Whether the service's last update changed its published ports.

        This compares the service's ``PreviousSpec`` with its current spec, not with the proposed spec ``after``.
        """
        return bool(self.previous) and self.previous.get("EndpointSpec") != self.before.get("EndpointSpec")

    def differs_only_in_placement(self, task: Task) -> bool:
        """Swarm keeps such a task on a matching node, whatever its ports, unless its registry login differs too."""
        desired = as_object(self.after.get("TaskTemplate"))
        template = self.templates.get(task.id, as_object(self.before.get("TaskTemplate")))
        return template != desired and _unplaced(template) == _unplaced(desired)

    def is_dirty(self, task: Task, node_matches: bool) -> bool | None:
        """Returns whether this update would replace ``task``, or ``None`` if that cannot be determined.

        Mirrors swarmkit's ``IsTaskDirty``. ``node_matches`` says whether the task's node meets the new constraints.
        """
        current, desired = (as_object(spec.get("TaskTemplate")) for spec in (self.before, self.after))
        template = self.templates.get(task.id, current)
        if self.differs_only_in_placement(task) and node_matches:
            return None if task.id in self.other_logins else False
        if template != desired:
            return True
        # The API does not show a task's endpoint spec, so take it from the service spec that the task was created from.
        origin = self.before if template == current else self.previous
        if as_object(origin.get("TaskTemplate")) != template:
            return None
        return origin.get("EndpointSpec") != self.after.get("EndpointSpec")


def _unplaced(template: Spec) -> Spec:
    return {key: value for key, value in template.items() if key != "Placement"}


def login_may_differ(service: Service, task: Task) -> bool:
    """Returns whether a write since the task's creation may have changed the service's registry login.

    If it has, any change of placement replaces the task. The API shows neither login.
    """
    # Each write resets the update's status, whose progress then moves ``updated``.
    written = service.update.started if service.update else service.updated
    return bool(service.previous_image) and (task.created or 0.0) < (written or 0.0)


def with_other_logins(update: SpecUpdate, service: Service, snapshot: Snapshot, *, sets_login: bool) -> SpecUpdate:
    """Fills in ``other_logins``. ``sets_login`` says whether the update sends a login, or restores an earlier one."""
    current = as_object(update.before.get("TaskTemplate"))
    # A task that has survived a change of placement has the stored login.
    ids = {
        task.id
        for task in relations(snapshot).tasks_of(service.id)
        if sets_login or (update.templates.get(task.id, current) == current and login_may_differ(service, task))
    }
    return replace(update, other_logins=ids)


@dataclass(frozen=True, slots=True)
class _ReplicaSlot:
    """The current and past tasks of one replica, such as ``web.2``.

    A global service has one replica per node. ``tasks`` is sorted oldest first.
    """

    service: Service
    tasks: tuple[Task, ...]

    @property
    def active(self) -> Task | None:
        return next((task for task in reversed(self.tasks) if _is_active(task)), None)

    @property
    def holder(self) -> Task | None:
        """The task that Swarm counts as this replica; ``None`` if there is none.

        This is normally the task that is running or about to run. If the last task has ended and the restart policy
        does not replace it, that task still counts.
        """
        newest = self.tasks[-1]
        return self.active or (None if will_restart(self.service, completed=newest.state == "complete") else newest)


def _stopped_ids(effects: Sequence[PredictedEffect]) -> set[str]:
    return {effect.id for effect in effects if effect.action in (Action.STOP, Action.REMOVE) and effect.certain}


def _remaining(service: Service, stopped: Collection[str], snapshot: Snapshot) -> list[Task]:
    return [task for task in relations(snapshot).tasks_of(service.id) if _is_active(task) and task.id not in stopped]


def stopped_services(effects: Sequence[PredictedEffect], snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts which services a docker command leaves without any task.

    ``effects`` lists what the command is already predicted to do, such as stopping tasks.
    """
    stopped = _stopped_ids(effects)
    names = {effect.owner for effect in effects if (effect.action, effect.kind) == (Action.STOP, "task")}
    names -= {effect.owner for effect in effects if effect.starts_task}
    for service in snapshot.services.values():
        in_question = service.name in names and service.id not in stopped and not service.is_job
        if in_question and not _remaining(service, stopped, snapshot):
            yield PredictedEffect(Action.STOP, "service", service.name, service.id, note="no task is left")


def _is_active(task: Task) -> bool:
    return task.is_desired and not (task.desired_state == "complete" and task.is_over)


def will_restart(service: Service, *, completed: bool = False) -> bool:
    """Returns whether the service's restart policy replaces a task that has ended. ``completed`` means that the task
    exited with code 0.
    """
    condition = service.restart.condition
    return condition != "none" and not (completed and (condition == "on-failure" or service.is_job))


def _slots(service: Service, snapshot: Snapshot) -> list[_ReplicaSlot]:
    grouped: dict[tuple[int, str], list[Task]] = {}
    for task in sorted(relations(snapshot).tasks_of(service.id), key=lambda task: task.created or 0.0):
        if task.desired_state != "remove":
            grouped.setdefault((0, task.node_id) if service.mode.is_global else (task.slot, ""), []).append(task)
    return [_ReplicaSlot(service, tuple(grouped[key])) for key in sorted(grouped)]


def eligible_nodes(service: Service, snapshot: Snapshot) -> list[Node]:
    """Returns the nodes that accept tasks and meet a service's placement constraints.

    Free CPU and memory are not checked.
    """
    return [node for node in snapshot.nodes.values() if node.takes_tasks and matches(service, node)]


def _effect(action: Action, task: Task, service: Service, snapshot: Snapshot, *, delayed: bool) -> PredictedEffect:
    node = snapshot.node_name(task.node_id) if task.node_id else ""
    name = f"{service.name}.{node if service.mode.is_global else task.slot}"
    return PredictedEffect(
        action, "task", name, task.id, node, service.name, delayed=delayed, container=task.container_id
    )


def deleted(tasks: Sequence[Task], service: Service, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    for task in tasks:
        yield _effect(Action.STOP if _is_active(task) else Action.REMOVE, task, service, snapshot, delayed=False)


def _as_uncertain(effects: Iterator[PredictedEffect]) -> Iterator[PredictedEffect]:
    return (replace(effect, certain=False) for effect in effects)


def _started(service: Service, count: int = 1, node: str = "") -> Iterator[PredictedEffect]:
    if count > 0:
        yield PredictedEffect(Action.START, "task", node=node, owner=service.name, count=count)


def _history_limit(service: Service, snapshot: Snapshot) -> int:
    """Returns how many tasks Swarm keeps in each replica's task history (``docker service ps``), including the current
    task.

    A negative number means no limit.
    """
    attempts = service.restart.max_attempts
    return attempts + 1 if attempts else snapshot.swarm.task_history if snapshot.swarm is not None else 5


def _reaped(slot: _ReplicaSlot, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts which old tasks Swarm may delete from a replica's task history when it adds a new task."""
    limit = _history_limit(slot.service, snapshot)
    past = [task for task in slot.tasks if not _is_active(task)]
    # All past tasks may be deleted in two cases: a pending global task may be replaced several times, and Swarm trims
    # the history of a replica with two active tasks only later.
    waiting = sum(task.state == "pending" and bool(task.node_id) for task in slot.tasks)
    crowded = waiting or len(slot.tasks) - len(past) > 1
    excess = len(past) if crowded else max(0, len(slot.tasks) + 1 - limit)
    if limit < 0 or not excess:
        return
    # Swarm's task reaper sorts by the time of the last status update. A task that is still pending will get another.
    times = sorted(task.since or 0.0 for task in past if task.state != "pending")
    cutoff = times[excess - 1] + _STATUS_DELAY if excess <= len(times) else float("inf")
    yield from _as_uncertain(deleted([task for task in past if (task.since or 0.0) <= cutoff], slot.service, snapshot))


def _replaced(
    slot: _ReplicaSlot, task: Task, service: Service, snapshot: Snapshot, moves: bool
) -> Iterator[PredictedEffect]:
    """Yields the predicted effects of replacing one replica's task with a new one.

    ``moves`` is true if the new task cannot run on the old task's node.
    """
    fitting: set[str] = set()
    if moves:
        without = replace(snapshot, tasks={id: t for id, t in snapshot.tasks.items() if id != task.id})
        fitting = {node.id for node in placement(service, without).fitting} - {task.node_id}
    action = Action.REPLACE if not moves else Action.MOVE if fitting else Action.EVICT
    yield _effect(action, task, service, snapshot, delayed=_history_limit(service, snapshot) not in (0, 1))
    yield from _reaped(slot, snapshot)


def created(service: Service, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts the tasks that start when a service is created or a job is run again."""
    if not service.mode.is_global:
        yield from _started(service, service.replicas or 0)
        return
    for node in eligible_nodes(service, snapshot):
        yield from _started(service, node=node.name)


def removed(service: Service, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts that removing ``service`` deletes all its tasks, including those in the task history."""
    for slot in _slots(service, snapshot):
        yield from deleted(slot.tasks, service, snapshot)


def _rolled(
    slot: _ReplicaSlot, holder: Task, service: Service, update: SpecUpdate, snapshot: Snapshot
) -> Iterator[PredictedEffect]:
    """Predicts whether a rolling update replaces or stops the tasks of one replica, such as ``web.2``.

    ``service`` already has the new spec. ``holder`` is the replica's current task.
    """
    tasks = [task for task in slot.tasks if _is_active(task)] or [holder]
    fits = {task.id: matches(service, snapshot.nodes.get(task.node_id)) for task in tasks}
    dirty = {task.id: update.is_dirty(task, fits[task.id]) for task in tasks}
    clean = [task for task in tasks if not dirty[task.id]]
    survivor = min(clean or tasks, key=lambda task: task.state != "running")
    for other in (task for task in tasks if task is not survivor):
        # Not certain: if this update changes nothing, an earlier, stalled update keeps all of the replica's tasks.
        effect = replace(_effect(Action.STOP, other, service, snapshot, delayed=True), certain=False)
        stranded = other.state == "running" and survivor.state == "pending"
        yield replace(effect, action=Action.EVICT, note="its replacement is already pending") if stranded else effect
    if not clean:
        yield from _replaced(slot, survivor, service, snapshot, moves=bool(survivor.node_id) and not fits[survivor.id])
    elif dirty[survivor.id] is None:
        by_login = update.differs_only_in_placement(survivor)
        for effect in _replaced(slot, survivor, service, snapshot, moves=False):
            yield replace(effect, certain=False, advisory=by_login)
    elif len(tasks) > 1:
        yield from _reaped(slot, snapshot)


def updated(old: Service, new: Service, update: SpecUpdate, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts what a service update does to the service's tasks.

    Even an update that leaves the spec unchanged can affect tasks: it may resume a paused rolling update or rerun a
    job.
    """
    slots = _slots(old, snapshot)

    def holder(slot: _ReplicaSlot) -> Task | None:
        return slot.active if update.rollback else slot.holder

    def rolled(slot: _ReplicaSlot, task: Task) -> Iterator[PredictedEffect]:
        rollout = new.rollback_config if update.rollback else new.update_config
        return (replace(effect, rollout=rollout) for effect in _rolled(slot, task, new, update, snapshot))

    if old.is_job:
        yield PredictedEffect(Action.RESTART, "service", old.name, old.id, note="it is a job, so any update reruns it")
        for slot in slots:
            yield from deleted([task for task in slot.tasks if _is_active(task)], old, snapshot)
            # Finished tasks of a replicated job stay as history.
            finished = [task for task in slot.tasks if not _is_active(task)]
            yield from (
                _as_uncertain(deleted(finished, old, snapshot)) if old.mode.is_global else _reaped(slot, snapshot)
            )
        yield from created(new, snapshot)
    elif old.mode is Mode.GLOBAL:
        yield from _global(slots, holder, rolled, new, snapshot)
    else:
        occupied = [(slot, task) for slot in slots if (task := holder(slot)) is not None]
        replicas = new.replicas or 0
        ranked = _scale_down_order(occupied)
        undecided = _is_undecided(ranked, replicas)
        for position, (rank, slot, task) in enumerate(ranked):
            if undecided and rank == ranked[replicas][0]:
                yield from _as_uncertain(deleted(slot.tasks, old, snapshot))
                yield from _as_uncertain(rolled(slot, task))
            elif position < replicas:
                yield from rolled(slot, task)
            else:
                yield from deleted((task,), old, snapshot)
                yield from _as_uncertain(deleted([past for past in slot.tasks if past is not task], old, snapshot))
        yield from _started(new, replicas - len(occupied))
        for slot in slots:
            if holder(slot) is None:
                yield from _as_uncertain(deleted(slot.tasks, old, snapshot))
        if old.replicas and not replicas:
            yield PredictedEffect(Action.STOP, "service", old.name, old.id, scaled_to_zero=True)


def scaled_down(service: Service, replicas: int, snapshot: Snapshot) -> list[Task] | None:
    """Returns the tasks that Swarm would remove if the service were scaled down to ``replicas``, sorted by replica
    number.

    Returns ``None`` if Swarm's choice cannot be predicted.
    """
    ranked = _scale_down_order([(slot, slot.holder) for slot in _slots(service, snapshot) if slot.holder is not None])
    if _is_undecided(ranked, replicas):
        return None
    return sorted((task for _, _, task in ranked[replicas:]), key=lambda task: task.slot)


def _is_undecided(ranked: Sequence[tuple[float, _ReplicaSlot, Task]], replicas: int) -> bool:
    """Returns whether it is impossible to predict which tasks Swarm removes when scaling down to ``replicas``.

    Swarm sorts the tasks by a rank and removes those at the end. With more than 12 tasks its sort is not stable. So if
    the last task to keep and the first task to remove have the same rank, either of them may be removed.
    """
    return len(ranked) > max(_STABLE_SORT, replicas) and replicas > 0 and ranked[replicas - 1][0] == ranked[replicas][0]


def _scale_down_order(occupied: Sequence[tuple[_ReplicaSlot, Task]]) -> list[tuple[float, _ReplicaSlot, Task]]:
    """Sorts a service's replicas as swarmkit does for a scale-down. Swarm removes replicas from the end of this list.

    Each entry is (rank, replica, task). The first task on each node has rank 1, the second has rank 2, and so on. This
    keeps the remaining replicas spread evenly. Running tasks are ranked first, and tasks without a node last.
    """
    per_node = Counter[str]()
    ranked: list[tuple[float, _ReplicaSlot, Task]] = []
    for slot, task in sorted(occupied, key=lambda pair: (pair[1].state != "running", pair[1].slot)):
        per_node[task.node_id] += 1
        ranked.append((per_node[task.node_id] if task.node_id else float("inf"), slot, task))
    return sorted(ranked, key=lambda entry: entry[0])


def _global(
    slots: Sequence[_ReplicaSlot],
    holder: Callable[[_ReplicaSlot], Task | None],
    rolled: Callable[[_ReplicaSlot, Task], Iterator[PredictedEffect]],
    service: Service,
    snapshot: Snapshot,
) -> Iterator[PredictedEffect]:
    by_node = {slot.tasks[0].node_id: slot for slot in slots}
    matching = [node for node in snapshot.nodes.values() if matches(service, node)]
    for node in snapshot.nodes.values():
        slot = by_node.get(node.id)
        task = holder(slot) if slot is not None else None
        if node not in matching:
            for active in filter(_is_active, slot.tasks if slot is not None else ()):
                yield _effect(Action.STOP, active, service, snapshot, delayed=True)
        elif node.takes_tasks and slot is not None and task is not None:
            yield from rolled(slot, task)
        elif node.takes_tasks:
            yield from _started(service, node=node.name)
            yield from _reaped(slot, snapshot) if slot is not None else ()


def displaced(service: Service, node_id: str, snapshot: Snapshot) -> list[Task]:
    """Returns the tasks of ``service`` that would have to stop if the node ``node_id`` were drained."""
    tasks = (task for slot in _slots(service, snapshot) for task in slot.tasks)
    return [task for task in tasks if _is_active(task) and task.node_id == node_id]


def moves_away(service: Service) -> bool:
    """Returns whether a task of ``service`` is rescheduled when it must leave its node, as in a drain."""
    return not service.mode.is_global and will_restart(service)


def outlasts_drain(service: Service, node: Node) -> bool:
    """Swarm leaves a job's tasks running on a drained node, for as long as that is up."""
    return service.is_job and node.state == "ready"


def possibly_outdated(node: Node, snapshot: Snapshot) -> list[Service]:
    """Returns the global services whose task on ``node`` may have an outdated spec.

    A task may be outdated if it was created before its service's last update. The result is empty if the node does not
    accept tasks.
    """
    services = (service for service in snapshot.services.values() if service.mode is Mode.GLOBAL and node.takes_tasks)
    return [
        service
        for service in services
        for slot in _slots(service, snapshot)
        if slot.tasks[0].node_id == node.id and (slot.tasks[0].created or 0.0) < (service.updated or float("inf"))
    ]


def node_changed(
    node: Node, snapshot: Snapshot, current: Mapping[str, SpecUpdate] = MappingProxyType({})
) -> Iterator[PredictedEffect]:
    """Predicts which tasks stop, move or start when a node is updated. ``node`` already has the new settings.

    On any node update, Swarm also replaces the node's outdated tasks of global services. The argument ``current`` is
    needed to detect these tasks. It maps the ID of each global service to the service's specs.
    """
    before, after = snapshot.nodes[node.id], replace(snapshot, nodes={**snapshot.nodes, node.id: node})
    for service in snapshot.services.values():
        fits, slots = matches(service, node), _slots(service, snapshot)
        node_slots = [slot for slot in slots if (task := slot.holder) is not None and task.node_id == node.id]
        if node.availability == "drain" and outlasts_drain(service, node):
            if service.mode.is_global:  # it is stopped when another task of the job ends
                left = displaced(service, node.id, snapshot)
                yield from _as_uncertain(_effect(Action.STOP, task, service, snapshot, delayed=True) for task in left)
        elif node.availability == "drain" or (node.availability == "active" and not fits):
            effects: list[PredictedEffect] = []
            for task in displaced(service, node.id, snapshot):
                if moves_away(service):
                    slot = next(slot for slot in slots if task in slot.tasks)
                    effects += _replaced(slot, task, service, after, moves=True)
                else:
                    effect = _effect(Action.STOP, task, service, snapshot, delayed=True)
                    effects.append(replace(effect, certain=not (service.is_job and task.state == "pending")))
            yield from with_capacity(effects, service, after)
        elif node.takes_tasks and fits and service.mode is Mode.GLOBAL and not node_slots:
            yield from _started(service, node=node.name)
            for slot in slots:
                yield from _reaped(slot, snapshot) if slot.tasks[0].node_id == node.id else ()
        elif node.takes_tasks and fits and not (before.takes_tasks and matches(service, before)):
            pending = sum(task is not None and task.state == "pending" for task in (slot.active for slot in slots))
            yield from _as_uncertain(_started(service, 1 if service.mode is Mode.GLOBAL_JOB else pending, node.name))
        if node.takes_tasks and fits and service.mode.is_global:
            for slot in node_slots:
                effects = list(_reconciled(slot, current.get(service.id), after, resumed=not before.takes_tasks))
                effects = with_capacity(effects, service, after)
                yield from _as_uncertain(iter(effects)) if node == before else effects


def _reconciled(
    slot: _ReplicaSlot, spec: SpecUpdate | None, snapshot: Snapshot, *, resumed: bool
) -> Iterator[PredictedEffect]:
    """Predicts whether updating a node restarts the task that a global service has on the node.

    Swarm restarts the task if the task's spec is out of date, even if the service's rolling update is paused.
    ``resumed`` is true if the node did not accept tasks before the update.
    """
    service, task = slot.service, slot.holder
    assert task is not None
    effects = list(_rolled(slot, task, service, spec, snapshot)) if spec is not None else []
    yield from effects
    doubtful = resumed and spec is not None and spec.ports_changed  # the API does not show a task's ports
    if doubtful and all(effect.id != task.id for effect in effects):
        yield from _as_uncertain(_replaced(slot, task, service, snapshot, moves=False))


def update_resumed(service: Service, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts which tasks stop and start when a stalled rolling update resumes."""
    if service.update is None or service.update.state not in ("updating", "rollback_started") or service.is_job:
        return
    started = service.update.started or float("inf")
    for slot in _slots(service, snapshot):
        *older, newest = [task for task in slot.tasks if _is_active(task)] or [slot.tasks[-1]]
        effects = [_effect(Action.STOP, task, service, snapshot, delayed=True) for task in older]
        if newest is slot.holder and (newest.created or 0.0) < started:
            effects += _replaced(slot, newest, service, snapshot, moves=False)
        elif older:
            effects += _reaped(slot, snapshot)
        yield from (replace(effect, certain=False, resumed=True) for effect in effects)


def job_reconciled(service: Service, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts which tasks of a global job Swarm may stop or start after one of the job's tasks ends."""
    current = [
        task
        for task in relations(snapshot).tasks_of(service.id)
        if task.iteration == service.iteration and task.desired_state == "complete"
    ]
    for task in current:
        node = snapshot.nodes.get(task.node_id)
        if node is not None and not task.is_over and (node.availability == "drain" or node.state == "down"):
            yield replace(_effect(Action.STOP, task, service, snapshot, delayed=True), certain=False)
    covered = {task.node_id for task in current}
    for node in eligible_nodes(service, snapshot):
        if node.id not in covered:
            yield from _as_uncertain(_started(service, node=node.name))


def rejected(task: Task, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts what happens if Swarm rejects ``task``, for example because its node now fails a constraint.

    Even a job's completed task can be rejected, and may then run again.
    """
    service = snapshot.services[task.service_id]
    slot = next(slot for slot in _slots(service, snapshot) if task in slot.tasks)
    if task.is_over:
        if will_restart(service) and task.iteration == service.iteration:
            yield replace(_effect(Action.START, task, service, snapshot, delayed=False), container="", certain=False)
    elif not will_restart(service):
        yield replace(_effect(Action.STOP, task, service, snapshot, delayed=True), certain=False)
    elif task.holds_resources:
        yield from _as_uncertain(_replaced(slot, task, service, snapshot, moves=False))
    else:
        yield replace(_effect(Action.RENEW, task, service, snapshot, delayed=True), certain=False)
    yield from _history_lost(slot, snapshot)


def new_ones_rejected(service: Service, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts the side effects if a node rejects the new tasks of ``service`` for lack of CPU or memory.

    The service's unscheduled tasks may be rejected too. Rejected tasks also fill up the task history, so Swarm may
    delete older tasks.
    """
    for slot in _slots(service, snapshot):
        if (task := slot.active) is not None and not task.node_id:
            yield from rejected(task, snapshot)
        yield from _history_lost(slot, snapshot)


def _history_lost(slot: _ReplicaSlot, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts which old tasks Swarm may drop from ``docker service ps`` if a replica keeps failing."""
    if not slot.service.is_job and _history_limit(slot.service, snapshot) >= 0:
        yield from _as_uncertain(deleted([task for task in slot.tasks if not _is_active(task)], slot.service, snapshot))


def forgotten(node: Node, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts that removing ``node`` may delete its old tasks from the swarm's task history.

    The containers of those tasks stay on the machine.
    """
    for task in relations(snapshot).tasks_on(node.id):
        if not _is_active(task) and (service := snapshot.services.get(task.service_id)) is not None:
            yield replace(_effect(Action.REMOVE, task, service, snapshot, delayed=False), container="", certain=False)


def container_ended(task_id: str, snapshot: Snapshot) -> Iterator[PredictedEffect]:
    """Predicts how Swarm reacts when a user stops or removes a task's container.

    For example, Swarm may start a replacement task.
    """
    task = snapshot.tasks.get(task_id)
    service = snapshot.services.get(task.service_id) if task is not None else None
    if task is None or service is None or not _is_active(task):
        return
    slot = next(slot for slot in _slots(service, snapshot) if task in slot.tasks)
    paused = service.mode.is_global and task.node_id in snapshot.nodes and not snapshot.nodes[task.node_id].takes_tasks
    if paused or not will_restart(service):
        yield _effect(Action.STOP, task, service, snapshot, delayed=True)
    elif will_restart(service, completed=True):
        yield from with_capacity(list(_replaced(slot, task, service, snapshot, moves=False)), service, snapshot)
    else:  # it depends on the exit code
        yield _effect(Action.STOP, task, service, snapshot, delayed=True)
        yield from _as_uncertain(_replaced(slot, task, service, snapshot, moves=False))
