"""SSH channels to a remote socket or command.

All channels are opened in binary mode. By default asyncssh decodes UTF-8, and one invalid byte then closes the whole
connection.
"""

from __future__ import annotations

import asyncio
import contextlib
from bisect import bisect_left
from collections.abc import Awaitable, Callable, Iterator
from itertools import accumulate
from typing import TYPE_CHECKING, Any

from backends.model.api import StreamUse, TcpPipe
from backends.nodes.ssh import problems
from backends.nodes.ssh.pacing import Pacer
from backends.nodes.ssh.pool import SshLink
from backends.nodes.ssh.sessions import RELEASE_DELAY, SessionSlot
from backends.util.errors import Disconnected, TimedOut, Unreachable

if TYPE_CHECKING:
    from asyncssh import SSHClientChannel, SSHClientConnection, SSHUNIXChannel

#: Maximum packet size in bytes. A packet cannot be read until it is complete, which takes a second at 64 kbit/s.
PACKET = 8 * 1024
#: The same for large transfers, whose speed is limited by the CPU time per packet.
BULK_PACKET = 64 * 1024
#: Timeout in seconds for opening a channel, including the wait for a session slot.
CHANNEL_TIMEOUT = 15.0
#: Bytes buffered for a channel's reader before the channel is paused.
_HIGH_WATER = 512 * 1024
#: Bytes that a channel may send without waiting for other channels' uploads, enough for keystrokes and API requests.
_MAX_UNPACED = 4096


class ChannelSession:
    """Receives an SSH channel's data.

    Duck-types ``asyncssh.SSHClientSession`` and ``SSHUNIXSession``. Subclasses override the methods they need.
    """

    on_end: Callable[[], None] | None = None
    """Called once, when the channel has ended."""

    def connection_made(self, chan: Any) -> None: ...

    def session_started(self) -> None: ...

    def data_received(self, data: bytes, datatype: int | None) -> None:
        """Receives remote output; ``datatype`` is set for stderr."""

    def eof_received(self) -> bool:
        """Called on remote EOF; returning ``True`` keeps the channel open for sending."""
        return True

    def pause_writing(self) -> None: ...

    def resume_writing(self) -> None: ...

    def xon_xoff_requested(self, client_can_do: bool) -> None: ...

    def exit_status_received(self, status: int) -> None: ...

    def exit_signal_received(self, signal: str, core_dumped: bool, msg: str, lang: str) -> None: ...

    def connection_lost(self, exc: Exception | None) -> None:
        on_end, self.on_end = self.on_end, None
        if on_end is not None:
            on_end()


class BufferedChannel(ChannelSession):
    """Wraps an SSH channel in async ``read`` and ``write`` methods, with back pressure in both directions."""

    _pacer: Pacer

    def __init__(self) -> None:
        self._channel: SSHClientChannel[bytes] | None = None
        self._pieces: list[bytes] = []
        self._buffered_bytes = 0
        self._at_eof = self._stopped = self._paused = False
        self._arrived, self._may_write, self._writing = asyncio.Event(), asyncio.Event(), asyncio.Lock()
        self._position = self._unpaced = 0
        """Flow control state, which keeps an upload from filling the buffers of the SSH connection.

        The next write waits until the server has acknowledged enough of the connection's data up to the byte offset
        ``_position``. ``_unpaced`` counts the bytes that this channel has sent since that offset.
        """

    async def read(self) -> bytes:
        """Returns the next output, waiting if there is none; ``b""`` at the end."""
        while not self._pieces:
            if self._at_eof:
                return b""
            self._arrived.clear()
            await self._arrived.wait()
        # A whole window at once would be copied several times on its way.
        count = bisect_left(list(accumulate(map(len, self._pieces))), _HIGH_WATER) + 1
        data = b"".join(self._pieces[:count])
        del self._pieces[:count]
        self._buffered_bytes -= len(data)
        if len(data) >= _HIGH_WATER > self._buffered_bytes and self._channel is not None:
            self._channel.resume_reading()
        return data

    async def write(self, data: bytes) -> None:
        """Sends data, waiting while the send buffer is full. Raises ``OSError`` once the channel is closed."""
        start = 0
        async with self._writing:
            while self._channel is not None and not self._stopped:
                if self._paused or self._pacer.holds(self._position, self._may_write):
                    self._may_write.clear()
                    turn: Awaitable[object] = self._may_write.wait()
                else:
                    start += self._send(self._channel, data[start : start + self._pacer.piece_size])
                    if start == len(data):
                        return
                    turn = asyncio.sleep(0)  # let the pacer send its keepalive right after this chunk
                try:
                    await turn
                except asyncio.CancelledError:
                    if start:  # half a message would corrupt the next one
                        with contextlib.suppress(OSError):
                            self._send(self._channel, data[start:])
                    raise
        raise BrokenPipeError("the channel is closed")

    async def write_eof(self) -> None:
        async with self._writing:
            if self._channel is not None:
                with contextlib.suppress(OSError):
                    self._channel.write_eof()

    def _send(self, channel: SSHClientChannel[bytes], piece: bytes) -> int:
        channel.write(piece)
        position = self._pacer.on_sent(len(piece))
        self._unpaced += len(piece)
        if self._unpaced >= _MAX_UNPACED:
            self._position, self._unpaced = position, 0
        return len(piece)

    def _end_reading(self) -> None:
        self._at_eof = True
        self._arrived.set()

    def _stop(self) -> None:
        """Stops receiving and sending on the channel. Data that was already received can still be read."""
        self._end_reading()
        self._stopped = True
        self._may_write.set()

    # -- called by asyncssh -----------------------------------------------------------------------------

    def connection_made(self, chan: SSHClientChannel[bytes]) -> None:
        connection: Any = chan.get_connection()
        self._channel, self._pacer = chan, Pacer.of(connection)

    def data_received(self, data: bytes, datatype: int | None) -> None:
        self._pieces.append(data)
        self._buffered_bytes += len(data)
        self._arrived.set()
        if self._channel is not None:
            self._pacer.on_received(len(data))
            self._channel._init_recv_window = self._pacer.receive_window
            # Pause only after asyncssh's own buffer has been drained.
            if self._buffered_bytes >= _HIGH_WATER and not self._channel._recv_buf:
                self._channel.pause_reading()

    def pause_writing(self) -> None:
        self._paused = True

    def resume_writing(self) -> None:
        self._paused = False
        self._may_write.set()

    def connection_lost(self, exc: Exception | None) -> None:
        self._stop()
        super().connection_lost(exc)


class TcpChannel(BufferedChannel, TcpPipe):
    """A TCP connection that is forwarded through the SSH server, as with ``ssh -L``."""

    _is_cut_off = False

    async def read(self) -> bytes:
        """Returns the received data, or ``b""`` at end of file.

        Raises ``ConnectionAbortedError`` if the SSH connection was lost before end of file.
        """
        if not (data := await super().read()) and self._is_cut_off:
            raise ConnectionAbortedError("the SSH channel was lost")
        return data

    def close(self) -> None:
        self._stop()
        if self._channel is not None:
            self._channel.close()

    def eof_received(self) -> bool:
        self._end_reading()
        return True

    def connection_lost(self, exc: Exception | None) -> None:
        # asyncssh reports no EOF if the server closes the channel while reading is paused.
        is_complete = self._at_eof or (self._channel is not None and self._channel._recv_state == "closed")
        self._is_cut_off = not is_complete
        super().connection_lost(exc)


def channel_options(connection: SSHClientConnection, packet: int = PACKET) -> dict[str, Any]:
    return {"encoding": None, "window": Pacer.of(connection).receive_window, "max_pktsize": packet}


async def open_unix(link: SshLink, session: ChannelSession, path: str, packet: int = PACKET) -> SSHUNIXChannel[bytes]:
    """Opens an SSH channel to the remote unix socket ``path``, and passes the received data to ``session``.

    Raises ``asyncssh.ChannelOpenError`` if the server cannot open the socket; the server does not say why. Other
    failures raise ``BackendError``.
    """
    connection = await link.connect()
    handler: Any = session
    try:
        with _translate_errors(link):
            async with asyncio.timeout(CHANNEL_TIMEOUT):
                channel, _ = await connection.create_unix_connection(
                    lambda: handler, path, **channel_options(connection, packet)
                )
    except TimeoutError as error:
        raise TimedOut(f"{link.target.host} did not open {path} within {CHANNEL_TIMEOUT:g} s.") from error
    return channel


async def open_tcp(link: SshLink, host: str, port: int) -> TcpPipe:
    """Opens a TCP connection from the remote machine. Raises ``Unreachable`` with the server's reason."""
    import asyncssh

    connection, pipe = await link.connect(), TcpChannel()
    handler: Any = pipe
    try:
        with _translate_errors(link):
            async with asyncio.timeout(CHANNEL_TIMEOUT):
                await connection.create_connection(lambda: handler, host, port, **channel_options(connection))
    except TimeoutError as error:
        raise TimedOut(f"{link.target.host} could not reach {host}:{port} within {CHANNEL_TIMEOUT:g} s.") from error
    except asyncssh.ChannelOpenError as error:
        raise Unreachable(f"{link.target.host} cannot reach {host}:{port}: {error.reason}.") from error
    return pipe


async def open_session(
    link: SshLink,
    session: ChannelSession,
    command: str | None,
    use: StreamUse = StreamUse.SHORT,
    on_slot: Callable[[SessionSlot], None] = lambda _: None,
    packet: int = PACKET,
    **options: Any,
) -> SSHClientChannel[bytes]:
    """Opens an SSH session that runs a command. If ``command`` is ``None``, the session runs a login shell.

    sshd limits the number of sessions per connection (``MaxSessions``). This function may therefore have to wait for a
    free session slot, and raises ``TimedOut`` if none becomes free.

    The argument ``use`` sets the session's priority for getting a slot. ``on_slot`` is called with the slot that was
    taken.
    """
    import asyncssh

    handler: Any = session
    try:
        async with asyncio.timeout(CHANNEL_TIMEOUT):
            while True:
                connection = await link.connect()
                slot = await link.sessions.take(use)
                session.on_end = slot.free
                on_slot(slot)
                try:
                    with _translate_errors(link):
                        channel, _ = await connection.create_session(
                            lambda: handler, command, **channel_options(connection, packet), **options
                        )
                    return channel
                except asyncssh.ChannelOpenError:
                    slot.free(opened=False)
                    if not link.sessions.on_refused():
                        raise
                except BaseException:
                    slot.free()
                    raise
                await asyncio.sleep(RELEASE_DELAY)
    except TimeoutError as error:
        raise TimedOut(
            f"{link.target.host} allows no more sessions on one connection, and none became free.",
            hint="Raise MaxSessions in its sshd_config, or allow socket forwarding, which needs no sessions.",
        ) from error


@contextlib.contextmanager
def _translate_errors(link: SshLink) -> Iterator[None]:
    import asyncssh

    try:
        yield
    except asyncssh.ChannelOpenError as error:
        if not link.is_connected:
            raise Disconnected(f"The SSH connection to {link.target.host} was lost.", original=str(error)) from error
        raise
    except (asyncssh.Error, OSError) as error:
        if isinstance(error, TimeoutError):
            raise
        raise problems.lost(link.target, error) from error
