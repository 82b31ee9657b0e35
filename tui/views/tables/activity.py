"""The Events view: one row for each thing that happened, which expands to its raw events."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from functools import lru_cache
from itertools import islice
from typing import Any

from msgspec.structs import replace

from backends.model import Changes, Event, Key, Kind, Snapshot
from backends.model.api import EventLog
from backends.state.activity.fold import activities
from backends.state.activity.wording import Sentence, sentence
from backends.state.secrets import service_id_of
from backends.state.store import identity
from tui.text.ago import clock, plural
from tui.text.fit import cut_line
from tui.text.names import shorten_name
from tui.text.span import Line, line, muted
from tui.views.details.activity import happened, namesakes, symbol_of
from tui.views.details.events import event_action, event_key, event_object, short_event_text
from tui.views.details.sheet import Sheet
from tui.views.locations import Location
from tui.views.render import Detail, RenderContext
from tui.views.tables.events import EventRow, EventRows, event_search_text, events_table
from tui.views.tables.spec import TableSpec

#: Maximum number of activities listed, and of events in the detail pane.
_LIMIT, _DETAILED = 500, 40
_RAW_FIELD = re.compile(r"(?i)\b(type|action|source|scope|id)!?=")


def is_raw(location: Location) -> bool:
    """Returns whether raw events were asked for, or the filter names a field that only they have."""
    return location.argument == "raw" or bool(_RAW_FIELD.search(location.filter))


class ActivityRow(EventRow, frozen=True, kw_only=True):
    """The rows of an expanded activity differ only in ``part``, so they are sorted and filtered together."""

    said: Sentence
    stack: str
    events: tuple[Event, ...]
    part: Event | None = None

    @property
    def key(self) -> Key:
        return _key(self.number, identity(self.part) if self.part else "")


@lru_cache(maxsize=4 * _LIMIT)
def _key(activity: int, event: int | str) -> Key:
    return Key(Kind.ENGINE, f"activity/{activity}/{event}")


def _raw(event: Event, ctx: RenderContext) -> Line:
    kind = " " if event.is_marker else f" {event.type}  "
    return line(event_action(event), (kind, "faint"), muted(short_event_text(event, ctx.snapshot)))


def _what(row: ActivityRow, ctx: RenderContext) -> Line:
    if row.part:
        return line("  ", _raw(row.part, ctx))
    said = row.said
    detail = muted(f": {shorten_name(said.detail, 60)}") if said.detail else ()
    return line((symbol_of(said), said.severity or "muted"), f" {said.what}", detail)


def _service(row: ActivityRow, ctx: RenderContext) -> str:
    service = ctx.snapshot.services.get(service_id_of(row.event) or row.event.id)
    return service.name if service else row.event.attributes.get("com.docker.swarm.service.name", "")


def _search_text(row: ActivityRow, ctx: RenderContext) -> str:
    events = (event_search_text(event, ctx) for event in row.events)
    return "\n".join((row.said.name, row.said.what, row.said.detail, *events))


def _subject(row: ActivityRow) -> Key | None:
    is_stack = not row.part and row.said.name == row.stack and row.event.scope == "swarm"
    return Key(Kind.STACK, row.stack) if is_stack else event_key(row.part or row.event)


class EventTables:
    """The folded and the raw table of one page, limited to ``stack``."""

    def __init__(self, log: EventLog, stack: str) -> None:
        self._log, self.stack = log, stack
        self._rows: dict[Key, ActivityRow] = {}
        self._heads: dict[int, ActivityRow] = {}
        self._expanded: set[int] = set()
        self._raw_rows = EventRows(log, stack)
        self.raw: TableSpec[Any] = events_table(log, stack)
        changed: dict[str, dict[str, Any]] = {
            "time": {
                "narrow": 8,
                "cell": lambda r, ctx: muted(clock((r.part or r.event).at, ctx.now)),
                "sort": lambda r, ctx: (r.event.at, r.number, not r.part, (r.part or r.event).at),
            },
            "node": {
                "cell": lambda r, ctx: muted(ctx.snapshot.node_name(r.part.node_id) if r.part else r.said.node),
                "sort": lambda r, ctx: r.said.node,
            },
            "object": {
                "narrow": 30,
                "cell": lambda r, ctx: muted(f"  {event_object(r.part)}") if r.part else r.said.name,
                "sort": lambda r, ctx: r.said.name,
                "among": lambda r, ctx: namesakes(r.said.name, r.stack, ctx.snapshot),
            },
            "what": {"title": "WHAT HAPPENED", "cell": _what, "narrow": 24, "truncate": "w", "wraps": True},
        }
        hidden = {"wide": True, "keep": False}
        self.folded = replace(
            self.raw,
            rows=self._all,
            row=lambda snapshot, location, key: self._rows.get(key),
            affected=self._affected,
            subject=_subject,
            columns=tuple(replace(column, **changed.get(column.id, hidden)) for column in self.raw.columns),
            extra_lines=lambda r, ctx, cells: (),
            filters={
                **self.raw.filters,
                "state": lambda r, ctx: r.said.severity,
                "service": _service,
                **dict.fromkeys(("name", "object"), lambda r, ctx: r.said.name),
            },
            haystack=_search_text,
            fault=lambda r, ctx: r.said.severity in ("err", "warn") or r.event.is_marker,
            detail=self._detail,
            footer=self._footer,
            indent=12,
            gone="is no longer listed",
        )

    def toggle(self, row: ActivityRow) -> Key:
        """Expands or folds the row's activity, and returns the key of its first row."""
        self._expanded = (self._expanded & self._heads.keys()) ^ {row.number}
        return replace(row, part=None).key

    def _all(self, snapshot: Snapshot, location: Location) -> Iterable[ActivityRow]:
        self._heads = {}
        self._affected(snapshot, location, Changes())
        return self._rows.values()

    def _affected(self, snapshot: Snapshot, location: Location, changes: Changes) -> Iterable[Key]:
        old, known = self._rows, {} if Kind.NODE in changes.kinds else self._heads
        self._rows, self._heads = {}, {}
        key = location.scope[-1] if location.scope else None
        for activity in islice(happened(self._log, snapshot, key, self.stack), _LIMIT):
            head, events = known.get(activity.id), tuple(activity.events)
            # What an update changed is known only once its service has been read again.
            if head is None or head.events != events or (activity.lead.type == "service" and not head.said.detail):
                said = sentence(activity, snapshot)
                head = ActivityRow(
                    number=activity.id, event=activity.lead, said=said, events=events, stack=activity.stack
                )
            self._heads[activity.id] = self._rows[head.key] = head
            if activity.id in self._expanded:
                self._rows |= {row.key: row for row in (replace(head, part=event) for event in events)}
        changed = (key for key, row in self._rows.items() if (was := old.get(key)) is not row and was != row)
        return [*changed, *(old.keys() - self._rows.keys())]

    def _footer(self, ctx: RenderContext, location: Location, cells: int) -> Sequence[Line]:
        self._raw_rows.note_gaps([one.lead for one in activities(self._log, ctx.snapshot)])
        return self._raw_rows.footer(ctx, location, cells)[:-1]

    def _detail(self, row: ActivityRow, ctx: RenderContext, cells: int) -> Detail:
        raw = self._raw_rows.detail(EventRow(number=self._log.total, event=row.part or row.event), ctx, cells)
        if row.part:
            return raw
        said, sheet = row.said, Sheet(ctx, cells)
        sheet.text(said.what, said.node and f" (on {said.node})", said.detail and f": {said.detail}")
        summary, events = sheet.lines, sorted(row.events, key=lambda event: -event.order)
        lines = [cut_line(line(muted(clock(e.at, ctx.now)), " ", _raw(e, ctx)), cells) for e in events[:_DETAILED]]
        sheet.head(plural(len(events), "event"), f"since {clock(events[-1].at, ctx.now)}")
        sheet.rows += lines
        return sheet.detail(said.name, (*summary, *lines)[:4], raw.command)
