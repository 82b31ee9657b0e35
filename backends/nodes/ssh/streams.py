"""Streams to a remote engine: SSH channels to its forwarded socket, or sessions that run ``dial-stdio``.

A session counts against the server's ``MaxSessions`` even between requests. When sessions run out, an idle stream is
closed to free one. HTTP allows this (RFC 9112, 9.3.1), and the client dials again when needed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from backends.model.api import EngineStream, StreamUse
from backends.nodes.ssh.channels import BULK_PACKET, PACKET, BufferedChannel, open_session, open_unix
from backends.nodes.ssh.pool import SshLink
from backends.nodes.ssh.sessions import Sessions, SessionSlot


class ChannelStream(BufferedChannel, EngineStream):
    """A byte stream to a remote Docker engine over an SSH channel."""

    def __init__(self, sessions: Sessions) -> None:
        super().__init__()
        self._sessions = sessions
        self.slot: SessionSlot | None = None
        """The stream's reservation against sshd's ``MaxSessions`` limit; ``None`` for a forwarded socket."""
        self._idle = self._closed = False
        self.on_hangup: Callable[[], None] = lambda: None
        """Called if the engine closes the stream between requests, as it does when it shuts down."""

    def reuse(self, use: StreamUse) -> bool:
        self._idle = False
        return not (self._at_eof or self._pieces) and (self.slot is None or self.slot.set_use(use))

    def rest(self) -> None:
        self._idle = True
        self._mark_short()
        if self._at_eof or (self.slot is not None and self._sessions.has_waiters):
            self.close()

    def close(self) -> None:
        self._closed = True
        self._stop()
        if self._channel is not None:
            self._channel.close()
        self._mark_short()

    def close_if_idle(self) -> bool:
        """Closes the stream to free its SSH session, unless a request is using it. Returns whether it was closed."""
        return self._idle and self._give_up_session()

    def drop_if_optional(self) -> bool:
        """Closes an optional stream (stats or events) to free its SSH session. Returns whether it was closed."""
        return self.slot is not None and self.slot.use is StreamUse.SPARE and self._give_up_session()

    def _give_up_session(self) -> bool:
        if self._closed or self.slot is None or not self.slot.held:
            return False
        self.close()
        return True

    def _mark_short(self) -> None:
        """Stops counting this stream's SSH session against dnet-tui's limit on long-lived sessions.

        The stream is idle or closing, so its session can soon be reused. If the session still counted, a new long-lived
        stream could be refused instead of waiting for it.
        """
        if self.slot is not None:
            self.slot.set_use(StreamUse.SHORT)

    # -- called by asyncssh -----------------------------------------------------------------------------

    def data_received(self, data: bytes, datatype: int | None) -> None:
        """Buffers the engine's output, and discards the stderr of ``dial-stdio``."""
        if datatype is None:
            super().data_received(data, None)

    def eof_received(self) -> bool:
        self._end_reading()
        if self._idle and not self._closed:
            self.on_hangup()
            self.close()
        return True


async def open_stream(link: SshLink, use: StreamUse, *, socket: str = "", command: str = "") -> ChannelStream:
    """Opens a stream to the remote unix socket ``socket``, or else to the stdin and stdout of the remote ``command``.

    Raises the same errors as ``open_unix`` and ``open_session``.
    """
    stream = ChannelStream(link.sessions)
    use, packet = (StreamUse.LONG, BULK_PACKET) if use is StreamUse.BULK else (use, PACKET)

    def on_slot(slot: SessionSlot) -> None:
        stream.slot = slot

    def discard(opened: asyncio.Task[object]) -> None:
        if not opened.cancelled() and opened.exception() is None:
            stream.close()

    opening = asyncio.create_task(
        open_unix(link, stream, socket, packet) if socket else open_session(link, stream, command, use, on_slot, packet)
    )
    try:
        await asyncio.shield(opening)
    except asyncio.CancelledError:
        # A channel that is already opening is closed once it is open. Only the wait for a session is cancelled.
        if not socket and not (stream.slot is not None and stream.slot.held):
            opening.cancel()
        opening.add_done_callback(discard)
        raise
    return stream
