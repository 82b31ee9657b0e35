"""Entry point of a connectivity trace, which tests whether a container or node can reach a destination."""

from __future__ import annotations

import time
from dataclasses import replace

from backends.cluster_api import Cluster
from backends.model import Key, Kind
from backends.trace.ends import TraceEnd, end_of, published
from backends.trace.evaluate import report
from backends.trace.evidence import Tester
from backends.trace.report import TraceReport


async def trace(cluster: Cluster, source: Key, target: Key | str, port: int = 0, protocol: str = "tcp") -> TraceReport:
    """Tests whether ``source`` can reach ``target``, and reports the result of each step, such as DNS.

    ``target`` is one of:

    - The key of a service, task or container.
    - An external address.
    - The key of a node, to test the published port ``port`` on that node.
    - An empty string, to test that port on every node.

    A step that cannot be tested is reported as unknown. Raises ``LookupError`` if the source or the target no longer
    exists.
    """
    started, snapshot = time.monotonic(), cluster.snapshot
    if target == "":
        to = published(snapshot, "", port, protocol)
    elif isinstance(target, str):
        to = TraceEnd(target, host=target)
    elif target.kind is Kind.NODE:
        to = published(snapshot, target.id, port, protocol)
    else:
        to = end_of(snapshot, target)
    evidence = await Tester(cluster, end_of(snapshot, source), to, port, protocol).evidence()
    return replace(report(evidence), seconds=time.monotonic() - started, at=time.time())
