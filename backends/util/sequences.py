"""Comparisons of strings and other sequences."""

from __future__ import annotations

from collections.abc import Sequence


def common_prefix_length(*sequences: Sequence[object]) -> int:
    """Returns how many items all the sequences share at their start."""
    length = 0
    for items in zip(*sequences, strict=False):
        if items.count(items[0]) < len(items):
            break
        length += 1
    return length
