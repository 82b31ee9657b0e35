"""Byte streams over TCP or TLS that can stop sending while they keep receiving (half-close).

``docker exec`` needs this to close a command's stdin and still read its output. asyncio's TLS transport cannot
half-close, so ``TlsPipe`` runs TLS itself on memory buffers. It can then keep reading after it has sent TLS's
``close_notify`` (RFC 8446, 6.1).
"""

from __future__ import annotations

import asyncio
import contextlib
import ssl

from backends.api import TcpPipe

_CHUNK = 64 * 1024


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


class TlsPipe:
    """A TLS connection over an asyncio stream, with the same interface as ``TcpPipe``.

    Unlike asyncio's own TLS, it supports half-close: it can end its output and still receive data.
    """

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, context: ssl.SSLContext, host: str
    ) -> None:
        self._reader, self._writer = reader, writer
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
        """Returns the next bytes; ``b""`` after ``close_notify``. Raises ``OSError`` if the connection broke."""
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

    def close(self) -> None:
        self._writer.close()

    async def _flush(self) -> None:
        if self._outgoing.pending:
            self._writer.write(self._outgoing.read())
        await self._writer.drain()

    async def _fill(self) -> None:
        data = await self._reader.read(_CHUNK)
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
