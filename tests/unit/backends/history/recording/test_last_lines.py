"""The logs of failed tasks are stored only together with the secrets that they may contain."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from types import SimpleNamespace
from typing import Any

from backends.history.recording.last_lines import LastLinesFetcher
from backends.model import Key, Service, Task
from backends.util.errors import NotFound
from tests.unit.backends.history.recording.support import state


class FailedTasks:
    """A service whose password has been changed. Swarm has removed the task ``gone`` since it was listed."""

    def __init__(self) -> None:
        tasks = {id: Task(id=id, service_id="s1", state="failed", container_id="c") for id in ("old", "gone")}
        self.snapshot = state(tasks=tasks, services={"s1": Service(id="s1", env=("PASSWORD=current",))})
        self.inspected: set[str] = set()

    async def inspect(self, key: Key) -> Any:
        self.inspected.add(key.id)
        if key.id == "gone":
            raise NotFound("No such task.", status=404)
        return {"Spec": {"ContainerSpec": {"Env": ["PASSWORD=earlier"], "Args": ["--token=t"]}}}

    @contextlib.asynccontextmanager
    async def logs(self, *_: object) -> AsyncIterator[Any]:
        async def batches() -> AsyncIterator[Any]:
            yield SimpleNamespace(lines=[SimpleNamespace(stream="stdout", text="denied: earlier")])

        yield batches()


async def test_a_log_comes_with_its_tasks_own_environment_or_not_at_all() -> None:
    cluster, stored = FailedTasks(), []
    fetching = asyncio.create_task(LastLinesFetcher(cluster, lambda *log: stored.append(log)).run())

    async with asyncio.timeout(60):
        while len(cluster.inspected) < 2 and not fetching.done():
            await asyncio.sleep(0.01)
    fetching.cancel()

    assert stored == [("old", ["denied: earlier"], ["PASSWORD=earlier", "--token=t"])]
