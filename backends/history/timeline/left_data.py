"""Finds the times at which a task left its data behind, by checking each change of node as things stood then."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from msgspec import structs

from backends.history.timeline.incident import Incident, IncidentKind
from backends.history.timeline.past import Past
from backends.model import Node, Service, Snapshot, Task
from backends.model.snapshot import Caches
from backends.model.wire import rfc3339
from backends.state.data.marks import MARK_PREFIX, marked_at
from backends.state.data.problems import DataProblem, data_problem, data_problems

#: Only the last changes of node are checked, since a crash loop may have thousands.
_MAX_MOVES = 20


def data_incidents(past: Past) -> Iterator[Incident]:
    tasks = {task.id: task for task in past.sources.tasks} or past.snapshot.tasks
    present = replace(past.snapshot, tasks=tasks, caches=Caches())
    current = {problem.service.id: problem for problem in data_problems(present) if problem.strays}
    for service in (one for one in past.services.values() if one.mounts and not one.mode.is_global):
        began: DataProblem | None = None
        for task in _arrivals(past, service)[-_MAX_MOVES:]:
            then = _snapshot_at(past, service, task)
            problem = data_problem(then.services[service.id], then)
            problem = problem if problem and any(stray.witnessed for stray in problem.strays) else None
            if began and not (problem and problem.strays[0].home == began.strays[0].home):
                yield _incident(past, began, min(_accepted(past, began) or past.now, task.created or 0.0))
                began = None
            began = began or problem
        if service.id in current:
            yield _incident(past, began or current[service.id], None)
        elif began:
            yield _ended(past, began)


def _arrivals(past: Past, service: Service) -> list[Task]:
    nodes: dict[int, str] = {}
    arrivals = []
    for task in sorted(past.tasks_of.get(service.id, ()), key=lambda task: task.created or 0.0):
        if task.container_id and not task.is_delayed and nodes.setdefault(task.slot, task.node_id) != task.node_id:
            nodes[task.slot] = task.node_id
            arrivals.append(task)
    return arrivals


def _snapshot_at(past: Past, service: Service, arrival: Task) -> Snapshot:
    at = arrival.created or 0.0
    tasks = {task.id: task for task in past.tasks_of[service.id] if (task.created or 0.0) <= at}
    for task in {task.slot: task for task in tasks.values()}.values():
        if task is arrival or not task.is_over or (task.since or 0.0) > at:
            tasks[task.id] = structs.replace(task, desired_state="running")
    nodes: dict[str, Node] = {}
    for node in (*(node for _, node in past.sources.recorded.nodes), *past.nodes.values()):
        labels = {
            name: value
            for name, value in node.labels.items()
            if not name.startswith(MARK_PREFIX) or (rfc3339.parse(value) or 0.0) <= at
        }
        nodes[node.id] = structs.replace(node, labels=(nodes[node.id].labels if node.id in nodes else {}) | labels)
    return Snapshot(
        nodes=nodes,
        services={service.id: structs.replace(service, replicas=service.replicas or 1)},
        tasks=tasks,
        volumes=past.snapshot.volumes,
        network_mounts=past.snapshot.network_mounts,
    )


def _accepted(past: Past, problem: DataProblem) -> float:
    at = marked_at(past.nodes.get(problem.strays[0].use.node_id), problem.stores[0].name)
    return at if at > (problem.since or 0.0) else 0.0


def _ended(past: Past, problem: DataProblem) -> Incident:
    """Nothing records when the other copy was deleted or labelled. Without that, it ends with the last evidence."""
    use = problem.strays[0].use
    tasks = [task for task in past.tasks_of[use.service_id] if (task.slot, task.node_id) == (use.slot, use.node_id)]
    last = max(tasks, key=lambda task: task.created or 0.0)
    if end := _accepted(past, problem) or (past.ended(last) if last.is_over else 0.0):
        return _incident(past, problem, end)
    return structs.replace(_incident(past, problem, last.created or problem.since), effects=("its end is unknown",))


def _incident(past: Past, problem: DataProblem, end: float | None) -> Incident:
    service, stray = problem.service, problem.strays[0]
    home, node = past.nodes[stray.home], past.nodes[stray.use.node_id]
    uses = (copy.last_use for copy in problem.stores[0].copies)
    return Incident(
        id=f"data/{service.id}/{stray.since:.0f}",
        kind=IncidentKind.DATA_LEFT_BEHIND,
        severity="err" if problem.is_certain else "warn",
        start=stray.since,
        end=end and max(end, stray.since),
        started_earlier=not stray.witnessed,
        title=f"{service.name} {'left' if problem.is_certain else 'may have left'} its data on {home.name}",
        cause=f"it started on {node.name}, with another copy of {problem.subject}",
        lanes=(service.key,),
        evidence=tuple(past.task_observation(past.tasks[u.key.id]) for u in uses if u and u.key.id in past.tasks),
    )
