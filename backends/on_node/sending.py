"""Network tests that run on a node: DNS lookups, and pings of different sizes.

Each test runs in the network namespace of the calling thread.
"""

import errno
import os
import random
import re
import select
import socket
import struct
import time
from typing import Any

from backends.on_node.files import read_in_container

#: ``IP_MTU_DISCOVER`` with ``IP_PMTUDISC_PROBE``: never fragments, and ignores the cached path MTU.
_DISCOVER, _DISCOVER_6, _PROBE = 10, 23, 3
#: Maximum bytes read from a container's hosts and resolv.conf files, and entries kept per list.
MAX_HOSTS, MAX_RESOLV_CONF, MAX_ENTRIES = 1 << 20, 64 << 10, 64


def ping(hosts: "list[str]", size: int, limit: float, count: int, mark: int = 0) -> "list[dict[str, Any]]":
    """Pings each host with don't-fragment packets. Returns a dict of ``responses.PingResult`` fields for each host.

    The hosts must be all IPv4 or all IPv6. ``size`` is the packet size in bytes, including headers. ``limit`` is the
    timeout in seconds. ``mark`` is the ICMP identifier; 0 picks a random one.

    If ``count`` is 0, each host is pinged until it replies, at most three times. Otherwise ``count`` is the number of
    pings to send, to measure packet loss.
    """
    if ":" in hosts[0]:
        sock = socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)
        sock.setsockopt(socket.IPPROTO_IPV6, _DISCOVER_6, _PROBE)
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_DONTFRAG, 1)
    else:
        sock = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
        sock.setsockopt(socket.IPPROTO_IP, _DISCOVER, _PROBE)
    mark, end = mark or random.randrange(1, 65536), time.monotonic() + limit
    results: "dict[str, dict[str, Any]]" = {host: {"host": host, "size": size, "result": "timed out"} for host in hosts}
    send_times, due, number = {}, 0.0, 0  # type: dict[tuple[str, int], float], float, int
    max_pings, pause = (count, 0.004) if count else (3, limit / 4)
    replies = {host: set() for host in hosts}  # type: dict[str, set[int]]
    try:
        while time.monotonic() < end:
            waiting = [
                host for host in hosts if results[host]["result"] == "timed out" or 0 < len(replies[host]) < count
            ]
            if not waiting:
                break
            now = time.monotonic()
            if now >= due and number < max_pings:
                number, due = number + 1, now + pause
                for host in waiting:
                    send_times[host, number] = time.monotonic()
                    _echo(sock, host, mark, number, size, results[host])
            wait = min(end, due if number < max_pings else end) - time.monotonic()
            if not select.select([sock], [], [], max(0.0, wait))[0]:
                continue
            data, sender = sock.recvfrom(2048)
            six = sock.family == socket.AF_INET6
            inner = data if six else data[(data[0] & 15) * 4 :]
            if inner[0] == (129 if six else 0) and inner[4:6] == struct.pack("!H", mark) and sender[0] in results:
                sequence = struct.unpack_from("!H", inner, 6)[0]
                sent_at = send_times.get((sender[0], sequence), time.monotonic())
                if not replies[sender[0]]:
                    results[sender[0]].update(result="ok", ms=round((time.monotonic() - sent_at) * 1000, 2))
                replies[sender[0]].add(sequence)
            elif inner[0] in ((1, 2) if six else (3,)):  # an error, which quotes the original headers
                protocol, to, rest = (inner[14:15], inner[32:48], 48) if six else (inner[17:18], inner[24:28], 28)
                if protocol != bytes([sock.proto]) or inner[rest + 4 : rest + 6] != struct.pack("!H", mark):
                    continue
                result = results.get(socket.inet_ntop(sock.family, to), {})
                if inner[0] == 2 or (not six and inner[1] == 4):
                    result.update(result="too big", mtu=struct.unpack_from("!H", inner, 6)[0], by=sender[0])
                else:
                    result.update(result="unreachable", by=sender[0])
    finally:
        sock.close()
    for host in hosts if count else ():
        results[host].update(sent=number, lost=number - len(replies[host]))
    return list(results.values())


def _echo(sock: socket.socket, host: str, mark: int, number: int, size: int, result: "dict[str, Any]") -> None:
    kind, headers = (128, 48) if ":" in host else (8, 28)  # the kernel replaces the checksum of ICMPv6
    data = struct.pack("!BBHHH", kind, 0, 0, mark, number) + bytes(max(0, size - headers))
    total = sum(struct.unpack("!%dH" % ((len(data) + 1) // 2), data + bytes(len(data) % 2)))
    total = (total >> 16) + (total & 0xFFFF)
    total += total >> 16
    try:
        sock.sendto(data[:2] + struct.pack("!H", ~total & 0xFFFF) + data[4:], (host, 0))
    except OSError as error:
        result["result"] = "too big" if error.errno == errno.EMSGSIZE else error.strerror or str(error)


class ResolverConfig:
    """The settings in a container's ``/etc/resolv.conf`` and ``/etc/hosts``.

    ``root`` is the path of the container's root directory. ``names`` lists the host names to look up in ``/etc/hosts``.
    """

    def __init__(self, root: str, names: "list[str]") -> None:
        self.servers, self.domains, self.dots = [], [], 1  # type: list[str], list[str], int
        self.hosts = {name.lower(): [] for name in names}  # type: dict[str, list[str]]
        settings, settings_warning = read_in_container(root, "/etc/resolv.conf", MAX_RESOLV_CONF)
        hosts, hosts_warning = read_in_container(root, "/etc/hosts", MAX_HOSTS)
        self.unread = bool(settings_warning)
        self._warnings = {settings_warning, hosts_warning}
        self._parse_settings(settings)
        # Docker 26+ lists its upstream servers in a comment, such as "# ExtServers: [host(127.0.0.53) 192.0.2.1]".
        noted = "".join(re.findall(r"^# ExtServers: \[(.{0,500})\]$", settings, re.MULTILINE)[:1])
        self.upstream = [one for one in re.split(r"host\(|[) ]", noted) if is_address(one)]
        for line in hosts.splitlines() if names else ():
            fields = line.partition("#")[0].lower().split()
            for name in self.hosts.keys() & fields[1:] if fields and is_address(fields[0]) else ():
                self.hosts[name].append(fields[0])
        self.hosts = {
            name: self._limited(value, "addresses of a name in /etc/hosts") for name, value in self.hosts.items()
        }
        self.warning = "; ".join(sorted(filter(None, self._warnings)))

    def _parse_settings(self, text: str) -> None:
        for line in text.splitlines():
            fields = line.split()
            if len(fields) < 2:
                continue
            if fields[0] == "nameserver" and is_address(fields[1]):
                self.servers.append(fields[1])
            elif fields[0] in ("search", "domain"):
                self.domains = [domain[:255] for domain in fields[1:] if domain != "."]
            elif fields[0] == "options":
                self.dots = max([self.dots] + [int(dots) for dots in re.findall(r"\sndots:([0-9]{1,9})", line)])
        self.servers = self._limited(self.servers, "name servers in /etc/resolv.conf")
        self.domains = self._limited(self.domains, "search domains in /etc/resolv.conf")

    def _limited(self, entries: "list[str]", what: str) -> "list[str]":
        if len(entries) > MAX_ENTRIES:
            self._warnings.add("only the first %d %s were used" % (MAX_ENTRIES, what))
        return entries[:MAX_ENTRIES]


def is_address(text: str) -> bool:
    """Returns whether ``text`` is an IP address that libc accepts, including IPv6 with a zone such as ``%eth0``."""
    address, _, zone = text.partition("%") if ":" in text else (text, "", "")
    try:
        socket.inet_pton(socket.AF_INET6 if ":" in address else socket.AF_INET, address)
    except (OSError, ValueError):
        return False
    return len(zone) < 16 and "%" not in zone and not text.endswith("%")


def resolve(name: str, resolver: ResolverConfig, limit: float) -> "dict[str, Any]":
    """Resolves a name as a process in the container would: hosts file, then DNS with search domains.

    Returns the fields of ``responses.LookupResult``.
    """
    started = time.monotonic()
    response = {"name": name, "addresses": resolver.hosts[name.lower()], "by": "", "full": name}  # type: dict[str, Any]
    response.update(result="no such name", warning=resolver.warning)
    if response["addresses"]:
        response.update(by="hosts", result="ok")
        return response
    servers, domains, dots = resolver.servers, resolver.domains, resolver.dots
    order = [name] + ["%s.%s" % (name, domain) for domain in domains]
    if name.count(".") < dots and not name.endswith("."):
        order = order[1:] + order[:1]
    if not servers:
        response["result"] = "file not read" if resolver.unread else "no server"
    for full in order:
        for server in servers[:3]:
            code, addresses = query_dns(server, full, limit)
            if code == "ok" and addresses:
                response.update(by=server, full=full, result="ok", addresses=addresses)
                response["ms"] = round((time.monotonic() - started) * 1000, 2)
                return response
            if code in ("ok", "no such name"):
                break  # the next server is tried only if this one fails
            response.update(result=code, by=server)
    response["ms"] = round((time.monotonic() - started) * 1000, 2)
    return response


def query_dns(server: str, name: str, limit: float) -> "tuple[str, list[str]]":
    """Queries a DNS server for A records, or AAAA if there are none. Returns (status text, addresses).

    Avoids libc, which would read the node's resolver files instead of the container's.
    """
    ipv4 = _query(server, name, 1, limit)
    return ipv4 if ipv4[1] or ipv4[0] not in ("ok", "no such name") else _query(server, name, 28, limit)


def _query(server: str, name: str, kind: int, limit: float) -> "tuple[str, list[str]]":
    query_id = os.urandom(2)
    try:
        labels = [label.encode("idna") for label in name.rstrip(".").split(".")]
    except UnicodeError:
        return "no such name", []
    query = query_id + struct.pack("!HHHHH", 0x0100, 1, 0, 0, 0)
    query += b"".join(bytes([len(label)]) + label for label in labels) + b"\0" + struct.pack("!HH", kind, 1)
    sock = socket.socket(socket.AF_INET6 if ":" in server else socket.AF_INET, socket.SOCK_DGRAM)
    try:
        sock.connect((server, 53))
        for _ in range(2):
            sock.settimeout(limit / 2)
            sock.send(query)
            try:
                data = sock.recv(65535)
                while data[:2] != query_id:
                    data = sock.recv(65535)
                status, addresses = _parse_answers(data, kind)
                is_truncated = data[2] & 2 and not addresses
                return _query_by_tcp(server, query, kind, limit) if is_truncated else (status, addresses)
            except socket.timeout:
                continue
        return "timed out", []
    except OSError as error:
        return "refused" if error.errno == errno.ECONNREFUSED else error.strerror or str(error), []
    finally:
        sock.close()


def _query_by_tcp(server: str, query: bytes, kind: int, limit: float) -> "tuple[str, list[str]]":
    try:
        with socket.create_connection((server, 53), limit) as sock, sock.makefile("rb") as stream:
            sock.sendall(struct.pack("!H", len(query)) + query)
            status, addresses = _parse_answers(stream.read(int.from_bytes(stream.read(2), "big")), kind)
    except (OSError, struct.error, IndexError):
        status, addresses = "no answer", []
    return status if status in ("ok", "no such name") else "too large for UDP, and TCP port 53 fails", addresses


def _parse_answers(data: bytes, kind: int) -> "tuple[str, list[str]]":
    flags, questions, count = struct.unpack_from("!HHH", data, 2)
    code = flags & 15
    if code:
        return {3: "no such name", 2: "server failure", 5: "refused by the server"}.get(code, "error %d" % code), []
    at, addresses = 12, []
    for _ in range(questions):
        at = _skip(data, at) + 4
    for _ in range(count):
        at = _skip(data, at)
        is_a, _group, _seconds, length = struct.unpack_from("!HHIH", data, at)
        at += 10
        if is_a == kind:
            family = socket.AF_INET if kind == 1 else socket.AF_INET6
            addresses.append(socket.inet_ntop(family, data[at : at + length]))
        at += length
    return "ok", addresses


def _skip(data: bytes, at: int) -> int:
    """Returns the offset just past the DNS name that starts at offset ``at``."""
    while data[at]:
        if data[at] >= 192:
            return at + 2
        at += data[at] + 1
    return at + 1


def resolve_at(server: str, name: str, limit: float) -> "dict[str, Any]":
    """Queries one DNS server for one name, ignoring the hosts file and search domains."""
    code, addresses = query_dns(server, name, limit)
    return {"name": name, "full": name, "by": server, "result": code, "addresses": addresses}
