"""Actions that change how a list is shown: sorting, showing extra columns, and hiding healthy rows."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from tui.actions.handlers import CallHandler
from tui.actions.spec import ActionContext, ActionSpec
from tui.actions.views import GROUPED_IDS, LIST_IDS, TABLE_IDS
from tui.views.tables.load import LOAD
from tui.views.tables.spec import Column, TableSpec

Tables = Mapping[str, TableSpec[Any]]


def _toggle_faults(context: ActionContext) -> None:
    context.ui.go(replace(context.location, faults=not context.location.faults), replace=True)


_grouping = partial(ActionSpec, views=GROUPED_IDS, group="List", section="View", low_priority=True)

ARRANGE: tuple[ActionSpec, ...] = (
    ActionSpec(
        id="list.faults",
        title="faults only",
        help="Shows only the rows with problems, or all rows again.",
        keys=("f2",),
        views=LIST_IDS - {"topology"},
        verb="faults",
        footer=12,
        run=_toggle_faults,
    ),
    ActionSpec(
        id="list.wide",
        title="wide columns",
        help="Shows or hides extra columns.",
        keys=("ctrl+w",),
        views=TABLE_IDS,
        group="List",
        verb="wide",
        run=CallHandler("toggle-wide"),
    ),
    _grouping(
        id="groups.fold",
        title="fold",
        help="Folds or unfolds the rows of this stack or Compose project.",
        keys=("z",),
        verb="fold",
        heading_default=True,
        synonyms="unfold collapse expand",
        run=CallHandler("fold"),
    ),
    _grouping(
        id="groups.fold-all",
        title="fold all",
        help="Folds all stacks and Compose projects, or unfolds them.",
        keys=("asterisk",),
        verb="foldall",
        minor=True,
        synonyms="unfold collapse expand",
        run=CallHandler("fold-all"),
    ),
    _grouping(
        id="groups.flat",
        title="flat or by stack",
        help="Switches between groups by stack and a flat list with full names.",
        keys=("ctrl+g",),
        verb="flat",
        synonyms="group ungroup prefix",
        run=CallHandler("toggle-flat"),
    ),
)


def sort_actions(tables: Tables) -> tuple[ActionSpec, ...]:
    """Returns the actions for sorting tables.

    They are ``F1`` (next column), ``H`` (by resource usage), ``:sort``, and the ``shift+letter`` shortcuts of
    individual columns.
    """
    actions = [
        _sort_action(table, column)
        for table in tables.values()
        for column in table.columns
        if column.sort is not None and column.sort_key
    ]
    views = frozenset(table.id for table in tables.values() if _sortable(table))
    if not views:
        return ()
    return (
        *actions,
        ActionSpec(
            id="sort.load",
            title="sort by load",
            help="Cycles the sort order: CPU, memory, network, disk, default.",
            keys=("H",),
            minor=True,
            views=frozenset(table.id for table in tables.values() if _metric_columns(table)),
            group="List",
            footer=13,
            low_priority=True,
            run=partial(_next_load, tables),
        ),
        ActionSpec(
            id="sort.next",
            title="next sort column",
            help="Sorts by the next column; after the last one, in the default order.",
            keys=("f1",),
            views=views,
            group="List",
            run=lambda context: _sort_after(context, _sortable(tables[context.location.view])),
        ),
        ActionSpec(
            id="sort.by",
            title="sort by",
            help="Sorts by a column; repeat to reverse the order.",
            views=views,
            group="List",
            verb="sort",
            arguments="COLUMN",
            choices=partial(_column_ids, tables),
            run=partial(_by_name, tables),
        ),
    )


def _column_ids(tables: Tables, context: ActionContext) -> list[str]:
    table = tables.get(context.location.view)
    return [column.id for column in _sortable(table)] if table is not None else []


def _sortable(table: TableSpec[Any]) -> list[Column[Any]]:
    return [column for column in table.columns if column.sort is not None]


def _sort_by(context: ActionContext, column: Column[Any]) -> None:
    location = context.location
    reverse = location.sort == column.id and not location.reverse
    context.ui.go(replace(location, sort=column.id, reverse=reverse), replace=True)


def _sort_action(table: TableSpec[Any], column: Column[Any]) -> ActionSpec:
    label = column.title.lower() if column.title.isupper() else column.title
    return ActionSpec(
        id=f"sort.{table.id}.{column.id}",
        title=f"sort by {label}",
        sorts_by=label,
        help=f"Sorts {table.title} by {label}; repeat to reverse the order.",
        keys=(column.sort_key.upper(),),
        views=frozenset({table.id}),
        group="List",
        low_priority=True,
        run=lambda context: _sort_by(context, column),
    )


def _metric_columns(table: TableSpec[Any]) -> list[Column[Any]]:
    return [column for column in table.columns if column.group == LOAD and column.sort is not None]


def _next_load(tables: Tables, context: ActionContext) -> None:
    _sort_after(context, _metric_columns(tables[context.location.view]))
    context.ui.call("cursor-first")  # jump to the busiest row, wherever the cursor was


def _sort_after(context: ActionContext, columns: list[Column[Any]]) -> None:
    """Sorts the table by the next column in ``columns``.

    If the table is already sorted by the last column, restores the default order.
    """
    ids = [*(column.id for column in columns), ""]
    at = ids.index(context.location.sort) + 1 if context.location.sort in ids[:-1] else 0
    context.ui.go(replace(context.location, sort=ids[at], reverse=False), replace=True)


def _by_name(tables: Tables, context: ActionContext) -> None:
    name = context.arguments[0].lower() if context.arguments else ""
    for column in _sortable(tables[context.location.view]):
        if name in (column.id.lower(), column.title.lower()):
            _sort_by(context, column)
            return
    context.ui.show_message(f":sort takes one of {', '.join(_column_ids(tables, context))}.", bad=True)
