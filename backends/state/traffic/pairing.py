"""Works out who talks to whom, by matching the client and server socket of each connection.

Sockets are matched by the client's source port, which virtual IPs and the routing mesh preserve.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field
from itertools import chain
from typing import NamedTuple

from backends.model import Kind
from backends.model.network import LAN_DRIVERS
from backends.state.traffic.flow import Flow, FlowEndpoint, Via, is_loopback
from backends.state.traffic.owners import GATEWAY, FlowTarget, Member, Owners

#: Placeholder for external clients whose addresses the routing mesh hides.
OUTSIDE = FlowEndpoint(name="outside")


class SocketPair(NamedTuple):
    """A connection as it appears in one container's socket table."""

    protocol: str
    local: str
    local_port: int
    remote: str
    remote_port: int


class Lifetime(NamedTuple):
    """When a connection was first seen and closed, in seconds since the epoch."""

    since: float = 0.0
    """When the connection was first seen; 0 if it was already open when monitoring began."""
    closed: float = 0.0
    """When the connection was closed; 0 while it is still open."""
    unread: bool = False
    """True if the connection is treated as closed only because its node is no longer monitored."""

    def with_other(self, other: Lifetime) -> Lifetime:
        """Chooses between a connection's lifetime as seen from this end, and as seen from the ``other`` end.

        An end that is still monitored is preferred. After that, an end that saw the connection close is preferred.
        """
        if self.unread != other.unread:
            return other if self.unread else self
        return other if other.closed else self


@dataclass(slots=True)
class ContainerSockets:
    """Sockets of a container, or of a node itself."""

    listens: dict[tuple[str, int], set[str]] = field(default_factory=dict)
    """Listening addresses by (protocol, port)."""
    served: set[tuple[str, int]] = field(default_factory=set)
    """Every (protocol, port) on which the container has ever been seen listening."""
    ends: dict[SocketPair, Lifetime] = field(default_factory=dict)
    opened: int = 0
    """Total number of TCP connections opened, according to the kernel."""
    accepted: int = 0
    """Total number of TCP connections accepted, according to the kernel."""
    calls: int = 0
    """Number of outgoing TCP connections that dnet-tui saw in the socket table. Very short connections are missed, so
    this can be lower than ``opened``.
    """
    ended: bool = False

    def close(self, now: float, *, unread: bool = False) -> None:
        """Marks all of the container's open connections as closed at ``now``.

        ``unread`` means that monitoring has stopped, so the connections may in fact still be open.
        """
        self.listens = {}
        for end, life in self.ends.items():
            if not life.closed:
                self.ends[end] = Lifetime(life.since, now, unread)


#: Sockets by (node ID, short container ID). For the node's own sockets, the container ID is empty.
Tables = Mapping[tuple[str, str], ContainerSockets]


@dataclass(slots=True)
class Pairing:
    """The result of ``pair()``: network connections grouped by client and server.

    Connections with an unidentified client or server are left out of ``flows`` and counted in ``unattributed``.
    """

    flows: tuple[Flow, ...] = ()
    """Connections grouped by client, server and port; the groups with the most connections come first."""
    unattributed: int = 0
    """Number of connections with an unidentified end."""
    opened: int = 0
    """Number of TCP connections that containers opened after the ``after`` time passed to ``pair``."""
    accepted: int = 0
    """Number of TCP connections that containers accepted after the ``after`` time passed to ``pair``."""


class _FlowKey(NamedTuple):
    """The fields that connections must share to be counted together as one client-to-server traffic flow."""

    caller: FlowEndpoint
    """The client. Its name is empty if it cannot be identified; the same goes for the server, ``called``."""
    called: FlowEndpoint
    port: int
    protocol: str
    via: Via
    network: str


class _ServerSocket(NamedTuple):
    member: Member
    end: SocketPair
    lifetime: Lifetime
    target: FlowTarget | None
    """If the socket is on a node's published port, the service or container that the port is forwarded to; otherwise
    ``None``.
    """


def pair(tables: Tables, owners: Owners, after: float = 0.0) -> Pairing:
    """Works out who talks to whom, by matching each connection's client socket with its server socket.

    The parameter ``after`` is a timestamp. A TCP connection counts as newly opened if it was first seen at that time or
    later.
    """
    return _PairingBuilder(tables, owners, after).run()


class _PairingBuilder:
    def __init__(self, tables: Tables, owners: Owners, after: float) -> None:
        self._tables, self._owners, self._after = tables, owners, after
        self._arrived: dict[tuple[str, int, int, str], list[_ServerSocket]] = defaultdict(list)
        """Server-side sockets by (protocol, client port, server port, ID of the service, container or node)."""
        self._callers: dict[tuple[str, int, Via], set[Member]] = defaultdict(set)
        """The clients of each server, keyed by (ID of the server's service, container or node, port, how they
        connected).
        """
        self._counts: dict[_FlowKey, list[int]] = defaultdict(lambda: [0, 0])
        self._targets: dict[tuple[object, ...], FlowTarget | None] = {}
        self._result = Pairing()

    def run(self) -> Pairing:
        outgoing: list[tuple[Member, SocketPair, Lifetime, FlowTarget]] = []
        for (node_id, id), table in self._tables.items():
            member = self._owners.member(node_id, id)
            if member is None:
                continue
            for end, life in table.ends.items():
                if id and is_loopback(end.remote):
                    self._count_loopback(table, end, life)
                elif (end.protocol, end.local_port) in table.served:
                    self._add_incoming(member, end, life)
                elif target := self._target(member, end):
                    if target.no_listener and end.local_port < end.remote_port:
                        self._add_incoming(member, end, life)
                    else:
                        outgoing.append((member, end, life, target))
        for connection in outgoing:
            self._add_outgoing(*connection)
        self._count_server_only_connections()
        self._result.flows = tuple(
            sorted(
                (Flow(**named._asdict(), now=now, recent=all) for named, (now, all) in self._counts.items()),
                key=lambda flow: (-flow.recent, flow.caller.name, flow.called.name, flow.port),
            )
        )
        return self._result

    def _count(self, key: _FlowKey, life: Lifetime) -> None:
        if life.since >= self._after and key.protocol == "tcp":
            self._result.opened += _is_container(key.caller)
            self._result.accepted += _is_container(key.called)
        if key.caller.name and key.called.name:
            counts = self._counts[key]
            counts[0] += not life.closed
            counts[1] += 1
        else:
            self._result.unattributed += 1

    def _count_loopback(self, table: ContainerSockets, end: SocketPair, life: Lifetime) -> None:
        """Counts a container's new TCP connection to localhost. Only one of its two sockets is counted."""
        other = SocketPair(end.protocol, end.remote, end.remote_port, end.local, end.local_port)
        if life.since >= self._after and end.protocol == "tcp" and (end < other or other not in table.ends):
            self._result.opened += 1
            self._result.accepted += 1

    def _network(self, member: Member, address: str) -> str:
        """Returns the name of the Docker network on which the container ``member`` has the IP ``address``.

        If that is unknown, returns ``docker_gwbridge`` for a task's container and ``""`` for any other.
        """
        network = self._owners.owner(member.node_id, address).network
        # If the network is unknown and the container is a task, assume docker_gwbridge, a task's only local network.
        return network.name if network else GATEWAY if member.group != member.id else ""

    # -- callers ----------------------------------------------------------------------------------------

    def _target(self, member: Member, end: SocketPair) -> FlowTarget | None:
        """Returns the server that an outgoing connection goes to.

        Returns ``None`` for a connection that should not be shown, such as one from a container to itself.
        """
        key = (member, end.protocol, end.local, end.remote, end.remote_port)
        if key not in self._targets:
            self._targets[key] = self._find_target(member, end)
        return self._targets[key]

    def _find_target(self, member: Member, end: SocketPair) -> FlowTarget | None:
        owners, port = self._owners, end.remote_port
        owner = owners.owner(member.node_id, end.remote)
        called, network = owner.member, owner.network
        if owner.service and network:
            return FlowTarget(owners.called(owner.service.id), owner.service.id, port, Via.VIP, network.name)
        if called and called.id and network:
            table = self._tables.get((called.node_id, called.id))
            no_listener = table is not None and (end.protocol, port) not in table.served
            via = Via.TASK if network.is_swarm else Via.BRIDGE
            return (
                None
                if called is member
                else FlowTarget(called.flow_endpoint, called.group, port, via, network.name, no_listener)
            )
        if called and (published := owners.published(called.node_id, port, end.protocol)):
            return published
        if not member.id:
            return None
        if owner.is_opaque and network:
            return FlowTarget(FlowEndpoint(), "", port, Via.TASK, network.name)
        if called:
            return FlowTarget(called.flow_endpoint, called.group, port, Via.HOST, "")
        return FlowTarget(self._owners.outside(end.remote), "", port, Via.BRIDGE, self._network(member, end.local))

    def _add_outgoing(self, member: Member, end: SocketPair, life: Lifetime, target: FlowTarget) -> None:
        arrival = self._other_end(end, target)
        if not member.id and target.via is Via.BRIDGE and self._is_forwarded(member, target.group, target.port):
            return
        called = target.flow_endpoint
        if arrival:
            life = life.with_other(arrival.lifetime)
            called = called if arrival.target else arrival.member.flow_endpoint
        self._callers[target.group, target.port, target.via].add(member)
        self._count(_FlowKey(member.flow_endpoint, called, target.port, end.protocol, target.via, target.network), life)

    def _is_forwarded(self, node: Member, group: str, port: int) -> bool:
        """Returns whether ``node`` forwards one of its published ports to ``port`` of a service or container.

        For ``-p 8080:80``, ``port`` is 80. ``group`` is the service's ID, or the standalone container's short ID.
        """
        return (node.node_id, group, port) in self._owners.forwarded

    def _other_end(self, end: SocketPair, target: FlowTarget) -> _ServerSocket | None:
        """Finds the server-side socket of the client socket ``end``, and removes it from the unmatched sockets."""
        arrivals = self._arrived.get((end.protocol, end.local_port, target.port, target.group), [])
        for number, arrival in enumerate(arrivals):
            if arrival.end.remote != end.local:
                # On some paths a proxy or load balancer appears in place of the client.
                owner = self._owners.owner(arrival.member.node_id, arrival.end.remote)
                if target.via is Via.HOST:
                    is_proxy = owner.member is not None and not owner.member.id
                else:
                    is_proxy = owner.is_opaque and owner.network is not None and owner.network.name == target.network
                if not is_proxy:
                    continue
            return arrivals.pop(number)
        return None

    # -- servers whose clients have closed --------------------------------------------------------------

    def _add_incoming(self, member: Member, end: SocketPair, life: Lifetime) -> None:
        target = None if member.id else self._owners.published(member.node_id, end.local_port, end.protocol)
        group, port = (target.group, target.port) if target else (member.group, end.local_port)
        self._arrived[end.protocol, end.remote_port, port, group].append(_ServerSocket(member, end, life, target))

    def _count_server_only_connections(self) -> None:
        """Counts the connections that were seen on the server but have no matching socket on a client.

        For example, the client may have closed its socket already, or may be outside the swarm. Where possible, the
        client is inferred from the remote address that the server saw.
        """
        alike: dict[tuple[object, ...], list[_ServerSocket]] = defaultdict(list)
        for arrival in chain.from_iterable(self._arrived.values()):
            alike[
                arrival.member, arrival.end.protocol, arrival.end.local, arrival.end.local_port, arrival.end.remote
            ].append(arrival)
        groups = [(flow_key, sockets) for sockets in alike.values() if (flow_key := self._find_caller(sockets[0]))]
        # If the client were a container, an open connection would have been seen at its end too.
        external = {
            flow_key
            for flow_key, sockets in groups
            if flow_key.caller.name and any(not socket.lifetime.closed for socket in sockets)
        }
        for flow_key, arrivals in groups:
            if flow_key not in external and (caller := self._real_client(arrivals[0], flow_key)):
                flow_key = flow_key._replace(caller=caller)
            for arrival in arrivals:
                self._count(flow_key, arrival.lifetime)

    def _find_caller(self, arrival: _ServerSocket) -> _FlowKey | None:
        """Identifies a connection's client from the server's socket alone, and returns the key to count it under.

        Returns ``None`` if the connection should be left out of the traffic view. An example is a connection from a
        container to itself.
        """
        member, end, _, target = arrival
        owner = self._owners.owner(member.node_id, end.remote)
        network = self._owners.owner(member.node_id, end.local).network
        caller = owner.member
        flow_endpoint = caller.flow_endpoint if caller else self._owners.outside(end.remote)
        if target:
            return _FlowKey(flow_endpoint, target.flow_endpoint, target.port, end.protocol, target.via, target.network)
        if caller is member or not (member.id or (caller and caller.id)):
            return None
        via = Via.HOST
        if owner.is_opaque and network:
            via, flow_endpoint = (Via.MESH, OUTSIDE) if network.ingress else (Via.VIP, FlowEndpoint())
        elif caller and caller.id and member.id:
            via = Via.TASK if network and network.is_swarm else Via.BRIDGE
            routes = [
                route for route in (Via.VIP, Via.TASK) if caller in self._callers[member.group, end.local_port, route]
            ]
            if routes == [Via.VIP]:
                via = Via.VIP  # engines before 18.09 have no separate load balancer: the client's own address is seen
        elif caller and caller.node_id == member.node_id:
            if self._is_forwarded(caller, member.group, end.local_port):
                return None
            via = Via.BRIDGE
        elif network and network.driver in LAN_DRIVERS:
            via = Via.TASK
        name = self._network(member, end.local) if member.id else ""
        return _FlowKey(flow_endpoint, member.flow_endpoint, end.local_port, end.protocol, via, name)

    def _real_client(self, arrival: _ServerSocket, key: _FlowKey) -> FlowEndpoint | None:
        """Returns the client behind a connection whose source address was rewritten; ``None`` if it is unclear.

        A load balancer, the routing mesh or a node's NAT hides the client's address from the server. If several
        replicas of one service could be the client, that service is returned.
        """
        remote = arrival.end.remote
        if key.caller.address or _is_container(key.caller) or is_loopback(remote):
            return None
        owner = self._owners.owner(arrival.member.node_id, remote)
        group = arrival.target.group if arrival.target else arrival.member.group
        clients = {member for member in self._callers[group, key.port, key.via] if member.id}
        if owner.member:
            clients = {member for member in clients if member.node_id == owner.member.node_id}
        elif key.via is Via.VIP:
            possible = self._owners.callers(owner, remote)
            clients = clients & possible or {member for member in possible if self._may_have_called(member)}
        if len({member.group for member in clients}) != 1:
            return None
        parties = {member.flow_endpoint for member in clients}
        return parties.pop() if len(parties) == 1 else self._owners.service(clients.pop().group)

    def _may_have_called(self, member: Member) -> bool:
        """Returns whether a container (``member``) may have opened TCP connections that dnet-tui did not see.

        dnet-tui samples the socket table, so it misses very short connections. The result is true if the kernel's count
        of opened connections is higher than dnet-tui's. It is also true if there is no data for the container.
        """
        table = self._tables.get((member.node_id, member.id))
        return table is None or table.opened > table.calls


def _is_container(flow_endpoint: FlowEndpoint) -> bool:
    return flow_endpoint.key is not None and flow_endpoint.key.kind is not Kind.NODE
