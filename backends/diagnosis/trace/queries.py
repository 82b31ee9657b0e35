"""Finds out why a container's DNS queries get no response, by capturing test packets on the way to its DNS servers."""

from __future__ import annotations

import asyncio
import contextlib
from dataclasses import replace
from ipaddress import ip_address

from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import NetworkFault
from backends.diagnosis.follow.collect import follow
from backends.diagnosis.follow.explain import explain
from backends.diagnosis.trace.attachments import covering_subnet
from backends.diagnosis.trace.ends import TraceEnd, TraceEndpoint
from backends.diagnosis.trace.evidence import DOCKER_DNS, Evidence
from backends.diagnosis.trace.owners import owner_of
from backends.diagnosis.trace.pair import Pair
from backends.diagnosis.trace.suspects import SuspectPath, plan
from backends.model.access.names import is_address
from backends.model.spec import as_object, nested
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe import responses
from backends.util.errors import BackendError

_DNS_PORT = 53
#: Seconds for inspecting the client, and for a query.
_INSPECT_TIMEOUT = 1.0


def servers_of(evidence: Evidence, client: TraceEndpoint, *, external: bool) -> list[str]:
    """Returns the addresses of the first two DNS servers that a container or node uses.

    With ``external=True``, also returns the first two upstream servers that Docker's embedded DNS server forwards to.
    """
    inside = evidence.view.containers.get(client.id)
    if inside is None:
        return list(
            dict.fromkeys(one.by for (name, _), one in evidence.lookups.items() if name == client.name and one.by)
        )
    upstream = (
        evidence.own_servers.get(client.name, inside.upstream)[:2] if external and DOCKER_DNS in inside.servers else ()
    )
    return [one for one in (*inside.servers[:2], *upstream) if "%" not in one]


async def follow_queries(cluster: Cluster, evidence: Evidence, client: TraceEndpoint, *, external: bool) -> None:
    """Tests how far a packet gets from a container or node towards each of its DNS servers.

    Sends a UDP test packet to each server, and captures the packet along its path. The results are stored in
    ``evidence``. With ``external=True``, the upstream servers of Docker's embedded DNS server are tested too.
    """
    inside = evidence.view.containers.get(client.id)
    if inside is not None and external:
        with contextlib.suppress(BackendError, TimeoutError):
            async with asyncio.timeout(_INSPECT_TIMEOUT):
                engine = await cluster.engine_at(client.node_id)
                inspected = as_object(await engine.call("GET", f"/containers/{client.id}/json"))
            if isinstance(own := nested(inspected, "HostConfig", "Dns"), list) and own:
                evidence.own_servers[client.name] = tuple(filter(is_address, map(str, own)))

    async def follow_one(server: str) -> None:
        # For a server on the node's loopback interface, Docker sends the query from the node.
        on_node = inside is not None and server not in inside.servers and ip_address(server).is_loopback
        sender = TraceEndpoint(client.name, client.node_id) if on_node else client
        query = replace(evidence, target=TraceEnd(server, host=server), protocol="udp")
        if (followed := await follow(cluster.inside, plan(query, SuspectPath(sender, server, _DNS_PORT)))) is not None:
            evidence.queries[client.name, server] = explain(followed)

    async def query_directly(server: str) -> None:
        values = {"at": client.id, "limit": _INSPECT_TIMEOUT, "names": [evidence.target.host], "server": server}
        response = await cluster.inside.request(
            client.node_id, responses.LookupResults, "resolve", timeout=None, **values
        )
        if response is not None and any(one.addresses for one in response.named):
            evidence.working_servers[client.name] = server

    servers = servers_of(evidence, client, external=external)
    upstream = [one for one in servers if inside is not None and one not in inside.servers][:1]
    await asyncio.gather(*map(follow_one, servers), *map(query_directly, upstream))


def blocked_query(pair: Pair, name: str) -> NetworkFault | None:
    """Reports the firewall rule, route or interface that blocks a container's DNS queries, if any.

    The container is ``pair.a``. ``name`` is the host name that failed to resolve.
    """
    for (client, server), fate in pair.evidence.queries.items():
        is_unanswered = (
            fate.fault is not None and fate.ended.at == pair.a.id and owner_of(pair.snapshot, server, pair.a) is None
        )
        fault = pair.lost(fate) if fate.certain else covering_subnet(pair, server) if is_unanswered else None
        if client == pair.a.name and fault is not None:
            message = f"{name} does not resolve in {client}: its DNS queries to {server} are blocked. {fault.message}"
            return replace(fault, message=message)
    return None


def silent_servers(pair: Pair, name: str, result: str) -> NetworkFault:
    """Reports that a container's DNS servers fail to resolve a host name outside the swarm.

    Use this only if nothing on the container's node blocks the queries. ``result`` says how the lookup failed, such as
    ``timed out``.
    """
    if server := pair.evidence.working_servers.get(pair.a.name):
        message = f"Docker's DNS server in {pair.a.name} cannot resolve {name} ({result}), although {server} can."
        hint = "it keeps forwarding to the servers that the node had when the container started"
        return pair.fault(FaultCause.DNS_BROKEN, message, hint, fix=pair.restart(pair.a), node=pair.node(pair.a))
    servers = [one for one in servers_of(pair.evidence, pair.a, external=True) if one != DOCKER_DNS]
    fates = {server: fate for (client, server), fate in pair.evidence.queries.items() if client == pair.a.name}
    places = {server: fate.fault for server, fate in fates.items() if fate.fault is not None and server in servers}
    details = [f"{server}: {fault.message}" for server, fault in places.items() if result == "timed out"]
    message = f"{name} does not resolve in {pair.a.name}: no answer from DNS server {' or '.join(servers)} ({result})."
    hint = "set a working server with --dns, or in the node's /etc/resolv.conf or daemon.json"
    return pair.fault(FaultCause.DNS_BROKEN, message, *details, hint, node=pair.node(pair.a))
