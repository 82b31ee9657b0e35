"""Records in the journal when the relay service starts and ends, and when leftovers of other runs are removed."""

from __future__ import annotations

import os
from dataclasses import replace
from uuid import uuid4

from backends.access.swarm_link import RelayRecord
from backends.change.run.journal import RELAY, ChangeStatus, Journal, JournalEntry, cluster_ids
from backends.model import Snapshot
from backends.peers import user_name
from backends.state.wording import listing, plural

#: Seconds within which the starts on several nodes share one entry.
_SAME_START = 15.0
#: A start is recorded before anything is created, and a killed run records no end.
_NO_END = "If no end follows, that dnet-tui is still running or was killed."
_START = f"A temporary service with root rights was requested for these nodes. {_NO_END}"
_REACHED = f"These nodes were reached through a temporary service with root rights. {_NO_END}"


class LinkJournal:
    """Turns the records of one session's relay service into journal entries."""

    def __init__(self, journal: Journal, context: str) -> None:
        self._journal, self._context = journal, context
        self._start: JournalEntry | None = None
        self._pending: dict[str, JournalEntry] = {}
        """The entries of the starts that have no outcome yet, by ID."""
        self._reached: set[str] = set()

    def add(self, record: RelayRecord, snapshot: Snapshot, now: float) -> None:
        """Raises ``OSError`` if the journal cannot be written."""
        if record.action == "connection":
            self._reached.update(record.names)
            self._settle_starts(has_ended=False)
            return
        if record.action == "end":
            self._settle_starts(has_ended=True)
        swarm, engine = cluster_ids(snapshot)
        entry = JournalEntry(
            *(now, self._context, RELAY + record.action, ChangeStatus.REQUESTED.value, _START),
            id=uuid4().hex[:12],
            swarm=swarm,
            engine=engine,
            user=user_name(os.getuid()),
        )
        names = record.names
        if record.action == "start" and self._start is not None and now - self._start.time < _SAME_START:
            entry, names = self._start, (*self._start.nodes, *names)
        names = tuple(sorted(set(names)))
        if record.action == "sweep":
            entry = replace(entry, what=f"leftovers {plural(len(names), 'object')}")
            removed = f"Removed what an earlier run left: {', '.join(names)}."
        else:
            entry = replace(entry, what=f"{'node' if len(names) == 1 else 'nodes'} {listing(names)}", nodes=names)
            removed = "The link was closed, and its services were removed."
        if record.action == "start":
            self._pending[entry.id] = entry
            self._reached.difference_update(record.names)
        else:
            entry = entry.ended(
                ChangeStatus.UNKNOWN if record.problem else ChangeStatus.DONE, record.problem or removed
            )
        if record.action != "sweep":
            self._start = entry if record.action == "start" else None
        self._journal.append(entry)

    def _settle_starts(self, *, has_ended: bool) -> None:
        """Records the outcome of each start whose nodes have all been reached; at the end, that of the others too."""
        for start in tuple(self._pending.values()):
            missing = [name for name in start.nodes if name not in self._reached]
            if missing and not has_ended:
                continue
            del self._pending[start.id]
            if missing:
                detail = f"The link ended before it reached {listing(missing)}. Its services may have run there."
                start = replace(start, partial=len(missing) < len(start.nodes)).ended(ChangeStatus.FAILING, detail)
            self._journal.append(start if missing else start.ended(ChangeStatus.DONE, _REACHED))
