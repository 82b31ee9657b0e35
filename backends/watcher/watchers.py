"""One watcher per node, from the moment on that something it reads is on screen."""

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

from backends.api import Cluster, ExecSession, Interest
from backends.containerd_root import containerd_root
from backends.errors import BackendError, Disconnected, TimedOut, Unreachable
from backends.model import RUNNING, Changes, EngineInfo, LinkState
from backends.model.load import Load, NodeLoad
from backends.state.load import read_nodes
from backends.state.relations import relations
from backends.traffic.book import TrafficBook
from backends.traffic.names import OutsideNames
from backends.watcher.history import LoadHistory
from backends.watcher.meter import Meter
from backends.watcher.program import source
from backends.watcher.reports import (
    ID_LENGTH,
    SILENCE,
    LoadReport,
    Process,
    ProcessReport,
    Report,
    Wanted,
    read_report,
    write_wanted,
)

if TYPE_CHECKING:
    from backends.state.store import Store

_log = logging.getLogger(__name__)

#: Seconds between two rounds of figures, and between two looks at the sockets, at least.
LOAD, TRAFFIC = 2.0, 5.0
#: Seconds between two rounds while no figures are on screen: alarms need them, too.
SLOW = 30.0
#: Seconds before a node is tried again, doubled each time as long as it sends nothing, and at most.
_PAUSE, _LONGEST = 2.0, 30.0
#: Seconds for which docker is asked instead, before the program is tried again.
_AGAIN = 60.0
#: Seconds of silence after which a program counts as stuck, beside three times its pace.
_PATIENCE = 10.0
#: Seconds in which figures of several nodes are gathered, and those of a node that had none.
_TOGETHER, _FIRST = 0.7, 0.1
#: Seconds without a key before figures are worked out, and for which they wait at most: a key is drawn first.
_QUIET, _HELD = 0.15, 3.0
#: Nodes whose watcher is started at the same time.
_AT_ONCE = 16
#: Seconds for each node of the swarm that a new watcher waits: the lists of all nodes come before their figures.
_WAIT_PER_NODE = 0.01
#: Longest line that a node may send.
_MOST = 32 << 20


class Watchers:
    """Starts the watchers of a cluster's nodes, which end with it, and puts their figures into its store. ``start``
    runs the program on a node; it raises ``Unreachable`` where that cannot be done, and docker is asked instead.
    ``name_of`` names an address outside of the swarm; it may take seconds, and is called on a thread."""

    def __init__(
        self,
        cluster: Cluster,
        store: Store,
        start: Callable[[str], Awaitable[ExecSession]],
        name_of: Callable[[str], str] = str,
    ) -> None:
        self._cluster, self._store, self._start = cluster, store, start
        self._loop = asyncio.get_running_loop()
        self.history, self.traffic = LoadHistory(), TrafficBook(OutsideNames(name_of, self._named))
        self._wanted = Wanted()
        self._on_screen = Interest()
        self._told = asyncio.Event()
        """Set, and replaced by a new one, when ``_wanted`` changes."""
        self._linked = asyncio.Event()
        """The same when connections change."""
        self._processes: tuple[ProcessReport, ProcessReport] | None = None
        """The last two reports of the container whose processes are on screen."""
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._gate = asyncio.Semaphore(_AT_ONCE)
        self._new: deque[tuple[str, Callable[[], NodeLoad | None]]] = deque()
        """Figures of nodes since the last frame, in order. They are worked out with the next one: each report by itself
        would come between a key and what it draws."""
        self._moved = False
        """True if connections came or went since the last frame."""
        self._telling: asyncio.TimerHandle | None = None
        self._meeting: asyncio.TimerHandle | None = None
        self._quiet = self._held = 0.0
        """When it will be quiet if no other key comes, and until when new figures wait for that."""
        self._unsubscribe = store.subscribe(self._changed)

    def watch(self, interest: Interest) -> None:
        """Reads what the screen needs, and nothing else."""
        wanted = Wanted(
            load=LOAD if interest.load or interest.processes else SLOW,
            traffic=TRAFFIC if interest.traffic else 0.0,
            processes=interest.processes[:ID_LENGTH],
        )
        self.history.keep(interest.kept)
        self._on_screen = interest
        if wanted.traffic and not self._wanted.traffic:
            self.traffic.resume(time.time())
        if wanted != self._wanted:
            self._wanted, told, self._told = wanted, self._told, asyncio.Event()
            told.set()
        if self._meeting is None:
            self._meet()

    def key_came(self) -> None:
        """Puts off working out figures for a moment."""
        self._quiet = self._loop.time() + _QUIET

    def processes_of(self, container_id: str) -> Sequence[tuple[Process, float]]:
        """Processes of a container with the CPU that each took between the last two reports, the busiest first."""
        if self._processes is None or any(one.of != container_id[:ID_LENGTH] for one in self._processes):
            return ()
        old, new = self._processes
        before = {one.pid: one.cpu for one in old.processes}
        seconds = new.at - old.at or 1.0
        found = [(one, 100 * max(0.0, one.cpu - before.get(one.pid, one.cpu)) / seconds) for one in new.processes]
        return sorted(found, key=lambda one: (-one[1], one[0].pid))

    async def aclose(self) -> None:
        """Ends all watchers."""
        self._unsubscribe()
        for timer in filter(None, (self._telling, self._meeting)):
            timer.cancel()
        for task in self._tasks.values():
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks.values(), timeout=1.0)

    # -- nodes come and go ------------------------------------------------------------------------------

    def _changed(self, changes: Changes) -> None:
        if changes.links:
            linked, self._linked = self._linked, asyncio.Event()
            linked.set()
            if self._meeting is None:
                self._meeting = self._loop.call_later(_WAIT_PER_NODE * len(self._store.snapshot.nodes), self._met)

    def _met(self) -> None:
        self._meeting = None
        self._meet()

    def _meet(self) -> None:
        """Watches every node that can be read."""
        snapshot = self._store.snapshot
        if snapshot.engine is None:
            return
        there = read_nodes(snapshot)
        for gone in self._tasks.keys() - there - snapshot.nodes.keys():
            self._tasks.pop(gone).cancel()
            self.traffic.lost(gone)
            self._put(gone, NodeLoad)
        for node_id in there - self._tasks.keys():
            task = self._loop.create_task(self._follow(node_id), name=f"watch {node_id[:12]}")
            self._tasks[node_id] = task

    async def _follow(self, node_id: str) -> None:
        """Reads a node until it is cancelled; tries again after a loss, at once where its connection is back."""
        pause = _PAUSE
        while True:
            try:
                await self._read(node_id)
                problem = "the program that reads it was ended there; it is started again"
            except BackendError as error:
                problem = str(error).rstrip(".")
            except Exception as error:  # whatever a node sends must not end the others
                _log.exception("the watcher of %s failed", node_id[:12])
                problem = f"its answer is not understood: {error}"
            known = self._store.snapshot.load.get(node_id)
            pause = _PAUSE if known is not None and known.at else min(2 * pause, _LONGEST)
            self.traffic.lost(node_id, problem)
            self._traffic_moved()
            self._put(node_id, partial(NodeLoad, problem=problem))
            link = self._link_of(node_id)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(pause):
                    while self._link_of(node_id) is link:
                        await self._linked.wait()

    def _shown(self) -> set[str] | None:
        """Containers whose figures are on screen, also within those of a service; ``None`` where all are wanted."""
        interest, known = self._on_screen, relations(self._store.snapshot)
        ids = [one.id for service in interest.services for one in known.containers_of(service)]
        return None if interest.all_load else {id[:ID_LENGTH] for id in (*ids, interest.processes)} | interest.kept

    def _link_of(self, node_id: str) -> LinkState | None:
        link = self._store.snapshot.links.get(node_id)
        return link.state if link is not None else None

    async def _read(self, node_id: str) -> None:
        """Reads a node until its program ends. Where it runs none, docker is asked until it does."""
        if await self._by_program(node_id):
            return
        meter, again = Meter("docker"), time.monotonic() + _AGAIN
        async for report in await self._by_docker(node_id):
            self._measured(node_id, meter, report)
            if time.monotonic() > again:
                if await self._by_program(node_id):
                    return
                again = time.monotonic() + _AGAIN

    async def _by_program(self, node_id: str) -> bool:
        """Runs the program on a node until it ends; returns whether it ran there."""
        try:
            async with self._gate:
                session = await self._start(node_id)
            try:
                return bool(await self._listen(node_id, session))
            finally:
                await session.close()
        except Unreachable as error:
            self.traffic.lost(node_id, str(error).rstrip("."))
            return False

    async def _listen(self, node_id: str, session: ExecSession) -> str:
        """Takes reports until the program ends; returns what it was written in, empty where nothing there runs it."""
        await session.write(source())
        telling = asyncio.create_task(self._tell(node_id, session))
        meter, by = Meter(""), ""
        try:
            async for report in _reports(session, lambda: self._wanted.load):
                if report.hello is not None:
                    by = report.hello.by
                    self.traffic.begin(node_id, report.hello)
                    self._traffic_moved()
                    if not by:
                        break
                    meter = Meter(by, report.hello.hidden)
                if report.load is not None:
                    self._measured(node_id, meter, report.load)
                if report.processes is not None:
                    last = self._processes[1] if self._processes is not None else report.processes
                    self._processes = (last, report.processes)
                if report.traffic is not None:
                    self.traffic.take(node_id, report.traffic, time.time())
                    self._traffic_moved()
                del report  # else it stays until the next one
        finally:
            telling.cancel()
        return by

    async def _tell(self, node_id: str, session: ExecSession) -> None:
        """Says what is wanted, at each change and often enough to be known as alive."""
        images, looked_up = "", False
        with contextlib.suppress(BackendError):
            while True:
                told = self._told
                info = self._info(node_id)
                if info is None or not info.containerd_store:
                    images, looked_up = "", False
                elif not looked_up:
                    images, looked_up = await containerd_root(self._cluster.nodes, node_id, info), True
                folder = info.root_dir if info is not None and info.root_dir else "/var/lib/docker"
                await session.write(write_wanted(replace(self._wanted, folder=folder, images=images)) + b"\n")
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(SILENCE / 3):
                        await told.wait()

    async def _by_docker(self, node_id: str) -> AsyncIterator[LoadReport]:
        from backends.watcher.by_docker import reports

        engine, info = await self._cluster.engine_at(node_id), self._info(node_id)
        return reports(
            engine,
            lambda: [
                box
                for box in self._store.snapshot.containers.values()
                if box.node_id == node_id and box.state in RUNNING
            ],
            lambda: self._wanted.load,
            info.memory if info is not None else 0,
            self._shown,
        )

    def _info(self, node_id: str) -> EngineInfo | None:
        """What the engine of a node has told of itself; where it refuses us, the engine that we were started on."""
        snapshot = self._store.snapshot
        return snapshot.engines.get(node_id) or snapshot.engine

    # -- what they read ---------------------------------------------------------------------------------

    def _measured(self, node_id: str, meter: Meter, report: LoadReport) -> None:
        at = time.time()

        def work_out() -> NodeLoad | None:
            found = meter.take(report, at)
            if found is not None:
                own = Load(found.cpu / (found.cores or 1), found.memory_used)
                self.history.add(node_id, {**found.containers, node_id: own}, at)
            return found

        self._put(node_id, work_out)

    def _put(self, node_id: str, load: Callable[[], NodeLoad | None]) -> None:
        self._new.append((node_id, load))
        known = self._store.snapshot.load.get(node_id)
        self._tell_soon(_TOGETHER if known is not None and known.at else _FIRST)

    def _named(self) -> None:
        """Shows the name of an outside address. Called on another thread, maybe after the end."""
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._traffic_moved)

    def _traffic_moved(self) -> None:
        self._moved = True
        self._tell_soon()

    def _tell_soon(self, seconds: float = _TOGETHER) -> None:
        at = self._loop.time() + seconds
        if self._telling is None:
            self._held = self._loop.time() + _HELD
        elif self._telling.when() <= at:
            return
        else:
            self._telling.cancel()
        self._telling = self._loop.call_at(at, self._publish)

    def _publish(self) -> None:
        if self._loop.time() < min(self._quiet, self._held):
            self._telling = self._loop.call_at(min(self._quiet, self._held), self._publish)
            return
        self._telling = None
        moved, self._moved = self._moved, False
        new = {}
        while self._new:  # each report is dropped as soon as it is worked out
            node_id, load = self._new.popleft()
            try:
                found = load()
            except Exception as error:  # as in ``_follow``
                _log.exception("the figures of %s are not understood", node_id[:12])
                found = NodeLoad(problem=f"its answer is not understood: {error}")
            if found is not None:
                new[node_id] = found
        for node_id, found in new.items():
            if not found.at:
                self.history.forget(node_id)  # a graph has no gaps
        if new:
            self._store.measure(new)
        if moved:
            self._store.tell(Changes(traffic=True))


async def _reports(session: ExecSession, pace: Callable[[], float]) -> AsyncIterator[Report]:
    """Lines of the program, decoded; what a login shell says before is not from it. ``pace`` are the seconds between
    two lines that were asked for. Raises ``TimedOut`` when it is silent for long, and ``Unreachable`` where it never
    began."""
    rest, words, every, began = b"", b"", 0.0, False
    while True:
        try:
            async with asyncio.timeout(_PATIENCE + 3 * max(pace(), every)):
                data = await session.read()
        except TimeoutError as error:
            raise TimedOut("the program that reads it does not answer any more") from error
        if not data:
            break
        *lines, rest = (rest + data).split(b"\n")
        if len(rest) > _MOST:
            raise Disconnected("It sends a line without an end.")
        for line in lines:
            if line.startswith(b"{"):
                report, began = read_report(line), True
                every = report.load.every if report.load is not None else every
                yield report
                del report
            elif line.strip():
                words = line
        # Nothing of it stays while the next is waited for: of 10,000 containers it is 5 MB.
        data, line, lines = b"", b"", []
    if words:
        # A login shell that lets nobody in says why.
        raise (Disconnected if began else Unreachable)(words.decode("utf-8", "replace").strip()[:200])
