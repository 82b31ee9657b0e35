"""Waits for the old tasks of a stopped service, since Swarm would start new ones beside them on the same data.

Any update of a stopped service deletes its tasks. Only the node then knows whether a container still runs.
"""

from __future__ import annotations

import contextlib
import math

from backends.change.overrides.interference import second_writer_text
from backends.change.predict.inspector import engine_in_time
from backends.change.run.procedure import ProcedureRun
from backends.change.transfer.users import ServiceUser
from backends.model import Container, Kind
from backends.util.errors import BackendError
from backends.util.wording import duration, listing

#: Seconds for a stop beyond its grace period.
STOP_MARGIN = 60.0
#: Seconds beyond its grace period after which a node that works has killed a container.
_KILL_MARGIN = 5.0
#: Seconds between polls.
_POLL = 0.2


class StillRunning(BackendError):
    """An old task, or its container, has not ended in time."""


async def wait_until_ended(run: ProcedureRun, user: ServiceUser) -> None:
    """Raises ``BackendError``, such as ``StillRunning`` with a clause on the service."""
    since = run.clock.monotonic()
    while nodes := {task.node_id for task in await run.tasks(user.id) if task.holds_resources}:
        late = run.clock.monotonic() - since - user.grace
        if late > STOP_MARGIN:
            raise StillRunning("its old task has not stopped.")
        if late > _KILL_MARGIN and nodes.isdisjoint(await _nodes_to_start_on(run, user)):
            break
        if run.resumed:  # a task of a deploy may have started only now
            run.failures += [text for text in await doubled_containers(run, user) if text not in run.failures]
        await run.clock.sleep(_POLL)
    for node_id in sorted(set(user.homes)):
        await _wait_for_containers(run, user, node_id)


async def doubled_containers(run: ProcedureRun, user: ServiceUser) -> list[str]:
    """Returns a sentence for each home with two containers for one slot, as a deploy after a kill can leave them."""
    sentences = []
    for node_id in sorted(set(user.homes)):
        names = await _running_containers(run, user, node_id) or []
        slots = {name.rpartition(".")[0] for name in names}
        if len(slots) < len(names):
            sentences.append(second_writer_text(user.name, run.cluster.snapshot.node_name(node_id)))
    return sentences


async def _nodes_to_start_on(run: ProcedureRun, user: ServiceUser) -> set[str]:
    """A global service has no homes, and starts on every node that is up."""
    if user.replicas is not None:
        return set(user.homes)
    return {node.id for node in await run.nodes() if node.state == "ready"}


async def _wait_for_containers(run: ProcedureRun, user: ServiceUser, node_id: str) -> None:
    deadline = run.clock.monotonic() + user.grace + STOP_MARGIN
    running = await _running_containers(run, user, node_id)
    if running is None:
        await _outlast_grace_period(run, user)
    while running:
        if run.clock.monotonic() > deadline:
            node = run.cluster.snapshot.node_name(node_id)
            raise StillRunning(f"its old container {listing(running)} has not stopped on {node}.")
        await run.clock.sleep(_POLL)
        if (answer := await _running_containers(run, user, node_id)) is not None:
            running = answer


async def _running_containers(run: ProcedureRun, user: ServiceUser, node_id: str) -> list[str] | None:
    """Returns the names of a service's containers on a node; ``None`` if the node cannot be asked.

    It connects only to a node that the plan has reached.
    """
    if node_id in {*run.cluster.snapshot.connected_nodes, *run.state.nodes, *run.state.guarded}:
        filters = {"label": [f"com.docker.swarm.service.id={user.id}"], "status": ["running", "paused"]}
        with contextlib.suppress(BackendError, TimeoutError):
            listed = await (await engine_in_time(run.cluster, node_id)).list(Kind.CONTAINER, filters)
            return [container.name for container in listed if isinstance(container, Container)]
    return None


async def _outlast_grace_period(run: ProcedureRun, user: ServiceUser) -> None:
    await run.service(user.id)  # the keeper notices someone else's update when it reads the service
    deleted_at = run.overrides.updated_by_others_at.get(user.id, -math.inf)
    left = deleted_at + user.grace + _KILL_MARGIN - run.clock.monotonic()
    if left > 0:
        run.progress(f"waiting {duration(left)}, since the old container of {user.name} may still be stopping")
        await run.clock.sleep(left)
