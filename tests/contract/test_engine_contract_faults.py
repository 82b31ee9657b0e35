"""Engines that fail, send malformed data, hang or disconnect."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

import pytest

from backends.engine.client import SdkEngine
from backends.engine.limits import Timeouts
from backends.model import Kind
from backends.util.errors import ApiError, BackendError, BadResponse, Disconnected, NoQuorum, NotManager, TimedOut
from tests.contract.conftest import connectable
from tests.contract.support import gather_events
from tests.fake import FakeServer
from tests.fake.faults import FaultKind


@pytest.fixture
async def server() -> AsyncIterator[FakeServer]:
    async with FakeServer("demo") as fake:
        yield fake


@pytest.fixture
async def engine(server: FakeServer) -> AsyncIterator[SdkEngine]:
    client = connectable(server.socket_path, Timeouts(read=0.5, listing=0.5, stream=0.5))
    await client.connect()
    await client.info()
    yield client
    await client.aclose()


@pytest.mark.parametrize(
    ("fault", "kind"),
    [
        ("hang", TimedOut),
        ("error", ApiError),
        ("malformed", BadResponse),
        ("cut", Disconnected),
        ("refuse", Disconnected),
    ],
)
async def test_listing_fault_raises_its_error_type_and_recovers(
    server: FakeServer, engine: SdkEngine, fault: FaultKind, kind: type[BackendError]
) -> None:
    # GIVEN an engine with a fault
    server.faults.set("/containers/json", fault)
    # WHEN it is queried THEN the error has the matching type and a message
    with pytest.raises(kind) as caught:
        await engine.list(Kind.CONTAINER)
    assert type(caught.value) is kind
    assert str(caught.value).endswith(".")
    # AND once the fault is cleared, requests succeed again
    server.faults.clear()
    assert await engine.list(Kind.CONTAINER)


@pytest.mark.parametrize(
    ("fault", "kind"), [("hang", TimedOut), ("error", ApiError), ("cut", Disconnected), ("refuse", Disconnected)]
)
async def test_event_stream_fault_raises_its_error_type(
    server: FakeServer, engine: SdkEngine, fault: FaultKind, kind: type[BackendError]
) -> None:
    server.faults.set("/events", fault)
    with pytest.raises(kind):
        await gather_events(engine, None, "never", asyncio.Event())


async def test_connect_recovers_after_a_restart(server: FakeServer, engine: SdkEngine) -> None:
    ready = asyncio.Event()
    listening = asyncio.create_task(gather_events(engine, None, "never", ready))
    await ready.wait()
    await server.restart()
    with pytest.raises(Disconnected):
        await listening
    await engine.connect()
    assert await engine.list(Kind.NODE)


@pytest.mark.parametrize(("scenario", "kind"), [("worker", NotManager), ("plain", NotManager), ("no-quorum", NoQuorum)])
async def test_swarm_listings_fail_without_a_working_manager(scenario: str, kind: type[BackendError]) -> None:
    async with FakeServer(scenario) as server:
        engine = connectable(server.socket_path)
        await engine.connect()
        for listed_kind in (Kind.NODE, Kind.SERVICE, Kind.TASK, Kind.SWARM):
            with pytest.raises(kind) as caught:
                await engine.list(listed_kind)
            assert caught.value.hint
        await engine.list(Kind.CONTAINER)
        await engine.aclose()
