"""Sends a test packet, and captures the packet and its reply on every interface of several network namespaces.

The captures show how far the packet got. A test packet is recognized by a number that this module calls the "mark" (not
a firewall mark). The mark is the source port, or the ICMP identifier of a ping. NAT and VXLAN preserve both.
"""

import contextlib
import random
import select
import socket
import struct
import threading
import time
from collections.abc import Callable
from typing import Any

from backends.on_node import netlink, ports, routing, sending
from backends.on_node.namespaces import enter
from backends.on_node.procfs import network_counters
from backends.on_node.server import write_part
from backends.on_node.sniffing import attach

#: Number of consecutive marks that one capture matches. The first mark must be a multiple of this number.
MARKS = 32
_ALL, _IP, _IP6, _ARP = 3, 0x0800, 0x86DD, 0x0806
_PROTOCOLS = {6: "tcp", 17: "udp", 1: "icmp", 58: "icmp"}
_TIMESTAMP = 35  # SO_TIMESTAMPNS
_MAX_SIGHTINGS = 400
#: Kernel counters of dropped packets, in the files of ``/proc/net``.
_COUNTERS = ("InCsumErrors", "ListenOverflows", "XfrmInTmplMismatch", "XfrmOutNoStates")
_stop = {}  # type: dict[int, threading.Event]


def _filter(mark: int, data_port: int) -> "list[tuple[int, int, int, int]]":
    """Returns a BPF program that matches dnet-tui's test packets, as well as all ICMP and ARP packets.

    A test packet has a port between ``mark`` and ``mark + MARKS - 1``. The program also looks for test packets inside
    VXLAN packets. ``data_port`` is the UDP port of VXLAN.
    """
    half, byte, header, half_behind, index, equal, mask, jump = 0x28, 0x30, 0xB1, 0x48, 0x01, 0x15, 0x54, 0x05
    lines = [(half, 0xFFFFF000), (equal, _ARP, "yes", ""), (equal, _IP6, "", "four")]  # type: list[Any]
    lines += [(index, 40), (byte, 6), (jump, 0, "protocol", "")]
    lines += ["four", (equal, _IP, "", "no"), (header, 0), (byte, 9)]
    lines += ["protocol", (equal, 1, "yes", ""), (equal, 58, "yes", "")]

    def marked(*offsets: int) -> "list[Any]":
        return [line for at in offsets for line in ((half_behind, at), (mask, -MARKS), (equal, mark, "yes", ""))]

    lines += marked(0, 2) + [
        (half_behind, 2),
        (equal, data_port, "", "no"),
        (half_behind, 28),
        (equal, _IP6, "six", ""),
    ]
    # Ports, a ping's identifier, and the source port that an ICMP error quotes.
    lines += marked(50, 52, 54, 78) + [(jump, 0, "no", ""), "six"] + marked(70, 72, 74)
    lines += ["no", (0x06, 0), "yes", (0x06, 200)]
    labels, code = {}, []  # type: dict[str, int], list[Any]
    for line in lines:
        if isinstance(line, str):
            labels[line] = len(code)
        else:
            code.append(line + ("", ""))
    program = []
    for at, line in enumerate(code):
        true, false = (labels[label] - at - 1 if label else 0 for label in line[2:4])
        program.append((jump, 0, 0, true) if line[0] == jump else (line[0], true, false, line[1] & 0xFFFFFFFF))
    return program


def _headers(data: bytes) -> "tuple[dict[str, Any], bytes]":
    """Parses an IP packet. Returns a dict of header fields (addresses, ports, TTL and so on), and the IP payload."""
    if data[0] >> 4 == 6:
        family, ends, rest = socket.AF_INET6, (data[8:24], data[24:40]), data[40:]
        protocol, ttl, size = data[6], data[7], 40 + int.from_bytes(data[4:6], "big")
    else:
        family, ends, rest = socket.AF_INET, (data[12:16], data[16:20]), data[(data[0] & 15) * 4 :]
        protocol, ttl, size = data[9], data[8], int.from_bytes(data[2:4], "big")
    source, destination = (socket.inet_ntop(family, end) for end in ends)
    fields = {"protocol": _PROTOCOLS.get(protocol, ""), "source": source, "destination": destination, "ttl": ttl}
    source_port, port = struct.unpack_from("!HH", rest) if protocol in (6, 17) else (0, 0)
    return dict(fields, size=size, source_port=source_port, port=port), rest


def _parse(data: bytes, kind: int, data_port: int) -> "dict[str, Any]":
    """Parses a captured packet with the EtherType ``kind`` into a dict of ``PacketSighting`` fields.

    VXLAN packets to ``data_port`` are unwrapped. Raises an exception if the packet is truncated.
    """
    if kind == _ARP:
        sender, target = socket.inet_ntoa(data[14:18]), socket.inet_ntoa(data[24:28])
        return {"role": "arp request" if data[7] == 1 else "arp reply", "source": sender, "destination": target}
    fields, rest = _headers(data)
    if fields["protocol"] == "udp" and fields["port"] == data_port and len(rest) > 30:
        inner = _parse(rest[30:], int.from_bytes(rest[28:30], "big"), -1)
        return dict(inner, tunnel=[fields["source"], fields["destination"], fields["source_port"]])
    if fields["protocol"] != "icmp":
        reset = fields["protocol"] == "tcp" and rest[13] & 4
        return dict(fields, role="reset" if reset else "", marks=[fields["source_port"], fields["port"]])
    six = kind == _IP6
    if rest[0] in ((128, 129) if six else (8, 0)):
        mark = int.from_bytes(rest[4:6], "big")
        return dict(fields, marks=[mark, 0] if rest[0] in (8, 128) else [0, mark])
    if six and rest[0] in (135, 136):
        target = socket.inet_ntop(socket.AF_INET6, rest[8:24])
        if rest[0] == 135:
            return {"role": "arp request", "source": fields["source"], "destination": target}
        return {"role": "arp reply", "source": target, "destination": fields["destination"]}
    quoted, more = _headers(rest[8:])
    fields["prohibited"] = (rest[0], rest[1]) in (((1, 1), (1, 5), (1, 6)) if six else ((3, 9), (3, 10), (3, 13)))
    return dict(fields, role="error", marks=[0, quoted["source_port"] or int.from_bytes(more[4:6], "big")])


def _sighting(sock: socket.socket, mark: int, data_port: int) -> "dict[str, Any] | None":
    data, extra, _flags, sender = sock.recvmsg(200, 64)
    try:
        fields = _parse(data, sender[1], data_port)
    except (IndexError, ValueError, OSError, struct.error):
        return None
    if "marks" in fields:
        own = [(one, role) for one, role in zip(fields.pop("marks"), ("request", "reply")) if one & -MARKS == mark]
        if not own:
            return None
        fields.update(mark=own[0][0], role=fields.get("role") or own[0][1])
    seconds, nanoseconds = struct.unpack_from("@ll", extra[0][2])
    outgoing, foreign = sender[2] == socket.PACKET_OUTGOING, sender[2] == socket.PACKET_OTHERHOST
    return dict(fields, interface=sender[0], outgoing=outgoing, foreign=foreign, at=seconds * 10**9 + nanoseconds)


class _NamespaceTap:
    """A packet capture on all interfaces of one network namespace. It records dnet-tui's test packets and ARP."""

    def __init__(self, name: str, mark: int, data_port: int) -> None:
        enter(name)
        self.name, self.sightings = name, {}  # type: str, dict[str, dict[str, Any]]
        self._counters, self._queues = network_counters(_COUNTERS), routing.queues()
        self.sock = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(_ALL))
        self.sock.setsockopt(socket.SOL_SOCKET, _TIMESTAMP, 1)
        attach(self.sock, _filter(mark, data_port))

    def fileno(self) -> int:
        return self.sock.fileno()

    def add(self, sighting: "dict[str, Any] | None") -> None:
        """Records a captured packet, unless it is a duplicate such as a retransmission.

        At most ``_MAX_SIGHTINGS`` packets are recorded. ARP packets are ignored once half that number is reached, to
        leave room for dnet-tui's test packets.
        """
        if sighting is not None and len(self.sightings) < (
            _MAX_SIGHTINGS if "mark" in sighting else _MAX_SIGHTINGS / 2
        ):
            self.sightings.setdefault(repr(sorted(dict(sighting, at=0, size=0).items())), sighting)

    def result(self) -> "dict[str, Any]":
        """Returns the captured packets, with the namespace's interfaces, drop counters, qdiscs and sysctl settings."""
        enter(self.name)
        drops = {(one["interface"], one["kind"]): one["drops"] for one in self._queues}
        queues = [dict(q, drops=q["drops"] - drops.get((q["interface"], q["kind"]), 0)) for q in routing.queues()]
        counters = {name: count - self._counters.get(name, 0) for name, count in network_counters(_COUNTERS).items()}
        links = netlink.links(details=True)
        return {
            "sightings": list(self.sightings.values()),
            "links": links,
            "counters": {name: count for name, count in counters.items() if count > 0},
            "queues": queues,
            "settings": routing.settings([one["name"] for one in links if not one["master"]]),
        }


def follow(request: "dict[str, Any]") -> "dict[str, Any]":
    """Captures dnet-tui's test packets (see ``send``) in each of ``request["namespaces"]``.

    Runs until ``unfollow`` is called, and returns the fields of ``FollowResult``. If ``request["limit"]`` seconds pass
    first, the result is empty.
    """
    mark, data_port, captures = request["mark"], request["data_port"], []
    stop, end = _stop.setdefault(mark, threading.Event()), time.monotonic() + request["limit"]
    try:
        for name in request["namespaces"]:
            with contextlib.suppress(OSError):  # it does not exist on this node
                captures.append(_NamespaceTap(name, mark, data_port))
        write_part(request)
        last_round = False
        while time.monotonic() < end:
            last_round = stop.is_set()
            readable = select.select(captures, [], [], 0 if last_round else 0.02)[0]
            if last_round and not readable:
                break
            for capture in readable:
                capture.add(_sighting(capture.sock, mark, data_port))
        results = {}
        for capture in captures if last_round else ():  # a capture that timed out may have missed packets
            with contextlib.suppress(OSError):
                results[capture.name] = capture.result()
        return {"namespaces": results}
    finally:
        _stop.pop(mark, None)
        for capture in captures:
            threading.Thread(target=capture.sock.close).start()  # closing a packet socket takes 10 to 30 ms


def unfollow(request: "dict[str, Any]") -> "dict[str, Any]":
    _stop.get(request["mark"], threading.Event()).set()
    return {}


def send(request: "dict[str, Any]") -> "dict[str, Any]":
    """Sends a TCP, UDP or ping packet to test a network path. Returns the fields of ``SentPacket``.

    To catch intermittent loss, the test is repeated until it fails, at most ``request["attempts"]`` times (0 means
    once). Each attempt uses a different source port or ping identifier, by which the packet captures recognize it.
    """
    host, protocol, limit = request["destination"], request["protocol"], request["limit"]
    family, result = socket.AF_INET6 if ":" in host else socket.AF_INET, ""
    # If conntrack still had an entry for the port, NAT would change the port, and the capture would miss the packet.
    for mark in random.sample(range(request["mark"], request["mark"] + MARKS), min(request["attempts"] or 1, MARKS)):
        if protocol == "icmp":
            result = sending.ping([host], request["size"], limit, 1, mark)[0]["result"]
        else:
            kind = socket.SOCK_DGRAM if protocol == "udp" else socket.SOCK_STREAM
            result = ports.connect_once(family, kind, (host, request["port"]), limit, mark)["result"]
        if result not in ("ok", "open", "Address already in use") or not request["attempts"]:
            return {"mark": mark, "result": result}
    return {"mark": 0, "result": result}


HANDLERS: "dict[str, Callable[[dict[str, Any]], dict[str, Any]]]" = {
    "follow": follow,
    "unfollow": unfollow,
    "send": send,
}
