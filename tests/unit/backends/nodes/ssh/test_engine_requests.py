"""Engine reads sent directly over SSH channels."""

from __future__ import annotations

import asyncio
import gzip
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from backends.engine.client import SdkEngine
from backends.engine.counter import Counter
from backends.engine.http import HttpClient
from backends.engine.threads import THREAD_POOL
from backends.model import Key, Kind
from backends.util.errors import Disconnected, NotFound, TimedOut
from tests.unit.backends.engine.engine_double import EngineDouble, Exchange, engine_double
from tests.unit.backends.nodes.ssh.ssh_double import Rules, ssh_host
from tests.unit.backends.nodes.ssh.test_transport import SOCKET, transported

Pair = tuple[EngineDouble, SdkEngine]
CONTAINER, ROUTE = Key(Kind.CONTAINER, "c1"), "GET /containers/c1/json"
OK = b"HTTP/1.1 200 OK\r\n"
CHUNKED = OK + b"Transfer-Encoding: chunked\r\n\r\n"


@pytest.fixture
async def pair(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Pair]:
    """An engine behind SSH, with the thread pool disabled."""
    monkeypatch.setattr(THREAD_POOL, "run", None)
    async with engine_double() as double, ssh_host(Rules(no_auth=True, sockets={SOCKET: double.socket_path})) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path)) as transport:
            engine = SdkEngine(transport)
            await engine.connect()
            yield double, engine
            await engine.aclose()


def respond_with(double: EngineDouble, data: bytes, *, drop: bool = False, route: str = ROUTE) -> None:
    async def respond(exchange: Exchange) -> None:
        await exchange.send(data)
        if drop:
            await exchange.drop()

    double.on(route, respond)


async def test_one_channel_serves_the_probe_and_all_reads_in_turn(pair: Pair) -> None:
    double, engine = pair
    with pytest.raises(NotFound):
        await engine.inspect(CONTAINER)
    respond_with(double, CHUNKED + b"2\r\n[1\r\n1\r\n]\r\n0\r\n\r\n")
    assert await engine.inspect(CONTAINER) == [1]
    await engine.info()
    assert (double.connections, engine.request_stats.requests) == (1, 4)


async def test_unusual_response_does_not_leak_into_the_next(pair: Pair) -> None:
    double, engine = pair
    for data, drop in (
        (OK + b"Content-Length: 3\r\n\r\n[1]and more", False),
        (OK + b"Content-Length: 3\r\nConnection: close\r\n\r\n[1]", True),
        (OK + b"Content-Encoding: gzip\r\n\r\n" + gzip.compress(b"[1]"), True),
        (OK + b"\r\n[1]", True),
    ):
        respond_with(double, data, drop=drop)
        assert await engine.inspect(CONTAINER) == [1]
    assert double.connections == 4


async def test_truncated_response_raises_disconnected(pair: Pair) -> None:
    double, engine = pair
    for data in (b"", OK, b"no HTTP\r\n\r\n", OK + b"Content-Length: 9\r\n\r\n[1]", CHUNKED + b"3\r\n[1]\r\n"):
        respond_with(double, data, drop=True)
        with pytest.raises(Disconnected):
            await engine.inspect(CONTAINER)


async def test_timeout_applies_to_silence_not_to_slow_responses(pair: Pair) -> None:
    class Slow(Counter):
        @property
        def arriving(self) -> float:
            return time.monotonic() * 2

    async def late(exchange: Exchange) -> None:
        await asyncio.sleep(0.03)
        await exchange.reply(b"late")

    double, engine = pair
    double.on("GET /never", Exchange.hang)
    double.on("GET /late", late)
    with pytest.raises(TimedOut):
        await engine.http.request("GET", "/never", 0.01)
    assert (await HttpClient(engine.link, engine.http.defaults, Slow()).request("GET", "/late", 0.01)).body == b"late"


async def test_end_of_event_stream_raises_disconnected(pair: Pair) -> None:
    double, engine = pair
    line = b'{"Type":"container","Action":"start","Actor":{"ID":"c1"},"time":1,"timeNano":1000000000}\n'
    respond_with(double, CHUNKED + b"%x\r\n%s\r\n0\r\n\r\n" % (len(line), line), route="GET /events")
    async with engine.events(since=1.0) as batches:
        assert [event.action for event in await anext(batches)] == ["start"]
        with pytest.raises(Disconnected):
            await anext(batches)
    assert double.requests[-1].endswith("/events?since=1.000000000")


async def test_leaving_event_stream_closes_its_channel(pair: Pair) -> None:
    closed = asyncio.Event()

    async def quiet(exchange: Exchange) -> None:
        await exchange.start_chunked()
        await exchange.hang()
        closed.set()

    double, engine = pair
    double.on("GET /events", quiet)
    async with engine.events():
        pass
    await asyncio.wait_for(closed.wait(), 60)
