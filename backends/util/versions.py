"""Compares Docker Engine versions."""

from __future__ import annotations


def is_older(version: str, release: tuple[int, int]) -> bool | None:
    """Returns whether an engine version such as ``28.5.2`` is older than a release such as ``(29, 0)``.

    Returns ``None`` if the version cannot be parsed.
    """
    parts = version.split(".")[:2]
    return tuple(map(int, parts)) < release if len(parts) == 2 and all(map(str.isdecimal, parts)) else None
