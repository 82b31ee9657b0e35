"""Compares two versions of a Docker object, field by field."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class FieldChange:
    path: tuple[str, ...]
    before: Any
    """``None`` if the field is added."""
    after: Any
    """``None`` if the field is removed."""


def field_changes(before: Mapping[tuple[str, ...], Any], after: Mapping[tuple[str, ...], Any]) -> Iterator[FieldChange]:
    """Compares two objects that were flattened to {path: value}. Added fields come last."""
    for path in {**before, **after}:
        if before.get(path) != after.get(path):
            yield FieldChange(path, before.get(path), after.get(path))


def json_changes(before: Any, after: Any, path: tuple[str, ...] = ()) -> Iterator[FieldChange]:
    """Compares two JSON values. Lists are compared as a whole, and a missing object is treated as empty."""
    if all(value is None or isinstance(value, dict) for value in (before, after)):
        old, new = ({(*path, key): member for key, member in (value or {}).items()} for value in (before, after))
        for change in field_changes(old, new):
            yield from json_changes(change.before, change.after, change.path)
    elif before != after:
        yield FieldChange(path, before, after)
