"""Sends the first Engine API requests at startup, while the UI is still being imported.

Uses only standard library sockets: the regular client needs asyncio, which is slow to import.
"""

from __future__ import annotations

import socket
import struct
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

from backends.engine.chunks import ResponseParser
from backends.engine.listings import VERSION
from backends.engine.request_defaults import HIGHEST_API, RequestDefaults, defaults_for, is_too_new
from backends.util.errors import BadResponse

_CHUNK = 1024 * 1024
#: Seconds for which a prefetched response stays valid.
MAX_AGE = 5.0
#: Maximum seconds that other requests wait for the UI to draw its first screen.
FIRST_PAINT_TIMEOUT = 1.0
#: Responses up to this many bytes are decoded by the waiting thread. That takes a few milliseconds, less than another
#: thread needs to get the GIL while the first frame is rendered.
MAX_INLINE_BYTES = 2 * 1024 * 1024
_MAX_RESPONSE_BYTES = 512 * 1024 * 1024


class _Pending:
    __slots__ = ("arrived", "body", "done")

    def __init__(self) -> None:
        self.done = threading.Event()
        self.body: bytes | None = None
        self.arrived = 0.0


class Prefetch:
    """Holds the responses to API requests that were sent in the background at startup.

    Responses are looked up by request path, and each can be taken only once.
    """

    def __init__(self, socket_path: str, responses: dict[str, _Pending]) -> None:
        self.socket_path = socket_path
        self.started = time.time()
        """When the prefetch requests were sent, in seconds since the epoch. The responses may not reflect later events.
        """
        self.shown = threading.Event()
        """Set by the UI once it has drawn its first screen.

        Until then, requests that were not prefetched are held back, because handling their responses would delay that
        screen. They wait at most :data:`FIRST_PAINT_TIMEOUT` seconds. The wait also ends if a prefetched response is
        missing or invalid.
        """
        self.decoded: dict[str, Any] = {}
        """Responses that were already decoded to draw the first screen, by request path, so that they are not decoded
        twice.
        """
        self._responses = responses
        self._lock = threading.Lock()

    def wait_all(self, timeout: float) -> bool:
        """Blocks for up to ``timeout`` seconds; returns whether every request has completed or failed."""
        end = time.monotonic() + timeout
        return all(response.done.wait(end - time.monotonic()) for response in self._responses.values())

    def peek(self, path: str) -> bytes:
        """Returns the prefetched response body for ``path``, and keeps it available for later use.

        Returns ``b""`` if there is no successful response.
        """
        return self._responses[path].body or b""

    def has(self, path: str) -> bool:
        """Returns whether ``path`` was prefetched and ``take`` has not consumed it yet."""
        return path in self._responses

    def age(self, path: str) -> float:
        """Returns the seconds since ``path`` was requested, or 0 if its response is missing or too old."""
        response = self._responses.get(path)
        if response is None or (response.done.is_set() and time.monotonic() - response.arrived > MAX_AGE):
            return 0.0
        return max(0.0, time.time() - self.started)

    def take_small(self, path: str) -> bytes | None:
        """Returns the prefetched response body for ``path``, or ``None`` if it has not arrived. Never blocks.

        Also returns ``None`` if the body is so large that decoding it would stall the event loop.
        """
        response = self._responses.get(path)
        if response is None or not response.done.is_set() or response.body is None:
            return None
        if len(response.body) > MAX_INLINE_BYTES and path not in self.decoded:
            return None
        return self.take(path, 0.0)

    def take(self, path: str, timeout: float) -> bytes | None:
        """Waits up to ``timeout`` seconds for the prefetched response to ``path``, and returns its body.

        Each response can be taken only once. This blocks, so call it on a thread. Returns ``None`` if the request
        failed or the response is older than ``MAX_AGE``; the caller then repeats the request.
        """
        with self._lock:
            response = self._responses.pop(path, None)
        if response is None or not response.done.wait(timeout) or time.monotonic() - response.arrived > MAX_AGE:
            self.shown.set()
            return None
        return response.body


def prefetch(socket_path: str, paths: Sequence[str], timeout: float = 10.0) -> Prefetch:
    """Starts fetching Docker API ``paths`` in background threads, so that the responses are ready when needed.

    Pass paths without an API version, such as ``/containers/json?all=true``.
    """
    responses = {path: _Pending() for path in paths}
    defaults = defaults_for(f"unix://{socket_path}")
    for path, response in responses.items():
        version = None if path == VERSION else responses.get(VERSION)
        arguments = (socket_path, defaults, path, timeout, response, version)
        threading.Thread(target=_fetch, args=arguments, name=f"prefetch {path}", daemon=True).start()
    return Prefetch(socket_path, responses)


def _fetch(
    socket_path: str, defaults: RequestDefaults, path: str, timeout: float, response: _Pending, version: _Pending | None
) -> None:
    try:
        body, arrived = get(socket_path, defaults, path, timeout), time.monotonic()
        if version is not None:
            if not version.done.wait(timeout) or version.body is None:
                return  # the response may be in a format that we do not know
            if is_too_new(version.body):
                body, arrived = get(socket_path, defaults, f"/v{HIGHEST_API}{path}", timeout), time.monotonic()
        response.body, response.arrived = body, arrived
    except OSError, ValueError:
        pass  # the regular client repeats the request and reports the error
    finally:
        response.done.set()


def get(socket_path: str, defaults: RequestDefaults, path: str, timeout: float) -> bytes:
    """Sends one HTTP ``GET`` over a unix socket and returns the response body.

    Raises ``OSError`` if the connection fails or times out. Raises ``ValueError`` if the status is not 200 or the
    response is incomplete.
    """
    deadline = time.monotonic() + timeout
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        _set_timeout(connection, timeout)
        connection.connect(socket_path)
        connection.sendall(defaults.request("GET", path, {"Accept": "application/json", "Connection": "close"}))

        def receive(left: int) -> bytes:
            _set_timeout(connection, deadline - time.monotonic())
            # Let the kernel wait for the rest of the body: each wake-up for a small part would have to wait for the
            # importing thread to release the GIL.
            return connection.recv(min(left, _CHUNK), socket.MSG_WAITALL) if left else connection.recv(_CHUNK)

        return read_body(receive)


def read_body(receive: Callable[[int], bytes]) -> bytes:
    """Reads an HTTP response and returns its body.

    ``receive(n)`` must return the next bytes from the socket. ``n`` is the number of bytes known to be outstanding, or
    0 if that is unknown. Raises ``ValueError`` if the status is not 200, or if the response is incomplete, garbled or
    too large.
    """
    response, parts, size = ResponseParser(), [], 0
    while not response.complete and (data := receive(response.left)):
        try:
            parts.append(response.feed(data))
        except BadResponse as error:
            raise ValueError("bad response") from error
        if (size := size + len(data)) > _MAX_RESPONSE_BYTES:
            raise ValueError("the response is too large")
    response.finish()
    if response.status != 200:
        raise ValueError("bad response")
    return b"".join(parts)


def _set_timeout(connection: socket.socket, left: float) -> None:
    """Sets a socket's timeout through ``SO_RCVTIMEO`` and ``SO_SNDTIMEO``. ``left`` is the timeout in seconds.

    ``socket.settimeout`` is avoided, because it stops ``MSG_WAITALL`` from waiting for all bytes.
    """
    if left <= 0:
        raise TimeoutError("the response timed out")
    seconds = max(left, 0.001)
    span = struct.pack("@ll", int(seconds), int(seconds % 1 * 1e6))
    for option in (socket.SO_RCVTIMEO, socket.SO_SNDTIMEO):
        connection.setsockopt(socket.SOL_SOCKET, option, span)
