"""Stores the latest snapshot of the cluster and its event history. Every update from an engine is applied here."""

from __future__ import annotations

import asyncio
import logging
from bisect import insort
from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import islice
from operator import attrgetter, methodcaller
from types import MappingProxyType

from msgspec import structs

from backends.model import EMPTY, Caches, Changes, Event, Snapshot
from backends.model.load import NodeLoad
from backends.state.fold.fold import FoldResult, fold
from backends.state.fold.inputs import EngineEvents, Input

_ORDER = attrgetter("order")
#: Minimum number of recent events remembered for spotting duplicates; Docker resends up to 256 after a reconnect.
_MIN_MEMORY = 2048
#: Seconds for which ``apply_together`` collects inputs, and how many it applies at once.
_BATCH_DELAY, _MAX_BATCH = 0.1, 20


def identity(event: Event) -> int:
    """Returns a hash that identifies an event, to detect duplicates when several engines report the same event.

    Storing only the hash saves memory.

    The hash of a swarm ``remove`` event leaves out the time, because each manager dates that event by its own clock
    (moby's ``eventTimestamp``). This is safe, since an object is removed only once.
    """
    if event.scope == "swarm" and event.action == "remove":
        return hash((event.id, event.type, event.source))
    return hash((event.time_nano or int(event.time * 1e9), event.id, event.action, event.type, event.source))


class EventRing:
    """In-memory history of the newest ``capacity`` Docker events, without duplicates. Implements ``api.EventLog``."""

    def __init__(self, capacity: int = 5000) -> None:
        self._capacity = capacity
        self.total = 0
        self._ordered: list[Event] = []
        """The stored events, sorted by time. Events with the same time are in order of arrival."""
        self._arrived: deque[Event] = deque(maxlen=capacity)
        self._memory = max(capacity, _MIN_MEMORY)
        self._seen: set[int] = set()
        self._seen_before: set[int] = set()
        """Hashes of older events, for detecting duplicates. When ``_seen`` is full, it is moved here and starts empty
        again.
        """
        self._unindexed: deque[Event] = deque(maxlen=self._memory)
        """Events whose hashes have not been added to ``_seen`` yet. Hashing is put off until an event arrives that
        could be a duplicate.
        """
        self._newest = 0.0
        self._last_late = 0
        """Value of ``total`` just after the last out-of-order event was added."""

    def has(self, event: Event) -> bool:
        """Returns whether ``event``, or another engine's report of the same event, was added recently."""
        if event.time > self._newest and event.action != "remove":
            return False
        if self._unindexed:
            if len(self._seen) > self._memory:
                self._seen, self._seen_before = set(), self._seen
            self._seen.update(map(identity, self._unindexed))
            self._unindexed.clear()
        return (key := identity(event)) in self._seen or key in self._seen_before

    def add(self, events: Iterable[Event]) -> int:
        """Adds events, skipping duplicates; returns the number added."""
        ordered, added = self._ordered, 0
        for event in events:
            if self.has(event):
                continue
            added += 1
            if not ordered or (event.time > (last := ordered[-1]).time and event.ahead == last.ahead):
                ordered.append(event)
            else:
                insort(ordered, event, key=_ORDER)
                self._last_late = self.total + added
            if event.time > self._newest:
                self._newest = event.time
            self._arrived.append(event)
            self._unindexed.append(event)
        self.total += added
        # Trim in batches: removing the first item one at a time would shift the whole list each time.
        if len(self._ordered) > self._capacity + self._capacity // 50:
            del self._ordered[: len(self._ordered) - self._capacity]
        return added

    def tail(self, count: int) -> Sequence[Event]:
        count = min(count, self._capacity)
        return self._ordered[-count:] if count > 0 else []

    def after(self, total: int) -> Sequence[Event]:
        """Returns the events that were added after an earlier point in time, oldest first.

        ``total`` is the value that the event counter ``self.total`` had at that point.
        """
        count = min(self.total - total, len(self._arrived))
        if count <= 0:
            return []
        new = list(islice(reversed(self._arrived), count))[::-1]
        if self._last_late > total:
            new.sort(key=_ORDER)
        return new


_log = logging.getLogger(__name__)


class Store:
    """Holds the cluster's current snapshot, applies updates from the engines to it and notifies listeners.

    Each store has its own caches, which all its snapshots share. Not thread-safe.
    """

    def __init__(self, snapshot: Snapshot = EMPTY) -> None:
        self.snapshot = replace(snapshot, caches=Caches())
        self.events = EventRing()
        self._listeners: list[Callable[[Changes], None]] = []
        self._waiting: list[tuple[Input, asyncio.Future[FoldResult]]] = []

    def apply(self, inputs: Sequence[Input]) -> FoldResult:
        """Applies engine responses and events to the cluster state, and notifies listeners.

        The result's ``dirty`` field lists the objects that must be fetched again.

        A duplicate event does not change the state, but a duplicate swarm event still marks its object as dirty. Every
        manager reports swarm events, while dnet-tui fetches swarm objects from only one manager. When that manager
        reports an event, the object must be fetched even if another manager reported the event first.
        """
        new = [self._without_duplicates(i) if isinstance(i, EngineEvents) else i for i in inputs]
        batches = (i for i, kept in zip(inputs, new, strict=True) if kept is not i and isinstance(i, EngineEvents))
        repeated = [structs.replace(i, events=[e for e in i.events if e.scope == "swarm"]) for i in batches]
        folded = fold(self.snapshot, new)
        if repeated:
            folded = structs.replace(folded, dirty=folded.dirty | fold(self.snapshot, repeated).dirty)
        added = self.events.add(folded.events)
        self.snapshot = folded.snapshot
        changes = structs.replace(folded.changes, events=added)
        if changes:
            self.notify(changes)
        return folded

    async def apply_together(self, item: Input) -> FoldResult:
        """Applies ``item`` together with those that follow it closely, and returns the result for all of them.

        Each ``apply`` copies the mappings that it changes, which adds up while hundreds of nodes send their lists.
        """
        loop = asyncio.get_running_loop()
        if not self._waiting:
            loop.call_later(_BATCH_DELAY, self._apply_waiting)
        result: asyncio.Future[FoldResult] = loop.create_future()
        self._waiting.append((item, result))
        return await result

    def _apply_waiting(self) -> None:
        waiting = [(item, result) for item, result in self._waiting[:_MAX_BATCH] if not result.cancelled()]
        del self._waiting[:_MAX_BATCH]
        if self._waiting:
            asyncio.get_running_loop().call_later(_BATCH_DELAY / _MAX_BATCH, self._apply_waiting)
        outcome: Callable[[asyncio.Future[FoldResult]], None]
        try:
            outcome = methodcaller("set_result", self.apply([item for item, _ in waiting]))
        except Exception as error:
            outcome = methodcaller("set_exception", error)
        for _, result in waiting:
            if not result.cancelled():
                outcome(result)

    def update_load(self, load: Mapping[str, NodeLoad]) -> None:
        """Stores new CPU, memory and other resource metrics. ``load`` is keyed by node ID.

        To remove a node's metrics, pass an empty ``NodeLoad`` for that node.
        """
        merged = {**self.snapshot.load, **load}
        merged = {node_id: node_load for node_id, node_load in merged.items() if node_load.at or node_load.problem}
        self.snapshot = replace(self.snapshot, load=MappingProxyType(merged))
        self.notify(Changes(load=True))

    def subscribe(self, listener: Callable[[Changes], None]) -> Callable[[], None]:
        """Calls ``listener`` after each change; returns a function that unsubscribes it."""
        self._listeners.append(listener)

        def unsubscribe() -> None:
            if listener in self._listeners:
                self._listeners.remove(listener)

        return unsubscribe

    def _without_duplicates(self, batch: EngineEvents) -> EngineEvents:
        is_known = self.events.has
        new = [e for e in batch.events if not is_known(e)]
        return batch if len(new) == len(batch.events) else structs.replace(batch, events=new)

    def notify(self, changes: Changes) -> None:
        """Calls every listener with ``changes``.

        It can also be called directly to announce a change that is not stored in the snapshot, such as new traffic
        data.
        """
        for listener in tuple(self._listeners):
            try:
                listener(changes)
            except Exception:
                # A broken listener must not block the others, or the next input.
                _log.exception("a listener failed on a change")
