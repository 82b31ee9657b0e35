"""Reads the kernel's files in ``/proc`` and ``/sys``."""

import os
import re

PROC = "/proc"
#: Bytes that are read of a file; a container can make its socket tables any size.
MAX_BYTES = 16 << 20
_ENDPOINT = "([0-9A-F]{8}(?:[0-9A-F]{24})?:[0-9A-F]{4})"
_SOCKET = re.compile(r"^ *\d+: %s %s ([0-9A-F]{2}) (.*)\n" % (_ENDPOINT, _ENDPOINT), re.MULTILINE)


def content(path: str, folder: "int | None" = None, limit: int = MAX_BYTES) -> bytes:
    """Returns the contents of a ``/proc`` or ``/sys`` file, up to about ``limit`` bytes; empty if it is unreadable."""
    try:
        file = os.open(path, os.O_RDONLY, dir_fd=folder)
    except OSError:
        return b""
    try:
        parts = [os.read(file, 65536)]
        # The kernel fills a page with whole lines, so a shorter read is the end. Another read would walk through all
        # sockets of the machine again.
        size = len(parts[0])
        while len(parts[-1]) > 3500 and size <= limit:
            parts.append(os.read(file, 65536))
            size += len(parts[-1])
        return b"".join(parts)
    except OSError:
        return b""
    finally:
        os.close(file)


def status(pid: str) -> "list[bytes]":
    """Returns the fields of ``/proc/PID/stat`` that follow the process name, starting with the state.

    The list is empty if the process has exited.
    """
    return content(PROC + "/" + pid + "/stat").rpartition(b")")[2].split()


def network_counters(names: "tuple[str, ...]") -> "dict[str, int]":
    """Returns the kernel's network counters with the given names, for the current network namespace.

    If several protocols have a counter of the same name, such as ``InCsumErrors``, their values are added up.
    """
    snmp, netstat, xfrm = (
        content(PROC + "/thread-self/net/" + one).decode() for one in ("snmp", "netstat", "xfrm_stat")
    )
    lines, counters = (snmp + netstat).splitlines(), {}  # type: list[str], dict[str, int]
    pairs = [pair for head, values in zip(lines[::2], lines[1::2]) for pair in zip(head.split(), values.split())]
    for name, value in pairs + re.findall(r"(\w+)\s+(\d+)", xfrm):
        if name in names:
            counters[name] = counters.get(name, 0) + int(value)
    return counters


def socket_rows(text: str) -> "list[tuple[str, str, str, str]]":
    """Splits tables such as ``/proc/net/tcp`` into (local address, remote address, state, remaining columns).

    The fields stay in the kernel's hexadecimal notation. Headers, and malformed or incomplete lines, are skipped.
    """
    return _SOCKET.findall(text)
