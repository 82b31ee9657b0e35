"""Runs the docker CLI against a temporary socket of our own, to intercept its API requests.

A handler supplied by the caller answers each request in place of the engine.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import re
import shutil
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from backends.change.cli.environment import CommandEnvironment, requires_newer_api
from backends.engine import docker_config
from backends.engine.contexts import meta_path
from backends.model.api import Json
from backends.nodes.transport.private import CLI_CONFIG, PrivateDirectory
from backends.util import folders
from backends.util.errors import ApiError, BackendError

#: With an older ``DOCKER_API_VERSION``, the CLI looks up no digests, or refuses stacks. Such a value is ignored.
_OLDEST_API = "1.30"
_CONTEXT = "dnet-tui"
#: A line that the docker CLI or Compose logs, with its level and message.
LOG_LINE = re.compile(r'time="[^"]*" level=(\w+) msg="(.*)"')


@dataclass(frozen=True, slots=True)
class CliRequest:
    method: str
    path: str
    """The request path without the version prefix, including the query string."""
    body: Json = field(default=None, repr=False)
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The request's ``X-Registry-Auth`` header, if it has one. Other headers are dropped."""

    @property
    def collection(self) -> str:
        return self.path.split("/")[1]


CliHandler = Callable[[CliRequest], Awaitable[Json]]
"""Callback that returns the JSON response to a docker CLI request, or raises ``BackendError``."""


@dataclass(frozen=True, slots=True)
class CliResult:
    code: int
    stderr: str


def docker_cli(env: CommandEnvironment) -> str:
    """Returns the path of the docker CLI; empty if it is not installed."""
    return shutil.which("docker", path=env.environ.get("PATH", "")) or ""


async def run_docker(
    cli: str, args: Sequence[str], handler: CliHandler, env: CommandEnvironment, api_version: str, stdin: bytes = b""
) -> CliResult:
    """Runs the docker CLI against a temporary socket, on which ``handler`` answers its API requests.

    The process and the socket are gone when this returns. If ``handler`` raises an API error, the CLI receives it as a
    response. Any other ``BackendError`` from ``handler`` is raised to the caller, as is ``OSError``.
    """
    failed: list[BackendError] = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while True:
                writer.write(await _reply(reader, handler, api_version, failed))
                await writer.drain()
        except asyncio.IncompleteReadError, ConnectionError:
            pass  # the CLI exited, or held an idle connection
        finally:
            writer.close()

    folder = PrivateDirectory()
    try:
        path = folder.socket("docker.sock")
        child_env = dict(env.environ)
        if requires_newer_api(_OLDEST_API, child_env.get("DOCKER_API_VERSION", "")):
            del child_env["DOCKER_API_VERSION"]
        pipe = asyncio.subprocess.PIPE
        server = await asyncio.start_unix_server(serve, path)
        try:
            process = await asyncio.create_subprocess_exec(
                cli,
                *_connection_flags(Path(path), env),
                *args,
                stdin=pipe,
                stdout=asyncio.subprocess.DEVNULL,
                stderr=pipe,
                cwd=env.folder or None,
                env=child_env,
            )
            try:
                _, stderr = await process.communicate(stdin)
            finally:
                with contextlib.suppress(ProcessLookupError):
                    process.kill()
                await process.wait()
        finally:
            server.close()
    finally:
        folder.remove()
    if failed:
        raise failed[0]
    return CliResult(process.returncode or 0, stderr.decode(errors="replace").replace(path, "the engine"))


def _connection_flags(socket: Path, env: CommandEnvironment) -> list[str]:
    """Returns the flags that connect the CLI to ``socket``. Variables would leak into helpers and Compose files.

    Only a context overrides the TLS variables. It is written beside the socket, with a link to the user's logins.
    """
    if not (env.environ.get("DOCKER_TLS") or env.environ.get("DOCKER_TLS_VERIFY")):
        return [f"--host=unix://{socket}"]
    config = docker_config.folder(env.environ, Path(folders.home(env.environ))) / "config.json"
    folder = socket.with_name(CLI_CONFIG)
    context = meta_path(folder / "contexts", _CONTEXT)
    context.parent.mkdir(parents=True)
    (folder / config.name).symlink_to(env.absolute(str(config)))
    meta = {"Name": _CONTEXT, "Metadata": {}, "Endpoints": {"docker": {"Host": f"unix://{socket}"}}}
    context.write_text(json.dumps(meta))
    return [f"--config={folder}", f"--context={_CONTEXT}"]


async def _reply(
    reader: asyncio.StreamReader, handler: CliHandler, api_version: str, failed: list[BackendError]
) -> bytes:
    """Reads one HTTP request from the docker CLI, passes it to ``handler`` and returns the raw HTTP response."""
    head = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1")
    first, *lines = head.splitlines()
    method, target, _ = first.split(" ", 2)
    headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines if line)}
    body = await _body(reader, headers)
    path = re.sub(r"^/v\d[\d.]*(?=/)", "", target)
    if path == "/_ping":
        return _http(200, "OK" if method == "GET" else None, api_version)
    auth = {"X-Registry-Auth": headers["x-registry-auth"]} if "x-registry-auth" in headers else {}
    try:
        response = await handler(CliRequest(method, path, json.loads(body) if body else None, auth))
    except ApiError as error:
        return _http(error.status, {"message": error.original})
    except BackendError as error:
        failed.append(error)
        return _http(503, {"message": str(error)})
    return _http(204 if response is None else 201 if path.endswith("/create") else 200, response)


async def _body(reader: asyncio.StreamReader, headers: Mapping[str, str]) -> bytes:
    if headers.get("transfer-encoding") != "chunked":
        return await reader.readexactly(int(headers.get("content-length", 0)))
    parts = list[bytes]()
    while size := int(await reader.readline(), 16):
        parts.append(await reader.readexactly(size))
        await reader.readline()
    await reader.readline()
    return b"".join(parts)


def _http(status: int, value: Json = None, api_version: str = "") -> bytes:
    body = b"" if value is None else json.dumps(value).encode()
    size = "" if status == 204 else f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n"
    version = f"Api-Version: {api_version}\r\nOstype: linux\r\n" if api_version else ""
    return f"HTTP/1.1 {status} -\r\n{version}{size}\r\n".encode() + body
