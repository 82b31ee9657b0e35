"""Looks up the definition of a table by the name of the page that shows it, such as ``services``."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from importlib import import_module
from typing import Any

from backends.model import Kind
from tui.views.catalog import VIEWS
from tui.views.locations import Location
from tui.views.tables.spec import TableSpec

_MODULES = {id: view.table for id, view in VIEWS.items() if view.table}


class _Tables(Mapping[str, TableSpec[Any]]):
    """Maps view names to table definitions, importing each on first use to keep start-up fast."""

    def __getitem__(self, view: str) -> TableSpec[Any]:
        table: TableSpec[Any] = getattr(import_module(f"tui.views.tables.{_MODULES[view]}"), view.upper())
        return table

    def __iter__(self) -> Iterator[str]:
        return iter(_MODULES)

    def __len__(self) -> int:
        return len(_MODULES)


#: Tables by view. :func:`table_of` also knows the variants, such as the tasks of one service.
TABLES: Mapping[str, TableSpec[Any]] = _Tables()


def table_of(
    location: Location, columns: Mapping[str, Sequence[str]] | None = None, plain: bool = False
) -> TableSpec[Any]:
    """Returns the definition of the table for the view in ``location``, such as ``services``.

    Raises ``LookupError`` if that view has no table. ``columns`` maps view names to the user's custom columns.
    ``plain`` is true for an engine that is not in a swarm.
    """
    if location.view == "stacks" and plain:
        from tui.views.tables.projects import PROJECTS

        return PROJECTS
    if columns and columns.get(location.view):
        from tui.views.tables.custom_columns import with_columns

        return with_columns(table_of(Location(location.view)), columns[location.view])
    if location.view == "tasks" and location.scope and location.scope[-1].kind in (Kind.SERVICE, Kind.NODE):
        from tui.views.tables.tasks import NODE_TASKS, SERVICE_TASKS

        return NODE_TASKS if location.scope[-1].kind is Kind.NODE else SERVICE_TASKS
    if location.view == "overview":
        from tui.views.tables.findings import FINDINGS

        return FINDINGS
    return TABLES[location.view]
