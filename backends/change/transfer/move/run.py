"""Carries out, finishes or undoes a move. The source is only read.

Until the services are pinned to the destination, a resumed move copies everything again: someone may have started them
on the source meanwhile.
"""

from __future__ import annotations

import contextlib

from backends.change.effects import Action, PredictedEffect
from backends.change.guarding import placing as guards
from backends.change.overrides.override import holder, released
from backends.change.run.procedure import ProcedureRun, Remaining
from backends.change.run.reaching import reach
from backends.change.service.pinning import compose_line, pin_of
from backends.change.service.stopping import is_stopped
from backends.change.transfer.downtime import check_stopped, hold, launch, release, start_in_order, stop
from backends.change.transfer.marking import mark_current
from backends.change.transfer.move.state import MovePhase, MoveState, kind_of
from backends.change.transfer.users import DataUsers, restart_effects
from backends.nodes.volumes.data import NodeData
from backends.util.errors import BackendError
from backends.util.wording import listing, size


async def forward(run: ProcedureRun[MoveState]) -> str:
    assert not run.state.has_abandoned_copy, "remaining refuses to finish such a move"
    if run.state.phase == MovePhase.COPYING:
        await _copy(run)
    elif run.state.phase == MovePhase.SWITCHING and not run.state.committed:
        await _require_untouched(run)
    if run.state.phase == MovePhase.SWITCHING:
        await _switch(run)
    state = run.state
    if not state.committed:
        for user in state.movers:
            spec = (await run.service(user.id)).get("Spec", {})
            if not holder(spec) or pin_of(spec) != state.pin:
                raise BackendError(f"{user.name} has been changed or removed since its data was copied.")
        if run.resumed and await _has_arrived(run):
            run.try_save(committed=True)
    for stage in state.arrived.stages(state.depends_on):
        problems, unhealthy = await launch(run, stage)
        if problems or (unhealthy and not run.state.committed):
            if not run.state.committed:
                run.try_save(phase=MovePhase.RETURNING)
            raise BackendError(" ".join((problems | unhealthy).values()))
        run.failures += unhealthy.values()
    return await _conclude(run)


async def _copy(run: ProcedureRun[MoveState]) -> None:
    state, name_of = run.state, run.cluster.snapshot.node_name
    engines = await reach(run.cluster, state.nodes, state.spare_image)
    await stop(run, state.users)
    targets = []
    for number, store in enumerate(state.copied, 1):
        source = NodeData(engines[store.source], store.name, name_of(store.source))
        definition = await source.definition()
        target = NodeData(engines[state.destination], store.name, state.destination_name, definition)
        label = store.name + f" ({number} of {len(state.copied)})" * (len(state.copied) > 1)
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
        targets.append(target)
    await check_stopped(run, state.users)
    run.save(installed=True, committed=state.replaces_own)
    for target in targets:
        await target.commit(run.id)
    await check_stopped(run, state.users)
    run.save(phase=MovePhase.SWITCHING)


async def _require_untouched(run: ProcedureRun[MoveState]) -> None:
    for user in run.state.movers:
        spec, previous = map((await run.service(user.id)).get, ("Spec", "PreviousSpec"))
        if any(each and not is_stopped(each) for each in (spec, previous if holder(previous) else None)):
            run.try_save(phase=MovePhase.RETURNING, started=True)
            raise BackendError(f"{user.name} has been started since its data was copied.")


async def _switch(run: ProcedureRun[MoveState]) -> None:
    """Pins all services before any of them starts, so that they never run on different copies."""
    state = run.state
    for user in state.arrived.services:
        await hold(run, user, state.moved)
    await mark_current(run, state.destination, [store.name for store in state.stores])
    run.save(phase=MovePhase.STARTING, started=True)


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
    text = f"{listing([*state.placements])} moved to {state.destination_name}"
    if sources := sorted({run.cluster.snapshot.node_name(store.source) for store in state.copied}):
        text += f" with {size(sum(store.size for store in state.copied))}; the old copy stays on {listing(sources)}"
    return f"{text}. For the Compose file: {compose_line(state.pin)}"


async def back(run: ProcedureRun[MoveState]) -> str:
    state, there = run.state, run.state.destination_name
    if state.phase == MovePhase.STARTING and await _has_arrived(run):
        run.warn(f"The move was finished instead of undone: the copy on {there} is in use, and may have new writes.")
        return await _conclude(run)
    if state.phase == MovePhase.STARTING:
        run.try_save(phase=MovePhase.RETURNING)
    await _switch_back(run)
    if state.started:
        run.warn(f"Anything that was written on {there} is only in the copy there, which is kept.")
    elif state.installed:
        run.warn(f"What was already copied to {there} is kept; to move again, add --replace.")
    await start_in_order(run, state.users, state.depends_on)
    done = f"{listing([*state.placements])} {'are' if state.movers[1:] else 'is'} as before, on the original data."
    try:
        for store in state.copied:
            engine = (await reach(run.cluster, [state.destination], state.spare_image))[state.destination]
            await guards.release(run.cluster, run.id, [state.destination], only=store.name)
            await NodeData(engine, store.name, there).abort(run.id, remove=not store.existed)
    except BackendError as error:
        raise BackendError(f"{done} A partial copy may remain on {there}: {error}", hint=error.hint) from error
    return done


async def _switch_back(run: ProcedureRun[MoveState]) -> None:
    """Stops the services that are pinned to the destination, and gives them their old placement."""
    state = run.state
    for user in state.movers:
        spec, old = (await run.service(user.id)).get("Spec", {}), state.placements[user.name]
        if holder(spec) and (released(spec) != old.restore(released(spec))):
            await hold(run, user, old.restore)
    for source in {store.source for store in state.copied if state.installed}:
        try:
            await mark_current(run, source, [store.name for store in state.copied if store.source == source])
        except BackendError as error:  # the services must start all the same
            run.warn(f"The original data may be shown as an old copy: {error}")


def remaining(state: MoveState, undo: bool) -> Remaining | str:
    names, there, effects = listing([*state.placements]), state.destination_name, restart_effects(state.users)
    if undo:
        copy = f"keeps the copy on {there}" if state.started else f"removes any partial copy from {there}"
        lines = [f"Returns {names} to the original data, and {copy}."]
        if state.phase == MovePhase.STARTING:
            lines.append(f"If everything already runs on {there}, finishes the move instead, to keep its new writes.")
        loss = f"Anything that was written on {there} stays behind in the copy there."
        return Remaining(tuple(lines), effects, (loss,) * state.started)
    if state.has_abandoned_copy:
        return (
            f"This change can only be undone: the copy on {there} may have writes that the original lacks. "
            "The undo keeps both copies. To delete that one afterwards, move again with --replace."
        )
    if state.phase in (MovePhase.SWITCHING, MovePhase.STARTING):
        return Remaining((f"Pins {names} to the verified copy on {there}, and waits until healthy.",), effects)
    lost = [store.name for store in state.copied if store.replaces]
    return Remaining(
        (f"Stops {names}, copies the data to {there} again, and continues the move.",),
        (*effects, *(PredictedEffect(Action.REMOVE, kind_of(name), name, node=there, replaced=True) for name in lost)),
        tuple(f"What {name} now holds on {there} is deleted." for name in lost),
    )
