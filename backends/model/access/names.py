"""Validates untrusted host names, user names and ports before they are passed to ``ssh``.

Host names are untrusted because every swarm node chooses its own host name. A name with a leading dash would be parsed
as an ``ssh`` option. A name that contains ``$(…)`` would run a command in a ``ProxyCommand``. OpenSSH itself rejects
such names only since 9.6 (``valid_hostname`` and ``valid_ruser`` in ssh.c).
"""

from __future__ import annotations

import ipaddress
import re

from msgspec import Struct

from backends.util.wording import with_port

_HOST = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.:-]{0,254}\Z")
_ZONED = re.compile(r"[0-9A-Fa-f:.]{2,45}%[A-Za-z0-9_.-]{1,30}\Z")
_USER = re.compile(r"""[^\s\x00-\x1f\x7f'"`;&<>|(){}$\\:/-][^\s\x00-\x1f\x7f'"`;&<>|(){}$:/]{0,127}\Z""")
_HOP = re.compile(r"(?:ssh://)?(?:(?P<user>.+)@)?(?:\[(?P<v6>[^\]]+)\]|(?P<host>[^:\[\]]+))(?::(?P<port>\d{1,5}))?\Z")


def is_host(text: str) -> bool:
    """Returns whether ``text`` is a valid host name or IP address (IPv6 without brackets)."""
    if ":" in text:
        return is_address(text)
    return bool(_HOST.match(text))


def is_address(text: str) -> bool:
    """Returns whether ``text`` is an IP address; IPv6 may have a zone."""
    if "%" in text and not _ZONED.match(text):
        return False
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def is_user(text: str) -> bool:
    return bool(_USER.match(text))


def reachable_address(text: str) -> str:
    """Returns the host part of a node's reported address (``10.0.0.1``, ``10.0.0.1:2377``, ``[fd00::1]:2377``).

    Returns ``""`` if other machines cannot use the address: a manager may report ``0.0.0.0`` or ``127.0.0.1``.
    """
    host = text.strip()
    if host.startswith("["):
        host = host[1:].partition("]")[0]
    elif host.count(":") == 1:
        host = host.partition(":")[0]
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return ""
    mapped = getattr(address, "ipv4_mapped", None)
    if mapped is not None:
        address = mapped
    unroutable = address.is_unspecified or address.is_loopback or address.is_multicast
    return "" if unroutable or not is_address(host) else host


class LoginAddress(Struct, frozen=True):
    """The parts of ``[user@]host[:port]``. A missing user is ``""``, and a missing port is 0."""

    host: str
    user: str = ""
    port: int = 0


def parse_hop(text: str) -> LoginAddress:
    """Parses ``[user@]host[:port]`` as ``ssh -J`` does. Raises ``ValueError``."""
    match = _HOP.match(text.strip())
    if match is None:
        # An IPv6 address without brackets has no port.
        user, at, host = text.strip().rpartition("@")
        if is_address(host) and (not at or is_user(user)):
            return LoginAddress(host, user)
        raise ValueError(f"{text!r} is not [user@]host[:port]")
    parsed = LoginAddress(match["v6"] or match["host"], match["user"] or "", int(match["port"] or 0))
    if not is_host(parsed.host) or (parsed.user and not is_user(parsed.user)) or parsed.port > 65535:
        raise ValueError(f"{text!r} is not [user@]host[:port]")
    return parsed


def parse_hops(text: str) -> tuple[LoginAddress, ...]:
    """Parses a comma-separated list of jump hosts. ``none`` or an empty string means no jump hosts.

    Raises ``ValueError`` if a host is invalid.
    """
    if not text or text.lower() == "none":
        return ()
    return tuple(parse_hop(part) for part in text.split(","))


def format_address(host: str, port: int = 22, user: str = "") -> str:
    """Formats ``user@host:port``. Port 22 is omitted; with a port, an IPv6 address is in brackets."""
    name = with_port(host, port) if port != 22 else host
    return f"{user}@{name}" if user else name
