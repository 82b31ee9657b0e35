"""Blocking calls on daemon threads."""

from __future__ import annotations

import asyncio
import threading
import time
from collections.abc import Iterator

import pytest

from backends.engine import pool as pools
from backends.engine.counter import Counter
from backends.engine.limits import Timeouts
from backends.engine.pool import CallPool
from backends.engine.threads import ThreadPool
from backends.util.errors import Disconnected, TimedOut
from tests.unit.backends.engine.engine_double import Exchange, engine_double


@pytest.fixture
def pool() -> Iterator[CallPool]:
    call_pool = CallPool(2, ThreadPool("test", idle=0.05))
    yield call_pool
    call_pool.close()


@pytest.fixture
def gate() -> Iterator[threading.Event]:
    """Holds threads until the test is over."""
    event = threading.Event()
    yield event
    event.set()


async def test_result_is_returned(pool: CallPool) -> None:
    assert await pool.run(lambda left: left <= 5, 5, "x") is True


async def test_exception_is_propagated(pool: CallPool) -> None:
    def fail(left: float) -> None:
        raise Disconnected("gone")

    with pytest.raises(Disconnected, match="gone"):
        await pool.run(fail, 5, "x")


async def test_hanging_call_times_out(pool: CallPool, gate: threading.Event, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pools, "_GRACE", 0.0)
    with pytest.raises(TimedOut, match=r"did not respond to GET /x within 0\.1 s"):
        await pool.run(lambda left: gate.wait(), 0.1, "GET /x")


async def test_call_queued_behind_hanging_calls_times_out(
    pool: CallPool, gate: threading.Event, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pools, "_GRACE", 0.0)
    hanging = [asyncio.create_task(pool.run(lambda left: gate.wait(), 30, "x")) for _ in range(2)]
    await asyncio.sleep(0)  # both are in the queue before the third
    with pytest.raises(TimedOut):
        await pool.run(lambda left: None, 0.1, "y")
    for task in hanging:
        task.cancel()
    await asyncio.gather(*hanging, return_exceptions=True)


async def test_cancellation_is_immediate(pool: CallPool, gate: threading.Event) -> None:
    task = asyncio.create_task(pool.run(lambda left: gate.wait(), 30, "x"))
    await asyncio.sleep(0)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task


async def test_concurrency_is_limited_and_threads_are_daemons(pool: CallPool) -> None:
    running, concurrency = set[int](), list[int]()

    def call(left: float) -> bool:
        running.add(threading.get_ident())
        concurrency.append(len(running))
        threading.Event().wait(0.002)
        running.discard(threading.get_ident())
        return threading.current_thread().daemon

    assert all(await asyncio.gather(*(pool.run(call, 5, "x") for _ in range(20))))
    assert 1 <= max(concurrency) <= 2


async def test_hanging_engine_does_not_block_other_engines(gate: threading.Event) -> None:
    # GIVEN two engines that share a thread pool, one of which never responds
    threads = ThreadPool("shared", idle=0.05)
    dead, alive = CallPool(2, threads), CallPool(2, threads)
    hanging = [asyncio.create_task(dead.run(lambda left: gate.wait(), 30, "x")) for _ in range(8)]
    await asyncio.sleep(0)
    # THEN calls to the other still run
    assert await alive.run(lambda left: "here", 5, "y") == "here"
    for task in hanging:
        task.cancel()
    await asyncio.gather(*hanging, return_exceptions=True)


async def test_idle_threads_exit() -> None:
    threads = ThreadPool("passing", idle=0.05)
    pool = CallPool(4, threads)
    await asyncio.gather(*(pool.run(lambda left: None, 5, "x") for _ in range(8)))
    async with asyncio.timeout(60):
        while any(thread.name.startswith("passing-") for thread in threading.enumerate()):
            await asyncio.sleep(0.01)
    assert await pool.run(lambda left: "again", 5, "x") == "again"


async def test_closed_pool_raises_disconnected(pool: CallPool) -> None:
    pool.close()
    with pytest.raises(Disconnected):
        await pool.run(lambda left: None, 5, "x")


async def test_transfer_time_does_not_count_towards_the_timeout() -> None:
    # GIVEN an engine that is continuously sending responses
    pool = CallPool(1, ThreadPool("slow", idle=0.05), excluded_time=time.monotonic)
    # WHEN a call exceeds its timeout THEN it still completes
    assert await pool.run(lambda left: threading.Event().wait(0.2), 0.01, "x") is False
    pool.close()


@pytest.mark.parametrize("method", ["GET", "POST"])
async def test_request_timeout_is_extended_during_transfers(monkeypatch: pytest.MonkeyPatch, method: str) -> None:
    async def late(exchange: Exchange) -> None:
        await asyncio.sleep(0.2)
        await exchange.reply("late")

    monkeypatch.setattr(Counter, "arriving", property(lambda _: time.monotonic()))
    # GIVEN a timeout that expires long before the response arrives
    async with engine_double() as double, double.engine(Timeouts(read=0.01, write=0.01)) as engine:
        double.on(f"{method} /late", late)
        parts = engine.request_stats.parts
        # THEN the response is read
        assert await engine.call(method, "/late") == "late"
        assert engine.request_stats.parts == parts + 1


def test_transfer_time_excludes_overlaps_and_engine_delays(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    counter, now = Counter(), [100.0]
    monkeypatch.setattr("backends.engine.counter.time.monotonic", lambda: now[0])
    # GIVEN two responses to requests sent at the same time
    now[0] = 102.0
    counter.arrived(100.0, 8000)
    now[0] = 103.0
    counter.arrived(100.0, 8000)
    assert counter.arriving == 3.0
    # WHEN a small response arrives after a long delay THEN almost none of it counts as transfer time
    now[0] = 120.0
    counter.arrived(104.0, 100)
    assert counter.arriving == pytest.approx(3.1)
    # AND on a link that is known to be slow, all of it counts
    now[0] = 130.0
    counter.slow(125.0)
    assert counter.arriving == pytest.approx(8.1)
