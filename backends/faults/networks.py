"""Faults of networks themselves: their subnets and their addresses."""

from __future__ import annotations

from collections.abc import Iterator
from ipaddress import ip_address

from backends.change.network.subnets import Route, free, overlapping, pools, read, taken
from backends.faults.fault import Cause, Fault, Where
from backends.faults.view import View
from backends.model import Network
from backends.quoting import command_line
from backends.state.health import network_health
from backends.state.relations import relations
from backends.state.wording import listing


def faults(view: View) -> Iterator[Fault]:
    """Finds subnets that overlap, pools that are used up, and addresses with two owners."""
    routes = _routes(view)
    known = taken(view.snapshot, routes)
    index, told = relations(view.snapshot), set[frozenset[str]]()
    for network in view.snapshot.networks.values():
        if not network.is_swarm or network.driver not in ("overlay", "") or network.config_only:
            continue
        if not network.subnets:
            yield _without_subnet(view, network)
            continue
        health = network_health(network, index.addresses(network))
        if health.word == "failing":
            yield Fault(
                Cause.NO_ADDRESSES,
                f"{network.name} has no free address: {health.reason}.",
                Where(),
                command_line(
                    "docker network create -d overlay --subnet",
                    str(next(iter(free(known, pools(view.snapshot, True))), "SUBNET")),
                    f"{network.name}-2",
                ),
                "",
                (),
                frozenset({network.id}),
            )
        for text in network.subnets:
            subnet = read(text)
            for other in overlapping(subnet, known) if subnet is not None else ():
                pair = frozenset((network.id, other.network.id if other.network is not None else str(other.subnet)))
                if other.network is network or pair in told:
                    continue
                told.add(pair)
                yield Fault(
                    Cause.SUBNET_OVERLAP,
                    f"{network.name} has {text}, and so has {other.what}: its containers do not reach what is there.",
                    Where(other.routes[0].node if other.routes else ""),
                    "",
                    "",
                    (f"{other.subnet} overlaps {text}", "another --subnet for the network ends it"),
                    frozenset({network.id}),
                )
    yield from _duplicates(view)


def _routes(view: View) -> list[Route]:
    """Returns the routes of the nodes, without those of docker's own bridges."""
    found = []
    for node_id, node in view.nodes.items():
        bridges = {one.name for one in node.interfaces if one.kind == "bridge"}
        for route in node.routes:
            if route.interface not in bridges:
                found.append(Route(route.to, view.name(node_id), route.interface, node_id, not route.gateway))
    return found


def _without_subnet(view: View, network: Network) -> Fault:
    """Returns the fault of an overlay that the swarm could not give a subnet: the engine tells no reason."""
    room = free(taken(view.snapshot), pools(view.snapshot, True))
    if room:
        return Fault(
            Cause.SUBNET_OVERLAP,
            f"{network.name} got no subnet, since the one asked for overlaps another network's: its tasks stay New.",
            Where(),
            command_line("docker network rm", network.name)
            + command_line("; docker network create -d overlay --subnet", str(room[0]), network.name),
            "",
            ("its address plan is empty, though the swarm has free subnets",),
            frozenset({network.id}),
        )
    return Fault(
        Cause.NO_ADDRESSES,
        f"{network.name} got no subnet: the swarm's address pools are used up, and its tasks stay New.",
        Where(),
        "docker network prune",
        "",
        ("its address plan is empty",),
        frozenset({network.id}),
    )


def _duplicates(view: View) -> Iterator[Fault]:
    """Finds addresses of overlays that two containers have."""
    owners: dict[str, list[str]] = {}
    for node_id, node in view.nodes.items():
        for name, address, _ in node.held:
            if "-" not in name and "_" not in name:  # else a network's own or a load balancer's
                owners.setdefault(address, []).append(view.name(node_id))
    twice = {address: nodes for address, nodes in owners.items() if len(nodes) > 1}
    if not twice:
        return
    for network in view.snapshot.networks.values():
        subnets = [subnet for text in network.subnets if network.driver == "overlay" and (subnet := read(text))]
        for address, nodes in twice.items():
            if any(ip_address(address) in subnet for subnet in subnets):
                yield duplicate(network, address, nodes)


def duplicate(network: Network, address: str, nodes: list[str]) -> Fault:
    """Returns the fault of an address with several owners."""
    places = listing(sorted(set(nodes)))
    return Fault(
        Cause.DUPLICATE_ADDRESS,
        f"{len(nodes)} containers on {places} have {address} in {network.name}: packets reach one of them by luck.",
        Where(nodes[0] if len(set(nodes)) == 1 else ""),
        "",
        "",
        ("an address that was set by hand is not known to the swarm", "start the container anew that has it so"),
        frozenset({network.id}),
        address,
    )
