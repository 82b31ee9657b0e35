"""Commands in a container: bytes both ways, window size, exit code.

``POST /exec/ID/start`` is sent on a connection of our own with ``Upgrade: tcp``, and output in the same segment as the
answer's header is kept: through the SDK those first bytes are lost now and then, since they stay in a buffer below it.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Protocol

import msgspec

from backends.api import ExecRequest, Json
from backends.engine.chunks import STDOUT, Chunked, Frames
from backends.engine.paths import segment
from backends.engine.request_defaults import RequestDefaults
from backends.engine.responses import error_message, parse_head, status_error
from backends.errors import ApiError, BackendError, Disconnected, NotFound, TimedOut

#: Bytes to read at once; twice as much is buffered before the other side has to wait.
CHUNK = 256 * 1024


async def hijack(
    socket_path: str, defaults: RequestDefaults, path: str, body: bytes, limit: float
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Sends the request and returns the bare connection once the engine has agreed. Output right after the header stays
    in the reader."""
    headers = {"Content-Type": "application/json", "Connection": "Upgrade", "Upgrade": "tcp"}
    try:
        async with asyncio.timeout(limit):
            reader, writer = await asyncio.open_unix_connection(socket_path, limit=CHUNK)
            try:
                writer.write(defaults.request("POST", path, headers, body))
                await writer.drain()
                status, headers = parse_head(await reader.readuntil(b"\r\n\r\n"))
                if status in (101, 200):
                    return reader, writer
                text = await _error_body(reader, headers)
            except BaseException:
                writer.close()
                raise
            writer.close()
    except TimeoutError as error:
        raise TimedOut(f"The engine did not start the command within {limit:.3g} s.") from error
    except (OSError, asyncio.IncompleteReadError, asyncio.LimitOverrunError, ValueError) as error:
        raise Disconnected("The engine closed the connection instead of starting the command.") from error
    raise status_error(status, error_message(text))


async def _error_body(reader: asyncio.StreamReader, headers: dict[str, str]) -> bytes:
    length = headers.get("content-length", "")
    if length.isdigit():
        return await reader.readexactly(min(int(length), CHUNK))
    if headers.get("transfer-encoding", "").lower() != "chunked":
        return await reader.read(CHUNK)
    chunks, body = Chunked(), b""
    while not chunks.ended and len(body) < CHUNK and (data := await reader.read(CHUNK)):
        body += chunks.feed(data)
    return body


#: Shells in the order in which they are tried.
SHELLS = ("bash", "ash", "sh")
#: Script for ``sh`` that names the first of them in a line, and becomes it.
_EXEC_SHELL_SCRIPT = f"for _shell in {' '.join(SHELLS)}; do command -v $_shell && exec $_shell; done"
#: Variables that any ``sh`` passes on as they are: dash drops names like ``node.role``, bash its prompts.
_PRESERVED_ENV = re.compile(r"(?!PS\d=|IFS=|BASH|SHELLOPTS=)[A-Za-z_]\w*=", re.ASCII)
#: Detach sequence that nobody types (NUL). The engine holds back the first key of the sequence until the next one
#: comes; its default begins with ctrl-p, the shell's key for the last command.
_DETACH_KEYS = "ctrl-@,ctrl-],ctrl-@,ctrl-]"
_START_LIMIT = 15.0
_PROBE_LIMIT = 10.0
_PROBE_TIMED_OUT = "The container did not answer while a shell was looked for."
#: Seconds after the end of its output in which a command normally ends too: its pipes are open as long as it runs.
_EXIT_TIMEOUT = 5.0
#: Seconds between attempts to size the terminal of a command that is just starting.
_RESIZE_DELAYS = (0.02, 0.05, 0.1, 0.2, 0.4)
#: Seconds that a shell has after ctrl-c and after each ctrl-d: it drops input typed before its prompt is back.
_KEY_DELAYS = (0.15, 0.2, 0.3, 0.5)


class NoShell(BackendError):
    """Error of a container without any of the shells tried."""


class ContainerGone(BackendError):
    """Error of a container that stopped or was removed while the command ran; the exit code is unknown."""


class Caller(Protocol):
    """Part of an engine that this module uses; ``SdkEngine`` implements it."""

    @property
    def socket_path(self) -> str:
        """Private unix socket that reaches the engine."""

    @property
    def api_version(self) -> str:
        """Negotiated API version."""

    @property
    def defaults(self) -> RequestDefaults:
        """Prefix and headers of all requests."""

    async def call(self, method: str, path: str, *, body: Json = None, timeout: float | None = None) -> Json:
        """Sends one request."""


class HijackedExec:
    """Implements ``backends.api.ExecSession``."""

    def __init__(
        self,
        engine: Caller,
        exec_id: str,
        command: tuple[str, ...],
        tty: bool,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
    ) -> None:
        self._engine, self._id, self._command, self._tty = engine, exec_id, command, tty
        self._reader, self._writer = reader, writer
        self._frames = None if tty else Frames()
        self._pieces: deque[tuple[str, bytes]] = deque()
        self._ended = asyncio.Event()
        self._code: int | None = None
        self._closed = False
        self._listeners: list[Callable[[], Awaitable[None] | None]] = []

    @property
    def command(self) -> tuple[str, ...]:
        return self._command

    @property
    def exec_id(self) -> str:
        """ID of the exec instance."""
        return self._id

    def on_close(self, listener: Callable[[], Awaitable[None] | None]) -> None:
        self._listeners.append(listener)

    async def read_shell_name(self) -> bool:
        """Reads the line of ``_BECOME``; returns whether it names a shell, which is the command from now on."""
        try:
            async with asyncio.timeout(_PROBE_LIMIT):
                line = await self._reader.readline()
        except TimeoutError as error:
            raise TimedOut(_PROBE_TIMED_OUT) from error
        except (OSError, ValueError):
            return False
        self._command = (line.decode("utf-8", "replace").strip().rpartition("/")[2],)
        return self._command[0] in SHELLS

    async def read(self) -> bytes:
        """Returns the next bytes of output; ``b""`` at the end. Raises ``BadAnswer`` for a garbled stream."""
        return (await self.read_stream())[1]

    async def read_stream(self) -> tuple[str, bytes]:
        """Returns the next bytes with their stream, ``stdout`` or ``stderr`` (always ``stdout`` with a terminal);
        ``("stdout", b"")`` at the end."""
        while not self._pieces:
            try:
                data = await self._reader.read(CHUNK)
            except OSError:
                data = b""  # the engine dropped the connection: the exit code tells how it ended
            if not data:
                self._ended.set()
                return STDOUT, b""
            if self._frames is None:
                return STDOUT, data
            self._pieces.extend(frame for frame in self._frames.feed(data) if frame[1])
        return self._pieces.popleft()

    async def write(self, data: bytes) -> None:
        """Sends input with back pressure. Raises ``Disconnected`` once the command takes no more."""
        try:
            self._writer.write(data)
            await self._writer.drain()
        except OSError as error:
            raise Disconnected("The command takes no more input: it has ended.", original=str(error)) from error

    async def write_eof(self) -> None:
        with contextlib.suppress(OSError):
            self._writer.write_eof()

    async def resize(self, columns: int, rows: int) -> None:
        """Sets the window size. A command that is just starting has no terminal yet, so a refusal is tried again for a
        moment, as the docker CLI does; then it is ignored, since the command may have ended."""
        if columns <= 0 or rows <= 0:
            return
        for pause in _RESIZE_DELAYS:
            try:
                await self._engine.call("POST", f"/exec/{self._id}/resize?h={rows}&w={columns}", timeout=_START_LIMIT)
                return
            except ApiError:
                await asyncio.sleep(pause)
                if self._ended.is_set():
                    return
            except BackendError:
                return

    async def wait(self) -> int:
        """Waits for the exit code. Raises ``ContainerGone`` where it can never be known, ``Disconnected`` where the
        output ended but the command did not: its connection was lost, though the engine may be back."""
        pause, waited = 0.01, 0.0
        while self._code is None:
            state = await self._state()
            code = state.get("ExitCode")
            if not state.get("Running") and isinstance(code, int):
                self._code = code
                break
            if self._ended.is_set():
                if waited > _EXIT_TIMEOUT:
                    raise Disconnected("The connection to the command was lost, and it runs on there.")
                await asyncio.sleep(pause)  # the engine closes the output a moment before it notes the code
                waited += pause
                pause = min(pause * 2, 1.0)
            else:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(1.0):
                        await self._ended.wait()
        return self._code

    async def close(self) -> None:
        """Drops the connection. Engines send no hang-up then, and would let the command run for ever; so an open
        terminal gets the keys by which a user leaves: ctrl-c, and ctrl-d until the command has ended, for a second at
        most."""
        if self._closed:
            return
        self._closed = True
        try:
            if self._tty and not self._ended.is_set() and not self._writer.is_closing():
                await self._send_exit_keys()
        finally:
            self._ended.set()
            if self._writer.transport.get_write_buffer_size():
                self._writer.transport.abort()  # nobody reads it: a plain close would wait for that for ever
            else:
                self._writer.close()
            for listener in self._listeners:
                if (work := listener()) is not None:
                    await work

    async def _send_exit_keys(self) -> None:
        for number, seconds in enumerate(_KEY_DELAYS):
            self._writer.write(b"\x04" if number else b"\x03")
            try:
                async with asyncio.timeout(seconds):
                    while await self._reader.read(CHUNK):
                        pass
                return
            except TimeoutError:
                continue
            except OSError:
                return  # the engine has dropped the connection

    async def _state(self) -> dict[str, Json]:
        try:
            state = await self._engine.call("GET", f"/exec/{self._id}/json")
        except NotFound as error:
            raise ContainerGone("The container is gone, and the command with it.", original=error.original) from error
        except ApiError as error:
            if "not running" in error.original or "not running" in str(error):
                raise ContainerGone("The container stopped while the command ran.", original=error.original) from error
            raise
        return state if isinstance(state, dict) else {}


class AttachedContainer(HijackedExec):
    """A container of our own without a terminal, from its start to its end."""

    def __init__(self, engine: Caller, id: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        super().__init__(engine, id, (), False, reader, writer)
        self.on_close(self._remove)

    async def wait(self) -> int:
        """Waits until it has ended. It is removed then, and its exit code with it."""
        await self._ended.wait()
        return 0

    async def _remove(self) -> None:
        with contextlib.suppress(BackendError):
            await self._engine.call("DELETE", f"/containers/{segment(self._id)}?force=1")


async def attach(engine: Caller, container_id: str) -> AttachedContainer:
    """Starts a container that was created, attached to it from its first byte on. Raises ``BackendError``."""
    path = f"/v{engine.api_version}/containers/{segment(container_id)}/attach?stream=1&stdin=1&stdout=1&stderr=1"
    session = AttachedContainer(
        engine, container_id, *await hijack(engine.socket_path, engine.defaults, path, b"", _START_LIMIT)
    )
    try:
        await engine.call("POST", f"/containers/{segment(container_id)}/start", timeout=_START_LIMIT)
    except BaseException:
        await session.close()
        raise
    return session


async def start(engine: Caller, container_id: str, request: ExecRequest) -> HijackedExec:
    """Starts the command of ``request``, or the first shell that exists. Raises ``NoShell``, ``NotFound``, ``Conflict``
    (the container does not run) and other errors of the engine."""
    session = (
        await _start_shell_directly(engine, container_id, request) if request.tty and not request.command else None
    )
    if session is None:
        command = request.command or (await find_shell(engine, container_id, user=request.user),)
        session = await _start(engine, container_id, request, command)
    if request.tty and not _has_console_size(engine.api_version):
        await session.resize(*request.size)
    return session


async def _start_shell_directly(engine: Caller, container_id: str, request: ExecRequest) -> HijackedExec | None:
    """Finds and starts the shell with one command, since each takes the engine as long as a whole ``docker exec``.
    Returns ``None`` where ``sh`` cannot do that, or would change the environment on the way."""
    try:
        container = await engine.call("GET", f"/containers/{segment(container_id)}/json")
        config = container.get("Config") if isinstance(container, dict) else None
        env = config.get("Env") or [] if isinstance(config, dict) else None
        if not isinstance(env, list) or not all(
            _PRESERVED_ENV.match(str(variable)) for variable in (*env, *request.env)
        ):
            return None
        session = await _start(engine, container_id, request, ("sh", "-c", _EXEC_SHELL_SCRIPT))
    except ApiError:
        return None  # the search tells a missing shell from other reasons
    is_shell = False
    try:
        is_shell = await session.read_shell_name()
    finally:
        if not is_shell:
            await session.close()
    return session if is_shell else None


async def find_shell(engine: Caller, container_id: str, *, user: str = "") -> str:
    """Finds the first of bash, ash and sh that can be run. Raises ``NoShell``.

    One question to ``sh`` answers for nearly all containers; only without it are the others tried one by one.
    """
    names = " || ".join(f"command -v {name}" for name in SHELLS)
    code, output = await _probe(engine, container_id, ("sh", "-c", names), user)
    shell = output.strip().rpartition("/")[2]
    if code == 0 and shell in SHELLS:
        return shell
    if "chdir to cwd" in output:
        raise BackendError(
            "Nothing can be started in this container: its working folder is gone, or may not be entered.",
            hint="dnet-tui exec --workdir / starts elsewhere.",
            original=output,
        )
    for name in SHELLS:
        code, _ = await _probe(engine, container_id, (name, "-c", "exit 0"), user)
        if code == 0:
            return name
    raise NoShell(
        f"There is no shell in this container: none of {', '.join(SHELLS)} is in its path.",
        hint="A shell with tools (X, or exec --tools) opens beside it; or name a program that it has.",
    )


async def _probe(engine: Caller, container_id: str, command: tuple[str, ...], user: str) -> tuple[int, str]:
    """Runs a short command and returns (exit code, output); 127 where the engine does not find it."""
    request = ExecRequest(command, tty=False, stdin=False, user=user)
    try:
        async with asyncio.timeout(_PROBE_LIMIT):
            session = await _start(engine, container_id, request, command)
            try:
                output = b""
                while len(output) < 4096 and (data := await session.read()):
                    output += data
                return await session.wait(), output.decode("utf-8", "replace")
            finally:
                await session.close()
    except TimeoutError as error:
        raise TimedOut(_PROBE_TIMED_OUT) from error
    except ApiError as error:
        if "executable file not found" in error.original or "no such file or directory" in error.original:
            return 127, ""
        raise


async def _start(engine: Caller, container_id: str, request: ExecRequest, command: tuple[str, ...]) -> HijackedExec:
    columns, rows = request.size
    sized = request.tty and columns > 0 and rows > 0
    spec: dict[str, Json] = {
        "AttachStdin": request.stdin,
        "AttachStdout": True,
        "AttachStderr": True,
        "Tty": request.tty,
        "Cmd": list(command),
        "Privileged": request.privileged,
    }
    if request.tty:
        spec["DetachKeys"] = _DETACH_KEYS
    if request.user:
        spec["User"] = request.user
    if request.workdir:
        spec["WorkingDir"] = request.workdir
    if request.env:
        spec["Env"] = list(request.env)
    start_spec: dict[str, Json] = {"Detach": False, "Tty": request.tty}
    if sized and _has_console_size(engine.api_version):
        spec["ConsoleSize"] = start_spec["ConsoleSize"] = [rows, columns]
    created = await engine.call("POST", f"/containers/{segment(container_id)}/exec", body=spec)
    exec_id = created.get("Id") if isinstance(created, dict) else None
    if not isinstance(exec_id, str) or not exec_id:
        raise Disconnected("The engine made no exec instance.", original=str(created)[:400])
    path = f"/v{engine.api_version}/exec/{segment(exec_id)}/start"
    reader, writer = await hijack(
        engine.socket_path, engine.defaults, path, msgspec.json.encode(start_spec), _START_LIMIT
    )
    return HijackedExec(engine, exec_id, command, request.tty, reader, writer)


def _has_console_size(version: str) -> bool:
    """Tells whether a start can set the window size: ``ConsoleSize`` came with API 1.42; before, the size is set after
    the start."""
    major, _, minor = version.partition(".")
    return (int(major), int(minor)) >= (1, 42)
