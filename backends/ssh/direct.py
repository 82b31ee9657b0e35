"""Sends read-only Docker API requests straight over SSH channels.

With hundreds of nodes, this is much cheaper than using the Docker SDK on a forwarded socket (see ``relay``).
"""

from __future__ import annotations

import asyncio
import contextlib
import time
import zlib
from collections.abc import AsyncIterator, Callable
from typing import TYPE_CHECKING

from backends.engine.chunks import Chunked
from backends.engine.counter import Counter
from backends.engine.responses import (
    COMPRESSED_STREAM,
    EngineResponse,
    error_message,
    is_compressed,
    parse_head,
    status_error,
    timeout_error,
)
from backends.errors import BadResponse, Disconnected
from backends.ssh.channels import ChannelSession, open_unix
from backends.ssh.pool import SshLink
from backends.state.feed.clock import SystemClock, clock_timeout

if TYPE_CHECKING:
    from asyncssh import SSHUNIXChannel

#: Maximum concurrent requests per engine.
_MAX_CONCURRENT = 4
_MAX_HEAD_BYTES = 64 * 1024
_READ_SIZE = 1024 * 1024
_BLANK_LINE = b"\r\n\r\n"


class _ChannelHttpConnection(ChannelSession):
    """HTTP connection on an SSH channel.

    Its methods raise ``OSError`` if it closes early, and ``ValueError`` if the response is not HTTP.
    """

    def __init__(self) -> None:
        self._channel: SSHUNIXChannel[bytes] | None = None
        self._reader = asyncio.StreamReader()
        self._rest = b""
        self.ended = self.busy = False

    def connection_made(self, chan: SSHUNIXChannel[bytes]) -> None:
        self._channel = chan

    def data_received(self, data: bytes, datatype: int | None) -> None:
        if self.busy and not self.ended:
            self._reader.feed_data(data)
        else:
            self.close()  # unsolicited data would be mistaken for the next response

    def eof_received(self) -> bool:
        self.close()
        return True

    def connection_lost(self, exc: Exception | None) -> None:
        self._channel = None
        self.close()

    def close(self) -> None:
        self.ended = True
        self._reader.feed_eof()
        if self._channel is not None:
            self._channel.close()

    async def send(self, request: bytes, counter: Counter) -> tuple[int, dict[str, str]]:
        """Sends a request; returns the response's status and headers."""
        if self._channel is None:
            raise ConnectionError("closed before the request")
        self.busy, data = True, b""
        self._channel.write(request)
        while _BLANK_LINE not in data:
            if len(data) > _MAX_HEAD_BYTES or not (more := await self._read(counter)):
                raise ConnectionError("incomplete header")
            data += more
        head, _, self._rest = data.partition(_BLANK_LINE)
        return parse_head(head)

    async def read_body(
        self, headers: dict[str, str], on_data: Callable[[bytes], object], counter: Counter | None
    ) -> None:
        """Passes the response body to ``on_data`` as it arrives.

        Leaves ``self.busy`` true if the connection must not be reused.
        """
        chunks = Chunked() if headers.get("transfer-encoding", "").lower() == "chunked" else None
        left = int(headers["content-length"]) if chunks is None and "content-length" in headers else None
        data, self._rest = self._rest, b""
        while True:
            on_data(chunks.feed(data) if chunks else data[:left])
            if left is not None:
                left -= len(data)
            if chunks.ended if chunks else left is not None and left <= 0:
                exact = data.endswith(_BLANK_LINE) if chunks else left == 0
                self.busy = not exact or headers.get("connection", "").lower() == "close"
                return
            if not (data := await self._read(counter)):
                if chunks or left:
                    raise ConnectionError("incomplete body")
                return

    async def read_response(self, status: int, headers: dict[str, str], counter: Counter) -> EngineResponse:
        """Reads the rest of a response. Raises ``BackendError`` for an error status."""
        parts: list[bytes] = []
        if status not in (204, 304):
            await self.read_body(headers, parts.append, counter)
        body = b"".join(parts)
        if is_compressed(headers):
            body = zlib.decompress(body, zlib.MAX_WBITS | 32)  # gzip or deflate
        if status >= 300:
            raise status_error(status, error_message(body))
        return EngineResponse(status, body, headers.get("content-type", ""), headers.get("date", ""))

    async def _read(self, counter: Counter | None) -> bytes:
        started = time.monotonic()
        data = await self._reader.read(_READ_SIZE)
        if counter is not None:
            counter.arrived(started, len(data))
        return data


class DirectClient:
    """Pool of keep-alive HTTP connections to a remote engine's socket, each on its own SSH channel."""

    def __init__(self, link: SshLink, path: str) -> None:
        self._link, self._path = link, path
        self._idle: list[_ChannelHttpConnection] = []
        self._gate = asyncio.Semaphore(_MAX_CONCURRENT)
        self._closed = False

    async def probe(self) -> None:
        """Tests that the remote socket can be opened, and keeps the connection for the first request.

        Raises the same errors as ``open_unix``.
        """
        self._release(await self._open())

    async def get(self, request: bytes, what: str, limit: float, counter: Counter) -> EngineResponse:
        """Sends a request and reads the complete response within ``limit`` seconds. Raises ``BackendError``."""
        async with _request_timeout(what, limit, counter), self._gate:
            connection = await self._acquire()
            try:
                return await connection.read_response(*await connection.send(request, counter), counter)
            finally:
                self._release(connection)

    async def follow(
        self, request: bytes, what: str, limit: float, counter: Counter, on_data: Callable[[bytes], object]
    ) -> asyncio.Task[None]:
        """Sends an HTTP request and streams the response body to ``on_data`` in the background.

        Returns the asyncio task that reads the body. The response headers must arrive within ``limit`` seconds. Raises
        ``BackendError`` on failure.
        """
        async with _request_timeout(what, limit, counter):
            connection = await self._acquire()
            try:
                status, headers = await connection.send(request, counter)
                if status >= 300:
                    await connection.read_response(status, headers, counter)
                if is_compressed(headers):
                    raise BadResponse(COMPRESSED_STREAM)
            except BaseException:
                connection.close()
                raise
        reading = asyncio.create_task(connection.read_body(headers, on_data, None), name=what)
        reading.add_done_callback(lambda _: connection.close())
        return reading

    def close(self) -> None:
        """Closes idle connections now, and busy ones after their responses."""
        self._closed = True
        while self._idle:
            self._idle.pop().close()

    async def _acquire(self) -> _ChannelHttpConnection:
        while self._idle:
            if not (connection := self._idle.pop()).ended:
                return connection
        if self._closed or not self._link.is_connected:
            raise ConnectionError("no SSH connection")  # the transport reconnects, and knows the reason
        opening = asyncio.create_task(self._open())
        try:
            return await asyncio.shield(opening)
        except asyncio.CancelledError:
            opening.add_done_callback(_abandon)
            raise

    async def _open(self) -> _ChannelHttpConnection:
        connection = _ChannelHttpConnection()
        await open_unix(self._link, connection, self._path)
        return connection

    def _release(self, connection: _ChannelHttpConnection) -> None:
        if connection.busy or self._closed:
            connection.close()
        else:
            self._idle.append(connection)


def _abandon(opening: asyncio.Task[_ChannelHttpConnection]) -> None:
    """Closes a newly opened SSH channel that is no longer needed because its request was cancelled.

    Cancelling the ``opening`` task instead would leak the channel.
    """
    if not opening.cancelled() and opening.exception() is None:
        opening.result().close()


@contextlib.asynccontextmanager
async def _request_timeout(what: str, limit: float, counter: Counter) -> AsyncIterator[None]:
    """Limits a request to ``limit`` seconds, and converts its errors to ``BackendError``.

    Time spent receiving data does not count, so that a slow connection is not mistaken for a dead one.
    """
    import asyncssh

    try:
        async with clock_timeout(SystemClock(), limit, lambda: counter.arriving):
            yield
    except TimeoutError as error:
        raise timeout_error(what, limit, error) from error
    except (OSError, ValueError, zlib.error, asyncssh.ChannelOpenError) as error:
        raise Disconnected(f"The connection to the engine closed during {what}.", original=str(error)) from error
