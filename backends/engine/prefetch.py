"""Sends the first Engine API requests at startup, while the UI is still being imported.

Uses only standard library sockets: importing the docker SDK takes about 100 ms, longer than the engine needs to list a
thousand containers.
"""

from __future__ import annotations

import socket
import struct
import threading
import time
from collections.abc import Sequence
from typing import Any

from backends.engine.chunks import Chunked
from backends.engine.listings import VERSION
from backends.engine.request_defaults import HIGHEST_API, RequestDefaults, defaults_for, is_too_new
from backends.errors import BadResponse

_CHUNK = 1024 * 1024
#: Seconds for which a prefetched response stays valid.
MAX_AGE = 5.0
#: Maximum seconds that other requests wait for the first paint.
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
        """Set by the UI after the first paint.

        Until then, for at most :data:`FIRST_PAINT_TIMEOUT` seconds, requests that were not prefetched wait: they need
        the Docker SDK, and importing it on another thread would compete with the first paint for the GIL. The wait also
        ends if a prefetched response is missing or invalid.
        """
        self.decoded: dict[str, Any] = {}
        """Listings already decoded for the first paint, by path, so that they are not decoded twice."""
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

    def wait(self, path: str, timeout: float) -> bool:
        """Blocks for up to ``timeout`` seconds; returns whether the request for ``path`` has completed or failed."""
        response = self._responses.get(path)
        return response is None or response.done.wait(timeout)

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
    except (OSError, ValueError):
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
        response = ResponseParser()
        while not response.complete:
            _set_timeout(connection, deadline - time.monotonic())
            left = response.left
            # Let the kernel wait for the rest of the body: each wake-up for a small part would have to wait for the
            # importing thread to release the GIL.
            data = connection.recv(min(left, _CHUNK), socket.MSG_WAITALL) if left else connection.recv(_CHUNK)
            if not data:
                break
            response.feed(data)
    return response.finish()


def _set_timeout(connection: socket.socket, left: float) -> None:
    """Sets a socket's timeout to ``left`` seconds, using ``SO_RCVTIMEO`` and ``SO_SNDTIMEO``.

    ``socket.settimeout`` is avoided, because it stops ``MSG_WAITALL`` from waiting for all bytes.
    """
    if left <= 0:
        raise TimeoutError("the response timed out")
    seconds = max(left, 0.001)
    span = struct.pack("@ll", int(seconds), int(seconds % 1 * 1e6))
    for option in (socket.SO_RCVTIMEO, socket.SO_SNDTIMEO):
        connection.setsockopt(socket.SOL_SOCKET, option, span)


class ResponseParser:
    """Incremental HTTP/1.1 response parser."""

    def __init__(self) -> None:
        self.complete = False
        """True once the framing shows that the response is complete."""
        self._head = b""
        self._body: list[bytes] = []
        self._size = 0
        self._head_parsed = False
        self._chunks: Chunked | None = None
        self._length: int | None = None

    @property
    def left(self) -> int:
        """Bytes still expected; 0 if unknown."""
        if self._chunks is not None:
            return self._chunks.left
        return max(0, self._length - self._size) if self._length is not None else 0

    def feed(self, data: bytes) -> None:
        """Parses received bytes. Raises ``ValueError`` if the status is not 200 or the response is too large."""
        if not self._head_parsed:
            head, separator, data = (self._head + data).partition(b"\r\n\r\n")
            self._head = head
            if not separator:
                if len(head) > _CHUNK:
                    raise ValueError("bad response")
                return
            self._parse_head(head)
        if self._chunks is not None:
            try:
                data = self._chunks.feed(data)
            except BadResponse as error:
                raise ValueError("bad response") from error
            self.complete = self._chunks.ended
        self._body.append(data)
        self._size += len(data)
        if self._size > _MAX_RESPONSE_BYTES:
            raise ValueError("the response is too large")
        if self._length is not None:
            self.complete = self._size >= self._length

    def finish(self) -> bytes:
        """Returns the body. Raises ``ValueError`` if it is incomplete."""
        framed = self._chunks is not None or self._length is not None
        if not self._head_parsed or (framed and not self.complete):
            raise ValueError("the response is truncated")
        return b"".join(self._body)

    def _parse_head(self, head: bytes) -> None:
        self._head_parsed = True
        lines = head.split(b"\r\n")
        status = lines[0].split(b" ", 2)
        if len(status) < 2 or not status[0].startswith(b"HTTP/1.") or status[1] != b"200":
            raise ValueError("bad response")
        for line in lines[1:]:
            name, _, value = line.partition(b":")
            name, value = name.strip().lower(), value.strip().lower()
            if name == b"transfer-encoding" and value == b"chunked":
                self._chunks = Chunked()
            elif name == b"content-length":
                self._length = int(value)
