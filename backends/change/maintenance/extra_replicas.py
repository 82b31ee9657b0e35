"""Decides whether a service may get an extra replica, and whether it gets one by default. Does no I/O.

``methods`` adds what depends on the node: whether the others have room, and whether the service needs one at all.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import Enum, auto

from backends.change.maintenance.obstacles import Obstacle
from backends.change.overrides.one_writer import (
    FALSE_VALUES,
    SingleWriter,
    all_labels,
    has_several_replicas,
    is_singleton,
    shared_data,
    single_writer,
    uses_slot,
)
from backends.model import Service, Snapshot
from backends.state.relations import relations

#: The labels with which Traefik and caddy-docker-proxy route to a service.
_ROUTE_LABEL = re.compile(
    r"traefik\.(enable$|port$|frontend\.|(http|tcp|udp)\.(routers|services)\.)|caddy(_\d+)?(\.|$)"
)
#: Swarm waits a minute for a stopping task, and then starts its replacement anyway. A kill takes a moment too.
_SAFE_GRACE = 55.0


@dataclass(frozen=True, slots=True, kw_only=True)
class RequestSigns:
    """What a running task shows about whether its service takes requests."""

    ports: tuple[int, ...] | None = None
    """The ports on which others can reach it; ``None`` if its sockets could not be read."""
    has_health_check: bool = False
    """Looked up only if ``ports`` is ``None``."""
    is_routed: bool = False
    """True if a proxy's file leads to it."""


class SurgeReason(Enum):
    LABEL = auto()
    PUBLISHED_PORT = auto()
    PROXY_ROUTE = auto()
    OPEN_PORT = auto()
    NO_OPEN_PORT = auto()
    HEALTH_CHECK = auto()
    NO_KNOWN_PORT = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class SurgeDefault:
    """Whether a service gets an extra replica where it needs one, unless the user chooses."""

    surges: bool
    reason: SurgeReason | SingleWriter
    port: int | None = None
    """The one that ``SurgeReason.OPEN_PORT`` means."""
    is_guess: bool = False
    """True if only the task's sockets could tell, and they could not be read."""


def surge_obstacle(service: Service, snapshot: Snapshot) -> SingleWriter | Obstacle | None:
    """Says why a replicated service must not get an extra replica, whatever the user chooses."""
    for rule in (single_writer, _unfinished_update, _pending_tasks, _missing_replicas):
        if obstacle := rule(service, snapshot):
            return obstacle
    return None


def spec_obstacle(service: Service, snapshot: Snapshot) -> SingleWriter | Obstacle | None:
    """The part of ``surge_obstacle`` that does not depend on the tasks, and so also applies during a surge."""
    return single_writer(service, snapshot) or _unfinished_update(service, snapshot)


def change_obstacle(service: Service, snapshot: Snapshot) -> Obstacle | None:
    """Says why a service must not be scaled or confined now."""
    return _unfinished_update(service, snapshot) or _pending_tasks(service, snapshot)


def _unfinished_update(service: Service, snapshot: Snapshot) -> Obstacle | None:
    """Any update would resume a paused one."""
    if service.is_updating or service.has_paused_update:
        return Obstacle.UNFINISHED_UPDATE
    return None


def _pending_tasks(service: Service, snapshot: Snapshot) -> Obstacle | None:
    tasks = relations(snapshot).tasks_of(service.id)
    if any(task.is_active and not task.node_id for task in tasks):
        return Obstacle.PENDING_TASKS
    return None


def _missing_replicas(service: Service, snapshot: Snapshot) -> Obstacle | None:
    running = [task for task in relations(snapshot).tasks_of(service.id) if task.is_up]
    if len(running) != service.replicas:
        return Obstacle.MISSING_REPLICAS
    return None


def surge_default(service: Service, snapshot: Snapshot, signs: RequestSigns) -> SurgeDefault:
    """An extra replica saves requests. It makes a scheduler, which takes none, run its jobs twice."""
    return declared_default(service, snapshot) or _observed_default(signs)


def declared_default(service: Service, snapshot: Snapshot) -> SurgeDefault | None:
    """Returns the default that follows from the spec; ``None`` if it depends on the ``RequestSigns``."""
    if is_singleton(service) is False:
        return SurgeDefault(surges=True, reason=SurgeReason.LABEL)
    # A whole stack is often start-first, its database included. Docker's own drain ignores that order.
    sharing = shared_data(service, snapshot)
    if sharing and not has_several_replicas(service):
        return SurgeDefault(surges=False, reason=sharing)
    if service.ports:
        return SurgeDefault(surges=True, reason=SurgeReason.PUBLISHED_PORT)
    if _is_routed(service):
        return SurgeDefault(surges=True, reason=SurgeReason.PROXY_ROUTE)
    return None


def _observed_default(signs: RequestSigns) -> SurgeDefault:
    if signs.ports:
        return SurgeDefault(surges=True, reason=SurgeReason.OPEN_PORT, port=signs.ports[0])
    if signs.is_routed:
        return SurgeDefault(surges=True, reason=SurgeReason.PROXY_ROUTE)
    if signs.ports is not None:
        return SurgeDefault(surges=False, reason=SurgeReason.NO_OPEN_PORT)
    if signs.has_health_check:
        return SurgeDefault(surges=True, reason=SurgeReason.HEALTH_CHECK, is_guess=True)
    return SurgeDefault(surges=False, reason=SurgeReason.NO_KNOWN_PORT, is_guess=True)


def _is_routed(service: Service) -> bool:
    labels = {key.lower(): value for key, value in all_labels(service).items()}
    if labels.get("traefik.enable", "").lower() in FALSE_VALUES:
        labels = {key: value for key, value in labels.items() if not key.startswith("traefik.")}
    has_route_label = any(_ROUTE_LABEL.match(key) for key in labels)
    has_virtual_host = any(variable.startswith("VIRTUAL_HOST=") for variable in service.env)
    return has_route_label or has_virtual_host


def may_outlast_drain(service: Service, snapshot: Snapshot) -> bool:
    """Whether a plain drain could start the replacement on the same files while the old task is still stopping."""
    if service.stop_grace <= _SAFE_GRACE:
        return False
    if not shared_data(service, snapshot):
        return False
    return not has_several_replicas(service) or uses_slot(service)
