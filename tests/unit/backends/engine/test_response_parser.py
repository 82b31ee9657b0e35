"""Whether a response leaves its connection ready for the next request, however they are split."""

from __future__ import annotations

import contextlib

import pytest

from backends.engine.chunks import ResponseParser
from backends.util.errors import BadResponse

COMPLETE = [
    b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello",
    b"HTTP/1.1 200 OK\r\ncontent-length:0\r\n\r\n",
    b"HTTP/1.1 204 No Content\r\nServer: Docker\r\n\r\n",
    b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n",
    b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
]
INCOMPLETE = [
    b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello and more",
    b"HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n",
    b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n",
    b"HTTP/1.1 101 UPGRADED\r\nUpgrade: tcp\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
    b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n",
    b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nnonsense\r\n0\r\n",
    b"HTTP/1.1 200 OK\r\n\r\nuntil the end",
    b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nhello",
    b"welcome to this machine\r\n\r\nHTTP/1.1 204 x\r\n\r\n",
    b"x" * 100_000,
    b"HTTP/1.1 200 OK\r\nContent-Length: 5",
]


def fed(response: bytes, piece: int, method: str = "GET") -> ResponseParser:
    parser = ResponseParser(method)
    with contextlib.suppress(ValueError, BadResponse):
        for start in range(0, len(response), piece):
            parser.feed(response[start : start + piece])
    return parser


@pytest.mark.parametrize("response", COMPLETE)
@pytest.mark.parametrize("piece", [1, 7, 1000])
def test_reusable_after_complete_response(response: bytes, piece: int) -> None:
    assert not fed(response[:-1], piece).reusable
    assert fed(response, piece).reusable


@pytest.mark.parametrize("response", INCOMPLETE)
@pytest.mark.parametrize("piece", [1, 7, 200_000])
def test_incomplete_response_is_never_reusable(response: bytes, piece: int) -> None:
    assert not fed(response, piece).reusable


def test_not_reusable_before_a_response() -> None:
    assert not ResponseParser().reusable


def test_response_to_head_has_no_body() -> None:
    assert fed(b"HTTP/1.1 404 X\r\nContent-Length: 30\r\n\r\n", 7, "HEAD").reusable
