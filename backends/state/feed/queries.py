"""Docker API queries, and how often each kind of object is polled.

Large responses are polled less often. The goal is at most one request and 100 kB per second on an idle swarm, even with
1,000 services and 10,000 tasks.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import NamedTuple

from backends.model import Kind
from backends.model.api import Filters
from backends.state.fold.inputs import Scope

#: Minimum seconds between any two requests for the same kind of object.
GAP = 1.0
#: Replaces ``GAP`` while more than ``BACKLOG`` objects are waiting to be refetched. Even a filtered request makes the
#: engine scan all its objects.
BACKLOG_GAP, BACKLOG = 2.0, 50
#: After more than ``LARGE_BACKLOG`` events between two requests, the next request waits ``LONG_GAP`` seconds.
LARGE_BACKLOG, LONG_GAP = 150, 4.0
#: During a sustained flood of events, each request refetches at most this many objects that are neither new nor on
#: screen. The rest wait until the flood subsides, or until the full list is next fetched.
MAX_IDS_IN_FLOOD = 10
#: Minimum gap as a multiple of the last response time, which leaves room for other traffic on a slow connection.
GAP_FACTOR = 3.0
#: Seconds to wait after an event before refetching its object, so that one request can cover many events.
DEBOUNCE = 0.15
#: Maximum IDs per filtered request, about 70 kB of headers; an engine accepts 1 MB (Go's
#: ``http.DefaultMaxHeaderBytes``).
MAX_IDS = 1000
#: Up to this many IDs, a filtered request is always preferred to a full listing.
FEW_IDS = 300


class PollRate(NamedTuple):
    """Limits how often one kind of object is polled: the larger the response, the longer the interval.

    ``rate`` is the average traffic allowed, in bytes per second. ``shortest`` and ``longest`` bound the interval, in
    seconds.
    """

    rate: float
    shortest: float
    longest: float

    def interval(self, size: int) -> float:
        """Returns the seconds to wait between polls, given that a response is ``size`` bytes long.

        The larger the response, the longer the wait.
        """
        return min(self.longest, max(self.shortest, size / self.rate))


#: Poll rates for the objects whose changes Docker reports as events. They are polled only to catch missed changes.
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
#: Replaces ``REPAIR`` while no events arrive.
WITHOUT_EVENTS = PollRate(20_000, 5.0, 300.0)
#: Poll rate for the services' replica counts. It is high, because no event reports a replica dying on another node.
COUNTS = PollRate(40_000, 1.0, 120.0)
#: Replaces ``COUNTS`` while no service list is on screen, or while polled tasks already provide the counts.
COUNTS_BACKGROUND = PollRate(20_000, 15.0, 120.0)
#: Poll rate for the list of all tasks, which is fetched only while the screen needs it.
TASKS = PollRate(80_000, 2.0, 300.0)
#: Poll rate for the list of all tasks where it replaces the polls for very many changed services.
TASKS_SWAMPED = PollRate(400_000, 15.0, 60.0)
#: Poll rate for the tasks of services that have just changed.
TASKS_HOT = PollRate(40_000, 1.0, 10.0)
#: Poll rate for the tasks of services on screen.
TASKS_VISIBLE = PollRate(40_000, 1.0, 30.0)
#: Poll rate for the tasks of other services that are missing replicas.
TASKS_SHORT = PollRate(15_000, 3.0, 30.0)
#: Seconds between queries while this engine is not a manager, or the swarm has no leader: either can change at any
#: time.
ROLE_INTERVAL = 10.0
PROBE_FIRST, PROBE_LAST = 5.0, 15.0

#: Seconds that each monitored engine adds to the interval between background polls or pings, so that 300 nodes together
#: get at most about three queries per second.
SECONDS_PER_ENGINE = 1.0
#: From this many nodes, they take turns to connect, and their responses are applied in batches.
MANY_NODES = 50

#: Estimated bytes per object, used until a listing has been measured.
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
    """Returns whether to fetch all objects of a kind, rather than only the changed ones by ID.

    The engine scans all objects even for a request by ID. So such a request pays off only if its response is much
    smaller.

    ``ids`` is the number of changed objects. ``typical`` is the size of one object in bytes. ``full_size`` is the size
    of the whole list in bytes.
    """
    return ids > FEW_IDS and ids * typical * 4 > full_size


NEVER = float("-inf")


class EngineQuery(NamedTuple):
    """A Docker API request that lists objects, such as one service's tasks, or inspects one network."""

    kind: Kind
    scope: Scope | None = None
    network: str = ""

    @property
    def filters(self) -> Filters | None:
        """The Engine API filters that limit this query to certain objects; ``None`` if it lists all of them."""
        if self.scope is None:
            return None
        if self.scope.services:
            return {"service": sorted(self.scope.services)}
        if self.kind is Kind.VOLUME:
            return {"name": sorted(id.partition("/")[2] for id in self.scope.ids)}
        return {"id": sorted(self.scope.ids)}


@dataclass(slots=True)
class PollState:
    """Tracks the polling of one kind of object, such as services.

    It records when the objects were last polled, and which ones must be fetched again. Times are monotonic seconds.
    """

    sent_at: float = NEVER
    full_at: float = NEVER
    """Time at which the last successful request for the full, unfiltered list was sent."""
    needs_full: bool = False
    """True if the full, unfiltered list of objects must be fetched as soon as possible."""
    needs_full_since: float = NEVER
    needs_full_newest: float = NEVER
    """Time of the latest change that requires fetching the full list again. A request that is already in flight may
    miss that change.
    """
    dirty: dict[str, float] = field(default_factory=dict)
    """IDs of the objects to refetch, each with the time of the first event that reported a change."""
    newest: dict[str, float] = field(default_factory=dict)
    """For each object waiting to be refetched, the time of its latest event. A request that is already in flight may
    miss that change.
    """
    maybe_urgent: set[str] = field(default_factory=set)
    """IDs of the changed objects that may have to be refetched first, because they may be new or on screen.

    This is a subset of ``dirty``. It is kept separately because ``dirty`` can hold thousands of IDs during a flood of
    events.
    """
    event_count: int = 0
    previous_event_count: int = 0
    """Number of events between the last two requests; ``event_count`` counts those since the last request."""
    busy: bool = False
    size: int = 0
    duration: float = 0.0
    """Duration of the last request in seconds."""
    failures: int = 0
    not_before: float = NEVER

    @property
    def flooded(self) -> bool:
        """True while Docker events arrive faster than the changed objects can be fetched."""
        return min(self.previous_event_count, len(self.dirty)) > BACKLOG

    def request_full(self, now: float) -> None:
        if not self.needs_full:
            self.needs_full, self.needs_full_since = True, now
        self.needs_full_newest = now

    def settle_all(self, settled: float) -> None:
        """Cancels pending refetches, because a request for the full list of objects makes them unnecessary.

        ``settled`` is a cutoff time. The request may miss later changes, so objects that changed later are still
        refetched.
        """
        self.settle(tuple(self.dirty), settled)
        self.needs_full = self.needs_full and self.needs_full_newest > settled
        self.needs_full_since = self.needs_full_newest

    def mark_dirty(self, id: str, now: float) -> None:
        self.dirty.setdefault(id, now)
        self.newest[id] = now
        self.maybe_urgent.add(id)
        self.event_count += 1

    def settle(self, ids: Iterable[str], settled: float) -> None:
        """Cancels the pending refetches of the objects in ``ids``.

        ``settled`` is a cutoff time. Objects that changed later are still refetched.
        """
        for id in ids:
            if (newest := self.newest.pop(id, self.dirty.get(id))) is None:
                continue
            if newest > settled:
                self.dirty[id] = self.newest[id] = newest
            else:
                del self.dirty[id]
                self.maybe_urgent.discard(id)

    def clean(self) -> None:
        """Forgets which objects were waiting to be refetched."""
        self.dirty.clear()
        self.newest.clear()
        self.maybe_urgent.clear()
