"""Captures packets on a node to diagnose network problems, such as a firewall that drops overlay traffic."""

import ctypes
import select
import socket
import struct
import time
from collections.abc import Callable
from typing import Any

_ATTACH_FILTER = 26
#: Classic BPF opcodes (linux/filter.h).
_BYTE, _HALF, _HEADER, _BYTE_BEHIND, _HALF_BEHIND, _WORD_BEHIND = 0x30, 0x28, 0xB1, 0x50, 0x48, 0x40
_EQUAL, _BITS, _RETURN = 0x15, 0x45, 0x06
#: BPF offset of a packet's EtherType (SKF_AD_PROTOCOL), valid on any interface.
_KIND = 0xFFFFF000
_ALL, _IP, _IP6 = 3, 0x0800, 0x86DD
_ESP, _UDP, _TCP = 50, 17, 6


def attach(sock: socket.socket, program: "list[tuple[int, int, int, int]]") -> None:
    buffer = ctypes.create_string_buffer(b"".join(struct.pack("=HBBI", *line) for line in program))
    sock.setsockopt(socket.SOL_SOCKET, _ATTACH_FILTER, struct.pack("@HP", len(program), ctypes.addressof(buffer)))


#: Filter for ESP packets.
_ENCRYPTED = [
    (_HALF, 0, 0, _KIND),
    (_EQUAL, 0, 3, _IP),
    (_BYTE, 0, 0, 9),
    (_EQUAL, 0, 1, _ESP),
    (_RETURN, 0, 0, 0xFFFF),
    (_RETURN, 0, 0, 0),
]


#: Filter for TCP SYN and RST packets.
_SYN_OR_RST = [
    (_HALF, 0, 0, _KIND),
    (_EQUAL, 0, 5, _IP),
    (_BYTE, 0, 0, 9),
    (_EQUAL, 0, 9, _TCP),
    (_HEADER, 0, 0, 0),
    (_BYTE_BEHIND, 0, 0, 13),
    (_BITS, 5, 6, 0x06),
    (_EQUAL, 0, 5, _IP6),
    (_BYTE, 0, 0, 6),
    (_EQUAL, 0, 3, _TCP),
    (_BYTE, 0, 0, 53),
    (_BITS, 0, 1, 0x06),
    (_RETURN, 0, 0, 0xFFFF),
    (_RETURN, 0, 0, 0),
]


#: Filter for the packets of ``ports.mark``, whose payload starts with ``dnet``.
_MARKED = [
    (_HALF, 0, 0, _KIND),
    (_EQUAL, 0, 9, _IP),
    (_HEADER, 0, 0, 0),
    (_BYTE, 0, 0, 9),
    (_EQUAL, 3, 0, _ESP),
    (_EQUAL, 0, 5, _UDP),
    (_WORD_BEHIND, 0, 0, 8),
    (_EQUAL, 2, 3, 0x646E6574),
    (_WORD_BEHIND, 0, 0, 0),
    (_EQUAL, 0, 1, 0x646E6574),
    (_RETURN, 0, 0, 0xFFFF),
    (_RETURN, 0, 0, 0),
]


def connect_attempts(seconds: float) -> "dict[str, Any]":
    """Records outgoing TCP connection attempts for ``seconds``. Returns the fields of ``responses.ConnectAttempts``."""
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(_ALL))
    attach(sock, _SYN_OR_RST)
    attempts, end = {}, time.monotonic() + seconds  # type: dict[tuple[str, int], list[int]], float
    try:
        while select.select([sock], [], [], max(0.0, end - time.monotonic()))[0]:
            data, sender = sock.recvfrom(128)
            family, at, size = (socket.AF_INET, 12, 4) if sender[1] == _IP else (socket.AF_INET6, 8, 16)
            tcp = data[(data[0] & 15) * 4 if size == 4 else 40 :]
            ends = [socket.inet_ntop(family, data[at + n * size : at + (n + 1) * size]) for n in (0, 1)]
            ports, flags = struct.unpack_from("!HH", tcp), tcp[13]
            if sender[2] == socket.PACKET_OUTGOING and flags & 0x16 == 2:
                attempts.setdefault((ends[1], ports[1]), [0, 0, 0])[0] += 1
            elif sender[2] != socket.PACKET_OUTGOING and (ends[0], ports[0]) in attempts:
                attempts[ends[0], ports[0]][1 if flags & 2 else 2] += 1
    finally:
        sock.close()
    return {"dialled": [list(key) + counts for key, counts in attempts.items()]}


def sniff(
    seconds: float, report: "Callable[..., None]", marks: int = 0, interval: float = 0, marker: str = ""
) -> "dict[str, Any]":
    """Counts overlay network packets before and after this node's firewall, to show whether the firewall drops them.

    ``marks`` is the number of distinct test packets to wait for. A test packet contains the text in ``marker``. If
    ``marks`` is 0, encrypted (ESP) packets are counted instead of test packets.

    ``report`` is called with the counts at the start. If ``interval`` is not 0, it is called again every ``interval``
    seconds.

    Each result has a ``seconds`` field, which says how long a period the counts cover. That period can be shorter than
    the elapsed time, because a process that is short of CPU reads its packets late.
    """
    packet_socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(_ALL))
    raw_sockets = [socket.socket(socket.AF_INET, socket.SOCK_RAW, kind) for kind in (_ESP, _UDP)[: 2 if marks else 1]]
    for sock in [packet_socket] + raw_sockets:
        attach(sock, _MARKED if marks else _ENCRYPTED)
    start = read_until = time.monotonic()
    end, due = start + seconds, start + (interval or float("inf"))
    counts = {}  # type: dict[tuple[str, ...], int]

    def result() -> "dict[str, Any]":
        return {"packets": [list(key) + [count] for key, count in counts.items()], "seconds": read_until - start}

    report(**result())
    try:
        while time.monotonic() < end and not (marks and sum(key[0] == "passed" for key in counts) >= marks):
            now = time.monotonic()
            wait = max(0.0, min(end, due) - now)
            readable = select.select([packet_socket] + raw_sockets, [], [], wait)[0]
            if not readable:
                read_until = now + wait
                if time.monotonic() >= due:
                    report(**result())
                    due = time.monotonic() + interval
            for sock in readable:
                data, sender = sock.recvfrom(256)
                if marker.encode() not in data:  # it is from another test, or was queued before the filter was attached
                    continue
                stage = "passed"
                if sock is packet_socket:
                    stage = "sent" if sender[2] == socket.PACKET_OUTGOING else "arrived"
                key = _key(data, stage, marks)
                counts[key] = counts.get(key, 0) + 1
    finally:
        for sock in [packet_socket] + raw_sockets:
            sock.close()
    return result()


def _key(data: bytes, stage: str, marks: int) -> "tuple[str, ...]":
    """Returns the key under which a captured packet is counted: (stage, source IP, destination IP, payload).

    ``stage`` is ``sent``, ``arrived`` (before the firewall) or ``passed`` (after the firewall). If ``marks`` is 0, ESP
    packets are being counted, and the word ``encrypted`` replaces the payload.
    """
    payload = data[(data[0] & 15) * 4 + (8 if data[9] == _UDP else 0) :]
    content = payload.decode("ascii", "replace") if marks else "encrypted"
    return (stage, socket.inet_ntoa(data[12:16]), socket.inet_ntoa(data[16:20]), content)
