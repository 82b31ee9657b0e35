"""Engine client requests: paths, timeouts and error mapping."""

from __future__ import annotations

import asyncio
import json
import threading
from pathlib import Path
from types import SimpleNamespace

import pytest

from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.engine.limits import Timeouts
from backends.engine.paths import inspection, path_template
from backends.model import Container, Key, Kind
from backends.nodes.transport.base import transport_for
from backends.util.errors import (
    ApiError,
    BackendError,
    BadResponse,
    Conflict,
    Disconnected,
    NotFound,
    TimedOut,
    Unreachable,
    Unsupported,
)
from backends.util.keys import TYPING
from tests.unit.backends.engine.engine_double import Exchange, engine_double

SHORT = Timeouts(read=0.3, listing=0.3, write=0.3, stream=0.3)


async def hang(exchange: Exchange) -> None:
    await exchange.hang()


async def test_connect_negotiates_the_highest_version() -> None:
    async with engine_double() as double, double.engine() as engine:
        assert engine.api_version == "1.45"
        assert double.requests == ["GET /version"]
        assert engine.endpoint == f"unix://{double.socket_path}"


@pytest.mark.parametrize(
    ("body", "kind"),
    [
        ({"ApiVersion": "1.12"}, Unsupported),
        ({"ApiVersion": "1.45/../x"}, BadResponse),
        ({"Version": "1"}, BadResponse),
        ([], BadResponse),
        (b"<html>", BadResponse),
    ],
)
async def test_invalid_or_unsupported_version_is_rejected(body: object, kind: type[BackendError]) -> None:
    async with engine_double() as double:
        double.replies("GET /version", body)
        with pytest.raises(kind):
            async with double.engine():
                pass


async def test_a_missing_socket_is_unreachable(tmp_path: Path) -> None:
    engine = SdkEngine(transport_for(EndpointSpec(f"unix://{tmp_path}/none")))
    with pytest.raises(Unreachable):
        await engine.connect()
    await engine.aclose()


async def test_request_before_connect_raises_disconnected(tmp_path: Path) -> None:
    engine = SdkEngine(transport_for(EndpointSpec(f"unix://{tmp_path}/none")))
    with pytest.raises(Disconnected):
        await engine.inspect(Key(Kind.NODE, "n"))
    await engine.aclose()


async def test_listing_sets_the_node_id_and_sends_filters() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.replies("GET /containers/json", [{"Id": "c1", "Names": ["/web"], "Image": "i", "State": "running"}])
        (container,) = await engine.list(Kind.CONTAINER, {"label": ["a=b"]})
        assert isinstance(container, Container)
        assert (container.id, container.node_id) == ("c1", "n1")
        assert double.requests[-1] == (
            "GET /v1.45/containers/json?all=true&filters=%7B%22label%22%3A%5B%22a%3Db%22%5D%7D"
        )


async def test_service_listing_requests_task_counts() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.replies("GET /services", [])
        await engine.list(Kind.SERVICE)
        assert double.requests[-1] == "GET /v1.45/services?status=true"


@pytest.mark.parametrize(
    ("key", "path"),
    [
        (Key(Kind.SERVICE, "s1"), "/services/s1?insertDefaults=false"),
        (Key(Kind.NETWORK, "n1"), "/networks/n1?verbose=true"),
        (Key(Kind.VOLUME, "node/data"), "/volumes/data"),
        (Key(Kind.VOLUME, "/data"), "/volumes/data"),
        (Key(Kind.IMAGE, "node/sha256:ab"), "/images/sha256:ab/json"),
        (Key(Kind.IMAGE, "node/lab/box:1"), "/images/lab/box:1/json"),
        (Key(Kind.IMAGE, "node/../../x"), "/images/..%2F..%2Fx/json"),
        (Key(Kind.CONTAINER, "../x?y"), "/containers/..%2Fx%3Fy/json"),
        (Key(Kind.SWARM, "x"), "/swarm"),
    ],
)
def test_inspection_paths(key: Key, path: str) -> None:
    assert inspection(key) == path


def test_stacks_cannot_be_inspected() -> None:
    with pytest.raises(Unsupported):
        inspection(Key(Kind.STACK, "shop"))


@pytest.mark.parametrize(
    ("path", "name"),
    [
        ("/containers/json?all=true", "/containers/json"),
        ("/containers/abc/json", "/containers/{id}/json"),
        ("/networks/abc?verbose=true", "/networks/{id}"),
        ("/images/lab/box:1/json", "/images/{id}/json"),
        ("/services/abc/logs", "/services/{id}/logs"),
        ("/services?status=true", "/services"),
        ("/info", "/info"),
    ],
)
def test_paths_are_grouped_into_families(path: str, name: str) -> None:
    assert path_template(path) == name


async def test_connections_are_kept_alive() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.replies("GET /nodes/n1", {"ID": "n1"})
        double.replies("GET /nodes/n2", {"ID": "n2"})
        before = double.connections
        for _ in range(3):
            await engine.inspect(Key(Kind.NODE, "n1"))
            await engine.inspect(Key(Kind.NODE, "n2"))
        assert double.connections == before


async def test_chunked_response_is_read_completely() -> None:
    async def chunks(exchange: Exchange) -> None:
        await exchange.start_chunked()
        for piece in (b'{"ID"', b': "n', b'1"}', b""):
            await exchange.chunk(piece)

    async with engine_double() as double, double.engine() as engine:
        double.on("GET /nodes/n1", chunks)
        before = double.connections
        assert await engine.inspect(Key(Kind.NODE, "n1")) == {"ID": "n1"}
        assert await engine.inspect(Key(Kind.NODE, "n1")) == {"ID": "n1"}
        assert double.connections == before


async def test_requests_and_bytes_are_counted() -> None:
    async with engine_double() as double, double.engine() as engine:
        before = engine.request_stats
        double.replies("GET /nodes/n1", b'{"ID":"n1"}')
        await engine.inspect(Key(Kind.NODE, "n1"))
        budget = engine.request_stats
        assert budget.requests == before.requests + 1
        assert budget.bytes == before.bytes + 11
        assert budget.by_path["/nodes/{id}"] == 1


async def test_api_error_keeps_the_original_message() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.replies("GET /nodes/n1", {"message": "node n1 not found"}, 404)
        with pytest.raises(NotFound) as caught:
            await engine.inspect(Key(Kind.NODE, "n1"))
        assert (caught.value.status, caught.value.original) == (404, "node n1 not found")


async def test_a_redirect_is_not_followed() -> None:
    async def redirect(exchange: Exchange) -> None:
        await exchange.send(b"HTTP/1.1 301 X\r\nLocation: http://elsewhere/\r\nContent-Length: 0\r\n\r\n")

    async with engine_double() as double, double.engine() as engine:
        double.on("GET /nodes/n1", redirect)
        with pytest.raises(ApiError, match="301"):
            await engine.inspect(Key(Kind.NODE, "n1"))


async def test_hanging_engine_times_out() -> None:
    async with engine_double() as double, double.engine(SHORT) as engine:
        double.on("GET /nodes/n1", hang)
        with pytest.raises(TimedOut):
            await engine.inspect(Key(Kind.NODE, "n1"))


async def test_trickling_response_times_out() -> None:
    async def drip(exchange: Exchange) -> None:
        await exchange.start_chunked()
        while True:
            await exchange.chunk(b" ")
            await asyncio.sleep(0.02)

    async with engine_double() as double, double.engine(SHORT) as engine:
        double.on("GET /nodes/n1", drip)
        with pytest.raises(TimedOut):
            await engine.inspect(Key(Kind.NODE, "n1"))


@pytest.mark.parametrize(
    "start",
    [
        b"",
        b"HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n{",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nab",
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n",
        b"\x00\x01rubbish\r\n\r\n",
    ],
)
async def test_truncated_response_raises_disconnected(start: bytes) -> None:
    async def cut(exchange: Exchange) -> None:
        await exchange.send(start)
        await exchange.drop()

    async with engine_double() as double, double.engine() as engine:
        double.on("GET /nodes/n1", cut)
        with pytest.raises(Disconnected):
            await engine.inspect(Key(Kind.NODE, "n1"))


@pytest.mark.parametrize("body", [b"{broken", b"\xff\xfe", b"[" * 50_000, b""])
async def test_invalid_json_raises_bad_response(body: bytes) -> None:
    async with engine_double() as double, double.engine() as engine:
        double.replies("GET /nodes/n1", body)
        double.replies("GET /nodes", body)
        with pytest.raises(BadResponse):
            await engine.inspect(Key(Kind.NODE, "n1"))
        with pytest.raises(BadResponse):
            await engine.list(Kind.NODE)


async def test_removed_socket_is_unreachable() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.on("GET /nodes/n1", lambda exchange: exchange.drop())
        with pytest.raises(Disconnected):
            await engine.inspect(Key(Kind.NODE, "n1"))
        Path(double.socket_path).unlink()
        with pytest.raises(Unreachable):
            await engine.inspect(Key(Kind.NODE, "n1"))


async def test_call_sends_its_body_unchanged() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.replies("POST /services/create", {"ID": "s1"}, 201)
        response = await engine.call(
            "POST", "/services/create", params={"a": "b"}, body={"Name": "web", "Labels": None}, headers={"X-A": "1"}
        )
        assert response == {"ID": "s1"}
        assert double.requests[-1] == "POST /v1.45/services/create?a=b"
        assert json.loads(double.bodies[-1]) == {"Name": "web", "Labels": None}


async def test_call_decodes_text_empty_and_json_lines_responses() -> None:
    async def plain(exchange: Exchange) -> None:
        await exchange.reply(b"OK", kind="text/plain; charset=utf-8")

    async def empty(exchange: Exchange) -> None:
        await exchange.send(b"HTTP/1.1 204 No Content\r\n\r\n")

    async with engine_double() as double, double.engine() as engine:
        double.on("GET /_ping", plain)
        double.on("POST /containers/c/stop", empty)
        double.replies("POST /images/create", b'{"status":"a"}\r\n{"status":"b"}\r\n')
        assert await engine.call("GET", "/_ping") == "OK"
        assert await engine.call("POST", "/containers/c/stop") is None
        assert await engine.call("POST", "/images/create") == [{"status": "a"}, {"status": "b"}]


async def test_out_of_sequence_update_raises_conflict() -> None:
    async with engine_double() as double, double.engine() as engine:
        message = "rpc error: code = Unknown desc = update out of sequence"
        double.replies("POST /services/s/update", {"message": message}, 500)
        with pytest.raises(Conflict):
            await engine.call("POST", "/services/s/update", body={})


async def test_hanging_calls_do_not_block_close() -> None:
    async with engine_double() as double, double.engine() as engine:
        double.on("GET /nodes/n1", hang)
        tasks = [asyncio.create_task(engine.inspect(Key(Kind.NODE, "n1"))) for _ in range(4)]
        while len(double.requests) < 5:
            await asyncio.sleep(0.01)
        async with asyncio.timeout(5):
            await engine.aclose()
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def test_closed_engine_raises_disconnected() -> None:
    async with engine_double() as double, double.engine() as engine:
        await engine.aclose()
        with pytest.raises(Disconnected):
            await engine.inspect(Key(Kind.NODE, "n1"))
        with pytest.raises(Disconnected):
            await engine.connect()


async def test_the_time_to_decode_a_large_list_is_excluded_from_timeouts_as_it_passes(monkeypatch) -> None:
    started, resume, now = threading.Event(), threading.Event(), [100.0]
    monkeypatch.setattr("backends.engine.counter.time", SimpleNamespace(monotonic=lambda: now[0]))
    monkeypatch.setattr("backends.engine.client._MAX_INLINE_BYTES", 10_000)
    monkeypatch.setattr(TYPING, "before_step_on_thread", lambda: (started.set(), resume.wait(30)))
    async with engine_double() as double, double.engine() as engine:
        double.replies("GET /containers/json", [{"Id": "c" * 20_000}])
        listing = asyncio.ensure_future(engine.list(Kind.CONTAINER))
        assert await asyncio.to_thread(started.wait, 30)
        now[0] += 20
        assert engine.request_stats.transfer_seconds == 20
        resume.set()
        await listing
        now[0] += 20
        assert engine.request_stats.transfer_seconds == 20
