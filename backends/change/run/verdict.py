"""Checks the result of a change against the state of its services, and adds the cause of a failure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from backends.change.deploy.requests import StackStop
from backends.change.run.bound import Prepared
from backends.change.run.journal import ChangeStatus
from backends.change.run.moves import MoveWatch, drained_nodes
from backends.change.run.outcome import Outcome
from backends.change.run.report import ChangeResult, build_result, causes_text
from backends.change.run.watch import Goal
from backends.change.service.convergence import Convergence, ConvergenceState, Watch
from backends.model import Snapshot
from backends.model.spec import as_object, replicas
from backends.nodes.cluster_api import Cluster
from backends.state.evaluation import services_health
from backends.util.quoting import command_line
from backends.util.wording import listing

_FAILED = (ConvergenceState.FAILED, ConvergenceState.PAUSED, ConvergenceState.ROLLED_BACK)


def checked_result(
    prepared: Prepared, outcome: Outcome, goals: Sequence[Goal], statuses: Sequence[Convergence], snapshot: Snapshot
) -> ChangeResult:
    checked = [(goal, _rechecked(goal, status, snapshot)) for goal, status in zip(goals, statuses, strict=False)]
    failed = [goal.service_id for goal, status in checked if isinstance(goal, Watch) and status.progress in _FAILED]
    outcome = replace(outcome, failed_services=(*outcome.failed_services, *failed))
    result = build_result(prepared.compiled, outcome, [status for _, status in checked])
    if not result.ok:
        return result
    ended = _ended(prepared)
    replaced = {goal.service_id for goal in goals if type(goal) is Watch and goal.replaces} - ended
    if old := _maybe_running(replaced, prepared.snapshot, snapshot):
        result = result.with_caveats(f"old tasks of {old}")
    doubt = _maybe_running(ended, prepared.snapshot, snapshot)
    if not doubt:
        return result
    if isinstance(prepared.plan.request, StackStop) and result.status is ChangeStatus.DONE:
        message = f"{prepared.plan.request.name} may not have stopped: {doubt}."
        return replace(result, status=ChangeStatus.UNKNOWN, message=message, hint="Check there with docker ps.")
    return result.with_caveats(doubt)


def _rechecked(goal: Goal, status: Convergence, snapshot: Snapshot) -> Convergence:
    """A service that has converged may have failed since, while others were awaited."""
    if not isinstance(goal, Watch) or status.progress is not ConvergenceState.CONVERGED:
        return status
    health = services_health(snapshot, snapshot.taken).get(goal.service_id)
    if health is None or health.severity not in ("warn", "err"):
        return status
    text = f"{goal.name} is {health.state}: {health.reason}"
    if health.severity == "err" and health.running < health.desired and not isinstance(goal, MoveWatch):
        return replace(status, progress=ConvergenceState.FAILED, message=f"{text}.")
    return replace(status, note=status.note or text)


def _ended(prepared: Prepared) -> set[str]:
    """Returns the IDs of the services and nodes that the change leaves without tasks."""
    compiled = prepared.compiled
    ended = {target.id for target in compiled.targets if replicas(as_object(target.after)) == 0}
    if isinstance(compiled.request, StackStop):
        ended |= {*compiled.unchanged, *(target.id for target in compiled.targets)}
    ended |= {effect.id for step in compiled.writes if step.method == "DELETE" for effect in step.effects}
    return ended | drained_nodes(compiled)


def _maybe_running(ended: set[str], before: Snapshot, snapshot: Snapshot) -> str:
    """Names what the change should have stopped on nodes that the managers cannot reach."""
    down = {id for id, node in {**before.nodes, **snapshot.nodes}.items() if node.state != "ready"}
    tasks = [
        task
        for task in before.tasks.values()
        if task.node_id in down and task.state in ("starting", "running") and task.service_id in before.services
        if {task.service_id, task.node_id} & ended
    ]
    if not tasks:
        return ""
    names = listing(sorted({before.services[task.service_id].name for task in tasks}), 4)
    nodes = listing(sorted({before.node_name(task.node_id) for task in tasks}), 4)
    return f"{names} may still be running on {nodes}, which the managers cannot reach"


async def with_causes(result: ChangeResult, cluster: Cluster) -> ChangeResult:
    """Ends the message of a failed change with the sentences of ``why``."""
    failed_ids = result.outcome.failed_services
    if not failed_ids:
        return result
    causes_by_id = await cluster.explain(failed_ids)
    services = cluster.snapshot.services
    causes = {services[id].name: cause for id, cause in causes_by_id.items() if id in services}
    if not causes:
        return result
    named_services = list(causes) if len(causes) == 1 else []
    command = command_line("dnet-tui why", *named_services)
    message = f"{result.message.rstrip('.')}. {causes_text(causes)}"
    hint = f"For a fix, run {command} (w in the UI). {result.hint}".strip()
    return replace(result, message=message, hint=hint, causes=causes)
