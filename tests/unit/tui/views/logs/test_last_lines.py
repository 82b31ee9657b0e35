"""Fetching the last log lines of a failed task, from a manager or from its node."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import cast

import msgspec
import pytest

from backends.model import Key, Kind, Node, Snapshot, Task
from backends.model.api import Engine, LogBatch, LogLine, LogOptions
from backends.nodes.cluster_api import Cluster
from backends.util.errors import NotFound, Unreachable
from tests.unit.tui.actions.support import by_id
from tui.views.logs.last_lines import fetch_last_lines
from tui.views.render import LastLogLines

TASK = Task(id="t", service_id="s", node_id="w", slot=1, state="failed", container_id="c")


class Swarm:
    """A manager and the engine of a node, each with the lines that it has, or with an error."""

    def __init__(self, state: str, managers: list[str], own: list[str] | Exception) -> None:
        self.snapshot = Snapshot(nodes=by_id(Node(id="w", hostname="worker-1", state=state)), tasks=by_id(TASK))
        self._lines = {Kind.TASK: managers, Kind.CONTAINER: own}
        self.requested: list[Kind] = []

    async def engine_at(self, node_id: str) -> Engine:
        assert node_id == "w"
        return cast(Engine, self)

    async def inspect(self, key: Key) -> dict[str, str]:
        return {}

    @asynccontextmanager
    async def logs(self, key: Key, options: LogOptions) -> AsyncIterator[AsyncIterator[LogBatch]]:
        self.requested.append(key.kind)
        lines = self._lines[key.kind]
        if isinstance(lines, Exception):
            raise lines

        async def batches() -> AsyncIterator[LogBatch]:
            yield LogBatch(tuple(LogLine(1.0, "stderr", text) for text in lines))

        yield batches()


@pytest.mark.parametrize(
    ("state", "managers", "own", "expected", "requested"),
    [
        ("ready", ['{"level":"fatal","msg":"no db"}'], [], LastLogLines(("FATAL no db",)), [Kind.TASK]),
        ("ready", [], ["only here"], LastLogLines(("only here",)), [Kind.TASK, Kind.CONTAINER]),
        ("ready", NotFound("No task.", status=404), ["left"], LastLogLines(("left",)), [Kind.TASK, Kind.CONTAINER]),
        # A manager would hang waiting for a node that is down.
        ("down", ["never asked"], ["only here"], LastLogLines(("only here",)), [Kind.CONTAINER]),
        (
            "ready",
            [],
            NotFound("No such container.", status=404),
            LastLogLines(problem="its container was removed from worker-1, and its log with it"),
            [Kind.TASK, Kind.CONTAINER],
        ),
        (
            "down",
            [],
            Unreachable("no route to host"),
            LastLogLines(problem="its log cannot be read: no route to host"),
            [Kind.CONTAINER],
        ),
        ("ready", [], [], LastLogLines(), [Kind.TASK, Kind.CONTAINER]),
    ],
)
async def test_last_lines_come_from_manager_or_node(
    state: str, managers: list[str], own: list[str] | Exception, expected: LastLogLines, requested: list[Kind]
) -> None:
    swarm = Swarm(state, managers, own)
    assert await fetch_last_lines(cast(Cluster, swarm), TASK) == expected
    assert swarm.requested == requested


async def test_only_the_last_lines_are_kept() -> None:
    swarm = Swarm("ready", [str(number) for number in range(100)], [])
    result = await fetch_last_lines(cast(Cluster, swarm), msgspec.structs.replace(TASK))
    assert result.lines == tuple(str(number) for number in range(80, 100))
