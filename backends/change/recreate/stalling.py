"""Finds the services whose rolling update would stall. Swarm's updater never passes a task without address or node."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Sequence

from backends.change.maintenance import steps
from backends.model import Network, Service, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.state.relations import relations

#: Seconds for which a service must lack a task. During a deploy or a restart, it does so only for a moment.
_MIN_WAIT = 10
#: A task in these states has all that it needs from the network.
_PREPARED = frozenset({"ready", "starting", "running"})


def is_full(network: Network, services: Sequence[Service], snapshot: Snapshot) -> bool:
    """A new task needs an address, and so may the load balancer on its node."""
    free = relations(snapshot).addresses(network).free
    waiting = sum(max(0, service.desired - service.running) for service in services)
    return not network.subnets or (free is not None and free < 2 * len(services) + waiting)


def has_short_service(network: Network, snapshot: Snapshot) -> bool:
    return bool(_waits(network, snapshot))


async def stalling_services(network: Network, snapshot: Snapshot, cluster: Cluster) -> set[str]:
    """Returns their IDs. Watches a service whose task has only just begun to wait, since either guess does harm."""
    watched: Counter[str] = Counter()
    waits = _waits(network, snapshot)
    for _ in range(2 * _MIN_WAIT):  # another may begin to wait meanwhile
        if all(max(seconds, watched[id]) >= _MIN_WAIT for id, seconds in waits.items()):
            break
        await asyncio.sleep(1.0)
        watched = Counter({id: watched[id] + 1 for id in waits})
        waits = _waits(network, await steps.read_swarm(cluster))
    return set(waits)


def _waits(network: Network, snapshot: Snapshot) -> dict[str, float]:
    """Returns, by service ID, the seconds for which a task is known to have waited.

    That is 0 if the nodes reject the tasks, as on a full network, since Swarm keeps replacing those.
    """
    index = relations(snapshot)
    services = index.services_on(network)
    lacks_room = is_full(network, services, snapshot)
    waits = {}
    for service in services:
        if service.mode.is_global or service.running >= service.desired:
            continue
        tasks = [task for task in index.tasks_of(service.id) if task.is_active]
        ages = [snapshot.taken - (task.created or snapshot.taken) for task in tasks if not task.node_id]
        if ages or (lacks_room and sum(task.state in _PREPARED for task in tasks) < service.desired):
            waits[service.id] = max(ages, default=0.0)
    return waits
