"""Tests the swarm's network: open ports between nodes, pings over overlay networks, and DNS in containers.

The tests run concurrently.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from ipaddress import ip_interface, ip_network
from typing import Any

from backends.diagnosis.faults.view import NetworkState, Probes
from backends.model import Network, Service
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe import responses
from backends.nodes.probe.pings import ping_from_balancer
from backends.nodes.swarm_ports import (
    ESP,
    PACKET_TIMEOUT,
    SLOW_LISTEN,
    PortCheck,
    PortTester,
    manager_port,
    run_checks,
    tcp_ports,
    udp_ports,
)

#: Seconds that a node has to respond.
_REQUEST_TIMEOUT = 5.0
#: Size of a small packet in bytes, including headers.
SMALL = 100
#: Bytes subtracted from the full size when searching for the path MTU.
_STEPS = (8, 20, 40, 50, 80, 100, 150, 250, 450)


@dataclass(frozen=True, slots=True)
class Measurements:
    """Results of the connectivity tests. Tests whose packets could not be sent are omitted."""

    port_checks: Mapping[PortCheck, str] = field(default_factory=dict)
    """The result of each port test between two nodes, as ``run_checks`` returns it."""
    pings: Mapping[tuple[str, str, str], tuple[responses.PingResult, ...]] = field(default_factory=dict)
    """Ping results through an overlay, keyed by the two node IDs and the network ID."""
    names: Mapping[tuple[str, str], tuple[responses.LookupResult, ...]] = field(default_factory=dict)
    """DNS answers from a task's resolver, by node ID and task ID."""
    untested: frozenset[PortCheck] = frozenset()
    """Port tests and pings that did not finish, on nodes that are tested by temporary diagnostic tasks."""
    silent: frozenset[str] = frozenset()
    """IDs of the other nodes that did not respond to a request for a test. Any of their results may be missing."""


async def measure(inside: Probes, view: NetworkState, pairs: Collection[frozenset[str]] = ()) -> Measurements:
    """Tests Swarm's ports, overlay networks and DNS on the nodes. Never raises ``BackendError``.

    The path MTU is measured only between the pairs of node IDs listed in ``pairs``.
    """
    silent: set[str] = set()
    (port_checks, skipped), pings, names = await asyncio.gather(
        _ports(inside, view, silent, retry=bool(pairs)),
        _overlays(inside, view, silent, pairs),
        _names(inside, view, silent),
    )
    untested = frozenset(skipped.keys() - port_checks.keys() if view.one_shot else ())
    return Measurements(port_checks, pings, names, untested, frozenset(silent - view.one_shot))


def confirmed(own: Measurements, other: Measurements) -> Measurements:
    """Combines two rounds of the same connectivity tests, so that only repeated failures are reported.

    A test passes if it passed in either round. It fails if it failed in both rounds. Any other test is inconclusive,
    and is listed in ``untested``.

    If a test between two nodes is inconclusive, all results for that pair of nodes are dropped, because partial results
    would mislead. DNS results and silent nodes are not combined: they are copied from ``own``.
    """
    ports = {check: result for check, result in own.port_checks.items() if check in other.port_checks}
    pings = {path: results for path, results in own.pings.items() if path in other.pings}
    for measured in (own, other):
        ports |= {check: result for check, result in measured.port_checks.items() if result == "ok"}
        pings |= {
            path: results for path, results in measured.pings.items() if all(ping.result == "ok" for ping in results)
        }
    untested = own.untested.union(other.untested, own.port_checks, other.port_checks).difference(ports)
    # An unconfirmed ping failure matters only between nodes that would otherwise pass.
    blocked = {frozenset(check[:2]) for check, result in ports.items() if result != "ok"}
    untested |= {path for path in {*own.pings, *other.pings} - pings.keys() if frozenset(path[:2]) not in blocked}
    # The other results for such a pair would be misread as "all ports are blocked" or "the ports are open".
    unknown = {frozenset(check[:2]) for check in untested}
    ports = {check: result for check, result in ports.items() if frozenset(check[:2]) not in unknown}
    pings = {path: results for path, results in pings.items() if frozenset(path[:2]) not in unknown}
    return Measurements(ports, pings, own.names, untested, own.silent)


async def ports_between(cluster: Cluster, view: NetworkState, *, retry: bool) -> dict[PortCheck, str]:
    """Tests whether the nodes can reach each other on the ports that Swarm needs.

    Maps each (source node, target node, port) to a result such as ``ok``, ``lost`` or ``refused``. If ``retry`` is set,
    each packet is sent three times.
    """
    return (await _ports(cluster.inside, view, set(), retry=retry))[0]


@contextlib.asynccontextmanager
async def _time_limit(view: NetworkState, node_id: str, silent: set[str]) -> AsyncIterator[None]:
    """Ends a request that takes too long, and adds its node to ``silent``.

    A request that fails does not count: its task or network may just have been removed. A temporary diagnostic task has
    its own time limits.
    """
    try:
        async with asyncio.timeout(None if node_id in view.one_shot else _REQUEST_TIMEOUT):
            yield
    except TimeoutError:
        silent.add(node_id)


async def _ports(
    inside: Probes, view: NetworkState, silent: set[str], *, retry: bool
) -> tuple[dict[PortCheck, str], dict[PortCheck, str]]:
    """Returns the two results of ``run_checks``, and adds the nodes that did not respond to ``silent``."""
    slow = not view.one_shot.isdisjoint(view.nodes)
    nodes = {id: node for id, node in view.snapshot.nodes.items() if node.state == "ready"}
    addresses = {id: address for id in nodes if (address := view.address(id)) and ":" not in address}
    timeout = _REQUEST_TIMEOUT + (SLOW_LISTEN if slow else 0)

    async def request(node_id: str, kind: type[Any], do: str, **values: Any) -> Any:
        response = await inside.request(node_id, kind, do, timeout=timeout, **values)
        if response is None:
            silent.add(node_id)
        return response

    testers = {id: PortTester(partial(request, id)) for id in addresses if id in view.nodes}
    ports = udp_ports(view.data_port)
    if any(network.encrypted and network.driver == "overlay" for network in view.snapshot.networks.values()):
        ports += (ESP,)
    tcp = {id: tcp_ports(manager_port(node) if node.manager is not None else 0) for id, node in nodes.items()}
    checks = [(a, b, port) for a in testers for port in ports for b in testers if a != b]
    checks += [(a, b, port) for a in testers for b in addresses if a != b for port in tcp[b]]
    data = {id: address if ":" in (own := view.data_address(id)) else own for id, address in addresses.items()}
    return await run_checks(checks, testers, addresses, retry=retry, slow=slow, data_addresses=data)


def balancer_address(view: NetworkState, node_id: str, network: Network) -> tuple[str, int]:
    """Returns the IPv4 address and MTU of a node's load balancer endpoint on an overlay network; ``("", 0)`` if it has
    none.
    """
    balancer = view.balancers.get((node_id, network.id))
    subnets = [ip_network(text, strict=False) for text in network.subnets]
    for link in balancer.interfaces if balancer is not None else ():
        for text in link.addresses:
            address = ip_interface(text)
            if address.version == 4 and address.network.prefixlen < 32 and any(address.ip in net for net in subnets):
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


def ping_paths(view: NetworkState) -> set[tuple[str, str, str]]:
    """Returns the keys that ``Measurements.pings`` has if all pings could be sent."""
    targets = _ping_targets(view)
    return {(source, target, network) for (source, network), to in targets.items() for target in to.values()}


async def _overlays(
    inside: Probes, view: NetworkState, silent: set[str], pairs: Collection[frozenset[str]]
) -> dict[tuple[str, str, str], tuple[responses.PingResult, ...]]:
    """Sends pings between nodes over overlay networks. Returns the results by (source node, target node, network).

    ``pairs`` lists pairs of node IDs. Each of these nodes also sends smaller pings to all its targets, to measure the
    path MTU.
    """

    async def ping_from(node: str, network: Network, to: dict[str, str]) -> Iterator[tuple[str, responses.PingResult]]:
        full = balancer_address(view, node, network)[1]
        smaller = [full - step for step in _STEPS] if any(frozenset((node, id)) in pairs for id in to.values()) else []
        sizes = (SMALL, full, *smaller)
        pings: Sequence[responses.PingResult] | None = None
        async with _time_limit(view, node, silent):
            pings = await ping_from_balancer(inside, node, network, to, sizes, limit=PACKET_TIMEOUT)
        return ((to[ping.host], ping) for ping in pings or ())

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


async def _names(
    inside: Probes, view: NetworkState, silent: set[str]
) -> dict[tuple[str, str], tuple[responses.LookupResult, ...]]:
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
        done: responses.LookupResults | None = None
        async with _time_limit(view, node, silent):
            done = await inside.request(node, responses.LookupResults, "resolve", timeout=None, **values)
        return done.named if done is not None else ()

    return dict(zip(queries, await asyncio.gather(*(resolve_in(*key) for key in queries)), strict=True))


def networks_of(view: NetworkState, task_id: str) -> list[Network]:
    """Returns the networks that a task is attached to, except the ingress network."""
    task = view.snapshot.tasks.get(task_id)
    attached = {one.network_id for one in task.networks} if task is not None else set()
    return [one for one in view.snapshot.networks.values() if one.id in attached and not one.ingress]
