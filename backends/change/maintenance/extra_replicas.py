"""Decides whether a service may get an extra replica, and whether it gets one by default. Does no I/O."""

from __future__ import annotations

import re
from dataclasses import dataclass

from backends.model import Service, Snapshot
from backends.model.base import SINGLETON_LABEL
from backends.model.storage import is_set
from backends.state.data.stores import local_data
from backends.state.data.writers import writable_shared_mounts
from backends.state.relations import relations

#: The labels with which Traefik and caddy-docker-proxy route to a service.
_ROUTE_LABEL = re.compile(
    r"traefik\.(enable$|port$|frontend\.|(http|tcp|udp)\.(routers|services)\.)|caddy(_\d+)?(\.|$)"
)
_FALSE = ("0", "false", "no")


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
    if service.is_updating or (service.update is not None and service.update.state.endswith("paused")):
        return "its update is unfinished"
    tasks = relations(snapshot).tasks_of(service.id)
    is_pending = any(task.is_active and not task.node_id for task in tasks)
    return "it has pending tasks" if is_pending else ""


def surge_obstacle(service: Service, snapshot: Snapshot) -> str:
    """Says why a replicated service must not get an extra replica, whatever the user chooses."""
    if obstacle := _storage_obstacle(service, snapshot):
        return obstacle
    if is_set(_labels(service), SINGLETON_LABEL):
        return "it must never run twice"
    if obstacle := change_obstacle(service, snapshot):
        return obstacle
    running = sum(task.is_up for task in relations(snapshot).tasks_of(service.id))
    return "" if running == service.replicas else "not all of its replicas run"


def _storage_obstacle(service: Service, snapshot: Snapshot) -> str:
    """A second task may write to storage only if the service's own spec already runs two there."""
    if local_data(service, snapshot):
        return "it has local data"
    mounts = writable_shared_mounts(service, snapshot)
    if not mounts:
        return ""
    if uses_slot(service) or any(".Node." in mount.source for mount in mounts):
        return "each replica has its own data"
    if _has_several_replicas(service) or _starts_first(service):
        return ""
    return "one writer on shared storage"


def surge_default(service: Service, snapshot: Snapshot, signs: RequestSigns) -> SurgeDefault:
    """An extra replica saves requests. It makes a scheduler, which takes none, run its jobs twice."""
    if declared := declared_default(service, snapshot):
        return declared
    if signs.ports:
        return SurgeDefault(surges=True, reason=f"listens on port {signs.ports[0]}")
    if signs.ports is not None:
        return SurgeDefault(surges=False, reason="listens on no port")
    if signs.has_health_check:
        return SurgeDefault(surges=True, reason="has a health check", is_guess=True)
    return SurgeDefault(surges=False, reason="no known port", is_guess=True)


def declared_default(service: Service, snapshot: Snapshot) -> SurgeDefault | None:
    """Returns the default that follows from the spec; ``None`` if it depends on the ``RequestSigns``."""
    if _labels(service).get(SINGLETON_LABEL, "").lower() in _FALSE:
        return SurgeDefault(surges=True, reason="its label allows it")
    # A whole stack is often start-first, its database included. Docker's own drain ignores that order.
    if writable_shared_mounts(service, snapshot) and not _has_several_replicas(service):
        return SurgeDefault(surges=False, reason="one writer on shared storage")
    if service.ports:
        return SurgeDefault(surges=True, reason="publishes a port")
    if _is_routed(service):
        return SurgeDefault(surges=True, reason="a proxy routes to it")
    return None


def uses_slot(service: Service) -> bool:
    texts = (service.hostname, *service.env, *(mount.source for mount in service.mounts))
    return any(".Task.Slot" in text for text in texts)


def _labels(service: Service) -> dict[str, str]:
    """In a Compose file, ``labels`` outside ``deploy`` go to the containers."""
    return service.container_labels | service.labels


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
