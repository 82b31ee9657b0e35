"""The docker stats fallback limits its request rate, however many containers there are."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from typing import Any, cast

import pytest

from backends.model import Container
from backends.model.node_reports import LoadReport
from backends.nodes.metrics.by_docker import READ_ALL_LIMIT, reports
from backends.nodes.metrics.meter import Meter


class Node:
    """An engine whose containers take half a core each. Sleeping takes no time."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, count: int, shown: set[str] | None) -> None:
        self.now, self.requests, self.shown = 1.0, 0, shown
        monkeypatch.setattr(asyncio.get_running_loop(), "time", lambda: self.now)
        monkeypatch.setattr(asyncio, "sleep", self.sleep)
        containers = [Container(id=f"c{n}") for n in range(count)]
        self.reports: AsyncIterator[LoadReport] = reports(
            cast(Any, self), lambda: containers, lambda: 2.0, 0, lambda: self.shown
        )

    async def sleep(self, seconds: float) -> None:
        self.now += seconds

    async def call(self, *_: object, **__: object) -> object:
        self.requests += 1
        return {"cpu_stats": {"cpu_usage": {"total_usage": self.now * 5e8}}}


async def test_visible_containers_are_read_first_and_others_in_rotation(monkeypatch: pytest.MonkeyPatch) -> None:
    node, meter = Node(monkeypatch, 1000, {"c900"}), Meter("docker")
    loads = [meter.update(await anext(node.reports), node.now) for _ in range(10)]
    assert node.requests <= 22 + 2 * node.now
    assert loads[-1] is not None
    assert {id: one.cpu for id, one in loads[-1].containers.items()} == {f"c{n}": 50.0 for n in (900, *range(50))}
    # WHEN another one comes on screen THEN it does not wait for the next round
    node.shown, before = {"c901"}, node.now
    assert "c901" in (await anext(node.reports)).changed
    assert node.now - before == 2.0


async def test_script_reads_all_containers(monkeypatch: pytest.MonkeyPatch) -> None:
    assert len((await anext(Node(monkeypatch, READ_ALL_LIMIT + 1, None).reports)).changed) == READ_ALL_LIMIT + 1
