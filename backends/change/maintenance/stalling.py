"""Decides which replicas Swarm will not start by itself, although a node could take them. Does no I/O."""

from __future__ import annotations

from collections.abc import Sequence

from backends.model import Service, Task
from backends.state.slots import has_finished_with


def stalled_replicas(service: Service, tasks: Sequence[Task]) -> int:
    """Returns by how many replicas a service must be scaled down and up again, so that all of them start.

    Swarm forgets a pending task once its service has been written (moby/moby#53722). It also gives up on a service
    whose restart policy is used up. A scale-down removes the tasks without a node first.
    """
    replicas = service.replicas or 0
    active = [task for task in tasks if task.is_active]
    if not active:
        return 0 if has_finished_with(service, tasks) else replicas
    placed_slots = {task.slot for task in active if task.node_id}
    if placed_slots and service.has_paused_update:
        return 0  # any write would resume the update
    pending = [task for task in active if task.slot not in placed_slots]
    if not any(_is_older_than_spec(task, service) for task in pending):
        return 0
    pending_slots = {task.slot for task in pending}
    return min(len(pending_slots), replicas)


def _is_older_than_spec(task: Task, service: Service) -> bool:
    return (task.created or 0.0) < (service.updated or 0.0)


def keeps_slots(service: Service, tasks: Sequence[Task], count: int) -> bool:
    """Whether each replica gets its own volume again if the pending ones are scaled away, and then ``count`` run.

    Swarm gives a new replica the lowest free slot. Replicas beyond ``count`` that have never had a node have no data.
    """
    if not any(mount.is_per_slot for mount in service.mounts):
        return True
    active = [task for task in tasks if task.is_active]
    slots = {task.slot for task in active or tasks}
    if len(slots) > count:
        slots &= {task.slot for task in tasks if task.node_id}
    return max(slots, default=0) <= count
