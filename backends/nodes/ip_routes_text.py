"""Parses a Linux host's interfaces and routes from ``/proc`` and ``/sys`` text. Does no I/O."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network, IPv6Interface, IPv6Network, ip_address

from backends.model.ip_routes import HostInterface
from backends.on_node.tables import REJECT, ipv4_routes

#: Files below ``/proc/net`` that are read; they name the sections of :data:`COMMAND`.
FILES = ("route", "ipv6_route", "fib_trie", "if_inet6")
#: Command for other machines; needs only ``sh``, ``cat`` and ``grep``.
COMMAND = (
    'sh -c \'cd /proc/net; for f in route ipv6_route fib_trie if_inet6; do echo "== $f"; cat $f; done 2>/dev/null;'
    ' echo "== net"; grep -H . /sys/class/net/*/mtu /sys/class/net/*/operstate 2>/dev/null; true\''
)
_LOCAL = re.compile(r"\|-- (\d+\.\d+\.\d+\.\d+)\n\s+/32 host LOCAL")
_NET = re.compile(r"/sys/class/net/([^/\n]+)/(mtu|operstate):(\S+)")
#: Flag of a route to the machine itself (RTF_LOCAL in ``linux/ipv6_route.h``).
_LOCAL_FLAG = 0x80000000


@dataclass(frozen=True, slots=True)
class RouteLine:
    """One entry of a host's routing table. Default routes are excluded."""

    subnet: str
    interface: str
    direct: bool = True
    """True if the subnet is directly connected, without a gateway."""


@dataclass(frozen=True, slots=True)
class RouteTable:
    """Routes and interfaces of one host."""

    routes: tuple[RouteLine, ...] = ()
    interfaces: tuple[HostInterface, ...] = ()
    default_interface: str = ""
    """Interface of the default route; empty where there is none."""
    addresses: tuple[str, ...] = ()
    """The host's non-loopback IP addresses, including those that are assigned to ``lo`` or belong to no routed subnet,
    such as a floating IP.
    """


def sections(text: str) -> dict[str, str]:
    """Splits shell output into sections, keyed by name. A line such as ``== name`` starts each section.

    ``text`` is the output of this module's ``COMMAND``.
    """
    by_name: dict[str, list[str]] = {}
    rows: list[str] = []
    for row in text.splitlines():
        if row.startswith("== "):
            rows = by_name.setdefault(row[3:].strip(), [])
        else:
            rows.append(row)
    return {name: "\n".join(part) for name, part in by_name.items()}


def parse_routes(files: Mapping[str, str]) -> RouteTable:
    """Parses a host's routes and interfaces from the contents of its ``/proc/net`` files, keyed by file name.

    The key ``net`` holds the interface attributes from ``/sys``. A missing or malformed file counts as empty.
    """
    ipv4, default_interface = _routes4(files.get("route", ""))
    ipv6 = _routes6(files.get("ipv6_route", ""))
    routes = tuple(dict.fromkeys([*ipv4, *ipv6]))
    addresses = [*_LOCAL.findall(files.get("fib_trie", "")), *(str(address.ip) for _, address in _addresses6(files))]
    own = tuple(address for address in dict.fromkeys(addresses) if not ip_address(address).is_loopback)
    return RouteTable(routes, _interfaces(files, routes), default_interface, own)


def _routes4(text: str) -> tuple[list[RouteLine], str]:
    order = _byte_order(mask for row in text.splitlines()[1:] for mask in row.split()[7:8])
    routes, default_interface = [], ""
    for network, interface, gateway in ipv4_routes(text, order):
        if network.is_loopback or interface == "lo":
            continue
        if not network.prefixlen:
            default_interface = default_interface or interface
        else:
            routes.append(RouteLine(str(network), interface, not gateway))
    return routes, default_interface


def _byte_order(masks: Iterable[str]) -> str:
    """Returns a host's byte order, ``big`` or ``little``, based on the netmasks in ``/proc/net/route``.

    For example, 255.255.255.0 appears there as ``FFFFFF00`` on a big-endian host, and as ``00FFFFFF`` on a
    little-endian one.
    """
    for mask in masks:
        try:
            number = int(mask, 16)
        except ValueError:
            continue
        inverse = number ^ 0xFFFFFFFF
        if number and inverse & (inverse + 1) == 0 and number != 0xFFFFFFFF:
            return "big"
    return "little"


def _routes6(text: str) -> list[RouteLine]:
    routes = []
    for row in (line.split() for line in text.splitlines()):
        if len(row) < 10:
            continue
        try:
            network = IPv6Network((int(row[0], 16), int(row[1], 16)), strict=False)
            flags, direct = int(row[8], 16), int(row[4], 16) == 0
        except ValueError:
            continue
        local = network.is_link_local or network.is_multicast or network.prefixlen in (0, 128)
        if not local and row[9] != "lo" and not flags & (REJECT | _LOCAL_FLAG):
            routes.append(RouteLine(str(network), row[9], direct))
    return routes


def _addresses6(files: Mapping[str, str]) -> Iterator[tuple[str, IPv6Interface]]:
    """Yields interface name and address for all IPv6 addresses except link-local ones."""
    for row in (line.split() for line in files.get("if_inet6", "").splitlines()):
        try:
            name, address = row[5], IPv6Interface((int(row[0], 16), int(row[2], 16)))
        except IndexError, ValueError:
            continue
        if not address.ip.is_link_local:
            yield name, address


def _interfaces(files: Mapping[str, str], routes: Sequence[RouteLine]) -> tuple[HostInterface, ...]:
    addresses: dict[str, list[str]] = {}
    connected = [(IPv4Network(r.subnet), r.interface) for r in routes if r.direct and ":" not in r.subnet]
    for text in dict.fromkeys(_LOCAL.findall(files.get("fib_trie", ""))):
        address = ip_address(text)
        holding = [(net, name) for net, name in connected if address in net]
        if holding and not address.is_loopback:
            net, name = max(holding, key=lambda pair: pair[0].prefixlen)
            addresses.setdefault(name, []).append(f"{address}/{net.prefixlen}")
    for name, six in _addresses6(files):
        addresses.setdefault(name, []).append(str(six))
    attributes: dict[str, dict[str, str]] = {}
    for name, attribute, value in _NET.findall(files.get("net", "")):
        attributes.setdefault(name, {})[attribute] = value
    names = dict.fromkeys([*attributes, *addresses, *(r.interface for r in routes)])
    interfaces = []
    for name in (name for name in names if name != "lo"):
        mtu, state = (attributes.get(name, {}).get(key, "") for key in ("mtu", "operstate"))
        own = tuple(addresses.get(name, ()))
        interfaces.append(HostInterface(name, own, int(mtu) if mtu.isdecimal() else 0, state != "down"))
    return tuple(interfaces)
