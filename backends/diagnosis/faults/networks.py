"""Detects problems with the subnets and IP addresses of Docker networks."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from ipaddress import ip_address

from msgspec.structs import replace as changed

from backends.change.network.subnets import free_subnets, overlapping, pools, read, used_subnets
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.diagnosis.faults.moving import with_settings
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.firewall.matching import within
from backends.model import Network
from backends.model.ip_routes import SubnetRoute
from backends.state.health import network_health
from backends.state.relations import relations
from backends.util.wording import listing


def faults(view: NetworkState) -> Iterator[NetworkFault]:
    """Finds overlapping subnets, exhausted pools and duplicate addresses."""
    routes = _routes(view)
    in_use = used_subnets(view.snapshot, routes)
    index, reported = relations(view.snapshot), set[frozenset[str]]()
    for network in view.snapshot.networks.values():
        if not network.is_swarm or network.driver not in ("overlay", "") or network.config_only:
            continue
        if not network.subnets:
            yield without_subnet(view, network)
            continue
        health = network_health(network, index.addresses(network))
        if health.state == "failing":
            yield full_network(view, network, health.reason)
        for text in network.subnets:
            subnet = read(text)
            for other in overlapping(subnet, in_use) if subnet is not None else ():
                pair = frozenset((network.id, other.network.id if other.network is not None else str(other.subnet)))
                if other.network is network or pair in reported:
                    continue
                reported.add(pair)
                message = (
                    f"{network.name} ({text}) overlaps {other.used_by}: its containers cannot reach addresses there."
                )
                node = other.routes[0].node if other.routes else ""
                fault = _fault(
                    FaultCause.SUBNET_OVERLAP, network, message, f"{other.subnet} overlaps {text}", node=node
                )
                yield replace(to_free_subnet(view, fault, network), scope=tuple(sorted(pair)))
    yield from _duplicates(view)


def _fault(cause: FaultCause, network: Network, message: str, *evidence: str, node: str = "") -> NetworkFault:
    return NetworkFault(cause, message, FaultLocation(node), evidence=evidence, networks=frozenset({network.id}))


def to_free_subnet(
    view: NetworkState, fault: NetworkFault, network: Network, *, avoid: str = "", longest: int = 32
) -> NetworkFault:
    """Adds a fix to ``fault``: recreate ``network`` on an unused subnet.

    ``avoid`` is an IP address that the new subnet must not contain. ``longest`` is the maximum prefix length of the new
    subnet.
    """
    ranges = [(base, min(length, longest)) for base, length in pools(view.snapshot, network.is_swarm)]
    # Networks that lack tasks each start at another free subnet, so that their fixes do not collide.
    short = (one for one in view.snapshot.services.values() if one.running < one.desired)
    names = sorted({each.name for one in short for each in relations(view.snapshot).networks_of(one)})
    rank = names.index(network.name) if network.name in names else 0
    free = free_subnets(used_subnets(view.snapshot, _routes(view)), ranges, rank + 3)
    subnet = next((one for one in (*free[rank:], *free) if not within(avoid, one)), "")
    return with_settings(fault, view.snapshot, network, subnet) if subnet else fault


def full_network(view: NetworkState, network: Network, reason: str) -> NetworkFault:
    fault = _fault(FaultCause.NO_ADDRESSES, network, f"{network.name} has no free address: {reason}.")
    subnet = read(network.subnets[0])
    return to_free_subnet(view, fault, network, longest=subnet.prefixlen - 2) if subnet is not None else fault


def _routes(view: NetworkState) -> list[SubnetRoute]:
    """Returns the IP routes of all nodes, except routes through bridge interfaces such as ``docker0``."""
    routes = []
    for node_id, node in view.nodes.items():
        bridges = {one.name for one in node.interfaces if one.kind == "bridge"}
        for route in node.routes:
            if route.interface not in bridges:
                routes.append(SubnetRoute(route.to, view.name(node_id), route.interface, node_id, not route.gateway))
    return routes


def without_subnet(view: NetworkState, network: Network) -> NetworkFault:
    """Reports an overlay network that got no subnet. Docker gives no reason, so the cause is a guess."""
    available = free_subnets(used_subnets(view.snapshot), pools(view.snapshot, True))
    stuck, empty = "stuck in the New state", "its IPAM config is empty"
    if not available:
        reason = f"the swarm's address pools are exhausted, so tasks on this network are {stuck}"
        message = f"{network.name} has no subnet: {reason}."
        advice = "remove the networks that are not needed, or create one with a --subnet outside the pools"
        return _fault(FaultCause.NO_ADDRESSES, network, message, empty, advice)
    reason = f"Swarm could not allocate one: its tasks are {stuck}"
    message = f"{network.name} has no subnet because {reason}."
    evidence = f"{empty}, although the swarm has free subnets"
    if network.ipv6:
        guess = "it probably has an IPv6 --subnet, which Swarm cannot allocate; the fix turns IPv6 off"
        fault = _fault(FaultCause.NO_ADDRESSES, network, message, evidence, guess)
        return to_free_subnet(view, fault, changed(network, ipv6=False))
    guess = "usually the requested subnet overlaps another network; the leader's engine log has the reason"
    return to_free_subnet(view, _fault(FaultCause.SUBNET_OVERLAP, network, message, evidence, guess), network)


def _duplicates(view: NetworkState) -> Iterator[NetworkFault]:
    """Finds overlay addresses that are used by more than one container."""
    owners: dict[str, list[str]] = {}
    for node_id, node in view.nodes.items():
        for name, address, _ in node.held:
            if "-" not in name and "_" not in name:  # the other namespaces belong to a network or a load balancer
                owners.setdefault(address, []).append(view.name(node_id))
    duplicates = {address: nodes for address, nodes in owners.items() if len(nodes) > 1}
    if not duplicates:
        return
    for network in view.snapshot.networks.values():
        subnets = [subnet for text in network.subnets if network.driver == "overlay" and (subnet := read(text))]
        for address, nodes in duplicates.items():
            if any(ip_address(address) in subnet for subnet in subnets):
                yield _duplicate(network, address, nodes)


def _duplicate(network: Network, address: str, nodes: list[str]) -> NetworkFault:
    """Describes the problem that several containers on ``network`` share the IP address ``address``.

    ``nodes`` has the name of each container's node.
    """
    node_names = listing(sorted(set(nodes)))
    return NetworkFault(
        FaultCause.DUPLICATE_ADDRESS,
        f"{len(nodes)} containers on {node_names} share {address} in {network.name}: packets may reach any of them.",
        FaultLocation(nodes[0] if len(set(nodes)) == 1 else ""),
        evidence=("the swarm does not track manually set addresses", "restart the container that has a static IP"),
        networks=frozenset({network.id}),
        address=address,
    )
