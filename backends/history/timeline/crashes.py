"""Groups task and container failures into incidents, such as crash loops, OOM kills and full disks.

It also reports failed health checks and isolated failures.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence

from backends.history.timeline.failures import Failure
from backends.history.timeline.gaps import counted_from
from backends.history.timeline.incident import Incident, IncidentKind, Observation
from backends.history.timeline.log_messages import Topic, is_disk_full
from backends.history.timeline.past import TOLERANCE, Past, runs
from backends.model import Key, Kind
from backends.util.escapes import strip
from backends.util.wording import listing, plural, size, times

#: This many failures of one replica are a crash loop, unless more than ``_LOOP_PAUSE`` seconds pass between two.
_LOOP_FAILURES, _LOOP_PAUSE = 3, 900.0
#: Seconds within which similar failures of a service count as one incident.
_TOGETHER = 60.0
_DISK_PAUSE, _SHORTEST_PAUSE = 1800.0, 20.0
_MAX_REASONS = 2
_KILLED = 137


def split_loops(past: Past, failures: Iterable[Failure]) -> tuple[list[list[Failure]], list[Failure]]:
    """Returns (crash loops, other failures). Each crash loop is a list of failures of one service or container."""
    by_subject: dict[tuple[Key, str], list[Failure]] = defaultdict(list)
    loops: list[list[Failure]] = []
    others: list[Failure] = []
    for failure in failures:
        is_exit = failure.exited and not failure.is_expected and failure.subject.kind is not Kind.NODE
        (by_subject[failure.subject, failure.name] if is_exit else others).append(failure)
    for of_subject in by_subject.values():
        service = past.services.get(of_subject[0].subject.id)
        pause = max(_LOOP_PAUSE, 2 * service.restart.delay if service else 0.0)
        for run in runs(of_subject, lambda failure: failure.at, pause):
            if _is_loop(past, run):
                loops.append(run)
            else:
                others += run
    return loops, others


def _is_loop(past: Past, run: Sequence[Failure]) -> bool:
    """Returns whether a series of failures is a crash loop, which requires the same replica to fail repeatedly.

    Many replicas that each fail once, as when their node stops, are not a crash loop.
    """
    per_slot = Counter[str]()
    for failure in run:
        per_slot[failure.slot] += failure.count
    total = per_slot.total()
    del per_slot[""]
    service = past.services.get(run[0].subject.id)
    replicas = max(1, service.desired, service.replicas or 0) if service else 1
    is_repeated = total >= _LOOP_FAILURES * replicas and run[-1].at - run[0].at > 1
    return is_repeated or max(*per_slot.values(), run[-1].restarts, 0) >= _LOOP_FAILURES


def _lanes(failures: Sequence[Failure]) -> tuple[Key, ...]:
    return tuple(dict.fromkeys((failures[0].subject, *(Key(Kind.NODE, failure.node_id) for failure in failures))))


def evidence_of(failures: Iterable[Failure]) -> tuple[Observation, ...]:
    return tuple(observation for failure in failures for observation in failure.evidence)


def _by_reason(failures: Sequence[Failure]) -> list[Failure]:
    """Returns one failure for each reason, the most frequent first.

    A reason is omitted if another failure has the same one with details. If there are OOM kills, bare SIGKILLs are
    omitted too, because they are probably OOM kills as well.
    """
    has_oom = any(failure.oom for failure in failures)
    has_oom_cause = any(failure.oom and failure.oom_cause for failure in failures)
    has_output = any(failure.unhealthy and failure.health_output and not failure.oom for failure in failures)

    def is_redundant(failure: Failure) -> bool:
        if failure.oom:
            return has_oom_cause and not failure.oom_cause
        if failure.unhealthy:
            return has_output and not failure.health_output
        return has_oom and failure.bare_exit_code == _KILLED

    groups: dict[str, list[Failure]] = defaultdict(list)
    for failure in failures:
        if (reason := failure.reason) and not is_redundant(failure):
            groups[reason].append(failure)
    return [group[0] for group in sorted(groups.values(), key=len, reverse=True)]


def reasons_of(failures: Sequence[Failure]) -> str:
    reasons = [failure.reason for failure in _by_reason(failures)]
    if len(reasons) > _MAX_REASONS:
        return f"{reasons[0]} and {plural(len(reasons) - 1, 'other error')}"
    return " and ".join(reasons)


def is_unexplained_kill(failures: Sequence[Failure]) -> bool:
    """Returns whether a bare SIGKILL is among the reasons that ``reasons_of`` names."""
    distinct = _by_reason(failures)
    named = distinct[:1] if len(distinct) > _MAX_REASONS else distinct
    return any(failure.bare_exit_code == _KILLED for failure in named)


def loop_incident(past: Past, loop: Sequence[Failure]) -> Incident | None:
    """Returns the timeline incident for a crash loop.

    Only failures within the timeline's period are counted. Returns ``None`` if the loop has no failure in that period.
    """
    run = [failure for failure in loop if past.is_in_period(failure.at)]
    if not run:
        return None
    first, last = run[0], run[-1]
    count = sum(failure.count for failure in run)
    service = past.services.get(first.subject.id)
    replicas = max(1, len({failure.slot for failure in run} - {""}))
    interval = (last.at - first.at) * replicas / max(1, count - replicas)
    # If no failure follows within this time, the loop is over.
    pause = max(_SHORTEST_PAUSE, 3 * interval, 2 * service.restart.delay if service else 0.0)
    known_from = counted_from(past, first.subject, {failure.node_id for failure in run}, first.at)
    is_cut = known_from > max(past.since, first.at - pause)
    is_partial = is_cut or any(failure.follows_uncounted for failure in loop)
    is_failing_now = _still_fails(past, last, pause)
    is_ongoing = last is not loop[-1] or bool(last.restarts) or is_failing_now
    exits = "exited" if all(failure.is_clean_exit for failure in run) else "failed"
    state = "failing to start" if _were_rejected(run) else "in a crash loop"
    restarts = (f"the engine has restarted it {times(last.restarts)}",) if last.restarts > count else ()
    return Incident(
        id=f"crash-loop/{first.subject.id}/{'ongoing' if is_ongoing else int(last.at)}",
        kind=IncidentKind.CRASH_LOOP,
        severity="err",
        start=first.at,
        end=None if is_ongoing else last.at,
        started_earlier=is_cut or first is not loop[0] or bool(restarts),
        title=f"{first.name} {'is' if is_ongoing else 'was'} {state}",
        past_title=f"{first.name} was {state}",
        is_unexplained_kill=is_unexplained_kill(run),
        cause=reasons_of(run) + _quoted_log(past, run),
        effects=(
            f"{exits} {'at least ' * is_partial}{times(count)}{' in this period' * (first is not loop[0])}",
            *restarts,
        ),
        count=count,
        lanes=_lanes(run),
        evidence=evidence_of(run),
    )


def _quoted_log(past: Past, run: Sequence[Failure]) -> str:
    """Quotes the last task's log, if one exit code is all that is known about a loop."""
    id = run[-1].task.id if run[-1].task else ""
    log = past.sources.last_lines.get(id) or past.sources.recorded.last_lines.get(id)
    if not log or run[-1].bare_exit_code in (None, _KILLED) or len(_by_reason(run)) > 1:
        return ""
    from backends.diagnosis.why.log.errors import error_line

    line = error_line(list(map(strip, log)))
    return line and f": {line.strip()}"


def _were_rejected(run: Sequence[Failure]) -> bool:
    """Returns whether all failures in ``run`` are tasks that Swarm marked ``rejected``, so that they never started.

    A failure known only from dockerd's log has no task state. Such a failure is treated as rejected if a rejected task
    has the same error message.
    """
    errors = {failure.error for failure in run if failure.task is not None and failure.task.state == "rejected"}
    return all(failure.error in errors for failure in run)


def _still_fails(past: Past, last: Failure, pause: float) -> bool:
    """Returns whether the crash loop whose most recent failure is ``last`` is still going on."""
    if last.subject.kind is not Kind.SERVICE:
        container = past.snapshot.containers.get(last.subject.id)
        return container is not None and container.state in ("running", "restarting") and past.now - last.at < pause
    health = past.problems.get(last.subject.id)
    culprit = past.tasks.get(health.culprit.id) if health and health.culprit and health.state == "failing" else None
    if culprit is None:
        return False
    # The task that ended the loop was created at its last failure, and may fail much later for another reason.
    return (past.ended(culprit) if culprit.is_over else culprit.created or 0.0) <= last.at + TOLERANCE


def failure_incidents(past: Past, failures: Iterable[Failure]) -> Iterator[Incident]:
    """Yields timeline incidents for isolated failures of tasks and containers.

    The caller must leave out failures that belong to another incident: a crash loop, outage, deploy or full disk.
    """
    groups: dict[tuple[Key, str, IncidentKind], list[Failure]] = defaultdict(list)
    for failure in failures:
        # A removed service whose name is unknown may have been one of dnet-tui's temporary services.
        is_nameless = failure.subject.kind is Kind.SERVICE and failure.subject not in past.names
        if past.is_in_period(failure.at) and not failure.is_clean_exit and (failure.oom or not is_nameless):
            groups[failure.subject, failure.name, _kind(failure)].append(failure)
    for (subject, name, kind), group in groups.items():
        has_ended = group[0].exited or kind is IncidentKind.TASK_FAILED
        pause = _TOGETHER if has_ended and subject.kind is not Kind.NODE else _LOOP_PAUSE
        for run in runs(group, lambda failure: failure.at, pause):
            first, count = run[0], sum(failure.count for failure in run)
            nodes = listing(sorted({past.node_name(failure.node_id) for failure in run} - {""}))
            title, cause = _describe(kind, name, run)
            is_probed_only = kind is IncidentKind.UNHEALTHY and all(
                seen.source == "health log" for seen in first.evidence
            )
            container = past.snapshot.containers.get(subject.id)
            is_ongoing = kind is IncidentKind.UNHEALTHY and container is not None and container.health == "unhealthy"
            id = first.task.id if first.task and first.exited else f"{kind}/{name}/{int(first.at)}"
            yield Incident(
                id=f"failure/{subject.id}/{id}",
                kind=kind,
                severity="err" if kind is IncidentKind.OOM_KILL else "warn",
                start=first.at,
                end=None if is_ongoing and run[-1] is group[-1] else run[-1].at,
                started_earlier=is_probed_only,
                title=f"{title}{f' {times(count)}' if count > 1 else ''}{f' on {nodes}' if nodes else ''}",
                cause=cause,
                is_unexplained_kill=is_unexplained_kill(run),
                effects=(f"its memory limit is {size(first.memory_limit)}",)
                if first.memory_limit and not cause
                else (),
                count=count,
                lanes=_lanes(run),
                evidence=evidence_of(run),
            )


def _kind(failure: Failure) -> IncidentKind:
    if failure.oom or failure.unhealthy:
        return IncidentKind.OOM_KILL if failure.oom else IncidentKind.UNHEALTHY
    return IncidentKind.TASK_FAILED if failure.subject.kind is Kind.SERVICE else IncidentKind.CONTAINER_FAILED


def _describe(kind: IncidentKind, name: str, run: Sequence[Failure]) -> tuple[str, str]:
    if kind is IncidentKind.OOM_KILL:
        victim = name if any(failure.exited for failure in run) else f"a process of {name}"
        return f"{victim} was OOM-killed", " and ".join(dict.fromkeys(filter(None, (each.oom_cause for each in run))))
    if kind is IncidentKind.UNHEALTHY:
        return f"{name} failed its health check", next(filter(None, (each.health_output for each in run[::-1])), "")
    return f"{name} {'was rejected' if _were_rejected(run) else 'failed'}", reasons_of(run)


def disk_incidents(past: Past, failures: Iterable[Failure]) -> Iterator[tuple[Incident, list[Failure]]]:
    """Yields an incident for each time that a node's disk was full, together with the failures that this caused."""
    signs: dict[str, list[tuple[float, Sequence[Observation], Failure | None]]] = defaultdict(list)
    for line in past.logged[Topic.NO_SPACE]:
        signs[line.node_id].append((line.at, [line.observation], None))
    for failure in failures:
        if is_disk_full(failure.error):
            signs[failure.node_id].append((failure.at, failure.evidence, failure))
    for node_id, of_node in signs.items():
        for run in runs(of_node, lambda sign: sign[0], _DISK_PAUSE):
            failed = [failure for _, _, failure in run if failure is not None]
            names = listing(sorted({failure.name for failure in failed}))
            incident = Incident(
                id=f"disk-full/{node_id}/{int(run[0][0])}",
                kind=IncidentKind.DISK_FULL,
                severity="err",
                start=run[0][0],
                end=run[-1][0],
                title=f"a disk on {past.node_name(node_id)} was full",
                effects=(f"{names} failed {times(sum(failure.count for failure in failed))}",) if failed else (),
                lanes=tuple(dict.fromkeys((Key(Kind.NODE, node_id), *(failure.subject for failure in failed)))),
                evidence=tuple(observation for _, evidence, _ in run for observation in evidence),
            )
            yield incident, failed
