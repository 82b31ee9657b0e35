"""Finds the service, task, container or node that an IP address or a Docker DNS name belongs to."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from backends.change.network.subnets import read_address
from backends.diagnosis.faults.moving import COMPOSE_SERVICE
from backends.diagnosis.trace.ends import TraceEndpoint
from backends.model import RUNNING, Container, Key, Kind, Network, Snapshot, Task
from backends.model.ip_routes import KnownRoutes, NodeRoutes
from backends.state.relations import relations

TASKS = "tasks."
#: Networks without DNS for containers.
_NO_DNS = ("bridge", "host", "none")
#: Prefixes of the interfaces that Docker creates on every node, often with the same address.
_DOCKER_BRIDGES = ("docker", "br-")


@dataclass(frozen=True, slots=True)
class AddressOwner:
    """The service (for a virtual IP), task, container or node that has an address."""

    key: Key
    network_id: str = ""
    node_id: str = ""
    """The only node on which the address is valid, as for a bridge network; empty if it is valid on all nodes."""


@dataclass(frozen=True, slots=True)
class DnsName:
    """A name that Docker's DNS server has for a service or a standalone container on one network."""

    name: str
    key: Key
    owner: str
    """The name of the service or container."""
    network: Network

    @property
    def spellings(self) -> tuple[str, ...]:
        """All the forms in which a container can look up this DNS name, in lower case.

        These are ``NAME`` and ``NAME.NETWORK``. A service also has ``tasks.NAME`` and ``tasks.NAME.NETWORK``.
        """
        forms = (self.name.lower(), f"{self.name}.{self.network.name}".lower())
        return (*forms, *(TASKS + form for form in forms if self.key.kind is Kind.SERVICE))


def canonical(name: str) -> str:
    """Normalizes a DNS name for comparison: lower case, without a trailing dot."""
    return name.lower().removesuffix(".")


def owner_of(snapshot: Snapshot, address: str, client: TraceEndpoint) -> AddressOwner | None:
    """Returns the service, task, container or node that ``client`` would reach at the given IP address.

    An address can have several owners, because bridge addresses such as 172.17.0.2 repeat on every node. Owners on the
    client's own networks are preferred, then nodes, then containers on the client's node.

    Returns ``None`` if no owner is known. Also returns ``None`` if there are several owners and all are on the bridges
    of other nodes.
    """

    def distance(owner: AddressOwner) -> int:
        if owner.node_id not in ("", client.node_id):
            return 4
        if owner.key.kind is Kind.NODE:
            return 1
        return 0 if owner.network_id in client.addresses else 2 if owner.node_id else 3

    owners = sorted(dict.fromkeys(_owners(snapshot, address, client.node_id)), key=distance)
    return owners[0] if owners and (distance(owners[0]) < 4 or len(owners) == 1) else None


def _owners(snapshot: Snapshot, address: str, client_node: str) -> Iterator[AddressOwner]:
    for node in snapshot.nodes.values():
        if _is(address, node.address) and node.state != "down":
            yield AddressOwner(node.key)
    for network in snapshot.networks.values():
        is_local_bridge = (
            network.driver == "bridge" and network.node_id == client_node and client_node in snapshot.nodes
        )
        if is_local_bridge and any(_is(address, config.gateway) for config in network.ipam.configs):
            yield AddressOwner(Key(Kind.NODE, client_node), network.id, client_node)
    for service in snapshot.services.values():
        yield from (
            AddressOwner(service.key, vip.network_id) for vip in service.virtual_ips if _is(address, vip.address)
        )
    for task in snapshot.tasks.values():
        if not task.is_over:
            yield from (AddressOwner(task.key, id) for id in _networks_with(task, address))
    for container in snapshot.containers.values():
        for attached in container.networks if container.state in RUNNING else ():
            if _is(address, attached.ipv4) or _is(address, attached.ipv6):
                key = Key(Kind.TASK, container.task_id) if container.task_id in snapshot.tasks else container.key
                attached_network = snapshot.networks.get(attached.network_id)
                is_local = attached_network is None or attached_network.driver == "bridge"
                yield AddressOwner(key, attached.network_id, container.node_id if is_local else "")


def node_with(routes: KnownRoutes, address: str, client: TraceEndpoint) -> str:
    """Returns the ID of the node that has the given IP address on one of its interfaces, or ``""`` if no node has.

    ``client`` is the container or node that connects to the address. If several nodes have the address, only the
    client's own node can be the result.
    """

    def has_address(machine: NodeRoutes) -> bool:
        names = [link.name for link in machine.interfaces if any(_is(address, text) for text in link.addresses)]
        if machine.node_id != client.node_id and any(name.startswith(_DOCKER_BRIDGES) for name in names):
            return False
        return bool(names) or any(_is(address, text) for text in machine.addresses)

    ids = {machine.node_id for machine in routes.machines if has_address(machine)}
    return client.node_id if client.node_id in ids else ids.pop() if len(ids) == 1 else ""


def past_owner(snapshot: Snapshot, address: str, client: TraceEndpoint) -> Task | None:
    """Returns the most recently stopped task that had the given IP address.

    ``client`` is the container or node that connects to the address. Only its networks are searched.
    """
    ended = (task for task in snapshot.tasks.values() if task.is_over)
    owners = (task for task in ended if client.addresses.keys() & _networks_with(task, address))
    return max(owners, key=lambda task: task.since or 0.0, default=None)


def _networks_with(task: Task, address: str) -> list[str]:
    return [one.network_id for one in task.networks if any(_is(address, text) for text in one.addresses)]


def _is(address: str, text: str) -> bool:
    """Returns whether two IP addresses are equal, even if they use different IPv6 notations.

    ``text`` may have a prefix length, as in ``10.0.0.5/24``, which is ignored.
    """
    text = text.partition("/")[0]
    return text == address or (":" in text and ":" in address and read_address(text) == read_address(address))


def group_of(snapshot: Snapshot, key: Key) -> tuple[str, str]:
    """Returns (ID, name) of the Swarm or Compose service that a task or container belongs to.

    For a container that belongs to no service, returns the container's own ID and name.
    """
    service_id = snapshot.tasks[key.id].service_id if key.kind is Kind.TASK else key.id
    if (service := snapshot.services.get(service_id)) is not None:
        return service.id, service.name
    container = snapshot.containers.get(key.id, Container(id=key.id, name=key.id[:12]))
    if container.project and (name := container.labels.get(COMPOSE_SERVICE)):
        return f"{container.project}/{name}", f"{container.project}-{name}"
    return container.id, container.name


def dns_names(snapshot: Snapshot) -> Iterator[DnsName]:
    """Yields the names and aliases of all services and standalone containers, whether or not they are running."""
    index = relations(snapshot)
    for network in snapshot.networks.values():
        if network.ingress or network.name in _NO_DNS:
            continue
        for service in index.services_on(network):
            aliases = (
                name for one in service.networks if one.target in (network.id, network.name) for name in one.aliases
            )
            for name in dict.fromkeys((service.name, *aliases)):
                yield DnsName(name, service.key, service.name, network)
        for container in index.containers_in(network):
            if (attached := index.attachment(container, network)) is not None and not container.task_id:
                # Most engines list no aliases. Compose always adds the service's name as one.
                names = (container.name, *attached.aliases, container.labels.get(COMPOSE_SERVICE, ""))
                for name in dict.fromkeys(filter(None, names)):
                    yield DnsName(name, container.key, container.name, network)


def named(snapshot: Snapshot, name: str) -> list[DnsName]:
    """Returns the services and containers that Docker's DNS knows by ``name``, with one entry per network."""
    wanted = canonical(name)
    return [one for one in dns_names(snapshot) if wanted in one.spellings]
