"""Private unix socket here whose connections are SSH channels: bytes go from one callback into the other.

Through streams and tasks it is half as fast. Each side that cannot take more stops the other from reading.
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

#: Bytes that may wait for a local reader before the channel is stopped.
_HIGH_WATER = 1024 * 1024
_SOCKET_BUFFER = 512 * 1024
#: Bytes that are kept of a command's stderr.
_MAX_STDERR_BYTES = 4096

Opener = Callable[["Client"], Awaitable["SSHChannel[bytes]"]]
"""Opens a channel with the client's ``remote`` as its session; raises where that fails."""


class Client(asyncio.Protocol):
    """Local connection with its channel. To asyncio it is the local end's protocol, to asyncssh the session of the
    channel; the two have most names in common, so each direction has an object of its own."""

    def __init__(self, relay: Relay) -> None:
        self._relay = relay
        self.transport: asyncio.Transport | None = None
        self.channel: SSHChannel[bytes] | None = None
        self.remote = _RemoteEnd(self)
        self.stderr = b""
        """Stderr of the command on the other side."""
        self.status: int | None = None
        """Exit code of the command, if it has ended by itself."""
        self.exchange: Exchange | None = None
        """Set while the connection holds a session of the server, which it may have to give up when it is idle."""
        self.use = Use.SHORT
        """Use of such a session: known with the first request, before which none is opened."""
        self.slot: SessionSlot | None = None
        self._buffered = b""
        self._ended = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Accepts a client. Its first bytes are kept until there is a channel: Python reads them even if it is told not
        to here, up to 3.11.2."""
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
        """Counts its session as short from now on: it is idle, or ends soon, and takes no room from later streams,
        though the server frees it only after a while."""
        if self.slot is not None:
            self.use = Use.SHORT
            self.slot.set_use(self.use)

    def _track_request(self, data: bytes) -> bool:
        """Tracks requests over a session of the server: the first line of each shows how long it lasts. Returns whether
        the bytes may be passed on now."""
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
        """Notes that the local end sends no more, but may still read."""
        if self.channel is not None:
            with contextlib.suppress(OSError):
                self.channel.write_eof()
            if self.use is Use.SPARE:
                self._mark_short()  # nobody reads a stream whose request they have ended
        elif (
            self.exchange is not None and self._buffered and self.transport is not None and self.transport.is_reading()
        ):
            self.use = Use.LONG  # no request at all
            self.transport.pause_reading()
            self._relay.open_channel(self)
        self._ended = True
        return self.exchange is None or self.channel is not None or bool(self._buffered)

    def pause_writing(self) -> None:
        """Stops the channel, since the local end takes no more for now."""
        if self.channel is not None:
            self.channel.pause_reading()

    def resume_writing(self) -> None:
        """Resumes the channel."""
        if self.channel is not None:
            self.channel.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        """Notes that the local end has gone."""
        self.transport = None
        if self.channel is not None:
            self.channel.close()
            self._mark_short()
        self._relay.unregister(self)

    def on_response_complete(self) -> None:
        """Notes the end of an exchange: the connection is idle."""
        self._mark_short()
        if self._relay.has_waiters():
            self.close_if_idle()

    def close_if_idle(self) -> bool:
        """Ends an idle connection in good order, for another to have its session; returns whether it did."""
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
        """Ends a dispensable stream; returns whether it was one."""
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
        """Notes that the other side sends no more, but may still read."""
        transport = self._client.transport
        if transport is not None and not transport.is_closing():
            with contextlib.suppress(OSError):
                transport.write_eof()
        return True

    def pause_writing(self) -> None:
        """Stops the local end, since the other side takes no more for now."""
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
        """Notes the end of the channel: received bytes are still delivered."""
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
        """``wanted`` tells whether a request waits for a session of the server, ``counts`` whether each connection
        takes one."""
        self._opener, self.has_waiters, self._needs_session = opener, has_waiters, needs_session
        self._server: asyncio.AbstractServer | None = None
        self._clients: set[Client] = set()
        self._tasks: dict[Client, asyncio.Task[None]] = {}

    async def listen(self, path: str) -> None:
        """Starts listening; ``path`` lies in a folder that only this user may enter."""
        loop = asyncio.get_running_loop()
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)
        self._server = await loop.create_unix_server(lambda: Client(self), path)

    @property
    def uses_sessions(self) -> bool:
        """True if each connection takes a session of the server."""
        return self._needs_session()

    def register(self, client: Client) -> None:
        """Registers a client that has sent nothing yet."""
        self._clients.add(client)

    def open_channel(self, client: Client) -> None:
        """Opens a channel for a client."""
        self._clients.add(client)
        task = asyncio.get_running_loop().create_task(self._open(client))
        self._tasks[client] = task
        task.add_done_callback(lambda _: self._tasks.pop(client, None))

    def unregister(self, client: Client) -> None:
        """Forgets a client, which no longer waits for a slot. A channel that is being opened is completed and then
        closed: an abandoned one would stay."""
        self._clients.discard(client)
        if client in self._tasks and client.needs_slot:
            self._tasks[client].cancel()

    def make_room(self) -> bool:
        """Gives up the session of an idle connection; returns whether there was one."""
        return any(client.close_if_idle() for client in tuple(self._clients))

    def drop_optional(self) -> bool:
        """Ends a dispensable stream; returns whether there was one."""
        return any(client.drop_if_optional() for client in tuple(self._clients))

    def drop_all(self) -> None:
        """Ends all current connections; goes on listening."""
        for client in tuple(self._clients):
            client.drop()

    async def close(self) -> None:
        """Ends everything."""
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
            client.drop()  # it sees its connection end, and asks the transport's open() for the reason
