"""Chooses the node on which to run a temporary copy of a service.

Swarm's scheduler could pick a node whose local volumes do not hold the service's data, so dnet-tui chooses. dnet-tui
also needs to know the node in advance, because it connects to the node before starting the copy.
"""

from __future__ import annotations

import asyncio
import contextlib
import math

from msgspec.structs import replace

from backends.change.service.one_off import local_mounts
from backends.change.steps import inspect
from backends.model import LinkState, Mode, Node, Service, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.nodes.unprompted import unprompted_engine
from backends.state.data.mounts import expanded
from backends.state.data.stores import stores_of
from backends.state.placement import placement
from backends.state.relations import relations
from backends.util.errors import BackendError

#: Timeout in seconds for asking a node whether it has the image and the volumes.
_LOOKUP_TIMEOUT = 4.0


async def choose_node(cluster: Cluster, snapshot: Snapshot, service: Service, wanted: str = "") -> tuple[Node, bool]:
    """Chooses the node on which to run a temporary copy of ``service``.

    Returns (node, flag). The flag is true if the node is known to have the service's local volumes and bind mounts.

    If the user chose a node, pass its ID as ``wanted``. Raises ``BackendError`` if no node can run the copy.
    """
    resources = replace(service.resources, reserve_cpu=0, reserve_memory=0)
    where = placement(replace(service, mode=Mode.REPLICATED, ports=(), max_per_node=0, resources=resources), snapshot)
    nodes = [node for node in where.fitting if wanted in ("", node.id)]
    if not nodes:
        why = next((", ".join(entry.reasons) for entry in where.nodes if entry.node.id == wanted), where.summary)
        names = [snapshot.node_name(wanted)] if wanted else []
        subject = f"{names[0]} cannot" if wanted else "No node can"
        raise BackendError(f"{subject} run a copy of {service.name}: {why}.", nodes=names)

    def distance(node_id: str) -> int:
        link = snapshot.links.get(node_id)
        return 0 if node_id == snapshot.node_id else 1 if link is not None and link.state is LinkState.LIVE else 2

    by_id, local = {node.id: node for node in nodes}, local_mounts(service, snapshot)
    # After a move or a restore, the newest task or the nearest volume may belong to an old copy.
    chosen = (data for _, data in stores_of(service, snapshot) if data.at_risk and any(c.marked for c in data.copies))
    if len(homes := {id for data in chosen for id in data.current}) == 1 and homes <= by_id.keys():
        return by_id[homes.pop()], True
    # A node on which a task had a container has the image and the data. A copy's {{.Task.Slot}} is 1.
    tasks = [task for task in relations(snapshot).tasks_of(service.id) if task.container_id and task.node_id in by_id]
    if tasks and local:
        tasks.sort(key=lambda t: t.created or 0.0, reverse=True)
        first = min(tasks, key=lambda t: (t.slot, distance(t.node_id) if t.state == "running" else math.inf))
        return by_id[first.node_id], True

    volumes = [expanded(mount.source, service) for mount in local if mount.type == "volume"]
    starts_links = cluster.nodes is not None and cluster.nodes.relay_service.automatic
    unread: set[str] = set()

    async def local_data(node: Node) -> tuple[int, bool]:
        """Returns how many of the service's volumes exist on ``node``, and whether the node has the service's image.

        Returns ``(0, False)`` if the node cannot be queried.
        """
        if not (starts_links and distance(node.id) > 1):  # a lookup does not justify starting the relay service
            with contextlib.suppress(BackendError, TimeoutError):
                async with asyncio.timeout(_LOOKUP_TIMEOUT):
                    engine = await unprompted_engine(cluster, node.id)
                    inspected = [await inspect(engine, "volumes", name) for name in volumes]
                    return sum(map(bool, inspected)), bool(await inspect(engine, "images", service.image))
        unread.add(node.id)
        return 0, False

    if tasks:
        nearest, own = by_id[min((task.node_id for task in tasks), key=distance)], by_id.get(snapshot.node_id)
        # Use the connected node if it has the image, so that the user need not log in to another node.
        return own if own is not None and distance(nearest.id) > 1 and (await local_data(own))[1] else nearest, True
    data = dict(zip(by_id, await asyncio.gather(*map(local_data, nodes)), strict=True))
    best = max(nodes, key=lambda node: (data[node.id], -distance(node.id)))
    is_only_copy = unread.union(id for id in data if data[id][0]) == {best.id}
    return best, not local or (is_only_copy and data[best.id][0] == len(local))
