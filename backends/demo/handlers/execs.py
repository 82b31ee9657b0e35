"""Handlers for ``docker exec``: creating, starting, resizing and inspecting an exec instance."""

from __future__ import annotations

import asyncio
import contextlib
import struct
from dataclasses import dataclass, field
from ipaddress import IPv4Address

from backends.demo.api import Api, route
from backends.demo.endpoints import endpoint_index
from backends.demo.engine_json import Obj, hex_id
from backends.demo.http import Hijack, HttpError, HttpRequest, HttpResponse, head, json_response
from backends.demo.kernel import interfaces_of
from backends.demo.make.container import PATH
from backends.demo.probe import pings
from backends.demo.profiles import HOST_IMAGE, Profile, profile_of
from backends.demo.shell.commands import COMMANDS, ShellState
from backends.demo.shell.files import Files
from backends.demo.shell.shell import Exit, FakeShell

#: An exec with this variable simulates a debug shell: the node's programs in the container's network namespace.
NODE_TOOLS = "DNET_NODE_TOOLS=1"
#: A pseudo container ID. An exec in it simulates an SSH login on the engine's host.
THE_HOST = "the-host"


@dataclass(eq=False)
class Execution:
    """State of one exec, for ``GET /exec/ID/json``."""

    id: str
    container_id: str
    argv: list[str]
    tty: bool = False
    user: str = ""
    workdir: str = ""
    env: list[str] = field(default_factory=list)
    stdin: bool = False
    running: bool = False
    exit_code: int | None = None
    size: tuple[int, int] = (80, 24)
    task: asyncio.Task[int] | None = None

    def end(self, code: int) -> None:
        """Ends the exec with an exit code, for example when its container stops."""
        if self.running:
            self.running = False
            self.exit_code = code
            if self.task is not None:
                self.task.cancel()


class Pipe:
    """Input and output of an exec's simulated shell, over a hijacked HTTP connection.

    Implements the ``Terminal`` protocol. Without a TTY, output is sent in Docker's multiplexed stream format.
    """

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, *, tty: bool, head: bytes) -> None:
        self._reader = reader
        self._writer = writer
        self._tty = tty
        # Headers are held until the first output, so both go out in one segment, as they may with a real engine.
        self._out = [head]

    def write(self, data: bytes) -> None:
        """Queues output until the next ``flush``."""
        if data:
            self._out.append(data if self._tty else struct.pack(">BxxxL", 1, len(data)) + data)

    async def flush(self) -> None:
        """Sends the queued output, waiting if the client is slow to read it."""
        if self._out:
            self._writer.write(b"".join(self._out))
            self._out.clear()
            await self._writer.drain()

    async def read(self) -> bytes:
        """Flushes pending output, then reads input."""
        await self.flush()
        return await self._reader.read(65536)


def refusal(execution: Execution, profile: Profile, api_version: str) -> tuple[int, str] | None:
    """Returns (exit code, error message) if the exec's program does not exist in the image, else ``None``."""
    program = execution.argv[0] if execution.argv else ""
    name = program.rpartition("/")[2]
    # An image without a shell has no other tools either.
    if profile.shells and name in (*profile.shells, *profile.programs, *COMMANDS, "sleep", "exit", "dd"):
        return None
    where = "no such file or directory" if "/" in program else "executable file not found in $PATH"
    if "/" in program:
        where = f"stat {program}: {where}"
    code = 127 if tuple(map(int, api_version.split("."))) >= (1, 44) else 126
    return code, (
        f'OCI runtime exec failed: exec failed: unable to start container process: exec: "{program}": {where}: unknown'
    )


def files_of(api: Api, container: Obj) -> Files:
    """Returns a container's simulated file system, which all its execs share."""
    by_container = api.host.info.setdefault("_files", {})
    if container["Id"] not in by_container:
        endpoints = container["NetworkSettings"]["Networks"].values()
        hosts = {e["IPAddress"]: container["Config"]["Hostname"] for e in endpoints if e["IPAddress"]}
        by_container[container["Id"]] = Files(container, profile_of(container["Config"]["Image"]), hosts)
    files: Files = by_container[container["Id"]]
    return files


def _with_node_tools(container: Obj) -> Obj:
    """Returns a copy of ``container`` that keeps its networks but has a Debian host's files and processes.

    This simulates a debug shell that runs the node's programs in the container's network namespace.
    """
    config = {**container["Config"], "Image": "debian", "Env": [], "WorkingDir": ""}
    return container | {"Id": f"{container['Id']}/node", "Config": config, "Mounts": [], "Path": "init", "Args": []}


def _target(api: Api, ref: str) -> Obj:
    """Returns the running container ``ref`` in which to run an exec. Raises ``HttpError`` 404 or 409.

    If ``ref`` is ``THE_HOST``, returns a pseudo container that represents the host itself.
    """
    if ref == THE_HOST:
        profile = profile_of(HOST_IMAGE)
        config = {"Image": HOST_IMAGE, "Hostname": api.host.name, "Env": [PATH], "WorkingDir": "/root"}
        path, networks = profile.command[0], {"Networks": dict[str, Obj]()}
        return {"Id": ref, "Config": config, "Path": path, "Args": [], "Mounts": [], "NetworkSettings": networks}
    container = api.world.find_container(api.host, ref)
    if container["State"]["Paused"]:
        raise HttpError(409, f"container {container['Id']} is paused, unpause the container before exec")
    if not container["State"]["Running"]:
        raise HttpError(409, f"container {container['Id']} is not running")
    return container


def _emit(api: Api, execution: Execution, action: str, **attributes: str) -> None:
    if (container := api.host.containers.get(execution.container_id)) is not None:
        api.world.emit_container(api.host, container, action, 0.0, execID=execution.id, **attributes)


def _resolve(api: Api, container: Obj, name: str) -> str:
    """Resolves a host name as a program in ``container`` would. Returns the IP address, or ``""`` if there is none."""
    with contextlib.suppress(ValueError):
        return str(IPv4Address("127.0.0.1" if name == "localhost" else name))
    host = api.world.hosts.get(name) if container["Id"] == THE_HOST else None
    return next(iter(endpoint_index(api.world).resolve(container, name)), host.address if host else "")


async def run(api: Api, execution: Execution, container: Obj, pipe: Pipe) -> int:
    """Runs an exec to completion and returns its exit code."""
    is_host = container["Id"] == THE_HOST
    seen = _with_node_tools(container) if NODE_TOOLS in execution.env and not is_host else container
    profile = profile_of(seen["Config"]["Image"])
    refused = refusal(execution, profile, api.host.api)
    if refused is not None:
        pipe.write(refused[1].encode() + b"\r\n")
        await pipe.flush()
        return refused[0]
    name = execution.argv[0].rpartition("/")[2]
    if name == "nc":
        return await _page(pipe, container["Config"]["Hostname"])
    if name == "dd":
        return await _dd(pipe, files_of(api, seen), execution)
    session = ShellState(
        seen,
        files_of(api, seen),
        name=name if name in profile.shells else "sh",
        tty=execution.tty,
        user=execution.user,
        workdir=execution.workdir,
        env=execution.env,
        now=api.world.now,
        size=lambda: execution.size,
        resolve=lambda name: _resolve(api, container, name),
        pings=lambda address: pings(api.world, api.host, "" if is_host else container["Id"], address),
        interfaces=lambda: interfaces_of(api.world, api.host, None if is_host else container),
        containers=api.host.containers.values() if is_host else None,
    )
    shell = FakeShell(session, pipe)
    try:
        if name not in profile.shells:
            code = await shell.run_argv(execution.argv)
        elif len(execution.argv) > 2 and execution.argv[1].startswith("-") and execution.argv[1].endswith("c"):
            code = await shell.script(execution.argv[2])
        else:
            code = await shell.interact()
    except Exit as end:
        code = end.code
    await pipe.flush()
    return code


async def _dd(pipe: Pipe, files: Files, execution: Execution) -> int:
    """Simulates ``dd``: writes stdin to the ``of=`` file. Does nothing if stdin is not attached."""
    received = b""
    while execution.stdin and (data := await pipe.read()):
        received += data
    for arg in execution.argv:
        if arg.startswith("of=") and execution.stdin:
            files.write(arg.removeprefix("of="), received.decode("utf-8", "surrogateescape"))
    await pipe.flush()
    return 0


async def _page(pipe: Pipe, name: str) -> int:
    """Answers one HTTP request with a dummy page, to simulate ``nc`` connecting to a port of the container."""
    received = b""
    while b"\r\n\r\n" not in received and (data := await pipe.read()):
        received += data
    if received:
        text = f"simulated page of {name}\n".encode()
        pipe.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(text), text))
    await pipe.flush()
    return 0


@route("POST", "/containers/{id}/exec")
def create(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    """Creates an exec. Raises ``HttpError`` 409 if the container is not running."""
    container = _target(api, ref)
    body = request.json()
    if not body.get("Cmd"):
        raise HttpError(400, "No exec command specified")
    key = hex_id(f"exec/{container['Id']}/{api.world.next_index()}")
    size = body.get("ConsoleSize")
    execution = Execution(
        key,
        container["Id"],
        [str(word) for word in body["Cmd"]],
        tty=bool(body.get("Tty")),
        user=body.get("User") or "",
        workdir=body.get("WorkingDir") or "",
        env=list(body.get("Env") or ()),
        stdin=bool(body.get("AttachStdin")),
        size=(size[1], size[0]) if size else (80, 24),
    )
    api.host.execs[key] = execution
    _emit(api, execution, f"exec_create: {' '.join(execution.argv)}")
    return json_response({"Id": key}, 201)


def _find(api: Api, ref: str) -> Execution:
    execution = api.host.execs.get(ref)
    if not isinstance(execution, Execution):
        raise HttpError(404, f"No such exec instance: {ref}")
    return execution


@route("POST", "/exec/{id}/start")
def start(api: Api, request: HttpRequest, ref: str) -> Hijack:
    """Starts an exec and hijacks the HTTP connection for its input and output."""
    execution = _find(api, ref)
    container = _target(api, execution.container_id)
    if execution.exit_code is not None or execution.running:
        raise HttpError(409, f"exec command {execution.id} has already run")
    media = "application/vnd.docker." + ("raw-stream" if execution.tty else "multiplexed-stream")
    headers = {"Content-Type": media, "Connection": "Upgrade", "Upgrade": "tcp"}
    response_head = head(101, headers).replace(b"Switching Protocols", b"UPGRADED")

    async def hijacked(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        pipe = Pipe(reader, writer, tty=execution.tty, head=response_head)
        execution.running = True
        _emit(api, execution, f"exec_start: {' '.join(execution.argv)}")
        code = 137
        try:
            execution.task = asyncio.ensure_future(run(api, execution, container, pipe))
            code = await execution.task
        except asyncio.CancelledError:
            if execution.running:
                raise
            code = execution.exit_code or 137
        except ConnectionError:
            code = 129
        finally:
            execution.running = False
            execution.exit_code = code
            _emit(api, execution, "exec_die", exitCode=str(code))

    return Hijack(hijacked)


@route("POST", "/exec/{id}/resize")
def resize(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    """Resizes an exec's TTY to the ``w`` columns and ``h`` rows given in the query."""
    execution = _find(api, ref)
    if not execution.running:
        raise HttpError(409, f"cannot resize a stopped exec: {execution.id}")
    width, height = request.query.get("w", ""), request.query.get("h", "")
    if not (width.isdigit() and height.isdigit()):
        raise HttpError(400, "invalid resize: w and h must be numbers")
    execution.size = (int(width), int(height))
    return HttpResponse(200)


@route("GET", "/exec/{id}/json")
def inspect(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    execution = _find(api, ref)
    return json_response({"ID": execution.id, "Running": execution.running, "ExitCode": execution.exit_code})
