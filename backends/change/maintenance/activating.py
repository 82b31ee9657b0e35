"""``dnet-tui activate``: returns a node to service, starts what waited for it, and restores those specs."""

from __future__ import annotations

from dataclasses import dataclass, replace

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flags import Source
from backends.change.effects import Action, PredictedEffect, changed_fields
from backends.change.maintenance import planning, returning, steps
from backends.change.maintenance.requests import NodeActivate, NodeDrain
from backends.change.maintenance.stalling import keeps_slots, stalled_replicas
from backends.change.names import node_named
from backends.change.overrides.override import extra_of, own_spec
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.predict.inspector import Inspector
from backends.change.prediction import predicted
from backends.change.run.procedure import ProcedureRun, ProcedureVerb, Remaining
from backends.change.steps import Compiled, Recorder, segment
from backends.model import Kind, Node, Service, Snapshot
from backends.model.base import MAINTENANCE_LABEL
from backends.nodes.cluster_api import Cluster
from backends.state.balance import crowding_note
from backends.state.relations import relations
from backends.util.wording import listing


@dataclass(frozen=True, slots=True, kw_only=True)
class ActivateState(steps.EmptyingState):
    phase: str = "starting the services that waited"
    committed: bool = True
    node: str
    name: str


async def draft(request: NodeActivate, inspector: Inspector, cluster: Cluster, env: CommandEnvironment) -> Compiled:
    snapshot = await planning.read_for_plan(inspector, cluster, with_data=False)
    node, recorder = snapshot.nodes[node_named(snapshot, request.name, "NODE")], Recorder(inspector.engine)
    current = await inspector.read(f"/nodes/{segment(node.id)}")
    labels = {key: value for key, value in node.labels.items() if key != MAINTENANCE_LABEL}
    if node.availability != "active" or labels != node.labels:
        recorder.update("node", current, {**current["Spec"], "Availability": "active", "Labels": labels}, node.name)
    calls = [*(await predicted(recorder.compiled(request), inspector)).steps]
    surges = [service for service in snapshot.services.values() if service.is_surged]
    for service in {each.id: each for each in (*returning.waiting_for(node, snapshot), *surges)}.values():
        spec = (await inspector.service(service.id))["Spec"]
        if fields := changed_fields(spec, own_spec(spec)):
            change = PredictedEffect(Action.CHANGE, "service", service.name, service.id, fields=fields)
            action = Action.STOP if extra_of(spec) > 0 else Action.START
            tasks = PredictedEffect(action, "task", owner=service.name, certain=False)
            calls.append(planning.service_step(service, own_spec(spec), change, tasks))
    stalled = _restarted(node, snapshot)
    for service in stalled:
        count = stalled_replicas(service, relations(snapshot).tasks_of(service.id))
        start = PredictedEffect(Action.START, "task", owner=service.name, count=count, certain=False)
        calls.append(planning.service_step(service, (await inspector.service(service.id))["Spec"], start))
    calls = await planning.with_lost_rollbacks(calls, stalled, inspector)
    inspector.snapshot = snapshot
    state = ActivateState(node=node.id, name=node.name) if calls else None
    return Compiled(request, tuple(calls), tuple(returning.displacement_warnings(node.id, snapshot)), procedure=state)


def _restarted(node: Node, snapshot: Snapshot) -> list[Service]:
    """Returns the services that are scaled down and up again, because Swarm would not start them."""
    waiting = [service.id for service in returning.waiting_for(node, snapshot)]
    return [*returning.stalled_for(node, snapshot), *returning.abandoned_with(waiting, snapshot, snapshot)]


def summary(request: NodeActivate, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Activate {request.name}"
    if compiled is not None and compiled.procedure is None:
        return PlanSummary(title, (f"{request.name} is already active; nothing changes.",), action="Activate")
    summary = PlanSummary(title, (f"Allows new tasks on {request.name} again.",), action="Activate")
    if compiled is None:
        return replace(summary, main=(*summary.main, "Starts the services that wait for it."))
    node = snapshot.nodes[compiled.procedure.node]
    waiting = [service.name for service in returning.waiting_for(node, snapshot)]
    written = [effect.name for effect in compiled.effects if (effect.action, effect.kind) == (Action.CHANGE, "service")]
    main = [*summary.main, *[f"Waits until these run there: {listing(waiting, 8)}."] * bool(waiting)]
    main += [f"Removes what the drain added to the spec of {listing(written, 8)}."] * bool(written)
    stalled, index = _restarted(node, snapshot), relations(snapshot)
    scaled = sorted(each.name for each in stalled if keeps_slots(each, index.tasks_of(each.id), each.replicas or 0))
    if scaled:
        main.append(f"Scales {listing(scaled, 8)} down and up again, because Swarm may not start the missing tasks.")
    if others := sorted({service.name for service in stalled} - {*scaled}):
        main.append(f"Forces an update of {listing(others, 8)} to start the missing tasks, unless other replicas run.")
    mark = node.labels.get(MAINTENANCE_LABEL, "").rpartition(" ")[0]
    cautions = [f"{mark} has taken {node.name} out of service, and may still be working on it."] * bool(mark)
    return replace(summary, main=tuple(main), cautions=tuple(cautions))


async def forward(run: ProcedureRun[ActivateState]) -> str:
    started = await returning.bring_back(run, run.state.node, "active")
    snapshot = await steps.read_swarm(run.cluster)
    node = steps.node_in(snapshot, run.state.node)
    text = f"{node.name} is active" + f", but {node.state}" * (node.state != "ready")
    return text + f". Running again: {listing(started, 8)}" * bool(started) + crowding_note(snapshot)


ACTIVATE = ProcedureVerb(
    NodeActivate,
    plan=summary,
    sources=(Source.NODE,),
    needs=frozenset({Kind.TASK}),
    undo=lambda request, *_: Undo(NodeDrain(name=request.name)),
    state=ActivateState,
    draft=draft,
    forward=forward,
    back=forward,
    remaining=lambda state, _: Remaining((f"Activates {state.name}, and starts the services that wait for it.",)),
)
