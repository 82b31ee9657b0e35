"""Starts the network diagnostic script on the nodes, for commands such as ``dnet-tui capture``."""

from __future__ import annotations

from collections.abc import Iterable

from backends.model import Snapshot
from backends.nodes.cluster_api import Cluster
from backends.nodes.probe.probes import NodeAccess
from tui.headless import plain
from tui.headless.plain import SkippedNode

_HELPER = "--allow-helper starts a helper container there, which is equivalent to root access."


async def start_probes(cluster: Cluster, node_ids: Iterable[str]) -> tuple[NodeAccess, ...]:
    """Starts the probe on each given node.

    Returns, for each node, whether the probe could be started. Failures are also printed to stderr.
    """
    results = await cluster.inside.check_access(node_ids)
    plain.print_skipped(inaccessible_nodes(results, cluster.snapshot), as_json=False, cluster=cluster)
    return results


def inaccessible_nodes(results: Iterable[NodeAccess], snapshot: Snapshot) -> list[SkippedNode]:
    """Returns the nodes on which the probe could not be started.

    Each entry includes the reason and a suggested fix, such as passing ``--allow-helper``.
    """
    return [
        SkippedNode(
            snapshot.node_name(result.node_id) or "this machine",
            result.node_id,
            result.problem,
            _HELPER if result.needs_helper else result.hint,
        )
        for result in results
        if result.method is None
    ]
