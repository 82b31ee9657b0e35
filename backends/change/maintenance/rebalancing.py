"""``dnet-tui rebalance``: evens out replicas by scaling up and back.

Swarm adds tasks to the nodes with the fewest and removes them from those with the most, so only the surplus restarts.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import did_you_mean, refuse
from backends.change.cli.flags import Source
from backends.change.effects import Action, PredictedEffect
from backends.change.maintenance import planning, steps
from backends.change.maintenance.extra_replicas import surge_obstacle, uses_slot
from backends.change.maintenance.requests import Rebalance
from backends.change.names import find_service
from backends.change.plan_summary import PlanSummary, ServiceRow
from backends.change.predict.capacity import with_new_tasks
from backends.change.predict.inspector import Inspector
from backends.change.predict.tasks import deleted
from backends.change.run.procedure import ProcedureRun, ProcedureVerb, Remaining
from backends.change.steps import ApiCall, Compiled
from backends.model import Kind, Mode, Service, Snapshot, Task
from backends.nodes.cluster_api import Cluster
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.wording import listing, plural


@dataclass(frozen=True, slots=True, kw_only=True)
class RebalanceState(steps.SurgeState):
    phase: str = "evening out the replicas"
    extras: dict[str, int] = field(default_factory=dict)
    """How many tasks move, by service ID."""
    rows: tuple[ServiceRow, ...] = ()


@dataclass(frozen=True, slots=True)
class _Shift:
    """How the tasks of an uneven service would move."""

    service: Service
    leaving: tuple[Task, ...]
    before: Counter[str]
    after: Counter[str]
    obstacle: str


def _shifts(services: Iterable[Service], snapshot: Snapshot) -> Iterator[_Shift]:
    filled = snapshot
    for service in sorted(services, key=lambda service: service.name):
        if service.mode is not Mode.REPLICATED or (service.replicas or 0) < 2:
            continue
        tasks = sorted((t for t in relations(snapshot).tasks_of(service.id) if t.is_up), key=lambda task: task.slot)
        before, leaving = Counter(task.node_id for task in tasks), list[Task]()
        after = before.copy()
        for node_id in with_new_tasks(service, len(tasks), filled)[0]:
            staying = [task for task in tasks if task not in leaving]
            last = max(staying, key=lambda task: (after[task.node_id], task.slot))
            if after[last.node_id] - after[node_id] < 2:
                break
            after.update({last.node_id: -1, node_id: 1})
            leaving.append(last)
        if leaving:
            obstacle = _obstacle(service, snapshot)
            filled = filled if obstacle else with_new_tasks(service, len(leaving), filled)[1]
            yield _Shift(service, tuple(leaving), before, after, obstacle)


def _obstacle(service: Service, snapshot: Snapshot) -> str:
    if uses_slot(service):
        return surge_obstacle(service, snapshot) or "it depends on its slot numbers"
    return surge_obstacle(service, snapshot) or "it has a placement preference" * bool(service.preferences)


def _spread(counts: Counter[str], node_ids: Iterable[str]) -> str:
    values = sorted((counts[id] for id in node_ids), reverse=True)
    return "/".join(map(str, values)) if len(values) <= 6 else f"{values[-1]} to {values[0]} per node"


def _named(request: Rebalance, snapshot: Snapshot) -> Iterator[Service]:
    for name in request.names:
        members = [service for service in snapshot.services.values() if service.stack == name]
        if (service := find_service(snapshot, name)) and (service.name == name or not members):
            members = [service]
        if not members:
            names = {name for each in snapshot.services.values() for name in (each.name, each.stack)}
            raise refuse(f"no service or stack is named {name}", "SERVICE|STACK", did_you_mean(name, names))
        yield from members


async def draft(request: Rebalance, inspector: Inspector, cluster: Cluster, env: CommandEnvironment) -> Compiled:
    snapshot = await planning.read_for_plan(inspector, cluster)
    planning.require_none_out(snapshot)
    services = {each.id: each for each in _named(request, snapshot)} if request.names else snapshot.services
    shifts = [*_shifts(services.values(), snapshot)]
    if not (moving := [shift for shift in shifts if not shift.obstacle]):
        return Compiled(request, (), tuple(f"{s.service.name} is left uneven: {s.obstacle}." for s in shifts))
    ups, downs, rows = list[ApiCall](), list[ApiCall](), []
    for shift in shifts:
        name, now = shift.service.name, _spread(shift.before, shift.after)
        if shift.obstacle:
            rows.append(ServiceRow(name, now, "unchanged", shift.obstacle))
            continue
        rows.append(
            ServiceRow(name, now, _spread(shift.after, shift.after), f"moves {plural(len(shift.leaving), 'task')}")
        )
        up, down = await planning.surge_steps(shift.service, len(shift.leaving), inspector)
        ups.append(replace(up, effects=(replace(up.effects[0], certain=True, note=""), *up.effects[1:])))
        # Swarm chooses among the nodes that have equally many.
        fullest = (t for t in relations(snapshot).tasks_of(shift.service.id) if shift.before[t.node_id] > 1)
        stops = (replace(e, certain=False) for e in deleted([*fullest], shift.service, snapshot))
        downs.append(replace(down, effects=(*down.effects, *await planning.with_lost_volumes(stops, inspector))))
    calls = await planning.with_lost_rollbacks([*ups, *downs], (shift.service for shift in moving), inspector)
    serving = {s.service.id: s.service for s in moving if s.service.networks or s.service.ports}
    nodes = {shift.service.id: shift.leaving[0].node_id for shift in moving}
    state = RebalanceState(
        locks=(steps.LOCK, *steps.locks_of(shift.service for shift in moving)),
        extras={shift.service.id: len(shift.leaving) for shift in moving},
        rows=tuple(rows),
    )
    warnings = await planning.missing_health_checks(serving, nodes, inspector)
    return Compiled(request, tuple(calls), tuple(warnings), procedure=state)


def summary(request: Rebalance, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Rebalance {listing(request.names) or 'all services'}"
    if compiled is not None and compiled.procedure is None:
        text = " ".join(
            (*compiled.warnings, "No replica needs to move." if not compiled.warnings else "Nothing changes.")
        )
        return PlanSummary(title, (text,), action="Rebalance")
    text = "Starts replicas on the nodes with the fewest, then stops as many on those with the most."
    rows = compiled.procedure.rows if compiled else ()
    return PlanSummary(
        title, (text, *["The numbers are replicas per node."] * bool(rows)), action="Rebalance", rows=rows
    )


async def forward(run: ProcedureRun[RebalanceState]) -> str:
    await steps.scale_back(run, run.state.written)
    snapshot, planned = await steps.read_swarm(run.cluster, with_data=True), run.state.extras
    shifts = _shifts((service for id, service in snapshot.services.items() if id in planned), snapshot)
    extras = {s.service.id: min(len(s.leaving), planned[s.service.id]) for s in shifts if not s.obstacle}
    await steps.surge(run, extras, snapshot, singly=True)
    await steps.require_healthy(run, extras, snapshot)
    await run.confirm_locks()
    await steps.scale_back(run, extras)
    await steps.require_healthy(run, extras, snapshot)
    snapshot = await steps.read_swarm(run.cluster)
    services = [service for id, service in snapshot.services.items() if id in planned]
    if uneven := [shift.service.name for shift in _shifts(services, snapshot)]:
        raise BackendError(f"The replicas of {listing(uneven)} are still uneven.")
    return f"The replicas of {listing(sorted(service.name for service in services), 8)} are spread evenly"


async def back(run: ProcedureRun[RebalanceState]) -> str:
    await steps.scale_back(run, run.state.written)
    return "Every service has its own replica count."


def remaining(state: RebalanceState, undo: bool) -> Remaining:
    text = "Removes the extra replicas." if undo else "Evens out the replicas, and removes the extra ones."
    return Remaining((text,), (PredictedEffect(Action.STOP, "task", certain=False),))


REBALANCE = ProcedureVerb(
    Rebalance,
    plan=summary,
    sources=(Source.SERVICE,),
    needs=frozenset({Kind.TASK}),
    state=RebalanceState,
    draft=draft,
    forward=forward,
    back=back,
    remaining=remaining,
)
