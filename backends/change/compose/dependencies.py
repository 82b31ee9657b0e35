"""Reads the ``depends_on`` keys of a Compose project, which determine the order in which services are deployed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from backends.change.compose.section import ModelSection
from backends.change.stack.order import HEALTHY
from backends.model.spec import as_object


def read_dependencies(services: Sequence[ModelSection]) -> dict[str, dict[str, str]]:
    """Returns each service's ``depends_on`` as ``{service: {dependency: condition}}``, with the service names from the
    Compose file.

    Cycles and dependencies on missing services were already removed when the project was loaded.
    """
    checks = {service.key: as_object(service.values.get("healthcheck")) for service in services}
    graph: dict[str, dict[str, str]] = {}
    for service in services:
        edges = graph[service.key] = {}
        for entry in service.entries("depends_on"):
            name, condition = entry.key, entry.pop("condition", "service_started")
            entry.pop("required")
            if entry.pop("restart") and entry.is_written("restart"):
                entry.note("restart", "has no effect in Swarm")
            if condition == HEALTHY and _is_disabled(checks[name]):
                problem = f"waits for {name} to be healthy, but the healthcheck of {name} is disabled"
                entry.fail("condition", problem, "enable the healthcheck, or use condition: service_started")
            edges[name] = condition
        if edges and service.is_written("depends_on"):
            service.note(
                "depends_on",
                "sets the start order for the deploy, not for later restarts",
                translated=True,
            )
    return graph


def _is_disabled(check: Mapping[str, object]) -> bool:
    return bool(check.get("disable")) or check.get("test") == ["NONE"]
