"""Sorts the API requests that create or update a stack's services according to their ``depends_on`` settings."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from backends.change.stack_change import DependsOn
from backends.change.steps import ApiCall
from backends.model.spec import nested

#: The conditions of ``depends_on``.
STARTED, HEALTHY, COMPLETED = "service_started", "service_healthy", "service_completed_successfully"


def inverted(depends_on: DependsOn) -> DependsOn:
    """Reverses a stack's ``depends_on`` graph, to get the order for stopping it.

    If ``web`` depends on ``db``, then in the result ``db`` depends on ``web``, so that ``web`` is stopped first.
    """
    result: dict[str, dict[str, str]] = {}
    for name, conditions in depends_on.items():
        for dependency, condition in conditions.items():
            result.setdefault(dependency, {})[name] = condition
    return result


def in_dependency_order(steps: Sequence[ApiCall], depends_on: DependsOn, awaited: Collection[str]) -> list[ApiCall]:
    """Sorts a stack's API requests so that each service is created or updated after its dependencies.

    Requests that do not create or update a service come first.

    Also sets ``waits_for`` on each service's request. That field lists the services that must be ready before the
    request is sent. ``awaited`` holds the ``depends_on`` conditions that cause such a wait, such as
    ``service_healthy``.

    Waits pass through services that have no request. Suppose that ``web`` depends on ``api``, and ``api`` must wait for
    ``db``. If ``api`` has no request, then ``web`` waits for ``db``.
    """
    is_service = [step.method == "POST" and step.parsed.collection == "services" for step in steps]
    writes = {str(nested(step.body, "Name")): step for step, chosen in zip(steps, is_service, strict=True) if chosen}
    # ``ranks`` has the number of waits, and of services, on the longest dependency chain before each service.
    # ``waits`` has the services that each service waits for.
    ranks: dict[str, tuple[int, int]] = {}
    waits: dict[str, set[str]] = {}
    left = {*writes, *depends_on, *(name for conditions in depends_on.values() for name in conditions)}
    while left:
        ready = sorted(name for name in left if not left.intersection(depends_on.get(name, ()))) or [min(left)]
        for name in ready:
            before = {other: text in awaited for other, text in depends_on.get(name, {}).items() if other in ranks}
            stage = max((ranks[other][0] + waited for other, waited in before.items()), default=0)
            ranks[name] = stage, max((ranks[other][1] + 1 for other in before), default=0)
            inherited = (each for other in before if other not in writes for each in waits[other])
            waits[name] = {*(other for other, waited in before.items() if waited), *inherited}
        left.difference_update(ready)
    ordered = sorted(writes, key=lambda name: (ranks[name], name))
    others = [step for step, chosen in zip(steps, is_service, strict=True) if not chosen]
    return [*others, *(replace(writes[name], waits_for=tuple(sorted(waits[name]))) for name in ordered)]
