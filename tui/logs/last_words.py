"""Reads the ends of logs of failed tasks, each once."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import AbstractAsyncContextManager
from types import MappingProxyType

from backends.api import ENGINE, Cluster, LogBatch, LogOptions
from backends.errors import BackendError, NotFound
from backends.model import Key, Kind, Task
from tui.details.errors import LOG_LINES, LastWords
from tui.logs.ansi import last_state, strip
from tui.logs.fields import readable
from tui.logs.unreadable import unreadable
from tui.text.span import plain

#: Seconds that the end of a log is waited for, and logs that are remembered.
READ, KEPT = 8.0, 200
#: Most characters of each line.
MAX_LENGTH = 2_000
_OPTIONS = LogOptions(follow=False, tail=LOG_LINES)


class LastWordsReader:
    """Belongs to one connection."""

    def __init__(self, cluster: Cluster, told: Callable[[Task], None]) -> None:
        """``told`` is called with a task whose last words have come."""
        self._cluster, self._told = cluster, told
        self.found: Mapping[str, LastWords] = MappingProxyType({})
        """Ends of logs, by task; replaced when one comes."""
        self._running: set[asyncio.Task[None]] = set()

    def stop(self) -> None:
        """Nobody waits for it any more."""
        for task in self._running:
            task.cancel()

    def want(self, task: Task) -> None:
        """Asks for the end of a task's log unless that was done."""
        if task.id not in self.found:
            self._keep(task, LastWords(waiting=True))
            work = asyncio.create_task(self._read(task), name="last words")
            self._running.add(work)
            work.add_done_callback(self._running.discard)

    def _keep(self, task: Task, words: LastWords) -> None:
        kept = {} if len(self.found) > KEPT else self.found
        self.found = MappingProxyType({**kept, task.id: words})

    async def _read(self, task: Task) -> None:
        self._keep(task, await last_words(self._cluster, task))
        self._told(task)


async def last_words(cluster: Cluster, task: Task) -> LastWords:
    """The end of a task's log: of the managers, else of its node's own engine, which also knows whether its container
    is still there."""
    snapshot = cluster.snapshot
    node = snapshot.nodes.get(task.node_id)
    found = LastWords()
    if node is None or node.state != "down":  # a manager waits for such a node in silence
        found = await _end(cluster.logs(task.key, _OPTIONS))
    if found.lines:
        return found
    try:
        async with asyncio.timeout(READ):
            engine = await cluster.engine_at(task.node_id)
        found = await _end(engine.logs(Key(Kind.CONTAINER, task.container_id), _OPTIONS))
    except NotFound:
        where = snapshot.node_name(task.node_id)
        return LastWords(problem=f"its container was removed from {where}, and its log with it")
    except (BackendError, TimeoutError) as error:
        if node is not None and node.state == "down":
            return LastWords(problem=f"{node.name} does not answer: {error}".removesuffix(": "))
    if not found.lines and not found.problem:
        why = await unreadable(cluster, task.key)
        return LastWords(problem=why.why if why else "")
    return found


async def _end(log: AbstractAsyncContextManager[AsyncIterator[LogBatch]]) -> LastWords:
    """Raises ``NotFound`` where it is gone."""
    lines: deque[str] = deque(maxlen=LOG_LINES)
    said: deque[str] = deque(maxlen=LOG_LINES)
    problem = ""
    try:
        async with asyncio.timeout(READ), log as batches:
            async for batch in batches:
                lines += [one.text for one in batch.lines if one.stream != ENGINE]
                said += [one.text for one in batch.lines if one.stream == ENGINE]
    except TimeoutError:
        problem = "timeout while reading its log"
    except NotFound:
        raise
    except BackendError as error:
        problem = f"its log cannot be read: {error}"
    return LastWords(tuple(map(_shown, lines)), "" if lines else problem or _shown(" ".join(said)))


def _shown(text: str) -> str:
    text = last_state(text)
    text = plain(fields) if (fields := readable(text)) else strip(text)
    return text if len(text) <= MAX_LENGTH else f"{text[:MAX_LENGTH]} [line cut; the log has more]"
