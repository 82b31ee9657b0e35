"""Entry point for testing a URL, from DNS through the reverse proxy to the task that serves it."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from dataclasses import replace

from backends.diagnosis.proxy.reading import read_files
from backends.diagnosis.proxy.routes import routes_of
from backends.diagnosis.proxy.rules import RoutedRequest
from backends.diagnosis.proxy.settings import FilesByProxy, proxies
from backends.diagnosis.trace.ends import TraceEndpoint, end_of
from backends.diagnosis.trace.report import TraceReport
from backends.diagnosis.trace.run import trace
from backends.diagnosis.trace.url.address import TracedUrl
from backends.diagnosis.trace.url.evaluate import report
from backends.diagnosis.trace.url.evidence import UrlEvidence, publisher
from backends.diagnosis.trace.url.gather import UrlTester
from backends.model import Key, Kind, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.state.relations import relations

#: Maximum number of nodes on which the network probe process is started before the request is sent.
_MAX_NODES = 16


def url_nodes(snapshot: Snapshot, url: TracedUrl, source: Key | None, files: FilesByProxy) -> list[str]:
    """Returns the IDs of the nodes that must be inspected to test a URL.

    These are the nodes of the client, the proxy and the backend. The client's node comes first.

    ``source`` identifies the client, such as a service or container. ``None`` means the node that dnet-tui is connected
    to. Raises ``LookupError`` if the client no longer exists.
    """
    index, client = relations(snapshot), _client(snapshot, source)
    keys = [front[0]] if (front := publisher(snapshot, url.port, None)) else []
    if source is not None and source.kind is Kind.SERVICE:
        keys += [one.service.key for one in index.reaches(snapshot.services[source.id]) if one.service.name in url.host]
    request = RoutedRequest(url.host, url.path, url.query)
    routes = routes_of(snapshot, proxies(snapshot, files), {})
    matching = [one for one in routes if one.backend is not None and one.matches(request) is not False]
    keys += [each.key for one in matching for each in (one.proxy.workload, one.backend) if each is not None]
    if front is not None and not matching and front[0].id in snapshot.services:
        keys += [one.service.key for one in index.reaches(snapshot.services[front[0].id])]
    node_ids = (one.node_id for key in dict.fromkeys(keys) for one in end_of(snapshot, key).endpoints)
    up = (id for id in node_ids if id not in snapshot.nodes or snapshot.nodes[id].state == "ready")
    return list(dict.fromkeys((client.node_id if client is not None else snapshot.node_id, *up)))[:_MAX_NODES]


async def trace_url(
    cluster: Cluster,
    url: TracedUrl,
    source: Key | None = None,
    prepare: Callable[[list[str]], Awaitable[object]] | None = None,
) -> TraceReport:
    """Sends an HTTP request to a URL, and reports each step from the client to the task that serves the request.

    ``source`` identifies the client, such as a service or container. By default, the client is the manager that
    dnet-tui is connected to. ``prepare`` is awaited with the IDs of the nodes before they are needed. Raises
    ``LookupError`` if the client no longer exists.
    """
    files = await read_files(cluster)
    if prepare is not None:
        await prepare(url_nodes(cluster.snapshot, url, source, files))
        if any(each.unread for each in files.values()):  # the proxy's node may be in reach now
            files = await read_files(cluster)
    started, snapshot = time.monotonic(), cluster.snapshot
    client, key = _client(snapshot, source), source or Key(Kind.NODE, snapshot.node_id)
    if client is None:
        return replace(await trace(cluster, key, url.host, url.port), target=str(url))  # says why it is not running
    evidence = UrlEvidence(snapshot, url, client)
    await UrlTester(cluster, evidence, key).run(url_nodes(snapshot, url, source, files), files)
    result = report(evidence)
    if client.id and not evidence.addresses and "." not in url.host:
        result = replace(await trace(cluster, key, url.host, url.port), target=str(url))  # knows Docker's names
    return replace(await result.keeping_data(cluster), seconds=time.monotonic() - started, at=time.time())


def _client(snapshot: Snapshot, source: Key | None) -> TraceEndpoint | None:
    """Returns the node or container that sends the request; ``None`` if the source is not running."""
    if source is None:
        return TraceEndpoint(snapshot.node_name(snapshot.node_id) or "this machine", snapshot.node_id)
    return min(end_of(snapshot, source).endpoints, key=lambda one: one.node_id != snapshot.node_id, default=None)
