"""The checks that stop a maintenance at the first new problem. They raise ``BackendError``."""

from __future__ import annotations

import contextlib
from functools import partial

from backends.change.maintenance import rolling_access as access
from backends.change.maintenance import standalone, steps
from backends.change.maintenance.node_mark import is_marked_by
from backends.change.maintenance.overlays import check_overlays
from backends.change.maintenance.rolling_access import NotYet
from backends.change.maintenance.rolling_state import MaintainRun, QueuedNode
from backends.change.predict.quorum import is_manager, votes
from backends.change.run.procedure import Halted
from backends.model import Snapshot
from backends.state.evaluation import services_health
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.redaction import redacted_text
from backends.util.wording import listing

#: Seconds for a node's networks to work.
_OVERLAY_TIMEOUT = 45.0
#: Seconds for the standalone containers to run again.
_CONTAINER_TIMEOUT = 45.0


async def require_access(run: MaintainRun) -> None:
    """A recovery that lacks the first run's consent must change nothing."""
    node = run.state.node
    nodes = run.cluster.nodes
    if node.is_relayed and not (nodes and nodes.relay_service.covers(node.id)):
        try:
            await access.connect(run)
        except BackendError:
            raise Halted(f"{node.name} cannot be reached.", hint="Allow the relay service with --via-swarm.") from None


async def require_quorum(run: MaintainRun) -> Snapshot:
    """Makes one attempt, and returns the nodes."""
    state = run.state
    snapshot = await access.read_nodes(run)
    planned = [node for id, node in snapshot.nodes.items() if id in state.ready]
    if down := [node.name for node in planned if node.state != "ready"]:
        raise NotYet(f"Down since this began: {listing(down)}.")
    restarts_manager = is_manager(steps.node_in(snapshot, state.node.id)) and state.restarts
    all_reachable = all(node.manager is None or node.manager.reachability == "reachable" for node in planned)
    is_confirmed = state.node.may_break_quorum and all_reachable
    counts = votes(snapshot)
    if restarts_manager and counts.fault_tolerance < 1 and not is_confirmed:
        raise NotYet(f"The swarm could lose its quorum without {state.node.name}: {counts}.")
    return snapshot


async def require_out(run: MaintainRun) -> None:
    """Much may have happened since the drain, during a long command or before a recovery."""
    node = steps.node_in(await access.retried(run, require_quorum), run.state.node.id)
    is_empty = node.availability == "drain" or run.state.node.is_relayed
    if not (is_marked_by(node, run.id) and is_empty):
        run.try_save(rebooted_at=0.0)
        raise BackendError(f"Someone has returned {node.name} to service.")


async def require_ready(run: MaintainRun) -> None:
    """Makes one attempt."""
    if (await access.read_node(run)).state != "ready":
        raise NotYet(f"{run.state.node.name} is down.")


async def require_healthy_swarm(run: MaintainRun) -> Snapshot:
    """Waits for the services that were healthy at the start."""
    snapshot = await access.retried(run, access.read_swarm)
    health = services_health(snapshot, snapshot.taken)
    troubled = [id for id in run.state.healthy if id in health and health[id].severity not in ("ok", "off")]
    await steps.require_healthy(run, troubled, snapshot)
    return await access.retried(run, access.read_swarm) if troubled else snapshot


async def require_overlays(run: MaintainRun, node: QueuedNode, fresh: Snapshot | None = None, *, is_out: bool) -> str:
    """Says what has passed, or pauses the node. ``is_out`` is true for the current node."""

    async def attempt(run: MaintainRun) -> str:
        nonlocal fresh
        snapshot = fresh or await access.read_swarm(run)
        fresh = None
        check = await check_overlays(run.cluster, snapshot, node.id)
        if faults := check.new_faults(run.state.known_faults):
            raise NotYet(" ".join(faults[:2]), hint="See dnet-tui doctor.")
        return check.summary

    try:
        return await access.until(run, attempt, _OVERLAY_TIMEOUT)
    except BackendError as error:
        if node.availability == "active":
            await steps.set_availability(run, node.id, "pause", is_out=is_out)
        text = f"{error.with_hint} {node.name} takes no new tasks"
        if is_out:
            raise Halted(f"{text} for now.") from error
        raise BackendError(f"{text} until you run {command_line('dnet-tui activate', node.name)}.") from error


# Standalone containers


async def running_containers(run: MaintainRun) -> tuple[str, ...]:
    """Returns their names; none if nothing will stop them, or if the node will be out of reach afterwards."""
    node = run.state.node
    if not run.state.restarts or (node.is_relayed and node.availability == "drain"):
        return ()
    return tuple(container.name for container in await standalone.running(await run.cluster.engine_at(node.id)))


async def start_containers(run: MaintainRun) -> None:
    """Raises nothing: they are checked once the services run, which they may need."""
    with contextlib.suppress(BackendError):
        if (await access.read_node(run)).state == "ready":
            await access.until(run, partial(_start_failed, awaits_restarts=False), _CONTAINER_TIMEOUT)


async def require_containers(run: MaintainRun) -> None:
    """Fails if one should run again, and does not. Reports that only once."""
    names = run.state.containers
    if not names:
        return
    node_name = run.state.node.name
    try:
        containers = await access.until(run, partial(_start_failed, awaits_restarts=True), _CONTAINER_TIMEOUT)
    except BackendError as error:
        run.try_save(containers=())
        if isinstance(error, NotYet):
            raise
        raise BackendError(f"The standalone {listing(names, 8)} could not be checked on {node_name}: {error}") from None
    running = {container.name for container in containers if container.state in ("running", "paused")}
    if stopped := sorted(set(names) - running):
        run.warn(f"No longer running on {node_name}, and not restarted: {listing(stopped, 8)}.")


async def _start_failed(run: MaintainRun, *, awaits_restarts: bool) -> list[standalone.Standalone]:
    """Makes one attempt. The first start after an activation often fails."""
    node = run.state.node
    containers = await standalone.start_failed(await run.cluster.engine_at(node.id), run.state.containers)
    for container in containers:
        if container.failed_to_start or (awaits_restarts and container.state == "restarting"):
            why = redacted_text(container.error) or "it keeps restarting"
            raise NotYet(f"The container {container.name} has not started again on {node.name}: {why}.")
    return containers
