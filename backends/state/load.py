"""Calculates the resource usage, such as CPU and memory, of a container, task, service, stack or node."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

import msgspec

from backends.model import RUNNING, Container, Key, Kind, LinkState, Snapshot, Task
from backends.model.load import ID_LENGTH, Load
from backends.state.projects import containers_of
from backends.state.relations import relations


def monitored_nodes(snapshot: Snapshot) -> set[str]:
    """Returns the IDs of the nodes to collect metrics from: those that dnet-tui can reach."""
    reachable = {id for id, link in snapshot.links.items() if link.state in (LinkState.LIVE, LinkState.DENIED)}
    return {snapshot.node_id, *reachable}


def load_of(snapshot: Snapshot, key: Key) -> Load | None:
    """Returns the resource usage of a container, task, service, stack or node; ``None`` without metrics.

    For a node, 100% CPU means that all cores are busy. For the other kinds, 100% is one core.
    """
    if not snapshot.load:
        return None
    if key.kind is Kind.NODE:
        node = snapshot.load.get(key.id)
        if node is None or not node.cores:  # Docker's stats API has no metrics for the node itself
            return None
        return msgspec.structs.replace(
            total(node.containers.values()),
            cpu=node.cpu / node.cores,
            memory=node.memory_used,
            memory_limit=node.memory,
            cpu_limit=100.0,
            throttled=0.0,
            killed=0,
        )
    if key.kind is Kind.CONTAINER:
        container = snapshot.containers.get(key.id)
        return _container_load(snapshot, container.node_id, container.id) if container is not None else None
    loads = [load for _, load in replicas(snapshot, key)]
    if not loads or key.kind is Kind.TASK:
        return loads[0] if loads else None
    services = (
        (snapshot.services.get(key.id),) if key.kind is Kind.SERVICE else relations(snapshot).services_of_stack(key.id)
    )
    running = sum(service.running for service in services if service is not None and service.has_counts)
    return msgspec.structs.replace(total(loads), partial=len(loads) < running)


def replicas(snapshot: Snapshot, key: Key) -> Iterator[tuple[Task | Container, Load]]:
    """Yields ``(replica, resource usage)`` for each replica of a service, stack or project, or for a single task.

    ``replica`` is a ``Task``, or a ``Container`` if the snapshot lacks that task. Replicas without metrics are skipped.
    """
    index = relations(snapshot)
    tasks: Iterable[Task] = ()
    if key.kind is Kind.TASK:
        tasks = (snapshot.tasks[key.id],) if key.id in snapshot.tasks else ()
    elif key.kind is Kind.SERVICE:
        tasks = index.tasks_of(key.id)
    elif key.kind is Kind.STACK:
        tasks = (task for service in index.services_of_stack(key.id) for task in index.tasks_of(service.id))
    seen: set[str] = set()
    for task in tasks:
        load = _container_load(snapshot, task.node_id, task.container_id) if task.container_id else None
        if load is not None:
            seen.add(task.container_id)
            yield task, load
    containers: Iterable[Container] = ()
    if key.kind is Kind.SERVICE:
        containers = index.containers_of(key.id)
    elif key.kind is Kind.STACK:
        containers = index.containers_of_stack(key.id)
    elif key.kind is Kind.PROJECT:
        containers = containers_of(snapshot, key)
    for container in containers:
        load = _container_load(snapshot, container.node_id, container.id) if container.id not in seen else None
        if load is not None:
            yield container, load


def history_key(snapshot: Snapshot, key: Key) -> str:
    """Returns the ID under which the past metrics of a container, task or node are stored.

    Returns an empty string for any other kind of object.
    """
    if key.kind is Kind.TASK and key.id in snapshot.tasks:
        return snapshot.tasks[key.id].container_id[:ID_LENGTH]
    return key.id[:ID_LENGTH] if key.kind is Kind.CONTAINER else key.id if key.kind is Kind.NODE else ""


def _container_load(snapshot: Snapshot, node_id: str, container_id: str) -> Load | None:
    node, container = snapshot.load.get(node_id), snapshot.containers.get(container_id)
    if container is not None and container.state not in RUNNING:
        return None  # its metrics may be left over from the last sample
    return node.containers.get(container_id[:ID_LENGTH]) if node is not None else None


def _sum(rates: Sequence[float]) -> float:
    """Adds up network rates. A negative rate means "unavailable", and makes the result -1."""
    return -1.0 if any(rate < 0 for rate in rates) else sum(rates)


def total(loads: Iterable[Load]) -> Load:
    """Adds up resource usage.

    The result has a CPU or memory limit only if all of ``loads`` have one. Its ``throttled`` is the highest value, not
    the sum.
    """
    parts = tuple(loads)
    return Load(
        cpu=sum(load.cpu for load in parts),
        memory=sum(load.memory for load in parts),
        memory_limit=sum(load.memory_limit for load in parts) if all(load.memory_limit for load in parts) else 0,
        cpu_limit=sum(load.cpu_limit for load in parts) if all(load.cpu_limit for load in parts) else 0.0,
        received=_sum([load.received for load in parts]),
        sent=_sum([load.sent for load in parts]),
        read=sum(load.read for load in parts),
        written=sum(load.written for load in parts),
        processes=sum(load.processes for load in parts),
        throttled=max((load.throttled for load in parts), default=0.0),
        killed=sum(load.killed for load in parts),
    )
