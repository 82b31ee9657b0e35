"""Output that is still on its way through the SSH connection of this terminal.

sshd takes 2 MB before a write blocks, which are minutes of a slow link. Linux tells anybody how much of a TCP
connection is not acknowledged yet (``sock_diag(7)``). The terminal itself is not asked: its answer could arrive after
the program has ended, or in a shell.
"""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Callable, Mapping

#: Bytes that may be on their way when another frame is sent: a second of 64 kbit/s.
MAX_BYTES = 8_000
_NETLINK_SOCK_DIAG, _BY_FAMILY, _TCP_INFO = 4, 20, 2
#: Offsets in the answer: ``idiag_wqueue``, and the first attribute; in ``tcp_info``: ``tcpi_bytes_acked``.
_WAITING_AT, _ATTRIBUTES_AT, _ARRIVED_AT = 76, 88, 120


def tcp_progress(connection: str) -> tuple[int, int]:
    """Returns the bytes that have arrived and those that wait, of a connection as ``SSH_CONNECTION`` names it; zeros
    where the kernel does not tell."""
    try:
        peer, peer_port, own, own_port = connection.split()
        family = socket.AF_INET6 if ":" in own else socket.AF_INET
        addresses = (socket.inet_pton(family, one) for one in (own, peer))
        request = struct.pack("=BBBxi", family, socket.IPPROTO_TCP, 1 << (_TCP_INFO - 1), -1)
        request += struct.pack("!HH16s16s4xq", int(own_port), int(peer_port), *addresses, -1)
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as kernel:
            kernel.send(struct.pack("=IHH8x", 16 + len(request), _BY_FAMILY, 1) + request)
            response = kernel.recv(4096, socket.MSG_DONTWAIT)
        at = _ATTRIBUTES_AT if struct.unpack_from("=H", response, 4)[0] == _BY_FAMILY else len(response)
        while (attribute := struct.unpack_from("=HH", response, at))[1] != _TCP_INFO:
            at += max(4, (attribute[0] + 3) & ~3)
        (arrived,) = struct.unpack_from("=Q", response[at + 4 : at + attribute[0]], _ARRIVED_AT)
        return arrived, struct.unpack_from("=I", response, _WAITING_AT)[0]
    except (AttributeError, OSError, ValueError, struct.error):
        return 0, 0


def ssh_connection(environ: Mapping[str, str], descriptor: int) -> str:
    """Returns the connection of a terminal that sshd made, else nothing: in tmux the variable may name an earlier
    connection, which hangs."""
    try:
        return environ.get("SSH_CONNECTION", "") if environ.get("SSH_TTY") == os.ttyname(descriptor) else ""
    except OSError:
        return ""


class Backlog:
    """Counts what is written. The kernel is asked only after ``MOST_BYTES`` bytes."""

    def __init__(self, progress: Callable[[], tuple[int, int]]) -> None:
        """``progress``: see :func:`tcp_progress`."""
        self._progress = progress
        self._undelivered = 0
        """Bytes that may still be on their way."""
        self._end = 0
        """End of them in the connection, while they are waited for. What another session on it sends later (a copy
        over the same ``ControlMaster``) is not waited for."""

    def add(self, size: int) -> None:
        self._undelivered += size

    def is_long(self) -> bool:
        """Tells whether the next frame should wait."""
        if self._undelivered > MAX_BYTES:
            arrived, waiting = self._progress()
            self._end = self._end or arrived + waiting
            if (left := min(waiting, self._end - arrived)) > MAX_BYTES:
                return True
            self._undelivered, self._end = max(0, left), 0
        return False
