"""The patches that spare asyncssh a thread switch and most keepalive timers."""

from __future__ import annotations

import asyncio
import threading
from types import SimpleNamespace
from unittest.mock import Mock

import asyncssh
import pytest

from backends.nodes.ssh import library
from tests.unit.backends.nodes.ssh.ssh_double import ssh_host


@pytest.mark.parametrize(("config", "is_inline"), [(None, True), ([], False)])
async def test_options_without_a_configuration_are_built_inline(monkeypatch, config, is_inline) -> None:
    await library.load()
    from asyncssh import SSHClientConnectionOptions

    threads = []
    monkeypatch.setattr(SSHClientConnectionOptions, "__init__", lambda *_, **__: threads.append(threading.get_ident()))
    await SSHClientConnectionOptions.construct(None, config=config)
    assert (threads == [threading.get_ident()]) == is_inline


@pytest.mark.parametrize(("left", "is_reset"), [(None, True), (29.0, False), (20.0, True)])
async def test_data_postpones_a_keepalive_unless_it_just_did(left, is_reset) -> None:
    await library.load()
    from asyncssh.connection import SSHConnection

    timer = left and SimpleNamespace(when=lambda: 100.0 + left)
    connection = Mock(_keepalive_timer=timer, _keepalive_interval=30, _loop=SimpleNamespace(time=lambda: 100.0))
    SSHConnection._reset_keepalive_timer(connection)
    assert connection._set_keepalive_timer.called == is_reset


async def test_an_idle_connection_outlasts_its_keepalives() -> None:
    await library.load()
    async with ssh_host() as host:
        options = {"config": None, "known_hosts": None, "client_keys": None, "keepalive_interval": 1}
        async with asyncssh.connect("127.0.0.1", host.port, keepalive_count_max=3, **options) as connection:
            await asyncio.sleep(10)
            assert not connection.is_closed()


async def test_a_part_of_a_packet_counts_as_a_response() -> None:
    await library.load()
    connection = Mock(_keepalive_count=2, _inpbuf=bytearray())
    asyncssh.SSHClientConnection.data_received(connection, b"part")
    assert (connection._keepalive_count, connection._inpbuf) == (0, b"part")
