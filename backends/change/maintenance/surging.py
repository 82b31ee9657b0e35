"""Adds extra replicas to services, and removes them again. Each function can be repeated after a kill."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from functools import partial

from backends.change.maintenance.steps import (
    POLL,
    RECONCILE_TIMEOUT,
    SurgeState,
    active_tasks,
)
from backends.change.overrides.applying import confined, surged
from backends.change.overrides.override import OverrideKind, extra_of, own_spec
from backends.change.run.procedure import ProcedureRun
from backends.model import Snapshot
from backends.model.spec import Spec, replicas
from backends.util.wording import listing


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
    deadline = run.clock.monotonic() + RECONCILE_TIMEOUT
    while len({task.slot for task in await active_tasks(run, service_id) if task.node_id}) < wanted:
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
        extra = extra_of(spec)
        if extra:
            run.progress(f"scaling {spec['Name']} back")
        if extra > 0:
            up = sum(task.is_up for task in await active_tasks(run, id))
            if up < (replicas(spec) or 0) - extra and id not in at_once:
                await run.wait([id])
            await _withdraw_failing(run, id)
        await run.overrides.remove(id, OverrideKind.SURGE, own_spec if extra > 0 else None)


async def _withdraw_failing(run: ProcedureRun, service_id: str) -> None:
    """Leaves the extra tasks that do not run without a node, which makes them the first to be scaled away.

    Swarm otherwise removes tasks from the node that has the most, even if only those run.
    """
    deadline = run.clock.monotonic() + RECONCILE_TIMEOUT
    while (spec := await run.spec(service_id)) and run.clock.monotonic() < deadline:
        tasks = await active_tasks(run, service_id)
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
