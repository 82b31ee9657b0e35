"""Collects the failures of tasks and containers from task history, Docker events, logs and ``docker inspect``.

Reports of the same failure from several sources are merged into one ``Failure``.
"""

from __future__ import annotations

import math
import re
from bisect import bisect_left, bisect_right
from collections import defaultdict
from dataclasses import dataclass, field

from backends.history.timeline.incident import Observation
from backends.history.timeline.log_messages import Topic
from backends.history.timeline.past import RECORDING, TOLERANCE, Logged, Past
from backends.model import Container, ContainerDetail, Key, Kind, Task
from backends.model.container import TASK_LABEL
from backends.model.task import CANCELLED
from backends.state.describe import exit_code
from backends.state.exits import keeps_running
from backends.state.slots import Problem
from backends.util.redaction import redacted_text, secrets_of
from backends.util.wording import exit_text, size

_EXIT = re.compile(r"task: non-zero exit \((-?\d{1,10})\)")
_CONTAINER_ID = re.compile(r"[0-9a-f]{64}")
#: The exit codes of a container that was stopped with SIGINT, SIGKILL or SIGTERM.
_STOPPED = frozenset({130, 137, 143})
#: SIGHUP, SIGUSR1 and SIGUSR2.
_RELOAD_SIGNALS = frozenset({"1", "10", "12"})
#: Seconds between an OOM kill or a signal, and the exit that it explains.
_OOM_DELAY, _STOP_DELAY = 10.0, 120.0
#: A task that exits with 0 within this many seconds, only to be restarted, may be part of a crash loop.
_SHORT_LIFE = 60.0


@dataclass(slots=True, kw_only=True, eq=False)
class Failure:
    at: float
    subject: Key
    """The service or standalone container that failed; the node, if the OOM killer hit a process outside any container.
    """
    name: str
    node_id: str
    task: Task | None = None
    slot: str = ""
    """Identifies the replica: a task's slot number, or its node ID in a global service. Empty if unknown."""
    exit_code: int | None = None
    error: str = ""
    exited: bool = True
    """False if the container did not exit by itself.

    That is the case if only a child process was killed, if it is unhealthy but running, or if Swarm evicted the task.
    """
    is_expected: bool = False
    """True if the task completed normally. It is reported only if a shutdown of its node or engine ended it."""
    oom: bool = False
    oom_cause: str = ""
    memory_limit: int = 0
    """The memory limit in bytes of an OOM-killed container. Only the kernel log shows whether the limit was the cause.
    """
    unhealthy: bool = False
    health_output: str = ""
    count: int = 1
    """The number of failures that this record represents.

    It exceeds 1 if similar log lines before this one were skipped to keep the log output small.
    """
    follows_uncounted: bool = False
    """True if similar log lines before this one were skipped, and are not included in ``count``.

    This happens if it is unknown how many of them fall within the timeline's period.
    """
    restarts: int = 0
    """The restart count of a standalone container that the engine is still restarting."""
    evidence: list[Observation] = field(default_factory=list)

    @property
    def is_clean_exit(self) -> bool:
        return self.exit_code == 0 and not (self.error or self.oom or self.unhealthy)

    @property
    def reason(self) -> str:
        if self.oom:
            return f"OOM kill, {self.oom_cause}" if self.oom_cause else "OOM kill"
        if self.unhealthy:
            return f"failed health check, {self.health_output}" if self.health_output else "failed health check"
        return self.error if self.bare_exit_code is None else exit_text(self.bare_exit_code)

    @property
    def bare_exit_code(self) -> int | None:
        """The exit code, if nothing else is known about the reason."""
        is_explained = self.oom or self.unhealthy or (self.error and not _EXIT.fullmatch(self.error))
        return None if is_explained else self.exit_code


def find_failures(past: Past) -> list[Failure]:
    """Returns all known failures, oldest first."""
    collector = _FailureCollector(past)
    collector.add_tasks()
    collector.add_task_errors()
    collector.add_exits()
    collector.add_containers()
    collector.add_health()
    collector.count_thinned()
    collector.add_oom_kills()
    return sorted(collector.failures, key=lambda failure: failure.at)


def has_crashed(task: Task) -> bool:
    return _EXIT.fullmatch(task.error) is not None


def _set_error(failure: Failure, error: str) -> None:
    failure.error = error
    failure.unhealthy = "dockerexec: unhealthy container" in error
    if match := _EXIT.match(error):
        failure.exit_code = int(match[1])


class _FailureCollector:
    def __init__(self, past: Past) -> None:
        self.failures: list[Failure] = []
        self._past = past
        self._of_task: dict[str, Failure] = {}
        self._of_container: dict[str, list[Failure]] = defaultdict(list)
        self._containers: dict[str, tuple[str, dict[str, str]]] = {
            container.id: (container.name, container.labels) for container in past.snapshot.containers.values()
        }
        """Each container's (name, labels), by container ID."""
        self._containers |= {event.id: (event.name, event.attributes) for event in past.events["container"]}
        self._details: dict[str, ContainerDetail] = {}
        for node in past.read.values():
            for container, detail in node.containers:
                self._containers[container.id] = container.name, container.labels
                self._details[container.id] = detail
        self._task_of = {task.container_id: task for task in past.tasks.values() if task.container_id}
        self._signals: dict[str, list[float]] = defaultdict(list)
        for event in past.events["container"]:
            if event.action in ("kill", "stop") and event.attributes.get("signal") not in _RELOAD_SIGNALS:
                self._signals[event.id].append(event.at)
        self._logged: dict[tuple[Key, str], list[tuple[Logged, Failure]]] = defaultdict(list)
        """The failures found in dockerd's logs, with their log lines, by (service or container, node ID)."""
        self._kills_on: dict[tuple[str, int], list[Failure]] = defaultdict(list)
        """The failures that may be OOM kills, by (node ID, Unix time in whole seconds)."""

    def add_tasks(self) -> None:
        past = self._past
        for task in past.tasks.values():
            if task.since is None or not task.service_id:
                continue
            service = past.services.get(task.service_id)
            has_exited = task.state == "complete" and service is not None and not service.is_job
            if (task.state in ("failed", "rejected") or has_exited) and not task.was_cancelled:
                failure = self._new_of_task(task, past.ended(task))
                failure.is_expected = has_exited and not self._ended_early(task)
                failure.exit_code, failure.exited = task.exit_code, not task.is_evicted
                _set_error(failure, task.error)
                failure.evidence.append(past.task_observation(task))
                for text in past.sources.recorded.last_lines.get(task.id, ()):
                    node = past.node_name(task.node_id)
                    failure.evidence.append(
                        Observation(at=task.since, source=RECORDING, node=node, text=f"log: {text}")
                    )
                self._of_task[task.id] = failure
                self._of_container[task.container_id].append(failure)

    def _ended_early(self, task: Task) -> bool:
        service, health = self._past.services[task.service_id], self._past.problems.get(task.service_id)
        if health is not None and any(slot.problem and slot.current.replica == task.replica for slot in health.slots):
            return task.interrupted or keeps_running(service) or health.problem is Problem.EXIT_LOOP
        life = self._past.ended(task) - (task.created or 0.0) - service.restart.delay
        return keeps_running(service) and life < _SHORT_LIFE

    def add_task_errors(self) -> None:
        past = self._past
        for line in past.logged[Topic.TASK_ERROR]:
            service_id, task_id = line.fields.get("service.id", ""), line.fields.get("task.id", "")
            task = past.tasks.get(task_id)
            if CANCELLED in line.fields.get("error", ""):
                continue
            if not service_id or service_id in past.own or (task and task.is_over and task_id not in self._of_task):
                continue
            if task_id not in self._of_task:
                failure = self._new(line.at, Key(Kind.SERVICE, service_id), past.service_name(service_id), line.node_id)
                _set_error(failure, line.fields.get("error", ""))
                failure.task, self._of_task[task_id] = task, failure
            failure = self._of_task[task_id]
            failure.evidence.append(line.observation)
            self._logged[failure.subject, line.node_id].append((line, failure))

    def count_thinned(self) -> None:
        """Increases ``Failure.count`` to include the failures whose log lines were dropped as repetitive.

        Failures that are already known from another source, such as the task history, are not counted twice.
        """
        known: dict[tuple[Key, str], list[float]] = defaultdict(list)
        for failure in sorted((each for each in self.failures if each.exited), key=lambda failure: failure.at):
            known[failure.subject, failure.node_id].append(failure.at)
        for place, logged in self._logged.items():
            before, times = -math.inf, known[place]
            for line, failure in logged:
                if line.similar > 1 and any(before < edge < line.at for edge in (self._past.since, self._past.until)):
                    failure.follows_uncounted = True
                elif line.similar > 1:
                    counted = bisect_left(times, min(line.at, failure.at)) - bisect_right(times, before)
                    failure.count = max(1, line.similar - max(0, counted))
                before = max(line.at, failure.at)

    def add_exits(self) -> None:
        past = self._past
        oom_kills: dict[str, float] = {}
        for event in past.events["container"]:
            if event.action == "oom":
                oom_kills[event.id] = event.at
            if event.action != "die" or not (code := exit_code(event)):
                continue
            task_id = event.attributes.get(TASK_LABEL, "")
            failure = self._of_task.get(task_id)
            if failure is None:
                was_stopped = self._was_signalled(event.id, event.at)
                is_routine = was_stopped or self._was_shut_down(task_id, code) or self._is_interactive(event.id)
                if is_routine and event.at - oom_kills.get(event.id, 0.0) > _OOM_DELAY:
                    continue
                failure = self._new_of_container(event.id, event.at, event.node_id)
                failure.exit_code = code
                if task_id:
                    self._of_task[task_id] = failure
            elif failure not in self._of_container[event.id]:
                self._of_container[event.id].append(failure)
            failure.evidence.append(past.event_observation(event))
        for line in past.logged[Topic.CONTAINER_RESTARTED]:
            self._add_restart(line)

    def _was_signalled(self, container_id: str, at: float) -> bool:
        times = self._signals.get(container_id, [])
        return bisect_left(times, at - _STOP_DELAY) < bisect_right(times, at + TOLERANCE)

    def _was_shut_down(self, task_id: str, code: int) -> bool:
        """Returns whether a task's container exited because Swarm stopped it.

        The task's desired state decides, or the exit code if the task is no longer known. The container's ``kill``
        event would be direct proof, but it may be gone, because the engine keeps only 256 events.
        """
        task = self._past.tasks.get(task_id)
        return bool(task_id) and (code in _STOPPED if task is None else task.desired_state != "running")

    def _is_interactive(self, container_id: str) -> bool:
        detail = self._details.get(container_id)
        if self._containers[container_id][1].get("com.docker.compose.oneoff") == "True":
            return True
        return detail is not None and detail.tty and detail.restart_policy in ("", "no")

    def _add_restart(self, line: Logged) -> None:
        container_id, code = line.fields.get("container", ""), line.fields.get("exitCode", "")
        if container_id in self._containers and re.fullmatch(r"-?[1-9]\d{0,9}", code, re.ASCII):
            failure = self._near(container_id, line.at, TOLERANCE)
            if failure is None:
                failure = self._new_of_container(container_id, line.at, line.node_id)
                failure.exit_code = int(code)
            failure.evidence.append(line.observation)
            self._logged[failure.subject, line.node_id].append((line, failure))

    def add_containers(self) -> None:
        for node_id, node in self._past.read.items():
            for container, detail in node.containers:
                if detail.finished is not None and detail.state != "running":
                    self._add_stopped(container, detail, self._past.local_time(detail.finished, node_id), node_id)

    def _add_stopped(self, container: Container, detail: ContainerDetail, at: float, node_id: str) -> None:
        code = detail.exit_code if detail.exit_code is not None else container.exit_code
        failure = self._of_task.get(container.task_id) or self._near(container.id, at, TOLERANCE)
        is_oom = detail.oom_killed and bool(code)
        if failure is None:
            was_stopped = code in _STOPPED or self._was_signalled(container.id, at)
            is_routine = was_stopped or not code or container.task_id or self._is_interactive(container.id)
            if is_routine and not is_oom and detail.state != "restarting":
                return
            failure = self._new_of_container(container.id, at, node_id)
            failure.exit_code, failure.error = code, detail.error
        elif failure not in self._of_container[container.id]:
            self._of_container[container.id].append(failure)
        # The flag also stays set after a child process was killed, long before the container exited for another reason.
        failure.oom |= is_oom and code == 137
        failure.memory_limit = detail.memory if failure.oom else 0
        text = f"{container.name} {detail.state}: exit code {code}{', OOMKilled' * detail.oom_killed}"
        text += f", memory limit {size(detail.memory)}" if detail.oom_killed and detail.memory else ""
        if detail.state == "restarting":
            failure.restarts = detail.restart_count
            text += f", restart count {detail.restart_count}"
        failure.evidence.append(Observation(at=at, source="container", node=self._past.node_name(node_id), text=text))

    def add_health(self) -> None:
        past = self._past
        for event in past.events["container"]:
            if event.action == "health_status: unhealthy":
                task_id = event.attributes.get(TASK_LABEL, "")
                failure = self._of_task.get(task_id) or self._new_of_container(event.id, event.at, event.node_id)
                # Swarm stops an unhealthy task, while a standalone container keeps running.
                failure.unhealthy, failure.exited, failure.is_expected = True, bool(task_id), False
                failure.evidence.append(past.event_observation(event))
        for node_id, node in past.read.items():
            for container, detail in node.containers:
                self._add_health_log(container, detail, node_id)

    def _add_health_log(self, container: Container, detail: ContainerDetail, node_id: str) -> None:
        past = self._past
        probes = [
            (past.local_time(each.end, node_id), each) for each in detail.health_log if each.exit_code and each.end
        ]
        failure = next((each for each in self._of_container[container.id][::-1] if each.unhealthy), None)
        if not probes or (failure is None and container.health != "unhealthy"):
            return
        if failure is None:
            failure = self._new_of_container(container.id, probes[0][0], node_id)
            failure.unhealthy, failure.exited = True, bool(container.task_id)
        at, probe = probes[-1]
        secrets = secrets_of(detail, past.services.get(container.service_id))
        failure.health_output = " ".join(redacted_text(secrets.text(probe.output)).split())
        text = f"{container.name}: health check exited with {probe.exit_code}: {failure.health_output or 'no output'}"
        failure.evidence.append(Observation(at=at, source="health log", node=past.node_name(node_id), text=text))

    def add_oom_kills(self) -> None:
        past = self._past
        for event in past.events["container"]:
            if event.action == "oom":
                failure = self._killed(event.id, event.at, event.node_id)
                failure.evidence.append(past.event_observation(event))
        for failure in self.failures:
            if failure.exit_code == 137 or failure.oom:
                self._kills_on[failure.node_id, int(failure.at)].append(failure)
        by_process: dict[tuple[str, str], Failure] = {}
        for line in past.logged[Topic.OOM_CONTEXT]:
            ids = _CONTAINER_ID.findall(line.fields["cgroup"])
            failure = self._killed(ids[0], line.at, line.node_id) if ids else self._killed_process(line)
            if line.fields["constraint"] == "CONSTRAINT_NONE":
                failure.oom_cause = f"{past.node_name(line.node_id)} ran out of memory"
            elif ids and ids[0] in line.fields["limited"]:
                limit = self._memory_limit(ids[0], failure)
                failure.oom_cause = f"it reached its memory limit{f' of {size(limit)}' if limit else ''}"
            failure.evidence.append(line.observation)
            by_process[line.node_id, line.fields["pid"]] = failure
        for line in past.logged[Topic.OOM_VICTIM]:
            failure_of_line = by_process.get((line.node_id, line.fields["pid"]))
            # The kernel limits the rate of the lines that name a cgroup, and older kernels have none.
            failure_of_line = failure_of_line or self._exit_after(line) or self._killed_process(line)
            if line.fields["scope"] == "Out of memory" and not failure_of_line.oom_cause:
                failure_of_line.oom_cause = f"{past.node_name(line.node_id)} ran out of memory"
            failure_of_line.evidence.append(line.observation)

    def _memory_limit(self, container_id: str, failure: Failure) -> int:
        if container_id in self._details:
            return self._details[container_id].memory
        return failure.task.resources.limit_memory if failure.task and failure.task.resources else 0

    def _killed(self, container_id: str, at: float, node_id: str) -> Failure:
        failure = self._near(container_id, at, _OOM_DELAY)
        if failure is None and container_id not in self._containers and container_id not in self._task_of:
            failure = self._only_kill(node_id, at)
        if failure is None:
            failure = self._new_of_container(container_id, at, node_id)
            failure.exited = False
        failure.oom = True
        return failure

    def _only_kill(self, node_id: str, at: float) -> Failure | None:
        """Guesses which task failure an OOM kill caused, if the kernel log names a container that dnet-tui does not
        know.

        ``node_id`` and ``at`` are the node and time of the OOM kill. The candidates are the tasks on that node that
        exited with code 137 at about that time. Returns ``None`` unless there is exactly one candidate.
        """
        candidates = [
            each for each in self._kills(node_id, at) if each.task is None and each.subject.kind is Kind.SERVICE
        ]
        return candidates[0] if len(candidates) == 1 else None

    def _exit_after(self, line: Logged) -> Failure | None:
        return next((failure for failure in self._kills(line.node_id, line.at) if failure.oom), None)

    def _kills(self, node_id: str, at: float) -> list[Failure]:
        seconds = range(int(at) - 1, int(at + TOLERANCE) + 1)
        return [failure for second in seconds for failure in self._kills_on.get((node_id, second), ())]

    def _killed_process(self, line: Logged) -> Failure:
        failure = self._new(line.at, Key(Kind.NODE, line.node_id), f"process {line.fields['process']}", line.node_id)
        failure.oom, failure.slot, failure.count = True, failure.name, line.similar
        return failure

    def _near(self, container_id: str, at: float, seconds: float) -> Failure | None:
        failures = self._of_container.get(container_id, ())
        nearest = min(failures, key=lambda failure: abs(failure.at - at), default=None)
        return nearest if nearest is not None and abs(nearest.at - at) <= seconds else None

    def _new(self, at: float, subject: Key, name: str, node_id: str) -> Failure:
        self.failures.append(Failure(at=at, subject=subject, name=name, node_id=node_id))
        return self.failures[-1]

    def _new_of_task(self, task: Task, at: float) -> Failure:
        failure = self._new(
            at, Key(Kind.SERVICE, task.service_id), self._past.service_name(task.service_id), task.node_id
        )
        failure.task, failure.slot = task, str(task.slot or task.node_id)
        return failure

    def _new_of_container(self, container_id: str, at: float, node_id: str) -> Failure:
        name, labels = self._containers.get(container_id, (f"container {container_id[:12]}", {}))
        if (task := self._task_of.get(container_id)) is not None and task.service_id:
            failure = self._new_of_task(task, at)
        elif service_id := labels.get("com.docker.swarm.service.id"):
            self._past.names.setdefault(Key(Kind.SERVICE, service_id), labels.get("com.docker.swarm.service.name", ""))
            failure = self._new(at, Key(Kind.SERVICE, service_id), self._past.service_name(service_id), node_id)
        else:
            failure = self._new(at, Key(Kind.CONTAINER, container_id), name, node_id)
            failure.slot = name
        self._of_container[container_id].append(failure)
        return failure
