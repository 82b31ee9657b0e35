"""A private local unix socket whose connections are relayed over SSH channels.

Data is passed on directly in asyncio protocol callbacks, which is twice as fast as using streams and tasks. If one side
cannot keep up, reading from the other side is paused.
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
from backends.ssh.exchange import IdleTracker, classify_request
from backends.ssh.sessions import SessionSlot, SessionUse

if TYPE_CHECKING:
    from asyncssh.channel import SSHChannel

#: Bytes buffered for a local reader before the channel is paused.
_HIGH_WATER = 1024 * 1024
_SOCKET_BUFFER = 512 * 1024
#: Maximum bytes kept of a command's stderr.
_MAX_STDERR_BYTES = 4096

Opener = Callable[["Client"], Awaitable["SSHChannel[bytes]"]]
"""Callback that opens the SSH channel for a ``Client``, with ``Client.remote`` as its session. Raises on failure."""


class Client(asyncio.Protocol):
    """One connection to the local relay socket, paired with the SSH channel that carries it to the engine.

    This class handles the local socket, as an asyncio protocol. A separate object, ``remote``, handles the SSH channel.
    One class cannot do both, because asyncio and asyncssh use mostly the same callback names.
    """

    def __init__(self, relay: Relay) -> None:
        self._relay = relay
        self.transport: asyncio.Transport | None = None
        self.channel: SSHChannel[bytes] | None = None
        self.remote = _RemoteEnd(self)
        self.stderr = b""
        """Stderr of the remote command."""
        self.status: int | None = None
        """Exit code of the remote command, if it exited on its own."""
        self.exchange: IdleTracker | None = None
        """Tracks whether the HTTP connection is idle, so that its SSH session can be freed; ``None`` if it needs no
        session.
        """
        self.use = SessionUse.SHORT
        """Purpose of the SSH session, determined from the first request. No session is opened before that request."""
        self.slot: SessionSlot | None = None
        self._buffered = b""
        self._ended = False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Accepts a connection from a local client.

        Do not call ``pause_reading`` here: Python 3.11.2 and older ignore it. ``data_received`` calls it instead.
        """
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport
        transport.set_write_buffer_limits(high=_HIGH_WATER)
        sock = transport.get_extra_info("socket")
        if sock is not None:
            with contextlib.suppress(OSError):
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _SOCKET_BUFFER)
        if self._relay.uses_sessions:
            self.exchange = IdleTracker()
            self._relay.register(self)
        else:
            self._relay.open_channel(self)

    @property
    def needs_slot(self) -> bool:
        """True if this connection is still waiting for a free SSH session.

        The server limits the number of sessions with its ``MaxSessions`` setting.
        """
        return self.exchange is not None and (self.slot is None or not self.slot.held)

    def attach(self, channel: SSHChannel[bytes]) -> None:
        """Attaches the opened SSH channel to this connection."""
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
        """Forwards bytes from the local client to the SSH channel, buffering them until the channel is open."""
        if self.exchange is not None and not self._track_request(data):
            return
        if self.channel is not None:
            with contextlib.suppress(OSError):  # it is just being closed
                self.channel.write(data)
        elif self.transport is not None:
            self._buffered += data
            self.transport.pause_reading()

    def _mark_short(self) -> None:
        """Marks this connection's SSH session as short-lived, so that a new log stream need not wait for it.

        Only a limited number of sessions may be long-lived, and sshd takes a moment to close one.
        """
        if self.slot is not None:
            self.use = SessionUse.SHORT
            self.slot.set_use(self.use)

    def _track_request(self, data: bytes) -> bool:
        """Returns whether ``data``, part of an HTTP request, has an SSH session and can be sent now.

        Requests a session if needed. May drop the connection if too many streams, such as logs, are open.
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
        """Forwards the local client's EOF to the SSH channel. The client may still read the response."""
        if self.channel is not None:
            with contextlib.suppress(OSError):
                self.channel.write_eof()
            if self.use is SessionUse.SPARE:
                self._mark_short()  # a client that closes its request side no longer reads the stream
        elif (
            self.exchange is not None and self._buffered and self.transport is not None and self.transport.is_reading()
        ):
            self.use = SessionUse.LONG  # no request at all
            self.transport.pause_reading()
            self._relay.open_channel(self)
        self._ended = True
        return self.exchange is None or self.channel is not None or bool(self._buffered)

    def pause_writing(self) -> None:
        """Stops reading from the SSH channel while the write buffer of this client's socket is full."""
        if self.channel is not None:
            self.channel.pause_reading()

    def resume_writing(self) -> None:
        """Resumes reading from the SSH channel, now that the local socket can accept more data."""
        if self.channel is not None:
            self.channel.resume_reading()

    def connection_lost(self, exc: Exception | None) -> None:
        self.transport = None
        if self.channel is not None:
            self.channel.close()
            self._mark_short()
        self._relay.unregister(self)

    def on_response_complete(self) -> None:
        """Closes this connection if it is idle and another one is waiting for a free SSH session."""
        self._mark_short()
        if self._relay.has_waiters():
            self.close_if_idle()

    def close_if_idle(self) -> bool:
        """Closes this HTTP connection if it is idle, to free its SSH session. Returns whether it was closed."""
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
        """Closes this connection if dnet-tui can do without it, as with a stats stream. Returns whether it did."""
        if self.use is not SessionUse.SPARE or self.channel is None or self.transport is None:
            return False
        self.drop()
        return True

    def drop(self) -> None:
        """Closes the client's local socket connection and the SSH channel that it is relayed to."""
        if self.channel is not None:
            self.channel.close()
        if self.transport is not None:
            self.transport.abort()


class _RemoteEnd(ChannelSession):
    """Handles the SSH channel of one relayed connection to the engine. ``Client`` handles the local socket."""

    def __init__(self, client: Client) -> None:
        self._client = client

    def data_received(self, data: bytes, datatype: int | None) -> None:
        """Forwards the engine's output to the local client, or saves it if ``datatype`` marks it as stderr."""
        client = self._client
        if datatype is not None:
            client.stderr = (client.stderr + data)[:_MAX_STDERR_BYTES]
        elif client.transport is not None:
            client.transport.write(data)
            if client.exchange is not None and client.exchange.received(data):
                client.on_response_complete()

    def eof_received(self) -> bool:
        """Forwards the remote EOF to the local client, and keeps the channel open for sending."""
        transport = self._client.transport
        if transport is not None and not transport.is_closing():
            with contextlib.suppress(OSError):
                transport.write_eof()
        return True

    def pause_writing(self) -> None:
        """Stops reading from the local client while the SSH channel's write buffer is full."""
        if self._client.transport is not None:
            self._client.transport.pause_reading()

    def resume_writing(self) -> None:
        """Resumes reading from the local client. Called by asyncssh when the SSH channel can accept data again."""
        if self._client.transport is not None:
            self._client.transport.resume_reading()

    def exit_status_received(self, status: int) -> None:
        self._client.status = status

    def exit_signal_received(self, signal: str, core_dumped: bool, msg: str, lang: str) -> None:
        self._client.status = -1

    def connection_lost(self, exc: Exception | None) -> None:
        """Closes the local client's socket when the SSH channel closes. Buffered data still reaches the client."""
        self._client.channel = None
        if self._client.transport is not None:
            self._client.transport.close()
        super().connection_lost(exc)


class Relay:
    """Local unix socket server that forwards each connection over an SSH channel, opened by ``opener``."""

    def __init__(
        self,
        opener: Opener,
        has_waiters: Callable[[], bool] = lambda: False,
        needs_session: Callable[[], bool] = lambda: False,
    ) -> None:
        """Creates a relay that is not listening yet.

        ``has_waiters()`` tells whether anyone is waiting for a free SSH session, in which case idle connections are
        closed. ``needs_session()`` tells whether each connection uses up a session.
        """
        self._opener, self.has_waiters, self._needs_session = opener, has_waiters, needs_session
        self._server: asyncio.AbstractServer | None = None
        self._clients: set[Client] = set()
        self._tasks: dict[Client, asyncio.Task[None]] = {}

    async def listen(self, path: str) -> None:
        """Starts listening on the unix socket ``path``.

        The caller must choose a directory that only the current user can access.
        """
        loop = asyncio.get_running_loop()
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)
        self._server = await loop.create_unix_server(lambda: Client(self), path)

    @property
    def uses_sessions(self) -> bool:
        """True if each relayed connection occupies an SSH session, which counts towards ``MaxSessions``."""
        return self._needs_session()

    def register(self, client: Client) -> None:
        """Adds a newly accepted connection to the set of open client connections."""
        self._clients.add(client)

    def open_channel(self, client: Client) -> None:
        self._clients.add(client)
        task = asyncio.get_running_loop().create_task(self._open(client))
        self._tasks[client] = task
        task.add_done_callback(lambda _: self._tasks.pop(client, None))

    def unregister(self, client: Client) -> None:
        """Forgets a local client connection. If it is still waiting for a free SSH session, the wait is cancelled.

        An SSH channel that is already opening is not cancelled, since that would leak it. It is closed once it has
        opened.
        """
        self._clients.discard(client)
        if client in self._tasks and client.needs_slot:
            self._tasks[client].cancel()

    def make_room(self) -> bool:
        """Closes one idle connection to free its SSH session; returns whether there was one."""
        return any(client.close_if_idle() for client in tuple(self._clients))

    def drop_optional(self) -> bool:
        """Frees an SSH session by closing one Docker events or stats stream. Returns whether it closed one.

        The SSH server limits the number of sessions, and dnet-tui can work without these streams.
        """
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
