"""Checks DNS inside a container by looking up every name that should resolve there."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from backends.diagnosis.dns.compare import Comparer, NameComparison
from backends.diagnosis.dns.expected import NameEntry, expected_names
from backends.diagnosis.faults.rules import faults
from backends.diagnosis.faults.view import NetworkState, read
from backends.diagnosis.trace.ends import TraceEnd, TraceEndpoint, end_of
from backends.diagnosis.trace.evidence import MAX_REPLICAS
from backends.model import Key, Kind, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe import responses
from backends.state.fresh_tasks import with_fresh_tasks
from backends.state.relations import relations
from backends.util.errors import BackendError

#: Names per request to a node.
_BATCH_SIZE = 50


@dataclass(frozen=True, slots=True)
class Sibling:
    """The result of repeating a container's DNS lookups in another replica of the same service."""

    endpoint: TraceEndpoint
    differs: tuple[str, ...] = ()
    """The DNS names that resolve differently in this replica than in the first container."""
    problem: str = ""


@dataclass(frozen=True, slots=True)
class DnsReport:
    """The results of DNS lookups made inside one container, and inside the other replicas of its service."""

    view: NetworkState
    endpoint: TraceEndpoint | None = None
    """The queried container; ``None`` if no container is running."""
    rows: tuple[NameComparison, ...] = ()
    siblings: tuple[Sibling, ...] = ()
    inside: responses.ContainerNetState | None = None
    problem: str = ""
    """Why the lookups could not run."""
    seconds: float = 0.0


def replicas_of(snapshot: Snapshot, key: Key) -> tuple[TraceEnd, tuple[TraceEndpoint, ...]]:
    """Returns the containers in which to run DNS lookups for a service, task or container.

    The result is (owner, containers). The owner is the service or standalone container that ``key`` belongs to. For a
    service, the containers are its running replicas, up to ``MAX_REPLICAS``.
    """
    among = {Kind.SERVICE: snapshot.services, Kind.TASK: snapshot.tasks}.get(key.kind, snapshot.containers)
    if key.id not in among:
        return TraceEnd("it"), ()  # it no longer exists
    end = end_of(snapshot, key)
    if end.service is None:
        # A container on the host network still has its own resolver settings.
        return end, tuple(replace(endpoint, id=key.id) for endpoint in end.endpoints)
    index = relations(snapshot)
    ids = {index.task_name(task): task.container_id for task in index.tasks_of(end.service.id) if not task.is_over}
    endpoints = {endpoint.name: endpoint for endpoint in (*end.endpoints, *end_of(snapshot, end.service.key).endpoints)}
    return end, tuple(
        replace(endpoint, id=endpoint.id or ids.get(endpoint.name, "")) for endpoint in endpoints.values()
    )[:MAX_REPLICAS]


def nodes_of(snapshot: Snapshot, key: Key) -> tuple[str, ...]:
    """Returns the IDs of the nodes that a DNS check of a service, task or container needs to inspect."""
    end, endpoints = replicas_of(snapshot, key)
    tasks = (task for network in end.networks for task in relations(snapshot).tasks_in(network.id) if not task.is_over)
    node_ids = dict.fromkeys((*(endpoint.node_id for endpoint in endpoints), *(task.node_id for task in tasks)))
    down = {node.id for node in snapshot.nodes.values() if node.state == "down"}
    return tuple(id for id in node_ids if id not in down and (id or not snapshot.nodes))


async def resolve_all(cluster: Cluster, key: Key) -> DnsReport:
    """Looks up every DNS name that should resolve inside a service, task or container.

    The lookups run inside the containers themselves. Never raises ``BackendError``.
    """
    started, snapshot = time.monotonic(), cluster.snapshot
    end, endpoints = replicas_of(snapshot, key)
    env_terms = {one.name for one in snapshot.services.values()} | {"://"}
    env_terms |= {alias for one in snapshot.services.values() for network in one.networks for alias in network.aliases}
    networks = [*end.networks, *(one for one in snapshot.networks.values() if one.ingress)]
    view = await read(
        cluster,
        nodes_of(snapshot, key),
        networks,
        [(endpoint.node_id, endpoint.id) for endpoint in endpoints],
        env_terms,
    )
    if not endpoints:
        return DnsReport(view, problem=f"{end.name} has no running container to resolve names from.")
    first, inside = endpoints[0], view.containers.get(endpoints[0].id)
    entries = expected_names(first, end.service, inside.environment if inside is not None else {}, view)
    results = await asyncio.gather(*(_resolve(cluster, endpoint, entries) for endpoint in endpoints))
    problem = results[0] if isinstance(results[0], str) else ""
    named: Mapping[str, responses.LookupResult] = results[0] if isinstance(results[0], dict) else {}

    def compared(view: NetworkState) -> tuple[NameComparison, ...]:
        entries = expected_names(first, end.service, inside.environment if inside is not None else {}, view)
        return Comparer(view, end, first, faults(view)).compare(entries, named)

    rows = compared(view)
    if suspect_ids := [
        row.entry.key.id for row in rows if row.fault is not None and row.entry.key and row.entry.networks
    ]:
        view = await _with_fresh_tasks(cluster, view, suspect_ids)
        rows = compared(view)
    return DnsReport(
        view,
        first,
        rows,
        tuple(_sibling(endpoint, named, theirs) for endpoint, theirs in zip(endpoints[1:], results[1:], strict=True)),
        inside,
        problem,
        time.monotonic() - started,
    )


async def _with_fresh_tasks(cluster: Cluster, view: NetworkState, services: Collection[str]) -> NetworkState:
    """Fetches the tasks of ``services`` again: one that was just replaced would be reported as a DNS problem."""
    try:
        return replace(view, snapshot=await with_fresh_tasks(cluster.engine, cluster.snapshot, services))
    except BackendError:
        return view


async def _resolve(
    cluster: Cluster, endpoint: TraceEndpoint, entries: Collection[NameEntry]
) -> dict[str, responses.LookupResult] | str:
    """Looks up the DNS names of ``entries`` from inside the container ``endpoint``.

    Returns the answers by name, or an error message if the lookups could not run.
    """
    names = list(dict.fromkeys(name for one in entries for name in one.query_names))
    results: dict[str, responses.LookupResult] = {}
    try:
        program = await cluster.inside.probe(endpoint.node_id)
        for at in range(0, len(names), _BATCH_SIZE):
            response = await program.request(
                responses.LookupResults, "resolve", at=endpoint.id, names=names[at : at + _BATCH_SIZE]
            )
            results |= {one.name: one for one in response.named}
    except BackendError as error:
        return error.with_hint
    return results


def _sibling(
    endpoint: TraceEndpoint,
    named: Mapping[str, responses.LookupResult],
    theirs: Mapping[str, responses.LookupResult] | str,
) -> Sibling:
    if isinstance(theirs, str):
        return Sibling(endpoint, problem=theirs)
    differs = (
        name for name, one in named.items() if name in theirs and set(theirs[name].addresses) != set(one.addresses)
    )
    return Sibling(endpoint, tuple(differs))
