"""Decides which services' tasks to poll next. Tasks must be polled because Docker emits no events for them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import chain, islice

from backends.model import Kind, Mode, Service, Snapshot
from backends.state.feed.queries import (
    DEBOUNCE,
    NEVER,
    TASKS_HOT,
    TASKS_SHORT,
    TASKS_VISIBLE,
    TYPICAL_SIZE,
    PollRate,
)
from backends.state.grouping import Grouping

#: Maximum services per request, except for the first one.
MAX_SERVICES = 50
#: Maximum number of changed services whose tasks are polled frequently. Any others are polled once per change.
MAX_HOT = 100
#: If up to this many services have changed, their tasks are polled immediately. With more, polls are rate-limited.
MANY_SERVICES = 10
#: Seconds for which a service's tasks are polled frequently after a change.
ROLLOUT = 15.0
#: Polls that are due within this many seconds are combined.
_COALESCE_WINDOW = 0.4
#: Maximum factor by which the polls for services that lack replicas slow down because there are so many.
_MAX_SLOWDOWN = 10.0


class TaskPolls:
    """Tracks when each service's tasks were polled, and which services need frequent polling."""

    def __init__(self) -> None:
        self._read: dict[str, float] = {}
        self._hot: dict[str, float] = {}
        self._dirty: dict[str, float] = {}
        """Time at which to poll each service that an event reported as changed."""
        self._newest: dict[str, float] = {}
        """For each service whose tasks are waiting to be polled, the time of its latest event."""
        self._backlog_sent_at = float("-inf")
        self._unchanged: dict[str, int] = {}
        self._size = 0.0
        """Average response size in bytes for one service's tasks."""

    @property
    def backlogged(self) -> bool:
        """True while more than ``MANY_SERVICES`` changed services are waiting for their tasks to be polled."""
        return len(self._dirty) > MANY_SERVICES

    @property
    def swamped_since(self) -> float | None:
        """If more than ``MAX_HOT`` changed services are waiting, the time since which the first one has been."""
        return next(iter(self._dirty.values())) if len(self._dirty) > MAX_HOT else None

    def mark_dirty(self, services: Iterable[str], now: float) -> None:
        """Marks services as changed. Their tasks are polled soon, and then frequently for ``ROLLOUT`` seconds."""
        for id in services:
            if len(self._hot) < MAX_HOT or id in self._hot:
                self._hot[id] = now + ROLLOUT
            self._unchanged.pop(id, None)
            self._dirty.setdefault(id, now + DEBOUNCE)
            self._newest[id] = now

    def pace(self, services: int, rate: PollRate = TASKS_VISIBLE) -> float:
        """Returns the seconds to wait between two polls of Docker's task list.

        ``services`` is the number of services that a poll covers. A higher number gives a longer wait.
        """
        size = (self._size or 5.0 * TYPICAL_SIZE[Kind.TASK]) * min(services, MAX_SERVICES)
        return rate.interval(int(size))

    def due(
        self, now: float, snapshot: Snapshot, seen: frozenset[str], flooded: bool = False
    ) -> tuple[float | None, tuple[str, ...]]:
        """Returns the time of the next poll of Docker's task list, and the IDs of the services to poll.

        Returns ``(None, ())`` if no poll is needed.

        ``seen`` holds the IDs of the services on screen. Pass ``flooded=True`` while Docker events arrive faster than
        the changed services can be fetched. Fewer services are then polled at a time.
        """
        self._hot = {id: end for id, end in self._hot.items() if end > now}
        services = snapshot.services
        on_screen, seen = seen, seen & services.keys() - self._hot.keys()
        # With hundreds of services, poll a few at a time: large responses block keyboard input.
        in_turns = flooded or len(self._dirty) > MAX_HOT
        hot = on_screen & self._hot.keys() if in_turns else self._hot.keys()
        all_short = _SHORT.ids(snapshot, "")
        short = set(all_short) - seen - hot
        when: dict[str, float] = {}
        for rate, members in ((TASKS_HOT, hot), (TASKS_VISIBLE, seen), (TASKS_SHORT, short)):
            pace, read = self.pace(len(members), rate), self._read
            if members is not short:
                step = min(rate.longest, pace)
                when.update({id: read.get(id, NEVER) + step for id in members})
                continue
            # Many take several requests, which share the rate. A changed count has a service polled at once anyway.
            requests = min(_MAX_SLOWDOWN, max(1.0, len(members) / MAX_SERVICES))
            for id in members:
                # Services that stay short of replicas without changing are polled less and less often.
                backoff = 1 + self._unchanged.get(id, 0) // 4
                when[id] = read.get(id, NEVER) + requests * min(rate.longest, pace * backoff)
        # If only a few services have changed, poll them immediately. Otherwise poll them in batches at the
        # ``TASKS_HOT`` rate, starting with those that are missing replicas.
        if self.backlogged:
            batch_size = MANY_SERVICES if in_turns else min(MAX_SERVICES, len(self._dirty))
            hold = self._backlog_sent_at + self.pace(batch_size, TASKS_HOT)
            when = {id: at for id, at in when.items() if id not in self._dirty}
            waiting = self._dirty
            others = () if flooded else (id for id in waiting if id in services and id not in all_short)
            if turn := list(
                islice(chain(filter(all_short.__contains__, waiting) if all_short else (), others), batch_size)
            ):
                when.update(dict.fromkeys(turn, max(hold, min(waiting[id] for id in turn))))
            when.update({id: self._dirty[id] for id in on_screen & self._dirty.keys()})
        else:
            when.update(self._dirty)
        # Skip unknown services. A removed one would make the whole request fail, and a new one will be known shortly.
        when = {id: at for id, at in when.items() if id in services}
        if not when:
            return None, ()
        first = min(when.values())
        if not in_turns and len(unread := [id for id, at in when.items() if at == NEVER]) > MAX_SERVICES:
            return first, tuple(unread)
        limit = max(first, now) + _COALESCE_WINDOW
        soon = sorted([(at, id) for id, at in when.items() if at <= limit])
        return first, tuple(id for _, id in soon[:MAX_SERVICES])

    def on_sent(self, services: Iterable[str], now: float) -> None:
        """Records that a poll for the tasks of ``services`` was sent at ``now``, for scheduling the next poll."""
        services = tuple(services)
        if self.backlogged and not self._dirty.keys().isdisjoint(services):
            self._backlog_sent_at = now
        for id in services:
            self._read[id] = now
        self._settle(services, now)

    def on_response(self, services: tuple[str, ...], size: int, changed: frozenset[str], now: float) -> None:
        """Records the response to a request for the tasks of ``services``.

        ``size`` is the response's size in bytes. ``changed`` has the IDs of the services whose tasks have changed.
        """
        if services:
            self._size = size / len(services)
        for id in services:
            if id in changed:
                self._unchanged.pop(id, None)
                if self._hot.get(id, 0.0) < now + ROLLOUT / 2:
                    self._hot[id] = now + ROLLOUT / 2
            else:
                self._unchanged[id] = self._unchanged.get(id, 0) + 1

    def all_read(self, snapshot: Snapshot, now: float) -> None:
        """Records that the list of all tasks has been received. ``now`` is the time at which it was requested."""
        for id in snapshot.services:
            self._read[id] = now
        self._settle(tuple(self._dirty), now)

    def _settle(self, services: Iterable[str], sent_at: float) -> None:
        """Marks the tasks of ``services`` as up to date after a poll.

        A service that changed too recently for the poll to see it is polled again.
        """
        for id in services:
            newest = self._newest.pop(id, NEVER)
            if newest > sent_at - DEBOUNCE / 5:
                self._newest[id], self._dirty[id] = newest, newest + DEBOUNCE
            else:
                self._dirty.pop(id, None)

    def forget(self, known: Mapping[str, Service]) -> None:
        """Drops the polling state of services that are not in ``known``."""
        for store in (self._dirty, self._newest, self._read, self._unchanged):
            from_events = store is self._dirty or store is self._newest
            for id in [i for i in store if i not in known and (from_events or i not in self._hot)]:
                del store[id]

    def reset(self) -> None:
        """Marks every service as due for polling, e.g. after a lost connection."""
        self._read.clear()


def _is_short_of_replicas(service: Service) -> bool:
    # The counts look right while a start-first update is stuck, and while no task of a global service is desired.
    if (service.is_updating and not service.is_job) or (
        service.mode is Mode.GLOBAL and service.has_counts and not (service.desired or service.is_stopped)
    ):
        return True
    desired = service.replicas if service.replicas is not None else service.desired
    return service.has_counts and (service.completed if service.is_job else service.running) < desired


#: The services that are missing replicas. Their order does not matter, so the builtin ``id`` is the sort key.
_SHORT: Grouping[Service] = Grouping("services", lambda service: ("",) if _is_short_of_replicas(service) else (), id)
