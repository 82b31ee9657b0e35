"""Collects the evidence about a store: the services that mount it, and the tasks and containers that have used it."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Sequence

from backends.model import RUNNING, Container, Key, MountSpec, Service, Snapshot, Task, Value, Volume
from backends.model.guard import GuardService
from backends.model.relay import HELPER
from backends.state.data.mounts import named_mounts, store_name
from backends.state.grouping import Grouping
from backends.state.relations import relations

#: A program that gives up within this many seconds of its task's creation is taken to have stored nothing.
FALSE_START = 10.0


class DataUse(Value, frozen=True, kw_only=True):
    """The use of a copy by one task, by one container that has no known task, or by a service before its stop."""

    key: Key
    name: str
    """Such as ``shop_db.1``."""
    node_id: str
    service_id: str = ""
    slot: int = 0
    writes: bool = True
    started: bool = True
    """False if the program never got going. Docker may have created an empty volume for it."""
    running: bool = False
    latest: bool = False
    """True for the newest task of a replica that got a container."""
    start: float = 0.0
    end: float | None = None
    """``None`` while it is running."""

    def is_brief(self, now: float) -> bool:
        """Whether it was, or may yet turn out to be, a false start."""
        return (self.end or now) - self.start < FALSE_START


def uses_of(snapshot: Snapshot, name: str) -> list[DataUse]:
    """Returns the known uses of a store, oldest first."""
    owners = {task.service_id for task in TASKS.of(snapshot, name)}
    owners.update(SERVICES.ids(snapshot, name), _PER_NODE.ids(snapshot, ""))
    uses = [use for id in owners & snapshot.services.keys() for use in _by_tasks(snapshot, snapshot.services[id], name)]
    uses += _by_guards(snapshot, name)
    return sorted((*uses, *_by_containers(snapshot, name)), key=lambda use: (use.start, use.key))


def _by_tasks(snapshot: Snapshot, service: Service, name: str) -> Iterator[DataUse]:
    index = relations(snapshot)
    tasks = [task for task in reversed(index.tasks_of(service.id)) if task.node_id in snapshot.nodes]
    latest = {t.replica: t for t in tasks if (t.container_id or t.state == "running") and not t.is_delayed}
    wanted = {task.replica for task in index.tasks_of(service.id) if task.is_desired}  # a removed replica keeps history
    failing: dict[tuple[int, str], bool] = {}
    waits: dict[tuple[int, str], bool] = {}
    before_gaps = _before_gaps(service, index.tasks_of(service.id))
    for task in tasks:
        is_first = (task.created or 0.0) - (service.created or 0.0) < FALSE_START
        delay = service.restart.delay * waits.get(task.replica, not is_first)
        follows = failing.get(task.replica, False)
        node, started = snapshot.nodes[task.node_id], _has_started(task, snapshot, delay, follows)
        failing[task.replica], waits[task.replica] = (task.failed or follows) and not started, task.failed
        if not started and task.id in before_gaps:
            continue  # it does not show that its volume is still empty
        if mounts := [mount for mount in task.mounts if store_name(mount, service, task.slot, node) == name]:
            # The tasks of a node that is down keep their last state.
            running = task.state in ("starting", "running") and node.state != "down"
            yield DataUse(
                key=task.key,
                name=index.task_name(task),
                node_id=node.id,
                service_id=service.id,
                slot=task.slot,
                writes=not all(mount.read_only for mount in mounts),
                started=started,
                running=running,
                latest=latest.get(task.replica) is task and task.replica in wanted,
                start=task.created or 0.0,
                end=None if running else (task.since if task.is_over else task.updated) or 0.0,
            )


def _before_gaps(service: Service, newest_first: Sequence[Task]) -> set[str]:
    """Returns the IDs of the tasks after which a task of their replica is missing.

    Scaling down deletes a replica's running task, but keeps its earlier ones. If Swarm may have given up on the
    replica, a pause between its tasks proves nothing.
    """
    if service.restart.may_give_up and service.replicas != 0:
        return set()
    ids, successors = set[str](), dict[tuple[int, str], Task]()
    for task in newest_first:
        successor = successors.get(task.replica)
        if successor is None:
            is_before_gap = service.replicas == 0
        else:  # Swarm updates a task as it creates the next
            pause = (successor.created or 0.0) - (task.updated or math.inf)
            is_before_gap = successor.id in ids or pause > FALSE_START
        if is_before_gap:
            ids.add(task.id)
        successors[task.replica] = task
    return ids


def _has_started(task: Task, snapshot: Snapshot, delay: float, follows_false_start: bool) -> bool:
    """``delay`` is the restart delay that the task may have waited out, for which it already has a container."""
    if not task.is_over:
        return task.state in ("starting", "running")
    container, is_refused = snapshot.containers.get(task.container_id), task.state == "rejected" and not task.is_evicted
    if not task.container_id or is_refused or (container and container.state == "created"):
        return False
    is_brief = (task.since or 0.0) - (task.created or 0.0) < FALSE_START + delay and (task.exit_code or 0) <= 128
    if task.state == "failed":
        return task.message != "starting" and not is_brief
    return not (is_brief and follows_false_start)


def _by_guards(snapshot: Snapshot, name: str) -> Iterator[DataUse]:
    """Swarm deletes the tasks of a stopped service, but a guard service still tells where it ran."""
    for guard in GUARDS.of(snapshot, name):
        service, node = snapshot.services.get(guard.owner), snapshot.nodes.get(guard.node_id)
        if service is None or node is None:
            continue
        slots = (0,) if service.mode.is_global else range(1, (service.replicas or 1) + 1)
        mounted = [(slot, m) for slot in slots for m in service.mounts if store_name(m, service, slot, node) == name]
        stopped = guard.last_used or 0.0
        if mounted:
            yield DataUse(
                key=service.key,
                name=service.name,
                node_id=node.id,
                service_id=service.id,
                slot=mounted[0][0],
                writes=not all(mount.read_only for _, mount in mounted),
                start=stopped - FALSE_START - 1,  # unknown, but it was no false start
                end=stopped,
            )


def _by_containers(snapshot: Snapshot, name: str) -> Iterator[DataUse]:
    for container in CONTAINERS.of(snapshot, name):
        if container.task_id not in snapshot.tasks and HELPER not in container.labels:
            running = container.state in RUNNING
            yield DataUse(
                key=container.key,
                name=relations(snapshot).short_name(container.name, container.task_id),
                node_id=container.node_id,
                service_id=container.service_id,
                writes=any(store_name(mount) == name and not mount.read_only for mount in _mounts(container)),
                started=container.state != "created",
                running=running,
                start=container.created or 0.0,
                end=None if running else container.since or container.created or 0.0,
            )


def _mounts(container: Container) -> list[MountSpec]:
    return [MountSpec(type=m.type, source=m.name or m.source, read_only=m.read_only) for m in container.mounts]


def _names(mounts: Sequence[MountSpec]) -> Collection[str]:
    return {*map(store_name, mounts)} - {""} if mounts else ()


def _depends_on_node(service: Service) -> bool:
    return any("{{" in m.source and (service.mode.is_global or ".Node." in m.source) for m in service.mounts)


#: Objects by store name.
SERVICES: Grouping[Service] = Grouping("services", lambda s: dict(named_mounts(s)), lambda s: s.name)
TASKS: Grouping[Task] = Grouping("tasks", lambda task: _names(task.mounts), lambda task: task.id)
CONTAINERS: Grouping[Container] = Grouping("containers", lambda c: _names(_mounts(c)), lambda c: c.id)
GUARDS: Grouping[GuardService] = Grouping("guard_services", lambda guard: (guard.volume,), lambda guard: guard.id)
VOLUMES: Grouping[Volume] = Grouping("volumes", lambda volume: (volume.name,), lambda volume: volume.node_id)
_PER_NODE: Grouping[Service] = Grouping("services", lambda s: ("",) * _depends_on_node(s), lambda s: s.name)
