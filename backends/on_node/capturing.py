"""Captures containers' network packets. This code runs on the containers' node.

dnet-tui must keep calling ``hold`` as a keep-alive. When the calls stop, the capture ends.
"""

import binascii
import select
import socket
import struct
import time
import zlib
from collections.abc import Callable
from typing import Any

from backends.on_node.namespaces import enter
from backends.on_node.sniffing import attach

#: From linux/if_ether.h (only ETH_P_ALL also shows outgoing packets), asm/socket.h and linux/if_packet.h.
_ETH_P_ALL, _SO_TIMESTAMPNS, _SO_RCVBUFFORCE, _SOL_PACKET, _PACKET_STATISTICS = 3, 35, 33, 263, 6
#: Kernel receive buffer per container, in bytes.
_BUFFER_SIZE = 4 << 20
#: Seconds between chunks, with and without packets.
_BUSY_INTERVAL, _IDLE_INTERVAL = 0.1, 0.25
#: Seconds between polls while packets arrive, and packets read per container and poll. The rest are dropped, so that a
#: flood uses only a fraction of one core.
_POLL_INTERVAL, _BATCH_SIZE = 0.02, 500
#: Container index, direction, nanoseconds since the epoch, length of the data that follows.
RECORD = struct.Struct("<HBQH")
_OUTGOING, _INCOMING, _LOCAL = 0, 1, 2

#: Classic BPF opcodes (linux/filter.h).
_CODES = {
    "byte": 0x30,
    "half": 0x28,
    "mask": 0x54,
    "header": 0xB1,
    "skip": 0x01,
    "behind": 0x48,
    "is": 0x15,
    "has": 0x45,
    "keep": 0x06,
}
#: Filter for one port. Each line: label, instruction, operand, and the labels to jump to if true and if false.
_WITH_PORT = (
    ("", "byte", 0, "", ""),
    ("", "mask", 0xF0, "", ""),
    ("", "is", 0x60, "six", ""),
    ("", "is", 0x40, "", "drop"),
    ("", "half", 6, "", ""),
    ("", "has", 0x1FFF, "drop", ""),  # later fragments have no ports
    ("", "header", 0, "", ""),
    ("", "byte", 9, "", ""),
    ("", "is", 1, "icmp", "protocol"),
    ("six", "skip", 40, "", ""),
    ("", "byte", 6, "", ""),
    ("", "is", 58, "icmp six", "protocol"),
    ("protocol", "is", "first", "ports", ""),
    ("", "is", "second", "ports", "drop"),
    ("ports", "behind", 0, "", ""),
    ("", "is", "port", "all", ""),
    ("", "behind", 2, "", ""),
    ("", "is", "port", "all", "drop"),
    ("icmp", "behind", 28, "", ""),  # the ports of the quoted packet
    ("", "is", "port", "all", ""),
    ("", "behind", 30, "", ""),
    ("", "is", "port", "all", "drop"),
    ("icmp six", "behind", 48, "", ""),
    ("", "is", "port", "all", ""),
    ("", "behind", 50, "", ""),
    ("", "is", "port", "all", "drop"),
    ("drop", "keep", 0, "", ""),
    ("all", "keep", "snaplen", "", ""),
)  # type: tuple[tuple[str, str, Any, str, str], ...]
_ANY = (
    ("", "byte", 0, "", ""),
    ("", "mask", 0xF0, "", ""),
    ("", "is", 0x40, "all", ""),
    ("", "is", 0x60, "all", ""),
    ("", "keep", 0, "", ""),
    ("all", "keep", "snaplen", "", ""),
)  # type: tuple[tuple[str, str, Any, str, str], ...]

_leases = {}  # type: dict[str, float]


def hold(name: str, seconds: float) -> "dict[str, Any]":
    """Keeps a packet capture running for ``seconds`` from now. Pass 0 to stop the capture.

    ``name`` identifies the capture.
    """
    _leases[name] = time.monotonic() + seconds
    return {}


def build_filter(port: int, protocol: str, snaplen: int) -> "list[tuple[int, int, int, int]]":
    """Returns a BPF program that selects the IP packets to or from ``port``, and the ICMP errors about those packets.

    Port 0 selects all ports. Each packet is truncated to ``snaplen`` bytes.
    """
    lines = _WITH_PORT if port else _ANY
    labels = {line[0]: at for at, line in enumerate(lines)}
    first, second = {"tcp": (6, 6), "udp": (17, 17)}.get(protocol, (6, 17))
    values = {"port": port, "snaplen": snaplen, "first": first, "second": second}
    program = []
    for at, (_, code, value, *targets) in enumerate(lines):
        if_true, if_false = (labels[label] - at - 1 if label else 0 for label in targets)
        program.append((_CODES[code], if_true, if_false, values.get(value, value)))
    return program


def _listen(namespace: str, program: "list[tuple[int, int, int, int]]") -> socket.socket:
    enter(namespace)
    sock = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(_ETH_P_ALL))
    sock.setblocking(False)
    attach(sock, program)
    sock.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _BUFFER_SIZE)
    sock.setsockopt(socket.SOL_SOCKET, _SO_TIMESTAMPNS, 1)
    try:
        while True:  # drain packets that arrived before the filter was attached
            sock.recv(1)
    except BlockingIOError:
        return sock


def capture(request: "dict[str, Any]", write: "Callable[[dict[str, Any]], None]") -> "dict[str, Any]":
    """Captures packets and passes them to ``write`` in chunks (see ``responses.CaptureChunk``).

    The capture continues only as long as dnet-tui keeps sending ``hold`` requests, which act as keepalives.
    """
    name, program = request["name"], build_filter(request["port"], request["protocol"], request["snaplen"])
    sockets, problems = {}, {}  # type: dict[socket.socket, int], dict[str, str]
    for number, namespace in enumerate(request["namespaces"]):
        try:
            sockets[_listen(namespace, program)] = number
        except OSError as error:
            problems[namespace] = error.strerror or str(error)
    write({"problems": problems, "now": time.time()})
    try:
        last = time.monotonic()
        while sockets and time.monotonic() < _leases.get(name, 0.0):
            records = []  # type: list[bytes]
            select.select(list(sockets), [], [], _IDLE_INTERVAL)
            while True:
                now = time.time()  # all earlier packets are in this chunk
                for sock, number in sockets.items():
                    _read(sock, number, request["snaplen"], records)
                left = last + _BUSY_INTERVAL - time.monotonic()
                if left <= 0:
                    break
                time.sleep(min(left, _POLL_INTERVAL))
            last = time.monotonic()
            part = {"now": now, "missed": _missed(sockets)}  # type: dict[str, Any]
            if records:
                part["packets"] = binascii.b2a_base64(zlib.compress(b"".join(records), 1)).decode().strip()
            write(part)
    finally:
        _leases.pop(name, None)
        for sock in sockets:
            sock.close()
    return {}


def _read(sock: socket.socket, number: int, snaplen: int, records: "list[bytes]") -> None:
    """Appends the packets waiting on a container's capture socket to ``records``.

    ``number`` is the container's index in the list of containers being captured. Each packet gets a ``RECORD`` header
    with that index and the packet's direction, time and length.
    """
    for _ in range(_BATCH_SIZE):
        try:
            data, extra, _flags, sender = sock.recvmsg(snaplen, 64)
        except BlockingIOError:
            return
        except OSError:
            continue  # an interface went down
        direction = _OUTGOING if sender[2] == socket.PACKET_OUTGOING else _INCOMING
        if sender[0] == "lo":
            if direction == _OUTGOING:
                continue  # loopback shows each packet twice
            direction = _LOCAL
        seconds, rest = struct.unpack_from("@ll", extra[0][2]) if extra else (int(time.time()), 0)
        records.append(RECORD.pack(number, direction, seconds * 1000000000 + rest, len(data)) + data)


def _missed(sockets: "dict[socket.socket, int]") -> "dict[int, int]":
    """Returns the number of packets that the kernel dropped on each capture socket since the last call.

    ``sockets`` maps each socket to an index in the list of containers being captured. The result is keyed by that
    index.
    """
    counts = {}
    for sock, number in sockets.items():
        _all, dropped = struct.unpack("II", sock.getsockopt(_SOL_PACKET, _PACKET_STATISTICS, 8))
        if dropped:
            counts[number] = dropped
    return counts
