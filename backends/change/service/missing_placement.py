"""Keeps service updates from crashing the swarm's managers (moby/swarmkit#2947).

If a task differs from its service's spec only in ``Placement``, SwarmKit reads the spec's constraints. Before Docker
29.7, it panics if the spec has no ``Placement``, and so does each manager that becomes the leader afterwards. An empty
``Placement`` means the same and is safe. The docker CLI always sends one, but other API clients do not.
"""

from __future__ import annotations

from dataclasses import replace

from backends.change.effects import changed_fields
from backends.change.predict.inspector import Inspector
from backends.change.service.defaults import normalized
from backends.change.steps import ApiCall, Compiled, SpecChange
from backends.model.api import Json
from backends.model.spec import Spec, as_object, nested

_DANGER = "has no Placement field, so Swarm's own rollback could crash the managers"


async def with_placements(compiled: Compiled, inspector: Inspector) -> Compiled:
    """Replaces each service update that could crash the managers with a safe equivalent. Raises ``BackendError``."""
    steps, targets, warnings = [], {target.id: target for target in compiled.targets}, list(compiled.warnings)
    for step in compiled.steps:
        target = targets.get(step.parsed.name) if step.parsed.action == "update" else None
        if target is not None and target.kind == "service":
            version, result = str(target.version), target.result_of(step)
            if _lacks_placement(result) and await _tasks_may_have_placement(target, inspector):
                step = replace(step, body=_with_placement(result))
                target = targets[target.id] = replace(target, after=step.body)
                if "rollback" in step.parsed.params:
                    step = replace(step, path=target.update_path(version=version, registryAuthFrom="previous-spec"))
                    warnings.append(
                        f"The previous spec of {target.name} {_DANGER}. That spec and its registry login are restored "
                        "by an ordinary update, which follows the update settings instead of the rollback settings."
                    )
            if "rollback" not in step.parsed.params and _crashes_on_failure(target):
                first = ApiCall("POST", target.update_path(version=version), _with_placement(target.before))
                step = replace(step, preparation=first)
                warnings.append(
                    f"The spec of {target.name} {_DANGER} if this update fails. "
                    "An extra update first adds the empty field, which restarts no task."
                )
        steps.append(step)
    if tuple(steps) == compiled.steps:
        return compiled
    return replace(compiled, steps=tuple(steps), targets=tuple(targets.values()), warnings=tuple(warnings))


def _lacks_placement(spec: Json) -> bool:
    return bool(nested(spec, "TaskTemplate")) and nested(spec, "TaskTemplate", "Placement") is None


def _with_placement(spec: Json) -> Spec:
    return {**as_object(spec), "TaskTemplate": {**nested(spec, "TaskTemplate"), "Placement": {}}}


async def _tasks_may_have_placement(target: SpecChange, inspector: Inspector) -> bool:
    if not _lacks_placement(target.before):
        return True
    return any(nested(task, "Spec", "Placement") is not None for task in await inspector.tasks(target.id))


def _crashes_on_failure(target: SpecChange) -> bool:
    """Returns whether Swarm would roll a failed update back to a task template that only lacks its ``Placement``."""
    if not _lacks_placement(target.before) or _lacks_placement(target.after):
        return False
    before, after = (normalized(_with_placement(spec))["TaskTemplate"] for spec in (target.before, target.after))
    return nested(target.after, "UpdateConfig", "FailureAction") == "rollback" and not changed_fields(before, after)
