"""Docker SDK connections over a unix socket; the only module that depends on SDK and urllib3 internals.

Everything here blocks and runs on worker threads. The SDK is imported on first use, which takes about 100 ms. Its
client class is not used, because it parses docker's configuration differently from the docker CLI and can fail on it.
The ``requests`` library is bypassed too, because its cookies, hooks and merged settings double the cost of a request.
"""

from __future__ import annotations

import contextlib
import functools
import socket
import time
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any
from urllib.parse import urlencode

from backends.engine.counter import Counter
from backends.engine.limits import Deadline
from backends.engine.request_defaults import RequestDefaults
from backends.engine.responses import (
    COMPRESSED_STREAM,
    EngineResponse,
    error_message,
    is_compressed,
    status_error,
    timeout_error,
)
from backends.errors import BackendError, BadResponse, Disconnected, PermissionRefused, TimedOut, Unreachable

if TYPE_CHECKING:
    from urllib3 import BaseHTTPResponse, HTTPConnectionPool

#: The SDK's URL of any unix socket.
_BASE = "http+docker://localhost"
_CONNECT_TIMEOUT = 5.0
_CHUNK = 1024 * 1024
#: Maximum idle connections: more than an engine's concurrent calls. The pool is filled with placeholders when it is
#: created, which adds up over hundreds of engines.
_MAX_IDLE_CONNECTIONS = 8


@functools.cache
def _pool_class() -> Callable[[str, Counter], HTTPConnectionPool]:
    """Returns a Docker SDK connection pool class that does not time out while data is still arriving.

    Its connections use ``TransferAwareSocket``.
    """
    from docker.transport.unixconn import UnixHTTPConnection, UnixHTTPConnectionPool

    class CountingConnection(UnixHTTPConnection):
        counter: Counter

        def connect(self) -> None:
            self.sock = TransferAwareSocket(self.counter)
            self.sock.settimeout(self.timeout)
            self.sock.connect(self.unix_socket)

    class CountingConnectionPool(UnixHTTPConnectionPool):
        def __init__(self, socket_path: str, counter: Counter) -> None:
            super().__init__(_BASE, socket_path, maxsize=_MAX_IDLE_CONNECTIONS)
            self._counter = counter

        def _new_conn(self) -> Any:
            connection = CountingConnection(_BASE, self.socket_path)
            connection.counter = self._counter
            return connection

    return CountingConnectionPool


class HttpSession:
    """HTTP session on one unix socket. Thread-safe."""

    def __init__(self, socket_path: str, defaults: RequestDefaults, counter: Counter) -> None:
        """Creates an HTTP session. Its timeouts pause while data arrives, so that a slow link does not look dead."""
        self._deadline = functools.partial(Deadline, excluded_time=lambda: counter.arriving)
        self._http = _pool_class()(socket_path, counter)
        self._prefix = defaults.prefix
        # Streams are read uncompressed as they arrive.
        self._headers = {**defaults.headers, "Accept-Encoding": "identity"}

    def request(
        self,
        method: str,
        path: str,
        *,
        limit: float,
        params: Mapping[str, str] | None = None,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> EngineResponse:
        """Sends one request and reads the complete response within ``limit`` seconds. Raises ``BackendError``."""
        deadline = self._deadline(limit)
        what = f"{method} {path.partition('?')[0]}"
        with _translate_errors(what, limit), self._send(method, path, limit, params, body, headers) as response:
            content = _read_all(response, deadline, what)
        if response.status >= 300:
            raise status_error(response.status, error_message(content))
        response_headers = response.headers
        return EngineResponse(
            response.status, content, response_headers.get("Content-Type", ""), response_headers.get("Date", "")
        )

    def stream(
        self,
        path: str,
        *,
        limit: float,
        params: Mapping[str, str] | None = None,
        method: str = "GET",
        headers: Mapping[str, str] | None = None,
    ) -> ResponseStream:
        """Opens a streaming response, whose headers must arrive within ``limit`` seconds. Raises ``BackendError``."""
        what = f"{method} {path.partition('?')[0]}"
        with _translate_errors(what, limit):
            response = self._send(method, path, limit, params, headers=headers)
            if response.status < 300:
                if is_compressed(response.headers):
                    raise BadResponse(COMPRESSED_STREAM)
                return ResponseStream(response)
            with response:
                content = _read_all(response, self._deadline(limit), what)
        raise status_error(response.status, error_message(content))

    def close(self) -> None:
        """Closes the idle pooled connections."""
        with contextlib.suppress(Exception):
            self._http.close()

    def _send(
        self,
        method: str,
        path: str,
        limit: float,
        params: Mapping[str, str] | None,
        body: bytes | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> BaseHTTPResponse:
        from urllib3 import Timeout

        request_headers: dict[str, Any] = {
            name.title(): text.encode() for name, text in {**self._headers, **(headers or {})}.items()
        }
        if body is not None:
            request_headers.setdefault("Content-Type", "application/json")
        if params:
            path += ("&" if "?" in path else "?") + urlencode(params)
        return self._http.urlopen(
            method,
            f"{self._prefix}{path}",
            body,
            request_headers,
            retries=False,
            redirect=False,
            timeout=Timeout(connect=min(limit, _CONNECT_TIMEOUT), read=limit),
            preload_content=False,
        )


class TransferAwareSocket(socket.socket):
    """Unix socket whose read timeout is paused while any connection to the same engine is receiving a response.

    This avoids false timeouts when the socket is tunnelled over a slow link, where one response may be queued behind
    others.
    """

    def __init__(self, counter: Counter) -> None:
        super().__init__(socket.AF_UNIX, socket.SOCK_STREAM)
        self._counter = counter

    def recv_into(self, buffer: Any, nbytes: int = 0, flags: int = 0) -> int:
        limit = self.gettimeout()
        if not limit:
            return super().recv_into(buffer, nbytes, flags)
        started, deadline = time.monotonic(), Deadline(limit, lambda: self._counter.arriving)
        try:
            while True:
                try:
                    size = super().recv_into(buffer, nbytes, flags)
                except TimeoutError:
                    if (left := deadline.left) <= 0:
                        raise
                    self.settimeout(left)
                else:
                    self._counter.arrived(started, size)
                    return size
        finally:
            self.settimeout(limit)


def _read_all(response: BaseHTTPResponse, deadline: Deadline, what: str) -> bytes:
    """Reads a whole response body. Raises ``TimedOut`` if ``deadline`` passes.

    A fixed socket timeout would not be enough, because it restarts with every byte received.
    """
    parts: list[bytes] = []
    connection, compressed = _socket_of(response), is_compressed(response.headers)
    while True:
        left = deadline.left
        if left <= 0:
            raise TimedOut(f"The engine's response to {what} timed out.")
        if connection is not None:
            connection.settimeout(left)
        data = response.read1(_CHUNK, decode_content=compressed)
        if not data:
            return b"".join(parts)
        parts.append(data)


def _socket_of(response: BaseHTTPResponse) -> socket.socket | None:
    """Returns the socket of a response that has not been fully read, else ``None``."""
    reader = getattr(getattr(response, "_fp", None), "fp", None)
    sock = getattr(getattr(reader, "raw", None), "_sock", None)
    return sock if isinstance(sock, socket.socket) else None


class ResponseStream:
    """Raw bytes of a streaming response. Another thread can shut it down."""

    def __init__(self, response: BaseHTTPResponse) -> None:
        self._response = response
        parsed: Any = response._fp  # type: ignore[attr-defined]
        # Below http.client, which would return one chunk (one log line) per call.
        self._reader: Any = parsed.fp
        self._socket = _socket_of(response)
        self._buffered = True
        """True while bytes that were read along with the headers may still be buffered."""
        self.chunked: bool = bool(parsed.chunked)
        """True for a chunked body. Other bodies end when the connection closes or after ``length`` bytes."""
        self.length: int | None = parsed.length
        if self._socket is not None:
            self._socket.settimeout(None)  # an idle stream is not an error

    def read(self) -> bytes:
        """Waits for bytes and returns them; ``b""`` at the end. Raises ``OSError``."""
        if self._reader is None:
            return b""
        return bytes(self._reader.read1(64 * 1024))

    @property
    def pollable(self) -> bool:
        """True if the stream supports non-blocking reads with ``receive``."""
        return self._socket is not None and self._reader is not None

    def fileno(self) -> int:
        return self._socket.fileno() if self._socket is not None else -1

    def unblock(self) -> None:
        """Puts the socket into non-blocking mode; afterwards, use ``receive`` instead of ``read``."""
        if self._socket is not None:
            self._socket.setblocking(False)

    def receive(self) -> bytes | None:
        """Returns the available bytes, ``b""`` at EOF, or ``None`` if there are none yet. Raises ``OSError``."""
        if self._socket is None:
            return b""
        if self._buffered:
            # The buffered reader cannot distinguish EOF from no data; the socket can.
            if data := bytes(self._reader.read1(64 * 1024)):
                return data
            self._buffered = False
        try:
            return self._socket.recv(64 * 1024)
        except BlockingIOError:
            return None

    def shutdown(self) -> None:
        """Shuts down the socket, so that another thread that is blocked in ``read`` wakes up."""
        if self._socket is not None:
            with contextlib.suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        """Closes the connection. Call only from the reading thread."""
        with contextlib.suppress(Exception):
            self._response.close()


@contextlib.contextmanager
def _translate_errors(what: str, limit: float) -> Iterator[None]:
    try:
        yield
    except BackendError:
        raise
    except Exception as error:
        raise translate(error, what, limit) from error


def translate(error: Exception, what: str, limit: float) -> BackendError:
    """Converts a urllib3 or socket error to a ``BackendError``."""
    import urllib3

    timeouts = (urllib3.exceptions.TimeoutError, TimeoutError)
    chain = _chain(error)
    if any(isinstance(link, timeouts) for link in chain):
        return timeout_error(what, limit, error)
    for link in chain:
        if isinstance(link, FileNotFoundError):
            return Unreachable("The engine's socket no longer exists.", original=str(error))
        if isinstance(link, PermissionError):
            return PermissionRefused("Permission to use the engine's socket is now denied.", original=str(error))
        if isinstance(link, ConnectionRefusedError):
            return Unreachable("Nothing is listening on the engine's socket any more.", original=str(error))
    return Disconnected(f"The connection to the engine closed during {what}.", original=str(error))


def _chain(error: BaseException) -> list[BaseException]:
    """Returns the error with its causes, including those that urllib3 keeps as arguments."""
    chain: list[BaseException] = []
    pending: list[BaseException | None] = [error]
    while pending:
        link = pending.pop(0)
        if link is None or link in chain:
            continue
        chain.append(link)
        pending += [link.__cause__, link.__context__]
        pending += [argument for argument in link.args if isinstance(argument, BaseException)]
        reason = getattr(link, "reason", None)
        pending.append(reason if isinstance(reason, BaseException) else None)
    return chain
