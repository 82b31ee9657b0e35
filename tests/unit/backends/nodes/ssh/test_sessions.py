"""A server that allows few sessions: long streams leave one for short requests, and the node stays connected."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any
from unittest.mock import MagicMock

import pytest

from backends.cluster.combined import EngineCluster
from backends.engine.client import SdkEngine, Timeouts
from backends.engine.paths import stream_use
from backends.model import EventSource, Kind, LinkState
from backends.model.api import Interest, LogOptions, StreamUse
from backends.nodes.ssh.pool import SshPool
from backends.nodes.ssh.resolve import Resolution
from backends.nodes.ssh.sessions import Sessions
from backends.nodes.ssh.shell import open_shell
from backends.nodes.ssh.streams import ChannelStream
from backends.nodes.transport.ssh import SshNodeLink
from backends.state.feed import watchdog
from backends.state.feed.fetcher import Fetcher
from backends.state.feed.watchdog import EngineWatchdog
from backends.util.errors import TimedOut, Unreachable
from tests.fake import FakeServer
from tests.unit.backends.cluster.scripted import ManualClock, ScriptedEngine
from tests.unit.backends.nodes.ssh.ssh_double import Rules, SshHost, dial_stdio, ssh_host, until


@pytest.mark.parametrize(
    ("target", "use"),
    [
        ("/v1.41/containers/json?all=true", StreamUse.SHORT),
        ("/v1.41/events?since=1.5", StreamUse.SPARE),
        ("/containers/a/stats?stream=1", StreamUse.SPARE),
        ("/containers/a/stats?stream=0", StreamUse.SHORT),
        ("/services/a/logs?tail=5&follow=1", StreamUse.LONG),
        ("/services/a/logs?follow=0", StreamUse.SHORT),
        ("/v1.41/exec/a/start", StreamUse.LONG),
        ("/v1.41/containers/a/exec", StreamUse.SHORT),
        ("/v1.41/containers/a/start", StreamUse.SHORT),
        ("/v1.41/containers/a/attach?stream=1", StreamUse.LONG),
        ("/v1.41/images/create?fromImage=a", StreamUse.LONG),
        ("/v1.41/services/create", StreamUse.SHORT),
    ],
)
def test_request_is_classified_by_its_target(target: str, use: StreamUse) -> None:
    assert stream_use(target) is use


async def test_long_sessions_leave_one_slot_for_requests() -> None:
    sessions = Sessions()
    sessions.limit = 3
    given_up: list[bool] = []
    sessions.drop_optional.append(lambda: bool(given_up) or not given_up.append(True))  # type: ignore[func-returns-value]
    # GIVEN an optional event stream and a shell
    events = await sessions.take(StreamUse.SPARE)
    shell = await sessions.take(StreamUse.LONG)
    assert not given_up
    # THEN there is no slot for another stream, but one for a short request
    with pytest.raises(Unreachable):
        await sessions.take(StreamUse.SPARE)
    request = await sessions.take()
    # WHEN another shell is opened THEN the stream is dropped, and the shell takes its slot
    second = asyncio.ensure_future(sessions.take(StreamUse.LONG))
    await until(lambda: bool(given_up))
    assert not second.done()
    events.free()
    slot = await second
    assert (sessions.used, sessions.is_saturated) == (3, True)
    request.free()
    # AND a third one waits, while the next short request overtakes it
    third = asyncio.ensure_future(sessions.take(StreamUse.LONG))
    await asyncio.sleep(0)
    (await sessions.take()).free()
    assert not third.done()
    shell.free()
    (await third).free()
    slot.free()
    assert sessions.used == 0


async def test_starved_request_is_recorded() -> None:
    sessions = Sessions()
    sessions.limit = 1
    loop = asyncio.get_running_loop()
    before = loop.time() - 1.0
    held = await sessions.take()
    assert not sessions.starved(before)
    waiting = asyncio.ensure_future(sessions.take())
    await until(lambda: sessions.has_waiters)
    assert sessions.starved(before)
    waiting.cancel()
    await asyncio.gather(waiting, return_exceptions=True)
    assert sessions.starved(before)
    assert not sessions.starved(loop.time() + 1.0)
    held.free()


async def test_slot_changes_use_only_if_one_stays_free() -> None:
    sessions = Sessions()
    sessions.limit = 2
    first, second = await sessions.take(), await sessions.take()
    assert first.set_use(StreamUse.LONG)
    assert not second.set_use(StreamUse.LONG)
    assert not second.set_use(StreamUse.SPARE)
    assert first.set_use(StreamUse.SHORT)
    assert second.set_use(StreamUse.SPARE)


async def test_ping_without_free_slot_does_not_count_as_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    class Narrow(ScriptedEngine):
        """An engine whose ping does not come through."""

        no_room = True
        saturation_reason = ""
        received = 0

        @property
        def shared(self) -> Narrow:
            return self

        def starved(self, since: float) -> bool:
            return self.no_room

    engine = Narrow(ManualClock())
    engine.fails["GET /_ping"] = Unreachable("No answer.")
    status: Any = type("Status", (), {"mark_alive": lambda self: None, "last_seen": 0.0})()
    fetcher: Fetcher = type("Fetcher", (), {"waited": 0.0})()
    watched = EngineWatchdog(engine, engine.clock, status, fetcher, lambda: None)
    # GIVEN no free slot for the ping THEN the open connection counts as a response
    assert await watched.ping(watchdog.FIRST_PING_TIMEOUT)
    # AND with a free slot, the ping has failed
    engine.no_room = False
    assert not await watched.ping(watchdog.FIRST_PING_TIMEOUT)


# -- all together -------------------------------------------------------------------------------------------


async def _holds(process: Any) -> None:
    await process.stdin.read()
    process.exit(0)


@contextlib.asynccontextmanager
async def narrow(folder: Path, sessions: int = 2) -> AsyncIterator[tuple[EngineCluster, SshHost, FakeServer, SshPool]]:
    """An engine behind an sshd that forwards no sockets and allows few sessions."""
    async with contextlib.AsyncExitStack() as stack:
        server = await stack.enter_async_context(FakeServer("synthetic", count=3))
        commands = {"docker system dial-stdio": dial_stdio(server.socket_path), "hold": _holds}
        rules = Rules(no_auth=True, sessions=sessions, commands=commands)
        host = await stack.enter_async_context(ssh_host(rules))
        host.known(folder)
        pool = SshPool()
        stack.push_async_callback(pool.close)

        async def resolve() -> Resolution:
            return Resolution((host.target(folder),))

        engine = SdkEngine(SshNodeLink(resolve, pool, endpoint="ssh://worker"))
        cluster = EngineCluster(engine, interest=Interest(kinds=frozenset({Kind.CONTAINER})), chance=lambda: 0.0)
        stack.push_async_callback(cluster.aclose)
        await cluster.start()
        await until(lambda: Kind.CONTAINER in cluster.snapshot.listed)
        await until(lambda: server.counters.requests.get("/events", 0) > 0)
        yield cluster, host, server, pool


async def test_shell_displaces_event_stream_and_node_stays_live(tmp_path: Path) -> None:
    async with narrow(tmp_path) as (cluster, host, server, pool):
        states: set[LinkState] = set()
        end = cluster.subscribe(lambda _: states.add(cluster.snapshot.link.state))
        # WHEN a shell is open beside the events of a server that allows two sessions
        shell = await open_shell(pool, host.target(tmp_path), command="hold", term="")
        # THEN the shell has one, requests the other, and the reason for missing events is shown
        await until(lambda: "its sshd allows 2 sessions" in cluster.snapshot.link.problem)
        container = next(iter(server.api.host.containers.values()))
        container["Names"] = ["/renamed"]
        for _ in range(3):
            listed = await cluster.engine.list(Kind.CONTAINER)
            assert len(listed) >= 3
        listings = server.counters.requests.get("/containers/json", 0)
        await until(lambda: server.counters.requests.get("/containers/json", 0) > listings)
        # AND when the shell ends, events arrive again
        await shell.close()
        await until(lambda: not cluster.snapshot.link.problem)
        server.world.emit_container(server.api.host, container, "exec_create: after")
        await until(lambda: any("after" in e.action for e in cluster.events.tail(50)))
        # AND all the time the node was there, and no event is thought to be missing
        end()
        assert states == {LinkState.LIVE}
        assert not [e for e in cluster.events.tail(50) if e.source is not EventSource.ENGINE]


async def test_client_that_disconnects_while_waiting_leaks_no_slot(tmp_path: Path) -> None:
    async with narrow(tmp_path) as (cluster, host, server, pool):
        # GIVEN a shell, which leaves one session, and a request that takes it
        shell = await open_shell(pool, host.target(tmp_path), command="hold", term="")
        await until(lambda: "its sshd allows 2 sessions" in cluster.snapshot.link.problem)
        server.faults.set("/images/json", "hang")
        pending = asyncio.ensure_future(cluster.engine.list(Kind.IMAGE))
        async with pool.lease(host.target(tmp_path)) as link:
            await until(lambda: server.counters.requests.get("/images/json", 0) > 0)
            # WHEN another client waits and disconnects
            engine = cluster.engine
            assert isinstance(engine, SdkEngine)
            waiting = asyncio.ensure_future(engine.link.dial())
            await until(lambda: link.sessions.has_waiters)
            waiting.cancel()
            # THEN it stops waiting, and the next request gets the slot
            server.faults.clear()
            pending.cancel()
            await asyncio.gather(pending, return_exceptions=True)
            assert await engine.list(Kind.NETWORK)
            await shell.close()
            await until(lambda: not cluster.snapshot.link.problem)


async def test_closing_streams_do_not_block_new_ones() -> None:
    # GIVEN all the streams that a server's sessions allow, each with its channel
    sessions = Sessions()
    sessions.limit = 4
    clients = [ChannelStream(sessions) for _ in range(3)]
    for client in clients:
        client.slot = await sessions.take(StreamUse.SPARE)
        client.connection_made(MagicMock())
    with pytest.raises(Unreachable):
        await sessions.take(StreamUse.SPARE)
    # WHEN their readers have left, and the server has not freed their sessions yet
    clients[0].close()
    clients[1].close()
    # THEN a new stream takes the free slot, and the next one waits for theirs
    await sessions.take(StreamUse.SPARE)
    waiting = asyncio.ensure_future(sessions.take(StreamUse.SPARE))
    await until(lambda: sessions.has_waiters)
    assert clients[0].slot is not None
    clients[0].slot.free()
    async with asyncio.timeout(60):
        await waiting


async def test_only_an_idle_stream_gives_up_its_session() -> None:
    # GIVEN a stream in the middle of a request
    sessions = Sessions()
    stream, channel = ChannelStream(sessions), MagicMock()
    stream.slot = await sessions.take()
    stream.connection_made(channel)
    assert not stream.close_if_idle()
    # WHEN it is claimed for the next one, THEN it keeps its session
    stream.rest()
    assert stream.reuse(StreamUse.SHORT)
    assert not stream.close_if_idle()
    # WHEN it is closed between two requests, THEN no further request is sent on it
    stream.rest()
    assert stream.close_if_idle()
    assert not stream.reuse(StreamUse.SHORT)
    channel.close.assert_called_once_with()


async def test_data_received_before_the_first_read_is_kept() -> None:
    stream = ChannelStream(Sessions())
    stream.connection_made(MagicMock())
    stream.data_received(b"HTTP/1.1 ", None)
    stream.data_received(b"a warning on stderr", 1)
    stream.data_received(b"200", None)
    stream.connection_lost(None)
    assert (await stream.read(), await stream.read()) == (b"HTTP/1.1 200", b"")


async def test_log_without_a_free_session_does_not_blame_the_engine(tmp_path: Path) -> None:
    async with narrow(tmp_path) as (cluster, host, _, pool):
        shell = await open_shell(pool, host.target(tmp_path), command="hold", term="")
        cluster.engine._timeouts = Timeouts(stream=0.1)
        key = next(iter(cluster.snapshot.containers.values())).key
        with pytest.raises(TimedOut, match="no free SSH session"):
            async with cluster.engine.logs(key, LogOptions(follow=True)):
                pass
        await shell.close()
