"""Checks and describes ``dnet-tui drain``."""

from __future__ import annotations

from dataclasses import replace

from msgspec.structs import replace as changed

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import refuse
from backends.change.cli.flags import Source
from backends.change.guarding.planning import guard_facts, volumes_to_drain, with_unguarded
from backends.change.maintenance import draining, planning
from backends.change.maintenance.draining import DrainState, drafted_move
from backends.change.maintenance.handling import Method, handlings
from backends.change.maintenance.request_signs import read_signs
from backends.change.maintenance.requests import NodeActivate, NodeDrain
from backends.change.names import node_named
from backends.change.plan_summary import PlanSummary, Undo
from backends.change.predict.capacity import with_new_tasks
from backends.change.predict.drain import drain, emptied
from backends.change.predict.inspector import Inspector
from backends.change.run.procedure import ProcedureVerb
from backends.change.service.pinning import names_node
from backends.change.steps import ApiCall, Compiled
from backends.model import Kind, Node, Service, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.util.quoting import command_line
from backends.util.wording import duration, listing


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
            move = await drafted_move(service.id, there, inspector, cluster, env)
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


DRAIN = ProcedureVerb(
    NodeDrain,
    plan=summary,
    sources=(Source.NODE,),
    needs=frozenset({Kind.TASK}),
    undo=lambda request, *_: Undo(NodeActivate(name=request.name), "tasks do not move back automatically"),
    state=DrainState,
    draft=draft,
    forward=draining.forward,
    back=draining.back,
    remaining=draining.remaining,
)
