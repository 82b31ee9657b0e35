"""Declares a table for both the UI and scripts: rows, columns, sort orders, filters, faults and detail.

Independent of Textual: ``tui.tables.model`` builds and sorts the rows, ``tui.widgets.table`` displays them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from operator import attrgetter
from typing import TYPE_CHECKING, Generic, TypeVar

import msgspec
from msgspec import Struct

from backends.model import Changes, Key, Kind, Snapshot
from backends.model.load import Load
from tui.locations import Location
from tui.text.span import Align, Cut, Line

if TYPE_CHECKING:
    from backends.api import Json
    from backends.ssh.questions import Question
    from backends.ssh.report import Reach
    from backends.traffic.flow import Traffic
    from tui.details.errors import LastLogLines

R = TypeVar("R")
#: A JSON object.
Record = dict[str, "Json"]
#: A sortable value: a string, a number, or a tuple of these.
SortKey = str | float | int | tuple["SortKey", ...]


@dataclass(frozen=True, slots=True)
class RenderContext:
    """Everything that rendering may depend on besides the row; injected so that tests are deterministic."""

    snapshot: Snapshot
    now: float
    """Seconds since the epoch."""
    ascii: bool = False
    """True where only ASCII may be drawn; pass to ``tui.look.symbols``."""
    keys: Mapping[str, str] = field(default_factory=dict)
    """Remapped keys as shown in texts: ``{"l": "L"}``."""
    ssh_enabled: bool = False
    """True where other nodes can be reached over SSH."""
    reach: Mapping[str, Reach] = field(default_factory=dict)
    """SSH state of other nodes, by node ID; absent until a node is first needed."""
    ssh_prompts: tuple[tuple[Question, int], ...] = ()
    """Open SSH prompts, each with the number of logins waiting on it."""
    history: Callable[[str], Sequence[Load]] = lambda _: ()
    """Returns the recent load of a node, or of a container by its name in ``NodeLoad``."""
    joining: tuple[str, ...] = ()
    """Hosts that are still joining the swarm."""
    pending_confirmations: tuple[str, ...] = ()
    """Titles of change confirmations that arrived too late to open automatically."""
    traffic: Callable[[bool], Traffic | None] = lambda _: None
    """Returns the latest traffic sample by service, or by task if passed true; ``None`` if there is none yet."""
    last_logs: Mapping[str, LastLogLines] = field(default_factory=dict)
    """Last log lines of failed tasks, by task ID, as far as fetched."""
    commands: Mapping[Key, tuple[str, str]] = field(default_factory=dict)
    """Equivalent commands built from the engine's data, without secrets, each with a note on what it omits."""

    def hint(self, key: str) -> str:
        """Returns the key to display, after remapping."""
        return self.keys.get(key, key)


class Column(Struct, Generic[R], frozen=True):
    """Column of a list. Widths are cells; ``width`` 0 takes the rest (at most one per table)."""

    id: str
    title: str
    width: int
    cell: Callable[[R, RenderContext], Line | str]
    """May return text of any length; the table truncates it."""
    sort: Callable[[R, RenderContext], SortKey] | None = None
    align: Align = "l"
    cut: Cut = "r"
    keep: bool = False
    """Never dropped for lack of space."""
    drop: int = 99
    """Order in which columns are dropped; 1 goes first."""
    wide: bool = False
    """Only with wide columns on (``^w``, or from 200 columns)."""
    sort_key: str = ""
    """The letter that sorts by this column when typed with Shift, e.g. ``"N"``."""
    descending: bool = False
    """True if it sorts from high to low at first (ages, counts)."""
    narrow: int | None = None
    """Width at fewer than 120 columns, where it differs."""
    group: str = ""
    """While the table is sorted by a column of this group, all of the group's columns take priority, even wide ones."""


class Detail(Struct, frozen=True):
    """Content of the detail pane for a row: a readable description, not JSON."""

    title: str
    lines: tuple[Line, ...]
    compact: tuple[Line, ...] = ()
    """At most six rows for 80x24; if empty, the first rows of ``lines`` are used."""
    command: str = ""
    """The equivalent ``docker`` command; ``c`` copies it."""
    recreates: Key | None = None
    """Set if ``command`` recreates this object and must first be built from the engine's data."""


class TableSpec(Struct, Generic[R], frozen=True):
    """A list view. All callables are pure."""

    id: str
    """View id: ``services``."""
    title: str
    kind: Kind | None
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
    affected: Callable[[Snapshot, Location, Changes], Iterable[Key] | None] | None = None
    """Keys of the rows that a change touches, or ``None`` for all. Default: the changed keys of ``kind``."""
    depends: frozenset[Kind] = frozenset()
    """Other kinds that rows are built from; a change of one rebuilds the table, unless ``affected`` narrows it."""
    order: tuple[str, ...] = ()
    """Column IDs of the default sort order."""
    group: Callable[[R, RenderContext], str | tuple[int, str]] | None = None
    """Returns a row's group heading. Groups sort by their text, empty first, or by the accompanying number."""
    under: Callable[[R, RenderContext, int], Sequence[Line]] | None = None
    """Further rows below a row (errors in full), given the width in cells."""
    expanded: Callable[[R, RenderContext, int], Sequence[Line]] | None = None
    """If set, panes narrower than 100 cells expand only the selected row, using these lines instead of ``under``."""
    style: Callable[[R, RenderContext], str] | None = None
    """A style for the whole row (past rows ``faint``), or empty."""
    filters: Mapping[str, Callable[[R, RenderContext], str]] = msgspec.field(default_factory=dict)
    """Named fields of the filter language (``state=``, ``label=``, ``node=``)."""
    measures: Mapping[str, Callable[[R, RenderContext], float]] = msgspec.field(default_factory=dict)
    """Numeric filter fields (``cpu>50%``), in addition to the count columns."""
    haystack: Callable[[R, RenderContext], str] | None = None
    """Text searched by a bare word in the filter, one field per line; default: the texts of all columns."""
    fault: Callable[[R, RenderContext], bool] = lambda _, __: False
    """True for rows with a problem (faults only, ``F2``); by default none."""
    record: Callable[[R, RenderContext], Record] | None = None
    """Returns a row as JSON for scripts.

    The fields are documented in ``docs/headless.md``; their names, order and types are stable.
    """
    printed: str = ""
    """Columns of the headless table: record fields, or those derived by ``tui.headless.columns``.

    ``+`` marks columns shown only with ``--wide``.
    """
    detail: Callable[[R, RenderContext, int], Detail] | None = None
    """Its detail at a width in cells."""
    note: Callable[[RenderContext, Location], str] | None = None
    """Text beside the count in the title: ``70 on 6 of 8 nodes``."""
    footer: Callable[[RenderContext, Location, int], Sequence[Line]] | None = None
    """Returns rows pinned below the table (unconnected nodes, legends), given the width in cells."""
    empty: tuple[str, str] = ("Empty.", "")
    """The empty state: a bold title and a hint."""
    empty_override: Callable[[RenderContext], tuple[str, str] | None] | None = None
    """Returns a context-dependent empty state, or ``None`` to use ``empty``."""
    needs: frozenset[Kind] = frozenset()
    """Kinds that must be loaded before the table counts as empty; passed to ``Cluster.watch``."""
    follows: bool = False
    """Whether the cursor stays on the first row (newest, worst) until the user moves it.

    In other tables it does so only until their data has loaded.
    """
    live: bool = True
    """Whether rows show ages, so that visible cells must be refreshed as time passes."""
