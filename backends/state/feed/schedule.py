"""Decides what to query from one engine, and when. Performs no I/O; callers pass in the current time."""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable
from itertools import islice
from operator import itemgetter

from backends.model import Key, Kind, Snapshot
from backends.model.api import Interest
from backends.model.load import ID_LENGTH
from backends.state.feed.queries import (
    BACKLOG,
    BACKLOG_GAP,
    COUNTS,
    COUNTS_BACKGROUND,
    DEBOUNCE,
    GAP,
    GAP_FACTOR,
    LARGE_BACKLOG,
    LONG_GAP,
    MANY_NODES,
    MAX_IDS,
    MAX_IDS_IN_FLOOD,
    NEVER,
    PROBE_FIRST,
    PROBE_LAST,
    REPAIR,
    ROLE_INTERVAL,
    SECONDS_PER_ENGINE,
    TASKS,
    TASKS_SWAMPED,
    TYPICAL_SIZE,
    WITHOUT_EVENTS,
    EngineQuery,
    PollState,
    prefer_full_listing,
)
from backends.state.feed.task_polls import MAX_SERVICES, ROLLOUT, TaskPolls
from backends.state.fold.inputs import LOCAL_KINDS, SWARM_KINDS, Dirty, Scope
from backends.state.relations import relations

#: A query counts as due this many seconds early: a shorter wait would be rounded away.
_SLACK = 0.001
#: Kinds of objects that are always fetched from a manager, because every screen shows the number of problems.
BASE = frozenset({Kind.NODE, Kind.SERVICE, Kind.SWARM, Kind.ENGINE})
#: Kinds that only a manager with quorum can list.
_MANAGED = SWARM_KINDS | {Kind.SWARM}


class QuerySchedule:
    """Decides which queries to send to one engine, and when. Times are monotonic seconds."""

    def __init__(self, *, primary: bool = True, engine_count: Callable[[], int] = lambda: 1) -> None:
        """``engine_count`` returns the number of monitored engines. With more engines, each is polled less often."""
        self._engine_count = engine_count
        self.node_id = ""
        """Node ID as reported by the engine."""
        self.manager = False
        self.swarm_unavailable = False
        self.no_events = False
        """True while the engine's event stream cannot be opened, so that changes must be detected by polling."""
        self.slow_until = NEVER
        """Time until which the connection to the engine is treated as slow.

        On a slow connection, queries run one at a time, since they would delay each other.
        """
        self.primary = primary
        self.interest = Interest()
        self.tasks = TaskPolls()
        self._kinds = {kind: PollState() for kind in (*REPAIR, Kind.SERVICE, Kind.TASK)}
        self._endpoints = PollState()
        self._inspected: dict[str, float] = {}
        self._visible_services: frozenset[str] = frozenset()
        self._visible_counted_at = NEVER
        """When the replica counts of the visible services were last requested."""

    # -- inputs -----------------------------------------------------------------------------------------

    def watch(self, interest: Interest) -> bool:
        """Returns whether other queries may be due now. A move of the cursor rarely concerns the other nodes."""
        before, self.interest, containers = self.interest, interest, self._kinds[Kind.CONTAINER]
        if containers.dirty and interest.visible != before.visible:
            containers.maybe_urgent.update(containers.dirty)
            return True
        if self.primary:
            return interest != before
        return interest.kinds != before.kinds or interest.networks != before.networks

    def mark(self, dirty: Iterable[Dirty], snapshot: Snapshot, now: float) -> None:
        """Schedules API queries to refetch the objects that Docker events have reported as changed."""
        for change in dirty:
            if change.kind is Kind.TASK:
                self._mark_tasks(change, snapshot, now)
            elif change.scope == "endpoints":
                if change.id in self.interest.networks:
                    self._endpoints.mark_dirty(change.id, now)
                else:
                    self._inspected.pop(change.id, None)  # inspect the network again when it is next on screen
            elif change.kind in self._kinds:
                kind = self._kinds[change.kind]
                if change.scope == "whole":
                    kind.request_full(now)
                else:
                    kind.mark_dirty(change.id, now)
                    if len(kind.dirty) > MAX_IDS and not self._is_needed(change.kind):
                        # These objects may not be needed for days, so do not let their IDs pile up.
                        kind.clean()
                        kind.request_full(now)

    def _mark_tasks(self, change: Dirty, snapshot: Snapshot, now: float) -> None:
        if not self.primary:
            return  # only the primary engine is queried for tasks
        if change.scope == "service":
            self.tasks.mark_dirty((change.id,), now)
        elif change.scope == "node":
            affected = {t.service_id for t in relations(snapshot).tasks_on(change.id) if t.service_id}
            self.tasks.mark_dirty(affected, now)
            # For services whose tasks are not loaded, the replica counts show whether they are affected.
            self._kinds[Kind.SERVICE].request_full(now)

    def refresh(self, now: float) -> None:
        """Schedules a reload of all data on screen."""
        for name, kind in self._kinds.items():
            if self._is_needed(name):
                kind.request_full(now)
                kind.not_before = NEVER
        self.tasks.reset()
        self._inspected.clear()

    def reload_local_objects(self, now: float) -> None:
        """Schedules a reload of the engine's node-local objects, such as containers, if they were loaded before."""
        for name in LOCAL_KINDS:
            if self._kinds[name].full_at > NEVER:
                self._kinds[name].request_full(now)

    def on_disconnected(self) -> None:
        """Handles the loss of the connection to the engine.

        Outstanding API requests are forgotten. All data that was loaded will be fetched again after reconnecting.
        """
        for kind in (*self._kinds.values(), self._endpoints):
            kind.busy = False
            kind.clean()
            kind.not_before = NEVER
            kind.sent_at = NEVER
            if kind.full_at > NEVER:
                kind.needs_full = True
        self.tasks.reset()
        self._inspected.clear()

    def left_swarm(self) -> None:
        """Forgets that services and other swarm objects were ever loaded, and cancels their pending reloads.

        Called when the engine reports that it is not in a swarm.
        """
        for name in _MANAGED:
            self._kinds[name].full_at = NEVER
            self._kinds[name].clean()

    def recovered(self, now: float) -> None:
        """Schedules a reload of all swarm objects after the managers become available again."""
        for name in (*_MANAGED, Kind.ENGINE):  # the engine's info reports the lost quorum too
            self._kinds[name].request_full(now)
            self._kinds[name].not_before = NEVER

    def size_of(self, kind: Kind) -> int:
        """Returns the size in bytes of the last response listing all objects of ``kind``; 0 if there was none."""
        return self._kinds[kind].size

    # -- deciding ---------------------------------------------------------------------------------------

    def next(self, now: float, snapshot: Snapshot) -> tuple[float | None, list[EngineQuery]]:
        """Returns (the time at which the next query will be due, the Docker API queries to send now).

        The time is ``None`` if it is not known yet.
        """
        slow = now < self.slow_until
        if slow and any(kind.busy for kind in (*self._kinds.values(), self._endpoints)):
            return None, []
        due: list[EngineQuery] = []
        soonest: float | None = None
        for when, query in self._candidates(now, snapshot):
            if when <= now + _SLACK:
                due.append(query)
            elif soonest is None or when < soonest:
                soonest = when
        return soonest, due[:1] if slow else due

    def _candidates(self, now: float, snapshot: Snapshot) -> list[tuple[float, EngineQuery]]:
        candidates: list[tuple[float, EngineQuery]] = []
        for name, kind in self._kinds.items():
            if kind.busy or not self._is_needed(name):
                continue
            crowded = len(kind.dirty) > BACKLOG and not kind.needs_full
            gap = GAP if not crowded else LONG_GAP if kind.previous_event_count > LARGE_BACKLOG else BACKLOG_GAP
            floor = max(kind.sent_at + max(gap, GAP_FACTOR * kind.duration), kind.not_before)
            if name is Kind.TASK and name in self.interest.kinds and kind.full_at == NEVER:
                candidates.append((kind.not_before, EngineQuery(name)))  # the user is waiting for it
                continue
            if floor > now + _SLACK and (crowded or name is Kind.TASK):
                candidates.append((floor, EngineQuery(name)))  # the exact query is determined when it is due
                continue
            candidate = (
                self._next_task_query(now, snapshot) if name is Kind.TASK else self._next_for_kind(name, kind, snapshot)
            )
            if candidate is not None:
                candidates.append((max(floor, candidate[0]), candidate[1]))
        if (network_query := self._next_network_query(snapshot)) is not None:
            candidates.append(network_query)
        return candidates

    def _is_needed(self, name: Kind) -> bool:
        if name in _MANAGED:
            if not self.manager or not self.primary:
                return False
            # Without a leader every query hangs, so send only one at a time to detect recovery.
            if self.swarm_unavailable:
                return name is Kind.SWARM
            return name in BASE or name is Kind.TASK or name in self.interest.kinds
        return name in BASE or name in self.interest.kinds

    def _next_for_kind(self, name: Kind, kind: PollState, snapshot: Snapshot) -> tuple[float, EngineQuery]:
        if kind.full_at == NEVER:
            return kind.not_before, EngineQuery(name)
        if kind.needs_full:
            return kind.needs_full_since + (DEBOUNCE if kind.needs_full_since > NEVER else 0.0), EngineQuery(name)
        repair = full = (kind.full_at + self._interval(name, kind, snapshot), EngineQuery(name))
        visible = self.interest.services & snapshot.services.keys() if name is Kind.SERVICE else frozenset()
        if visible and not self._counted_by_tasks(snapshot):
            # Counts for many services are polled rarely; the visible services are queried separately in between.
            pace = COUNTS.interval(TYPICAL_SIZE[name] * len(visible))
            self._visible_services = visible
            repair = min(
                repair, (self._visible_counted_at + pace, EngineQuery(name, Scope(ids=visible))), key=itemgetter(0)
            )
        if not kind.dirty:
            return repair
        due = min(kind.dirty.values()) + DEBOUNCE
        dirty: Collection[str] = kind.dirty
        if name in (Kind.CONTAINER, Kind.SERVICE) and min(kind.event_count, kind.previous_event_count) > BACKLOG:
            if full[0] <= kind.sent_at:
                return full
            dirty = self._urgent_ids(name, kind, snapshot) | visible
        if name in (Kind.IMAGE, Kind.SWARM, Kind.ENGINE) or prefer_full_listing(
            len(dirty), TYPICAL_SIZE[name], kind.size
        ):
            return due, EngineQuery(name)
        # Objects that have since been removed need no query.
        as_of = snapshot.as_of
        known = snapshot.containers if name is Kind.CONTAINER else None
        ids = frozenset(id for id in dirty if known is None or id in known or Key(name, id) not in as_of)
        kind.settle([id for id in dirty if id not in ids], math.inf)
        if not ids and kind.dirty:
            kind.maybe_urgent.update(kind.dirty)  # all urgent objects were removed; others may be urgent
            return self._next_for_kind(name, kind, snapshot)
        if len(ids) > MAX_IDS:
            ids = frozenset(sorted(ids, key=lambda id: kind.dirty.get(id, NEVER))[:MAX_IDS])
        return min((due, EngineQuery(name, Scope(ids=ids))), repair, key=itemgetter(0)) if ids else repair

    def _urgent_ids(self, name: Kind, kind: PollState, snapshot: Snapshot) -> set[str]:
        """Returns the IDs of the containers or services to refetch first when too many are changing at once.

        These are the changed objects that are new or on screen, plus a limited number of other changed objects.
        """
        known, shown = snapshot.containers if name is Kind.CONTAINER else snapshot.services, self.interest.visible
        kind.maybe_urgent = {id for id in kind.maybe_urgent if id not in known or id[:ID_LENGTH] in shown}
        return {*islice(kind.dirty, MAX_IDS_IN_FLOOD), *kind.maybe_urgent}

    def is_urgent(self, query: EngineQuery) -> bool:
        """Returns whether the user is probably waiting for it. All screens ask for networks, but few list them."""
        return query.kind is not Kind.NETWORK and self._kinds[query.kind].full_at == NEVER

    @property
    def is_one_of_many(self) -> bool:
        return not self.primary and self._engine_count() >= MANY_NODES

    @property
    def background_interval(self) -> float:
        """Minimum seconds between polls of this engine. The more nodes are monitored, the longer the interval.

        The interval is 0 for the primary engine, through which dnet-tui reads the swarm.
        """
        return 0.0 if self.primary else SECONDS_PER_ENGINE * self._engine_count()

    def _interval(self, name: Kind, kind: PollState, snapshot: Snapshot) -> float:
        if not self.primary:
            # Other nodes are polled rarely: the manager reports their swarm state, and events report local changes.
            return max(
                self.background_interval, (WITHOUT_EVENTS if self.no_events else REPAIR[name]).interval(kind.size)
            )
        if name is Kind.SERVICE:
            in_background = Kind.SERVICE not in self.interest.kinds or self._counted_by_tasks(snapshot)
            return (COUNTS_BACKGROUND if in_background else COUNTS).interval(kind.size)
        if name is Kind.ENGINE and (not self.manager or self.swarm_unavailable):
            return ROLE_INTERVAL
        if name is Kind.SWARM and self.swarm_unavailable:
            return PROBE_FIRST
        return (WITHOUT_EVENTS if self.no_events else REPAIR[name]).interval(kind.size)

    def _counted_by_tasks(self, snapshot: Snapshot) -> bool:
        """Returns whether the tasks of all services are being polled frequently.

        If so, the replica counts stay current through the tasks, and the service list can be polled less often.
        """
        if Kind.TASK in self.interest.kinds:
            return TASKS.interval(self._kinds[Kind.TASK].size) <= 2 * TASKS.shortest
        if not self.interest.services >= snapshot.services.keys():
            return False
        return self.tasks.pace(len(snapshot.services)) <= TASKS.shortest

    def _next_task_query(self, now: float, snapshot: Snapshot) -> tuple[float, EngineQuery] | None:
        kind = self._kinds[Kind.TASK]
        full_at: float | None = None
        if Kind.TASK in self.interest.kinds:
            full_at = kind.not_before if kind.needs_full else kind.full_at + TASKS.interval(kind.size)
        flooded = self._kinds[Kind.SERVICE].flooded
        if not flooded and (since := self.tasks.swamped_since) is not None:
            # Polling in turns would take minutes, as after the failure of many nodes.
            full_at = min(full_at or math.inf, max(since + ROLLOUT, kind.full_at + TASKS_SWAMPED.interval(kind.size)))
        when, services = self.tasks.due(now, snapshot, self.interest.services, flooded)
        if when is not None and (full_at is None or (when < full_at and now < full_at)):
            # The engine looks up each service of a filter separately.
            if len(services) > max(MAX_SERVICES, min(MAX_IDS, len(snapshot.services) // 2)):
                return when, EngineQuery(Kind.TASK)
            return when, EngineQuery(Kind.TASK, Scope(services=frozenset(services)))
        return None if full_at is None else (full_at, EngineQuery(Kind.TASK))

    def _next_network_query(self, snapshot: Snapshot) -> tuple[float, EngineQuery] | None:
        """Returns the next ``network inspect`` query for the networks on screen, and the time at which it is due."""
        if self._endpoints.busy:
            return None
        floor = max(self._endpoints.sent_at + GAP, self._endpoints.not_before)
        best: tuple[float, EngineQuery] | None = None
        attached = self._attached(snapshot) if self.interest.networks else None
        for id in self.interest.networks:
            network = snapshot.networks.get(id)
            if network is None or not (network.is_swarm or network.node_id in ("", self.node_id)):
                continue  # local network of another node
            if attached is not None and id not in attached and network.is_swarm and not network.ingress:
                continue
            when = self._inspected.get(id, NEVER) + REPAIR[Kind.NETWORK].shortest
            if id in self._endpoints.dirty:
                when = min(when, self._endpoints.dirty[id] + DEBOUNCE)
            if best is None or when < best[0]:
                best = (when, EngineQuery(Kind.NETWORK, None, id))
        return None if best is None else (max(floor, best[0]), best[1])

    def _attached(self, snapshot: Snapshot) -> set[str] | None:
        """In a large swarm, returns the networks of this node's containers, now or at their last inspection."""
        if not self.is_one_of_many or (Kind.CONTAINER, self.node_id) not in snapshot.listed_on:
            return None
        ids = {each.network_id for box in relations(snapshot).containers_on(self.node_id) for each in box.networks}
        return ids.union(self._inspected)

    # -- outcomes ---------------------------------------------------------------------------------------

    def on_sent(self, query: EngineQuery, now: float) -> None:
        kind = self._endpoints if query.network else self._kinds[query.kind]
        kind.busy, kind.sent_at = True, now
        kind.previous_event_count, kind.event_count = kind.event_count, 0
        # The response may not reflect a very recent event, since an engine can emit an event slightly before the change
        # is visible in its API.
        settled = now - DEBOUNCE / 5
        if query.network:
            fresh = now - REPAIR[Kind.NETWORK].shortest
            self._inspected = {
                id: at for id, at in self._inspected.items() if at > fresh or id in self.interest.networks
            }
            self._inspected[query.network] = now
            kind.settle((query.network,), settled)
        elif query.kind is Kind.TASK and query.scope is not None:
            self.tasks.on_sent(query.scope.services, now)
        elif query.scope is not None:
            if query.kind is Kind.SERVICE and query.scope.ids >= self._visible_services:
                self._visible_counted_at = now
            kind.settle(query.scope.ids, settled)
        else:
            kind.settle_all(settled)
            if query.kind is Kind.SERVICE:
                self._visible_counted_at = now

    def on_response(self, query: EngineQuery, sent_at: float, size: int, count: int, duration: float = 0.0) -> None:
        """Records that the engine answered ``query`` with ``count`` objects, taking ``duration`` seconds.

        ``size`` is the response size in bytes, or 0 if it could not be measured.
        """
        kind = self._endpoints if query.network else self._kinds[query.kind]
        kind.duration = duration
        kind.busy, kind.failures, kind.not_before = False, 0, NEVER
        if query.scope is None and not query.network:
            kind.full_at = sent_at
            kind.size = size or count * TYPICAL_SIZE.get(query.kind, 2_000)

    def on_failure(self, query: EngineQuery, now: float) -> None:
        """Notes that an engine query failed, and schedules a retry with backoff."""
        kind = self._endpoints if query.network else self._kinds[query.kind]
        kind.busy = False
        kind.failures += 1
        if query.kind is Kind.SWARM and self.swarm_unavailable:
            kind.not_before = now + min(PROBE_LAST, PROBE_FIRST * kind.failures)
        else:
            kind.not_before = now + min(60.0, 2.0 ** min(kind.failures, 6))
        if query.network:
            self._endpoints.dirty.setdefault(query.network, now)
        elif query.scope is None:
            kind.needs_full = True
        elif query.kind is not Kind.TASK:
            for id in query.scope.ids:
                kind.dirty.setdefault(id, now)
            kind.maybe_urgent.update(query.scope.ids)
