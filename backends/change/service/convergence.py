"""Determines whether a service has converged after a change, that is, whether all its tasks are running as specified.

This is stricter than the docker CLI in two cases. The CLI reports a rolled-back update as "converged"; here it is a
failure. The CLI reports an update that continued despite failed tasks as "completed"; here the result depends on
whether the tasks are running.

The state comes from ``service_health``. This module adds whether the change has been seen, and how long to wait.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, replace
from enum import StrEnum

from backends.model import Mode, Service, Snapshot, Task
from backends.state.data.advice import advised_update
from backends.state.evaluation import tasks_read
from backends.state.exits import ended_badly
from backends.state.health_checks import has_health_check
from backends.state.placement import placement
from backends.state.relations import relations
from backends.state.service_health import Problem, ServiceHealth, rollback_left_open, service_health
from backends.state.slots import created_at, stopping_tasks
from backends.state.stale_ports import stale_ports_text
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
    """A replica keeps failing, or will not be started."""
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
    """Why a task cannot be allocated or scheduled; empty if none is waiting for that."""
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


#: A rollout appears in the service's status within this many seconds; if not, there was nothing to replace.
_ROLLOUT_GRACE = 3.0
#: Swarm's default monitor period in seconds.
_MONITOR = 5.0
#: Number of failed tasks at which a change counts as failed: in one replica, or in all if none is running.
_MAX_FAILED_TASKS = 3
#: A replica that is down is not waited for if its restart delay is longer than this many seconds.
_MAX_RESTART_WAIT = 120.0
_EXITED = "A new task exited with code 0 soon after starting."
_EXITED_OR_UNHEALTHY = "A new task failed its health check, or exited with code 0 soon after starting."
_WAITING = (Problem.UNSCHEDULABLE, Problem.BLOCKED_BY_OLD_TASK, Problem.UNALLOCATED)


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
    tasks = relations(snapshot).tasks_of(service.id)
    now = tasks_read(service.id, snapshot)
    health = service_health(service, tasks if tasks or now else None, snapshot.nodes, now)
    change = _WatchedService(watch, service, tasks, health, snapshot, elapsed if seen is None else seen)
    if service.version <= watch.version:
        status = change.working(f"Waiting for {service.name} to change.")
        return replace(status, running=0, completed=0, failures=())
    status = change.evaluate(steady)
    if status.wait is None and health.until is not None and not status.progress.ended and health.state != "updating":
        # Subscribers are not told of a poll that finds nothing new.
        return replace(status, wait=max(1.0, health.until - now))
    return status


class _WatchedService:
    """A service's health, narrowed to the tasks that a watched change has created."""

    def __init__(
        self,
        watch: Watch,
        service: Service,
        tasks: tuple[Task, ...],
        health: ServiceHealth,
        snapshot: Snapshot,
        elapsed: float,
    ) -> None:
        self.watch, self.service, self.tasks, self.health, self.snapshot = watch, service, tasks, health, snapshot
        self.elapsed, self.grace = elapsed, _ROLLOUT_GRACE - elapsed
        own = (t for t in tasks if t.id not in watch.old_tasks and t.iteration == service.iteration)
        self.ended = [t for t in own if ended_badly(service, t)]
        self.rollout = _rollout(service, watch)
        if self.rollout == "rollback_completed" and watch.rolling_back:
            self.rollout = "completed"
        # If no rolling update starts within the grace period, the change did not need to replace any task. Nor does
        # Swarm replace tasks that already match the spec, or those of a global service on a paused node.
        self.replaces = watch.replaces and (self.rollout is not None or self.grace > 0)
        old = watch.old_tasks if self.replaces and self.rollout != "completed" else frozenset()
        paused = {n.id for n in snapshot.nodes.values() if n.availability == "pause" and service.mode is Mode.GLOBAL}
        up = [slot.up for slot in health.slots if slot.up]
        self.kept = [t for t in up if t.node_id in paused and watch.replaces and t.id in watch.old_tasks]
        running = sum(t.id not in old or t in self.kept for t in up) if tasks or self.replaces else health.running
        self.done = sum(slot.completed is not None and slot.completed.id not in old for slot in health.slots)
        completed = 0 if service.is_job else self.done
        self.troubled = [slot for slot in health.slots if slot.culprit and slot.culprit.id not in old]
        shown = [*self.ended, *(s.culprit for s in self.troubled if s.culprit and s.culprit is s.current)]
        self.exited = any(task.state == "complete" for task in shown)
        errors = tuple(dict.fromkeys(t.error for t in sorted(shown, key=created_at, reverse=True) if t.error))
        blocked = next((slot.current for slot in self.troubled if slot.problem in _WAITING), None)
        waiting = f"{service.name} cannot be scheduled: {blocked.error or health.detail}" if blocked else ""
        self.status = Convergence(
            ConvergenceState.WORKING, "", running + completed, health.desired, errors, waiting, completed=completed
        )

    def working(self, message: str, wait: float | None = None) -> Convergence:
        return replace(self.status, message=message, wait=wait)

    def _converged(self, message: str, note: str = "") -> Convergence:
        exited = sum(s.completed is s.current and s.current.id in self.watch.old_tasks for s in self.health.slots)
        if exited and not (note or self.watch.written or self.service.is_job):
            note = f"{self.service.name} is unchanged, so {plural(exited, 'task')} that exited with 0 did not run again"
        return replace(self.status, progress=ConvergenceState.CONVERGED, message=message, note=note)

    def _failed(self, message: str, progress: ConvergenceState = ConvergenceState.FAILED) -> Convergence:
        return replace(self.status, progress=progress, message=message)

    def evaluate(self, steady: float) -> Convergence:
        service, watch, nodes, desired = self.service, self.watch, self.snapshot.nodes, self.health.desired
        if service.is_job:
            return self._job()
        known, stopping = tasks_read(service.id, self.snapshot) > 0, bool(stopping_tasks(self.tasks, nodes))
        left_open = watch.rolling_back and known and rollback_left_open(service, self.tasks, nodes)
        rollout = None if left_open else self.rollout
        if service.is_stopped and service.mode is Mode.GLOBAL and (known or self.grace > 0):
            # A stopped global service runs on no node, so there is no rolling update or node to wait for.
            status = self._by_count(0.0, not known or stopping or self.health.running > 0)
            return status if known else replace(status, wait=self.grace)
        if not desired and service.mode is Mode.GLOBAL and rollout is None and not stopping:
            return self._without_tasks()
        if self.done and (result := self._one_shot(rollout)) is not None:
            return result
        if rollout == "updating" and self.health.problem is Problem.UPDATE_STRANDED:
            return self._failed(f"The update of {service.name} is stuck.")
        if rollout in ("updating", "rollback_started"):
            verb = "updating" if rollout == "updating" else "rolling back"
            return self.working(f"{service.name} is {verb}: {self.status.running} of {desired} tasks replaced.")
        if rollout in ("paused", "rollback_paused", "rollback_completed"):
            return self._stopped(rollout)
        if self.replaces and rollout is None and watch.started_before is not None and not left_open:
            return self.working(f"Waiting for {service.name} to start updating.", self.grace)
        is_between_runs = self.health.problem is Problem.RESTARTING and self.health.severity != "err"
        if is_between_runs and sum(bool(s.up) or s.problem is Problem.RESTARTING for s in self.health.slots) >= desired:
            return self._converged(f"{service.name} waits for its next run.", f"{service.name}: {self.health.detail}")
        # Swarm has already monitored the tasks of a rollout that completed without failures.
        remaining = 0.0 if rollout == "completed" and not self.ended else _monitor(service) - steady
        if not watch.written and not any(t.failed for t in self.tasks):
            remaining = min(remaining, _MONITOR - steady)  # no sign that it needs the full monitor period
        return self._failure() or self._by_count(remaining, stopping)

    def _stopped(self, rollout: str) -> Convergence:
        """Reports an update that Swarm paused or rolled back."""
        service, failures = self.service, self.status.failures
        if not failures and self.exited:
            failures = (_EXITED_OR_UNHEALTHY if has_health_check(service) else _EXITED,)
        reason = failures[0] if failures else service.update.message if service.update else ""
        if rollout == "rollback_completed":
            message, progress = f"{service.name} was rolled back: the change failed.", ConvergenceState.ROLLED_BACK
        else:
            operation = "update" if rollout == "paused" else "rollback"
            message, progress = f"The {operation} of {service.name} paused.", ConvergenceState.PAUSED
        status = replace(self._failed(f"{message} {reason}".strip(), progress), failures=failures)
        if rollout == "rollback_paused":
            # Swarm drops the previous spec on an automatic rollback, and a second rollback would undo the first.
            retry = advised_update(service.name, service, self.snapshot, "--force")
            return replace(status, hint=f"Fix the cause, then continue with {retry}.")
        return status

    def _failure(self) -> Convergence | None:
        """Gives up on a service that Swarm has given up on, or that has had enough tries."""
        name, health, status = self.service.name, self.health, self.status
        if health.severity != "err":
            return None
        tries = Counter(task.replica for task in self.ended)
        is_final = any(not slot.current.is_desired for slot in self.troubled)
        # A task that runs after several failures may have been waiting for another service.
        loops = any(
            tries[slot.current.replica] >= _MAX_FAILED_TASKS + bool(slot.up and slot.problem is Problem.CRASHING)
            for slot in self.troubled
        )
        if self.elapsed > _MAX_FAILED_TASKS * max(self.service.restart.delay, _MONITOR):  # tries cannot be counted
            loops |= any(slot.problem is Problem.RESTARTING and not slot.up for slot in self.troubled)
        is_late = self.service.restart.delay > _MAX_RESTART_WAIT and any(s.current.is_delayed for s in self.troubled)
        is_down = not status.running and len(self.ended) >= max(_MAX_FAILED_TASKS, status.desired)
        if not (is_final or loops or is_late or is_down):
            return None
        if status.failures and not status.running:
            return self._failed(f"No task of {name} is running: {status.failures[0]}")
        error = f": {status.failures[0]}" if status.failures else "."
        return self._failed(
            f"{name} {'is not running as specified' if is_final else 'does not stay up'}: {health.detail}{error}"
        )

    def _by_count(self, remaining: float, stopping: bool) -> Convergence:
        """``remaining`` is the number of seconds left of the monitor period."""
        name, count, desired, failures = (
            self.service.name,
            self.status.running,
            self.status.desired,
            self.status.failures,
        )
        if count != desired or stopping:
            error = f" Last error: {failures[0]}" if failures else ""
            return self.working(f"{count_of(count, desired, 'running')}.{error}")
        if remaining > 0 and desired:
            return self.working(
                f"{count} of {desired} running; verifying for {duration(_monitor(self.service))}.", remaining
            )
        if self.health.severity == "err":
            return self.working(f"{count} of {desired} running; verifying, because {self.health.detail}.")
        note, failed = "", sum(task.failed for task in self.ended)
        if self.kept:
            names = listing(sorted(self.snapshot.node_name(task.node_id) for task in self.kept))
            note = f"{name} keeps its old task on paused node {names}"
        elif self.rollout == "completed" and failed and failures:
            note = f"{plural(failed, 'new task')} of {name} failed during the update: {failures[0]}"
        elif stale := stale_ports_text(self.service, self.snapshot):
            note = f"{name}: {stale}"
        if self.rollout == "completed" and self.watch.rolling_back:
            return self._converged(f"{name} was rolled back.", note)
        return self._converged(f"{name} converged: {plural(desired, 'task')} running.", note)

    def _without_tasks(self) -> Convergence:
        """A global service or job that no node can run has no tasks to wait for."""
        name = self.service.name
        if self.grace > 0:  # a very recent node change may not be visible yet
            return self.working(f"Waiting for a node that can run {name}.", self.grace)
        return self._converged(f"No node can run {name}.", f"no node can run {name}")

    def _one_shot(self, rollout: str | None) -> Convergence | None:
        """Evaluates a service whose tasks run once and exit; ``None`` if the rules for other services apply."""
        service, health = self.service, self.health
        progress = f"{self.done} of {health.desired} completed."
        if (
            self.done >= health.desired
            and health.state == "complete"
            and rollout in (None, "updating", "paused", "completed")
        ):
            if rollout == "updating" and service.update_config and service.update_config.failure_action == "rollback":
                return None  # the rollback is about to start
            if rollout is None and self.grace > 0 and service.previous_image:
                return self.working(progress, self.grace)  # a rolling update may be about to run them again
            return self._converged(f"{service.name} completed: {plural(self.done, 'task')}.")
        if rollout != "paused" or self.status.failures:
            return None
        if health.problem is None:
            return self.working(progress)
        message = (
            f"The update of {service.name} paused after {self.status.running} of {health.desired} tasks: during an"
            " update, Swarm counts even a successful exit as a failure. Use --update-failure-action continue to run"
            " every task."
        )
        return self._failed(message, ConvergenceState.PAUSED)

    def _job(self) -> Convergence:
        service, status = self.service, self.status
        if not status.desired and service.mode is Mode.GLOBAL_JOB and not placement(service, self.snapshot).fitting:
            return self._without_tasks()
        if self.done >= status.desired > 0 or service.replicas == 0:
            note = self.health.detail and f"{service.name} has {self.health.detail}"
            return self._converged(f"{service.name} completed: {plural(self.done, 'task')}.", note)
        if status.failures and not any(slot.current.is_active for slot in self.health.slots):
            return self._failed(f"{service.name} failed: {status.failures[0]}")
        detail = self.health.detail and f"; {self.health.detail}"
        return self.working(f"{self.done} of {status.desired} completed, {status.running} running{detail}.")


def _rollout(service: Service, watch: Watch) -> str | None:
    """Returns the ``UpdateStatus.State`` of the rolling update that the user's command started.

    Returns ``None`` if the command has not started a rolling update.
    """
    update = service.update
    if update is None or watch.started_before is None or update.started in (None, watch.started_before):
        return None
    return update.state


def _monitor(service: Service) -> float:
    """Returns the service's update (or rollback) monitor period: the seconds for which new tasks must keep running."""
    rolling_back = service.update is not None and service.update.state == "rollback_started"
    config = service.rollback_config if rolling_back else service.update_config
    return config.monitor if config is not None else _MONITOR
