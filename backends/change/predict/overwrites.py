"""Warns of the changes in a plan that a deploy tool will undo."""

from __future__ import annotations

from collections.abc import Iterator

from backends.change.effects import Action, PredictedEffect
from backends.change.steps import Compiled, SpecChange
from backends.model import Container, Service, Snapshot
from backends.model.spec import nested
from backends.state.deploy_tools import ManagedBy, managed_by
from backends.state.overwriting import aspects_of, lead_in, outcome_of


def overwrite_warnings(compiled: Compiled, snapshot: Snapshot) -> Iterator[str]:
    """Objects with the same fate share a warning."""
    pins = {target.id: _added_constraint(target) for target in compiled.targets}
    groups: dict[tuple[str, str], tuple[ManagedBy, set[str]]] = {}
    for effect in compiled.effects:
        item = _changed_item(effect, snapshot)
        managed = managed_by(item, snapshot) if item else None
        if item is None or managed is None:
            continue
        if effect.action is Action.REMOVE and not managed.is_own_part:
            outcome = "may undo the removal. Repeat it there."
        else:
            outcome = outcome_of(managed, item, aspects_of(effect.fields), pins.get(item.id, ""), snapshot)
        if outcome:
            _, names = groups.setdefault((managed.text, outcome), (managed, set()))
            names.add(item.name)
    for (_, outcome), (managed, names) in groups.items():
        yield f"{lead_in(managed, names)} {outcome}"


def _added_constraint(target: SpecChange) -> str:
    """Empty unless there is exactly one."""
    before, after = (
        set(nested(spec, "TaskTemplate", "Placement", "Constraints") or ()) for spec in (target.before, target.after)
    )
    added = after - before
    return str(added.pop()) if len(added) == 1 else ""


def _changed_item(effect: PredictedEffect, snapshot: Snapshot) -> Service | Container | None:
    if effect.kind == "service" and effect.action in (Action.CHANGE, Action.REMOVE):
        return snapshot.services.get(effect.id)
    if effect.kind == "container" and effect.action in (Action.CHANGE, Action.CONNECT, Action.DISCONNECT):
        container = snapshot.containers.get(effect.id)
        return container if container is not None and not container.service_id else None
    return None
