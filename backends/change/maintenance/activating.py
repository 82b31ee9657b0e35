"""``dnet-tui activate``: returns a node to service, starts what waited for it, and restores those specs."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flags import Source
from backends.change.effects import Action, PredictedEffect, changed_fields
from backends.change.maintenance import planning, results, returning, steps
from backends.change.maintenance.node_mark import is_marked, taken_out_by, unmarked
from backends.change.maintenance.requests import NodeActivate, NodeDrain
from backends.change.maintenance.stalling import keeps_slots, stalled_replicas
from backends.change.maintenance.standalone import stopped_warnings
from backends.change.names import node_named
from backends.change.overrides.override import extra_of, own_spec
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.predict.inspector import Inspector
from backends.change.prediction import predicted
from backends.change.run.executor import Step
from backends.change.run.procedure import ProcedureRun, ProcedureSteps, ProcedureVerb, Remaining
from backends.change.steps import ApiCall, Compiled, Recorder, segment
from backends.model import Kind, Node, Service, Snapshot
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
    node = snapshot.nodes[node_named(snapshot, request.name, "NODE")]
    stalled = _restarted(node, snapshot)
    calls = await _activation_steps(request, node, inspector)
    calls += await _restoring_steps(node, snapshot, inspector)
    calls += [await _restart_step(service, snapshot, inspector) for service in stalled]
    calls = await planning.with_lost_rollbacks(calls, stalled, inspector)
    inspector.snapshot = snapshot
    state = ActivateState(node=node.id, name=node.name) if calls else None
    warnings = list(returning.displacement_warnings(node.id, snapshot))
    if node.id in cluster.snapshot.connected_nodes:  # not worth a login
        warnings += await stopped_warnings(node.id, inspector)
    return Compiled(request, tuple(calls), tuple(warnings), procedure=state)


async def _activation_steps(request: NodeActivate, node: Node, inspector: Inspector) -> list[ApiCall]:
    recorder = Recorder(inspector.engine)
    current = await inspector.read(f"/nodes/{segment(node.id)}")
    if node.availability != "active" or is_marked(node):
        recorder.update("node", current, {**unmarked(current["Spec"]), "Availability": "active"}, node.name)
    prediction = await predicted(recorder.compiled(request), inspector)
    return [*prediction.steps]


async def _restoring_steps(node: Node, snapshot: Snapshot, inspector: Inspector) -> list[ApiCall]:
    """Returns the writes that remove what a drain has added to the specs."""
    services = {service.id: service for service in returning.waiting_for(node, snapshot)}
    services |= {service.id: service for service in snapshot.services.values() if service.is_surged}
    calls = []
    for service in services.values():
        spec = (await inspector.service(service.id))["Spec"]
        if fields := changed_fields(spec, own_spec(spec)):
            change = PredictedEffect(Action.CHANGE, "service", service.name, service.id, fields=fields)
            action = Action.STOP if extra_of(spec) > 0 else Action.START
            tasks = PredictedEffect(action, "task", owner=service.name, certain=False)
            calls.append(planning.service_step(service, own_spec(spec), change, tasks))
    return calls


async def _restart_step(service: Service, snapshot: Snapshot, inspector: Inspector) -> ApiCall:
    count = stalled_replicas(service, relations(snapshot).tasks_of(service.id))
    start = PredictedEffect(Action.START, "task", owner=service.name, count=count, certain=False)
    current = await inspector.service(service.id)
    return planning.service_step(service, current["Spec"], start)


def _restarted(node: Node, snapshot: Snapshot) -> list[Service]:
    """Returns the services that are scaled down and up again, because Swarm would not start them."""
    waiting = [service.id for service in returning.waiting_for(node, snapshot)]
    return [*returning.stalled_for(node, snapshot), *returning.abandoned_with(waiting, snapshot, snapshot)]


def summary(request: NodeActivate, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Activate {request.name}"
    allows = f"Allows new tasks on {request.name} again."
    if compiled is None:
        return PlanSummary(title, (allows, "Starts the services that wait for it."), action="Activate")
    state = compiled.state(ActivateState)
    if state is None:
        return PlanSummary(title, (f"{request.name} is already active; nothing changes.",), action="Activate")
    node = snapshot.nodes[state.node]
    main = (allows, *_restoring_lines(node, snapshot, compiled), *_restart_lines(node, snapshot))
    cautions = []
    if user := taken_out_by(node):
        cautions.append(f"{user} has taken {node.name} out of service, and may still be working on it.")
    return PlanSummary(title, main, action="Activate", cautions=tuple(cautions))


def _restoring_lines(node: Node, snapshot: Snapshot, compiled: Compiled) -> Iterator[str]:
    if waiting := [service.name for service in returning.waiting_for(node, snapshot)]:
        yield f"Waits until these run there: {listing(waiting, 8)}."
    changes = [effect for effect in compiled.effects if effect.action is Action.CHANGE]
    if written := [effect.name for effect in changes if effect.kind == "service"]:
        yield f"Removes what the drain added to the spec of {listing(written, 8)}."


def _restart_lines(node: Node, snapshot: Snapshot) -> Iterator[str]:
    scaled = []
    forced = set()
    for service in _restarted(node, snapshot):
        if keeps_slots(service, relations(snapshot).tasks_of(service.id), service.replicas or 0):
            scaled.append(service.name)
        else:
            forced.add(service.name)
    if scaled:
        yield f"Scales {listing(sorted(scaled), 8)} down and up again, because Swarm may not start the missing tasks."
    if forced:
        yield f"Forces an update of {listing(sorted(forced), 8)} to start the missing tasks, unless other replicas run."


def procedure(state: ActivateState) -> ProcedureSteps[ActivateState]:
    """It is committed from the start, so there is no undo."""
    return [Step("activating the node, and starting what waited for it", _activate)]


async def _activate(run: ProcedureRun[ActivateState]) -> str:
    started = await returning.bring_back(run, run.state.node, "active")
    snapshot = await steps.read_swarm(run.cluster)
    node = steps.node_in(snapshot, run.state.node)
    return results.activated(node, started) + crowding_note(snapshot)


ACTIVATE = ProcedureVerb(
    NodeActivate,
    plan=summary,
    sources=(Source.NODE,),
    needs=frozenset({Kind.TASK}),
    undo=lambda request, *_: Undo(NodeDrain(name=request.name)),
    state=ActivateState,
    draft=draft,
    procedure=procedure,
    remaining=lambda state, _: Remaining((f"Activates {state.name}, and starts the services that wait for it.",)),
)
