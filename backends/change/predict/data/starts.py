"""Works out on which nodes the new tasks of a command can start. Does no I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import count, islice

from backends.change.effects import Action, PredictedEffect
from backends.change.predict.capacity import is_too_small
from backends.change.predict.tasks import eligible_nodes
from backends.model import MountSpec, Service, Snapshot, Task
from backends.state.data.mounts import store_name
from backends.state.placement import placement
from backends.state.relations import relations

#: No more added replicas than this are examined.
_MAX_ADDED = 100


@dataclass(frozen=True, slots=True)
class Start:
    """A task that starts, with its service as the command leaves it."""

    service: Service
    slot: int
    nodes: frozenset[str]
    """IDs of the nodes that Swarm may choose."""
    certain: bool
    origin: str = ""
    """ID of the node of the task that it replaces."""
    beside: Task | None = None
    """The task that keeps running until this one has started."""

    def stores(self, snapshot: Snapshot) -> Iterator[tuple[str, MountSpec]]:
        node = snapshot.nodes.get(self.origin or min(self.nodes))
        return ((name, m) for m in self.service.mounts if (name := store_name(m, self.service, self.slot, node)))


def per_node_limit(service: Service) -> int:
    """Returns how many tasks of the service fit on one node; 0 if there is no limit."""
    has_host_port = any(port.mode == "host" and port.published for port in service.ports)
    return 1 if has_host_port else service.max_per_node


def starts_of(service: Service, effects: Sequence[PredictedEffect], snapshot: Snapshot) -> Iterator[Start]:
    """``effects`` are those on the service's tasks. Full nodes count as possible, since other tasks may leave them."""
    eligible = frozenset(n.id for n in eligible_nodes(service, snapshot) if not is_too_small(n, service.resources))
    stopped = {effect.id for effect in effects if effect.action is Action.STOP and effect.certain}
    active = [task for task in relations(snapshot).tasks_of(service.id) if task.is_active and task.id not in stopped]
    limit, load = per_node_limit(service), Counter(task.node_id for task in active)
    full, taken = {id for id in load if 0 < limit <= load[id]}, {task.slot for task in active}
    fits = bool(placement(service, snapshot).fitting)
    for effect in effects:
        if not (effect.starts_task or (effect.action is Action.EVICT and effect.certain)):
            continue
        nodes = frozenset(id for id in eligible if not service.mode.is_global or snapshot.node_name(id) == effect.node)
        if task := snapshot.tasks.get(effect.id):
            rollout = effect.rollout
            beside = task if rollout and rollout.order == "start-first" and task.state == "running" else None
            if beside or rollout is None or rollout.parallelism == 1:  # otherwise, replicas may swap their nodes
                nodes -= full if beside else full - {task.node_id}
            yield Start(service, task.slot, nodes, effect.certain and effect.starts_task, task.node_id, beside)
        elif service.mode.is_global:
            yield Start(service, 0, nodes, effect.certain)
        elif effect.certain:
            free = (slot for slot in count(0 if service.is_job else 1) if slot not in taken)
            yield from (
                Start(service, slot, nodes - full, True) for slot in islice(free, min(effect.count, _MAX_ADDED))
            )
    if any(effect.starts_task for effect in effects):
        replaced = {effect.id for effect in effects}
        pending = (task for task in active if not task.node_id and task.id not in replaced)
        yield from (Start(service, task.slot, eligible - full, fits) for task in pending)
