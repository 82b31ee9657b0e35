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


def test_closing_during_the_start_stops_the_engine(engines, monkeypatch) -> None:
    # GIVEN an engine that listens, but whose start has not been reported yet
    listening, stopping, may_return = threading.Event(), threading.Event(), threading.Event()
    start, stop = ThreadedFakeServer.start, DemoTransport._stop

    def slow_start(server):
        start(server)
        listening.set()
        may_return.wait(60)
        return server

    def noted_stop(transport):
        stopping.set()
        stop(transport)

    monkeypatch.setattr(ThreadedFakeServer, "start", slow_start)
    monkeypatch.setattr(DemoTransport, "_stop", noted_stop)

    async def give_up():
        transport = DemoTransport("demo")
        for step, has_begun in ((transport.open, listening), (transport.close, stopping)):
            task = asyncio.create_task(step())
            assert await asyncio.to_thread(has_begun.wait, 60)
            task.cancel()
        may_return.set()

    # WHEN the program waits neither for the start nor for the close, and exits
    asyncio.run(give_up())
    # THEN the engine has ended
    assert engines() == []


async def test_concurrent_callers_share_one_engine(engines) -> None:
    transport = DemoTransport("demo")
    await asyncio.gather(transport.open(), transport.open())
    assert len(engines()) == 1
    await transport.close()
    assert engines() == []
