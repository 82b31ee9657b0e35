"""Fetches the last log lines of failed tasks, once per task."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, suppress
from functools import partial
from types import MappingProxyType

from backends.model import Key, Kind, Task
from backends.model.api import ENGINE, LogBatch, LogOptions
from backends.nodes.cluster_api import Cluster
from backends.util.errors import BackendError, NotFound
from backends.util.escapes import last_state, strip
from tui.text.span import plain
from tui.views.details.errors import LOG_LINES
from tui.views.logs.fields import readable
from tui.views.logs.unreadable import unreadable
from tui.views.render import LastLogLines

#: Read timeout in seconds, and the maximum number of cached logs.
READ_TIMEOUT, MAX_CACHED = 8.0, 200
#: Maximum characters per line.
MAX_LENGTH = 2_000
_OPTIONS = LogOptions(follow=False, tail=LOG_LINES)


class LastLinesReader:
    """Fetches the last log lines of tasks in the background, and caches them by task ID."""

    def __init__(
        self,
        cluster: Cluster,
        on_loaded: Callable[[Task], None],
        fetch: Callable[[Task], Awaitable[LastLogLines]] | None = None,
    ) -> None:
        """``on_loaded`` is called with a swarm task once that task's last log lines have been fetched.

        ``fetch``, if given, supplies the lines instead of the Docker API, for example from a recording.
        """
        self._fetch, self._on_loaded = fetch or partial(fetch_last_lines, cluster), on_loaded
        self.by_task: Mapping[str, LastLogLines] = MappingProxyType({})
        """Last log lines by task ID; the mapping is replaced on each update."""
        self._running: set[asyncio.Task[None]] = set()

    def stop(self) -> None:
        """Cancels pending reads."""
        for task in self._running:
            task.cancel()

    def request(self, task: Task) -> None:
        """Starts fetching a task's last log lines, unless already requested."""
        if task.id not in self.by_task:
            self._store(task, LastLogLines(loading=True))
            work = asyncio.create_task(self._read(task), name="last log lines")
            self._running.add(work)
            work.add_done_callback(self._running.discard)

    def _store(self, task: Task, tail: LastLogLines) -> None:
        cached = {} if len(self.by_task) > MAX_CACHED else self.by_task
        self.by_task = MappingProxyType({**cached, task.id: tail})

    async def _read(self, task: Task) -> None:
        self._store(task, await self._fetch(task))
        self._on_loaded(task)


async def fetch_last_lines(cluster: Cluster, task: Task) -> LastLogLines:
    """Fetches a task's last log lines from a manager or, failing that, from the engine on the task's node.

    If that engine reports that the container was removed, the result's ``problem`` says so.
    """
    snapshot = cluster.snapshot
    node = snapshot.nodes.get(task.node_id)
    tail = LastLogLines()
    if node is None or node.state != "down":  # a manager would hang waiting for a down node
        with suppress(NotFound):  # Swarm has dropped the task; its container may remain
            tail = await _read_tail(cluster.logs(task.key, _OPTIONS))
    if tail.lines:
        return tail
    try:
        async with asyncio.timeout(READ_TIMEOUT):
            engine = await cluster.engine_at(task.node_id)
        tail = await _read_tail(engine.logs(Key(Kind.CONTAINER, task.container_id), _OPTIONS))
    except NotFound:
        where = snapshot.node_name(task.node_id)
        return LastLogLines(problem=f"its container was removed from {where}, and its log with it")
    except (BackendError, TimeoutError) as error:
        if node is not None and node.state == "down":
            return LastLogLines(problem=f"{node.name} does not respond: {error}".removesuffix(": "))
    if not tail.lines and not tail.problem:
        why = await unreadable(cluster, task.key)
        return LastLogLines(problem=why.reason if why else "")
    return tail


async def recorded_lines(read: Awaitable[Sequence[str] | None]) -> LastLogLines:
    """Awaits a task's last log lines from a recording, and formats them for display.

    If the lines are unavailable, the result's ``problem`` says why.
    """
    try:
        lines = await read
    except BackendError as error:
        return LastLogLines(problem=f"its log cannot be read: {error}")
    if lines is None:
        return LastLogLines(problem="its log was not recorded")
    return LastLogLines(tuple(map(_shown, lines[-LOG_LINES:])))


async def _read_tail(log: AbstractAsyncContextManager[AsyncIterator[LogBatch]]) -> LastLogLines:
    """Collects the last lines of a log stream. Raises ``NotFound`` if the container no longer exists."""
    lines: deque[str] = deque(maxlen=LOG_LINES)
    engine_messages: deque[str] = deque(maxlen=LOG_LINES)
    problem = ""
    try:
        async with asyncio.timeout(READ_TIMEOUT), log as batches:
            async for batch in batches:
                lines += [line.text for line in batch.lines if line.stream != ENGINE]
                engine_messages += [line.text for line in batch.lines if line.stream == ENGINE]
    except TimeoutError:
        problem = "timed out reading its log"
    except NotFound:
        raise
    except BackendError as error:
        problem = f"its log cannot be read: {error}"
    return LastLogLines(tuple(map(_shown, lines)), "" if lines else problem or _shown(" ".join(engine_messages)))


def _shown(text: str) -> str:
    text = last_state(text)
    text = plain(fields) if (fields := readable(text)) else strip(text)
    return text if len(text) <= MAX_LENGTH else f"{text[:MAX_LENGTH]} [truncated; see the full log]"
