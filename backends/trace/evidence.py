"""Runs DNS lookups, pings and connection attempts to test whether one container can reach a destination.

They run in the network namespaces of the source and the destination.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, TypeVar

import msgspec

from backends.access.names import is_address
from backends.cluster_api import Cluster
from backends.doctor.measure import ports_between
from backends.faults.view import NetworkState, read
from backends.model import Service
from backends.probe import responses
from backends.state.relations import relations
from backends.swarm_ports import GOSSIP_TCP, PortCheck, PortTester, run_checks
from backends.trace.ends import STARTING_STATES, TraceEnd, TraceEndpoint

_Response = TypeVar("_Response", bound=msgspec.Struct)
#: Seconds to watch a client's connection attempts: initially, if any has ever failed, and if one fails every minute.
_WATCH_SHORT, _WATCH_MEDIUM, _WATCH_LONG = 0.5, 0.8, 4.0
#: Seconds that sniffing may take.
_SNIFF_TIMEOUT = 5.0
#: Size of a small packet, and the sizes tried to find the path MTU, in bytes.
SMALL = 84
_SIZES = (576, 1000, 1200, 1300, 1350, 1372, 1400, 1422)
#: Number of pings to detect packet loss, and to measure it.
_FEW, _MANY = 10, 100
#: Maximum number of ports tested if none was given.
_MAX_PORTS = 6
#: Maximum number of replicas tested at each end: a service may have thousands.
MAX_REPLICAS = 40
#: Maximum number of other nodes from which an unreachable target is tested.
_MAX_OTHER_NODES = 6
LOOPBACK = "127.0.0.1"
#: Name prefix for a node's ingress load balancer when it is the source of a test.
MESH = "ingress on "


@dataclass(slots=True)
class Evidence:
    """Raw results of the DNS lookups, pings and connection attempts that test if ``source`` reaches ``target``."""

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
    """Connection attempts that an endpoint's processes made during the trace."""
    sniffed: dict[str, responses.SniffResult] = field(default_factory=dict)
    """Overlay packets seen while a failing path was retested, by node ID."""
    after: dict[str, responses.ContainerNetState] = field(default_factory=dict)
    """State of the target's containers after the tests, by ID."""
    rules: dict[str, responses.Rules] = field(default_factory=dict)
    """Firewall rules after a failure, by container or node ID."""
    port_checks: dict[PortCheck, str] = field(default_factory=dict)
    """Results for Swarm's own ports, from ``run_checks``. Only TCP 7946 is tested, unless a name does not resolve."""
    elsewhere: dict[str, bool] = field(default_factory=dict)
    """Whether other containers on the target's network reach it, keyed by "NAME on NODE". Tested only after a failure.
    """

    def route_mtu(self, endpoint: TraceEndpoint, address: str) -> int:
        """Returns the MTU of the route from the container or node ``endpoint`` to ``address``; 0 if unknown."""
        inside, node = self.view.containers.get(endpoint.id), self.view.nodes.get(endpoint.node_id)
        interfaces = inside.interfaces if inside is not None else node.interfaces if node is not None else ()
        route = self.routes.get((endpoint.name, address))
        return next((one.mtu for one in interfaces if route is not None and one.name == route.interface), 0)

    def gossip(self, target: str) -> dict[str, str]:
        """Returns the results of connecting to the gossip port of the node ``target``, by the calling node's ID."""
        calls = {a: result for (a, b, port), result in self.port_checks.items() if (b, port) == (target, GOSSIP_TCP)}
        return {a: "timed out" if result == "lost" else result for a, result in calls.items()}

    def ping(self, endpoint: TraceEndpoint, address: str, *, full_size: bool = False) -> responses.PingResult | None:
        """Returns the ping result for a small packet or, with ``full_size``, for an MTU-sized one."""
        return self.pinged.get((endpoint.name, address, self.route_mtu(endpoint, address) if full_size else SMALL))


def common(source: TraceEndpoint, target: TraceEndpoint) -> list[str]:
    """Returns the IDs of the networks that both endpoints are attached to."""
    return [id for id in source.addresses if id in target.addresses]


def virtual(service: Service | None, networks: Collection[str]) -> list[str]:
    """Returns a service's virtual IPs on the given networks."""
    if service is None or service.endpoint_mode != "vip":
        return []
    return [one.address.partition("/")[0] for one in service.virtual_ips if one.network_id in networks]


def names_of(end: TraceEnd) -> list[str]:
    """Returns the DNS names of the destination of a connectivity test, such as ``web`` and ``tasks.web``."""
    if end.host or end.is_node:
        return [end.host] if end.host and not is_address(end.host) else []
    own = [end.service.name, f"tasks.{end.service.name}"] if end.service is not None else [end.name]
    return list(dict.fromkeys(filter(None, (end.typed, *own))))


class Tester:
    """Tests the connectivity from ``source`` to ``target``: DNS, routes, pings and connection attempts."""

    def __init__(self, cluster: Cluster, source: TraceEnd, target: TraceEnd, port: int, protocol: str) -> None:
        self._inside, self._cluster, self._port = cluster.inside, cluster, port
        self._from, self._to = source.endpoints[:MAX_REPLICAS], target.endpoints[:MAX_REPLICAS]
        self._inaccessible: set[str] = set()
        self._found = Evidence(NetworkState(cluster.snapshot), source, target, protocol=protocol)

    async def evidence(self) -> Evidence:
        """Tests whether ``source`` can reach ``target``, and returns the raw results.

        First reads the network state of the nodes and containers involved. Then tries pings and connections. If any
        fail, runs further tests to find the cause. Never raises ``BackendError``.
        """
        found = self._found
        networks = {one.id: one for end in (found.source, found.target) for one in end.networks}
        networks |= {one.id: one for one in self._cluster.snapshot.networks.values() if one.ingress}
        endpoints = [*self._from, *self._to, *found.target.backends[:MAX_REPLICAS]]
        nodes = list(dict.fromkeys((*(endpoint.node_id for endpoint in endpoints), *self._target_nodes())))
        nodes += self._neighbours(networks, nodes)
        containers = [(endpoint.node_id, endpoint.id) for endpoint in endpoints if endpoint.id]
        early = asyncio.gather(
            *(self._watch_attempts(endpoint, _WATCH_SHORT) for endpoint in self._from), *map(self._resolve, self._from)
        )
        found.view = await read(
            self._cluster, nodes, networks.values(), dict.fromkeys(containers), names_of(found.target)
        )
        self._inaccessible = {id for id, one in found.view.access.items() if one.method is None}
        self._from, self._to = (tuple(map(self._with_local_addresses, spots)) for spots in (self._from, self._to))
        found.source = replace(found.source, endpoints=self._from)
        found.target = replace(found.target, endpoints=self._to)
        found.ports = self._chosen_ports()
        await early
        more = [self._watch_attempts(endpoint, _WATCH_MEDIUM) for endpoint in self._sources_with_failures()]
        source_nodes = {endpoint.node_id for endpoint in self._from}
        gossip = self._try_gossip(source_nodes, self._target_nodes())
        await asyncio.gather(gossip, self._try_mesh(), *map(self._try_from, self._from), *more)
        await self._investigate()
        return found

    def _with_local_addresses(self, endpoint: TraceEndpoint) -> TraceEndpoint:
        """Returns ``endpoint`` with its macvlan and ipvlan addresses filled in.

        These addresses are visible only from inside the container.
        """
        inside = self._found.view.containers.get(endpoint.id, responses.ContainerNetState())
        own = [
            a for one in inside.interfaces if one.kind in ("macvlan", "ipvlan") for a in one.addresses if ":" not in a
        ]
        addresses = {id: address or "".join(own[:1]).partition("/")[0] for id, address in endpoint.addresses.items()}
        return replace(endpoint, addresses={id: address for id, address in addresses.items() if address})

    def _neighbours(self, networks: Iterable[str], nodes: Collection[str]) -> list[str]:
        """Returns extra nodes to check for duplicate IP addresses: those that run tasks on ``networks``."""
        index, snapshot = relations(self._cluster.snapshot), self._cluster.snapshot
        common = [id for id in networks if (one := snapshot.networks.get(id)) is not None and not one.ingress]
        node_ids = {task.node_id for id in common for task in index.tasks_in(id) if task.state == "running"}
        return sorted(node_ids - set(nodes))[:_MAX_OTHER_NODES]

    def _target_nodes(self) -> set[str]:
        """Returns the IDs of the nodes that run the destination of the connectivity trace.

        If the destination is a service with no running task, returns the nodes on which its tasks are starting.
        """
        service = self._found.target.service
        tasks = relations(self._cluster.snapshot).tasks_of(service.id) if service is not None else ()
        starting = {task.node_id for task in tasks if task.state in STARTING_STATES and task.desired_state == "running"}
        return {endpoint.node_id for endpoint in self._to} or starting

    def _chosen_ports(self) -> tuple[int, ...]:
        """Returns the destination ports for a connectivity test.

        If the user named no port, these are the ports that the destination listens on. Failing that, they are the
        container ports that its service publishes. A TCP test switches to UDP ports if there are no TCP ports.
        """
        if self._port:
            return (self._port,)
        inside = [
            self._found.view.containers[endpoint.id]
            for endpoint in self._to
            if endpoint.id in self._found.view.containers
        ]
        listeners = [one for container in inside for one in container.sockets if one.state == "listening"]
        published = self._found.target.service.ports if self._found.target.service is not None else ()
        for protocol in (self._found.protocol, "udp"):
            open_to = {one.port: not one.local.startswith("127.") for one in listeners if one.protocol == protocol}
            ports = sorted(port for port, is_open in open_to.items() if is_open) or sorted(open_to)
            ports = ports or [one.target for one in published if one.protocol == protocol]
            if ports:
                self._found.protocol = protocol
                return tuple(ports[:_MAX_PORTS])
        return ()

    async def _try_gossip(self, sources: Collection[str], targets: set[str]) -> None:
        """Tests whether the nodes in ``sources`` can connect to the gossip port (7946) of those in ``targets``.

        This port needs its own test, because overlay traffic keeps working for a while after the port is blocked.
        """
        view = self._found.view
        testers = {node: PortTester(partial(self._inside.request, node)) for node in sources if node in view.nodes}
        checks = [(a, b, GOSSIP_TCP) for a in testers for b in targets if a != b]
        results, _ = await run_checks(checks, testers, {b: view.address(b) for b in targets}, retry=False, limit=1.0)
        self._found.port_checks.update(results)

    async def _try_mesh(self) -> None:
        """Tests the routing mesh: pings the destination service's tasks from the nodes' ingress load balancers."""
        ingress = next((id for id, one in self._cluster.snapshot.networks.items() if one.ingress), "")
        hosts = [
            one.addresses[ingress] for one in self._found.target.backends[:MAX_REPLICAS] if ingress in one.addresses
        ]
        if hosts:
            endpoints = [TraceEndpoint(MESH + endpoint.name, endpoint.node_id, "ingress_sbox") for endpoint in self._to]
            await asyncio.gather(*(self._ping(endpoint, hosts, {SMALL}) for endpoint in endpoints))

    async def _resolve(self, endpoint: TraceEndpoint) -> None:
        names = names_of(self._found.target)
        if names:
            for named in (await self._request(endpoint, responses.LookupResults, "resolve", names=names)).named:
                self._found.lookups[endpoint.name, named.name] = named

    async def _try_from(self, endpoint: TraceEndpoint) -> None:
        """Tests routing, connecting and ping from ``endpoint`` to the destination of the connectivity test."""
        hosts = self._hosts(endpoint)
        if not hosts:
            return
        for route in (await self._request(endpoint, responses.RouteResults, "route_get", to=hosts)).routes:
            self._found.routes[endpoint.name, route.to] = route
        sizes = {SMALL, *(self._found.route_mtu(endpoint, host) for host in hosts)} - {0}
        count = _FEW if len(hosts) <= _FEW else 0
        await asyncio.gather(self._connect(endpoint, hosts), self._ping(endpoint, hosts, sizes, count))

    def _hosts(self, endpoint: TraceEndpoint) -> list[str]:
        """Returns the IP addresses that a connectivity test should try to reach.

        ``endpoint`` is the container or node that the test connects from. If the destination is a service, its virtual
        IPs come first, then the addresses of its replicas.
        """
        target = self._found.target
        if target.host:
            named = self._found.lookups.get((endpoint.name, target.host))
            return [target.host] if is_address(target.host) else list(named.addresses if named is not None else ())
        if target.is_node:
            return [address for one in self._to if (address := self._found.view.address(one.node_id))]
        addresses = [address for one in self._to for address in virtual(target.service, common(endpoint, one))]
        others = [one for one in self._to if one.name != endpoint.name] or self._to
        addresses += [one.addresses[id] for one in others for id in common(endpoint, one)]
        return list(dict.fromkeys(addresses))

    async def _connect(self, endpoint: TraceEndpoint, hosts: Sequence[str], limit: float = 2.0) -> None:
        to, protocol = [(host, port) for host in hosts for port in self._found.ports], self._found.protocol
        response = await self._request(
            endpoint, responses.ConnectResults, "connect", limit=limit, to=to, protocol=protocol
        )
        self._found.connected.update({(endpoint.name, one.host, one.port): one for one in response.connected})

    async def _ping(
        self, endpoint: TraceEndpoint, hosts: Sequence[str], sizes: Collection[int], count: int = 0
    ) -> None:
        to = [host for host in hosts if ":" not in host]
        response = await self._request(
            endpoint, responses.PingResults, "ping", limit=1.0, to=to, sizes=sorted(sizes), count=count
        )
        self._found.pinged.update({(endpoint.name, one.host, one.size): one for one in response.pinged})

    async def _watch_attempts(self, endpoint: TraceEndpoint, limit: float) -> None:
        if endpoint.id:
            self._found.attempts[endpoint.name] = await self._request(
                endpoint, responses.ConnectAttempts, "dials", limit=limit
            )

    def _sources_with_failures(self, *, each_minute: bool = False) -> list[TraceEndpoint]:
        """Returns up to eight client containers in this test whose kernel counters show failed TCP connects."""
        sources = []
        for endpoint in self._from:
            inside = self._found.view.containers.get(endpoint.id, responses.ContainerNetState())
            if inside.errors.get("AttemptFails", 0) >= (max(1, inside.seconds / 60) if each_minute else 1):
                sources.append(endpoint)
        return sources[:8]

    async def _investigate(self) -> None:
        """Runs follow-up tests to find out why a connectivity test failed.

        For example, it captures packets and reads firewall rules.
        """
        no_gossip = any(result != "ok" for result in self._found.port_checks.values())
        failing = no_gossip or any(one.result != "open" for one in self._found.connected.values())
        losing = any(one.lost for one in self._found.pinged.values())
        source_nodes = {endpoint.node_id for endpoint in self._from}
        suspects = [] if failing or self._found.view.hung else self._sources_with_failures(each_minute=True)
        work = [self._watch_attempts(endpoint, _WATCH_LONG) for endpoint in suspects]
        work += [self._read_again(endpoint) for endpoint in self._to if endpoint.id]
        work.append(self._retest_and_sniff())
        if no_gossip:
            # Testing from other nodes distinguishes a node that is down from a partition.
            work.append(self._try_gossip(set(self._found.view.nodes) - source_nodes, self._target_nodes()))
        if any(one.result == "no such name" for one in self._found.lookups.values()) and self._to:
            work.append(self._try_ports())
        if failing or losing:
            work += [self._read_rules(TraceEndpoint("", node_id)) for node_id in self._found.view.nodes]
            work += [self._read_rules(endpoint) for endpoint in (*self._from, *self._to) if endpoint.id]
            work.append(self._try_elsewhere())
            work.append(
                self._try_gossip(set(self._found.view.nodes), set(filter(self._found.view.seen_at, source_nodes)))
            )
        await asyncio.gather(*work)

    async def _try_ports(self) -> None:
        """Tests the ports that Swarm itself needs between the nodes, such as 7946."""
        self._found.port_checks.update(await ports_between(self._cluster, self._found.view, retry=False))

    async def _try_elsewhere(self) -> None:
        """Tries the connection from other containers, to tell a faulty node from a faulty destination."""
        target = next((endpoint for endpoint in self._to if endpoint.id and endpoint.addresses), None)
        tested_ids = {endpoint.id for endpoint in (*self._from, *self._to)}
        if target is None or not self._found.ports:
            return
        index, chosen = relations(self._cluster.snapshot), dict[str, tuple[TraceEndpoint, str]]()
        for id, address in target.addresses.items():
            for task in index.tasks_in(id):
                if task.state == "running" and task.container_id and task.container_id not in tested_ids:
                    caller = TraceEndpoint(index.task_name(task), task.node_id, task.container_id)
                    chosen.setdefault(task.node_id, (caller, address))

        async def connect_from(endpoint: TraceEndpoint, address: str) -> None:
            to = [(address, self._found.ports[0])]
            response = await self._request(
                endpoint, responses.ConnectResults, "connect", to=to, protocol=self._found.protocol
            )
            if response.connected:
                label = f"{endpoint.name} on {self._found.view.name(endpoint.node_id)}"
                self._found.elsewhere[label] = response.connected[0].result == "open"

        await asyncio.gather(*(connect_from(*args) for args in list(chosen.values())[:_MAX_OTHER_NODES]))

    async def _read_again(self, endpoint: TraceEndpoint) -> None:
        """Records the state of the destination container's sockets after a connectivity test.

        Retries while the server has unaccepted connections, so that a briefly busy server is not reported as stuck.
        """
        for _ in range(3):
            state = self._found.after[endpoint.id] = await self._request(
                endpoint, responses.ContainerNetState, "container"
            )
            if not any(one.waiting for one in state.sockets if one.state == "listening"):
                break
            await asyncio.sleep(0.3)
        refusing = {port for (_, host, port), one in self._found.connected.items() if one.result == "refused"}
        if refusing & {one.port for one in state.sockets if one.state == "listening"}:
            await self._connect(endpoint, [LOOPBACK], 0.5)  # it may listen on IPv6 only

    async def _read_rules(self, endpoint: TraceEndpoint) -> None:
        """Reads a node's or container's firewall rules after a connectivity test.

        The rules' packet counters show which of them matched the test traffic.
        """
        self._found.rules[endpoint.id or endpoint.node_id] = await self._request(endpoint, responses.Rules, "rules")

    async def _retest_and_sniff(self) -> None:
        """Repeats a failed connectivity test while capturing packets, to show where they are lost.

        Only one client-server pair is retested: the first that had a failed ping, packet loss or a connection timeout.
        Packets are captured on the client's node and on the server's node.
        """
        paths = ((a, b, b.addresses[id]) for a in self._from for b in self._to for id in common(a, b))
        failing = next(((a, b, address) for a, b, address in paths if self._fails(a, address)), None)
        if failing is None:
            return
        a, b, address = failing
        view = self._found.view
        ready = {node: asyncio.Event() for node in {a.node_id, b.node_id} - self._inaccessible}

        async def sniff(node: str) -> None:
            values = {"started": ready[node], "limit": 1.8, "port": view.data_port}
            result = await self._inside.request(node, responses.SniffResult, "sniff", timeout=_SNIFF_TIMEOUT, **values)
            ready[node].set()  # also if sniffing never began
            if result is not None:
                self._found.sniffed[node] = result

        async def retest() -> None:
            await asyncio.gather(*(event.wait() for event in ready.values()))
            mtu, other = self._found.route_mtu(a, address), view.address(b.node_id)
            node = TraceEndpoint(view.name(a.node_id), a.node_id)
            await asyncio.gather(
                self._ping(a, [address], {SMALL}, _MANY),
                self._ping(a, [address], {mtu, *(size for size in _SIZES if size < mtu)} - {0}),
                self._connect(a, [address], 1.0),
                self._ping(node, [other], {SMALL}),
                self._try_gossip({a.node_id}, {b.node_id}),
            )

        await asyncio.gather(retest(), *map(sniff, ready))

    def _fails(self, endpoint: TraceEndpoint, address: str) -> bool:
        pings = [one for key, one in self._found.pinged.items() if key[:2] == (endpoint.name, address)]
        calls = [one for key, one in self._found.connected.items() if key[:2] == (endpoint.name, address)]
        return any(one.result != "ok" or one.lost for one in pings) or any(one.result == "timed out" for one in calls)

    async def _request(
        self, endpoint: TraceEndpoint, kind: type[_Response], do: str, *, limit: float = 2.0, **values: Any
    ) -> _Response:
        """Runs one network test from inside the network namespace of ``endpoint``, a container or a node.

        ``do`` names the test, such as ``"ping"``. ``kind`` is the class of the result, such as ``PingResults``. Returns
        an empty result if the test could not be run.
        """
        if endpoint.node_id in self._inaccessible:
            return kind()
        return await self._inside.request(endpoint.node_id, kind, do, at=endpoint.id, limit=limit, **values) or kind()
