"""Detects, applies and removes a temporary override of a service's spec. The label formats are released."""

from __future__ import annotations

import copy
from dataclasses import dataclass
from enum import StrEnum

from backends.change.service.pinning import constraints_of, set_constraints
from backends.model.base import CONFINED_LABEL, HELD_CONSTRAINTS_LABEL, HELD_LABEL, SURGE_LABEL
from backends.model.spec import Spec, assign, ensure_dict, nested, replicas

#: In a hold's label, it follows the constraints and precedes the service's own limit per node.
_OWN_LIMIT = "max-replicas="
_START_FIRST = "start-first"


class OverrideKind(StrEnum):
    """The value is the label that marks the service. A service can have one override of each kind."""

    HOLD = HELD_LABEL
    CONFINEMENT = CONFINED_LABEL
    SURGE = SURGE_LABEL


@dataclass(frozen=True, slots=True)
class Replaced:
    """A number in the spec. If someone changes the temporary value, removing the override keeps theirs."""

    own: int
    temporary: int | None
    """``None`` if the label does not record it, so that ``own`` always returns."""

    def reverts(self, current: int | None) -> bool:
        return self.temporary is None or self.temporary == current


@dataclass(frozen=True, slots=True)
class Override:
    kind: OverrideKind
    title: str = ""
    """For a hold, the procedure that has placed it."""
    constraints: tuple[str, ...] = ()
    """Those that are added to the service's own."""
    limit: Replaced | None = None
    """The maximum of replicas per node, where 0 is none."""
    replicas: Replaced | None = None
    stops_first: bool = False
    """True if it replaces the update order ``start-first``."""


def has_override(spec: Spec | None, kind: OverrideKind) -> bool:
    return nested(spec, "Labels", kind) is not None


def override_of(spec: Spec | None, kind: OverrideKind) -> Override | None:
    """Reads an override from the labels. A value that is not a number is left out, and so is never reverted."""
    labels = nested(spec, "Labels") or {}
    if not any(name in labels for name in label_names(kind)):
        return None
    text = str(labels.get(kind, ""))
    match kind:
        case OverrideKind.HOLD:
            return _read_hold(text, str(labels.get(HELD_CONSTRAINTS_LABEL, "")))
        case OverrideKind.CONFINEMENT:
            return _read_confinement(text)
        case OverrideKind.SURGE:
            own, _, temporary = text.partition(":")
            return Override(kind, replicas=_read_numbers(own, temporary))


def with_override(spec: Spec, override: Override) -> Spec:
    """Returns a copy of ``spec`` in which ``override`` replaces any other of its kind."""
    result = copy.deepcopy(without(spec, override.kind))
    if override.kind is not OverrideKind.SURGE:
        set_constraints(result, [*constraints_of(result), *override.constraints])
    if override.limit is not None:
        _set_limit(result, override.limit.temporary or 0)
    if override.replicas is not None:
        result["Mode"]["Replicated"]["Replicas"] = override.replicas.temporary
    if override.stops_first:
        result["UpdateConfig"]["Order"] = "stop-first"
    ensure_dict(result, "Labels").update(_labels_of(override))
    return result


def without(spec: Spec, *kinds: OverrideKind) -> Spec:
    """Returns ``spec`` without the overrides of these kinds: a copy, or ``spec`` itself if it has none."""
    for kind in kinds:
        override = override_of(spec, kind)
        if override is not None:
            spec = _reverted(spec, override)
    return spec


def released(spec: Spec) -> Spec:
    """Returns ``spec`` without a hold. A stopped service stays stopped."""
    return without(spec, OverrideKind.HOLD)


def own_spec(spec: Spec) -> Spec:
    """Returns ``spec`` without what a drain or rebalancing has changed. A hold belongs to another procedure."""
    return without(spec, OverrideKind.SURGE, OverrideKind.CONFINEMENT)


def holder(spec: Spec | None) -> str:
    """Returns the title of the procedure that holds a service, if any."""
    hold = override_of(spec, OverrideKind.HOLD)
    return hold.title if hold else ""


def extra_of(spec: Spec) -> int:
    """Returns the number of replicas beyond the service's own count; negative if some are withdrawn."""
    own_count = replicas(without(spec, OverrideKind.SURGE)) or 0
    return (replicas(spec) or 0) - own_count


def limit_of(spec: Spec) -> int:
    """Returns the maximum of replicas per node; 0 if there is none."""
    return int(nested(spec, "TaskTemplate", "Placement", "MaxReplicas") or 0)


def temporary_limit(spec: Spec) -> int:
    """Returns the maximum of replicas per node that a confinement has set; 0 if the service has its own, or none."""
    if limit_of(spec) == limit_of(without(spec, OverrideKind.CONFINEMENT)):
        return 0
    return limit_of(spec)


def label_names(kind: OverrideKind) -> tuple[str, ...]:
    if kind is OverrideKind.HOLD:
        return HELD_LABEL, HELD_CONSTRAINTS_LABEL
    return (kind.value,)


def _reverted(spec: Spec, override: Override) -> Spec:
    result = copy.deepcopy(spec)
    if override.kind is not OverrideKind.SURGE:
        set_constraints(result, [text for text in constraints_of(spec) if text not in override.constraints])
    if override.limit is not None and override.limit.reverts(limit_of(spec)):
        _set_limit(result, override.limit.own)
    if override.replicas is not None and "Replicated" in spec["Mode"] and override.replicas.reverts(replicas(spec)):
        result["Mode"]["Replicated"]["Replicas"] = override.replicas.own
    if override.stops_first:
        ensure_dict(result, "UpdateConfig")["Order"] = _START_FIRST
    for name in label_names(override.kind):
        result["Labels"].pop(name, None)
    return result


def _set_limit(spec: Spec, limit: int) -> None:
    assign(spec["TaskTemplate"]["Placement"], "MaxReplicas", limit)


# The label formats: see docs/dev/formats.md.


def _labels_of(override: Override) -> dict[str, str]:
    added = ",".join(override.constraints)
    match override.kind:
        case OverrideKind.HOLD:
            if override.limit is not None:
                added += f",{_OWN_LIMIT}{override.limit.own}"
            return {HELD_LABEL: override.title, HELD_CONSTRAINTS_LABEL: added}
        case OverrideKind.CONFINEMENT:
            if override.stops_first:
                added += f",{_START_FIRST}"
            return {CONFINED_LABEL: f"{_numbers_text(override.limit)}:{added}"}
        case OverrideKind.SURGE:
            return {SURGE_LABEL: _numbers_text(override.replicas)}


def _numbers_text(numbers: Replaced | None) -> str:
    assert numbers is not None
    return f"{numbers.own}:{numbers.temporary}"


def _read_numbers(own: str, temporary: str) -> Replaced | None:
    if own.isdecimal() and temporary.isdecimal():
        return Replaced(int(own), int(temporary))
    return None


def _read_hold(title: str, added: str) -> Override:
    constraints, _, own_limit = added.partition(_OWN_LIMIT)
    limit = Replaced(int(own_limit), None) if own_limit.isdecimal() else None
    return Override(OverrideKind.HOLD, title, _items(constraints), limit)


def _read_confinement(text: str) -> Override:
    own, _, rest = text.partition(":")
    temporary, _, added = rest.partition(":")
    items = _items(added)
    return Override(
        OverrideKind.CONFINEMENT,
        constraints=tuple(item for item in items if item != _START_FIRST),
        limit=_read_numbers(own, temporary),
        stops_first=_START_FIRST in items,
    )


def _items(text: str) -> tuple[str, ...]:
    return tuple(item for item in text.split(",") if item)
