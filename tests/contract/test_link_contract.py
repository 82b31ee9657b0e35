"""What every ``NodeLink`` must do. To test a new type of link, add a function that opens one to ``LINKS``.

The relay service needs real engines, so ``test_relay_service_lab.py`` calls the tests that take an ``engine`` or a
``link``.
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib
import io
import pkgutil
import socket
import subprocess
import tarfile
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager
from functools import partial
from pathlib import Path
from typing import Any, BinaryIO

import pytest

import backends.nodes.relay
import backends.nodes.transport
from backends.cluster.swarm import open_swarm
from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec, TlsMaterial
from backends.model import Kind, LinkState, Node
from backends.model.api import (
    Capability,
    Completed,
    EngineStream,
    ExecRequest,
    Interest,
    LinkListener,
    LinkProvider,
    NodeLink,
    StreamUse,
)
from backends.nodes.relay.link import RelayNodeLink
from backends.nodes.relay.switching import SwitchingLink
from backends.nodes.ssh.pool import SshPool
from backends.nodes.ssh.resolve import Resolution
from backends.nodes.transport.base import local_socket, transport_for
from backends.nodes.transport.local import SocketLink
from backends.nodes.transport.ssh import SshNodeLink
from backends.util.errors import TimedOut, Unreachable
from tests.contract.conftest import Target, connectable, over_tcp, simulated
from tests.contract.support import output, run
from tests.fake import FakeServer
from tests.unit.backends.nodes.ssh.ssh_double import Rules, dial_stdio, ssh_host, until
from tests.unit.backends.nodes.transport.test_tls import Authority, server_context


@contextlib.asynccontextmanager
async def local(engine: str, folder: Path) -> AsyncIterator[NodeLink]:
    yield transport_for(EndpointSpec(f"unix://{engine}"))


@contextlib.asynccontextmanager
async def tcp(engine: str, folder: Path, *, encrypted: bool) -> AsyncIterator[NodeLink]:
    authority = Authority(folder, "ca")
    authority.issue("server")
    material = TlsMaterial(authority.ca, *authority.issue("client"))
    async with over_tcp(engine, server_context(authority) if encrypted else None) as url:
        yield transport_for(EndpointSpec(url, tls=material if encrypted else None))


@contextlib.asynccontextmanager
async def ssh(engine: str, folder: Path, *, forwarded: bool) -> AsyncIterator[NodeLink]:
    rules = Rules(
        no_auth=True,
        sockets={"/var/run/docker.sock": engine} if forwarded else {},
        commands={"docker system dial-stdio": dial_stdio(engine), "exec ": _in_shell},
    )
    async with ssh_host(rules) as host:
        host.known(folder)

        async def resolve() -> Resolution:
            return Resolution((host.target(folder),))

        pool = SshPool()
        try:
            yield SshNodeLink(resolve, pool, endpoint="ssh://worker")
        finally:
            await pool.close()


async def _in_shell(process: Any) -> None:
    """Runs a session's command on this machine, after the end of its input."""
    sent = await process.stdin.read()
    child = await asyncio.to_thread(subprocess.run, process.command, shell=True, input=sent, capture_output=True)
    process.stdout.write(child.stdout)
    process.stderr.write(child.stderr)
    process.exit(child.returncode)


#: Name → a function that takes an engine's socket and a temporary directory, and yields an unopened link to it.
LINKS: dict[str, Callable[[str, Path], AbstractAsyncContextManager[NodeLink]]] = {
    "local": local,
    "tcp": partial(tcp, encrypted=False),
    "tls": partial(tcp, encrypted=True),
    "ssh": partial(ssh, forwarded=True),
    "ssh dial-stdio": partial(ssh, forwarded=False),
}


@pytest.fixture(params=LINKS)
async def engine(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[SdkEngine]:
    """The simulated engine, connected through each type of link."""
    async with simulated() as path, LINKS[request.param](path, tmp_path) as link:
        connected = SdkEngine(link)
        try:
            await connected.connect()
            yield connected
        finally:
            await connected.aclose()


@pytest.fixture
def link(engine: SdkEngine) -> NodeLink:
    return engine.link


@pytest.fixture
def make_socket() -> Callable[..., socket.socket]:
    """Creates sockets on the machine at the other end of the link."""
    return socket.socket


async def test_every_type_of_link_is_tested(tmp_path: Path) -> None:
    packages = (backends.nodes.transport, backends.nodes.relay)
    modules = [module.name for one in packages for module in pkgutil.iter_modules(one.__path__, f"{one.__name__}.")]
    values = [value for module in modules for value in vars(importlib.import_module(module)).values()]
    defined = {value for value in values if isinstance(value, type) and NodeLink in value.__mro__[1:]}
    tested: set[type] = {SwitchingLink, RelayNodeLink}  # in the lab
    for create in LINKS.values():
        async with create("/unused.sock", tmp_path) as link:
            tested.update(type(link).__mro__)
    assert defined - tested == set()


async def test_engine_serves_reads_writes_events_and_exec(engine: SdkEngine) -> None:
    container = await Target(engine, False).with_shell()
    async with asyncio.timeout(60), engine.events() as batches:
        await engine.call("POST", "/volumes/create", body={"Name": "through-the-link"})
        while not any(event.action == "create" for event in await anext(batches)):
            pass
    assert "through-the-link" in {volume.name for volume in await engine.list(Kind.VOLUME)}
    assert await run(engine, container, "echo", "hello") == (0, b"hello\n")


async def test_archives_pass_in_both_directions(engine: SdkEngine) -> None:
    container, content = await Target(engine, False).with_shell(), bytes(range(256)) * 12_000

    def give(out: BinaryIO) -> None:
        with tarfile.open(fileobj=out, mode="w|") as tar:
            member = tarfile.TarInfo("large")
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))

    def take(stream: BinaryIO) -> bytes:
        with tarfile.open(fileobj=stream, mode="r|") as tar:
            return tar.extractfile(tar.next()).read()

    await engine.write_files(container, "/tmp", give)
    assert (await engine.path_stat(container, "/tmp/large")).size == len(content)
    assert await engine.read_files(container, "/tmp/large", take) == content


async def test_streams_are_independent_and_reusable(link: NodeLink) -> None:
    async def ping(stream: EngineStream) -> None:
        await stream.write(b"GET /_ping HTTP/1.1\r\nHost: docker\r\n\r\n")
        response = b""
        while not response.endswith(b"OK"):
            response += await stream.read()

    async with asyncio.timeout(60):
        first, second = await link.dial(), await link.dial(StreamUse.LONG)
        # WHEN one is closed during a read, THEN that read ends and the other stream goes on
        waiting = asyncio.create_task(second.read())
        await ping(first)
        second.close()
        with contextlib.suppress(OSError):
            assert await waiting == b""
        first.rest()
        assert first.reuse(StreamUse.SHORT)
        await ping(first)
        first.close()
        assert not first.reuse(StreamUse.SHORT)
        with pytest.raises(OSError, match="closed"):
            await first.write(b"late")


async def test_docker_cli_gets_a_local_socket(link: NodeLink) -> None:
    async with local_socket(link) as path:
        engine = connectable(path)
        await engine.connect()
        assert await engine.list(Kind.CONTAINER)
        await engine.aclose()


async def test_link_can_be_reopened_and_closed_twice(engine: SdkEngine, link: NodeLink) -> None:
    await engine.connect()
    await link.allow()
    await engine.connect()
    assert await engine.accepts_connections()
    await link.close()
    await link.close()


async def test_status_names_the_access_method(link: NodeLink) -> None:
    assert "://" in link.endpoint
    if link.access_status is not None:
        assert link.access_status.access_method
        assert link.access_status.problem is None


async def test_commands_run_or_are_refused(link: NodeLink) -> None:
    if link.lacks(Capability.COMMANDS):
        for work in (link.run("exec true"), link.shell(ExecRequest())):
            with pytest.raises(Unreachable):
                await work
        return
    assert await link.run("exec sh -c 'echo out; echo err >&2; exit 3'") == Completed(3, b"out\n", b"err\n")
    session = await link.shell(ExecRequest(command=("exec cat",), tty=False))
    await session.write(b"\xff\x00 raw")
    await session.write_eof()
    assert (await output(session), await session.wait()) == (b"\xff\x00 raw", 0)
    await session.close()
    with pytest.raises(TimedOut):
        await link.run("exec sleep 0.3", limit=0.05)


async def test_tcp_connections_open_or_are_refused(link: NodeLink, make_socket: Callable[..., socket.socket]) -> None:
    async def echo_at_the_end(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(await reader.read())
        writer.close()

    with make_socket(socket.AF_INET, socket.SOCK_STREAM, 0) as unused:
        unused.bind(("127.0.0.1", 0))
        with pytest.raises(Unreachable):
            await link.connect(*unused.getsockname())
    if link.lacks(Capability.TCP):
        return
    listener = make_socket(socket.AF_INET, socket.SOCK_STREAM, 0)
    listener.bind(("127.0.0.1", 0))
    async with await asyncio.start_server(echo_at_the_end, sock=listener) as server, asyncio.timeout(60):
        pipe = await link.connect(*server.sockets[0].getsockname())
        await pipe.write(b"hello")
        await pipe.write_eof()
        assert (await pipe.read(), await pipe.read()) == (b"hello", b"")
        pipe.close()


# -- a new type of link -------------------------------------------------------------------------------------


class ToyLink(SocketLink):
    endpoint = "toy://"

    def __init__(self, server: FakeServer, hostname: str) -> None:
        self._server, self._hostname = server, hostname

    async def open(self) -> None:
        self.socket_path = await self._server.engine_of(self._hostname)

    def lacks(self, capability: Capability, engine: object = None) -> Unreachable | None:
        return None if capability is Capability.COMMANDS else Unreachable("Toys have no network.")

    async def run(self, command: str, *, limit: float = 30.0) -> Completed:
        return Completed(0, f"{command} on {self._hostname}".encode(), b"")


class Toys(LinkProvider):
    def __init__(self, server: FakeServer, only: str = "") -> None:
        self._server, self._only, self.closed = server, only, False
        self.served: list[str] = []

    def link(self, node: Node, cluster: LinkListener) -> ToyLink | None:
        if self._only not in ("", node.hostname):
            return None
        self.served.append(node.hostname)
        return ToyLink(self._server, node.hostname)

    async def aclose(self) -> None:
        self.closed = True


async def test_a_registered_provider_serves_the_nodes() -> None:
    async with FakeServer("demo") as server:
        # GIVEN a cluster with a provider that serves one node, and then one that serves every node
        first, toys = Toys(server, only="worker-1"), Toys(server)
        spec = EndpointSpec(f"unix://{server.socket_path}")
        cluster = open_swarm(spec, engine_for=SdkEngine, providers=[first, toys])
        try:
            cluster.watch(Interest(kinds=frozenset({Kind.NODE, Kind.CONTAINER})))
            await cluster.start()

            def containers_elsewhere() -> set[str]:
                return {one.node_id for one in cluster.snapshot.containers.values()} - {cluster.snapshot.node_id}

            # THEN the other nodes are listed and run commands through its links
            await until(lambda: len(containers_elsewhere()) > 1)
            node = cluster.snapshot.nodes[min(containers_elsewhere())]
            assert (await cluster.run(node.id, "uptime")).stdout == f"uptime on {node.hostname}".encode()
            with pytest.raises(Unreachable, match="no network"):
                await cluster.connect(node.id, "127.0.0.1", 1)
            assert cluster.snapshot.links[node.id].state is LinkState.LIVE
            # THEN the first willing provider serves a node, and SSH is never set up
            assert first.served == ["worker-1"]
            assert "worker-1" not in toys.served
            assert cluster._logins._pool is None
        finally:
            await cluster.aclose()
        assert toys.closed
