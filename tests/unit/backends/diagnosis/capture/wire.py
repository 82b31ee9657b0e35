"""Builds UDP packets for the tests; TCP packets come from the demo."""

from __future__ import annotations

import struct

from backends.demo.packets import ip


def udp(source: tuple[str, int], target: tuple[str, int], body: bytes, ident: int = 7) -> bytes:
    """Returns a UDP packet."""
    head = struct.pack("!HHHH", source[1], target[1], 8 + len(body), 0)
    return ip(source[0], target[0], 17, head + body, ident)


def question(name: str, kind: int = 1, flags: int = 0x0100, answers: bytes = b"", count: int = 0) -> bytes:
    """Returns a DNS query, or a response if ``answers`` is given."""
    labels = b"".join(bytes([len(part)]) + part.encode() for part in name.split("."))
    return struct.pack("!HHHHHH", 1, flags, 1, count, 0, 0) + labels + b"\0" + struct.pack("!HH", kind, 1) + answers
