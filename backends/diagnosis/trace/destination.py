"""Resolves the destination that the user entered for a connectivity test.

The result is a service, container, node or external host. A name can resolve differently in each replica of the source,
so it is looked up inside each replica.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_address
from types import MappingProxyType

from msgspec.structs import replace as changed

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.diagnosis.trace import loopback, owners, unresolved
from backends.diagnosis.trace.ends import TraceEnd, TraceEndpoint, end_of, published
from backends.diagnosis.trace.names import NAME, answer_text
from backends.diagnosis.trace.network import NETWORK
from backends.diagnosis.trace.owners import AddressOwner, DnsName
from backends.diagnosis.trace.pair import HopOutcome, failed, passed, unknown
from backends.model import Key, Kind, Network
from backends.model.access.names import is_address
from backends.model.network import LAN_DRIVERS
from backends.model.spec import as_object, nested
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe import responses
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.wording import listing

#: Seconds for a DNS query, for a first connection attempt, and for inspecting a container.
_LIMIT = 1.0
#: Seconds for listing the interfaces of all nodes.
_NODES_LIMIT = 3.0
#: Maximum number of standalone containers that are inspected for their aliases.
_MAX_INSPECTED = 100


@dataclass(frozen=True, slots=True)
class Destination:
    """The destination of a connectivity test, as resolved for one replica of the source."""

    end: TraceEnd | None = None
    """The service, container, node or host to test; ``None`` if resolving it already gave the final result in ``hops``.
    """
    hops: tuple[HopOutcome, ...] = ()
    """Results of the steps, such as the DNS lookup, that were already checked while resolving the destination."""
    remarks: tuple[NetworkFault, ...] = ()


class DestinationFinder:
    """Resolves the destination of a connectivity test, separately for each source container.

    ``name`` is the DNS name or IP address that the user entered.

    ``match`` identifies the Docker object with that name or ID prefix, if there is exactly one. ``ambiguity`` is an
    error message, which is set if there are several such objects. It is raised only if DNS cannot resolve the name.
    """

    def __init__(
        self, cluster: Cluster, source: TraceEnd, name: str, port: int, protocol: str, match: Key | None, ambiguity: str
    ) -> None:
        self._cluster, self._snapshot, self._source = cluster, cluster.snapshot, source
        self._name, self._port, self._protocol = name, port, protocol
        self._match = end_for(cluster, match, port, protocol) if match is not None else None
        self._ambiguity = ambiguity
        self._known = owners.named(self._snapshot, name)
        self._aliases: asyncio.Future[None] | None = None

    async def find(self, client: TraceEndpoint) -> Destination:
        """Resolves the name or address that the user entered, as seen from ``client``.

        ``client`` is the container or node that makes the connection. Raises ``LookupError`` if DNS cannot resolve the
        name and several Docker objects have that name.
        """
        name, match = self._name, self._match
        if is_address(name):
            return await self._at(client, name if "%" in name else str(ip_address(name)))
        visible = self._visible(client)
        is_exact = match is not None and match.name == name
        if match is not None and is_exact and (not visible or any(one.key == match.key for one in visible)):
            return Destination(match)
        response = await self._cluster.inside.request(
            client.node_id, responses.LookupResults, "resolve", at=client.id, limit=_LIMIT, names=[name]
        )
        answer = response.named[0] if response is not None and response.named else None
        if answer is not None and answer.addresses:
            return await self._resolved(client, answer, visible)
        if match is not None:
            return Destination(match)
        self._aliases = self._aliases or asyncio.ensure_future(self._read_aliases())
        await self._aliases
        if visible := self._visible(client):  # the name should resolve; the later checks find out why it does not
            return self._of_name(client, [self._best(visible)], visible)
        if self._ambiguity:
            raise LookupError(self._ambiguity)
        if answer is None and (near := unresolved.nearest_name(self._snapshot, client, name)):
            why = f"the DNS lookup could not be run from the source; a similar name is {near.name}"
            return Destination(hops=(unknown(NAME, why),))
        outcome = answer and await unresolved.diagnose(self._cluster, self._snapshot, self._source, client, answer)
        return Destination(hops=(outcome,)) if outcome else Destination(TraceEnd(name, host=name))

    def _visible(self, client: TraceEndpoint) -> list[DnsName]:
        return [one for one in self._known if client.id and one.network.id in client.addresses]

    async def _read_aliases(self) -> None:
        """Inspects the standalone containers to learn their network aliases, which Docker's container list omits."""
        containers = dict(self._snapshot.containers)

        async def read(key: Key) -> None:
            with contextlib.suppress(BackendError, TimeoutError):
                async with asyncio.timeout(_LIMIT):
                    networks = nested(as_object(await self._cluster.inspect(key)), "NetworkSettings", "Networks")
                attached = (
                    changed(one, aliases=tuple(map(str, nested(as_object(networks), one.network, "Aliases") or ())))
                    for one in containers[key.id].networks
                )
                containers[key.id] = changed(containers[key.id], networks=tuple(attached))

        keys = {one.key for one in owners.dns_names(self._snapshot) if one.key.kind is Kind.CONTAINER}
        await asyncio.gather(*map(read, sorted(keys)[:_MAX_INSPECTED]))
        self._snapshot = replace(self._snapshot, containers=MappingProxyType(containers))
        self._known = owners.named(self._snapshot, self._name)

    def _best(self, names: Sequence[DnsName]) -> Key:
        """Chooses one of several services or containers that have the same DNS name, and returns its key.

        The first one that is running is chosen. If they are all stopped, the first one is chosen.
        """
        return next((one.key for one in names if end_of(self._snapshot, one.key).endpoints), names[0].key)

    async def _resolved(
        self, client: TraceEndpoint, answer: responses.LookupResult, visible: Sequence[DnsName]
    ) -> Destination:
        resolved = filter(None, (owners.owner_of(self._snapshot, one, client) for one in answer.addresses))
        keys = sorted(
            {one.key for one in resolved if one.key.kind is not Kind.NODE and one.network_id in client.addresses}
        )
        if keys and answer.by != "hosts":
            return self._of_name(client, keys, visible)
        groups = {owners.group_of(self._snapshot, key) for key in keys}
        if visible and not groups & {owners.group_of(self._snapshot, one.key) for one in visible}:
            return self._of_name(client, [self._best(visible)], visible)  # /etc/hosts or external DNS shadows it
        # Docker writes host-gateway as an IPv4 and an IPv6 address. Most containers can use only the first.
        return await self._at(client, min(answer.addresses, key=lambda one: ":" in one), answer)

    def _of_name(self, client: TraceEndpoint, keys: Sequence[Key], visible: Sequence[DnsName]) -> Destination:
        """Returns the destination to test for a name that Docker's DNS resolves.

        ``keys`` identifies the services or containers in the DNS answer. ``visible`` lists all the objects that have
        this name on the client's networks. If some of those are not in the answer, the result includes a warning, since
        the user may have meant one of them.
        """
        snapshot, name = self._snapshot, owners.canonical(self._name)
        group, group_name = min(owners.group_of(snapshot, key) for key in keys)
        members = [key for key in keys if owners.group_of(snapshot, key)[0] == group]
        service = snapshot.services.get(group)
        is_service = service is not None and (len(members) > 1 or any(one.key == service.key for one in visible))
        end = end_of(snapshot, service.key if service is not None and is_service else members[0])
        if service is None and len(members) > 1:
            replicas = tuple(one for key in members for one in end_of(snapshot, key).endpoints)
            end = replace(end, name=group_name, endpoints=replicas)
        if name.startswith(owners.TASKS) or end.is_replica:
            end = _without_virtual_ips(end)
        if network := next((one for one in end.networks if name.endswith(f".{one.name.lower()}")), None):
            end = _only_on(end, network.id)
        answered = {owners.group_of(snapshot, key)[0] for key in keys}
        hidden = {
            f"{dns_name.owner} on {dns_name.network.name}"
            for dns_name in visible
            if owners.group_of(snapshot, dns_name.key)[0] not in answered
        }
        if self._match is not None and self._match.name == self._name and self._match.key is not None:
            hidden.add(f"the {self._match.key.kind.value} {self._name}")
        message = f"In {self._source.name}, {self._name} means {end.name}, not {listing(sorted(hidden))}."
        remark = NetworkFault(FaultCause.AMBIGUOUS_NAME, message, FaultLocation("", self._source.name, end.name))
        return Destination(replace(end, typed=self._name), remarks=(remark,) if hidden else ())

    async def _at(
        self, client: TraceEndpoint, address: str, answer: responses.LookupResult | None = None
    ) -> Destination:
        """Returns the container, service, node or external host that has an IP address, as the destination to test.

        If the user entered a name, ``answer`` is the lookup result that gave the address. That result came from
        ``/etc/hosts`` or external DNS. If the user entered the address itself, ``answer`` is ``None``.
        """
        outside_end = TraceEnd(self._name, host=self._name if answer else address)
        outside, ip = Destination(outside_end), ip_address(address)
        resolved = (passed(NAME, answer_text(answer)),) if answer is not None else ()
        if ip.is_loopback or ip.is_unspecified:
            addresses = answer.addresses if answer is not None else (address,)
            if not client.id:
                return self._on_own_node(client, address, addresses, resolved) or outside
            port = await loopback.check(self._cluster, client, self._name, addresses, self._port, self._protocol)
            return Destination(hops=(*resolved, port))
        owner = owners.owner_of(self._snapshot, address, client) or await self._node_with(client, address)
        if owner is None:
            fault = self._ended(client, address, answer)
            if fault is None or await self._responds(client, address):
                return outside
            return Destination(hops=(failed(NAME, fault),))
        end = replace(end_for(self._cluster, owner.key, self._port, self._protocol), address=address)
        if owner.key.kind is Kind.NODE:
            is_elsewhere = answer is not None and answer.by != "hosts" and len(answer.addresses) > 1
            return outside if is_elsewhere else Destination(end, resolved)
        if owner.network_id not in client.addresses:
            network = self._snapshot.networks.get(owner.network_id)
            is_on_lan = network is not None and network.driver in LAN_DRIVERS
            is_local = any(one.node_id == client.node_id for one in end.endpoints)
            is_routed = (is_on_lan and not is_local) or await self._responds(client, address)
            if is_routed and not is_on_lan:
                return outside  # a machine outside may have the same address
            if not is_routed and network is not None and (fault := self._on_other_network(client, end, network)):
                return Destination(hops=(*resolved, failed(NETWORK, fault)))
        end = _only_on(end if owner.key.kind is Kind.SERVICE else _without_virtual_ips(end), owner.network_id)
        return Destination(replace(end, typed=self._name if answer is not None else ""))

    def _on_own_node(
        self, node: TraceEndpoint, address: str, addresses: Sequence[str], hops: tuple[HopOutcome, ...]
    ) -> Destination | None:
        """Returns the destination to test when a node connects to a port on localhost.

        The destination is the service that publishes the port on that node. Returns ``None`` if there is no such
        service.
        """
        if node.node_id not in self._snapshot.nodes:
            return None
        end = published(self._snapshot, node.node_id, self._port, self._protocol)
        if end.service is None:
            return None
        modes = {one.mode for one in end.service.ports if (one.published, one.protocol) == (self._port, self._protocol)}
        remarks = []
        if "ingress" in modes and "::1" in addresses and address != "::1":
            message = (
                f"{self._name} is also ::1, and the routing mesh supports only IPv4: if a client hangs, use {address}."
            )
            remarks.append(NetworkFault(FaultCause.ADDRESS_FAMILY, message, FaultLocation("", node.name, self._name)))
        return Destination(replace(end, name=self._name, address=address), hops, tuple(remarks))

    async def _node_with(self, client: TraceEndpoint, address: str) -> AddressOwner | None:
        """Finds the node that has ``address`` on one of its interfaces.

        Swarm knows only one address per node, so this asks the nodes themselves for their addresses.
        """
        if not self._snapshot.nodes:
            return None
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(_NODES_LIMIT):
                await self._cluster.routes.fetch(force=True)
        node_id = owners.node_with(self._cluster.routes.cached, address, client)
        return AddressOwner(Key(Kind.NODE, node_id)) if node_id in self._snapshot.nodes else None

    async def _responds(self, client: TraceEndpoint, address: str) -> bool:
        if not self._port:
            return False
        values = {"at": client.id, "limit": _LIMIT, "to": [(address, self._port)], "protocol": self._protocol}
        response = await self._cluster.inside.request(
            client.node_id, responses.ConnectResults, "connect", timeout=None, **values
        )
        return response is not None and any(one.result == "open" for one in response.connected)

    def _ended(self, client: TraceEndpoint, address: str, answer: responses.LookupResult | None) -> NetworkFault | None:
        """Reports a problem if the IP ``address`` belonged to a task that is no longer running."""
        task = owners.past_owner(self._snapshot, address, client)
        service = self._snapshot.services.get(task.service_id) if task is not None else None
        if task is None or service is None:
            return None
        message = f"{address} belonged to a task of {service.name} that has ended."
        evidence = (
            *((answer_text(answer),) if answer is not None else ()),
            f"{relations(self._snapshot).task_name(task)} ({task.id[:12]}) is {task.state}",
            f"connect to the name {service.name}: a new task gets a new address",
        )
        where = FaultLocation("", client.name, service.name)
        return NetworkFault(FaultCause.CACHED_ADDRESS, message, where, evidence=evidence)

    def _on_other_network(self, client: TraceEndpoint, end: TraceEnd, network: Network) -> NetworkFault | None:
        """Reports a problem with a destination address that is on a network to which the client is not attached.

        One problem is that the address is on a macvlan or ipvlan network, which the client cannot reach through its
        node. The other is that the client should use the destination's address on a network that they share. Returns
        ``None`` if they share no network, because a later check reports that case.
        """
        where = FaultLocation("", client.name, end.name)
        if network.driver in LAN_DRIVERS and client.id:
            message = (
                f"{client.name} reaches {network.name} through its node, "
                f"and a node cannot reach its own containers there, such as {end.name}."
            )
            why = "the kernel passes no traffic between an interface and its macvlan or ipvlan networks"
            hint = f"attach {self._source.name} to {network.name}, or both to another network"
            return NetworkFault(FaultCause.MACVLAN_HOST, message, where, evidence=(why, hint))
        shared = [one.name for one in end.networks if one.id in client.addresses]
        if not shared:
            return None
        message = (
            f"{end.address} is the address of {end.name} on {network.name}, and {client.name} is not on that network."
        )
        hint = f"both are on {listing(shared)}: connect to the name {end.service.name if end.service else end.name}"
        return NetworkFault(FaultCause.OTHER_NETWORK_ADDRESS, message, where, evidence=(hint,))


def end_for(cluster: Cluster, key: Key, port: int, protocol: str) -> TraceEnd:
    """Builds the destination of a connectivity test from a service, task, container or node.

    For a node, the destination is the published port ``port`` on that node.
    """
    snapshot = cluster.snapshot
    return published(snapshot, key.id, port, protocol) if key.kind is Kind.NODE else end_of(snapshot, key)


def _without_virtual_ips(end: TraceEnd) -> TraceEnd:
    """Returns a copy of a destination without its service's virtual IPs, so that the tasks are tested directly."""
    return end if end.service is None else replace(end, service=changed(end.service, virtual_ips=()))


def _only_on(end: TraceEnd, network_id: str) -> TraceEnd:
    """Returns a copy of the trace destination ``end``, keeping only its IP addresses on the network ``network_id``.

    If the destination is not on that network, it is returned unchanged.
    """
    networks = tuple(one for one in end.networks if one.id == network_id)
    if not networks:
        return end
    endpoints = (
        replace(one, addresses={id: address for id, address in one.addresses.items() if id == network_id})
        for one in end.endpoints
    )
    return replace(end, networks=networks, endpoints=tuple(endpoints))
