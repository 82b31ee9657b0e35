"""Builds the sort keys of table rows."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import lru_cache
from typing import Any

from backends.model import Key
from tui.views.render import RenderContext
from tui.views.tables.spec import Column, TableSpec

#: A row's sort key: ``(stack, section, column value, …, row key)``. The unique row key makes the order deterministic.
Rank = tuple[Any, ...]
#: A number that ends a word. Digits inside a word, as in a hexadecimal ID, sort as text.
_NUMBER = re.compile(r"[0-9]++(?![A-Za-z])")
#: Width to which numbers are padded.
_DIGITS = 10


class Descending:
    """Wraps a sort key so that it sorts in reverse. Needed for strings and tuples, which cannot be negated."""

    __slots__ = ("value",)

    def __init__(self, value: Any) -> None:
        self.value = value

    def __lt__(self, other: Descending) -> bool:
        return bool(other.value < self.value)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Descending) and self.value == other.value

    def __hash__(self) -> int:
        return hash(self.value)


def _padded(number: re.Match[str]) -> str:
    return number[0].zfill(_DIGITS)


def _natural(value: Any) -> Any:
    """Returns a natural sort key, so that ``web.2`` sorts before ``web.10``."""
    if not isinstance(value, str):
        return value
    prefix, dot, last = value.rpartition(".")
    if dot and last.isdigit() and last.isascii():
        return f"{_natural_prefix(prefix)}.{last.zfill(_DIGITS)}"
    return _NUMBER.sub(_padded, value)


@lru_cache(maxsize=4096)
def _natural_prefix(text: str) -> str:
    """Pads the numbers in ``text`` with zeros, so that they sort numerically.

    The result is cached because all replicas of a service share the same prefix, such as ``web`` in ``web.2``.
    """
    return _NUMBER.sub(_padded, text)


def _descending(value: Any) -> Any:
    return -value if isinstance(value, (int, float)) else Descending(_natural(value))


@lru_cache(maxsize=4096)
def _stack_rank(owner: Key | None) -> tuple[bool, str, Key | None]:
    return owner is None, _natural(owner.id) if owner else "", owner


def ranker[R](
    spec: TableSpec[R], sort: str, reverse: bool, grouped: bool = False
) -> Callable[[Key, R, RenderContext], Rank]:
    """Returns a function that computes a table row's sort key.

    ``sort`` is the ID of the column to sort by. Ties are broken by the table's default order, even with ``reverse``.
    """
    by_id = {column.id: column for column in spec.columns}
    parts: list[tuple[Column[R], bool]] = []
    for name in ([sort] if sort else []) + [name for name in spec.order if name != sort]:
        column = by_id.get(name)
        if column is not None and column.sort is not None:
            parts.append((column, column.descending ^ (reverse and not parts)))
    steps = [(column.sort, _descending if down else _natural) for column, down in parts if column.sort is not None]
    group, by, no_stack = spec.group, spec.by_stack if grouped else None, _stack_rank(None)

    def rank(key: Key, row: R, ctx: RenderContext) -> Rank:
        values: list[Any] = [_stack_rank(by.owner(row, ctx)) if by else no_stack, group(row, ctx) if group else ""]
        for value, sort_key in steps:
            values.append(sort_key(value(row, ctx)))
        return (*values, key)

    return rank
