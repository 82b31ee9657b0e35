"""Determines whether a service has converged after a change, that is, whether all its tasks are running as specified.

This is stricter than the docker CLI in two cases. The CLI reports a rolled-back update as "converged"; here it is a
failure. The CLI reports an update that continued despite failed tasks as "completed"; here the result depends on
whether the tasks are running.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from backends.model import Kind, Mode, Service, Snapshot, Task
from backends.state.placement import placement
from backends.state.relations import relations
from backends.state.service_health import (
    EXIT_LOOP_FIX,
    SHORT_RUN,
    completed_tasks,
    desired_tasks,
    exit_loop,
    restarts_immediately,
    rollback_left_open,
    slots_of,
)
from backends.util.wording import count_of, duration, listing, plural


class ConvergenceState(StrEnum):
    """Whether a change to a service or node is still in progress, has converged, or has failed."""

    WORKING = "working"
    CONVERGED = "converged"
    PAUSED = "paused"
    """Swarm paused the rolling update because tasks failed (``--update-failure-action pause``)."""
    ROLLED_BACK = "rolled back"
    """The swarm rolled the change back automatically."""
    FAILED = "failed"
    """No task is running, and no more will be started."""
    GONE = "gone"
    """The service was removed in the meantime."""
    OVERWRITTEN = "overwritten"
    """Another update overwrote the settings that the user's command had changed."""
    LOST = "lost"
    """The engine has not responded for a long time, so the outcome of the change is unknown."""

    @property
    def ended(self) -> bool:
        return self is not ConvergenceState.WORKING


@dataclass(frozen=True, slots=True)
class Watch:
    """What dnet-tui records when it creates or updates a service, so that it can later tell whether the service has
    converged.
    """

    service_id: str
    replaces: bool = True
    """True if the change replaces the service's tasks. If false, convergence depends only on the number of running
    tasks.
    """
    old_tasks: frozenset[str] = frozenset()
    """IDs of the tasks that the service had before the change. New tasks are recognized by ID rather than by creation
    time, because the nodes' clocks may differ.
    """
    started_before: float | None = None
    """The ``UpdateStatus.StartedAt`` of the service's previous rolling update, so that it is not mistaken for the new
    one. It is 0 if there is no earlier update to ignore, and ``None`` if the service is new.
    """
    rolling_back: bool = False
    """True if the user's command was a rollback. A rollback reported by Swarm is then expected, and not a failure."""
    version: int = 0
    """The service's ``Version.Index`` before the change. Until a higher index is seen, dnet-tui's data on the service
    does not yet reflect the change.
    """
    name: str = ""
    """The service's name, to label its row when the progress of several services is shown."""
    written: bool = True
    """True if a create or update was sent for the service; false if a stack deploy left it unchanged."""


@dataclass(frozen=True, slots=True)
class Convergence:
    """How close a service or node is to the state that a docker command requested."""

    progress: ConvergenceState
    message: str
    running: int = 0
    desired: int = 0
    failures: tuple[str, ...] = ()
    """Distinct, untruncated error messages of failed and pending tasks, newest first."""
    waiting: str = ""
    """Why a new task cannot be scheduled; empty if none is pending."""
    wait: float | None = None
    """Seconds after which the progress must be checked again, even if nothing in the cluster changes. ``None`` means to
    check again only when something changes.
    """
    duration: float = 0.0
    """Seconds from sending the change until all tasks were running. The ``--update-monitor`` period that follows is not
    included.
    """
    completed: int = 0
    """Number of replicas that exited with code 0 and that Swarm will not restart. They are included in the ``running``
    count.
    """
    hint: str = ""
    """Advice on how to fix a failed change; empty if there is no advice other than to roll back."""
    note: str = ""
    """A warning to show although the change succeeded, such as ``no node can run web``."""
    is_disconnected: bool = False
    """True if the progress is unknown, because the engine is unreachable."""


_Facts = tuple[int, int, tuple[str, ...], str]


def evaluate_convergence(
    watch: Watch, snapshot: Snapshot, *, elapsed: float = 0.0, steady: float = 0.0, seen: float | None = None
) -> Convergence:
    """Determines the status of a service after a change: converged, failed or still in progress.

    ``snapshot`` must be up to date. The keyword arguments are durations in seconds. ``elapsed`` is the time since the
    change was sent. ``seen`` is the time since dnet-tui first saw the service's new version. ``steady`` is how long all
    tasks have been running.
    """
    service = snapshot.services.get(watch.service_id)
    if service is None:
        return Convergence(ConvergenceState.GONE, "The service no longer exists.")
    tasks = [t for t in relations(snapshot).tasks_of(service.id) if t.iteration == service.iteration]
    if service.version <= watch.version:
        before = (0, _desired_tasks(service, snapshot), (), _waiting(service, tasks, watch))
        return Convergence(ConvergenceState.WORKING, f"Waiting for {service.name} to change.", *before)
    elapsed = elapsed if seen is None else seen
    rollout, replaces = _rollout(service, watch), watch.replaces
    own = [t for t in tasks if t.id not in watch.old_tasks]
    # Swarm also reports a rollout as complete if it continued past failures or tolerated some.
    ended = [t for t in own if t.failed or (t.state == "complete" and restarts_immediately(service))]
    if rollout == "rollback_completed" and watch.rolling_back and ended:
        rollout = "completed"
    # If no rolling update starts within the grace period, the change did not need to replace any task.
    watch = replace(watch, replaces=watch.replaces and (rollout is not None or elapsed < _ROLLOUT_GRACE))
    fresh = [t for t in tasks if _is_new(t, watch)]
    # Swarm does not replace tasks that already match the spec, or tasks of a global service on a paused node.
    paused = {n.id for n in snapshot.nodes.values() if n.availability == "pause" and service.mode is Mode.GLOBAL}
    live = [t for t in tasks if t.state == "running" and t.desired_state == "running"]
    running = sum(1 for t in live if _is_new(t, watch) or rollout == "completed" or t.node_id in paused)
    if not watch.replaces and not _tasks_known(service, snapshot) and service.has_counts:
        running = service.running
    desired = _desired_tasks(service, snapshot)
    # Earlier failures belong to an earlier spec, unless the service has no other tasks.
    alive = any(not t.is_over for t in tasks)
    relevant = [t for t in fresh if not (alive and t.is_over and t.id in watch.old_tasks)]
    completed = [t for t in completed_tasks(service, tasks, snapshot.nodes) if _is_new(t, watch)]
    done = 0 if service.is_job else max(0, min(len(completed), desired - running))
    facts = (running + done, desired, _failures(relevant), _waiting(service, tasks, watch))
    if not desired and service.mode is Mode.GLOBAL_JOB and not placement(service, snapshot).fitting:
        return _without_tasks(service, facts, elapsed)
    if service.is_job:
        return _job(service, fresh, facts)
    tasks_known = _tasks_known(service, snapshot)
    if watch.rolling_back and tasks_known and rollback_left_open(service, tasks, snapshot.nodes):
        rollout = None
        watch = replace(watch, started_before=None)
    if service.is_stopped and service.mode is Mode.GLOBAL and (tasks_known or elapsed < _ROLLOUT_GRACE):
        # A stopped global service runs on no node, so there is no rolling update or node to wait for.
        stopping = not tasks_known or bool(live) or _has_stopping_tasks(tasks, snapshot)
        status = _evaluate_counts(service, facts, 0.0, 0, alive, stopping)
        return status if tasks_known else replace(status, wait=_ROLLOUT_GRACE - elapsed)
    if not desired and service.mode is Mode.GLOBAL and rollout is None and not _has_stopping_tasks(tasks, snapshot):
        return _without_tasks(service, facts, elapsed)
    if done and (result := _one_shot(service, rollout, fresh, facts, done, elapsed)) is not None:
        return result
    if rollout in _ROLLOUT_LABELS:
        result = _evaluate_rollout(rollout, service, watch, facts)
        stopped = result.progress in (ConvergenceState.PAUSED, ConvergenceState.ROLLED_BACK) and not result.failures
        if stopped and restarts_immediately(service) and any(t.state == "complete" for t in own):
            # An engine may report an unhealthy task as complete, if its program exits with 0 on the stop signal.
            checked = service.healthcheck is not None and service.healthcheck.test[:1] != ("NONE",)
            reason = _EXITED_OR_UNHEALTHY if checked else _EXITED
            result = _evaluate_rollout(rollout, service, watch, (facts[0], desired, (reason,), facts[3]))
            return replace(result, hint=f"{_CHECK_HEALTH * checked}{EXIT_LOOP_FIX}")
        return result
    now = max(snapshot.tasks_of.get(service.id, 0.0), snapshot.listed.get(Kind.TASK, 0.0))
    slots = slots_of(own, snapshot.nodes, now)
    if (loop := exit_loop(service, slots, snapshot.nodes, now, max(SHORT_RUN, _monitor(service)))) is not None:
        message = f"{service.name} does not stay up: {loop.reason}."
        return Convergence(ConvergenceState.FAILED, message, *facts, hint=EXIT_LOOP_FIX)
    if watch.replaces and rollout is None and watch.started_before is not None:
        return Convergence(
            ConvergenceState.WORKING,
            f"Waiting for {service.name} to start updating.",
            *facts,
            wait=_ROLLOUT_GRACE - elapsed,
        )
    # Swarm has already monitored the tasks of a rollout that completed without failures.
    remaining = 0.0 if rollout == "completed" and not ended else _monitor(service) - steady
    if not watch.written and not any(t.failed for t in tasks):
        remaining = min(remaining, _MONITOR - steady)  # no sign that it needs the full monitor period
    failed = sum(t.failed for t in relevant)
    result = _evaluate_counts(service, facts, remaining, failed, alive, _has_stopping_tasks(tasks, snapshot))
    paused_nodes = [
        snapshot.node_name(t.node_id) for t in live if t.node_id in paused and replaces and t.id in watch.old_tasks
    ]
    note = f"{service.name} keeps its old task on paused node {listing(sorted(paused_nodes))}" if paused_nodes else ""
    if not note and rollout == "completed" and failed and result.failures:
        note = f"{plural(failed, 'new task')} of {service.name} failed during the update: {result.failures[0]}"
    return replace(result, completed=done, note=note)


#: A rollout appears in the service's status within this many seconds; if not, there was nothing to replace.
_ROLLOUT_GRACE = 3.0
#: Swarm's default monitor period in seconds.
_MONITOR = 5.0
#: Number of failed tasks, with none running, at which a change counts as failed.
_MAX_FAILED_TASKS = 3
_EXITED = "A new task exited with code 0 soon after starting."
_EXITED_OR_UNHEALTHY = "A new task failed its health check, or exited with code 0 soon after starting."
_CHECK_HEALTH = "Test the health check command in a container started from this image. "
_ROLLOUT_LABELS = {
    "updating": "updating",
    "paused": "update",
    "rollback_started": "rolling back",
    "rollback_paused": "rollback",
    "rollback_completed": "rolled back",
}


def _evaluate_rollout(state: str, service: Service, watch: Watch, facts: _Facts) -> Convergence:
    running, desired, failures, _ = facts
    label = _ROLLOUT_LABELS[state]
    if state == "rollback_completed" and not watch.rolling_back:
        message = _with_reason(f"{service.name} was rolled back: the change failed.", service, failures)
        return Convergence(ConvergenceState.ROLLED_BACK, message, *facts)
    if state in ("paused", "rollback_paused"):
        message = _with_reason(f"The {label} of {service.name} paused.", service, failures)
        # Swarm drops the previous spec on an automatic rollback, and a second rollback would undo the first.
        hint = "Fix the cause, then continue with docker service update --force." if state == "rollback_paused" else ""
        return replace(Convergence(ConvergenceState.PAUSED, message, *facts), hint=hint)
    if state == "rollback_completed":
        return Convergence(ConvergenceState.CONVERGED, f"{service.name} was rolled back.", *facts)
    return Convergence(
        ConvergenceState.WORKING, f"{service.name} is {label}: {running} of {desired} tasks replaced.", *facts
    )


def _without_tasks(service: Service, facts: _Facts, elapsed: float) -> Convergence:
    """Returns the convergence status of a global service or job that no node can run.

    There are no tasks to wait for, so it counts as converged after ``_ROLLOUT_GRACE`` seconds.
    """
    note = f"no node can run {service.name}"
    if elapsed < _ROLLOUT_GRACE:  # a very recent node change may not be visible yet
        return Convergence(
            ConvergenceState.WORKING, f"Waiting for a node that can run {service.name}.", wait=_ROLLOUT_GRACE - elapsed
        )
    return Convergence(ConvergenceState.CONVERGED, f"No node can run {service.name}.", *facts, note=note)


def _one_shot(
    service: Service, rollout: str | None, tasks: Sequence[Task], facts: _Facts, done: int, elapsed: float
) -> Convergence | None:
    """Returns the progress of an update to a service whose tasks run once and exit.

    During an update, Swarm counts any exit as a failure, even with code 0, and by default pauses the update. Such a
    paused update counts as a success here if all tasks have completed.

    Returns ``None`` if the update should be evaluated like that of a long-running service.
    """
    count, desired, failures, _ = facts
    if done == desired and rollout in (None, "updating", "paused", "completed"):
        if rollout == "updating" and service.update_config and service.update_config.failure_action == "rollback":
            return None  # the rollback is about to start
        if rollout is None and elapsed < _ROLLOUT_GRACE and service.previous_image:
            # A rolling update may be about to run the completed tasks again.
            return Convergence(
                ConvergenceState.WORKING, f"{done} of {desired} completed.", *facts, wait=_ROLLOUT_GRACE - elapsed
            )
        message = f"{service.name} completed: {plural(done, 'task')}."
        return Convergence(ConvergenceState.CONVERGED, message, *facts, completed=done)
    if rollout != "paused" or failures:
        return None
    if any(not t.is_over for t in tasks) and (count == desired or count < sum(not t.failed for t in tasks)):
        return Convergence(ConvergenceState.WORKING, f"{done} of {desired} completed.", *facts, completed=done)
    message = (
        f"The update of {service.name} paused after {count} of {desired} tasks: during an update, Swarm counts even a"
        " successful exit as a failure. Use --update-failure-action continue to run every task."
    )
    return Convergence(ConvergenceState.PAUSED, message, *facts, completed=done)


def _is_new(task: Task, watch: Watch) -> bool:
    return not watch.replaces or task.id not in watch.old_tasks


def _tasks_known(service: Service, snapshot: Snapshot) -> bool:
    return Kind.TASK in snapshot.listed or service.id in snapshot.tasks_of


def _rollout(service: Service, watch: Watch) -> str | None:
    """Returns the ``UpdateStatus.State`` of the rolling update that the user's command started.

    Returns ``None`` if the command has not started a rolling update.
    """
    update = service.update
    if update is None or watch.started_before is None or update.started in (None, watch.started_before):
        return None
    return update.state


def _desired_tasks(service: Service, snapshot: Snapshot) -> int:
    tasks = relations(snapshot).tasks_of(service.id) if _tasks_known(service, snapshot) else None
    return desired_tasks(service, snapshot.nodes, tasks)


def _waiting(service: Service, tasks: Sequence[Task], watch: Watch) -> str:
    newest = {(t.slot, "" if t.slot else t.node_id): t for t in sorted(tasks, key=lambda t: t.created or 0.0)}
    pending = (t for t in newest.values() if t.state == "pending" and t.desired_state != "remove" and _is_new(t, watch))
    error = next((task.error for task in pending if task.error), "")
    return f"{service.name} cannot be scheduled: {error}" if error else ""


def _failures(tasks: Sequence[Task]) -> tuple[str, ...]:
    bad = [t for t in tasks if t.error and (t.failed or t.state in ("pending", "new"))]
    bad.sort(key=lambda t: -(t.created or 0.0))
    return tuple(dict.fromkeys(task.error for task in bad))


def _with_reason(message: str, service: Service, failures: Sequence[str]) -> str:
    reason = failures[0] if failures else service.update.message if service.update is not None else ""
    return f"{message} {reason}".strip()


def _job(service: Service, tasks: Sequence[Task], facts: _Facts) -> Convergence:
    running, desired, failures, _ = facts
    done = sum(1 for t in tasks if t.state == "complete")
    if done >= desired > 0 or service.replicas == 0:
        return Convergence(ConvergenceState.CONVERGED, f"{service.name} completed: {plural(done, 'task')}.", *facts)
    if failures and not any(not t.is_over for t in tasks):
        return Convergence(ConvergenceState.FAILED, f"{service.name} failed: {failures[0]}", *facts)
    return Convergence(ConvergenceState.WORKING, f"{done} of {desired} completed, {running} running.", *facts)


def _has_stopping_tasks(tasks: Sequence[Task], snapshot: Snapshot) -> bool:
    """Returns whether any of a service's old tasks are still shutting down.

    Tasks on nodes that are down are ignored, because Swarm keeps reporting them as shutting down for a day.
    """
    up = {id for id, node in snapshot.nodes.items() if node.state == "ready"}
    return any(t.desired_state != "running" and not t.is_over and t.node_id in up for t in tasks)


def _monitor(service: Service) -> float:
    """Returns the service's update (or rollback) monitor period: the seconds for which new tasks must keep running."""
    rolling_back = service.update is not None and service.update.state == "rollback_started"
    config = service.rollback_config if rolling_back else service.update_config
    return config.monitor if config is not None else _MONITOR


def _evaluate_counts(
    service: Service, facts: _Facts, remaining: float, failed: int, alive: bool, stopping: bool
) -> Convergence:
    """Decides from a service's task counts whether it has converged, has failed or is still in progress.

    ``remaining`` is the number of seconds left of ``--update-monitor`` (or ``--rollback-monitor``).
    """
    count, desired, failures, _ = facts
    if count == desired and not stopping:
        if remaining > 0 and desired:
            message = f"{desired} of {desired} running; verifying for {duration(_monitor(service))}."
            return Convergence(ConvergenceState.WORKING, message, *facts, wait=remaining)
        return Convergence(
            ConvergenceState.CONVERGED, f"{service.name} converged: {plural(desired, 'task')} running.", *facts
        )
    if count and failed and not alive:
        message = f"{count} of {desired} tasks of {service.name} completed, the others failed: {listing(failures[:1])}"
        return Convergence(ConvergenceState.FAILED, message, *facts)
    if desired and not count and ((failed and not alive) or failed >= max(_MAX_FAILED_TASKS, desired)):
        return Convergence(
            ConvergenceState.FAILED, f"No task of {service.name} is running: {listing(failures[:1])}", *facts
        )
    waiting = f" Last error: {failures[0]}" if failures else ""
    return Convergence(ConvergenceState.WORKING, f"{count_of(count, desired, 'running')}.{waiting}", *facts)
