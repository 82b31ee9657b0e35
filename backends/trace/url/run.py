"""Entry point of the trace of a URL."""

from __future__ import annotations

from dataclasses import replace

from backends.cluster_api import Cluster
from backends.model import Key, Kind, Snapshot
from backends.trace.report import TraceReport
from backends.trace.run import trace
from backends.trace.url.address import TracedUrl


def url_nodes(snapshot: Snapshot, url: TracedUrl, source: Key | None) -> list[str]:
    """Returns the IDs of the nodes on which the trace of ``url`` runs the probe."""
    return list(dict.fromkeys((snapshot.node_id, *(id for id, one in snapshot.nodes.items() if one.state == "ready"))))


async def trace_url(cluster: Cluster, url: TracedUrl, source: Key | None = None) -> TraceReport:
    """Requests ``url`` from ``source``, by default the connected manager, and follows it to the task that serves it.

    Raises ``LookupError`` if the source no longer exists.
    """
    found = await trace(cluster, source or Key(Kind.NODE, cluster.snapshot.node_id), "", url.port)
    return replace(found, target=str(url))
