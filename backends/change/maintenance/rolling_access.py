"""Reaches the swarm and the current node during a maintenance, when either may be away for a while."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from backends.change.maintenance import steps
from backends.change.maintenance.rolling_state import MaintainRun, NodeStep
from backends.model import Kind, Node, Snapshot
from backends.nodes.host import Host, HostStatus
from backends.nodes.relay import leftovers
from backends.util.errors import BackendError

#: Seconds between attempts.
RETRY = 1.0
#: Seconds for a node that should be up to answer, or for an election.
RESPONSE_TIMEOUT = 90.0
#: Seconds for one attempt.
_ATTEMPT_TIMEOUT = 60.0
#: Seconds after which a wait names its cause. Until then, errors are normal: a node that reboots drops its logins.
_EXPLAIN_AFTER = 60.0

type Attempt[T] = Callable[[MaintainRun], Awaitable[T]]


class NotYet(BackendError):
    """Says what an attempt is waiting for. ``cause`` is shown only if the wait gets long."""

    def __init__(self, message: str, *, hint: str = "", cause: str = "") -> None:
        super().__init__(message, hint=hint)
        self.cause = cause


def cause_of(problem: BackendError) -> str:
    return problem.cause if isinstance(problem, NotYet) else problem.with_hint


async def until[T](run: MaintainRun, attempt: Attempt[T], limit: float | None) -> T:
    """Repeats ``attempt`` until it raises no ``BackendError``. Raises the last one after ``limit`` seconds."""
    started = run.clock.monotonic()
    shown = ""
    explained: set[str] = set()
    while True:
        try:
            async with asyncio.timeout(_ATTEMPT_TIMEOUT):
                return await attempt(run)
        except (BackendError, TimeoutError) as error:
            problem = error if isinstance(error, BackendError) else BackendError("There was no response.")
        waited = run.clock.monotonic() - started
        if limit is not None and waited > limit:
            raise problem
        if isinstance(problem, NotYet) and shown != str(problem):
            shown = str(problem)
            run.progress(shown)
        cause = cause_of(problem).removeprefix(f"{run.state.node.name}: ")
        if cause and waited > _EXPLAIN_AFTER and cause not in explained:
            explained.add(cause)
            run.progress(f"still waiting: {cause}")
        await run.clock.sleep(RETRY)
        run.cluster.retry()


async def retried[T](run: MaintainRun, attempt: Attempt[T]) -> T:
    """Like ``until``, for what should work within ``RESPONSE_TIMEOUT``."""
    return await until(run, attempt, RESPONSE_TIMEOUT)


# Each of these makes one attempt.


async def read_swarm(run: MaintainRun) -> Snapshot:
    return await steps.read_swarm(run.cluster)


async def read_nodes(run: MaintainRun) -> Snapshot:
    return await steps.read_swarm(run.cluster, kinds=(Kind.NODE,))


async def read_node(run: MaintainRun) -> Node:
    return steps.node_in(await read_nodes(run), run.state.node.id)


async def require_relay_stopped(run: MaintainRun) -> None:
    """A drain stops the hidden relay task without waiting for it. A command sent through it then would be cut off."""
    node = await read_node(run)
    relays = await leftovers.find(run.cluster.engine)
    tasks = await leftovers.tasks_of(run.cluster.engine, [each.id for each in relays if each.collection == "services"])
    has_relay_task = any(task.node_id == node.id and not task.is_over for task in tasks)
    if has_relay_task and node.availability == "drain":
        raise NotYet("waiting for the relay task to stop")


async def connect(run: MaintainRun) -> Host:
    node = run.state.node
    (access,) = await run.cluster.inside.check_access([node.id])
    if access.method is None:
        raise BackendError(f"{node.name}: {access.problem}.", hint=access.hint)
    return Host(run.cluster.inside, node.id, access.method)


async def reach_host(run: MaintainRun) -> tuple[Host, HostStatus]:
    """A relayed node is active only for as long as its relay task needs to start."""
    relayed = await read_node(run) if run.state.node.is_relayed else None
    try:
        host = await connect(run)
        status = await host.facts(run.id)
    except BackendError:
        if relayed is not None and relayed.state == "ready":
            await steps.set_availability(run, relayed.id, "active")
        raise
    if relayed is not None and relayed.availability == "active" and run.state.step is not NodeStep.CHECKING:
        await steps.set_availability(run, relayed.id, "pause")
    return host, status
