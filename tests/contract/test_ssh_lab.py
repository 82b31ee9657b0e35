"""SSH against real servers: misconfigured machines, and links that are cut and restored."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from dataclasses import replace

import pytest

from backends.engine.client import SdkEngine
from backends.model import Event, Kind
from backends.model.access.status import LinkPhase
from backends.nodes.ssh import dial
from backends.nodes.ssh.pool import SshPool
from backends.nodes.ssh.resolve import Resolution
from backends.nodes.ssh.shell import open_shell, run_on
from backends.nodes.transport.ssh import SshNodeLink
from backends.util.errors import (
    BackendError,
    Disconnected,
    HostKeyChanged,
    HostKeyUnknown,
    PermissionRefused,
    TimedOut,
    Unreachable,
)
from tests.lab.lab import Lab
from tests.lab.ssh import login, sockets_in, ssh_lab
from tests.unit.backends.nodes.ssh.ssh_double import until

__all__ = ["ssh_lab"]
pytestmark = pytest.mark.lab


@pytest.fixture
async def pool(ssh_lab: Lab, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[SshPool]:
    """Connections that start at the gate."""
    monkeypatch.setattr(dial, "make_socket", sockets_in(ssh_lab.manager.pid))
    ssh_pool = SshPool()
    yield ssh_pool
    await ssh_pool.close()


@contextlib.asynccontextmanager
async def engine_on(
    lab: Lab, pool: SshPool, node: str, *, user: str = "", sudo: bool = False
) -> AsyncIterator[tuple[SdkEngine, SshNodeLink]]:
    target = await login(lab, node, user=user)

    async def resolve() -> Resolution:
        return Resolution((target,), sudo=sudo)

    transport = SshNodeLink(resolve, pool, endpoint=f"ssh://{node}")
    engine = SdkEngine(transport)
    try:
        yield engine, transport
    finally:
        await engine.aclose()


@pytest.mark.parametrize(
    ("node", "how", "via"),
    [
        ("gate", "ssh", ""),
        ("nostream", "ssh, dial-stdio", ""),
        ("notcp", "ssh, dial-stdio", ""),
        ("inner", "ssh", "gate"),
    ],
)
async def test_each_engine_uses_the_expected_access_method(
    ssh_lab: Lab, pool: SshPool, node: str, how: str, via: str
) -> None:
    async with engine_on(ssh_lab, pool, node) as (engine, transport):
        await engine.connect()
        assert (await engine.info()).name == node
        assert transport.access_status.access_method == how
        assert transport.access_status.link is not None
        assert bool(transport.access_status.link.target.via) is bool(via)
        assert transport.access_status.link.login.startswith("key ")
        assert transport.access_status.link.server.startswith("SSH-2.0-OpenSSH")


async def test_user_without_socket_access_needs_sudo(ssh_lab: Lab, pool: SshPool) -> None:
    async with engine_on(ssh_lab, pool, "gate", user="plain", sudo=True) as (engine, transport):
        await engine.connect()
        assert transport.access_status.access_method == "ssh, with sudo"
        assert (await engine.info()).name == "gate"
    async with engine_on(ssh_lab, pool, "gate", user="plain") as (engine, _):
        with pytest.raises(PermissionRefused, match="plain has no permission to use the engine") as caught:
            await engine.connect()
        assert "permission denied" in caught.value.original
        assert "docker" in caught.value.hint


async def test_failed_sudo_is_reported(ssh_lab: Lab, pool: SshPool) -> None:
    async with engine_on(ssh_lab, pool, "gate", user="guest", sudo=True) as (engine, _):
        with pytest.raises(PermissionRefused) as caught:
            await engine.connect()
        assert "sudo failed" in caught.value.hint


async def test_changed_and_unknown_host_keys_are_refused(ssh_lab: Lab, pool: SshPool) -> None:
    async with engine_on(ssh_lab, pool, "changed") as (engine, _):
        with pytest.raises(HostKeyChanged) as changed:
            await engine.connect()
        assert changed.value.fingerprint != changed.value.old_fingerprint
        assert changed.value.file.endswith("known_hosts")
    async with engine_on(ssh_lab, pool, "unknown") as (engine, _):
        with pytest.raises(HostKeyUnknown):
            await engine.connect()


async def test_unresponsive_down_and_missing_hosts_fail(ssh_lab: Lab, pool: SshPool) -> None:
    expected: dict[str, type[BackendError]] = {"silent": TimedOut, "down": Unreachable}
    for node, kind in expected.items():
        async with engine_on(ssh_lab, pool, node) as (engine, _):
            with pytest.raises(kind):
                await engine.connect()
    nowhere = replace(await login(ssh_lab, "down"), host=f"{ssh_lab.spec.subnet}200")
    async with pool.lease(nowhere) as link:
        with pytest.raises((TimedOut, Unreachable)):
            await link.connect()


async def test_dead_host_does_not_block_the_others(ssh_lab: Lab, pool: SshPool) -> None:
    async with engine_on(ssh_lab, pool, "silent") as (dead, _), engine_on(ssh_lab, pool, "gate") as (engine, _):
        waiting = asyncio.create_task(dead.connect())
        await engine.connect()
        assert not waiting.done()
        waiting.cancel()
        await asyncio.gather(waiting, return_exceptions=True)


async def test_more_requests_than_max_sessions(ssh_lab: Lab, pool: SshPool) -> None:
    # GIVEN a server that allows four, one of which is an event stream's
    async with engine_on(ssh_lab, pool, "nostream") as (engine, _):
        await engine.connect()
        async with engine.events():
            responses = await asyncio.gather(*(engine.list(Kind.NETWORK) for _ in range(20)))
        assert all(responses)


async def test_no_process_remains_after_close(ssh_lab: Lab, pool: SshPool) -> None:
    async with engine_on(ssh_lab, pool, "nostream") as (engine, _):
        await engine.connect()
        assert "dial-stdio" in ssh_lab.nodes["nostream"].run("ps", "ax", "-o", "args")
    async with asyncio.timeout(90):
        while "dial-stdio" in ssh_lab.nodes["nostream"].run("ps", "ax", "-o", "args"):
            await asyncio.sleep(0.1)


async def events_until(engine: SdkEngine, name: str, ready: asyncio.Event) -> list[Event]:
    seen: list[Event] = []
    async with engine.events() as batches:
        ready.set()
        async for batch in batches:
            seen += batch
            if any(name in event.name for event in batch):
                return seen
    return seen


@pytest.mark.parametrize("node", ["inner", "nostream"])
async def test_cut_link_ends_the_event_stream_and_reconnects(ssh_lab: Lab, pool: SshPool, node: str) -> None:
    machine = ssh_lab.nodes[node]
    async with engine_on(ssh_lab, pool, node) as (engine, transport), engine_on(ssh_lab, pool, "notcp") as (other, _):
        await engine.connect()
        await other.connect()
        back = asyncio.Event()
        transport.on_reconnect = back.set
        # GIVEN an event stream
        ready = asyncio.Event()
        listening = asyncio.create_task(events_until(engine, "never", ready))
        await ready.wait()
        # WHEN the link is cut
        machine.cut_link()
        try:
            # THEN that is noticed, and others go on
            with pytest.raises(Disconnected):
                async with asyncio.timeout(90):
                    await listening
            assert transport.access_status.link is not None
            assert transport.access_status.link.phase is not LinkPhase.UP
            assert (await other.info()).name == "notcp"
        finally:
            machine.restore_link()
        # AND once it is restored, we reconnect
        async with asyncio.timeout(90):
            await back.wait()
        await engine.connect()
        ready = asyncio.Event()
        listening = asyncio.create_task(events_until(engine, f"after-{node}", ready))
        await ready.wait()
        machine.docker("network", "create", f"after-{node}")
        try:
            async with asyncio.timeout(90):
                assert await listening
        finally:
            machine.docker("network", "rm", f"after-{node}")


async def test_connection_survives_a_short_outage(ssh_lab: Lab, pool: SshPool) -> None:
    machine = ssh_lab.nodes["notcp"]
    target = await login(ssh_lab, "notcp")
    async with pool.lease(target) as link:
        connection = await link.connect()
        machine.cut_link()
        await asyncio.sleep(1.0)
        machine.restore_link()
        assert (await run_on(pool, target, "echo here")).stdout == b"here\n"
        assert await link.connect() is connection


async def test_link_reconnects_after_sshd_restart(ssh_lab: Lab, pool: SshPool) -> None:
    machine = ssh_lab.nodes["notcp"]
    target = await login(ssh_lab, "notcp")
    async with pool.lease(target) as link:
        first = await link.connect()
        machine.stop_sshd()
        await until(lambda: not link.is_connected, 90)
        machine.start_sshd()
        await until(lambda: link.is_connected, 90)
        assert await link.connect() is not first


async def test_login_shell_on_a_host(ssh_lab: Lab, pool: SshPool) -> None:
    shell = await open_shell(pool, await login(ssh_lab, "inner"), size=(101, 33))
    await shell.write(
        b"PS1= PS2=; hostname; stty size; printf '\\377\\376\\n'; shopt -q login_shell && echo log''in; exit 5\n"
    )
    data = b""
    async with asyncio.timeout(90):
        while more := await shell.read():
            data += more
        assert await shell.wait() == 5
    await shell.close()
    for expected in (b"inner", b"33 101", b"\xff\xfe", b"login"):
        assert expected in data


async def test_cut_link_disconnects_a_shell(ssh_lab: Lab, pool: SshPool) -> None:
    machine = ssh_lab.nodes["notcp"]
    shell = await open_shell(pool, await login(ssh_lab, "notcp"))
    await shell.write(b"echo rea''dy\n")
    data = b""
    async with asyncio.timeout(90):
        while b"ready" not in data:
            data += await shell.read()
    machine.cut_link()
    try:
        async with asyncio.timeout(90):
            while await shell.read():
                pass
            with pytest.raises(Disconnected, match="stopped responding"):
                await shell.wait()
    finally:
        machine.restore_link()
        await shell.close()
