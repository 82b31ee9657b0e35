"""Prefetching of the first responses over a raw socket."""

from __future__ import annotations

import asyncio

import pytest

from backends.engine import prefetch as prefetches
from backends.engine.prefetch import prefetch, read_body
from backends.model import Kind
from tests.unit.backends.engine.engine_double import Exchange, engine_double

LISTING = "/containers/json?all=true"


def parse(data: bytes, size: int = 7) -> bytes:
    pieces = (data[start : start + size] for start in range(0, len(data), size))
    return read_body(lambda left: next(pieces, b""))


@pytest.mark.parametrize(
    ("response", "body"),
    [
        (b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n[]", b"[]"),
        (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n[\r\n1;x=y\r\n]\r\n0\r\n\r\n", b"[]"),
        (b"HTTP/1.0 200 OK\r\n\r\n[]", b"[]"),
    ],
)
def test_valid_responses_are_parsed(response: bytes, body: bytes) -> None:
    assert parse(response) == body


@pytest.mark.parametrize(
    "response",
    [
        b"",
        b"rubbish",
        b"HTTP/1.1 503 X\r\nContent-Length: 0\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n[]",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nab",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\nab",
    ],
)
def test_invalid_responses_are_rejected(response: bytes) -> None:
    with pytest.raises(ValueError, match="response"):
        parse(response)


async def test_prefetched_response_is_used_once() -> None:
    async with engine_double() as double:
        double.replies("GET /containers/json", [])
        responses = prefetch(double.socket_path, ["/version", "/info", LISTING])
        await asyncio.to_thread(responses.wait_all, 30)
        request_count = len(double.requests)
        async with double.engine(prefetch=responses) as engine:
            await engine.info()
            await engine.list(Kind.CONTAINER)
            assert len(double.requests) == request_count == 3
            assert engine.request_stats.requests == 3
            await engine.list(Kind.CONTAINER)
            assert double.requests[3:] == [f"GET /v1.45{LISTING}"]


async def test_expired_response_is_discarded(monkeypatch: pytest.MonkeyPatch) -> None:
    async with engine_double() as double:
        responses = prefetch(double.socket_path, ["/version"])
        assert await asyncio.to_thread(responses.wait_all, 10)
        monkeypatch.setattr(prefetches, "MAX_AGE", -1.0)
        assert await asyncio.to_thread(responses.take, "/version", 10) is None


async def test_failed_prefetch_is_repeated_to_get_the_error() -> None:
    async with engine_double() as double:
        double.replies("GET /containers/json", {"message": "broken"}, 500)
        responses = prefetch(double.socket_path, [LISTING])
        async with double.engine(prefetch=responses) as engine:
            with pytest.raises(Exception, match="Broken"):
                await engine.list(Kind.CONTAINER)


async def test_hanging_prefetch_times_out() -> None:
    async def hang(exchange: Exchange) -> None:
        await exchange.hang()

    async with engine_double() as double:
        double.on("GET /slow", hang)
        responses = prefetch(double.socket_path, ["/slow"], timeout=0.1)
        assert await asyncio.to_thread(responses.take, "/slow", 10) is None


async def test_event_stream_waits_for_the_first_paint() -> None:
    async def listen(exchange: Exchange) -> None:
        await exchange.start_chunked()
        await exchange.hang()

    async with engine_double() as double:
        # GIVEN an engine whose first responses are already prefetched
        double.on("GET /events", listen)
        responses = prefetch(double.socket_path, ["/version", "/info"])
        await asyncio.to_thread(responses.wait_all, 30)
        async with double.engine(prefetch=responses) as engine:
            # WHEN the event stream is opened, THEN the request waits until those responses are on screen
            stream = engine.events()
            opened = asyncio.create_task(stream.__aenter__())
            await engine.info()
            assert not opened.done()
            assert len(double.requests) == 2
            responses.shown.set()
            await asyncio.wait_for(opened, 60)
            assert double.requests[2].startswith("GET /v1.45/events")
            await stream.__aexit__(None, None, None)


async def test_small_prefetched_response_needs_no_thread(monkeypatch: pytest.MonkeyPatch) -> None:
    async with engine_double() as double:
        # GIVEN two prefetched responses, one of them large
        double.replies("GET /containers/json", [])
        responses = prefetch(double.socket_path, ["/version", LISTING])
        await asyncio.to_thread(responses.wait_all, 30)
        monkeypatch.setattr(prefetches, "MAX_INLINE_BYTES", 10)
        # THEN the small one is returned immediately, and the large one is left for a thread
        assert responses.take_small(LISTING) == b"[]"
        assert responses.take_small("/version") is None
        assert responses.has("/version")
        assert responses.take_small("/nothing") is None


async def test_only_a_valid_prefetched_list_has_an_age(monkeypatch: pytest.MonkeyPatch) -> None:
    async with engine_double() as double:
        double.replies("GET /containers/json", [])
        responses = prefetch(double.socket_path, ["/version", "/info", LISTING])
        await asyncio.to_thread(responses.wait_all, 30)
        responses.started -= 3
        async with double.engine(prefetch=responses) as engine:
            assert [kind for kind in Kind if engine.prefetch_age(kind)] == [Kind.CONTAINER]
            assert engine.prefetch_age(Kind.CONTAINER) >= 3
            with monkeypatch.context() as expired:
                expired.setattr(prefetches, "MAX_AGE", -1.0)
                assert engine.prefetch_age(Kind.CONTAINER) == 0
            await engine.list(Kind.CONTAINER)
            assert engine.prefetch_age(Kind.CONTAINER) == 0
