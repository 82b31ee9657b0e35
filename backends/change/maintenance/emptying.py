"""Empties a node, with extra replicas where they help. It can be repeated after a kill."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Mapping
from functools import partial

from msgspec.structs import replace as changed

from backends.change.guarding import placing as guards
from backends.change.guarding.planning import volumes_to_drain
from backends.change.maintenance.dependents import has_crashed, possible_dependents
from backends.change.maintenance.extra_replicas import spec_obstacle
from backends.change.maintenance.handling import Handling
from backends.change.maintenance.methods import handlings
from backends.change.maintenance.request_signs import read_signs
from backends.change.maintenance.steps import (
    POLL,
    EmptyingState,
    active_tasks,
    as_they_stop,
    locks_of,
    node_in,
    raise_with_causes,
    read_swarm,
    require_healthy,
    set_availability,
)
from backends.change.maintenance.surging import scale_back, surge
from backends.change.maintenance.wording import obstacle_text, slow_stop_warning
from backends.change.overrides.override import OverrideKind, extra_of, own_spec, without
from backends.change.predict.inspector import Inspector, engine_in_time
from backends.change.run.moves import MoveWatch
from backends.change.run.procedure import ProcedureRun
from backends.change.run.watch import NodeWatch
from backends.model import Kind, Snapshot
from backends.model.spec import replicas
from backends.state.fresh_tasks import fetch_tasks
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.wording import listing

#: Seconds for a started task to become healthy, if it may need a service that stays down.
_HEALTH_TIMEOUT = 45.0


async def empty(
    run: ProcedureRun[EmptyingState], node_id: str, before_drain: Callable[[], Awaitable[object]] | None = None
) -> None:
    """Drains a node. Raises ``BackendError`` before it stops anything that the plan has not shown."""
    snapshot = await read_swarm(run.cluster, kinds=(Kind.NODE, Kind.SERVICE))
    if node_in(snapshot, node_id).availability == "drain":
        await _drain(run, node_id, await read_swarm(run.cluster))
        return
    await _guard_volumes(run, node_id, snapshot)  # no relay task can start on a paused node
    await set_availability(run, node_id, "pause")
    await scale_back(run, run.state.written)
    await _await_jobs(run, node_id, snapshot)
    snapshot = await read_swarm(run.cluster, with_data=True)
    current = await _current_handlings(run, node_id, snapshot)
    _require_planned(current, run.state)
    for handling in current:
        if handling.stops_slowly and not handling.is_held_back:  # the plan may have promised to hold it back
            run.warn(slow_stop_warning(handling))
    changed_services = (handling.service for handling in current if handling.changes_spec)
    async with run.locks.holding(run.cluster.engine, locks_of(changed_services)):
        await _confine(run, current, snapshot)
        await _add_extra_replicas(run, current, snapshot, before_drain)
        await run.locks.confirm()
        run.save(
            expected={handling.service.id: handling.expected for handling in current if handling.is_replaced},
            held_back=tuple(handling.service.id for handling in current if handling.is_held_back),
            waiting={handling.service.id: handling.homes for handling in current if handling.waits_with_data},
        )
        await _drain(run, node_id, snapshot)


async def _guard_volumes(run: ProcedureRun[EmptyingState], node_id: str, snapshot: Snapshot) -> None:
    tasks = await fetch_tasks(run.cluster.engine, snapshot, {"node": [node_id]})
    volumes = volumes_to_drain(tasks.values(), [node_id], snapshot)
    for text in await guards.place(run.cluster, guards.DRAIN, volumes):
        run.warn(text)


async def _await_jobs(run: ProcedureRun[EmptyingState], node_id: str, snapshot: Snapshot) -> None:
    """Swarm leaves a job's tasks running on a drained node."""
    jobs = {id: service.name for id, service in snapshot.services.items() if service.is_job}
    started = run.clock.monotonic()
    shown = ""
    while jobs:
        tasks = await fetch_tasks(run.cluster.engine, run.cluster.snapshot, {"node": [node_id]})
        names = listing(sorted({jobs[t.service_id] for t in tasks.values() if t.is_active and t.service_id in jobs}))
        if not names:
            return
        if run.time_limit is not None and run.clock.monotonic() - started > run.time_limit:
            raise BackendError(f"The job {names} still runs.", hint="Remove it, or raise --wait-timeout.")
        if names != shown:
            shown = names
            run.progress(f"waiting for the job {names} to finish")
        await run.clock.sleep(POLL * 3)


async def _current_handlings(run: ProcedureRun[EmptyingState], node_id: str, snapshot: Snapshot) -> list[Handling]:
    """Services may have been changed, or have come to the node, since the plan."""
    state = run.state
    inspector = Inspector(snapshot, run.cluster.engine, partial(engine_in_time, run.cluster))
    newcomers = await read_signs({node_id}, {*state.choices, *state.signs}, inspector, run.cluster)
    # A guess needs the warning of a plan.
    certain = {id: signs for id, signs in newcomers.items() if signs.ports is not None}
    return handlings(node_in(snapshot, node_id), snapshot, state.choices, state.signs | certain)


def _require_planned(current: Iterable[Handling], state: EmptyingState) -> None:
    for handling in current:
        id = handling.service.id
        if (handling.is_down and id not in state.may_stop) or (handling.loses and id not in state.may_lose):
            what = "lose data or replicas" if handling.loses else "be down"
            raise BackendError(
                f"{handling.service.name} would {what}, which the plan did not show.", hint="Plan it again."
            )


async def _confine(run: ProcedureRun[EmptyingState], current: Collection[Handling], snapshot: Snapshot) -> None:
    for handling in current:
        if handling.confines:
            run.save(written=(*run.state.written, handling.service.id))
            confine = partial(handling.confine, node_ids=snapshot.nodes)
            for _ in range(2):  # a rollback must not release it
                await run.update_service(handling.service.id, confine, always=True)
    for handling in current:
        if handling.waits_with_data:
            await run.overrides.keep_placement(handling.service.id)
    run.remember(staying_down=tuple(handling.service.id for handling in current if handling.stays_down))


async def _add_extra_replicas(
    run: ProcedureRun[EmptyingState],
    current: Collection[Handling],
    snapshot: Snapshot,
    before_drain: Callable[[], Awaitable[object]] | None,
) -> None:
    """Adds them once more if a scale or deploy has removed them meanwhile."""
    extras = {handling.service.id: handling.extra for handling in current if handling.extra}
    await _await_surge(run, extras, snapshot)
    if before_drain is not None:
        await before_drain()
    if lost := await _lost_surges(run, extras, snapshot):
        await _await_surge(run, lost, snapshot)
        if await _lost_surges(run, extras, snapshot):
            raise BackendError("Someone keeps changing the services.", hint="Try again later.")


async def _await_surge(run: ProcedureRun[EmptyingState], extras: Mapping[str, int], before: Snapshot) -> None:
    """Adds the extra replicas, and waits for them. A constraint may already have stopped what they need."""

    async def await_healthy(ids: set[str]) -> None:
        async with _in_background(require_healthy(run, ids, before)) as waiting:
            while not waiting.done():
                await asyncio.wait([waiting], timeout=POLL * 3)
                services = run.cluster.snapshot.services
                if any(id in services and services[id].mounts != before.services[id].mounts for id in ids):
                    await _lost_surges(run, extras, before)  # before two tasks write there
            waiting.result()

    if extras:
        await surge(run, extras, before)
        await _unless_blocked(run, extras, before, await_healthy)


async def _lost_surges(run: ProcedureRun[EmptyingState], extras: Mapping[str, int], before: Snapshot) -> dict[str, int]:
    """Returns the ``extras`` that a scale or deploy has removed. Raises ``BackendError`` if one is no longer safe."""
    if not extras:
        return {}
    snapshot = await read_swarm(run.cluster, with_data=True, kinds=(Kind.NODE, Kind.SERVICE))
    lost = {}
    for id, extra in extras.items():
        spec = await run.spec(id)
        service = snapshot.services.get(id)
        if not (spec and service and service.replicas):
            continue
        obstacle = spec_obstacle(changed(service, replicas=replicas(without(spec, OverrideKind.SURGE))), snapshot)
        # An unchanged service has an obstacle too if the storage of its new node is unknown.
        old = before.services[id]
        if obstacle and (service.mounts != old.mounts or obstacle != spec_obstacle(old, snapshot)):
            await scale_back(run, [id], at_once=[id])  # an undo would first wait for both tasks to run
            message = f"{service.name} was changed meanwhile, and {obstacle_text(obstacle)}."
            raise BackendError(message, hint="Plan it again.")
        if extra_of(spec) != extra:
            lost[id] = extra
    return lost


async def _drain(run: ProcedureRun[EmptyingState], node_id: str, before: Snapshot) -> None:
    await set_availability(run, node_id, "drain")
    await _release_held_back(run, node_id, before)
    await _await_replacements(run, node_id, before)
    for id in run.state.held_back:
        await run.overrides.remove(id, OverrideKind.CONFINEMENT, own_spec)


async def _release_held_back(run: ProcedureRun[EmptyingState], node_id: str, before: Snapshot) -> None:
    """Lets the replacement of each slowly stopping task start, as soon as that task has ended."""
    held = [before.services[id] for id in run.state.held_back if id in before.services]
    async for service in as_they_stop(run, held, node_id, is_drained=True):
        await run.update_service(service.id, own_spec)


async def _await_replacements(run: ProcedureRun[EmptyingState], node_id: str, before: Snapshot) -> None:
    expected: dict[str, int] = {id: n for id, n in run.state.expected.items() if id in before.services}
    index = relations(before)
    moves = []
    for id, count in expected.items():
        service = before.services[id]
        tasks = {t.slot: t for t in index.tasks_of(id)[::-1] if t.node_id == node_id}
        # A slot without attempts left looks stuck, although an extra replica has taken over. The count decides then.
        is_strict = count > 0 and not service.restart.max_attempts
        if tasks:
            moves.append(MoveWatch(id, name=service.name, leaving=tuple(tasks.values()), was_healthy=is_strict))
    node = NodeWatch(node_id, before.node_name(node_id), before.nodes[node_id].version - 1, drained=True)

    async def await_moves(ids: set[str]) -> None:
        await raise_with_causes(run, await run.follow((node, *(move for move in moves if move.service_id in ids))))

    async def is_short(id: str) -> bool:
        own = replicas(without(await run.spec(id), OverrideKind.SURGE)) or 0
        return sum(task.is_up for task in await active_tasks(run, id)) < min(own, expected[id])

    async def await_short(ids: set[str]) -> None:
        problems = await run.wait(ids)
        await raise_with_causes(run, {id: text for id, text in problems.items() if await is_short(id)})

    blocked = await _unless_blocked(run, expected, before, await_moves)
    short = [id for id, count in expected.items() if count and id not in blocked and await is_short(id)]
    await scale_back(run, [id for id in run.state.written if id not in short], blocked)
    if short:  # the extra replicas of others may have taken their room, or a new task has just ended
        blocked |= await _unless_blocked(run, short, before, await_short)
        await scale_back(run, short, blocked)
    if blocked:
        names = sorted(before.services[id].name for id in blocked)
        down = sorted(service.name for id, service in before.services.items() if id in run.state.staying_down)
        run.warn(f"Did not become healthy without {listing(down, 4)}: {listing(names, 8)}.")


async def _unless_blocked(
    run: ProcedureRun[EmptyingState],
    service_ids: Iterable[str],
    before: Snapshot,
    wait: Callable[[set[str]], Awaitable[None]],
) -> set[str]:
    """Calls ``wait`` with the IDs of services, and again without the failing ones that may need a stopped service.

    Returns the IDs of those. Undoing the drain for them would only add to their outage.
    """
    ids = {*service_ids}
    blocked: set[str] = set()
    started: dict[str, float] = {}
    suspects = ids & possible_dependents(run.state.staying_down, before)

    async def is_blocked(id: str) -> bool:
        tasks = await run.tasks(id)
        now = run.clock.monotonic()
        new = [task for task in tasks if not (task.id in before.tasks and before.tasks[task.id].is_over)]
        starting = [started.setdefault(task.id, now) for task in new if task.state == "starting"]
        if not any(map(has_crashed, new)) and now - min(starting, default=now) <= _HEALTH_TIMEOUT:
            return False
        running = [any(task.is_up for task in await run.tasks(down)) for down in run.state.staying_down]
        return not all(running)

    while suspects - blocked:
        failing = set[str]()
        async with _in_background(wait(ids - blocked)) as waiting:
            while not failing:
                await asyncio.wait([waiting], timeout=POLL * 3)
                has_ended = waiting.done()
                failing = {id for id in suspects - blocked if await is_blocked(id)}
                if has_ended and not failing:
                    waiting.result()
                    return blocked
        blocked |= failing
    await wait(ids - blocked)
    return blocked


@contextlib.asynccontextmanager
async def _in_background(work: Awaitable[None]) -> AsyncIterator[asyncio.Future[None]]:
    task = asyncio.ensure_future(work)
    try:
        yield task
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
