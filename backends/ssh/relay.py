"""Private local unix socket whose connections are relayed over SSH channels.

Bytes pass directly between protocol callbacks, which is twice as fast as streams and tasks. Back pressure on either
side pauses reading on the other.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import select
import socket
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

from backends.ssh.channels import ChannelSession
from backends.ssh.exchange import Exchange, classify_request
from backends.ssh.sessions import SessionSlot, Use

if TYPE_CHECKING:
    from asyncssh.channel import SSHChannel

#: Bytes buffered for a local reader before the channel is paused.
_HIGH_WATER = 1024 * 1024
_SOCKET_BUFFER = 512 * 1024
#: Maximum bytes kept of a command's stderr.
_MAX_STDERR_BYTES = 4096

Opener = Callable[["Client"], Awaitable["SSHChannel[bytes]"]]
"""Opens a channel with the client's ``remote`` as its session; raises where that fails."""


class Client(asyncio.Protocol):
    """A local connection and its channel.

    This is the asyncio protocol of the local end. The asyncssh session of the channel is a separate object, ``remote``,
    because the two interfaces share most method names.
    """

    def __init__(self, relay: Relay) -> None:
        self._relay = relay
        self.transport: asyncio.Transport | None = None
        self.channel: SSHChannel[bytes] | None = None
        self.remote = _RemoteEnd(self)
        self.stderr = b""
        """Stderr of the remote command."""
        self.status: int | None = None
        """Exit code of the command, if it has ended by itself."""
        self.exchange: Exchange | None = None
        """Set while the connection holds an SSH session, which it may have to release when idle."""
        self.use = Use.SHORT
        """Purpose of that session, determined from the first request; no session is opened before it."""
        self.slot: SessionSlot | None = None
        self._buffered = b""
        self._ended = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Accepts a client.

        Its first bytes are buffered until there is a channel: up to 3.11.2, Python reads them even if reading is paused
        here.
        """
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        transport.set_write_buffer_limits(high=_HIGH_WATER)
        sock = transport.get_extra_info("socket")
        if sock is not None:
            with contextlib.suppress(OSError):
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _SOCKET_BUFFER)
        if self._relay.uses_sessions:
            self.exchange = Exchange()
            self._relay.register(self)
        else:
            self._relay.open_channel(self)

    @property
    def needs_slot(self) -> bool:
        """True until it has a slot for its session."""
        return self.exchange is not None and (self.slot is None or not self.slot.held)

    def attach(self, channel: SSHChannel[bytes]) -> None:
        """Connects the channel."""
        self.channel = channel
        if self.transport is None or self.transport.is_closing():
            channel.close()
            return
        self.transport.resume_reading()
        buffered, self._buffered = self._buffered, b""
        if buffered:
            self.data_received(buffered)
        if self._ended:
            self.eof_received()

    def data_received(self, data: bytes) -> None:
        """Receives bytes from the local end."""
        if self.exchange is not None and not self._track_request(data):
            return
        if self.channel is not None:
            with contextlib.suppress(OSError):  # it is just being closed
                self.channel.write(data)
        elif self.transport is not None:
            self._buffered += data
            self.transport.pause_reading()

    def _mark_short(self) -> None:
        """Counts the session as short from now on.

        It is idle or about to end, so it should not block new streams, although the server frees it only after a delay.
        """
        if self.slot is not None:
            self.use = Use.SHORT
            self.slot.set_use(self.use)

    def _track_request(self, data: bytes) -> bool:
        """Classifies each request on an SSH session by its first line.

        Returns whether the bytes may be forwarded now.
        """
        assert self.exchange is not None
        if self.channel is not None:
            use = classify_request(data) if self.exchange.idle else self.use
            self.exchange.sent()
            if use is not None and use is not self.use:
                self.use = use
                if self.slot is None or not self.slot.set_use(use):
                    self.drop()
                    return False
            return True
        self._buffered += data
        use = classify_request(self._buffered)
        if use is not None and self.transport is not None and self.transport.is_reading():
            self.use = use
            self.transport.pause_reading()
            self._relay.open_channel(self)
        return False

    def eof_received(self) -> bool:
        """Handles EOF from the local end, which may still read."""
        if self.channel is not None:
            with contextlib.suppress(OSError):
                self.channel.write_eof()
            if self.use is Use.SPARE:
                self._mark_short()  # a client that closes its request side no longer reads the stream
        elif (
            self.exchange is not None and self._buffered and self.transport is not None and self.transport.is_reading()
        ):
            self.use = Use.LONG  # no request at all
            self.transport.pause_reading()
            self._relay.open_channel(self)
        self._ended = True
        return self.exchange is None or self.channel is not None or bool(self._buffered)

    def pause_writing(self) -> None:
        """Pauses the channel while the local write buffer is full."""
        if self.channel is not None:
            self.channel.pause_reading()

    def resume_writing(self) -> None:
        """Resumes the channel."""
        if self.channel is not None:
            self.channel.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        self.transport = None
        if self.channel is not None:
            self.channel.close()
            self._mark_short()
        self._relay.unregister(self)

    def on_response_complete(self) -> None:
        """Called after a complete response: the connection is idle."""
        self._mark_short()
        if self._relay.has_waiters():
            self.close_if_idle()

    def close_if_idle(self) -> bool:
        """Closes an idle connection cleanly to free its session; returns whether it did."""
        transport, channel = self.transport, self.channel
        if self.exchange is None or not self.exchange.idle or transport is None or channel is None:
            return False
        sock = transport.get_extra_info("socket")
        poller = select.poll()
        poller.register(sock.fileno(), select.POLLIN)
        if poller.poll(0):
            return False  # the next request has just arrived
        # Closed at once, so that no further request is sent on it.
        transport.write_eof()
        transport.close()
        channel.close()
        return True

    def drop_if_optional(self) -> bool:
        """Ends an optional stream; returns whether this was one."""
        if self.use is not Use.SPARE or self.channel is None or self.transport is None:
            return False
        self.drop()
        return True

    def drop(self) -> None:
        """Ends both sides."""
        if self.channel is not None:
            self.channel.close()
        if self.transport is not None:
            self.transport.abort()


class _RemoteEnd(ChannelSession):
    """Session of a client's channel."""

    def __init__(self, client: Client) -> None:
        self._client = client

    def data_received(self, data: bytes, datatype: int | None) -> None:
        """Receives bytes from the other side; ``datatype`` is set for stderr."""
        client = self._client
        if datatype is not None:
            client.stderr = (client.stderr + data)[:_MAX_STDERR_BYTES]
        elif client.transport is not None:
            client.transport.write(data)
            if client.exchange is not None and client.exchange.received(data):
                client.on_response_complete()

    def eof_received(self) -> bool:
        """Handles EOF from the remote end, which may still read."""
        transport = self._client.transport
        if transport is not None and not transport.is_closing():
            with contextlib.suppress(OSError):
                transport.write_eof()
        return True

    def pause_writing(self) -> None:
        """Pauses the local end while the channel's write buffer is full."""
        if self._client.transport is not None:
            self._client.transport.pause_reading()

    def resume_writing(self) -> None:
        """Resumes the local end."""
        if self._client.transport is not None:
            self._client.transport.resume_reading()

    def exit_status_received(self, status: int) -> None:
        self._client.status = status

    def exit_signal_received(self, signal: str, core_dumped: bool, msg: str, lang: str) -> None:
        self._client.status = -1

    def connection_lost(self, exc: Exception | None) -> None:
        """Closes the local end; bytes already received are still delivered."""
        self._client.channel = None
        if self._client.transport is not None:
            self._client.transport.close()
        super().connection_lost(exc)


class Relay:
    """Listening socket; ``opener`` opens the channel of each connection."""

    def __init__(
        self,
        opener: Opener,
        has_waiters: Callable[[], bool] = lambda: False,
        needs_session: Callable[[], bool] = lambda: False,
    ) -> None:
        """``has_waiters`` returns whether a request is waiting for an SSH session, and ``needs_session`` whether each
        connection uses one.
        """
        self._opener, self.has_waiters, self._needs_session = opener, has_waiters, needs_session
        self._server: asyncio.AbstractServer | None = None
        self._clients: set[Client] = set()
        self._tasks: dict[Client, asyncio.Task[None]] = {}

    async def listen(self, path: str) -> None:
        """Starts listening. ``path`` is in a directory that only this user can access."""
        loop = asyncio.get_running_loop()
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)
        self._server = await loop.create_unix_server(lambda: Client(self), path)

    @property
    def uses_sessions(self) -> bool:
        """True if each connection uses an SSH session."""
        return self._needs_session()

    def register(self, client: Client) -> None:
        """Registers a client that has sent nothing yet."""
        self._clients.add(client)

    def open_channel(self, client: Client) -> None:
        self._clients.add(client)
        task = asyncio.get_running_loop().create_task(self._open(client))
        self._tasks[client] = task
        task.add_done_callback(lambda _: self._tasks.pop(client, None))

    def unregister(self, client: Client) -> None:
        """Removes a client and cancels its wait for a slot.

        A channel that is already being opened is completed and then closed, since an abandoned one would stay open.
        """
        self._clients.discard(client)
        if client in self._tasks and client.needs_slot:
            self._tasks[client].cancel()

    def make_room(self) -> bool:
        """Releases the session of an idle connection; returns whether there was one."""
        return any(client.close_if_idle() for client in tuple(self._clients))

    def drop_optional(self) -> bool:
        """Ends an optional stream; returns whether there was one."""
        return any(client.drop_if_optional() for client in tuple(self._clients))

    def drop_all(self) -> None:
        """Closes all current connections but keeps listening."""
        for client in tuple(self._clients):
            client.drop()

    async def close(self) -> None:
        if self._server is not None:
            self._server.close()
            self._server = None
        tasks = tuple(self._tasks.values())
        for task in tasks:
            task.cancel()
        self.drop_all()
        if tasks:
            await asyncio.wait(tasks, timeout=1.0)

    async def _open(self, client: Client) -> None:
        try:
            client.attach(await self._opener(client))
        except Exception:
            client.drop()  # the client sees the disconnect, and gets the reason from the transport's open()
