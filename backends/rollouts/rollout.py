"""The rollout of one service: its phase, its replicas, and its failures compared with its policy."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from backends.change.service.convergence import Convergence, ConvergenceState, Watch, evaluate_convergence
from backends.model import RolloutConfig, Service, Snapshot, Task
from backends.rollouts.sides import Sides, sides
from backends.state.evaluation import listed_tasks
from backends.state.service_health import SlotHealth, service_health, slots_of


class Phase(StrEnum):
    """Phase of a rollout; the values are displayed in tables."""

    UPDATING = "updating"
    ROLLING_BACK = "rolling back"
    PAUSED = "paused"
    ROLLBACK_PAUSED = "rollback paused"
    ROLLED_BACK = "rolled back"
    STARTING = "starting"
    """No rollout, but the desired tasks are not running yet."""
    FAILED = "failed"
    DONE = "done"

    @property
    def in_progress(self) -> bool:
        return self in (Phase.UPDATING, Phase.ROLLING_BACK, Phase.STARTING)

    @property
    def is_rollback(self) -> bool:
        return self in (Phase.ROLLING_BACK, Phase.ROLLBACK_PAUSED, Phase.ROLLED_BACK)


class ReplicaStep(StrEnum):
    """Progress of one replica."""

    DONE = "done"
    MONITORING = "watched"
    """Running, for less than the policy's monitor time."""
    STARTING = "starting"
    RETRYING = "again"
    """Another attempt after a failed one."""
    PENDING = "pending"
    """No suitable node."""
    FAILED = "failed"
    STOPPING = "stopping"
    """The previous task is being stopped."""
    NEXT = "next"
    WAITING = "waits"
    KEPT = "kept"
    """Left on the previous spec: the rollout has stopped."""
    AWAITING_ROLLBACK = "goes back"
    """Still on the abandoned spec."""


@dataclass(frozen=True, slots=True)
class Replica:
    """A replica: a slot, or one node of a global service."""

    slot: int
    """0 for global services."""
    node_id: str
    step: ReplicaStep
    current: Task | None
    """Task that should run, else the newest."""
    failed_attempts: tuple[Task, ...] = ()
    """Tasks of this change that failed or ended before the current one, oldest first."""
    tasks: tuple[Task, ...] = ()
    """All known tasks, oldest first."""

    @property
    def attempts(self) -> int:
        """Number of its tasks that this change created."""
        return len(self.failed_attempts) + (self.current is not None and self.current not in self.failed_attempts)


@dataclass(frozen=True, slots=True)
class Rollout:
    """Rollout, or the last change of a service that replaced nothing."""

    service: Service
    phase: Phase
    convergence: Convergence
    """Whether it has ended, and why."""
    sides: Sides
    started: float | None
    ended: float | None
    replicas: tuple[Replica, ...] = ()
    tasks_listed: bool = True
    done: int = 0
    """Replicas that run the service's present spec."""
    desired: int = 0
    failures: int = 0
    """Failures that count: of each replica its first task of this change, as in swarmkit's updater."""
    allowed: int | None = None
    """Failures allowed; one more triggers ``action``. ``None`` allows any number."""
    action: str = "pause"
    """``pause``, ``rollback`` or ``continue``."""

    @property
    def config(self) -> RolloutConfig:
        """Its policy; swarmkit's defaults where the spec has none."""
        return policy(self.service, rollback=self.phase.is_rollback)

    @property
    def remaining(self) -> int:
        """Number of replicas still to be replaced."""
        return max(0, self.desired - self.done)

    def eta(self, now: float) -> float | None:
        """Estimates the remaining seconds at the pace so far; returns ``None`` where that is impossible."""
        if self.started is None or self.phase is not Phase.UPDATING or not 0 < self.done < self.desired:
            return None
        return max(1.0, (now - self.started) * self.remaining / self.done)


def policy(service: Service, *, rollback: bool = False) -> RolloutConfig:
    """Returns the update policy, or that of rollbacks; swarmkit's defaults where the spec has none."""
    return (service.rollback_config if rollback else service.update_config) or RolloutConfig()


def rollout(service: Service, snapshot: Snapshot, now: float, rolled_at: float | None = None) -> Rollout:
    """Describes a service's last change.

    ``rolled_at`` is the start of its rollback, if known from events. When only settings differ, not the image, nothing
    else distinguishes the tasks from before and after it.
    """
    tasks = listed_tasks(service, snapshot)
    parts = sides(service, tasks or (), rolled_at)
    update = service.update
    convergence = _evaluate(service, tasks or (), parts, snapshot)
    phase = _phase(service, convergence)
    if phase is Phase.DONE and tasks is not None:
        health = service_health(service, tasks, snapshot.nodes, now)
        if health.word == "failing":
            # A task that ends a moment after each start is running at almost any time.
            phase, convergence = Phase.FAILED, replace(convergence, message=f"{service.name}: {health.reason}.")
    config = policy(service, rollback=phase.is_rollback)
    slots = _slots(tasks, snapshot, convergence.wanted, now) if tasks is not None else ()
    lanes = _replicas(slots, parts, phase, config, now)
    done = sum(1 for lane in lanes if lane.step in (ReplicaStep.DONE, ReplicaStep.MONITORING))
    action = "pause" if phase.is_rollback and config.failure_action == "rollback" else config.failure_action
    return Rollout(
        service=service,
        phase=phase,
        convergence=convergence,
        sides=parts,
        started=update.started if update is not None else service.updated,
        ended=update.completed if update is not None and not phase.in_progress else None,
        replicas=lanes,
        tasks_listed=tasks is not None,
        done=done if tasks is not None else convergence.running,
        desired=convergence.wanted,
        failures=_failures(lanes, parts),
        allowed=None if action == "continue" else int(config.max_failure_ratio * len(lanes) + 1e-6),
        action=action,
    )


def _evaluate(service: Service, tasks: Sequence[Task], parts: Sides, snapshot: Snapshot) -> Convergence:
    """Evaluates convergence as if all timeouts had elapsed, since the change started earlier."""
    old = frozenset(task.id for task in tasks if (task.created or 0.0) < parts.started)
    started = None if service.update is None else 0.0
    rolling_back = service.update is not None and service.update.state.startswith("rollback") and parts.manual
    watch = Watch(service.id, service.update is not None, old, started, rolling_back, version=-1)
    return evaluate_convergence(watch, snapshot, elapsed=1e9, steady=1e9)


_PHASES = {
    "updating": Phase.UPDATING,
    "paused": Phase.PAUSED,
    "rollback_started": Phase.ROLLING_BACK,
    "rollback_paused": Phase.ROLLBACK_PAUSED,
    "rollback_completed": Phase.ROLLED_BACK,
}
_ENDS = {
    ConvergenceState.CONVERGED: Phase.DONE,
    ConvergenceState.FAILED: Phase.FAILED,
    ConvergenceState.GONE: Phase.FAILED,
}


def _phase(service: Service, convergence: Convergence) -> Phase:
    """Corrects the phase of a requested rollback, which the convergence check reports as converged."""
    state = service.update.state if service.update is not None else ""
    if state == "rollback_started" and convergence.progress.ended:  # see ``rollback_left_open``
        return Phase.ROLLED_BACK if convergence.progress is ConvergenceState.CONVERGED else Phase.FAILED
    return _PHASES.get(state) or _ENDS.get(convergence.progress, Phase.STARTING)


def _slots(tasks: Sequence[Task], snapshot: Snapshot, desired: int, now: float) -> tuple[SlotHealth, ...]:
    """Returns the desired replicas, filled up with those whose task is just stopping.

    This keeps a replica in the list between its old task and its new one.
    """
    slots = slots_of(tasks, snapshot.nodes, now)
    if len(slots) >= desired:
        return slots
    seen = {(slot.slot, slot.node_id if not slot.slot else "") for slot in slots}
    rest = [t for t in tasks if (t.slot, t.node_id if not t.slot else "") not in seen and t.desired_state != "remove"]
    for task in sorted(rest, key=lambda t: (t.is_over, -(t.since or 0.0))):
        key = (task.slot, task.node_id if not task.slot else "")
        if key not in seen and len(slots) < desired:
            seen.add(key)
            slots += slots_of([t for t in rest if (t.slot, "" if t.slot else t.node_id) == key], snapshot.nodes, now)
    return tuple(sorted(slots, key=lambda slot: (slot.slot, slot.node_id)))


def _replicas(
    slots: Sequence[SlotHealth], parts: Sides, phase: Phase, config: RolloutConfig, now: float
) -> tuple[Replica, ...]:
    replicas = [_replica(slot, parts, phase, config, now) for slot in slots]
    waiting = sum(1 for lane in replicas if lane.step is ReplicaStep.WAITING)
    # The updater's order is unpredictable: only the last replicas are known to be next.
    if phase.in_progress and 0 < waiting <= (config.parallelism or waiting):
        replicas = [
            replace(lane, step=ReplicaStep.NEXT) if lane.step is ReplicaStep.WAITING else lane for lane in replicas
        ]
    return tuple(replicas)


def _replica(slot: SlotHealth, parts: Sides, phase: Phase, config: RolloutConfig, now: float) -> Replica:
    current = slot.current
    all_tasks = [*slot.past, *((current,) if current is not None else ())]
    all_tasks.sort(key=lambda task: task.created or 0.0)
    first = _first(all_tasks, parts)
    tried = tuple(
        t
        for t in all_tasks
        if parts.is_new(t) and t.is_over and t is not current and (t.failed or t.error) and (t.created or 0.0) > first
    )
    step = _step(current, tried, parts, phase, config, now) if current is not None else ReplicaStep.WAITING
    return Replica(slot.slot, slot.node_id, step, current, tried, tuple(all_tasks))


def _first(tasks: Sequence[Task], parts: Sides) -> float:
    """Returns the time after which attempts belong to this change.

    Earlier ones belong to another change to the same image. This only matters for a requested rollback, whose attempts
    are identified by image alone.
    """
    if not (parts.manual and parts.images_differ):
        return 0.0
    return max(
        (t.created or 0.0 for t in tasks if parts.is_current(t) and (t.created or 0.0) < parts.started), default=0.0
    )


def _step(
    task: Task, tried: Sequence[Task], parts: Sides, phase: Phase, config: RolloutConfig, now: float
) -> ReplicaStep:
    stopping = task.desired_state in ("shutdown", "remove") and not task.is_over
    if not parts.is_current(task):
        if phase.is_rollback:
            return (
                ReplicaStep.STOPPING
                if stopping
                else ReplicaStep.AWAITING_ROLLBACK
                if phase.in_progress
                else ReplicaStep.KEPT
            )
        if not phase.in_progress:
            return ReplicaStep.KEPT
        return ReplicaStep.STOPPING if stopping else ReplicaStep.WAITING
    if task.state == "complete":
        return ReplicaStep.DONE
    if task.is_over:
        return ReplicaStep.FAILED
    if task.state == "running":
        young = task.since is not None and now - task.since < config.monitor
        return ReplicaStep.MONITORING if young and phase.in_progress and parts.is_new(task) else ReplicaStep.DONE
    if task.state == "pending" and task.error:
        return ReplicaStep.PENDING
    return ReplicaStep.RETRYING if tried else ReplicaStep.STARTING


def _failures(lanes: Sequence[Replica], parts: Sides) -> int:
    """Counts the replicas whose first task of this change failed, as the updater does: later tasks are started by the
    restart policy."""
    count = 0
    for lane in lanes:
        first = next((task for task in lane.tasks if parts.counted(task)), None)
        count += first is not None and first.failed
    return count
