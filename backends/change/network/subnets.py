"""Finds the subnets that Docker networks and the nodes' routes already use, and free subnets for new networks."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network

from backends.model import Network, Snapshot
from backends.model.ip_routes import SubnetRoute
from backends.util.wording import plural

Subnet = IPv4Network | IPv6Network
#: The engine's default address pools for bridges (moby ``ipamutils``).
LOCAL_POOLS: tuple[tuple[str, int], ...] = (
    *((f"172.{i}.0.0/16", 16) for i in (17, 18, 19)),
    *((f"172.{i}.0.0/14", 16) for i in (20, 24, 28)),
    ("192.168.0.0/16", 20),
)
#: The default address pool for overlays, unless ``swarm init`` was given another.
SWARM_POOL = ("10.0.0.0/8", 24)


@dataclass(frozen=True, slots=True)
class UsedSubnet:
    subnet: Subnet
    used_by: str
    """A description such as ``network app`` or ``the route via eth0 on worker-1``."""
    network: Network | None = None
    routes: tuple[SubnetRoute, ...] = ()
    """The routes to this subnet in the nodes' routing tables; empty if the subnet is used by a Docker network."""

    @property
    def interface(self) -> str:
        """The interface through which a node routes this subnet, such as ``eth0``.

        Empty if the subnet belongs to a Docker network.
        """
        return self.routes[0].interface if self.routes else ""


def read(text: str) -> Subnet | None:
    """Parses a subnet in CIDR form, ignoring host bits; ``None`` if it is invalid."""
    if "/" not in text:
        return None
    try:
        return ip_network(text.strip(), strict=False)
    except ValueError:
        return None


def read_address(text: str) -> IPv4Address | IPv6Address | None:
    """Parses an IP address; ``None`` if it is invalid."""
    try:
        return ip_address(text)
    except ValueError:
        return None


def used_subnets(snapshot: Snapshot, routes: Iterable[SubnetRoute] = ()) -> tuple[UsedSubnet, ...]:
    """Returns the subnets that are already in use by Docker networks or by routes on the nodes.

    ``routes`` holds the entries of the nodes' routing tables.
    """
    used: list[UsedSubnet] = []
    for network in (*snapshot.networks.values(), *snapshot.relay_networks.values()):
        if network.config_only:
            continue
        for text in network.subnets:
            subnet = read(text)
            if subnet is not None:
                used.append(UsedSubnet(subnet, f"network {network.name}{_where(network, snapshot)}", network))
    return (*used, *_routed(routes, snapshot))


def _routed(routes: Iterable[SubnetRoute], snapshot: Snapshot) -> list[UsedSubnet]:
    """Returns the subnets in the nodes' routing tables, one entry per subnet and interface.

    Omits default routes, and the routes of a node's own Docker networks, such as ``bridge``.
    """
    own = {(n.node_id, text) for n in snapshot.networks.values() if not n.is_swarm for text in n.subnets}
    groups: dict[tuple[str, str], list[SubnetRoute]] = {}
    for route in routes:
        if (route.node_id, route.subnet) not in own:
            groups.setdefault((route.subnet, route.interface), []).append(route)
    used = []
    for (text, interface), group in groups.items():
        subnet = read(text)
        if subnet is None or subnet.prefixlen == 0:
            continue
        nodes = list(dict.fromkeys(route.node for route in group))
        via = f"the route via {interface}" if interface else "a route"
        on = nodes[0] if len(nodes) == 1 else plural(len(nodes), "node")
        used.append(UsedSubnet(subnet, f"{via} on {on}", None, tuple(group)))
    return used


def _where(network: Network, snapshot: Snapshot) -> str:
    node = snapshot.nodes.get(network.node_id)
    return f" on {node.name}" if node is not None and len(snapshot.nodes) > 1 else ""


def overlapping(subnet: Subnet, others: Iterable[UsedSubnet]) -> tuple[UsedSubnet, ...]:
    return tuple(t for t in others if t.subnet.version == subnet.version and t.subnet.overlaps(subnet))


def competing(used: Iterable[UsedSubnet], snapshot: Snapshot, overlay: bool) -> list[UsedSubnet]:
    """Returns the subnets that a new overlay, or a new local network of the snapshot's node, cannot get."""

    def competes(entry: UsedSubnet) -> bool:
        if entry.network is None:
            return overlay or any(route.node_id == snapshot.node_id for route in entry.routes)
        if overlay:
            return entry.network.is_swarm
        return not entry.network.is_swarm and entry.network.node_id in ("", snapshot.node_id)

    return [entry for entry in used if competes(entry)]


def pools(snapshot: Snapshot, overlay: bool) -> tuple[tuple[str, int], ...]:
    """Returns the address pools that Docker takes new subnets from, for overlay or for bridge networks.

    For example, ``("10.0.0.0/8", 24)`` means that ``/24`` subnets are taken from ``10.0.0.0/8``.
    """
    if overlay:
        swarm = snapshot.swarm
        bases = swarm.default_pools if swarm is not None and swarm.default_pools else (SWARM_POOL[0],)
        return tuple((base, swarm.subnet_size if swarm is not None else SWARM_POOL[1]) for base in bases)
    engine = snapshot.engine
    return engine.default_address_pools if engine is not None and engine.default_address_pools else LOCAL_POOLS


def free_subnets(used: Sequence[UsedSubnet], ranges: Iterable[tuple[str, int]], count: int = 3) -> tuple[str, ...]:
    """Returns up to ``count`` subnets that do not overlap any in ``used``.

    ``ranges`` has the address pools to pick from, each with the prefix length to use: ``("10.0.0.0/8", 24)``.
    """
    subnets: list[str] = []
    for base, length in ranges:
        pool = read(base)
        if pool is None:
            continue
        for subnet in _gaps(pool, max(length, pool.prefixlen), [t.subnet for t in used]):
            subnets.append(str(subnet))
            if len(subnets) == count:
                return tuple(subnets)
    return tuple(subnets)


def _gaps(pool: Subnet, length: int, used: Sequence[Subnet]) -> Iterator[Subnet]:
    """Yields the free subnets in the address range ``pool``, lowest address first.

    ``length`` is the prefix length of the subnets to yield, such as 24. ``used`` lists the subnets that are taken. A
    pool may contain millions of subnets, so the search jumps over each taken range in one step.
    """
    size = 1 << (pool.max_prefixlen - length)
    at, end = int(pool.network_address), int(pool.broadcast_address)
    spans = sorted((int(u.network_address), int(u.broadcast_address)) for u in used if u.version == pool.version)
    while at + size - 1 <= end:
        blocked = max((last for first, last in spans if first <= at + size - 1 and last >= at), default=None)
        if blocked is None:
            yield ip_network((at, length))
            at += size
        else:
            at = (blocked // size + 1) * size
