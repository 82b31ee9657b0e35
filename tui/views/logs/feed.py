"""Streams a log into a buffer, without losing or repeating lines when a connection or node fails.

Service logs normally come through a manager. If the manager stops relaying a node's lines, those lines are read
directly from that node's engine.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import replace

from backends.model import Changes, Key, Kind, Task
from backends.model.api import ENGINE, LogBatch, LogLine, LogOptions
from backends.nodes.cluster_api import Cluster
from backends.util.errors import BackendError, Disconnected, NotFound, TimedOut, Unreachable
from tui.views.logs.buffer import LogBuffer
from tui.views.logs.duplicates import SeenLines
from tui.views.logs.outages import Outages
from tui.views.logs.unreadable import Unreadable, unreadable

#: Initial and maximum retry delay for a lost log stream, in seconds.
FIRST_RETRY, MAX_RETRY = 0.5, 4.0
#: The backlog is complete after this many idle seconds, or, for a log that is never idle, after this many in total.
BACKLOG_IDLE, BACKLOG_TIMEOUT = 0.5, 10.0
#: Seconds over which the rate of log lines is measured.
WINDOW = 2.0
#: A manager relays the logs of all nodes but does not report when one stops: a node that was disconnected for a few
#: seconds sends nothing more to existing followers. Seconds between checks for missing lines, normally and while a node
#: is known to be missing.
CHECK, CHECK_MISSING = 10.0, 3.0
#: Normal duration of a check, and its timeout if a node does not respond, in seconds.
CHECK_DURATION, CHECK_TIMEOUT = 1.0, 5.0
#: Seconds that a line may be in transit.
GRACE = 2.0
#: Seconds of overlap when a log is requested again, since lines from several nodes arrive out of order.
OVERLAP = 1.0
#: Tasks whose newest lines are within this many seconds of each other count as writing concurrently.
CONCURRENT_WINDOW = 10.0


class _BacklogDetector:
    """Guesses from arrival times whether a log stream is still sending old lines (its backlog) or live ones."""

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._started = clock()
        self._last = self._started + BACKLOG_TIMEOUT
        self._over = False

    def __call__(self) -> bool:
        """Records that log lines have just arrived, and returns whether they are history rather than live output.

        Lines count as history until the stream first pauses, or for at most ``BACKLOG_TIMEOUT`` seconds.
        """
        now = self._clock()
        self._over = self._over or now - self._started > BACKLOG_TIMEOUT or now - self._last > BACKLOG_IDLE
        self._last = now
        return not self._over


class LogFeed:
    """Streams the log of a service, task or container into a buffer until it ends or ``stop`` is called.

    ``on_change`` is called after each batch of lines.
    """

    def __init__(
        self,
        cluster: Cluster,
        key: Key,
        options: LogOptions,
        buffer: LogBuffer,
        on_change: Callable[[], None],
        clock: Callable[[], float] = time.monotonic,
        *,
        name: str = "",
        outages: Outages | None = None,
    ) -> None:
        """Prepares to stream the log of the service, task or container ``key`` into ``buffer``.

        Several instances can share one ``buffer``, to show their logs together. Each then needs its own ``name``, which
        prefixes its status messages, as in ``web: …``. They must also share ``outages``, so that an unresponsive node
        is reported only once.
        """
        self._cluster = cluster
        self._key = key
        self._options = options
        self._buffer = buffer
        self._on_change = on_change
        self._clock = clock
        self._name = f"{name}: " if name else ""
        self._outages = outages or Outages(cluster, buffer)
        self._seen = SeenLines()
        self._past = _BacklogDetector(clock)
        self._received = 0
        self._arrivals: deque[tuple[float, int]] = deque(maxlen=64)
        self._tasks: list[asyncio.Task[None]] = []
        self._reading: asyncio.Timeout | None = None
        """Timeout used to interrupt the current read, so that the log is requested again."""
        self._from: float | None = None
        """The time from which to request the log again, to fetch lines that were missed; ``None`` if none were."""
        self._engine_message = ""
        """The last message that the engine itself wrote into the log stream."""
        self._known_ended: frozenset[str] = frozenset()
        """IDs of this log's Swarm tasks that were known to have ended when they were last checked."""
        self._resumed = False
        """True once the log has been requested more than once."""
        self._end_reason = ""
        """Why the log ended. Set once all lines have arrived."""
        self._at_end: int | None = None
        """Number of lines that had been received when the log ended. Further lines mean that the container restarted.
        """
        self.ended = ""
        """Why the log ended, such as ``end of the log``; empty while it is still being followed."""
        self.waiting = True
        """True until the engine has responded."""
        self.lost = False
        """True while the connection is lost."""
        self._unrelayed: dict[str, tuple[float, list[asyncio.Task[None]]]] = {}
        """The nodes whose log lines are not arriving through the manager, by node ID.

        Each value is (when the lines stopped arriving, the asyncio tasks that read from the node directly).
        """
        self.unreadable: Unreadable | None = None
        """Set if the log driver does not support reading."""

    def start(self) -> None:
        work = [self._run()]
        if self._key.kind is not Kind.CONTAINER:
            work.append(self._explain())
            if self._options.follow:
                work.append(self._monitor())
        self._tasks = [asyncio.create_task(job, name=f"log {self._key.id[:12]}") for job in work]

    def stop(self) -> None:
        """Stops reading; safe to call after the log has ended."""
        for task in (*self._tasks, *(reader for _, readers in self._unrelayed.values() for reader in readers)):
            task.cancel()

    @property
    def missing(self) -> Collection[str]:
        """IDs of the nodes whose log lines cannot currently be read."""
        return self._outages.missing.keys()

    @property
    def over(self) -> str:
        """Why the log has ended, such as ``the log ended with its task``; empty if it has not ended.

        For a task's log, this is set as soon as the task ends, while its last lines may still be arriving. The
        attribute ``ended`` is set only after reading has stopped.
        """
        return self.ended or (self._why_over() if self._is_over() else "")

    @property
    def sources(self) -> Collection[str]:
        """IDs of the tasks or containers that have written to this log."""
        return self._seen.newest.keys()

    def rate(self) -> float:
        """Returns the log's lines per second over the last two seconds.

        Lines written before the log was opened do not count.
        """
        now = self._clock()
        return sum(count for at, count in self._arrivals if now - at <= WINDOW) / WINDOW

    # Reading

    async def _run(self) -> None:
        delay = FIRST_RETRY
        options = self._options
        while True:
            before = self._received
            try:
                async with asyncio.timeout(None) as self._reading:
                    await self._read(options)
                if not options.follow:
                    return self._end("end of the log")
                if self._key.kind is Kind.CONTAINER:
                    await self._read_remaining()
                    self._end(self._engine_message or "the log has ended")
                    # The container may be restarted, e.g. with its engine.
                    await self._until(self._is_running)
                else:
                    # A followed log of a service or task never ends by itself, not even on removal.
                    raise Disconnected(self._engine_message or "The engine closed the log stream.")
            except TimeoutError:
                if self._end_reason:
                    return self._end(self._end_reason)
                delay = 0.0
            except (Disconnected, Unreachable, TimedOut) as error:
                self._outages.lost(self, error)
                self.lost = True
                self._on_change()
            except BackendError as error:
                await self._explain()
                why = error.with_hint
                return self._end(self.unreadable.reason if self.unreadable else why, marked=self.unreadable is not None)
            finally:
                self._reading = None
            if self._received > before:
                delay = min(delay, FIRST_RETRY)
            await asyncio.sleep(delay)
            delay = min(max(delay, FIRST_RETRY) * 2, MAX_RETRY)
            options, self._resumed = self._resume_options(), True

    async def _read(self, options: LogOptions) -> None:
        self._engine_message = ""
        async with self._cluster.logs(self._key, options) as batches:
            self._on_connected()
            async for batch in batches:
                self._on_batch(batch)

    def _resume_options(self) -> LogOptions:
        """Returns the options for requesting the log again after an interruption.

        The request starts slightly before the last lines received, so that none are lost.
        """
        newest = self._seen.newest
        if not newest:
            self._from = None
            return self._options
        # Nodes may have different clocks, and the lines of one node may arrive later than those of another.
        since = min(at for at in newest.values() if at > max(newest.values()) - CONCURRENT_WINDOW) - OVERLAP
        if self._from is not None:
            since, self._from = min(since, self._from), None
        if self._options.since is not None:
            since = max(since, self._options.since)
        return replace(self._options, since=since, tail=None)

    def _on_connected(self) -> None:
        self._outages.connected(self)
        self.waiting = self.lost = False
        self.ended = ""
        self._past = _BacklogDetector(self._clock)
        self._on_change()

    def _end(self, why: str, *, marked: bool = False) -> None:
        self._outages.ended(self)
        self.waiting = self.lost = False
        self.ended = why
        if self._at_end != self._received and not marked:
            self._buffer.add_note(f"{self._name}{why}")
        self._at_end = self._received
        self._on_change()

    def _on_batch(self, batch: LogBatch) -> None:
        lines, past = batch.lines, self._past()
        if past and self._resumed:
            # The request overlaps: drop lines older than the first one shown for their source.
            first = self._seen.first
            lines = tuple(line for line in lines if line.time is None or line.time >= first.get(line.source, line.time))
        if any(line.stream == ENGINE for line in lines):
            message = next(line.text for line in reversed(lines) if line.stream == ENGINE)
            self._engine_message = "" if message == "Context canceled." else message  # an engine that is being stopped
            lines = tuple(line for line in lines if line.stream != ENGINE)
        self._store(lines, batch.skipped, past)

    def _store(self, lines: Iterable[LogLine], skipped: int, past: bool) -> None:
        if (until := self._options.until) is not None:  # Docker ignores it for services and tasks
            lines = [line for line in lines if line.time is None or line.time <= until]
        lines = self._seen.new(lines)
        if lines and self._at_end is not None:
            self._at_end = None
            self._buffer.add_note(f"{self._name}restarted")
        self._received += len(lines)
        self._buffer.append(LogBatch(lines, skipped), past=past)
        if past:
            self._outages.fill_gaps(lines)
        newest = max((line.time for line in lines if line.time is not None), default=None)
        if past and newest is not None:
            newest = max(newest, time.time())  # even the last lines of the backlog may be hours old
        fresh = sum(1 for line in lines if line.time is None or newest is None or line.time > newest - WINDOW)
        self._arrivals.append((self._clock(), fresh))
        self._on_change()

    async def _read_remaining(self) -> None:
        """Reads an exited container's remaining output.

        While a log is being followed, Docker often withholds a last line that has no trailing newline.
        """
        with suppress(BackendError):
            async with self._cluster.logs(self._key, replace(self._resume_options(), follow=False)) as batches:
                async for batch in batches:
                    self._on_batch(batch)

    def _is_running(self) -> bool:
        container = self._cluster.snapshot.containers.get(self._key.id)
        return container is not None and container.state == "running"

    async def _until(self, condition: Callable[[], bool], limit: float | None = None) -> None:
        """Waits until ``condition()`` is true, rechecking it whenever tasks or containers change.

        ``limit`` is a timeout in seconds. No error is raised when it expires.
        """
        satisfied = asyncio.Event()

        def changed(changes: Changes) -> None:
            if changes.kinds & {Kind.TASK, Kind.CONTAINER} and condition():
                satisfied.set()

        stop = self._cluster.subscribe(changed)
        try:
            if not condition():
                with suppress(TimeoutError):
                    async with asyncio.timeout(limit):
                        await satisfied.wait()
        finally:
            stop()

    # Monitoring

    async def _monitor(self) -> None:
        """Periodically checks whether the stream has missed log lines, and requests the log again if so."""
        last_ok = self._clock()
        self._known_ended = self._ended()
        self._note_missing(self._down())
        while True:
            # Check as soon as a task ends: engines often withhold its last lines from followers.
            limit = CHECK_MISSING if self._unrelayed or self._is_over() else CHECK
            await self._until(lambda: not self._ended() <= self._known_ended, limit)
            self._known_ended = self._ended()
            if self._reading is None or self.waiting:
                continue
            started, before = self._clock(), dict(self._seen.newest)
            try:
                lines = await self._newest()
            except NotFound:
                return self._finish("it was removed")
            if lines is None or self._reading is None:
                continue  # the connection failed, which ``_run`` handles
            responding = {self._buffer.sources[by] for by, at in self._seen.newest.items() if at > before.get(by, 0.0)}
            responding = (responding - self._unrelayed.keys()) | {line.node_id for line in lines}
            back = self._note_missing((self._writing() | self._down()) - responding)
            late = [] if back else await self._late(lines)
            if not back and not late:
                last_ok = started
                if self._is_over() and not self._has_direct_readers():
                    return self._finish(self._why_over())
                continue
            if not {line.source for line in late} <= self._known_ended:
                self._buffer.add_note("▲ some lines were missing; refetching", "warn")
            # For a task that started since the last good check, request everything.
            new = self._clock() - last_ok + GRACE
            starts = [self._seen.newest.get(line.source, (line.time or 0.0) - new) for line in late]
            self._restart_from(min([*starts, *back]))

    async def _newest(self) -> list[LogLine] | None:
        """Fetches each task's latest log lines, to check whether the live stream missed any.

        After a network partition, a manager may refuse log requests that lack ``--follow``. This request therefore uses
        ``--follow``, and is ended by a timeout. Returns ``None`` if the request fails.
        """
        first: dict[str, LogLine] = {}
        last: dict[str, LogLine] = {}
        loop, writing = asyncio.get_running_loop(), self._writing()
        try:
            async with asyncio.timeout(CHECK_TIMEOUT) as limit:
                async with self._cluster.logs(self._key, replace(self._options, tail=1)) as batches:
                    enough = loop.time() + CHECK_DURATION
                    async for batch in batches:
                        for line in batch.lines:
                            if line.time is not None:
                                first.setdefault(line.source, line)
                                last[line.source] = line
                        if writing <= {line.node_id for line in last.values()}:
                            limit.reschedule(enough)
        except TimeoutError:
            return [*first.values(), *last.values()]
        except NotFound:
            raise
        except BackendError:
            pass
        return None

    def _writing(self) -> set[str]:
        """Returns the IDs of the nodes from which more log lines can be expected.

        A node counts if one of its tasks has already written to this log and has not ended.
        """
        tasks = self._cluster.snapshot.tasks
        return {tasks[by].node_id for by in self._seen.newest if by in tasks and not tasks[by].is_over}

    def _ended(self) -> frozenset[str]:
        """Returns the IDs of the ended tasks of the service whose log is shown.

        For the log of a single task, only that task is considered.
        """
        tasks = self._cluster.snapshot.tasks.values()
        return frozenset(task.id for task in tasks if task.is_over and self._key.id in (task.id, task.service_id))

    def _is_over(self) -> bool:
        """True if the log belongs to a task that has ended."""
        task = self._cluster.snapshot.tasks.get(self._key.id)
        return task is not None and task.is_over

    def _why_over(self) -> str:
        node = self._cluster.snapshot.nodes.get(self._cluster.snapshot.tasks[self._key.id].node_id)
        if node is not None and node.state != "ready" and not self._received:
            return f"{node.name} does not respond: its log is not available"
        return "the log ended with its task"

    # Nodes that the manager cannot reach

    def _tasks_on(self, node_id: str) -> list[Task]:
        """Returns the tasks on a node whose output belongs in this log. Tasks without a container are skipped.

        The log of a whole service also skips tasks that have ended.
        """
        return [
            task
            for task in self._cluster.snapshot.tasks.values()
            if task.node_id == node_id
            and task.container_id
            and (self._key.id == task.id or (self._key.id == task.service_id and not task.is_over))
        ]

    def _down(self) -> set[str]:
        """Returns the IDs of the nodes that are down and have tasks whose output belongs in this log.

        The manager's log stream gives no error for a node that is down. It just waits for that node's log lines.
        """
        nodes = self._cluster.snapshot.nodes.values()
        return {node.id for node in nodes if node.state == "down" and self._tasks_on(node.id)}

    def _note_missing(self, missing: set[str]) -> list[float]:
        """Starts or stops reading logs directly from nodes, as a fallback for reading them through the manager.

        ``missing`` holds the IDs of the nodes whose log lines are not arriving through the manager. Direct reading
        starts for those nodes, and stops for nodes that have recovered. Returns the time at which each recovered node's
        outage began.
        """
        since: list[float] = []
        for node_id in self._unrelayed.keys() - missing:
            at, readers = self._unrelayed.pop(node_id)
            since.append(at)
            for reader in readers:
                reader.cancel()
            self._outages.mark_readable(node_id)
        sources, newest = self._buffer.sources, self._seen.newest
        for node_id in missing - self._unrelayed.keys():
            last = max((at for source, at in newest.items() if sources[source] == node_id), default=None)
            work = [asyncio.create_task(self._read_direct(task, last)) for task in self._tasks_on(node_id)]
            self._unrelayed[node_id] = (time.time() if last is None else last, work)
            if not work:
                self._outages.mark_unreadable(node_id, last)
        if missing or since:
            self._on_change()
        return since

    async def _read_direct(self, task: Task, last: float | None) -> None:
        """Reads a task's log directly from its node. Used when the manager does not pass on that node's log lines.

        ``last`` is the time of the last log line received from that node.
        """
        while True:
            try:
                engine = await self._cluster.engine_at(task.node_id)
                at = self._seen.newest.get(task.id)
                options = self._options if at is None else replace(self._options, since=at - OVERLAP, tail=None)
                async with engine.logs(Key(Kind.CONTAINER, task.container_id), options) as batches:
                    self._outages.mark_readable(task.node_id, direct=True)
                    past = _BacklogDetector(self._clock)
                    async for batch in batches:
                        lines = (
                            LogLine(line.time, line.stream, line.text, task.id, task.node_id, line.nanos)
                            for line in batch.lines
                        )
                        self._store(lines, batch.skipped, past())
                return
            except NotFound:
                return  # its container was removed
            except BackendError:
                self._outages.mark_unreadable(task.node_id, self._seen.newest.get(task.id, last))
                self._on_change()
            await asyncio.sleep(MAX_RETRY)

    def _has_direct_readers(self) -> bool:
        """Returns whether any logs are still being streamed straight from a node, bypassing the swarm manager."""
        return any(
            not reader.done() and node_id not in self.missing
            for node_id, (_, readers) in self._unrelayed.items()
            for reader in readers
        )

    async def _late(self, lines: list[LogLine]) -> list[LogLine]:
        """Waits for the live log stream to catch up, then returns the given lines that it still has not delivered."""
        while True:
            newest = self._seen.newest
            lines = [line for line in lines if line.time and line.time > newest.get(line.source, 0.0)]
            if not lines:
                return []
            before = self._received
            await asyncio.sleep(GRACE)
            lines = [line for line in lines if line.time and line.time > newest.get(line.source, 0.0)]
            # On a slow link, earlier lines may still be arriving.
            passed = max(newest.values(), default=0.0) > max((line.time or 0.0 for line in lines), default=0.0)
            if passed or self._received == before:
                return lines

    def _restart_from(self, since: float) -> None:
        self._from = since - OVERLAP
        self._stop_reading()

    def _finish(self, why: str) -> None:
        self._end_reason = why
        self._stop_reading()

    def _stop_reading(self) -> None:
        if self._reading is not None:
            self._reading.reschedule(asyncio.get_running_loop().time())

    # Log drivers

    async def _explain(self) -> None:
        """Adds a warning to the log view if the log driver does not support reading logs.

        Without the warning, the log would just look empty, because a swarm manager returns no error in this case.
        """
        self.unreadable = await unreadable(self._cluster, self._key)
        if self.unreadable is not None:
            self._buffer.add_note(f"▲ {self._name}{self.unreadable.reason}", "warn")
            self._buffer.add_note(self.unreadable.fix)
            self._on_change()
