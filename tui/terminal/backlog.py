"""Measures how much of this program's output is still in transit to the user over SSH.

The measure is the number of unacknowledged bytes on the TCP connection. Linux lets any user read that number
(``sock_diag(7)``).

Two simpler methods do not work. Blocking writes come too late to reveal a slow connection, because sshd buffers 2 MB,
which can be minutes of output. Timing the terminal's reply to an escape sequence is unsafe, because the reply could
arrive after the program has exited, or end up as input to a shell.
"""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Callable, Mapping

#: Maximum bytes in flight when another frame is sent: one second at 64 kbit/s.
MAX_BYTES = 8_000
_NETLINK_SOCK_DIAG, _BY_FAMILY, _TCP_INFO = 4, 20, 2
#: Offsets of ``idiag_wqueue`` and the first attribute in the response, and of ``tcpi_bytes_acked`` in ``tcp_info``.
_WAITING_AT, _ATTRIBUTES_AT, _ARRIVED_AT = 76, 88, 120


def tcp_progress(connection: str) -> tuple[int, int]:
    """Returns (bytes acknowledged by the peer, bytes still in the send queue) for a TCP connection.

    ``connection`` has the format of ``$SSH_CONNECTION``. Returns zeros if the kernel does not report these numbers.
    """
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
    except AttributeError, OSError, ValueError, struct.error:
        return 0, 0


def ssh_connection(environ: Mapping[str, str], descriptor: int) -> str:
    """Returns ``$SSH_CONNECTION`` if sshd created this terminal, otherwise an empty string.

    The variable alone is unreliable: inside tmux, it may describe an earlier SSH connection that has stalled.
    """
    try:
        return environ.get("SSH_CONNECTION", "") if environ.get("SSH_TTY") == os.ttyname(descriptor) else ""
    except OSError:
        return ""


class Backlog:
    """Estimates how much terminal output has not yet reached the user's SSH client.

    It counts the bytes written. Only when that count exceeds ``MAX_BYTES`` does it ask the kernel how many are still in
    the TCP send queue.
    """

    def __init__(self, progress: Callable[[], tuple[int, int]]) -> None:
        """``progress`` is a function that returns (bytes delivered, bytes queued) for the SSH connection."""
        self._progress = progress
        self._undelivered = 0
        """Bytes that may still be in flight."""
        self._end = 0
        """The TCP stream offset at which our undelivered output ends; set while waiting for its delivery.

        Data after this offset, such as a file copy sharing the same ``ControlMaster`` connection, is ignored.
        """

    def add(self, size: int) -> None:
        self._undelivered += size

    def is_long(self) -> bool:
        """Returns whether the next screen update should wait, because much output has yet to reach the SSH client."""
        if self._undelivered > MAX_BYTES:
            arrived, waiting = self._progress()
            self._end = self._end or arrived + waiting
            if (left := min(waiting, self._end - arrived)) > MAX_BYTES:
                return True
            self._undelivered, self._end = max(0, left), 0
        return False
