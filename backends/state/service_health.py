"""Works out the one state of a service, such as ``failing``, that all views and commands show."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from backends.model import STOPPED_LABEL, Mode, Node, Service, Task
from backends.model.service import ONE_OFF_LABEL
from backends.state.constraints import matching_nodes
from backends.state.exits import SCHEDULE_DELAY, is_periodic, keeps_running
from backends.state.health_checks import has_health_check
from backends.state.severity import Severity, severity
from backends.state.slots import DEFAULT_TIMEOUT, LOOP_EXITS, SlotHealth, created_at, slots_of
from backends.state.slots import FAILURE_WINDOW as FAILURE_WINDOW
from backends.state.slots import Problem as Problem
from backends.util.wording import count_of, duration, listing, plural, short_image, times

#: Number of old tasks that Swarm keeps per replica by default. Any earlier failures are no longer visible.
TASK_HISTORY = 4
EXIT_LOOP_FIX = (
    "Run the container's command in the foreground. If the command is meant to exit, use "
    f"--restart-condition on-failure, --mode replicated-job, or a --restart-delay of {SCHEDULE_DELAY:.0f}s or more."
)
#: The state that each problem of a replica gives its service, and what to say about the replica. The first one wins.
_PROBLEMS = {
    Problem.ATTEMPTS_USED_UP: ("stuck", "{who} {end} and used up all restart attempts"),
    Problem.NOT_RESTARTED: ("stuck", "{who} {end} and will not be restarted (restart condition {condition})"),
    Problem.CRASHING: ("failing", "{who} failed {often}"),
    Problem.EXIT_LOOP: ("failing", "{who} {end}, but should keep running"),
    Problem.RESTARTING: ("failing", "{who} ended and been restarted"),
    Problem.UNALLOCATED: ("stuck", "{who} not been allocated an address or port"),
    Problem.BLOCKED_BY_OLD_TASK: ("stuck", "the new task waits for the old one, which stops only after it: {error}"),
    Problem.UNSCHEDULABLE: ("pending", "{error}"),
    Problem.NO_PROGRESS: ("stuck", "{who} been {state} for too long"),
    Problem.NODE_DOWN: ("degraded", "{node} is down"),
}


class ServiceHealth(Struct, frozen=True):
    """The health of a service: its state, such as ``failing``, its replica counts, and an explanation."""

    state: str
    """``failing``, ``stuck``, ``pending``, ``degraded``, ``updating``, ``starting``, ``healthy`` or ``stopped``.

    Services whose tasks run to completion may also be ``running`` or ``complete``.
    """
    running: int
    """Number of replicas that are up. Unlike Docker's count, it omits tasks that are stopping or on a down node."""
    desired: int
    reason: str = ""
    """Explanation, such as ``1 of 4 replicas runs; slots 2, 3 and 4 have failed 17 times in 10 min``."""
    error: str = ""
    """Full error of the newest failure, or the reason why a task is pending."""
    failures: int = 0
    """Number of tasks that failed within the last ten minutes."""
    at_least: bool = False
    """True if ``failures`` is only a lower bound, because the engine keeps just five tasks per slot."""
    updated: int = 0
    """During a rolling update or rollback, the number of replicas that have been replaced so far; otherwise 0."""
    since: float | None = None
    """Time at which the service entered its current state. If the state is ``starting``, the time at which one of its
    tasks last changed state.
    """
    began_before: float | None = None
    """If ``since`` is unknown because Swarm has dropped the first failures, the time of the oldest one left."""
    slots: tuple[SlotHealth, ...] = ()
    until: float | None = None
    """Time at which this result must be recomputed even without new input, e.g. when a failure becomes too old to
    count.
    """
    detail: str = ""
    """If all replicas run, the part of ``reason`` that says what is wrong or under way."""
    problem: Problem | None = None
    culprit: Task | None = None
    """The task that shows ``problem`` best or, without a problem, one that is still starting."""
    completed: int = 0
    """Number of replicas that have finished their work."""
    shown: tuple[int, int] = (0, 0)
    """Running and desired tasks as in ``docker service ls``; for a job, progress towards its total."""
    lost: int = 0
    """Number of tasks in ``shown`` that are on a down node."""
    may_still_run: bool = False
    """True if the service should have no task, but one was last seen running on a node that is down."""

    @property
    def severity(self) -> Severity:
        return severity(self.state)

    @property
    def replicas(self) -> str:
        """Docker's count, e.g. ``3/4``."""
        return "{}/{}".format(*self.shown)

    @property
    def ready(self) -> str:
        """The count for the UI, without the tasks on a down node."""
        return f"{self.shown[0] - self.lost}/{self.shown[1]}"


def service_health(
    service: Service,
    tasks: Sequence[Task] | None,
    nodes: Mapping[str, Node],
    now: float,
    *,
    counts_newer: bool = False,
) -> ServiceHealth:
    """Returns a service's health, such as ``healthy`` or ``failing``, and the reason for it.

    Set ``counts_newer`` if ``service.running`` was fetched more recently than ``tasks``.
    """
    slots = slots_of(service, tasks, nodes, now) if tasks else ()
    desired = desired_tasks(service, nodes, tasks)
    # Docker counts every task last reported as running, and for a global service those told to run.
    running, shown = service.running, (service.running, service.desired if service.has_counts else desired)
    if tasks is not None:
        reported = _reported(service, tasks)
        running = sum(slot.up is not None for slot in slots)
        if not counts_newer:
            shown = (reported, sum(t.desired_state == "running" for t in tasks))
        elif not running <= service.running <= reported:
            running = min(service.running, running + abs(service.running - reported))
    failed_at = [at for slot in slots for at in slot.failed_at]
    failed = [t for slot in slots if slot.failed_at for t in slot.ended if t.failed]
    changes = [slot.until for slot in slots if slot.until] + [at + FAILURE_WINDOW for at in failed_at]
    base = ServiceHealth(
        "healthy",
        running,
        desired,
        error=_error(max(failed, key=created_at)) if failed else "",
        failures=len(failed_at),
        at_least=any(slot.failures >= len(slot.past) >= TASK_HISTORY for slot in slots),
        slots=slots,
        until=min(changes, default=None),
        completed=sum(slot.completed is not None for slot in slots),
        shown=shown if service.mode is Mode.GLOBAL else (shown[0], desired),
    )
    if service.is_one_off:
        reason = f"temporary copy of {service.labels[ONE_OFF_LABEL]}" + ("" if running else "; it is not running")
        return replace(base, state="running" if running else "stopped", desired=running, reason=reason, failures=0)
    if service.is_job and (desired or slots or not _lacks_node(service, nodes)):
        return _job(base, service, nodes)
    if service.is_stopped or not desired:
        return _idle(base, service, tasks or (), nodes)
    health = _classify(base, service, tasks, nodes, now)
    if health.problem is None and service.is_auto_rolled_back:
        health = replace(health, problem=Problem.ROLLED_BACK, culprit=_failed_the_update(service, tasks or ()))
    elif health.problem is None and health.severity == "chg":
        starting = (slot.current for slot in slots if slot.current.is_active and slot.current is not slot.up)
        health = replace(health, culprit=next(starting, None))
    if shown[0] > running and (lost := sum(_is_lost(task, nodes) for task in tasks or ())):
        reason = f"{health.reason}; Docker still counts {plural(lost, 'task')} on a down node"
        health = replace(health, reason=reason, lost=min(lost, shown[0] - running))
    elif tasks is None and running > desired and health.state == "healthy":
        # Until the tasks are loaded, a down node is the likely reason for a surplus.
        health = replace(health, lost=running - desired if any(n.state == "down" for n in nodes.values()) else 0)
    return health


def _reported(service: Service, tasks: Sequence[Task]) -> int:
    return sum([t.state == "running" and t.iteration == service.iteration for t in tasks])


def counts_agree(service: Service, tasks: Sequence[Task]) -> bool:
    """Returns whether ``service_health`` has the same result with and without ``counts_newer``."""
    return service.mode is not Mode.GLOBAL and service.running == _reported(service, tasks)


def _is_lost(task: Task, nodes: Mapping[str, Node]) -> bool:
    return task.state == "running" and task.node_id in nodes and nodes[task.node_id].state == "down"


def _lacks_node(service: Service, nodes: Mapping[str, Node]) -> bool:
    eligible = (node for node in matching_nodes(nodes.values(), service.constraints) if node.takes_tasks)
    return service.mode.is_global and bool(nodes) and not any(eligible)


def _idle(base: ServiceHealth, service: Service, tasks: Sequence[Task], nodes: Mapping[str, Node]) -> ServiceHealth:
    left = f"{base.shown[0]} still running" if base.shown[0] else ""
    if lost := sorted({nodes[task.node_id].name for task in tasks if _is_lost(task, nodes)}):
        left = f"but it may still be running on {listing(lost)}, which the managers cannot reach"
        base = replace(base, may_still_run=True)
    if service.is_stopped:
        before = service.labels[STOPPED_LABEL]
        counted = before.isdecimal() and len(before) < 10
        reason = stop_reason(service) + (f"; starts again with {plural(int(before), 'replica')}" if counted else "")
        return replace(base, state="stopped", desired=0, reason=reason + (left and f"; {left}"), error="", failures=0)
    if service.mode.is_global:
        return replace(base, state="pending", reason="no node can run its tasks", problem=Problem.UNSCHEDULABLE)
    return replace(base, state="stopped", reason="scaled to 0" + (left and f", {left}"))


def _classify(
    base: ServiceHealth, service: Service, tasks: Sequence[Task] | None, nodes: Mapping[str, Node], now: float
) -> ServiceHealth:
    running, desired, update = base.running, base.desired, service.update
    count, is_full = count_of(running, desired, "replicas"), running + base.completed >= desired
    is_paused = update is not None and update.state.endswith("paused") and not _ran_everywhere(service, base.slots)
    troubled = [slot for slot in base.slots if slot.problem]
    if is_full:
        # If a newer count shows a replica running, its tasks are outdated; only a loop is likely to go on.
        troubled = [s for s in troubled if s.up or (len(s.ended) > 1 and s.culprit in s.ended)]
    if is_paused:
        # With start-first, the old task keeps serving.
        troubled = [slot for slot in troubled if sum(t.is_active for t in slot.tasks) < 2 or not slot.up]
    if is_full and service.is_updating and troubled and _tolerates_failures(base, service):
        troubled = [s for s in troubled if not (s.up and s.culprit in s.ended and len(s.ended) < LOOP_EXITS)]
    if troubled:
        return _troubled(base, service, troubled, nodes, count)
    if update is not None and is_paused:
        operation = "rollback" if service.is_rolled_back else "update"
        detail = f"its {operation} is paused: {update.message or 'the engine gives no reason'}"
        culprit = _failed_the_update(service, tasks or ())
        base = replace(base, problem=Problem.UPDATE_PAUSED, culprit=culprit, error=base.error or update.message)
        return replace(base, state="degraded", reason=f"{count}; {detail}", detail=detail, since=update.started)
    if stranded := _stranded_task(service, tasks or (), nodes):
        detail = f"its update waits for a task on {nodes[stranded.node_id].name}, which is down"
        base = replace(base, problem=Problem.UPDATE_STRANDED, culprit=stranded, since=stranded.created)
        return replace(base, state="stuck", reason=f"{count}; {detail}", detail=detail)
    if base.completed and is_full and not (running and service.is_updating):
        reason = f"{min(base.completed, desired)} of {desired} completed"
        if any(slot.current.is_delayed for slot in base.slots):
            reason += f", to run again after {duration(service.restart.delay)}"
        reason += f", {running} running" if running else ""
        return replace(base, state="running" if running else "complete", reason=reason)
    if service.is_updating and not (is_full and tasks is not None and rollback_left_open(service, tasks, nodes)):
        return _rollout(base, service, tasks, now)
    if tasks is not None and not (tasks or running) and service.updated and keeps_running(service):
        # A global service gets a task only once a node is eligible.
        changes = [node.updated or 0.0 for node in nodes.values() if service.mode is Mode.GLOBAL]
        due, detail = max([service.updated, *changes]) + DEFAULT_TIMEOUT, "Swarm has created no task"
        if now >= due:
            return replace(base, state="stuck", reason=f"{count}; {detail}", detail=detail, problem=Problem.NO_PROGRESS)
        base = replace(base, until=due)
    if not is_full:
        reason = count if tasks is not None else f"{count}; its tasks are not loaded yet"
        changed = max((t.since or t.created or 0.0 for t in tasks or ()), default=None)
        return replace(base, state="starting", reason=reason, since=changed)
    return replace(base, reason=count if running == desired else f"{running} running, {desired} desired")


def _stranded_task(service: Service, tasks: Sequence[Task], nodes: Mapping[str, Node]) -> Task | None:
    """The updater waits without a time limit for the first task that it creates for each replica."""
    if service.update is None or service.update.state != "updating":
        return None
    start = service.update.started or 0.0
    first = {t.replica: t for t in sorted(tasks, key=created_at, reverse=True) if created_at(t) >= start}
    waiting = (t for t in first.values() if t.holds_resources and t.state != "running" and t.node_id in nodes)
    return next((t for t in waiting if nodes[t.node_id].state == "down"), None)


def _troubled(
    base: ServiceHealth, service: Service, slots: Sequence[SlotHealth], nodes: Mapping[str, Node], count: str
) -> ServiceHealth:
    """Describes the most serious problem among ``slots``."""
    problem = min((slot.problem for slot in slots if slot.problem), key=list(_PROBLEMS).index)
    slots = [slot for slot in slots if slot.problem is problem]
    culprits = [slot.culprit for slot in slots if slot.culprit]
    task = max(culprits, key=lambda t: (not t.was_cancelled, created_at(t)))
    state, template = _PROBLEMS[problem]
    if problem is Problem.UNSCHEDULABLE and base.running >= base.desired:
        state, template = "stuck", "its update cannot continue: {error}"
    elif problem is Problem.RESTARTING and is_periodic(service):
        state, template = "degraded", "it will run again, but the task history limit hides how the last run ended"
    failed_at = [at for slot in slots for at in slot.failed_at]
    often = f"{'at least ' * base.at_least}{times(len(failed_at))} in {duration(FAILURE_WINDOW)}"
    is_checked = has_health_check(service)
    exited = "exited with code 0" + " or failed the health check" * is_checked
    detail = template.format(
        who=_slots_subject(slots, nodes),
        end="failed" if task.failed else exited if task.state == "complete" else "been shut down",
        often=often if failed_at else "and not run since",
        condition=service.restart.condition,
        error=task.error,
        state=task.state,
        node=nodes[task.node_id].name if task.node_id in nodes else "its node",
    )
    error = _error(task) if task.failed else task.error
    since = min((t.created if t.is_unschedulable else t.since) or created_at(t) for t in culprits) or None
    if state == "failing":
        # If older failures were dropped, the oldest remaining one is not the first, and changes with each new failure.
        since = None if base.at_least else min(failed_at, default=None)
        base = replace(base, began_before=None if since else min(failed_at, default=task.since))
        error = error or ("" if is_checked or task.state != "complete" or task.interrupted else EXIT_LOOP_FIX)
        if not service.is_job:
            count += (" runs" if base.running == 1 else " run") + " again" * (base.running >= base.desired)
    base = replace(base, problem=problem, culprit=task, error=error, since=since)
    return replace(base, state=state, reason=f"{count}; {detail}", detail=detail)


def _ran_everywhere(service: Service, slots: Sequence[SlotHealth]) -> bool:
    """Returns whether an update reached every replica of a service that is meant to exit, and nothing failed.

    Swarm pauses such an update all the same, because it counts any exit as a failure.
    """
    from backends.state.sides import sides

    new = [[t for t in slot.tasks if sides(service, ()).is_new(t)] for slot in slots]
    ends = [t.state == "complete" and not t.interrupted for tasks in new for t in tasks if t.is_over]
    return not keeps_running(service) and all(new) and bool(ends) and all(ends)


def _failed_the_update(service: Service, tasks: Sequence[Task]) -> Task | None:
    """Returns the task that made Swarm pause or roll back the update or, if that is gone, one that ended like it."""
    update = service.update
    assert update is not None
    start, end = update.started or 0.0, update.completed or float("inf")
    ended = [t for t in tasks if (t.failed or t.state == "complete") and start <= created_at(t) <= end]
    ended.sort(key=lambda t: t.id)
    pick = min if service.is_auto_rolled_back and update.state != "rollback_paused" else max
    return next((t for t in tasks if update.message.endswith(f" {t.id}")), pick(ended, key=created_at, default=None))


def rollback_left_open(service: Service, tasks: Sequence[Task], nodes: Mapping[str, Node]) -> bool:
    """Returns whether a service is stuck in ``rollback_started`` although no tasks are left to replace.

    This happens to jobs, and to global services that had no task on an active node when the rollback began.
    """
    update = service.update
    if update is None or update.state != "rollback_started" or service.mode is Mode.REPLICATED:
        return False
    start = update.started or 0.0
    holders = (nodes.get(t.node_id) for t in tasks if not t.is_over and (t.created or 0.0) < start)
    return service.is_job or not any(node and node.takes_tasks and (node.updated or 0.0) < start for node in holders)


def desired_tasks(service: Service, nodes: Mapping[str, Node], tasks: Sequence[Task] | None) -> int:
    """Returns the number of tasks that a service should have. ``tasks`` is ``None`` if they are not loaded.

    For a global service, this counts the nodes that should run a task. The engine's own count (swarmkit's
    ``ListServiceStatuses``) is unsuitable, because it drops while a task restarts.
    """
    if service.mode in (Mode.REPLICATED, Mode.REPLICATED_JOB):
        return service.replicas if service.replicas is not None else service.desired
    if service.mode is Mode.GLOBAL_JOB:
        # The engine's count leaves out the tasks that have completed, and those that failed for good.
        used = {t.node_id for t in tasks or () if t.iteration == service.iteration and (t.is_desired or t.failed)}
        return len(used) or service.desired + service.completed
    task_nodes = {t.node_id for t in tasks or () if t.is_desired}
    if service.mode is Mode.GLOBAL and nodes:
        fitting = [n for n in matching_nodes(nodes.values(), service.constraints) if n.state != "down"]
        # A paused node keeps its task.
        count = sum(
            1 for n in fitting if n.availability == "active" or (n.availability == "pause" and n.id in task_nodes)
        )
        return count if tasks is not None else max(count, service.desired)
    return service.desired if service.has_counts and service.desired else len(task_nodes)


def _error(task: Task) -> str:
    text = task.error or task.message
    if task.exit_code and str(task.exit_code) not in text:
        return f"{text} (exit {task.exit_code})" if text else f"exit {task.exit_code}"
    return text


def _slots_subject(slots: Sequence[SlotHealth], nodes: Mapping[str, Node]) -> str:
    """Returns the start of a sentence about failing replicas, such as ``slots 1 and 2 have``.

    A global service has no slot numbers, so its nodes are named instead: ``on worker-1 the task has``.
    """
    if slots[-1].slot or not slots[0].node_id:
        names = listing([str(s.slot) for s in slots], max_items=6)
        return f"slot {names} has" if len(slots) == 1 else f"slots {names} have"
    return (
        f"on {listing([nodes[s.node_id].name if s.node_id in nodes else s.node_id[:12] for s in slots])} the task has"
    )


def _rollout(base: ServiceHealth, service: Service, tasks: Sequence[Task] | None, now: float) -> ServiceHealth:
    update = service.update
    assert update is not None
    back = update.state == "rollback_started"
    image = short_image(service.image)
    same = service.previous_image in ("", service.image)
    if tasks is None:
        verb = "rolling back" if back else "restarting" if same else "updating"
        reason = verb if same else f"{verb} to {image}"
        return replace(base, state="updating", reason=reason, since=update.started)
    from backends.state.sides import sides

    start, classifier = update.started or 0.0, sides(service, tasks)
    done = sum(slot.up is not None and classifier.is_current(slot.up) for slot in base.slots)
    outcome = ("rolled back" if back else "restarted") if same else f"{'back on' if back else 'on'} {image}"
    parts = [count_of(done, base.desired, f"replicas {outcome}"), *_update_failures(base, service)]
    elapsed = now - start if start else 0.0
    if 0 < done < base.desired and elapsed > 5:
        parts.append(f"about {duration(elapsed * (base.desired - done) / done)} left")
    reason, detail = "; ".join(parts), "; ".join(parts[1:])
    return replace(
        base,
        state="updating",
        reason=reason,
        detail=detail,
        since=update.started,
        updated=done,
        until=min(now + 2.0, base.until or now + 2.0),
    )


def _failure_budget(base: ServiceHealth, service: Service) -> tuple[int, int | None]:
    """Returns how many replicas failed to update and, if a failure ratio is set, how many may."""
    replicas = [slot.tasks for slot in base.slots]
    from backends.state.sides import sides

    failures = sides(service, (task for tasks in replicas for task in tasks)).failures(replicas)
    config = service.rollback_config if service.is_rolled_back else service.update_config
    return failures, config.allowed_failures(base.desired) if config and config.max_failure_ratio else None


def _tolerates_failures(base: ServiceHealth, service: Service) -> bool:
    failures, allowed = _failure_budget(base, service)
    return allowed is not None and failures <= allowed


def _update_failures(base: ServiceHealth, service: Service) -> list[str]:
    failures, allowed = _failure_budget(base, service)
    if allowed is not None:
        return [f"{plural(failures, 'failure')} ({allowed} allowed)"]
    return [f"{plural(failures, 'failure')} so far"] if failures else []


def _job(base: ServiceHealth, service: Service, nodes: Mapping[str, Node]) -> ServiceHealth:
    done = max(service.completed, base.completed)
    base, count = replace(base, completed=done), f"{done} of {base.desired} completed"
    unfinished = (nodes.get(s.node_id) for s in base.slots if service.mode is Mode.GLOBAL_JOB and not s.completed)
    if lost := sorted(n.name for n in unfinished if n and (n.state == "down" or n.availability == "drain")):
        base = replace(base, detail=f"not finished on {listing(lost)} (down or drained)")
        count += f", {base.detail}"
    if base.desired and done >= base.desired:
        return replace(base, state="complete", reason=count, shown=(base.desired, base.desired))
    troubled = [slot for slot in base.slots if slot.problem]
    if base.running:
        # Retries are normal for a job, and a pending task may get the place of a running one.
        troubled = [slot for slot in troubled if slot.problem and _PROBLEMS[slot.problem][0] == "stuck"]
        count += f", {base.running} running"
    if troubled:
        return _troubled(base, service, troubled, nodes, count)
    if base.running:
        return replace(base, state="running", reason=count)
    return replace(base, state="starting" if base.desired else "stopped", reason=count)


def stop_reason(service: Service) -> str:
    return f'stopped for "{service.holder}"' if service.holder else "its stack was stopped"
