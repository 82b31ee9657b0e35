"""First answers, fetched while the user interface is still being imported.

Uses only the standard library's sockets: the docker SDK costs about 100 ms to import, which is more than the engine
needs for a listing of a thousand containers.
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
#: Seconds for which an answer counts as current.
MAX_AGE = 5.0
#: Maximum seconds for which requests beside the first picture wait for it.
FIRST_PAINT_TIMEOUT = 1.0
#: Bytes up to which an answer is decoded by the waiting thread itself: a few milliseconds, less than another thread
#: takes to get the interpreter while the first frame is made.
MAX_INLINE_BYTES = 2 * 1024 * 1024
_MAX_RESPONSE_BYTES = 512 * 1024 * 1024


class _Pending:
    __slots__ = ("arrived", "body", "done")

    def __init__(self) -> None:
        self.done = threading.Event()
        self.body: bytes | None = None
        self.arrived = 0.0


class Prefetch:
    """Pending answers, by path. Each can be taken once."""

    def __init__(self, socket_path: str, responses: dict[str, _Pending]) -> None:
        self.socket_path = socket_path
        self.started = time.time()
        """Request time, in seconds since the epoch: the answers lack later events."""
        self.shown = threading.Event()
        """Set by the user interface once the answers are on the screen. Until then, or for :data:`REST` seconds, all
        other requests wait: they need the SDK, whose import on another thread would take half of the interpreter from
        the first picture. A missing or bad answer ends the wait."""
        self.decoded: dict[str, Any] = {}
        """Listings that were decoded for the first picture, by path: that is not done twice."""
        self._responses = responses
        self._lock = threading.Lock()

    def wait_all(self, timeout: float) -> bool:
        """Tells whether every answer has come, or failed, within so many seconds. Blocks."""
        end = time.monotonic() + timeout
        return all(response.done.wait(end - time.monotonic()) for response in self._responses.values())

    def peek(self, path: str) -> bytes:
        """Returns a body without taking it; empty without a good answer."""
        return self._responses[path].body or b""

    def has(self, path: str) -> bool:
        """Tells whether ``path`` was requested and not taken yet."""
        return path in self._responses

    def take_small(self, path: str) -> bytes | None:
        """Returns a body that has arrived and needs no thread to decode it, else ``None``. Never
        blocks."""
        response = self._responses.get(path)
        if response is None or not response.done.is_set() or response.body is None:
            return None
        if len(response.body) > MAX_INLINE_BYTES and path not in self.decoded:
            return None
        return self.take(path, 0.0)

    def wait(self, path: str, timeout: float) -> bool:
        """Waits up to ``timeout`` seconds for the answer to ``path``; returns whether it has come, or failed.
        Blocks."""
        response = self._responses.get(path)
        return response is None or response.done.wait(timeout)

    def take(self, path: str, timeout: float) -> bytes | None:
        """Waits up to ``timeout`` seconds for the body; returns ``None`` without a good answer (the caller then asks
        again, and gets the reason). Blocks: call it on a thread."""
        with self._lock:
            response = self._responses.pop(path, None)
        if response is None or not response.done.wait(timeout) or time.monotonic() - response.arrived > MAX_AGE:
            self.shown.set()
            return None
        return response.body


def prefetch(socket_path: str, paths: Sequence[str], timeout: float = 10.0) -> Prefetch:
    """Requests ``paths`` (unversioned, e.g. ``/containers/json?all=true``) at once, one daemon thread each. Where the
    response to ``/version`` shows an engine that is newer than we support, the others are repeated with our version."""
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
        pass  # the regular client asks again and reports the reason
    finally:
        response.done.set()


def get(socket_path: str, defaults: RequestDefaults, path: str, timeout: float) -> bytes:
    """Sends one ``GET`` over a unix socket. Raises ``OSError``, or ``ValueError`` for anything but a complete 200."""
    deadline = time.monotonic() + timeout
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        _set_timeout(connection, timeout)
        connection.connect(socket_path)
        connection.sendall(defaults.request("GET", path, {"Accept": "application/json", "Connection": "close"}))
        response = ResponseParser()
        while not response.complete:
            _set_timeout(connection, deadline - time.monotonic())
            left = response.left
            # The kernel waits for the known rest of the body: each wake-up for a small part would wait until the
            # importing thread gives up the interpreter.
            data = connection.recv(min(left, _CHUNK), socket.MSG_WAITALL) if left else connection.recv(_CHUNK)
            if not data:
                break
            response.feed(data)
    return response.finish()


def _set_timeout(connection: socket.socket, left: float) -> None:
    """Sets the kernel's limit for a blocking call: with a limit of Python's own it would not wait for whole parts."""
    if left <= 0:
        raise TimeoutError("the answer takes too long")
    seconds = max(left, 0.001)
    span = struct.pack("@ll", int(seconds), int(seconds % 1 * 1e6))
    for option in (socket.SO_RCVTIMEO, socket.SO_SNDTIMEO):
        connection.setsockopt(socket.SOL_SOCKET, option, span)


class ResponseParser:
    """Incremental parser of an HTTP/1.1 answer."""

    def __init__(self) -> None:
        self.complete = False
        """True once its framing shows that it is complete."""
        self._head = b""
        self._body: list[bytes] = []
        self._size = 0
        self._head_parsed = False
        self._chunks: Chunked | None = None
        self._length: int | None = None

    @property
    def left(self) -> int:
        """Bytes that must still arrive; 0 where that is not known."""
        if self._chunks is not None:
            return self._chunks.left
        return max(0, self._length - self._size) if self._length is not None else 0

    def feed(self, data: bytes) -> None:
        """Parses arrived bytes. Raises ``ValueError`` for another status than 200 and for too large an answer."""
        if not self._head_parsed:
            head, separator, data = (self._head + data).partition(b"\r\n\r\n")
            self._head = head
            if not separator:
                if len(head) > _CHUNK:
                    raise ValueError("no good answer")
                return
            self._parse_head(head)
        if self._chunks is not None:
            try:
                data = self._chunks.feed(data)
            except BadResponse as error:
                raise ValueError("no good answer") from error
            self.complete = self._chunks.ended
        self._body.append(data)
        self._size += len(data)
        if self._size > _MAX_RESPONSE_BYTES:
            raise ValueError("the answer is too large")
        if self._length is not None:
            self.complete = self._size >= self._length

    def finish(self) -> bytes:
        """Returns the body. Raises ``ValueError`` if it is incomplete."""
        framed = self._chunks is not None or self._length is not None
        if not self._head_parsed or (framed and not self.complete):
            raise ValueError("the answer is cut off")
        return b"".join(self._body)

    def _parse_head(self, head: bytes) -> None:
        self._head_parsed = True
        lines = head.split(b"\r\n")
        status = lines[0].split(b" ", 2)
        if len(status) < 2 or not status[0].startswith(b"HTTP/1.") or status[1] != b"200":
            raise ValueError("no good answer")
        for line in lines[1:]:
            name, _, value = line.partition(b":")
            name, value = name.strip().lower(), value.strip().lower()
            if name == b"transfer-encoding" and value == b"chunked":
                self._chunks = Chunked()
            elif name == b"content-length":
                self._length = int(value)
