"""Finds the services, tasks and containers that use a network, and the impact of disconnecting each. Does no I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from msgspec.structs import replace as changed

from backends.model import RUNNING, Container, Key, Kind, Network, Service, Snapshot, Task
from backends.state.relations import relations
from backends.util import quoting
from backends.util.wording import listing, plural

#: Networks that every engine has and that cannot be created or removed.
PREDEFINED = frozenset({"host", "none", "bridge", "default", "null"})
#: The bridge that gives containers on overlays external access; each swarm node creates its own.
GATEWAY = "docker_gwbridge"


class UsageKind(StrEnum):
    SERVICE = "service"
    TASK = "task"
    CONTAINER = "container"
    STOPPED = "stopped"
    """A stopped container, which needs the network to start again."""
    STALE = "stale"
    """An endpoint whose container no longer exists."""
    BALANCER = "balancer"
    NETWORK = "network"
    """A network created from this config-only network."""


@dataclass(frozen=True, slots=True)
class NetworkUser:
    """Something that uses a Docker network, such as a service, a task or a container."""

    kind: UsageKind
    name: str
    key: Key | None = None
    """Identifies the service, container or other Docker object that uses the network. ``None`` for stale endpoints and
    load balancers, which are not Docker objects.
    """
    node_id: str = ""
    node: str = ""
    """The hostname of the node. A network's load balancers share one entry, which has a count such as ``3 nodes``
    instead.
    """
    address: str = ""
    """The IP address on the network, for display: ``10.0.9.5`` for a container, ``10.0.9.2 vip`` for a service."""
    cost: str = ""
    """Tells the user what happens if this object is disconnected from the network, such as ``2 tasks restart``. Empty
    if the object does not have to be disconnected before the network is removed.
    """
    line: str = ""
    """The docker command that disconnects this object from the network; empty if there is none."""


def network_users(network: Network, snapshot: Snapshot) -> tuple[NetworkUser, ...]:
    """Returns everything that uses a network.

    Services come first, sorted by name, each followed by its tasks. Then come containers, stale endpoints and load
    balancers.
    """
    return (*_services(network, snapshot), *_containers(network, snapshot), *_rest(network, snapshot))


def summarize_users(users: Sequence[NetworkUser]) -> str:
    """Counts the objects that use a network, as in ``2 services and 1 container``; empty if it is unused."""
    counts = Counter[UsageKind](UsageKind.CONTAINER if user.kind is UsageKind.STOPPED else user.kind for user in users)
    kinds = (UsageKind.SERVICE, UsageKind.CONTAINER, UsageKind.STALE, UsageKind.NETWORK)
    parts = [plural(counts[k], "stale endpoint" if k is UsageKind.STALE else k.value) for k in kinds if counts[k]]
    return " and ".join((", ".join(parts[:-1]), parts[-1])) if len(parts) > 1 else "".join(parts)


def seen_from(snapshot: Snapshot, node_id: str) -> Snapshot:
    """Returns a copy of the snapshot that looks as if dnet-tui were connected to the node ``node_id``.

    This affects lookups by name. For example, every node has a network called ``bridge``. In the copy, that name refers
    to the network on ``node_id``.
    """
    if node_id in ("", snapshot.node_id) or snapshot.engine is None:
        return snapshot
    node = snapshot.nodes.get(node_id)
    engine_info = snapshot.engines.get(node_id)
    if engine_info is not None and engine_info.swarm.node_id == node_id:
        return replace(snapshot, engine=engine_info)
    membership = changed(
        snapshot.engine.swarm, node_id=node_id, control_available=node is not None and node.role == "manager"
    )
    return replace(snapshot, engine=changed(snapshot.engine, name=snapshot.node_name(node_id), swarm=membership))


def name_of(network: Network, snapshot: Snapshot) -> str:
    """Returns how to refer to a network in a docker command: by name, or by ID if the name is ambiguous.

    Local networks on different nodes can share a name without being ambiguous.
    """
    alike = [n for n in snapshot.networks.values() if n.name == network.name and n.id != network.id]
    near = [n for n in alike if network.is_swarm or n.is_swarm or n.node_id == network.node_id]
    return network.id if near else network.name


def _services(network: Network, snapshot: Snapshot) -> Iterator[NetworkUser]:
    index = relations(snapshot)
    tasks = [t for t in index.tasks_in(network.id) if not t.is_over and t.service_id]
    for service in index.services_on(network):
        own = [t for t in tasks if t.service_id == service.id]
        vip = next((v.address for v in service.virtual_ips if v.network_id == network.id), "")
        line = quoting.join(["docker", "service", "update", "--network-rm", network.name, service.name])
        count = len(own) or service.running
        cost = f"{plural(count, 'task')} restart{'s' if count == 1 else ''}"
        if network.ingress:
            line, cost = "", "its published ports go through it"
        yield NetworkUser(
            UsageKind.SERVICE,
            service.name,
            service.key,
            address=f"{_bare(vip)} vip" if vip else "",
            cost=cost,
            line=line,
        )
        yield from (_task(task, network, snapshot) for task in own)


def _task(task: Task, network: Network, snapshot: Snapshot) -> NetworkUser:
    addresses = [a for n in task.networks if n.network_id == network.id for a in n.addresses]
    return NetworkUser(
        UsageKind.TASK,
        relations(snapshot).task_name(task),
        task.key,
        task.node_id,
        snapshot.node_name(task.node_id),
        _bare(addresses[0]) if addresses else "",
    )


def _containers(network: Network, snapshot: Snapshot) -> Iterator[NetworkUser]:
    for container in relations(snapshot).containers_in(network):
        if container.task_id:
            continue  # listed with its service; a past task's container never starts again
        attached = relations(snapshot).attachment(container, network)
        running = container.state in RUNNING
        yield NetworkUser(
            UsageKind.CONTAINER if running else UsageKind.STOPPED,
            container.name,
            container.key,
            container.node_id,
            snapshot.node_name(container.node_id),
            _bare(attached.ipv4 or attached.ipv6) if attached else "",
            "it keeps running" if running else "it stays stopped, and loses this network",
            quoting.join(["docker", "network", "disconnect", network.name, container.name]),
        )


def _rest(network: Network, snapshot: Snapshot) -> Iterator[NetworkUser]:
    listed_ids = {c.id for c in relations(snapshot).containers_in(network)}
    listed_ids |= {t.container_id for t in relations(snapshot).tasks_in(network.id)}
    balancers = []
    for endpoint in network.endpoints:
        if endpoint.container_id in listed_ids and endpoint.container_id:
            continue
        # Load balancers and the routing mesh's sandbox have no container, but they are not stale: disconnecting the
        # sandbox would break the node's published ports.
        if endpoint.container_id.endswith("-sbox") or (not endpoint.container_id and endpoint.name.startswith("lb-")):
            balancers.append(endpoint)
            continue
        if endpoint.container_id and not _is_stale(endpoint.container_id, endpoint.node_id, snapshot):
            continue
        yield NetworkUser(
            UsageKind.STALE,
            endpoint.name,
            None,
            endpoint.node_id,
            snapshot.node_name(endpoint.node_id),
            _bare(endpoint.ipv4 or endpoint.ipv6),
            "safe to remove: its container is gone",
            quoting.join(["docker", "network", "disconnect", "--force", network.name, endpoint.name]),
        )
    for other in snapshot.networks.values():
        if network.config_only and other.config_from == network.name and other.node_id in ("", network.node_id):
            node_name = snapshot.node_name(other.node_id)
            yield NetworkUser(
                UsageKind.NETWORK, other.name, other.key, other.node_id, node_name, cost="remove it first"
            )
    if balancers:
        nodes = {b.node_id for b in balancers}
        short = " ".join(f".{_bare(b.ipv4).rpartition('.')[2]}" for b in balancers[:4] if b.ipv4)
        yield NetworkUser(UsageKind.BALANCER, balancers[0].name, node=plural(len(nodes), "node"), address=short)


def _is_stale(container_id: str, node_id: str, snapshot: Snapshot) -> bool:
    """Returns whether a network endpoint belongs to a container that no longer exists.

    False if the node's containers have not been fetched, since the answer is then unknown.
    """
    listed = (Kind.CONTAINER, node_id) in snapshot.listed_on
    return listed and container_id not in snapshot.containers and not container_id.startswith("lb-")


def lost_connections(network: Network, snapshot: Snapshot) -> tuple[str, ...]:
    """Describes which services could no longer reach each other without the network."""
    index = relations(snapshot)
    names = sorted(
        service.name
        for service in index.services_on(network)
        if any(all(n.id == network.id for n in peer.networks) for peer in index.reaches(service))
    )
    lines = [f"{listing(names, 3)} would lose connections that exist over this network only."] if names else []
    if network.ingress:
        lines.append("Ports published through the routing mesh stop responding on every node.")
    return tuple(lines)


def _bare(address: str) -> str:
    return address.partition("/")[0]


def users_of(network: Network, snapshot: Snapshot) -> tuple[tuple[Service, ...], tuple[Container, ...]]:
    """Returns the services and standalone containers (including stopped ones) on the network."""
    users = relations(snapshot).users(network.key)
    return users.services, tuple(c for c in users.containers if not c.task_id)
