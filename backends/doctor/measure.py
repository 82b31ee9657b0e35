"""Tests the swarm's network: open ports between nodes, pings over overlay networks, and DNS in containers.

The tests run concurrently.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_interface, ip_network
from typing import TypeVar

from backends.api import Cluster
from backends.faults.view import NetworkState, balancer_of
from backends.joining.ports import GOSSIP_PORT, manager_port
from backends.model import Network, Service
from backends.probe import responses
from backends.state.relations import relations

_Response = TypeVar("_Response")
#: Timeouts in seconds: for packets and connections, and for a node's response.
_PACKET_TIMEOUT, _REQUEST_TIMEOUT = 1.2, 5.0
#: Size of a small packet in bytes, including headers.
SMALL = 100
#: Bytes subtracted from the full size when searching for the path MTU.
_STEPS = (8, 20, 40, 50, 80, 100, 150, 250, 450)
#: Used in place of a port for encrypted packets, which have none.
ESP = "ESP"
#: Source node, target node and port: ``7946 tcp`` or ``ESP``.
PortCheck = tuple[str, str, str]


@dataclass(frozen=True, slots=True)
class Measurements:
    """Results of the connectivity tests. Tests whose packets could not be sent are omitted."""

    port_checks: Mapping[PortCheck, str] = field(default_factory=dict)
    """The result of each port test between two nodes: ``ok``, ``lost``, ``filtered`` (the packet reached the target's
    interface but not its sockets), or a kernel error.
    """
    pings: Mapping[tuple[str, str, str], tuple[responses.PingResult, ...]] = field(default_factory=dict)
    """Ping results through an overlay, keyed by the two node IDs and the network ID."""
    names: Mapping[tuple[str, str], tuple[responses.LookupResult, ...]] = field(default_factory=dict)
    """DNS answers from a task's resolver, by node ID and task ID."""


async def measure(cluster: Cluster, view: NetworkState, pairs: Collection[frozenset[str]] = ()) -> Measurements:
    """Tests Swarm's ports, overlay networks and DNS on the nodes. Never raises ``BackendError``.

    ``pairs`` lists the pairs of node IDs between which to measure the MTU too.
    """
    port_checks, pings, names = await asyncio.gather(
        ports_between(cluster, view, retry=bool(pairs)), _overlays(cluster, view, pairs), _names(cluster, view)
    )
    return Measurements(port_checks, pings, names)


async def _request(cluster: Cluster, node: str, kind: type[_Response], do: str, **values: object) -> _Response | None:
    """Runs the operation ``do``, such as ``ping``, in dnet-tui's diagnostic script on a node.

    Returns the script's response, or ``None`` on timeout.
    """
    try:
        async with asyncio.timeout(_REQUEST_TIMEOUT):
            return await cluster.inside.request(node, kind, do, **values)
    except TimeoutError:
        return None


async def ports_between(cluster: Cluster, view: NetworkState, *, retry: bool) -> dict[PortCheck, str]:
    """Tests whether the nodes can reach each other on the ports that Swarm needs.

    Returns results such as ``{(from_node_id, to_node_id, "7946 udp"): "ok"}``. ``Measurements.port_checks`` lists the
    possible values.

    TCP is tested by connecting. UDP and ESP (IPsec) are tested by sending packets and capturing them on the receiving
    node. With ``retry``, each packet is sent three times.
    """
    ready = [one.id for one in view.snapshot.nodes.values() if one.state == "ready"]
    ends = {id: a for id in ready if (a := view.address(id)) and ":" not in a}
    probed = [id for id in ends if id in view.nodes]
    ports = [(GOSSIP_PORT, f"{GOSSIP_PORT} udp"), (view.data_port, f"{view.data_port} udp")]
    if any(network.encrypted and network.driver == "overlay" for network in view.snapshot.networks.values()):
        ports.append((0, ESP))
    marker, others = f"dnet{secrets.token_hex(4)}", len(probed) - 1
    started = {id: asyncio.Event() for id in probed}
    limit, marks = _PACKET_TIMEOUT * (2 if retry else 1), others * len(ports)

    async def send(node: str) -> dict[PortCheck, str]:
        to = [(node, other, port, name) for port, name in ports for other in probed if other != node]
        marks = [(ends[other], port, f"{marker} {node} {name}") for _, other, port, name in to]
        for _ in range(2 if retry else 0):
            await _request(cluster, node, responses.MarkResults, "mark", to=marks)
            await asyncio.sleep(_PACKET_TIMEOUT / 4)
        sent = await _request(cluster, node, responses.MarkResults, "mark", to=marks)
        problems = sent.problems if sent is not None else ()
        return {(node, other, name): problem for (_, other, _, name), problem in zip(to, problems, strict=False)}

    async def connect(node: str) -> dict[PortCheck, str]:
        to = {(ends[other], port): other for other in ends if other != node for port in _tcp_ports(view, other)}
        done = await _request(cluster, node, responses.ConnectResults, "connect", to=list(to), limit=_PACKET_TIMEOUT)
        results = {"open": "ok", "timed out": "lost"}
        return {
            (node, to[one.host, one.port], f"{one.port} tcp"): results.get(one.result, one.result)
            for one in (done.connected if done is not None else ())
        }

    sniffers = {
        node: asyncio.create_task(cluster.inside.sniff(node, started[node], port=0, limit=limit, marks=marks))
        for node in probed
        if others
    }
    await asyncio.gather(*(started[node].wait() for node in sniffers))
    rest = await asyncio.gather(*map(send, sniffers), *map(connect, probed))
    sniffed = {node: await task for node, task in sniffers.items()}
    outcomes = {check: outcome for part in rest for check, outcome in part.items()}
    for (source, target, name), outcome in outcomes.items():
        at_target = sniffed.get(target)
        if outcome or name.endswith("tcp") or at_target is None:
            continue
        stages = {stage for stage, _, _, text, _ in at_target.packets if text == f"{marker} {source} {name}"}
        outcomes[source, target, name] = "ok" if "passed" in stages else "filtered" if "arrived" in stages else "lost"
    return {check: outcome for check, outcome in outcomes.items() if outcome}


def _tcp_ports(view: NetworkState, node_id: str) -> tuple[int, ...]:
    node = view.snapshot.nodes.get(node_id)
    return (GOSSIP_PORT, manager_port(node)) if node is not None and node.manager is not None else (GOSSIP_PORT,)


def balancer_address(view: NetworkState, node_id: str, network: Network) -> tuple[str, int]:
    """Returns the IPv4 address and MTU of a node's load balancer endpoint on an overlay network; ``("", 0)`` if it has
    none.
    """
    balancer = view.balancers.get((node_id, network.id))
    subnets = [ip_network(text, strict=False) for text in network.subnets]
    for link in balancer.interfaces if balancer is not None else ():
        for text in link.addresses:
            address = ip_interface(text)
            if (
                address.version == 4
                and address.network.prefixlen < 32
                and any(address.ip in subnet for subnet in subnets)
            ):
                return str(address.ip), link.mtu
    return "", 0


def _ping_targets(view: NetworkState) -> dict[tuple[str, str], dict[str, str]]:
    """Returns the addresses to ping, as ``{(source node ID, network ID): {address: target node ID}}``.

    Two nodes are not tested on every overlay network that they share. Networks with the same encryption setting and MTU
    give the same result, so only one of them is used.
    """
    seen: set[tuple[str, str, bool, int]] = set()
    targets: dict[tuple[str, str], dict[str, str]] = {}
    overlays = [one for one in view.snapshot.networks.values() if one.driver == "overlay" and one.subnets]
    ends = {one.id: {id: end for id in view.nodes if (end := balancer_address(view, id, one))[0]} for one in overlays}
    for network in sorted(overlays, key=lambda one: (-len(ends[one.id]), one.name)):
        for node, (_, mtu) in ends[network.id].items():
            for other, (address, _) in ends[network.id].items():
                kind = (node, other, network.encrypted, mtu)
                if other != node and kind not in seen:
                    seen.add(kind)
                    targets.setdefault((node, network.id), {})[address] = other
    return targets


async def _overlays(
    cluster: Cluster, view: NetworkState, pairs: Collection[frozenset[str]]
) -> dict[tuple[str, str, str], tuple[responses.PingResult, ...]]:
    """Pings between nodes over each overlay network. Returns results by (source node, target node, network).

    Also measures the path MTU between the nodes in ``pairs``.
    """

    async def ping_from(node: str, network: Network, to: dict[str, str]) -> Iterator[tuple[str, responses.PingResult]]:
        full = balancer_address(view, node, network)[1]
        smaller = [full - step for step in _STEPS] if any(frozenset((node, id)) in pairs for id in to.values()) else []
        values = {
            "at": balancer_of(network),
            "to": list(to),
            "sizes": [SMALL, full, *smaller],
            "limit": _PACKET_TIMEOUT,
        }
        done = await _request(cluster, node, responses.PingResults, "ping", **values)
        return ((to[ping.host], ping) for ping in (done.pinged if done is not None else ()))

    work = {
        (node, id): ping_from(node, view.snapshot.networks[id], to) for (node, id), to in _ping_targets(view).items()
    }
    results: dict[tuple[str, str, str], tuple[responses.PingResult, ...]] = {}
    for (node, id), pings in zip(work, await asyncio.gather(*work.values()), strict=True):
        for other, ping in pings:
            results[node, other, id] = (*results.get((node, other, id), ()), ping)
    return results


def resolvable_services(view: NetworkState, network: Network) -> dict[str, Service]:
    """Returns the services whose DNS names should resolve on ``network``, keyed by name.

    A service qualifies once one of its tasks on that network has run for longer than ``SETTLE_TIME``.
    """
    services = view.snapshot.services
    return {s.name: s for task, _ in view.settled_tasks(network) if (s := services.get(task.service_id)) is not None}


async def _names(cluster: Cluster, view: NetworkState) -> dict[tuple[str, str], tuple[responses.LookupResult, ...]]:
    """Looks up the service names of each overlay network in Docker's DNS.

    On each node, the lookups run inside one task that is attached to the network. Returns the results by (node ID, task
    ID).
    """
    queries: dict[tuple[str, str], set[str]] = {}
    at: dict[tuple[str, str], str] = {}
    for network in view.snapshot.networks.values():
        if network.driver != "overlay" or network.ingress:
            continue
        names = resolvable_services(view, network)
        first = {task.node_id: task for task, _ in view.settled_tasks(network) if task.container_id}
        for node, task in first.items():
            if node in view.nodes and node not in view.hung:
                at[node, task.id] = task.container_id
                queries.setdefault((node, task.id), set()).update(names, (f"tasks.{name}" for name in names))

    async def resolve_in(node: str, task_id: str) -> tuple[responses.LookupResult, ...]:
        names = sorted(queries[node, task_id])
        values = {"at": at[node, task_id], "names": names, "server": "127.0.0.11"}
        done = await _request(cluster, node, responses.LookupResults, "resolve", **values)
        return done.named if done is not None else ()

    return dict(zip(queries, await asyncio.gather(*(resolve_in(*key) for key in queries)), strict=True))


def is_in(address: str, network: Network) -> bool:
    return any(ip_address(address) in ip_network(text, strict=False) for text in network.subnets)


def networks_of(view: NetworkState, task_id: str) -> list[Network]:
    """Returns the networks that a task is attached to, except the ingress network."""
    task = view.snapshot.tasks.get(task_id)
    attached = {one.network_id for one in task.networks} if task is not None else set()
    return [one for one in view.snapshot.networks.values() if one.id in attached and not one.ingress]


def service_of(view: NetworkState, address: str, network: Network) -> Service | None:
    """Returns the service that has ``address`` as a virtual IP or task IP on a network, if any."""
    for service in relations(view.snapshot).services_on(network):
        if any(one.address.partition("/")[0] == address for one in service.virtual_ips):
            return service
    for task in relations(view.snapshot).tasks_in(network.id):
        # Tasks that are still starting count too.
        if not task.is_over and any(address == text.partition("/")[0] for n in task.networks for text in n.addresses):
            return view.snapshot.services.get(task.service_id)
    return None
