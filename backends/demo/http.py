"""The subset of HTTP/1.1 that an engine uses: keep-alive, chunked bodies, streams and hijacked connections."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

from backends.demo.engine_json import encode


@dataclass(slots=True)
class HttpRequest:
    """An HTTP request. ``path`` excludes the version prefix."""

    method: str
    path: str
    query: dict[str, str]
    headers: dict[str, str]
    body: bytes

    def json(self) -> Any:
        """Returns the decoded JSON body, or ``{}`` if it is empty. Raises ``HttpError`` 400 for invalid JSON."""
        if not self.body.strip():
            return {}
        try:
            return json.loads(self.body)
        except ValueError as error:
            raise HttpError(400, f"invalid JSON: {error}") from error

    def flag(self, name: str) -> bool:
        """Parses a boolean query value like Go's ``httputils.BoolValue``."""
        return self.query.get(name, "").strip().lower() not in ("", "0", "no", "false", "none")

    def filters(self) -> dict[str, list[str]]:
        """Parses the JSON in the ``filters`` query parameter. Raises ``HttpError`` 400 if it is invalid.

        Each filter's values may be given as a list or as a ``{value: true}`` map.
        """
        try:
            decoded = json.loads(self.query.get("filters") or "{}")
            return {key: [str(v) for v in values] for key, values in decoded.items()}
        except (ValueError, AttributeError, TypeError) as error:
            raise HttpError(400, f"invalid filter: {error}") from error


class HttpError(Exception):
    """Error response in the engine's format, ``{"message": …}``."""

    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


@dataclass(slots=True)
class HttpResponse:
    """HTTP response whose body is sent in one piece, unlike a ``Stream``."""

    status: int = 200
    body: bytes = b""
    type: str = "application/json"
    headers: dict[str, str] = field(default_factory=dict)


@dataclass(slots=True)
class Stream:
    """Chunked response. Headers are sent immediately, and each item is one chunk."""

    parts: AsyncIterator[bytes]
    type: str = "application/json"


@dataclass(slots=True)
class Hijack:
    """Response that takes over the raw connection, as for ``docker exec``.

    ``run`` writes everything, including the HTTP status line.
    """

    run: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


Reply = HttpResponse | Stream | Hijack


def json_response(value: object, status: int = 200) -> HttpResponse:
    """Returns ``value`` as JSON, with the newline that Go's encoder adds."""
    return HttpResponse(status, encode(value) + b"\n")


async def read_request(reader: asyncio.StreamReader) -> HttpRequest | None:
    """Reads the next request from a connection. Returns ``None`` at EOF or if the request is malformed."""
    try:
        head = await reader.readuntil(b"\r\n\r\n")
    except asyncio.IncompleteReadError, asyncio.LimitOverrunError, ConnectionError:
        return None
    first, *lines = head.decode("latin-1").split("\r\n")
    parts = first.split(" ")
    if len(parts) != 3:
        return None
    headers = {k.strip().lower(): v.strip() for k, _, v in (line.partition(":") for line in lines if line)}
    try:
        if "chunked" in headers.get("transfer-encoding", "").lower():
            body = await _chunks(reader)
        else:
            body = await reader.readexactly(int(headers.get("content-length") or 0))
    except asyncio.IncompleteReadError, ConnectionError, ValueError:
        return None
    url = urlsplit(parts[1])
    return HttpRequest(parts[0], unquote(url.path), dict(parse_qsl(url.query, keep_blank_values=True)), headers, body)


async def _chunks(reader: asyncio.StreamReader) -> bytes:
    body = b""
    while True:
        size = int((await reader.readline()).partition(b";")[0], 16)
        body += await reader.readexactly(size)
        await reader.readline()
        if size == 0:
            return body


def head(status: int, headers: dict[str, str]) -> bytes:
    lines = [f"HTTP/1.1 {status} {HTTPStatus(status).phrase}", *(f"{k}: {v}" for k, v in headers.items())]
    return ("\r\n".join(lines) + "\r\n\r\n").encode("latin-1", "replace")


def chunk(data: bytes) -> bytes:
    """Encodes one HTTP chunk; empty ``data`` produces the terminating chunk."""
    return b"%x\r\n%s\r\n" % (len(data), data)
