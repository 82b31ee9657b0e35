"""When the background diagnosis runs."""

import asyncio
import time
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from backends.cluster.causes import CauseReader
from backends.model import Link, LinkState
from tests.unit.backends.diagnosis.why.cases import NOW, case_of


def snapshot(**fields):
    return case_of(snapshot={"link": Link(endpoint="", state=LinkState.LIVE)}, **fields).snapshot


@pytest.mark.parametrize(
    ("change", "later", "is_due"),
    [
        ({"task": {"id": "t3", "node_id": "n0"}}, 5, False),
        ({"error": "No such image"}, 5, True),
        ({"version": 2}, 5, True),
        ({}, 70, True),
        ({"error": "", "task": {"state": "running", "desired_state": "running"}, "running": 1}, 70, False),
    ],
)
def test_a_restart_alone_does_not_repeat_the_diagnosis(change, later, is_due) -> None:
    cluster = SimpleNamespace(snapshot=snapshot())
    reader = CauseReader(cluster, tuple)
    assert reader.take_due(NOW) == ["s1"]
    cluster.snapshot = snapshot(**change)
    assert bool(reader.take_due(NOW + later)) is is_due


async def test_a_task_that_becomes_stuck_without_any_change_is_diagnosed(monkeypatch) -> None:
    monkeypatch.setattr("backends.cluster.causes.PAUSE", 0)
    new = snapshot(error="", task={"state": "new", "desired_state": "running", "created": NOW, "since": NOW})
    explained, shift = asyncio.Event(), NOW + 4.8 - time.monotonic()
    explain = AsyncMock(side_effect=lambda *_, **__: explained.set())
    cluster = Mock(snapshot=new, explain=explain, clock=lambda: time.monotonic() + shift)
    running = asyncio.create_task(CauseReader(cluster).run())
    await asyncio.wait_for(explained.wait(), 10)
    running.cancel()
    cluster.explain.assert_awaited_with(["s1"], connects=False)


async def test_the_time_is_the_clusters(monkeypatch) -> None:
    monkeypatch.setattr("backends.cluster.causes.PAUSE", 0)
    reader = CauseReader(Mock(clock=lambda: NOW))
    reader.take_due = Mock(side_effect=EOFError)
    with pytest.raises(EOFError):
        await reader.run()
    reader.take_due.assert_called_once_with(NOW)
