"""Runs the relay container ("hub") on the manager. The container forwards connections from relay tasks to dnet-tui.

The container runs sshd on its stdin and stdout, and dnet-tui logs in through the Docker API. While a relay task is
starting, that sshd listens on a TCP port. The task connects to the port and sends a name to identify itself. Anyone
else could do the same, so a client must also prove that it holds the task's SSH host key.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from typing import Any

import asyncssh
from asyncssh import SSHClientConnection, SSHKey

from backends.model.api import Engine, EngineSession
from backends.nodes.probe import helper
from backends.nodes.relay import specs, tunnel
from backends.nodes.relay.guard import guarded
from backends.nodes.relay.planning import RelayFailed, RouteFailed
from backends.nodes.ssh.channels import BufferedChannel
from backends.util.errors import Unreachable

#: Limits for unauthenticated clients: seconds to send a name, length of the name, and number of concurrent clients.
_NAME_TIMEOUT, _MAX_NAME, _MAX_UNIDENTIFIED = 5.0, 128, 256
#: Seconds between heartbeats, and seconds without input after which the container shuts down. Its cleanup takes
#: another 4 s.
_HEARTBEAT_INTERVAL, _MAX_SILENCE = 0.5, 5


class _IncomingConnection(BufferedChannel):
    """An incoming TCP connection to the relay container on the manager, normally from a node's relay task."""

    def __init__(self) -> None:
        super().__init__()
        self._closed = False

    async def read_name(self) -> str:
        line = b""
        while b"\n" not in line and len(line) < _MAX_NAME and (data := await self.read()):
            line += data
        name, _, rest = line.partition(b"\n")
        if rest:
            self._pieces.insert(0, rest)
        return name[:_MAX_NAME].decode("ascii", "replace")

    def close(self) -> None:
        self._closed = True
        self._stop()
        if self._channel is not None:
            self._channel.abort()

    def eof_received(self) -> bool:
        self._end_reading()
        return False

    def connection_made(self, chan: Any) -> None:
        super().connection_made(chan)
        if self._closed:
            chan.abort()


class Hub:
    """A running relay container, which forwards TCP connections to and from dnet-tui over SSH.

    Closing it stops the container and ends all forwarded connections.
    """

    def __init__(
        self,
        container_id: str,
        session: EngineSession,
        connection: SSHClientConnection,
        key: SSHKey,
        *,
        remote: bool = False,
    ) -> None:
        self._remote = remote
        self.container_id, self._session, self.connection, self._key = container_id, session, connection, key
        self._expected: dict[str, Callable[[_IncomingConnection], Awaitable[None]]] = {}
        self._unidentified: dict[_IncomingConnection, None] = {}
        """The incoming connections whose clients have not identified themselves yet, oldest first."""
        self._tasks = {asyncio.create_task(self._send_heartbeats(), name="relay heartbeat")}

    @classmethod
    async def start(
        cls,
        engine: Engine,
        key: SSHKey,
        name: str,
        labels: Mapping[str, str],
        *,
        network: str = "host",
        removes: str = "",
        main_hub_id: str = "",
        max_silence: int = _MAX_SILENCE,
    ) -> Hub:
        """Starts a relay container (hub) on ``engine``, and logs in to its sshd. Raises ``BackendError``.

        ``removes`` is an optional Docker label. Before the container exits, it removes all objects that have this
        label.

        The container exits after ``max_silence`` seconds without input from dnet-tui.

        ``main_hub_id`` is the ID of the main relay container, if the new container is an additional one. Input to the
        new container then also keeps the main container alive. Without this, a large upload on a slow connection could
        delay the main container's heartbeats until it exits.
        """
        public = key.export_public_key().decode().strip()
        command = specs.command(specs.MAIN_HUB if removes else specs.HUB, public, str(max_silence), name, removes)
        async with guarded(engine, removes) if removes else contextlib.nullcontext():
            host = specs.hub(network, main_hub_id)
            id, session = await helper.run(engine, command, host, name=name, labels=labels, kill=False)
        errors, remote = bytearray(), not engine.link.is_local

        async def read() -> bytes:
            while (chunk := await session.read_stream())[0] == "stderr":
                errors[:] = (errors + chunk[1])[-300:]
            return chunk[1]

        try:
            connection = await tunnel.log_in(
                read, session.write, session.disconnect, key=key, host_key=None, remote=remote
            )
        except ConnectionError as error:
            output = " ".join(errors.decode("utf-8", "replace").split()) or str(error)
            hint = "It needs bash, OpenSSH's sshd, the docker CLI and /var/run/docker.sock on that machine."
            where = "on the manager" if removes or main_hub_id else "on the node"
            raise Unreachable(f"dnet-tui's relay container {where} did not start: {output}.", hint=hint) from error
        return cls(id, session, connection, key, remote=remote)

    @property
    def is_up(self) -> bool:
        return not self.connection.is_closed()

    @contextlib.asynccontextmanager
    async def listen(self, address: str) -> AsyncIterator[int]:
        """Makes the relay container listen on a free TCP port on ``address``, and yields the port number.

        Accepted connections stay open after the ``with`` block. Raises ``RouteFailed``.
        """
        accept: Any = self._accept
        try:
            options = tunnel.tunnel_options(self.connection)
            listener = await self.connection.create_server(accept, address, 0, **options)
        except (asyncssh.Error, asyncssh.ChannelListenError) as error:
            raise RouteFailed(f"the manager cannot listen on {address}") from error
        with contextlib.closing(listener):
            yield listener.get_port()

    @contextlib.asynccontextmanager
    async def expect(
        self, name: str, host_key: asyncio.Future[SSHKey]
    ) -> AsyncIterator[asyncio.Future[SSHClientConnection]]:
        """Prepares for a relay task to connect to this relay container. Yields a future for the SSH connection.

        The task opens the TCP connection, but acts as the SSH server. It must identify itself by sending ``name``, and
        prove that it holds ``host_key``. dnet-tui logs in over the first incoming connection that passes both checks.
        """
        result: asyncio.Future[SSHClientConnection] = asyncio.get_running_loop().create_future()
        logins: set[asyncio.Task[Any] | None] = set()

        async def log_in(incoming: _IncomingConnection) -> None:
            logins.add(asyncio.current_task())
            expected = await asyncio.shield(host_key)
            try:
                connection = await tunnel.log_in(
                    incoming.read, incoming.write, incoming.close, key=self._key, host_key=expected, remote=self._remote
                )
            except ConnectionError as error:
                # A login is attempted only after the host key has matched, so only the real task can cause this.
                if isinstance(error.__cause__, asyncssh.PermissionDenied) and not result.done():
                    hint = "Check whether someone has modified dnet-tui's relay service, or use SSH."
                    result.set_exception(RelayFailed("refused dnet-tui's key", hint))
                raise
            if result.done():
                connection.abort()
            else:
                result.set_result(connection)

        self._expected[name] = log_in
        try:
            yield result
        except BaseException:
            if result.done() and result.exception() is None:
                result.result().abort()
            raise
        finally:
            del self._expected[name]
            for task in filter(None, logins):
                task.cancel()

    def close(self) -> None:
        self.connection.abort()
        self._session.disconnect()
        for task in self._tasks:
            task.cancel()

    async def _send_heartbeats(self) -> None:
        """Sends a packet to the relay container at regular intervals, because the container exits without input.

        SSH keepalives are not enough, because asyncssh does not send them while data is arriving.
        """
        while self.is_up:
            self.connection.send_debug("")
            await asyncio.sleep(_HEARTBEAT_INTERVAL)

    def _accept(self, host: str, port: int) -> _IncomingConnection:
        incoming = _IncomingConnection()
        # At the limit, drop the oldest client. A real task sends its name immediately, so idle clients cannot block it.
        if len(self._unidentified) >= _MAX_UNIDENTIFIED:
            oldest = next(iter(self._unidentified))
            del self._unidentified[oldest]
            oldest.close()
        self._unidentified[incoming] = None
        task = asyncio.create_task(self._serve(incoming), name="relay call")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return incoming

    async def _serve(self, incoming: _IncomingConnection) -> None:
        with contextlib.suppress(OSError), contextlib.ExitStack() as on_failure:
            on_failure.callback(incoming.close)
            try:
                async with asyncio.timeout(_NAME_TIMEOUT):
                    log_in = self._expected.get(await incoming.read_name())
            finally:
                self._unidentified.pop(incoming, None)
            if log_in is not None:
                await log_in(incoming)
                on_failure.pop_all()
