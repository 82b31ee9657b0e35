"""Classifies each replica of a service, following SwarmKit's rules for slots, restarts and updates.

Durations come from creation times where possible. Those are all from the manager's clock, whereas a node renews the
status time of its tasks, even of ended ones, whenever its engine restarts.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from enum import StrEnum
from itertools import takewhile

from msgspec import Struct

from backends.model import Mode, Node, Service, Snapshot, Task
from backends.state.constraints import matching_nodes
from backends.state.exits import SCHEDULE_DELAY, counts_as_stopped_at, ended_badly, is_periodic, is_server
from backends.state.health_checks import effective_check, has_health_check, unhealthy_window
from backends.state.relations import relations

#: Failures are counted over this many seconds.
FAILURE_WINDOW = 600.0
#: Seconds that a replica must run to count as recovered. Otherwise one that exits shortly after each start would flap
#: between healthy and failing.
SETTLING = 30.0
#: A replica is in a restart loop if ``LOOP_EXITS`` tasks in a row exit with 0 within ``SHORT_RUN`` seconds.
SHORT_RUN, LOOP_EXITS = 15.0, 3
_ENDED_STATES = {"complete": "complete", "failed": "failed", "rejected": "failed", "orphaned": "unknown"}
#: ``SHORT_RUN`` for a server, which has less reason to exit than a worker that recycles itself.
_SHORT_SERVER_RUN = 120.0
#: A task that is ``starting`` for this many seconds is waiting for a health check, perhaps one from its image.
_CHECKED_START = 10.0
#: Seconds that a task may stay in a state before it is stuck. Allocation takes milliseconds, a pull minutes.
_TIMEOUTS = {"new": 5.0, "pending": 600.0, "preparing": 600.0, "starting": 300.0}
DEFAULT_TIMEOUT = 120.0
#: Seconds within which Swarm replaces the tasks of a drained node.
_RESCHEDULING = 5.0
#: The scheduler's words for what an old task may be holding, besides resources (``scheduler/filter.go``).
_HELD = ("host-mode port", "max replicas", "CSI volume")


class Problem(StrEnum):
    """What keeps a service from running as specified."""

    UNALLOCATED = "unallocated"
    """Tasks stay ``new``, because Swarm cannot give them or the service an address or port."""
    UNSCHEDULABLE = "unschedulable"
    """No node is suitable. A global service may then have no task at all."""
    BLOCKED_BY_OLD_TASK = "blocked by old task"
    """A start-first update needs the port, resources or place that the task it replaces still holds."""
    CRASHING = "crashing"
    """Tasks fail or are rejected, and Swarm tries again."""
    EXIT_LOOP = "exit loop"
    """Tasks keep ending with exit code 0, by themselves or when stopped for being unhealthy."""
    RESTARTING = "restarting"
    """A task has ended and was replaced, but the task history limit hides how, and how often."""
    NOT_RESTARTED = "not restarted"
    """A task ended, and the restart condition rules out a replacement."""
    ATTEMPTS_USED_UP = "attempts used up"
    UPDATE_PAUSED = "update paused"
    ROLLED_BACK = "rolled back"
    """Swarm rolled back the last update by itself. The service may well be healthy."""
    NO_PROGRESS = "no progress"
    """A task has been assigned, preparing or starting for far too long."""
    NODE_DOWN = "node down"
    UPDATE_STRANDED = "update stranded"
    """The update waits for a new task whose node went down before it ran, even if that task has been replaced."""


class SlotHealth(Struct, frozen=True):
    """Health of one replica, i.e. one slot of a replicated service or one node of a global service."""

    slot: int
    """Replica number; 0 for global services."""
    node_id: str
    state: str
    current: Task
    """The replica's task that Swarm wants to be running or, if there is none, its newest task."""
    past: tuple[Task, ...] = ()
    """Older tasks of the replica, newest first."""
    failed_at: tuple[float, ...] = ()
    """When tasks of the current spec failed within the last ten minutes."""
    ended: tuple[Task, ...] = ()
    """Tasks of the current spec that failed, or exited although they should keep running; newest first."""
    up: Task | None = None
    """The newest task that is running, is meant to, and is not on a node that is down."""
    completed: Task | None = None
    """The task that finished the replica's work, for good or until the next periodic run."""
    problem: Problem | None = None
    culprit: Task | None = None
    until: float | None = None
    """Time at which ``problem`` may change although no task does."""

    @property
    def failures(self) -> int:
        return len(self.failed_at)

    @property
    def tasks(self) -> list[Task]:
        """All tasks, oldest first."""
        return sorted((*self.past, self.current), key=created_at)


def task_word(task: Task, node: Node | None = None) -> str:
    """Returns the simplified state that tables show for a task, such as ``running``, ``starting`` or ``failed``.

    ``node`` is the task's node. If that node is down, a task that has not ended is shown as ``unknown``, because its
    last reported state may be outdated.
    """
    if task.is_over:
        return _ENDED_STATES.get(task.state, "shutdown")
    if node is not None and node.state == "down":
        return "unknown"
    if task.state in ("running", "pending"):
        return task.state
    return "waiting" if task.state in ("new", "allocated") else "starting"


def created_at(task: Task) -> float:
    return task.created or 0.0


def _meets_condition(service: Service, task: Task) -> bool:
    condition = service.restart.condition
    return condition != "none" and (task.state != "complete" or (condition == "any" and not service.is_job))


def would_restart(service: Service, task: Task, tasks: Iterable[Task], now: float) -> bool:
    """Returns whether Swarm would replace ``task`` if it failed now, or if its node were drained or went down.

    ``tasks`` are the service's. Only the leader knows the attempts; they are counted here from the task history, which
    may be too short to show that they are used up. An update resets them.
    """
    policy = service.restart
    if not _meets_condition(service, task):
        return False
    if not policy.max_attempts:
        return True
    created = sorted(t.created or 0.0 for t in tasks if t.replica == task.replica and t.iteration == task.iteration)
    changed = (service.update.started if service.update else None) or 0.0
    restarts = [at for at in created if changed <= at <= (task.created or 0.0)][1:]
    return sum(not policy.window or at > now - policy.window for at in restarts) < policy.max_attempts


def slots_of(service: Service, tasks: Sequence[Task], nodes: Mapping[str, Node], now: float) -> tuple[SlotHealth, ...]:
    """Returns the replicas that the service should have and that have a task, in order."""
    groups: dict[tuple[int, str], list[Task]] = {}
    for task in sorted(tasks, key=created_at, reverse=True):
        if task.iteration == service.iteration and task.desired_state != "remove":
            # The slots of a job start at 0.
            groups.setdefault((task.slot, "") if service.mode is Mode.REPLICATED_JOB else task.replica, []).append(task)
    # A replica without a desired task may be left over from a larger scale, or from a node that is no longer eligible.
    if idle := [key for key, members in groups.items() if not any(task.is_desired for task in members)]:
        surplus = []
        if service.mode is Mode.REPLICATED and service.replicas is not None:
            surplus = idle[max(0, service.replicas - len(groups) + len(idle)) :]
        elif service.mode is Mode.GLOBAL and nodes:
            eligible = {node.id for node in matching_nodes(nodes.values(), service.constraints) if node.takes_tasks}
            surplus = [key for key in idle if key[1] not in eligible]
        for key in surplus:
            del groups[key]
    rules = _SlotRules(service, tasks, nodes, now, _makes_room(service, tasks, nodes))
    return tuple(rules.slot(groups[key]) for key in sorted(groups))


def has_finished(service: Service, snapshot: Snapshot) -> bool:
    """Whether a service has done its work for good, as a migration has. Scaling or updating it would run it again."""
    return has_finished_with(service, relations(snapshot).tasks_of(service.id))


def has_finished_with(service: Service, tasks: Sequence[Task]) -> bool:
    if any(task.is_active for task in tasks):
        return False
    return any(slot.completed for slot in slots_of(service, tasks, {}, math.inf))


def stopping_tasks(tasks: Iterable[Task], nodes: Mapping[str, Node]) -> list[Task]:
    """Leaves out the tasks on unreachable nodes, which Swarm reports as shutting down for a day."""
    return [
        t
        for t in tasks
        if t.is_stopping and t.holds_resources and getattr(nodes.get(t.node_id), "state", "") == "ready"
    ]


def _makes_room(service: Service, tasks: Sequence[Task], nodes: Mapping[str, Node]) -> bool:
    """Returns whether old tasks are about to release what pending ones may be waiting for."""
    if not any(task.is_unschedulable for task in tasks):
        return False
    up = {task.replica for task in tasks if task.is_up} if service.is_updating else ()
    replacing = (t for t in tasks if t.is_active and t.holds_resources and not t.is_up and t.replica in up)
    return any(replacing) or bool(stopping_tasks(tasks, nodes))


def _is_side_effect(task: Task, tasks: Iterable[Task]) -> bool:
    """Returns whether the engine cancelled ``task`` amid failures that show the real cause."""
    return task.was_cancelled and any(
        t.failed and not t.was_cancelled and abs((t.since or 0.0) - (task.since or 0.0)) < FAILURE_WINDOW for t in tasks
    )


#: A replica's problem, the task that shows it, and the time at which this may change.
_Verdict = tuple[Problem | None, Task | None, float | None]
_FINE: _Verdict = (None, None, None)


class _SlotRules(Struct):
    service: Service
    tasks: Sequence[Task]
    nodes: Mapping[str, Node]
    now: float
    makes_room: bool

    def slot(self, tasks: Sequence[Task]) -> SlotHealth:
        """``tasks`` are those of one replica, newest first."""
        current = next((t for t in tasks if t.is_active), None) or next((t for t in tasks if t.is_desired), tasks[0])
        state = task_word(current, self.nodes.get(current.node_id))
        restart = self._hidden_restart(current) if len(tasks) == 1 else _FINE
        if len(tasks) == 1 and state == "running" and current.is_desired and restart is _FINE:
            return SlotHealth(current.slot, current.node_id, state, current, up=current)
        up = next((t for t in tasks if t.is_desired and task_word(t, self.nodes.get(t.node_id)) == "running"), None)
        start = self._spec_start(current)
        # An update replaces even a task that is not restarted.
        own = [t for t in tasks if created_at(t) >= start or (t is current and not self.service.is_updating)]
        own = [t for t in own if t is current or not _is_side_effect(t, own)]
        # Swarm creates the next task as soon as one ends.
        ends = dict(zip((t.id for t in tasks[1:]), map(created_at, tasks), strict=False))
        times = (min(t.since or t.updated or created_at(t), ends.get(t.id) or self.now) for t in own if t.failed)
        failed_at = tuple(at for at in times if at > self.now - FAILURE_WINDOW)
        over = [t for t in own if t.is_over]
        ended = tuple(t for t in over if ended_badly(self.service, t))
        verdicts = [self._progress(current, state, up), restart] if current.is_active else []
        if not current.is_active and current in own:
            verdicts.append(self._end(current))
        if over:
            verdicts += [self._crash(current, over[0], ended, failed_at), self._exit_loop(current, over, ends)]
        problem, culprit, _ = next((verdict for verdict in verdicts if verdict[0]), _FINE)
        until = min((at for _, _, at in verdicts if at is not None), default=None)
        is_done = over and over[0].state == "complete" and not (up or problem or over[0] in ended)
        # Only a periodic task has a successor that is not more of the same work.
        is_done = is_done and (over[0] is current or self.service.restart.delay >= SCHEDULE_DELAY)
        past, completed = tuple(t for t in tasks if t is not current), over[0] if is_done else None
        return SlotHealth(
            current.slot,
            current.node_id,
            state,
            current,
            past,
            failed_at,
            ended,
            up,
            completed,
            problem,
            culprit,
            until,
        )

    def _spec_start(self, current: Task) -> float:
        """Returns the time before which a replica's ended tasks say nothing about the current spec."""
        service, update = self.service, self.service.update
        if update is None:
            # The last change, such as scaling, replaced nothing. It only clears replicas that had recovered before it.
            changed = service.updated or 0.0
            return changed if current.is_up and (current.since or changed) < changed - SETTLING else 0.0
        if service.is_auto_rolled_back and update.state != "rollback_paused":
            # The start time is still that of the failed update.
            return update.completed or service.updated or 0.0
        return update.started or 0.0

    def _progress(self, task: Task, state: str, up: Task | None) -> _Verdict:
        """Checks that a desired task runs, or can get there."""
        if state == "unknown":
            return Problem.NODE_DOWN, task, None
        if state == "running":
            return _FINE
        if task.is_unschedulable and not self.makes_room:
            return Problem.BLOCKED_BY_OLD_TASK if up and self._blocks(up, task) else Problem.UNSCHEDULABLE, task, None
        since, timeout = (
            max(task.updated or task.since or 0.0, task.created or self.now),
            _TIMEOUTS.get(task.state, DEFAULT_TIMEOUT),
        )
        if task.state == "starting":
            timeout = max(timeout, unhealthy_window(effective_check(self.service))[1])
        elif task.is_delayed and task.state != "new":
            timeout += self.service.restart.delay
        if self.now < since + timeout:
            return None, None, since + timeout
        return Problem.UNALLOCATED if task.state == "new" else Problem.NO_PROGRESS, task, None

    def _hidden_restart(self, task: Task) -> _Verdict:
        """Checks whether a replica's only task replaces one that ended, rather than one that was updated or moved."""
        service, created = self.service, created_at(task)
        settled = created + service.restart.delay + SHORT_RUN if task.state == "running" else None
        if (settled is not None and self.now >= settled) or service.is_job or service.is_updating:
            return _FINE
        is_scheduled_run = is_periodic(service) and not task.is_delayed
        if is_scheduled_run or service.restart.may_give_up:
            return _FINE
        if not (task.is_delayed or (task.holds_resources and created > (service.updated or created) + SETTLING)):
            return _FINE
        margin = _RESCHEDULING if task.is_delayed else SETTLING
        is_moved = any(created <= (node.updated or 0.0) + margin for node in self.nodes.values())
        if is_moved and not task.is_delayed:
            return _FINE
        if is_moved and self.now < created + SETTLING:  # a task from a drained node skips the restart delay
            return None, None, created + SETTLING
        return Problem.RESTARTING, task, settled

    def _blocks(self, old: Task, new: Task) -> bool:
        """Returns whether ``old`` holds what its replacement needs, on a node that could otherwise take it."""
        node, need = self.nodes.get(old.node_id), self.service.resources
        if node is None or not node.takes_tasks or not matching_nodes([node], self.service.constraints):
            return False
        if need.reserve_cpu > node.nano_cpus or need.reserve_memory > node.memory:
            return False
        held = old.resources or need
        reserves = bool(held.reserve_cpu or held.reserve_memory or held.reserve_generic)
        return any(words in new.error for words in _HELD) or (reserves and "insufficient resources" in new.error)

    def _end(self, task: Task) -> _Verdict:
        """Checks a replica whose last task has no replacement."""
        if task.state == "complete" and not ended_badly(self.service, task):
            due = counts_as_stopped_at(self.service, task, self.tasks, self.nodes.get(task.node_id))
            if due is None or self.now < due:
                return None, None, due
        if not _meets_condition(self.service, task):
            return Problem.NOT_RESTARTED, task, None
        # Swarm shuts a task down and creates its replacement in one transaction.
        if self.service.restart.max_attempts and not task.is_desired:
            return Problem.ATTEMPTS_USED_UP, task, None
        return _FINE

    def _crash(self, current: Task, last: Task, ended: Sequence[Task], failed_at: Sequence[float]) -> _Verdict:
        """A failure of any age counts until the replica runs again; repeated ones count for a little longer."""
        if current.state != "running":
            return (Problem.CRASHING, last, None) if last.failed else _FINE
        # A loop is over once a task has clearly outlived its predecessor.
        life = failed_at[0] - failed_at[1] - self.service.restart.delay if len(failed_at) >= LOOP_EXITS else 0.0
        settled = (current.since or 0.0) + max(SETTLING, 1.5 * life)
        is_loop = len(failed_at) > 1 and self.now < settled
        return (Problem.CRASHING, ended[0], settled) if is_loop else _FINE

    def _exit_loop(self, current: Task, over: Sequence[Task], ends: Mapping[str, float]) -> _Verdict:
        service, delay = self.service, self.service.restart.delay
        if over[0].state != "complete" or not ended_badly(service, over[0]) or not _meets_condition(service, over[0]):
            return _FINE
        is_running, checked_at = current.state == "running", (current.since or self.now) + _CHECKED_START
        if delay >= SCHEDULE_DELAY and not is_running:
            return Problem.EXIT_LOOP, over[0], None
        short, needed = _SHORT_SERVER_RUN if is_server(service) else SHORT_RUN, LOOP_EXITS
        if has_health_check(service) or (current.state == "starting" and self.now >= checked_at):
            # The engine reports an unhealthy task as complete if its program exits with 0 on the stop signal.
            short, needed = max(FAILURE_WINDOW, unhealthy_window(effective_check(service))[1]), 1 + is_running
        elif service.update_config is not None:
            short = max(short, service.update_config.monitor)
        exits = takewhile(lambda t: t.state == "complete", over[:needed])
        cycles = [ends.get(t.id, t.since or self.now) - created_at(t) for t in exits]
        if len(cycles) < needed or max(cycles) >= delay + short:
            return None, None, checked_at if current.state == "starting" and self.now < checked_at else None
        # The loop is over once a task has clearly outlived its predecessors.
        end = created_at(current) + max(delay + SHORT_RUN, 1.5 * max(cycles)) if is_running else None
        return (Problem.EXIT_LOOP, over[0], end) if end is None or self.now < end else _FINE
