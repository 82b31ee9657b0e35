"""Reads interfaces, addresses, neighbours and the route to an address over netlink, without external tools."""

import os
import socket
import struct
from collections.abc import Iterator
from typing import Any

_LINK, _ADDRESS, _ROUTE, _NEIGHBOUR = 18, 22, 26, 30
_BRIDGE = 7
#: Hundredths of a second for which an unresolved neighbour counts as recently used.
_RECENT = 1500
#: Flags of an interface (linux/if.h).
_UP, _RUNNING = 0x1, 0x40


def _request(kind: int, body: bytes, *, dump: bool) -> "Iterator[tuple[bytes, dict[int, bytes]]]":
    """Sends a netlink request and yields the fixed header and attributes of each response. Raises ``OSError``."""
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 0)
    sock.settimeout(3)
    size = {_LINK: 16, _ADDRESS: 8, _ROUTE: 12, _NEIGHBOUR: 12}[kind]
    try:
        sock.send(struct.pack("=IHHII", 16 + len(body), kind, 0x301 if dump else 1, 1, 0) + body)
        while True:
            data = sock.recv(1 << 20)
            while data:
                length, message_type = struct.unpack_from("=IH", data)
                part, data = data[16:length], data[(length + 3) & ~3 :]
                if message_type == 3:
                    return
                if message_type == 2:
                    number = -struct.unpack_from("=i", part)[0]
                    if number:
                        raise OSError(number, os.strerror(number))
                    return
                yield part[:size], _attributes(part[size:])
            if not dump:
                return
    finally:
        sock.close()


def _attributes(data: bytes) -> "dict[int, bytes]":
    attributes = {}
    while len(data) >= 4:
        length, kind = struct.unpack_from("=HH", data)
        if length < 4:
            break
        attributes[kind & 0x3FFF] = data[4:length]
        data = data[(length + 3) & ~3 :]
    return attributes


def _all(kind: int, family: int = 0) -> "Iterator[tuple[bytes, dict[int, bytes]]]":
    return _request(kind, bytes([family]) + bytes(15), dump=True)


def _number(data: "bytes | None") -> int:
    return int.from_bytes(data, "little" if struct.pack("=H", 1)[0] else "big") if data else 0


def _address(data: "bytes | None") -> str:
    if not data:
        return ""
    return socket.inet_ntop(socket.AF_INET if len(data) == 4 else socket.AF_INET6, data)


def _mac(data: "bytes | None") -> str:
    return ":".join("%02x" % byte for byte in data or b"")


def links() -> "list[dict[str, Any]]":
    """Returns this namespace's interfaces as ``responses.NetInterface`` dicts."""
    interfaces = {}  # type: dict[int, dict[str, Any]]
    for fixed, attributes in _all(_LINK):
        index = struct.unpack_from("=i", fixed, 4)[0]
        info = _attributes(attributes.get(18, b""))
        data = _attributes(info.get(2, b""))
        name = attributes.get(3, b"\0")[:-1].decode("utf-8", "replace")
        kind = info.get(1, b"").rstrip(b"\0").decode("ascii", "replace")
        flags = struct.unpack_from("=I", fixed, 8)[0]
        interfaces[index] = {
            "name": name,
            "index": index,
            "mtu": _number(attributes.get(4)),
            "kind": kind,
            "up": bool(flags & _UP),
            "carrier": bool(flags & _RUNNING),
            "master": _number(attributes.get(10)),
            "peer": _number(attributes.get(5)),
            "port": int.from_bytes(data.get(15, b""), "big") if kind == "vxlan" else 0,
            "addresses": [],
        }
    for fixed, attributes in _all(_ADDRESS):
        index = struct.unpack_from("=I", fixed, 4)[0]
        if index in interfaces:
            interfaces[index]["addresses"].append(
                "%s/%d" % (_address(attributes.get(2) or attributes.get(1)), fixed[1])
            )
    return list(interfaces.values())


def route_to(address: str) -> "dict[str, Any]":
    """Returns the route to ``address`` as a ``responses.KernelRoute`` dict."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    packed = socket.inet_pton(family, address)
    body = struct.pack("=BBBBBBBBI", family, len(packed) * 8, 0, 0, 0, 0, 0, 0, 0)
    body += struct.pack("=HH", 4 + len(packed), 1) + packed
    names = dict(socket.if_nameindex())
    try:
        for _fixed, attributes in _request(_ROUTE, body, dump=False):
            return {
                "to": address,
                "interface": names.get(_number(attributes.get(4)), ""),
                "gateway": _address(attributes.get(5)),
            }
    except OSError as error:
        return {"to": address, "problem": error.strerror or str(error)}
    return {"to": address, "problem": "no response"}


def neighbours() -> "dict[str, str]":
    """Returns the ARP table as ``{IP address: MAC address}``.

    The MAC address is empty if an ARP lookup failed in the last 15 seconds. Older failures are left out, because the
    kernel keeps them indefinitely.
    """
    macs = {}
    for _fixed, attributes in _all(_NEIGHBOUR, socket.AF_INET):
        mac, times = (
            _mac(attributes.get(2)),
            attributes.get(3, b""),
        )  # hundredths of a second since it was confirmed, and used
        if 1 in attributes and (mac or len(times) < 8 or struct.unpack_from("=I", times, 4)[0] < _RECENT):
            macs[_address(attributes[1])] = mac
    return macs


def forwarding() -> "dict[str, str]":
    """Returns the VXLAN forwarding database (``bridge fdb``), which maps MAC addresses to node IP addresses."""
    return {_mac(more.get(2)): _address(more[1]) for _fixed, more in _all(_NEIGHBOUR, _BRIDGE) if 1 in more}
