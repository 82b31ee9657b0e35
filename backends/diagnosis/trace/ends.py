"""The source and the destination of a connectivity trace: containers, nodes, or an external address."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from backends.model import RUNNING, Attachment, Container, Key, Kind, Network, Service, Snapshot, Task
from backends.state.relations import relations

#: Networks that assign no addresses. On ``host``, containers use their node's address.
_HOST, _NONE = "host", "none"
#: States of tasks that their node has accepted but that are not running yet.
STARTING_STATES = ("preparing", "starting")


@dataclass(frozen=True, slots=True)
class TraceEndpoint:
    """A container or node that sends or receives packets in a connectivity trace."""

    name: str
    node_id: str
    id: str = ""
    """ID of the container; empty for the node itself."""
    addresses: Mapping[str, str] = field(default_factory=dict)
    """Addresses by network ID: IPv4, or else IPv6."""
    ipv6: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class TraceEnd:
    """One end of a network trace: its source or its target, as the user specified it."""

    name: str
    key: Key | None = None
    endpoints: tuple[TraceEndpoint, ...] = ()
    """The running containers or nodes that make up this source or target."""
    service: Service | None = None
    """The service being traced, if any. For a port on a node, the service that publishes the port."""
    networks: tuple[Network, ...] = ()
    """Networks that the source or target is attached to, or will be once it runs, excluding ingress."""
    host: str = ""
    """Host name or IP address of a target outside the swarm."""
    backends: tuple[TraceEndpoint, ...] = ()
    """If the target is a published port on a node, the containers that the port forwards to."""
    typed: str = ""
    """The DNS name that the user typed for the target, such as an alias; empty for the object's own name."""
    address: str = ""
    """If set, only this IP address of the target is tested. Otherwise all addresses that the source can use are."""

    @property
    def is_replica(self) -> bool:
        """True if this end of a connectivity test is one replica of a service, rather than the whole service."""
        return self.service is not None and self.key != self.service.key

    @property
    def is_node(self) -> bool:
        """True if this source or destination of a connectivity test uses a node's own network stack.

        That is the case for a node, and for a container or service on the ``host`` network.
        """
        return bool(self.endpoints) and not any(endpoint.id for endpoint in self.endpoints)


def end_of(snapshot: Snapshot, key: Key) -> TraceEnd:
    """Builds the source or destination of a connectivity trace from a node, service, task or container.

    Raises ``LookupError`` with a message for the user if the object ``key`` no longer exists.
    """
    index = relations(snapshot)
    if key.id not in getattr(snapshot, f"{key.kind.value}s"):
        raise LookupError(f"The {key.kind.value} no longer exists.")
    if key.kind is Kind.NODE:
        name = index.node_names[key.id]
        return TraceEnd(name, key, (_of_node(snapshot, name, key.id),))
    if key.kind is Kind.SERVICE:
        service = snapshot.services[key.id]
        running = [task for task in index.tasks_of(key.id) if _runs(task)]
        networks = tuple(filter(_has_addresses, index.networks_of(service)))
        return TraceEnd(
            service.name, key, _distinct([task_endpoint(snapshot, task) for task in running]), service, networks
        )
    if key.kind is Kind.TASK:
        task = snapshot.tasks[key.id]
        endpoints = (task_endpoint(snapshot, task),) if task.state == "running" and task.container_id else ()
        task_networks = [snapshot.networks.get(one.network_id) for one in task.networks]
        networks = tuple(network for network in task_networks if network is not None and _has_addresses(network))
        return TraceEnd(index.task_name(task), key, endpoints, snapshot.services.get(task.service_id), networks)
    container = snapshot.containers[key.id]
    if container.task_id in snapshot.tasks:
        return replace(end_of(snapshot, Key(Kind.TASK, container.task_id)), key=key)
    # It may share another container's namespace, as sidecars do.
    owner = snapshot.containers.get(container.network_mode.removeprefix("container:"), container)
    attached = _networks_of(snapshot, owner)
    ipv6 = {network.id: one.ipv6.partition("/")[0] for network, one in attached if one.ipv6}
    addresses = {network.id: one.ipv4.partition("/")[0] for network, one in attached if one.ipv4}
    endpoint = TraceEndpoint(container.name, container.node_id, container.id, ipv6 | addresses, ipv6)
    if owner.network_mode == _HOST:
        endpoint = _of_node(snapshot, container.name, container.node_id)
    endpoints = (endpoint,) if container.state in RUNNING else ()
    return TraceEnd(container.name, key, endpoints, None, tuple(network for network, _ in attached))


def published(snapshot: Snapshot, node_id: str, port: int, protocol: str) -> TraceEnd:
    """Returns a published port as the destination of a connectivity test.

    An empty ``node_id`` means every ready node that publishes the port.
    """
    ports = [item for item in relations(snapshot).ports if (item.port, item.protocol) == (port, protocol)]
    nodes = [node_id]
    if not node_id:
        publishing_nodes = {id for item in ports for id in item.node_ids}
        ready = (node.id for node in sorted(snapshot.nodes.values(), key=lambda one: one.name) if node.state == "ready")
        nodes = [id for id in ready if not publishing_nodes or id in publishing_nodes]
    if not snapshot.nodes:
        raise LookupError("Tracing published ports requires a swarm, and this engine is not in one.")
    if not nodes:
        raise LookupError(f"No node that publishes port {port} is up.")
    ends = [end_of(snapshot, Key(Kind.NODE, id)) for id in nodes]
    end = replace(
        ends[0], name=ends[0].name if node_id else "every node", endpoints=tuple(item.endpoints[0] for item in ends)
    )
    for item in ports:
        if not item.node_ids or set(nodes) & set(item.node_ids):
            key = Key(Kind.SERVICE, item.service_id) if item.service_id else Key(Kind.CONTAINER, item.container_id)
            endpoints = end_of(snapshot, key).endpoints
            backends = tuple(one for one in endpoints if item.mode == "ingress" or one.node_id in nodes)
            networks = tuple(network for network in snapshot.networks.values() if network.ingress)
            return replace(end, backends=backends, service=snapshot.services.get(item.service_id), networks=networks)
    return end


def last_failed(snapshot: Snapshot, service: Service) -> Task | None:
    """Returns the task of a service that failed most recently. A task that exited with 0 counts as failed too."""
    tasks = (one for one in relations(snapshot).tasks_of(service.id) if one.error or one.state == "complete")
    return max(tasks, key=lambda one: one.since or 0, default=None)


def _distinct(endpoints: list[TraceEndpoint]) -> tuple[TraceEndpoint, ...]:
    """Gives the containers in a connectivity test unique names, by appending the node ID to duplicate names.

    Duplicates occur when a global service runs on two nodes that have the same hostname.
    """
    count = Counter(one.name for one in endpoints)
    return tuple(
        one if count[one.name] == 1 else replace(one, name=f"{one.name} ({one.node_id[:12]})") for one in endpoints
    )


def _has_addresses(network: Network) -> bool:
    return not network.ingress and network.name not in (_HOST, _NONE)


def _runs(task: Task) -> bool:
    return task.is_up and bool(task.container_id)


def task_endpoint(snapshot: Snapshot, task: Task) -> TraceEndpoint:
    name = relations(snapshot).task_name(task)
    if any(one.network_name == _HOST for one in task.networks):
        return _of_node(snapshot, name, task.node_id)
    # The swarm does not know addresses assigned by a node-local driver such as macvlan.
    addresses = {one.network_id: "".join(one.addresses[:1]).partition("/")[0] for one in task.networks}
    ipv6 = {one.network_id: text.partition("/")[0] for one in task.networks for text in one.addresses if ":" in text}
    return TraceEndpoint(name, task.node_id, task.container_id, addresses, ipv6)


def _of_node(snapshot: Snapshot, name: str, node_id: str) -> TraceEndpoint:
    """Returns the ``TraceEndpoint`` for a node, or for a container that runs on it with ``--network host``."""
    bridges = [one for one in snapshot.networks.values() if one.driver == "bridge" and one.node_id == node_id]
    addresses = {one.id: one.ipam.configs[0].gateway or one.subnets[0] for one in bridges if one.subnets}
    return TraceEndpoint(name, node_id, "", addresses)


def _networks_of(snapshot: Snapshot, container: Container) -> list[tuple[Network, Attachment]]:
    """Returns (network, the container's attachment to it) for each network that gives the container an address.

    A network whose ID is unknown is looked up by name, among the swarm's networks and those of the container's node.
    """
    attached = []
    for attachment in container.networks:
        named = (n for n in snapshot.networks.values() if n.name == attachment.network)
        visible = (n for n in named if n.node_id in ("", container.node_id))
        network = snapshot.networks.get(attachment.network_id) or next(visible, None)
        if network is not None and _has_addresses(network):
            attached.append((network, attachment))
    return attached
