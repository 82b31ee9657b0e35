"""Selects what ``why`` reports about a service, container, stack, node or the swarm, and has it diagnosed."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence
from dataclasses import dataclass, replace

from backends.diagnosis.fix import NO_FIX, Fix
from backends.diagnosis.why.causes import ServiceCause, TaskStage
from backends.diagnosis.why.diagnosis import Diagnosis
from backends.diagnosis.why.left_data import diagnose_data
from backends.diagnosis.why.nodes import diagnose_node
from backends.diagnosis.why.run import CONNECT_LIMIT, diagnose_containers, diagnose_services, examine_services
from backends.model import Container, Key, Kind, Service, Snapshot, Task
from backends.nodes.cluster_api import Cluster
from backends.state.data.advice import advised_update
from backends.state.data.problems import data_problems
from backends.state.evaluation import services_health
from backends.state.exits import SCHEDULE_DELAY
from backends.state.findings import Finding, findings
from backends.state.health import container_health, node_health
from backends.state.known_causes import has_problem, service_cause
from backends.state.projects import containers_of
from backends.state.relations import relations
from backends.state.severity import rank, severity
from backends.state.slots import FAILURE_WINDOW, Problem
from backends.util.errors import BackendError
from backends.util.wording import duration

#: Seconds for the Compose lines of all fixes. The first few are worth waiting for a slow manager.
_COMPOSE_LIMIT, _FIRST_FIXES, _FIRST_FIXES_LIMIT = 0.5, 10, 5.0
#: The services or containers to examine of one stack or project.
MAX_EXAMINED = 20
_ORDER = {Kind.SERVICE: 1, Kind.CONTAINER: 2}
_STEPS = {
    "new": "waits for its addresses",
    "pending": "waits for a node",
    "preparing": "pulls its image and creates its container",
    "ready": "waits for the restart delay, or for the old task to stop",
    "starting": "starts, or waits for its health check to pass",
}


@dataclass(frozen=True, slots=True)
class WhyEntry:
    key: Key
    name: str
    state: str
    status: str
    is_problem: bool
    error: str = ""
    check: str = ""
    """``Finding.check``, for a problem that needs no further reads."""
    task: Task | None = None
    sentence: str = ""
    diagnosis: Diagnosis | None = None
    compose: tuple[str, ...] = ()
    is_rolled_back: bool = False
    may_still_run: bool = False
    examination: Diagnosis | None = None
    """What the checks of a running program have found. With a problem, it is ``diagnosis`` too."""

    @property
    def is_running(self) -> bool:
        """Whether Docker sees no problem, so that only an examination can tell whether it works."""
        return self.is_fine and self.state == "healthy" and not self.check

    @property
    def may_have_failed(self) -> bool:
        """The list of containers does not tell a stop from an OOM kill, or from a start that failed."""
        return self.key.kind is Kind.CONTAINER and self.is_fine and not self.is_running

    @property
    def is_known_to_work(self) -> bool:
        """Whether an examination could read all that it needs, and has found nothing doubtful."""
        found = self.examination
        return self.is_fine and found is not None and not (found.doubts or found.unchecked)

    @property
    def findings(self) -> Diagnosis | None:
        """What was read about it, with or without a problem."""
        return self.diagnosis or self.examination

    @property
    def is_fine(self) -> bool:
        """False also while a service is starting or updating, or may not have stopped."""
        return not (self.is_problem or self.may_still_run) and severity(self.state) != "chg"

    @property
    def fix(self) -> Fix:
        return self.diagnosis.explanation.fix if self.diagnosis else NO_FIX

    def explained(self, diagnosis: Diagnosis | None) -> WhyEntry:
        if diagnosis is None:
            return self
        has_cause, entry = diagnosis.explanation.cause is not ServiceCause.UNEXPLAINED, self
        if diagnosis.stage is TaskStage.RUNNING and self.is_running:
            entry = replace(self, examination=diagnosis, state="degraded" if has_cause else self.state)
        if not (self.is_problem or has_cause or (diagnosis.error and self.key.kind is Kind.CONTAINER)):
            return entry
        is_stopped = self.state == "stopped" and self.key.kind is Kind.SERVICE
        is_early = diagnosis.may_only_be_slow and not self.is_problem
        if self.may_have_failed:
            entry = replace(entry, state="failed")
        return replace(
            entry,
            is_problem=not (is_stopped or is_early),
            diagnosis=diagnosis,
            sentence=diagnosis.explanation.sentence,
            error=diagnosis.error,
            compose=diagnosis.compose,
        )


def why_entries(snapshot: Snapshot, key: Key | None, now: float) -> list[WhyEntry]:
    """Returns the named service or node, and then whatever is not fine, worst first. Reads nothing."""
    if key is not None and key.kind is Kind.SERVICE:
        if key.id not in snapshot.services:
            return []
        entry, data = _service(snapshot, key.id, now), _data(snapshot, key, now)
        ports = (f for f in findings(snapshot, now) if f.check == "ports" and f.key == key)
        others = [*data, *map(_from_finding, ports)]
        return others if others and entry.is_fine else [entry, *others]
    if key is not None and key.kind in (Kind.CONTAINER, Kind.PROJECT):
        entries = _containers(snapshot, key, now)
        return entries if key.kind is Kind.CONTAINER else worst_first([one for one in entries if not one.is_fine])
    own = [_node(snapshot, key.id)] if key is not None and key.id in snapshot.nodes else []
    services = (id for id, each in snapshot.services.items() if key is None or own or each.stack == key.id)
    entries = [entry for id in services if not (entry := _service(snapshot, id, now)).is_fine]
    if key is not None and own:
        tasks = relations(snapshot).tasks_on(key.id)
        affected = {task.service_id for task in tasks if task.failed or (own[0].is_problem and not task.is_over)}
        entries = [e for e in entries if e.key.id in affected or (e.task is not None and e.task.node_id == key.id)]
    for f in findings(snapshot, now):
        if f.check == "nodes":
            entries += [_node(snapshot, f.key.id)] if key is None else []
        elif f.check == "health" and not snapshot.containers[f.key.id].task_id:
            is_included = key is None or snapshot.containers[f.key.id].node_id == key.id
            entries += _containers(snapshot, f.key, now) if is_included else []
        elif f.check not in ("replicas", "updates", "data") and _concerns(f, key, snapshot):
            entries.append(_from_finding(f))
    return own + worst_first(entries + _data(snapshot, key, now))


def running_entries(snapshot: Snapshot, key: Key | None, now: float) -> list[WhyEntry]:
    """Returns what an examination of the named object covers: itself, or the members of a stack or project."""
    if key is None:
        return []
    if key.kind is Kind.STACK:
        entries = [_service(snapshot, one.id, now) for one in relations(snapshot).services_of_stack(key.id)]
    elif key.kind is Kind.SERVICE:
        entries = why_entries(snapshot, key, now)
    else:
        entries = _containers(snapshot, key, now)
    return [entry for entry in entries if entry.is_running or entry.may_have_failed]


def _containers(snapshot: Snapshot, key: Key, now: float) -> list[WhyEntry]:
    members: Sequence[Container] = [snapshot.containers[key.id]] if key.id in snapshot.containers else []
    if key.kind is Kind.PROJECT:
        members = containers_of(snapshot, key)
    troubled = {f.key: f for f in findings(snapshot, now) if f.check == "health"}
    return [_container(container, troubled.get(container.key)) for container in members]


def _container(container: Container, finding: Finding | None) -> WhyEntry:
    if finding is not None:
        return WhyEntry(container.key, container.name, finding.state, finding.message, True)
    health = container_health(container)
    state = "healthy" if health.state == "running" else "stopped" if container.state == "created" else health.state
    return WhyEntry(container.key, container.name, state, health.reason or container.state, state == "failed")


def _concerns(finding: Finding, key: Key | None, snapshot: Snapshot) -> bool:
    service = snapshot.services.get(finding.key.id) if finding.check == "ports" else None
    return key is None or key == finding.key or (service is not None and service.stack == key.id)


def _from_finding(f: Finding) -> WhyEntry:
    return WhyEntry(f.key, f.name, f.state, f.message, True, f.error, f.check)


def _data(snapshot: Snapshot, key: Key | None, now: float) -> list[WhyEntry]:
    entries = []
    for problem in data_problems(snapshot):
        service, nodes = problem.service, (copy.node_id for data in problem.stores for copy in data.copies)
        if key is None or key.id in (service.id, service.stack, *nodes):
            diagnosis = diagnose_data(problem, snapshot, now)
            entry = WhyEntry(
                service.key, service.name, problem.state, diagnosis.explanation.sentence, True, check="data"
            )
            entries.append(entry.explained(diagnosis))
    return entries


def worst_first(entries: list[WhyEntry]) -> list[WhyEntry]:
    """A lost node or a full network comes before the services, whose problems it often causes."""
    return sorted(entries, key=lambda e: (not e.is_problem, rank(e.state), _ORDER.get(e.key.kind, 0), e.name))


def _service(snapshot: Snapshot, id: str, now: float) -> WhyEntry:
    service, health = snapshot.services[id], services_health(snapshot, now)[id]
    status, is_problem = health.reason, has_problem(health)
    if not is_problem and health.severity == "chg":
        if task := health.culprit:
            where = f" on {snapshot.node_name(task.node_id)}" if task.node_id else ""
            status += f"; a task{where} {_STEPS.get(task.state, 'waits for that node to accept it')}"
        elif health.state == "updating":
            status += "; Swarm waits for the update's delay or monitoring period"
    if health.state == "healthy" and not is_problem:
        failed = (one for one in relations(snapshot).tasks_of(id) if one.failed and not one.was_cancelled)
        last = max(failed, key=lambda one: one.since or 0.0, default=None)
        if last and (age := now - (last.since or 0.0)) < FAILURE_WINDOW:
            status += f"; a task failed {duration(age)} ago: {last.error or last.state}"
    if health.completed and not (is_problem or service.is_job):
        status += f". {_exit_note(service, snapshot, any(slot.current.is_delayed for slot in health.slots))}"
    sentence = service_cause(snapshot, id, now)
    return WhyEntry(
        service.key,
        service.name,
        health.state,
        status,
        is_problem,
        task=health.culprit,
        sentence=sentence,
        is_rolled_back=health.problem is Problem.ROLLED_BACK,
        may_still_run=health.may_still_run,
    )


def _exit_note(service: Service, snapshot: Snapshot, runs_again: bool) -> str:
    flags = "--restart-condition any" * (service.restart.condition != "any")
    flags += " --restart-max-attempts 0" * bool(service.restart.max_attempts)
    flags += " --restart-delay 5s" * (service.restart.delay >= SCHEDULE_DELAY)
    return (
        f"It exited with code 0{'' if runs_again else ' and will not be restarted'}. Swarm reports the same for a"
        " server that was stopped, even by its health check. Only if it should keep running:"
        f" {advised_update(service.name, service, snapshot, *flags.split())}"
    )


def _node(snapshot: Snapshot, id: str) -> WhyEntry:
    node = snapshot.nodes[id]
    health = node_health(node)
    return WhyEntry(node.key, node.name, health.state, health.reason or "accepts tasks", health.state != "ready")


async def diagnosed(
    cluster: Cluster,
    entries: Sequence[WhyEntry],
    limit: float | None = None,
    task: Task | None = None,
    *,
    reads_data: bool = True,
) -> list[WhyEntry]:
    """Also examines the entries that run. ``limit`` replaces the default time limits, and ``task`` the chosen task."""
    keys = [entry.key for entry in entries if not entry.check and (not entry.is_fine or entry.state == "stopped")]
    ids = [key.id for key in keys if key.kind is Kind.SERVICE]
    running = [entry.key.id for entry in entries if entry.is_running and entry.key.kind is Kind.SERVICE]
    containers = [entry.key.id for entry in entries if entry.key.kind is Kind.CONTAINER and not entry.check]
    results = await asyncio.gather(
        diagnose_services(cluster, ids, task=task, limit=limit or CONNECT_LIMIT, reads_data=reads_data),
        examine_services(cluster, running, limit=limit or CONNECT_LIMIT),
        diagnose_containers(cluster, containers, limit=limit or CONNECT_LIMIT),
        asyncio.gather(
            *(diagnose_node(cluster, key.id, limit or CONNECT_LIMIT) for key in keys if key.kind is Kind.NODE)
        ),
    )
    by_key = {each.key: each for diagnoses in results for each in diagnoses if each is not None}
    result = [entry if entry.check else entry.explained(by_key.get(entry.key)) for entry in entries]
    in_stacks = {service.key for service in cluster.snapshot.services.values() if service.stack}
    if places := [at for at, entry in enumerate(result) if entry.fix and entry.key in in_stacks and not entry.check]:
        from backends.diagnosis.why.compose import compose_lines

        start = asyncio.get_running_loop().time()
        with contextlib.suppress(TimeoutError):
            for count, at in enumerate(places):
                seconds = limit or (_FIRST_FIXES_LIMIT if count < _FIRST_FIXES else _COMPOSE_LIMIT)
                async with asyncio.timeout_at(start + seconds):
                    with contextlib.suppress(BackendError):
                        lines = await compose_lines(result[at].fix, cluster.engine, cluster.snapshot)
                        result[at] = replace(result[at], compose=lines)
    return result
