"""The hub: a container whose sshd serves its standard streams, and forwards the connections that tasks make to it.

A port is open only while a task starts. Anybody may connect to it, so the name that a caller sends is only a claim.
It counts once the caller has proved that it holds the task's host key.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from typing import Any

import asyncssh
from asyncssh import SSHClientConnection, SSHKey

from backends.api import Engine, EngineSession
from backends.errors import Unreachable
from backends.probe import helper
from backends.relay import specs, tunnel
from backends.relay.guard import guarded
from backends.relay.planning import RelayFailed, RouteFailed
from backends.ssh.channels import BufferedChannel, channel_options

#: Limits for callers that have proved nothing yet: seconds to send a name, its length, and callers at once.
_NAME_TIMEOUT, _MAX_NAME, _MAX_NAMELESS = 5.0, 128, 256
#: Seconds between heartbeats, and seconds of silence after which a hub ends. Removing everything takes 4 s more.
_HEARTBEAT_INTERVAL, _MAX_SILENCE = 0.5, 5


class _Call(BufferedChannel):
    """A connection to the hub's port."""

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
    """A running hub. Closing it ends its container, and all connections through it."""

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
        self._expected: dict[str, Callable[[_Call], Awaitable[None]]] = {}
        self._nameless: dict[_Call, None] = {}
        """The callers that have not sent a name yet, oldest first."""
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
        """Starts a hub on ``engine``. Raises ``BackendError``.

        When it ends, it removes all objects that have the label ``removes``, if that is given.
        Input to this hub also keeps the hub ``main_hub_id`` alive: on a slow uplink, an upload delays all heartbeats.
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
            hint = "It needs bash, OpenSSH's sshd and the docker CLI on that machine, and /var/run/docker.sock."
            raise Unreachable(f"The relay service's hub container did not start: {output}.", hint=hint) from error
        return cls(id, session, connection, key, remote=remote)

    @property
    def is_up(self) -> bool:
        return not self.connection.is_closed()

    @contextlib.asynccontextmanager
    async def listen(self, address: str) -> AsyncIterator[int]:
        """Opens a free TCP port on ``address``, and yields it. Accepted connections stay. Raises ``RouteFailed``."""
        accept: Any = self._accept
        try:
            options = channel_options(self.connection, tunnel.PACKET)
            listener = await self.connection.create_server(accept, address, 0, **options)
        except (asyncssh.Error, asyncssh.ChannelListenError) as error:
            raise RouteFailed(f"the manager cannot listen on {address}") from error
        with contextlib.closing(listener):
            yield listener.get_port()

    @contextlib.asynccontextmanager
    async def expect(
        self, name: str, host_key: asyncio.Future[SSHKey]
    ) -> AsyncIterator[asyncio.Future[SSHClientConnection]]:
        """Yields a future for the login at the first caller that sends ``name`` and holds ``host_key``."""
        result: asyncio.Future[SSHClientConnection] = asyncio.get_running_loop().create_future()
        logins: set[asyncio.Task[Any] | None] = set()

        async def log_in(call: _Call) -> None:
            logins.add(asyncio.current_task())
            expected = await asyncio.shield(host_key)
            try:
                connection = await tunnel.log_in(
                    call.read, call.write, call.close, key=self._key, host_key=expected, remote=self._remote
                )
            except ConnectionError as error:
                # A login is attempted only after the host key has matched, so a stranger cannot cause this.
                if isinstance(error.__cause__, asyncssh.PermissionDenied) and not result.done():
                    hint = "Check whether somebody has changed the relay service, or use SSH."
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
        """asyncssh sends its keepalives only while it receives nothing."""
        while self.is_up:
            self.connection.send_debug("")
            await asyncio.sleep(_HEARTBEAT_INTERVAL)

    def _accept(self, host: str, port: int) -> _Call:
        call = _Call()
        # The oldest makes room: a task sends its name at once, so silent callers cannot keep it out.
        if len(self._nameless) >= _MAX_NAMELESS:
            oldest = next(iter(self._nameless))
            del self._nameless[oldest]
            oldest.close()
        self._nameless[call] = None
        task = asyncio.create_task(self._serve(call), name="relay call")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return call

    async def _serve(self, call: _Call) -> None:
        with contextlib.suppress(OSError), contextlib.ExitStack() as on_failure:
            on_failure.callback(call.close)
            try:
                async with asyncio.timeout(_NAME_TIMEOUT):
                    log_in = self._expected.get(await call.read_name())
            finally:
                self._nameless.pop(call, None)
            if log_in is not None:
                await log_in(call)
                on_failure.pop_all()
