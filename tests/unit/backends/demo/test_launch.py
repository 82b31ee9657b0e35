"""The demo's engine starts once, and ends with its connection."""

from __future__ import annotations

import asyncio
import threading

import pytest

from backends.demo.launch import DemoTransport
from backends.demo.threaded import ThreadedFakeServer


@pytest.fixture
def engines():
    """Returns the threads of the simulated engines that have been started since the test began, and still run."""
    earlier = set(threading.enumerate())
    return lambda: [one for one in threading.enumerate() if one.name == "fake-engine" and one not in earlier]


async def test_closing_during_the_start_stops_the_engine(engines, monkeypatch) -> None:
    # GIVEN an engine that listens, but whose start has not been reported yet
    listening, may_return, start = threading.Event(), threading.Event(), ThreadedFakeServer.start

    def slow_start(server):
        start(server)
        listening.set()
        may_return.wait()
        return server

    monkeypatch.setattr(ThreadedFakeServer, "start", slow_start)
    transport = DemoTransport("demo")
    opening = asyncio.create_task(transport.open())
    await asyncio.to_thread(listening.wait, 60)
    # WHEN the caller gives up and closes the connection
    opening.cancel()
    may_return.set()
    await transport.close()
    # THEN the engine has ended
    assert engines() == []


async def test_concurrent_callers_share_one_engine(engines) -> None:
    transport = DemoTransport("demo")
    await asyncio.gather(transport.open(), transport.open())
    assert len(engines()) == 1
    await transport.close()
    assert engines() == []
