"""Finds what seems unused, because no traffic was seen: ports, networks and service dependencies.

An example of an unused dependency is a service that has ``DB_HOST=db`` but was never seen connecting to ``db``.
"""

from __future__ import annotations

from backends.model import Container, Key, Network, Service, Snapshot, Value
from backends.state.grouping import Memo
from backends.state.mentions import mentioned
from backends.state.relations import relations
from backends.state.traffic.flow import Traffic, Via


class UnusedDependency(Value, frozen=True, kw_only=True):
    """A dependency between two services that is configured but has had no traffic.

    For example, ``web`` (``caller``) has ``DB_HOST=db``, but was never seen connecting to ``db`` (``called``).
    """

    caller: Service
    called: Service
    variable: str
    """Where ``caller`` mentions ``called``: the name of an environment variable or label, or the text ``its command``.
    """
    no_shared_network: bool
    """True if the two services share no network and therefore cannot connect."""


class UnusedPort(Value, frozen=True, kw_only=True):
    """Listening port that received no connections."""

    owner: Key
    name: str
    port: int
    protocol: str = "tcp"
    published: bool = False
    """Whether the port is published; ``port`` is then the published port rather than the container port."""
    loopback: bool = False
    """Whether the container listens only on a loopback address, so that nothing outside the container can reach the
    port.
    """


class Unused(Value, frozen=True, kw_only=True):
    """Ports, networks and service dependencies that have had no traffic since monitoring began.

    A service depends on another if its configuration names that service, as in ``DB_HOST=db``.
    """

    dependencies: tuple[UnusedDependency, ...] = ()
    """Dependencies without traffic, starting with those whose two services share no network."""
    ports: tuple[UnusedPort, ...] = ()
    """Listening ports without traffic: loopback-only ports first, then published ones."""
    networks: tuple[Network, ...] = ()


def unused(traffic: Traffic, snapshot: Snapshot) -> Unused:
    """Returns the listening ports, networks and service dependencies that have had no traffic.

    A dependency is a mention of one service in another's configuration, such as ``DB_HOST=db``. The result is cached
    until the traffic, services or networks change.
    """
    if not traffic.since:
        return Unused()
    inputs = (traffic, snapshot.services, snapshot.networks)
    return _UNUSED.get(
        snapshot,
        inputs,
        lambda: Unused(
            dependencies=_unused_dependencies(traffic, snapshot),
            ports=_unused_ports(traffic, snapshot),
            networks=_unused_networks(traffic, snapshot),
        ),
    )


def is_up(service: Service) -> bool:
    """Returns whether a service has running tasks. Also true if the engine did not report task counts."""
    return bool(service.running) or not service.has_counts


def _unused_dependencies(traffic: Traffic, snapshot: Snapshot) -> tuple[UnusedDependency, ...]:
    connected = {(flow.caller.key, flow.called.key) for flow in traffic.flows}
    index, unread = relations(snapshot), _unread(traffic, snapshot)
    dependencies = []
    for caller, called, variable in _REFERENCES.get(snapshot, (snapshot.services,), lambda: _references(snapshot)):
        if {caller.id, called.id} <= unread:
            continue  # neither end is fully monitored, so a connection could have been missed
        if (caller.key, called.key) not in connected and is_up(caller) and is_up(called):
            shared = {n.id for n in index.networks_of(caller) if not n.ingress}
            disjoint = shared.isdisjoint(n.id for n in index.networks_of(called))
            dependencies.append(
                UnusedDependency(caller=caller, called=called, variable=variable, no_shared_network=disjoint)
            )
    return tuple(sorted(dependencies, key=lambda dep: (not dep.no_shared_network, dep.caller.name, dep.called.name)))


def _references(snapshot: Snapshot) -> list[tuple[Service, Service, str]]:
    """Finds where one service's configuration names another service, as in ``DB_HOST=db``.

    Each result is a tuple such as (service ``web``, service ``db``, ``"DB_HOST"``). The last item is the name of the
    environment variable or label, or the text ``its command``.
    """
    services = snapshot.services.values()
    return [
        (service, other.service, other.host.variable) for service in services for other in mentioned(service, snapshot)
    ]


def _unused_ports(traffic: Traffic, snapshot: Snapshot) -> tuple[UnusedPort, ...]:
    called = {(flow.called.key, flow.port, flow.protocol) for flow in traffic.flows}
    external_routes = (Via.MESH, Via.HOST)
    outside = {(flow.called.key, flow.port, flow.protocol) for flow in traffic.flows if flow.via in external_routes}
    unused_ports: dict[tuple[Key, int, str], UnusedPort] = {}
    for listener in traffic.listeners:
        container = snapshot.containers.get(listener.container.id)
        if container is None:
            continue
        owner = _owner(container, snapshot)
        port = (owner.key, listener.port, listener.protocol)
        published = 0
        if isinstance(owner, Service):
            ports = (p for p in owner.ports if (p.target, p.protocol) == port[1:])
            published = next((p.published for p in ports), 0)
        if port not in (outside if published else called):
            unused_ports[port] = UnusedPort(
                owner=owner.key,
                name=owner.name,
                port=published or listener.port,
                protocol=listener.protocol,
                loopback=listener.loopback,
                published=bool(published),
            )
    return tuple(sorted(unused_ports.values(), key=lambda p: (not p.loopback, not p.published, p.name, p.port)))


def _owner(container: Container, snapshot: Snapshot) -> Service | Container:
    return snapshot.services.get(container.service_id) or container


def _unused_networks(traffic: Traffic, snapshot: Snapshot) -> tuple[Network, ...]:
    # Other connections use node-local networks, whose names could be the same as that of a swarm network.
    used = {flow.network for flow in traffic.flows if flow.via in (Via.TASK, Via.VIP, Via.MESH)}
    unread = (snapshot.services[id] for id in _unread(traffic, snapshot) & snapshot.services.keys())
    used |= {network.name for service in unread for network in relations(snapshot).networks_of(service)}
    swarm = (
        network
        for network in snapshot.networks.values()
        if network.is_swarm and not network.config_only and not network.ingress
    )
    return tuple(sorted((network for network in swarm if network.name not in used), key=lambda network: network.name))


def _unread(traffic: Traffic, snapshot: Snapshot) -> set[str]:
    """Returns the IDs of the services that have a task on a node whose network traffic is not being monitored."""
    tasks = (task for id, _ in traffic.missing for task in relations(snapshot).tasks_on(id))
    return {task.service_id for task in tasks if not task.is_over}


_UNUSED: Memo[Unused] = Memo()
_REFERENCES: Memo[list[tuple[Service, Service, str]]] = Memo()
