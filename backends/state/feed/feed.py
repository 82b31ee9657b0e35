"""Keeps the cached cluster state up to date with one Docker engine.

Connects, follows the event stream, polls for objects, and reconnects if the connection is lost.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import random
from collections.abc import Awaitable, Callable, Coroutine, Iterable

from msgspec.structs import replace

from backends.model import Kind, Link, LinkState
from backends.model.api import Engine, Interest
from backends.state.feed.clock import Clock, WakeableTimer
from backends.state.feed.engine_status import EngineStatus
from backends.state.feed.fetcher import Fetcher
from backends.state.feed.listening import EventListener
from backends.state.feed.queries import EngineQuery
from backends.state.feed.schedule import QuerySchedule
from backends.state.feed.turns import Turns
from backends.state.feed.watchdog import EngineWatchdog, unresponsive_error
from backends.state.fold.inputs import LinkChanged, StreamMark
from backends.state.store import Store
from backends.util.errors import (
    BackendError,
    BadAddress,
    PermissionRefused,
    TimedOut,
    Unreachable,
    Unsupported,
    WrongEngine,
)
from backends.util.wording import duration

_log = logging.getLogger(__name__)

#: Seconds to wait before reconnecting. The wait doubles from ``FIRST_WAIT`` up to ``MAX_WAIT``, plus random jitter.
FIRST_WAIT, MAX_WAIT, JITTER = 0.5, 4.0, 0.2
#: Seconds until the next attempt after permission was denied, which only an administrator can fix.
DENIED_WAIT = 10.0
#: Attempts per second that the nodes of a large swarm make together if all keep failing.
RETRY_RATE = 20
#: Timeout in seconds for stopping the background tasks, and for closing the connection.
CLOSE_TIMEOUT = 2.0


async def _stop(running: Iterable[asyncio.Task[None]]) -> None:
    tasks = tuple(running)
    for task in tasks:
        task.cancel()
    if tasks:
        await asyncio.wait(tasks, timeout=CLOSE_TIMEOUT)


class Feed:
    """Keeps the cluster state in ``store`` up to date with one engine's objects and events.

    Only the primary engine (``primary=True``) is asked for swarm objects, such as services. The primary engine is the
    one that dnet-tui connects to at startup. After a failover, it is another manager.
    """

    def __init__(
        self,
        engine: Engine,
        store: Store,
        *,
        clock: Clock,
        turns: Turns,
        primary: bool = True,
        node_id: str = "",
        rand: Callable[[], float] = random.random,
        engine_count: Callable[[], int] = lambda: 1,
        link: Link | None = None,
        engine_at: Callable[[str], Awaitable[Engine]] | None = None,
    ) -> None:
        """Prepares to monitor one Docker engine. Call ``start`` to connect.

        ``engine_count`` returns how many engines dnet-tui monitors; the more there are, the less often each is polled.
        If this engine was already being monitored, as after a failover, pass the last state of its connection as
        ``link``. ``engine_at`` returns a node's engine, which is needed to examine completed tasks. The feeds that
        share ``turns`` take turns to connect, and to send queries that are not urgent.
        """
        self.engine = engine
        self._store, self._clock, self._rand = store, clock, rand
        self._turns, self._engine_count = turns, engine_count
        self._node_id = "" if primary else node_id
        self._primary = primary
        self.schedule = QuerySchedule(primary=primary, engine_count=engine_count)
        self._timer = WakeableTimer(clock)
        self._retry = WakeableTimer(clock)
        self._status = EngineStatus(store, self.schedule, clock, primary=primary, expected_node_id=self._node_id)
        self._fetcher = Fetcher(engine, store, self.schedule, clock, self._status, engine_at)
        self._listener = EventListener(
            engine, store, self.schedule, clock, self._status, self._timer.wake, self._publish_problem
        )
        self._watchdog = EngineWatchdog(
            engine, clock, self._status, self._fetcher, self._publish_problem, lambda: self.schedule.background_interval
        )
        self._link = link or Link(endpoint=engine.endpoint, node_id=node_id, since=clock.time())
        self._main: asyncio.Task[None] | None = None
        self._tasks: set[asyncio.Task[None]] = set()
        self._lost_at: float | None = None
        self._has_connected = link is not None
        if link is not None:
            self._status.fresh = link.fresh
            self._lost_at = None if link.state is LinkState.LIVE else link.fresh
        self._up_since: float | None = None
        self.wrong_engine: WrongEngine | None = None
        """The error, if the connection has reached a different node than intended; otherwise ``None``.

        Data from such a connection must not be shown under the intended node's name.
        """

    # -- public -----------------------------------------------------------------------------------------

    def start(self) -> None:
        """Starts connecting to the engine in the background, to keep the cluster state up to date."""
        self._publish_link(self._link)
        if self._main is None:
            self._main = asyncio.create_task(self._run(), name=f"feed {self.engine.endpoint}")

    def watch(self, interest: Interest) -> None:
        """Sets which cluster data to keep up to date. ``interest`` describes what the current screen needs."""
        if self.schedule.watch(interest):
            self._timer.wake()

    def retry(self) -> None:
        self._retry.wake()

    def reconnect(self) -> None:
        """Retries a lost connection to the engine immediately, and shows its state as "connecting" until the attempt
        has finished.
        """
        if self._link.state is not LinkState.LIVE:
            self._publish_link(self._make_link(LinkState.CONNECTING))
            self.retry()

    def refresh(self) -> None:
        """Reloads everything on screen and retries a lost connection."""
        self.schedule.refresh(self._clock.monotonic())
        self._timer.wake()
        self._retry.wake()

    def abandon(self) -> None:
        """Stops polling the engine and reading its events, but leaves the connection open so that another ``Feed`` can
        use it.
        """
        for task in filter(None, (self._main, *self._tasks)):
            task.cancel()

    async def aclose(self) -> None:
        """Cancels the background asyncio tasks and closes the engine connection.

        Takes at most a few seconds, even if a task or the connection hangs.
        """
        await _stop(filter(None, (self._main, *self._tasks)))
        try:
            async with asyncio.timeout(CLOSE_TIMEOUT):
                await self.engine.aclose()
        except Exception:
            _log.warning("closing %s failed", self.engine.endpoint, exc_info=True)

    # -- the connection ---------------------------------------------------------------------------------

    async def _run(self) -> None:
        attempt = 0
        while True:
            try:
                await self._session()
                problem: BackendError = BackendError("The connection to the engine ended.")
            except BackendError as error:
                problem = error
            except Exception as error:
                _log.exception("the feed of %s failed", self.engine.endpoint)
                problem = BackendError(f"Unexpected error: {error}", original=repr(error))
            # A connection that drops right after connecting counts as a failed attempt, so the backoff keeps growing.
            lasted = self._up_since is not None and self._clock.monotonic() - self._up_since > MAX_WAIT
            attempt = 1 if lasted else attempt + 1
            wait: float | None = min(MAX_WAIT, FIRST_WAIT * 2.0 ** min(attempt - 1, 10)) * (1.0 + JITTER * self._rand())
            if isinstance(problem, PermissionRefused):
                wait = DENIED_WAIT
            elif isinstance(problem, (BadAddress, Unsupported)):
                wait = None
            if wait is not None and attempt > 1:
                wait = max(wait, self.schedule.background_interval / RETRY_RATE)
            self.wrong_engine = problem if isinstance(problem, WrongEngine) else None
            if isinstance(problem, Unreachable) and self.engine.endpoint.startswith("unix://"):
                self._listener.went_down()
            self._on_lost(problem, attempt, wait)
            self._retry.clear()
            await self._retry.wait(wait)

    async def _session(self) -> None:
        """Connects to the engine and keeps the snapshot up to date. Raises an error when the connection is lost."""
        self._up_since = None
        async with self._turns.take(self._engine_count()):
            await self.engine.connect()
            info = await self.engine.info()
        self._fetcher.reset()
        self._watchdog.problem = ""
        inputs = self._status.start_session(info)
        self.schedule.on_sent(EngineQuery(Kind.ENGINE), self._clock.monotonic())
        self.schedule.on_response(EngineQuery(Kind.ENGINE), self._clock.monotonic(), 0, 1)
        self.wrong_engine = None
        self._store.apply([*inputs, *self._on_connected()])
        self._has_connected, self._up_since = True, self._clock.monotonic()
        broken: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        listen = self._listener.listen(max(map(self.engine.prefetch_age, Kind)))
        parts = (listen, self._listener.deliver(), self._dispatch(broken), self._watchdog.watch())
        running = {broken, *map(self._spawn, parts)}
        try:
            done, _ = await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                task.result()
        finally:
            broken.cancel()
            await _stop(self._tasks)
            for task in running:
                if task.done() and not task.cancelled():
                    task.exception()  # mark as retrieved: the first error is raised, the others follow from it
            self._listener.flush()

    def _spawn(self, work: Coroutine[object, object, None]) -> asyncio.Task[None]:
        name = getattr(work, "__qualname__", "part").rpartition(".")[2]
        task = asyncio.create_task(work, name=f"{name} {self.engine.endpoint}")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    # -- queries ----------------------------------------------------------------------------------------

    async def _dispatch(self, broken: asyncio.Future[None]) -> None:
        """Sends each query when due, in its own task, so that a hung query does not delay the others."""
        while True:
            now = self._clock.monotonic()
            soonest, due = self.schedule.next(now, self._store.snapshot)
            for query in due:
                self.schedule.on_sent(query, now)
                self._spawn(self._run_query(query, broken))
            if not due:
                await self._timer.wait(None if soonest is None else max(0.0, soonest - now))

    async def _run_query(self, query: EngineQuery, broken: asyncio.Future[None]) -> None:
        try:
            is_urgent = self.schedule.is_urgent(query)
            async with contextlib.nullcontext() if is_urgent else self._turns.take(self._engine_count(), False):
                failure = await self._fetcher.fetch(query)
            if failure is not None:
                if await self._watchdog.ping():
                    self._fetcher.on_unanswered(query, failure)
                elif not broken.done():
                    broken.set_exception(unresponsive_error() if isinstance(failure, TimedOut) else failure)
            elif query.kind is Kind.NETWORK:
                self._listener.on_networks_listed()
            self._publish_problem()
        except WrongEngine as error:
            if not broken.done():
                broken.set_exception(error)
        except Exception as error:
            _log.exception("querying %s for %s failed", self.engine.endpoint, query)
            self._fetcher.problem = f"Unexpected error: {error}"
            self.schedule.on_failure(query, self._clock.monotonic())
            self._publish_problem()
        finally:
            self._timer.wake()

    # -- connection state -------------------------------------------------------------------------------

    def _make_link(self, state: LinkState, *, problem: str = "", hint: str = "") -> Link:
        same = state is self._link.state
        return Link(
            endpoint=self.engine.endpoint,
            node_id=self._link.node_id,
            state=state,
            since=self._link.since if same else self._clock.time(),
            fresh=self._status.fresh,
            problem=problem,
            hint=hint,
        )

    def _publish_link(self, link: Link) -> None:
        self._link = link
        self._store.apply([LinkChanged(link, self._node_id)])

    def _publish_problem(self) -> None:
        """Updates the error message shown for an engine that is connected but has a problem, such as failing queries.

        Does nothing while the engine is disconnected.
        """
        problem = self._status.problem or self._watchdog.problem or self._listener.problem or self._fetcher.problem
        if self._link.state is LinkState.LIVE and self._link.problem != problem:
            self._publish_link(self._make_link(LinkState.LIVE, problem=problem))

    def _on_connected(self) -> list[LinkChanged | StreamMark]:
        now = self._clock.time()
        inputs: list[LinkChanged | StreamMark] = []
        if self._lost_at is not None:
            text = f"after {duration(now - self._lost_at)}"
            inputs.append(StreamMark(now, False, text, self._node_id))
            self._lost_at = None
        self._link = self._make_link(LinkState.LIVE)
        inputs.append(LinkChanged(self._link, self._node_id))
        return inputs

    def _on_lost(self, problem: BackendError, attempt: int, wait: float | None) -> None:
        now = self._clock.time()
        if isinstance(problem, PermissionRefused):
            state = LinkState.DENIED
        else:
            state = LinkState.STALE if self._has_connected else LinkState.UNREACHABLE
        link = self._make_link(state, problem=str(problem), hint=problem.hint)
        link = replace(
            link, suggestion=problem.suggestion, attempt=attempt, next_try=None if wait is None else now + wait
        )
        inputs: list[LinkChanged | StreamMark] = [LinkChanged(link, self._node_id)]
        if self._has_connected and self._lost_at is None:
            self._lost_at = self._status.fresh or now
            inputs.append(StreamMark(now, True, str(problem), self._node_id))
            self.schedule.on_disconnected()
        self._link = link
        self._store.apply(inputs)
