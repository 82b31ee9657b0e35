"""Carries out, finishes or undoes a move. The source is only read.

Until the services are pinned to the destination, a resumed move copies everything again: someone may have started them
on the source meanwhile.
"""

from __future__ import annotations

import contextlib
from functools import partial

from backends.change.guarding import placing as guards
from backends.change.overrides.override import holder, released
from backends.change.run.executor import Step, UndoOrder
from backends.change.run.procedure import ProcedureRun, ProcedureSteps
from backends.change.run.reaching import reach
from backends.change.service.pinning import pin_of
from backends.change.service.stopping import is_stopped
from backends.change.transfer.downtime import check_stopped, hold, launch, release, start_in_order, stop
from backends.change.transfer.marking import mark_current
from backends.change.transfer.move import wording
from backends.change.transfer.move.state import MovePhase, MoveState
from backends.change.transfer.users import DataUsers
from backends.model.spec import Spec
from backends.nodes.volumes.data import NodeData
from backends.util.errors import BackendError


def procedure(state: MoveState) -> ProcedureSteps[MoveState]:
    """The source keeps its data. A partial copy is removed last, so that no service waits for the destination."""
    is_copied = state.phase != MovePhase.COPYING
    is_switched = state.phase not in (MovePhase.COPYING, MovePhase.SWITCHING)
    must_recheck = state.phase == MovePhase.SWITCHING and not state.committed
    copies: list[NodeData] = []
    return [
        Step("checking that no new writes would be lost", _require_no_abandoned_copy),
        Step("stopping the users of the data", _stop, is_done=is_copied, undo=_start_on_source),
        Step(
            "copying and verifying",
            partial(_copy, copies),
            is_done=is_copied,
            undo=_remove_partial_copy,
            undo_order=UndoOrder.LAST,
        ),
        Step("putting the copy in place", partial(_install, copies), is_done=is_copied, undo=_warn_of_kept_copy),
        Step("checking that nothing ran since the interruption", _require_untouched, is_done=not must_recheck),
        Step("pinning the services to the destination", _switch, is_done=is_switched, undo=_switch_back),
        Step("starting them there", _start_on_destination, undo=_leave_destination),
        Step("releasing them, and starting the other users", _conclude),
    ]


async def _require_no_abandoned_copy(run: ProcedureRun[MoveState]) -> None:
    assert not run.state.has_abandoned_copy, "remaining refuses to finish such a move"


async def _stop(run: ProcedureRun[MoveState]) -> None:
    await reach(run.cluster, run.state.nodes, run.state.spare_image)
    await stop(run, run.state.users)


async def _data_on(run: ProcedureRun[MoveState], node_id: str, name: str, like: Spec | None = None) -> NodeData:
    engines = await reach(run.cluster, [node_id], run.state.spare_image)
    is_destination = node_id == run.state.destination
    node_name = run.state.destination_name if is_destination else run.cluster.snapshot.node_name(node_id)
    return NodeData(engines[node_id], name, node_name, like)


async def _copy(copies: list[NodeData], run: ProcedureRun[MoveState]) -> None:
    state = run.state
    for number, store in enumerate(state.copied, 1):
        source = await _data_on(run, store.source, store.name)
        definition = await source.definition()
        target = await _data_on(run, state.destination, store.name, definition)
        label = f"{store.name} ({number} of {len(state.copied)})" if len(state.copied) > 1 else store.name
        if run.resumed:
            await target.abort(run.id)
        if definition:
            await run.guard({state.destination: [store.name]}, definition)
        async with contextlib.aclosing(source.read()) as chunks:
            metered = run.metered(chunks, f"copying {label}", store.stream_bytes)
            await target.stage(run.id, metered, replace=store.replaces or state.installed)
        run.progress(f"verifying {label}")
        await target.verify(run.id)
        for text in (*source.warnings, *target.warnings):
            run.warn(f"{store.name}: {text}")
        copies.append(target)


async def _install(copies: list[NodeData], run: ProcedureRun[MoveState]) -> None:
    await check_stopped(run, run.state.users)
    run.save(installed=True, committed=run.state.replaces_own)
    for target in copies:
        await target.commit(run.id)
    await check_stopped(run, run.state.users)
    run.save(phase=MovePhase.SWITCHING)


async def _require_untouched(run: ProcedureRun[MoveState]) -> None:
    for user in run.state.movers:
        service = await run.service(user.id)
        previous = service.get("PreviousSpec", {})
        runs = bool(service) and not is_stopped(service["Spec"])
        has_run = bool(holder(previous)) and not is_stopped(previous)
        if runs or has_run:
            run.try_save(phase=MovePhase.RETURNING, started=True)
            raise BackendError(f"{user.name} has been started since its data was copied.")


async def _switch(run: ProcedureRun[MoveState]) -> None:
    """Pins all services before any of them starts, so that they never run on different copies."""
    state = run.state
    for user in state.arrived.services:
        await hold(run, user, state.moved)
    await mark_current(run, state.destination, [store.name for store in state.stores])
    run.save(phase=MovePhase.STARTING, started=True)


async def _start_on_destination(run: ProcedureRun[MoveState]) -> None:
    state = run.state
    if not state.committed:
        await _require_pinned(run)
        if run.resumed and await _has_arrived(run):
            run.try_save(committed=True)
    for stage in state.arrived.stages(state.depends_on):
        problems, unhealthy = await launch(run, stage)
        if problems or (unhealthy and not run.state.committed):
            if not run.state.committed:
                run.try_save(phase=MovePhase.RETURNING)
            raise BackendError(" ".join((problems | unhealthy).values()))
        run.failures += unhealthy.values()


async def _require_pinned(run: ProcedureRun[MoveState]) -> None:
    for user in run.state.movers:
        spec = await run.spec(user.id)
        if not holder(spec) or pin_of(spec) != run.state.pin:
            raise BackendError(f"{user.name} has been changed or removed since its data was copied.")


async def _has_arrived(run: ProcedureRun[MoveState]) -> bool:
    for user in run.state.movers:
        tasks = [task for task in await run.tasks(user.id) if task.node_id == run.state.destination]
        if user.replicas and not any(task.is_up for task in tasks):
            return False
    return any(user.replicas for user in run.state.movers)


async def _conclude(run: ProcedureRun[MoveState]) -> str:
    run.try_save(committed=True)
    state = run.state
    await release(run, state.movers, state.moved)
    others = DataUsers(tuple(user for user in state.users.services if user not in state.movers))
    await start_in_order(run, others, state.depends_on)
    return wording.moved(state, run.cluster.snapshot)


# Undoing


async def _leave_destination(run: ProcedureRun[MoveState]) -> str | None:
    if run.state.phase != MovePhase.STARTING:
        return None
    if not await _has_arrived(run):
        run.try_save(phase=MovePhase.RETURNING)
        return None
    run.warn(wording.finished_instead(run.state))
    run.is_settled = True
    return await _conclude(run)


async def _warn_of_kept_copy(run: ProcedureRun[MoveState]) -> None:
    if run.state.started or run.state.installed:
        run.warn(wording.kept_copy(run.state))


async def _start_on_source(run: ProcedureRun[MoveState]) -> str:
    await start_in_order(run, run.state.users, run.state.depends_on)
    return wording.returned(run.state)


async def _remove_partial_copy(run: ProcedureRun[MoveState]) -> None:
    state = run.state
    try:
        for store in state.copied:
            target = await _data_on(run, state.destination, store.name)
            await guards.release(run.cluster, run.id, [state.destination], only=store.name)
            await target.abort(run.id, remove=not store.existed)
    except BackendError as error:
        message = f"{wording.returned(state)} A partial copy may remain on {state.destination_name}: {error}"
        raise BackendError(message, hint=error.hint) from error


async def _switch_back(run: ProcedureRun[MoveState]) -> None:
    """Stops the services that are pinned to the destination, and gives them their old placement."""
    state = run.state
    for user in state.movers:
        spec = await run.spec(user.id)
        old = state.placements[user.name]
        if holder(spec) and (released(spec) != old.restore(released(spec))):
            await hold(run, user, old.restore)
    sources = {store.source for store in state.copied} if state.installed else set()
    for source in sources:
        try:
            await mark_current(run, source, [store.name for store in state.copied if store.source == source])
        except BackendError as error:  # the services must start all the same
            run.warn(f"The original data may be shown as an old copy: {error}")
