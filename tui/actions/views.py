"""The sets of views that actions apply to."""

from __future__ import annotations

from backends.model import Kind
from tui.views.catalog import INNER, LISTS, PAGES, VIEWS

#: For each view, what its rows can stand for.
ROW_KINDS = {id: frozenset(map(Kind, view.kinds)) for id, view in VIEWS.items()}
#: Ids of all views with a list that has a cursor.
LIST_IDS = frozenset(view.id for view in (*LISTS, *INNER))
#: Ids of the views that are tables of objects: filter, wide columns, sort order, marks.
TABLE_IDS = LIST_IDS - {"overview", "topology"}
#: IDs of the lists that group their rows by stack.
GROUPED_IDS = frozenset({"services", "tasks", "containers"})
#: Ids of all pages.
PAGE_IDS = frozenset(view.id for view in PAGES)
#: IDs of the views that can move to the dock.
DOCKABLE_IDS = frozenset({"logs", "events", "capture", "rollout"})
#: IDs of the text pages, searchable with ``/``, ``n`` and ``N``.
TEXT_IDS = frozenset(
    {"differences", "yaml", "logs", "describe", "inside", "interfaces", "layers", "why", "all", "trace", "terminal"}
)


def list_of(kind: Kind) -> str:
    return "stacks" if kind is Kind.PROJECT else f"{kind.value}s"
