"""``dnet-tui events``: prints the events of all connected nodes in time order, one per line."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence

from backends.model import Event, EventSource, Kind, Snapshot
from backends.model.api import EventLog
from backends.nodes.cluster_api import Cluster
from backends.state.feed.listening import HISTORY
from backends.util.wording import duration
from tui.config.options import UsageError
from tui.headless import arguments, plain
from tui.headless.commands.monitoring import EventsCommand
from tui.headless.lists import filter_of, record_of
from tui.headless.settle import ConnectedCluster, RequiredData, settle, wait_for_change
from tui.text.ago import stamp
from tui.text.fit import fit
from tui.text.span import line
from tui.views.details.events import event_object, mark_text
from tui.views.render import RenderContext
from tui.views.tables.events import EVENTS, EventRow, events_table
from tui.views.tables.spec import Record

#: Networks are loaded because the creation time of ``bridge`` shows when an engine last started.
_KINDS = frozenset({Kind.NODE, Kind.SERVICE, Kind.CONTAINER, Kind.NETWORK})
_NEED = RequiredData(_KINDS, frozenset({Kind.CONTAINER}), everywhere=True)
#: Engines send their past events without an end marker. dnet-tui stops waiting for more after ``_REPLAY_IDLE`` seconds
#: of silence, or after ``_REPLAY_TIMEOUT`` seconds in total.
_REPLAY_IDLE, _REPLAY_TIMEOUT = 0.5, 3.0
#: Seconds over which events are batched, so that they print in time order across engines.
_BATCH_WINDOW = 0.2
JSON = {"": EVENTS.fields}


class Printer:
    """Prints the events that match the filter, one per line."""

    def __init__(self, log: EventLog, args: EventsCommand, style: plain.Style) -> None:
        self._table = events_table(log)
        self._filter = filter_of(args.filter, self._table)
        self._json, self._style = args.json, style
        self._number = 0

    def show(self, events: Sequence[Event], snapshot: Snapshot) -> None:
        ctx = RenderContext(snapshot, time.time())
        for event in events:
            self._number += 1
            row = EventRow(number=self._number, event=event)
            if self._filter and not self._filter.predicate(row, ctx):
                if event.source is EventSource.GAP:
                    plain.print_message(f"gap at {stamp(event.at)}: {mark_text(event, snapshot)}")
                continue
            record = record_of(self._table, row, ctx)
            if self._json:
                plain.record(record)
            else:
                self._line(event, record)
        plain.flush()

    def _line(self, event: Event, record: Record) -> None:
        at, node, text = str(record["time"] or "-"), str(record["node"] or "-"), str(record["text"])
        name = event_object(event) or "-"
        code = event.attributes.get("exitCode", "")
        parts = (
            (at, "muted"),
            (fit(node, max(12, len(node))), ""),
            (fit(event.type or event.source.value, 9), "muted"),
            (fit(name, max(24, len(name))), ""),
            (str(record["action"]) or event.source.value, event.severity),
            (text or (f"exit {code}" if code else ""), ""),
        )
        row = line(*[span for number, part in enumerate(parts) for span in ((("  " if number else ""), ""), part)])
        plain.line(row, self._style)


async def run(connection: ConnectedCluster, args: EventsCommand) -> int:
    """Prints events and returns the exit code. With ``--follow`` it runs until cancelled."""
    cluster = connection.cluster
    now = time.time()
    since = arguments.since(args.since, now) if args.since else (now if args.follow else now - HISTORY)
    if now - since > HISTORY + 1:
        raise UsageError(f"--since can go back at most {duration(HISTORY)}: engines keep only recent events")
    printer = Printer(cluster.events, args, connection.style)
    result = await settle(cluster, _NEED, args.timeout)
    if args.follow:
        # Report unreachable nodes now, because the loop below never ends.
        plain.print_skipped(result.skipped, args.json, cluster)
        plain.flush()
    await wait_for_replay(cluster)
    seen = cluster.events.total
    printer.show([e for e in cluster.events.tail(seen) if e.at >= since], cluster.snapshot)
    while args.follow:
        await wait_for_change(cluster)
        await asyncio.sleep(_BATCH_WINDOW)
        new = cluster.events.after(seen)
        seen = cluster.events.total
        printer.show([e for e in new if e.at >= since], cluster.snapshot)
    plain.print_skipped(result.skipped, args.json, cluster)
    plain.flush()
    return 3 if result.skipped else 0


async def wait_for_replay(cluster: Cluster) -> None:
    deadline = time.monotonic() + _REPLAY_TIMEOUT
    while await wait_for_change(cluster, _REPLAY_IDLE) and time.monotonic() < deadline:
        pass
