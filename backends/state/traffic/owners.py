"""Finds which container, service, node or external host an IP address belongs to.

Node-local networks, such as ``bridge``, use the same addresses on every node. A lookup therefore also needs the node on
which the address was seen.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Network, ip_address, ip_network
from typing import NamedTuple

from backends.model import RUNNING, Container, Key, Kind, Network, Service, Snapshot, Task
from backends.model.load import ID_LENGTH
from backends.model.network import LAN_DRIVERS
from backends.state.grouping import Grouping, Memo
from backends.state.ports import PublishedAt
from backends.state.relations import relations
from backends.state.traffic.flow import FlowEndpoint, Via, is_loopback

#: Per-node network for the tasks' outbound traffic and their host-mode ports.
GATEWAY = "docker_gwbridge"
#: Subnets with their networks by node ID; swarm-scoped ones are under the empty ID.
_Subnets = Mapping[str, Sequence[tuple[IPv4Network | IPv6Network, Network]]]


@dataclass(frozen=True, slots=True, eq=False)
class Member:
    """A container or node that owns sockets.

    There is only one instance per container or node, so instances are compared by identity.
    """

    id: str
    """Short container ID; empty for a node."""
    node_id: str
    group: str
    """ID of the container's service or, if there is no service, of the container or node itself."""
    flow_endpoint: FlowEndpoint
    key: Key
    """Key of the container or node. If a container is known only through its task, the task's key."""


class Owner(NamedTuple):
    """The container, node or service that an IP address belongs to. All fields are ``None`` for an external host."""

    member: Member | None = None
    service: Service | None = None
    """The service, if the address is its virtual IP."""
    network: Network | None = None

    @property
    def is_opaque(self) -> bool:
        """Whether the address is on a Docker network but cannot be attributed to a container, node or service.

        This is the case for a load balancer's address, and for an address whose owner is no longer known.
        """
        return self.network is not None and self.member is None and self.service is None


class FlowTarget(NamedTuple):
    flow_endpoint: FlowEndpoint
    group: str
    """ID of the destination's service, or else of its container or node; empty for an external host."""
    port: int
    """Port that the server listens on."""
    via: Via
    network: str
    """Name of the network; empty if unknown."""
    no_listener: bool = False
    """True if the container is not known to listen on ``port``. The connection may then go in the opposite direction,
    with ``port`` as the client's source port.
    """


class Owners:
    """Maps IP addresses and published ports to the containers, services and nodes that own them in one snapshot.

    By default, a task's connections are attributed to its service. Pass ``tasks=True`` to attribute them to the task.
    ``name_of`` is a function that returns the host name of an external address.
    """

    def __init__(self, snapshot: Snapshot, *, tasks: bool = False, name_of: Callable[[str], str] = str) -> None:
        self._snapshot, self._tasks, self._relations = snapshot, tasks, relations(snapshot)
        self._name_of = name_of
        self._subnets = _SUBNETS.get(snapshot, (snapshot.networks,), lambda: _subnets(snapshot.networks.values()))
        self._nodes = {node.address: node.id for node in snapshot.nodes.values() if node.address}
        self._ingress = next((n.name for n in snapshot.networks.values() if n.ingress), "ingress")
        self._ports: dict[tuple[int, str], list[PublishedAt]] = defaultdict(list)
        for port in self._relations.ports:
            self._ports[port.port, port.protocol].append(port)
        #: Ports that nodes forward to containers, as (node ID, service ID or short container ID, container port).
        self.forwarded = {
            (node_id, publication.service_id or publication.container_id[:ID_LENGTH], publication.target)
            for publication in self._relations.ports
            for node_id in publication.node_ids
        }
        self._members: dict[tuple[str, str], Member | None] = {}
        self._owners: dict[tuple[str, str], Owner] = {}

    def member(self, node_id: str, id: str) -> Member | None:
        """Returns the container with short ID ``id`` on the node ``node_id``, or ``None`` if it is unknown.

        If ``id`` is empty, returns the node itself.
        """
        if (node_id, id) not in self._members:
            key = Key(Kind.NODE, node_id)
            node = Member("", node_id, node_id, FlowEndpoint(key=key, name=self._snapshot.node_name(node_id)), key)
            self._members[node_id, id] = self._container(node_id, id) if id else node
        return self._members[node_id, id]

    def outside(self, address: str) -> FlowEndpoint:
        """Returns the ``FlowEndpoint`` for an IP address outside the swarm, with its host name."""
        return FlowEndpoint(name=self._name_of(address), address=address)

    def service(self, service_id: str, name: str = "") -> FlowEndpoint:
        """Returns a service as one end of a connection. ``name`` is shown if the service is not in the snapshot."""
        service = self._snapshot.services.get(service_id)
        return FlowEndpoint(
            key=Key(Kind.SERVICE, service_id), name=service.name if service else name or service_id[:12]
        )

    def _container(self, node_id: str, id: str) -> Member | None:
        container = next(iter(_CONTAINERS.of(self._snapshot, id)), None)
        task = next(iter(_TASKS.of(self._snapshot, id)), None)
        if container:
            key, name, service_id = container.key, container.name or id, container.service_id
            if container.network_mode.startswith("container:"):
                return None  # the sockets belong to another container
        elif task:
            key, name, service_id = task.key, f"container {id}", task.service_id
        else:
            return None
        if task and service_id and self._tasks:
            flow_endpoint = FlowEndpoint(key=task.key, name=self._relations.task_name(task))
        elif container and service_id and self._tasks:
            flow_endpoint = FlowEndpoint(key=key, name=self._relations.short_name(name, container.task_id))
        elif service_id:
            flow_endpoint = self.service(service_id, container.service_name if container else "")
        else:
            flow_endpoint = FlowEndpoint(key=key, name=name)
        return Member(id, node_id, service_id or id, flow_endpoint, key)

    def owner(self, node_id: str, address: str) -> Owner:
        """Returns the container, service or node that has the IP ``address``, as seen from the node ``node_id``.

        The node matters because node-local networks, such as ``bridge``, use the same addresses on every node.
        """
        if (node_id, address) not in self._owners:
            self._owners[node_id, address] = self._owner(node_id, address)
        return self._owners[node_id, address]

    def _owner(self, node_id: str, address: str) -> Owner:
        if is_loopback(address) or address in self._nodes:
            return Owner(self.member(self._nodes.get(address, node_id), ""))
        network = self._network(node_id, address)
        if network is None:
            return Owner()
        is_own = not network.is_swarm and network.driver not in LAN_DRIVERS
        if network.is_swarm:
            for service in _SERVICES.of(self._snapshot, address):
                return Owner(None, service, network)
        holders: list[Container | Task] = [
            c for c in _CONTAINERS.of(self._snapshot, address) if c.node_id == node_id or not is_own
        ]
        holders += _TASKS.of(self._snapshot, address) if network.is_swarm else ()
        for holder in sorted(holders, key=_has_ended):
            if member := self._member_of(holder):
                return Owner(member, None, network)
        if network.driver in LAN_DRIVERS:
            return Owner()
        return Owner(None if network.is_swarm else self.member(node_id, ""), None, network)

    def _network(self, node_id: str, address: str) -> Network | None:
        number = ip_address(address)
        # If the node's own networks are unknown, assume that they match those of the engine that dnet-tui is using.
        own = self._subnets.get(node_id) or self._subnets.get(self._snapshot.node_id, ())
        return next((network for subnet, network in (*own, *self._subnets.get("", ())) if number in subnet), None)

    def _member_of(self, holder: Container | Task) -> Member | None:
        id = holder.container_id if isinstance(holder, Task) else holder.id
        return self.member(holder.node_id, id[:ID_LENGTH]) if id else None

    def called(self, service_id: str, node_id: str = "") -> FlowEndpoint:
        """Returns the task or service to show as the server of a connection to a service.

        If the service has exactly one task, the connection must have gone to that task, so the task is returned.
        Otherwise the service is returned. If ``node_id`` is given, only tasks on that node are considered.
        """
        tasks = [t for t in self._relations.tasks_of(service_id) if not t.is_over and node_id in ("", t.node_id)]
        member = self._member_of(tasks[0]) if len(tasks) == 1 else None
        return member.flow_endpoint if member else self.service(service_id)

    def published(self, node_id: str, port: int, protocol: str) -> FlowTarget | None:
        """Returns the service or container to which a node forwards a published port; ``None`` if not published."""
        for publication in self._ports.get((port, protocol), ()):
            if publication.mode == "ingress":
                return FlowTarget(
                    self.called(publication.service_id),
                    publication.service_id,
                    publication.target,
                    Via.MESH,
                    self._ingress,
                )
            if node_id in publication.node_ids:
                container = self._snapshot.containers.get(publication.container_id)
                containers = (container,) if container else self._relations.containers_of(publication.service_id)
                names = [a.network for c in containers for a in c.networks if not self._is_swarm(a.network_id)]
                member = self._member_of(container) if container else None
                flow_endpoint = member.flow_endpoint if member else self.called(publication.service_id, node_id)
                group = publication.service_id or publication.container_id[:ID_LENGTH]
                return FlowTarget(flow_endpoint, group, publication.target, Via.HOST, names[0] if names else GATEWAY)
        return None

    def _is_swarm(self, network_id: str) -> bool:
        network = self._snapshot.networks.get(network_id)
        return network is None or network.is_swarm

    def callers(self, balancer: Owner, address: str) -> set[Member]:
        """Returns the containers that could be the real client of a connection from a Swarm load balancer.

        The load balancer applies SNAT, which hides the client's IP address. ``address`` is the load balancer's IP
        address.
        """
        if balancer.network is None:
            return set()
        candidates: list[Container | Task] = [*self._relations.containers_in(balancer.network)]
        candidates += self._relations.tasks_in(balancer.network.id)
        # If the network's endpoints have not been fetched, the load balancer could be on any node.
        nodes = {end.node_id for end in balancer.network.endpoints if end.ipv4.partition("/")[0] == address}
        return {
            member
            for candidate in candidates
            if (not nodes or candidate.node_id in nodes) and (member := self._member_of(candidate))
        }


def _subnets(networks: Iterable[Network]) -> _Subnets:
    by_node: dict[str, list[tuple[IPv4Network | IPv6Network, Network]]] = defaultdict(list)
    for network in networks:
        for text in network.subnets:
            try:
                by_node[network.node_id].append((ip_network(text, strict=False), network))
            except ValueError:
                continue
    return by_node


def _has_ended(holder: Container | Task) -> bool:
    return holder.is_over if isinstance(holder, Task) else holder.state not in RUNNING


def _names_of_container(container: Container) -> Iterable[str]:
    """Returns the strings by which a container can be looked up: its short ID and its IP addresses."""
    return (container.id[:ID_LENGTH], *(a for n in container.networks for a in (n.ipv4, n.ipv6) if a))


def _names_of_task(task: Task) -> Iterable[str]:
    if not task.container_id:
        return ()  # it has an address, but no container yet
    return {task.container_id[:ID_LENGTH], *(a.partition("/")[0] for n in task.networks for a in n.addresses)}


_CONTAINERS: Grouping[Container] = Grouping(
    "containers", _names_of_container, lambda c: (_has_ended(c), -(c.created or 0.0))
)
_TASKS: Grouping[Task] = Grouping("tasks", _names_of_task, lambda t: (t.is_over, -(t.created or 0.0)))
_SERVICES: Grouping[Service] = Grouping(
    "services", lambda s: {v.address.partition("/")[0] for v in s.virtual_ips}, lambda s: s.name
)
_SUBNETS: Memo[_Subnets] = Memo()
