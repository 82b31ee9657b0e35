"""Decides whether a service may get an extra replica, and whether it gets one by default. Does no I/O."""

from __future__ import annotations

import re
from dataclasses import dataclass

from backends.model import Service, Snapshot
from backends.model.base import SINGLETON_LABEL
from backends.state.data.stores import local_data
from backends.state.data.writers import written_sharing
from backends.state.relations import relations

#: The labels with which Traefik and caddy-docker-proxy route to a service.
_ROUTE_LABEL = re.compile(
    r"traefik\.(enable$|port$|frontend\.|(http|tcp|udp)\.(routers|services)\.)|caddy(_\d+)?(\.|$)"
)
_FALSE = ("0", "false", "no", "off")
#: Swarm waits a minute for a stopping task, and then starts its replacement anyway. A kill takes a moment too.
_SAFE_GRACE = 55.0
#: Short enough for a row of the plan at 80 columns, like all reasons here.
_SHARING = {"shared": "it has shared data", "unknown": "may share its data"}


@dataclass(frozen=True, slots=True, kw_only=True)
class RequestSigns:
    """What a running task shows about whether its service takes requests."""

    ports: tuple[int, ...] | None = None
    """The ports on which others can reach it; ``None`` if its sockets could not be read."""
    has_health_check: bool = False
    """Looked up only if ``ports`` is ``None``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SurgeDefault:
    """Whether a service gets an extra replica where it needs one, unless the user chooses."""

    surges: bool
    reason: str = ""
    is_guess: bool = False
    """True if only the task's sockets could tell, and they could not be read."""


def change_obstacle(service: Service, snapshot: Snapshot) -> str:
    """Says why a service must not be scaled or confined now. Any update would resume a paused one."""
    if obstacle := _update_obstacle(service):
        return obstacle
    tasks = relations(snapshot).tasks_of(service.id)
    is_pending = any(task.is_active and not task.node_id for task in tasks)
    return "it has pending tasks" if is_pending else ""


def _update_obstacle(service: Service) -> str:
    is_paused = service.update is not None and service.update.state.endswith("paused")
    return "its update is unfinished" if service.is_updating or is_paused else ""


def spec_obstacle(service: Service, snapshot: Snapshot) -> str:
    """The part of ``surge_obstacle`` that does not depend on the tasks, and so also applies during a surge."""
    if obstacle := _storage_obstacle(service, snapshot):
        return obstacle
    return "it must never run twice" if is_singleton(service) else _update_obstacle(service)


def surge_obstacle(service: Service, snapshot: Snapshot) -> str:
    """Says why a replicated service must not get an extra replica, whatever the user chooses."""
    if obstacle := spec_obstacle(service, snapshot) or change_obstacle(service, snapshot):
        return obstacle
    running = sum(task.is_up for task in relations(snapshot).tasks_of(service.id))
    return "" if running == service.replicas else "not all of its replicas run"


def _storage_obstacle(service: Service, snapshot: Snapshot) -> str:
    """A second task may write to storage only if the service's own spec already runs two there."""
    if local_data(service, snapshot):
        return "it has local data"
    sharing = written_sharing(service, snapshot)
    if sharing == "local":
        return ""
    if uses_slot(service) or any(".Node." in mount.source for mount in service.mounts):
        return "it has data per task"
    if _has_several_replicas(service) or _starts_first(service):
        return ""
    return _SHARING[sharing]


def may_outlast_drain(service: Service, snapshot: Snapshot) -> bool:
    """Whether a plain drain could start the replacement on the same files while the old task is still stopping."""
    if service.stop_grace <= _SAFE_GRACE or written_sharing(service, snapshot) == "local":
        return False
    return not _has_several_replicas(service) or uses_slot(service)


def surge_default(service: Service, snapshot: Snapshot, signs: RequestSigns) -> SurgeDefault:
    """An extra replica saves requests. It makes a scheduler, which takes none, run its jobs twice."""
    if declared := declared_default(service, snapshot):
        return declared
    if signs.ports:
        return SurgeDefault(surges=True, reason=f"port {signs.ports[0]} is open")
    if signs.ports is not None:
        return SurgeDefault(surges=False, reason="no port is open")
    if signs.has_health_check:
        return SurgeDefault(surges=True, reason="has a health check", is_guess=True)
    return SurgeDefault(surges=False, reason="no known port", is_guess=True)


def declared_default(service: Service, snapshot: Snapshot) -> SurgeDefault | None:
    """Returns the default that follows from the spec; ``None`` if it depends on the ``RequestSigns``."""
    if is_singleton(service) is False:
        return SurgeDefault(surges=True, reason="set by its label")
    # A whole stack is often start-first, its database included. Docker's own drain ignores that order.
    sharing = written_sharing(service, snapshot)
    if sharing != "local" and not _has_several_replicas(service):
        return SurgeDefault(surges=False, reason=_SHARING[sharing])
    if service.ports:
        return SurgeDefault(surges=True, reason="publishes a port")
    if _is_routed(service):
        return SurgeDefault(surges=True, reason="has a proxy route")
    return None


def uses_slot(service: Service) -> bool:
    paths = (text for mount in service.mounts for text in (mount.source, mount.device))
    texts = (service.hostname, *service.env, *paths)
    return any(".Task.Slot" in text for text in texts)


def _labels(service: Service) -> dict[str, str]:
    """In a Compose file, ``labels`` outside ``deploy`` go to the containers."""
    return service.container_labels | service.labels


def is_singleton(service: Service) -> bool | None:
    """``None`` without the label. A mistyped value counts as true, which is the safe one."""
    value = _labels(service).get(SINGLETON_LABEL)
    return None if value is None else value.lower() not in _FALSE


def _has_several_replicas(service: Service) -> bool:
    return (service.replicas or 0) > 1


def _starts_first(service: Service) -> bool:
    return service.update_config is not None and service.update_config.order == "start-first"


def _is_routed(service: Service) -> bool:
    labels = {key.lower(): value for key, value in _labels(service).items()}
    if labels.get("traefik.enable", "").lower() in _FALSE:
        labels = {key: value for key, value in labels.items() if not key.startswith("traefik.")}
    if any(_ROUTE_LABEL.match(key) for key in labels):
        return True
    return any(variable.startswith("VIRTUAL_HOST=") for variable in service.env)
