"""The filter fields of every list whose rows are about Docker objects: ``stack``, ``service`` and ``node``."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from backends.model import Container, Key, Kind, Service, Snapshot, Task
from backends.state.projects import projects, service_of
from backends.state.relations import relations
from tui.views.details.objects import get
from tui.views.scope import stack_of, stacks_of


def _workloads(snapshot: Snapshot, key: Key) -> list[Service | Container]:
    """Returns the services and containers that an object is, belongs to, contains, runs or is used by."""
    related, item = relations(snapshot), get(snapshot, key)
    if isinstance(item, Service | Container):
        return [item]
    if key.kind is Kind.STACK:
        return [*related.services_of_stack(key.id)]
    if key.kind is Kind.PROJECT:
        return [*projects(snapshot)[key.id].containers] if item else []
    tasks = [item] if isinstance(item, Task) else [task for task in related.tasks_on(key.id) if not task.is_over]
    users = related.users(key)
    return [*filter(None, (snapshot.services.get(t.service_id) for t in tasks)), *users.services, *users.containers]


def _stacks(snapshot: Snapshot, key: Key) -> Iterable[str]:
    if key.kind is Kind.NODE:
        return (stack_of(snapshot, one.key) for one in _workloads(snapshot, key))
    return stacks_of(snapshot, key)


def _services(snapshot: Snapshot, key: Key) -> Iterable[str]:
    for one in _workloads(snapshot, key):
        yield one.name if isinstance(one, Service) else one.service_name or (one.project and service_of(one))


def _nodes(snapshot: Snapshot, key: Key) -> Iterable[str]:
    own = key.id if key.kind is Kind.NODE else getattr(get(snapshot, key), "node_id", "")
    if own or key.kind is Kind.TASK:
        return (snapshot.node_name(own),)
    workloads, related = _workloads(snapshot, key), relations(snapshot)
    ids = {task.node_id for one in workloads for task in related.tasks_of(one.id) if not task.is_over}
    return map(snapshot.node_name, ids | {one.node_id for one in workloads if isinstance(one, Container)})


def labels_of(snapshot: Snapshot, key: Key) -> Iterable[Mapping[str, str]]:
    """Returns an object's labels. Tasks, stacks and projects have those of their services or containers."""
    inherited = _workloads(snapshot, key) if key.kind in (Kind.TASK, Kind.STACK, Kind.PROJECT) else []
    return (getattr(one, "labels", {}) for one in (get(snapshot, key), *inherited))


RELATED: Mapping[str, Callable[[Snapshot, Key], Iterable[str]]] = {
    "stack": _stacks,
    "service": _services,
    "node": _nodes,
}
