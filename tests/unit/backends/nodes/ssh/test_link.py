"""SSH connections: sharing, limits, host key checks and reconnects."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import sys
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest
from asyncssh.connection import SSHConnection
from asyncssh.constants import MSG_GLOBAL_REQUEST
from asyncssh.logging import SSHLogger
from asyncssh.packet import Boolean, String

from backends.model.access.questions import YES, QuestionKind
from backends.model.access.status import LinkPhase
from backends.model.access.target import SshTarget
from backends.nodes.ssh import attempt, dial, library
from backends.nodes.ssh.pool import SshPool
from backends.util.errors import (
    AuthRefused,
    BackendError,
    Disconnected,
    HostKeyChanged,
    HostKeyRefused,
    HostKeyRevoked,
    HostKeyUnknown,
    TimedOut,
    Unreachable,
)
from tests.unit.backends.nodes.ssh.ssh_double import Rules, ScriptedUser, key, rsa_key, ssh_host, until


@contextlib.asynccontextmanager
async def open_pool(prompter: ScriptedUser | None = None, **options: int) -> AsyncIterator[SshPool]:
    pool = SshPool(prompter, **options)
    try:
        yield pool
    finally:
        await pool.close()


async def test_one_connection_is_shared_and_closed_with_its_last_user(tmp_path: Path) -> None:
    async with ssh_host() as host, open_pool() as pool:
        host.known(tmp_path)
        target = host.target(tmp_path)
        async with pool.lease(target) as one:
            async with pool.lease(replace(target, origin="another source")) as two:
                assert one is two
                first, second = await asyncio.gather(one.connect(), two.connect())
                assert first is second
                assert len(host.connections) == 1
            assert await one.connect() is first
        await until(lambda: not host.connections)
        assert not pool._links


@pytest.mark.parametrize(("cipher", "empty"), [("aes128-gcm@openssh.com", False), ("aes128-cbc", True)])
async def test_packets_are_not_logged_and_only_cbc_sends_empty_ones(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, cipher: str, empty: bool
) -> None:
    logged = []
    monkeypatch.setattr(SSHLogger, "packet", lambda *args: logged.append(args))
    async with ssh_host(encryption_algs=[cipher]) as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path, ciphers=(cipher,))) as link:
            connection = await link.connect()
            before = connection._send_seq
            connection.send_packet(MSG_GLOBAL_REQUEST, String("nothing"), Boolean(False))
            assert connection._send_seq - before == 1 + empty
    assert not logged


@pytest.mark.parametrize("moved", ["asyncssh.packet.SSHPacketLogger", "asyncssh.constants.MSG_IGNORE"])
def test_asyncssh_is_used_unpatched_if_its_internals_have_moved(monkeypatch: pytest.MonkeyPatch, moved: str) -> None:
    before = SSHConnection._send_packet
    monkeypatch.delattr(moved)
    library._import_and_patch()
    assert SSHConnection._send_packet is before


async def test_concurrent_handshakes_are_limited(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    now = peak = 0
    greet = attempt.Attempt._handshake

    async def counted(self: attempt.Attempt, *args: object) -> object:
        nonlocal now, peak
        now += 1
        peak = max(peak, now)
        try:
            return await greet(self, *args)  # type: ignore[arg-type]
        finally:
            now -= 1

    monkeypatch.setattr(attempt.Attempt, "_handshake", counted)
    async with ssh_host() as host, open_pool(max_concurrent=3) as pool, contextlib.AsyncExitStack() as stack:
        host.known(tmp_path)
        targets = [host.target(tmp_path, user=f"user{number}") for number in range(12)]
        links = [await stack.enter_async_context(pool.lease(target)) for target in targets]
        await asyncio.gather(*(link.connect() for link in links))
        assert peak == 3


# -- host keys ----------------------------------------------------------------------------------------------


async def test_an_unknown_key_is_refused_and_nothing_is_sent(tmp_path: Path) -> None:
    rules = Rules(passwords={"ops": "secret"})
    async with ssh_host(rules) as host, open_pool() as pool, pool.lease(host.target(tmp_path)) as link:
        with pytest.raises(HostKeyUnknown) as caught:
            await link.connect()
        assert caught.value.fingerprint == host.host_key.get_fingerprint()
        assert link.report.phase is LinkPhase.REFUSED
        assert link.report.server.startswith("SSH-2.0-AsyncSSH")
    assert host.logins == []
    assert not (tmp_path / "known_hosts").exists()


async def test_unknown_key_is_confirmed_saved_and_rechecked(tmp_path: Path) -> None:
    prompter = ScriptedUser(YES)
    async with ssh_host() as host, open_pool(prompter) as pool:
        async with pool.lease(host.target(tmp_path)) as link:
            await link.connect()
        (question,) = prompter.prompts
        assert (question.kind, question.fingerprint) == (QuestionKind.HOST_KEY, host.host_key.get_fingerprint())
        assert question.files == (str(tmp_path / "known_hosts"),)
        # AND never asked again
        async with pool.lease(host.target(tmp_path)) as link:
            await link.connect()
    assert len(prompter.prompts) == 1
    assert (tmp_path / "known_hosts").read_text().startswith(f"[127.0.0.1]:{host.port} ssh-ed25519 ")


async def test_unsavable_key_is_prompted_once(tmp_path: Path) -> None:
    prompter = ScriptedUser(YES, YES)
    async with ssh_host() as host, open_pool(prompter) as pool, contextlib.AsyncExitStack() as stack:
        target = host.target(tmp_path, known_hosts=("/dev/null",))
        link = await stack.enter_async_context(pool.lease(target))
        with pytest.raises(Unreachable, match="Cannot save the key"):
            await link.connect()
        with pytest.raises(HostKeyUnknown) as caught:
            await link.connect()
        # AND every later attempt also reports why it is still unknown
        assert "Cannot save the key" in caught.value.hint
    assert len(prompter.prompts) == 1


@pytest.mark.parametrize("answer", [None, "no", ""])
async def test_any_answer_but_yes_refuses_unknown_key(tmp_path: Path, answer: str | None) -> None:
    prompter = ScriptedUser(answer, YES)
    async with ssh_host() as host, open_pool(prompter) as pool, pool.lease(host.target(tmp_path)) as link:
        for _ in range(3):
            with pytest.raises(HostKeyUnknown):
                await link.connect()
        assert len(prompter.prompts) == 1
        assert not (tmp_path / "known_hosts").exists()
        pool.allow(link.target)
        await link.connect()


async def test_one_question_for_two_logins_on_one_host(tmp_path: Path) -> None:
    prompter = ScriptedUser(YES, wait=True)
    async with ssh_host() as host, open_pool(prompter) as pool:
        one, two = host.target(tmp_path), host.target(tmp_path, user="other")
        async with pool.lease(one) as first, pool.lease(two) as second:
            both = asyncio.gather(first.connect(), second.connect())
            await until(lambda: sum(waiters for _, waiters in pool.answers.waiting) == 2)
            prompter.go.set()
            await both
    assert len(prompter.prompts) == 1
    assert len((tmp_path / "known_hosts").read_text().splitlines()) == 1


async def test_changed_key_is_refused_without_prompt(tmp_path: Path) -> None:
    prompter = ScriptedUser(YES, "x")
    async with ssh_host(Rules(passwords={"ops": "x"})) as host, open_pool(prompter) as pool:
        path = host.known(tmp_path, key("old"))
        async with pool.lease(host.target(tmp_path)) as link:
            for _ in range(2):
                with pytest.raises(HostKeyChanged) as caught:
                    await link.connect()
                pool.allow(link.target)
            assert caught.value.old_fingerprint == key("old").get_fingerprint()
            assert (caught.value.file, caught.value.line) == (str(path), 1)
            # WHEN the old key is taken out by hand and it is tried again, THEN it is unknown like any other
            path.unlink()
            await link.connect()
    assert host.logins == ["password"]
    assert [question.kind for question in prompter.prompts] == [QuestionKind.HOST_KEY, QuestionKind.PASSWORD]


async def test_different_key_type_counts_as_changed(tmp_path: Path) -> None:
    async with ssh_host() as host, open_pool() as pool:
        host.known(tmp_path, rsa_key("old"))
        async with pool.lease(host.target(tmp_path)) as link:
            with pytest.raises(HostKeyChanged):
                await link.connect()


async def test_a_revoked_key(tmp_path: Path) -> None:
    async with ssh_host() as host, open_pool() as pool:
        line = " ".join(host.host_key.export_public_key("openssh").decode().split()[:2])
        (tmp_path / "known_hosts").write_text(f"@revoked * {line}\n")
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            with pytest.raises(HostKeyRevoked):
                await link.connect()


@pytest.mark.parametrize("authority", ["ca", "another"])
async def test_a_host_certificate(tmp_path: Path, authority: str) -> None:
    certificate = key("ca").generate_host_certificate(key("host"), "host", principals=["127.0.0.1"])
    line = " ".join(key(authority).export_public_key("openssh").decode().split()[:2])
    (tmp_path / "known_hosts").write_text(f"@cert-authority 127.0.0.1,[127.0.0.1]:* {line}\n")
    served = ssh_host(server_host_certs=[certificate])
    async with served as host, open_pool() as pool, pool.lease(host.target(tmp_path)) as link:
        if authority == "ca":
            await link.connect()
        else:
            with pytest.raises(HostKeyRefused):
                await link.connect()


@pytest.mark.parametrize(
    ("known", "revoked", "is_accepted"),
    [("host", "other", True), ("other", "another", False), ("host", "ca", False), ("host", "host", False)],
)
async def test_an_invalid_host_certificate_of_a_known_key(
    tmp_path: Path, known: str, revoked: str, is_accepted: bool
) -> None:
    certificate = key("ca").generate_host_certificate(key("host"), "host", principals=["elsewhere"])
    markers = (b"@cert-authority * ", key("ca")), (b"@revoked * ", key(revoked))
    (tmp_path / "known_hosts").write_bytes(b"".join(marker + one.export_public_key() for marker, one in markers))
    async with ssh_host(server_host_certs=[certificate]) as host, open_pool() as pool:
        host.known(tmp_path, key(known))
        async with pool.lease(host.target(tmp_path)) as link:
            with contextlib.nullcontext() if is_accepted else pytest.raises(HostKeyRefused):
                await link.connect()


# -- connection errors -------------------------------------------------------------------------------------


async def problem(target: SshTarget) -> BackendError:
    async with open_pool() as pool, pool.lease(target) as link:
        with pytest.raises(BackendError) as caught:
            await link.connect()
        assert link.report.problem is caught.value
        assert str(caught.value).endswith(".")
        assert caught.value.hint
        return caught.value


def free_port() -> int:
    with socket.socket() as sock:
        sock.bind(("127.0.0.1", 0))
        return int(sock.getsockname()[1])


async def test_connection_refused(tmp_path: Path) -> None:
    error = await problem(SshTarget(host="127.0.0.1", port=free_port(), user="ops"))
    assert isinstance(error, Unreachable)
    assert "refuses connections" in str(error)


async def test_unresolvable_host_name() -> None:
    error = await problem(SshTarget(host="no-such-host.invalid", user="ops"))
    assert isinstance(error, (Unreachable, TimedOut))
    assert "no-such-host.invalid" in str(error)


async def test_greeting_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(attempt, "GREETING_TIMEOUT", 0.3)
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen()
        error = await problem(SshTarget(host="127.0.0.1", port=listener.getsockname()[1], user="ops"))
    assert isinstance(error, TimedOut)
    assert "never responds" in str(error)


async def test_connect_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(attempt, "CONNECT_TIMEOUT", 0.3)
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen(0)
        port = listener.getsockname()[1]
        with contextlib.ExitStack() as stack:
            for _ in range(4):  # the listener's queue is full then
                client = stack.enter_context(socket.socket())
                client.setblocking(False)
                client.connect_ex(("127.0.0.1", port))
            error = await problem(SshTarget(host="127.0.0.1", port=port, user="ops"))
    assert isinstance(error, TimedOut)
    assert "No response" in str(error)


@pytest.mark.parametrize("greeting", [b"", b"HTTP/1.1 400 Bad Request\r\n\r\n", b"\xff" * 400_000])
async def test_non_ssh_server(greeting: bytes, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(attempt, "GREETING_TIMEOUT", 2.0)

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(greeting)
        with contextlib.suppress(OSError):
            await writer.drain()
        writer.close()

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    error = await problem(SshTarget(host="127.0.0.1", port=server.sockets[0].getsockname()[1], user="ops"))
    assert isinstance(error, (Unreachable, TimedOut))
    server.close()


async def test_first_responding_address_is_used() -> None:
    server = await asyncio.start_server(lambda reader, writer: writer.close(), "127.0.0.1", 0)
    good = server.sockets[0].getsockname()
    refused = ("127.0.0.1", free_port())
    sock = await dial.dial([(2, 1, 6, "", refused), (2, 1, 6, "", good)], 5.0)
    assert sock.getpeername() == good
    sock.close()
    with pytest.raises(ConnectionRefusedError):
        await dial.dial([(2, 1, 6, "", refused)], 5.0)
    server.close()


# -- hops ---------------------------------------------------------------------------------------------------


async def test_jump_host_has_its_own_login_and_is_shared(tmp_path: Path) -> None:
    async with ssh_host(host_key=key("gate")) as gate, ssh_host() as inner, open_pool() as pool:
        gate.known(tmp_path)
        inner.known(tmp_path)
        hop = gate.target(tmp_path, user="guard")
        one = inner.target(tmp_path, jump=(hop,))
        two = inner.target(tmp_path, user="other", jump=(hop,))
        async with pool.lease(one) as first, pool.lease(two) as second:
            await asyncio.gather(first.connect(), second.connect())
            assert (len(gate.connections), len(inner.connections)) == (1, 2)
            # WHEN the hop is lost, THEN what went through it is too, and all come back
            gate.hang_up()
            await until(lambda: first.report.phase is not LinkPhase.UP and second.report.phase is not LinkPhase.UP)
            await until(lambda: first.report.phase is second.report.phase is LinkPhase.UP)
        await until(lambda: not gate.connections and not inner.connections)


async def test_jump_host_login_unblocks_hosts_behind_it(tmp_path: Path) -> None:
    # GIVEN a machine behind a jump host whose password prompt was declined
    prompter = ScriptedUser(None, "secret")
    async with (
        ssh_host(Rules(passwords={"ops": "secret"}), host_key=key("gate")) as gate,
        ssh_host() as inner,
        open_pool(prompter) as pool,
    ):
        gate.known(tmp_path)
        inner.known(tmp_path)
        hop = gate.target(tmp_path)
        async with pool.lease(inner.target(tmp_path, jump=(hop,))) as behind, pool.lease(hop) as before:
            with pytest.raises(AuthRefused):
                await behind.connect()
            # WHEN the user retries only the jump host
            pool.allow(hop)
            await before.connect()
            # THEN the machine behind it can be retried too
            await behind.connect()
            assert behind.report.phase is LinkPhase.UP


async def test_a_hops_host_key_is_checked_too(tmp_path: Path) -> None:
    prompter = ScriptedUser(None)
    async with ssh_host(host_key=key("gate")) as gate, ssh_host() as inner, open_pool(prompter) as pool:
        inner.known(tmp_path)
        async with pool.lease(inner.target(tmp_path, jump=(gate.target(tmp_path),))) as link:
            with pytest.raises(HostKeyUnknown):
                await link.connect()
    assert prompter.prompts[0].wanted_by == f"ops@127.0.0.1:{gate.port}"


async def test_a_hop_that_forwards_nothing(tmp_path: Path) -> None:
    async with ssh_host(Rules(no_auth=True, tcp=False), key("gate")) as gate, ssh_host() as inner:
        gate.known(tmp_path)
        inner.known(tmp_path)
        error = await problem(inner.target(tmp_path, jump=(gate.target(tmp_path),)))
    assert "cannot forward to" in str(error)


async def test_a_proxy_command(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    async with ssh_host() as host, open_pool() as pool:
        host.known(tmp_path)
        relay = tmp_path / "relay.py"
        relay.write_text(
            "import socket, sys, threading, os\n"
            "print('noise', file=sys.stderr)\n"
            f"s = socket.create_connection(('127.0.0.1', {host.port}))\n"
            "def up():\n"
            "    while data := os.read(0, 65536): s.sendall(data)\n"
            "threading.Thread(target=up, daemon=True).start()\n"
            "while data := s.recv(65536): os.write(1, data)\n"
        )
        async with pool.lease(host.target(tmp_path, proxy_command=f"{sys.executable} {relay}")) as link:
            await link.connect()
    assert "noise" not in capfd.readouterr().err


async def test_a_proxy_command_that_fails_is_quoted() -> None:
    error = await problem(SshTarget(host="worker", user="ops", proxy_command="sh -c 'echo no way through >&2; exit 1'"))
    assert "no way through" in f"{error}{error.original}"


# -- loss and return ----------------------------------------------------------------------------------------


async def test_lost_connection_reconnects_automatically(tmp_path: Path) -> None:
    async with ssh_host() as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            first = await link.connect()
            phases: list[LinkPhase] = []
            link.on_change(lambda: phases.append(link.report.phase))
            host.hang_up()
            await until(lambda: LinkPhase.LOST in phases and link.report.phase is LinkPhase.UP)
            assert await link.connect() is not first


async def test_lost_machine_is_retried_and_reported(tmp_path: Path) -> None:
    async with open_pool() as pool, contextlib.AsyncExitStack() as stack:
        async with ssh_host() as host:
            host.known(tmp_path)
            link = await stack.enter_async_context(pool.lease(host.target(tmp_path)))
            await link.connect()
        await until(lambda: link.report.phase is LinkPhase.LOST and link._reconnect_task is not None)
        assert isinstance(link.report.problem, BackendError)
        # WHEN it is back on the same port
        async with ssh_host(port=host.port):
            link.wake()
            await until(lambda: link.report.phase is LinkPhase.UP)


async def test_refused_reconnect_stops_retries(tmp_path: Path) -> None:
    async with ssh_host(Rules(passwords={"ops": "x"})) as host, open_pool(ScriptedUser("x")) as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            await link.connect()
            # WHEN the password is changed there, and the connection lost
            host.rules.passwords = {"ops": "y"}
            host.hang_up()
            # THEN the old one is tried once
            await until(lambda: link.report.phase is LinkPhase.REFUSED)
            assert host.logins == ["password", "password"]


async def test_a_closed_link_is_not_opened_again(tmp_path: Path) -> None:
    async with ssh_host() as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            await link.connect()
        with pytest.raises(Disconnected):
            await link.connect()


async def test_close_does_not_hang_during_handshake() -> None:
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen()
        pool = SshPool()
        async with pool.lease(SshTarget(host="127.0.0.1", port=listener.getsockname()[1], user="ops")) as link:
            opening = asyncio.create_task(link.connect())
            await until(lambda: link.report.phase is LinkPhase.OPENING)
            async with asyncio.timeout(60):
                await pool.close()
            with pytest.raises(Disconnected):
                await opening


async def test_nothing_is_written_to_the_terminal(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    async with ssh_host() as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            await link.connect()
            host.hang_up()
            await until(lambda: link.report.phase is LinkPhase.UP and len(host.connections) == 1)
    out, err = capfd.readouterr()
    assert (out, err) == ("", "")


async def test_unresponsive_connection_is_dropped_and_reopened(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with ssh_host() as host, open_pool() as pool:
        host.known(tmp_path)
        async with pool.lease(host.target(tmp_path)) as link:
            first = await link.connect()
            problems: list[str] = []
            link.on_change(lambda: problems.append(str(link.report.problem or "")))
            # WHEN the kernel has received nothing for longer than the dead link timeout
            with monkeypatch.context() as patched:
                patched.setattr(dial, "seconds_since_received", lambda _: dial.DEAD_LINK_TIMEOUT + 1)
                await until(lambda: not link.is_connected)
            # THEN the connection is given up, and comes back
            assert any("stopped responding" in problem for problem in problems)
            await until(lambda: link.is_connected)
            assert await link.connect() is not first


async def test_idle_time_comes_from_the_kernel() -> None:
    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        socket.create_connection(listener.getsockname()) as here,
        listener.accept()[0] as there,
    ):
        await until(lambda: dial.seconds_since_received(here) > 0.05 or not dial.has_user_timeout())
        there.send(b"x")
        await until(lambda: dial.seconds_since_received(here) < 0.05)
    with socket.socketpair()[0] as other:
        assert dial.seconds_since_received(other) == 0.0


def test_keepalive_sets_socket_options() -> None:
    with socket.socket() as sock:
        if dial.enable_keepalive(sock):
            assert sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) == int(dial.DEAD_LINK_TIMEOUT * 1000)
        assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE) == 1


async def test_the_last_file_descriptors_are_not_used_for_nodes(tmp_path: Path, monkeypatch) -> None:
    async with ssh_host() as host, open_pool() as pool:
        host.known(tmp_path)
        monkeypatch.setattr(dial.resource, "getrlimit", lambda _: (33, 33))
        async with pool.lease(host.target(tmp_path)) as link:
            with pytest.raises(Unreachable, match="limit of 33 open files") as raised:
                await link.connect()
        assert "ulimit -Hn" in raised.value.hint
        assert not host.connections
