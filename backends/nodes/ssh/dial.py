"""The transport layer for SSH: DNS lookup, TCP with kernel keepalives, or a ``ProxyCommand``."""

from __future__ import annotations

import asyncio
import contextlib
import os
import resource
import signal
import socket
import struct
from collections.abc import Sequence
from typing import Any

from backends.engine.pool import CallPool
from backends.util.errors import TimedOut, Unreachable

#: Maximum concurrent lookups: on a dead network, the resolver blocks a thread for many seconds.
_MAX_LOOKUPS = 16
#: Seconds before the next address is tried while the previous one has not responded (RFC 8305, section 5).
_STAGGER = 0.25
_SPARE_FILES = 32

#: Seconds until a dead connection is detected. TCP keepalives cost almost no CPU, whereas SSH keepalives on 300
#: connections would keep a core busy. TCP keepalives cover an idle connection, and ``TCP_USER_TIMEOUT`` covers one with
#: unacknowledged data (tcp(7)).
DEAD_LINK_TIMEOUT = 9.0
_PROBES = (
    ("TCP_KEEPIDLE", 3),
    ("TCP_KEEPINTVL", 3),
    ("TCP_KEEPCNT", 2),
    ("TCP_USER_TIMEOUT", int(DEAD_LINK_TIMEOUT * 1000)),
)

#: Offsets of ``tcpi_last_data_recv`` and ``tcpi_last_ack_recv`` in ``struct tcp_info`` (linux/tcp.h), in ms.
_LAST_RECEIVED = struct.Struct("=52xII")
#: Offset of ``tcpi_bytes_received`` in the same struct.
_RECEIVED = struct.Struct("=128xQ")

Address = tuple[int, int, int, str, Any]


class Lookups:
    """Resolves names on daemon threads, so that a hung lookup blocks neither the program nor its exit."""

    def __init__(self) -> None:
        self._pool = CallPool(_MAX_LOOKUPS)

    async def find(self, host: str, port: int, family: int, limit: float) -> Sequence[Address]:
        """Looks up the addresses of a host. Raises ``socket.gaierror``, or ``TimeoutError``."""

        def look_up(_left: float) -> Sequence[Address]:
            return socket.getaddrinfo(host, port, family, socket.SOCK_STREAM)

        try:
            return await self._pool.run(look_up, limit, f"the lookup of {host}")
        except TimedOut as error:
            raise TimeoutError("name") from error

    def close(self) -> None:
        """Stops the threads that run DNS lookups."""
        self._pool.close()


async def dial(addresses: Sequence[Address], limit: float) -> socket.socket:
    """Returns a socket connected to the first address that accepts a connection.

    If all addresses fail, raises the ``OSError`` of the last failure. Raises ``TimeoutError`` after ``limit`` seconds.
    """
    waiting = list(addresses)
    running: set[asyncio.Task[socket.socket]] = set()
    error: OSError = TimeoutError("connect")
    try:
        async with asyncio.timeout(limit):
            if len(waiting) == 1:
                return await _connect(waiting[0])
            while waiting or running:
                if waiting:
                    running.add(asyncio.create_task(_connect(waiting.pop(0))))
                done, running = await asyncio.wait(
                    running, timeout=_STAGGER if waiting else None, return_when=asyncio.FIRST_COMPLETED
                )
                winners = [task.result() for task in done if task.exception() is None]
                for spare in winners[1:]:
                    spare.close()
                if winners:
                    return winners[0]
                for task in done:
                    failed = task.exception()
                    error = failed if isinstance(failed, OSError) else error
    finally:
        for task in running:
            task.cancel()
        for result in await asyncio.gather(*running, return_exceptions=True):
            if isinstance(result, socket.socket):
                result.close()
    raise error


#: Socket factory; tests replace it to use another network namespace.
make_socket = socket.socket


async def _connect(address: Address) -> socket.socket:
    family, kind, protocol, _, sockaddr = address
    sock = make_socket(family, kind, protocol)
    try:
        sock.setblocking(False)
        await asyncio.get_running_loop().sock_connect(sock, sockaddr)
        enable_keepalive(sock)
    except BaseException:
        sock.close()
        raise
    return sock


def enable_keepalive(connection: socket.socket) -> bool:
    """Enables TCP keepalive. Returns whether the OS also supports ``TCP_USER_TIMEOUT``."""
    with contextlib.suppress(OSError):
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for option, value in _PROBES:
            if hasattr(socket, option):
                connection.setsockopt(socket.IPPROTO_TCP, getattr(socket, option), value)
    return has_user_timeout()


def require_spare_files() -> None:
    """Raises ``Unreachable`` if one more connection would leave too few file descriptors for shells and files."""
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    with socket.socket(socket.AF_UNIX) as probe:  # it gets the lowest free descriptor
        if limit != resource.RLIM_INFINITY and probe.fileno() >= limit - _SPARE_FILES:
            message = f"There are too many nodes for dnet-tui's limit of {limit:,} open files."
            raise Unreachable(message, hint="Raise the hard limit (ulimit -Hn), and start dnet-tui again.")


def has_user_timeout() -> bool:
    """Returns whether the OS has ``TCP_USER_TIMEOUT``, which detects a dead connection even with data in flight."""
    return hasattr(socket, "TCP_USER_TIMEOUT")


def seconds_since_received(connection: socket.socket) -> float:
    """Returns the seconds since any packet arrived on ``connection``, or 0 if the OS does not report it.

    The peer acknowledges a TCP keepalive every 3 s, so a long silence means that the connection is dead. Checking this
    value can detect a dead connection in half the time that the kernel needs.
    """
    return min(_tcp_info(connection, _LAST_RECEIVED)) / 1000.0


def bytes_received(connection: socket.socket) -> int:
    """Returns the bytes received on a connection; 0 if the OS does not report it."""
    return _tcp_info(connection, _RECEIVED)[0]


def _tcp_info(connection: socket.socket, fields: struct.Struct) -> tuple[int, ...]:
    if hasattr(socket, "TCP_INFO"):
        with contextlib.suppress(OSError, struct.error):
            return fields.unpack(connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, fields.size))
    return (0,)


_MAX_STDERR_BYTES = 2048


class Proxy:
    """Runs an SSH ``ProxyCommand`` as a subprocess.

    asyncssh can run a ``ProxyCommand`` itself, but it mistakes the command's stderr for data from the SSH server.
    """

    def __init__(self, command: str) -> None:
        self._command = command
        self._process: asyncio.subprocess.Process | None = None
        self._stderr_task: asyncio.Task[None] | None = None
        self.last_stderr = ""
        """Last line of the subprocess's stderr."""

    async def start(self) -> socket.socket:
        """Starts the SSH ``ProxyCommand`` and returns a socket connected to its stdin and stdout.

        Raises ``OSError``.
        """
        ours, theirs = socket.socketpair()
        try:
            ours.setblocking(False)
            self._process = await asyncio.create_subprocess_exec(
                "/bin/sh",
                "-c",
                f"exec {self._command}",
                stdin=theirs.fileno(),
                stdout=theirs.fileno(),
                stderr=asyncio.subprocess.PIPE,
                start_new_session=True,
            )
        except BaseException:
            ours.close()
            raise
        finally:
            theirs.close()
        self._stderr_task = asyncio.create_task(
            self._read_stderr(self._process), name=f"proxy command {self._process.pid}"
        )
        return ours

    def end(self) -> None:
        """Sends SIGTERM to the ``ProxyCommand``'s process group, without waiting."""
        process = self._process
        if process is not None and process.returncode is None:
            with contextlib.suppress(OSError):
                os.killpg(process.pid, signal.SIGTERM)

    async def finish(self) -> None:
        """Terminates the ``ProxyCommand`` process and waits for it to exit."""
        if self._stderr_task is None or self._process is None:
            return
        self.end()
        done, _ = await asyncio.wait([self._stderr_task], timeout=1.0)
        if not done:
            with contextlib.suppress(OSError):
                os.killpg(self._process.pid, signal.SIGKILL)
            await self._stderr_task

    async def wait_for_stderr(self) -> None:
        """Waits briefly for the last stderr output of a ``ProxyCommand`` that is exiting."""
        if self._stderr_task is not None:
            await asyncio.wait([self._stderr_task], timeout=0.5)

    async def _read_stderr(self, process: asyncio.subprocess.Process) -> None:
        assert process.stderr is not None
        tail = b""
        while data := await process.stderr.read(_MAX_STDERR_BYTES):
            tail = (tail + data)[-_MAX_STDERR_BYTES:]
            lines = tail.decode("utf-8", "replace").strip().splitlines()
            self.last_stderr = lines[-1].strip() if lines else ""
        await process.wait()
