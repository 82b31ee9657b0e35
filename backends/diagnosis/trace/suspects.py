"""Plans the follow-up tests of a connectivity trace, based on its first results.

It chooses the connections to investigate with packet captures, and the paths to test for MTU problems.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from itertools import cycle, islice

from backends.diagnosis.firewall.matching import within
from backends.diagnosis.firewall.owners import DOCKER_BRIDGE
from backends.diagnosis.follow.explain import PacketFate
from backends.diagnosis.follow.journey import FollowPlan, PathNamespace
from backends.diagnosis.trace.ends import TraceEndpoint
from backends.diagnosis.trace.evidence import MAX_REPLICAS, SMALL, Evidence, SizeTest, common, mesh_of
from backends.model.ip_routes import HostInterface, KnownRoutes
from backends.nodes.probe.responses import ConnectResult, PingResult, Rules
from backends.state.relations import relations

#: Maximum number of test packets to track with captures, and of paths whose return direction gets full-size pings.
_MAX_FOLLOWED, _MAX_RETURN_PATHS = 3, 12
#: Number of paths through the routing mesh above which not every node is tested with every task.
_MAX_MESH_PATHS = 64
#: The usual names of bridges for virtual machines.
_BRIDGE = re.compile(r"(vm|vir|lx[cd]|incus|xen)?br")
#: Milliseconds after which a connection must have needed a second SYN.
RETRANSMITTED = 950.0
#: Number of pings to send when loss is intermittent, so that one of them is likely to be dropped.
_LOSS_ATTEMPTS = 32


@dataclass(frozen=True, slots=True)
class SuspectPath:
    """A connection to investigate by sending a test packet from ``sender`` and capturing it along its path.

    For a ping, ``port`` is the negated packet size, such as -84. ``receiver`` is ``None`` if it is not known.
    """

    sender: TraceEndpoint
    address: str
    port: int
    receiver: TraceEndpoint | None = None
    succeeds: bool = False
    """True if the connection opens, and the test packet is sent only to learn which path it takes."""
    via: tuple[str, ...] = ()
    """IDs of other nodes that may route the packet on its way to an external host."""


def _connections(evidence: Evidence) -> Iterator[tuple[TraceEndpoint, str, TraceEndpoint | None]]:
    """Yields (source, destination address, destination container or node) for each tested connection.

    Connections to virtual IPs and external hosts are yielded after the others. Their third item is ``None``.
    """
    sources, direct = evidence.source.endpoints[:MAX_REPLICAS], set()
    for a in sources:
        for b in evidence.target.endpoints[:MAX_REPLICAS]:
            for address in evidence.addresses(a, b):
                direct.add((a.name, address))
                yield a, address, b
    by_name = {one.name: one for one in sources}
    for name, address in evidence.routes:
        if (name, address) not in direct:
            yield by_name[name], address, None


def mesh_connections(evidence: Evidence) -> Iterator[tuple[TraceEndpoint, str, TraceEndpoint]]:
    """Yields the routing mesh paths to test, as (a node's ingress load balancer, task address, task).

    In a large swarm not every combination is tested, but every node and every task appears at least once.
    """
    nodes, backends = evidence.target.endpoints[:MAX_REPLICAS], evidence.mesh_backends()
    for index, node in enumerate(nodes):
        share = min(len(backends), max(_MAX_MESH_PATHS // len(nodes), math.ceil(len(backends) / len(nodes))))
        for backend in islice(cycle(backends), index * share, (index + 1) * share):
            yield mesh_of(node), backend.addresses[evidence.ingress], backend


def failing_paths(evidence: Evidence) -> list[SuspectPath]:
    """Picks a few failed connections to investigate with packet captures, each between a different pair of nodes."""
    chosen: dict[tuple[str, str], SuspectPath] = {}
    for a, address, b in (*_connections(evidence), *mesh_connections(evidence)):
        if b is None and evidence.protocol == "tcp" and any(one.sender == a for one in chosen.values()):
            continue  # the virtual IP fails because a task does, and that task is already chosen
        for port in evidence.ports or (-SMALL,):
            call, ping = evidence.connected.get((a.name, address, port)), evidence.ping(a, address)
            fails = call is not None and (call.result != "open" or call.ms > RETRANSMITTED)
            if fails or (port < 0 and ping is not None and ping.result != "ok"):
                sender = a.name if a.id == "ingress_sbox" else a.node_id
                chosen.setdefault((sender, b.node_id if b is not None else ""), SuspectPath(a, address, port, b))
    return list(chosen.values())[:_MAX_FOLLOWED]


def plan(evidence: Evidence, path: SuspectPath) -> FollowPlan:
    """Prepares to send a test packet and capture it along its path.

    The plan lists the network namespaces to capture in, and the addresses that count as the packet's destination.
    """
    view, target, a = evidence.view, evidence.target, path.sender
    candidates = (*target.endpoints[:MAX_REPLICAS], *target.backends[:MAX_REPLICAS])
    ends = [a, *([path.receiver] if path.receiver is not None else candidates)]
    if path.receiver is not None and not path.receiver.id:
        ends += target.backends[:MAX_REPLICAS]
    nodes = [id for id in dict.fromkeys(one.node_id for one in ends) if id in view.nodes]
    nodes += [id for id in path.via if id not in nodes]
    ids = {id for one in ends for id in one.addresses}
    overlays = [one for id, one in view.snapshot.networks.items() if id in ids and one.driver == "overlay"]

    def namespace(node_id: str, at: str = "", label: str = "") -> PathNamespace:
        return PathNamespace(node_id, at, view.name(node_id), label, view.dockerd(node_id).netns_dir)

    spaces = [namespace(one.node_id, one.id, one.name) for one in ends if len(one.id) == 64]
    for node_id in nodes:
        spaces.append(namespace(node_id))
        for network in overlays:
            spaces.append(namespace(node_id, network.id[:10], f"overlay {network.name}"))
            spaces.append(namespace(node_id, network.balancer_namespace, f"the load balancer of {network.name}"))
    servers = {address: one.node_id for one in (*candidates, *ends[1:]) for address in evidence.all_addresses(one)}
    if path.receiver is not None:
        servers[path.address] = path.receiver.node_id
    spaces = [one for one in dict.fromkeys(spaces) if one.node_id in nodes]
    client = namespace(a.node_id, a.id)
    call = evidence.connected.get((a.name, path.address, path.port))
    is_intermittent = path.port == -SMALL or (call is not None and call.result == "open")
    used = evidence.shared(a, path.receiver)[:1] if path.receiver is not None else overlays
    node = view.nodes.get(path.receiver.node_id) if path.receiver is not None and not path.receiver.id else None
    is_bound = node is None or any((one.port, one.protocol) == (path.port, evidence.protocol) for one in node.sockets)
    options = (one.options for id, one in view.snapshot.networks.items() if id in a.addresses)
    mode = f"com.docker.network.bridge.gateway_mode_ipv{6 if ':' in path.address else 4}"
    ping = evidence.ping(a, path.address)
    round_trip = ping.ms / 1000 if ping is not None and ping.result == "ok" else None
    return FollowPlan(
        next((one for one in spaces if one == client), client),
        "icmp" if path.port < 0 else evidence.protocol,
        path.address,
        path.port if path.port > 0 else next(iter(evidence.ports), 0),
        -path.port if path.port < 0 else 60,
        tuple(spaces),
        servers,
        frozenset(one.target for one in relations(view.snapshot).ports if one.port == path.port),
        {id: view.address(id) for id in view.snapshot.nodes},
        view.data_port,
        any(one.encrypted for one in used),
        {id: {address: name for name, address, _ in view.nodes[id].held} for id in nodes if id in view.nodes},
        0 if path.succeeds else _LOSS_ATTEMPTS if is_intermittent else 4,
        is_bound or bool(target.backends),
        {id: view.data_address(id) for id in nodes},
        any(one.get(mode) == "routed" for one in options) or round_trip is not None,
        round_trip,
        {
            frozenset((view.name(a.node_id), view.name(b.node_id))): ping.lost > 0 or is_intermittent
            for a, ping, b in tunnel_pings(evidence)
        },
    )


def tunnel_pings(evidence: Evidence) -> Iterator[tuple[TraceEndpoint, PingResult, TraceEndpoint]]:
    """Yields the small pings that crossed an overlay network between two nodes, with their sender and receiver."""
    for a, address, b in (*_connections(evidence), *mesh_connections(evidence)):
        ping = evidence.ping(a, address)
        if b is not None and a.node_id != b.node_id and ping is not None and ping.result == "ok":
            networks = (evidence.view.snapshot.networks.get(id) for id, own in b.addresses.items() if own == address)
            if any(one is not None and one.driver == "overlay" for one in networks):
                yield a, ping, b


def relays(routes: KnownRoutes, fate: PacketFate) -> tuple[str, ...]:
    """Returns the IDs of the swarm nodes that may be a test packet's next router, after the last node that captured the
    packet.

    A node qualifies if it owns the next-hop IP address. A node also qualifies if it may host a virtual machine with
    that address, because the address is in the subnet of a bridge such as ``virbr0``.
    """

    def is_relay(link: HostInterface) -> bool:
        is_bridge = _BRIDGE.match(link.name) is not None and not DOCKER_BRIDGE.fullmatch(link.name)
        own = (text.partition("/")[0] for text in link.addresses)
        return fate.next_hop in own or (is_bridge and any(within(fate.next_hop, text) for text in link.addresses))

    others = (one for one in routes.machines if one.node_id != fate.ended.node_id)
    return tuple(one.node_id for one in others if any(map(is_relay, one.interfaces)))[:_MAX_FOLLOWED]


def size_tests(evidence: Evidence) -> dict[tuple[str, str], list[SizeTest]]:
    """Plans the MTU tests (full-size pings) for each working connection.

    The result is keyed by (source name, destination address).

    Pings are also sent in the return direction. Ping replies would not reveal an MTU problem there, because replies may
    be fragmented, unlike TCP segments.
    """
    tests: dict[tuple[str, str], list[SizeTest]] = {}
    returning: set[tuple[str, str]] = set()
    for a, address, b in _connections(evidence):
        calls = [one for port in evidence.ports if (one := evidence.connected.get((a.name, address, port)))]
        ping = evidence.ping(a, address)
        works = any(one.result == "open" for one in calls) or (ping is not None and ping.result == "ok")
        size = max((one.size for one in calls), default=0) or evidence.route_mtu(a, address)
        if not works or not SMALL < size <= 9216 or (b is None and not evidence.target.host):
            continue
        own = tests[a.name, address] = [SizeTest(a, address, b, size)]
        if b is None or ((a.node_id, b.node_id) not in returning and len(returning) >= _MAX_RETURN_PATHS):
            continue
        returning.add((a.node_id, b.node_id))
        if b.id:
            own += [SizeTest(b, a.addresses[id], a, size) for id in common(a, b) if a.id and b.addresses[id] == address]
            continue
        client = TraceEndpoint(evidence.view.name(a.node_id), a.node_id)
        mesh = [SizeTest(one, to, backend, size) for one, to, backend in mesh_connections(evidence)]
        own += [one for one in mesh if one.sender.node_id == b.node_id]
        servers = [mesh_of(b)] if mesh else [one for one in evidence.target.backends if one.node_id == b.node_id] or [b]
        if ":" not in address and (servers[0].id or a.node_id != b.node_id):
            own.append(SizeTest(servers[0], evidence.view.address(a.node_id), client, size))
    return tests


def length_filtered(evidence: Evidence, containers: Iterable[Rules]) -> list[SuspectPath]:
    """Picks a few working TCP connections whose packets should be captured to find rules that drop large segments.

    The result is empty unless some firewall rule matches on packet length. ``containers`` holds the firewall rules
    inside the containers; the nodes' rules come from ``evidence``.

    The usual tests would miss such a rule: the MTU test uses ICMP, and the connection test sends no data.
    """
    rules = (*containers, *(one.firewall for one in evidence.view.nodes.values()))
    if not any(" length " in text for one in rules for text in (one.nftables, *one.iptables.values())):
        return []
    return _opened(evidence, lambda call: call.size > 0)


def stalled_paths(evidence: Evidence) -> list[SuspectPath]:
    return _opened(evidence, lambda call: call.stalled)[:1]


def _opened(evidence: Evidence, wanted: Callable[[ConnectResult], bool]) -> list[SuspectPath]:
    paths = ((a, address, port, b) for a, address, b in _connections(evidence) for port in evidence.ports)
    chosen = (one for one in paths if (call := evidence.connected.get((one[0].name, *one[1:3]))) and wanted(call))
    return [SuspectPath(*one, succeeds=True) for one in islice(chosen, _MAX_FOLLOWED)]


def lost_size(evidence: Evidence, test: SizeTest) -> int:
    """Returns the packet size at which an MTU test was silently dropped, or 0 if the test found no such problem.

    The test fails if a small ping gets a reply but a full-size ping times out. If an ICMP error reported a smaller path
    MTU, "full-size" means that smaller size.
    """
    small, full = evidence.ping(test.sender, test.address), evidence.ping(test.sender, test.address, test.size)
    if full is not None and full.mtu:  # path MTU discovery works
        full = evidence.ping(test.sender, test.address, full.mtu)
    is_lost = small is not None and small.result == "ok" and full is not None and full.result == "timed out"
    return full.size if is_lost and full is not None else 0


def is_published(evidence: Evidence, port: int) -> bool:
    """Returns whether NAT on the target nodes forwards ``port`` to a container."""
    nodes = evidence.target.endpoints if evidence.target.is_node else ()
    return bool(evidence.target.backends) or any(evidence.is_container_port(one.node_id, port) for one in nodes)
