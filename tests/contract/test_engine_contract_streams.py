"""Contract of every engine: events and logs."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

import pytest

from backends.model import Key, Kind, Service, Task
from backends.model.api import ENGINE, Engine, LogLine, LogOptions
from backends.util.errors import NotFound
from tests.contract.conftest import Target
from tests.contract.support import NOWHERE, gather_events, run


async def test_event_is_streamed_and_replayed(target: Target) -> None:
    container_id = await target.with_shell()
    # GIVEN a listener
    ready = asyncio.Event()
    listening = asyncio.create_task(gather_events(target.engine, None, "exec_start", ready))
    await ready.wait()
    # WHEN something happens
    await run(target.engine, container_id, "true")
    seen = await listening
    # THEN it is delivered, with its node
    event = next(e for e in seen if e.action.startswith("exec_start"))
    assert (event.type, event.id) == ("container", container_id)
    assert event.node_id == (await target.engine.info()).swarm.node_id
    # AND replayed to a stream that starts before it
    again = await gather_events(target.engine, event.time - 0.001, "exec_start", asyncio.Event())
    assert event.time_nano in {e.time_nano for e in again}


async def test_concurrent_streams_can_be_cancelled(target: Target) -> None:
    async with asyncio.timeout(60):
        for _ in range(3):
            readies = [asyncio.Event() for _ in range(8)]
            tasks = [asyncio.create_task(gather_events(target.engine, None, "never", ready)) for ready in readies]
            await asyncio.gather(*(ready.wait() for ready in readies))
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        # and the engine still responds
        await target.engine.info()


async def lines_of(engine: Engine, key: Key, options: LogOptions, enough: int = 10_000) -> list[LogLine]:
    lines: list[LogLine] = []
    async with asyncio.timeout(60), engine.logs(key, options) as batches:
        async for batch in batches:
            lines += [line for line in batch.lines if line.stream != ENGINE]
            if len(lines) >= enough:
                break
    return lines


async def find_logging_service(target: Target) -> tuple[Service, Sequence[LogLine]]:
    for service in await target.engine.list(Kind.SERVICE):
        assert isinstance(service, Service)
        if service.running:
            lines = await lines_of(target.engine, service.key, LogOptions(follow=False, tail=20))
            if lines:
                return service, lines
    raise AssertionError("no service has a log")


async def test_service_log_lines_carry_task_and_node(target: Target) -> None:
    # Listed before and after: the swarm may delete an old task, or start a new one, while the log is read.
    before = await target.engine.list(Kind.TASK)
    service, lines = await find_logging_service(target)
    listed = [*before, *await target.engine.list(Kind.TASK)]
    tasks = [t for t in listed if isinstance(t, Task) and t.service_id == service.id]
    assert {line.source for line in lines} <= {task.id for task in tasks}
    assert {line.node_id for line in lines} <= {task.node_id for task in tasks}
    assert all(line.time is not None and "\n" not in line.text for line in lines)
    assert not any("com.docker.swarm" in line.text for line in lines)


async def test_task_log_has_only_its_own_lines(target: Target) -> None:
    _, lines = await find_logging_service(target)
    key = Key(Kind.TASK, lines[0].source)
    task_lines = await lines_of(target.engine, key, LogOptions(follow=False, tail=5))
    assert {line.source for line in task_lines} == {key.id}


async def test_followed_container_log_stays_open(target: Target) -> None:
    _, lines = await find_logging_service(target)
    task = next(t for t in await target.engine.list(Kind.TASK) if isinstance(t, Task) and t.id == lines[0].source)
    local = [c for c in await target.running() if c.task_id == task.id] or await target.running()
    async with target.engine.logs(local[0].key, LogOptions(follow=True, tail=1)) as batches:
        reading = asyncio.ensure_future(anext(batches))
        done, _ = await asyncio.wait([reading], timeout=0.5)
        assert not done or reading.exception() is None
        reading.cancel()


async def test_log_of_missing_container_raises_not_found(target: Target) -> None:
    with pytest.raises(NotFound):
        await lines_of(target.engine, Key(Kind.CONTAINER, NOWHERE), LogOptions())
