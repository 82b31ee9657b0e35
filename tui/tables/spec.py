"""Types that define a table: its rows, columns, sort orders, filters and detail pane.

The same definition serves the interactive UI and the command-line output, so this module does not use Textual.
``tui.tables.model`` builds and sorts the rows, and ``tui.widgets.table`` displays them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from operator import attrgetter
from typing import TYPE_CHECKING, Generic, TypeVar

import msgspec
from msgspec import Struct

from backends.model import Changes, Key, Kind, Snapshot
from tui.locations import Location
from tui.render import Detail, RenderContext
from tui.text.span import Align, Line, Truncation

if TYPE_CHECKING:
    from backends.api import Json

R = TypeVar("R")
#: A JSON object.
Record = dict[str, "Json"]
#: A sortable value: a string, a number, or a tuple of these.
SortKey = str | float | int | tuple["SortKey", ...]
Affected = Callable[[Snapshot, Location, Changes], Iterable[Key] | None]


class Column(Struct, Generic[R], frozen=True):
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
    """Whether the column is kept even when space runs out."""
    drop_order: int = 99
    """Order in which columns are dropped when space runs out; 1 is dropped first."""
    wide: bool = False
    """Whether the column is shown only in wide mode (``^w``, or from 200 columns)."""
    sort_key: str = ""
    """The letter that sorts by this column when typed with Shift, e.g. ``"N"``."""
    descending: bool = False
    """Whether the initial sort direction is descending (ages, counts)."""
    narrow: int | None = None
    """Alternative width for terminals narrower than 120 columns."""
    group: str = ""
    """Name of a group of related columns, such as the resource metrics.

    While the table is sorted by one of them, the group's columns, even ``wide`` ones, are the last to be hidden for
    lack of space.
    """
    wraps: bool = False
    """Whether text that does not fit continues below the row. Requires ``truncate="w"`` and ``TableSpec.extra_lines``.
    """


class TableSpec(Struct, Generic[R], frozen=True, kw_only=True):
    """Definition of a table: its rows, columns, sort order, filters and detail pane. All callbacks must be pure."""

    id: str
    """ID of the view that shows the table, such as ``services``."""
    title: str
    kind: Kind | None = None
    """The kind of its rows, if they are snapshot objects; determines which actions apply."""
    rows: Callable[[Snapshot, Location], Iterable[R]]
    """Returns all rows in the location's scope, in any order."""
    columns: tuple[Column[R], ...]
    key: Callable[[R], Key] = attrgetter("key")
    subject: Callable[[R], Key | None] | None = None
    """Returns the object that actions on a row apply to, or ``None`` for none. Default: the row's key.

    Needed where one object has many rows (events, ports, findings).
    """
    row: Callable[[Snapshot, Location, Key], R | None] | None = None
    """Rebuilds a single row, returning ``None`` if it is out of scope.

    If unset, any change rebuilds the whole table.
    """
    affected: Affected | None = None
    """Returns the keys of the rows affected by a change, or ``None`` for all. Default: the changed keys of ``kind``."""
    depends: frozenset[Kind] = frozenset()
    """Other kinds that rows are built from. A change to any of them rebuilds the table, unless ``affected`` limits the
    update.
    """
    order: tuple[str, ...] = ()
    """Column IDs of the default sort order."""
    group: Callable[[R, RenderContext], str | tuple[int, str]] | None = None
    """Returns a row's group heading, or (sort position, heading). Plain headings sort alphabetically, the empty one
    first.
    """
    extra_lines: Callable[[R, RenderContext, int], Sequence[Line]] | None = None
    """Returns extra lines below a row, such as full errors, given the width in cells."""
    expanded: Callable[[R, RenderContext, int], Sequence[Line]] | None = None
    """Returns the extra lines below the selected row in panes narrower than 100 cells.

    In such panes it is used instead of ``extra_lines``, and the other rows show no extra lines.
    """
    style: Callable[[R, RenderContext], str] | None = None
    """Returns a style for the whole row, such as ``faint`` for replaced tasks, or an empty string."""
    filters: Mapping[str, Callable[[R, RenderContext], str]] = msgspec.field(default_factory=dict)
    """Named fields of the filter language (``state=``, ``label=``, ``node=``)."""
    measures: Mapping[str, Callable[[R, RenderContext], float]] = msgspec.field(default_factory=dict)
    """Getters for the numeric fields that a filter can compare, as in ``cpu>50%``, by field name.

    Columns that show counts can be compared without being listed here.
    """
    haystack: Callable[[R, RenderContext], str] | None = None
    """Text searched by a bare word in the filter, one field per line; default: the texts of all columns."""
    fault: Callable[[R, RenderContext], bool] = lambda _, __: False
    """Returns whether a row has a problem. Only such rows are shown in faults-only mode (``F2``)."""
    record: Callable[[R, RenderContext], Record] | None = None
    """Returns a row as JSON for scripts.

    The fields are documented in ``docs/headless.md``; their names, order and types are stable.
    """
    cli_columns: str = ""
    """Space-separated columns that the command-line interface prints for this table.

    Each is a field of ``record`` or is derived by ``tui.headless.columns``. ``+`` marks columns shown only with
    ``--wide``.
    """
    detail: Callable[[R, RenderContext, int], Detail] | None = None
    """Returns a row's detail, given the width in cells."""
    note: Callable[[RenderContext, Location], str] | None = None
    """Returns text to show after the row count in the table's title, such as ``on 6 of 8 nodes``."""
    footer: Callable[[RenderContext, Location, int], Sequence[Line]] | None = None
    """Returns rows pinned below the table (unconnected nodes, legends), given the width in cells."""
    reports_lost_row: bool = True
    """Whether the selection is cleared when its row disappears. Otherwise the cursor moves to a neighbour."""
    empty: tuple[str, str] = ("Empty.", "")
    """The bold title and the hint that are shown when the table has no rows."""
    empty_override: Callable[[RenderContext], tuple[str, str] | None] | None = None
    """Returns a (title, hint) to show when the table has no rows, or ``None`` to use the default in ``empty``."""
    needs: frozenset[Kind] = frozenset()
    """Object kinds that must load before the table can show its empty state; passed to ``Cluster.watch``."""
    cursor_stays_on_top: bool = False
    """Whether the cursor stays on the first row (newest, worst) until the user moves it.

    If false, the cursor stays on the first row only until the data has loaded.
    """
    shows_ages: bool = True
    """Whether rows show ages, so that visible cells must be refreshed as time passes."""
    fixed_columns: bool = False
    """Whether column widths are fixed instead of fitted to the content, because the user configured them."""


def affected_by(others: frozenset[Kind], kind: Kind | None = None) -> Affected:
    """Returns a ``TableSpec.affected``: all rows if an object of ``others`` has changed, else the keys of ``kind``."""

    def affected(snapshot: Snapshot, location: Location, changes: Changes) -> Iterable[Key] | None:
        if any(key.kind in others for key in changes.keys):
            return None
        return [key for key in changes.keys if key.kind is kind]

    return affected
