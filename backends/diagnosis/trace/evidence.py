"""The raw results of a connectivity test: DNS lookups, pings, connection attempts and packet captures."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field

from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.firewall.matching import within
from backends.diagnosis.follow.explain import PacketFate
from backends.diagnosis.trace.ends import TraceEnd, TraceEndpoint
from backends.model import Container, Network, Service
from backends.model.access.names import is_address
from backends.nodes.probe import responses
from backends.nodes.swarm_ports import GOSSIP_PORT, GOSSIP_TCP, PortCheck

#: Size of a small packet, in bytes.
SMALL = 84
#: Maximum number of replicas tested at each end: a service may have thousands.
MAX_REPLICAS = 40
LOOPBACK = "127.0.0.1"
#: Docker's embedded DNS server.
DOCKER_DNS = "127.0.0.11"


@dataclass(frozen=True, slots=True)
class SizeTest:
    """A planned MTU test, in which ``sender`` pings ``address`` with a packet of ``size`` bytes.

    The size is that of the largest packet that the connection under test would send.
    """

    sender: TraceEndpoint
    address: str
    receiver: TraceEndpoint | None
    """The container or node that has ``address``; ``None`` for a host outside the swarm."""
    size: int


@dataclass(frozen=True, slots=True)
class UnusedBinding:
    """A ``-p`` option of a standalone container, for which Docker has not published a port."""

    container: Container
    target: str
    """The port in the container."""


@dataclass(slots=True)
class Evidence:
    """The raw results of one connectivity test, such as DNS lookups, pings and connection attempts."""

    view: NetworkState
    source: TraceEnd
    target: TraceEnd
    ports: tuple[int, ...] = ()
    protocol: str = "tcp"
    lookups: dict[tuple[str, str], responses.LookupResult] = field(default_factory=dict)
    """DNS lookup results, keyed by (name of the querying container or node, name looked up)."""
    routes: dict[tuple[str, str], responses.KernelRoute] = field(default_factory=dict)
    """Kernel routes, keyed by (name of the sending container or node, destination address)."""
    connected: dict[tuple[str, str, int], responses.ConnectResult] = field(default_factory=dict)
    """Connection test results, keyed by (name of the connecting container or node, address, port)."""
    pinged: dict[tuple[str, str, int], responses.PingResult] = field(default_factory=dict)
    """Ping results, keyed by (name of the sending container or node, address, packet size)."""
    attempts: dict[str, responses.ConnectAttempts] = field(default_factory=dict)
    """Connection attempts that the source's own processes made during the test, by container name."""
    sniffed: dict[str, responses.SniffResult] = field(default_factory=dict)
    """Overlay packets seen while a failing path was retested, by node ID."""
    after: dict[str, responses.ContainerNetState] = field(default_factory=dict)
    """Network state of the target's containers, read again after the tests, by container ID."""
    nodes_after: dict[str, responses.NodeNetState] = field(default_factory=dict)
    """Network state of the target nodes, by node ID. Read again only after testing a published port over IPv6."""
    fates: dict[tuple[str, str, int], PacketFate] = field(default_factory=dict)
    """How far each test packet got, according to packet captures along its path.

    Keyed by (sender name, destination address, port). Pings have no port, so their negated size is used: -84 for an
    84-byte ping.
    """
    queries: dict[tuple[str, str], PacketFate] = field(default_factory=dict)
    """How far each test packet to a DNS server got, according to packet captures, by (client name, server address)."""
    own_servers: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """The DNS servers set with ``--dns``, by container name. Before Docker 26, ``resolv.conf`` does not mention them.
    """
    working_servers: dict[str, str] = field(default_factory=dict)
    """An upstream DNS server that resolves the target's name when queried directly, by client container name."""
    sizes: dict[tuple[str, str], list[SizeTest]] = field(default_factory=dict)
    """The MTU tests (full-size pings) for each connection, by (source name, destination address)."""
    length_rules: dict[tuple[str, str], NetworkFault] = field(default_factory=dict)
    """Firewall rules that drop only a connection's large TCP segments, by (source name, destination address)."""
    stalls: dict[tuple[str, str], NetworkFault] = field(default_factory=dict)
    """Firewall rules that drop a connection's packets after the handshake, by (source name, destination address)."""
    tracked: dict[str, tuple[tuple[str, str, str], ...]] = field(default_factory=dict)
    """Conntrack entries for a published UDP port, by node ID. Each is (source, destination, destination after NAT)."""
    balanced: dict[tuple[str, str], list[tuple[str, str, str]]] = field(default_factory=dict)
    """The same for a source's UDP sockets or a node's routing mesh, by that endpoint's name and the namespace."""
    failed_health_check: str | None = None
    """Output of the health check, if the target has no running task and its last one was unhealthy."""
    unused_bindings: list[UnusedBinding] = field(default_factory=list)
    """Those for the tested port of a node. Read only after a failure."""
    port_checks: dict[PortCheck, str] = field(default_factory=dict)
    """Results for Swarm's own ports, from ``run_checks``. Only TCP 7946 is tested, unless a name does not resolve."""
    elsewhere: dict[str, bool] = field(default_factory=dict)
    """Whether other containers on the target's network reach it, keyed by "NAME on NODE". Tested only after a failure.
    """

    def route_mtu(self, endpoint: TraceEndpoint, address: str) -> int:
        """Returns the MTU of the interface through which a container or node sends to ``address``; 0 if unknown."""
        inside, node = self.view.containers.get(endpoint.id), self.view.nodes.get(endpoint.node_id)
        interfaces = inside.interfaces if inside is not None else node.interfaces if node is not None else ()
        route = self.routes.get((endpoint.name, address))
        return next((one.mtu for one in interfaces if route is not None and one.name == route.interface), 0)

    def gossip(self, target: str) -> dict[str, str]:
        """Returns the result of each node's attempt to connect to the gossip port (7946/tcp) of one node.

        ``target`` is the ID of the node that was connected to. The keys are the IDs of the connecting nodes.
        """
        calls = {a: result for (a, b, port), result in self.port_checks.items() if (b, port) == (target, GOSSIP_TCP)}
        return {a: "timed out" if result == "lost" else result for a, result in calls.items()}

    def ping(self, endpoint: TraceEndpoint, address: str, size: int = SMALL) -> responses.PingResult | None:
        return self.pinged.get((endpoint.name, address, size))

    def addresses(self, source: TraceEndpoint, target: TraceEndpoint) -> list[str]:
        """Returns the IP address at which ``source`` should connect directly to ``target``, bypassing any virtual IP.

        The list has one address, or is empty if no such address is known.
        """
        typed, service = self.target.address, self.target.service
        if typed and typed not in virtual(service, [one.network_id for one in service.virtual_ips] if service else ()):
            return [typed]
        if self.target.is_node:
            return list(filter(None, [self.view.address(target.node_id)]))
        return [target.addresses[one.id] for one in self.shared(source, target)[:1]]

    def all_addresses(self, endpoint: TraceEndpoint) -> set[str]:
        """Includes those that Swarm does not report, such as the one on ``docker_gwbridge``."""
        if not endpoint.id:
            return {self.view.address(endpoint.node_id)}
        inside = self.view.containers.get(endpoint.id)
        own = {text.partition("/")[0] for one in (inside.interfaces if inside else ()) for text in one.addresses}
        return {*own, *endpoint.addresses.values(), *endpoint.ipv6.values()} - {LOOPBACK, "::1"}

    def shared(self, source: TraceEndpoint, target: TraceEndpoint) -> list[Network]:
        """Returns the networks that both ``source`` and ``target`` are attached to, except ingress.

        Networks on which DNS returned an address for the target come first.
        """
        answers = (self.lookups.get((source.name, name)) for name in names_of(self.target))
        resolved = {address for one in answers if one is not None for address in one.addresses}

        def resolves_elsewhere(network: Network) -> bool:
            own = [one.addresses.get(network.id) for one in self.target.endpoints]
            return resolved.isdisjoint((*own, *virtual(self.target.service, [network.id])))

        networks = map(self.view.snapshot.networks.get, common(source, target))
        return sorted((one for one in networks if one is not None and not one.ingress), key=resolves_elsewhere)

    @property
    def ingress(self) -> str:
        """The ID of the ingress network."""
        return next((id for id, one in self.view.snapshot.networks.items() if one.ingress), "")

    def sockets_on(self, node_id: str, port: int) -> list[responses.Socket]:
        """Returns the sockets of the node itself, not of its containers, for a port of the tested protocol."""
        sockets = node.sockets if (node := self.view.nodes.get(node_id)) is not None else ()
        return [one for one in sockets if (one.port, one.protocol) == (port, self.protocol)]

    def is_container_port(self, node_id: str, port: int) -> bool:
        """Returns whether Docker holds a node's port for a container, which may not have been listed.

        With ``userland-proxy=false``, dockerd holds it. dockerd also holds services' ports and its own: gossip, and any
        TCP port for its API.
        """
        holders = {one.process for one in self.sockets_on(node_id, port)}
        can_be_dockerds = self.protocol != "udp" or port == GOSSIP_PORT or self.target.service is not None
        return "docker-proxy" in holders or ("dockerd" in holders and not can_be_dockerds)

    def mesh_backends(self) -> list[TraceEndpoint]:
        """Returns the tasks to which the routing mesh forwards the port under test.

        The list is empty if that port is not published in ingress mode.
        """
        service, port = self.target.service, (self.ports[0] if self.ports else 0, self.protocol, "ingress")
        is_mesh = service is not None and any((one.published, one.protocol, one.mode) == port for one in service.ports)
        return [one for one in self.target.backends[:MAX_REPLICAS] if is_mesh and self.ingress in one.addresses]


def common(source: TraceEndpoint, target: TraceEndpoint) -> list[str]:
    """Returns the IDs of the networks that both endpoints are attached to."""
    return [id for id in source.addresses if id in target.addresses]


def virtual(service: Service | None, networks: Collection[str]) -> list[str]:
    if service is None or service.endpoint_mode != "vip":
        return []
    return [one.address.partition("/")[0] for one in service.virtual_ips if one.network_id in networks]


def is_localhost(host: str) -> bool:
    return host in ("localhost", "::1") or within(host, "127.0.0.0/8")


def names_of(end: TraceEnd) -> list[str]:
    """Returns the DNS names of the destination of a connectivity test, such as ``web`` and ``tasks.web``."""
    if end.host or end.is_node:
        return [end.host] if end.host and not is_address(end.host) else []
    own = [end.service.name, f"tasks.{end.service.name}"] if end.service is not None else [end.name]
    return list(dict.fromkeys(filter(None, (end.typed, *own))))


def mesh_of(node: TraceEndpoint) -> TraceEndpoint:
    """Returns the routing mesh's load balancer on a node, as an endpoint from which to run network tests.

    The load balancer is in Docker's ``ingress_sbox`` network namespace.
    """
    return TraceEndpoint(f"ingress on {node.name}", node.node_id, "ingress_sbox")
