"""Declaration of a list: its rows, columns, sort orders, filters, faults and detail, for screen and scripts.

Nothing here knows Textual; ``tui.widgets.table`` shows it, ``tui.tables.model`` projects and sorts it.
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
#: Anything that orders: a string, a number, or a tuple of these.
SortKey = str | float | int | tuple["SortKey", ...]


@dataclass(frozen=True, slots=True)
class RenderContext:
    """Everything that rendering may depend on beside the row; injected, so that tests are repeatable."""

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
    """Open SSH questions, each with the number of logins waiting for it."""
    history: Callable[[str], Sequence[Load]] = lambda _: ()
    """Load of the last minutes of a container, by its name in ``NodeLoad``, or of a node."""
    joining: tuple[str, ...] = ()
    """Machines whose join has no result yet."""
    pending_confirmations: tuple[str, ...] = ()
    """Questions about changes that came too late to open by themselves, by their titles."""
    traffic: Callable[[bool], Traffic | None] = lambda _: None
    """Who talks to whom, as of the last look at it, by service; with true by task. ``None`` if nobody has looked."""
    last_logs: Mapping[str, LastLogLines] = field(default_factory=dict)
    """Ends of the logs of failed tasks, by task ID, as far as they were read."""
    commands: Mapping[Key, tuple[str, str]] = field(default_factory=dict)
    """Equivalent commands that were read from the engine, without secrets, each with a note on what it lacks."""

    def hint(self, key: str) -> str:
        """A key as it is now."""
        return self.keys.get(key, key)


class Column(Struct, Generic[R], frozen=True):
    """Column of a list. Widths are cells; ``width`` 0 takes the rest (at most one per table)."""

    id: str
    title: str
    width: int
    cell: Callable[[R, RenderContext], Line | str]
    """Text of any length: the table cuts it."""
    sort: Callable[[R, RenderContext], SortKey] | None = None
    align: Align = "l"
    cut: Cut = "r"
    keep: bool = False
    """Never dropped for lack of room (``*`` in the design)."""
    drop: int = 99
    """Order of dropping: 1 goes first."""
    wide: bool = False
    """Only with wide columns on (``^w``, or from 200 columns)."""
    sort_key: str = ""
    """Letter that sorts by it, with shift, e.g. ``"N"``."""
    descending: bool = False
    """True if it sorts from high to low at first (ages, counts)."""
    narrow: int | None = None
    """Width at fewer than 120 columns, where it differs."""
    group: str = ""
    """Columns of one group are shown first, wide ones too, while the list is sorted by one of them."""


class Detail(Struct, frozen=True):
    """Content of the detail pane for a row: a description in words, not JSON."""

    title: str
    lines: tuple[Line, ...]
    compact: tuple[Line, ...] = ()
    """At most six rows for 80x24; empty takes the head of ``lines``."""
    command: str = ""
    """The ``docker …`` line that makes or shows the same; ``c`` copies it."""
    recreates: Key | None = None
    """Set where ``command`` recreates this object, and has to be read from the engine first."""


class TableSpec(Struct, Generic[R], frozen=True):
    """A list view. All callables are pure."""

    id: str
    """View id: ``services``."""
    title: str
    kind: Kind | None
    """Kind of its rows where they are objects of the snapshot; decides which actions apply."""
    rows: Callable[[Snapshot, Location], Iterable[R]]
    """All rows in the place's scope, in any order."""
    columns: tuple[Column[R], ...]
    key: Callable[[R], Key] = attrgetter("key")
    subject: Callable[[R], Key | None] | None = None
    """The object that a row is about, where its key is not that object's: one object may have many rows (events,
    ports, findings). What actions act on; ``None`` acts on nothing. Default: the key."""
    row: Callable[[Snapshot, Location, Key], R | None] | None = None
    """Projects a row again; ``None`` if it is not in scope any more. Lets a change of one object touch one row.
    Where it is ``None`` the whole table is projected again."""
    affected: Callable[[Snapshot, Location, Changes], Iterable[Key] | None] | None = None
    """Keys of the rows that a change touches, or ``None`` for all. Default: the changed keys of ``kind``."""
    depends: frozenset[Kind] = frozenset()
    """Kinds that rows are made of beside ``kind``: filters look at rows again, and the whole table is projected anew,
    unless ``affected`` says better."""
    order: tuple[str, ...] = ()
    """Ids of the columns of its own order."""
    group: Callable[[R, RenderContext], str | tuple[int, str]] | None = None
    """Heading a row stands under; groups come in the order of their text, empty first, or of the number before it."""
    under: Callable[[R, RenderContext, int], Sequence[Line]] | None = None
    """Further rows below a row (errors in full), given the width in cells."""
    expanded: Callable[[R, RenderContext, int], Sequence[Line]] | None = None
    """Where it is set, a pane narrower than 100 cells opens the row under the cursor only: these are the rows below
    it, and all others have none."""
    style: Callable[[R, RenderContext], str] | None = None
    """A style for the whole row (past rows ``faint``), or empty."""
    filters: Mapping[str, Callable[[R, RenderContext], str]] = msgspec.field(default_factory=dict)
    """Named fields of the filter language (``state=``, ``label=``, ``node=``)."""
    measures: Mapping[str, Callable[[R, RenderContext], float]] = msgspec.field(default_factory=dict)
    """Named fields that the filter compares with numbers (``cpu>50%``), beside the columns that count."""
    haystack: Callable[[R, RenderContext], str] | None = None
    """Text searched by a bare word in the filter, one field per line; default: the texts of all columns."""
    fault: Callable[[R, RenderContext], bool] = lambda _, __: False
    """True for rows with a problem (faults only, ``F2``); by default none."""
    record: Callable[[R, RenderContext], Record] | None = None
    """A row as JSON, for scripts: their fields are in ``docs/headless.md``, and keep names, order and types."""
    printed: str = ""
    """Columns of the plain table for scripts: fields of the record, or what ``tui.headless.columns`` makes of it;
    ``+`` marks those of ``--wide``."""
    detail: Callable[[R, RenderContext, int], Detail] | None = None
    """Its detail at a width in cells."""
    note: Callable[[RenderContext, Location], str] | None = None
    """Text beside the count in the title: ``70 on 6 of 8 nodes``."""
    footer: Callable[[RenderContext, Location, int], Sequence[Line]] | None = None
    """Rows pinned below the list (nodes that were not asked, legends), given the width in cells."""
    empty: tuple[str, str] = ("Empty.", "")
    """Shown without rows: a bold sentence, and a hint how to get some."""
    empty_override: Callable[[RenderContext], tuple[str, str] | None] | None = None
    """The same where it depends on what is known; ``None`` is as ever."""
    needs: frozenset[Kind] = frozenset()
    """Kinds that must have been listed before it can say that it is empty; fed to ``Cluster.watch``."""
    follows: bool = False
    """Whether the cursor stays on the first row (the newest, the worst) as long as nobody has moved it; in other
    lists it does so until all that they are made of was listed once."""
    live: bool = True
    """Whether rows show ages, so that visible cells are looked at again as time passes."""
