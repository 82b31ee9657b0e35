"""A steady stream of events is applied in fewer batches; bursts and single events are not delayed."""

from __future__ import annotations

import asyncio

import pytest

from backends.model import Changes, Event
from backends.state.feed.listening import BATCH, LARGE_BATCH, STEADY_BATCH
from tests.unit.backends.cluster.scripted import ManualClock, ScriptedEngine, populate, running


async def send(engine: ScriptedEngine, stream: asyncio.Queue[list[Event]], size: int, turns: int, step: float) -> None:
    """Sends ``size`` events every ``step`` seconds. As in a real stream, all that wait form one batch."""
    for _ in range(turns):
        batch = [] if stream.empty() else stream.get_nowait()
        stream.put_nowait(batch + [engine.event("container", f"exec_start: {n}", "c0") for n in range(size)])
        await engine.clock.advance(step)


@pytest.mark.parametrize(("size", "batches"), [(2, range(55, 61)), (6, range(10, 14)), (10, range(10, 14))])
async def test_only_a_fast_steady_stream_is_applied_three_times_a_second(size: int, batches: range) -> None:
    engine = ScriptedEngine(ManualClock())
    populate(engine)
    async with running(engine) as cluster:
        # GIVEN 33, 100 or 167 events a second for some time
        (stream,), engine.streams = engine.streams, []
        await send(engine, stream, size, 60, 0.06)
        changes: list[Changes] = []
        cluster.subscribe(changes.append)
        # WHEN they go on for 3.6 seconds
        await send(engine, stream, size, 60, 0.06)
        # THEN the faster ones come in few batches, and none is lost
        assert sum(change.events > 0 for change in changes) in batches
        await engine.clock.advance(2 * STEADY_BATCH)
        assert cluster.events.total == 120 * size
        # AND after a pause, each event is applied at once
        await engine.clock.advance(1.0)
        for number in (1, 2, 3):
            await send(engine, stream, 1, 1, BATCH + 0.01)
            assert cluster.events.total == 120 * size + number


async def test_a_burst_does_not_delay_the_next_event() -> None:
    engine = ScriptedEngine(ManualClock())
    populate(engine)
    async with running(engine) as cluster:
        (stream,), engine.streams = engine.streams, []
        await engine.clock.advance(5.0)
        await send(engine, stream, 500, 1, LARGE_BATCH + 0.01)
        await send(engine, stream, 1, 1, 0.001)
        assert cluster.events.total == 501
