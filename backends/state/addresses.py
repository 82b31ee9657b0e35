"""Computes how many addresses of a network are in use."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from ipaddress import IPv4Address, IPv4Network, ip_address, ip_network
from itertools import islice

from msgspec import Struct

from backends.model import Container, IpamConfig, Network, Node, Service, Task

#: Drivers without IPAM.
_DRIVERS_WITHOUT_IPAM = frozenset({"host", "null", "none"})
_SIZES = {str(bits): 1 << 32 - bits for bits in range(33)}


class AddressUse(Struct, frozen=True):
    """How many of a network's IP addresses are in use, computed from data that is already loaded.

    This counts the addresses of tasks and containers, and the virtual IPs of services. On an overlay network, it also
    counts one load balancer address per node.
    """

    subnet: str
    """The first IPv4 subnet, or else the first IPv6 subnet; empty if there is none."""
    used: int
    size: int | None
    """Assignable addresses (excluding network, broadcast and gateway); ``None`` for IPv6 and networks without IPAM."""
    virtual: int = 0
    tasks: int = 0
    balancers: int = 0
    containers: int = 0
    """Number of addresses used by standalone containers."""
    estimated: bool = False
    """True if ``tasks`` is an estimate based on the services' replica counts, because the task list has not been
    fetched.
    """
    partial: bool = False
    """True if the counts cover only this node's part of a swarm network, as on a worker."""

    @property
    def free(self) -> int | None:
        """The number of unused IP addresses; ``None`` if it is unknown."""
        return None if self.size is None or self.partial else max(0, self.size - self.used)


def pool_size(configs: Iterable[IpamConfig]) -> int | None:
    """Returns how many IPv4 addresses a network can assign; ``None`` if it has no IPv4 subnet.

    If a subnet has an ``--ip-range``, only that range counts. Network, broadcast, gateway and auxiliary addresses are
    excluded.
    """
    total: int | None = None
    for config in configs:
        try:
            subnet = ip_network(config.subnet, strict=False)
            pool = ip_network(config.ip_range, strict=False) if config.ip_range else subnet
        except ValueError:
            continue
        if not isinstance(subnet, IPv4Network) or not isinstance(pool, IPv4Network):
            continue
        taken = {subnet.network_address, subnet.broadcast_address} if subnet.prefixlen < 31 else set()
        for text in (config.gateway or str(subnet.network_address + 1), *config.aux.values()):
            try:
                address = ip_address(text.partition("/")[0])
            except ValueError:
                continue
            if isinstance(address, IPv4Address):
                taken.add(address)
        total = (total or 0) + max(0, pool.num_addresses - sum(1 for a in taken if a in pool))
    return total


def rough_size(network: Network) -> int:
    """Quickly estimates the number of assignable IPv4 addresses in a network; 0 if it has no IPv4 subnet."""
    size = 0
    for config in network.ipam.configs:
        if (whole := _SIZES.get((config.ip_range or config.subnet).partition("/")[2])) and ":" not in config.subnet:
            size += max(1, whole - 3 - len(config.aux))
    return size


def address_use(
    network: Network,
    services: Sequence[Service],
    tasks: Sequence[Task] | None,
    containers: Sequence[Container],
    nodes: Mapping[str, Node],
    *,
    partial: bool = False,
) -> AddressUse:
    """Counts the IP addresses in use on ``network``.

    ``services``, ``tasks`` and ``containers`` are the objects attached to the network. ``tasks`` is ``None`` if the
    task list has not been loaded. ``containers`` covers only the nodes that were queried. ``partial`` means that the
    swarm's services and tasks are unknown.
    """
    subnets = network.subnets
    subnet = next((s for s in subnets if ":" not in s), subnets[0] if subnets else "")
    if network.driver in _DRIVERS_WITHOUT_IPAM or network.name in ("host", "none"):
        return AddressUse(subnet, 0, None)
    if network.is_gateway and network.endpoints:
        return AddressUse(subnet, len(network.endpoints), pool_size(network.ipam.configs))
    virtual = sum(1 for s in services for vip in s.virtual_ips if vip.network_id == network.id)
    standalone = sum(1 for c in containers if not c.task_id and _has_address(c, network))
    if partial or not network.is_swarm:
        task_count = sum(1 for c in containers if c.task_id and _has_address(c, network))
        size = pool_size(network.ipam.configs)
        return AddressUse(
            subnet, task_count + standalone, size, tasks=task_count, containers=standalone, partial=partial
        )
    if tasks is not None:
        live = [t for t in tasks if not t.is_over]
        task_count = len(live)
        # Swarm creates a task without a service for each standalone container on its networks. Do not count both.
        standalone_ids = {t.container_id for t in live if not t.service_id}
        standalone -= sum(
            1 for c in containers if c.id in standalone_ids and not c.task_id and _has_address(c, network)
        )
        node_ids = {t.node_id for t in live if t.node_id}
    else:
        task_count = sum(s.running for s in services)
        node_ids = {n.id for n in islice(nodes.values(), task_count) if n.state == "ready"}
    node_ids |= {c.node_id for c in containers if c.state == "running" and c.node_id and _has_address(c, network)}
    if network.ingress:
        # Every node of the swarm has a sandbox on the ingress network, with or without tasks.
        node_ids |= {n.id for n in nodes.values() if n.state == "ready"}
    balancers = len(node_ids) if network.driver == "overlay" else 0
    wanted, size = virtual + task_count + balancers + standalone, pool_size(network.ipam.configs)
    return AddressUse(
        subnet,
        min(wanted, size or wanted),  # on a full network, the other tasks wait for an address
        size,
        virtual,
        task_count,
        balancers,
        standalone,
        tasks is None,
    )


def _has_address(container: Container, network: Network) -> bool:
    return any(a.is_on(network.id, network.name) and (a.ipv4 or a.ipv6) for a in container.networks)
