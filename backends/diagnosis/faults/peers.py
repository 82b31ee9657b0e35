"""Finds network problems between nodes by examining each node's gossip peers, ARP table and VXLAN table."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from itertools import compress, islice

from backends.diagnosis.faults.between import blocking_rule
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.entering import in_named, in_overlay
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault, node_fault
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.firewall.matching import within
from backends.diagnosis.fix import Fix, FixEffect
from backends.model import Network
from backends.nodes.probe import responses
from backends.nodes.swarm_ports import GOSSIP_TCP, GOSSIP_UDP

#: Interface kinds of an overlay, and the effect when each is down.
_PARTS = {
    "vxlan": "its containers there cannot reach other nodes",
    "bridge": "its containers there have no connectivity",
    "veth": "the container behind it has no connectivity",
}
#: Maximum number of containers whose ARP and forwarding entries a fix repairs individually.
_MAX_RESTORED = 6


def faults(view: NetworkState) -> Iterator[NetworkFault]:
    """Finds problems that stop overlay network traffic between nodes.

    It detects lost gossip contact, overlay interfaces that are down, and missing or wrong ARP or VXLAN forwarding
    entries.
    """
    reported: set[frozenset[str]] = set()
    for (node_id, network_id), local_network in view.networks.items():
        peers = {peer.address for peer in local_network.peers}
        if not peers or not view.is_established(local_network, node_id):
            continue
        for other in view.snapshot.nodes.values():
            address, pair = view.address(other.id), frozenset((node_id, other.id))
            if other.id == node_id or other.state != "ready" or pair in reported or address in peers:
                continue
            attached = (other.id, network_id) in view.networks
            if not attached or not address or not view.is_established(local_network, other.id):
                continue  # it is not on that network, or has just joined
            reported.add(pair)
            yield gossip_lost(view, node_id, other.id, local_network)
    for (node_id, network_id), overlay in view.overlays.items():
        network = view.snapshot.networks.get(network_id)
        if network is None or not any(one.kind == "vxlan" for one in overlay.interfaces):
            continue
        if not view.is_established(network, node_id):
            continue  # its peer entries are still propagating
        off = [_interface_fault(view, network, node_id, one) for one in overlay.interfaces if _is_down(one)]
        settled = {"", *(address for _, address in view.settled_tasks(network))}
        yield from (one for one in off if one.address in settled)  # other tasks may be about to start
        if any(not one.address for one in off):
            continue  # the kernel flushes the peer entries in that case
        for task, address in view.settled_tasks(network):
            if task.node_id != node_id and frozenset((node_id, task.node_id)) not in reported:
                yield from stale_entries(view, network, node_id, task.node_id, address)


def _is_down(link: responses.NetInterface) -> bool:
    return link.kind in _PARTS and not (link.up and (link.master or link.kind != "veth"))


def _interface_fault(view: NetworkState, network: Network, node_id: str, link: responses.NetInterface) -> NetworkFault:
    """Returns the network fault to report for an overlay interface that is down or not attached to a bridge."""
    name, effect, state = view.name(node_id), _PARTS[link.kind], "not attached to a bridge" if link.up else "down"
    held = view.nodes[node_id].held if node_id in view.nodes else ()
    cause = FaultCause.INTERFACE_TAKEN_OVER if link.up else FaultCause.INTERFACE_DOWN
    message = f"{link.name} of {network.name} on {name} is {state}: {effect}."
    folder, setting = view.dockerd(node_id).netns_dir, ("master", "br0") if link.up else ("up",)
    fix = in_overlay(folder, network.id, Fix.of(FixEffect.INTERFACE, "ip link set", link.name, *setting))
    address = next((ip for _, ip, peer in held if peer == link.index), link.name) if link.kind == "veth" else ""
    if link.kind == "vxlan" and not link.up:  # the kernel has flushed the entries of all other nodes
        others = [(id, one) for (id, on), one in view.networks.items() if on == network.id and id != node_id]
        remote = [(id, end.ipv4.partition("/")[0]) for id, one in others for end in one.endpoints if end.ipv4]
        entries = [line for other, ip in remote for line in _entry_commands(view, network, other, ip)]
        fix = in_overlay(
            folder, network.id, Fix.chain(Fix.of(FixEffect.INTERFACE, "ip link set", link.name, "up"), *entries)
        )
        fix = fix if len(remote) <= _MAX_RESTORED else view.engine_restart(name)
    return node_fault(cause, name, message, fix=fix, network=network.id, address=address, item=link.name)


def gossip_lost(view: NetworkState, node_id: str, other_id: str, network: Network) -> NetworkFault:
    """Describes lost gossip contact between two nodes, with a firewall command that may fix it.

    The symptom is that the node ``node_id`` does not list ``other_id`` as a peer on ``network``.
    """
    name, other = view.name(node_id), view.name(other_id)
    for id, caller in ((other_id, name), (node_id, other)):
        if old := _former_address(view, id, network.id):
            fault = wrong_advertise_address(view, id, caller, "none of its interfaces has that address", old)
            return replace(fault, scope=(caller,))
    fault = NetworkFault(
        FaultCause.GOSSIP_BLOCKED,
        f"{name} and {other} have lost gossip contact: service discovery between them does not work.",
        FaultLocation("", name, other),
        evidence=(
            f"{other} is missing from the peers of {network.name} on {name}",
            "gossip needs port 7946, TCP and UDP, in both directions",
        ),
    )
    return blocking_rule(view, fault, node_id, other_id, GOSSIP_TCP, GOSSIP_UDP)


def _former_address(view: NetworkState, node_id: str, network_id: str) -> str:
    """Returns the old IP address under which a node still lists itself as a gossip peer; ``""`` if there is none.

    This happens when the node's address has changed, for example through DHCP.
    """
    network, node = view.networks.get((node_id, network_id)), view.nodes.get(node_id)
    peers = {peer.address for peer in network.peers} if network is not None else set()
    if node is None or any(link.has_address(address) for link in node.interfaces for address in peers):
        return ""
    unknown = peers - {one.address for one in view.snapshot.nodes.values()}
    return unknown.pop() if len(unknown) == 1 else ""


def wrong_advertise_address(
    view: NetworkState, node_id: str, callers: str, evidence: str, address: str = ""
) -> NetworkFault:
    """Returns the problem report for a node that cannot be reached at the address it advertises.

    ``callers`` names the nodes that failed to connect, such as ``"w1 and w2"``. ``evidence`` describes the failed test.
    ``address`` defaults to the node's current address in the swarm.
    """
    name, address = view.name(node_id), address or view.address(node_id)
    observed = view.seen_at(node_id) or view.address(node_id)
    message = f"{name} advertises the address {address}, but {callers} cannot reach that address."
    leave = Fix.of(FixEffect.DOCKER, "docker swarm leave")
    join = Fix.of(
        FixEffect.DOCKER,
        "docker swarm join --advertise-addr",
        observed,
        "--token",
        "TOKEN",
        "MANAGER:2377",
        placeholders=("TOKEN", "MANAGER"),
    )
    seen = f"it connects to the managers from {observed}"
    return node_fault(FaultCause.NODE_ADDRESS, name, message, seen, evidence, fix=Fix.chain(leave, join))


def _entry_commands(view: NetworkState, network: Network, node_id: str, address: str) -> tuple[Fix, Fix]:
    """Returns the commands that set the ARP entry and the VXLAN forwarding entry for a remote container.

    The container has the IP ``address`` and runs on the node ``node_id``. The commands are meant to run on a different
    node.
    """
    mac = mac_address(view, network.id, node_id, address)
    return (
        Fix.of(FixEffect.NEIGHBOUR, "ip neigh replace", address, "lladdr", mac, "dev", "vxlan0", "nud", "permanent"),
        Fix.of(
            FixEffect.NEIGHBOUR,
            "bridge fdb replace",
            mac,
            "dev",
            "vxlan0",
            "dst",
            view.data_address(node_id),
            "self",
            "permanent",
        ),
    )


def _cache_flushes(view: NetworkState, network: Network, node_id: str, address: str) -> Iterator[Fix]:
    """Yields commands that remove ``address`` from the ARP caches of a node's containers and load balancer."""
    for namespace, own, _ in view.nodes[node_id].held if node_id in view.nodes else ():
        if "-" not in namespace and any(within(own, subnet) for subnet in network.subnets):
            yield in_named(
                view.dockerd(node_id).netns_dir, namespace, Fix.of(FixEffect.NEIGHBOUR, "ip neigh flush to", address)
            )


def mac_address(view: NetworkState, network_id: str, node_id: str, address: str) -> str:
    """Returns a container's MAC address as its engine reports it, or else as Docker derives it from the IP."""
    peer = view.networks.get((node_id, network_id))
    macs = {one.ipv4.partition("/")[0]: one.mac for one in peer.endpoints} if peer is not None else {}
    return macs.get(address) or "02:42:" + ":".join(f"{int(part):02x}" for part in address.split("."))


def stale_entries(
    view: NetworkState, network: Network, node_id: str, other_id: str, address: str
) -> Iterator[NetworkFault]:
    """Reports a problem if node ``node_id`` has a missing or wrong ARP or VXLAN forwarding entry for a container.

    The container runs on a different node, ``other_id``. Its IP on ``network`` is ``address``.
    """
    overlay = view.overlays[node_id, network.id]
    name, other, other_address = view.name(node_id), view.name(other_id), view.data_address(other_id)
    folder = view.dockerd(node_id).netns_dir
    file = f"{folder}/{network.id[:10]}"
    expected_mac = mac_address(view, network.id, other_id, address)
    actual_mac, sent = overlay.neighbours.get(address), overlay.forwarding.get(expected_mac)
    if other_id not in view.nodes and sent and sent not in map(view.address, view.snapshot.nodes):
        other_address = ""  # it may be that node's --data-path-addr
    if actual_mac != expected_mac:
        cause, show = FaultCause.STALE_NEIGHBOUR, "ip neigh"
        message = f"{name} has {'the wrong' if actual_mac else 'no'} MAC address for {address}, a container on {other}."
        entry = f"its neighbour entry is {actual_mac or 'missing'}, the container has {expected_mac}"
    elif other_address and sent != other_address:
        cause, show = FaultCause.STALE_FORWARDING, "bridge fdb show dev vxlan0"
        message = (
            f"{name} sends packets for {address} to {sent or 'no node'}, "
            f"but the container with that address is on {other} ({other_address})."
        )
        entry = f"the forwarding entry for {expected_mac} is {sent or 'missing'}"
    else:
        return
    wrong = (actual_mac != expected_mac, bool(other_address) and sent != other_address)
    fix = in_overlay(folder, network.id, Fix.chain(*compress(_entry_commands(view, network, other_id, address), wrong)))
    if actual_mac not in (None, expected_mac):
        fix = Fix.chain(fix, *islice(_cache_flushes(view, network, node_id, address), _MAX_RESTORED))
    where, evidence, networks = FaultLocation(name, name, other), (entry, f"{show} in {file}"), frozenset({network.id})
    yield NetworkFault(cause, message, where, fix.on(name), evidence, networks, address)
