"""Runs commands in a container: input and output, window size and exit code.

The Docker SDK sometimes loses output that arrives together with the response headers. So ``POST /exec/ID/start`` is
sent by our own HTTP client, with ``Upgrade: tcp``.
"""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections import deque
from collections.abc import Awaitable, Callable
from functools import partial
from itertools import groupby
from operator import itemgetter
from typing import Protocol

import msgspec

from backends.engine.chunks import STDOUT, Frames
from backends.engine.http import HttpClient, OpenResponse
from backends.engine.paths import segment, target
from backends.model.api import ExecRequest, Json, StreamUse
from backends.model.relay import EXEC_SHELL_SCRIPT, INTERNAL_EXECS, SHELLS
from backends.util.errors import ApiError, BackendError, Disconnected, NotFound, TimedOut
from backends.util.versions import is_older

#: Maximum bytes per read from a local engine.
CHUNK = 256 * 1024


async def hijack(engine: Caller, path: str, body: bytes, use: StreamUse | None = None) -> OpenResponse:
    """Sends an exec or attach request, and upgrades the HTTP connection to a raw two-way stream."""
    headers = {"Connection": "Upgrade", "Upgrade": "tcp"}
    try:
        return await engine.http.open("POST", target(path, engine.api_version), _START_LIMIT, headers, body, use)
    except TimedOut as error:
        raise TimedOut(f"The engine did not start the command within {_START_LIMIT:.3g} s.") from error
    except Disconnected as error:
        raise Disconnected("The engine closed the connection instead of starting the command.") from error


#: Variables that every ``sh`` passes on unchanged: dash drops names like ``node.role``, and bash drops its prompts.
_PRESERVED_ENV = re.compile(r"(?!PS\d=|IFS=|BASH|SHELLOPTS=)[A-Za-z_]\w*=", re.ASCII)
#: Detach sequence that is never typed (NUL). The engine holds back the first key of the sequence until the next key
#: arrives, and its default starts with ctrl-p, the shell's key for the previous command.
_DETACH_KEYS = "ctrl-@,ctrl-],ctrl-@,ctrl-]"
#: First API version that accepts the terminal size when an exec starts. With older ones, it is resized afterwards.
_CONSOLE_SIZE_API = (1, 42)
_START_LIMIT = 15.0
#: Starting a container takes a busy node much longer than starting a command in one.
_CONTAINER_START_LIMIT = 45.0
_PROBE_LIMIT = 10.0
_PROBE_TIMED_OUT = "The container did not respond while dnet-tui was looking for a shell in it."
#: Seconds to wait for the exit code after the output ends. If the command is still running then, the connection was
#: lost, because the engine keeps the output open for as long as the command runs.
_EXIT_TIMEOUT = 5.0
#: Seconds between attempts to resize the terminal of a command that is still starting.
_RESIZE_DELAYS = (0.02, 0.05, 0.1, 0.2, 0.4)
#: Seconds to wait after ctrl-c and after each ctrl-d: a shell drops input typed before its prompt is back.
_KEY_DELAYS = (0.15, 0.2, 0.3, 0.5)
#: Timeout in seconds for sending SIGHUP to a shell and waiting for it to exit.
_HANGUP_TIMEOUT = 1.5


class NoShell(BackendError):
    """The container has none of the shells in ``SHELLS``."""


class ContainerGone(BackendError):
    """The container stopped or was removed while the command ran; the exit code is unknown."""


class Caller(Protocol):
    """The subset of the engine interface that this module uses; ``SdkEngine`` implements it."""

    @property
    def http(self) -> HttpClient:
        """The engine's HTTP client. Raises ``Disconnected`` if the engine is not connected."""

    @property
    def api_version(self) -> str:
        """Negotiated API version."""

    async def request(self, method: str, path: str, *, body: Json = None, timeout: float | None = None) -> Json:
        """Sends an Engine API request and returns the decoded response. The Docker SDK for Python is not used."""


class HijackedExec:
    """A running ``docker exec`` command and the raw connection to its input and output. Implements
    ``backends.model.api.ExecSession``.
    """

    def __init__(
        self, engine: Caller, exec_id: str, command: tuple[str, ...], tty: bool, response: OpenResponse
    ) -> None:
        self._engine, self.exec_id, self.command, self._tty = engine, exec_id, command, tty
        self._response, self._stream = response, response.stream
        self._frames = None if tty else Frames()
        self._pieces: deque[tuple[str, bytes]] = deque()
        self._ended = asyncio.Event()
        self._code: int | None = None
        self._closed = False
        self._hangup: Callable[[], Awaitable[object]] | None = None
        """Sends SIGHUP to the shell, if its process ID is known."""
        self._listeners: list[Callable[[], Awaitable[None] | None]] = []

    def on_close(self, listener: Callable[[], Awaitable[None] | None]) -> None:
        self._listeners.append(listener)

    async def read_shell_name(self, container_id: str, user: str) -> bool:
        """Finds out which shell this ``docker exec`` has started, and stores the shell's name in ``self.command``.

        The exec must be running ``EXEC_SHELL_SCRIPT``, whose first line of output is the shell's path and process ID.
        Returns ``False`` if that line does not name a known shell.
        """
        output = b""
        try:
            async with asyncio.timeout(_PROBE_LIMIT):
                while b"\n" not in output and len(output) < CHUNK and (data := await self._response.receive()):
                    output += data
        except TimeoutError as error:
            raise TimedOut(_PROBE_TIMED_OUT) from error
        except OSError:
            return False
        line, _, self._response.rest = output.partition(b"\n")
        path, _, pid = line.decode("utf-8", "replace").strip().rpartition(" ")
        self.command = (path.rpartition("/")[2],)
        if re.fullmatch("[0-9]{1,9}", pid) and int(pid) > 1:
            self._hangup = partial(_probe, self._engine, container_id, ("sh", "-c", f"kill -HUP {pid}"), user)
        return self.command[0] in SHELLS

    async def read(self) -> bytes:
        """Returns the next bytes of output; ``b""`` at the end. Raises ``BadResponse`` for a garbled stream."""
        return (await self.read_stream())[1]

    async def read_stream(self) -> tuple[str, bytes]:
        """Returns the next chunk of output as (stream, data), where the stream is ``stdout`` or ``stderr``.

        With a TTY, the stream is always ``stdout``. At EOF, returns ``("stdout", b"")``.
        """
        while not self._pieces:
            try:
                data = await self._response.receive()
            except OSError:
                data = b""  # the engine dropped the connection: the exit code tells how it ended
            if not data:
                self._ended.set()
                return STDOUT, b""
            if self._frames is None:
                return STDOUT, data
            for stream, frames in groupby(self._frames.feed(data), itemgetter(0)):
                if piece := b"".join([payload for _, payload in frames]):
                    self._pieces.append((stream, piece))
        return self._pieces.popleft()

    async def write(self, data: bytes) -> None:
        """Writes to the command's standard input, waiting if the buffer is full.

        Raises ``Disconnected`` if the command no longer accepts input.
        """
        try:
            await self._stream.write(data)
        except OSError as error:
            raise Disconnected("The command has exited and accepts no more input.", original=str(error)) from error

    async def write_eof(self) -> None:
        await self._stream.write_eof()

    async def resize(self, columns: int, rows: int) -> None:
        """Sets the terminal size of the running command.

        A command that is still starting has no terminal yet, so a failed request is retried briefly, as in the docker
        CLI. If it still fails, the error is ignored, since the command may have exited.
        """
        if columns <= 0 or rows <= 0:
            return
        for pause in _RESIZE_DELAYS:
            try:
                await self._engine.request(
                    "POST", f"/exec/{self.exec_id}/resize?h={rows}&w={columns}", timeout=_START_LIMIT
                )
                return
            except ApiError:
                await asyncio.sleep(pause)
                if self._ended.is_set():
                    return
            except BackendError:
                return

    async def wait(self) -> int:
        """Waits for the command to exit and returns its exit code.

        Raises ``ContainerGone`` if the container stopped or was removed before the exit code could be read. Raises
        ``Disconnected`` if the connection to the command was lost while the command is still running.
        """
        pause, waited = 0.01, 0.0
        while self._code is None:
            state = await self._state()
            code = state.get("ExitCode")
            if not state.get("Running") and isinstance(code, int):
                self._code = code
                break
            if self._ended.is_set():
                if waited > _EXIT_TIMEOUT:
                    raise Disconnected("The connection to the command was lost; it is still running in the container.")
                await asyncio.sleep(pause)  # the engine closes the output shortly before it records the code
                waited += pause
                pause = min(pause * 2, 1.0)
            else:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(1.0):
                        await self._ended.wait()
        return self._code

    async def close(self) -> None:
        """Closes the connection to a ``docker exec`` command, and tries to end the command.

        The engine sends no SIGHUP when a client disconnects, so the command could run forever. A shell whose
        process ID is known gets that signal from a second exec. Any other command with a TTY is sent ctrl-c, and then
        ctrl-d until it exits, for about a second at most.
        """
        if self._closed:
            return
        self._closed = True
        try:
            # Without an exit code, the output may have ended only because the connection was lost.
            if self._tty and self._code is None and not await self._hang_up() and not self._ended.is_set():
                await self._send_exit_keys()
        finally:
            self.disconnect()
            for listener in self._listeners:
                if (work := listener()) is not None:
                    await work

    def disconnect(self) -> None:
        self._ended.set()
        self._stream.close()

    async def _hang_up(self) -> bool:
        """Sends SIGHUP to the shell, as closing a terminal does. Returns whether the shell has exited."""
        if self._hangup is None:
            return False
        with contextlib.suppress(BackendError, OSError):  # includes a timeout
            async with asyncio.timeout(_HANGUP_TIMEOUT):
                # If the shell has already exited, its PID may have been reused by another process.
                if (await self._state()).get("Running"):
                    await self._hangup()
                    while await self._response.receive():
                        pass
                return True
        return False

    async def _send_exit_keys(self) -> None:
        for number, seconds in enumerate(_KEY_DELAYS):
            try:
                async with asyncio.timeout(seconds):
                    await self._stream.write(b"\x04" if number else b"\x03")
                    while await self._response.receive():
                        pass
                return
            except TimeoutError:
                continue
            except OSError:
                return  # the engine has dropped the connection

    async def _state(self) -> dict[str, Json]:
        try:
            state = await self._engine.request("GET", f"/exec/{self.exec_id}/json")
        except NotFound as error:
            raise ContainerGone(
                "The container no longer exists; the command ended with it.", original=error.original
            ) from error
        except ApiError as error:
            if "not running" in error.original:
                raise ContainerGone("The container stopped while the command ran.", original=error.original) from error
            raise
        return state if isinstance(state, dict) else {}


class AttachedContainer(HijackedExec):
    """Connection to the stdin, stdout and stderr of a temporary container, like ``docker attach``.

    There is no TTY. Closing the connection closes the container's stdin. If ``kill`` is set, it also removes the
    container.
    """

    def __init__(self, engine: Caller, id: str, response: OpenResponse, kill: bool) -> None:
        super().__init__(engine, id, (), False, response)
        if kill:
            self.on_close(self._remove)

    async def wait(self) -> int:
        """Waits until the container exits, and always returns 0.

        The real exit code is unavailable, because the container is removed when it exits.
        """
        await self._ended.wait()
        return 0

    async def _remove(self) -> None:
        with contextlib.suppress(BackendError):
            await self._engine.request("DELETE", f"/containers/{segment(self.exec_id)}?force=1")


async def attach(engine: Caller, container_id: str, *, kill: bool, use: StreamUse) -> AttachedContainer:
    """Attaches to a created container and then starts it, so no output is missed. Raises ``BackendError``."""
    path = f"/containers/{segment(container_id)}/attach?stream=1&stdin=1&stdout=1&stderr=1"
    session = AttachedContainer(engine, container_id, await hijack(engine, path, b"", use), kill)
    try:
        await engine.request("POST", f"/containers/{segment(container_id)}/start", timeout=_CONTAINER_START_LIMIT)
    except BaseException:
        await session.close()
        raise
    return session


async def start(engine: Caller, container_id: str, request: ExecRequest) -> HijackedExec:
    """Starts a command in a container, like ``docker exec``. If ``request.command`` is empty, starts a shell.

    Raises ``NoShell``, ``NotFound``, ``Conflict`` (the container is not running) and other engine errors.
    """
    session = (
        await _start_shell_directly(engine, container_id, request) if request.tty and not request.command else None
    )
    if session is None:
        command = request.command or (await find_shell(engine, container_id, user=request.user),)
        session = await _start(engine, container_id, request, command)
    if request.tty and is_older(engine.api_version, _CONSOLE_SIZE_API):
        await session.resize(*request.size)
    return session


async def _start_shell_directly(engine: Caller, container_id: str, request: ExecRequest) -> HijackedExec | None:
    """Finds and starts a container's shell in a single ``docker exec``, by running a small ``sh`` script.

    Returns ``None`` if that fails, or if the container has an environment variable that ``sh`` might drop, such as
    ``node.role``. The caller then uses ``find_shell``, which costs an extra exec.
    """
    try:
        container = await engine.request("GET", f"/containers/{segment(container_id)}/json")
        config = container.get("Config") if isinstance(container, dict) else None
        env = config.get("Env") or [] if isinstance(config, dict) else None
        if not isinstance(env, list) or not all(
            _PRESERVED_ENV.match(str(variable)) for variable in (*env, *request.env)
        ):
            return None
        session = await _start(engine, container_id, request, ("sh", "-c", EXEC_SHELL_SCRIPT))
    except ApiError:
        return None  # find_shell distinguishes a missing shell from other causes
    is_shell = False
    try:
        is_shell = await session.read_shell_name(container_id, request.user)
    finally:
        if not is_shell:
            await session.close()
    return session if is_shell else None


async def find_shell(engine: Caller, container_id: str, *, user: str = "") -> str:
    """Returns the first of bash, ash and sh that runs in a container. Raises ``NoShell`` if none of them runs.

    A small ``sh`` script normally checks all three in a single ``docker exec``. If that script fails, each shell is
    tried with its own exec.
    """
    names = " || ".join(f"{name} -c 'command -v {name}' 2>/dev/null" for name in SHELLS)
    code, output = await _probe(engine, container_id, ("sh", "-c", names), user)
    shell = output.strip().rpartition("/")[2]
    if code == 0 and shell in SHELLS:
        return shell
    if "chdir to cwd" in output:
        raise BackendError(
            "Cannot start anything in this container: its working directory is missing or not accessible.",
            hint="Use another directory with: dnet-tui exec --workdir /",
            original=output,
        )
    for name in SHELLS:
        code, _ = await _probe(engine, container_id, (name, "-c", "exit 0"), user)
        if code == 0:
            return name
    raise NoShell(
        f"There is no shell in this container: none of {', '.join(SHELLS)} is in its PATH.",
        hint="Open a debug shell: press X, or run dnet-tui exec --tools.",
    )


async def _probe(engine: Caller, container_id: str, command: tuple[str, ...], user: str) -> tuple[int, str]:
    """Runs a short command in a container, and returns (exit code, output).

    The exit code is 127 if the container has no such command.
    """
    request = ExecRequest(command, tty=False, stdin=False, user=user, internal=True)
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
    detach_keys = _DETACH_KEYS if request.tty else ""
    optional: dict[str, Json]
    optional = {"DetachKeys": detach_keys, "User": request.user, "WorkingDir": request.workdir, "Env": [*request.env]}
    spec |= {name: value for name, value in optional.items() if value}
    start_spec: dict[str, Json] = {"Detach": False, "Tty": request.tty}
    if sized and not is_older(engine.api_version, _CONSOLE_SIZE_API):
        spec["ConsoleSize"] = start_spec["ConsoleSize"] = [rows, columns]
    created = await engine.request("POST", f"/containers/{segment(container_id)}/exec", body=spec)
    exec_id = created.get("Id") if isinstance(created, dict) else None
    if not isinstance(exec_id, str) or not exec_id:
        raise Disconnected("The engine did not create an exec instance.", original=str(created)[:400])
    if request.internal:
        INTERNAL_EXECS.append(exec_id)
    response = await hijack(engine, f"/exec/{segment(exec_id)}/start", msgspec.json.encode(start_spec))
    return HijackedExec(engine, exec_id, command, request.tty, response)
