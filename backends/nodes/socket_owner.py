"""Identifies the user at the other end of a local TCP connection. Linux only."""

from __future__ import annotations

import contextlib
import os
import pwd
import socket
import struct
import sys
from ipaddress import ip_address

from backends.on_node.procfs import socket_rows
from backends.on_node.tables import parse_address, parse_endpoint

SUPPORTED = sys.platform == "linux"

#: A socket address as returned by ``getpeername``: host and port, followed by further fields for IPv6.
Address = tuple[str, int]

# From linux/netlink.h and linux/sock_diag.h.
_NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST = 4, 20, 1
_ANY = 0xFFFFFFFF


def allowed_users() -> frozenset[int]:
    """Returns the IDs of the users who may, by default, connect to a port that dnet-tui forwards on localhost.

    These are the current user and, under sudo, the user who ran sudo.
    """
    invoker = os.environ.get("SUDO_UID", "") if os.geteuid() == 0 else ""
    return frozenset({os.geteuid(), *([int(invoker)] if invoker.isascii() and invoker.isdigit() else [])})


def user_name(uid: int) -> str:
    """Returns the login name for ``uid``, or a label such as ``uid 1234`` if there is no such account."""
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return f"uid {uid}"


def peer_user(peer: Address, local: Address) -> int | None:
    """Returns the UID of the local user who opened the TCP connection from ``peer`` to ``local``.

    Returns ``None`` if the client is on another machine or has already closed its socket. (The kernel reports UID 0 for
    a closed socket.)
    """
    uid, inode = _from_netlink(peer, local) or _from_proc(peer, local) or (0, 0)
    return uid if inode else None


def _from_netlink(peer: Address, local: Address) -> tuple[int, int] | None:
    """Returns (owner's UID, inode) of the TCP socket that is connected from ``peer`` to ``local``.

    Asks the kernel over netlink, which avoids scanning all sockets in ``/proc``. Returns ``None`` if there is no such
    socket, or if the kernel lacks the ``tcp_diag`` module.
    """
    source, target = (ip_address(host).packed for host in (peer[0], local[0]))
    family = socket.AF_INET if len(source) == 4 else socket.AF_INET6
    ports = struct.pack("!HH", peer[1], local[1])
    # struct inet_diag_req_v2: in any state, on any interface, without a cookie.
    request = struct.pack("=BBxxI4s16s16sIII", family, socket.IPPROTO_TCP, _ANY, ports, source, target, 0, _ANY, _ANY)
    header = struct.pack("=IHHII", 16 + len(request), _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST, 0, 0)
    with (
        contextlib.suppress(OSError, struct.error),
        socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as kernel,
    ):
        kernel.send(header + request)
        # The header, and struct inet_diag_msg.
        kind, socket_ports, uid, inode = struct.unpack_from("=4xH10x4x4s56xII", kernel.recv(8192, socket.MSG_DONTWAIT))
        # Without such a connection the kernel returns a listener on that port, if there is one.
        if kind == _SOCK_DIAG_BY_FAMILY and socket_ports == ports:
            return uid, inode
    return None


def _from_proc(peer: Address, local: Address) -> tuple[int, int] | None:
    """Returns (owner's UID, inode) of the TCP socket that is connected from ``peer`` to ``local``.

    Scans the socket tables in ``/proc``. Returns ``None`` if there is no such socket.
    """
    wanted = [(parse_address(ip_address(end[0]).packed.hex(), "big"), end[1]) for end in (peer, local)]
    port = f":{peer[1]:04X}"
    for table in ("tcp", "tcp6"):
        with contextlib.suppress(OSError), open(f"/proc/self/net/{table}", encoding="ascii") as file:
            for source, target, _, rest in socket_rows(file.read()):
                if source.endswith(port) and [parse_endpoint(source), parse_endpoint(target)] == wanted:
                    return int(rest.split()[3]), int(rest.split()[5])
    return None
