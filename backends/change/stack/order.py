"""Orders the writes to a stack's services by their dependencies."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from backends.change.spec import nested
from backends.change.stack_change import DependsOn
from backends.change.steps import ApiCall

#: The conditions of ``depends_on``.
STARTED, HEALTHY, COMPLETED = "service_started", "service_healthy", "service_completed_successfully"


def inverted(depends_on: DependsOn) -> DependsOn:
    """Returns the dependencies for stopping a stack: each service waits for those that depend on it."""
    result: dict[str, dict[str, str]] = {}
    for name, conditions in depends_on.items():
        for dependency, condition in conditions.items():
            result.setdefault(dependency, {})[name] = condition
    return result


def in_dependency_order(steps: Sequence[ApiCall], depends_on: DependsOn, awaited: Collection[str]) -> list[ApiCall]:
    """Moves the writes that create or update services to the end, each after its dependencies.

    A write waits for each dependency whose condition is in ``awaited``, also through services that are not written.
    """
    is_service = [step.method == "POST" and step.parsed.collection == "services" for step in steps]
    writes = {str(nested(step.body, "Name")): step for step, chosen in zip(steps, is_service, strict=True) if chosen}
    # For each service: how many waits and how many services precede it, and what it waits for.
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
