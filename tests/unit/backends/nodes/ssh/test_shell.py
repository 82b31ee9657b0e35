"""A shell over SSH: bytes, terminal sizes, exit codes, back pressure and lost connections."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import asyncssh
import pytest

from backends.model.api import ExecSession
from backends.nodes.ssh import dial
from backends.nodes.ssh.pool import SshPool
from backends.nodes.ssh.shell import SshShell, open_shell, run_on
from backends.util.errors import Disconnected, Unreachable
from tests.unit.backends.nodes.ssh.ssh_double import Rules, SshHost, prints, ssh_host, until


async def talk(process: Any) -> None:
    """Prints its terminal type and size, then echoes lines."""
    columns, rows = (process.term_size or (0, 0))[:2]
    process.stdout.write(f"{process.term_type or 'none'} {columns}x{rows}\n".encode())
    while True:
        try:
            line = await process.stdin.readline()
        except asyncssh.TerminalSizeChanged as change:
            process.stdout.write(f"{change.width}x{change.height}\n".encode())
            continue
        if line.startswith(b"exit "):
            process.exit(int(line[5:]))
            return
        if line.startswith(b"kill"):
            process.exit_with_signal("TERM")
            return
        if not line:
            process.stdout.write(b"end of input")
            process.exit(0)
            return
        process.stdout.write(line)


@contextlib.asynccontextmanager
async def shell_on(folder: Path, act: Any = talk, **options: Any) -> AsyncIterator[tuple[SshHost, SshPool, SshShell]]:
    async with ssh_host(Rules(no_auth=True, commands={"": act})) as host:
        host.known(folder)
        pool = SshPool()
        shell = await open_shell(pool, host.target(folder), **options)
        try:
            yield host, pool, shell
        finally:
            await shell.close()
            await pool.close()


async def read_until(shell: SshShell, end: bytes) -> bytes:
    data = b""
    async with asyncio.timeout(60):
        while end not in data:
            more = await shell.read()
            assert more, data
            data += more
    return data


async def test_a_login_shell_has_a_terminal_and_its_size_follows(tmp_path: Path) -> None:
    async with shell_on(tmp_path, size=(101, 33), term="xterm") as (host, _, shell):
        session: ExecSession = shell
        assert await read_until(shell, b"\n") == b"xterm 101x33\n"
        await session.resize(77, 22)
        assert await read_until(shell, b"\n") == b"77x22\n"
        assert host.commands == [""]
        assert session.command == ()


async def test_binary_data_passes_unchanged(tmp_path: Path) -> None:
    async with shell_on(tmp_path) as (_, _, shell):
        await read_until(shell, b"\n")
        sent = bytes(b for b in range(256) if b != 10) * 50 + b"\n"
        await shell.write(sent)
        assert await read_until(shell, b"\n") == sent
        await shell.write(b"still there\n")
        assert await read_until(shell, b"\n") == b"still there\n"


async def test_the_exit_code(tmp_path: Path) -> None:
    async with shell_on(tmp_path) as (_, _, shell):
        await shell.write(b"exit 7\n")
        assert await shell.wait() == 7
        await read_until(shell, b"\n")
        assert await shell.read() == b""
        with pytest.raises(Disconnected):
            await shell.write(b"x")


async def test_signal_gives_exit_code_128_plus_number(tmp_path: Path) -> None:
    async with shell_on(tmp_path) as (_, _, shell):
        await shell.write(b"kill\n")
        assert await shell.wait() == 128 + 15


async def test_its_input_can_be_closed_alone(tmp_path: Path) -> None:
    async with shell_on(tmp_path) as (_, _, shell):
        await shell.write_eof()
        assert (await read_until(shell, b"input")).endswith(b"end of input")
        assert await shell.wait() == 0


async def test_a_command_without_a_terminal(tmp_path: Path) -> None:
    async with shell_on(tmp_path, command="cat things", term="") as (host, _, shell):
        assert (await read_until(shell, b"\n")).startswith(b"none")
        assert host.commands == ["cat things"]
        assert shell.command == ("cat things",)


async def test_slow_reader_applies_back_pressure(tmp_path: Path) -> None:
    written = 0

    async def flood(process: Any) -> None:
        nonlocal written
        while True:
            process.stdout.write(bytes(65536))
            await process.stdout.drain()
            written += 65536

    async with shell_on(tmp_path, flood) as (_, _, shell):
        last = -1
        while last != written:
            last = written
            await asyncio.sleep(0.3)
        assert 0 < written < 32 * 1024 * 1024
        # WHEN it is read again, THEN it goes on
        got, enough = 0, written + 8 * 1024 * 1024
        async with asyncio.timeout(60):
            while got < enough:
                got += len(await shell.read())


async def test_a_lost_connection_ends_it_without_an_exit_code(tmp_path: Path) -> None:
    async with shell_on(tmp_path) as (host, _, shell):
        await read_until(shell, b"\n")
        host.hang_up()
        async with asyncio.timeout(60):
            while await shell.read():
                pass
            with pytest.raises(Disconnected, match="was lost"):
                await shell.wait()


async def test_unresponsive_machine_is_reported_to_the_shell(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a shell WHEN dnet-tui drops the connection because the machine is unresponsive
    async with shell_on(tmp_path) as (_, _, shell):
        await read_until(shell, b"\n")
        with monkeypatch.context() as patched:
            patched.setattr(dial, "seconds_since_received", lambda _: dial.DEAD_LINK_TIMEOUT + 1)
            async with asyncio.timeout(60):
                while await shell.read():
                    pass
        # THEN that is given as the reason, not a closed connection
        with pytest.raises(Disconnected, match="stopped responding"):
            await shell.wait()


async def test_shell_shares_and_releases_the_connection(tmp_path: Path) -> None:
    async with shell_on(tmp_path) as (host, pool, shell):
        target = host.target(tmp_path)
        assert (await run_on(pool, target, "anything")).stdout.endswith(b"end of input")
        assert len(host.connections) == 1
        await shell.close()
        await until(lambda: not host.connections)


async def test_a_machine_that_gives_no_shell(tmp_path: Path) -> None:
    async with ssh_host(Rules(no_auth=True, sessions=0, commands={"": prints()})) as host:
        host.known(tmp_path)
        pool = SshPool()
        with pytest.raises(Unreachable, match="does not allow ops to open a terminal"):
            await open_shell(pool, host.target(tmp_path))
        await until(lambda: not host.connections)
        await pool.close()
