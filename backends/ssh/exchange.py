"""Tracks whether a keep-alive HTTP connection is idle, by inspecting its traffic.

Some engines are reached by running ``docker system dial-stdio`` over SSH. Each HTTP connection then occupies an SSH
session, even between requests, and the server allows only a few sessions. When they run out, an idle connection is
closed to free one. HTTP allows this (RFC 9112, 9.3.1), and the client reconnects when needed.
"""

from __future__ import annotations

import re

from backends.engine.chunks import Chunked
from backends.errors import BadResponse
from backends.ssh.sessions import SessionUse

_MAX_LINE_BYTES = 16 * 1024
_FOLLOWS = re.compile(rb"(^|&)follow=(1|true)\b", re.IGNORECASE)
_ONCE = re.compile(rb"(^|&)stream=(0|false)\b", re.IGNORECASE)
#: Path suffixes of long-lived requests, which end only when the client or the work does.
_LONG_LIVED = (
    b"/attach",
    b"/attach/ws",
    b"/session",
    b"/grpc",
    b"/build",
    b"/images/create",
    b"/images/load",
    b"/wait",
)


def classify_request(data: bytes) -> SessionUse | None:
    """Classifies an HTTP request as short-lived, long-lived (``docker logs -f``) or an optional stream.

    Returns ``None`` if more bytes are needed to tell.
    """
    line, end, _ = data.partition(b"\r\n")
    if not end:
        return None if len(line) < _MAX_LINE_BYTES and line[:1].isalpha() else SessionUse.LONG
    parts = line.split(b" ")
    if len(parts) != 3 or not parts[2].startswith(b"HTTP/"):
        return SessionUse.LONG
    path, _, query = parts[1].partition(b"?")
    if path.endswith(b"/events"):
        return SessionUse.SPARE
    if path.endswith(b"/stats"):
        return SessionUse.SHORT if _ONCE.search(query) else SessionUse.SPARE
    if path.endswith(b"/logs"):
        return SessionUse.LONG if _FOLLOWS.search(query) else SessionUse.SHORT
    hijacked = path.endswith(b"/start") and b"/exec/" in path
    return SessionUse.LONG if hijacked or path.endswith(_LONG_LIVED) else SessionUse.SHORT


_MAX_HEAD_BYTES = 64 * 1024


class IdleTracker:
    """Observes the traffic on a keep-alive HTTP connection to tell when it is idle.

    The connection is idle from the end of a response until the next request. If the end of a response cannot be
    determined, as with the raw stream of ``docker exec``, the connection never counts as idle again.
    """

    def __init__(self) -> None:
        self.idle = False
        self._head = b""
        self._left: int | None = None
        self._chunks: Chunked | None = None
        self._tail = b""
        self._raw = False

    def sent(self) -> None:
        """Records that the client sent bytes: a request has started or continues."""
        self.idle = False

    def received(self, data: bytes) -> bool:
        """Records bytes from the server; returns whether they complete the response."""
        if self._raw:
            return False
        if self._left is None and self._chunks is None:
            self._head = (self._head + data).lstrip(b"\r\n")
            head, end, data = self._head.partition(b"\r\n\r\n")
            if not end:
                self._raw = len(self._head) > _MAX_HEAD_BYTES
                return False
            self._head = b""
            if not self._parse_head(head):
                self._raw = True
                return False
        return self._body(data)

    def _parse_head(self, head: bytes) -> bool:
        """Parses an HTTP response's status line and headers. Returns whether they tell where the body ends."""
        lines = head.split(b"\r\n")
        status = lines[0].split(b" ", 2)
        parts = (line.partition(b":") for line in lines[1:])
        fields = {name.strip().lower(): value.strip().lower() for name, _, value in parts}
        code = status[1] if len(status) > 1 else b""
        if not status[0].startswith(b"HTTP/1.") or code.startswith(b"1"):
            return False
        if fields.get(b"transfer-encoding") == b"chunked":
            self._chunks, self._tail = Chunked(), b""
        elif code in (b"204", b"304"):
            self._left = 0
        elif fields.get(b"content-length", b"").isdigit():
            self._left = int(fields[b"content-length"])
        else:
            return False  # it lasts until the connection ends
        return True

    def _body(self, data: bytes) -> bool:
        if self._chunks is not None:
            try:
                self._chunks.feed(data)
            except BadResponse:
                self._raw = True
                return False
            self._tail = (self._tail + data)[-4:]
            if not self._chunks.ended or self._tail != b"\r\n\r\n":
                return False
        elif self._left is not None:
            self._left -= len(data)
            if self._left > 0:
                return False
        self._chunks = self._left = None
        self.idle = True
        return True
