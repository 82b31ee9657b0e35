"""Responses of the network probe."""

from __future__ import annotations

from msgspec import field

from backends.model import Value

#: Maximum number of load balancer connections reported.
MAX_CONNECTIONS = 3000


class NetInterface(Value, frozen=True, kw_only=True):
    """Interface in a network namespace."""

    name: str
    index: int = 0
    mtu: int = 0
    kind: str = ""
    """``veth``, ``bridge``, ``vxlan``, ``macvlan``…; empty for a physical interface."""
    up: bool = True
    """True if it is administratively up."""
    plugged: bool = True
    """True if it has carrier, that is, its peer is up too."""
    master: int = 0
    """Index of the bridge it is attached to; 0 for none."""
    peer: int = 0
    """Index of its peer in another namespace."""
    port: int = 0
    """UDP port of VXLAN."""
    driver: str = ""
    """Kernel driver of a physical interface."""
    addresses: tuple[str, ...] = ()
    """With their prefix, as ``10.0.1.5/24``."""


class KernelRoute(Value, frozen=True, kw_only=True):
    """Route to a network, or the one that packets to an address take."""

    to: str
    interface: str = ""
    gateway: str = ""
    problem: str = ""


class Socket(Value, frozen=True, kw_only=True):
    """Group of identical sockets in a namespace."""

    protocol: str
    local: str
    port: int = 0
    """Port of a listener; 0 for connections, whose local ports differ."""
    remote: str = ""
    remote_port: int = 0
    state: str = ""
    """``listening``, ``connecting``, ``open``, ``closing`` or ``closed``."""
    process: str = ""
    waiting: int = 0
    """Connections that a listener has not accepted, or bytes that were not acknowledged."""
    count: int = 1


class ContainerNetState(Value, frozen=True, kw_only=True):
    """Network configuration and sockets of a container."""

    interfaces: tuple[NetInterface, ...] = ()
    servers: tuple[str, ...] = ()
    """DNS servers; Docker's embedded one is 127.0.0.11."""
    domains: tuple[str, ...] = ()
    warning: str = ""
    """Which of its files were truncated or not read."""
    environment: dict[str, str] = field(default_factory=dict)
    """Proxy variables, and values that contain a requested term."""
    sockets: tuple[Socket, ...] = ()
    stopped: bool = False
    """True if all its processes are stopped or frozen."""
    seconds: float = 0.0
    """Age of the container."""
    errors: dict[str, int] = field(default_factory=dict)
    outside: bool = True
    """True if it has a default route."""
    neighbours: dict[str, str] = field(default_factory=dict)
    """MAC address by IP; empty if ARP failed."""


class InitProcess(Value, frozen=True, kw_only=True):
    """First process of a container, or of the node."""

    pid: int


class NodeNetState(Value, frozen=True, kw_only=True):
    """State of a node's host network namespace."""

    interfaces: tuple[NetInterface, ...] = ()
    routes: tuple[KernelRoute, ...] = ()
    forwards: bool = True
    missing: tuple[str, ...] = ()
    """Kernel modules that are neither loaded nor available."""
    rules: tuple[str, ...] = ()
    """``TABLE [PACKETS:BYTES] -A CHAIN …`` for each relevant rule, and ``TABLE :CHAIN POLICY …``."""
    sockets: tuple[Socket, ...] = ()
    """Listeners."""
    secrets: dict[str, int] = field(default_factory=dict)
    """Non-zero IPsec counters, such as ``XfrmInNoStates``."""
    held: tuple[tuple[str, str, int], ...] = ()
    """Namespace name, address and peer index of each interface in Docker's namespaces.

    Container namespaces are named by an ID prefix.
    """


class Overlay(Value, frozen=True, kw_only=True):
    """State of an overlay on one node."""

    interfaces: tuple[NetInterface, ...] = ()
    forwarding: dict[str, str] = field(default_factory=dict)
    """Node address by MAC address."""
    neighbours: dict[str, str] = field(default_factory=dict)
    """MAC address by IP."""


class Balancer(Value, frozen=True, kw_only=True):
    """IPVS load balancer of a network on one node."""

    interfaces: tuple[NetInterface, ...] = ()
    forwards: bool = True
    balances: bool = True
    """False if the kernel has no IPVS."""
    targets: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """Task addresses by virtual IP, or by ``PORT/PROTOCOL`` for published ports."""
    marked: tuple[str, ...] = ()
    """Virtual IPs and ports that have a firewall mark."""
    connections: tuple[tuple[str, str], ...] = ()
    """Client address and virtual IP of each open connection, up to ``MAX_CONNECTIONS``."""


class ConnectResult(Value, frozen=True, kw_only=True):
    """Result of a connection attempt."""

    host: str
    port: int
    result: str
    """``open``, ``refused``, ``silent`` (timed out), or a kernel error."""
    ms: float = 0.0


class ConnectResults(Value, frozen=True, kw_only=True):
    """Response to a ``connect`` request."""

    connected: tuple[ConnectResult, ...] = ()


class PingResult(Value, frozen=True, kw_only=True):
    """Result of pings sent with the don't-fragment bit."""

    host: str
    size: int
    result: str
    """``ok``, ``silent`` (timed out), ``too big``, ``unreachable``, or a kernel error."""
    ms: float = 0.0
    mtu: int = 0
    """Path MTU, if an ICMP error reported one."""
    by: str = ""
    """Sender of the ICMP error."""
    sent: int = 0
    lost: int = 0
    """Number of lost pings, if a count was requested."""


class PingResults(Value, frozen=True, kw_only=True):
    """Response to a ``ping`` request."""

    pinged: tuple[PingResult, ...] = ()


class LookupResult(Value, frozen=True, kw_only=True):
    """Result of a name lookup."""

    name: str
    result: str
    """``ok``, ``no such name``, ``silent`` (timed out), ``refused``, ``no server``, or the server's error."""
    addresses: tuple[str, ...] = ()
    by: str = ""
    """``hosts`` for the container's hosts file, else the DNS server."""
    full: str = ""
    """The name with the search domain that was needed."""
    ms: float = 0.0
    warning: str = ""
    """Which resolver files were truncated or not read; if any, a failed lookup is inconclusive."""


class LookupResults(Value, frozen=True, kw_only=True):
    """Response to a ``resolve`` request."""

    named: tuple[LookupResult, ...] = ()


class RouteResults(Value, frozen=True, kw_only=True):
    """Routes to the requested addresses."""

    ways: tuple[KernelRoute, ...] = ()


class Rules(Value, frozen=True, kw_only=True):
    """Firewall rules of one namespace, in the format of ``NodeNetState.rules``."""

    rules: tuple[str, ...] = ()


class ConnectAttempts(Value, frozen=True, kw_only=True):
    """Outgoing TCP connection attempts in a namespace."""

    dialled: tuple[tuple[str, int, int, int, int], ...] = ()
    """Address, port, and the number of attempted, accepted and refused connections."""


class SniffResult(Value, frozen=True, kw_only=True):
    """Overlay packets seen on a node."""

    heard: tuple[tuple[str, str, str, str, int], ...] = ()
    """Stage, sender, receiver, content and count.

    The stage is ``sent``, ``arrived`` (at the interface) or ``passed`` (the firewall). The content is ``icmp FROM TO``,
    ``tcp FROM TO``, ``udp FROM TO``, ``arp``, ``encrypted``, or the text of a marked packet.
    """


class CaptureChunk(Value, frozen=True, kw_only=True):
    """Part of a capture."""

    now: float = 0.0
    """The node's clock; all earlier packets have been reported."""
    packets: str = ""
    """Compressed records in the format of ``on_node.capturing``."""
    missed: dict[int, int] = field(default_factory=dict)
    """Packets dropped because the buffer was full, by container index."""
    problems: dict[str, str] = field(default_factory=dict)
    """Why a container cannot be captured; sent in the first chunk."""


class MarkResults(Value, frozen=True, kw_only=True):
    """Error for each marked packet; empty if it was sent."""

    problems: tuple[str, ...] = ()
