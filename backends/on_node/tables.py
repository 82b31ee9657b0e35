"""Decodes the kernel's socket and routing tables in ``/proc/net``. Used both on nodes and in dnet-tui itself.

The kernel prints addresses as 32-bit words in native byte order. The functions' ``order`` parameter is therefore the
byte order of the machine that the table comes from: ``little`` or ``big``.
"""

import socket
import sys
from collections.abc import Iterator
from ipaddress import IPv4Network

#: Flag of a route that rejects packets (RTF_REJECT in ``linux/route.h``).
REJECT = 0x0200


def parse_address(text: str, order: str = sys.byteorder) -> str:
    """Parses a hexadecimal IP address; an IPv4-mapped IPv6 address is returned as IPv4. Raises ``ValueError``."""
    data = bytes.fromhex(text)
    if order == "little":
        data = b"".join(data[at : at + 4][::-1] for at in range(0, len(data), 4))
    if data.startswith(bytes(10) + b"\xff\xff"):
        data = data[12:]
    return socket.inet_ntop(socket.AF_INET if len(data) == 4 else socket.AF_INET6, data)


def parse_endpoint(text: str, order: str = sys.byteorder) -> "tuple[str, int]":
    """Parses a socket address from ``/proc/net`` into (IP address, port): ``0100007F:0050`` is 127.0.0.1, port 80."""
    address, _, port = text.partition(":")
    return parse_address(address, order), int(port, 16)


def ipv4_routes(text: str, order: str = sys.byteorder) -> "Iterator[tuple[IPv4Network, str, str]]":
    """Yields (destination, interface, gateway) of each route in ``/proc/net/route`` that does not reject packets.

    The gateway is empty for a directly connected subnet, and the interface is ``*`` for a black hole.
    """
    for row in map(str.split, text.splitlines()[1:]):
        try:
            to, gateway, mask = (parse_address(row[at], order) for at in (1, 2, 7))
            if not int(row[3], 16) & REJECT:
                yield IPv4Network((to, mask)), row[0], "" if gateway == "0.0.0.0" else gateway
        except (ValueError, IndexError):
            continue
