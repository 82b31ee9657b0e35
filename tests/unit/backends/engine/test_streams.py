"""Event, log and stats streams, and how they end."""

from __future__ import annotations

import asyncio
import json
import threading
from collections.abc import Awaitable, Callable

import pytest

from backends.engine import streams
from backends.engine.client import SdkEngine
from backends.engine.limits import Timeouts
from backends.engine.streams import MAX_BATCH_SIZE, Channel, Overflow
from backends.model import Event, EventSource, Key, Kind
from backends.model.api import LogOptions
from backends.util.errors import BadResponse, Disconnected, NotFound, TimedOut
from tests.unit.backends.engine.engine_double import EngineDouble, Exchange, engine_double

LOG = Key(Kind.CONTAINER, "c1")


def event(action: str) -> bytes:
    return json.dumps({"Type": "container", "Action": action, "Actor": {"ID": "c1"}, "timeNano": 10**18}).encode()


def frame(text: str) -> bytes:
    data = f"2026-11-24T10:00:00.5Z {text}\n".encode()
    return b"\x01\0\0\0" + len(data).to_bytes(4, "big") + data


def chunks(*pieces: bytes, then: Callable[[Exchange], Awaitable[None]]) -> Callable[[Exchange], Awaitable[None]]:
    async def handler(exchange: Exchange) -> None:
        await exchange.start_chunked()
        for piece in pieces:
            await exchange.chunk(piece)
        await then(exchange)

    return handler


async def hang(exchange: Exchange) -> None:
    await exchange.hang()


async def drop(exchange: Exchange) -> None:
    await exchange.drop()


async def finish(exchange: Exchange) -> None:
    await exchange.chunk(b"")


async def all_events(engine: SdkEngine, into: list[Event]) -> None:
    async with engine.events() as batches:
        async for batch in batches:
            into += batch


def task_names() -> set[str]:
    return {task.get_name() for task in asyncio.all_tasks()}


async def until(condition: Callable[[], bool]) -> None:
    async with asyncio.timeout(60):
        while not condition():
            await asyncio.sleep(0.005)


async def test_events_are_reassembled_across_chunks() -> None:
    line = event("start") + b"\n" + event("die") + b"\n"
    async with engine_double() as double, double.engine() as engine:
        double.on("GET /events", chunks(line[:7], line[7:80], line[80:], then=hang))
        seen: list[Event] = []
        async with engine.events(since=12.5) as batches:
            while len(seen) < 2:
                seen += await anext(batches)
        assert [(e.action, e.node_id) for e in seen] == [("start", "n1"), ("die", "n1")]
        assert double.requests[-1] == "GET /v1.45/events?since=12.500000000"


@pytest.mark.parametrize("end", [drop, finish])
async def test_end_of_the_event_stream_raises_disconnected(end: Callable[[Exchange], Awaitable[None]]) -> None:
    async with engine_double() as double, double.engine() as engine:
        double.on("GET /events", chunks(event("start") + b"\n" + event("half")[:9], then=end))
        seen: list[Event] = []
        with pytest.raises(Disconnected):
            await all_events(engine, seen)
        assert [e.action for e in seen] == ["start"]


async def test_malformed_event_becomes_a_gap() -> None:
    data = event("start") + b"\n{broken\n" + event("die") + b"\n"
    async with engine_double() as double, double.engine() as engine:
        double.on("GET /events", chunks(data, then=drop))
        seen: list[Event] = []
        with pytest.raises(Disconnected):
            await all_events(engine, seen)
        assert [e.source for e in seen] == [EventSource.ENGINE, EventSource.GAP, EventSource.ENGINE]
        assert seen[1].time == 1_000_000.0


async def test_event_overflow_raises_disconnected(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(streams, "EVENT_CAPACITY", 10)
    async with engine_double() as double, double.engine() as engine:
        double.on("GET /events", chunks(*[(event("start") + b"\n") * 8] * 5, then=hang))
        with pytest.raises(Disconnected, match="faster than"):
            await all_events(engine, [])


async def test_leaving_the_context_ends_the_task_and_the_connection() -> None:
    gone = asyncio.Event()

    async def watch(exchange: Exchange) -> None:
        await exchange.hang()
        gone.set()

    async with engine_double() as double, double.engine() as engine:
        double.on("GET /events", chunks(then=watch))
        async with engine.events():
            assert "read events" in task_names()
        await until(lambda: "read events" not in task_names())
        async with asyncio.timeout(60):
            await gone.wait()


async def test_cancelling_the_reader_stops_the_task() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.on("GET /events", chunks(then=hang))
        task = asyncio.create_task(all_events(engine, []))
        await until(lambda: "GET /v1.45/events" in double.requests)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        await until(lambda: "read events" not in task_names())


async def test_closing_the_engine_interrupts_the_reader() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.on("GET /events", chunks(then=hang))
        async with engine.events() as batches:
            waiting = asyncio.ensure_future(anext(batches))
            await asyncio.sleep(0)
            await engine.aclose()
            with pytest.raises(Disconnected):
                await waiting


async def test_stream_of_a_missing_container_raises_not_found() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.replies("GET /containers/c1/logs", {"message": "No such container: c1"}, 404)
        with pytest.raises(NotFound):
            async with engine.logs(LOG, LogOptions()):
                pass


async def test_stream_without_a_response_times_out() -> None:
    async with engine_double() as double, double.engine(Timeouts(stream=0.2)) as engine:
        double.on("GET /events", hang)
        with pytest.raises(TimedOut):
            async with engine.events():
                pass


async def texts(double: EngineDouble, engine: SdkEngine, key: Key = LOG) -> list[str]:
    lines: list[str] = []
    async with engine.logs(key, LogOptions(tail=5, since=1.0, until=2.0)) as batches:
        async for batch in batches:
            lines += [line.text for line in batch.lines]
    return lines


async def test_a_log_ends_when_the_engine_ends_it() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.on("GET /containers/c1/logs", chunks(frame("a"), frame("b")[:9], frame("b")[9:], then=finish))
        assert await texts(double, engine) == ["a", "b"]
        assert double.requests[-1] == (
            "GET /v1.45/containers/c1/logs?stdout=1&stderr=1&timestamps=1&follow=1&tail=5"
            "&since=1.000000000&until=2.000000000"
        )


async def test_truncated_log_raises_disconnected() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.on("GET /containers/c1/logs", chunks(frame("a"), then=drop))
        with pytest.raises(Disconnected):
            await texts(double, engine)


async def test_unchunked_log_ends_at_content_length() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.replies("GET /containers/c1/logs", frame("a"))
        assert await texts(double, engine) == ["a"]
        double.replies("GET /containers/c1/logs", b"")
        assert await texts(double, engine) == []


async def test_garbled_log_raises_bad_response() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.on("GET /containers/c1/logs", chunks(frame("a") + b"\x01garbled frame", then=hang))
        with pytest.raises(BadResponse):
            await texts(double, engine)


async def test_service_logs_request_details() -> None:
    async with engine_double() as double, double.engine() as engine:
        line = frame("com.docker.swarm.node.id=n7,com.docker.swarm.task.id=t9 hello")
        double.on("GET /services/s1/logs", chunks(line, then=finish))
        async with engine.logs(Key(Kind.SERVICE, "s1"), LogOptions()) as batches:
            (parsed,) = (await anext(batches)).lines
        assert (parsed.text, parsed.source, parsed.node_id) == ("hello", "t9", "n7")
        assert "details=1" in double.requests[-1]


async def test_slow_reader_gets_the_skipped_line_count(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(streams, "LOG_CAPACITY", 10)
    ended, really_end = threading.Event(), Channel.end

    def end(channel: Channel[object], error: BaseException | None = None) -> None:
        really_end(channel, error)
        ended.set()

    monkeypatch.setattr(Channel, "end", end)
    async with engine_double() as double, double.engine() as engine:
        lines = [frame(str(number)) for number in range(100)]
        double.on("GET /containers/c1/logs", chunks(*lines, then=finish))
        async with engine.logs(LOG, LogOptions()) as batches:
            await until(ended.is_set)
            batch = await anext(batches)
        assert [line.text for line in batch.lines] == [str(number) for number in range(90, 100)]
        assert batch.skipped == 90


@pytest.mark.parametrize(("lines", "on_loop"), [(1, True), (10_000, False)])
async def test_only_small_responses_are_decoded_on_the_event_loop(
    monkeypatch: pytest.MonkeyPatch, lines: int, on_loop: bool
) -> None:
    seen: list[bool] = []

    def record(*_: object) -> list[object]:
        seen.append(threading.current_thread() is threading.main_thread())
        return []

    monkeypatch.setattr("backends.engine.responses.decode_listing", record)
    monkeypatch.setattr("backends.engine.loglines.LogParser.feed", record)
    async with engine_double() as double, double.engine() as engine:
        for route in ("GET /nodes", "GET /containers/c1/logs"):
            double.replies(route, frame("a line") * lines)
        await engine.list(Kind.NODE)
        await texts(double, engine)
    assert seen[:2] == [on_loop, on_loop]


async def test_stats_yield_the_newest_sample() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.on("GET /containers/c1/stats", chunks(b'{"n":1}\n{"n":2}\n', then=hang))
        async with engine.stats("c1") as samples:
            assert await anext(samples) == {"n": 2}


async def test_many_puts_cause_one_wakeup() -> None:
    channel: Channel[int] = Channel(100, dropping=True)
    waiting = asyncio.create_task(channel.get())
    await asyncio.sleep(0)
    for number in range(50):
        channel.put([number])
    assert await waiting == (list(range(50)), 0)
    channel.end()
    assert await channel.get() is None


async def test_non_dropping_channel_raises_overflow() -> None:
    channel: Channel[int] = Channel(2, dropping=False)
    with pytest.raises(Overflow):
        channel.put([1, 2, 3])


async def test_channel_limits_the_batch_size() -> None:
    channel: Channel[int] = Channel(2 * MAX_BATCH_SIZE, dropping=True)
    channel.put(range(2 * MAX_BATCH_SIZE + 10))
    first, second = await channel.get(), await channel.get()
    assert first is not None
    assert second is not None
    assert (len(first[0]), first[1]) == (MAX_BATCH_SIZE, 10)
    assert (second[0][-1], second[1]) == (2 * MAX_BATCH_SIZE + 9, 0)
