"""Fetches the end of each failed task's log, before Swarm removes its container."""

from __future__ import annotations

import asyncio
import contextlib
from collections import deque
from collections.abc import Callable, Sequence

from backends.api import ENGINE, LogOptions
from backends.cluster_api import Cluster
from backends.errors import BackendError
from backends.model import Changes, Key, Kind, LinkState, Task

#: Lines per task, and most characters of a line. A longer line is left out: cutting it could defeat the redaction.
LINES, _MAX_LINE = 30, 4000
#: Seconds for one log, and between two logs.
_TIMEOUT, _PAUSE = 5.0, 0.25
#: Most tasks that wait for their turn; the oldest are dropped.
_MAX_WAITING = 200
#: Environments kept per service. A task often fails under a spec that is rolled back at once.
_ENVIRONMENTS = 3


class LastLinesFetcher:
    """Passes the task's ID, the lines, and the variables and commands of its service's recent specs to ``on_lines``."""

    def __init__(self, cluster: Cluster, on_lines: Callable[[str, Sequence[str], Sequence[str]], None]) -> None:
        self._cluster, self._on_lines = cluster, on_lines
        self._waiting: deque[Task] = deque(maxlen=_MAX_WAITING)
        self._has_work = asyncio.Event()
        self._seen: set[str] = set()
        self._environments: dict[str, deque[tuple[str, ...]]] = {}
        snapshot = cluster.snapshot
        keys = [Key(Kind.SERVICE, id) for id in snapshot.services] + [Key(Kind.TASK, id) for id in snapshot.tasks]
        self.on_changes(Changes(frozenset(keys)))

    def on_changes(self, changes: Changes) -> None:
        snapshot = self._cluster.snapshot
        for kind, id in changes.keys:
            if kind is Kind.SERVICE:
                if (service := snapshot.services.get(id)) is None:
                    self._environments.pop(id, None)
                    continue
                environment = (*service.env, *service.command, *service.args)
                if environment not in self._environments.setdefault(id, deque(maxlen=_ENVIRONMENTS)):
                    self._environments[id].append(environment)
            elif kind is Kind.TASK:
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
            environment = [variable for env in self._environments.get(task.service_id, ()) for variable in env]
            if (lines := await self._fetch(task)) is not None:
                self._on_lines(task.id, lines, environment)
            await asyncio.sleep(_PAUSE)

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
