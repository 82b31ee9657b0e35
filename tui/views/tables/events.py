"""The table of Docker events, newest first.

Its rows come from dnet-tui's event log, whereas most tables are built from the current state of the cluster.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Unpack

from backends.model import Changes, Event, EventSource, Key, Kind, RelayService, Snapshot, Value
from backends.model.api import EventLog, Json
from backends.state.activity.fold import event_stack
from backends.state.secrets import redacted_in, service_secrets
from backends.util.quoting import command_line
from tui.text.ago import clock, stamp
from tui.text.span import Line, line, muted, plain
from tui.text.symbols import bullet, sym
from tui.views.details.activity import concerns, is_for_all_stacks
from tui.views.details.events import (
    event_action,
    event_key,
    event_node,
    event_object,
    event_text,
    format_clock_skew,
    mark_text,
    short_event_text,
)
from tui.views.details.sheet import Sheet, one_row, pairs
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.tables.cells import ColumnOptions, text_column, time_column
from tui.views.tables.spec import Column, Record, TableSpec
from tui.views.tables.unconnected import unconnected_summary

#: Maximum number of events listed.
LIMIT = 5000
#: If more events than this arrive at once, all rows are rebuilt.
_REBUILD_THRESHOLD = 1000


class EventRow(Value, frozen=True, kw_only=True):
    """A row of the events table: a Docker event and its sequence number, in order of arrival."""

    number: int
    event: Event

    @property
    def key(self) -> Key:
        """The key that identifies this table row. It uses the sequence number, because events have no ID."""
        return Key(Kind.ENGINE, f"event/{self.number}")


class NoEvents:
    @property
    def total(self) -> int:
        return 0

    def tail(self, count: int) -> Sequence[Event]:
        return ()

    def after(self, total: int) -> Sequence[Event]:
        return ()


class EventRows:
    """Builds the rows of the Docker events table.

    It remembers how many events it has read, so that a refresh can add rows for just the new ones.
    """

    def __init__(self, log: EventLog, stack: str) -> None:
        self._log, self._stack = log, stack
        self._seen = 0
        self._batch: dict[int, Event] = {}
        self._relays: Mapping[str, RelayService] = {}
        self._last_gap: float | None = None

    def all(self, snapshot: Snapshot, location: Location) -> Iterable[EventRow]:
        events = self._log.tail(LIMIT)
        self._seen, self._relays = self._log.total, snapshot.relays
        first, self._last_gap = self._seen - len(events), None
        self.note_gaps(events)
        rows = (EventRow(number=first + i, event=event) for i, event in enumerate(events))
        return [row for row in rows if self._shows(row.event, snapshot, location)]

    def _shows(self, event: Event, snapshot: Snapshot, location: Location) -> bool:
        if location.scope:
            return concerns(event, location.scope[-1], snapshot)
        return not self._stack or is_for_all_stacks(event) or event_stack(event, snapshot) == self._stack

    def affected(self, snapshot: Snapshot, location: Location, changes: Changes) -> Iterable[Key] | None:
        if snapshot.relays != self._relays or any(key.kind is Kind.NODE for key in changes.keys):
            return None
        total, seen = self._log.total, self._seen
        if total == seen:
            return ()
        events = self._log.after(seen)
        if total < seen or len(events) != total - seen or len(events) > _REBUILD_THRESHOLD:
            return None
        self._seen = total
        self.note_gaps(events)
        self._batch = {seen + i: event for i, event in enumerate(events)}
        evicted = range(max(0, seen - LIMIT), max(0, total - LIMIT))
        return [Key(Kind.ENGINE, f"event/{number}") for number in (*self._batch, *evicted)]

    def note_gaps(self, events: Sequence[Event]) -> None:
        if times := [event.at for event in events if event.source is EventSource.GAP]:
            self._last_gap = max(self._last_gap or 0.0, *times)

    def footer(self, ctx: RenderContext, location: Location, cells: int) -> Sequence[Line]:
        """Renders the notes about missing events that appear below the events table.

        The notes say which nodes are not connected, and up to what time the events are incomplete. The table has rows
        about missing events too, but those rows may be filtered out or scrolled out of view.
        """
        rows = list(unconnected_summary(ctx, location, "events", cells))
        if self._last_gap is not None:
            text = f"events before {clock(self._last_gap, ctx.now)} are incomplete; see :timeline for that period"
            rows.append(line(bullet("look"), (text, "muted")))
        return [*rows, line(("* detected by polling: engines send no event for it", "faint"))]

    def row_for(self, snapshot: Snapshot, location: Location, key: Key) -> EventRow | None:
        number = int(key.id.partition("/")[2])
        event = self._batch.get(number)
        return EventRow(number=number, event=event) if event and self._shows(event, snapshot, location) else None

    def detail(self, row: EventRow, ctx: RenderContext, cells: int) -> Detail:
        """Renders the detail pane for an event, including related events from 10 seconds before to 10 seconds after."""
        event = redacted_in(row.event, ctx.snapshot)
        sheet = Sheet(ctx, cells)
        sheet.fact("action", event_action(event))
        sheet.fact("time", _precise_time(event.at, ctx))
        if skew := format_clock_skew(event.ahead):
            sheet.fact("node time", _precise_time(event.time, ctx), (f", its clock is {skew}", "muted"))
        sheet.fact("node", event_node(event, ctx.snapshot))
        sheet.fact(event.type or "object", event.name or event.id)
        sheet.fact("id", event.id if event.id != event.name else "")
        sheet.fact("source", _SOURCES[event.source])
        sheet.quote("Message", event_text(event, ctx.snapshot), "err" if event.severity == "err" else "")
        self._related_events(sheet, row)
        attributes = {key: value for key, value in event.attributes.items() if value}
        sheet.section("Attributes", *pairs(attributes), hang=2)
        command = command_line("docker events --since", round(event.time - 5), "--until", round(event.time + 5))
        compact = (
            one_row("action", event_action(event), f"   {event_text(event, ctx.snapshot)}", cells=cells),
            one_row("object", f"{event.type} {event.name or event.id}", cells=cells),
            one_row("node", event_node(event, ctx.snapshot), cells=cells),
            one_row("source", _SOURCES[event.source], cells=cells),
        )
        return sheet.detail(f"{event_object(event)} {event.action.partition(':')[0]}".strip(), compact, command)

    def _related_events(self, sheet: Sheet, row: EventRow) -> None:
        subject = _group_name(row.event)
        if not subject:
            return
        near = [e for e in self._log.after(max(0, row.number - 60))[:120] if abs(e.at - row.event.at) <= 10]
        same = [e for e in near if _group_name(e) == subject and e is not row.event]
        if not same:
            return
        sheet.head("Related events", "within 10 s")
        for event in sorted([*same[:12], row.event], key=lambda e: e.at):
            after = event.at - row.event.at
            when = "0" if abs(after) < 0.05 else f"{after:+.1f} s"
            object_name = "" if event is row.event else f"  {event_object(event)}"
            sheet.text(
                (f"{when:<9}", "bold" if event is row.event else "muted"), event_action(event), object_name, hang=9
            )


_SOURCES = {
    EventSource.ENGINE: "engine",
    EventSource.DERIVED: "dnet-tui, by polling: engines send no event for it",
    EventSource.GAP: "dnet-tui (a warning that earlier events may be missing)",
    EventSource.STREAM: "dnet-tui (status of the Docker event stream)",
}


def _group_name(event: Event) -> str:
    """Returns the name by which related events are grouped.

    This is the service name if the event belongs to a service. Otherwise it is the name of the event's object.
    """
    service = event.attributes.get("com.docker.swarm.service.name", "")
    if service:
        return service
    if event.type == "task":
        return event.name.rpartition(".")[0]
    return event.name or event.id


def _redacted_action(event: Event, ctx: RenderContext) -> str:
    """The action of an exec contains its command."""
    return service_secrets(event, ctx.snapshot).message(event.action) if ":" in event.action else event.action


def event_search_text(event: Event, ctx: RenderContext) -> str:
    text, node = event_text(event, ctx.snapshot), event_node(event, ctx.snapshot)
    return "\n".join((event.type, event.name, _redacted_action(event, ctx), text, node, event.id[:12]))


def _precise_time(time: float, ctx: RenderContext) -> Line:
    return line(clock(time, ctx.now), f".{int(time * 1000) % 1000:03d}")


def _column(
    id: str, width: int, text: Callable[[Event, Snapshot], str], style: str, **options: Unpack[ColumnOptions]
) -> Column[EventRow]:
    """Returns a text column of the events table.

    Some rows are notices from dnet-tui, such as a warning that events are missing. In those rows, the column shows
    dashes.
    """

    def cell(row: EventRow, ctx: RenderContext) -> Line:
        return ((sym("gap") * width, "warn"),) if row.event.is_marker else ((text(row.event, ctx.snapshot), style),)

    return Column(id, id.upper(), width, cell, lambda r, ctx: text(r.event, ctx.snapshot), **options)


def _time(row: EventRow, ctx: RenderContext) -> Line:
    """Formats an event's local time: with milliseconds if the event is recent, or with the date if it is older."""
    text = clock(row.event.at, ctx.now)
    return line((text, "muted"), (f".{int(row.event.at * 1000) % 1000:03d}" if text[2] == ":" else "", "faint"))


def _action(row: EventRow, ctx: RenderContext) -> Line:
    """Formats the ACTION cell of an event, with an asterisk if dnet-tui detected the event by polling.

    The asterisk goes here because this column is visible at every width.
    """
    star = "*" if row.event.source is EventSource.DERIVED else ""
    return (*event_action(row.event), (star, "faint"))


def _what(row: EventRow, ctx: RenderContext) -> Line:
    if not row.event.is_marker:
        return line(short_event_text(row.event, ctx.snapshot))
    return line((mark_text(row.event, ctx.snapshot), "warn"), (f" {sym('gap') * 12}", "warn"))


_FIELDS = {
    "node node_id scope type id name attributes": "",
    "time time_nano": "On this machine's clock, and on the node's",
    "clock_ahead": "Seconds by which the node's clock is ahead",
    "source": (
        "`engine` (Docker's own), `derived` (a task changed), `stream` (a connection was lost or restored) or `gap` "
        "(events may be missing)"
    ),
    "action": (
        "For a gap: `overflow` (over 256 events before connecting), `restarted` (the engine, in the hour before "
        "connecting) or `gap` (connection lost)"
    ),
    "severity": "`ok`, `chg` (a change), `warn`, `err`, or empty if routine",
    "text": "A short description, such as `out of memory`",
}


def _record(row: EventRow, ctx: RenderContext) -> Record:
    """Returns an event as a JSON object. ``time`` is corrected for clock skew, but ``time_nano`` is not."""
    event, snapshot = redacted_in(row.event, ctx.snapshot), ctx.snapshot
    return {
        "time": stamp(event.at),
        "time_nano": event.time_nano or int(event.time * 1e9),
        "clock_ahead": round(event.ahead, 3),
        "node": event_node(event, snapshot) or snapshot.node_name(event.node_id),
        "node_id": event.node_id,
        "source": event.source.value,
        "scope": event.scope,
        "type": event.type,
        "action": event.action,
        "id": event.id,
        "name": event.name,
        "severity": event.severity,
        "text": event_text(event, snapshot),
        "attributes": dict[str, Json](event.attributes),
    }


def events_table(log: EventLog, stack: str = "") -> TableSpec[EventRow]:
    rows = EventRows(log, stack)
    return TableSpec(
        id="events",
        scoped=False,  # its objects may be gone, so ``rows`` applies the scope
        title="Events",
        rows=rows.all,
        row=rows.row_for,
        subject=lambda r: event_key(r.event),
        affected=rows.affected,
        columns=(
            time_column("time", "TIME", _time, lambda r, ctx: (r.event.at, r.number)),
            _column("node", 9, event_node, "muted", truncate="m", drop_order=2, sort_key="O"),
            _column("type", 10, lambda event, _: event.type, "muted", drop_order=1, sort_key="Y"),
            _column("object", 19, lambda event, _: event_object(event), "", truncate="m", keep=True, sort_key="N"),
            Column(
                "action", "ACTION", 14, _action, lambda r, ctx: plain(event_action(r.event)), keep=True, sort_key="C"
            ),
            # At 80 columns the message matters more than the node.
            Column("what", "MESSAGE", 0, _what, keep=True, narrow=25),
            text_column("scope", "SCOPE", 6, lambda r, ctx: r.event.scope, "muted", wide=True),
            Column("id", "ID", 12, lambda r, ctx: muted(r.event.id[:12]), lambda r, ctx: r.event.id, wide=True),
        ),
        order=("time",),
        cursor_stays_on_top=True,
        objects=lambda r: (event_key(r.event),),
        filters={
            "type": lambda r, ctx: r.event.type,
            "action": lambda r, ctx: _redacted_action(r.event, ctx),
            "node": lambda r, ctx: event_node(r.event, ctx.snapshot),
            "object": lambda r, ctx: r.event.name,
            "name": lambda r, ctx: r.event.name,
            "scope": lambda r, ctx: r.event.scope,
            "service": lambda r, ctx: r.event.attributes.get("com.docker.swarm.service.name", ""),
            "stack": lambda r, ctx: event_stack(r.event, ctx.snapshot),
            "source": lambda r, ctx: r.event.source.value,
            "state": lambda r, ctx: r.event.severity,
            "id": lambda r, ctx: r.event.id,
        },
        haystack=lambda r, ctx: event_search_text(r.event, ctx),
        fault=lambda r, ctx: r.event.severity in ("err", "warn") or r.event.is_marker,
        record=_record,
        fields=_FIELDS,
        detail=rows.detail,
        detail_rows=4,
        footer=rows.footer,
        empty=("No events since dnet-tui started.", ":timeline shows earlier incidents."),
        shows_ages=False,
    )


#: An empty instance of the table, from which key bindings and help are generated.
EVENTS: TableSpec[EventRow] = events_table(NoEvents())
