"""Sort keys of rows, as tuples."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypeVar

from backends.model import Key
from tui.tables.spec import Column, RenderContext, TableSpec

R = TypeVar("R")

#: ``(group, value, …, key)``; the key makes each rank unique, so the order is deterministic.
Rank = tuple[Any, ...]


class Descending:
    """Reverses the sort order of a string or tuple, which cannot be negated."""

    __slots__ = ("value",)

    def __init__(self, value: Any) -> None:
        self.value = value

    def __lt__(self, other: Descending) -> bool:
        return bool(other.value < self.value)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Descending) and self.value == other.value

    def __hash__(self) -> int:
        return hash(self.value)


def _descending(value: Any) -> Any:
    return -value if isinstance(value, (int, float)) else Descending(value)


def ranker(spec: TableSpec[R], sort: str, reverse: bool) -> Callable[[Key, R, RenderContext], Rank]:
    """Returns a function that ranks a row by group, the ``sort`` column, the table's default order, then key.

    ``reverse`` inverts the direction of ``sort``, or of the first default column if ``sort`` is empty.
    """
    by_id = {column.id: column for column in spec.columns}
    parts: list[tuple[Column[R], bool]] = []
    for name in ([sort] if sort else []) + [name for name in spec.order if name != sort]:
        column = by_id.get(name)
        if column is not None and column.sort is not None:
            parts.append((column, column.descending ^ (reverse and not parts)))
    steps = [(column.sort, down) for column, down in parts if column.sort is not None]
    group = spec.group

    if group is None and len(steps) == 1 and not steps[0][1]:
        only = steps[0][0]
        return lambda key, row, ctx: ("", only(row, ctx), key)

    def rank(key: Key, row: R, ctx: RenderContext) -> Rank:
        values = [_descending(sort(row, ctx)) if down else sort(row, ctx) for sort, down in steps]
        return ("" if group is None else group(row, ctx), *values, key)

    return rank
