"""Finds and pings the tasks behind a service's virtual IP or published port.

Each node has its own load balancer, so the results are per node.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from backends.diagnosis.dns.compare import NameComparison
from backends.diagnosis.dns.expected import ExpectedAddresses, expected_addresses
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.trace.evidence import SMALL
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe.pings import ping_from_balancer

#: States of a backend on a node.
OK, CHANGING, UNLISTED, UNKNOWN = "ok", "changing", "not in IPVS", "not checked"


@dataclass(frozen=True, slots=True)
class BackendSet:
    """Load balancer backends of one virtual IP or published port."""

    what: str
    """Display label, e.g. ``10.0.11.3`` or ``port 443``."""
    key: str
    """Key in the nodes' IPVS tables: the virtual IP or ``port/protocol``; empty if clients connect to the tasks
    directly.
    """
    addresses: ExpectedAddresses
    nodes: tuple[str, ...]
    """IDs of the nodes whose load balancer was read."""
    pinged: Mapping[tuple[str, str], str] = field(default_factory=dict)
    """Ping result by node and address."""

    def state(self, view: NetworkState, node_id: str, address: str) -> str:
        """Returns whether a node's load balancer can forward traffic to the task with the IP ``address``, as a label.

        The label is ``not in IPVS`` if the task is missing from the node's IPVS table. Otherwise it is the result of
        pinging the task, such as ``ok`` or ``timed out``. If the task is starting or stopping, any failure is labelled
        ``changing``.
        """
        balancer = view.balancers[node_id, self.addresses.network.id]
        result = self.pinged.get((node_id, address), UNKNOWN)
        if self.key and balancer.has_ipvs and address not in balancer.targets.get(self.key, ()):
            return CHANGING if address in self.addresses.changing else UNLISTED
        return CHANGING if result not in (OK, UNKNOWN) and address in self.addresses.changing else result


def backend_sets(row: NameComparison, view: NetworkState) -> Iterator[BackendSet]:
    """Yields a service's load balancer backends: one set for its DNS name, and one per ingress port."""
    addresses, key = row.addresses, row.entry.key
    if addresses is not None and (addresses.tasks or addresses.changing):
        yield BackendSet(
            addresses.virtual_ip or row.entry.name, addresses.virtual_ip, addresses, _nodes(view, addresses)
        )
    service = view.snapshot.services.get(key.id) if key is not None else None
    ingress = next((one for one in view.snapshot.networks.values() if one.ingress), None)
    if service is not None and ingress is not None:
        addresses = expected_addresses(service, ingress, view)
        for port in service.ports:
            if port.mode == "ingress" and port.published:
                port_key = f"{port.published}/{port.protocol}"
                yield BackendSet(f"port {port.published}", port_key, addresses, _nodes(view, addresses))


def _nodes(view: NetworkState, addresses: ExpectedAddresses) -> tuple[str, ...]:
    nodes = [node_id for node_id, network_id in view.balancers if network_id == addresses.network.id]
    return tuple(sorted(nodes, key=view.name))


async def ping_backends(cluster: Cluster, sets: Sequence[BackendSet]) -> dict[tuple[str, str], str]:
    """Checks whether each node's load balancer can ping the tasks that it forwards traffic to.

    ``sets`` lists the tasks behind a virtual IP or published port. Returns the ping results by (node ID, task address).
    """

    async def ping_from(node_id: str, addresses: ExpectedAddresses) -> dict[tuple[str, str], str]:
        to = [*addresses.tasks, *addresses.changing]
        pings = await ping_from_balancer(cluster.inside, node_id, addresses.network, to, [SMALL], limit=1.0)
        return {(node_id, ping.host): ping.result for ping in pings or ()}

    per_network = {one.addresses.network.id: one for one in sets}.values()
    results = await asyncio.gather(
        *(ping_from(node_id, part.addresses) for part in per_network for node_id in part.nodes)
    )
    return {key: result for part in results for key, result in part.items()}
