"""``dnet-tui drain``: empties one node without an outage."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import partial

import msgspec

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, refuse
from backends.change.effects import Action, PredictedEffect
from backends.change.maintenance import returning, steps
from backends.change.plan_summary import ServiceRow
from backends.change.predict.inspector import Inspector, engine_in_time
from backends.change.run.procedure import ProcedureRun, Remaining
from backends.change.steps import Compiled
from backends.change.transfer.move.plan import MOVE
from backends.change.transfer.move.state import MoveState
from backends.change.transfer.requests import Move
from backends.nodes.cluster_api import Cluster
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.quoting import command_line
from backends.util.wording import listing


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


async def drafted_move(
    service_id: str, node_id: str, inspector: Inspector, cluster: Cluster, env: CommandEnvironment
) -> Compiled:
    try:
        return await MOVE.draft(Move(name=service_id, destination=node_id), inspector, cluster, env)
    except BadCommand as refused:  # its hints name flags that a drain does not have
        names = inspector.snapshot.services[service_id].name, inspector.snapshot.node_name(node_id)
        hint = f"let it wait, or see {command_line('dnet-tui move --plan', *names)}"
        raise refuse(f"{names[0]} cannot move: {refused.errors[0].message}", "service", hint) from refused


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
            move = await drafted_move(id, there, inspector, run.cluster, CommandEnvironment())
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
    if waiting or any(service.is_confined for service in snapshot.services.values()):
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
