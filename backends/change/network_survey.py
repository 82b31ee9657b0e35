"""Fetches fresh network data from all connected nodes before ``docker network prune``, ``rm`` or ``connect``.

The lists on screen may be seconds old, so they could miss a container that has just joined a network. If a node cannot
be queried, the result says why.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from types import MappingProxyType

from msgspec.structs import replace as changed

from backends.model import Container, Image, Kind, Network, Node, Service, Snapshot, Task, Value, Volume
from backends.model.api import Engine
from backends.model.relay import is_own
from backends.nodes.cluster_api import Cluster
from backends.state.health import skip_reason
from backends.util.errors import BackendError

_log = logging.getLogger(__name__)

#: Timeout per node in seconds, and the maximum number of nodes queried concurrently.
LIMIT, AT_ONCE = 10.0, 16
_KINDS = (Kind.NETWORK, Kind.CONTAINER)


@dataclass(frozen=True, slots=True)
class Survey:
    """The networks and containers just fetched from the nodes, along with which nodes responded."""

    snapshot: Snapshot
    """The cluster state, updated with the networks, containers, services and tasks that were just fetched."""
    responded: frozenset[str] = frozenset()
    """IDs of the nodes that responded; an engine outside a swarm has an empty ID."""
    missing: tuple[tuple[str, str], ...] = ()
    """(host name, short reason) for each node that was skipped or did not respond, sorted by name."""


async def survey(cluster: Cluster, network: str = "", *, limit: float = LIMIT, kinds: Collection[Kind] = ()) -> Survey:
    """Fetches the current networks and containers from every node.

    If ``network`` is a network ID, that network's endpoints are fetched too. Images and volumes are fetched if they are
    in ``kinds``.

    Raises ``BackendError`` if the engine that the user connected to does not respond. Other nodes that fail are listed
    as missing in the result.
    """
    snapshot = cluster.snapshot
    all_kinds = (*_KINDS, *(kind for kind in (Kind.IMAGE, Kind.VOLUME) if kind in kinds))
    primary = await _query_primary(cluster, network, all_kinds)
    gate = asyncio.Semaphore(AT_ONCE)

    async def query_node(node: Node) -> Mapping[Kind, Sequence[Value]] | str:
        if why := skip_reason(node, snapshot, cluster.nodes.access_status(node.id) if cluster.nodes else None):
            return why
        try:
            async with gate, asyncio.timeout(limit):
                return await _query(await cluster.engine_at(node.id), node.id, network, all_kinds)
        except TimeoutError:
            return "no response"
        except BackendError as error:
            _log.debug("networks of %s: %s", node.name, error)
            return str(error).rstrip(".")

    others = sorted((n for n in snapshot.nodes.values() if n.id != snapshot.node_id), key=lambda node: node.name)
    responses = dict(zip((n.id for n in others), await asyncio.gather(*map(query_node, others)), strict=True))
    by_node = {snapshot.node_id: primary} | {
        i: result for i, result in responses.items() if not isinstance(result, str)
    }
    missing = tuple((n.name, result) for n in others if isinstance(result := responses[n.id], str))
    return Survey(_merged(snapshot, by_node), frozenset(by_node), missing)


async def _query_primary(cluster: Cluster, network: str, kinds: Sequence[Kind]) -> Mapping[Kind, Sequence[Value]]:
    """Fetches the objects of ``kinds`` from the engine that the user connected to.

    If that engine is a manager, also fetches the services and tasks.
    """
    snapshot, engine = cluster.snapshot, cluster.engine
    by_kind = dict(await _query(engine, snapshot.node_id, network, kinds))
    if snapshot.is_manager:
        by_kind[Kind.SERVICE] = await engine.list(Kind.SERVICE)
        by_kind[Kind.TASK] = await engine.list(Kind.TASK, {"desired-state": ["running"]})
    return by_kind


async def _query(engine: Engine, node_id: str, network: str, kinds: Sequence[Kind]) -> Mapping[Kind, Sequence[Value]]:
    by_kind: dict[Kind, Sequence[Value]] = {}
    for kind in kinds:
        by_kind[kind] = [_with_node_id(value, node_id) for value in await engine.list(kind)]
    networks = [item for item in by_kind[Kind.NETWORK] if isinstance(item, Network)]
    if network and any(item.id == network for item in networks):
        inspected = await engine.network(network)
        by_kind[Kind.NETWORK] = [inspected if n.id == network else n for n in networks]
    return by_kind


def _with_node_id(value: Value, node_id: str) -> Value:
    if isinstance(value, Container) and value.node_id != node_id:
        return changed(value, node_id=node_id)
    return value


def _merged(snapshot: Snapshot, by_node: Mapping[str, Mapping[Kind, Sequence[Value]]]) -> Snapshot:
    """Returns the snapshot updated with ``by_node``, the objects that were just fetched from each node."""
    containers = {i: c for i, c in snapshot.containers.items() if c.node_id not in by_node}
    networks = {i: n for i, n in snapshot.networks.items() if not n.is_swarm and n.node_id not in by_node}
    services, tasks = dict(snapshot.services), dict(snapshot.tasks)
    images = {i: image for i, image in snapshot.images.items() if Kind.IMAGE not in by_node.get(image.node_id, ())}
    volumes = {
        i: volume for i, volume in snapshot.volumes.items() if Kind.VOLUME not in by_node.get(volume.node_id, ())
    }
    for node_id, lists in by_node.items():
        is_primary = node_id == snapshot.node_id
        for network in lists.get(Kind.NETWORK, ()):
            if isinstance(network, Network) and not is_own(network.name, network.labels):
                _add(networks, network, is_primary)
        containers |= {c.id: c for c in lists.get(Kind.CONTAINER, ()) if isinstance(c, Container)}
        images |= {i.id: i for i in lists.get(Kind.IMAGE, ()) if isinstance(i, Image)}
        volumes |= {v.id: v for v in lists.get(Kind.VOLUME, ()) if isinstance(v, Volume)}
        if Kind.SERVICE in lists:
            services = {s.id: s for s in lists[Kind.SERVICE] if isinstance(s, Service) and not is_own(s.name, s.labels)}
        if Kind.TASK in lists:
            reported = {t.id: t for t in lists[Kind.TASK] if isinstance(t, Task)}
            tasks = {i: t for i, t in tasks.items() if t.is_over and i not in reported} | reported
    return replace(
        snapshot,
        containers=MappingProxyType(containers),
        networks=MappingProxyType(networks),
        images=MappingProxyType(images),
        volumes=MappingProxyType(volumes),
        services=MappingProxyType(services),
        tasks=MappingProxyType(tasks),
        listed_on=MappingProxyType(
            {**snapshot.listed_on, **{(kind, node): snapshot.taken for node in by_node for kind in _KINDS}}
        ),
        listed=MappingProxyType({**snapshot.listed, **dict.fromkeys(by_node[snapshot.node_id], snapshot.taken)}),
    )


def _add(networks: dict[str, Network], network: Network, is_primary: bool) -> None:
    """Merges one node's view of a network into ``networks``, combining the endpoints that all nodes report.

    ``is_primary`` is true if the view comes from the engine that dnet-tui was started on. If nodes disagree about a
    network's settings, that engine's settings are used.
    """
    before = networks.get(network.id)
    if before is None:
        networks[network.id] = network
        return
    base = network if is_primary else before
    merged = {e.endpoint_id or e.name: e for e in (*before.endpoints, *network.endpoints)}
    networks[network.id] = changed(
        base, endpoints=tuple(merged.values()), inspected=before.inspected or network.inspected
    )
