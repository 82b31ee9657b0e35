"""Finds the used and free IP addresses of a network. Does no I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from backends.change.network.subnets import Subnet, read, read_address
from backends.model import Endpoint, Kind, Network, Snapshot
from backends.state.relations import relations
from backends.util.wording import listing, plural

#: Maximum number of addresses scanned for free ones.
_MAX_SCAN = 65_536


@dataclass(frozen=True, slots=True)
class AddressChoice:
    """An IP address offered for tab completion.

    For a free address, ``description`` is a label such as ``next free``. For a used address, it names the owner.
    """

    address: str
    description: str
    free: bool = True


def subnets_of(network: Network, version: int) -> tuple[Subnet, ...]:
    return tuple(s for s in map(read, network.subnets) if s is not None and s.version == version)


def holders_of_addresses(network: Network, snapshot: Snapshot, *, assume_gateway: bool = True) -> Mapping[str, str]:
    """Maps each IP address in use on a network to a description of what uses it, such as ``web.3 on worker-2`` or ``the
    gateway``. ``assume_gateway`` counts the first address of a subnet whose gateway the engine does not report.
    """
    index = relations(snapshot)
    holders: dict[str, str] = {}
    for config in network.ipam.configs:
        gateway = config.gateway.partition("/")[0]
        if not gateway and config.subnet and assume_gateway:
            gateway = _first(config.subnet)
        holders.setdefault(gateway, "the gateway")
        for name, address in config.aux.items():
            holders.setdefault(address.partition("/")[0], f"reserved for {name}")
    for service in index.services_on(network):
        for vip in service.virtual_ips:
            if vip.network_id == network.id:
                holders.setdefault(vip.address.partition("/")[0], f"the virtual IP of {service.name}")
    for task in index.tasks_in(network.id):
        if task.is_over:
            continue
        container = snapshot.containers.get(task.container_id)
        name = index.task_name(task) if task.service_id else container.name if container else "a container"
        for attached in task.networks:
            if attached.network_id == network.id:
                for address in attached.addresses:
                    holders.setdefault(address.partition("/")[0], f"{name}{_on(task.node_id, snapshot)}")
    for container in index.containers_in(network):
        attachment = index.attachment(container, network)
        for address in (attachment.ipv4, attachment.ipv6) if attachment is not None else ():
            holders.setdefault(address.partition("/")[0], f"{container.name}{_on(container.node_id, snapshot)}")
    for endpoint in network.endpoints:
        owner = "the load balancer" if _is_balancer(endpoint) else endpoint.name or "an endpoint"
        for address in (endpoint.ipv4, endpoint.ipv6):
            holders.setdefault(address.partition("/")[0], f"{owner}{_on(endpoint.node_id, snapshot)}")
    holders.pop("", None)
    return holders


def _is_balancer(endpoint: Endpoint) -> bool:
    return not endpoint.container_id and (endpoint.name.startswith("lb-") or endpoint.name.endswith("-endpoint"))


def has_unknown_holders(network: Network, snapshot: Snapshot) -> bool:
    """Returns whether an address that seems unused may be taken.

    On an overlay, each node reports only its own standalone containers and load balancer.
    """
    index = relations(snapshot)
    if index.is_partly_known(network):
        return True
    if network.driver != "overlay":
        return False
    ready = (id for id, node in snapshot.nodes.items() if node.state == "ready")
    has_containers = all((Kind.CONTAINER, id) in snapshot.listed_on for id in ready)
    using = {task.node_id for task in index.tasks_in(network.id) if task.node_id and not task.is_over}
    reported = {endpoint.node_id for endpoint in network.endpoints if _is_balancer(endpoint)}
    return not (index.knows_tasks_in(network) and has_containers and using <= reported)


def _first(text: str) -> str:
    subnet = read(text)
    return str(subnet[1]) if subnet is not None and subnet.num_addresses > 1 else ""


def _on(node_id: str, snapshot: Snapshot) -> str:
    node = snapshot.nodes.get(node_id)
    return f" on {node.name}" if node is not None else ""


def _pools(network: Network, version: int) -> Iterator[tuple[Subnet, Subnet]]:
    """Yields (subnet, assignable range) for each IPv4 or IPv6 subnet of ``network``. ``version`` is 4 or 6.

    The assignable range is the subnet's ``--ip-range``, or else the whole subnet.
    """
    for config in network.ipam.configs:
        subnet, pool = read(config.subnet), read(config.ip_range or config.subnet)
        if subnet is not None and pool is not None and subnet.version == pool.version == version:
            yield subnet, pool


def reserved_kind(address: object, subnet: Subnet) -> str:
    """Returns ``"network"`` or ``"broadcast"`` if ``address`` is the subnet's first or last address.

    Returns ``""`` for any other address. IPv6, /31 and /32 subnets reserve neither, so they always give ``""``.
    """
    if subnet.version == 6 or subnet.prefixlen > 30:
        return ""
    return "network" if address == subnet[0] else "broadcast" if address == subnet[-1] else ""


def free_addresses(network: Network, snapshot: Snapshot, version: int, count: int) -> tuple[str, ...]:
    """Returns the first ``count`` unused IP addresses of ``network``, or fewer if not enough are found. ``version`` is
    4 or 6. A worker knows none on an overlay: the first ones that it does not use are the likeliest to be taken.
    """
    if relations(snapshot).is_partly_known(network):
        return ()
    held = holders_of_addresses(network, snapshot)
    addresses: list[str] = []
    for subnet, pool in _pools(network, version):
        for number, address in enumerate(pool):
            if number > _MAX_SCAN or len(addresses) == count:
                break
            edge = reserved_kind(address, subnet) or (version == 6 and address == subnet[0])
            if not edge and str(address) not in held:
                addresses.append(str(address))
    return tuple(addresses)


def far_address(network: Network, snapshot: Snapshot) -> str:
    """Returns a free IPv4 address to suggest as a static address; empty if no suitable address is found.

    Docker assigns addresses from the start of a network's range. This function picks an address about 80% into the
    range, which Docker is unlikely to assign soon.
    """
    held = holders_of_addresses(network, snapshot)
    for subnet, pool in _pools(network, 4):
        if pool.num_addresses < 32:
            continue
        start = 200 if pool.num_addresses == 256 else pool.num_addresses * 4 // 5
        for offset in range(start, min(pool.num_addresses - 1, start + 64)):
            text = str(pool[offset])
            if text not in held and pool[offset] != subnet[-1]:
                return text
    return ""


def suggested_address(network: Network, snapshot: Snapshot, version: int) -> str:
    """Returns the likeliest address to be free, or an empty string. An unknown holder fills one of the first gaps."""
    far = far_address(network, snapshot) if version == 4 and has_unknown_holders(network, snapshot) else ""
    return far or next(iter(free_addresses(network, snapshot, version, 1)), "")


def choices(network: Network, snapshot: Snapshot, typed: str, version: int = 4) -> tuple[AddressChoice, ...]:
    """Returns completions for a partly typed IP address on ``network``.

    Free addresses that start with ``typed`` come first. They are followed by at most one matching address that is
    already taken, labelled with its owner.
    """
    next_free = free_addresses(network, snapshot, version, 2 if not typed else 64)
    far = far_address(network, snapshot) if version == 4 else ""
    unused = describe_unused(network, snapshot)
    first = "next free"
    if has_unknown_holders(network, snapshot):
        first = unused
        next_free = () if far else next_free
    offered = [AddressChoice(a, unused if number else first) for number, a in enumerate(next_free)]
    offered = [c for c in offered if c.address.startswith(typed)][: 2 if far else 3]
    if far and far.startswith(typed) and all(c.address != far for c in offered):
        offered.append(AddressChoice(far, f"{unused}, rarely auto-assigned"))
    held = holders_of_addresses(network, snapshot)
    taken = sorted(
        (a for a in held if a.startswith(typed) and ("." in a) == (version == 4)),
        key=lambda a: int(read_address(a) or 0),
    )
    exact = [a for a in taken if a == typed]
    offered += [AddressChoice(a, held[a], free=False) for a in exact or taken[-1:]]
    address = read_address(typed)
    if not offered and address is not None and any(address in subnet for subnet in subnets_of(network, version)):
        offered.append(AddressChoice(typed, unused))
    return tuple(offered)


def describe_unused(network: Network, snapshot: Snapshot) -> str:
    """Says what is known about an address that has no known holder."""
    if relations(snapshot).is_partly_known(network):
        return "not used on this node"
    return "probably free" if has_unknown_holders(network, snapshot) else "free"


def address_problem(text: str, version: int, network: Network) -> tuple[str, str]:
    """Validates the IP address ``text`` as a static address on ``network``.

    Returns (error message, suggested fix), or two empty strings if the address is valid.
    """
    own = subnets_of(network, version)
    hint = f"use an IPv{version} address in {listing([str(s) for s in own])}" if own else f"use an IPv{version} address"
    address = read_address(text)
    if address is None:
        return f"{text} is not an IP address.", hint
    if address.version != version:
        return f"{text} is an IPv{address.version} address.", f"use an IPv{version} address"
    if not own and network.subnets:
        return f"{network.name} has no IPv{version} subnet.", "leave it empty"
    if own and not any(address in subnet for subnet in own):
        return f"{text} is not in {listing([str(s) for s in own])}.", f"use an address in {own[0]}"
    ends = (f"{text} is the {end} address of {subnet}." for subnet in own if (end := reserved_kind(address, subnet)))
    return next(((message, hint) for message in ends), ("", ""))


def describe_capacity(network: Network, snapshot: Snapshot) -> str:
    """Describes how many of a network's IP addresses are free, such as ``244 of 253 free``; empty if unknown."""
    use = relations(snapshot).addresses(network)
    if use.size is None or use.free is None:
        return ""
    if not use.free:
        return f"full: all {plural(use.size, 'address', 'addresses')} are in use"
    return f"{use.free:,} of {use.size:,} free"
