"""Builds raw IP packets for simulated captures. Both ends of a simulated connection see the same packets."""

from __future__ import annotations

import binascii
import struct
import zlib
from collections.abc import Iterator
from ipaddress import ip_address

from backends.demo.engine_json import Obj
from backends.demo.sockets import connections
from backends.demo.world import World
from backends.on_node.capturing import RECORD

FIN, SYN, RST, ACK = 1, 2, 4, 16
#: Seconds between request/response exchanges on a connection, and seconds between the packets of one exchange.
_EXCHANGE_INTERVAL, _PACKET_INTERVAL = 6.0, 0.003
#: Request and response by port; other ports speak HTTP.
_PAYLOADS = {
    443: (b"\x17\x03\x03\x00\x40" + bytes(64), b"\x17\x03\x03\x02\x00" + bytes(512)),
    3306: (b"\x1a\0\0\0\x03SELECT title FROM courses", b"\x01\0\0\x01\x01\x1a\0\0\x02\x03defcourses" + bytes(300)),
    5432: (b"Q\0\0\0\x29SELECT total FROM orders WHERE id = 7\0", b"T\0\0\0\x1ctotal\0" + bytes(60)),
}
_HTTP = (b"GET /health HTTP/1.1\r\nHost: demo\r\n\r\n", b"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nok\n")


def ip(source: str, target: str, protocol: int, body: bytes, ident: int = 7) -> bytes:
    """Returns an IPv4 or IPv6 packet, depending on the addresses."""
    src, dst = ip_address(source).packed, ip_address(target).packed
    if len(src) == 16:
        return struct.pack("!IHBB", 6 << 28, len(body), protocol, 64) + src + dst + body
    return struct.pack("!BBHHHBBH", 0x45, 0, 20 + len(body), ident, 0x4000, 64, protocol, 0) + src + dst + body


def tcp(
    source: tuple[str, int],
    target: tuple[str, int],
    flags: int,
    sequence: int = 0,
    body: bytes = b"",
    acknowledged: int = 0,
    ident: int = 7,
) -> bytes:
    """Returns a TCP segment inside an IP packet. ``source`` and ``target`` are (address, port)."""
    head = struct.pack("!HHIIBBHHH", source[1], target[1], sequence, acknowledged, 0x50, flags, 65535, 0, 0)
    return ip(source[0], target[0], 6, head + body, ident)


def captured(world: World, container_id: str, since: float, until: float) -> Iterator[tuple[float, int, bytes]]:
    """Yields (time, direction, IP packet) for a container's traffic between ``since`` and ``until``.

    The direction is 0 for sent packets and 1 for received ones.
    """
    for row in connections(world, until).get(container_id, ()):
        is_client = row.port > row.remote_port
        client, server = (row.port, row.remote_port) if is_client else (row.remote_port, row.port)
        offset = client * 619 % 997 / 997 * _EXCHANGE_INTERVAL  # staggers the connections
        number = int((until - offset) // _EXCHANGE_INTERVAL)
        start = number * _EXCHANGE_INTERVAL + offset
        request, response = _PAYLOADS.get(server, _HTTP)
        client_seq, server_seq, at = client * 7919 + number, server * 104729 + number, start
        for by_client, flags, body in (
            (True, SYN, b""),
            (False, SYN | ACK, b""),
            (True, ACK, request),
            (False, ACK, response),
            (True, FIN | ACK, b""),
            (False, FIN | ACK, b""),
            (True, ACK, b""),
        ):
            at += _PACKET_INTERVAL
            outgoing, endpoints = by_client == is_client, ((row.local, row.port), (row.remote, row.remote_port))
            sequence, other = (client_seq, server_seq) if by_client else (server_seq, client_seq)
            if (row.state == 1 or (row.state == 2 and flags == SYN)) and since < at <= until:
                source, target = endpoints if outgoing else endpoints[::-1]
                yield at, int(not outgoing), tcp(source, target, flags, sequence, body, other, int(at * 1000) & 0xFFFF)
            step = len(body) + bool(flags & (SYN | FIN))
            client_seq, server_seq = (client_seq + step, server_seq) if by_client else (client_seq, server_seq + step)


def encode_capture(world: World, request: Obj, since: float, until: float) -> str:
    """Returns a simulated packet capture, encoded in the same way as a capture from a real node."""
    records = list[bytes]()
    for number, container_id in enumerate(request["namespaces"]):
        for at, direction, data in captured(world, container_id, since, until):
            ports = struct.unpack_from("!HH", data, 20)
            if not request["port"] or (request["port"] in ports and request["protocol"] != "udp"):
                truncated = data[: request["snaplen"]]
                records.append(RECORD.pack(number, direction, int(at * 1e9), len(truncated)) + truncated)
    return binascii.b2a_base64(zlib.compress(b"".join(records)), newline=False).decode()
