"""Tests whether a node's overlay networks carry traffic, by pinging other nodes from its load balancers."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field

from backends.model import Network, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe import responses
from backends.nodes.probe.pings import ping_from_balancer
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.wording import listing

#: The key of the fault that only full-size packets are lost. It belongs to the path, not to one network.
_LARGE = "large packets"
#: Bytes of a small ping.
_SMALL = 100
#: The most nodes to ping on one network, and the most addresses of each.
_MAX_PEERS = 16
_MAX_ADDRESSES = 2
#: The most nodes to ask for their addresses on the ingress network.
_MAX_ASKED = 3
#: Seconds for the pings, and for any request.
_PING_TIMEOUT = 2.0
_REQUEST_TIMEOUT = 20.0


@dataclass(frozen=True, slots=True)
class OverlayFault:
    text: str
    key: str
    """What is at fault: a network, a pair of nodes, the packet size or the probe. It stays the same as tasks move."""
    also: tuple[str, ...] = ()
    """Other keys that would explain it."""


@dataclass(frozen=True, slots=True)
class OverlayCheck:
    passed: list[str] = field(default_factory=list)
    """Names of the networks. Those without an endpoint on another node cannot be tested."""
    faults: list[OverlayFault] = field(default_factory=list)

    @property
    def summary(self) -> str:
        """For a check without new faults."""
        if self.passed:
            return f"traffic passes on {listing(self.passed, 3)}"
        return "known overlay faults remain" if self.faults else "overlay traffic is untested (no peer to ping)"

    def new_faults(self, known: Collection[str]) -> list[str]:
        return [fault.text for fault in self.faults if {fault.key, *fault.also}.isdisjoint(known)]


async def check_overlays(cluster: Cluster, snapshot: Snapshot, node_id: str) -> OverlayCheck:
    """Tests ingress and the networks of the node's running tasks. Raises nothing."""
    running = [task for task in relations(snapshot).tasks_on(node_id) if task.is_up]
    used = {attachment.network_id for task in running for attachment in task.networks}
    overlays = [network for network in snapshot.networks.values() if network.driver == "overlay"]
    tested = [network for network in overlays if network.ingress or network.id in used]
    check = OverlayCheck()
    await asyncio.gather(*(_test(cluster, snapshot, node_id, network, check) for network in tested))
    check.passed.sort()
    return check


async def _test(cluster: Cluster, snapshot: Snapshot, node_id: str, network: Network, check: OverlayCheck) -> None:
    """Adds the result for one network to ``check``."""
    targets = await _targets(cluster, snapshot, node_id, network)
    if not targets:
        return
    name = snapshot.node_name(node_id)
    full_size = await _full_size(cluster, node_id, network)
    hosts = [host for addresses in targets.values() for host in addresses]
    pings = await ping_from_balancer(
        cluster.inside, node_id, network, hosts, (_SMALL, full_size), limit=_PING_TIMEOUT, timeout=_REQUEST_TIMEOUT
    )
    if pings is None:
        text = f"The network {network.name} could not be tested on {name}."
        check.faults.append(OverlayFault(text, f"untested on {node_id}"))
        return

    def add_fault(peer_id: str, lost: str, key: str) -> None:
        text = f"The network {network.name} carries no {lost} between {name} and {snapshot.node_name(peer_id)}."
        check.faults.append(OverlayFault(text, key, (network.id, _pair(node_id, peer_id))))

    if silent := _unanswered(targets, pings, _SMALL):
        is_whole_network = len(targets) > 1 and len(silent) == len(targets)
        for peer_id in silent:
            add_fault(peer_id, "traffic", network.id if is_whole_network else _pair(node_id, peer_id))
    elif narrow := _unanswered(targets, pings, full_size):
        for peer_id in narrow:
            add_fault(peer_id, "full-size packets", _LARGE)
    else:
        check.passed.append(network.name)


def _pair(node_id: str, peer_id: str) -> str:
    return " ".join(sorted((node_id, peer_id)))


def _unanswered(targets: Mapping[str, list[str]], pings: Iterable[responses.PingResult], size: int) -> list[str]:
    """Returns the IDs of the nodes on which no address has answered a ping of this size."""
    answered = {ping.host for ping in pings if ping.size == size and ping.result == "ok"}
    return [id for id, addresses in targets.items() if answered.isdisjoint(addresses)]


async def _full_size(cluster: Cluster, node_id: str, network: Network) -> int:
    """Returns the MTU of the node's load balancer, or the size of a small ping if that is unknown."""
    balancer = await cluster.inside.request(
        node_id, responses.Balancer, "balancer", timeout=_REQUEST_TIMEOUT, at=network.balancer_namespace
    )
    interfaces = balancer.interfaces if balancer else ()
    return min((interface.mtu for interface in interfaces if interface.mtu), default=_SMALL)


async def _targets(cluster: Cluster, snapshot: Snapshot, node_id: str, network: Network) -> dict[str, list[str]]:
    """Returns IPv4 addresses on a network, by the ID of the node that has them."""
    peers = {id for id, node in snapshot.nodes.items() if node.state == "ready" and id != node_id}
    addresses = _task_addresses(network, peers, snapshot)
    if network.ingress:
        without_tasks = peers - addresses.keys()
        for peer_id in sorted(without_tasks & snapshot.connected_nodes)[:_MAX_ASKED]:
            addresses[peer_id] = await _endpoint_addresses(cluster, peer_id, network)
    targets: dict[str, list[str]] = {}
    for peer_id in sorted(addresses):
        hosts = [address.partition("/")[0] for address in addresses[peer_id] if "." in address]
        if hosts and len(targets) < _MAX_PEERS:
            targets[peer_id] = hosts[:_MAX_ADDRESSES]
    return targets


def _task_addresses(network: Network, node_ids: Collection[str], snapshot: Snapshot) -> dict[str, list[str]]:
    addresses: dict[str, list[str]] = {}
    for task in relations(snapshot).tasks_in(network.id):
        if task.is_up and task.node_id in node_ids:
            attachments = [each for each in task.networks if each.network_id == network.id]
            on_node = addresses.setdefault(task.node_id, [])
            on_node.extend(address for attachment in attachments for address in attachment.addresses)
    return addresses


async def _endpoint_addresses(cluster: Cluster, node_id: str, network: Network) -> list[str]:
    """Returns none if the node does not answer."""
    seen = None
    with contextlib.suppress(BackendError, TimeoutError):
        async with asyncio.timeout(_REQUEST_TIMEOUT):
            engine = await cluster.engine_at(node_id)
            seen = await engine.network(network.id)
    return [endpoint.ipv4 for endpoint in seen.endpoints] if isinstance(seen, Network) else []
