"""Data that dnet-tui's diagnostic script returns from a node when it tracks a test packet along its path."""

from __future__ import annotations

from msgspec import field

from backends.model import Value
from backends.nodes.probe.responses import KernelRoute, NetInterface


class LinkDetails(NetInterface, frozen=True, kw_only=True):
    """A network interface, including the settings that can cause it to drop packets."""

    mac: str = ""
    arp: bool = True
    xdp: bool = False
    """True if an XDP program is attached."""
    forwarding: bool = True
    """False for a bridge port whose state is not ``forwarding``."""
    hairpin: bool = False
    isolated: bool = False
    duplicates: tuple[str, ...] = ()
    """Addresses in the state ``dadfailed``, which the kernel does not use."""
    mode: str = ""
    """The mode of a macvlan interface: ``bridge``, ``private`` or ``vepa``."""
    vni: int = 0
    learning: bool = False
    """True for a VXLAN device with ``learning`` on, which checks each packet's source against its FDB entries."""


class PacketSighting(Value, frozen=True, kw_only=True):
    """A packet captured on one network interface. For VXLAN, the addresses are those of the inner packet."""

    role: str
    """``request``, ``reply``, ``reset`` (TCP), ``error`` (ICMP), ``arp request`` or ``arp reply``.

    The last two are also used for IPv6 neighbour discovery.
    """
    interface: str
    outgoing: bool
    source: str
    destination: str
    protocol: str = "arp"
    source_port: int = 0
    port: int = 0
    mark: int = 0
    ttl: int = 0
    size: int = 0
    foreign: bool = False
    """True if the frame's destination MAC address is not that of this interface."""
    prohibited: bool = False
    """True for an ICMP error that says "administratively prohibited"."""
    tunnel: tuple[str, str, int] | None = None
    """For a VXLAN packet: the source address, destination address and source port in its outer headers."""
    at: int = 0
    """Capture time in nanoseconds, according to the node's clock."""


class Qdisc(Value, frozen=True, kw_only=True):
    """A queueing discipline (``tc qdisc``), with the number of packets that it dropped or queued during a capture."""

    interface: str
    kind: str
    drops: int = 0


class NamespaceCapture(Value, frozen=True, kw_only=True):
    """The packets captured in one network namespace.

    Also has the namespace's interfaces, counters and settings, which are read when the capture ends.
    """

    sightings: tuple[PacketSighting, ...] = ()
    links: tuple[LinkDetails, ...] = ()
    counters: dict[str, int] = field(default_factory=dict)
    """The increase during the capture of kernel drop counters such as ``ListenOverflows``, by counter name."""
    queues: tuple[Qdisc, ...] = ()
    settings: dict[str, int] = field(default_factory=dict)
    """Sysctl settings by their path below ``net/``, such as ``ipv4/ip_forward``."""


class FollowResult(Value, frozen=True, kw_only=True):
    """What one node captured of a test packet, by network namespace."""

    namespaces: dict[str, NamespaceCapture] = field(default_factory=dict)


class SentPacket(Value, frozen=True, kw_only=True):
    """The result of sending a test packet. The packet may be sent several times; sending stops at the first failure.

    ``mark`` is the source port or ping identifier of the failed attempt, or 0 if no attempt failed. If the request had
    ``attempts=0``, the packet is sent once, and ``mark`` is set even on success.
    """

    mark: int = 0
    result: str = ""


class RouteLookup(KernelRoute, frozen=True, kw_only=True):
    """The result of ``ip route get``."""

    source: str = ""
    local: bool = False
    mtu: int = 0
    """The MTU of the route; 0 if that of the interface applies."""


class TableRoute(Value, frozen=True, kw_only=True):
    """An entry of a routing table."""

    to: str
    table: int = 254
    kind: str = ""
    """``local``, ``blackhole``, ``unreachable``, ``prohibit`` or ``throw``; empty for an ordinary route."""
    interface: str = ""
    gateway: str = ""
    metric: int = 0
    connected: bool = False
    """True if the kernel added the route for an address of the interface."""


class PolicyRule(Value, frozen=True, kw_only=True):
    """An entry of ``ip rule``."""

    priority: int
    table: int = 0
    kind: str = ""
    """``blackhole``, ``unreachable`` or ``prohibit``; empty if the rule selects a table."""
    source: str = ""
    destination: str = ""
    interface: str = ""
    protocol: str = ""
    source_ports: tuple[int, int] | None = None
    ports: tuple[int, int] | None = None
    mark: int = 0
    inverted: bool = False
    suppressed: int = -1
    """The value of ``suppress_prefixlength``."""
    other: bool = False
    """True if the rule has a selector or action that this class cannot represent, such as ``uidrange``."""


class IpsecPolicy(Value, frozen=True, kw_only=True):
    """An entry of ``ip xfrm policy`` that blocks packets, or requires them to be encrypted."""

    source: str
    destination: str
    direction: str
    protocol: str = ""
    port: int = 0
    blocks: bool = False
    index: int = 0


class RoutingState(Value, frozen=True, kw_only=True):
    """The routes, policy rules, ARP entry and IPsec policies that apply to a packet in one network namespace."""

    route: RouteLookup
    back: RouteLookup | None = None
    """The reverse route, back to the packet's source address; ``None`` if the packet was sent locally."""
    policy: tuple[PolicyRule, ...] = ()
    routes: tuple[TableRoute, ...] = ()
    """The routes of all tables that cover the packet's source or destination."""
    next_mac: str | None = None
    """MAC address of the next hop; empty if ARP failed, ``None`` without a neighbour entry."""
    claims: tuple[str, ...] = ()
    """The MAC addresses that replied to an ARP request for the next hop; empty if no such request was sent."""
    ipsec: tuple[IpsecPolicy, ...] = ()


class TrackedFlows(Value, frozen=True, kw_only=True):
    """Conntrack entries, each as (source address, destination address, destination address after NAT)."""

    flows: tuple[tuple[str, str, str], ...] = ()
