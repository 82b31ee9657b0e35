"""Tests whether a node's overlay networks carry traffic, by pinging other nodes from its load balancers."""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass, field

from backends.model import LinkState, Network, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe import responses
from backends.nodes.probe.pings import ping_from_balancer
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.wording import listing

#: The key of the fault that only full-size packets are lost. It belongs to the path, not to one network.
_LARGE = "large packets"
#: Bytes of a small ping, and the most nodes to ping on one network.
_SMALL, _MAX_PEERS = 100, 16
#: Seconds for the pings, and for any request.
_PING_TIMEOUT, _REQUEST_TIMEOUT = 2.0, 20.0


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
    used = {a.network_id for task in relations(snapshot).tasks_on(node_id) if task.is_up for a in task.networks}
    networks = (each for each in snapshot.networks.values() if each.driver == "overlay")
    check = OverlayCheck()
    await asyncio.gather(
        *(_test(cluster, snapshot, node_id, each, check) for each in networks if each.ingress or each.id in used)
    )
    check.passed.sort()
    return check


async def _targets(cluster: Cluster, snapshot: Snapshot, node_id: str, network: Network) -> dict[str, list[str]]:
    """Returns IPv4 addresses on a network, by the ID of the node that has them."""
    peers = {id for id, node in snapshot.nodes.items() if node.state == "ready"} - {node_id}
    targets = defaultdict[str, list[str]](list)
    for task in relations(snapshot).tasks_in(network.id):
        if task.is_up and task.node_id in peers:
            targets[task.node_id] += (
                a for each in task.networks if each.network_id == network.id for a in each.addresses
            )
    connected = {snapshot.node_id, *(id for id, link in snapshot.links.items() if link.state is LinkState.LIVE)}
    for id in sorted(peers & connected - targets.keys())[:3] if network.ingress else ():
        with contextlib.suppress(BackendError, TimeoutError):
            async with asyncio.timeout(_REQUEST_TIMEOUT):
                if isinstance(seen := await (await cluster.engine_at(id)).network(network.id), Network):
                    targets[id] += (end.ipv4 for end in seen.endpoints)
    hosts = {id: [text.partition("/")[0] for text in texts if "." in text][:2] for id, texts in targets.items()}
    return dict([(id, own) for id, own in sorted(hosts.items()) if own][:_MAX_PEERS])


async def _test(cluster: Cluster, snapshot: Snapshot, node_id: str, network: Network, check: OverlayCheck) -> None:
    if not (targets := await _targets(cluster, snapshot, node_id, network)):
        return
    name, at, probes = snapshot.node_name(node_id), network.balancer_namespace, cluster.inside
    balancer = await probes.request(node_id, responses.Balancer, "balancer", timeout=_REQUEST_TIMEOUT, at=at)
    full = min((link.mtu for link in balancer.interfaces if link.mtu), default=_SMALL) if balancer else _SMALL
    hosts, sizes = (host for own in targets.values() for host in own), (_SMALL, full)
    pings = await ping_from_balancer(
        probes, node_id, network, hosts, sizes, limit=_PING_TIMEOUT, timeout=_REQUEST_TIMEOUT
    )
    if pings is None:
        text = f"The network {network.name} could not be tested on {name}."
        check.faults.append(OverlayFault(text, f"untested on {node_id}"))
        return
    answers = {(ping.host, ping.size) for ping in pings if ping.result == "ok"}
    silent, narrow = (
        [id for id, own in targets.items() if answers.isdisjoint((host, size) for host in own)] for size in sizes
    )
    for id in silent or narrow:
        pair, what = " ".join(sorted((node_id, id))), "traffic" if silent else "full-size packets"
        text = f"The network {network.name} carries no {what} between {name} and {snapshot.node_name(id)}."
        key = _LARGE if not silent else network.id if len(silent) == len(targets) > 1 else pair
        check.faults.append(OverlayFault(text, key, (network.id, pair)))
    check.passed.extend([network.name] * (not silent and not narrow))
