"""``dnet-tui drain``: empties one node without an outage."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from functools import partial

import msgspec
from msgspec.structs import replace as changed

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, refuse
from backends.change.cli.flags import Source
from backends.change.effects import Action, PredictedEffect
from backends.change.guarding.planning import guard_facts, volumes_to_drain, with_unguarded
from backends.change.maintenance import planning, returning, steps
from backends.change.maintenance.handling import Method, handlings
from backends.change.maintenance.request_signs import read_signs
from backends.change.maintenance.requests import NodeActivate, NodeDrain
from backends.change.names import node_named
from backends.change.plan_summary import PlanSummary, ServiceRow, Undo
from backends.change.predict.capacity import with_new_tasks
from backends.change.predict.drain import drain, emptied
from backends.change.predict.inspector import Inspector, engine_in_time
from backends.change.run.procedure import ProcedureRun, ProcedureVerb, Remaining
from backends.change.service.pinning import names_node
from backends.change.steps import ApiCall, Compiled
from backends.change.transfer.move.plan import MOVE
from backends.change.transfer.move.state import MoveState
from backends.change.transfer.requests import Move
from backends.model import Kind, Node, Service, Snapshot
from backends.model.base import CONFINED_LABEL
from backends.nodes.cluster_api import Cluster
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import duration, listing


@dataclass(frozen=True, slots=True, kw_only=True)
class DrainState(steps.EmptyingState):
    phase: str = "emptying the node"
    node: str
    name: str
    availability: str
    """The node's, before the drain."""
    moves: dict[str, str] = field(default_factory=dict)
    """The destination of each service that has yet to move with its data, by IDs."""
    rows: tuple[ServiceRow, ...] = ()
    ready: tuple[str, ...] = ()
    """IDs of the nodes that were ready when the drain was planned."""


async def draft(request: NodeDrain, inspector: Inspector, cluster: Cluster, env: CommandEnvironment) -> Compiled:
    snapshot = await planning.read_for_plan(inspector, cluster)
    node = snapshot.nodes[node_named(snapshot, request.name, "NODE")]
    planning.require_none_out(snapshot)
    choices = planning.choices_of(request, snapshot)
    if node.availability == "drain":
        return Compiled(request, ())
    if node.state != "ready":
        command = command_line("docker node update --availability drain", node.name)
        raise refuse(f"{node.name} is {node.state}, so Swarm has already replaced its tasks", "NODE", f"use {command}")
    signs = await read_signs({node.id}, choices, inspector, cluster)
    plans = handlings(node, snapshot, planning.methods_of(choices), signs)
    rows = {plan.service.id: planning.checked_row(plan, choices) for plan in plans}
    calls, warnings, moves = list[ApiCall](), list[str](), dict[str, str]()
    needed = DrainState(node=node.id, name=node.name, availability=node.availability)
    room = emptied({node.id}, snapshot)
    for service in (plan.service for plan in plans if plan.method is Method.MOVE):
        if service.id not in moves:
            there = _destination(service, node, choices.get(service.id, "").partition(":")[2], room)
            move = await _drafted_move(service.id, there, inspector, cluster, env)
            moves |= dict.fromkeys((user.id for user in move.procedure.movers), there)
            for user in move.procedure.movers:
                if choices.get(user.id, "move").partition(":")[0] != Method.MOVE or user.id not in rows:
                    raise refuse(f"{user.name} shares data with {service.name}", "service", "move both, or neither")
                room = _with_moved(snapshot.services[user.id], there, room)
                after, note = f"to {snapshot.node_name(there)}", f"down ~ {duration(round(move.procedure.seconds))}"
                rows[user.id] = replace(rows[user.id], after=after, note=f"with its data; {note}", needs_decision=False)
            calls, warnings = [*calls, *move.steps], [*warnings, *move.warnings]
            needed = replace(needed, nodes=(*needed.nodes, *move.procedure.nodes), spare_image=service.image)
    plans = handlings(node, snapshot, planning.methods_of(choices) | dict.fromkeys(moves, Method.MOVE), signs, room)
    rows |= {plan.service.id: planning.checked_row(plan, choices) for plan in plans if plan.service.id not in moves}
    calls += await planning.emptying_steps(request, node, plans, inspector)
    calls = await planning.with_lost_rollbacks(calls, (p.service for p in plans if p.changes_spec), inspector)
    state = replace(
        needed.allowing(plans),
        choices={id: method for id, method in planning.methods_of(choices).items() if method != Method.MOVE},
        signs=signs,
        failing=planning.failing_services(snapshot),
        moves=moves,
        rows=tuple(rows.values()),
        ready=tuple(id for id, other in snapshot.nodes.items() if other.state == "ready"),
    )
    warnings += await planning.emptying_warnings(plans, inspector)
    waiting = (task for plan in plans if plan.waits_with_data for task in plan.moved.tasks)
    compiled = Compiled(request, tuple(calls), tuple(warnings), procedure=state)
    return await with_unguarded(compiled, volumes_to_drain(waiting, [node.id], snapshot), inspector)


def _destination(service: Service, node: Node, name: str, room: Snapshot) -> str:
    """Returns the ID of the named node, or else of the one that Swarm would choose in ``room``."""
    free = changed(service, constraints=tuple(text for text in service.constraints if not names_node(text)))
    ids = [node_named(room, name, "service")] if name else with_new_tasks(free, 1, room)[0]
    if not ids or ids[0] == node.id:
        raise refuse(f"No other node can run {service.name}", "service", f"use --service {service.name}=wait")
    return ids[0]


def _with_moved(service: Service, node_id: str, room: Snapshot) -> Snapshot:
    """Returns the room that is left once a service has moved. Raises ``BadCommand`` if earlier ones have taken it."""
    count = service.replicas or 0
    nodes, left = with_new_tasks(changed(service, constraints=(f"node.id=={node_id}",)), count, room)
    if len(nodes) < count:
        message = f"{room.node_name(node_id)} has no room for {service.name} beside the other services that move"
        raise refuse(message, "service", f"use --service {service.name}=wait, or {service.name}=move:NODE")
    return left


async def _drafted_move(
    service_id: str, node_id: str, inspector: Inspector, cluster: Cluster, env: CommandEnvironment
) -> Compiled:
    try:
        return await MOVE.draft(Move(name=service_id, destination=node_id), inspector, cluster, env)
    except BadCommand as refused:  # its hints name flags that a drain does not have
        names = inspector.snapshot.services[service_id].name, inspector.snapshot.node_name(node_id)
        hint = f"let it wait, or see {command_line('dnet-tui move --plan', *names)}"
        raise refuse(f"{names[0]} cannot move: {refused.errors[0].message}", "service", hint) from refused


def summary(request: NodeDrain, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Drain {request.name}"
    if compiled is None:
        text = "Starts extra replicas first, where that saves requests. Services with local data wait, or are moved."
        return PlanSummary(title, (text,), action="Drain")
    if (state := compiled.procedure) is None:
        return PlanSummary(title, (f"{request.name} is already drained; nothing changes.",), action="Drain")
    main = [f"Drains {state.name} after the extra replicas have started, then removes them."]
    if not any(row.choices[0] == Method.SURGE for row in state.rows):
        main = [f"Drains {state.name}; no service gets an extra replica."]
    if moved := [snapshot.services[id].name for id in state.moves]:
        main.append(f"First moves {listing(moved)}: the data is copied, and the service pinned to its new node.")
    facts = [fact for fact in drain([snapshot.nodes[state.node]], snapshot).facts() if fact[0] != "addresses"]
    facts += guard_facts(volumes_to_drain(snapshot.tasks.values(), [state.node], snapshot), "dnet-tui activate")
    facts += planning.waiting_facts(state.rows, snapshot)
    return PlanSummary(f"Drain {state.name}", tuple(main), action="Drain", rows=state.rows, facts=tuple(facts))


async def forward(run: ProcedureRun[DrainState]) -> str:
    state, done = run.state, []
    if run.resumed:
        await returning.hold_waiting(run, state.node)
    if run.state.part:
        done.append(await run.run_part(MOVE, msgspec.convert(run.state.part, MoveState)))
    for id, there in state.moves.items():  # a move that fails cannot return to a paused node
        snapshot = await steps.read_swarm(run.cluster)
        if any(task.node_id == state.node and task.is_active for task in relations(snapshot).tasks_of(id)):
            inspector = Inspector(snapshot, run.cluster.engine, partial(engine_in_time, run.cluster))
            move = await _drafted_move(id, there, inspector, run.cluster, CommandEnvironment())
            done.append(await run.run_part(MOVE, move.procedure))
    if run.failures:
        raise BackendError("A moved service is not healthy.")
    await steps.empty(run, state.node)
    await steps.set_availability(run, state.node, "drain", is_out=False)
    snapshot = await steps.read_swarm(run.cluster)
    text = f"{state.name} is drained"
    if down := [other.name for id, other in snapshot.nodes.items() if id in state.ready and other.state != "ready"]:
        text += f". Went down meanwhile: {listing(down, 8)}"
    if waiting := [service.name for service in returning.waiting_for(snapshot.nodes[state.node], snapshot)]:
        text += f". Waiting for it: {listing(waiting, 8)}"
    if waiting or any(CONFINED_LABEL in service.labels for service in snapshot.services.values()):
        run.hint = f"To return {state.name}, run {command_line('dnet-tui activate', state.name)}"
    return ". ".join((text, *done))


async def back(run: ProcedureRun[DrainState]) -> str:
    state, texts = run.state, []
    if state.part:
        texts.append(await run.run_part(MOVE, msgspec.convert(state.part, MoveState), undo=True))
    await returning.bring_back(run, state.node, state.availability)
    stay = " Tasks that have left it stay where they are." * bool(state.expected or state.moves)
    return " ".join(
        (*texts, f"{state.name} is {'active' if state.availability == 'active' else 'paused'} again.{stay}")
    )


def remaining(state: DrainState, undo: bool) -> Remaining | str:
    if state.part and isinstance(refusal := MOVE.remaining(msgspec.convert(state.part, MoveState), undo), str):
        return refusal
    effects = (PredictedEffect(Action.STOP, "task", node=state.name, certain=False),)
    if undo:
        return Remaining((f"Returns {state.name} to service, and removes the extra replicas.",), effects)
    return Remaining((f"Drains {state.name} as planned, and removes the extra replicas.",), effects)


DRAIN = ProcedureVerb(
    NodeDrain,
    plan=summary,
    sources=(Source.NODE,),
    needs=frozenset({Kind.TASK}),
    undo=lambda request, *_: Undo(NodeActivate(name=request.name), "tasks do not move back automatically"),
    state=DrainState,
    draft=draft,
    forward=forward,
    back=back,
    remaining=remaining,
)
