"""The ``dnet-tui flows`` command: prints the last minute's connections between services and containers."""

from __future__ import annotations

import time

from backends.model import Kind
from backends.model.api import Interest
from backends.nodes.cluster_api import Cluster
from backends.state.load import monitored_nodes
from backends.state.traffic.flow import Traffic
from tui.config.options import UsageError
from tui.headless import plain
from tui.headless.columns import write
from tui.headless.commands.monitoring import FlowsCommand
from tui.headless.find_container import resolve_name
from tui.headless.plain import SkippedNode
from tui.headless.settle import ConnectedCluster, RequiredData, settle, wait_for_change
from tui.views.details.traffic import service_of, sides_of
from tui.views.tables.spec import Record

_NEED = RequiredData(
    frozenset({Kind.NODE, Kind.SERVICE, Kind.CONTAINER, Kind.NETWORK, Kind.TASK}),
    frozenset({Kind.CONTAINER}),
    everywhere=True,
)
#: Seconds to wait for reverse DNS lookups of addresses outside the cluster.
_DNS_TIMEOUT = 2.0
_NAME_KINDS = (Kind.CONTAINER, Kind.TASK, Kind.SERVICE, Kind.NODE)


_FIELDS = {
    "protocol connections network": "",
    "from to": (
        "`outside` if the routing mesh hides the client. An external address becomes a host name if reverse DNS on "
        "this machine finds one"
    ),
    "port": "Inside the container",
    "via": (
        "What the client addressed: `task` (its own IP), `vip` (virtual IP), `mesh` (routing mesh), `host` (a port "
        "published on the host) or `bridge`"
    ),
}
JSON = {"": _FIELDS}


async def run(connection: ConnectedCluster, args: FlowsCommand) -> int:
    """Prints the traffic flows between clients and servers, busiest first, and returns the exit code.

    Raises ``UsageError`` for invalid arguments, and ``BackendError`` if the cluster cannot be read.
    """
    cluster = connection.cluster
    if len(args.positionals) > 1:
        raise UsageError(f"flows takes one name, not {' and '.join(args.positionals)}")
    result = await settle(cluster, _NEED, args.timeout)
    key = resolve_name(result.snapshot, args.positionals[0], _NAME_KINDS, result.skipped) if args.positionals else None
    networks = frozenset(network.id for network in result.snapshot.networks.values() if network.is_swarm)
    cluster.watch(Interest(kinds=_NEED.kinds, networks=networks, traffic=True))
    # Show individual replicas if the name refers to one.
    tasks = args.tasks or (key is not None and key.kind is not Kind.SERVICE)
    traffic = await _read(cluster, args.timeout, tasks=tasks)
    snapshot = cluster.snapshot
    own = sides_of(key, snapshot) if key else ()
    records: list[Record] = [
        {
            "from": flow.caller.name,
            "to": flow.called.name,
            "port": flow.port,
            "protocol": flow.protocol,
            "connections": flow.recent,
            "via": flow.via.value,
            "network": flow.network,
        }
        for flow in traffic.flows
        if not own or any(end.key in own or service_of(end.key, snapshot) in own for end in (flow.caller, flow.called))
    ]
    write(records, "from to port connections via network", args, connection.style)
    if traffic.unattributed:
        plain.print_message(
            f"{traffic.unattributed} more connections are not listed: their owners could not be identified."
        )
    missing = [SkippedNode(snapshot.node_name(id), id, reason) for id, reason in traffic.missing]
    missing.sort(key=lambda node: node.node)
    missing += [node for node in result.skipped if not node.node]  # a worker cannot list the other nodes
    plain.print_skipped(missing, args.json, cluster)
    return 3 if missing else 0


async def _read(cluster: Cluster, limit: float, *, tasks: bool) -> Traffic:
    """Returns the cluster's recent network connections, grouped by client and server.

    Waits up to ``limit`` seconds for all monitored nodes to report, then briefly for reverse DNS lookups.
    """
    deadline = time.monotonic() + limit
    while True:
        snapshot, left = cluster.snapshot, deadline - time.monotonic()
        late = any(map(cluster.traffic.is_pending, monitored_nodes(snapshot)))
        if not late or left <= 0 or not await wait_for_change(cluster, left):
            break
    deadline = min(deadline, time.monotonic() + _DNS_TIMEOUT)
    while True:
        traffic = cluster.traffic.traffic(cluster.snapshot, time.time(), tasks=tasks)
        left = deadline - time.monotonic()
        names = cluster.traffic.names
        if names is None or names.complete or left <= 0 or not await wait_for_change(cluster, left):
            return traffic
