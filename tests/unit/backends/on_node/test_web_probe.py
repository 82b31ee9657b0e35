"""The probe's HTTP request, against servers on loopback."""

from __future__ import annotations

import socket
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import msgspec
import pytest

from backends.diagnosis.trace.url import TracedUrl, http, parse_url
from backends.nodes.probe.web import WebResponse
from backends.on_node import web
from tests.certificates import Authority

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi"
AUTHORITY = Authority()
Exchange = Callable[..., tuple[WebResponse, list[bytes]]]


@pytest.fixture
def exchange(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Exchange]:
    """Sends a request to a server that replies with the given bytes. Returns the result, and what the server got."""
    monkeypatch.setattr(web, "_authorities", lambda container: AUTHORITY.pem)
    monkeypatch.setattr(web, "_STALL_SECONDS", 0.1)
    received: list[bytes] = []

    def serve(reply: bytes, context: ssl.SSLContext | None) -> None:
        with suppress(OSError):
            while True:
                plain = listener.accept()[0]
                with suppress(OSError), context.wrap_socket(plain, server_side=True) if context else plain as sock:
                    received.extend(filter(None, [sock.recv(4096)]))
                    sock.sendall(reply)
                    sock.recv(1)

    def run(reply: bytes, pem: str = "", **options: object) -> tuple[WebResponse, list[bytes]]:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER) if pem else None
        if context is not None:
            (tmp_path / "pem").write_text(pem)
            context.load_cert_chain(tmp_path / "pem")
        threading.Thread(target=serve, args=(reply, context), daemon=True).start()
        request = {"at": "", "address": "127.0.0.1", "port": listener.getsockname()[1], "limit": 5, "marker": "m"}
        request |= {"host": "a.b.test", "authority": "a.b.test", "target": "/x?y", "tls": bool(pem), "insecure": True}
        return msgspec.convert(web.get(request | options), WebResponse), received

    with socket.create_server(("127.0.0.1", 0)) as listener:
        yield run
        listener.shutdown(socket.SHUT_RDWR)


def test_one_get_is_sent_and_a_redirect_is_not_followed(exchange: Exchange) -> None:
    response, received = exchange(b"HTTP/1.1 302 Found\r\nLocation: /login?token=hunter2\r\nContent-Length: 0\r\n\r\n")
    assert [one.split(b"\r\n")[:2] for one in received] == [[b"GET /x?y HTTP/1.1", b"Host: a.b.test"]]
    text = http.outcome(TracedUrl("http", "a.b.test", 80), response)
    assert text == "responds with 302 Found to http://a.b.test/login?…"


@pytest.mark.parametrize(
    ("reply", "failed", "status"),
    [
        (b"HTTP/1.1 103 Early Hints\r\n\r\n" + OK, "", 200),
        (b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n", "", 200),
        (b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n", "", 200),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 999999999\r\n\r\n" + bytes(400_000), "", 200),
        (b"HTTP/1.1 200 OK\r\nContent-Length: 9000\r\n\r\nhi", "body", 200),
        (b"HTTP/1.1 200 OK\r\n" + b"X: y\r\n" * 40_000, "response", 0),
        (b"SSH-2.0-OpenSSH\r\n", "response", 0),
    ],
    ids=["hints", "chunked", "stream", "large", "stalled", "endless headers", "not HTTP"],
)
def test_reads_are_bounded(exchange: Exchange, reply: bytes, failed: str, status: int) -> None:
    response, _ = exchange(reply)
    assert (response.failed, response.status) == (failed, status)
    assert response.received < 330_000


@pytest.mark.parametrize(
    ("pem", "problem"),
    [
        (AUTHORITY.issue("x.test", "*.b.test"), ""),
        (AUTHORITY.issue("a.b.test", days=-3), "expired on"),
        (AUTHORITY.issue("*.test"), "is for *.test, not for a.b.test"),
        (Authority("Other CA").issue("a.b.test"), "is signed by Other CA, which the client does not trust"),
    ],
    ids=["valid", "expired", "name", "issuer"],
)
def test_certificate_is_described_even_if_it_is_not_valid(exchange: Exchange, pem: str, problem: str) -> None:
    response, _ = exchange(OK, pem)
    assert response.certificate is not None
    found = http.certificate_problem("a.b.test", response.certificate)
    assert (response.status, found.startswith(problem), bool(found)) == (200, True, bool(problem))


def test_stranger_with_an_invalid_certificate_gets_no_request(exchange: Exchange) -> None:
    response, received = exchange(OK, AUTHORITY.issue("other.test"), insecure=False)
    assert (response.failed, received) == ("certificate", [])


def test_url_is_normalized_as_by_a_browser() -> None:
    expected = TracedUrl("https", "xn--shp-tna.test", 443, "/a%20b", "q=%C3%A4")
    assert parse_url(" HTTPS://Shöp.test./a b?q=ä#top") == expected
    assert str(parse_url("http://[FD00:0::1]:8080")) == "http://[fd00::1]:8080/"


@pytest.mark.parametrize(
    "text",
    [
        "ftp://a",
        "http://",
        "http://a:0",
        "http://a:x",
        "http://[::1",
        "http://a b/",
        "http://a/\r\nX: y",
        "http://u:hunter2@a",
    ],
)
def test_invalid_url_is_refused(text: str) -> None:
    error = parse_url(text)
    assert isinstance(error, str)
    assert "hunter2" not in error
