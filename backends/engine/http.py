"""An asyncio HTTP client for one Docker engine.

The client never retries a request, so a change is never sent twice. Its connections come from a ``NodeLink``, which may
use a socket or SSH, for example.
"""

from __future__ import annotations

import asyncio
import contextlib
import io
import time
import zlib
from collections.abc import AsyncIterator, Mapping

from backends.engine.chunks import ResponseParser
from backends.engine.counter import Counter
from backends.engine.paths import request_name, stream_use
from backends.engine.request_defaults import RequestDefaults
from backends.engine.responses import (
    COMPRESSED_STREAM,
    EngineResponse,
    error_message,
    is_compressed,
    status_error,
    timeout_error,
)
from backends.model.api import EngineStream, NodeLink, StreamUse
from backends.state.feed.clock import SystemClock, clock_timeout
from backends.util.errors import BadResponse, Disconnected

#: Maximum concurrent ``GET`` requests per engine, not counting streams. Other methods are not limited.
_MAX_READS = 4
_MAX_IDLE = 8


class OpenResponse:
    """An HTTP response whose headers have been parsed, but whose body has not been read. The caller must close
    ``stream``.
    """

    def __init__(self, stream: EngineStream, method: str) -> None:
        self.stream, self.parser = stream, ResponseParser(method)
        self.rest = b""
        """Bytes that were received but not yet consumed, such as body bytes that arrived together with the headers."""

    async def receive(self) -> bytes:
        """Returns the next raw bytes, for ``parser.feed``; ``b""`` at EOF. Raises ``OSError``."""
        data, self.rest = self.rest, b""
        try:
            return data or await self.stream.read()
        except ConnectionResetError:
            return b""  # the parser knows whether anything is missing


class HttpClient:
    """Sends requests to one engine on keep-alive connections. Its methods raise ``BackendError`` on failure.

    Timeouts pause while data arrives from the engine, so that a slow connection is not mistaken for a dead one.
    """

    def __init__(self, link: NodeLink, defaults: RequestDefaults, counter: Counter) -> None:
        self.link, self.defaults, self._counter = link, defaults, counter
        self._idle: list[EngineStream] = []
        self._reads = asyncio.Semaphore(_MAX_READS)
        self._closed = False

    async def request(
        self,
        method: str,
        target: str,
        limit: float,
        headers: Mapping[str, str] | None = None,
        body: bytes | None = None,
    ) -> EngineResponse:
        """Sends a request and reads the complete response within ``limit`` seconds."""
        turn = self._reads if method == "GET" else contextlib.nullcontext()
        async with self._timeout(request_name(method, target), limit), turn:
            response = await self._send(method, target, headers, body)
            return await self._read_whole(response)

    async def open(
        self,
        method: str,
        target: str,
        limit: float,
        headers: Mapping[str, str] | None = None,
        body: bytes | None = None,
        use: StreamUse | None = None,
    ) -> OpenResponse:
        """Sends a request whose response is a stream. The response headers must arrive within ``limit`` seconds."""
        async with self._timeout(request_name(method, target), limit):
            response = await self._send(method, target, headers, body, use)
            if response.parser.status >= 300:
                await self._read_whole(response)  # raises the engine's error
        if is_compressed(response.parser.headers):
            response.stream.close()
            raise BadResponse(COMPRESSED_STREAM)
        return response

    def close(self) -> None:
        """Closes all idle connections. A busy connection is closed later, once its response has been read."""
        self._closed = True
        while self._idle:
            self._idle.pop().close()

    async def _send(
        self,
        method: str,
        target: str,
        headers: Mapping[str, str] | None,
        body: bytes | None,
        use: StreamUse | None = None,
    ) -> OpenResponse:
        request = self.defaults.request(method, target, headers or {}, body)
        response = OpenResponse(await self._acquire(use or stream_use(target)), method)
        try:
            # If the engine rejects a large request before it has read all of it, the response says why.
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):
                await response.stream.write(request)
            while not response.parser.status:
                if not (data := await self._receive(response)):
                    raise ConnectionError("there is no response")
                response.rest = response.parser.feed_head(data)
        except BaseException:
            response.stream.close()
            raise
        return response

    async def _acquire(self, use: StreamUse) -> EngineStream:
        while self._idle and use is not StreamUse.BULK:
            if (stream := self._idle.pop()).reuse(use):
                return stream
            stream.close()
        return await self.link.dial(use)

    async def _receive(self, response: OpenResponse) -> bytes:
        started = time.monotonic()
        data = await response.receive()
        self._counter.arrived(started, len(data))
        return data

    async def _read_whole(self, response: OpenResponse) -> EngineResponse:
        """Reads the rest of a response and releases its connection. Raises ``BackendError`` for an error status."""
        # Joining a list of parts would need the memory twice, and 30,000 tasks are 50 MB.
        parser, stream, buffer = response.parser, response.stream, io.BytesIO()
        try:
            buffer.write(parser.feed(response.rest))
            response.rest = b""
            while not parser.complete and (data := await self._receive(response)):
                buffer.write(parser.feed(data))
            parser.finish()
        except BadResponse as error:
            raise ValueError(str(error)) from error
        finally:
            if parser.reusable and not self._closed and len(self._idle) < _MAX_IDLE:
                stream.rest()
                self._idle.append(stream)
            else:
                stream.close()
        body = buffer.getvalue()
        if body and is_compressed(parser.headers):
            body = zlib.decompress(body, zlib.MAX_WBITS | 32)  # gzip or deflate
        if parser.status >= 300:
            raise status_error(parser.status, error_message(body))
        return EngineResponse(parser.status, body, parser.headers)

    @contextlib.asynccontextmanager
    async def _timeout(self, what: str, limit: float) -> AsyncIterator[None]:
        """Limits a request to ``limit`` seconds, and converts its errors to ``BackendError``."""
        try:
            async with clock_timeout(SystemClock(), limit, lambda: self._counter.arriving):
                yield
        except TimeoutError as error:
            raise timeout_error(what, limit, error) from error
        except (OSError, ValueError, zlib.error) as error:
            raise Disconnected(
                f"The connection to the engine closed during {what}.", original=str(error), request=what
            ) from error
