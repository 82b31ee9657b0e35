"""Compares Docker Engine versions."""

from __future__ import annotations


def is_older(version: str, release: tuple[int, int]) -> bool | None:
    """Returns whether an engine version such as ``28.5.2`` precedes a release; ``None`` if it cannot be parsed."""
    parts = version.split(".")[:2]
    return tuple(map(int, parts)) < release if len(parts) == 2 and all(map(str.isdecimal, parts)) else None
