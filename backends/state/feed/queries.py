"""Questions to an engine, and the intervals of each kind.

The budget, idle, on a swarm of 10,000 tasks of 1,000 services: one request and 100 kB a second. A kind's share is its
bytes per second below; small answers may come often, large ones must be rare.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import NamedTuple

from backends.api import Filters
from backends.model import Kind
from backends.state.fold.inputs import Scope

#: Minimum seconds between two requests of a kind, for whatever reason.
GAP = 1.0
#: The same while more than ``CROWD`` objects wait to be asked for: an engine that filters looks at all that it has.
BACKLOG_GAP, BACKLOG = 2.0, 50
#: Reports between two requests from which the next waits for so many seconds.
LARGE_BACKLOG, LONG_GAP = 150, 4.0
#: Known objects that are not on screen in one request, while crowd follows crowd. The others wait until it is calmer,
#: or for the next whole listing.
MAX_IDS_IN_FLOOD = 10
#: ``GAP`` as a multiple of the last answer's duration: a slow connection has room for others, too.
GAP_FACTOR = 3.0
#: Seconds between the first event that makes something dirty and the request, so that one request serves many.
DEBOUNCE = 0.15
#: Maximum of IDs in one filtered request, some 70 kB of a header; an engine takes 1 MB (Go's
#: ``http.DefaultMaxHeaderBytes``).
MAX_IDS = 1000
#: Number of IDs up to which a whole listing is never worth it.
FEW_IDS = 300


class PollRate(NamedTuple):
    """Refresh rate of a kind: ``rate`` bytes a second, between ``shortest`` and ``longest`` seconds."""

    rate: float
    shortest: float
    longest: float

    def interval(self, size: int) -> float:
        """Returns the seconds between two whole listings of ``size`` bytes."""
        return min(self.longest, max(self.shortest, size / self.rate))


#: Kinds that report changes as events are listed whole only to repair what was missed.
REPAIR = {
    Kind.NODE: PollRate(5_000, 30.0, 120.0),
    Kind.CONTAINER: PollRate(20_000, 30.0, 300.0),
    Kind.NETWORK: PollRate(5_000, 30.0, 120.0),
    Kind.VOLUME: PollRate(5_000, 60.0, 300.0),
    Kind.IMAGE: PollRate(5_000, 60.0, 300.0),
    Kind.CONFIG: PollRate(5_000, 60.0, 300.0),
    Kind.SECRET: PollRate(5_000, 60.0, 300.0),
    Kind.SWARM: PollRate(1_000, 120.0, 300.0),
    Kind.ENGINE: PollRate(1_000, 30.0, 60.0),
}
#: The same while no events arrive.
WITHOUT_EVENTS = PollRate(20_000, 5.0, 300.0)
#: No event reports a replica that died on another node: counts are polled, as fast as their size allows.
COUNTS = PollRate(40_000, 1.0, 120.0)
#: The same while no list of services is on screen, or while tasks that are read anyway give the counts.
COUNTS_BACKGROUND = PollRate(20_000, 15.0, 120.0)
#: All tasks, requested only by a view of tasks.
TASKS = PollRate(80_000, 2.0, 300.0)
#: Tasks of services that an event just reported.
TASKS_HOT = PollRate(40_000, 1.0, 10.0)
#: Tasks of services on screen.
TASKS_VISIBLE = PollRate(40_000, 1.0, 30.0)
#: Tasks of other services that are short of replicas.
TASKS_SHORT = PollRate(15_000, 3.0, 30.0)
#: Seconds between questions where this engine is no manager, or the managers have no leader: that may be fixed at any
#: time.
ROLE_INTERVAL = 10.0
PROBE_FIRST, PROBE_LAST = 5.0, 15.0

#: Seconds between two repairs of a kind, or two signs of life, for each followed engine of a swarm, so that 300 nodes
#: together get no more than some three questions a second.
SECONDS_PER_ENGINE = 1.0

#: Bytes of one object until a listing was measured.
TYPICAL_SIZE = {
    Kind.NODE: 3_000,
    Kind.SERVICE: 3_000,
    Kind.TASK: 3_000,
    Kind.CONTAINER: 1_300,
    Kind.NETWORK: 800,
    Kind.VOLUME: 350,
    Kind.IMAGE: 600,
    Kind.CONFIG: 700,
    Kind.SECRET: 400,
}


def prefer_full_listing(ids: int, typical: int, full_size: int) -> bool:
    """Tells whether a whole listing, of ``whole`` bytes as far as known, is no dearer than one of ``ids`` objects of
    ``typical`` bytes: an engine that filters looks at all of them, too."""
    return ids > FEW_IDS and ids * typical * 4 > full_size


NEVER = float("-inf")


class EngineQuery(NamedTuple):
    """Request to an engine. ``scope`` is ``None`` for a whole listing; ``network`` asks for one network's endpoints."""

    kind: Kind
    scope: Scope | None = None
    network: str = ""

    @property
    def filters(self) -> Filters | None:
        """Filters of the request, in the Engine API's words."""
        if self.scope is None:
            return None
        if self.scope.services:
            return {"service": sorted(self.scope.services)}
        if self.kind is Kind.VOLUME:
            return {"name": sorted(id.partition("/")[2] for id in self.scope.ids)}
        return {"id": sorted(self.scope.ids)}


@dataclass(slots=True)
class PollState:
    """Request times of one kind, and the reasons to ask again. Times are monotonic seconds."""

    sent_at: float = NEVER
    full_at: float = NEVER
    """Request time of the last whole listing that was answered."""
    needs_full: bool = False
    """True if a whole listing is wanted at once."""
    needs_full_since: float = NEVER
    needs_full_newest: float = NEVER
    """Time of the newest reason for a whole listing: its cause may be missing in an answer that covers the first
    one."""
    dirty: dict[str, float] = field(default_factory=dict)
    """IDs reported by events, with the time of the first event."""
    newest: dict[str, float] = field(default_factory=dict)
    """The same with the time of the newest event, which may be missing in an answer that covers the first one."""
    maybe_urgent: set[str] = field(default_factory=set)
    """Those of ``dirty`` that may be new or on screen: in a flood the others are thousands."""
    event_count: int = 0
    previous_event_count: int = 0
    """Reports of objects since the last request, and between the last two."""
    busy: bool = False
    size: int = 0
    took: float = 0.0
    """Seconds that the last answer took."""
    failures: int = 0
    not_before: float = NEVER

    @property
    def flooded(self) -> bool:
        """True while a crowd of reports came before the last request, and another one waits."""
        return min(self.previous_event_count, len(self.dirty)) > BACKLOG

    def request_full(self, now: float) -> None:
        """Calls for a whole listing."""
        if not self.needs_full:
            self.needs_full, self.needs_full_since = True, now
        self.needs_full_newest = now

    def settle_all(self, settled: float) -> None:
        """Notes a request for a whole listing: no other is wanted, except for changes after ``settled``."""
        self.settle(tuple(self.dirty), settled)
        self.needs_full = self.needs_full and self.needs_full_newest > settled
        self.needs_full_since = self.needs_full_newest

    def mark_dirty(self, id: str, now: float) -> None:
        """Notes that an event reported the object."""
        self.dirty.setdefault(id, now)
        self.newest[id] = now
        self.maybe_urgent.add(id)
        self.event_count += 1

    def settle(self, ids: Iterable[str], settled: float) -> None:
        """Notes a request for these objects: clean, except for changes after ``settled``, which are requested once
        more."""
        for id in ids:
            if (newest := self.newest.pop(id, self.dirty.get(id))) is None:
                continue
            if newest > settled:
                self.dirty[id] = self.newest[id] = newest
            else:
                del self.dirty[id]
                self.maybe_urgent.discard(id)

    def clean(self) -> None:
        """Forgets all reported changes."""
        self.dirty.clear()
        self.newest.clear()
        self.maybe_urgent.clear()
