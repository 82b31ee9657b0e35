"""Checks whether a change has separated a task from its data."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from msgspec import structs

from backends.change.effects import Action
from backends.change.pins.choice import written_services
from backends.change.plan import Plan
from backends.change.run.bound import Prepared
from backends.change.run.journal import ChangeStatus
from backends.change.run.report import ChangeResult
from backends.change.run.watch import Goal
from backends.change.service.convergence import Watch
from backends.change.service.returning import return_commands
from backends.model import Service, Snapshot
from backends.nodes.cluster_api import Cluster
from backends.state.data.problems import DataProblem, data_problem, with_data
from backends.state.data.stores import stores_of
from backends.state.relations import relations
from backends.util.quoting import command_line


async def new_network_mounts(plan: Plan, snapshot: Snapshot, cluster: Cluster) -> Mapping[str, tuple[str, ...]]:
    """Reads the mount tables if a plan worries about storage that may be shared. Empty if nothing is new."""
    at_risk = {effect.service for effect in plan.effects if effect.wants_pin or effect.action is Action.OVERLAP}
    if plan.compiled is None or not (at_risk or plan.request.pin_data):
        return {}
    planned = written_services(plan.compiled).values()
    services = [*planned, *(service for service in snapshot.services.values() if service.name in at_risk)]
    paths = {
        mount.device or data.name
        for service in services
        for mount, data in stores_of(service, snapshot)
        if data.sharing == "unknown" and not mount.read_only
    }
    if paths:
        await cluster.read_storage(snapshot.nodes, paths=paths, connects=False)
    network_mounts = cluster.snapshot.network_mounts
    return network_mounts if network_mounts != snapshot.network_mounts else {}


async def with_left_data(
    result: ChangeResult, prepared: Prepared, goals: Sequence[Goal], cluster: Cluster
) -> ChangeResult:
    """Fails a change that left data behind. A suspicion, or a problem that is older than the change, is a caveat."""
    was_watched = goals or result.outcome.waited
    if result.status not in (ChangeStatus.DONE, ChangeStatus.FAILING) or not was_watched:
        return result
    names = {goal.name for goal in goals if isinstance(goal, Watch)}
    names |= {target.name for target in prepared.compiled.targets}
    services = [service for service in with_data(cluster.snapshot) if service.name in names]
    before = prepared.snapshot
    moved = {service.id for service in services if _places(service, cluster.snapshot) - _places(service, before)}
    if moved or _problems(services, cluster.snapshot):
        await cluster.read_storage(cluster.snapshot.nodes)
    snapshot = _with_history(cluster.snapshot, before, moved)
    problems = _problems(services, snapshot)
    losses = [problem for problem in problems if problem.service.id in moved and _is_loss(problem)]
    if result.ok:
        doubts = [problem for problem in problems if problem not in losses]
        result = result.with_caveats(*(f"{doubt.service.name}: {doubt.sentence(snapshot)}" for doubt in doubts))
    return _failed(result, losses, snapshot) if losses else result


def _problems(services: Sequence[Service], snapshot: Snapshot) -> list[DataProblem]:
    problems = (data_problem(service, snapshot) for service in services)
    return [problem for problem in problems if problem]


def _failed(result: ChangeResult, losses: Sequence[DataProblem], snapshot: Snapshot) -> ChangeResult:
    text = "; ".join(f"{loss.service.name} {loss.sentence(snapshot)}" for loss in losses)
    if result.ok:
        message = f"{text}. The change itself was applied."
    else:
        message = f"{result.message.rstrip('.')}. {text}."
    hint = _recovery_hint(losses, snapshot)
    return replace(result, status=ChangeStatus.FAILING, message=message, hint=hint, only_left_data=result.ok)


def _recovery_hint(losses: Sequence[DataProblem], snapshot: Snapshot) -> str:
    if len(losses) == 1:
        why = command_line("dnet-tui why", losses[0].service.name)
        commands = return_commands(losses[0], snapshot)
    else:
        why = command_line("dnet-tui why")
        commands = []
    hint = f"For the fix, or to keep the new copy, run {why} (w in the UI)."
    if commands:
        hint += f" To return, without what was written since: `{'; '.join(commands)}`."
    return hint


def _places(service: Service, snapshot: Snapshot) -> set[tuple[int, str]]:
    tasks = reversed(relations(snapshot).tasks_of(service.id))
    node_by_slot = {task.slot: task.node_id for task in tasks if task.container_id or task.is_up}
    return set(node_by_slot.items())


def _with_history(snapshot: Snapshot, before: Snapshot, ids: set[str]) -> Snapshot:
    """Puts back the replaced tasks, which Swarm deletes at once if it keeps no history."""
    gone = {
        task.id: structs.replace(task, state="shutdown", desired_state="remove", since=before.taken)
        for id in ids
        for task in relations(before).tasks_of(id)
        if task.is_up and task.id not in snapshot.tasks
    }
    return replace(snapshot, tasks={**snapshot.tasks, **gone}) if gone else snapshot


def _is_loss(problem: DataProblem) -> bool:
    """A volume counts as local unless it is known to be shared.

    Without history, as after a stop, it is a loss if a volume's only replica has just got a new one.
    """
    has_one_user = problem.service.replicas == 1 or any(mount.is_per_slot for mount in problem.service.mounts)
    local_stores = [data for data in problem.stores if data.sharing == "local" or data.kind == "volume"]
    for data in local_stores:
        for stray in data.strays:
            copy = data.copy_on(stray.use.node_id)
            has_new_copy = has_one_user and copy is not None and copy.first >= stray.since
            if stray in problem.strays and (stray.witnessed or has_new_copy):
                return True
    return False
