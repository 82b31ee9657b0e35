"""Implements the ``Cluster`` interface with recorded data. It has no connection, so it can never contact an engine."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Collection, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractAsyncContextManager
from typing import TYPE_CHECKING, NoReturn

from backends.engine.client import SdkEngine
from backends.history.replay.moment import NotRecorded, ReplayedMoment, TimeStep, read_moment, read_state
from backends.history.replay.periods import Spans
from backends.model import Changes, Event, Key, KnownCause, NetworkCheckFault, Snapshot
from backends.model.api import (
    Engine,
    EngineStream,
    ExecRequest,
    ExecSession,
    Interest,
    Json,
    LogBatch,
    LogOptions,
    NodeLink,
    RequestStats,
    StreamUse,
)
from backends.model.reachability import TraceOutcome
from backends.model.surroundings import Routing
from backends.state.known_causes import known_cause
from backends.state.store import Store
from backends.state.traffic.connections import ConnectionTable
from backends.state.traffic.flow import Traffic
from backends.util.errors import BackendError

if TYPE_CHECKING:
    from backends.history.recording.api import RecordedHistory
    from backends.model.load import Load
    from backends.model.node_reports import ProcessInfo

_log = logging.getLogger(__name__)
#: Maximum number of graphs whose metrics are preloaded when the replay moves to another time.
_MAX_GRAPHS = 100
_NO_RESPONSES = "The engine's responses were not recorded."


class _NoLink(NodeLink):
    endpoint = "replay"

    async def open(self) -> None:
        raise NotRecorded(_NO_RESPONSES)

    async def dial(self, use: StreamUse = StreamUse.SHORT) -> EngineStream:
        raise NotRecorded(_NO_RESPONSES)


class ReplayedEvents:
    """The recorded Docker events up to the time being replayed. Implements ``EventLog``."""

    def __init__(self) -> None:
        self.total = 0
        self._events: Sequence[Event] = ()

    def show(self, events: Sequence[Event]) -> None:
        """Replaces the list of events after the replay has moved to another time.

        ``total`` is adjusted so that an event in both lists keeps its sequence number. The UI uses that number to keep
        the cursor on the same event.
        """
        old, self._events = self._events, events
        if old and old[-1] in events:
            self.total += len(events) - 1 - events.index(old[-1])
        elif events and events[-1] in old:
            self.total -= len(old) - 1 - old.index(events[-1])
        else:
            self.total += len(events)

    def tail(self, count: int) -> Sequence[Event]:
        return self._events[-count:] if count > 0 else ()

    def after(self, total: int) -> Sequence[Event]:
        return self.tail(self.total - total)


class ReplayedTraffic(ConnectionTable):
    """The connections between containers and hosts, as recorded at the time that the replay shows."""

    def __init__(self, moment: ReplayedMoment) -> None:
        super().__init__()
        self._moment = moment

    def traffic(self, snapshot: Snapshot, now: float, *, tasks: bool = False) -> Traffic:
        missing = tuple((node_id, "not recorded") for node_id in snapshot.nodes or (snapshot.node_id,))
        return self._moment.traffic.get(tasks) or Traffic(missing=missing)


class ReplayCluster:
    """Presents a recording as a cluster that is frozen at one point in time. ``move`` selects another time.

    Closing it also closes ``recording``.
    """

    nodes = None
    request_stats = RequestStats()

    def __init__(self, recording: RecordedHistory, moment: ReplayedMoment, *, is_file: bool = False) -> None:
        self._recording, self.is_file = recording, is_file
        self._reader = ThreadPoolExecutor(1, "replay")
        self._store = Store()
        self._loading: asyncio.Task[None] | None = None
        self._closed = False
        self.engine: Engine = SdkEngine(_NoLink())
        self.events = ReplayedEvents()
        self._show(moment)

    # Time

    @property
    def spans(self) -> Spans:
        """The (start, end) of each period that the recording covers. Refreshed whenever ``move`` is called."""
        return self.moment.spans

    def clock(self) -> float:
        return self.moment.at

    async def move(self, at: float, steps: Sequence[TimeStep] = (), *, settle: bool = False) -> ReplayedMoment:
        """Moves the replay to the time ``at``, then applies ``steps``, such as "one event back".

        Set ``settle`` if ``at`` is the time of a Docker event. The replay then goes to the slightly later time at which
        the event's effect was recorded.

        Subscribers are not notified, so the caller must redraw everything. If reading the recording raises
        ``BackendError``, the replay stays where it was.
        """
        graphs = tuple(self._graphs)[:_MAX_GRAPHS]
        self._show(await self._read(lambda recording: read_moment(recording, at, steps, graphs, settle=settle)))
        return self.moment

    def _show(self, moment: ReplayedMoment) -> None:
        self.moment, self.traffic = moment, ReplayedTraffic(moment)
        self._histories = dict(moment.histories)
        self._graphs: dict[str, None] = {}
        self.events.show(moment.events)

    async def _read[T](self, read: Callable[[RecordedHistory], T]) -> T:
        if self._closed:
            raise NotRecorded("The replay has ended.")
        return await asyncio.get_running_loop().run_in_executor(self._reader, read, self._recording)

    # What was recorded

    @property
    def snapshot(self) -> Snapshot:
        return self.moment.snapshot

    async def final_state(self) -> Snapshot:
        end = self.spans[-1][1]
        return await self._read(lambda recording: read_state(recording, end))

    async def last_lines(self, task_id: str) -> Sequence[str] | None:
        return await self._read(lambda recording: recording.last_lines(task_id))

    def history(self, name: str) -> Sequence[Load]:
        """Returns the recorded metrics of a node or container, for a graph.

        If they are not cached, returns an empty sequence, loads them in the background, and then notifies subscribers.
        """
        self._graphs[name] = None
        if name not in self._histories and self._loading is None:
            self._loading = asyncio.create_task(self._load_histories(), name="recorded metrics")
        return self._histories.get(name, ())

    async def _load_histories(self) -> None:
        while (name := next((name for name in self._graphs if name not in self._histories), None)) is not None:
            histories = self._histories
            try:
                histories[name] = await self._read_history(name, self.moment.at)
            except BackendError as error:
                _log.warning("the metrics of %s cannot be read: %s", name, error)
                histories[name] = ()
            self._store.notify(Changes(load=True))
        self._loading = None

    async def _read_history(self, name: str, at: float) -> Sequence[Load]:
        return await self._read(lambda recording: recording.history(name, at))

    def subscribe(self, listener: Callable[[Changes], None]) -> Callable[[], None]:
        return self._store.subscribe(listener)

    async def aclose(self) -> None:
        if not self._closed:
            self._closed = True
            if self._loading is not None:
                self._loading.cancel()
            self._reader.submit(self._recording.close)  # after a read that is still running
            self._reader.shutdown(wait=False)
            await self.engine.aclose()

    # What only a live cluster has

    @property
    def routes(self) -> NoReturn:
        raise NotRecorded("The nodes' routes were not recorded.")

    @property
    def inside(self) -> NoReturn:
        raise NotRecorded("The nodes' network namespaces were not recorded.")

    def processes(self, container_id: str) -> Sequence[tuple[ProcessInfo, float]]:
        return ()

    async def inspect(self, key: Key) -> Json:
        raise NotRecorded("The output of docker inspect was not recorded.")

    def logs(self, key: Key, options: LogOptions) -> AbstractAsyncContextManager[AsyncIterator[LogBatch]]:
        raise NotRecorded("Logs were not recorded.")

    def stats(self, key: Key) -> AbstractAsyncContextManager[AsyncIterator[Json]]:
        raise NotRecorded("The output of docker stats was not recorded.")

    async def exec(self, key: Key, request: ExecRequest) -> ExecSession:
        raise NotRecorded("Nothing can be run in a replay.")

    async def engine_at(self, node_id: str) -> Engine:
        raise NotRecorded(_NO_RESPONSES)

    async def explain(self, service_ids: Iterable[str], *, connects: bool = True) -> Mapping[str, KnownCause]:
        return {id: known for id in service_ids if (known := known_cause(self.snapshot, id))}

    async def read_routing(self, snapshot: Snapshot) -> Routing:
        return Routing()

    async def reaches(self, snapshot: Snapshot, source: Key, address: str) -> TraceOutcome:
        return TraceOutcome(message=_NO_RESPONSES)

    async def read_storage(
        self,
        nodes: Collection[str],
        services: Collection[str] = (),
        *,
        paths: Collection[str] = (),
        connects: bool = True,
        limit: float = 4.0,
    ) -> None: ...

    def set_diagnoses(self, diagnoses: Mapping[str, KnownCause]) -> None: ...

    def set_findings(self, findings: tuple[NetworkCheckFault, ...]) -> None: ...

    def watch(self, interest: Interest) -> None: ...

    async def start(self) -> None: ...

    def retry(self, *, start: bool = False) -> None: ...

    def refresh(self) -> None: ...
