"""Adapts a table's columns to the screen: names without their stack, brief forms, and scrolling sideways."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from tui.views.tables.groups import without_prefix
from tui.views.tables.model import TableModel
from tui.views.tables.spec import TableSpec


def drawn_columns(model: TableModel[Any], brief: bool, passed: Sequence[frozenset[str]]) -> TableSpec[Any]:
    """Returns the table to draw. Of the columns that the user has ``passed``, only the name remains."""
    spec = model.spec
    columns = [column.brief if column.brief and brief and not passed else column for column in spec.columns]
    if spec.by_stack and (model.grouped or model.in_one_stack):
        columns[0] = without_prefix(columns[0], spec.by_stack, "  " if model.grouped else "")
    if passed:
        name = next((column for column in columns if column.sort_key == "N"), columns[0])
        rest = [column for column in columns if column is not name and not any(column.id in ids for ids in passed)]
        columns = [
            name,
            *(replace(one, wide=False, if_filled=False, keep=not at, drop_order=-at) for at, one in enumerate(rest)),
        ]
    return replace(spec, columns=tuple(columns))
