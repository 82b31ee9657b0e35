"""Looks at running tasks for signs that their services take requests."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Collection, Iterator, Sequence

from backends.change.maintenance.extra_replicas import RequestSigns, declared_default, surge_obstacle
from backends.change.predict.inspector import NODE_TIMEOUT, Inspector
from backends.change.steps import image_segments
from backends.model import Mode, Service, Snapshot, Task
from backends.model.spec import Spec, nested
from backends.nodes.cluster_api import Cluster
from backends.nodes.listeners import open_ports
from backends.state.health_checks import effective_check
from backends.state.relations import relations
from backends.util.errors import BackendError


async def read_signs(
    node_ids: Collection[str], settled: Collection[str], inspector: Inspector, cluster: Cluster
) -> dict[str, RequestSigns]:
    """Returns the signs by service ID, for the services on the nodes whose default depends on them.

    ``settled`` has the IDs of services to leave out. A node that cannot be read is no error.
    """
    snapshot = inspector.snapshot
    by_node: dict[str, list[Task]] = {}
    for task in _samples(node_ids, settled, snapshot):
        by_node.setdefault(task.node_id, []).append(task)
    results = await asyncio.gather(*(_read_node(id, tasks, inspector, cluster) for id, tasks in by_node.items()))
    return {service_id: signs for result in results for service_id, signs in result.items()}


def _samples(node_ids: Collection[str], settled: Collection[str], snapshot: Snapshot) -> Iterator[Task]:
    """Yields one running task of each service. One on the connected node needs no login."""
    for service in snapshot.services.values():
        running = [task for task in relations(snapshot).tasks_of(service.id) if task.is_up]
        leaving = [task for task in running if task.node_id in node_ids]
        if leaving and service.id not in settled and _depends_on_signs(service, snapshot):
            on_connected_node = [task for task in running if task.node_id == snapshot.node_id]
            candidates = on_connected_node or leaving
            yield candidates[0]


def _depends_on_signs(service: Service, snapshot: Snapshot) -> bool:
    if service.mode is not Mode.REPLICATED or service.is_one_off:
        return False
    return surge_obstacle(service, snapshot) is None and declared_default(service, snapshot) is None


async def _read_node(
    node_id: str, tasks: Sequence[Task], inspector: Inspector, cluster: Cluster
) -> dict[str, RequestSigns]:
    ports: dict[str, tuple[int, ...]] = {}
    if cluster.nodes is not None:
        with contextlib.suppress(BackendError):
            await inspector.connect(node_id)
            pids = {task.container_id: task.pid for task in tasks}
            ports = await open_ports(cluster.nodes, node_id, pids, limit=NODE_TIMEOUT)
    signs = {}
    for task in tasks:
        if task.container_id in ports:
            signs[task.service_id] = RequestSigns(ports=ports[task.container_id])
        else:
            service = inspector.snapshot.services[task.service_id]
            signs[task.service_id] = RequestSigns(has_health_check=await is_health_checked(service, node_id, inspector))
    return signs


async def is_health_checked(service: Service, node_id: str, inspector: Inspector) -> bool:
    """Whether the spec or the image is known to have a health check. ``node_id`` is a node with the image."""
    has_own_check = service.healthcheck is not None and bool(service.healthcheck.test)
    config = None if has_own_check else await _image_config(service, node_id, inspector)
    return bool(effective_check(service, config).test)


async def _image_config(service: Service, node_id: str, inspector: Inspector) -> Spec | None:
    """Asks the connected node first, which needs no login."""
    for asked_node in ("", node_id):
        with contextlib.suppress(BackendError):
            image = await inspector.read(f"/images/{image_segments(service.image)}/json", asked_node)
            config: Spec | None = nested(image, "Config")
            if config is not None:
                return config
    return None
