"""Runs login shells and commands on a remote machine, with or without a terminal.

Input and output are raw bytes. By default asyncssh decodes UTF-8, and one invalid byte then closes the whole
connection.

The local terminal's file descriptors are never passed to asyncssh, because it would leave them in non-blocking mode.
"""

from __future__ import annotations

import asyncio
import contextlib
import signal
from typing import Any

from backends.model.access.target import SshTarget
from backends.model.api import Completed, StreamUse
from backends.nodes.ssh import problems
from backends.nodes.ssh.channels import BufferedChannel, ChannelSession, open_session
from backends.nodes.ssh.pool import SshLink, SshPool
from backends.util.errors import BackendError, Disconnected, TimedOut, Unreachable

#: Maximum bytes kept of stdout and of stderr. Further output is only counted.
DEFAULT_CAP = 256 * 1024


class Collector(ChannelSession):
    """Buffers a remote command's stdout and stderr. Each keeps at most ``cap`` bytes, and the rest is discarded."""

    def __init__(self, cap: int = DEFAULT_CAP, until: bytes | None = None) -> None:
        """If ``until`` is given, collection ends as soon as stdout contains it."""
        self._cap, self._until = cap, until
        self._streams = (bytearray(), bytearray())
        self.skipped = 0
        self.status: int | None = None
        self.done: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    @property
    def stdout(self) -> bytes:
        return bytes(self._streams[0])

    @property
    def stderr(self) -> bytes:
        return bytes(self._streams[1])

    def data_received(self, data: bytes, datatype: int | None) -> None:
        """Stores a chunk of the command's output. ``datatype`` is ``None`` for stdout; anything else means stderr."""
        stream = self._streams[0 if datatype is None else 1]
        room = self._cap - len(stream)
        stream += data[:room]
        self.skipped += max(0, len(data) - room)
        if self._until is not None and datatype is None and self._until in stream:
            self._finish(None)

    def exit_status_received(self, status: int) -> None:
        self.status = status

    def exit_signal_received(self, signal: str, core_dumped: bool, msg: str, lang: str) -> None:
        self.status = -1

    def connection_lost(self, exc: Exception | None) -> None:
        super().connection_lost(exc)
        self._finish(exc)

    def _finish(self, error: Exception | None) -> None:
        if not self.done.done():
            if error is None:
                self.done.set_result(None)
            else:
                self.done.set_exception(error)
                self.done.exception()  # mark as retrieved: there may be no waiter left


async def run(
    link: SshLink, command: str, *, stdin: bytes = b"", limit: float = 30.0, cap: int = DEFAULT_CAP
) -> Completed:
    """Runs ``command`` in the remote login shell.

    Raises ``TimedOut`` after ``limit`` seconds, and ``BackendError`` if the SSH connection fails. A non-zero exit code
    is not an error.
    """
    collector = Collector(cap)
    await run_collecting(link, command, collector, stdin=stdin, limit=limit, end_input=True)
    if collector.status is None:
        raise Disconnected(f"The connection to {link.target.host} closed before the command finished.")
    return Completed(collector.status, collector.stdout, collector.stderr, collector.skipped)


async def run_collecting(
    link: SshLink, command: str, collector: Collector, *, stdin: bytes, limit: float, end_input: bool
) -> None:
    """Runs a remote ``command``, passing its output to ``collector``. Closes the channel once the collector is done."""
    import asyncssh

    try:
        channel = await open_session(link, collector, command)
    except asyncssh.ChannelOpenError as error:
        raise Unreachable(
            f"{link.target.host} does not allow {link.target.user} to run commands.",
            hint="Its sshd_config may forbid it (ForceCommand, MaxSessions 0, a restricted key).",
            original=str(error),
        ) from error
    try:
        async with asyncio.timeout(limit):
            with contextlib.suppress(OSError):  # it may have ended already, without reading
                if stdin:
                    channel.write(stdin)
                if end_input:
                    channel.write_eof()
            await collector.done
    except TimeoutError as error:
        raise TimedOut(f"{link.target.host} did not finish within {limit:g} s: {command}.") from error
    except BackendError:
        raise
    except (OSError, asyncssh.Error) as error:
        raise problems.lost(link.target, error) from error
    finally:
        channel.close()


class SshShell(BufferedChannel):
    """``ExecSession`` for a shell or command that runs on a remote machine over SSH."""

    def __init__(self, link: SshLink, command: tuple[str, ...], stack: contextlib.AsyncExitStack) -> None:
        self._link, self.command, self._stack = link, command, stack
        super().__init__()
        self._ended = asyncio.Event()
        self._code: int | None = None
        self._error: Exception | None = None

    async def write(self, data: bytes) -> None:
        """Sends input with back pressure. Raises ``Disconnected`` once the shell no longer accepts input."""
        try:
            await super().write(data)
        except OSError as error:
            raise Disconnected("The shell has exited and accepts no more input.", original=str(error)) from error

    async def resize(self, columns: int, rows: int) -> None:
        if self._channel is not None and columns > 0 and rows > 0:
            with contextlib.suppress(OSError):
                self._channel.change_terminal_size(columns, rows)

    async def wait(self) -> int:
        """Waits for the remote command to end, and returns its exit code.

        If a signal killed it, the code is 128 plus the signal number. Raises ``Disconnected`` if the connection was
        lost first.
        """
        await self._ended.wait()
        if self._code is None:
            raise problems.lost(self._link.target, self._error)
        return self._code

    async def close(self) -> None:
        """Closes the channel, which sends the shell SIGHUP, and releases the connection."""
        if self._channel is not None:
            self._channel.close()
        await self._stack.aclose()

    async def start(self, columns: int, rows: int, term: str) -> None:
        """Starts the remote shell or command on a new SSH channel. Raises ``BackendError``.

        ``term`` is the terminal type, such as ``xterm``. If it is empty, no terminal is allocated.
        """
        import asyncssh

        options: dict[str, Any] = {"request_pty": False}
        if term:
            options = {"term_type": term, "term_size": (columns, rows)}
        try:
            command = self.command[0] if self.command else None
            await open_session(self._link, self, command, StreamUse.LONG, **options)
        except asyncssh.ChannelOpenError as error:
            target = self._link.target
            raise Unreachable(
                f"{target.host} does not allow {target.user} to open a {'terminal' if term else 'session'}.",
                hint="Its sshd_config may forbid it (PermitTTY, ForceCommand, MaxSessions 0).",
                original=str(error),
            ) from error

    # -- called by asyncssh -----------------------------------------------------------------------------

    def exit_status_received(self, status: int) -> None:
        self._code = status

    def exit_signal_received(self, name: str, core_dumped: bool, msg: str, lang: str) -> None:
        number = getattr(signal, f"SIG{name}", None)
        self._code = 128 + int(number) if number is not None else 255

    def connection_lost(self, exc: Exception | None) -> None:
        self._error = exc or self._link.abort_reason
        self._ended.set()
        super().connection_lost(exc)


async def open_shell(
    pool: SshPool,
    target: SshTarget,
    *,
    command: str = "",
    size: tuple[int, int] = (80, 24),
    term: str = "xterm-256color",
) -> SshShell:
    """Opens a login shell on an SSH host, or runs ``command`` there. Raises ``BackendError`` on failure.

    The shell uses the same SSH connection as the requests to that host's Docker engine. ``size`` is the terminal's
    (columns, rows). If ``term`` is empty, no terminal is allocated.
    """
    async with contextlib.AsyncExitStack() as stack:
        link = await stack.enter_async_context(pool.lease(target))
        await link.connect()
        shell = SshShell(link, (command,) if command else (), stack.pop_all())
    try:
        await shell.start(*size, term)
    except BaseException:
        await shell.close()
        raise
    return shell


async def run_on(pool: SshPool, target: SshTarget, command: str, *, limit: float = 30.0) -> Completed:
    """Runs one command on a machine to completion. Raises ``BackendError``; a non-zero exit is not an error."""
    async with pool.lease(target) as link:
        await link.connect()
        return await run(link, command, limit=limit)
