"""Describes a packet and its path through one network namespace, for evaluating firewall rules."""

from __future__ import annotations

from dataclasses import dataclass, replace
from enum import StrEnum


class Traversal(StrEnum):
    """How a packet passes through a network namespace, which determines the netfilter hooks that see it."""

    INPUT = "input"
    """Delivered locally. Hooks: netdev ingress, prerouting and input."""
    FORWARD = "forward"
    """Routed onward. Hooks: netdev ingress, prerouting, forward, postrouting and netdev egress."""
    OUTPUT = "output"
    """Sent by a local process. Hooks: output, postrouting and netdev egress."""
    BRIDGE = "bridge"
    """Bridged between two ports. Hooks: the netdev and bridge families, and the IP hooks if br_netfilter is on."""


@dataclass(frozen=True, slots=True)
class FirewallPacket:
    """A packet to evaluate firewall rules against, as it enters a network namespace.

    An empty interface name, or a port of 0, means that the value is unknown.
    """

    traversal: Traversal
    protocol: str
    """``tcp``, ``udp``, ``icmp`` (a ping, over IPv4 or IPv6), ``esp`` or ``arp``."""
    source: str
    destination: str
    """IPv4 or IPv6 address, before DNAT."""
    source_port: int = 0
    port: int = 0
    size: int = 60
    in_interface: str = ""
    """The incoming interface. For a packet that came through a bridge port, this is the bridge itself."""
    out_interface: str = ""
    in_port: str = ""
    """The bridge port through which the packet came in, if known."""
    out_port: str = ""
    is_reply: bool = False
    """True for a SYN-ACK, or a UDP or echo reply, whose conntrack state is established."""
    local_addresses: frozenset[str] = frozenset()
    bridge_netfilter: bool = False
    is_one_way: bool = False
    """True if no reply is expected, as for VXLAN packets. The firewall then does not have to allow replies."""
    is_discovery: bool = False
    """True for an IPv6 neighbour solicitation for ``destination``, or for an advertisement if ``is_reply`` is set."""
    established: bool = False
    """True for a packet that the client sends after the TCP handshake, whose conntrack state is ESTABLISHED."""
    restored: tuple[str, int] | None = None
    """For a reply to a request that underwent SNAT: the destination address and port after conntrack undoes the SNAT.
    """

    def reply(self) -> FirewallPacket:
        """Returns the reply to this packet, with the addresses, ports and interfaces swapped."""
        opposite = {Traversal.INPUT: Traversal.OUTPUT, Traversal.OUTPUT: Traversal.INPUT}
        return replace(
            self,
            traversal=opposite.get(self.traversal, self.traversal),
            source=self.destination,
            destination=self.source,
            source_port=self.port,
            port=self.source_port,
            in_interface=self.out_interface,
            out_interface=self.in_interface,
            in_port=self.out_port,
            out_port=self.in_port,
            is_reply=True,
            established=False,
            restored=None,
        )
