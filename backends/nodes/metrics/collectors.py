"""Runs a small metrics collector on each node.

The collectors start when the UI first needs their data.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from backends.model import RUNNING, Changes, EngineInfo, Kind, LinkState
from backends.model.api import ExecSession, Interest
from backends.model.load import ID_LENGTH, Load, NodeLoad
from backends.model.node_reports import (
    SILENCE,
    LoadReport,
    ProcessInfo,
    ProcessReport,
    WatchRequest,
    encode_request,
    read_report,
)
from backends.nodes.cluster_api import Cluster
from backends.nodes.containerd_root import containerd_root
from backends.nodes.metrics.history import LoadHistory
from backends.nodes.metrics.meter import Meter
from backends.nodes.node_program import METRICS, messages
from backends.state.feed.clock import YIELD_DELAY
from backends.state.feed.queries import MANY_NODES
from backends.state.feed.turns import Turns
from backends.state.load import monitored_nodes
from backends.state.relations import relations
from backends.state.traffic.connections import ConnectionTable
from backends.state.traffic.names import ReverseDnsCache
from backends.util.errors import BackendError, TimedOut, Unreachable
from backends.util.keys import TYPING

if TYPE_CHECKING:
    from backends.state.store import Store

_log = logging.getLogger(__name__)

#: Minimum seconds between rounds of metrics, and between socket reads.
LOAD, TRAFFIC = 2.0, 5.0
#: Seconds between rounds while no metrics are on screen: alarms still need them.
SLOW = 30.0
#: Initial and maximum seconds before a node is retried; the delay doubles while it sends nothing.
_RETRY_DELAY, _MAX_RETRY_DELAY = 2.0, 30.0
#: Seconds to use Docker's stats API before trying again to start the metrics collector.
_FALLBACK_PERIOD = 60.0
#: A metrics collector counts as stuck if it sends nothing for three reporting intervals plus this many seconds.
_TIMEOUT = 10.0
#: Seconds to wait so that the metrics of several nodes are published together. A node's first metrics wait less.
_BATCH_DELAY, _FIRST_DELAY = 0.7, 0.1
#: Maximum number of metrics collectors that are being started at the same time.
_MAX_CONCURRENT = 16
#: Starting a metrics collector is delayed by this many seconds per swarm node, up to a limit, so that the nodes'
#: objects load first. If more than ``_ARRIVALS`` nodes lack one, only those on screen get it until no more connect.
_WAIT_PER_NODE, _MAX_WAIT, _ARRIVALS = 0.01, 1.0, 8
#: Reports per second that the nodes on screen may send together, and likewise all others.
_REPORT_RATE = 32
#: Seconds for which reports are processed before keys get a turn.
_SLICE = 0.004
#: Longest line that a node may send.
_MAX_LINE = 32 << 20


class Collectors:
    """Runs a small metrics collector on each node, and saves the metrics in ``store``.

    Falls back to Docker's stats API for a node where the collector cannot be started.
    """

    def __init__(
        self,
        cluster: Cluster,
        store: Store,
        start: Callable[[str], Awaitable[ExecSession]],
        name_of: Callable[[str], str] = str,
    ) -> None:
        self._cluster, self._store, self._start = cluster, store, start
        self._loop = asyncio.get_running_loop()
        self.history, self.traffic = LoadHistory(), ConnectionTable(ReverseDnsCache(name_of, self._on_name_resolved))
        self._request = WatchRequest()
        self._on_screen = Interest()
        self._in_view: frozenset[str] = frozenset()
        """The nodes whose metrics, or whose containers' metrics, are on screen."""
        self._sent: dict[str, tuple[WatchRequest, asyncio.Event]] = {}
        """For each running collector, its last request, and an event that has the next one sent."""
        self._readable = 0
        self._links_changed = asyncio.Event()
        """Wakes up waiting coroutines when any node connects or disconnects. Each time the event is set, a new one
        replaces it.
        """
        self._processes: tuple[ProcessReport, ProcessReport] | None = None
        """The last two process lists of the container whose processes are on screen, for computing CPU use."""
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._gate, self._turns = asyncio.Semaphore(_MAX_CONCURRENT), Turns()
        self._new: deque[tuple[str, Callable[[], NodeLoad | None]]] = deque()
        """Metric reports that have not been processed yet, in order of arrival.

        They are processed in batches: handling each report on arrival would delay drawing after a key press.
        """
        self._traffic_dirty = False
        """True if the network connections have changed since the UI was last notified."""
        self._publish_timer: asyncio.TimerHandle | None = None
        self._sync_timer: asyncio.TimerHandle | None = None
        self._publisher: asyncio.Task[None] | None = None
        """Started by ``_publish_timer``, which stays set meanwhile so that no second one starts."""
        self._unsubscribe = store.subscribe(self._changed)

    def watch(self, interest: Interest) -> None:
        """Tells the metrics collector on each node which data the UI needs: metrics, processes or network connections.

        Starts the collectors if they are not running yet.
        """
        before, self._request = (
            self._request,
            WatchRequest(
                load=LOAD if interest.load or interest.processes else SLOW,
                traffic=TRAFFIC if interest.traffic else 0.0,
                processes=interest.processes[:ID_LENGTH],
            ),
        )
        self.history.pin(interest.visible)
        is_new = self._request != before or interest.all_load != self._on_screen.all_load
        self._on_screen = interest
        if self._request.traffic and not before.traffic:
            self.traffic.resume(time.time())
        self._update_requests(everywhere=is_new)
        if self._sync_timer is None:
            self._sync_nodes()

    def _update_requests(self, *, everywhere: bool = False) -> None:
        s, interest = self._store.snapshot, self._on_screen
        tasks = (task for id in interest.services for task in relations(s).tasks_of(id) if task.state == "running")
        host = [s.containers[interest.processes].node_id] if interest.processes in s.containers else []
        before, self._in_view = self._in_view, interest.nodes.union(host, (task.node_id for task in tasks))
        for node_id in self._sent if everywhere else (before | self._in_view) & self._sent.keys():
            sent, outdated = self._sent[node_id]
            if sent != self._request_to(node_id):
                outdated.set()

    def _request_to(self, node_id: str) -> WatchRequest:
        """Slows a node's reports down if there are many nodes. Doubling keeps the interval steady while scrolling."""
        nodes = self._in_view if node_id in self._in_view else self._store.snapshot.nodes
        interval = self._request.load
        while 0 < interval < len(nodes) / _REPORT_RATE and not self._on_screen.all_load:
            interval *= 2
        return replace(self._request, load=min(SLOW, interval))

    def processes_of(self, container_id: str) -> Sequence[tuple[ProcessInfo, float]]:
        """Returns a container's processes with their CPU use in percent, busiest first.

        The CPU use is measured between the last two reports from the node's metrics collector.
        """
        if self._processes is None or any(process.of != container_id[:ID_LENGTH] for process in self._processes):
            return ()
        old, new = self._processes
        before = {process.pid: process.cpu for process in old.processes}
        seconds = new.at - old.at or 1.0
        usage = [
            (process, 100 * max(0.0, process.cpu - before.get(process.pid, process.cpu)) / seconds)
            for process in new.processes
        ]
        return sorted(usage, key=lambda process: (-process[1], process[0].pid))

    async def aclose(self) -> None:
        self._unsubscribe()
        for timer in filter(None, (self._publish_timer, self._sync_timer)):
            timer.cancel()
        for task in filter(None, (self._publisher, *self._tasks.values())):
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks.values(), timeout=1.0)

    # -- nodes joining and leaving ----------------------------------------------------------------------

    def _changed(self, changes: Changes) -> None:
        if changes.links:
            self._sync_later()
        if Kind.TASK in changes.kinds and self._on_screen.services:
            self._update_requests()

    def _sync_later(self) -> None:
        if self._sync_timer is None:
            delay = min(_MAX_WAIT, _WAIT_PER_NODE * len(self._store.snapshot.nodes))
            self._sync_timer = self._loop.call_later(0.0 if self._on_screen.all_load else delay, self._sync_nodes)

    def _sync_nodes(self) -> None:
        """Starts collecting metrics from every node that dnet-tui can reach.

        Stops collecting from nodes that have left the swarm.
        """
        snapshot, self._sync_timer = self._store.snapshot, None
        if snapshot.engine is None:
            return
        changed, self._links_changed = self._links_changed, asyncio.Event()
        changed.set()
        readable = monitored_nodes(snapshot)
        arrived, self._readable = len(readable) - self._readable, len(readable)
        for gone in self._tasks.keys() - readable - snapshot.nodes.keys():
            self._tasks.pop(gone).cancel()
            self.traffic.lost(gone)
            self._put(gone, NodeLoad)
        if arrived > 0 and len(readable - self._tasks.keys()) > _ARRIVALS and not self._on_screen.all_load:
            readable &= self._in_view if len(self._tasks) < MANY_NODES else set()  # new rows keep scrolling in
            self._sync_later()
        for node_id in readable - self._tasks.keys():
            task = self._loop.create_task(self._follow(node_id), name=f"watch {node_id[:12]}")
            self._tasks[node_id] = task

    async def _follow(self, node_id: str) -> None:
        """Collects a node's metrics and its containers' network connections until cancelled.

        After a failure, waits and tries again. The wait ends early if the state of dnet-tui's connection to the node
        changes.
        """
        pause = _RETRY_DELAY
        while True:
            try:
                await self._read(node_id)
                problem = "its metrics collector was terminated; restarting it"
            except BackendError as error:
                problem = str(error).rstrip(".")
            except Exception as error:  # bad data from one node must not stop the others
                _log.exception("the collector of %s failed", node_id[:12])
                problem = f"invalid response: {error}"
            last_load = self._store.snapshot.load.get(node_id)
            pause = _RETRY_DELAY if last_load is not None and last_load.at else min(2 * pause, _MAX_RETRY_DELAY)
            self.traffic.lost(node_id, problem)
            self._on_traffic_changed()
            self._put(node_id, partial(NodeLoad, problem=problem))
            link = self._link_of(node_id)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(pause):
                    while self._link_of(node_id) is link:
                        await self._links_changed.wait()

    def _shown(self) -> set[str] | None:
        """Returns the IDs of the nodes and containers whose metrics are on screen. Container IDs are in short form.

        Returns ``None`` if the UI needs the metrics of all nodes and containers.
        """
        interest, index = self._on_screen, relations(self._store.snapshot)
        ids = [container.id for service in interest.services for container in index.containers_of(service)]
        return None if interest.all_load else {id[:ID_LENGTH] for id in (*ids, interest.processes)} | interest.visible

    def _link_of(self, node_id: str) -> LinkState | None:
        link = self._store.snapshot.links.get(node_id)
        return link.state if link is not None else None

    async def _read(self, node_id: str) -> None:
        """Runs dnet-tui's metrics collector on a node and stores its reports. Returns when the collector exits.

        If the collector cannot be started, Docker's stats API is used instead. Starting the collector is then retried
        periodically.
        """
        if await self._by_program(node_id):
            return
        meter, retry_at = Meter("docker"), time.monotonic() + _FALLBACK_PERIOD
        async for report in await self._by_docker(node_id):
            self._measured(node_id, meter, report)
            if time.monotonic() > retry_at:
                if await self._by_program(node_id):
                    return
                retry_at = time.monotonic() + _FALLBACK_PERIOD

    async def _by_program(self, node_id: str) -> bool:
        """Runs dnet-tui's metrics collector on a node, and waits for the collector to exit.

        Returns ``False`` if the collector could not be started.
        """
        try:
            async with self._gate, self._turns.take(len(self._tasks)):
                session = await self._start(node_id)
            try:
                return bool(await self._listen(node_id, session))
            finally:
                await session.close()
        except Unreachable as error:
            self.traffic.lost(node_id, str(error).rstrip("."))
            return False

    async def _listen(self, node_id: str, session: ExecSession) -> str:
        """Sends the metrics collector's code to a node, and handles the collector's reports until it exits.

        Returns the name of the interpreter that ran the code: ``python`` or ``awk``. Returns ``""`` if the node has
        neither interpreter.
        """
        await session.write(METRICS.source())
        sender = asyncio.create_task(self._send_requests(node_id, session))
        meter, by, every = Meter(""), "", 0.0

        def timeout() -> float:
            return _TIMEOUT + 3 * max(self._request_to(node_id).load, every)

        try:
            async for line in messages(session, timeout, _MAX_LINE):
                report = read_report(line)
                if report.hello is not None:
                    by = report.hello.by
                    self.traffic.start_node(node_id, report.hello)
                    self._on_traffic_changed()
                    if not by:
                        break
                    meter = Meter(by, report.hello.hidden)
                if report.load is not None:
                    every = report.load.every
                    self._measured(node_id, meter, report.load)
                if report.processes is not None:
                    last = self._processes[1] if self._processes is not None else report.processes
                    self._processes = (last, report.processes)
                if report.traffic is not None:
                    self.traffic.add_report(node_id, report.traffic, time.time())
                    self._on_traffic_changed()
                del line, report  # otherwise they stay in memory until the next one
        except TimeoutError as error:
            raise TimedOut("its metrics collector stopped responding") from error
        finally:
            sender.cancel()
            self._sent.pop(node_id, None)
        return by

    async def _send_requests(self, node_id: str, session: ExecSession) -> None:
        """Keeps telling a node's collector what to collect.

        The current ``WatchRequest`` is sent whenever it changes, and periodically as a keepalive.
        """
        images, looked_up = "", False
        with contextlib.suppress(BackendError):
            while True:
                async with self._turns.take(len(self._tasks)):  # nodes that are asked together keep reporting together
                    request, changed = self._sent[node_id] = self._request_to(node_id), asyncio.Event()
                info = self._info(node_id)
                if info is None or not info.containerd_store:
                    images, looked_up = "", False
                elif not looked_up:
                    images, looked_up = await containerd_root(self._cluster.nodes, node_id, info), True
                folder = info.root_dir if info is not None and info.root_dir else "/var/lib/docker"
                await session.write(encode_request(replace(request, folder=folder, images=images)) + b"\n")
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(SILENCE / 3):
                        await changed.wait()

    async def _by_docker(self, node_id: str) -> AsyncIterator[LoadReport]:
        from backends.nodes.metrics.by_docker import reports

        engine, info = await self._cluster.engine_at(node_id), self._info(node_id)
        return reports(
            engine,
            lambda: [each for each in relations(self._store.snapshot).containers_on(node_id) if each.state in RUNNING],
            lambda: self._request_to(node_id).load,
            info.memory if info is not None else 0,
            self._shown,
        )

    def _info(self, node_id: str) -> EngineInfo | None:
        """Returns a node's ``docker info`` data.

        If that data has not been loaded, returns the data of dnet-tui's main Docker engine instead.
        """
        snapshot = self._store.snapshot
        return snapshot.engines.get(node_id) or snapshot.engine

    # -- reports ----------------------------------------------------------------------------------------

    def _measured(self, node_id: str, meter: Meter, report: LoadReport) -> None:
        at = time.time()

        def compute() -> NodeLoad | None:
            load = meter.update(report, at, limits_only=self._on_screen.limits_only)
            if load is not None:
                own = Load(load.cpu / (load.cores or 1), load.memory_used)
                self.history.add(node_id, {**load.containers, node_id: own}, at)
            return load

        self._put(node_id, compute)

    def _put(self, node_id: str, load: Callable[[], NodeLoad | None]) -> None:
        self._new.append((node_id, load))
        last_load = self._store.snapshot.load.get(node_id)
        first_delay = 0.0 if self._on_screen.limits_only else _FIRST_DELAY
        self._schedule_publish(_BATCH_DELAY if last_load is not None and last_load.at else first_delay)

    def _on_name_resolved(self) -> None:
        """Schedules a traffic update on the event loop after a reverse DNS lookup has finished.

        Runs on the DNS thread. The loop may already be closed, in which case nothing happens.
        """
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._on_traffic_changed)

    def _on_traffic_changed(self) -> None:
        self._traffic_dirty = True
        self._schedule_publish()

    def _schedule_publish(self, seconds: float = _BATCH_DELAY) -> None:
        at = self._loop.time() + seconds
        if self._publish_timer is not None:
            if self._publish_timer.when() <= at:
                return
            self._publish_timer.cancel()
        self._publish_timer = self._loop.call_at(at, self._start_publishing)

    def _start_publishing(self) -> None:
        self._publisher = self._loop.create_task(self._publish(), name="publish metrics")

    async def _publish(self) -> None:
        await TYPING.before_long_job()
        new: dict[str, NodeLoad] = {}
        end = self._loop.time() + _SLICE
        while self._new:  # each report is freed as soon as it is computed
            if self._loop.time() > end:
                await asyncio.sleep(YIELD_DELAY)
                await TYPING.before_step()
                end = self._loop.time() + _SLICE
            node_id, load = self._new.popleft()
            try:
                node_load = load()
            except Exception as error:  # as in ``_follow``
                _log.exception("invalid metrics from %s", node_id[:12])
                node_load = NodeLoad(problem=f"invalid response: {error}")
            if node_load is not None:
                new[node_id] = node_load
        self._publish_timer = self._publisher = None
        traffic_changed, self._traffic_dirty = self._traffic_dirty, False
        for node_id, node_load in new.items():
            if not node_load.at:
                self.history.forget(node_id)  # graphs cannot show a gap, so start over
        if new:
            self._store.update_load(new)
        if traffic_changed:
            self._store.notify(Changes(traffic=True))
