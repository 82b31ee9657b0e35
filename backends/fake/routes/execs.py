"""Commands in containers: ``exec`` create, start (hijacked), resize, inspect."""

from __future__ import annotations

import asyncio
import struct
from dataclasses import dataclass, field

from backends.fake.api import Api, route
from backends.fake.ends import ends
from backends.fake.engine_json import Obj, hex_id
from backends.fake.http import Hijack, HttpError, HttpRequest, HttpResponse, answer, head
from backends.fake.inside import pings
from backends.fake.profiles import profile_of
from backends.fake.shell.commands import COMMANDS, ShellState
from backends.fake.shell.files import Files
from backends.fake.shell.shell import Exit, Shell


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
    privileged: bool = False
    stdin: bool = False
    running: bool = False
    exit_code: int | None = None
    pid: int = 0
    size: tuple[int, int] = (80, 24)
    task: asyncio.Task[int] | None = None

    def end(self, code: int) -> None:
        """Ends it, for example with its container."""
        if self.running:
            self.running = False
            self.exit_code = code
            if self.task is not None:
                self.task.cancel()

    def json(self) -> Obj:
        """Returns ``GET /exec/ID/json``."""
        return {
            "ID": self.id,
            "Running": self.running,
            "ExitCode": self.exit_code,
            "ProcessConfig": {
                "tty": self.tty,
                "entrypoint": self.argv[0] if self.argv else "",
                "arguments": self.argv[1:],
                "privileged": self.privileged,
                "user": self.user,
            },
            "OpenStdin": self.stdin,
            "OpenStderr": True,
            "OpenStdout": True,
            "CanRemove": False,
            "ContainerID": self.container_id,
            "DetachKeys": "",
            "Pid": self.pid,
        }


class Pipe:
    """Hijacked connection as a shell's terminal: frames its output without a tty."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, *, tty: bool, head: bytes) -> None:
        self._reader = reader
        self._writer = writer
        self._tty = tty
        # the headers wait for the first output, so that both leave in one segment, as a real engine's may
        self._out = [head]

    def write(self, data: bytes) -> None:
        """Queues output until the next ``flush``."""
        if data:
            self._out.append(data if self._tty else struct.pack(">BxxxL", 1, len(data)) + data)

    async def flush(self) -> None:
        """Sends the output; waits while the other side does not take it."""
        if self._out:
            self._writer.write(b"".join(self._out))
            self._out.clear()
            await self._writer.drain()

    async def read(self) -> bytes:
        """Returns input; sends waiting output before."""
        await self.flush()
        return await self._reader.read(65536)


def refusal(execution: Execution, shells: tuple[str, ...], api_version: str) -> tuple[int, str] | None:
    """Returns (exit code, the runtime's message) if the program is not in the image."""
    program = execution.argv[0] if execution.argv else ""
    name = program.rpartition("/")[2]
    # an image without any shell has no other tools either
    if name in shells or (shells and (name in COMMANDS or name in ("sleep", "exit", "dd"))):
        return None
    where = "no such file or directory" if "/" in program else "executable file not found in $PATH"
    if "/" in program:
        where = f"stat {program}: {where}"
    code = 127 if tuple(map(int, api_version.split("."))) >= (1, 44) else 126
    return code, (
        f'OCI runtime exec failed: exec failed: unable to start container process: exec: "{program}": {where}: unknown'
    )


def files_of(api: Api, box: Obj) -> Files:
    """Returns the container's files, shared by all its execs."""
    known = api.host.info.setdefault("_files", {})
    if box["Id"] not in known:
        ends = box["NetworkSettings"]["Networks"].values()
        hosts = {e["IPAddress"]: box["Config"]["Hostname"] for e in ends if e["IPAddress"]}
        known[box["Id"]] = Files(box, profile_of(box["Config"]["Image"]), hosts)
    files: Files = known[box["Id"]]
    return files


async def run(api: Api, execution: Execution, box: Obj, pipe: Pipe) -> int:
    """Runs it to its end; returns the exit code."""
    profile = profile_of(box["Config"]["Image"])
    refused = refusal(execution, profile.shells, api.host.api)
    if refused is not None:
        pipe.write(refused[1].encode() + b"\r\n")
        await pipe.flush()
        return refused[0]
    name = execution.argv[0].rpartition("/")[2]
    if name == "nc":
        return await _page(pipe, box["Config"]["Hostname"])
    if name == "dd":
        return await _dd(pipe, files_of(api, box), execution)
    known = ends(api.world)
    session = ShellState(
        box,
        files_of(api, box),
        name=name if name in profile.shells else "sh",
        tty=execution.tty,
        user=execution.user,
        workdir=execution.workdir,
        env=execution.env,
        now=api.world.now,
        size=lambda: execution.size,
        resolve=lambda wanted: next(iter(["127.0.0.1"] if wanted == "localhost" else known.named(box, wanted)), ""),
        pings=lambda address: pings(api.world, api.host, box, address),
    )
    shell = Shell(session, pipe)
    try:
        if name not in profile.shells:
            code = await shell.words(execution.argv)
        elif len(execution.argv) > 2 and execution.argv[1].startswith("-") and execution.argv[1].endswith("c"):
            code = await shell.script(execution.argv[2])
        else:
            code = await shell.interact()
    except Exit as end:
        code = end.code
    await pipe.flush()
    return code


async def _dd(pipe: Pipe, files: Files, execution: Execution) -> int:
    """Writes the input to the file of ``of=``; without input it changes nothing."""
    received = b""
    while execution.stdin and (data := await pipe.read()):
        received += data
    for word in execution.argv:
        if word.startswith("of=") and execution.stdin:
            files.write(word.removeprefix("of="), received.decode("utf-8", "surrogateescape"))
    await pipe.flush()
    return 0


async def _page(pipe: Pipe, name: str) -> int:
    """Answers one HTTP request, as the simulated container's port does."""
    asked = b""
    while b"\r\n\r\n" not in asked and (data := await pipe.read()):
        asked += data
    if asked:
        text = f"simulated page of {name}\n".encode()
        pipe.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(text), text))
    await pipe.flush()
    return 0


@route("POST", "/containers/{id}/exec")
def create(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    """Creates an exec. Raises ``HttpError`` 409 where the container does not run."""
    box = api.world.find_container(api.host, ref)
    _need_running(box)
    given = request.json()
    if not given.get("Cmd"):
        raise HttpError(400, "No exec command specified")
    key = hex_id(f"exec/{box['Id']}/{api.world.next_index()}")
    size = given.get("ConsoleSize")
    execution = Execution(
        key,
        box["Id"],
        [str(word) for word in given["Cmd"]],
        tty=bool(given.get("Tty")),
        user=given.get("User") or "",
        workdir=given.get("WorkingDir") or "",
        env=list(given.get("Env") or ()),
        privileged=bool(given.get("Privileged")),
        stdin=bool(given.get("AttachStdin")),
        size=(size[1], size[0]) if size else (80, 24),
    )
    api.host.execs[key] = execution
    api.world.tell_container(api.host, box, f"exec_create: {' '.join(execution.argv)}", execID=key)
    return answer({"Id": key}, 201)


def _need_running(box: Obj) -> None:
    if box["State"]["Paused"]:
        raise HttpError(409, f"container {box['Id']} is paused, unpause the container before exec")
    if not box["State"]["Running"]:
        raise HttpError(409, f"container {box['Id']} is not running")


def _find(api: Api, ref: str) -> Execution:
    found = api.host.execs.get(ref)
    if not isinstance(found, Execution):
        raise HttpError(404, f"No such exec instance: {ref}")
    return found


@route("POST", "/exec/{id}/start")
def start(api: Api, request: HttpRequest, ref: str) -> Hijack:
    """Runs it on the connection of the request, which both sides then use for raw bytes."""
    execution = _find(api, ref)
    given = request.json()
    box = api.world.find_container(api.host, execution.container_id)
    _need_running(box)
    if execution.exit_code is not None or execution.running:
        raise HttpError(409, f"exec command {execution.id} has already run")
    if given.get("ConsoleSize"):
        execution.size = (given["ConsoleSize"][1], given["ConsoleSize"][0])
    upgrade = "upgrade" in request.headers.get("connection", "").lower()
    media = "raw-stream" if execution.tty else "multiplexed-stream"
    kind = {"Content-Type": f"application/vnd.docker.{media}"}
    answer_head = (
        head(101, {**kind, "Connection": "Upgrade", "Upgrade": "tcp"}).replace(b"Switching Protocols", b"UPGRADED")
        if upgrade
        else head(200, kind)
    )

    async def hijacked(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        pipe = Pipe(reader, writer, tty=execution.tty, head=answer_head)
        execution.running = True
        execution.pid = 60_000 + len(api.host.execs)
        what = " ".join(execution.argv)
        api.world.tell_container(api.host, box, f"exec_start: {what}", execID=execution.id)
        code = 137
        try:
            execution.task = asyncio.ensure_future(run(api, execution, box, pipe))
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
            execution.pid = 0
            if box["Id"] in api.host.containers:
                api.world.tell_container(api.host, box, "exec_die", execID=execution.id, exitCode=str(code))

    return Hijack(hijacked)


@route("POST", "/exec/{id}/resize")
def resize(api: Api, request: HttpRequest, ref: str) -> HttpResponse:
    """Sets the window size: ``?w=&h=``."""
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
    return answer(_find(api, ref).json())
