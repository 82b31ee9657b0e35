"""Tests whether one container can reach a destination, with DNS lookups, pings and connection attempts.

The tests run in the network namespaces of the source and the destination.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Collection, Iterable, Sequence
from dataclasses import replace
from functools import partial
from itertools import groupby, product
from typing import Any

import msgspec

from backends.diagnosis.doctor.measure import ports_between
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.view import NetworkState, read
from backends.diagnosis.follow.collect import follow
from backends.diagnosis.follow.explain import after_handshake, explain, large_segments
from backends.diagnosis.trace import bindings, suspects
from backends.diagnosis.trace.attachments import sharers
from backends.diagnosis.trace.ends import STARTING_STATES, TraceEnd, TraceEndpoint, last_failed
from backends.diagnosis.trace.evidence import (
    LOOPBACK,
    MAX_REPLICAS,
    SMALL,
    Evidence,
    SizeTest,
    is_localhost,
    mesh_of,
    names_of,
    virtual,
)
from backends.diagnosis.trace.queries import follow_queries
from backends.model import Task
from backends.model.access.names import is_address
from backends.model.network import LAN_DRIVERS
from backends.model.spec import as_object, nested
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe import responses
from backends.nodes.probe.packet_responses import TrackedFlows
from backends.nodes.swarm_ports import GOSSIP_TCP, PortTester, run_checks
from backends.state.relations import relations
from backends.state.secrets import redacted_field
from backends.state.traffic.flow import is_loopback
from backends.util.errors import BackendError

#: Seconds to watch a client's connection attempts: initially, if any has ever failed, and if one fails every minute.
_WATCH_SHORT, _WATCH_MEDIUM, _WATCH_LONG = 0.5, 0.8, 4.0
#: Number of failed connections in a client's counters that a few earlier traces could have caused themselves.
_OWN_FAILURES = 12
#: Seconds after which an engine counts as hung. This is half of the doctor's timeout, since a trace should take 10 s.
_ENGINE_TIMEOUT = 4.0
#: Seconds that sniffing may take.
_SNIFF_TIMEOUT = 5.0
#: Seconds to wait for a connection. The UDP timeout is short: many services never reply, so a packet capture is used
#: to check delivery instead.
_CONNECT_TIMEOUTS = {"tcp": 2.0, "udp": 0.3}
#: Packet sizes tried to find the path MTU, in bytes.
_SIZES = (576, 1000, 1200, 1300, 1350, 1372, 1400, 1422)
#: Number of pings to detect packet loss, and to measure it.
_FEW, _MANY = 10, 100
#: Maximum number of ports tested if none was given.
_MAX_PORTS = 6
#: Maximum number of containers read because they share the source's or destination's network namespace.
_MAX_SIDECARS = 16
#: Maximum number of other nodes from which an unreachable target is tested.
_MAX_OTHER_NODES = 6


class Tester:
    """Tests the connectivity from ``source`` to ``target``: DNS, routes, pings and connection attempts."""

    def __init__(self, cluster: Cluster, source: TraceEnd, target: TraceEnd, port: int, protocol: str) -> None:
        self._inside, self._cluster, self._port = cluster.inside, cluster, port
        self._from, self._to = source.endpoints[:MAX_REPLICAS], target.endpoints[:MAX_REPLICAS]
        self._inaccessible: set[str] = set()
        self._evidence = Evidence(NetworkState(cluster.snapshot), source, target, protocol=protocol)

    async def evidence(self) -> Evidence:
        """Tests whether ``source`` can reach ``target``, and returns the raw results.

        First reads the network state of the nodes and containers involved. Then tries pings and connections. If any
        fail, runs further tests to find the cause. Never raises ``BackendError``.
        """
        evidence = self._evidence
        networks = {one.id: one for end in (evidence.source, evidence.target) for one in end.networks}
        networks |= {one.id: one for one in self._cluster.snapshot.networks.values() if one.ingress}
        endpoints = [*self._from, *self._to, *evidence.target.backends[:MAX_REPLICAS]]
        nodes = list(dict.fromkeys((*(endpoint.node_id for endpoint in endpoints), *self._target_nodes())))
        nodes += self._neighbours(networks, nodes)
        containers = [(endpoint.node_id, endpoint.id) for endpoint in endpoints if endpoint.id]
        sidecars = (one for _, id in containers[:_MAX_SIDECARS] for one in sharers(self._cluster.snapshot, id))
        containers += [(one.node_id, one.id) for one in sidecars][:_MAX_SIDECARS]
        early = asyncio.gather(
            *(self._watch_attempts(endpoint, _WATCH_SHORT) for endpoint in self._from), *map(self._resolve, self._from)
        )
        evidence.view = await read(
            self._cluster,
            nodes,
            networks.values(),
            dict.fromkeys(containers),
            names_of(evidence.target),
            engine_timeout=_ENGINE_TIMEOUT,
        )
        self._inaccessible = {id for id, one in evidence.view.access.items() if one.method is None}
        self._from, self._to = (tuple(map(self._with_local_addresses, group)) for group in (self._from, self._to))
        evidence.source = replace(evidence.source, endpoints=self._from)
        evidence.target = replace(evidence.target, endpoints=self._to)
        evidence.ports = self._chosen_ports()
        await early
        more = [self._watch_attempts(endpoint, _WATCH_MEDIUM) for endpoint in self._sources_with_failures()]
        source_nodes = {endpoint.node_id for endpoint in self._from}
        gossip = self._try_gossip(source_nodes, self._target_nodes())
        await asyncio.gather(gossip, self._try_mesh(), *map(self._try_from, self._from), *more)
        await asyncio.gather(self._investigate(), self._try_sizes())
        return evidence

    def _with_local_addresses(self, endpoint: TraceEndpoint) -> TraceEndpoint:
        """Returns a copy of ``endpoint`` with the IP addresses to test filled in.

        IPv6 addresses are used if the user typed an IPv6 destination. A task's macvlan or ipvlan address is taken from
        its container's interfaces, because Swarm does not report it.
        """
        inside, use_ipv6 = self._evidence.view.containers.get(endpoint.id), ":" in self._evidence.target.address
        links = [one for one in (inside.interfaces if inside else ()) if one.kind in LAN_DRIVERS]
        own = [text.partition("/")[0] for one in links for text in one.addresses if not text.startswith("fe80")]
        local = min(own, key=lambda address: (":" in address) != use_ipv6, default="")
        addresses = {id: endpoint.ipv6.get(id, one) if use_ipv6 else one for id, one in endpoint.addresses.items()}
        return replace(endpoint, addresses={id: one or local for id, one in addresses.items() if one or local})

    def _neighbours(self, networks: Iterable[str], nodes: Collection[str]) -> list[str]:
        """Returns the IDs of the nodes, other than ``nodes``, that run tasks on ``networks``.

        Those nodes are also checked for duplicate IP addresses.
        """
        index, snapshot = relations(self._cluster.snapshot), self._cluster.snapshot
        common = [id for id in networks if (one := snapshot.networks.get(id)) is not None and not one.ingress]
        node_ids = {task.node_id for id in common for task in index.tasks_in(id) if task.state == "running"}
        return sorted(node_ids - set(nodes))[:_MAX_OTHER_NODES]

    def _target_nodes(self) -> set[str]:
        """Returns the IDs of the nodes that run the destination of the connectivity trace.

        If the destination is a service with no running task, returns the nodes on which its tasks are starting.
        """
        service = self._evidence.target.service
        tasks = relations(self._cluster.snapshot).tasks_of(service.id) if service is not None else ()
        starting = {task.node_id for task in tasks if task.state in STARTING_STATES and task.desired_state == "running"}
        return {endpoint.node_id for endpoint in self._to} or starting

    def _chosen_ports(self) -> tuple[int, ...]:
        """Returns the destination ports for a connectivity test.

        The first choice is the port that the user named. The second is the ports that the destination listens on. The
        third is the container ports that the destination publishes.

        If no TCP port is found, the test switches to UDP.
        """
        if self._port:
            return (self._port,)
        inside = [
            self._evidence.view.containers[endpoint.id]
            for endpoint in self._to
            if endpoint.id in self._evidence.view.containers
        ]
        listeners = [one for container in inside for one in container.sockets if one.state == "listening"]
        for protocol in (self._evidence.protocol, "udp"):
            bound = [one for one in listeners if one.protocol == protocol]
            ports = sorted({one.port for one in bound if not is_loopback(one.local)} or {one.port for one in bound})
            ports = ports or self._published_ports(protocol)
            if ports:
                self._evidence.protocol = protocol
                return tuple(ports[:_MAX_PORTS])
        return ()

    def _published_ports(self, protocol: str) -> list[int]:
        """Returns the ports inside the destination to which published ports lead."""
        if (service := self._evidence.target.service) is not None:
            return [one.target for one in service.ports if one.protocol == protocol]
        containers = filter(None, (self._cluster.snapshot.containers.get(one.id) for one in self._to))
        ports = (one for container in containers for one in container.ports if one.host_port)
        return sorted({one.container_port for one in ports if one.protocol == protocol})

    async def _try_gossip(self, sources: Collection[str], targets: set[str]) -> None:
        """Tests whether the nodes in ``sources`` can connect to the gossip port (7946) of the nodes in ``targets``.

        Pings between containers would not reveal a blocked gossip port, because overlay traffic keeps working for a
        while without gossip.
        """
        view = self._evidence.view
        testers = {node: PortTester(partial(self._inside.request, node)) for node in sources if node in view.nodes}
        checks = [(a, b, GOSSIP_TCP) for a in testers for b in targets if a != b]
        results, _ = await run_checks(checks, testers, {b: view.address(b) for b in targets}, retry=False, limit=1.0)
        self._evidence.port_checks.update(results)

    async def _try_mesh(self) -> None:
        """Pings and connects to each task behind a published port, using the task's own address.

        The tests run in the nodes' ingress load balancers. Connecting to the published port is not enough: that reaches
        only one task, so it could miss a broken task.
        """
        tests = []
        for balancer, paths in groupby(suspects.mesh_connections(self._evidence), lambda path: path[0]):
            hosts = [address for _, address, _ in paths]
            tests += [self._ping(balancer, hosts, {SMALL}), self._connect(balancer, hosts)]
        await asyncio.gather(*tests)

    async def _try_sizes(self) -> None:
        """Looks for MTU problems by sending full-size pings to the addresses that small packets can reach.

        If a full-size ping is lost, finds the largest size that gets through, and where the ping is dropped.
        """
        evidence = self._evidence
        evidence.sizes = suspects.size_tests(evidence)
        tests = {(one.sender.name, one.address, one.size): one for path in evidence.sizes.values() for one in path}

        async def send(test: SizeTest) -> None:
            known = evidence.ping(test.sender, test.address)
            if known is None or known.result == "ok":
                await self._ping(test.sender, [test.address], {test.size, *(() if known else (SMALL,))}, limit=0.7)
            if (ping := evidence.ping(test.sender, test.address, test.size)) is not None and ping.mtu:
                await self._ping(test.sender, [test.address], {ping.mtu}, limit=0.7)

        async def check_rules() -> None:
            ends = [one for one in (*self._from[:2], *self._to[:2], *evidence.target.backends[:2]) if one.id and tests]
            rules = await asyncio.gather(*(self._request(one, responses.Rules, "rules") for one in ends))
            for path in suspects.length_filtered(evidence, rules):
                key = path.sender.name, path.address, path.port
                followed = await follow(self._inside, suspects.plan(evidence, path))
                if followed is not None and (fault := large_segments(followed, evidence.connected[key].size)):
                    evidence.length_rules[key[:2]] = fault

        await asyncio.gather(check_rules(), *map(send, tests.values()))
        for test, size in [(one, size) for one in tests.values() if (size := suspects.lost_size(evidence, one))][:1]:
            await asyncio.gather(
                self._ping(test.sender, [test.address], {one for one in _SIZES if one < size}),
                self._follow(suspects.SuspectPath(test.sender, test.address, -size, test.receiver)),
            )

    async def _follow(self, path: suspects.SuspectPath) -> None:
        for _ in range(2):  # if no cause was found, the capture may just have missed the packet
            followed = await follow(self._inside, suspects.plan(self._evidence, path))
            if followed is None:
                self._evidence.fates.pop((path.sender.name, path.address, path.port), None)
                return
            fate = self._evidence.fates[path.sender.name, path.address, path.port] = explain(followed)
            if fate.left and not path.via and (via := suspects.relays(self._cluster.routes.cached, fate)):
                path = replace(path, via=via)
            elif fate.fault is None or fate.fault.cause is not FaultCause.PACKET_DROPPED:
                return

    async def _follow_stalled(self, path: suspects.SuspectPath) -> None:
        followed = await follow(self._inside, suspects.plan(self._evidence, path))
        if followed is not None and (fault := after_handshake(followed)):
            self._evidence.stalls[path.sender.name, path.address] = fault

    async def _read_health(self, task: Task | None) -> None:
        """Records the output of a stopped task's last health check, if that check failed.

        The task's status may not show the failure. When Swarm stops an unhealthy container, the container may exit with
        code 0, and the task then has no error.
        """
        if task is None or not task.container_id:
            return
        with contextlib.suppress(BackendError, TimeoutError):
            async with asyncio.timeout(_ENGINE_TIMEOUT):
                engine = await self._cluster.engine_at(task.node_id)
                inspected = as_object(await engine.call("GET", f"/containers/{task.container_id}/json"))
            # A container that has stopped is always "unhealthy", so the last check decides.
            checks = nested(inspected, "State", "Health", "Log")
            last = as_object(checks[-1]) if isinstance(checks, list) and checks else {}
            if last.get("ExitCode") and nested(inspected, "State", "Health", "FailingStreak"):
                output = redacted_field("Output", str(last.get("Output", "")), task, self._cluster.snapshot)
                self._evidence.failed_health_check = " ".join(output.split())[:200]

    async def _read_tracked(self, node: TraceEndpoint) -> None:
        self._evidence.tracked[node.node_id] = (
            await self._request(node, TrackedFlows, "tracked", port=self._port)
        ).flows
        if self._evidence.mesh_backends():
            tracked = await self._request(mesh := mesh_of(node), TrackedFlows, "tracked", port=self._port)
            self._evidence.balanced[node.name, mesh.id] = list(tracked.flows)

    async def _read_own_flows(self, client: TraceEndpoint) -> None:
        """Reads where NAT, in the client or in its load balancers, sends the packets of the client's UDP sockets."""
        evidence = self._evidence
        inside = evidence.view.containers.get(client.id, responses.ContainerNetState())
        sources = [port for one in inside.sockets for port in one.udp_ports]
        if not sources or not virtual(evidence.target.service, client.addresses):
            return
        balancers = (one.balancer_namespace for one in evidence.target.networks if one.id in client.addresses)
        for at, port in product((client.id, *balancers), evidence.ports):
            tracked = await self._request(
                replace(client, id=at), TrackedFlows, "tracked", port=port, source_ports=sources
            )
            evidence.balanced.setdefault((client.name, at), []).extend(tracked.flows)

    async def _resolve(self, endpoint: TraceEndpoint) -> None:
        names = names_of(self._evidence.target)
        # Also look up the name with a trailing dot, since a search domain may resolve it to a different host.
        names += [f"{host}." for host in names if self._evidence.target.host and "." in host and host[-1] != "."]
        if names:
            for named in (await self._request(endpoint, responses.LookupResults, "resolve", names=names)).named:
                self._evidence.lookups[endpoint.name, named.name] = named

    async def _try_from(self, endpoint: TraceEndpoint) -> None:
        """Tests routing, connecting and ping from ``endpoint`` to the destination of the connectivity test."""
        hosts = self._hosts(endpoint)
        if not hosts:
            return
        for route in (await self._request(endpoint, responses.RouteResults, "route_get", to=hosts)).routes:
            self._evidence.routes[endpoint.name, route.to] = route
        count = _FEW if len(hosts) <= _FEW else 0
        await asyncio.gather(self._connect(endpoint, hosts), self._ping(endpoint, hosts, {SMALL}, count))

    def _hosts(self, endpoint: TraceEndpoint) -> list[str]:
        """Returns the IP addresses that a connectivity test should try to reach.

        ``endpoint`` is the container or node that the test connects from. If the destination is a service, its virtual
        IPs come first, then the addresses of its replicas.
        """
        target = self._evidence.target
        if target.host:
            named = self._evidence.lookups.get((endpoint.name, target.host))
            return [target.host] if is_address(target.host) else list(named.addresses if named is not None else ())
        shared = [[n.id for n in self._evidence.shared(endpoint, one)[:1]] for one in self._to if not target.is_node]
        addresses = [address for networks in shared for address in virtual(target.service, networks)]
        if target.address:
            addresses = [target.address]
        others = [one for one in self._to if one.name != endpoint.name] or self._to
        addresses += [address for one in others for address in self._evidence.addresses(endpoint, one)]
        return list(dict.fromkeys(addresses))

    async def _connect(self, endpoint: TraceEndpoint, hosts: Sequence[str], limit: float = 0.0) -> None:
        to, protocol = [(host, port) for host in hosts for port in self._evidence.ports], self._evidence.protocol
        response = await self._request(
            endpoint,
            responses.ConnectResults,
            "connect",
            limit=limit or _CONNECT_TIMEOUTS[protocol],
            confirm=True,
            to=to,
            protocol=protocol,
        )
        self._evidence.connected.update({(endpoint.name, one.host, one.port): one for one in response.connected})

    async def _ping(
        self, endpoint: TraceEndpoint, hosts: Sequence[str], sizes: Collection[int], count: int = 0, limit: float = 1.0
    ) -> None:
        response = await self._request(
            endpoint, responses.PingResults, "ping", limit=limit, to=hosts, sizes=sorted(sizes), count=count
        )
        self._evidence.pinged.update({(endpoint.name, one.host, one.size): one for one in response.pinged})

    async def _watch_attempts(self, endpoint: TraceEndpoint, limit: float) -> None:
        if endpoint.id:
            self._evidence.attempts[endpoint.name] = await self._request(
                endpoint, responses.ConnectAttempts, "dials", limit=limit
            )

    def _sources_with_failures(self, *, each_minute: bool = False) -> list[TraceEndpoint]:
        """Returns up to eight client containers in this test whose kernel counters show failed TCP connects.

        With ``each_minute=True``, a container is included only if it averages at least one failure per minute.
        """
        sources = []
        for endpoint in self._from:
            inside = self._evidence.view.containers.get(endpoint.id, responses.ContainerNetState())
            if inside.errors.get("AttemptFails", 0) >= (max(_OWN_FAILURES, inside.seconds / 60) if each_minute else 1):
                sources.append(endpoint)
        return sources[:8]

    async def _investigate(self) -> None:
        """Runs follow-up tests to find out why a connectivity test failed.

        For example, it captures packets and reads firewall rules.
        """
        evidence = self._evidence
        no_gossip = any(result != "ok" for result in evidence.port_checks.values())
        normal = ("open", "timed out") if evidence.protocol == "udp" else ("open",)
        failing = any(one.result not in normal for one in evidence.connected.values())
        source_nodes = {endpoint.node_id for endpoint in self._from}
        clients = [] if failing or no_gossip or evidence.view.hung else self._sources_with_failures(each_minute=True)
        work = [self._watch_attempts(endpoint, _WATCH_LONG) for endpoint in clients]
        work += [self._read_again(endpoint) for endpoint in self._to if endpoint.id]
        work += [self._retest(), *map(self._follow, suspects.failing_paths(evidence))]
        work += map(self._follow_stalled, suspects.stalled_paths(evidence))
        if evidence.protocol == "udp" and suspects.is_published(evidence, self._port):
            work += map(self._read_tracked, self._to)
        elif evidence.protocol == "udp":
            work += map(self._read_own_flows, self._from)
        if self._port and not any(one.result == "open" for one in evidence.connected.values()):
            work.append(self._read_bindings())
        if evidence.target.is_node and evidence.target.service is not None and ":" in evidence.target.address:
            work += map(self._read_node_again, self._to)
        if evidence.target.service is not None and not (
            evidence.target.backends if evidence.target.is_node else self._to
        ):
            work.append(self._read_health(last_failed(evidence.view.snapshot, evidence.target.service)))
        silent = {name for (name, _), one in evidence.lookups.items() if one.result not in ("ok", "no such name")}
        for client in [one for one in self._from if one.name in silent][:1]:
            work.append(follow_queries(self._cluster, evidence, client, external=bool(evidence.target.host)))
        if no_gossip:
            # Testing from other nodes distinguishes a node that is down from a partition.
            work.append(self._try_gossip(set(self._evidence.view.nodes) - source_nodes, self._target_nodes()))
        if any(one.result == "no such name" for one in self._evidence.lookups.values()) and self._to:
            # Gossip may have delivered the name since the first lookup, which came before the nodes were read.
            work += [self._try_ports(), *map(self._resolve, self._from)]
        if failing or no_gossip:
            work.append(self._try_elsewhere())
            work.append(
                self._try_gossip(set(self._evidence.view.nodes), set(filter(self._evidence.view.seen_at, source_nodes)))
            )
        await asyncio.gather(*work)

    async def _read_bindings(self) -> None:
        """Looks for a container that should publish the tested port, if that is a node's and nothing publishes it."""
        evidence = self._evidence
        if evidence.target.is_node and not evidence.target.backends:
            nodes = {one.node_id for one in self._to}
        elif evidence.source.is_node and is_localhost(evidence.target.host):
            nodes = {one.node_id for one in self._from}
        else:
            return
        evidence.unused_bindings = await bindings.find_unused(self._cluster, nodes, self._port, evidence.protocol)

    async def _try_ports(self) -> None:
        """Tests the ports that Swarm itself needs between the nodes, such as 7946."""
        self._evidence.port_checks.update(await ports_between(self._cluster, self._evidence.view, retry=False))

    async def _try_elsewhere(self) -> None:
        """Connects to the destination of a failed connectivity test from other containers, one per node.

        If they can connect, the problem is on the side of the original source. If not, it is probably at the
        destination.
        """
        target = next((endpoint for endpoint in self._to if endpoint.id and endpoint.addresses), None)
        tested_ids = {endpoint.id for endpoint in (*self._from, *self._to)}
        if target is None or not self._evidence.ports:
            return
        index, chosen = relations(self._cluster.snapshot), dict[str, tuple[TraceEndpoint, str]]()
        for id, address in target.addresses.items():
            for task in index.tasks_in(id):
                if task.state == "running" and task.container_id and task.container_id not in tested_ids:
                    caller = TraceEndpoint(index.task_name(task), task.node_id, task.container_id)
                    chosen.setdefault(task.node_id, (caller, address))

        async def connect_from(endpoint: TraceEndpoint, address: str) -> None:
            to = [(address, self._evidence.ports[0])]
            response = await self._request(
                endpoint, responses.ConnectResults, "connect", to=to, protocol=self._evidence.protocol
            )
            if response.connected:
                label = f"{endpoint.name} on {self._evidence.view.name(endpoint.node_id)}"
                self._evidence.elsewhere[label] = response.connected[0].result == "open"

        await asyncio.gather(*(connect_from(*args) for args in list(chosen.values())[:_MAX_OTHER_NODES]))

    async def _read_again(self, endpoint: TraceEndpoint) -> None:
        """Records the state of the destination container's sockets after a connectivity test.

        If a listening socket has connections in its accept queue, the sockets are read again after a pause. This keeps
        a briefly busy server from being reported as stuck.
        """
        for _ in range(3):
            state = self._evidence.after[endpoint.id] = await self._request(
                endpoint, responses.ContainerNetState, "container"
            )
            if not any(one.waiting for one in state.sockets if one.state == "listening"):
                break
            await asyncio.sleep(0.3)
        refusing = {port for (_, host, port), one in self._evidence.connected.items() if one.result == "refused"}
        if refusing & {one.port for one in state.sockets if one.state == "listening"}:
            await self._connect(endpoint, [LOOPBACK], 0.5)  # it may listen on IPv6 only

    async def _read_node_again(self, node: TraceEndpoint) -> None:
        if (state := await self._inside.request(node.node_id, responses.NodeNetState, "node")) is not None:
            self._evidence.nodes_after[node.node_id] = state

    async def _retest(self) -> None:
        """Measures packet loss more precisely, by sending many pings between one source and one destination.

        It uses the first pair that lost packets in the initial connectivity test.

        On an encrypted network, a capture cannot recognize the pings. So both nodes count IPsec (ESP) packets instead.
        """
        evidence, view = self._evidence, self._evidence.view
        paths = ((a, b, address) for a in self._from for b in self._to for address in evidence.addresses(a, b))
        failing = next(((a, b, address) for a, b, address in paths if self._loses(a, address)), None)
        if failing is None:
            return await self._measure_tunnels()
        a, b, address = failing
        encrypted = any(one.encrypted for one in evidence.shared(a, b)[:1])
        ready = {node: asyncio.Event() for node in {a.node_id, b.node_id} - self._inaccessible if encrypted}

        async def sniff(node: str) -> None:
            values = {"started": ready[node], "limit": 1.8}
            result = await self._inside.request(node, responses.SniffResult, "sniff", timeout=_SNIFF_TIMEOUT, **values)
            ready[node].set()  # also if sniffing never began
            if result is not None:
                evidence.sniffed[node] = result

        async def retest() -> None:
            await asyncio.gather(*(event.wait() for event in ready.values()))
            await asyncio.gather(
                self._ping(a, [address], {SMALL}, _MANY),
                self._ping(TraceEndpoint(view.name(a.node_id), a.node_id), [view.address(b.node_id)], {SMALL}),
                self._try_gossip({a.node_id}, {b.node_id}),
            )
            await self._follow_loss(a, address, b)

        await asyncio.gather(retest(), *map(sniff, ready))

    async def _measure_tunnels(self) -> None:
        """Sends many pings between a few pairs of nodes, because the first few pings often miss a partial loss."""
        by_nodes = {(a.node_id, b.node_id): (a, ping.host, b) for a, ping, b in suspects.tunnel_pings(self._evidence)}
        paths = list(by_nodes.values())[:_MAX_OTHER_NODES]
        await asyncio.gather(*(self._ping(a, [address], {SMALL}, _MANY, limit=2.0) for a, address, _ in paths))
        await asyncio.gather(*(self._follow_loss(*path) for path in paths))

    async def _follow_loss(self, a: TraceEndpoint, address: str, b: TraceEndpoint) -> None:
        if (ping := self._evidence.ping(a, address)) is not None and ping.result == "ok" and ping.lost:
            await self._follow(suspects.SuspectPath(a, address, -SMALL, b))

    def _loses(self, endpoint: TraceEndpoint, address: str) -> bool:
        """Returns whether the tests from ``endpoint`` to ``address`` showed partial or total packet loss.

        A host that ignores all pings, but accepts or refuses connections, does not count as losing packets.
        """
        ping = self._evidence.ping(endpoint, address)
        calls = {one.result for key, one in self._evidence.connected.items() if key[:2] == (endpoint.name, address)}
        return ping is not None and bool(ping.lost if ping.result == "ok" else not calls & {"open", "refused"})

    async def _request[Response: msgspec.Struct](
        self, endpoint: TraceEndpoint, kind: type[Response], do: str, *, limit: float = 2.0, **values: Any
    ) -> Response:
        """Runs one network test inside the network namespace of a container or node (``endpoint``).

        ``do`` is the name of the test, such as ``"ping"``. ``kind`` is the class of the result, such as
        ``PingResults``. Returns an empty result if the test could not be run.
        """
        if endpoint.node_id in self._inaccessible:
            return kind()
        return await self._inside.request(endpoint.node_id, kind, do, at=endpoint.id, limit=limit, **values) or kind()
