"""Applies the user's column configuration to a table: selection, order and widths."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from msgspec.structs import replace

from backends.state.secrets import redacted_field
from tui.text.spelling import nearest
from tui.views.render import RenderContext
from tui.views.tables.cells import text_column
from tui.views.tables.spec import Column, TableSpec

#: Default width of a column that shows a filter field or a label.
_WIDTH = 16


def with_columns(table: TableSpec[Any], specs: Sequence[str]) -> TableSpec[Any]:
    """Returns a copy of ``table`` with the columns that the user has configured.

    Each string in ``specs`` describes one column:

    - ``name`` shows the table's ``name`` column. A field that the table can be filtered by also works.
    - ``name 30`` also sets the width.
    - ``label team 12`` shows the Docker label ``team``, 12 characters wide.

    On a narrow screen, the last columns are dropped first. Raises ``ValueError`` if a spec is invalid.
    """
    columns = [_column(table, text) for text in specs]
    last = len(columns)
    shown = tuple(
        replace(column, keep=at == 0, drop_order=last - at, wide=False, narrow=None, brief=None)
        for at, column in enumerate(columns)
    )
    ids = {column.id for column in shown}
    order = tuple(id for id in table.order if id in ids) or (shown[0].id,)
    by_stack = table.by_stack if shown[0].id == table.columns[0].id else None
    return replace(table, columns=shown, order=order, by_stack=by_stack, fixed_columns=True)


def _column(table: TableSpec[Any], text: str) -> Column[Any]:
    name, *rest = text.split() or [""]
    label = rest.pop(0) if name == "label" and rest else ""
    width = int(rest.pop()) if rest and rest[-1].isdecimal() else 0
    if rest or (name == "label" and not label) or width > 200:
        raise ValueError(f'{text} is not a valid column; use "name", "name 30" or "label team 12".')
    if label:
        return text_column(label, label.rpartition(".")[2].upper(), width or _WIDTH, _label(label))
    column = next((candidate for candidate in table.columns if candidate.id == name), None)
    if column is not None:
        return replace(column, width=width or column.width)
    if name in table.filters:
        return text_column(name, name.upper(), width or _WIDTH, _field(name, table.filters[name]))
    available = dict.fromkeys((*(candidate.id for candidate in table.columns), *table.filters))
    raise ValueError(
        f"{table.title} has no column {name}; available: {', '.join(available)}.{nearest(name, available)}"
    )


def _subject(row: object) -> object:
    """Returns the Docker object that a row shows."""
    return next(filter(None, (getattr(row, name, None) for name in ("container", "task", "service", "event"))), row)


def _field(name: str, read: Callable[[Any, RenderContext], str]) -> Callable[[Any, RenderContext], str]:
    return lambda row, ctx: redacted_field(name.title(), read(row, ctx), _subject(row), ctx.snapshot)


def _label(key: str) -> Callable[[Any, RenderContext], str]:
    def read(row: Any, ctx: RenderContext) -> str:
        labels = getattr(row, "labels", None) or getattr(_subject(row), "labels", None) or {}
        return str(redacted_field("Labels", labels, _subject(row), ctx.snapshot)[key]) if key in labels else ""

    return read
