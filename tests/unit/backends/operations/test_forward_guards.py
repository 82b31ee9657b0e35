"""Who may connect to a forwarded port, and what opening one does."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
from collections.abc import AsyncIterator, Iterator
from unittest.mock import AsyncMock, Mock

import pytest

from backends.model import EMPTY, Container, Kind
from backends.nodes import socket_owner
from backends.operations import port_forwards as module
from backends.operations.port_forwards import Dialer, Forward, Forwards, PortsSwapped
from backends.util.errors import TimedOut, Unreachable
from tests.fake import FakeServer
from tests.unit.backends.change.world import world
from tests.unit.backends.cluster.test_on_fake import cluster_on
from tui.actions.network.forwarding import explicit_ports

linux = pytest.mark.skipif(not socket_owner.SUPPORTED, reason="only Linux reports the user of a socket")
root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can act as another user")
NOBODY = 65534


@contextlib.asynccontextmanager
async def toolbox(problems: list[Forward] | None = None) -> AsyncIterator[tuple[Forwards, Container]]:
    async with FakeServer("demo") as server, cluster_on(server, Kind.CONTAINER) as cluster:
        forwards = Forwards(cluster, (problems if problems is not None else []).append)
        try:
            yield forwards, next(c for c in cluster.snapshot.containers.values() if c.name == "toolbox")
        finally:
            forwards.close()


def socket_of(uid: int) -> socket.socket:
    os.seteuid(uid)
    try:
        return socket.socket()
    finally:
        os.seteuid(0)


async def get(client: socket.socket, port: int) -> bytes:
    """Returns the page at a local port; nothing where the connection is dropped."""
    client.connect(("127.0.0.1", port))
    reader, writer = await asyncio.open_connection(sock=client)
    try:
        writer.write(b"GET / HTTP/1.1\r\n\r\n")
        return await reader.read()
    except ConnectionError:
        return b""
    finally:
        writer.close()


@linux
@root
async def test_other_users_are_refused_unless_an_option_admits_them(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("SUDO_UID", raising=False)
    problems: list[Forward] = []
    async with toolbox(problems) as (forwards, container):
        private = await forwards.add(container.key, "toolbox", 80)
        assert private.access == "root only"
        assert [await get(socket_of(NOBODY), private.local) for _ in range(2)] == [b"", b""]
        assert (forwards.open[private.id].refused, forwards.open[private.id].total, len(problems)) == (2, 0, 1)
        assert f"from {socket_owner.user_name(NOBODY)} was refused" in problems[0].problem
        assert b"simulated page" in await get(socket.socket(), private.local)

        shared = await forwards.add(container.key, "toolbox", 80, all_users=True)
        assert shared.access == "every user of this machine"
        assert b"simulated page" in await get(socket_of(NOBODY), shared.local)

        monkeypatch.setenv("SUDO_UID", str(NOBODY))
        under_sudo = await forwards.add(container.key, "toolbox", 80)
        assert b"simulated page" in await get(socket_of(NOBODY), under_sudo.local)


@linux
@pytest.mark.parametrize("uid", [None, os.geteuid() + 4711], ids=["unidentified", "another user"])
async def test_a_client_that_is_not_known_to_be_ours_is_refused(
    uid: int | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(socket_owner, "peer_user", lambda *_: uid)
    async with toolbox() as (forwards, container):
        forward = await forwards.add(container.key, "toolbox", 80)
        assert (await get(socket.socket(), forward.local), forwards.open[forward.id].refused) == (b"", 1)


@pytest.mark.parametrize(("own", "invoker", "allowed"), [(0, "7", {0, 7}), (5, "7", {5}), (0, "x", {0})])
def test_sudo_uid_counts_only_for_root(
    own: int, invoker: str, allowed: set[int], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: own)
    monkeypatch.setenv("SUDO_UID", invoker)
    assert socket_owner.allowed_users() == allowed


async def test_other_platforms_report_access_for_all_users(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket_owner, "SUPPORTED", False)
    async with toolbox() as (forwards, container):
        assert (await forwards.add(container.key, "toolbox", 80)).access == "every user of this machine"


@contextlib.contextmanager
def connection(server: str, client: str) -> Iterator[tuple[socket.socket, socket_owner.Address, socket_owner.Address]]:
    """Yields a client, and both addresses as its server sees them."""
    with contextlib.ExitStack() as stack:
        try:
            family = socket.AF_INET6 if ":" in server else socket.AF_INET
            listener = stack.enter_context(socket.create_server((server, 0), family=family))
            ours = stack.enter_context(socket.create_connection((client, listener.getsockname()[1])))
        except OSError:
            pytest.skip("no IPv6 here")
        accepted = stack.enter_context(listener.accept()[0])
        yield ours, accepted.getpeername(), accepted.getsockname()


@linux
@pytest.mark.parametrize("netlink", [True, False])
@pytest.mark.parametrize("hosts", [("127.0.0.1", "127.0.0.1"), ("127.0.0.1", "::ffff:127.0.0.1"), ("::1", "::1")])
def test_the_user_is_known_only_while_the_socket_is_open(
    monkeypatch: pytest.MonkeyPatch, hosts: tuple[str, str], netlink: bool
) -> None:
    if not netlink:
        monkeypatch.setattr(socket_owner, "_from_netlink", lambda *_: None)
    with connection(*hosts) as (client, peer, local):
        assert socket_owner.peer_user(peer, local) == os.geteuid()
        # A listener on the port is not taken for the client.
        assert socket_owner.peer_user(local, (local[0], 1)) is None
        client.close()
        assert socket_owner.peer_user(peer, local) is None


async def test_opening_does_not_connect_and_detects_swapped_ports(monkeypatch: pytest.MonkeyPatch) -> None:
    async def open_ports(*_: object) -> dict[int, tuple[str, ...]]:
        return {8080: ("0.0.0.0",)}

    monkeypatch.setattr(Dialer, "_open_ports", open_ports)
    monkeypatch.setattr(Dialer, "_connect_via", lambda *_: pytest.fail("it connected"))
    async with toolbox() as (forwards, container):
        assert (await forwards.add(container.key, "toolbox", 8080)).route
        with pytest.raises(PortsSwapped) as swapped:
            await forwards.add(container.key, "toolbox", 9000, 8080)
        assert swapped.value.hint.endswith("--port 8080 --local 9000")
        with pytest.raises(Unreachable, match=r"listens on TCP port 9000\.$"):
            await forwards.add(container.key, "toolbox", 9000, 9001)


async def test_the_old_address_of_a_restarted_container_is_not_dialled(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Dialer, "_connect_via", AsyncMock(side_effect=lambda route: route.address))
    monkeypatch.setattr(Dialer, "_addresses", AsyncMock(side_effect=[["old"], ["new"]]))
    cluster = Mock(snapshot=EMPTY)
    cluster.inspect = AsyncMock(side_effect=[{"State": {"Running": True, "Pid": pid}} for pid in (5, 5, 6)])
    dialer = Dialer(cluster, Container(id="db"), 5432)
    assert [await dialer.dial() for _ in range(3)] == ["old", "old", "new"]


@pytest.mark.parametrize(("pause", "error"), [(0, "wrote more than 4 MiB"), (60, "did not finish within")])
async def test_container_commands_have_size_and_time_limits(
    monkeypatch: pytest.MonkeyPatch, pause: int, error: str
) -> None:
    async def read(_: object) -> bytes:
        await asyncio.sleep(pause)
        return bytes(1 << 20)

    monkeypatch.setattr(module.RelayPipe, "read", read)
    monkeypatch.setattr(module, "_COMMAND_TIMEOUT", 0.05 if pause else 60)
    async with toolbox() as (forwards, container):
        with pytest.raises((Unreachable, TimedOut), match=error):
            await Dialer(forwards._cluster, container, 80)._output("sh", "-c", "true")


@pytest.mark.parametrize("ports", [("80:8080", "", ""), ("", "80", "8080"), ("80", "", "8080")])
def test_explicit_ports(ports: tuple[str, str, str]) -> None:
    assert explicit_ports(*ports) == (80, 8080)


@pytest.mark.parametrize(
    ("ports", "error"),
    [
        (("80", "81", ""), "80 and --port both"),
        (("80:1", "", "2"), "80:1 and --local both"),
        (("", "80:81", ""), "--port takes a port"),
        (("", "0", ""), "--port takes a port"),
        (("", "80", "65536"), "--local takes a port"),
        (("", "", "80"), "--local needs the container's port"),
    ],
)
def test_contradicting_ports_are_refused(ports: tuple[str, str, str], error: str) -> None:
    with pytest.raises(ValueError, match=error):
        explicit_ports(*ports)


@pytest.mark.parametrize(
    ("port", "on_node", "tried"), [(80, True, (0,)), (80, False, (8080, 0)), (81, True, (8081, 0))]
)
def test_default_port_avoids_ports_published_on_this_machine(port: int, on_node: bool, tried: tuple[int, ...]) -> None:
    assert module._default_ports(port, Mock(snapshot=world(), nodes=Mock(local=on_node))) == tried


async def test_timeout_names_a_copy_as_a_possible_cause() -> None:
    cluster = Mock(snapshot=EMPTY, inspect=AsyncMock(side_effect=TimedOut("no response")))
    with pytest.raises(TimedOut) as raised:
        await Dialer(cluster, Container(id="c", name="web"), 80).dial()
    assert "copy" in raised.value.hint
