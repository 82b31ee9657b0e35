"""Like the docker CLI, every request uses the address's path prefix and the configured headers."""

from __future__ import annotations

import asyncio
import gzip
import json
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec
from backends.engine.prefetch import prefetch
from backends.model.api import ExecRequest
from backends.nodes.transport.base import transport_for
from backends.util.errors import BadResponse
from tests.unit.backends.engine.engine_double import INFO, VERSION, EngineDouble, Exchange, engine_double

UPGRADED = b"HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n"


@pytest.fixture(autouse=True)
def _headers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    configured = {"X-Team": "büro", "Accept-Encoding": "gzip", "User-Agent": "curl"}
    (tmp_path / "config.json").write_text(json.dumps({"HttpHeaders": configured}))
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.delenv("DOCKER_CUSTOM_HEADERS", raising=False)


@pytest.fixture
async def double() -> AsyncIterator[EngineDouble]:
    async with engine_double() as server_double:
        yield server_double


async def hello(exchange: Exchange) -> None:
    await exchange.send(UPGRADED + b"hello")
    await exchange.drop()


async def quiet(exchange: Exchange) -> None:
    await exchange.start_chunked()
    await exchange.hang()


async def use(engine: SdkEngine) -> None:
    """Makes a request, opens a stream and runs an exec."""
    await engine.connect()
    await engine.info()
    async with engine.events():
        pass
    session = await engine.exec("c1", ExecRequest(("hello",), tty=True))
    assert await session.read() == b"hello"


@pytest.mark.parametrize("prefix", ["", "/engine/a"])
async def test_requests_streams_and_execs_share_prefix_and_headers(double: EngineDouble, prefix: str) -> None:
    # GIVEN an engine behind a proxy with a path prefix
    below = f"{prefix}/v1.45" if prefix else ""
    double.replies(f"GET {prefix}/_ping", b"OK")
    double.replies(f"GET {prefix}/version", VERSION)
    double.replies(f"GET {below}/info", INFO)
    double.on(f"GET {below}/events", quiet)
    double.replies(f"POST {below}/containers/c1/exec", {"Id": "e1"}, 201)
    double.on(f"POST {below}/exec/e1/start", hello)
    server = await asyncio.start_server(double.serve, "127.0.0.1", 0)
    port = server.sockets[0].getsockname()[1]
    engine = SdkEngine(transport_for(EndpointSpec(f"tcp://127.0.0.1:{port}{prefix}")))
    try:
        await use(engine)
    finally:
        await engine.aclose()
        server.close()
    # THEN each request has the prefix, the proxy's host name and the configured header
    assert len(double.requests) == 6
    assert all(request.split()[1].startswith(f"{prefix}/") for request in double.requests)
    assert {headers["host"] for headers in double.headers} == {f"127.0.0.1:{port}"}
    assert {headers["x-team"].encode("latin-1").decode() for headers in double.headers} == {"büro"}
    assert {headers["user-agent"] for headers in double.headers} == {"dnet-tui"}


async def test_prefetch_sends_the_configured_headers(double: EngineDouble) -> None:
    responses = prefetch(double.socket_path, ["/info"])
    assert await asyncio.to_thread(responses.take, "/info", 20.0)
    assert double.headers[0]["x-team"].encode("latin-1").decode() == "büro"


async def test_gzip_is_not_requested_but_is_decoded(double: EngineDouble) -> None:
    # GIVEN a proxy that compresses anyway
    async def packed(exchange: Exchange) -> None:
        body = gzip.compress(json.dumps(INFO).encode())
        head = f"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\nContent-Length: {len(body)}\r\n\r\n"
        await exchange.send(head.encode() + body)

    double.on("GET /info", packed)
    double.on("GET /events", packed)
    async with double.engine() as engine:
        assert (await engine.info()).name == "node-1"
        with pytest.raises(BadResponse, match="compresses"):
            async with engine.events():
                pass
    assert {headers.get("accept-encoding") for headers in double.headers} == {"identity"}


async def test_null_config_json_sets_no_headers(double: EngineDouble, tmp_path: Path) -> None:
    (tmp_path / "config.json").write_text("null")
    async with double.engine() as engine:
        assert (await engine.info()).name == "node-1"
    assert "x-team" not in double.headers[0]
