"""What the program on a node answers."""

from __future__ import annotations

from msgspec import field

from backends.model import Value

#: Connections of a load balancer that are told of at most.
MAX_CONNECTIONS = 3000


class NetInterface(Value, frozen=True, kw_only=True):
    """Interface of a network."""

    name: str
    index: int = 0
    mtu: int = 0
    kind: str = ""
    """``veth``, ``bridge``, ``vxlan``, ``macvlan``…; empty for a real card."""
    up: bool = True
    """True if it is switched on."""
    plugged: bool = True
    """True if its other end is, too."""
    master: int = 0
    """Index of the bridge that it is plugged into; 0 for none."""
    peer: int = 0
    """Index of its other end, in another network."""
    port: int = 0
    """UDP port of VXLAN."""
    driver: str = ""
    """Kernel module of a real card."""
    addresses: tuple[str, ...] = ()
    """With their prefix, as ``10.0.1.5/24``."""


class KernelRoute(Value, frozen=True, kw_only=True):
    """Route to a network, or the one that packets to an address take."""

    to: str
    interface: str = ""
    gateway: str = ""
    problem: str = ""


class Socket(Value, frozen=True, kw_only=True):
    """Equal sockets of a network."""

    protocol: str
    local: str
    port: int = 0
    """Port of a listener; 0 for connections, whose own ports differ."""
    remote: str = ""
    remote_port: int = 0
    state: str = ""
    """``listening``, ``connecting``, ``open``, ``closing`` or ``closed``."""
    process: str = ""
    waiting: int = 0
    """Connections that a listener has not accepted, or bytes that were not acknowledged."""
    count: int = 1


class ContainerNetState(Value, frozen=True, kw_only=True):
    """What a container is set to, and what its programs do."""

    interfaces: tuple[NetInterface, ...] = ()
    servers: tuple[str, ...] = ()
    """Name servers; docker's own is 127.0.0.11."""
    domains: tuple[str, ...] = ()
    warning: str = ""
    """Which of its files were cut or not read."""
    environment: dict[str, str] = field(default_factory=dict)
    """Proxies, and values with a word that was asked for."""
    sockets: tuple[Socket, ...] = ()
    stopped: bool = False
    """True if none of its processes may run."""
    seconds: float = 0.0
    """Its age."""
    errors: dict[str, int] = field(default_factory=dict)
    outside: bool = True
    """True if it has a route out of its networks."""
    neighbours: dict[str, str] = field(default_factory=dict)
    """Hardware address by address; empty where it was asked for in vain."""


class InitProcess(Value, frozen=True, kw_only=True):
    """First process of a container, or of the node."""

    pid: int


class NodeNetState(Value, frozen=True, kw_only=True):
    """A node's own network."""

    interfaces: tuple[NetInterface, ...] = ()
    routes: tuple[KernelRoute, ...] = ()
    forwards: bool = True
    missing: tuple[str, ...] = ()
    """Kernel modules that are neither loaded nor available."""
    rules: tuple[str, ...] = ()
    """``TABLE [PACKETS:BYTES] -A CHAIN …`` for each rule that decides, and ``TABLE :CHAIN POLICY …``."""
    sockets: tuple[Socket, ...] = ()
    """Listeners."""
    secrets: dict[str, int] = field(default_factory=dict)
    """Counters of encryption that are not 0, as ``XfrmInNoStates``."""
    held: tuple[tuple[str, str, int], ...] = ()
    """Name, address and the other end's index for each interface in the networks that docker keeps there: those of
    containers are named by the head of an ID."""


class Overlay(Value, frozen=True, kw_only=True):
    """One overlay as a node has it."""

    interfaces: tuple[NetInterface, ...] = ()
    forwarding: dict[str, str] = field(default_factory=dict)
    """Node's address by hardware address."""
    neighbours: dict[str, str] = field(default_factory=dict)
    """Hardware address by address."""


class Balancer(Value, frozen=True, kw_only=True):
    """Load balancer of a network on one node, which virtual addresses lead to."""

    interfaces: tuple[NetInterface, ...] = ()
    forwards: bool = True
    balances: bool = True
    """False where its kernel cannot."""
    targets: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """Addresses of tasks by virtual address, or by ``PORT/PROTOCOL`` for published ports."""
    marked: tuple[str, ...] = ()
    """Virtual addresses and ports that its packet filter knows."""
    connections: tuple[tuple[str, str], ...] = ()
    """Client and virtual address of each open connection, up to ``MOST_CONNECTIONS``."""


class ConnectResult(Value, frozen=True, kw_only=True):
    """Result of a connection."""

    host: str
    port: int
    result: str
    """``open``, ``refused``, ``silent``, or the kernel's own words."""
    ms: float = 0.0


class ConnectResults(Value, frozen=True, kw_only=True):
    """Answer to several connections."""

    connected: tuple[ConnectResult, ...] = ()


class PingResult(Value, frozen=True, kw_only=True):
    """Result of packets that must not be split."""

    host: str
    size: int
    result: str
    """``ok``, ``silent``, ``too big``, ``unreachable``, or the kernel's own words."""
    ms: float = 0.0
    mtu: int = 0
    """What would pass, where somebody on the way said so."""
    by: str = ""
    """Who said it."""
    sent: int = 0
    lost: int = 0
    """How many of those sent, where they were counted."""


class PingResults(Value, frozen=True, kw_only=True):
    """Answer to several packets."""

    pinged: tuple[PingResult, ...] = ()


class LookupResult(Value, frozen=True, kw_only=True):
    """Result of looking a name up."""

    name: str
    result: str
    """``ok``, ``no such name``, ``silent``, ``refused``, ``no server``, or what the server said."""
    addresses: tuple[str, ...] = ()
    by: str = ""
    """``hosts`` for the container's own file, else the name server."""
    full: str = ""
    """The name with the search domain that was needed."""
    ms: float = 0.0
    warning: str = ""
    """Which of the resolver's files were cut or not read; a failed lookup proves nothing then."""


class LookupResults(Value, frozen=True, kw_only=True):
    """Answer to several names."""

    named: tuple[LookupResult, ...] = ()


class RouteResults(Value, frozen=True, kw_only=True):
    """Answer to several addresses."""

    ways: tuple[KernelRoute, ...] = ()


class Rules(Value, frozen=True, kw_only=True):
    """Rules of the packet filter in one network, as in ``Node``."""

    rules: tuple[str, ...] = ()


class ConnectAttempts(Value, frozen=True, kw_only=True):
    """Whom programs of a network call by TCP."""

    dialled: tuple[tuple[str, int, int, int, int], ...] = ()
    """Address, port, and how often it was called, accepted and refused."""


class SniffResult(Value, frozen=True, kw_only=True):
    """Packets of overlays at a node."""

    heard: tuple[tuple[str, str, str, str, int], ...] = ()
    """Way (``sent``, ``arrived`` at the card, ``passed`` the packet filter), sender, receiver, what is inside, count.
    Inside is ``icmp FROM TO``, ``tcp FROM TO``, ``udp FROM TO``, ``arp``, or ``encrypted``; of marked packets their
    text."""


class CaptureChunk(Value, frozen=True, kw_only=True):
    """Part of a capture."""

    now: float = 0.0
    """The node's clock: all packets that came before were told of."""
    packets: str = ""
    """Records as ``on_node.capturing`` makes them, compressed."""
    missed: dict[int, int] = field(default_factory=dict)
    """Packets that were lost for want of room, by the number of the container."""
    problems: dict[str, str] = field(default_factory=dict)
    """Why nothing is caught at a container, in the first part."""


class MarkResults(Value, frozen=True, kw_only=True):
    """Answer to marked packets: what went wrong with each, empty where it was sent."""

    problems: tuple[str, ...] = ()
