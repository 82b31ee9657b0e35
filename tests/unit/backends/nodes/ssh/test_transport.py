"""The engine behind SSH: socket forwarding, dial-stdio, and their errors."""

from __future__ import annotations

import asyncio
import contextlib
import os
import subprocess
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from backends.engine.contexts import EndpointSpec
from backends.model.access.questions import YES
from backends.model.access.status import LinkPhase
from backends.model.access.target import SshTarget
from backends.model.api import StreamUse
from backends.nodes.ssh import channels
from backends.nodes.ssh.engine_access import facts_command
from backends.nodes.ssh.pool import SshLink, SshPool
from backends.nodes.ssh.resolve import Resolution
from backends.nodes.ssh.shell import run
from backends.nodes.ssh_provider import Machines
from backends.nodes.transport.base import local_socket
from backends.nodes.transport.ssh import SshNodeLink
from backends.util.errors import (
    AuthRefused,
    BackendError,
    HostKeyChanged,
    HostKeyRefused,
    PermissionRefused,
    TimedOut,
    Unreachable,
)
from tests.contract.support import output
from tests.unit.backends.nodes.ssh.ssh_double import (
    Rules,
    ScriptedUser,
    SshHost,
    dial_stdio,
    key,
    prints,
    ssh_host,
    until,
)

PING = b"GET /_ping HTTP/1.1\r\n\r\n"
SOCKET = "/var/run/docker.sock"
DENIED = "failed to open the raw stream connection: dial unix /var/run/docker.sock: connect: permission denied\n"
FACTS = "ops\nops adm\n\nunix:///var/run/docker.sock\nroot:docker, mode 0660\n"


@pytest.fixture
async def engine(tmp_path: Path) -> AsyncIterator[str]:
    """A stub engine: responds to an HTTP ping, and echoes everything after ``RAW``."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            first = await reader.read(3)
            if first == b"RAW":
                while data := await reader.read(65536):
                    writer.write(data)
                    await writer.drain()
                writer.write(b"the end")
            elif first:
                while not first.endswith(b"\r\n\r\n"):
                    first += await reader.read(65536)
                writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nOK")
        except OSError:
            pass
        finally:
            writer.close()

    path = str(tmp_path / "real.sock")
    server = await asyncio.start_unix_server(serve, path)
    yield path
    server.close()


@contextlib.asynccontextmanager
async def transported(
    *targets: SshTarget,
    prompter: ScriptedUser | None = None,
    sudo: bool | None = None,
    socket: str = "",
    chosen: bool = False,
    **options: Any,
) -> AsyncIterator[SshNodeLink]:
    pool = SshPool(prompter)

    async def resolve() -> Resolution:
        return Resolution(targets, sudo=sudo, socket=socket, use_remote_context=chosen)

    transport = SshNodeLink(resolve, pool, endpoint="ssh://worker", **options)
    try:
        yield transport
    finally:
        await transport.close()
        await pool.close()


async def exchange(transport: SshNodeLink, sent: bytes) -> bytes:
    """Sends and closes the input, while reading to the end: an echo that is not read stops the sender."""
    with contextlib.closing(await transport.dial()) as stream:
        async with asyncio.TaskGroup() as group:
            received = group.create_task(output(stream))
            await stream.write(sent)
            await stream.write_eof()
        return received.result()


def commands(socket_path: str) -> dict[str, Any]:
    return {"docker system dial-stdio": dial_stdio(socket_path), "sh -c": prints(stdout=FACTS)}


async def test_a_forwarded_socket(tmp_path: Path, engine: str) -> None:
    async with ssh_host(Rules(no_auth=True, sockets={SOCKET: engine})) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path)) as transport:
            await transport.open()
            assert transport.access_status.access_method == "ssh"
            assert transport.endpoint == f"ssh://ops@127.0.0.1:{host.port}"
            assert (await exchange(transport, b"GET / HTTP/1.1\r\n\r\n")).endswith(b"OK")
            async with local_socket(transport) as path:
                assert os.stat(os.path.dirname(path)).st_mode & 0o777 == 0o700
                assert len(path.encode()) <= 107
            assert not os.path.exists(os.path.dirname(path))
            await transport.open()
        await until(lambda: not host.connections)


@pytest.mark.parametrize("forwarding", [True, False])
async def test_all_bytes_pass_and_half_close_works(tmp_path: Path, engine: str, forwarding: bool) -> None:
    rules = Rules(no_auth=True, sockets={SOCKET: engine} if forwarding else {}, commands=commands(engine))
    async with ssh_host(rules) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path)) as transport:
            await transport.open()
            assert transport.access_status.access_method == ("ssh" if forwarding else "ssh, dial-stdio")
            sent = bytes(range(256)) * 20_000
            received = await asyncio.gather(*(exchange(transport, b"RAW" + sent) for _ in range(3)))
    assert all(data == sent + b"the end" for data in received)


async def test_a_reader_that_does_not_read_stops_the_sender(tmp_path: Path, engine: str) -> None:
    async with ssh_host(Rules(no_auth=True, sockets={SOCKET: engine})) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path)) as transport:
            await transport.open()
            stream = await transport.dial()
            sent = 0

            async def flood() -> None:
                nonlocal sent
                await stream.write(b"RAW")
                while True:
                    await stream.write(bytes(65536))
                    sent += 65536

            flooding = asyncio.create_task(flood())
            # THEN writing blocks once the buffers are full
            last = -1
            while last != sent:
                last = sent
                await asyncio.sleep(0.5)
            assert 0 < sent < 64 * 1024 * 1024
            # AND others are served meanwhile
            assert (await exchange(transport, b"GET / HTTP/1.1\r\n\r\n")).endswith(b"OK")
            flooding.cancel()
            assert await stream.read()
            stream.close()


async def test_dial_stdio_is_used_without_socket_forwarding(tmp_path: Path, engine: str) -> None:
    async with ssh_host(Rules(no_auth=True, commands=commands(engine))) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path)) as transport:
            await transport.open()
            assert (await exchange(transport, b"GET / HTTP/1.1\r\n\r\n")).endswith(b"OK")
            assert [(step.name, step.ok) for step in transport.access_status.steps] == [
                ("connect", True),
                ("host key", True),
                ("login", True),
                ("forward", False),
                ("dial-stdio", True),
            ]
            assert "100 to 200 ms" in transport.access_status.note


@pytest.mark.parametrize("in_mapping", [True, False, None])
async def test_sudo_only_where_it_is_allowed(tmp_path: Path, engine: str, in_mapping: bool | None) -> None:
    rules = Rules(
        no_auth=True,
        commands={
            "docker": prints(stderr=DENIED, status=1),
            "sh -c": prints(stdout=FACTS),
            "sudo -n docker": dial_stdio(engine),
        },
    )
    async with ssh_host(rules) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path), sudo=in_mapping) as transport:
            if in_mapping:
                await transport.open()
                assert transport.access_status.access_method == "ssh, with sudo"
                return
            with pytest.raises(PermissionRefused) as caught:
                await transport.open()
    assert not any("sudo" in command for command in host.commands)
    assert "has no permission to use the engine on 127.0.0.1" in str(caught.value)
    assert "The socket is owned by root:docker, mode 0660. ops is in: ops, adm." in caught.value.hint
    assert "permission denied" in caught.value.original
    assert transport.access_status.problem is caught.value


async def test_sudo_password_requirement_is_reported(tmp_path: Path) -> None:
    rules = Rules(
        no_auth=True,
        commands={
            "docker": prints(stderr=DENIED, status=1),
            "sudo": prints(stderr="sudo: a password is required\n", status=1),
        },
    )
    async with ssh_host(rules) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path), sudo=True) as transport:
            with pytest.raises(PermissionRefused) as caught:
                await transport.open()
    assert "a password is required" in caught.value.hint


@pytest.mark.parametrize(
    ("stderr", "status", "expected"),
    [
        ("bash: line 1: docker: command not found\n", 127, "docker is not found"),
        ("dial unix /var/run/docker.sock: connect: no such file or directory\n", 1, "no engine responds"),
        ("", 3, "exited with code 3"),
    ],
)
async def test_error_is_derived_from_command_output(tmp_path: Path, stderr: str, status: int, expected: str) -> None:
    async with ssh_host(Rules(no_auth=True, commands={"docker": prints(stderr=stderr, status=status)})) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path)) as transport:
            with pytest.raises(Unreachable, match=expected):
                await transport.open()


async def test_a_server_that_runs_no_commands_either(tmp_path: Path) -> None:
    async with ssh_host(Rules(no_auth=True, sessions=0)) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path)) as transport:
            with pytest.raises(Unreachable, match="does not allow ops to run commands"):
                await transport.open()


async def test_single_session_server_is_reported(tmp_path: Path, engine: str) -> None:
    # GIVEN a server without forwarding that allows one session, which a stream takes
    rules = Rules(no_auth=True, sessions=1, commands=commands(engine))
    async with ssh_host(rules) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path)) as transport:
            await transport.open()
            stream = await transport.dial(StreamUse.LONG)
            await stream.write(b"RAW\r\n")
            link = transport.link
            assert link is not None
            await until(lambda: host.running == 1 and link.sessions.used == 1)
            # WHEN a request finds no free slot, and the transport is reopened
            request = asyncio.create_task(exchange(transport, PING))
            await until(lambda: link.sessions.limit == 1)
            with pytest.raises(Unreachable, match="allows only one session") as caught:
                await transport.open()
            # THEN the error repeats until the user raises the limit and retries
            assert "MaxSessions" in caught.value.hint
            with pytest.raises(Unreachable, match="allows only one session"):
                await transport.open()
            stream.close()
            request.cancel()
            rules.sessions = 10
            await transport.allow()
            await transport.open()
            assert transport.access_status.access_method == "ssh, dial-stdio"


async def test_socket_of_the_remote_cli_is_used(tmp_path: Path, engine: str) -> None:
    rootless = "/run/user/1000/docker.sock"
    facts = FACTS.replace("unix:///var/run/docker.sock", f"unix://{rootless}")
    rules = Rules(no_auth=True, sockets={rootless: engine}, commands={"sh -c": prints(stdout=facts)})
    async with ssh_host(rules) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path)) as transport:
            await transport.open()
            assert transport.access_status.access_method == "ssh"
            assert rootless in transport.access_status.note


@pytest.mark.parametrize(
    ("uses", "how", "note"),
    [
        ("unix:///var/run/docker.sock", "ssh", ""),
        ("unix:///run/user/1000/docker.sock", "ssh", "The remote docker CLI uses /run/user/1000/docker.sock."),
        ("unix:///closed.sock", "ssh, dial-stdio", "Its sshd does not forward /closed.sock: "),
        (
            "tcp://inner:2376",
            "ssh, dial-stdio",
            "The engine is reached through the remote docker CLI, at tcp://inner:2376: ",
        ),
        ("?", "ssh, dial-stdio", "The engine is reached through the remote docker CLI: "),
        ("", "ssh", ""),
    ],
)
async def test_remote_cli_chooses_the_engine_for_ssh_urls(
    tmp_path: Path, engine: str, uses: str, how: str, note: str
) -> None:
    # GIVEN a machine on which the usual socket is open, whatever the docker command there uses
    facts = prints(stdout=FACTS.replace("unix:///var/run/docker.sock", uses))
    sockets = {SOCKET: engine, "/run/user/1000/docker.sock": engine}
    rules = Rules(no_auth=True, sockets=sockets, commands={**commands(engine), "sh -c": facts})
    async with ssh_host(rules) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path), chosen=True) as transport:
            await transport.open()
            assert transport.access_status.access_method == how
            assert transport.access_status.note.startswith(note)
            assert bool(transport.access_status.note) == bool(note)


@pytest.mark.parametrize(
    ("environ", "config", "script", "expected"),
    [
        ({}, "", "exit 9", ""),
        ({}, '{"auths": {}}', "exit 9", ""),
        ({}, '{"currentContext": "x"}', "echo unix:///x.sock", "unix:///x.sock"),
        ({"DOCKER_HOST": ":2375"}, "", "echo tcp://localhost:2375", "tcp://localhost:2375"),
        ({"DOCKER_CONTEXT": "gone"}, "", "echo; exit 1", "?"),
    ],
)
def test_remote_cli_is_queried_only_when_configured(
    tmp_path: Path, environ: dict[str, str], config: str, script: str, expected: str
) -> None:
    # GIVEN a shell with a docker command
    (tmp_path / "docker").write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / "docker").chmod(0o755)
    if config:
        (tmp_path / ".docker").mkdir()
        (tmp_path / ".docker" / "config.json").write_text(config)
    environ = {"PATH": f"{tmp_path}:/usr/bin:/bin", "HOME": str(tmp_path), **environ}
    # WHEN the facts command runs
    command = facts_command("/no such.sock")
    done = subprocess.run(["sh", "-c", command], env=environ, capture_output=True, text=True, check=True)
    # THEN there are the five lines that are read
    assert done.stdout.splitlines()[2:] == [environ.get("DOCKER_HOST", ""), expected, ""]


async def test_broken_remote_context_is_reported(tmp_path: Path, engine: str) -> None:
    facts = prints(stdout=FACTS.replace("unix:///var/run/docker.sock", "?"))
    broken = prints(stderr='context "gone": context not found\n', status=1)
    rules = Rules(no_auth=True, sockets={SOCKET: engine}, commands={"sh -c": facts, "docker": broken})
    async with ssh_host(rules) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path), chosen=True) as transport:
            with pytest.raises(Unreachable, match='context "gone"'):
                await transport.open()


async def test_explicit_socket_has_no_fallback(tmp_path: Path) -> None:
    async with ssh_host(Rules(no_auth=True, commands={"docker": prints(stderr=DENIED, status=1)})) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path), socket="/run/it's.sock") as transport:
            with pytest.raises(PermissionRefused):
                await transport.open()
    assert """docker --host 'unix:///run/it'"'"'s.sock' system dial-stdio""" in host.commands


# -- several targets for a node ----------------------------------------------------------------------------


async def test_next_target_is_tried_after_unresolvable_host(tmp_path: Path, engine: str) -> None:
    async with ssh_host(Rules(no_auth=True, sockets={SOCKET: engine})) as host:
        host.known(tmp_path)
        nowhere = SshTarget(host="no-such-host.invalid", user="ops")
        async with transported(nowhere, host.target(tmp_path)) as transport:
            await transport.open()
            assert transport.access_status.link is not None
            assert transport.access_status.link.target.host == "127.0.0.1"


async def test_unreadable_revoked_key_blocks_other_targets(tmp_path: Path, engine: str) -> None:
    async with ssh_host(Rules(no_auth=True, sockets={SOCKET: engine})) as host:
        host.known(tmp_path)
        with open(tmp_path / "known_hosts", "a") as file:
            file.write("@revoked worker ssh-ed25519 AAAA\n")
        named = host.target(tmp_path, host_key_alias="worker")
        async with transported(named, host.target(tmp_path)) as transport:
            with pytest.raises(HostKeyRefused, match="revokes a key that cannot be read"):
                await transport.open()
    assert host.connections == []


async def test_refusal_does_not_fall_back_to_other_targets(tmp_path: Path, engine: str) -> None:
    async with ssh_host(Rules(keys=[key("other")])) as host:
        host.known(tmp_path)
        targets = [host.target(tmp_path), host.target(tmp_path, user="second")]
        async with transported(*targets) as transport:
            for _ in range(3):
                with pytest.raises(AuthRefused, match="as ops"):
                    await transport.open()
    async with ssh_host(Rules(no_auth=True)) as host:
        host.known(tmp_path, key("old"))
        targets = [host.target(tmp_path), host.target(tmp_path, host_key_alias="unknown")]
        async with transported(*targets, prompter=ScriptedUser(YES)) as transport:
            with pytest.raises(HostKeyChanged):
                await transport.open()


async def test_key_known_by_another_name_needs_no_prompt(tmp_path: Path, engine: str) -> None:
    prompter = ScriptedUser()
    async with ssh_host(Rules(no_auth=True, sockets={SOCKET: engine})) as host:
        host.known(tmp_path)
        targets = [host.target(tmp_path, host_key_alias="unknown"), host.target(tmp_path)]
        async with transported(*targets, prompter=prompter) as transport:
            await transport.open()
    assert prompter.prompts == []


async def test_key_unknown_by_all_names_is_prompted_once(tmp_path: Path, engine: str) -> None:
    prompter = ScriptedUser(YES)
    async with ssh_host(Rules(no_auth=True, sockets={SOCKET: engine})) as host:
        targets = [host.target(tmp_path), host.target(tmp_path, host_key_alias="alias")]
        async with transported(*targets, prompter=prompter) as transport:
            await transport.open()
    assert len(prompter.prompts) == 1


async def test_trying_again_after_a_refusal(tmp_path: Path, engine: str) -> None:
    rules = Rules(passwords={"ops": "right"}, sockets={SOCKET: engine})
    async with ssh_host(rules) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path), prompter=ScriptedUser("wrong", "right")) as transport:
            for _ in range(2):
                with pytest.raises(AuthRefused):
                    await transport.open()
            assert host.logins == ["password"]
            await transport.allow()
            await transport.open()


# -- loss and return ----------------------------------------------------------------------------------------


async def test_lost_connection_ends_streams_and_reconnects(tmp_path: Path, engine: str) -> None:
    returned: list[str] = []
    async with ssh_host(Rules(no_auth=True, sockets={SOCKET: engine})) as host:
        host.known(tmp_path)
        async with transported(host.target(tmp_path), on_reconnect=lambda: returned.append("back")) as transport:
            await transport.open()
            stream = await transport.dial()
            await stream.write(b"RAWx")
            assert await stream.read() == b"x"
            # WHEN the connection is lost
            host.hang_up()
            # THEN the stream ends, and on_reconnect is called once it is back
            async with asyncio.timeout(60):
                assert await stream.read() == b""
            await until(lambda: returned == ["back"])
            await transport.open()
            assert (await exchange(transport, b"GET / HTTP/1.1\r\n\r\n")).endswith(b"OK")
            stream.close()


async def test_clients_fail_fast_while_disconnected(tmp_path: Path, engine: str) -> None:
    async with contextlib.AsyncExitStack() as stack:
        async with ssh_host(Rules(no_auth=True, sockets={SOCKET: engine})) as host:
            host.known(tmp_path)
            transport = await stack.enter_async_context(transported(host.target(tmp_path)))
            await transport.open()
        await until(
            lambda: transport.access_status.link is not None and transport.access_status.link.phase is LinkPhase.LOST
        )
        with pytest.raises(ConnectionError):
            await transport.dial()
        with pytest.raises(BackendError):
            await transport.open()
        assert transport.access_status.problem is not None


# -- sessions -----------------------------------------------------------------------------------------------


async def open_link(stack: contextlib.AsyncExitStack, host: SshHost, folder: Path) -> SshLink:
    pool = SshPool()
    stack.push_async_callback(pool.close)
    link = await stack.enter_async_context(pool.lease(host.target(folder)))
    await link.connect()
    return link


async def test_sessions_beyond_the_servers_limit_wait_for_their_turn(tmp_path: Path) -> None:
    peak = 0

    async def act(process: Any) -> None:
        nonlocal peak
        peak = max(peak, host.running)
        await asyncio.sleep(0.05)
        process.stdout.write(b"done")
        process.exit(0)

    async with contextlib.AsyncExitStack() as stack:
        host = await stack.enter_async_context(ssh_host(Rules(no_auth=True, sessions=3, commands={"work": act})))
        host.known(tmp_path)
        link = await open_link(stack, host, tmp_path)
        done = await asyncio.gather(*(run(link, f"work {number}") for number in range(12)))
    assert [completed.stdout for completed in done] == [b"done"] * 12
    assert peak == 3


async def test_waiting_for_a_session_times_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(channels, "CHANNEL_TIMEOUT", 0.5)

    async def act(process: Any) -> None:
        await asyncio.sleep(30)

    async with contextlib.AsyncExitStack() as stack:
        rules = Rules(no_auth=True, sessions=1, commands={"hold": act, "work": prints()})
        host = await stack.enter_async_context(ssh_host(rules))
        host.known(tmp_path)
        link = await open_link(stack, host, tmp_path)
        holding = asyncio.create_task(run(link, "hold"))
        await until(lambda: host.running == 1)
        with pytest.raises(TimedOut, match="allows no more sessions"):
            await run(link, "work")
        holding.cancel()


async def test_command_output_is_capped(tmp_path: Path) -> None:
    async with contextlib.AsyncExitStack() as stack:
        rules = Rules(no_auth=True, commands={"x": prints(stdout="o" * 100, stderr="e" * 10, status=7)})
        host = await stack.enter_async_context(ssh_host(rules))
        host.known(tmp_path)
        link = await open_link(stack, host, tmp_path)
        done = await run(link, "x", cap=40)
    assert (done.status, done.stdout, done.stderr, done.skipped) == (7, b"o" * 40, b"e" * 10, 60)


async def test_hanging_command_times_out(tmp_path: Path) -> None:
    async def act(process: Any) -> None:
        await asyncio.sleep(30)

    async with contextlib.AsyncExitStack() as stack:
        host = await stack.enter_async_context(ssh_host(Rules(no_auth=True, commands={"x": act})))
        host.known(tmp_path)
        link = await open_link(stack, host, tmp_path)
        with pytest.raises(TimedOut):
            await run(link, "x", limit=0.2)


def test_the_registry_knows_ssh() -> None:
    async def make() -> str:
        transport = Machines().primary_link(EndpointSpec("ssh://ops@worker", origin="--host"))
        await transport.close()
        return transport.endpoint

    assert asyncio.run(make()) == "ssh://ops@worker"


async def test_phase_changes_are_reported_during_prompt(tmp_path: Path, engine: str) -> None:
    # GIVEN an unknown host key, and a user who trusts it
    prompter = ScriptedUser(YES)
    async with (
        ssh_host(Rules(no_auth=True, sockets={SOCKET: engine})) as host,
        transported(host.target(tmp_path), prompter=prompter) as transport,
    ):
        phases: list[LinkPhase] = []
        transport.on_change = lambda: (
            phases.append(transport.access_status.link.phase) if transport.access_status.link else None
        )
        # WHEN it is opened THEN each phase is reported, including the prompt
        await transport.open()
        assert LinkPhase.OPENING in phases
        assert LinkPhase.ASKING in phases
        assert phases[-1] is LinkPhase.UP


async def test_the_snaps_docker_cli_is_found_outside_the_path(tmp_path: Path, engine: str) -> None:
    commands = {
        "docker system dial-stdio": prints(stderr="bash: docker: command not found", status=127),
        "/snap/bin/docker system dial-stdio": dial_stdio(engine),
        "sh -c": prints(stdout=FACTS),
    }
    async with ssh_host(Rules(no_auth=True, commands=commands)) as host:
        host.known(tmp_path)

        async def resolve() -> Resolution:
            return Resolution((host.target(tmp_path),))

        transport = SshNodeLink(resolve, pool := SshPool(), endpoint="ssh://worker")
        try:
            await transport.open()
            assert transport.access_status.access_method == "ssh, dial-stdio"
        finally:
            await transport.close()
            await pool.close()


async def test_retry_picks_up_changed_settings(tmp_path: Path, engine: str) -> None:
    # GIVEN a working login without access to the engine
    refused = {"docker system dial-stdio": prints(stderr=DENIED, status=1), "sh -c": prints(stdout=FACTS)}
    sudo = {"sudo -n docker system dial-stdio": dial_stdio(engine)}
    async with ssh_host(Rules(no_auth=True, commands={**refused, **sudo})) as host:
        host.known(tmp_path)
        pool = SshPool()
        allowed = False

        async def resolve() -> Resolution:
            return Resolution((host.target(tmp_path),), sudo=allowed)

        transport = SshNodeLink(resolve, pool, endpoint="ssh://worker")
        try:
            with pytest.raises(PermissionRefused):
                await transport.open()
            # WHEN the mapping allows sudo, and the user retries THEN the settings are resolved again
            allowed = True
            await transport.allow()
            await transport.open()
            assert transport.access_status.access_method == "ssh, with sudo"
        finally:
            await transport.close()
            await pool.close()
