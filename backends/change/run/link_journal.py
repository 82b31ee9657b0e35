"""Records the activity of the relay service in the journal.

The journal gets an entry when the service is started and when it is removed. It also gets an entry when dnet-tui cleans
up after the relay service of an earlier session.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from dataclasses import replace
from uuid import uuid4

from backends.change.run.journal import ChangeStatus, EntryKind, Journal, JournalEntry, cluster_ids
from backends.model import Snapshot
from backends.model.access.relay_service import RelayRecord
from backends.nodes.socket_owner import user_name
from backends.util.wording import listing, plural

#: If the relay service starts on several nodes within this many seconds, they share one journal entry.
_SAME_START = 15.0
#: The "start" entry is written before anything is created. A session that is killed writes no "end" entry.
_NO_END = 'If there is no later "end" entry, that dnet-tui session is still running or was killed.'
_START = f"A temporary service with root rights was requested for these nodes. {_NO_END}"
_REACHED = f"These nodes were reached through a temporary service with root rights. {_NO_END}"


class LinkJournal:
    """Records the start and removal of the relay service in the journal."""

    def __init__(self, journal: Journal, context: str) -> None:
        self._journal = journal
        self._context = context
        self._start: JournalEntry | None = None
        self._pending: dict[str, JournalEntry] = {}
        """The "start" log entries, by ID, for which dnet-tui has not yet connected to every requested node."""
        self._reached: set[str] = set()

    def add(self, record: RelayRecord, snapshot: Snapshot, now: float) -> None:
        """Logs one event, such as the start or removal of the relay service.

        Raises ``OSError`` if the log cannot be written.
        """
        match record.action:
            case "connection":
                self._reached.update(record.names)
                self._settle_starts(has_ended=False)
            case "start":
                self._add_start(record, self._new_entry(record, snapshot, now))
            case "end":
                self._settle_starts(has_ended=True)
                self._add_end(record, self._new_entry(record, snapshot, now))
            case "sweep":
                self._add_sweep(record, self._new_entry(record, snapshot, now))

    def _new_entry(self, record: RelayRecord, snapshot: Snapshot, now: float) -> JournalEntry:
        swarm, engine = cluster_ids(snapshot)
        return JournalEntry(
            time=now,
            context=self._context,
            line=f"Relay service: {record.action}",
            outcome=ChangeStatus.REQUESTED.value,
            detail=_START,
            id=uuid4().hex[:12],
            kind=EntryKind.RELAY,
            swarm=swarm,
            engine=engine,
            user=user_name(os.getuid()),
        )

    def _add_start(self, record: RelayRecord, entry: JournalEntry) -> None:
        if self._start is not None and entry.time - self._start.time < _SAME_START:
            entry = self._start
        entry = _with_nodes(entry, (*entry.nodes, *record.names))
        self._start = entry
        self._pending[entry.id] = entry
        self._reached.difference_update(record.names)
        self._journal.append(entry)

    def _add_end(self, record: RelayRecord, entry: JournalEntry) -> None:
        self._start = None
        entry = _with_nodes(entry, record.names)
        self._journal.append(_ended(entry, record, "The relay service was stopped and removed."))

    def _add_sweep(self, record: RelayRecord, entry: JournalEntry) -> None:
        names = sorted(set(record.names))
        entry = replace(entry, noun="leftovers", name=plural(len(names), "object"))
        removed = f"Removed objects left behind by an earlier dnet-tui session: {', '.join(names)}."
        self._journal.append(_ended(entry, record, removed))

    def _settle_starts(self, *, has_ended: bool) -> None:
        """Records the result of each pending request to start the relay service.

        A request is done once dnet-tui has connected to all the requested nodes. ``has_ended`` is true if the relay
        service has been removed. Every request that is not done is then marked as failed.
        """
        for start in tuple(self._pending.values()):
            missing = [name for name in start.nodes if name not in self._reached]
            if missing and not has_ended:
                continue
            del self._pending[start.id]
            if missing:
                detail = (
                    f"The relay service was stopped before dnet-tui could connect to {listing(missing)}. "
                    "Relay tasks may have run there."
                )
                is_partial = len(missing) < len(start.nodes)
                result = replace(start, partial=is_partial).ended(ChangeStatus.FAILING, detail)
            else:
                result = start.ended(ChangeStatus.DONE, _REACHED)
            self._journal.append(result)


def _with_nodes(entry: JournalEntry, names: Iterable[str]) -> JournalEntry:
    nodes = tuple(sorted(set(names)))
    noun = "node" if len(nodes) == 1 else "nodes"
    return replace(entry, noun=noun, name=listing(nodes), nodes=nodes)


def _ended(entry: JournalEntry, record: RelayRecord, success: str) -> JournalEntry:
    if record.problem:
        return entry.ended(ChangeStatus.UNKNOWN, record.problem)
    return entry.ended(ChangeStatus.DONE, success)
