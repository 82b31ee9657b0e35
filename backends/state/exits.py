"""Decides whether a task that exited with 0 finished its work or was stopped. Swarm reports both as ``complete``."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from backends.model import Event, Healthcheck, Node, Service, Snapshot, Task
from backends.model.wire import rfc3339
from backends.state.health_checks import effective_check, has_health_check, lasted_until_unhealthy, unhealthy_window

if TYPE_CHECKING:
    from backends.model.spec import Spec

#: Seconds within which two events count as simultaneous, and a run as brief.
_BRIEF = 30.0
#: Hardly any image's health check stops a task within this many seconds.
_QUICKEST_CHECK = 10.0
#: Seconds by which other replicas must at least outlive a task.
_OUTLIVED = 600.0
#: A restart delay of at least this many seconds suggests a periodic task, which is meant to exit and run again later.
SCHEDULE_DELAY = 30.0
#: A task that ran for this many seconds before it exited is taken for a server that was stopped.
_LONG_RUN = 3600.0
#: Exposed ports would be no substitute: backup and migration images inherit them from these.
_SERVER_IMAGE = (
    r"(.*/)?(postgres(ql)?|postgis|timescaledb|mysql|mariadb|mongo(db)?|redis|valkey|memcached|rabbitmq|nats"
    r"|elasticsearch|opensearch|influxdb|eclipse-mosquitto|nginx|httpd|haproxy|traefik|caddy)([:@][^/]*)?"
)
_SERVER_COMMAND = r"(?!.*--(help|version|repair|initialize))($|--|(postgres|mysqld|mariadbd|mongod|\w+-server)( |$))"
_SIGNAL = r"(sig(term|quit)|signal\W+(15|term(inated)?))\b"
_SHUTDOWN = rf"(?i)\b(received|caught|got|handling)\b.{{0,20}}{_SIGNAL}|{_SIGNAL}.{{0,20}}received|warm shutdown"
#: SIGHUP, SIGUSR1 and SIGUSR2.
_RELOAD_SIGNALS = ("1", "10", "12")


def is_server(service: Service) -> bool:
    routed = service.labels.get("traefik.enable") == "true" or "caddy" in service.labels
    # A migration often shares the health check of its application.
    is_checked = has_health_check(service) and service.restart.condition == "any" and service.restart.max_attempts != 1
    return bool(service.ports) or routed or is_checked


def keeps_running(service: Service) -> bool:
    """Returns whether the spec shows that tasks are not meant to exit, unlike a migration or a periodic task."""
    policy = service.restart
    # A single attempt is a common way to write "run once".
    restarts = policy.condition == "any" and policy.delay < SCHEDULE_DELAY and policy.max_attempts != 1
    return not service.is_job and (restarts or is_server(service))


def ended_badly(service: Service, task: Task) -> bool:
    return task.failed or task.interrupted or (task.state == "complete" and keeps_running(service))


def is_periodic(service: Service) -> bool:
    return service.restart.condition == "any" and service.restart.delay >= SCHEDULE_DELAY and not is_server(service)


def lifetime(service: Service, task: Task, tasks: Iterable[Task]) -> float:
    """Returns the seconds for which an ended task ran, including its start and stop."""
    created, delay = task.created or 0.0, service.restart.delay
    life = (task.since or created) - created
    own = (t for t in tasks if t.service_id == task.service_id and t.replica == task.replica)
    return life - delay if life > delay and any((t.created or 0.0) < created for t in own) else life


def counts_as_stopped_at(service: Service, task: Task, tasks: Iterable[Task], node: Node | None) -> float | None:
    """Returns when ``task``, or a replica that started with it, has run too long to be doing finite work."""
    end = task.since or 0.0
    start = task.created or end
    if service.is_job or end - start < _BRIEF:
        return None
    # Only a status time from well after the node last registered is that of the exit.
    if end - start > _LONG_RUN and node and node.updated and (task.updated or 0.0) > node.updated + _BRIEF:
        return start
    has_peer = any(t.is_up and abs((t.created or 0.0) - start) < _BRIEF for t in tasks)
    return end + max(_OUTLIVED, 2 * (end - start)) if has_peer else None


def is_known_server(service: Service) -> bool:
    from backends.state.daemons import DAEMON_COMMANDS

    command = " ".join((*service.command, *service.args))
    if any(re.fullmatch(rf"(\S*sh -c )?(/\S*/)?{pattern}", command) for pattern, _ in DAEMON_COMMANDS):
        return True
    return bool(re.fullmatch(_SERVER_IMAGE, service.image) and re.match(_SERVER_COMMAND, command))


def called_services(snapshot: Snapshot) -> set[str]:
    """Returns the IDs of the services that another one connects to. A name that is only waited for does not count."""
    from backends.state.mentions import mentioned

    mentions = (each for service in snapshot.services.values() for each in mentioned(service, snapshot))
    return {m.service.id for m in mentions if m.host.certain and not re.search("(?i)wait|command", m.host.variable)}


def has_own_check(service: Service, snapshot: Snapshot) -> bool:
    """Returns whether the health check suggests a server, rather than an application's definition that was reused."""
    command = (*service.command, *service.args)
    twins = (other for other in snapshot.services.values() if other.healthcheck == service.healthcheck)
    is_shared = command and any((*other.command, *other.args) != command for other in twins)
    return has_health_check(service) and service.restart.condition != "none" and not is_shared


def logs_signal(lines: Iterable[str]) -> bool:
    return any(re.search(_SHUTDOWN, line[:1000]) for line in lines)


class CleanExit(Struct, frozen=True):
    """An exit that neither the spec nor the log explains. The methods return whether the task was stopped."""

    service: Service
    life: float
    is_likely: bool
    """The result of ``has_own_check``."""

    @property
    def needs_image(self) -> bool:
        """Whether the task ran the command for which the image's health check, if any, was written."""
        service = self.service
        return not (service.command or service.args) and service.healthcheck in (None, Healthcheck())

    def without_node(self, image: Spec) -> bool | None:
        """Returns ``None`` if connecting is worthwhile: a health check may have stopped the task."""
        check = effective_check(self.service, image.get("Config"))
        if has_health_check(self.service):
            return None if self.is_likely or self.life >= min(_BRIEF, unhealthy_window(check)[0]) else False
        if image:
            return lasted_until_unhealthy(check, self.life)
        return None if self.needs_image and (self.life >= _QUICKEST_CHECK or is_periodic(self.service)) else False

    def with_node(self, container: Spec, events: Sequence[Event]) -> bool:
        """Either argument is empty if it could not be read, or the engine no longer has it."""
        if not container:
            return self.is_likely
        state = container.get("State") or {}
        start, end = (rfc3339.parse(state.get(at) or "") for at in ("StartedAt", "FinishedAt"))
        if start and end and end - start > _LONG_RUN and not is_periodic(self.service):
            return True
        streak = (state.get("Health") or {}).get("FailingStreak") or 0
        if streak >= effective_check(self.service, container.get("Config")).retries:
            return True
        if not events:
            return self.is_likely and self.life > _BRIEF
        return any(e.action == "kill" and e.attributes.get("signal") not in _RELOAD_SIGNALS for e in events)


def lacked_space(task: Task) -> bool:
    return "no space left on device" in task.error
