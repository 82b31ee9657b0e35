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
    services = [*planned, *(s for s in snapshot.services.values() if s.name in at_risk)]
    stores = (pair for service in services for pair in stores_of(service, snapshot))
    if paths := {m.device or data.name for m, data in stores if data.sharing == "unknown" and not m.read_only}:
        await cluster.read_storage(snapshot.nodes, paths=paths, connects=False)
    found = cluster.snapshot.network_mounts
    return found if found != snapshot.network_mounts else {}


async def with_left_data(
    result: ChangeResult, prepared: Prepared, goals: Sequence[Goal], cluster: Cluster
) -> ChangeResult:
    """Fails a change that left data behind. A suspicion, or a problem that is older than the change, is a caveat."""
    if result.status not in (ChangeStatus.DONE, ChangeStatus.FAILING) or not (goals or result.outcome.waited):
        return result
    names = {goal.name for goal in goals if isinstance(goal, Watch)} | {t.name for t in prepared.compiled.targets}
    services, before = [one for one in with_data(cluster.snapshot) if one.name in names], prepared.snapshot
    moved = {one.id for one in services if _places(one, cluster.snapshot) - _places(one, before)}
    if moved or any(data_problem(one, cluster.snapshot) for one in services):
        await cluster.read_storage(cluster.snapshot.nodes)
    snapshot = _with_history(cluster.snapshot, before, moved)
    problems = [problem for one in services if (problem := data_problem(one, snapshot))]
    lost = [problem for problem in problems if problem.service.id in moved and _is_loss(problem)]
    if result.ok:
        result = result.with_caveats(*(f"{p.service.name}: {p.sentence(snapshot)}" for p in problems if p not in lost))
    if not lost:
        return result
    text = "; ".join(f"{problem.service.name} {problem.sentence(snapshot)}" for problem in lost)
    why = command_line("dnet-tui why", *[lost[0].service.name] * (len(lost) == 1))
    hint = f"For the fix, or to keep the new copy, run {why} (w in the UI)."
    if len(lost) == 1 and (commands := return_commands(lost[0], snapshot)):
        hint += f" To return, without what was written since: `{'; '.join(commands)}`."
    message = f"{text}. The change itself was applied." if result.ok else f"{result.message.rstrip('.')}. {text}."
    return replace(result, status=ChangeStatus.FAILING, message=message, hint=hint, only_left_data=result.ok)


def _places(service: Service, snapshot: Snapshot) -> set[tuple[int, str]]:
    tasks = reversed(relations(snapshot).tasks_of(service.id))
    return {*{task.slot: task.node_id for task in tasks if task.container_id or task.is_up}.items()}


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
    has_own = problem.service.replicas == 1 or any(mount.is_per_slot for mount in problem.service.mounts)
    return any(
        stray.witnessed or (has_own and (copy := data.copy_on(stray.use.node_id)) and copy.first >= stray.since)
        for data in problem.stores
        for stray in data.strays
        if (data.sharing == "local" or data.kind == "volume") and stray in problem.strays
    )
