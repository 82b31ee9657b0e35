"""Fetches the end of each failed task's log, before Swarm removes its container."""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from collections.abc import Callable, Sequence

from backends.api import ENGINE, LogOptions
from backends.change.spec import as_object, nested
from backends.cluster_api import Cluster
from backends.errors import BackendError
from backends.model import Changes, Key, Kind, LinkState, Task

#: Lines per task, and most characters of a line. A longer line is left out: cutting it could defeat the redaction.
LINES, _MAX_LINE = 30, 4000
#: Seconds for one log, and between two logs.
_TIMEOUT, _PAUSE = 5.0, 0.25
#: Most tasks that wait for their turn; the oldest are dropped.
_MAX_WAITING = 200


class LastLinesFetcher:
    """Passes the task's ID, the lines, and the task's variables and command to ``on_lines``."""

    def __init__(self, cluster: Cluster, on_lines: Callable[[str, Sequence[str], Sequence[str]], None]) -> None:
        self._cluster, self._on_lines = cluster, on_lines
        self._waiting: deque[Task] = deque(maxlen=_MAX_WAITING)
        self._has_work = asyncio.Event()
        self._seen: set[str] = set()
        self.on_changes(Changes(frozenset(task.key for task in cluster.snapshot.tasks.values())))

    def on_changes(self, changes: Changes) -> None:
        snapshot = self._cluster.snapshot
        for kind, id in changes.keys:
            if kind is Kind.TASK:
                if (task := snapshot.tasks.get(id)) is None:
                    self._seen.discard(id)
                elif task.state == "failed" and task.container_id and id not in self._seen:
                    self._seen.add(id)
                    self._waiting.append(task)
                    self._has_work.set()

    async def run(self) -> None:
        while True:
            await self._has_work.wait()
            task = self._waiting.pop()
            if not self._waiting:
                self._has_work.clear()
            environment = await self._environment(task)
            if environment is not None and (lines := await self._fetch(task)) is not None:
                self._on_lines(task.id, lines, environment)
            await asyncio.sleep(_PAUSE)

    async def _environment(self, task: Task) -> list[str] | None:
        """Reads the task's own spec, since its service may have changed or gone. Without it, no log can be redacted."""
        with contextlib.suppress(BackendError, TimeoutError):
            async with asyncio.timeout(_TIMEOUT):
                if spec := as_object(nested(await self._cluster.inspect(task.key), "Spec", "ContainerSpec")):
                    return [str(text) for name in ("Env", "Command", "Args") for text in spec.get(name) or ()]
        return None

    async def _fetch(self, task: Task) -> Sequence[str] | None:
        """Reads from the task's node if it is connected, else through the manager. ``None`` if that fails."""
        snapshot = self._cluster.snapshot
        link = snapshot.links.get(task.node_id, snapshot.link)
        is_direct = task.container_id in snapshot.containers and link.state is LinkState.LIVE
        if not is_direct and task.node_id in snapshot.nodes and snapshot.nodes[task.node_id].state == "down":
            return None  # the manager would wait for the node, and so would the other tasks
        key = Key(Kind.CONTAINER, task.container_id) if is_direct else task.key
        lines: deque[str] = deque(maxlen=LINES)
        is_complete = False
        with contextlib.suppress(BackendError, TimeoutError):
            async with asyncio.timeout(_TIMEOUT), self._cluster.logs(key, LogOptions(False, LINES)) as batches:
                is_complete = True
                async for batch in batches:
                    is_complete &= all(line.stream != ENGINE for line in batch.lines)
                    texts = (line.text for line in batch.lines if line.stream != ENGINE)
                    lines.extend(text if len(text) <= _MAX_LINE else f"[{len(text)} characters]" for text in texts)
            if is_complete:
                return list(lines)
        return list(lines) or None
