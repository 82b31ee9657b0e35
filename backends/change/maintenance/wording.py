"""Puts the reasons in a ``Handling`` into words. Each is short enough for a row of the plan at 80 columns."""

from __future__ import annotations

from backends.change.maintenance.extra_replicas import SurgeDefault, SurgeReason
from backends.change.maintenance.handling import Handling, Method
from backends.change.maintenance.obstacles import AnyObstacle, NoRoom, Obstacle
from backends.change.overrides.one_writer import SingleWriter
from backends.util.wording import duration

_OBSTACLES = {
    SingleWriter.LOCAL_DATA: "it has local data",
    SingleWriter.DATA_PER_TASK: "it has data per task",
    SingleWriter.SHARED_DATA: "it has shared data",
    SingleWriter.MAYBE_SHARED_DATA: "may share its data",
    SingleWriter.SINGLETON: "it must never run twice",
    Obstacle.NOT_REPLICATED: "it is not a replicated service",
    Obstacle.UNFINISHED_UPDATE: "its update is unfinished",
    Obstacle.PENDING_TASKS: "it has pending tasks",
    Obstacle.MISSING_REPLICAS: "not all of its replicas run",
    Obstacle.NO_OTHER_NODE: "there is no other node",
    Obstacle.NO_RESTART: "Swarm does not restart its tasks",
    Obstacle.UNEVEN_SPREAD: "its replicas are spread unevenly",
    Obstacle.NO_DATA: "it has no data",
    Obstacle.SEVERAL_NODES: "it runs on several nodes",
    Obstacle.SLOT_NUMBERS: "it depends on its slot numbers",
    Obstacle.PLACEMENT_PREFERENCE: "it has a placement preference",
}
_SURGE_REASONS = {
    SurgeReason.LABEL: "set by its label",
    SurgeReason.PUBLISHED_PORT: "publishes a port",
    SurgeReason.PROXY_ROUTE: "has a proxy route",
    SurgeReason.OPEN_PORT: "port {port} is open",
    SurgeReason.NO_OPEN_PORT: "no port is open",
    SurgeReason.HEALTH_CHECK: "has a health check",
    SurgeReason.NO_KNOWN_PORT: "no known port",
}


def obstacle_text(obstacle: AnyObstacle) -> str:
    if isinstance(obstacle, NoRoom):
        return obstacle.placement_summary
    return _OBSTACLES[obstacle]


def _default_text(default: SurgeDefault) -> str:
    if isinstance(default.reason, SingleWriter):
        return obstacle_text(default.reason)
    return _SURGE_REASONS[default.reason].format(port=default.port)


def with_surge_reason(note: str, handling: Handling) -> str:
    """Adds why the service gets an extra replica, or why it gets none."""
    if handling.default:
        return f"{note}: {_default_text(handling.default)}"
    if obstacle := handling.obstacles.get(Method.SURGE):
        return f"{note}: {obstacle_text(obstacle)}"
    return note


def slow_stop_warning(handling: Handling) -> str:
    text = f"{handling.service.name} may take {duration(handling.service.stop_grace)} to stop"
    if handling.is_held_back:
        return f"{text}. A temporary constraint keeps its replacement waiting until then."
    return f"{text}, but Swarm starts its replacement on the same files after 1 min."
