"""Reads interfaces, addresses, neighbours and the route to an address over netlink, without external tools."""

import os
import socket
import struct
from collections.abc import Iterator
from typing import Any

_LINK, _ADDRESS, ROUTE, _NEIGHBOUR, RULE, QDISC, XFRM_POLICY, CONNTRACK = 18, 22, 26, 30, 34, 38, 21, 0x101
#: For each type of request, its netlink protocol and the size of the fixed header of its responses.
_FORMATS = {
    _LINK: (0, 16),
    _ADDRESS: (0, 8),
    ROUTE: (0, 12),
    _NEIGHBOUR: (0, 12),
    RULE: (0, 12),
    QDISC: (0, 20),
    XFRM_POLICY: (6, 168),
    CONNTRACK: (12, 4),
}
_BRIDGE = 7
#: Hundredths of a second for which an unresolved neighbour counts as recently used.
_RECENT = 1500
#: Flag of an IPv6 address whose duplicate address detection failed.
_DAD_FAILED = 0x08
_MACVLAN_MODES = {1: "private", 2: "vepa", 4: "bridge"}
#: Flags of an interface (linux/if.h).
_UP, _RUNNING, _NO_ARP = 0x1, 0x40, 0x80


def request(kind: int, body: bytes, *, dump: bool) -> "Iterator[tuple[bytes, dict[int, bytes]]]":
    """Sends a netlink request and yields the fixed header and attributes of each response. Raises ``OSError``."""
    protocol, size = _FORMATS[kind]
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol)
    sock.settimeout(3)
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
                yield part[:size], parse_attributes(part[size:])
            if not dump:
                return
    finally:
        sock.close()


def parse_attributes(data: bytes) -> "dict[int, bytes]":
    attributes = {}
    while len(data) >= 4:
        length, kind = struct.unpack_from("=HH", data)
        if length < 4:
            break
        attributes[kind & 0x3FFF] = data[4:length]
        data = data[(length + 3) & ~3 :]
    return attributes


def dump_all(kind: int, family: int = 0) -> "Iterator[tuple[bytes, dict[int, bytes]]]":
    return request(kind, bytes([family]) + bytes({QDISC: 19, CONNTRACK: 3}.get(kind, 15)), dump=True)


def to_number(data: "bytes | None") -> int:
    return int.from_bytes(data, "little" if struct.pack("=H", 1)[0] else "big") if data else 0


def to_address(data: "bytes | None") -> str:
    if not data:
        return ""
    return socket.inet_ntop(socket.AF_INET if len(data) == 4 else socket.AF_INET6, data)


def _mac(data: "bytes | None") -> str:
    return ":".join("%02x" % byte for byte in data or b"")


def to_text(data: "bytes | None") -> str:
    return (data or b"").rstrip(b"\0").decode("utf-8", "replace")


def links(*, details: bool = False) -> "list[dict[str, Any]]":
    """Returns the interfaces of the current network namespace, as ``responses.NetInterface`` dicts.

    With ``details``, they have the additional fields of ``LinkDetails``, such as the MAC address.
    """
    interfaces = {}  # type: dict[int, dict[str, Any]]
    for fixed, attributes in dump_all(_LINK):
        index = struct.unpack_from("=i", fixed, 4)[0]
        info = parse_attributes(attributes.get(18, b""))
        data = parse_attributes(info.get(2, b""))
        name, kind = to_text(attributes.get(3)), to_text(info.get(1))
        flags = struct.unpack_from("=I", fixed, 8)[0]
        interfaces[index] = {
            "name": name,
            "index": index,
            "mtu": to_number(attributes.get(4)),
            "kind": kind,
            "up": bool(flags & _UP),
            "carrier": bool(flags & _RUNNING),
            "master": to_number(attributes.get(10)),
            "peer": to_number(attributes.get(5)),
            "port": int.from_bytes(data.get(15, b""), "big") if kind == "vxlan" else 0,
            "addresses": [],
        }
        if details:
            port = parse_attributes(info.get(5, b"")) if to_text(info.get(4)) == "bridge" else {}
            interfaces[index].update(
                master=to_number(attributes.get(10)) if port else 0,  # not a bond or a VRF
                mac=_mac(attributes.get(1)),
                arp=not flags & _NO_ARP,
                xdp=bool(to_number(parse_attributes(attributes.get(43, b"")).get(2))),
                forwarding=to_number(port.get(1, b"\3")) == 3,
                hairpin=bool(to_number(port.get(4))),
                isolated=bool(to_number(port.get(33))),
                mode=_MACVLAN_MODES.get(to_number(data.get(1)), "") if kind == "macvlan" else "",
                learning=kind == "vxlan" and bool(to_number(data.get(7))),
                vni=to_number(data.get(1)) if kind == "vxlan" else 0,
            )
    for fixed, attributes in dump_all(_ADDRESS):
        index = struct.unpack_from("=I", fixed, 4)[0]
        if index in interfaces:
            if details and fixed[2] & _DAD_FAILED:
                interfaces[index].setdefault("duplicates", []).append(to_address(attributes.get(1)))
            interfaces[index]["addresses"].append(
                "%s/%d" % (to_address(attributes.get(2) or attributes.get(1)), fixed[1])
            )
    return list(interfaces.values())


def route_to(address: str, selectors: "dict[int, bytes] | None" = None) -> "dict[str, Any]":
    """Looks up the route to ``address``, like ``ip route get``.

    ``selectors`` are further attributes of the request, such as the source address. The result can be decoded as either
    ``responses.KernelRoute`` or ``RouteLookup``.
    """
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    packed, selectors = socket.inet_pton(family, address), selectors or {}
    body = struct.pack("=BBBBBBBBI", family, len(packed) * 8, len(selectors.get(2, b"")) * 8, 0, 0, 0, 0, 0, 0)
    for kind, value in [(1, packed)] + list(selectors.items()):
        body += struct.pack("=HH", 4 + len(value), kind) + value + bytes(-len(value) % 4)
    names = dict(socket.if_nameindex())
    try:
        for fixed, attributes in request(ROUTE, body, dump=False):
            return {
                "to": address,
                "interface": names.get(to_number(attributes.get(4)), ""),
                "gateway": to_address(attributes.get(5)),
                "source": to_address(attributes.get(7)),
                "mtu": to_number(parse_attributes(attributes.get(8, b"")).get(2)),
                "local": fixed[7] == 2,
            }
    except OSError as error:
        return {"to": address, "problem": error.strerror or str(error)}
    return {"to": address, "problem": "no response"}


def neighbours(family: int = socket.AF_INET, index: int = 0) -> "dict[str, str]":
    """Returns the ARP table as ``{IP address: MAC address}``.

    ``index`` selects one interface; 0 selects all interfaces. An ARP lookup that failed in the last 15 seconds appears
    with an empty MAC address. Older failures are left out: the kernel keeps them indefinitely, so they may be outdated.
    """
    macs = {}
    for fixed, attributes in dump_all(_NEIGHBOUR, family):
        if index and struct.unpack_from("=i", fixed, 4)[0] != index:
            continue
        # ``times`` holds the hundredths of a second since the entry was last confirmed, and since it was last used.
        mac, times = _mac(attributes.get(2)), attributes.get(3, b"")
        if 1 in attributes and (mac or len(times) < 8 or struct.unpack_from("=I", times, 4)[0] < _RECENT):
            macs[to_address(attributes[1])] = mac
    return macs


def forwarding() -> "dict[str, str]":
    """Returns the VXLAN forwarding database (``bridge fdb``), which maps MAC addresses to node IP addresses."""
    return {_mac(more.get(2)): to_address(more[1]) for _fixed, more in dump_all(_NEIGHBOUR, _BRIDGE) if 1 in more}
