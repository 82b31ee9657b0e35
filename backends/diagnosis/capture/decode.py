"""Decodes the first bytes of an IP packet into headers and a short description."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import lru_cache
from ipaddress import ip_address
from struct import error as TooShort
from struct import unpack_from
from typing import NamedTuple

_PROTOCOLS = {1: "icmp", 6: "tcp", 17: "udp", 58: "icmp6"}
_FIN, _SYN, _RST, _ACK = 1, 2, 4, 16
#: Docker's embedded DNS server; packets to it use a port other than 53.
RESOLVER = "127.0.0.11"
_HTTP = re.compile(rb"(?:HTTP/\d\S* )?([A-Z]{3,9} \S+(?= HTTP/|$)|(?<= )\d{3} [^\r\n]*)")
_PRINTABLE = re.compile(rb"[ -~]{4,}")
_TLS = {20: "", 21: "TLS alert", 22: "TLS handshake", 23: "TLS encrypted"}
_RECORDS = {1: "A", 5: "CNAME", 12: "PTR", 15: "MX", 16: "TXT", 28: "AAAA", 33: "SRV"}
_CODES = {2: "server failure", 3: "no such name", 5: "query refused"}
_UNREACHABLE = {0: "network unreachable", 1: "host unreachable", 3: "port unreachable"}


class PacketHeaders(NamedTuple):
    protocol: str
    """``tcp``, ``udp``, ``icmp`` or ``icmp6``; the protocol number for any other."""
    source: str
    target: str
    source_port: int = 0
    target_port: int = 0
    size: int = 0
    """Size of the whole packet in bytes."""
    length: int = 0
    """Size of the payload in bytes."""
    body: bytes = b""
    """The first bytes of the payload."""
    flags: int = 0
    sequence: int = 0
    acknowledged: int = 0
    ident: int = 0
    """IP identification field, which differs between retransmissions."""

    @property
    def span(self) -> int:
        """The number of TCP sequence numbers that the packet uses: one per data byte, and one per SYN or FIN.

        Packets may be split or merged on the way. The sum of their spans is still the same at sender and receiver.
        """
        return self.length + bool(self.flags & _SYN) + bool(self.flags & _FIN) if self.protocol == "tcp" else 0


@lru_cache(maxsize=4096)
def _address(data: bytes) -> str:
    return str(ip_address(data))


def parse_headers(data: bytes) -> PacketHeaders | None:
    """Parses a captured packet's IP and TCP or UDP headers.

    Returns ``None`` if it is not an IP packet, or if it is cut off before the end of the IP header or the ports.
    """
    try:
        if data[0] >> 4 == 4:
            size, ident, fragment, _, number = unpack_from("!HHHBB", data, 2)
            start, source, target = (data[0] & 15) * 4, data[12:16], data[16:20]
        elif data[0] >> 4 == 6:
            size, number = unpack_from("!HB", data, 4)
            size, ident, fragment, start, source, target = size + 40, 0, 0, 40, data[8:24], data[24:40]
        else:
            return None
        source_port = target_port = flags = sequence = acknowledged = 0
        if not fragment & 0x1FFF:  # later fragments have no ports
            if number in (6, 17):
                source_port, target_port = unpack_from("!HH", data, start)
            if number == 17:
                start += 8
            elif number == 6 and len(data) >= start + 14:  # ICMP errors quote only 8 bytes of the header
                sequence, acknowledged, offset, flags = unpack_from("!IIBB", data, start + 4)
                start += (offset >> 4) * 4
        ends = _address(source), _address(target), source_port, target_port
    except TooShort, IndexError, ValueError:
        return None
    protocol, length = _PROTOCOLS.get(number) or str(number), max(0, size - start)
    return PacketHeaders(protocol, *ends, size, length, data[start:], flags & 23, sequence, acknowledged, ident)


def describe(head: PacketHeaders) -> tuple[str, str]:
    """Returns the kind of a packet and a summary of its content, such as ``("connect", "SYN")``."""
    flags = head.flags
    if head.protocol == "tcp":
        if flags & _SYN:
            return ("accept", "SYN ACK") if flags & _ACK else ("connect", "SYN")
        if flags & _RST:
            return "reset", "refused" if not head.sequence else "aborted"
        if head.length:
            return "data", summarize_payload(head.body)
        return ("close", "FIN") if flags & _FIN else ("ack", "")
    if head.protocol in ("icmp", "icmp6"):
        return _try_decode(_icmp, head) or ("icmp", "")
    if head.protocol == "udp" and (
        53 in (head.source_port, head.target_port) or RESOLVER in (head.source, head.target)
    ):
        return _try_decode(_describe_dns, head.body) or ("data", summarize_payload(head.body))
    return "data", summarize_payload(head.body) if head.protocol == "udp" else f"IP protocol {head.protocol}"


def summarize_payload(body: bytes) -> str:
    """Summarizes a payload as its HTTP line, its TLS record type, or else its longest run of printable text."""
    if match := _HTTP.match(body):
        return match[1].decode("ascii", "replace")
    if len(body) > 2 and body[0] in _TLS and body[1] == 3:
        return _TLS[body[0]]
    return max(_PRINTABLE.findall(body), key=len, default=b"").decode("ascii").strip()


def _try_decode[T](function: Callable[[T], tuple[str, str]], data: T) -> tuple[str, str] | None:
    """Decodes packet data with ``function``; returns ``None`` if the data is truncated or malformed."""
    try:
        return function(data)
    except TooShort, IndexError, ValueError:
        return None


def _describe_dns(data: bytes) -> tuple[str, str]:
    flags, _, answers = unpack_from("!HHH", data, 2)
    name, at = _name(data, 12)
    kind = int(unpack_from("!H", data, at)[0]) if len(data) >= at + 2 else 0
    query = f"{name} {_RECORDS.get(kind, kind or '')}".rstrip()
    if not flags & 0x8000:
        return "question", query
    if code := flags & 15:
        return "answer", f"{query}: {_CODES.get(code, f'error {code}')}"
    return (
        "answer",
        f"{query}: {', '.join(_addresses(data, at + 4, answers)) or (f'{answers} records' if answers else 'none')}",
    )


def _addresses(data: bytes, at: int, count: int) -> list[str]:
    """Returns the IP addresses in the ``count`` DNS answer records that start at offset ``at``.

    ``data`` is the DNS response. The packet capture may have truncated it.
    """
    addresses = []
    for _ in range(count):
        if len(data) <= at:
            break
        at = _name(data, at)[1]
        if len(data) < at + 10:
            break
        kind, _, _, length = unpack_from("!HHIH", data, at)
        at += 10 + length
        if kind in (1, 28) and len(data) >= at:
            addresses.append(_address(data[at - length : at]))
    return addresses


def _name(data: bytes, at: int) -> tuple[str, int]:
    """Returns a DNS name and its end offset; compression pointers are not followed."""
    parts = list[str]()
    while at < len(data) and data[at]:
        if data[at] >= 192:
            return ".".join(parts), at + 2
        parts.append(data[at + 1 : at + 1 + data[at]].decode("ascii", "replace"))
        at += data[at] + 1
    return ".".join(parts), at + 1


def _icmp(head: PacketHeaders) -> tuple[str, str]:
    kind, code = head.body[0], head.body[1]
    is_ipv6 = head.protocol == "icmp6"
    if kind in ((128, 129) if is_ipv6 else (8, 0)):
        return ("ping", "") if kind in (8, 128) else ("pong", "")
    original = parse_headers(head.body[8:]) if kind in ((1, 2, 3) if is_ipv6 else (3, 11)) else None
    if original is None:
        return "icmp", f"type {kind}"
    destination = f"{original.target}:{original.target_port}" if original.target_port else original.target
    if kind == 2 or (kind == 3 and code == 4 and not is_ipv6):
        mtu = unpack_from("!I" if is_ipv6 else "!H", head.body, 4 if is_ipv6 else 6)[0]
        return "too big", f"to {destination}: the MTU is {mtu} bytes"
    if kind == (3 if is_ipv6 else 11):
        return "expired", f"in transit to {destination}"
    reason = {0: 0, 3: 1, 4: 3}.get(code, code + 9) if is_ipv6 else code
    return "refused", f"{destination}: {_UNREACHABLE.get(reason, 'rejected by a firewall or router')}"
