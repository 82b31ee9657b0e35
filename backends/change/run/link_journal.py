"""Records in the journal when the Swarm link starts and ends, and when leftovers of other runs are removed."""

from __future__ import annotations

import os
from dataclasses import replace
from uuid import uuid4

from backends.access.swarm_link import RelayRecord
from backends.change.run.journal import SWARM_LINK, ChangeStatus, Journal, JournalEntry, cluster_ids
from backends.model import Snapshot
from backends.peers import user_name
from backends.state.wording import listing, plural

#: Seconds within which the starts on several nodes share one entry.
_SAME_START = 15.0
#: A start is recorded before anything is created, and a killed run records no end.
_START = (
    "A temporary service with root rights was requested for these nodes. "
    "If no end follows, that dnet-tui is still running or was killed."
)


class LinkJournal:
    """Turns the records of one session's Swarm link into journal entries."""

    def __init__(self, journal: Journal, context: str) -> None:
        self._journal, self._context = journal, context
        self._start: JournalEntry | None = None

    def add(self, record: RelayRecord, snapshot: Snapshot, now: float) -> None:
        """Raises ``OSError`` if the journal cannot be written."""
        swarm, engine = cluster_ids(snapshot)
        entry = JournalEntry(
            *(now, self._context, SWARM_LINK + record.action, ChangeStatus.REQUESTED.value, _START),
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
        if record.action != "start":
            entry = entry.ended(
                ChangeStatus.UNKNOWN if record.problem else ChangeStatus.DONE, record.problem or removed
            )
        if record.action != "sweep":
            self._start = entry if record.action == "start" else None
        self._journal.append(entry)
