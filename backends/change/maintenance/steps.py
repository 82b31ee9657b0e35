"""Empties a node, with extra replicas where they help. Each step can be repeated after a kill."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Self

from msgspec.structs import replace as changed

from backends.change.guarding import placing as guards
from backends.change.guarding.planning import volumes_to_drain
from backends.change.maintenance.dependents import has_crashed, possible_dependents
from backends.change.maintenance.extra_replicas import RequestSigns, spec_obstacle
from backends.change.maintenance.handling import Handling
from backends.change.maintenance.methods import handlings
from backends.change.maintenance.request_signs import read_signs
from backends.change.maintenance.wording import obstacle_text, slow_stop_warning
from backends.change.overrides.applying import confined, surged
from backends.change.overrides.override import OverrideKind, extra_of, own_spec, without
from backends.change.predict.inspector import Inspector, engine_in_time
from backends.change.procedure_state import ProcedureState
from backends.change.run.moves import MoveWatch
from backends.change.run.procedure import ProcedureRun
from backends.change.run.watch import NodeWatch
from backends.model import Kind, Mode, Node, Service, Snapshot, Task
from backends.model.base import MAINTENANCE_LABEL
from backends.model.spec import DEFAULT_GRACE, Spec, replicas
from backends.nodes.cluster_api import Cluster
from backends.state.data.stores import nodes_to_classify
from backends.state.fold.fold import fold
from backends.state.fold.inputs import Listing
from backends.state.fresh_tasks import fetch_tasks
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.processes import operator
from backends.util.wording import listing

#: Held by each of these commands, so that only one of them runs in a swarm.
LOCK = "the nodes"
#: Seconds between polls.
POLL = 0.3
#: Seconds for Swarm to act on a new spec.
_RECONCILE_TIMEOUT = 20.0
#: Seconds for a started task to become healthy, if it may need a service that stays down.
_HEALTH_TIMEOUT = 45.0
_KINDS = (Kind.NETWORK, Kind.NODE, Kind.SERVICE, Kind.TASK)


@dataclass(frozen=True, slots=True, kw_only=True)
class SurgeState(ProcedureState):
    locks: tuple[str, ...] = (LOCK,)
    written: tuple[str, ...] = ()
    """IDs of the services whose specs may have been changed, and not yet restored."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EmptyingState(SurgeState):
    choices: dict[str, str] = field(default_factory=dict)
    """The methods that the user chose, by service ID."""
    signs: dict[str, RequestSigns] = field(default_factory=dict)
    """What the plan saw, by service ID. A paused node may be out of reach, and the confirmed rows must not change."""
    may_stop: tuple[str, ...] = ()
    """IDs of the services whose downtime the plan has shown."""
    may_lose: tuple[str, ...] = ()
    """IDs of those that it has shown to lose data or replicas."""
    failing: tuple[str, ...] = ()
    """IDs of those that were not healthy at the start, and so are not waited for."""
    expected: dict[str, int] = field(default_factory=dict)
    """``Handling.expected`` by service ID, once the node may have been drained."""
    staying_down: tuple[str, ...] = ()
    """IDs of the services that have no running task for as long as the node is drained."""
    held_back: tuple[str, ...] = ()
    """IDs of the services that are confined only until their old tasks have stopped."""
    waiting: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """``Handling.homes`` by the ID of each service that waits for the node with its data."""

    def allowing(self, handlings: Collection[Handling]) -> Self:
        """Adds the downtime and the losses of ``handlings`` to those that the user confirms."""
        may_stop = (*self.may_stop, *(handling.service.id for handling in handlings if handling.is_down))
        return replace(
            self, may_stop=may_stop, may_lose=tuple(handling.service.id for handling in handlings if handling.loses)
        )


async def read_swarm(cluster: Cluster, *, with_data: bool = False, kinds: Iterable[Kind] = _KINDS) -> Snapshot:
    """Fetches all objects of ``kinds`` and, ``with_data``, whether the services' stores are shared."""
    listed = {kind: tuple(await cluster.engine.list(kind)) for kind in kinds}

    def folded(snapshot: Snapshot) -> Snapshot:
        at = max((cluster.clock(), *snapshot.listed.values(), *snapshot.as_of.values(), *snapshot.tasks_of.values()))
        listings = [Listing(kind, items, at, snapshot.node_id, authority=True) for kind, items in listed.items()]
        return fold(snapshot, listings).snapshot

    snapshot = folded(cluster.snapshot)
    replicated = (service for service in snapshot.services.values() if service.mode is Mode.REPLICATED)
    if with_data and (nodes := nodes_to_classify(replicated, snapshot)):
        await cluster.read_storage(nodes)
        return folded(cluster.snapshot)
    return snapshot


def node_in(snapshot: Snapshot, node_id: str) -> Node:
    if node_id not in snapshot.nodes:
        raise BackendError("The node has left the swarm.")
    return snapshot.nodes[node_id]


def locks_of(services: Iterable[Service]) -> set[str]:
    """A deploy during a surge could take the extra replicas for the service's own."""
    return {service.stack or f"service {service.name}" for service in services}


async def set_availability(run: ProcedureRun, node_id: str, availability: str, *, is_out: bool = True) -> None:
    """With ``is_out``, the node is labelled. Unlike the lock, that outlasts a kill or a reboot."""

    def change(spec: Spec) -> Spec:
        labels = {key: value for key, value in (spec.get("Labels") or {}).items() if key != MAINTENANCE_LABEL}
        labels |= {MAINTENANCE_LABEL: f"{operator()} {run.id}"} if is_out else {}
        return {**spec, "Labels": labels, "Availability": availability}

    await run.update_node(node_id, change)


async def _active_tasks(run: ProcedureRun, service_id: str) -> list[Task]:
    return [task for task in await run.tasks(service_id) if task.is_active]


async def require_healthy(run: ProcedureRun, service_ids: Iterable[str], snapshot: Snapshot) -> None:
    """Waits for services. The tasks that had ended in ``snapshot`` do not count as failures."""
    ended = frozenset(task.id for task in snapshot.tasks.values() if task.is_over)
    await raise_with_causes(run, await run.wait(service_ids, ended))


async def raise_with_causes(run: ProcedureRun, problems: Mapping[str, str]) -> None:
    """Raises ``BackendError`` with what ``why`` says, if there are ``problems``, which are keyed by ID."""
    if not problems:
        return
    services = run.cluster.snapshot.services
    texts = []
    causes = await run.cluster.explain(problems.keys() & services.keys())
    for id, text in problems.items():
        texts.append(f"{text.rstrip('.')}.")
        if (known := causes.get(id)) and known.cause and known.sentence:
            run.causes[services[id].name] = known
            texts.append(f"Why: {known.sentence.rstrip('.')}.")
    raise BackendError(" ".join(texts))


async def surge(
    run: ProcedureRun[SurgeState], extras: Mapping[str, int], snapshot: Snapshot, *, singly: bool = False
) -> None:
    """Adds replicas to services, by ID. Swarm spreads them evenly only if they come ``singly``."""
    if not extras:
        return
    run.save(written=tuple({*run.state.written, *extras}))
    run.progress(f"adding replicas to {listing(sorted(snapshot.services[id].name for id in extras))}")
    for id, extra in extras.items():
        for count in range(1 if singly else extra, extra + 1):
            await run.overrides.update(id, partial(surged, extra=count), snapshot=snapshot)
            if singly and not await _await_placed(run, id):
                break


async def _await_placed(run: ProcedureRun, service_id: str) -> bool:
    """Returns whether each replica has got a node in time."""
    wanted = replicas(await run.spec(service_id)) or 0
    deadline = run.clock.monotonic() + _RECONCILE_TIMEOUT
    while len({task.slot for task in await _active_tasks(run, service_id) if task.node_id}) < wanted:
        if run.clock.monotonic() > deadline:
            return False
        await run.clock.sleep(POLL)
    return True


async def scale_back(run: ProcedureRun, service_ids: Collection[str], at_once: Collection[str] = ()) -> None:
    """Removes the extra replicas, and no running task in place of one that has not started.

    It first waits for the missing tasks of a service, unless its ID is in ``at_once``.
    """
    for id in service_ids:
        spec = await run.spec(id)
        if extra := extra_of(spec) if spec else 0:
            run.progress(f"scaling {spec['Name']} back")
        if extra > 0:
            up = sum(task.is_up for task in await _active_tasks(run, id))
            if up < (replicas(spec) or 0) - extra and id not in at_once:
                await run.wait([id])
            await _withdraw_failing(run, id)
        await run.overrides.remove(id, OverrideKind.SURGE, own_spec if extra > 0 else None)


async def _withdraw_failing(run: ProcedureRun, service_id: str) -> None:
    """Leaves the extra tasks that do not run without a node, which makes them the first to be scaled away.

    Swarm otherwise removes tasks from the node that has the most, even if only those run.
    """
    deadline = run.clock.monotonic() + _RECONCILE_TIMEOUT
    while (spec := (await run.service(service_id)).get("Spec")) and run.clock.monotonic() < deadline:
        tasks = await _active_tasks(run, service_id)
        extra = extra_of(spec)
        up = {task.slot: task.node_id for task in tasks if task.is_up}
        unplaced = {task.slot for task in tasks if not task.node_id} - up.keys()
        slots = {task.slot for task in tasks}
        if len(up) < max(2, (replicas(spec) or 0) - extra) or slots == unplaced | up.keys():
            return
        if len(slots) == replicas(spec):
            left = max(1, extra - len(unplaced))
            nodes = run.cluster.snapshot.nodes
            await run.update_service(service_id, partial(_cornered, left, {*up.values()}, nodes))
        await run.clock.sleep(POLL)


def _cornered(extra: int, homes: Collection[str], node_ids: Iterable[str], spec: Spec) -> Spec:
    return confined(surged(spec, extra), homes, node_ids, per_node=1)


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


async def _drain(run: ProcedureRun[EmptyingState], node_id: str, before: Snapshot) -> None:
    await set_availability(run, node_id, "drain")
    await _release_held_back(run, node_id, before)
    await _await_replacements(run, node_id, before)
    for id in run.state.held_back:
        await run.overrides.remove(id, OverrideKind.CONFINEMENT, own_spec)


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


@contextlib.asynccontextmanager
async def _in_background(work: Awaitable[None]) -> AsyncIterator[asyncio.Future[None]]:
    task = asyncio.ensure_future(work)
    try:
        yield task
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def _lost_surges(run: ProcedureRun[EmptyingState], extras: Mapping[str, int], before: Snapshot) -> dict[str, int]:
    """Returns the ``extras`` that a scale or deploy has removed. Raises ``BackendError`` if one is no longer safe."""
    if not extras:
        return {}
    snapshot = await read_swarm(run.cluster, with_data=True, kinds=(Kind.NODE, Kind.SERVICE))
    lost = {}
    for id, extra in extras.items():
        spec = (await run.service(id)).get("Spec")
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


async def _guard_volumes(run: ProcedureRun[EmptyingState], node_id: str, snapshot: Snapshot) -> None:
    tasks = await fetch_tasks(run.cluster.engine, snapshot, {"node": [node_id]})
    volumes = volumes_to_drain(tasks.values(), [node_id], snapshot)
    for text in await guards.place(run.cluster, guards.DRAIN, volumes):
        run.warn(text)


async def _release_held_back(run: ProcedureRun[EmptyingState], node_id: str, before: Snapshot) -> None:
    """Lets the replacement of each slowly stopping task start, as soon as that task has ended."""
    held = [before.services[id] for id in run.state.held_back if id in before.services]
    async for service in as_they_stop(run, held, node_id, is_drained=True):
        await run.update_service(service.id, own_spec)


async def _current_handlings(run: ProcedureRun[EmptyingState], node_id: str, snapshot: Snapshot) -> list[Handling]:
    """Services may have been changed, or have come to the node, since the plan."""
    state: EmptyingState = run.state
    inspector = Inspector(snapshot, run.cluster.engine, partial(engine_in_time, run.cluster))
    newcomers = await read_signs({node_id}, {*state.choices, *state.signs}, inspector, run.cluster)
    # A guess needs the warning of a plan.
    certain = {id: signs for id, signs in newcomers.items() if signs.ports is not None}
    return handlings(node_in(snapshot, node_id), snapshot, state.choices, state.signs | certain)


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


def _require_planned(current: Iterable[Handling], state: EmptyingState) -> None:
    for handling in current:
        id = handling.service.id
        if (handling.is_down and id not in state.may_stop) or (handling.loses and id not in state.may_lose):
            what = "lose data or replicas" if handling.loses else "be down"
            raise BackendError(
                f"{handling.service.name} would {what}, which the plan did not show.", hint="Plan it again."
            )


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
        return sum(task.is_up for task in await _active_tasks(run, id)) < min(own, expected[id])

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


async def as_they_stop(
    run: ProcedureRun, services: Iterable[Service], node_id: str, *, is_drained: bool
) -> AsyncIterator[Service]:
    """Yields each service once no old task of it runs on a node, beside which Swarm could start a new one.

    On a drained node, every task is old. Raises ``BackendError`` if one outlasts its grace period.
    """

    async def is_stopping(service: Service) -> bool:
        here = [task for task in await run.tasks(service.id) if task.node_id == node_id and task.holds_resources]
        return any(is_drained or not task.is_active for task in here)

    left = list(services)
    started = run.clock.monotonic()
    shown = ""
    while True:
        for service in tuple(left):
            limit = (service.stop_grace or DEFAULT_GRACE) + _RECONCILE_TIMEOUT
            if not await is_stopping(service):
                left.remove(service)
                yield service
            elif run.clock.monotonic() - started > limit:
                raise BackendError(f"{service.name} was not started, because its old task has not stopped.")
        if not left:
            return
        names = listing([service.name for service in left])
        if names != shown:
            run.progress(f"waiting for {names} to stop")
            shown = names
        await run.clock.sleep(POLL)
