"""``dnet-tui drain``: empties one node without an outage."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import partial

from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import BadCommand, refuse
from backends.change.maintenance import emptying, results, returning, steps
from backends.change.plan_summary import ServiceRow
from backends.change.predict.inspector import Inspector, engine_in_time
from backends.change.run.executor import Step, UndoOrder
from backends.change.run.procedure import ProcedureRun, ProcedureSteps
from backends.change.steps import Compiled
from backends.change.transfer.move import consent
from backends.change.transfer.move.plan import MOVE
from backends.change.transfer.move.state import MoveState
from backends.change.transfer.requests import Move
from backends.nodes.cluster_api import Cluster
from backends.state.relations import relations
from backends.util.errors import BackendError
from backends.util.quoting import command_line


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
    """The drain's own plan asks for the consent that a managed service needs."""
    request = Move(name=service_id, destination=node_id).with_flag(consent.FLAG)
    try:
        return await MOVE.draft(request, inspector, cluster, env)
    except BadCommand as refused:  # its hints name flags that a drain does not have
        names = inspector.snapshot.services[service_id].name, inspector.snapshot.node_name(node_id)
        hint = f"let it wait, or see {command_line('dnet-tui move --plan', *names)}"
        raise refuse(f"{names[0]} cannot move: {refused.errors[0].message}", "service", hint) from refused


def procedure(state: DrainState) -> ProcedureSteps[DrainState]:
    """The moves come before the node is paused, because one that fails could not return to it."""
    moved: list[str] = []
    return [
        Step("holding the services that already wait", _hold_waiting, is_done=not state.resumed),
        Step("moving services with their data", partial(_move_all, moved), undo=_undo_move, undo_order=UndoOrder.FIRST),
        Step("emptying the node", _empty, undo=_bring_back),
        Step("marking the drain as complete", partial(_conclude, moved)),
    ]


async def _hold_waiting(run: ProcedureRun[DrainState]) -> None:
    await returning.hold_waiting(run, run.state.node)


async def _move_all(moved: list[str], run: ProcedureRun[DrainState]) -> None:
    if run.state.part:
        moved.append(await run.run_part(MOVE, MoveState.from_record(run.state.part)))
    for id, destination in run.state.moves.items():
        snapshot = await steps.read_swarm(run.cluster)
        if any(task.node_id == run.state.node and task.is_active for task in relations(snapshot).tasks_of(id)):
            inspector = Inspector(snapshot, run.cluster.engine, partial(engine_in_time, run.cluster))
            compiled = await drafted_move(id, destination, inspector, run.cluster, CommandEnvironment())
            move = compiled.state(MoveState)
            assert move is not None, "the service runs on another node than the destination"
            moved.append(await run.run_part(MOVE, move))
    if run.failures:
        raise BackendError("A moved service is not healthy.")


async def _empty(run: ProcedureRun[DrainState]) -> None:
    await emptying.empty(run, run.state.node)


async def _conclude(moved: list[str], run: ProcedureRun[DrainState]) -> str:
    state = run.state
    await steps.set_availability(run, state.node, "drain", is_out=False)
    snapshot = await steps.read_swarm(run.cluster)
    went_down = [node.name for id, node in snapshot.nodes.items() if id in state.ready and node.state != "ready"]
    waiting = [service.name for service in returning.waiting_for(snapshot.nodes[state.node], snapshot)]
    if waiting or any(service.is_confined for service in snapshot.services.values()):
        run.hint = results.how_to_return(state.name)
    return results.drained(state.name, went_down, waiting, moved)


async def _undo_move(run: ProcedureRun[DrainState]) -> str | None:
    """Only an unfinished move is undone. The completed ones stay."""
    if not run.state.part:
        return None
    return await run.run_part(MOVE, MoveState.from_record(run.state.part), undo=True)


async def _bring_back(run: ProcedureRun[DrainState]) -> str:
    state = run.state
    await returning.bring_back(run, state.node, state.availability)
    return results.drain_undone(state.name, state.availability, tasks_may_have_left=bool(state.expected or state.moves))
