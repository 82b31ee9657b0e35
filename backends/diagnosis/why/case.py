"""What the rules know about one service."""

from __future__ import annotations

import base64
import logging
import posixpath
import re
import textwrap
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, ClassVar, cast

from backends.diagnosis.fix import Fix, FixEffect
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.log.errors import advice_on, final_errors, first_error
from backends.diagnosis.why.log.records import MAX_LINE, LogRecord, records, shortened
from backends.diagnosis.why.queries import ContainerFile, FileQuery, InspectQuery, LogQuery, Query, TimedLogQuery
from backends.model import Healthcheck, Kind, Service, Snapshot, Task
from backends.model.spec import Spec, nested
from backends.state.evaluation import services_health
from backends.state.exits import lifetime
from backends.state.health_checks import START_AND_STOP, effective_check, lasted_until_unhealthy
from backends.state.relations import relations
from backends.state.secrets import service_secrets
from backends.state.service_health import ServiceHealth
from backends.util.redaction import NO_SECRETS, SecretValues, redacted_text, secrets_of

#: How Swarm begins the error of a task whose program has failed.
NON_ZERO_EXIT = "task: non-zero exit"
#: Characters of an error that a sentence quotes.
_MAX_QUOTE = 300
#: Seconds after which a task counts as a healthy run.
_HEALTHY_RUN = 60.0

LogParser = Callable[[tuple[str, ...], tuple[float | None, ...]], tuple[LogRecord, ...]]


@dataclass(frozen=True)
class Unanswered:
    reason: str
    lacks_access: bool = False
    timed_out: bool = False


def internal_error(error: Exception) -> str:
    """Logs a bug in a rule or a read, which must not end the diagnosis, and describes it."""
    logging.getLogger(__name__).error("diagnosis failed", exc_info=error)
    return f"internal error ({type(error).__name__})"


@dataclass(frozen=True)
class Case:
    snapshot: Snapshot
    service: Service
    health: ServiceHealth
    task: Task
    """The task that shows the problem best. Its ID is empty if the service has no such task."""
    now: float
    answers: Mapping[Query[Any], object]
    asked: dict[Query[Any], None] = field(default_factory=dict)
    """The queries that the rules have used, in order."""
    dependents: tuple[str, ...] = ()
    """The IDs of the services whose diagnosis has led to this one."""
    explain: CauseRule = field(default=lambda case: None)
    """Applies all rules, to the case of a service that this one needs."""
    borrows_image: bool = True
    failed_rules: list[str] = field(default_factory=list)
    parse: LogParser = field(default=records)
    """Can be a cached ``records``, because the rules are applied again after each answer."""
    is_examined: bool = False
    """True if Swarm sees no problem, and the question is whether the running ``task`` works."""
    more_secrets: SecretValues = NO_SECRETS
    """Those that ``service`` lacks."""

    in_swarm: ClassVar[bool] = True
    """False for a standalone container, which is presented as a service."""

    def ask[T](self, query: Query[T]) -> T | None:
        """Returns ``None`` if the answer is not known, or not yet."""
        self.asked[query] = None
        answer = self.answers.get(query)
        return None if isinstance(answer, Unanswered) else cast("T | None", answer)

    @property
    def has_gaps(self) -> bool:
        """Whether evidence is missing that another attempt may get."""
        answers = (one for query in self.asked if isinstance(one := self.answers.get(query), Unanswered))
        is_removed = self.answers.get(InspectQuery(self.task.node_id, Kind.CONTAINER, self.task.container_id)) == {}
        return is_removed or bool(self.failed_rules) or any(one.timed_out or not one.lacks_access for one in answers)

    @property
    def node(self) -> str:
        """The name of the task's node, as ``Fix.on`` expects it."""
        return relations(self.snapshot).node_names.get(self.task.node_id, "")

    @property
    def noun(self) -> str:
        return "task" if self.in_swarm else "container"

    @property
    def node_time(self) -> float:
        return self.snapshot.time_on(self.task.node_id, self.now)

    @property
    def inspected(self) -> Spec:
        """The service as ``docker service inspect`` prints it; empty if unknown."""
        return self.ask(InspectQuery("", Kind.SERVICE, self.service.id)) or {}

    @property
    def task_spec(self) -> Spec:
        """The task's own ``TaskTemplate``, which after a rollback is not the service's; empty if unknown."""
        inspected = self.ask(InspectQuery("", Kind.TASK, self.task.id)) if self.task.id else None
        return nested(inspected or {}, "Spec") or {}

    @property
    def container(self) -> Spec:
        """Empty if unknown."""
        id = self.task.container_id
        return (self.ask(InspectQuery(self.task.node_id, Kind.CONTAINER, id)) if id else None) or {}

    @property
    def image(self) -> Spec:
        """Empty if unknown. Without access to the node, this is the manager's copy."""
        query = InspectQuery(self.task.node_id, Kind.IMAGE, self.container.get("Image", self.task.image))
        if (image := self.ask(query)) is None and query in self.answers and self.borrows_image:
            image = self.ask(replace(query, node_id=self.snapshot.node_id))
        return image or {}

    def _log_of[T](self, task: Task, query_of: Callable[[str, Kind, str], Query[T]]) -> T | None:
        node = self.snapshot.nodes.get(task.node_id)
        if not task.container_id or node is None or node.state != "ready":  # a manager would wait for the node
            return None
        query = query_of("", Kind.TASK, task.id)
        if (lines := self.ask(query)) is not None or query not in self.answers:
            return lines
        return self.ask(query_of(node.id, Kind.CONTAINER, task.container_id))

    @cached_property
    def timed_log(self) -> tuple[tuple[float | None, str], ...] | None:
        """The task's last log lines in full, oldest first; ``None`` if unknown. Only an examination has the times."""
        if self.is_examined:
            return self._log_of(self.task, TimedLogQuery)
        lines = self._log_of(self.task, LogQuery)
        return None if lines is None else tuple((None, text) for text in lines)

    @cached_property
    def log(self) -> tuple[str, ...]:
        """The task's last log lines, oldest first."""
        return tuple(filter(None, map(shortened, self._long_lines)))

    @cached_property
    def _long_lines(self) -> tuple[str, ...]:
        """Masks the lines that will be cut, since a part of a secret would not be recognized."""
        masked = self.secrets.text
        return tuple(masked(text) if len(text) > MAX_LINE else text for _, text in self.timed_log or ())

    @cached_property
    def records(self) -> tuple[LogRecord, ...]:
        return self.parse(self._long_lines, tuple(time for time, _ in self.timed_log or ()))

    @cached_property
    def usual_errors(self) -> frozenset[str]:
        """The templates of a healthy task's records. They are read only if there are errors to choose from."""
        if not final_errors(self.records)[1:]:
            return frozenset()
        tasks = [task for task in relations(self.snapshot).tasks_of(self.service.id) if self._was_healthy(task)]
        latest = max(tasks, key=lambda task: task.created or 0.0, default=None)
        lines = self._log_of(latest, LogQuery) if latest else None
        return frozenset(record.template for record in self.parse(lines or (), ()))

    def _was_healthy(self, task: Task) -> bool:
        end = self.now if task.is_up else task.since if task.state == "shutdown" and not task.error else None
        start = task.since if task.is_up else task.created
        if start is None or end is None or task.id == self.task.id:
            return False
        return end - start > max(_HEALTHY_RUN, 2 * self.lifetime(self.task))

    @cached_property
    def error(self) -> LogRecord | None:
        """The record that says best why the task ended."""
        return first_error(self.records, self.usual_errors)

    def record_with(self, line: str) -> LogRecord:
        """Returns the newest record that has one of ``LogRecord.lines``."""
        return next(record for record in reversed(self.records) if line in record.lines)

    def advice_on(self, error: LogRecord) -> str:
        advice = advice_on(error, self.records)
        return advice and f"The program says: {self.quote(advice)}."

    @cached_property
    def secrets(self) -> SecretValues:
        """After a rollback, ``service`` has those of the update that failed."""
        secrets = service_secrets(self.service, self.snapshot) | self.more_secrets
        return secrets | secrets_of(self.service) if self.service.is_rolled_back else secrets

    def masked(self, text: str) -> str:
        return redacted_text(self.secrets.text(text))

    def quote(self, text: str) -> str:
        """Masks before it shortens, since a part of a secret would not be recognized."""
        return textwrap.shorten(self.masked(text), _MAX_QUOTE, placeholder="…").removesuffix(".")

    def logged(self, pattern: str) -> re.Match[str] | None:
        """Returns the match in the newest log line that has one."""
        return next(filter(None, (re.search(pattern, text) for text in reversed(self.log))), None)

    @property
    def config(self) -> Spec:
        """Of the container, or else of the image."""
        return self.container.get("Config") or self.image.get("Config") or {}

    def absolute(self, path: str) -> str:
        return posixpath.normpath(posixpath.join(self.service.workdir or self.config.get("WorkingDir") or "/", path))

    def file(self, path: str) -> ContainerFile | None:
        """Looks up a path as the task's process saw it. Returns ``None`` if that is not possible."""
        path = self.absolute(path)
        # A stopped container has only empty files in the place of its configs and secrets.
        for kind, folder in (("Configs", "/"), ("Secrets", "/run/secrets")):
            for reference in nested(self.task_spec, "ContainerSpec", kind) or ():
                if (target := reference.get("File")) and posixpath.join(folder, target.get("Name", "")) == path:
                    return self._swarm_file(target, reference.get("ConfigID", ""))
        return self.ask(FileQuery(self.task.node_id, self.task.container_id, path)) if self.container else None

    def _swarm_file(self, target: Spec, config_id: str) -> ContainerFile | None:
        config = self.ask(InspectQuery("", Kind.CONFIG, config_id)) if config_id else {}
        if config is None:
            return None
        data = base64.b64decode(nested(config, "Spec", "Data") or "")
        uid, gid = (int(target[name]) if target.get(name, "").isdecimal() else 0 for name in ("UID", "GID"))
        return ContainerFile(True, False, target.get("Mode", 0), uid, gid, len(data), data)

    @cached_property
    def healthcheck(self) -> Healthcheck:
        """The spec's check, completed by the image's and by Docker's defaults. Its test is empty if none is known."""
        return effective_check(self.service, self.config)

    @cached_property
    def is_unhealthy(self) -> bool:
        """Whether the task was stopped by its health check, or is failing it now.

        If the program exits with 0 on SIGTERM, the task is ``complete`` and has no error. Without its container, only
        its lifetime suggests the check. ``Health.Status`` is of no use: every stopped container is ``unhealthy``.
        """
        task = self.task
        if "unhealthy container" in task.error:
            return True
        if not task.container_id or task.failed:
            return False
        check = self.healthcheck
        if self.container:
            health = nested(self.container, "State", "Health") or {}
            if task.is_over:
                return bool(health.get("FailingStreak", 0) >= check.retries)
            return any(probe.get("ExitCode") for probe in (health.get("Log") or ())[-1:])
        if not check.test or self.service.is_job or task.since is None or task.created is None:
            return False
        first = max(check.start_period, check.interval)
        if task.state == "starting":
            # A start period hides failed checks, but one that passed would have ended the state.
            tasks = relations(self.snapshot).tasks_of(task.service_id)
            failed = [one for one in tasks if one.slot == task.slot and one.failed]
            is_repeat = failed and all("unhealthy container" in one.error for one in failed)
            return self.now - task.since > (check.interval if is_repeat else first) + START_AND_STOP
        return task.state == "complete" and lasted_until_unhealthy(check, self.lifetime(task))

    @property
    def is_in_start_period(self) -> bool:
        """Whether the task has not passed its health check yet, and Docker still overlooks the failures."""
        if self.in_swarm:
            is_starting = self.task.state == "starting"
        else:
            is_starting = self.task.is_up and nested(self.container, "State", "Health", "Status") == "starting"
        return is_starting and self.node_time - (self.task.since or 0.0) < self.healthcheck.start_period

    @property
    def was_oom_killed(self) -> bool:
        return bool(nested(self.container, "State", "OOMKilled"))

    def lifetime(self, task: Task) -> float:
        return lifetime(self.service, task, relations(self.snapshot).tasks_of(task.service_id))

    @property
    def is_dropped(self) -> bool:
        """The scheduler stops retrying a pending task once the service has a newer spec (``noSuitableNode``)."""
        task, service = self.task, self.service
        is_outdated = bool(service.previous_image) and (service.updated or 0.0) > (task.created or self.now)
        return task.is_unschedulable and not task.node_id and is_outdated

    def about(self, other: Service) -> Case:
        """Returns the case of a service that this one needs."""
        health = services_health(self.snapshot, self.now)[other.id]
        task, dependents = health.culprit or Task(id=""), (*self.dependents, self.service.id)
        return replace(self, service=other, health=health, task=task, dependents=dependents, is_examined=False)

    def update(self, *flags: str | int, placeholders: tuple[str, ...] = ()) -> Fix:
        """Returns ``docker service update`` for this service."""
        arguments = (*flags, self.service.name)
        fix = Fix.of(FixEffect.REPLACE_TASKS, "docker service update", *arguments, placeholders=placeholders)
        return replace(fix, adds_group="--group-add" in flags)


CauseRule = Callable[[Case], Explanation | None]
