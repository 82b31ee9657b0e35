"""Polls one engine for its objects, and updates the stored cluster state with the responses."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from itertools import pairwise
from typing import TYPE_CHECKING, cast

from msgspec.structs import replace

from backends.model import Container, Image, Kind, Network, Swarm, Task, Value, Volume
from backends.model.api import Engine
from backends.state.evaluation import services_health
from backends.state.feed.clock import YIELD_DELAY, Clock, clock_timeout
from backends.state.feed.engine_status import EngineStatus
from backends.state.feed.paused_health import with_checked_health
from backends.state.feed.queries import EngineQuery
from backends.state.feed.restart_loops import with_restart_loops
from backends.state.feed.schedule import QuerySchedule
from backends.state.fold.inputs import (
    LOCAL_KINDS,
    SWARM_KINDS,
    Dirty,
    Listing,
    ManagerProblem,
    NetworkInspected,
    Scope,
    SwarmReceived,
)
from backends.state.manager_problems import NO_LEADER, NO_RESPONSE
from backends.state.store import Store
from backends.util.errors import (
    BackendError,
    Disconnected,
    NoQuorum,
    NotFound,
    NotManager,
    PermissionRefused,
    TimedOut,
    Unreachable,
    WrongEngine,
)
from backends.util.keys import TYPING

if TYPE_CHECKING:
    from backends.state.feed.exits import ExitReader

_log = logging.getLogger(__name__)

#: A response is dated this many seconds before its request. An engine may emit an event slightly before the change is
#: visible in its API.
_MARGIN = 0.05
#: The number of stored events that are searched for the last exit of a restarted container.
_RECENT_EVENTS = 5000
#: Maximum concurrent swarm queries. Without a leader each one hangs, and the engine's remaining threads must stay free
#: for containers.
_MAX_SWARM_QUERIES = 2
#: Timeout in seconds for a swarm query, and the bytes per second assumed for a large response over a slow link. An
#: engine waiting for a leader takes more than twice as long to report the error.
_SWARM_TIMEOUT, _MIN_RATE = 8.0, 200_000.0
#: All other queries may have to wait for the swarm's leader.
_WITHOUT_LEADER = (Kind.CONTAINER, Kind.VOLUME, Kind.IMAGE)

#: Seconds for which a connection is treated as slow after it was last found to be slow.
_SLOW_FOR = 60.0
#: Number of objects from a list response that are merged into the snapshot per batch.
_FOLD_BATCH_SIZE = 250
#: A longer list of tasks is merged for this many services at a time.
_MANY_TASKS, _SERVICES_PER_BATCH = 2000, 25


class Fetcher:
    """Polls one engine, updates the stored cluster state with the responses, and records any failures."""

    def __init__(
        self,
        engine: Engine,
        store: Store,
        schedule: QuerySchedule,
        clock: Clock,
        status: EngineStatus,
        engine_at: Callable[[str], Awaitable[Engine]] | None,
    ) -> None:
        self._engine, self._store, self._schedule, self._clock = engine, store, schedule, clock
        self.status, self._engine_at = status, engine_at
        self._exits: ExitReader | None = None
        self._gate = asyncio.Semaphore(_MAX_SWARM_QUERIES)
        self._in_flight: list[float] = []
        """Start time of each in-flight query."""
        self.problem = ""
        """Error message for a query that fails although the engine is reachable; empty if there is none."""
        self._problem_of: dict[Kind, str] = {}

    def reset(self) -> None:
        self._problem_of.clear()
        self.problem = ""

    @property
    def longest_wait(self) -> float:
        """Age in seconds of the oldest in-flight query; 0 if there is none."""
        return self._clock.monotonic() - min(self._in_flight) if self._in_flight else 0.0

    async def fetch(self, fetch: EngineQuery) -> BackendError | None:
        """Runs one Docker API query and updates the cached cluster state.

        If the query fails with an error that may mean a lost connection, returns that error, so that the caller can
        ping the engine. Other errors are handled here, except ``WrongEngine``, which is raised.
        """
        try:
            await self._send_limited(fetch)
        except WrongEngine:
            raise
        except NoQuorum:
            self._record_swarm_problem(fetch, NO_LEADER)
        except NotManager:
            self._schedule.manager = False
            self._schedule.on_failure(fetch, self._clock.monotonic())
            # Fetch ``docker info`` again to learn the engine's new role.
            self._schedule.mark([Dirty(Kind.ENGINE, "whole")], self._store.snapshot, self._clock.monotonic())
        except (TimedOut, Unreachable, Disconnected, PermissionRefused) as error:
            return error
        except NotFound as error:
            if fetch.network:
                # Either the network has no endpoint on this node, or it was just removed and an event will follow.
                self._schedule.on_response(fetch, self._clock.monotonic(), 0, 0)
                return None
            if fetch.scope is None or not fetch.scope.services:
                self._record_failure(fetch, error)
                return None
            # The service of these tasks has been removed: the service listing will show that.
            now = self._clock.monotonic()
            self._schedule.on_failure(fetch, now)
            self._schedule.mark([Dirty(Kind.SERVICE, "whole")], self._store.snapshot, now)
        except BackendError as error:
            _log.warning("%s: %s query failed: %s", self._engine.endpoint, fetch.kind.value, error.original)
            self._record_failure(fetch, error)
        else:
            if self._problem_of.pop(fetch.kind, None) is not None:
                self.problem = next(iter(self._problem_of.values()), "")
        return None

    def slow(self, since: float) -> None:
        """Marks the connection to the engine as slow, so that queries are sent one at a time for a while.

        ``since`` is the monotonic time at which the slowness began.
        """
        self._schedule.slow_until = self._clock.monotonic() + _SLOW_FOR
        self._engine.report_slow(since)

    def on_unanswered(self, query: EngineQuery, error: BackendError) -> None:
        """Records that a query failed although the engine still answers pings, as when the swarm has no leader."""
        if self._clock.monotonic() < self._schedule.slow_until:
            self._schedule.on_failure(query, self._clock.monotonic())
            return
        is_swarm_query = query.kind in SWARM_KINDS or query.kind in (Kind.SWARM, Kind.ENGINE)
        if isinstance(error, TimedOut) and self._schedule.manager and is_swarm_query:
            # Without a leader these queries hang, while the engine still serves local ones.
            self._record_swarm_problem(query, NO_RESPONSE)
        else:
            self._record_failure(query, error)

    def _record_failure(self, query: EngineQuery, error: BackendError) -> None:
        # The engine's message rarely says what was requested.
        problem = f"{_describe_query(query)} cannot be read: {str(error).rstrip('.')}."
        self._problem_of[query.kind] = self.problem = problem
        self._schedule.on_failure(query, self._clock.monotonic())

    def _record_swarm_problem(self, query: EngineQuery, text: str) -> None:
        self._schedule.swarm_unavailable = True
        self._schedule.on_failure(query, self._clock.monotonic())
        # A timeout is less informative than the error already reported.
        if self._schedule.primary and (text != NO_RESPONSE or not self._store.snapshot.manager_problem):
            self._store.apply([ManagerProblem(text)])

    async def _send_limited(self, query: EngineQuery) -> None:
        if query.kind in _WITHOUT_LEADER:
            await self._send(query)
            return
        async with self._gate:
            await self._send(query)

    @contextlib.asynccontextmanager
    async def _waiting_for_leader(self, kind: Kind) -> AsyncIterator[None]:
        if kind in _WITHOUT_LEADER:
            yield
            return
        limit = _SWARM_TIMEOUT + self._schedule.size_of(kind) / _MIN_RATE
        try:
            async with clock_timeout(self._clock, limit, lambda: self._engine.request_stats.transfer_seconds):
                yield
        except TimeoutError as error:
            raise TimedOut(f"The engine did not list its {kind.value}s in time.") from error

    async def _send(self, query: EngineQuery) -> None:
        sent_at, at = self._clock.monotonic(), self.status.engine_time() - _MARGIN
        before, alone = self._bytes(), not self._in_flight
        self._in_flight.append(sent_at)
        try:
            if query.network:
                async with self._waiting_for_leader(Kind.NETWORK):
                    network = await self._engine.network(query.network)
                if isinstance(network, Network):
                    self._store.apply([NetworkInspected(network, at, self.status.node_id)])
            elif query.kind is Kind.ENGINE:
                await self._engine_info()
            elif query.kind is Kind.SWARM:
                await self._swarm(at)
            else:
                await self._list(query, at, sent_at, before if alone else None)
                return
        finally:
            self._in_flight.remove(sent_at)
        self.status.mark_alive()
        self._schedule.on_response(query, sent_at, 0, 1, self._clock.monotonic() - sent_at)

    async def _list(self, query: EngineQuery, at: float, sent_at: float, bytes_before: int | None) -> None:
        if not query.filters:
            at -= self._engine.prefetch_age(query.kind)
        async with self._waiting_for_leader(query.kind):
            items = await self._engine.list(query.kind, query.filters)
        self.status.mark_alive()
        already_listed = query.kind in self._store.snapshot.listed
        authority = self._schedule.manager and not self._schedule.swarm_unavailable
        if query.kind is Kind.NETWORK and query.scope is None and authority and self._lost_swarm(items):
            # Without a leader, a manager silently omits the swarm's networks.
            await self._engine_info()
            authority = self._schedule.manager and not self._schedule.swarm_unavailable
        size = self._bytes() - bytes_before if bytes_before is not None and len(self._in_flight) == 1 else 0
        node_id = self.status.node_id if query.kind in LOCAL_KINDS else ""
        took = self._clock.monotonic() - sent_at
        if query.kind is Kind.TASK:
            items = await self._with_exits(cast("Sequence[Task]", items))
        elif query.kind is Kind.CONTAINER:
            containers, known = cast("Sequence[Container]", items), self._store.snapshot.containers
            containers = await with_checked_health(containers, known, self._engine, self._clock)
            seen, engine_time = self._store.events.tail(_RECENT_EVENTS), self.status.engine_time()
            items = await with_restart_loops(containers, known, self._engine, self._clock, engine_time, seen)
        changed = await self._fold(
            Listing(query.kind, self._with_node_id(items), at, node_id, query.scope, authority=authority)
        )
        now, snapshot = self._clock.monotonic(), self._store.snapshot
        self._schedule.on_response(query, sent_at, size, len(items), took)
        if query.kind is Kind.SERVICE:
            if already_listed:
                # A changed count means that the tasks changed.
                self._schedule.tasks.mark_dirty((i for i in changed if i in snapshot.services), now)
            self._schedule.tasks.forget(snapshot.services)
        elif query.kind is Kind.TASK:
            tasks = snapshot.tasks
            services = frozenset(tasks[i].service_id for i in changed if i in tasks)
            if query.scope is None:
                self._schedule.tasks.all_read(snapshot, sent_at)
            else:
                self._schedule.tasks.on_response(tuple(query.scope.services), size, services, now)

    async def _with_exits(self, tasks: Sequence[Task]) -> Sequence[Task]:
        if self._engine_at is None or not any(task.state == "complete" and not task.iteration for task in tasks):
            return tasks
        from backends.state.feed.exits import ExitReader

        self._exits = self._exits or ExitReader(self._store, self._clock, self._engine_at)
        return await self._exits.marked(tasks)

    async def _fold(self, listing: Listing) -> list[str]:
        """Merges a list of objects from the engine into the snapshot, and returns the IDs of those that changed.

        A long list is merged in batches, to keep the keyboard responsive.
        """
        kind, count = listing.kind, len(listing.items)
        batched = listing.complete and kind is not Kind.TASK and kind in self._store.snapshot.listed
        changed: list[str] = []
        node_id = self.status.node_id
        if self._schedule.is_one_of_many and count <= _FOLD_BATCH_SIZE:
            folded = await self._store.apply_together(listing)
            own = (dirty for dirty in folded.dirty if dirty.node_id == node_id)
            self._schedule.mark(own, self._store.snapshot, self._clock.monotonic())
            return changed  # only those of swarm objects are needed
        bounds = pairwise((0, *range(_FOLD_BATCH_SIZE, count if batched else 0, _FOLD_BATCH_SIZE), None))
        parts = [replace(listing, start=start, stop=stop) for start, stop in bounds]
        if kind is Kind.TASK and listing.complete and count > _MANY_TASKS:
            parts[:0] = _by_services(listing)
        for part in parts:
            folded = self._store.apply([part])
            self._schedule.mark(folded.dirty, folded.snapshot, self._clock.monotonic())
            changed += [key.id for key in folded.changes.keys if key.kind is kind]
            if part is not parts[-1]:
                if kind in (Kind.TASK, Kind.SERVICE):
                    services_health(folded.snapshot, self._clock.time())  # or the next frame evaluates them all
                await self._clock.sleep(YIELD_DELAY)
                await TYPING.before_step()
            if self.status.node_id != node_id:
                break  # the engine has joined or left a swarm: the rest is outdated
        return changed

    def _lost_swarm(self, items: Sequence[Value]) -> bool:
        had = any(n.is_swarm for n in self._store.snapshot.networks.values())
        return had and not any(isinstance(n, Network) and n.is_swarm for n in items)

    def _with_node_id(self, items: Sequence[Value]) -> Sequence[Value]:
        """Returns ``items`` with this engine's node ID set on containers, volumes and images.

        An engine that has just joined the swarm may not have reported its node ID when the objects were fetched.
        """
        node_id = self.status.node_id
        first = next(iter(items), None)
        if not isinstance(first, (Container, Volume, Image)) or first.node_id == node_id:
            return items
        return [replace(i, node_id=node_id) if isinstance(i, (Container, Volume, Image)) else i for i in items]

    async def _engine_info(self) -> None:
        async with self._waiting_for_leader(Kind.ENGINE):
            info = await self._engine.info()
        if self.status.may_be_stopping(info) and await self._engine.accepts_connections():
            self.status.confirm_running()
        old = self.status.node_id
        folded = self._store.apply(self.status.on_info(info))
        now = self._clock.monotonic()
        self._schedule.mark(folded.dirty, self._store.snapshot, now)
        if self.status.node_id != old:
            local = [Dirty(kind, "whole", "", self.status.node_id) for kind in LOCAL_KINDS]
            self._schedule.mark(local, self._store.snapshot, now)

    async def _swarm(self, at: float) -> None:
        async with self._waiting_for_leader(Kind.SWARM):
            swarm: Swarm = await self._engine.swarm()
        inputs: list[SwarmReceived | ManagerProblem] = [SwarmReceived(swarm, at)]
        if self._schedule.swarm_unavailable:
            self._schedule.swarm_unavailable = False
            self._schedule.recovered(self._clock.monotonic())
            inputs.append(ManagerProblem(""))
        self._store.apply(inputs)

    def _bytes(self) -> int:
        return self._engine.request_stats.bytes


def _by_services(listing: Listing) -> Iterator[Listing]:
    """Splits a list of all tasks. The whole list must still follow, to remove the tasks of other services."""
    groups: dict[str, list[Task]] = {}
    for task in cast("Sequence[Task]", listing.items):
        groups.setdefault(task.service_id, []).append(task)
    ids = list(groups)
    for start in range(0, len(ids), _SERVICES_PER_BATCH):
        part = ids[start : start + _SERVICES_PER_BATCH]
        yield replace(
            listing, items=[task for id in part for task in groups[id]], scope=Scope(services=frozenset(part))
        )


def _describe_query(query: EngineQuery) -> str:
    if query.network:
        return "The list of a network's endpoints"
    named = {Kind.ENGINE: "The engine's info", Kind.SWARM: "The swarm's settings"}
    return named.get(query.kind) or f"The list of {query.kind.value}s"
