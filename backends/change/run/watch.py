"""Follows a service or node update until it converges or fails.

It reacts to new snapshots, and does no polling of its own.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncGenerator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from backends.change.plan_summary import Effect
from backends.change.request import Request
from backends.change.run.moves import MoveWatch, evaluate_move
from backends.change.run.outcome import Outcome, OutcomeState
from backends.change.service.changes import changes, strongest_effect
from backends.change.service.convergence import Convergence, ConvergenceState, Watch, evaluate_convergence
from backends.change.steps import Compiled, SpecChange
from backends.change.verbs import verb_of
from backends.model import Key, Kind, LinkState, Node, Service, Snapshot
from backends.model.api import Interest
from backends.model.spec import as_object
from backends.nodes.cluster_api import Cluster
from backends.state.data.advice import advised_rollback, advised_update
from backends.state.evaluation import tasks_read
from backends.state.feed.clock import Clock, SystemClock
from backends.state.relations import relations
from backends.util.quoting import command_line
from backends.util.wording import plural


@dataclass(frozen=True, slots=True)
class NodeWatch:
    """What to wait for after ``docker node update``: the end of a drain, or a change of the node's role."""

    node_id: str
    name: str
    version: int
    """The node's version index before the change was sent."""
    drained: bool = False
    """True to wait until the node has no tasks."""
    role: str = ""
    """``manager`` or ``worker``, if the role changes."""


#: The service or node state that a change is expected to reach.
Goal = Watch | NodeWatch


def is_watched(request: Request) -> bool:
    """Returns whether to wait for a docker command to take full effect after the engine accepts it.

    False with ``--detach``.
    """
    return verb_of(request).is_watched(request)


def watches(outcome: Outcome, compiled: Compiled, before: Snapshot) -> tuple[Goal, ...]:
    """Returns what to wait for after sending a docker command: one goal per affected service or node.

    For example, the goal of ``docker service update --image`` is that the new tasks are running. ``before`` is a
    snapshot from before the command was sent. It must include the tasks of the affected services.
    """
    if outcome.state is not OutcomeState.DONE:
        return ()
    goals: list[Goal] = [
        Watch(str(as_object(response).get("ID", "")), replaces=False, name=str(as_object(step.body).get("Name", "")))
        for step, response in zip(outcome.done, outcome.responses, strict=False)
        if step.path == "/services/create"
    ]
    # An update is retried with a newer version if its object's version changed since the plan.
    versions = {step.parsed.name: int(step.parsed.params.get("version", 0)) for step in outcome.done}
    rolling_back = any("rollback=previous" in step.path for step in compiled.writes)
    for planned in compiled.own_targets:
        target = replace(planned, version=versions.get(planned.id, planned.version))
        if target.kind == "node":
            goals.append(_node(target))
        elif target.kind == "service":
            goals.append(_updated(target, before, rolling_back=rolling_back))
    goals += [_unchanged(before.services[id], before) for id in compiled.unchanged if id in before.services]
    return tuple(goals)


def _updated(target: SpecChange, before: Snapshot, *, rolling_back: bool) -> Watch:
    effect = strongest_effect(changes(as_object(target.before), as_object(target.after)))
    service = before.services.get(target.id)
    started = service.update.started if service is not None and service.update is not None else None
    return Watch(
        target.id,
        replaces=rolling_back or effect is Effect.RESTARTS,
        old_tasks=frozenset(task.id for task in relations(before).tasks_of(target.id)),
        started_before=started or 0.0,
        rolling_back=rolling_back,
        version=target.version,
        name=target.name,
    )


def _unchanged(service: Service, before: Snapshot) -> Watch:
    """Returns what to wait for when ``docker stack deploy`` leaves ``service`` unchanged.

    Even an unchanged service must be waited for, because an earlier update may still be rolling out.
    """
    state = service.update.state if service.update is not None else ""
    started_before = 0.0
    if service.update is not None and state in ("completed", "rollback_completed"):
        started_before = service.update.started or 0.0
    # If the rollout is paused, report the earlier task failures that paused it. Otherwise only new failures count.
    tasks = () if state.endswith("paused") else relations(before).tasks_of(service.id)
    return Watch(
        service.id,
        replaces=False,
        old_tasks=frozenset(task.id for task in tasks),
        started_before=started_before,
        rolling_back=state.startswith("rollback"),
        version=service.version - 1,  # the cached state may be older than the version that the plan read
        name=service.name,
        written=False,
    )


def _node(target: SpecChange) -> NodeWatch:
    was = as_object(target.before)
    now = as_object(target.after)
    role = str(now.get("Role", "")) if now.get("Role") != was.get("Role") else ""
    drained = now.get("Availability") == "drain" and was.get("Availability") != "drain"
    # An unchanged spec gets no new version.
    version = target.version if was != now else -1
    return NodeWatch(target.id, target.name, version, drained, role)


#: Seconds to wait for the error of the task that ended a rollout.
_REASON_TIMEOUT = 8.0
#: Seconds that a task may stay unschedulable before that counts as a failure.
_PENDING_TIMEOUT = 15.0
#: Seconds without a connection after which the state of the change is unknown.
_DISCONNECT_TIMEOUT = 60.0
#: Seconds between checks for fresher data. Subscribers are not notified of a refresh that changes nothing.
_RECHECK_INTERVAL = 0.1
#: Maximum number of services named in a progress line.
_MAX_NAMED = 4
_DISCONNECTED = frozenset({LinkState.STALE, LinkState.UNREACHABLE, LinkState.DENIED})


class _Freshness:
    """Checks whether the cached cluster state has caught up with a docker command.

    Services and tasks are fetched separately, so an updated service may briefly appear with its old tasks.
    """

    def __init__(self, goal: Goal) -> None:
        self._goal = goal
        self._key = Key(Kind.SERVICE, goal.service_id) if isinstance(goal, Watch) else Key(Kind.NODE, goal.node_id)
        self._version: int | None = None
        """The version index of the watched service or node, as last seen."""
        self._read = 0.0
        """When the current version of the watched service or node was first fetched."""
        self._absences: set[float] = set()
        """The times at which the list of services or nodes was fetched and did not contain the watched object."""

    def awaited(self, snapshot: Snapshot) -> str:
        """Returns a "Waiting for ..." message if ``snapshot`` is too old to show a docker command's result.

        Otherwise returns an empty string. Call this method with every new snapshot, because it compares each with the
        earlier ones.
        """
        key = self._key
        goal = self._goal
        current = snapshot.services.get(key.id) or snapshot.nodes.get(key.id)
        listed = snapshot.listed.get(key.kind, 0.0)
        if current is None:
            # Wait for a third list without the object: the first predates the change, and the second may overlap it.
            self._absences.add(listed)
            removed = self._version is not None or key in snapshot.as_of or len(self._absences) > 2
            return "" if removed else f"Waiting for the {key.kind} to appear."
        read = max(listed, snapshot.as_of.get(key, 0.0))
        # The engine's clock may be set back.
        self._read = min(self._read, read) if current.version == self._version else read
        self._version = current.version
        if isinstance(goal, Watch):
            if Kind.NODE not in snapshot.listed:
                return "Waiting for the list of nodes."
        elif not goal.drained or snapshot.nodes[key.id].state != "ready":
            return ""
        tasks_read_at = tasks_read(key.id, snapshot)  # for a node's ID, this is when all tasks were read
        return f"Waiting for the tasks of {current.name}." if 0 < tasks_read_at < self._read else ""


class ChangeWatcher:
    """Watches the cluster after a command such as ``service update``, to see whether it succeeds or fails."""

    def __init__(self, target: Goal, clock: Clock, *, wait_forever: bool = False) -> None:
        """``wait_forever`` turns off the timeouts for a lost connection and for tasks stuck in ``pending``."""
        self.target = target
        self._clock = clock
        self._wait_forever = wait_forever
        self._started = clock.monotonic()
        self._since: dict[str, float] = {}
        """Maps the name of each timed condition, such as ``disconnected``, to the time at which it became true."""
        self._overdue_list = math.inf
        """When the tasks had last been read as one of them became overdue."""
        self._ended: Convergence | None = None
        self._freshness = _Freshness(target)
        self._rollouts: set[float] = set()
        """Start times of the rolling updates that were seen since the change."""
        self._live = frozenset[str]()
        """IDs of the tasks that were running in the last snapshot."""

    @property
    def elapsed(self) -> float:
        """Seconds since the change was sent."""
        return self._clock.monotonic() - self._started

    def evaluate(self, snapshot: Snapshot) -> Convergence:
        """Returns how far the watched change, such as a service update, has progressed according to ``snapshot``.

        After a final status, such as converged or failed, all later calls return that same status.
        """
        if self._ended is not None:
            return self._ended
        now = self._clock.monotonic()
        status = self._evaluate(snapshot, now)
        if status.progress.ended:
            ended_at = self._since.get("full", now) if status.progress is ConvergenceState.CONVERGED else now
            if isinstance(self.target, Watch) and not self.target.written:
                status = replace(status, hint=_retry_hint(self.target, status.progress, snapshot))
            status = replace(status, duration=ended_at - self._started, wait=None)
            self._ended = status
        return status

    def _evaluate(self, snapshot: Snapshot, now: float) -> Convergence:
        if isinstance(self.target, NodeWatch):
            status = evaluate_node(self.target, snapshot)
        else:
            status = self._evaluate_service(self.target, snapshot, now)
        status = self._if_fresh(status, snapshot)
        return self._if_connected(status, snapshot, now)

    def _evaluate_service(self, watch: Watch, snapshot: Snapshot, now: float) -> Convergence:
        self._track_tasks(watch, snapshot)
        self._track_rollouts(watch, snapshot, now)
        steady = now - self._since.get("full", now)
        seen = now - self._since["seen"] if "seen" in self._since else None
        if isinstance(watch, MoveWatch):
            status = evaluate_move(watch, snapshot, steady)
        else:
            status = evaluate_convergence(watch, snapshot, elapsed=now - self._started, steady=steady, seen=seen)
        if len(self._rollouts) > 1 and status.progress is ConvergenceState.CONVERGED:
            status = replace(status, note=status.note or "that time includes a later update")
        self._duration("full", status.desired > 0 and status.running == status.desired, now)
        status = self._with_reason(status, now)
        return self._without_node(status, tasks_read(watch.service_id, snapshot), now)

    def _track_tasks(self, watch: Watch, snapshot: Snapshot) -> None:
        tasks = relations(snapshot).tasks_of(watch.service_id)
        live = frozenset(task.id for task in tasks if task.is_up)
        if self._live - live:  # a task may end and be replaced between two snapshots
            self._since.pop("full", None)
        self._live = live

    def _track_rollouts(self, watch: Watch, snapshot: Snapshot, now: float) -> None:
        service = snapshot.services.get(watch.service_id)
        if service is not None and service.version > watch.version:
            self._since.setdefault("seen", now)
            if service.update and service.update.started and service.update.started != watch.started_before:
                self._rollouts.add(service.update.started)

    def _if_fresh(self, status: Convergence, snapshot: Snapshot) -> Convergence:
        """Keeps a docker command from being reported as succeeded or failed on the basis of outdated data.

        If ``status`` is final but ``snapshot`` is too old to show the command's result, returns a ``WORKING`` status so
        that the caller keeps waiting. Otherwise returns ``status`` unchanged.
        """
        awaited = self._freshness.awaited(snapshot)
        # A manager that demoted itself can no longer list nodes, so fresher data will never arrive.
        role_changed = (
            isinstance(self.target, NodeWatch) and status.progress is ConvergenceState.CONVERGED and self.target.role
        )
        if not awaited or not status.progress.ended or role_changed:
            return status
        return replace(status, progress=ConvergenceState.WORKING, message=awaited, wait=_RECHECK_INTERVAL)

    def _duration(self, condition: str, holds: bool, now: float) -> float:
        """Returns for how many seconds a condition, such as ``"disconnected"``, has been true without a break.

        Pass the condition's current truth value as ``holds``. A false value resets the timer, and the result is 0.
        """
        if not holds:
            self._since.pop(condition, None)
            return 0.0
        return now - self._since.setdefault(condition, now)

    def _with_reason(self, status: Convergence, now: float) -> Convergence:
        """Delays reporting a failed service update until a task's error message is known, so that the user sees why.

        Returns a ``WORKING`` status during the delay, and otherwise ``status`` unchanged. The delay lasts at most
        ``_REASON_TIMEOUT`` seconds.
        """
        if status.failures or status.progress not in (ConvergenceState.PAUSED, ConvergenceState.ROLLED_BACK):
            return status
        left = _REASON_TIMEOUT - self._duration("stopped", True, now)
        return replace(status, progress=ConvergenceState.WORKING, wait=left) if left > 0 else status

    def _without_node(self, status: Convergence, read: float, now: float) -> Convergence:
        """Marks ``status`` as failed if Swarm has found no suitable node for a task for ``_PENDING_TIMEOUT`` seconds.

        Swarm itself would leave the task pending forever. One more list of tasks must confirm the failure, because a
        slow manager may not have sent any in that time.
        """
        waits = status.progress is ConvergenceState.WORKING and bool(status.waiting)
        left = _PENDING_TIMEOUT - self._duration("waits", waits, now)
        self._overdue_list = min(self._overdue_list, read) if left <= 0 else math.inf
        is_confirmed = read > self._overdue_list
        if not waits or self._wait_forever:
            return status
        if left > 0:
            return replace(status, wait=left if status.wait is None else min(left, status.wait))
        if not is_confirmed and left > -_DISCONNECT_TIMEOUT:
            return replace(status, wait=_RECHECK_INTERVAL)
        return replace(status, progress=ConvergenceState.FAILED, message=status.waiting)

    def _if_connected(self, status: Convergence, snapshot: Snapshot, now: float) -> Convergence:
        """Changes the progress report ``status`` to "connection lost" if the engine is unreachable.

        During a short outage the result is still ``WORKING``, so that the caller keeps waiting.
        """
        lost = snapshot.link.state in _DISCONNECTED
        left = _DISCONNECT_TIMEOUT - self._duration("disconnected", lost, now)
        if not lost:
            return status
        status = replace(status, is_disconnected=True)
        message = f"Its progress is unknown: {snapshot.link.problem or 'the engine is not responding.'}"
        if left > 0 or self._wait_forever:
            wait = None if self._wait_forever else left
            return replace(status, progress=ConvergenceState.WORKING, message=message, wait=wait)
        return replace(status, progress=ConvergenceState.LOST, message=message)


def _retry_hint(target: Watch, progress: ConvergenceState, snapshot: Snapshot) -> str:
    """Returns a hint on how to retry or roll back a failing service. Repeating the command would skip it again."""
    name = target.name
    service = snapshot.services.get(target.service_id)
    retry = (
        "The service needed no change, so it was not updated. "
        f"To retry, run {advised_update(name, service, snapshot, '--force')}"
    )
    if progress is ConvergenceState.PAUSED:
        rollback = advised_rollback(service, snapshot) if service else command_line("docker service rollback", name)
        return f"{retry}; to roll back, run {rollback}."
    return f"{retry}." if progress is ConvergenceState.FAILED else ""


async def watch_all(
    targets: Sequence[Goal],
    cluster: Cluster,
    *,
    clock: Clock | None = None,
    limit: float | None = None,
    wait_forever: bool = False,
    until: asyncio.Event | None = None,
) -> AsyncGenerator[tuple[Convergence, ...]]:
    """Follows updated services or nodes until they reach their desired state.

    Yields the statuses of all ``targets`` whenever one, or its service, changes. Stops when every status is final,
    after ``limit`` seconds, or when ``until`` is set. Closing the iterator does not stop the update in the swarm.

    The caller must call ``cluster.watch(interest_for(targets))``, so that the necessary data keeps being fetched.
    """
    clock = clock or SystemClock()
    until = until or asyncio.Event()
    updated = asyncio.Event()
    unsubscribe = cluster.subscribe(lambda _: updated.set())
    last: object = None
    watchers = [ChangeWatcher(target, clock, wait_forever=wait_forever) for target in targets]
    try:
        while watchers:
            updated.clear()
            statuses = tuple(watcher.evaluate(cluster.snapshot) for watcher in watchers)
            # A later update can overwrite a blocked change without altering its status.
            current = (statuses, _service_versions(targets, cluster.snapshot))
            if current != last:
                yield statuses
                last = current
            left = None if limit is None else limit - watchers[0].elapsed
            is_time_up = left is not None and left <= 0
            working = [status for status in statuses if not status.progress.ended]
            if not working or is_time_up or until.is_set():
                return
            next_check = min((status.wait for status in working if status.wait is not None), default=None)
            await _pause((updated, until), clock, next_check, left)
    finally:
        unsubscribe()


def _service_versions(targets: Sequence[Goal], snapshot: Snapshot) -> list[int | None]:
    services = [snapshot.services.get(target.service_id) for target in targets if isinstance(target, Watch)]
    return [service.version if service else None for service in services]


def progress_text(targets: Sequence[Goal], statuses: Sequence[Convergence]) -> str:
    """Returns one line on the progress of a docker command, such as ``2 of 5 services running``.

    ``targets`` are the services or nodes being waited for, and ``statuses`` has one entry for each. The line is empty
    once there is nothing left to wait for.
    """
    pairs = list(zip(targets, statuses, strict=True))
    working = [(target, status) for target, status in pairs if not status.progress.ended]
    working_nodes = [(target, status) for target, status in working if isinstance(target, NodeWatch)]
    service_statuses = [status for target, status in pairs if isinstance(target, Watch)]
    is_disconnected = any(status.is_disconnected for _, status in working)
    if len(service_statuses) < 2 or not working or is_disconnected or working_nodes:
        messages = [status.message for _, status in working_nodes or working]
        return " ".join(dict.fromkeys(messages))
    return _services_progress(service_statuses, working)


def _services_progress(statuses: Sequence[Convergence], working: Sequence[tuple[Goal, Convergence]]) -> str:
    """``statuses`` are those of all services, and ``working`` has the ones that are still awaited."""
    incomplete = [(target.name, status) for target, status in working if not 0 < status.desired <= status.running]
    if 0 < len(incomplete) <= _MAX_NAMED and all(status.desired for _, status in incomplete):
        text = ", ".join(f"{name} {status.running} of {status.desired}" for name, status in incomplete)
    else:
        converged = [status for status in statuses if status.progress is ConvergenceState.CONVERGED]
        complete_count = len(converged) + len(working) - len(incomplete)
        state = "running" if any(status.desired for status in statuses) else "done"
        text = f"{complete_count} of {len(statuses)} services {state}"
    failures = [f"{name}: {status.failures[0]}" for name, status in incomplete if status.failures]
    return f"{text}; {failures[0]}" if failures else text


def interest_for(targets: Sequence[Goal]) -> Interest:
    """Returns what to keep fetching from the cluster while waiting for service or node updates to finish.

    For example, waiting for a node to drain needs the lists of nodes and tasks. Pass the result to ``cluster.watch``.
    """
    services = frozenset(target.service_id for target in targets if isinstance(target, Watch))
    node_watches = [target for target in targets if isinstance(target, NodeWatch)]
    kinds = set()
    if services:
        kinds |= {Kind.SERVICE, Kind.NODE}
    if node_watches:
        kinds.add(Kind.NODE)
    if any(watch.drained for watch in node_watches):
        kinds.add(Kind.TASK)
    return Interest(frozenset(kinds), services)


async def _pause(events: Sequence[asyncio.Event], clock: Clock, wait: float | None, left: float | None) -> None:
    """Waits until any of ``events`` is set or a timeout expires.

    ``wait`` and ``left`` are both timeouts in seconds, and the shorter one applies. A timeout of ``None`` is ignored.
    """
    timeouts = [seconds for seconds in (wait, left) if seconds is not None]
    tasks: list[asyncio.Future[Any]] = [asyncio.ensure_future(event.wait()) for event in events]
    if timeouts:
        tasks.append(asyncio.ensure_future(clock.sleep(max(0.05, min(timeouts)))))
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)


def evaluate_node(watch: NodeWatch, snapshot: Snapshot) -> Convergence:
    """Returns whether a node's role change or drain has finished, with a progress message."""
    if watch.role == "worker" and watch.node_id == snapshot.node_id and snapshot.manager_problem:
        return Convergence(ConvergenceState.CONVERGED, f"{watch.name} is a worker: it cannot list swarm objects.")
    node = snapshot.nodes.get(watch.node_id)
    if node is None:
        return Convergence(ConvergenceState.GONE, f"{watch.name} no longer exists.")
    if node.version <= watch.version:
        return Convergence(ConvergenceState.WORKING, f"Waiting for {watch.name} to update.")
    if watch.role:
        return _role_progress(watch, node)
    return _drain_progress(watch, node, snapshot)


def _role_progress(watch: NodeWatch, node: Node) -> Convergence:
    if watch.role == "manager":
        if node.manager is not None and node.manager.reachability == "reachable":
            return Convergence(ConvergenceState.CONVERGED, f"{node.name} is a manager.")
        return Convergence(ConvergenceState.WORKING, f"{node.name} is becoming a manager.")
    if node.manager is None:
        return Convergence(ConvergenceState.CONVERGED, f"{node.name} is a worker.")
    return Convergence(ConvergenceState.WORKING, f"{node.name} is becoming a worker.")


def _drain_progress(watch: NodeWatch, node: Node, snapshot: Snapshot) -> Convergence:
    if not watch.drained or node.state != "ready":
        # Tasks of a node that is down are unknown: do not wait for them.
        return Convergence(ConvergenceState.CONVERGED, f"{node.name} is {node.availability}.")
    if Kind.TASK not in snapshot.listed:
        return Convergence(ConvergenceState.WORKING, f"Waiting for the tasks of {node.name}.")
    tasks = [task for task in relations(snapshot).tasks_on(node.id) if not task.is_over]
    if tasks:
        return Convergence(ConvergenceState.WORKING, f"{plural(len(tasks), 'task')} left on {node.name}.")
    return Convergence(ConvergenceState.CONVERGED, f"{node.name} has no tasks left.")
