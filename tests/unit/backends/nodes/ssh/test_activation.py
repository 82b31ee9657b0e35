"""A stopped engine behind ``docker.socket`` gets no connection, locally or over SSH."""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
import socket
import subprocess
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from backends.engine.contexts import EndpointSpec
from backends.model import Snapshot
from backends.model.api import NodeLink
from backends.nodes.local_machine import run_local
from backends.nodes.relay.link import RelayNodeLink
from backends.nodes.ssh.resolve import Resolution
from backends.nodes.ssh_provider import Machines
from backends.nodes.transport import activation, local
from backends.util.errors import EngineStopped
from tests.unit.backends.nodes.ssh.ssh_double import Rules, ssh_host, until
from tests.unit.backends.nodes.ssh.test_transport import transported


class Systemd:
    """Holds a socket, and provides a ``systemctl`` that lists it under another spelling of its path."""

    def __init__(self, folder: Path, listener: socket.socket) -> None:
        self.path, self.state, self._listener = str(folder / "d.sock"), folder / "state", listener
        listener.bind(self.path)
        listener.listen()
        listener.setblocking(False)
        self.state.write_text("active")
        (folder / "systemctl").write_text(
            f'#!/bin/sh\n[ "$*" = "is-active docker.service" ] && exec cat {self.state}\n'
            f"echo {folder}/./d.sock docker.socket docker.service\n"
        )
        (folder / "systemctl").chmod(0o755)
        self.rules = Rules(no_auth=True, sockets={self.path: self.path}, commands={"sh -c": _really_run})

    def hang_up(self) -> int:
        """Closes the waiting connections, and returns their number."""
        count = 0
        with contextlib.suppress(BlockingIOError):
            while True:
                self._listener.accept()[0].close()
                count += 1
        return count


async def _really_run(process: Any) -> None:
    process.stdout.write((await run_local(process.command, 60)).stdout)
    process.exit(0)


@pytest.fixture
async def systemd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Systemd]:
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(local, "_may_be_systemd", lambda _: True)
    monkeypatch.setattr(activation, "_GRACE", -1)
    monkeypatch.setattr(activation, "_TIMEOUT", 60)
    with socket.socket(socket.AF_UNIX) as listener:
        yield Systemd(tmp_path, listener)


@pytest.fixture(params=["local", "ssh"])
async def link(request: pytest.FixtureRequest, systemd: Systemd, tmp_path: Path) -> AsyncIterator[NodeLink]:
    if request.param == "local":
        yield local.LocalNodeLink(EndpointSpec(f"unix://{systemd.path}"))
        return
    async with ssh_host(systemd.rules) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path), socket=systemd.path) as ssh:
            yield ssh


@pytest.mark.parametrize("state", ["deactivating", "inactive", "failed"])
async def test_stopped_engine_is_left_alone_until_it_runs(link: NodeLink, systemd: Systemd, state: str) -> None:
    # GIVEN a connection, and a refresh while the engine still ran
    await link.open()
    (await link.dial()).close()
    link.allow_start()
    systemd.hang_up()
    # WHEN the engine stops THEN neither a new stream nor a reconnect touches the socket
    systemd.state.write_text(state)
    for attempt in (link.dial, link.open, link.dial):
        with pytest.raises(EngineStopped):
            await attempt()
    assert not systemd.hang_up()
    # WHEN the operator starts it THEN the reconnect works
    systemd.state.write_text("active")
    await link.open()
    assert systemd.hang_up()


async def test_first_attempt_and_each_manual_retry_connect_once(link: NodeLink, systemd: Systemd) -> None:
    systemd.state.write_text("inactive")
    for _ in range(2):
        await link.open()
        with pytest.raises(EngineStopped):
            await link.open()
        assert systemd.hang_up() == 1
        link.allow_start()


async def test_other_node_is_not_started_by_the_first_attempt(
    systemd: Systemd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    systemd.state.write_text("inactive")
    async with ssh_host(systemd.rules) as host, contextlib.aclosing(Machines()) as machines:
        host.known(tmp_path)

        async def resolve(*_: object) -> Resolution:
            return Resolution((host.target(tmp_path),), socket=systemd.path)

        monkeypatch.setattr(machines, "_resolve", resolve)
        link = machines.quiet_link(Mock(), Mock(snapshot=Snapshot()))
        with pytest.raises(EngineStopped):
            await link.open()
        # An obstacle would call for the relay service.
        assert (systemd.hang_up(), link.access_status.obstacle) == (0, None)
        await link.allow()
        await link.open()
        assert systemd.hang_up()
        await link.close()


async def test_relay_opens_no_stream_after_the_engine_hung_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("backends.nodes.relay.link.tunnel_options", lambda *_: {})
    link = RelayNodeLink(Mock(), Mock(create_unix_connection=lambda *_: asyncio.sleep(0)), Mock(), {})
    stream: Any = await link.dial()
    stream.rest()
    stream.eof_received()
    with pytest.raises(ConnectionError, match="stopping"):
        await link.dial()


@pytest.mark.skipif(not shutil.which("systemd-socket-activate"), reason="needs systemd-socket-activate (systemd)")
async def test_real_activator_that_takes_over_the_socket(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(activation, "_TIMEOUT", 60)
    path = tmp_path / "d.sock"
    link = local.LocalNodeLink(EndpointSpec(f"unix://{path}"))
    with socket.create_server(str(path), family=socket.AF_UNIX):
        await link.open()
    path.rename(tmp_path / "old.sock")
    activator = await asyncio.create_subprocess_exec(
        "systemd-socket-activate", "-l", path, "sleep", "600", stderr=subprocess.DEVNULL
    )
    try:
        await until(path.exists)
        for attempt in (link.dial, link.open):
            with pytest.raises(EngineStopped):
                await attempt()
    finally:
        activator.kill()
        await activator.wait()


async def test_one_failed_check_does_not_end_the_checks() -> None:
    answers = [Mock(stdout=b"service=active"), TimeoutError(), Mock(stdout=b"service=inactive")]
    gate = activation.ActivationGate(AsyncMock(side_effect=answers))
    await gate.before_open("d.sock")
    gate.distrust()
    await gate.before_dial()
    await gate.before_dial()
    with pytest.raises(EngineStopped):
        await gate.before_dial()


async def test_an_engine_started_by_hand_is_not_stopped(link: NodeLink, systemd: Systemd, tmp_path: Path) -> None:
    systemd.state.write_text("failed")
    (tmp_path / "dockerd").symlink_to("/bin/sh")
    dockerd = await asyncio.create_subprocess_exec(tmp_path / "dockerd", stdin=subprocess.PIPE)
    (tmp_path / "docker.pid").write_text(str(dockerd.pid))
    try:
        await link.open()
        await link.open()
    finally:
        dockerd.kill()
        await dockerd.wait()
    with pytest.raises(EngineStopped):
        await link.open()
