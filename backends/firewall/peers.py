"""Checks whether a node's firewall allows Swarm's traffic (such as ports 2377, 7946 and 4789) with other nodes."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from backends.firewall.decide import Decision, decide_all
from backends.firewall.matching import within
from backends.firewall.packet import FirewallPacket, Traversal
from backends.probe import responses
from backends.swarm_ports import split_port

#: Another node's address, and the name of a port, such as ``7946 tcp`` or ``ESP``.
PeerPort = tuple[str, str]


def _interface(node: responses.NodeNetState, own: str, peer: str) -> str:
    """Returns the interface that is on the subnet of ``peer``, or else the one with the address ``own``."""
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
    """Returns whether a node's firewall blocks the given Swarm traffic, with a fix limited to the given nodes.

    ``own`` is the node's address. ``incoming`` and ``outgoing`` hold (other node's address, port name) pairs.
    """
    return decide_all(node.firewall, list(packets(node, own, incoming, outgoing, size)))


def decide_port(
    node: responses.NodeNetState, own: str, port: str, tested: Iterable[str], others: Iterable[str]
) -> Decision:
    """Returns whether a node's firewall blocks a Swarm port, such as ``7946 tcp``, to or from the ``tested`` addresses.

    The suggested fix also allows any addresses in ``others`` that the same rules block.
    """
    first, rest = ([(peer, port) for peer in peers] for peers in (tested, others))
    return decide_all(node.firewall, list(packets(node, own, first, first)), None, packets(node, own, rest, rest))
