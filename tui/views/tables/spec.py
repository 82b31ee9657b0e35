"""Types that define a table: its rows, columns, sort orders, filters and detail pane.

The same definition serves the interactive UI and the command-line output, so this module does not use Textual.
``tui.views.tables.model`` builds and sorts the rows, and ``tui.widgets.table`` displays them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from operator import attrgetter
from typing import TYPE_CHECKING

import msgspec
from msgspec import Struct

from backends.model import Changes, Key, Kind, Snapshot
from tui.text.span import Align, Line, Truncation
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext

if TYPE_CHECKING:
    from backends.model.api import Json

#: A JSON object.
Record = dict[str, "Json"]
#: A sortable value: a string, a number, or a tuple of these.
SortKey = str | float | int | tuple["SortKey", ...]
Affected = Callable[[Snapshot, Location, Changes], Iterable[Key] | None]


def never(row: object, ctx: RenderContext) -> bool:
    return False


class Column[R](Struct, frozen=True):
    """Definition of a table column.

    Widths are in terminal cells. A ``width`` of 0 fills the remaining space; at most one column per table may use it.
    """

    id: str
    title: str
    width: int
    cell: Callable[[R, RenderContext], Line | str]
    """Renders a row's cell. The table truncates text that is too long."""
    sort: Callable[[R, RenderContext], SortKey] | None = None
    align: Align = "l"
    truncate: Truncation = "r"
    keep: bool = False
    """Whether the column stays visible even if the table is too narrow for all columns."""
    drop_order: int = 99
    """Order in which columns are hidden if the table is too narrow. Lower numbers are hidden first."""
    wide: bool = False
    """Whether the column is shown only in wide mode.

    Ctrl+W toggles that mode. It is on by default if the terminal is at least 200 characters wide.
    """
    sort_key: str = ""
    """The letter that sorts by this column when typed with Shift, e.g. ``"N"``."""
    descending: bool = False
    """Whether the initial sort direction is descending (ages, counts)."""
    narrow: int | None = None
    """Width to use instead of ``width`` if the table is less than 100 characters wide."""
    group: str = ""
    """Name of a group of related columns, such as CPU and memory usage.

    While the table is sorted by a column of the group, all of the group's columns are shown, even outside wide mode. If
    the table is too narrow, they are the last to be hidden.
    """
    text: Callable[[R, RenderContext], str] | None = None
    """Returns the cell's plain text, if that is faster than rendering it."""
    unredacted: Callable[[R], str] | None = None
    """Lets a filter skip the slow redaction of cells that cannot match. Never shown."""
    among: Callable[[R, RenderContext], Iterable[str]] = lambda _, __: ()
    """Returns names that may have no row, but that the shortened name must not be mistaken for."""
    wraps: bool = False
    """Whether text that does not fit continues below the row. Requires ``truncate="w"`` and ``TableSpec.extra_lines``.
    """
    yields: bool = False
    """Whether the column grows only after the other kept columns show their text."""
    if_filled: bool = False
    """Whether the column is shown only while some row has text in it, or in wide mode."""
    brief: Column[R] | None = None
    """Replaces the column in a table that is less than 100 characters wide, except in wide mode."""


class ByStack[R](Struct, frozen=True):
    """How a table groups its rows by stack or Compose project. Its first column must be the name."""

    owner: Callable[[R, RenderContext], Key | None]
    state: Callable[[R, RenderContext], str]
    past: Callable[[R, RenderContext], bool] = lambda _, __: False
    ready: Callable[[Sequence[R], RenderContext], str] = lambda _, __: ""
    """Adds up the replicas of a folded group."""


class TableSpec[R](Struct, frozen=True, kw_only=True):
    """Definition of a table: its rows, columns, sort order, filters and detail pane. All callbacks must be pure."""

    id: str
    """ID of the view that shows the table, such as ``services``."""
    title: str
    kind: Kind | None = None
    """The type of Docker object that the rows represent, if any. It determines which actions are available."""
    rows: Callable[[Snapshot, Location], Iterable[R]]
    """Returns all rows, in any order. If the user has drilled into an object, such as a node, returns only that
    object's rows.
    """
    columns: tuple[Column[R], ...]
    key: Callable[[R], Key] = attrgetter("key")
    subject: Callable[[R], Key | None] | None = None
    """Returns the key of the Docker object that actions on a row apply to, or ``None`` if there is no such object.

    If unset, the row's own key is used. Set it if one object can have several rows, as in the events and ports tables.
    """
    objects: Callable[[R], Iterable[Key | None]] | None = None
    """Returns the objects that a row is about, for the scope and for filters. Tables with a ``kind`` need none."""
    scoped: bool = True
    """Whether the model hides the rows whose objects are outside the stack scope."""
    row: Callable[[Snapshot, Location, Key], R | None] | None = None
    """Rebuilds the row with the given key. Returns ``None`` if that row no longer belongs in the table.

    If unset, any change rebuilds the whole table.
    """
    affected: Affected | None = None
    """Returns the keys of the rows to rebuild after the cluster has changed, or ``None`` to rebuild all rows.

    If unset, the rows of the changed objects of type ``kind`` are rebuilt.
    """
    depends: frozenset[Kind] = frozenset()
    """Other types of Docker objects whose data the rows show. For example, the services table depends on tasks.

    A change to an object of such a type rebuilds the whole table, unless ``affected`` is set.
    """
    order: tuple[str, ...] = ()
    """Column IDs of the default sort order."""
    group: Callable[[R, RenderContext], str | tuple[int, str]] | None = None
    """Returns the heading to list a row under, such as ``Past tasks``.

    Groups are sorted alphabetically by heading, so rows with an empty heading come first. For a different order, return
    a (position, heading) tuple.
    """
    by_stack: ByStack[R] | None = None
    extra_lines: Callable[[R, RenderContext, int], Sequence[Line]] | None = None
    """Returns extra lines below a row, such as full errors, given the width in cells."""
    unselected_lines: Callable[[R, RenderContext, int], Sequence[Line]] | None = None
    """Replaces ``extra_lines`` while the cursor is elsewhere. Must return as many lines, and no column may wrap."""
    indent: int = 8
    """Maximum indentation of the lines below a row."""
    expands_on_cursor: bool = False
    """Whether only the selected row shows its ``extra_lines`` in panes narrower than 100 cells."""
    style: Callable[[R, RenderContext], str] | None = None
    """Returns a text style for the whole row, such as ``faint`` for replaced tasks, or an empty string."""
    filters: Mapping[str, Callable[[R, RenderContext], str]] = msgspec.field(default_factory=dict)
    """Getters for the text fields that a filter can match, as in ``state=running``, by field name."""
    measures: Mapping[str, Callable[[R, RenderContext], float]] = msgspec.field(default_factory=dict)
    """Getters for the numeric fields that a filter can compare, as in ``cpu>50%``, by field name.

    Columns that show counts can be compared without being listed here.
    """
    haystack: Callable[[R, RenderContext], str] | None = None
    """Returns text, one field per line, that a word such as ``nginx`` is searched in besides the columns.

    A script's ``--filter`` searches only this text if it is set, so that new columns do not change its results.
    """
    in_haystack: tuple[str, ...] = ()
    """IDs of the columns whose text ``haystack`` already has, so that a filter need not render them."""
    fault: Callable[[R, RenderContext], bool] = never
    """Returns whether a row has a problem. The ``F2`` key hides all other rows."""
    record: Callable[[R, RenderContext], Record] | None = None
    """Returns a row as JSON for scripts. The names, order and types of the fields are stable."""
    fields: Mapping[str, str] = msgspec.field(default_factory=dict)
    """The fields of ``record``, for the reference: ``{"id ports[target mode]": "", "since": "Its meaning"}``."""
    cli_columns: str = ""
    """Names of the columns that the command-line interface prints for this table, as in ``"id name labels+"``.

    A name that ends in ``+`` is printed only with ``--wide``. Each name is a field of the row's JSON (``record``), or a
    value computed in ``tui.headless.columns``.
    """
    cli_current: Callable[[R], bool] = lambda _: True
    """Returns whether the command-line interface prints a row without ``--all``."""
    detail: Callable[[R, RenderContext, int], Detail] | None = None
    """Returns the content of the detail pane for a row, given the pane's width."""
    detail_rows: int = 6
    """The rows that most compact details fill. A list that scrolls takes the others."""
    note: Callable[[RenderContext, Location], str] | None = None
    """Returns text to show after the row count in the table's title, such as ``on 6 of 8 nodes``."""
    footer_remark: Callable[[RenderContext], str] = lambda _: ""
    """Follows the footer if there is a line to spare."""
    footer: Callable[[RenderContext, Location, int], Sequence[Line]] | None = None
    """Returns the lines that stay visible below the table, given its width.

    Examples are a legend, or a note about nodes that are not connected.
    """
    reports_lost_row: bool = True
    """Whether the selection is cleared when its row disappears. Otherwise the cursor moves to a neighbour."""
    empty: tuple[str, str] = ("Empty.", "")
    """The bold title and the hint that are shown when the table has no rows."""
    empty_override: Callable[[RenderContext], tuple[str, str] | None] | None = None
    """Returns a (title, hint) to show when the table has no rows, or ``None`` to use the default in ``empty``."""
    needs: frozenset[Kind] = frozenset()
    """The types of Docker objects that must be fetched for this table.

    Until they have loaded, a table without rows shows a loading placeholder instead of its ``empty`` message.
    """
    gone: str = "no longer exists"
    """Follows the name of the selected row after that row has left the list."""
    cursor_stays_on_top: bool = False
    """Whether the cursor stays on whichever row is first, such as the newest event, until the user moves it.

    If false, the cursor does so only while the data is loading.
    """
    shows_ages: bool = True
    """Whether rows show ages, so that visible cells must be refreshed as time passes."""
    fixed_columns: bool = False
    """Whether column widths are fixed instead of fitted to the content, because the user configured them."""

    def objects_of(self, row: R) -> Iterable[Key]:
        return filter(None, self.objects(row)) if self.objects else (self.key(row),) if self.kind else ()


def changed_nodes(snapshot: Snapshot, changes: Changes) -> list[str] | None:
    """Returns the IDs of the changed nodes and of their namesakes; ``None`` if a node was removed."""
    ids = [key.id for key in changes.keys if key.kind is Kind.NODE] if Kind.NODE in changes.kinds else []
    if not snapshot.nodes.keys() >= {*ids}:
        return None
    names = {snapshot.nodes[id].name for id in ids}
    return [id for id, node in snapshot.nodes.items() if node.name in names] if names else []


def affected_by(others: frozenset[Kind], kind: Kind | None = None) -> Affected:
    """Returns a callback for ``TableSpec.affected``, which decides which table rows to rebuild after a change.

    ``kind`` is the object type that the table lists. A change to such an object rebuilds only that object's row.
    ``others`` holds the other object types that the rows depend on. A change to an object of those types rebuilds all
    rows.
    """

    def affected(snapshot: Snapshot, location: Location, changes: Changes) -> Iterable[Key] | None:
        if any(key.kind in others for key in changes.keys):
            return None
        return [key for key in changes.keys if key.kind is kind]

    return affected
