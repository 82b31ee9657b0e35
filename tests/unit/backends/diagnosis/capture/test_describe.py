"""Describing and filtering packets, of which only the first bytes are captured."""

from __future__ import annotations

import socket
import struct

import pytest

from backends.demo.packets import ACK, FIN, RST, SYN, ip, tcp
from backends.diagnosis.capture.decode import describe, parse_headers
from backends.diagnosis.capture.options import CaptureOptions
from backends.on_node.capturing import build_filter
from backends.on_node.sniffing import attach
from tests.unit.backends.diagnosis.capture.wire import question, udp

WEB, DB = ("10.0.1.5", 40000), ("10.0.1.6", 3306)
_ADDRESS = b"\xc0\x0c" + struct.pack("!HHIH", 1, 1, 600, 4) + bytes([10, 0, 1, 6])


def _unreachable(about: bytes, code: int = 3, kind: int = 3, mtu: int = 0) -> bytes:
    return ip("10.0.1.1", "10.0.1.5", 1, struct.pack("!BBHHH", kind, code, 0, 0, mtu) + about[:28])


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        (tcp(WEB, DB, SYN), ("connect", "SYN")),
        (tcp(DB, WEB, SYN | ACK), ("accept", "SYN ACK")),
        (tcp(DB, WEB, RST | ACK), ("reset", "refused")),
        (tcp(DB, WEB, RST, 5), ("reset", "aborted")),
        (tcp(DB, WEB, FIN | ACK, 5), ("close", "FIN")),
        (tcp(DB, WEB, ACK, 5), ("ack", "")),
        (tcp(WEB, DB, ACK, 5, b"GET /cart?id=1 HTTP/1.1\r\nHost: shop\r\n"), ("data", "GET /cart?id=1")),
        (tcp(DB, WEB, ACK, 5, b"HTTP/1.1 503 Service Unavailable\r\nX: y"), ("data", "503 Service Unavailable")),
        (tcp(WEB, DB, ACK, 5, b"\x1b\0\0\0\x03SELECT title FROM courses"), ("data", "SELECT title FROM courses")),
        (tcp(WEB, DB, ACK, 5, b"\x17\x03\x03\0\x20abcdefgh"), ("data", "TLS encrypted")),
        (udp(WEB, ("10.0.1.2", 53), question("db")), ("question", "db A")),
        (udp(("127.0.0.1", 4000), ("127.0.0.11", 41234), question("db", 28)), ("question", "db AAAA")),
        (udp(("10.0.1.2", 53), WEB, question("db", 1, 0x8180, _ADDRESS, 1)), ("answer", "db A: 10.0.1.6")),
        (udp(("10.0.1.2", 53), WEB, question("bd", 1, 0x8183)), ("answer", "bd A: no such name")),
        (ip("10.0.1.5", "10.0.1.6", 1, b"\x08\0\0\0\0\0\0\0"), ("ping", "")),
        (_unreachable(udp(WEB, ("10.0.1.6", 53), b"")), ("refused", "10.0.1.6:53: port unreachable")),
        (_unreachable(tcp(WEB, DB, ACK), 13), ("refused", "10.0.1.6:3306: rejected by a firewall or router")),
        (_unreachable(tcp(WEB, DB, ACK), 4, 3, 1400), ("too big", "to 10.0.1.6:3306: the MTU is 1400 bytes")),
        (tcp(("fd00::5", 40000), ("fd00::6", 80), SYN), ("connect", "SYN")),
    ],
)
def test_packet_description(data: bytes, expected: tuple[str, str]) -> None:
    head = parse_headers(data)
    assert head is not None
    assert describe(head) == expected


def test_truncated_packets_never_raise() -> None:
    """Any number of bytes may have been kept, and anybody may have sent them."""
    whole = [
        udp(("10.0.1.2", 53), WEB, question("db.shop", 1, 0x8180, _ADDRESS, 1)),
        tcp(WEB, DB, ACK, 5, b"GET / HTTP"),
    ]
    whole += [_unreachable(tcp(WEB, DB, ACK)), bytes(range(256)), b"\x45" + b"\xff" * 90, b"\x60" + b"\xff" * 90]
    for data in whole:
        for length in range(len(data)):
            head = parse_headers(data[:length])
            if head is not None:
                describe(head)


@pytest.mark.parametrize(
    ("port", "protocol", "data", "passes"),
    [
        (0, "", tcp(WEB, DB, SYN), True),
        (0, "", b"\0\x01\x08\0 who has 10.0.1.6", False),
        (3306, "", tcp(WEB, DB, SYN), True),
        (3306, "", tcp(DB, WEB, SYN), True),
        (3306, "", tcp(WEB, ("10.0.1.6", 80), SYN), False),
        (3306, "udp", tcp(WEB, DB, SYN), False),
        (53, "udp", udp(WEB, ("10.0.1.2", 53), b"x"), True),
        (3306, "", _unreachable(tcp(WEB, DB, ACK)), True),
        (80, "", _unreachable(tcp(WEB, DB, ACK)), False),
        (80, "", tcp(("fd00::5", 40000), ("fd00::6", 80), SYN), True),
        (81, "", tcp(("fd00::5", 40000), ("fd00::6", 80), SYN), False),
    ],
)
def test_kernel_filter_matches_port_and_protocol(port: int, protocol: str, data: bytes, passes: bool) -> None:
    """The kernel runs the same filters on any socket."""
    sender, receiver = socket.socketpair(socket.AF_UNIX, socket.SOCK_DGRAM)
    with sender, receiver:
        receiver.setblocking(False)
        attach(receiver, build_filter(port, protocol, 60))
        sender.send(data + bytes(100))
        if passes:
            assert receiver.recv(1000) == (data + bytes(100))[:60]
        else:
            with pytest.raises(BlockingIOError):
                receiver.recv(1000)


def test_capture_options_are_parsed() -> None:
    names, options = CaptureOptions.parse(["web", "--port=53/udp", "db", "--bytes", "200"])
    assert (names, options) == (["web", "db"], CaptureOptions(53, "udp", 200))
    assert CaptureOptions.parse(str(options).split())[1] == options
    for argv in (["--port", "0"], ["--port", "80/icmp"], ["--port", "80/"], ["--port"], ["--bytes", "20"], ["-x"]):
        with pytest.raises(ValueError, match=r"port|bytes"):
            CaptureOptions.parse(argv)
