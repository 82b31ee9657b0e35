"""Carries out, continues or undoes a rolling maintenance."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Awaitable, Iterator
from dataclasses import replace
from functools import partial

from backends.change.maintenance import emptying, rebooting, results, returning, rolling_command, steps
from backends.change.maintenance import rolling_access as access
from backends.change.maintenance import rolling_checks as checks
from backends.change.maintenance.node_mark import require_none_out
from backends.change.maintenance.rolling_state import (
    MaintainRun,
    MaintainState,
    MaintenanceProgress,
    NodeProgress,
    NodeStep,
    enter,
)
from backends.change.run.executor import Interfered, Step
from backends.change.run.procedure import Halted, ProcedureSteps
from backends.change.run.reaching import reach
from backends.state.balance import crowding_note
from backends.util.errors import BackendError

#: Seconds for which an undo waits for a reboot. By then, a relayed node has given up on it.
_UNDO_TIMEOUT = 300.0


def procedure(state: MaintainState) -> ProcedureSteps[MaintainState]:
    """Each step of a node saves the next one as it ends. An undo returns only the current node."""
    node_steps = (
        (NodeStep.WAITING, _admit),
        (NodeStep.DRAINING, _drain),
        (NodeStep.RUNNING, rolling_command.run_command),
        (NodeStep.REBOOTING, rebooting.reboot),
        (NodeStep.ACTIVATING, _activate),
        (NodeStep.CHECKING, _check),
    )
    return [
        Step("checking the swarm", _begin, undo=_return_node),
        *(
            Step(f"{node.name}: {step}", do, is_done=state.has_passed(index, step))
            for index, node in enumerate(state.queue)
            for step, do in node_steps
            if state.needs(step)
        ),
        Step("summing up", _sum_up),
    ]


async def _begin(run: MaintainRun) -> None:
    run.resources.enter_context(_session(run))
    run.progress("checking the swarm")
    if run.resumed:
        await checks.require_access(run)
        if run.state.left and run.state.step is not NodeStep.WAITING:
            await returning.hold_waiting(run, run.state.node.id)


@contextlib.contextmanager
def _session(run: MaintainRun) -> Iterator[None]:
    """Reports all progress with the state, and renews the consent that the first plan had."""
    observer = run.observer
    inside = run.cluster.inside
    had_consent = inside.helpers

    def report(text: str) -> None:
        observer.progress(text if isinstance(text, MaintenanceProgress) else MaintenanceProgress(run.state, text))

    run.observer = replace(observer, progress=report)
    inside.helpers = run.state.uses_helpers or had_consent
    try:
        yield
    finally:
        run.observer = observer
        inside.helpers = had_consent


async def _admit(run: MaintainRun) -> None:
    """Stops at a new problem, before another node is taken out."""
    if run.operation.running.paused:
        run.progress("paused")
    while run.operation.running.paused:
        await run.clock.sleep(steps.POLL)
    await access.retried(run, lambda run: run.locks.confirm())
    require_none_out(await access.retried(run, checks.require_quorum), run.id)
    snapshot = await checks.require_healthy_swarm(run)
    await access.retried(run, access.connect)
    availability = steps.node_in(snapshot, run.state.node.id).availability  # someone may have changed it since the plan
    containers = await access.retried(run, checks.running_containers)
    queue = run.state.queue_with(replace(run.state.node, availability=availability))
    enter(run, NodeStep.DRAINING, queue=queue, boot_id="", rebooted_at=0.0, containers=containers)


async def _drain(run: MaintainRun) -> None:
    # The previous node has just got its first tasks, on networks that could not be tested until now.
    previous = run.state.previous_node
    before_drain = partial(checks.require_overlays, run, previous, is_out=False) if previous else None
    await emptying.empty(run, run.state.node.id, before_drain)
    if run.interfered.is_set():
        raise Interfered()
    if not run.state.restarts:
        return enter(run, NodeStep.ACTIVATING)
    if run.state.node.is_relayed:
        await access.retried(run, access.require_relay_stopped)
    _, status = await access.retried(run, access.reach_host)
    enter(run, NodeStep.RUNNING if run.state.command else NodeStep.REBOOTING, boot_id=status.boot_id, shown=0)


async def _activate(run: MaintainRun) -> None:
    await access.retried(run, checks.require_ready)
    await _bring_back(run, is_out=True)
    if run.failures:
        raise BackendError(run.failures.pop())
    enter(run, NodeStep.CHECKING)


async def _bring_back(run: MaintainRun, *, is_out: bool) -> None:
    node = run.state.node
    once_active = partial(checks.start_containers, run) if run.state.containers else None
    await returning.bring_back(run, node.id, node.availability, is_out=is_out, once_active=once_active)


async def _check(run: MaintainRun) -> None:
    node = run.state.node
    await steps.set_availability(run, node.id, node.availability)
    snapshot = await checks.require_healthy_swarm(run)
    await checks.require_containers(run)
    if previous := run.state.previous_node:
        with contextlib.suppress(BackendError):  # to ping it, also after a recovery
            await reach(run.cluster, [previous.id])
    snapshot = replace(snapshot, links=run.cluster.snapshot.links)
    checked = await checks.require_overlays(run, node, snapshot, is_out=True)
    await steps.set_availability(run, node.id, node.availability, is_out=False)
    result = results.node_maintained(run.state, checked)
    run.save(queue=run.state.queue_with(replace(node, result=result)))
    run.progress(result)
    enter(run, NodeStep.WAITING, at=run.state.at + 1)


async def _sum_up(run: MaintainRun) -> str:
    return results.all_maintained(run.state) + crowding_note(await access.retried(run, access.read_swarm))


# Undoing


async def _return_node(run: MaintainRun) -> str:
    run.resources.enter_context(_session(run))
    state = run.state
    if state.step is NodeStep.WAITING:
        return results.not_maintained(state.left)
    run.operation.running.cancel.clear()
    await returning.hold_waiting(run, state.node.id)
    reached = await _let_step_end(run)
    await access.retried(run, access.read_nodes)
    await _bring_back(run, is_out=False)
    node = (await access.retried(run, access.read_swarm)).nodes.get(state.node.id)
    if node is None or node.state == "ready":
        try:
            await checks.require_containers(run)
        except BackendError as error:
            run.failures.append(str(error))
    return results.maintenance_undone(state, node, reached)


async def _let_step_end(run: MaintainRun) -> NodeProgress:
    """Waits for a command or a reboot."""
    match run.state.step:
        case NodeStep.DRAINING:
            return NodeProgress.NOTHING
        case NodeStep.RUNNING:
            return await _let_command_end(run)
        case NodeStep.REBOOTING if not run.state.rebooted_at:
            return NodeProgress.COMMAND if run.state.command else NodeProgress.NOTHING
        case NodeStep.REBOOTING:
            await _let_reboot_end(run)
    return NodeProgress.UNCHECKED


async def _let_command_end(run: MaintainRun) -> NodeProgress:
    command = asyncio.ensure_future(rolling_command.await_end(run))
    if await _unless_cancelled(run, command, run.time_limit):
        return NodeProgress.COMMAND if command.result().status == 0 else NodeProgress.NOTHING
    if not run.operation.running.cancel.is_set():
        raise Halted(f"The command still runs on {run.state.node.name}.")
    await rolling_command.stop(run)
    return NodeProgress.NOTHING


async def _let_reboot_end(run: MaintainRun) -> None:
    node = run.state.node
    run.progress("waiting for the reboot; cancel again to go on without it")
    deadline = run.state.rebooted_at + _UNDO_TIMEOUT
    if node.is_relayed and time.time() < deadline:
        await steps.set_availability(run, node.id, "drain")  # its reboot waits for that
    returned = access.until(run, rebooting.return_check(run, confirms=False), None)
    if not await _unless_cancelled(run, returned, max(access.RETRY, deadline - time.time())):
        run.warn(f"{node.name} was told to reboot, and may still do so.")


async def _unless_cancelled(run: MaintainRun, work: Awaitable[object], limit: float | None) -> bool:
    """Returns whether ``work`` has ended before ``limit`` seconds and before another cancellation."""
    working = asyncio.ensure_future(work)
    cancelling = asyncio.ensure_future(run.operation.running.cancel.wait())
    try:
        await asyncio.wait((working, cancelling), timeout=limit, return_when=asyncio.FIRST_COMPLETED)
        if run.operation.running.signalled and not working.done():
            raise Halted("The undo was interrupted.")
        return working.done() and working.exception() is None
    finally:
        working.cancel()
        cancelling.cancel()
        await asyncio.wait((working, cancelling))
