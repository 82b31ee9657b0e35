"""Updates that cannot finish, and tasks that are not restarted."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from backends.change.overrides.override import OverrideKind, label_names, override_of
from backends.diagnosis.fix import Fix, FixEffect
from backends.diagnosis.why.case import Case, CauseRule
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.fixes import stop_first
from backends.diagnosis.why.process import rivals
from backends.diagnosis.why.stages import program
from backends.model import STOPPED_LABEL, Task
from backends.model.base import PINNED_LABEL, STOPPED_CONSTRAINT
from backends.state.exits import SCHEDULE_DELAY, keeps_running
from backends.state.health_checks import has_health_check
from backends.state.placement import placement, taken_ports
from backends.state.relations import relations
from backends.state.remedies import ELSEWHERE
from backends.state.service_health import stop_reason
from backends.state.slots import SETTLING, Problem, created_at
from backends.util.quoting import command_line
from backends.util.wording import duration

#: Seconds from which a wait during an update needs an explanation.
_LONG_STOP, _LONG_DELAY = 30.0, 600.0
#: Seconds by which the report of a failure may be late.
_MARGIN = 5.0


def _siblings(case: Case) -> list[Task]:
    """Returns the other tasks of the same replica."""
    tasks = relations(case.snapshot).tasks_of(case.service.id)
    return [one for one in tasks if one.replica == case.task.replica and one.id != case.task.id]


def _stopped(case: Case) -> Explanation | None:
    service = case.service
    if case.health.state != "stopped" or case.task.failed or not (service.is_stopped or service.replicas == 0):
        return None
    if not service.is_stopped:
        return Explanation(Cause.STOPPED, "it is scaled to 0", (), case.update("--replicas", 1), confirmed=True)
    count = service.labels[STOPPED_LABEL] if service.labels[STOPPED_LABEL].isdecimal() else "1"
    flags = ("--constraint-rm", STOPPED_CONSTRAINT) if service.mode.is_global else ("--replicas", count)
    if service.is_held:
        return _held(case, *flags)
    advice = service.stack and f"To start the whole stack: {command_line('dnet-tui start', service.stack)}"
    fix = case.update(*flags, "--label-rm", STOPPED_LABEL)
    return Explanation(Cause.STOPPED, "its stack was stopped", (), fix, advice, confirmed=True)


def _held(case: Case, *flags: str) -> Explanation:
    """The fix ends a hold without its record. The hold's constraint becomes a pin, unless there is one."""
    labels = case.service.labels
    hold = override_of({"Labels": labels}, OverrideKind.HOLD)
    added = hold.constraints if hold else ()
    if added and added[0].startswith("node.id=="):
        constraint = added[0]
        is_pinned = labels.get(PINNED_LABEL) in case.service.constraints
        flags += ("--constraint-rm", constraint) if is_pinned else ("--label-add", f"{PINNED_LABEL}={constraint}")
    for label in (STOPPED_LABEL, *label_names(OverrideKind.HOLD)):
        flags += ("--label-rm", label)
    fix = case.update(*flags).warned(
        "Only if that change was interrupted and its record is gone. A restore or move may be half done: repeat it."
    )
    advice = "It starts again when that ends. After an interruption, run dnet-tui recover where it was started."
    return Explanation(Cause.STOPPED, stop_reason(case.service), (), fix, advice, confirmed=True)


def _held_by(case: Case, old: Task) -> str:
    """Returns what the pending task needs of ``old``; empty if it would not fit in its place either."""
    snapshot, service = case.snapshot, case.service
    without = replace(snapshot, tasks={id: one for id, one in snapshot.tasks.items() if id != old.id})
    verdict = next((one for one in placement(service, without).nodes if one.node.id == old.node_id), None)
    if verdict is None or not verdict.fits:
        return ""
    if port := next(taken_ports(service, verdict.node, relations(snapshot)), None):
        return f"host-mode port {port.port}"
    tests = next(one.tests for one in placement(service, snapshot).nodes if one.node.id == old.node_id)
    name = next((one.name for one in tests if one.passed is False), "")
    return f"a place (max {service.max_per_node} per node)" if name == "per node" else name and f"the reserved {name}"


def _blocked(case: Case) -> Explanation | None:
    if case.health.problem is not Problem.BLOCKED_BY_OLD_TASK:
        return None
    old = next((one for one in _siblings(case) if one.holds_resources and one.desired_state == "running"), None)
    if old is None or not (held := _held_by(case, old)):
        return None
    return Explanation(
        Cause.START_FIRST_BLOCKED,
        f"the start-first update waits for {held}, which its own old task holds",
        (f"the old task on {case.snapshot.node_name(old.node_id)} stops only once the new one runs",),
        stop_first(case, "--force"),  # see ``Case.is_dropped``
        confirmed=True,
    )


def _stranded(case: Case) -> Explanation | None:
    if case.health.problem is not Problem.UPDATE_STRANDED:
        return None
    advice = f"Or bring {case.node} back, which lets the update continue."
    return Explanation(Cause.UPDATE_STRANDED, case.health.detail, (), case.update("--force"), advice, confirmed=True)


def _slow_stop(case: Case) -> Explanation | None:
    task = case.task
    if task.state not in ("pending", "ready") or case.now - (task.created or case.now) < _LONG_STOP:
        return None
    old = next((one for one in _siblings(case) if (one.state, one.desired_state) == ("running", "shutdown")), None)
    node = case.snapshot.nodes.get(old.node_id) if old else None
    if not old or not node or node.state != "ready" or (task.state == "pending" and not _held_by(case, old)):
        return None
    kill = Fix.of(FixEffect.DOCKER, "docker kill", old.container_id[:12])
    return Explanation(
        Cause.SLOW_STOP,
        f"its old task on {node.name} was told to stop, but is still running",
        ("Docker kills it only at the end of its stop grace period",),
        kill.on(relations(case.snapshot).node_names[node.id]).warned("The program loses what it has not saved."),
        "Wait if it is finishing work. If it ignores SIGTERM, use exec or --init, or shorten --stop-grace-period.",
        confirmed=True,
    )


def _has_outlived(case: Case, task: Task, ended: Sequence[Task]) -> bool:
    longest = max((case.lifetime(one) for one in ended if one.container_id), default=0.0)
    return task.state == "running" and case.now - (task.since or case.now) > 2 * max(longest, 0) + _MARGIN


def _has_recovered(case: Case) -> bool:
    """A replica that has only moved to another node leaves the cause in place."""
    health, slots = case.health, [slot for slot in case.health.slots if slot.ended]
    if not slots or health.running < health.desired or case.task != health.culprit:
        return False
    return all(one.node_id == one.ended[0].node_id and _has_outlived(case, one.current, one.ended) for one in slots)


def _recovering(case: Case) -> Explanation | None:
    if case.health.problem not in (Problem.CRASHING, Problem.EXIT_LOOP) or not _has_recovered(case):
        return None
    message = "it is recovering: every replica has run for longer than the tasks that failed"
    return Explanation(Cause.RECOVERING, message, advice="If it stays up, nothing is left to do.", confirmed=True)


def _paused(case: Case) -> Explanation | None:
    health, update = case.health, case.service.update
    if update is None or not update.state.endswith("paused"):
        return None
    operation = "rollback" if case.service.is_rolled_back else "update"
    evidence = (update.message, "Swarm resumes only when the service is updated again")
    tasks = relations(case.snapshot).tasks_of(case.service.id)
    if blamed := next((one for one in tasks if update.message.endswith(f" {one.id}")), None):
        later = [one for one in tasks if one.replica == blamed.replica and created_at(one) > created_at(blamed)]
        is_chance = blamed.was_cancelled or created_at(blamed) < (update.started or 0)
        if is_chance and all(one.state == "running" for one in later):
            message = f"Swarm paused its {operation} because of an interrupted or earlier task"
            return Explanation(Cause.UPDATE_PAUSED, message, evidence, case.update("--force"), confirmed=True)
    new = [one for one in tasks if created_at(one) >= (update.started or 0) and one.desired_state != "shutdown"]
    is_settled = new and all(one.state == "running" and case.now - (one.since or 0) >= SETTLING for one in new)
    is_up = health.problem is Problem.UPDATE_PAUSED and health.running >= health.desired
    if not (is_up and is_settled) and not (new and _has_recovered(case)):
        return None
    if any(one.replica == case.task.replica for one in rivals(case, case.service)):
        for conflict in filter(None, (rule(case) for rule in program.RULES)):
            if conflict.confirmed and conflict.cause in (Cause.DATA_LOCKED, Cause.LISTEN_CONFLICT):
                return conflict  # the next update would fail in the same way
    message = f"its {operation} is still paused after a failure, although the new tasks run now"
    return Explanation(Cause.UPDATE_PAUSED, message, evidence, case.update(), confirmed=True)


def _one_shot(case: Case) -> Explanation | None:
    if case.health.problem not in (Problem.UPDATE_PAUSED, Problem.ROLLED_BACK) or case.task.state != "complete":
        return None
    if keeps_running(case.service) or case.task.interrupted or case.is_unhealthy:
        return None
    message = "its task finished with exit code 0, which Swarm counts as a failed update"
    fix = case.update("--detach", "--update-failure-action", "continue")  # the CLI would wait for running tasks
    advice = "Or create it with --mode replicated-job."
    return Explanation(Cause.ONE_SHOT_UPDATE, message, (), fix, advice, confirmed=True)


def _not_restarted(case: Case) -> Explanation | None:
    task, policy, problem = case.task, case.service.restart, case.health.problem
    if problem not in (Problem.NOT_RESTARTED, Problem.ATTEMPTS_USED_UP) or task.state in ("failed", "rejected"):
        return None
    if problem is Problem.ATTEMPTS_USED_UP:
        rule, flags = f"its restart attempts (max {policy.max_attempts}) are used up", ("--restart-max-attempts", "0")
    elif case.service.is_job:
        return None
    else:
        rule = f"the restart condition {policy.condition} does not replace it"
        flags = ("--restart-condition", "any")
    fix, node = case.update(*flags), case.snapshot.nodes.get(task.node_id)
    ended = "exited with code 0" if task.state == "complete" else "was stopped"
    risks = [ELSEWHERE] if node is None or not node.takes_tasks else []
    if "any" in flags:
        risks.append("A one-off command, such as a migration, would then run again and again.")
    fix = fix.warned(" ".join(risks))
    if task.state != "complete" and node is not None and (node.state == "down" or node.availability == "drain"):
        ended = f"ended when {node.name} {'went down' if node.state == 'down' else 'was drained'}"
    # An early exit has a reason, which another rule may know. A task that is stopped as unhealthy can exit with 0 too.
    lifetime = (task.since or 0) - (task.created or 0)
    has_worked = lifetime > SETTLING + policy.delay and not has_health_check(case.service)
    is_sure = task.state != "complete" or has_worked
    return Explanation(Cause.NOT_RESTARTED, f"its task {ended}, and {rule}", (), fix, confirmed=is_sure)


def _no_history(case: Case) -> Explanation | None:
    if case.health.problem is not Problem.RESTARTING:
        return None
    message = "its task ended and was restarted, but the swarm's task history limit hides any error"
    fix = Fix.of(FixEffect.SWARM, "docker swarm update --task-history-limit 5")
    return Explanation(Cause.NO_HISTORY, message, (), fix, "Then ask again after the next restart.", confirmed=True)


def _delayed(case: Case) -> Explanation | None:
    service, health = case.service, case.health
    config = service.rollback_config if service.is_rolled_back else service.update_config
    is_between = health.state == "updating" and all(slot.state == "running" for slot in health.slots)
    if is_between and not health.problem and config is not None and config.delay >= _LONG_DELAY:
        message = f"its update waits {duration(config.delay)} after each batch of tasks"
        return Explanation(Cause.LONG_DELAY, message, (), case.update("--update-delay", "10s"), confirmed=True)
    is_waiting = any(slot.current.is_delayed for slot in health.slots)
    if not is_waiting or case.task.failed or service.restart.delay < SCHEDULE_DELAY:
        return None
    if health.state != "starting" and health.problem is not Problem.EXIT_LOOP:
        return None
    message = f"its next task waits for the restart delay of {duration(service.restart.delay)}"
    return Explanation(Cause.LONG_DELAY, message, (), case.update("--restart-delay", "5s"))


def _hanging(case: Case) -> Explanation | None:
    state, node = case.task.state, case.node
    if case.health.problem is not Problem.NO_PROGRESS or state not in ("assigned", "accepted"):
        return None
    message = f"the engine on {node} hangs: it has not begun to prepare the task"
    return Explanation(Cause.TASK_HANGS, message, (f"the task is still {state}",), advice="Restart Docker there.")


#: If one of these applies, the task's error is outdated or misleading.
FIRST_RULES: tuple[CauseRule, ...] = (_stopped, _blocked, _stranded, _slow_stop, _paused, _recovering)
RULES: tuple[CauseRule, ...] = (_one_shot, _not_restarted, _no_history, _delayed, _hanging)
