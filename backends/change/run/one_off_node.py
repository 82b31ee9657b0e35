"""Chooses the node on which to run a temporary copy of a service.

Swarm's scheduler could pick a node whose local volumes do not hold the service's data, so dnet-tui chooses. dnet-tui
also needs to know the node in advance, because it connects to the node before starting the copy.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Sequence
from enum import IntEnum
from typing import NamedTuple

from msgspec.structs import replace

from backends.change.service.one_off import local_mounts
from backends.change.steps import inspect
from backends.model import LinkState, Mode, Node, Service, Snapshot, Task
from backends.nodes.cluster_api import Cluster
from backends.nodes.unprompted import unprompted_engine
from backends.state.data.mounts import expanded
from backends.state.data.stores import stores_of
from backends.state.placement import placement
from backends.state.relations import relations
from backends.util.errors import BackendError

#: Timeout in seconds for asking a node whether it has the image.
_LOOKUP_TIMEOUT = 4.0
#: The same if volumes are at stake. A busy node's first login can be slow, and elsewhere the copy gets empty ones.
_VOLUME_LOOKUP_TIMEOUT = 15.0


class _NodeDistance(IntEnum):
    OWN = 0
    LINKED = 1
    UNLINKED = 2


class _Holdings(NamedTuple):
    """What a node has of a service. The greater one is the better place for a copy."""

    volume_count: int = 0
    has_image: bool = False


async def choose_node(cluster: Cluster, snapshot: Snapshot, service: Service, wanted: str = "") -> tuple[Node, bool]:
    """Chooses the node on which to run a temporary copy of ``service``.

    Returns (node, flag). The flag is true if the node is known to have the service's local volumes and bind mounts.

    If the user chose a node, pass its ID as ``wanted``. Raises ``BackendError`` if no node can run the copy.
    """
    nodes = _fitting_nodes(service, snapshot, wanted)
    # After a move or a restore, the newest task or the nearest volume may belong to an old copy.
    homes = _marked_homes(service, snapshot)
    if len(homes) == 1 and homes <= nodes.keys():
        return nodes[homes.pop()], True
    # A node on which a task had a container has the image and the data.
    tasks = [task for task in relations(snapshot).tasks_of(service.id) if task.container_id and task.node_id in nodes]
    if not tasks:
        return await _best_stocked(cluster, snapshot, service, list(nodes.values()))
    if local_mounts(service, snapshot):
        return nodes[_first_replica(tasks, snapshot).node_id], True

    nearest = min(tasks, key=lambda task: _distance(task.node_id, snapshot))
    own = nodes.get(snapshot.node_id)
    if own is not None and _distance(nearest.node_id, snapshot) is _NodeDistance.UNLINKED:
        # Use the connected node if it has the image, so that the user need not log in to another node.
        holdings = await _read_holdings(cluster, snapshot, service, own)
        if holdings is not None and holdings.has_image:
            return own, True
    return nodes[nearest.node_id], True


def _fitting_nodes(service: Service, snapshot: Snapshot, wanted: str) -> dict[str, Node]:
    """Returns the nodes that can run a copy, by ID. Raises ``BackendError`` if there is none."""
    resources = replace(service.resources, reserve_cpu=0, reserve_memory=0)
    copy = replace(service, mode=Mode.REPLICATED, ports=(), max_per_node=0, resources=resources)
    where = placement(copy, snapshot)
    nodes = {node.id: node for node in where.fitting if wanted in ("", node.id)}
    if nodes:
        return nodes
    why = next((", ".join(entry.reasons) for entry in where.nodes if entry.node.id == wanted), where.summary)
    if wanted:
        name = snapshot.node_name(wanted)
        raise BackendError(f"{name} cannot run a copy of {service.name}: {why}.", nodes=[name])
    raise BackendError(f"No node can run a copy of {service.name}: {why}.", nodes=[])


def _distance(node_id: str, snapshot: Snapshot) -> _NodeDistance:
    if node_id == snapshot.node_id:
        return _NodeDistance.OWN
    link = snapshot.links.get(node_id)
    if link is not None and link.state is LinkState.LIVE:
        return _NodeDistance.LINKED
    return _NodeDistance.UNLINKED


def _marked_homes(service: Service, snapshot: Snapshot) -> set[str]:
    """Returns the nodes with the current copies of those stores that have a marked copy."""
    homes: set[str] = set()
    for _, data in stores_of(service, snapshot):
        if data.at_risk and any(copy.marked for copy in data.copies):
            homes.update(data.current)
    return homes


def _first_replica(tasks: Sequence[Task], snapshot: Snapshot) -> Task:
    """Returns a task of the lowest slot, since a copy's ``{{.Task.Slot}}`` is 1."""

    def rank(task: Task) -> tuple[int, float]:
        distance = _distance(task.node_id, snapshot) if task.state == "running" else math.inf
        return task.slot, distance

    newest_first = sorted(tasks, key=lambda task: task.created or 0.0, reverse=True)
    return min(newest_first, key=rank)


async def _best_stocked(
    cluster: Cluster, snapshot: Snapshot, service: Service, nodes: Sequence[Node]
) -> tuple[Node, bool]:
    """Like ``choose_node``, for a service whose tasks do not tell where its data is."""
    responses = await asyncio.gather(*(_read_holdings(cluster, snapshot, service, node) for node in nodes))
    holdings = {}
    possible_holders = set()
    for node, response in zip(nodes, responses, strict=True):
        holdings[node.id] = _Holdings() if response is None else response
        if response is None or response.volume_count > 0:
            possible_holders.add(node.id)
    best = max(nodes, key=lambda node: (holdings[node.id], -_distance(node.id, snapshot)))
    mounts = local_mounts(service, snapshot)
    is_only_copy = possible_holders == {best.id}
    is_complete = holdings[best.id].volume_count == len(mounts)
    return best, not mounts or (is_only_copy and is_complete)


async def _read_holdings(cluster: Cluster, snapshot: Snapshot, service: Service, node: Node) -> _Holdings | None:
    """Returns ``None`` if the node cannot be queried."""
    starts_links = cluster.nodes is not None and cluster.nodes.relay_service.automatic
    if starts_links and _distance(node.id, snapshot) is _NodeDistance.UNLINKED:
        return None  # a lookup does not justify starting the relay service
    names = [expanded(mount.source, service) for mount in local_mounts(service, snapshot) if mount.type == "volume"]
    try:
        async with asyncio.timeout(_VOLUME_LOOKUP_TIMEOUT if names else _LOOKUP_TIMEOUT):
            engine = await unprompted_engine(cluster, node.id)
            volumes = [name for name in names if await inspect(engine, "volumes", name)]
            image = await inspect(engine, "images", service.image)
    except BackendError, TimeoutError:
        return None
    return _Holdings(volume_count=len(volumes), has_image=bool(image))
