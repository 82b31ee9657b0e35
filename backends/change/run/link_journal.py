"""Records the activity of the relay service in the journal.

The journal gets an entry when the service is started and when it is removed. It also gets an entry when dnet-tui cleans
up after the relay service of an earlier session.
"""

from __future__ import annotations

import os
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
        self._journal, self._context = journal, context
        self._start: JournalEntry | None = None
        self._pending: dict[str, JournalEntry] = {}
        """The "start" log entries, by ID, for which dnet-tui has not yet connected to every requested node."""
        self._reached: set[str] = set()

    def add(self, record: RelayRecord, snapshot: Snapshot, now: float) -> None:
        """Logs one event, such as the start or removal of the relay service.

        Raises ``OSError`` if the log cannot be written.
        """
        if record.action == "connection":
            self._reached.update(record.names)
            self._settle_starts(has_ended=False)
            return
        if record.action == "end":
            self._settle_starts(has_ended=True)
        swarm, engine = cluster_ids(snapshot)
        entry = JournalEntry(
            *(now, self._context, f"Relay service: {record.action}", ChangeStatus.REQUESTED.value, _START),
            id=uuid4().hex[:12],
            kind=EntryKind.RELAY,
            swarm=swarm,
            engine=engine,
            user=user_name(os.getuid()),
        )
        names = record.names
        if record.action == "start" and self._start is not None and now - self._start.time < _SAME_START:
            entry, names = self._start, (*self._start.nodes, *names)
        names = tuple(sorted(set(names)))
        if record.action == "sweep":
            entry = replace(entry, noun="leftovers", name=plural(len(names), "object"))
            removed = f"Removed objects left behind by an earlier dnet-tui session: {', '.join(names)}."
        else:
            entry = replace(entry, noun="node" if len(names) == 1 else "nodes", name=listing(names), nodes=names)
            removed = "The relay service was stopped and removed."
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
                start = replace(start, partial=len(missing) < len(start.nodes)).ended(ChangeStatus.FAILING, detail)
            self._journal.append(start if missing else start.ended(ChangeStatus.DONE, _REACHED))
