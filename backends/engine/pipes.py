"""Byte streams over sockets or TLS that can stop sending while they keep receiving (half-close).

``docker exec`` needs this to close a command's stdin and still read its output. asyncio's TLS transport cannot
half-close, so ``TlsPipe`` runs TLS itself on memory buffers. It can then keep reading after it has sent TLS's
``close_notify`` (RFC 8446, 6.1).
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
import ssl
from collections.abc import Callable

from backends.model.api import EngineStream, StreamUse, TcpPipe

_CHUNK = 64 * 1024
#: More than a socket's buffer usually holds, so that one read empties it.
_READ_SIZE = 256 * 1024
#: After a read of more than this many bytes, yield to the event loop, so that a fast sender cannot starve other tasks.
_SMALL_READ = 4096


class PlainPipe:
    """``TcpPipe`` over an unencrypted asyncio stream."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer

    async def read(self) -> bytes:
        return await self._reader.read(_CHUNK)

    async def write(self, data: bytes) -> None:
        self._writer.write(data)
        await self._writer.drain()

    async def write_eof(self) -> None:
        with contextlib.suppress(OSError):
            self._writer.write_eof()

    def close(self) -> None:
        self._writer.close()


class SocketStream(EngineStream):
    """An ``EngineStream`` on a connected, non-blocking socket.

    Unlike asyncio's streams, it reads from the socket only while ``read`` is being awaited. So incoming data does not
    wake the event loop while the caller pauses, and a thread can take over the socket.
    """

    def __init__(self, connected: socket.socket) -> None:
        self.socket = self._socket = connected
        self._loop = asyncio.get_running_loop()
        self._reading, self._writing = asyncio.Lock(), asyncio.Lock()
        self._waiting: dict[Callable[[int], object], asyncio.Event] = {}
        self._closed = False
        self._last_read = 0

    async def read(self) -> bytes:
        if self._last_read > _SMALL_READ:
            await asyncio.sleep(0)
        async with self._reading:
            while not self._closed:
                try:
                    data = self._socket.recv(_READ_SIZE)
                    self._last_read = len(data)
                    return data
                except BlockingIOError:
                    await self._wait(self._loop.add_reader, self._loop.remove_reader)
        return b""

    async def write(self, data: bytes) -> None:
        view = memoryview(data)
        async with self._writing:
            while view:
                if self._closed:
                    raise BrokenPipeError("the connection is closed")
                try:
                    view = view[self._socket.send(view) :]
                except BlockingIOError:
                    await self._wait(self._loop.add_writer, self._loop.remove_writer)

    async def write_eof(self) -> None:
        async with self._writing:
            with contextlib.suppress(OSError):
                self._socket.shutdown(socket.SHUT_WR)

    def reuse(self, use: StreamUse) -> bool:
        try:
            self._socket.recv(1, socket.MSG_PEEK)
        except OSError as error:
            return isinstance(error, BlockingIOError)
        return False

    def close(self) -> None:
        self._closed = True
        while self._waiting:
            unregister, ready = self._waiting.popitem()
            unregister(self._socket.fileno())  # now, since the next socket may get the same descriptor
            ready.set()
        self._socket.close()

    async def _wait(self, register: Callable[..., object], unregister: Callable[[int], object]) -> None:
        ready = self._waiting[unregister] = asyncio.Event()
        register(self._socket.fileno(), ready.set)
        try:
            await ready.wait()
        finally:
            if self._waiting.pop(unregister, None) is not None:
                unregister(self._socket.fileno())


class TlsPipe(EngineStream):
    """``EngineStream`` that runs TLS over another stream.

    Unlike asyncio's own TLS, it supports half-close: it can end its output and still receive data.
    """

    def __init__(self, inner: EngineStream, context: ssl.SSLContext, host: str) -> None:
        self._inner = inner
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=host)
        self._ended = False

    async def handshake(self) -> None:
        """Performs the TLS handshake. Call this before reading or writing.

        Raises ``ssl.SSLError`` or ``OSError``.
        """
        while True:
            try:
                self._tls.do_handshake()
            except ssl.SSLWantReadError:
                await self._flush()
                await self._fill()
            except ssl.SSLError:
                with contextlib.suppress(OSError):
                    await self._flush()  # so that the other side logs the alert
                raise
            else:
                await self._flush()
                return

    async def read(self) -> bytes:
        """Returns the next decrypted bytes, or ``b""`` once the peer has ended its output (TLS ``close_notify``).

        Raises ``OSError`` if the connection broke.
        """
        while not self._ended:
            parts = []
            try:
                while part := self._tls.read(_CHUNK):
                    parts.append(part)
                self._ended = True
            except ssl.SSLWantReadError:
                pass
            except ssl.SSLZeroReturnError:
                self._ended = True
            if self._outgoing.pending:
                await self._flush()
            if parts:
                return b"".join(parts)
            if not self._ended:
                await self._fill()
        return b""

    async def write(self, data: bytes) -> None:
        self._tls.write(data)
        await self._flush()

    async def write_eof(self) -> None:
        """Tells the peer that no more data will be sent (TLS ``close_notify``). Reading can continue."""
        with contextlib.suppress(ssl.SSLError):
            self._tls.unwrap()
        with contextlib.suppress(OSError):
            await self._flush()

    def reuse(self, use: StreamUse) -> bool:
        return not (self._ended or self._incoming.pending) and self._inner.reuse(use)

    def close(self) -> None:
        self._inner.close()

    async def _flush(self) -> None:
        if self._outgoing.pending:
            await self._inner.write(self._outgoing.read())

    async def _fill(self) -> None:
        data = await self._inner.read()
        if not data:
            raise ConnectionResetError("the connection was closed")
        self._incoming.write(data)


async def relay(first: TcpPipe, second: TcpPipe) -> None:
    """Copies data in both directions until both reach EOF, forwarding half-closes. An error in one direction stops
    both.
    """
    tasks = [asyncio.create_task(_copy(first, second)), asyncio.create_task(_copy(second, first))]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_EXCEPTION)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    for task in done:
        task.result()


async def _copy(source: TcpPipe, target: TcpPipe) -> None:
    while data := await source.read():
        await target.write(data)
    await target.write_eof()
