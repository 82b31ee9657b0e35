"""Runs commands and login shells on the local machine.

If dnet-tui itself runs in a container, they run on that container's host.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import os
import pty
import pwd
import shlex
import signal
import struct
import sys
import termios
from asyncio import subprocess

from backends.engine.pipes import PlainPipe
from backends.model import EngineInfo
from backends.model.api import Completed, TcpPipe
from backends.util import folders, own_container
from backends.util.errors import Disconnected, TimedOut, Unreachable
from backends.util.own_container import HostResource

#: Bytes kept per stream; the rest is only counted.
_MAX_OUTPUT = 256 * 1024
#: TCP connect timeout in seconds.
_CONNECT_TIMEOUT = 3.0


async def _start(command: str, *, stdin: int, stderr: int) -> subprocess.Process:
    args = own_container.host_command(command) if own_container.inside() else ["sh", "-c", command]
    # dnet-tui's node scripts fall back to our own interpreter if this machine has no Python. If we run in a container,
    # the host cannot use that interpreter.
    environ = {**os.environ, "DNET_TUI_PYTHON": "" if own_container.inside() else sys.executable}
    try:
        return await asyncio.create_subprocess_exec(
            *args, stdin=stdin, stdout=subprocess.PIPE, stderr=stderr, env=environ, start_new_session=True
        )
    except OSError as error:
        raise Unreachable(f"sh cannot be started here: {error.strerror}.", original=str(error)) from error


async def _kill(process: subprocess.Process) -> None:
    """Kills a process and its process group, then waits for the process to exit.

    No signal is sent if the process has already exited.
    """
    if process.returncode is None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
    await process.wait()


async def run_local(command: str, limit: float) -> Completed:
    """Runs ``command`` with ``sh`` as the current user. Raises ``TimedOut`` after ``limit`` seconds."""
    process = await _start(command, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)
    assert process.stdout is not None
    assert process.stderr is not None
    try:
        async with asyncio.timeout(limit):
            (out, lost_out), (err, lost_err) = await asyncio.gather(_read(process.stdout), _read(process.stderr))
            status = await process.wait()
    except TimeoutError as error:
        raise TimedOut(f"Local command timed out after {limit:g} s: {command}.") from error
    finally:
        await _kill(process)
    return Completed(status if status >= 0 else -1, out, err, lost_out + lost_err)


async def _read(stream: asyncio.StreamReader) -> tuple[bytes, int]:
    output, lost = bytearray(), 0
    while data := await stream.read(65536):
        remaining = _MAX_OUTPUT - len(output)
        output += data[:remaining]
        lost += max(0, len(data) - remaining)
    return bytes(output), lost


async def connect_local(host: str, port: int) -> TcpPipe:
    """Opens a TCP connection from this machine. Raises ``Unreachable``."""
    try:
        async with asyncio.timeout(_CONNECT_TIMEOUT):
            return PlainPipe(*await asyncio.open_connection(host, port))
    except OSError as error:
        raise Unreachable(f"{host}:{port} is unreachable: {error.strerror or 'no response'}.") from error


async def start_local(command: str) -> LocalSession:
    """Starts ``command`` with ``sh``, without a terminal. Its stderr is discarded."""
    return LocalSession(await _start(command, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL), command)


class LocalSession:
    """``ExecSession`` for a local process that is connected through pipes, without a terminal."""

    def __init__(self, process: subprocess.Process, command: str) -> None:
        self._process = process
        self.command = (command,)

    async def read(self) -> bytes:
        assert self._process.stdout is not None
        return await self._process.stdout.read(65536)

    async def write(self, data: bytes) -> None:
        """Sends input. Raises ``Disconnected`` once the command has ended."""
        assert self._process.stdin is not None
        try:
            self._process.stdin.write(data)
            await self._process.stdin.drain()
        except OSError as error:
            raise Disconnected("The command has exited and accepts no more input.", original=str(error)) from error

    async def write_eof(self) -> None:
        assert self._process.stdin is not None
        self._process.stdin.close()

    async def resize(self, columns: int, rows: int) -> None:
        """Does nothing, since the session has no terminal."""

    async def wait(self) -> int:
        return await self._process.wait()

    async def close(self) -> None:
        await _kill(self._process)


def why_not_local(
    endpoint: str, engine: EngineInfo | None, host: str, needs: HostResource = HostResource.PROCESSES
) -> str:
    """Returns why dnet-tui cannot treat the Docker engine as running on this machine, or ``""`` if it can.

    ``host`` is this machine's host name. It must match the engine's host name, because even a unix socket may be
    forwarded from another machine by ``ssh -L``.

    ``needs`` matters only if dnet-tui runs in a container. It is the host resource that the container must have access
    to.
    """
    if not endpoint.startswith("unix:"):
        return "reached through the Docker TCP API, not over SSH"
    if lacking := own_container.missing(needs):
        return lacking
    name = engine.name if engine is not None else ""
    if name and host and name.partition(".")[0] != host.partition(".")[0]:
        return f"its socket is on {host}, but the engine runs elsewhere"
    return ""


#: Seconds that a shell gets to exit after its terminal is closed.
_GRACE = 1.0
_READ_SIZE = 65536


def login_shell() -> str:
    try:
        passwd_shell = pwd.getpwuid(os.getuid()).pw_shell
    except KeyError:
        passwd_shell = ""
    candidates = (path for path in (os.environ.get("SHELL", ""), passwd_shell) if path and os.access(path, os.X_OK))
    return next(candidates, "/bin/sh")


def _login(command: str) -> tuple[str, list[str]]:
    """Returns (program, argv) for starting the user's login shell.

    If ``command`` is not empty, the shell runs it. If dnet-tui runs in a container, the shell starts on the host.
    """
    if own_container.inside():
        find = 'SHELL=$(getent passwd "$(id -u)" | cut -d: -f7); [ -x "$SHELL" ] || SHELL=/bin/sh; export SHELL'
        find += "; locale -a 2>/dev/null | grep -qi '^c.utf' || unset LANG"  # our image sets LANG=C.UTF-8
        args = own_container.host_command(f'{find}; exec "$SHELL" {shlex.join(["-c", command]) if command else "-l"}')
        return args[0], args
    shell = login_shell()
    # A leading dash in argv[0] marks a login shell (login(1)).
    name = f"-{os.path.basename(shell)}"
    return shell, [name, "-c", command] if command else [name]


def _home() -> str:
    home = folders.home()
    return home if os.path.isdir(home) else "/"


class LocalShell:
    """A shell that runs on this machine in a pseudo-terminal. Implements the ``ExecSession`` protocol."""

    def __init__(self, master: int, process: subprocess.Process, command: tuple[str, ...]) -> None:
        self._master, self._process, self.command = master, process, command
        self._readable, self._writable = asyncio.Event(), asyncio.Event()
        self._closed = False
        asyncio.get_running_loop().add_reader(master, self._readable.set)

    async def read(self) -> bytes:
        while not self._closed:
            try:
                return os.read(self._master, _READ_SIZE)
            except BlockingIOError:
                self._readable.clear()
                await self._readable.wait()
            except OSError:
                return b""  # EIO: no process has the other end open any more
        return b""

    async def write(self, data: bytes) -> None:
        """Sends input; waits while the shell is not reading. Raises ``Disconnected`` once it has exited."""
        view, loop = memoryview(data), asyncio.get_running_loop()
        while view:
            if self._closed:
                raise Disconnected("The shell has exited and accepts no more input.")
            try:
                view = view[os.write(self._master, view) :]
            except BlockingIOError:
                self._writable.clear()
                loop.add_writer(self._master, self._writable.set)
                try:
                    await self._writable.wait()
                finally:
                    loop.remove_writer(self._master)
            except OSError as error:
                raise Disconnected("The shell has exited and accepts no more input.", original=str(error)) from error

    async def write_eof(self) -> None:
        """Sends the terminal's end-of-input character."""
        await self.write(b"\x04")

    async def resize(self, columns: int, rows: int) -> None:
        if not self._closed and columns > 0 and rows > 0:
            with contextlib.suppress(OSError):
                fcntl.ioctl(self._master, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    async def wait(self) -> int:
        """Waits for the shell to exit. Returns its exit code, or 128 plus the number of the signal that killed it."""
        code = await self._process.wait()
        return code if code >= 0 else 128 - code

    async def close(self) -> None:
        """Closes the terminal, which sends the shell SIGHUP, and kills processes that ignore it."""
        if self._closed:
            return
        self._closed = True
        loop = asyncio.get_running_loop()
        loop.remove_reader(self._master)
        loop.remove_writer(self._master)
        self._readable.set()
        self._writable.set()
        os.close(self._master)
        try:
            async with asyncio.timeout(_GRACE):
                await self._process.wait()
        except TimeoutError:
            await _kill(self._process)


async def open_local_shell(command: str, *, size: tuple[int, int] = (80, 24)) -> LocalShell:
    """Starts the current user's login shell on a terminal of ``size`` (columns, rows), running ``command`` if given.

    Raises ``Unreachable`` if the shell cannot be started.
    """
    shell, arguments = _login(command)
    master, slave = pty.openpty()
    try:
        fcntl.ioctl(master, termios.TIOCSWINSZ, struct.pack("HHHH", size[1], size[0], 0, 0))
        os.set_blocking(master, False)
        process = await asyncio.create_subprocess_exec(
            *arguments,
            executable=shell,
            stdin=slave,
            stdout=slave,
            stderr=slave,
            cwd=_home(),
            env={**os.environ, "TERM": "xterm-256color"},
            start_new_session=True,
            preexec_fn=_take_terminal,
        )
    except OSError as error:
        os.close(master)
        raise Unreachable(f"{shell} cannot be started here: {error.strerror}.", original=str(error)) from error
    finally:
        os.close(slave)
    return LocalShell(master, process, (command,) if command else ())


def _take_terminal() -> None:
    """Makes stdin the child process's controlling terminal and resets ignored signals, as a login does.

    Without this, ctrl+c and job control would not work.
    """
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGTSTP, signal.SIGTTOU):
        signal.signal(number, signal.SIG_DFL)
    fcntl.ioctl(0, termios.TIOCSCTTY, 0)
