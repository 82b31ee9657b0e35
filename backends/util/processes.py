"""Names this process and its user, so that another process can tell who started it and whether it has ended."""

from __future__ import annotations

import getpass
import os
import socket
from pathlib import Path


def _process_table() -> str:
    """Identifies this boot and PID namespace; empty if ``/proc`` cannot be read."""
    try:
        return f"{Path('/proc/sys/kernel/random/boot_id').read_text().strip()}/{os.stat('/proc/self/ns/pid').st_ino}"
    except OSError:
        return ""


def own_process() -> str:
    return f"{_process_table()} {os.getpid()}"


def is_alive(process: str) -> bool | None:
    """Returns ``None`` for a process of another machine, boot or PID namespace."""
    table, _, pid = process.partition(" ")
    if not table or table != _process_table() or not pid.isdecimal() or not 0 < int(pid) < 1 << 31:
        return None
    try:
        os.kill(int(pid), 0)
        # A killed process stays a zombie until its parent has reaped it.
        return Path(f"/proc/{pid}/stat").read_bytes().rpartition(b") ")[2][:1] != b"Z"
    except OSError as error:
        return not isinstance(error, ProcessLookupError)


def operator() -> str:
    """Returns ``NAME@HOST`` of the person who runs dnet-tui."""
    try:
        user = os.environ.get("SUDO_USER") or getpass.getuser()
    except KeyError, OSError:
        user = f"uid {os.getuid()}"
    return f"{user}@{socket.gethostname()}"
