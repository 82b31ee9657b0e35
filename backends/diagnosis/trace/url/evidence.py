"""The raw results of testing a URL, and functions that find the node, service or container behind an IP address."""

from __future__ import annotations

from dataclasses import dataclass, field

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.diagnosis.fix import NO_FIX, Fix
from backends.diagnosis.proxy.matching import chosen_route
from backends.diagnosis.proxy.model import CADDY, ProxyRoute, ReverseProxy
from backends.diagnosis.proxy.rules import RoutedRequest
from backends.diagnosis.trace.ends import TraceEnd, TraceEndpoint
from backends.diagnosis.trace.owners import owner_of
from backends.diagnosis.trace.report import TraceReport
from backends.diagnosis.trace.url.address import TracedUrl
from backends.diagnosis.trace.url.http import lacks_tls, refuses_name
from backends.model import Key, Kind, Network, PublishedPort, Snapshot
from backends.nodes.probe.probes import NodeAccess
from backends.nodes.probe.responses import ConnectResult, LookupResult, NodeNetState
from backends.nodes.probe.web import Forwarding, WebResponse
from backends.state.relations import relations


@dataclass(frozen=True, slots=True)
class AddressUser:
    """The service or standalone container that an IP address belongs to, and the network that the address is on."""

    key: Key
    network: Network | None


@dataclass(slots=True)
class UrlEvidence:
    """Raw results of testing a URL. The result of a test that did not run is ``None`` or empty."""

    snapshot: Snapshot
    url: TracedUrl
    client: TraceEndpoint
    access: tuple[NodeAccess, ...] = ()
    lookup: LookupResult | None = None
    addresses: tuple[str, ...] = ()
    nodes: dict[str, str] = field(default_factory=dict)
    """Node IDs by address."""
    connected: dict[str, str] = field(default_factory=dict)
    """The result of connecting from the client to the URL's port, by address."""
    outside: str = ""
    """The IP address that the URL's host resolves to, if it is outside the swarm, such as a CDN's; otherwise empty."""
    outside_response: WebResponse | None = None
    entry: str = ""
    """The IP address of the swarm node or container to which the test request is sent."""
    response: WebResponse | None = None
    front: TraceEnd | None = None
    """The service or container that receives the request first: a reverse proxy, or the web server itself."""
    front_port: int = 0
    proxy: ReverseProxy | None = None
    """Set if ``front`` is a reverse proxy whose routes dnet-tui can read, such as Traefik."""
    unpublished: ProxyRoute | None = None
    """A proxy route that would serve the URL if the proxy published the URL's port. Set only if nothing publishes it.
    """
    stopped_proxy: NetworkFault | None = None
    """Set if a proxy has a route for the URL's host, but is a container that does not run."""
    routes: list[ProxyRoute] = field(default_factory=list)
    forwardings: dict[str, Forwarding] = field(default_factory=dict)
    """What a packet capture showed in each proxy container, by name: whether it got the request and where it sent it.
    """
    node_states: dict[str, NodeNetState] = field(default_factory=dict)
    """Network state of the nodes that the request passed through, by node ID.

    Read only if the response may have come from the wrong server, to look for a NAT rule that redirected the request.
    """
    sender: TraceEndpoint | None = None
    """The proxy container that handled the request; if that is unknown, the first one that can be inspected."""
    dialled: ConnectResult | None = None
    """The connection that the proxy container opened, or tried to open, to forward the request to its backend."""
    backend: TraceEnd | None = None
    backend_port: int = 0
    backend_connections: dict[tuple[str, str], ConnectResult] = field(default_factory=dict)
    """Results of test connections from the proxy to the backend, by (proxy container name, backend container name)."""
    backend_response: WebResponse | None = None
    """The response when the same request is sent directly to the backend, from the proxy's network namespace."""
    backend_uses_tls: bool = False
    """True if the backend completed a TLS handshake on the port on which a plain request failed."""
    to_front: TraceReport | None = None
    to_backend: TraceReport | None = None
    log: tuple[str, ...] = ()
    """Recent error lines from the log of the proxy or web server (``front``)."""
    startup_log: tuple[str, ...] = ()
    """Error lines from the start of the proxy's log. Read only if there is a problem with the certificate."""

    @property
    def request(self) -> RoutedRequest:
        return RoutedRequest(self.url.host, self.url.path, self.url.query, self.url.tls, self.front_port)

    @property
    def route(self) -> ProxyRoute | None:
        """The reverse proxy route that matches the URL, according to its labels and files.

        ``None`` if no route matches, or if a packet capture showed that the proxy sent the request to a different
        service.
        """
        route = chosen_route(self.routes, self.request)
        if route is not None and route.backend is not None and self.forwarding.address:
            owner = address_user(self.snapshot, self.forwarding.address, self.sender)
            return route if owner is None or owner.key == route.backend.key else None
        return route

    @property
    def is_direct(self) -> bool:
        """True if the request goes to a container's own address or a virtual IP, and needs no published port."""
        return bool(self.entry) and self.entry not in self.nodes

    @property
    def mesh_port(self) -> PublishedPort | None:
        """The port through which the request enters the routing mesh, if it does."""
        service = self.front.service if self.front is not None and not self.is_direct else None
        ports, wanted = service.ports if service is not None else (), (self.url.port, "tcp", "ingress")
        return next((one for one in ports if (one.published, one.protocol, one.mode) == wanted), None)

    @property
    def forwarding(self) -> Forwarding:
        return next((one for one in self.forwardings.values() if one.address), Forwarding())

    @property
    def watched(self) -> bool:
        """True if a packet capture ran in every container of the URL's reverse proxy or web server during the test."""
        return self.front is not None and 0 < len(self.forwardings) == len(self.front.endpoints)

    @property
    def is_unconfirmed(self) -> bool:
        """True if the response to the test request may have come from the wrong server.

        That is the case if no packet capture showed the request arriving at the URL's reverse proxy or web server.
        """
        response = self.response
        if (
            self.front is None
            or response is None
            or any(one.received or one.address for one in self.forwardings.values())
        ):
            return False
        return bool(response.status or response.certificate or refuses_name(response) or lacks_tls(response))

    @property
    def passed_nodes(self) -> tuple[str, ...]:
        """The IDs of the nodes whose NAT rules apply to the test request.

        The client's node comes first, then the node that the request is sent to.
        """
        return tuple(dict.fromkeys((self.client.node_id, self.nodes[self.entry]))) if self.entry in self.nodes else ()

    @property
    def is_empty_page(self) -> bool:
        """True if Caddy sent an empty 200 response without forwarding the request, as it does when no directive
        matches.
        """
        is_own = self.proxy is not None and self.proxy.kind == CADDY and self.watched and not self.forwarding.address
        return is_own and self.response is not None and (self.response.status, self.response.received) == (200, 0)

    @property
    def front_name(self) -> str:
        return self.front.name if self.front is not None else self.place(self.entry)

    def place(self, address: str) -> str:
        """Returns the name of the node that has the IP ``address``, or the address itself if no node has it."""
        if (node_id := self.nodes.get(address)) is None:
            return address
        return relations(self.snapshot).node_names.get(node_id) or self.snapshot.node_name(node_id) or "this machine"

    def fault(self, cause: FaultCause, message: str, *details: str, fix: Fix = NO_FIX, status: int = 0) -> NetworkFault:
        where = FaultLocation("", self.client.name, self.url.host)
        return NetworkFault(cause, message, where, fix, tuple(filter(None, details)), http_status=status)


def node_addresses(snapshot: Snapshot) -> dict[str, str]:
    """Returns ``{IP address: node ID}`` for the swarm's nodes. The node that dnet-tui is connected to comes first."""
    addresses = {} if snapshot.nodes else {"127.0.0.1": snapshot.node_id}
    for node in sorted(
        snapshot.nodes.values(), key=lambda one: (one.id != snapshot.node_id, one.state != "ready", one.name)
    ):
        engine = snapshot.engine if node.id == snapshot.node_id else snapshot.engines.get(node.id)
        address = (engine.swarm.node_addr if engine is not None else "") or node.address
        if address not in ("", "0.0.0.0"):
            addresses.setdefault(address, node.id)
    return addresses


def publisher(snapshot: Snapshot, port: int, node_id: str | None) -> tuple[Key, int] | None:
    """Finds the service or container that publishes a TCP port on the node ``node_id``.

    Returns (key of the service or container, container port), or ``None`` if the port is not published. With
    ``node_id=None``, all nodes are searched.
    """
    for published in relations(snapshot).ports:
        is_there = node_id is None or not published.node_ids or node_id in published.node_ids
        if (published.port, published.protocol) == (port, "tcp") and is_there:
            kind = Kind.SERVICE if published.service_id else Kind.CONTAINER
            return Key(kind, published.service_id or published.container_id), published.target
    return None


def address_user(snapshot: Snapshot, address: str, seen_from: TraceEndpoint | None) -> AddressUser | None:
    """Returns the service or container that has the IP address ``address``, or ``None`` if that is unknown.

    The same address can exist in several networks, so it is looked up from the viewpoint of the client container
    ``seen_from``.
    """
    if seen_from is None:
        return None
    owner = owner_of(snapshot, address, seen_from)
    if owner is None or owner.key.kind is Kind.NODE or owner.node_id not in ("", seen_from.node_id):
        return None
    task = snapshot.tasks.get(owner.key.id)
    key = Key(Kind.SERVICE, task.service_id) if task is not None and task.service_id in snapshot.services else owner.key
    return AddressUser(key, snapshot.networks.get(owner.network_id))
