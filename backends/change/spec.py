"""Specs as the engine's JSON: reading and editing them in place."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

#: A spec as the engine's JSON. Edited in place inside this package, and only exposed when complete.
Spec = dict[str, Any]


def sub(spec: Spec, key: str) -> Spec:
    """Returns the object at ``key``, creating it if it is missing."""
    child = spec.get(key)
    if not isinstance(child, dict):
        child = spec[key] = {}
    return child


def nested(spec: Any, *keys: str) -> Any:
    """Returns the value at a path; ``None`` where any part is missing."""
    at: Any = spec
    for key in keys:
        if not isinstance(at, dict):
            return None
        at = at.get(key)
    return at


def as_object(value: Any) -> Spec:
    """Returns an engine's value if it is an object, else an empty one."""
    return value if isinstance(value, dict) else {}


def assign(spec: Spec, key: str, value: Any) -> None:
    """Sets a key, or removes it if the value is empty, like Go's ``omitempty``."""
    if value:
        spec[key] = value
    else:
        spec.pop(key, None)


def mapping(texts: Iterable[str]) -> dict[str, str]:
    """Reads ``KEY=VALUE`` texts; a key alone has an empty value."""
    return {key: value for key, _, value in (text.partition("=") for text in texts)}


def replicas(spec: Any) -> int | None:
    """Returns the number of tasks in a service's spec; ``None`` for global services."""
    for name, field in (("Replicated", "Replicas"), ("ReplicatedJob", "TotalCompletions")):
        mode = nested(as_object(spec), "Mode", name)
        if isinstance(mode, dict):
            count = mode.get(field)
            return 1 if count is None else int(count)
    return None
