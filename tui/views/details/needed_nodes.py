"""Determines which nodes a CLI command, such as ``dnet-tui forward``, has to connect to.

Only the swarm manager's data is used. dnet-tui can then limit its relay service to those nodes.
"""

from __future__ import annotations

from collections.abc import Iterable

from backends.model import Container, Kind, Snapshot, Task
from backends.state.relations import node_of, relations
from tui.views.details.objects import get, matches

#: Length of the short IDs that docker prints. A shorter prefix could also match an ID or a name on another node.
_SHORT_ID = 12


def node_of_container(snapshot: Snapshot, name: str) -> str:
    """Returns the ID of the node that has the container ``name``, or an empty string if that cannot be determined.

    ``name`` must be unique across the swarm: a container ID, or the full name of a task's container, which ends in the
    task ID. Any other name is ambiguous, because every node could have a container with that name.
    """
    containers, tasks = snapshot.containers.values(), snapshot.tasks.values()
    node_ids = {c.node_id for c in containers if _is_id(name, c.id) or (c.task_id and c.name == name)}
    node_ids |= {t.node_id for t in tasks if _is_id(name, t.container_id) or _container_name(snapshot, t) == name}
    return node_ids.pop() if len(node_ids) == 1 else ""


def nodes_of_service(snapshot: Snapshot, service_id: str) -> frozenset[str]:
    return frozenset(task.node_id for task in relations(snapshot).tasks_of(service_id) if not task.is_over)


def nodes_of_slot(snapshot: Snapshot, container: Container) -> frozenset[str]:
    """Returns the IDs of the nodes that are running the same service replica (slot) as ``container``.

    If Swarm has replaced the container's task, the result has the node of the new task.
    """
    slot = container.name.removesuffix(container.task_id)
    running = (task for task in relations(snapshot).tasks_of(container.service_id) if task.state == "running")
    return frozenset(task.node_id for task in running if _container_name(snapshot, task) == slot + task.id)


def nodes_of(snapshot: Snapshot, names: Iterable[str]) -> frozenset[str] | None:
    """Returns the IDs of the nodes that have the named containers, tasks or services.

    Returns ``None`` if a name cannot be narrowed down to specific nodes. For example, every node could have a
    standalone container with that name.
    """
    node_sets = [_nodes_of_name(snapshot, name) for name in names]
    return None if None in node_sets else frozenset(id for ids in node_sets for id in ids or ())


def _nodes_of_name(snapshot: Snapshot, name: str) -> frozenset[str] | None:
    if node_id := node_of_container(snapshot, name):
        return frozenset({node_id})
    keys = matches(snapshot, name, (Kind.CONTAINER, Kind.TASK, Kind.SERVICE), _SHORT_ID)
    if len(keys) == 1 and keys[0].kind is Kind.SERVICE:
        return nodes_of_service(snapshot, keys[0].id)
    # The name of a standalone container is not unique: another node may have a container with the same name.
    of_tasks = all(key.kind is Kind.TASK or getattr(get(snapshot, key), "task_id", "") for key in keys)
    return frozenset(node_of(snapshot, key) for key in keys) if keys and of_tasks else None


def _container_name(snapshot: Snapshot, task: Task) -> str | None:
    service = snapshot.services.get(task.service_id)
    return f"{service.name}.{task.slot or task.node_id}.{task.id}" if service is not None else None


def _is_id(name: str, id: str) -> bool:
    return len(name) >= _SHORT_ID and id.startswith(name)
