"""Tests connections to a port on localhost.

In a container, localhost is the container itself. On a node, the listening process is often docker-proxy, which
forwards the connection to a container.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault
from backends.diagnosis.firewall.matching import within
from backends.diagnosis.trace.ends import TraceEnd, TraceEndpoint, end_of
from backends.diagnosis.trace.evidence import is_localhost
from backends.diagnosis.trace.listeners import bound_ports, refusal
from backends.diagnosis.trace.pair import HopOutcome, failed, passed, unknown
from backends.diagnosis.trace.report import PORT
from backends.model import RUNNING
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe import responses
from backends.state.relations import relations
from backends.util.wording import listing, with_port


async def check(
    cluster: Cluster, client: TraceEndpoint, name: str, addresses: Sequence[str], port: int, protocol: str
) -> HopOutcome:
    """Tests whether the container ``client`` can connect to a port on its own loopback interface.

    ``name`` is the destination as the user typed it, such as ``localhost``, and ``addresses`` are its IP addresses.
    """
    if not port:
        return unknown(PORT, f"{name} is {client.name} itself; add the port to test")
    to, inside = [(address, port) for address in addresses], cluster.inside
    response, state = await asyncio.gather(
        inside.request(client.node_id, responses.ConnectResults, "connect", at=client.id, to=to, protocol=protocol),
        inside.request(client.node_id, responses.ContainerNetState, "container", at=client.id),
    )
    calls = response.connected if response is not None else ()
    if call := next((one for one in calls if one.result == "open"), None):
        return passed(
            PORT, f"{protocol.upper()} {with_port(call.host, port)} responds, in {client.name} itself", ms=call.ms
        )
    if not calls or state is None:
        return unknown(PORT, "the test could not be run from the source")
    results = listing([f"{one.host}: {one.result}" for one in calls])
    ports = bound_ports(state, protocol)
    bound_to = sorted(set(ports.get(port, ())))
    if all(one.result != "refused" for one in calls):
        return unknown(PORT, results)
    if refusal(ports, port, *addresses) is None:
        return unknown(PORT, f"{results}, although a socket is bound to {listing(bound_to)}")
    message = f"{name} is {client.name} itself, and nothing listens on port {port} there."
    if bound_to:
        message = f"{name} is {client.name} itself, where port {port} is bound only to {listing(bound_to)}."
    evidence = (
        f"{client.name} listens on {listing([str(one) for one in sorted(ports)]) or 'no port'}",
        "each container has its own loopback interface: use the name of the other service, or host.docker.internal"
        " for the node",
    )
    where = FaultLocation("", client.name, client.name)
    return failed(PORT, NetworkFault(FaultCause.NOT_LISTENING, message, where, evidence=evidence), results)


async def behind_proxy(
    cluster: Cluster, source: TraceEnd, target: TraceEnd, port: int, protocol: str
) -> tuple[TraceEnd, int] | None:
    """Finds where docker-proxy forwards a connection that a node makes to ``localhost:port``.

    Returns (container, container port), or ``None`` if the connection does not go through docker-proxy.

    The caller must test that container separately, because docker-proxy accepts connections even when the container is
    unreachable.
    """
    snapshot, host = cluster.snapshot, target.host or target.address
    if not source.is_node or not is_localhost(host):
        return None
    nodes = {one.node_id for one in source.endpoints}
    for item in relations(snapshot).ports:
        if (item.port, item.protocol, item.mode) == (port, protocol, "host"):
            task = next((one for one in target.backends if one.id and one.node_id in nodes), None)
            if task is not None and (end := await _on_bridge(cluster, task)) is not None:
                return end, item.target
    bound_to = ("", "0.0.0.0", "::", *(("127.0.0.1", "::1") if host == "localhost" else (host,)))
    for container in snapshot.containers.values():
        is_standalone = container.node_id in nodes and container.state in RUNNING and not container.task_id
        for publication in container.ports if is_standalone else ():
            if (publication.host_port, publication.protocol) == (port, protocol) and publication.host_ip in bound_to:
                end = end_of(snapshot, container.key)
                if not any(network.driver == "bridge" for network in end.networks):
                    end = await _on_bridge(cluster, end.endpoints[0]) or TraceEnd(end.name)
                return (end, publication.container_port) if end.endpoints else None
    return None


async def _on_bridge(cluster: Cluster, container: TraceEndpoint) -> TraceEnd | None:
    """Returns ``container`` as a destination to test at its IP address on ``docker0`` or ``docker_gwbridge``.

    Swarm does not report that address, so it is read from the container's interfaces.
    """
    state = await cluster.inside.request(container.node_id, responses.ContainerNetState, "container", at=container.id)
    addresses = [text.partition("/")[0] for one in (state.interfaces if state else ()) for text in one.addresses]
    for network in cluster.snapshot.networks.values():
        if (network.driver, network.node_id) == ("bridge", container.node_id) and network.subnets:
            for address in (one for one in addresses if within(one, network.subnets[0])):
                endpoint = replace(container, addresses={network.id: address})
                return TraceEnd(container.name, None, (endpoint,), None, (network,))
    return None
