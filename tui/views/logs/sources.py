"""Finds which logs to show for an object such as a service, and which replicas write to those logs."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from backends.model import Key, Kind, Snapshot
from backends.state.projects import projects
from backends.state.relations import relations
from tui.views.details.container import container_name


def log_keys(snapshot: Snapshot, keys: Iterable[Key]) -> tuple[Key, ...]:
    """Returns the objects whose logs to read for the selected objects ``keys``.

    A stack is replaced by its services, and a Compose project by its containers.
    """

    def each() -> Iterator[Key]:
        for key in keys:
            if key.kind is Kind.STACK:
                stack = snapshot.stacks.get(key.id)
                yield from (Key(Kind.SERVICE, service_id) for service_id in (stack.services if stack else ()))
            elif key.kind is Kind.PROJECT:
                project = projects(snapshot).get(key.id)
                yield from (container.key for container in (project.containers if project else ()))
            else:
                yield key

    return tuple(dict.fromkeys(each()))


def services_of(snapshot: Snapshot, keys: Iterable[Key]) -> frozenset[str]:
    """Returns the IDs of the services involved in showing the logs of the given objects.

    A stack stands for all of its services. A task stands for the service that it belongs to.
    """
    logs = log_keys(snapshot, keys)
    tasks = (snapshot.tasks.get(key.id) for key in logs)
    return frozenset(
        {key.id for key in logs if key.kind is Kind.SERVICE} | {task.service_id for task in tasks if task is not None}
    )


def replica(snapshot: Snapshot, source: str) -> str:
    """Returns the display name for a task or container ID, such as ``shop_api.3`` or ``db on worker-1``."""
    task, container = snapshot.tasks.get(source), snapshot.containers.get(source)
    if task is not None:
        return relations(snapshot).task_name(task)
    if container is None:
        return source[:12]
    return f"{container_name(container, snapshot)} on {snapshot.node_name(container.node_id)}"


def replicas(snapshot: Snapshot, logs: Iterable[Key], seen: Iterable[str]) -> dict[str, str]:
    """Maps the name of each replica in a log view, such as ``shop_api.3``, to the ID of its newest task or container.

    ``logs`` holds the services, tasks or containers whose logs the view shows. ``seen`` holds the IDs of the tasks and
    containers from which the view has log lines.
    """
    sources = {source for source in seen if source}
    for key in logs:
        tasks = relations(snapshot).tasks_of(key.id)
        sources |= {task.id for task in tasks if not task.is_over} if key.kind is Kind.SERVICE else {key.id}

    def created(source: str) -> float:
        task = snapshot.tasks.get(source)
        return (task.created or 0.0) if task is not None else 0.0

    by_name = {replica(snapshot, source): source for source in sorted(sources, key=created)}
    # Sort slot 10 after slot 9.
    return dict(sorted(by_name.items(), key=lambda item: (item[0].rpartition(".")[0], len(item[0]), item[0])))
