"""Rollout of one service as a value: its phase, its replicas, its failures against what its policy allows."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from backends.change.service.convergence import Convergence, Progress, Watch, judge
from backends.model import RolloutConfig, Service, Snapshot, Task
from backends.rollouts.sides import Sides, sides
from backends.state.judged import listed_tasks
from backends.state.service_health import SlotHealth, service_health, slots_of


class Phase(StrEnum):
    """Phase of the rollout, in the words of the lists."""

    UPDATING = "updating"
    ROLLING_BACK = "rolling back"
    PAUSED = "paused"
    ROLLBACK_PAUSED = "rollback paused"
    ROLLED_BACK = "rolled back"
    STARTING = "starting"
    """No rollout: wanted tasks are not running yet."""
    FAILED = "failed"
    DONE = "done"

    @property
    def moves(self) -> bool:
        """True while the swarm works on it."""
        return self in (Phase.UPDATING, Phase.ROLLING_BACK, Phase.STARTING)

    @property
    def back(self) -> bool:
        """True if it returns, or returned, to the previous spec."""
        return self in (Phase.ROLLING_BACK, Phase.ROLLBACK_PAUSED, Phase.ROLLED_BACK)


class ReplicaStep(StrEnum):
    """Progress of one replica."""

    DONE = "done"
    WATCHED = "watched"
    """Running, for less than the policy's monitor time."""
    STARTING = "starting"
    AGAIN = "again"
    """Further attempt after a failed one."""
    PENDING = "pending"
    """No suitable node."""
    FAILED = "failed"
    STOPPING = "stopping"
    """The previous task is being stopped."""
    NEXT = "next"
    WAITS = "waits"
    KEPT = "kept"
    """Left on the previous spec: the rollout has stopped."""
    GOES_BACK = "goes back"
    """Still on the abandoned spec."""


@dataclass(frozen=True, slots=True)
class Lane:
    """Replica: a slot, or a node of a global service."""

    slot: int
    """0 for global services."""
    node_id: str
    step: ReplicaStep
    current: Task | None
    """Task that should run, else the newest."""
    tried: tuple[Task, ...] = ()
    """Tasks of this change that failed or ended before the current one, oldest first."""
    tasks: tuple[Task, ...] = ()
    """All known tasks, oldest first."""

    @property
    def attempts(self) -> int:
        """Number of its tasks that this change created."""
        return len(self.tried) + (self.current is not None and self.current not in self.tried)


@dataclass(frozen=True, slots=True)
class Rollout:
    """Rollout, or the last change of a service that replaced nothing."""

    service: Service
    phase: Phase
    convergence: Convergence
    """Judgement: whether it has ended, and why."""
    sides: Sides
    started: float | None
    ended: float | None
    lanes: tuple[Lane, ...] = ()
    known: bool = True
    """True if the service's tasks were read."""
    done: int = 0
    """Replicas that run the service's present spec."""
    wanted: int = 0
    failures: int = 0
    """Failures that count: of each replica its first task of this change, as in swarmkit's updater."""
    allowed: int | None = None
    """Failures allowed; one more triggers ``action``. ``None`` allows any number."""
    action: str = "pause"
    """``pause``, ``rollback`` or ``continue``."""

    @property
    def config(self) -> RolloutConfig:
        """Its policy; swarmkit's defaults where the spec has none."""
        return policy(self.service, back=self.phase.back)

    @property
    def left(self) -> int:
        """Number of replicas still to be replaced."""
        return max(0, self.wanted - self.done)

    def eta(self, now: float) -> float | None:
        """Estimates the remaining seconds at the pace so far; returns ``None`` where that is impossible."""
        if self.started is None or self.phase is not Phase.UPDATING or not 0 < self.done < self.wanted:
            return None
        return max(1.0, (now - self.started) * self.left / self.done)


def policy(service: Service, *, back: bool = False) -> RolloutConfig:
    """Returns the update policy, or that of rollbacks; swarmkit's defaults where the spec has none."""
    return (service.rollback_config if back else service.update_config) or RolloutConfig()


def rollout(service: Service, snapshot: Snapshot, now: float, rolled_at: float | None = None) -> Rollout:
    """Describes a service's last change. ``rolled_at`` is the start of its rollback, if events tell it: where only
    settings differ, not the image, nothing else distinguishes tasks before and after it."""
    tasks = listed_tasks(service, snapshot)
    parts = sides(service, tasks or (), rolled_at)
    update = service.update
    convergence = _judge(service, tasks or (), parts, snapshot)
    phase = _phase(service, convergence)
    if phase is Phase.DONE and tasks is not None:
        health = service_health(service, tasks, snapshot.nodes, now)
        if health.word == "failing":
            # A task that ends a moment after each start is running at almost any time.
            phase, convergence = Phase.FAILED, replace(convergence, sentence=f"{service.name}: {health.reason}.")
    config = policy(service, back=phase.back)
    slots = _slots(tasks, snapshot, convergence.wanted, now) if tasks is not None else ()
    lanes = _lanes(slots, parts, phase, config, now)
    done = sum(1 for lane in lanes if lane.step in (ReplicaStep.DONE, ReplicaStep.WATCHED))
    action = "pause" if phase.back and config.failure_action == "rollback" else config.failure_action
    return Rollout(
        service=service,
        phase=phase,
        convergence=convergence,
        sides=parts,
        started=update.started if update is not None else service.updated,
        ended=update.completed if update is not None and not phase.moves else None,
        lanes=lanes,
        known=tasks is not None,
        done=done if tasks is not None else convergence.running,
        wanted=convergence.wanted,
        failures=_failures(lanes, parts),
        allowed=None if action == "continue" else int(config.max_failure_ratio * len(lanes) + 1e-6),
        action=action,
    )


def _judge(service: Service, tasks: Sequence[Task], parts: Sides, snapshot: Snapshot) -> Convergence:
    """Asks for the judgement as if all its waiting times had passed: this change began earlier."""
    old = frozenset(task.id for task in tasks if (task.created or 0.0) < parts.started)
    began = None if service.update is None else 0.0
    back = service.update is not None and service.update.state.startswith("rollback") and parts.by_hand
    watch = Watch(service.id, service.update is not None, old, began, back, version=-1)
    return judge(watch, snapshot, elapsed=1e9, steady=1e9)


_PHASES = {
    "updating": Phase.UPDATING,
    "paused": Phase.PAUSED,
    "rollback_started": Phase.ROLLING_BACK,
    "rollback_paused": Phase.ROLLBACK_PAUSED,
    "rollback_completed": Phase.ROLLED_BACK,
}
_ENDS = {Progress.CONVERGED: Phase.DONE, Progress.FAILED: Phase.FAILED, Progress.GONE: Phase.FAILED}


def _phase(service: Service, convergence: Convergence) -> Phase:
    """Corrects the phase of a requested rollback, which the judgement reports as converged."""
    state = service.update.state if service.update is not None else ""
    if state == "rollback_started" and convergence.progress.ended:  # see ``rollback_left_open``
        return Phase.ROLLED_BACK if convergence.progress is Progress.CONVERGED else Phase.FAILED
    return _PHASES.get(state) or _ENDS.get(convergence.progress, Phase.STARTING)


def _slots(tasks: Sequence[Task], snapshot: Snapshot, wanted: int, now: float) -> tuple[SlotHealth, ...]:
    """Returns the wanted replicas and, if these are too few, those whose task was just told to stop: a replica stays in
    the list between its previous task and its new one."""
    found = slots_of(tasks, snapshot.nodes, now)
    if len(found) >= wanted:
        return found
    here = {(slot.slot, slot.node_id if not slot.slot else "") for slot in found}
    rest = [t for t in tasks if (t.slot, t.node_id if not t.slot else "") not in here and t.desired_state != "remove"]
    for task in sorted(rest, key=lambda t: (t.is_over, -(t.since or 0.0))):
        key = (task.slot, task.node_id if not task.slot else "")
        if key not in here and len(found) < wanted:
            here.add(key)
            found += slots_of([t for t in rest if (t.slot, "" if t.slot else t.node_id) == key], snapshot.nodes, now)
    return tuple(sorted(found, key=lambda slot: (slot.slot, slot.node_id)))


def _lanes(
    slots: Sequence[SlotHealth], parts: Sides, phase: Phase, config: RolloutConfig, now: float
) -> tuple[Lane, ...]:
    found = [_lane(slot, parts, phase, config, now) for slot in slots]
    waiting = sum(1 for lane in found if lane.step is ReplicaStep.WAITS)
    # The updater's order is unpredictable: only the last replicas are known to be next.
    if phase.moves and 0 < waiting <= (config.parallelism or waiting):
        found = [replace(lane, step=ReplicaStep.NEXT) if lane.step is ReplicaStep.WAITS else lane for lane in found]
    return tuple(found)


def _lane(slot: SlotHealth, parts: Sides, phase: Phase, config: RolloutConfig, now: float) -> Lane:
    current = slot.current
    every = [*slot.past, *((current,) if current is not None else ())]
    every.sort(key=lambda task: task.created or 0.0)
    first = _first(every, parts)
    tried = tuple(
        t
        for t in every
        if parts.fresh(t) and t.is_over and t is not current and (t.failed or t.error) and (t.created or 0.0) > first
    )
    step = _step(current, tried, parts, phase, config, now) if current is not None else ReplicaStep.WAITS
    return Lane(slot.slot, slot.node_id, step, current, tried, tuple(every))


def _first(tasks: Sequence[Task], parts: Sides) -> float:
    """Returns the time after which attempts belong to this change. Earlier ones belong to another change to the same
    image: only a requested rollback knows its attempts by their image alone."""
    if not (parts.by_hand and parts.images_differ):
        return 0.0
    return max((t.created or 0.0 for t in tasks if parts.wanted(t) and (t.created or 0.0) < parts.started), default=0.0)


def _step(
    task: Task, tried: Sequence[Task], parts: Sides, phase: Phase, config: RolloutConfig, now: float
) -> ReplicaStep:
    going = task.desired_state in ("shutdown", "remove") and not task.is_over
    if not parts.wanted(task):
        if phase.back:
            return ReplicaStep.STOPPING if going else ReplicaStep.GOES_BACK if phase.moves else ReplicaStep.KEPT
        if not phase.moves:
            return ReplicaStep.KEPT
        return ReplicaStep.STOPPING if going else ReplicaStep.WAITS
    if task.state == "complete":
        return ReplicaStep.DONE
    if task.is_over:
        return ReplicaStep.FAILED
    if task.state == "running":
        young = task.since is not None and now - task.since < config.monitor
        return ReplicaStep.WATCHED if young and phase.moves and parts.fresh(task) else ReplicaStep.DONE
    if task.state == "pending" and task.error:
        return ReplicaStep.PENDING
    return ReplicaStep.AGAIN if tried else ReplicaStep.STARTING


def _failures(lanes: Sequence[Lane], parts: Sides) -> int:
    """Counts the replicas whose first task of this change failed, as the updater does: later tasks are started by the
    restart policy."""
    count = 0
    for lane in lanes:
        first = next((task for task in lane.tasks if parts.counted(task)), None)
        count += first is not None and first.failed
    return count
