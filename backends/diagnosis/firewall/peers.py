"""Checks whether a node's firewall allows Swarm's traffic (such as ports 2377, 7946 and 4789) with other nodes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from backends.diagnosis.firewall.decide import Decision, decide_all
from backends.diagnosis.firewall.matching import within
from backends.diagnosis.firewall.packet import FirewallPacket, Traversal
from backends.nodes.probe import responses
from backends.nodes.swarm_ports import split_port

#: Another node's address, and the name of a port, such as ``7946 tcp`` or ``ESP``.
PeerPort = tuple[str, str]


def _interface(node: responses.NodeNetState, own: str, peer: str) -> str:
    """Returns the name of the interface through which a node probably talks to the IP address ``peer``.

    Prefers an interface on the same subnet as that address. Falls back to the interface with the node's address,
    ``own``.
    """
    near = [one for one in node.interfaces if any(within(peer, text) for text in one.addresses)]
    return next((one.name for one in (*near, *(one for one in node.interfaces if one.has_address(own)))), "")


def packets(
    node: responses.NodeNetState, own: str, incoming: Iterable[PeerPort], outgoing: Iterable[PeerPort], size: int = 60
) -> Iterator[FirewallPacket]:
    """Yields sample packets for a node's Swarm traffic with other nodes, to evaluate its firewall rules against.

    ``own`` is the node's address. ``incoming`` and ``outgoing`` hold (other node's address, port name) pairs. Each TCP
    packet is followed by its reply.
    """
    local = frozenset({own, *(text.partition("/")[0] for one in node.interfaces for text in one.addresses)})
    for traversal, ends in ((Traversal.INPUT, incoming), (Traversal.OUTPUT, outgoing)):
        for peer, name in ends:
            (port, protocol), link = split_port(name), _interface(node, own, peer)
            packet = FirewallPacket(traversal, protocol or "esp", peer, own, 0, port, size, link, local_addresses=local)
            if traversal is Traversal.OUTPUT:
                packet = replace(packet, source=own, destination=peer, in_interface="", out_interface=link)
            yield replace(packet, is_one_way=protocol != "tcp")
            if protocol == "tcp":
                yield packet.reply()


def decide_peers(
    node: responses.NodeNetState,
    own: str,
    incoming: Iterable[PeerPort] = (),
    outgoing: Iterable[PeerPort] = (),
    size: int = 60,
) -> Decision:
    """Evaluates a node's firewall rules against its Swarm traffic with other nodes.

    If the traffic is blocked, the result includes a command that allows it for those nodes only.

    ``own`` is the node's address. ``incoming`` and ``outgoing`` hold (other node's address, port name) pairs.
    """
    return decide_all(node.firewall, list(packets(node, own, incoming, outgoing, size)))


def decide_port(
    node: responses.NodeNetState, own: str, port: str, tested: Iterable[str], others: Iterable[str]
) -> Decision:
    """Evaluates a node's firewall rules for one Swarm port, such as ``7946 tcp``, in both directions.

    ``own`` is the node's address. ``tested`` holds the addresses of the peers to evaluate.

    If the port is blocked, the result includes a command that opens it. ``others`` holds the addresses of further
    peers. The command opens the port for them too, if the same rules block them.
    """
    first, rest = ([(peer, port) for peer in peers] for peers in (tested, others))
    return decide_all(node.firewall, list(packets(node, own, first, first)), None, packets(node, own, rest, rest))
