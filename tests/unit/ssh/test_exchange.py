"""Detecting an idle HTTP connection from its bytes, however they are split."""

from __future__ import annotations

import pytest

from backends.ssh.exchange import IdleTracker

COMPLETE = [
    b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello",
    b"HTTP/1.1 200 OK\r\ncontent-length:0\r\n\r\n",
    b"HTTP/1.1 204 No Content\r\nServer: Docker\r\n\r\n",
    b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n",
]
INCOMPLETE = [
    b"HTTP/1.1 101 UPGRADED\r\nUpgrade: tcp\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
    b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n",
    b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nnonsense\r\n0\r\n",
    b"HTTP/1.1 200 OK\r\n\r\nuntil the end",
    b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nhello",
    b"welcome to this machine\r\n\r\nHTTP/1.1 204 x\r\n\r\n",
    b"x" * 100_000,
    b"HTTP/1.1 200 OK\r\nContent-Length: 5",
]


@pytest.mark.parametrize("response", COMPLETE)
@pytest.mark.parametrize("piece", [1, 7, 1000])
def test_idle_after_complete_response(response: bytes, piece: int) -> None:
    exchange = IdleTracker()
    for _ in range(3):
        exchange.sent()
        assert not exchange.idle
        completed = [exchange.received(response[start : start + piece]) for start in range(0, len(response), piece)]
        assert any(completed)
        assert exchange.idle


@pytest.mark.parametrize("response", INCOMPLETE)
@pytest.mark.parametrize("piece", [1, 7, 200_000])
def test_incomplete_response_is_never_idle(response: bytes, piece: int) -> None:
    exchange = IdleTracker()
    exchange.sent()
    assert not any(exchange.received(response[start : start + piece]) for start in range(0, len(response), piece))
    assert not exchange.idle


def test_not_idle_before_first_request() -> None:
    assert not IdleTracker().idle
