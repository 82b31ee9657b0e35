"""Finds running tasks that publish other host ports than their service.

Swarm does not compare the ports of a task whose template differs from the service's only in its placement.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from backends.model import PublishedPort, Service, Snapshot, Task
from backends.state.data.advice import advised_update
from backends.state.relations import relations
from backends.util.wording import listing


def has_other_ports(task: Task, service: Service, snapshot: Snapshot) -> bool:
    """Compares the host ports. False if the task's are unknown, or its networks cannot publish any."""
    if task.host_ports is None or task.state != "running" or not task.is_desired:
        return False
    wanted = _host_ports(service)
    if not task.host_ports:
        return bool(wanted) and _can_publish(service, snapshot)
    # Of several ports with one target, an engine may publish only the last.
    if {(port.target, port.protocol) for port in task.host_ports} != {(p.target, p.protocol) for p in wanted}:
        return True
    chosen_by_engine = {(port.target, port.protocol) for port in wanted if not port.published}
    return any(port not in wanted and (port.target, port.protocol) not in chosen_by_engine for port in task.host_ports)


def stale_tasks(service: Service, snapshot: Snapshot) -> list[Task]:
    """Returns the tasks with other host ports, unless an unfinished update may still replace them."""
    if service.is_job or (service.update and not service.update.state.endswith("completed")):
        return []
    return [task for task in relations(snapshot).tasks_of(service.id) if has_other_ports(task, service, snapshot)]


def stale_ports_text(service: Service, snapshot: Snapshot) -> str:
    """Says what is wrong and how to fix it, without the service's name. Empty if no task is stale."""
    if not (tasks := stale_tasks(service, snapshot)):
        return ""
    published, wanted = _listed(tasks[0].host_ports or ()), _listed(_host_ports(service))
    restart = advised_update(service.name, service, snapshot, "--force")
    node = snapshot.node_name(tasks[0].node_id)
    return f"its task on {node} publishes {published}, but its spec has {wanted}; to apply that, run {restart}"


def _host_ports(service: Service) -> Sequence[PublishedPort]:
    return [port for port in service.ports if port.mode == "host"]


def _can_publish(service: Service, snapshot: Snapshot) -> bool:
    networks = [relations(snapshot).network(attachment.target) for attachment in service.networks]
    return not networks or any(each and each.driver == "overlay" and not each.internal for each in networks)


def _listed(ports: Iterable[PublishedPort]) -> str:
    texts = sorted(f"{port.published or 'any'}:{port.target}/{port.protocol}" for port in ports)
    return listing(texts, 4) or "no host port"
