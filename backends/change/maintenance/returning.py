"""Returns a node to service, and starts what waited for it. Each step can be repeated after a kill."""

from __future__ import annotations

import contextlib
import math
from collections.abc import Awaitable, Callable, Collection, Iterable
from dataclasses import replace
from functools import partial

from msgspec.structs import replace as changed

from backends.change.guarding import placing as guards
from backends.change.guarding.planning import volumes_to_drain
from backends.change.maintenance.dependents import has_crashed, possible_dependents
from backends.change.maintenance.node_mark import is_marked
from backends.change.maintenance.stalling import keeps_slots, stalled_replicas
from backends.change.maintenance.steps import (
    POLL,
    EmptyingState,
    as_they_stop,
    node_in,
    raise_with_causes,
    read_swarm,
    set_availability,
)
from backends.change.maintenance.surging import scale_back
from backends.change.overrides.applying import surged
from backends.change.overrides.interference import started_elsewhere
from backends.change.overrides.override import OverrideKind, extra_of, own_spec, temporary_limit
from backends.change.predict.tasks import will_restart
from backends.change.run.procedure import ProcedureRun
from backends.change.run.watch import NodeWatch
from backends.model import Mode, Node, Service, Snapshot
from backends.model.spec import forced, replicas
from backends.state.constraints import matching_nodes
from backends.state.data.advice import can_leave_data
from backends.state.data.problems import data_problems
from backends.state.data.stores import local_data
from backends.state.placement import matches, placement
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import listing

#: Seconds for Swarm to remove the tasks of a scale-down.
_SCALE_TIMEOUT = 20.0


def waiting_for(node: Node, snapshot: Snapshot) -> list[Service]:
    """Returns the services that start on a node once it is active, or that are confined only on its account."""
    after = _activated(node, snapshot)

    def waits(service: Service) -> bool:
        if service.is_confined:
            homes = matching_nodes(after.nodes.values(), service.constraints)
            return node.id in {home.id for home in homes} and all(home.takes_tasks for home in homes)
        pending = [task for task in relations(snapshot).tasks_of(service.id) if task.is_active and not task.node_id]
        is_last = len(pending) == 1 or not any(t.is_up for t in relations(snapshot).tasks_of(service.id))
        is_withdrawn = service.is_surged and not service.replicas
        if not ((pending and is_last) or is_withdrawn):
            return False
        if any(each.id != node.id for each in placement(service, snapshot).fitting):
            return False
        return node.id in {each.id for each in placement(service, after).fitting}

    services = (each for each in snapshot.services.values() if each.mode is Mode.REPLICATED)
    return sorted(filter(waits, services), key=lambda service: service.name)


def stalled_for(node: Node, snapshot: Snapshot) -> list[Service]:
    """Returns the services with replicas that a node could run once it is active, but that Swarm would not start."""
    after = _activated(node, snapshot)
    waiting = {service.id for service in waiting_for(node, snapshot)}

    def is_stalled(service: Service) -> bool:
        tasks = relations(snapshot).tasks_of(service.id)
        if service.mode is not Mode.REPLICATED or not stalled_replicas(service, tasks):
            return False
        if service.id in waiting:
            return True
        if not any(task.is_active for task in tasks) or service.is_confined:
            return False
        fitting = [each.id for each in placement(service, after).fitting]
        return node.id in fitting and not (len(fitting) > 1 and local_data(service, snapshot))

    return list(filter(is_stalled, snapshot.services.values()))


def _activated(node: Node, snapshot: Snapshot) -> Snapshot:
    return replace(snapshot, nodes={**snapshot.nodes, node.id: changed(node, availability="active")})


async def hold_waiting(run: ProcedureRun[EmptyingState], node_id: str) -> None:
    """Resumes holding the services that wait for a node with their data."""
    with contextlib.suppress(BackendError):  # the managers may still be electing a leader
        snapshot = await read_swarm(run.cluster)
        for service in waiting_for(node_in(snapshot, node_id), snapshot):
            if local_data(service, snapshot):
                await run.overrides.keep_placement(service.id)


def has_leftovers(node: Node, snapshot: Snapshot) -> bool:
    """Whether activating a node takes more than setting its availability."""
    confined_here = (each for each in snapshot.services.values() if each.is_confined)
    return (
        is_marked(node) or any(matches(service, node) for service in confined_here) or bool(stalled_for(node, snapshot))
    )


async def bring_back(
    run: ProcedureRun[EmptyingState],
    node_id: str,
    availability: str,
    *,
    is_out: bool = False,
    once_active: Callable[[], Awaitable[object]] | None = None,
) -> list[str]:
    """Gives a node its ``availability``, and the services their own specs. Returns the names of those that waited.

    One that does not become healthy stays confined, or Swarm would try it on nodes without its data.
    """
    snapshot = await read_swarm(run.cluster)
    node = snapshot.nodes.get(node_id)
    waiting: list[Service] = []
    problems: dict[str, str] = {}
    surplus: dict[str, int] = {}
    if node is not None and availability != "drain":
        waiting = await _ready_to_return(run, node, snapshot)
        if waiting or once_active or availability == "active":
            surplus = await _activate(run, node, waiting, snapshot)
    surges = (service.id for service in snapshot.services.values() if service.is_surged)
    await scale_back(run, {*run.state.written, *surges} - surplus.keys())
    for id, count in surplus.items():
        await run.update_service(id, partial(surged, extra=-count))
    if once_active is not None and availability != "drain":
        await once_active()
    if waiting:
        run.progress(f"starting {listing([service.name for service in waiting])}")
        ended = frozenset(task.id for task in snapshot.tasks.values() if task.is_over)
        problems = await run.wait([service.id for service in waiting], ended)
    released = {service.id for service in waiting} - problems.keys()
    problems |= await _restart_abandoned(run, released, snapshot)
    halfway = set(run.state.written) - {id for id, service in snapshot.services.items() if service.is_confined}
    for id in released | halfway:
        await run.overrides.remove(id, OverrideKind.CONFINEMENT, own_spec)
    await scale_back(run, surplus)
    run.overrides.let_go()
    if node is not None and availability != "drain":
        after = await read_swarm(run.cluster)
        _report_strays(run, node_id, after)
        await _release_guards(run, node_id, after, problems)
    await set_availability(run, node_id, availability, is_out=is_out)
    run.try_save(written=(), expected={}, staying_down=(), held_back=(), waiting={})
    try:
        await raise_with_causes(run, problems)
    except BackendError as error:
        run.failures.append(str(error))
    return [service.name for service in waiting if service.id in released]


async def _ready_to_return(run: ProcedureRun[EmptyingState], node: Node, snapshot: Snapshot) -> list[Service]:
    """Returns the services that wait for a node, once their old tasks there have stopped."""
    candidates = waiting_for(node, snapshot)
    waiting = [service for service in candidates if service.id not in run.state.failing or service.is_confined]
    for service in waiting:
        if local_data(service, snapshot):
            await run.overrides.keep_placement(service.id)
    async for _ in as_they_stop(run, waiting, node.id, is_drained=node.availability == "drain"):
        pass
    return waiting


async def _activate(
    run: ProcedureRun[EmptyingState], node: Node, waiting: Collection[Service], snapshot: Snapshot
) -> dict[str, int]:
    """First withdraws the replicas that Swarm would misplace, or never start. Returns what must start last."""
    surplus = await _withdraw_scaled_up(run, waiting, node.id)
    for service in stalled_for(node, snapshot):
        if service.id not in surplus and (service in waiting or service.id not in run.state.failing):
            await _withdraw_stalled(run, service)
    await set_availability(run, node.id, "active")
    return surplus


def abandoned_with(waiting: Collection[str], before: Snapshot, now: Snapshot) -> list[Service]:
    """Returns the services that have used up their restart attempts since the ``waiting`` ones stopped."""
    ended = ([task.since for task in relations(before).tasks_of(id) if task.is_over and task.since] for id in waiting)
    stopped_at = min((max(times) for times in ended if times), default=math.inf)

    def is_abandoned(service: Service) -> bool:
        if service.mode is not Mode.REPLICATED or not (service.restart.max_attempts and will_restart(service)):
            return False
        tasks = relations(now).tasks_of(service.id)
        has_failed_since = any(has_crashed(task) and (task.since or 0.0) >= stopped_at for task in tasks)
        is_down = all(task.is_over for task in tasks) and stalled_replicas(service, tasks) > 0
        return has_failed_since and is_down and not can_leave_data(service, before)

    dependents = (before.services[id] for id in possible_dependents(waiting, before))
    return sorted(filter(is_abandoned, dependents), key=lambda service: service.name)


async def _restart_abandoned(
    run: ProcedureRun[EmptyingState], returned: Collection[str], before: Snapshot
) -> dict[str, str]:
    """Starts the services that Swarm gave up on while others were down. Returns what ``wait`` does."""
    if not returned:
        return {}
    now = await read_swarm(run.cluster)
    abandoned = [each for each in abandoned_with(returned, before, now) if each.id not in run.state.failing]
    for service in abandoned:
        await _withdraw_stalled(run, service)
    ids = [service.id for service in abandoned]
    await scale_back(run, ids)
    ended = frozenset(task.id for task in now.tasks.values() if task.is_over)
    return await run.wait(ids, ended) if ids else {}


async def _release_guards(
    run: ProcedureRun[EmptyingState], node_id: str, snapshot: Snapshot, failed: Collection[str]
) -> None:
    """A service that stays confined keeps them until the next activation."""
    if any(service.is_confined for id, service in snapshot.services.items() if id in failed):
        return
    node = snapshot.nodes.get(node_id)
    seen = run.cluster.snapshot.nodes.get(node_id)
    if node and seen and seen.availability != node.availability:  # the relay service does not try a drained node
        await run.follow([NodeWatch(node.id, node.name, seen.version)])
    is_unreachable = not await guards.release_drain(run.cluster, node_id)
    if is_unreachable and volumes_to_drain(snapshot.tasks.values(), [node_id], snapshot):
        run.warn(guards.leftover_warning(guards.DRAIN, snapshot.node_name(node_id)))


def _report_strays(run: ProcedureRun[EmptyingState], node_id: str, snapshot: Snapshot) -> None:
    for id in run.state.waiting.keys() & snapshot.services.keys():
        tasks = relations(snapshot).tasks_of(id)
        run.failures += started_elsewhere(snapshot.services[id].name, tasks, run.state.waiting[id], snapshot)
    for text in displacement_warnings(node_id, snapshot, {*run.state.waiting, *run.state.may_lose}):
        run.warn(text)


def displacement_warnings(node_id: str, snapshot: Snapshot, known: Collection[str] = ()) -> list[str]:
    """Names the services that have left their data on a node, except those whose IDs are ``known``."""
    return [
        f"{problem.service.name} {problem.sentence(snapshot)}. See dnet-tui why."
        for problem in data_problems(snapshot)
        if problem.service.id not in known and any(s.home == node_id and s.witnessed for s in problem.strays)
    ]


async def _withdraw_scaled_up(
    run: ProcedureRun[EmptyingState], waiting: Iterable[Service], node_id: str
) -> dict[str, int]:
    """Withdraws the pending replicas of each confined service that has been scaled beyond what its nodes may run.

    Returns the number of those beyond, by service ID. They must start last, or one could take an older one's place.
    """
    surplus = {}
    for service in waiting:
        spec = await run.spec(service.id)
        tasks = await run.tasks(service.id)
        if not spec or not (limit := temporary_limit(spec)):
            continue
        placed = {task.slot: task.node_id for task in tasks if task.is_active and task.node_id}
        room = limit + sum(id != node_id for id in placed.values())
        if (beyond := (replicas(own_spec(spec)) or 0) - room) > 0 and keeps_slots(service, tasks, room):
            surplus[service.id] = beyond
            await _withdraw(run, service, max(0, (replicas(spec) or 0) - len(placed)))
    return surplus


async def _withdraw_stalled(run: ProcedureRun[EmptyingState], service: Service) -> None:
    """Scales a service down by its stalled replicas. ``scale_back`` then starts them with new tasks.

    If that would change their slots, a forced update replaces them, unless it would also restart other replicas.
    """
    tasks = await run.tasks(service.id)
    if not (count := stalled_replicas(service, tasks)):
        return
    if keeps_slots(service, tasks, service.replicas or 0):
        await _withdraw(run, service, count)
    elif not any(task.is_active and task.node_id for task in tasks):
        await run.update_service(service.id, forced)
    else:
        command = command_line("docker service update --force", service.name)
        run.warn(f"If a replica of {service.name} stays pending, {command} starts it, and restarts the others.")


async def _withdraw(run: ProcedureRun[EmptyingState], service: Service, count: int) -> None:
    run.try_save(written=(*run.state.written, service.id))
    extra = extra_of(await run.spec(service.id))
    withdraw = partial(surged, extra=extra - count)
    deadline = run.clock.monotonic() + _SCALE_TIMEOUT
    await run.update_service(service.id, withdraw)
    while run.clock.monotonic() < deadline:
        tasks = await run.tasks(service.id)
        active = [task for task in tasks if task.is_active]
        if not active and tasks and service.restart.may_give_up:
            # A task that is not restarted keeps its slot, and each write removes only the newest one.
            await run.update_service(service.id, withdraw, always=True)
        elif all(task.node_id for task in active):
            return
        await run.clock.sleep(POLL)
