"""Works out from the manager's data which nodes a command needs, so that the relay service starts on no others."""

from __future__ import annotations

from collections.abc import Iterable

from backends.model import Container, Kind, Snapshot, Task
from backends.state.relations import node_of, relations
from tui.details.objects import get, matches

#: Length of the IDs that docker prints. A shorter prefix may match something else on another node, or be a name there.
_SHORT_ID = 12


def node_of_container(snapshot: Snapshot, name: str) -> str:
    """Returns the node ID for a container's ID, or for the full name of a task's container, which ends in the task ID.

    Empty for any other name, since every node may have a container with it.
    """
    containers, tasks = snapshot.containers.values(), snapshot.tasks.values()
    node_ids = {one.node_id for one in containers if _is_id(name, one.id) or (one.task_id and one.name == name)}
    node_ids |= {
        one.node_id for one in tasks if _is_id(name, one.container_id) or _container_name(snapshot, one) == name
    }
    return node_ids.pop() if len(node_ids) == 1 else ""


def nodes_of_service(snapshot: Snapshot, service_id: str) -> frozenset[str]:
    return frozenset(task.node_id for task in relations(snapshot).tasks_of(service_id) if not task.is_over)


def nodes_of_slot(snapshot: Snapshot, container: Container) -> frozenset[str]:
    """Returns the IDs of the nodes on which a task's container, or one that replaces it, is running."""
    slot = container.name.removesuffix(container.task_id)
    running = (task for task in relations(snapshot).tasks_of(container.service_id) if task.state == "running")
    return frozenset(task.node_id for task in running if _container_name(snapshot, task) == slot + task.id)


def nodes_of(snapshot: Snapshot, names: Iterable[str]) -> frozenset[str] | None:
    """Returns the IDs of the nodes that hold the named containers, tasks or services; ``None`` if it could be any."""
    found = [_nodes_of_name(snapshot, name) for name in names]
    return None if None in found else frozenset(id for ids in found for id in ids or ())


def _nodes_of_name(snapshot: Snapshot, name: str) -> frozenset[str] | None:
    if node_id := node_of_container(snapshot, name):
        return frozenset({node_id})
    keys = matches(snapshot, name, (Kind.CONTAINER, Kind.TASK, Kind.SERVICE), _SHORT_ID)
    if len(keys) == 1 and keys[0].kind is Kind.SERVICE:
        return nodes_of_service(snapshot, keys[0].id)
    # Another node may have a container with the name of a standalone one.
    of_tasks = all(key.kind is Kind.TASK or getattr(get(snapshot, key), "task_id", "") for key in keys)
    return frozenset(node_of(snapshot, key) for key in keys) if keys and of_tasks else None


def _container_name(snapshot: Snapshot, task: Task) -> str | None:
    service = snapshot.services.get(task.service_id)
    return f"{service.name}.{task.slot or task.node_id}.{task.id}" if service is not None else None


def _is_id(name: str, id: str) -> bool:
    return len(name) >= _SHORT_ID and id.startswith(name)
