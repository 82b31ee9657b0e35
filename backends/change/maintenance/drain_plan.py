"""Checks and describes ``dnet-tui drain``."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from msgspec.structs import replace as changed

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import refuse
from backends.change.cli.flags import Source
from backends.change.effects import Action, PredictedEffect
from backends.change.guarding.planning import guard_facts, volumes_to_drain, with_unguarded
from backends.change.maintenance import draining, methods, planning
from backends.change.maintenance.consequences import read_consequences
from backends.change.maintenance.draining import DrainState, drafted_move
from backends.change.maintenance.handling import Handling, Method
from backends.change.maintenance.node_mark import require_none_out
from backends.change.maintenance.plan_warnings import emptying_warnings
from backends.change.maintenance.request_signs import read_signs
from backends.change.maintenance.requests import NodeActivate, NodeDrain
from backends.change.names import node_named
from backends.change.plan_summary import PlanSummary, ServiceRow, Undo
from backends.change.predict.capacity import with_new_tasks
from backends.change.predict.drain import drain, emptied
from backends.change.predict.inspector import Inspector
from backends.change.predict.request_paths import route_warnings
from backends.change.run.procedure import ProcedureVerb, Remaining
from backends.change.service.pinning import constraint_for
from backends.change.steps import ApiCall, Compiled
from backends.change.transfer.move import consent
from backends.change.transfer.move.plan import MOVE
from backends.change.transfer.move.state import MoveState
from backends.model import Kind, Node, Service, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.util.quoting import command_line
from backends.util.wording import duration, listing


@dataclass(slots=True, kw_only=True)
class _DataMoves:
    """Collects the moves of the services that take their data along. They come before the drain."""

    room: Snapshot
    """The swarm once the node is empty, and these services have arrived."""
    destinations: dict[str, str] = field(default_factory=dict)
    """Node IDs by service ID."""
    seconds: dict[str, float] = field(default_factory=dict)
    """The estimated downtime by service ID."""
    steps: list[ApiCall] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    nodes: list[str] = field(default_factory=list)
    """IDs of the nodes that the moves must reach."""
    spare_image: str = ""


async def draft(request: NodeDrain, inspector: Inspector, cluster: Cluster, env: CommandEnvironment) -> Compiled:
    snapshot = await planning.read_for_plan(inspector, cluster)
    node = snapshot.nodes[node_named(snapshot, request.name, "NODE")]
    require_none_out(snapshot)
    choices = planning.choices_of(request, snapshot)
    if node.availability == "drain":
        return Compiled(request, ())
    _require_ready(node)

    consequences = await read_consequences({node.id}, inspector)
    signs = consequences.with_routes(await read_signs({node.id}, choices, inspector, cluster))
    chosen = consequences.with_waiting(planning.methods_of(choices), snapshot)
    tentative = methods.handlings(node, snapshot, chosen, signs)
    tentative_rows = {handling.service.id: planning.checked_row(handling, choices) for handling in tentative}
    moves = await _draft_moves(node, tentative, choices, snapshot, inspector, cluster, env)
    if not request.options.flag(consent.FLAG):
        _require_consent(moves.destinations, snapshot)
    # A move uses up room, and takes along the services that share its data, so the others are decided again.
    moving = dict.fromkeys(moves.destinations, Method.MOVE)
    handlings = methods.handlings(node, snapshot, chosen | moving, signs, moves.room)
    stoppage = consequences.stoppage(node.id, handlings, restarts=False, reboots=False)
    handlings = consequences.applied(handlings, [stoppage], inspector.snapshot)
    rows = _rows(handlings, tentative_rows, moves, choices)

    calls = [*moves.steps, *await planning.emptying_steps(request, node, handlings, inspector)]
    written = [handling.service for handling in handlings if handling.changes_spec]
    calls = await planning.with_lost_rollbacks(calls, written, inspector)
    state = DrainState(
        node=node.id,
        name=node.name,
        availability=node.availability,
        nodes=tuple(moves.nodes),
        spare_image=moves.spare_image,
        choices={id: method for id, method in chosen.items() if method != Method.MOVE},
        signs=signs,
        failing=planning.failing_services(snapshot),
        moves=moves.destinations,
        rows=rows,
        ready=planning.ready_nodes(snapshot),
    ).allowing(handlings)
    warnings = (
        *moves.warnings,
        *route_warnings(consequences.surroundings.routing, [stoppage], inspector.snapshot),
        *consequences.image_warnings(handlings),
        *await emptying_warnings(handlings, inspector),
    )
    compiled = Compiled(request, tuple(calls), warnings, procedure=state, surroundings=consequences.surroundings)
    waiting = [task for handling in handlings if handling.waits_with_data for task in handling.moved.tasks]
    return await with_unguarded(compiled, volumes_to_drain(waiting, [node.id], snapshot), inspector)


def _require_ready(node: Node) -> None:
    if node.state != "ready":
        command = command_line("docker node update --availability drain", node.name)
        raise refuse(f"{node.name} is {node.state}, so Swarm has already replaced its tasks", "NODE", f"use {command}")


def _require_consent(destinations: Mapping[str, str], snapshot: Snapshot) -> None:
    for service_id, node_id in destinations.items():
        node = snapshot.nodes[node_id]
        consent.require_consent([snapshot.services[service_id]], node, constraint_for(node, snapshot), snapshot)


async def _draft_moves(
    node: Node,
    handlings: Sequence[Handling],
    choices: Mapping[str, str],
    snapshot: Snapshot,
    inspector: Inspector,
    cluster: Cluster,
    env: CommandEnvironment,
) -> _DataMoves:
    """Raises ``BadCommand`` if a service cannot move."""
    moves = _DataMoves(room=emptied({node.id}, snapshot))
    on_node = {handling.service.id for handling in handlings}
    for service in [handling.service for handling in handlings if handling.method is Method.MOVE]:
        if service.id in moves.destinations:
            continue  # it shares data with an earlier one
        _, _, named_node = choices.get(service.id, "").partition(":")
        destination = _destination(service, node, named_node, moves.room)
        move = await drafted_move(service.id, destination, inspector, cluster, env)
        state = move.state(MoveState)
        assert state is not None
        for mover in state.movers:
            if not _may_move_along(mover.id, choices, on_node):
                raise refuse(f"{mover.name} shares data with {service.name}", "service", "move both, or neither")
            moves.room = _with_moved(snapshot.services[mover.id], destination, moves.room)
            moves.destinations[mover.id] = destination
            moves.seconds[mover.id] = state.seconds
        moves.steps += move.steps
        moves.warnings += move.warnings
        moves.nodes += state.nodes
        moves.spare_image = service.image
    return moves


def _may_move_along(service_id: str, choices: Mapping[str, str], on_node: Collection[str]) -> bool:
    chosen = planning.methods_of(choices).get(service_id)
    return service_id in on_node and chosen in (None, Method.MOVE)


def _destination(service: Service, node: Node, name: str, room: Snapshot) -> str:
    """Returns the ID of the named node, or else of the one that Swarm would choose in ``room``."""
    if name:
        node_ids = [node_named(room, name, "service")]
    else:
        kept = [text for text in service.constraints if not consent.is_replaced_by_pin(text, service, room)]
        unpinned = changed(service, constraints=tuple(kept))
        node_ids, _ = with_new_tasks(unpinned, 1, room)
    if not node_ids or node_ids[0] == node.id:
        raise refuse(f"No other node can run {service.name}", "service", f"use --service {service.name}=wait")
    return node_ids[0]


def _with_moved(service: Service, node_id: str, room: Snapshot) -> Snapshot:
    """Returns the room that is left once a service has moved. Raises ``BadCommand`` if earlier ones have taken it."""
    count = service.replicas or 0
    nodes, left = with_new_tasks(changed(service, constraints=(f"node.id=={node_id}",)), count, room)
    if len(nodes) < count:
        message = f"{room.node_name(node_id)} has no room for {service.name} beside the other services that move"
        raise refuse(message, "service", f"use --service {service.name}=wait, or {service.name}=move:NODE")
    return left


def _rows(
    handlings: Sequence[Handling], tentative: Mapping[str, ServiceRow], moves: _DataMoves, choices: Mapping[str, str]
) -> tuple[ServiceRow, ...]:
    rows = []
    for handling in handlings:
        id = handling.service.id
        if id in moves.destinations:
            after = f"to {moves.room.node_name(moves.destinations[id])}"
            note = f"with its data; down ~ {duration(round(moves.seconds[id]))}"
            rows.append(replace(tentative[id], after=after, note=note, needs_decision=False))
        else:
            rows.append(planning.checked_row(handling, choices))
    return tuple(rows)


def summary(request: NodeDrain, snapshot: Snapshot, compiled: Compiled | None) -> PlanSummary:
    title = f"Drain {request.name}"
    if compiled is None:
        text = "Starts extra replicas first, where that saves requests. Services with local data wait, or are moved."
        return PlanSummary(title, (text,), action="Drain")
    state = compiled.state(DrainState)
    if state is None:
        return PlanSummary(title, (f"{request.name} is already drained; nothing changes.",), action="Drain")
    if any(row.choices[0] == Method.SURGE for row in state.rows):
        main = [f"Drains {state.name} after the extra replicas have started, then removes them."]
    else:
        main = [f"Drains {state.name}; no service gets an extra replica."]
    if moved := [snapshot.services[id].name for id in state.moves]:
        main.append(f"First moves {listing(moved)}: the data is copied, and the service pinned to its new node.")
    plain_drain = drain([snapshot.nodes[state.node]], snapshot, compiled)
    facts = list(plain_drain.facts(with_addresses=False))
    staying = (task for task in snapshot.tasks.values() if task.service_id not in state.moves)
    facts += guard_facts(volumes_to_drain(staying, [state.node], snapshot), "dnet-tui activate")
    facts += planning.waiting_facts(state.rows, snapshot)
    return PlanSummary(f"Drain {state.name}", tuple(main), action="Drain", rows=state.rows, facts=tuple(facts))


def remaining(state: DrainState, undo: bool) -> Remaining | str:
    """An unfinished move is finished or undone first."""
    move = Remaining(())
    if state.part:
        described = MOVE.describe_recovery(MoveState.from_record(state.part), undo=undo)
        if isinstance(described, str):
            return described
        move = described
    if not undo:
        own = [f"Drains {state.name} as planned, and removes the extra replicas."]
    else:
        own = [f"Returns {state.name} to service, and removes the extra replicas."]
        if state.moves:
            own.append("A service that has already moved with its data stays pinned to its new node.")
    stop = PredictedEffect(Action.STOP, "task", node=state.name, certain=False)
    return Remaining((*move.lines, *own), (*move.effects, stop), move.losses)


DRAIN = ProcedureVerb(
    NodeDrain,
    plan=summary,
    sources=(Source.NODE,),
    needs=frozenset({Kind.TASK}),
    undo=lambda request, *_: Undo(NodeActivate(name=request.name), "tasks do not move back automatically"),
    state=DrainState,
    draft=draft,
    procedure=draining.procedure,
    remaining=remaining,
    finishes_after_undo=True,
)
