"""Tests an overlay with a trace between two of its tasks, on different nodes if possible."""

from __future__ import annotations

from itertools import permutations

from backends.change.maintenance import steps
from backends.change.recreate.state import RecreateRun
from backends.model import Network, Snapshot, Task
from backends.model.reachability import TraceOutcome
from backends.state.relations import relations
from backends.util.errors import BackendError

#: Seconds for which a failed trace is repeated. The nodes learn of a new task by gossip.
_SETTLE_TIMEOUT = 15.0
_RETRY = 2.0


async def trace(run: RecreateRun, network: Network) -> TraceOutcome:
    """Raises nothing if the nodes cannot be reached: the result is then unknown."""
    snapshot = await steps.read_swarm(run.cluster)
    pair = _pair(network, snapshot)
    if pair is None:
        return TraceOutcome(message="fewer than two tasks run on it")
    source, target = pair
    run.progress(f"tracing {network.name}")
    return await run.cluster.reaches(snapshot, source.key, _address(target, network))


async def require_working(run: RecreateRun, network: Network) -> TraceOutcome:
    """Raises ``BackendError`` if the trace finds a fault that the old network did not have."""
    deadline = run.clock.monotonic() + _SETTLE_TIMEOUT
    while True:
        result = await trace(run, network)
        if result.fault in ("", run.state.known_fault):
            return result
        if run.clock.monotonic() > deadline:
            raise BackendError(f"The trace on the new network failed: {result.message}")
        await run.clock.sleep(_RETRY)


def _pair(network: Network, snapshot: Snapshot) -> tuple[Task, Task] | None:
    tasks = [task for task in relations(snapshot).tasks_in(network.id) if task.is_up and _address(task, network)]
    by_node = {task.node_id: task for task in sorted(tasks, key=lambda task: (task.service_id, task.slot))}
    candidates = list(by_node.values()) if len(by_node) > 1 else tasks
    from_here_first = sorted(candidates, key=lambda task: task.node_id != snapshot.node_id)
    return next(permutations(from_here_first, 2), None)


def _address(task: Task, network: Network) -> str:
    addresses = (address for each in task.networks if each.network_id == network.id for address in each.addresses)
    return next(addresses, "").partition("/")[0]
