"""Reads the routes, policy rules, sysctl settings and conntrack entries of the current network namespace."""

import contextlib
import ipaddress
import itertools
import select
import socket
import struct
import time
from collections.abc import Iterator
from typing import Any

from backends.on_node import netlink
from backends.on_node.files import read
from backends.on_node.netlink import to_address, to_number, to_text

_KINDS = {2: "local", 6: "blackhole", 7: "unreachable", 8: "prohibit", 9: "throw"}
_PROTOCOLS = {"tcp": socket.IPPROTO_TCP, "udp": socket.IPPROTO_UDP}
#: Maximum number of routes and conntrack entries read: a router may have a million.
_MAX_ENTRIES = 50000
#: The EtherType of ARP, and the seconds to wait for replies.
_ARP, _ARP_TIMEOUT = 0x0806, 0.15


def describe(request: "dict[str, Any]") -> "dict[str, Any]":
    """Looks up the route of a packet, and the route back to its source. Returns the fields of ``RoutingState``."""
    source, destination, interface = request["source"], request["destination"], request["interface"]
    family = socket.AF_INET6 if ":" in destination else socket.AF_INET
    selectors = {2: socket.inet_pton(family, source)} if source else {}
    if interface:
        selectors[3] = struct.pack("=I", socket.if_nametoindex(interface))
    if request["protocol"] in _PROTOCOLS:
        selectors[27] = bytes([_PROTOCOLS[request["protocol"]]])
        selectors.update({28: struct.pack("!H", request["source_port"]), 29: struct.pack("!H", request["port"])})
    route = netlink.route_to(destination, selectors)
    index = socket.if_nametoindex(route["interface"]) if route.get("interface") else 0
    next_hop = route.get("gateway") or destination
    next_mac = netlink.neighbours(family, index).get(next_hop)
    sends_arp = request["arp"] and family == socket.AF_INET and index and next_mac
    return {
        "route": route,
        "back": netlink.route_to(source) if source and interface else None,
        "policy": list(_policy_rules(family)),
        "routes": list(_covering(family, [ipaddress.ip_address(one) for one in (source, destination) if one])),
        "next_mac": next_mac,
        "claims": _arp_replies(route["interface"], netlink.route_to(next_hop).get("source", ""), next_hop)
        if sends_arp
        else [],
        "ipsec": list(_ipsec_policies(family)),
    }


def _arp_replies(interface: str, source: str, target: str) -> "list[str]":
    """Broadcasts an ARP request, like ``arping``, and returns the MAC addresses that respond."""
    macs, end = set(), time.monotonic() + _ARP_TIMEOUT
    with contextlib.suppress(OSError), socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(_ARP)) as sock:
        sock.bind((interface, _ARP))
        own, wanted = sock.getsockname()[4], socket.inet_aton(target)
        request = struct.pack("!HHBBH", 1, 0x0800, 6, 4, 1) + own + socket.inet_aton(source) + bytes(6) + wanted
        sock.sendto(request, (interface, _ARP, 0, 0, b"\xff" * 6))
        while time.monotonic() < end and select.select([sock], [], [], max(0.0, end - time.monotonic()))[0]:
            data = sock.recv(64)
            if data[6:8] == b"\0\2" and data[14:18] == wanted:
                macs.add(":".join("%02x" % byte for byte in data[8:14]))
    return sorted(macs)[:8]


def _subnet(data: "bytes | None", length: int) -> str:
    return "%s/%d" % (to_address(data), length) if data else ""


def _policy_rules(family: int) -> "Iterator[dict[str, Any]]":
    with contextlib.suppress(OSError):  # the kernel may lack policy routing
        for fixed, more in netlink.dump_all(netlink.RULE, family):
            yield {
                "priority": to_number(more.get(6)),
                "source": _subnet(more.get(2), fixed[2]),
                "destination": _subnet(more.get(1), fixed[1]),
                "interface": to_text(more.get(3)),
                "protocol": {number: name for name, number in _PROTOCOLS.items()}.get(to_number(more.get(22)), ""),
                "source_ports": struct.unpack("=HH", more[23]) if 23 in more else None,
                "ports": struct.unpack("=HH", more[24]) if 24 in more else None,
                "mark": to_number(more.get(10)),
                "inverted": bool(to_number(fixed[8:12]) & 2),
                "table": to_number(more.get(15)) or fixed[4],
                "kind": _KINDS.get(fixed[7], "") if fixed[7] > 5 else "",
                "suppressed": struct.unpack("=i", more[14])[0] if 14 in more else -1,
                "other": fixed[7] in (2, 3) or any(key in more for key in (17, 19, 20)),
            }


def all_routes(family: int) -> "Iterator[dict[str, Any]]":
    """Yields the routes of all routing tables, as ``TableRoute`` dicts."""
    names, everything = dict(socket.if_nameindex()), "::/0" if family == socket.AF_INET6 else "0.0.0.0/0"
    for fixed, more in itertools.islice(netlink.dump_all(netlink.ROUTE, family), _MAX_ENTRIES):
        if fixed[0] == family:  # a kernel without IPv6 responds with all other families
            yield {
                "to": _subnet(more.get(1), fixed[1]) or everything,
                "table": to_number(more.get(15)) or fixed[4],
                "kind": _KINDS.get(fixed[7], ""),
                "interface": names.get(to_number(more.get(4)), ""),
                "gateway": to_address(more.get(5)),
                "metric": to_number(more.get(6)),
                "connected": fixed[5] == 2,
            }


def _covering(family: int, addresses: "list[Any]") -> "Iterator[dict[str, Any]]":
    """Yields the routes whose destination subnet contains one of ``addresses``."""
    for route in all_routes(family):
        subnet = ipaddress.ip_network(route["to"], strict=False)
        if any(address in subnet for address in addresses):
            yield route


def _ipsec_policies(family: int) -> "Iterator[dict[str, Any]]":
    """Yields the IPsec (XFRM) policies that block or encrypt packets.

    Policies that match on a firewall mark are skipped. Docker's own policies for encrypted networks match on a mark, so
    they are not included.
    """
    size = 4 if family == socket.AF_INET else 16
    with contextlib.suppress(OSError):
        for fixed, more in netlink.dump_all(netlink.XFRM_POLICY):
            if to_number(fixed[40:42]) == family and fixed[160] < 3 and 21 not in more and (fixed[161] or 5 in more):
                yield {
                    "source": _subnet(fixed[16 : 16 + size], fixed[43]),
                    "destination": _subnet(fixed[:size], fixed[42]),
                    "port": int.from_bytes(fixed[32:34], "big"),
                    "protocol": {0: "", 6: "tcp", 17: "udp", 1: "icmp", 58: "icmp"}.get(fixed[44], "other"),
                    "direction": ("in", "out", "fwd")[fixed[160]],
                    "blocks": bool(fixed[161]),
                    "index": to_number(fixed[156:160]),
                }


def settings(interfaces: "list[str]") -> "dict[str, int]":
    """Returns the sysctl settings that can cause packet loss on ``interfaces``, keyed like ``ipv4/ip_forward``."""
    names = ["ipv4/ip_forward", "ipv6/conf/all/forwarding", "ipv4/ip_default_ttl", "bridge/bridge-nf-call-iptables"]
    names += ["bridge/bridge-nf-call-ip6tables", "netfilter/nf_conntrack_count", "netfilter/nf_conntrack_max"]
    names.append("ipv4/vs/conntrack")
    for interface in ["all"] + interfaces:
        names += [
            "ipv4/conf/%s/%s" % (interface, name) for name in ("rp_filter", "forwarding", "arp_ignore", "proxy_arp")
        ]
        names.append("ipv4/conf/%s/route_localnet" % interface)
        names += ["ipv6/conf/%s/%s" % (interface, name) for name in ("disable_ipv6", "proxy_ndp", "accept_ra")]
    values = {name: read("/proc/sys/net/" + name).strip() for name in names}
    return {name: int(value) for name, value in values.items() if value.isdigit()}


def queues() -> "list[dict[str, Any]]":
    """Returns the root and ingress queueing disciplines (``tc qdisc``), as ``Qdisc`` dicts."""
    names, qdiscs = dict(socket.if_nameindex()), []
    for fixed, more in netlink.dump_all(netlink.QDISC):
        index, _handle, parent = struct.unpack_from("=iII", fixed, 4)
        queued, _bytes, drops = struct.unpack_from("=III", netlink.parse_attributes(more.get(7, b"")).get(3, bytes(12)))
        if parent >= 0xFFFFFFF1 and to_text(more.get(1)) != "noqueue":
            qdiscs.append({"interface": names.get(index, ""), "kind": to_text(more.get(1)), "drops": drops + queued})
    return qdiscs


def tracked(request: "dict[str, Any]") -> "dict[str, Any]":
    """Lists the conntrack entries of UDP flows to a port, from ``source_ports`` if given, as ``TrackedFlows``."""
    flows, sources = [], request.get("source_ports")
    for _fixed, more in itertools.islice(netlink.dump_all(netlink.CONNTRACK), _MAX_ENTRIES):
        original, reply = _flow(more[1]), _flow(more[2])
        if (
            original[0] == socket.IPPROTO_UDP
            and original[4] == request["port"]
            and (not sources or original[3] in sources)
        ):
            flows.append([original[1], original[2], reply[1]])
    return {"flows": flows[:1000]}


def _flow(data: bytes) -> "tuple[int, str, str, int, int]":
    """Parses a conntrack tuple into protocol, source address, destination address, and the two ports."""
    parts = netlink.parse_attributes(data)
    ends, protocol = netlink.parse_attributes(parts[1]), netlink.parse_attributes(parts[2])
    source, destination = (to_address(ends.get(key) or ends.get(key + 2)) for key in (1, 2))
    source_port, port = (int.from_bytes(protocol.get(key, b""), "big") for key in (2, 3))
    return to_number(protocol.get(1)), source, destination, source_port, port
