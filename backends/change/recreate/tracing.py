"""Tests an overlay with traces between its tasks, one towards each node."""

from __future__ import annotations

import asyncio
from itertools import pairwise

from backends.change.maintenance import steps
from backends.change.recreate.state import RecreateRun
from backends.model import Network, Snapshot, Task
from backends.model.reachability import TraceOutcome
from backends.nodes.unprompted import unprompted
from backends.state.relations import relations
from backends.util.errors import BackendError, Unreachable

#: Seconds for which a failed trace is repeated. The nodes learn of a new task by gossip.
_SETTLE_TIMEOUT = 15.0
_RETRY = 2.0
_MAX_NODES = 8


async def trace(run: RecreateRun, network: Network) -> TraceOutcome:
    """Returns the worst outcome. It is unknown if a node cannot be reached."""
    snapshot = await steps.read_swarm(run.cluster)
    pairs = _pairs(network, snapshot)
    if not pairs:
        return TraceOutcome(message="fewer than two tasks run on it")
    run.progress(f"tracing {network.name}")
    traces = (_trace_pair(run, snapshot, network, source, target) for source, target in pairs)
    return min(await asyncio.gather(*traces), key=lambda outcome: _rank(outcome, run.state.known_fault))


async def _trace_pair(
    run: RecreateRun, snapshot: Snapshot, network: Network, source: Task, target: Task
) -> TraceOutcome:
    """It waits for no login: the prompt may not be on screen, and the services are locked meanwhile."""
    cluster = run.cluster
    node_ids = {source.node_id, target.node_id}
    try:
        return await unprompted(cluster, node_ids, cluster.reaches(snapshot, source.key, _address(target, network)))
    except Unreachable:
        return TraceOutcome(message="dnet-tui is not logged in to all of its nodes")


def _rank(outcome: TraceOutcome, known_fault: str) -> tuple[bool, bool, bool]:
    return outcome.fault in ("", known_fault), not outcome.fault, outcome.is_reached


async def require_working(run: RecreateRun, network: Network) -> TraceOutcome:
    """Raises ``BackendError`` if the trace finds a fault that the old network did not have."""
    deadline = run.clock.monotonic() + _SETTLE_TIMEOUT
    while True:
        result = await trace(run, network)
        if result.fault in ("", run.state.known_fault):
            return result
        if result.is_lasting or run.clock.monotonic() > deadline:
            raise BackendError(f"The trace on the new network failed: {result.message}")
        await run.clock.sleep(_RETRY)


def _pairs(network: Network, snapshot: Snapshot) -> list[tuple[Task, Task]]:
    """Returns a ring through one task of each node, since a link with a small MTU may only lose what it receives."""
    tasks = [task for task in relations(snapshot).tasks_in(network.id) if task.is_up and _address(task, network)]
    by_node = {task.node_id: task for task in tasks}
    ring = [by_node[id] for id in sorted(by_node)][:_MAX_NODES] if len(by_node) > 1 else tasks[:2]
    return list(pairwise((*ring, ring[0]))) if len(ring) > 1 else []


def _address(task: Task, network: Network) -> str:
    addresses = (address for each in task.networks if each.network_id == network.id for address in each.addresses)
    return next(addresses, "").partition("/")[0]
