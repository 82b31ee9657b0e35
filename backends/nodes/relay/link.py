"""The connection to a node through dnet-tui's relay service.

The relay task gives access to the node's Docker socket. Commands run in a helper container that enters the node's
namespaces.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from typing import Any, cast

import asyncssh
from asyncssh import SSHClientConnection

from backends.model import EngineInfo, Key, Kind, Node
from backends.model.api import (
    Capability,
    Completed,
    Engine,
    EngineSession,
    EngineStream,
    ExecRequest,
    ExecSession,
    NodeLink,
    StreamUse,
    TcpPipe,
)
from backends.model.spec import as_object
from backends.nodes.probe import helper
from backends.nodes.relay import leftovers, specs
from backends.nodes.relay.hub import Hub
from backends.nodes.relay.tunnel import tunnel_options
from backends.nodes.ssh.channels import CHANNEL_TIMEOUT, TcpChannel
from backends.nodes.ssh.sessions import Sessions
from backends.nodes.ssh.shell import Collector
from backends.nodes.ssh.streams import ChannelStream
from backends.util.errors import BackendError, Disconnected, TimedOut, Unreachable, WrongEngine

#: Seconds for which no stream is opened after the engine has hung up. A stopping engine ends the relay task sooner.
_SHUTDOWN = 15.0
_ENTER = (*helper.ENTER_HOST, "/bin/sh", "-c")
_LOGIN_SHELL = (
    'cd; SHELL=$(getent passwd 0 | cut -d: -f7); [ -x "$SHELL" ] || SHELL=/bin/bash; export SHELL; exec "$SHELL" -l'
)


class RelayNodeLink(NodeLink):
    """A connection to a node through dnet-tui's relay service.

    The connection cannot be reopened, because the relay task exits when the connection ends.
    """

    def __init__(
        self,
        node: Node,
        connection: SSHClientConnection,
        engine_for: Callable[[NodeLink], Engine],
        labels: Mapping[str, str],
        start_hub: Callable[[Engine], Awaitable[Hub]] | None = None,
    ) -> None:
        """Wraps the ``connection`` to the relay task on ``node``.

        ``labels`` are added to the containers that this object starts on the node.

        Pass the function ``start_hub`` if the relay task is not on the node's host network. That function must start a
        container on the host network. The ``connect`` method then opens TCP connections through this container.
        """
        self.endpoint = f"swarm://{node.name}"
        self._node, self._connection, self._engine_for, self._start_hub = node, connection, engine_for, start_hub
        self._labels, self._sessions = labels, Sessions()
        self._engine: Engine | None = None
        self._is_verified = False
        self._helper: tuple[str, asyncio.Task[None]] | None = None
        """The ID of the helper container in which commands run, and an asyncio task that finishes when it exits."""
        self._hub: Hub | None = None
        self._starting = asyncio.Lock()
        self._quiet_until = 0.0

    @property
    def is_up(self) -> bool:
        return not self._connection.is_closed()

    async def open(self) -> None:
        if not self.is_up:
            raise self._lost()

    async def dial(self, use: StreamUse = StreamUse.SHORT) -> EngineStream:
        # A connection during the shutdown makes docker.socket restart the engine, and systemd cannot be asked here.
        if asyncio.get_running_loop().time() < self._quiet_until:
            raise ConnectionError("the engine seems to be stopping")
        stream: Any = ChannelStream(self._sessions)
        stream.on_hangup = self._on_hangup
        try:
            options = tunnel_options(self._connection)
            opening = self._connection.create_unix_connection(lambda: stream, specs.SOCKET, **options)
            await _open_channel(opening, lambda _: stream.close())
        except asyncssh.Error as error:
            raise ConnectionError(str(error)) from error
        result: EngineStream = stream
        return result

    def _on_hangup(self) -> None:
        self._quiet_until = asyncio.get_running_loop().time() + _SHUTDOWN

    def lacks(self, capability: Capability, engine: EngineInfo | None = None) -> Unreachable | None:
        return None if self.is_up else Unreachable(str(self._lost()))

    async def run(self, command: str, *, limit: float = 30.0) -> Completed:
        output = Collector()
        session = await self._exec(ExecRequest((command,), tty=False, stdin=False))
        try:
            async with asyncio.timeout(limit):
                while (chunk := await session.read_stream())[1]:
                    output.data_received(chunk[1], None if chunk[0] == "stdout" else 1)
                return Completed(await session.wait(), output.stdout, output.stderr, output.skipped)
        except TimeoutError as error:
            raise TimedOut(f"{self._node.name} did not finish within {limit:g} s: {command}.") from error
        finally:
            await session.close()

    async def shell(self, request: ExecRequest) -> ExecSession:
        env = ("TERM=xterm-256color",) if request.tty else ()
        session = await self._exec(ExecRequest(request.command, request.tty, env=env, size=request.size))
        cast(Any, session).command = request.command  # show the user the command without the nsenter prefix
        return session

    async def connect(self, host: str, port: int) -> TcpPipe:
        connection = self._connection
        async with self._starting:
            engine = await self._verified_engine()
            if self._start_hub is not None:
                if self._hub is None or not self._hub.is_up:
                    self._hub = await self._start_hub(engine)
                connection = self._hub.connection
        pipe = TcpChannel()
        handler: Any = pipe
        try:
            opening = connection.create_connection(lambda: handler, host, port, **tunnel_options(connection))
            await _open_channel(opening, lambda _: pipe.close())
        except TimeoutError as error:
            raise TimedOut(f"{self._node.name} could not reach {host}:{port} within {CHANNEL_TIMEOUT:g} s.") from error
        except asyncssh.Error as error:
            raise Unreachable(f"{self._node.name} cannot reach {host}:{port}: {error.reason}.") from error
        return pipe

    async def image_id(self, image: str) -> str:
        """Returns the ID of an image on the node. Raises ``BackendError``."""
        async with self._starting:
            engine = await self._verified_engine()
        return str(as_object(await engine.inspect(Key(Kind.IMAGE, f"{self._node.id}/{image}"))).get("Id") or "")

    async def remove_orphans(self, manager: Engine) -> None:
        async with self._starting:
            engine = await self._verified_engine()
        await leftovers.remove_orphans(engine, manager)

    def abort(self) -> None:
        """Drops the connection to the node. The swarm task at the other end then exits.

        Containers that were started through the connection exit too, because their stdin is closed.
        """
        self._connection.abort()

    async def close(self) -> None:
        self.abort()
        engine, self._engine, self._is_verified = self._engine, None, False
        if engine is not None:
            await engine.aclose()

    async def _verified_engine(self) -> Engine:
        engine = self._engine = self._engine or self._engine_for(self)
        if not self._is_verified:
            await engine.connect()
            if (await engine.info()).swarm.node_id != self._node.id:
                raise WrongEngine(f"The relay task for {self._node.name} reached another node's engine.")
            self._is_verified = True
        return engine

    async def _exec(self, request: ExecRequest) -> EngineSession:
        request = replace(
            request, command=(*_ENTER, f"cd; {' '.join(request.command)}" if request.command else _LOGIN_SHELL)
        )
        async with self._starting:
            engine = await self._verified_engine()
            if self._helper is None or self._helper[1].done():
                id, holder = await helper.hold_host(engine, self._labels)
                self._helper = id, asyncio.create_task(_until_ended(holder), name="helper container")
            id, ended = self._helper
        session = await engine.exec(id, request)

        # If the container is removed, Docker 20.10 leaves the streams of its commands open.
        def disconnect(_: object) -> None:
            session.disconnect()

        def forget() -> None:
            ended.remove_done_callback(disconnect)

        ended.add_done_callback(disconnect)
        session.on_close(forget)
        return session

    def _lost(self) -> BackendError:
        return Disconnected(f"The relay connection to {self._node.name} was lost.")


async def _until_ended(session: EngineSession) -> None:
    with contextlib.suppress(BackendError):
        while await session.read():
            pass


async def _open_channel[T](opening: Awaitable[T], close: Callable[[T], None]) -> T:
    """Waits for a channel to open. If the caller gives up first, the channel is closed once it is open."""

    def discard(opened: asyncio.Future[T]) -> None:
        with contextlib.suppress(Exception, asyncio.CancelledError):
            close(opened.result())

    task = asyncio.ensure_future(opening)
    try:
        async with asyncio.timeout(CHANNEL_TIMEOUT):
            return await asyncio.shield(task)
    except asyncio.CancelledError, TimeoutError:
        task.add_done_callback(discard)
        raise
