"""Reports what Swarm makes of an image that its nodes now have."""

from __future__ import annotations

from collections.abc import Sequence

from backends.change.run.procedure import ProcedureRun
from backends.change.transfer.image.state import ImageCopyState
from backends.model import Service, Snapshot, Task
from backends.state.data.advice import advised_update
from backends.util.wording import listing

#: Seconds for a rejected service's next attempt, which follows the restart delay and a pull that fails.
_RETRY_TIMEOUT = 45.0
_POLL = 0.5


def retry_advice(service: Service, tasks: Sequence[Task], snapshot: Snapshot) -> str:
    """Returns a sentence with the command that tries again, if Swarm will not do so by itself."""
    command = advised_update(service.name, service, snapshot, "--force")
    if service.has_paused_update:
        return f"The update of {service.name} is paused. To try again, run {command}"
    if service.is_rolled_back and _rejected(tasks):
        return f"Swarm has rolled the last update of {service.name} back. To start the new build, deploy it again."
    if _rejected(tasks) - {task.replica for task in tasks if task.is_active or task.state == "complete"}:
        return f"Swarm has given up on a task of {service.name}. To try again, run {command}"
    return ""


def _rejected(tasks: Sequence[Task]) -> set[tuple[int, str]]:
    """Returns the replicas of which a task was rejected, as for a missing image."""
    return {task.replica for task in tasks if task.state == "rejected" and not task.is_evicted}


def _retrying(tasks: Sequence[Task]) -> set[tuple[int, str]]:
    """Returns the rejected replicas that Swarm is still trying to start."""
    trying = {task.replica for task in tasks if task.is_desired and task.state not in ("running", "complete")}
    return _rejected(tasks) & trying


async def report_tasks(run: ProcedureRun[ImageCopyState]) -> str:
    """Waits briefly for the next attempt of rejected tasks. The procedure fails if they fail again."""
    service = run.cluster.snapshot.services.get(run.state.service)
    if service is None:
        return ""
    tasks = await run.tasks(service.id)
    earlier = {task.id for task in tasks if task.is_over}
    deadline = run.clock.monotonic() + (_RETRY_TIMEOUT if service.restart.delay < _RETRY_TIMEOUT else 0.0)
    if _retrying(tasks):
        run.progress(f"waiting for Swarm to start {service.name}")
    while _retrying(tasks) and run.clock.monotonic() < deadline and not run.operation.running.skip_waiting.is_set():
        await run.clock.sleep(_POLL)
        tasks = await run.tasks(service.id)
    snapshot = run.cluster.snapshot
    run.hint = retry_advice(snapshot.services.get(service.id, service), tasks, snapshot)
    if stuck := _retrying(tasks):
        if failed := [task for task in tasks if task.replica in stuck and task.failed and task.id not in earlier]:
            last = max(failed, key=lambda task: task.created or 0)
            run.failures.append(f"{service.name} still fails on {snapshot.node_name(last.node_id)}: {last.error}")
            return ""
        return f"{service.name} does not run yet: Swarm's next attempt is still to come, or under way."
    nodes = {snapshot.node_name(task.node_id) for task in tasks if task.is_up and task.id not in run.state.running}
    return f"Swarm has started {service.name} on {listing(sorted(nodes))}." if nodes else ""
