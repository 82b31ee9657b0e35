"""``dnet-tui rebalance``: evens out replicas by scaling up and back.

Swarm adds tasks to the nodes with the fewest and removes them from those with the most, so only the surplus restarts.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import did_you_mean, refuse
from backends.change.cli.flags import Source
from backends.change.effects import Action, PredictedEffect
from backends.change.maintenance import planning, steps, surging
from backends.change.maintenance.extra_replicas import surge_obstacle
from backends.change.maintenance.node_mark import require_none_out
from backends.change.maintenance.obstacles import AnyObstacle, Obstacle
from backends.change.maintenance.plan_warnings import missing_health_checks
from backends.change.maintenance.requests import Rebalance
from backends.change.maintenance.wording import obstacle_text
from backends.change.missing_images import image_warnings, missing_images
from backends.change.names import find_service
from backends.change.overrides.one_writer import has_several_replicas, uses_slot
from backends.change.plan_summary import PlanSummary, ServiceRow
from backends.change.predict.capacity import with_new_tasks
from backends.change.predict.inspector import Inspector
from backends.change.predict.tasks import deleted
from backends.change.run.executor import Step
from backends.change.run.procedure import ProcedureRun, ProcedureSteps, ProcedureVerb, Remaining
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
    obstacle: AnyObstacle | None


def _shifts(services: Iterable[Service], snapshot: Snapshot) -> Iterator[_Shift]:
    """Yields one for each uneven service. Each uses up room that the later ones cannot have."""
    room = snapshot
    replicated = [each for each in services if each.mode is Mode.REPLICATED and has_several_replicas(each)]
    for service in sorted(replicated, key=lambda service: service.name):
        running = [task for task in relations(snapshot).tasks_of(service.id) if task.is_up]
        destinations, _ = with_new_tasks(service, len(running), room)
        leaving, after = _evened_out(running, destinations)
        if not leaving:
            continue
        obstacle = _obstacle(service, snapshot)
        if not obstacle:
            _, room = with_new_tasks(service, len(leaving), room)
        before = Counter(task.node_id for task in running)
        yield _Shift(service, tuple(leaving), before, after, obstacle)


def _evened_out(tasks: Sequence[Task], destinations: Iterable[str]) -> tuple[list[Task], Counter[str]]:
    """Returns the tasks that leave for ``destinations`` while that evens them out, and the new count of each node."""
    staying = list(tasks)
    leaving = []
    counts = Counter(task.node_id for task in tasks)
    for destination in destinations:
        surplus = max(staying, key=lambda task: (counts[task.node_id], task.slot))
        if counts[surplus.node_id] - counts[destination] < 2:
            break
        counts[surplus.node_id] -= 1
        counts[destination] += 1
        staying.remove(surplus)
        leaving.append(surplus)
    return leaving, counts


def _obstacle(service: Service, snapshot: Snapshot) -> AnyObstacle | None:
    if obstacle := surge_obstacle(service, snapshot):
        return obstacle
    if uses_slot(service):
        return Obstacle.SLOT_NUMBERS
    if service.preferences:
        return Obstacle.PLACEMENT_PREFERENCE
    return None


def _spread(counts: Counter[str], node_ids: Iterable[str]) -> str:
    values = sorted((counts[id] for id in node_ids), reverse=True)
    return "/".join(map(str, values)) if len(values) <= 6 else f"{min(values)} to {max(values)} per node"


def _named(name: str, snapshot: Snapshot) -> list[Service]:
    """A service's exact name wins over a stack's, and that over any other way to name a service."""
    service = find_service(snapshot, name)
    members = [each for each in snapshot.services.values() if each.stack == name]
    if service and (service.name == name or not members):
        return [service]
    if not members:
        known = {text for each in snapshot.services.values() for text in (each.name, each.stack)}
        raise refuse(f"no service or stack is named {name}", "SERVICE|STACK", did_you_mean(name, known))
    return members


async def draft(request: Rebalance, inspector: Inspector, cluster: Cluster, env: CommandEnvironment) -> Compiled:
    snapshot = await planning.read_for_plan(inspector, cluster)
    require_none_out(snapshot)
    services = snapshot.services
    if request.names:
        services = {service.id: service for name in request.names for service in _named(name, snapshot)}
    shifts = [*_shifts(services.values(), snapshot)]
    moving = [shift for shift in shifts if not shift.obstacle]
    if not moving:
        return Compiled(request, (), tuple(_left_uneven(shifts)))

    surges = [await _shift_steps(shift, snapshot, inspector) for shift in moving]
    calls = [scale_up for scale_up, _ in surges] + [scale_back for _, scale_back in surges]
    calls = await planning.with_lost_rollbacks(calls, (shift.service for shift in moving), inspector)
    state = RebalanceState(
        locks=(steps.LOCK, *steps.locks_of(shift.service for shift in moving)),
        extras={shift.service.id: len(shift.leaving) for shift in moving},
        rows=tuple(_row(shift) for shift in shifts),
    )
    warnings = await missing_health_checks([(shift.service, shift.leaving[0].node_id) for shift in moving], inspector)
    missing = await missing_images((shift.service for shift in moving), inspector)
    return Compiled(request, tuple(calls), (*image_warnings(missing), *warnings), procedure=state)


def _left_uneven(shifts: Iterable[_Shift]) -> Iterator[str]:
    for shift in shifts:
        if shift.obstacle:
            yield f"{shift.service.name} is left uneven: {obstacle_text(shift.obstacle)}."


def _row(shift: _Shift) -> ServiceRow:
    node_ids = shift.after.keys()
    now = _spread(shift.before, node_ids)
    if shift.obstacle:
        return ServiceRow(shift.service.name, now, "unchanged", obstacle_text(shift.obstacle))
    note = f"moves {plural(len(shift.leaving), 'task')}"
    return ServiceRow(shift.service.name, now, _spread(shift.after, node_ids), note)


async def _shift_steps(shift: _Shift, snapshot: Snapshot, inspector: Inspector) -> tuple[ApiCall, ApiCall]:
    """Returns the writes of a surge whose new tasks stay, and whose old ones go."""
    scale_up, scale_back = await planning.surge_steps(shift.service, len(shift.leaving), inspector)
    start, *other_effects = scale_up.effects
    scale_up = replace(scale_up, effects=(replace(start, certain=True, note=""), *other_effects))
    # Swarm chooses among the nodes that have equally many.
    crowded = [task for task in relations(snapshot).tasks_of(shift.service.id) if shift.before[task.node_id] > 1]
    stops = [replace(effect, certain=False) for effect in deleted(crowded, shift.service, snapshot)]
    losses = await planning.with_lost_volumes(stops, inspector)
    return scale_up, replace(scale_back, effects=(*scale_back.effects, *losses))


def summary(request: Rebalance, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Rebalance {listing(request.names) or 'all services'}"
    text = "Starts replicas on the nodes with the fewest, then stops as many on those with the most."
    if compiled is None:
        return PlanSummary(title, (text,), action="Rebalance")
    state = compiled.state(RebalanceState)
    if state is None:
        conclusion = "Nothing changes." if compiled.warnings else "No replica needs to move."
        return PlanSummary(title, (" ".join((*compiled.warnings, conclusion)),), action="Rebalance")
    return PlanSummary(title, (text, "The numbers are replicas per node."), action="Rebalance", rows=state.rows)


def procedure(state: RebalanceState) -> ProcedureSteps[RebalanceState]:
    return [
        Step("scaling the services up and back", _shift_replicas, undo=_scale_back),
        Step("checking that they are even", _require_even),
    ]


async def _shift_replicas(run: ProcedureRun[RebalanceState]) -> None:
    await surging.scale_back(run, run.state.written)
    planned = run.state.extras
    snapshot = await steps.read_swarm(run.cluster, with_data=True)
    shifts = _shifts((service for id, service in snapshot.services.items() if id in planned), snapshot)
    possible = (shift for shift in shifts if not shift.obstacle)
    extras = {shift.service.id: min(len(shift.leaving), planned[shift.service.id]) for shift in possible}
    await surging.surge(run, extras, snapshot, singly=True)
    await steps.require_healthy(run, extras, snapshot)
    await run.locks.confirm()
    await surging.scale_back(run, extras)
    await steps.require_healthy(run, extras, snapshot)


async def _require_even(run: ProcedureRun[RebalanceState]) -> str:
    snapshot = await steps.read_swarm(run.cluster)
    services = [service for id, service in snapshot.services.items() if id in run.state.extras]
    if uneven := [shift.service.name for shift in _shifts(services, snapshot)]:
        raise BackendError(f"The replicas of {listing(uneven)} are still uneven.")
    return f"The replicas of {listing(sorted(service.name for service in services), 8)} are spread evenly"


async def _scale_back(run: ProcedureRun[RebalanceState]) -> str:
    await surging.scale_back(run, run.state.written)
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
    procedure=procedure,
    remaining=remaining,
    finishes_after_undo=True,
)
