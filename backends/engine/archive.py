"""Copies files to and from containers as tar streams, like ``docker cp``.

``/containers/ID/archive`` works without a shell in the image, and on stopped containers. Each stream has its own
connection and thread, so memory use stays constant and the event loop is not blocked.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import io
import json
import socket
import tarfile
from collections.abc import Callable, Coroutine, Mapping
from typing import TYPE_CHECKING, Any, BinaryIO, cast

from backends.engine.chunks import ResponseParser
from backends.engine.exec import Caller
from backends.engine.paths import segment, target
from backends.engine.responses import COMPRESSED_STREAM, EngineResponse, error_message, is_compressed, status_error
from backends.engine.threads import LoopCalls
from backends.model.api import EngineStream, Json, PathStat
from backends.model.spec import as_object, nested
from backends.util.errors import BackendError, BadResponse, Disconnected, NotFound
from backends.util.versions import is_older

if TYPE_CHECKING:
    from backends.engine.sdk import SdkRequest

#: Seconds without data after which a stream counts as lost; writing a large file to a slow disk takes a while.
_IDLE_TIMEOUT = 120.0
_BUFFER = 1024 * 1024
#: Bytes per read from a socket, and per write through the event loop, which may have to encrypt them.
_PIECE = 256 * 1024
#: The API version of Docker 24.
_LEAK_FIXED = (1, 43)
MOUNT_LEAK = "The container mounts Docker's data root. Before Docker 24, the copy API then exhausts the node's mounts."
#: Bits of Go's ``os.FileMode``.
_GO_FOLDER, _GO_LINK = 1 << 31, 1 << 27
#: Device, pipe, socket, character device, irregular.
_GO_SPECIAL = 1 << 26 | 1 << 25 | 1 << 24 | 1 << 21 | 1 << 19


class _ArchiveConnection(io.RawIOBase):
    """A blocking file object for one ``/containers/ID/archive`` request, used from a worker thread.

    Reading returns the response body. Each write is sent as one HTTP chunk of the request body.
    """

    def __init__(self, engine: Caller) -> None:
        self._http, self._api_version, self._calls = engine.http, engine.api_version, LoopCalls()
        self._stream: EngineStream | None = None
        self._parser = ResponseParser()
        self._body = memoryview(b"")

    def perform(
        self, method: str, path: str, params: Mapping[str, str], produce: Callable[[BinaryIO], None] | None = None
    ) -> None:
        """Sends the request and waits for the response headers. Raises ``BackendError`` for an error status."""
        from backends.engine import sdk

        request = sdk.SdkRequest(method, target(path, self._api_version, params), body=produce)
        sdk.perform(request, self._api_version, self._transmit)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        while not self._body:
            if self._parser.complete or not self._receive():
                return 0
        size = min(len(buffer), len(self._body))
        buffer[:size], self._body = self._body[:size], self._body[size:]
        return size

    def writable(self) -> bool:
        return True

    def write(self, data: object) -> int:
        view = memoryview(cast(bytes, data))
        if view.nbytes:
            self._send(b"%x\r\n" % view.nbytes, view, b"\r\n")
        return view.nbytes

    def interrupt(self) -> None:
        """Aborts the transfer, so that the worker thread's blocked read or write fails. Call this on the event loop."""
        self._calls.stop(interrupt=True)
        if self._stream is not None and self._stream.socket is not None:
            with contextlib.suppress(OSError):
                self._stream.socket.shutdown(socket.SHUT_RDWR)

    def release(self) -> None:
        """Closes the connection. Call this on the event loop, after the worker thread has finished the transfer."""
        if self._stream is not None:
            self._stream.close()

    def _transmit(self, request: SdkRequest) -> EngineResponse:
        self._on_loop(self._dial)
        upload = {"Transfer-Encoding": "chunked", "Content-Type": "application/x-tar"} if request.body else {}
        self._send(self._http.defaults.request(request.method, request.target, upload))
        if callable(request.body):
            # If the engine rejects the upload midway, the response says why.
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):
                request.body(cast(BinaryIO, self))
                self._send(b"0\r\n\r\n")
        while not self._parser.status:
            self._receive()
        if self._parser.status >= 300:
            raise status_error(self._parser.status, error_message(io.BufferedReader(self).read(_BUFFER)))
        if is_compressed(self._parser.headers):
            raise BadResponse(COMPRESSED_STREAM)
        return EngineResponse(self._parser.status, b"", self._parser.headers)

    async def _dial(self) -> None:
        self._stream = await self._http.link.dial()
        if (direct := self._stream.socket) is not None:
            direct.settimeout(_IDLE_TIMEOUT)
            if direct.family == socket.AF_UNIX:
                direct.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _BUFFER)

    def _send(self, *parts: bytes | memoryview) -> None:
        stream = self._stream
        assert stream is not None
        if stream.socket is not None:
            for part in parts:
                stream.socket.sendall(part)
            return

        async def send() -> None:
            for part in parts:
                for start in range(0, len(part), _PIECE):
                    async with asyncio.timeout(_IDLE_TIMEOUT):
                        await stream.write(bytes(part[start : start + _PIECE]))
                    await asyncio.sleep(0)

        self._on_loop(send, limit=None)

    def _receive(self) -> bool:
        """Receives and parses more of the response. Returns ``False`` at EOF. Raises ``ValueError`` if the response is
        truncated.
        """
        stream = self._stream
        assert stream is not None
        data = stream.socket.recv(_PIECE) if stream.socket is not None else self._on_loop(stream.read)
        if not data:
            self._parser.finish()
        self._body = memoryview(self._parser.feed(data))
        return bool(data)

    def _on_loop[T](self, work: Callable[[], Coroutine[Any, Any, T]], limit: float | None = _IDLE_TIMEOUT) -> T:
        async def limited() -> T:
            async with asyncio.timeout(limit):
                return await work()

        try:
            return self._calls.run(limited)
        except ConnectionError, TimeoutError:
            raise
        except OSError as error:
            raise ConnectionError(str(error)) from error  # not to be mistaken for a problem with a local file


def _archive(container_id: str) -> str:
    return f"/containers/{segment(container_id)}/archive"


def doubles_mounts(inspected: Json, api_version: str) -> bool:
    """Returns whether each archive request would double a container's mounts, until its node can mount nothing more.

    Before Docker 24, that happens to a running container that mounts Docker's data root, as node-exporter does.
    """
    container = as_object(inspected)
    root = str(nested(container, "GraphDriver", "Data", "MergedDir") or "")
    sources = (mount.get("Source") for mount in container.get("Mounts") or () if mount.get("Type") == "bind")
    is_inside = any(source and root.startswith(f"{source.rstrip('/')}/") for source in sources)
    return is_inside and bool(nested(container, "State", "Running") and is_older(api_version, _LEAK_FIXED))


async def _refuse_leak(engine: Caller, container_id: str) -> None:
    if is_older(engine.api_version, _LEAK_FIXED):
        inspected = await engine.request("GET", f"/containers/{segment(container_id)}/json")
        if doubles_mounts(inspected, engine.api_version):
            raise BackendError(MOUNT_LEAK)


async def stat(engine: Caller, container_id: str, path: str) -> PathStat | None:
    """Returns the metadata of a path in a container, including a symlink's target; ``None`` if it is missing."""
    try:
        await _refuse_leak(engine, container_id)
        request = target(_archive(container_id), engine.api_version, {"path": path})
        response = await engine.http.request("HEAD", request, _IDLE_TIMEOUT)
        path_stat = json.loads(base64.b64decode(response.headers.get("x-docker-container-path-stat") or "e30="))
        mode = int(path_stat.get("mode") or 0)
        return PathStat(
            size=int(path_stat.get("size") or 0),
            is_folder=bool(mode & _GO_FOLDER),
            target=str(path_stat.get("linkTarget") or "") if mode & _GO_LINK else "",
            changed=str(path_stat.get("mtime") or ""),
            is_special=bool(mode & _GO_SPECIAL),
            mode=mode & 0o777,
        )
    except ValueError as error:
        raise BadResponse("The engine's description of the file is garbled.", original=str(error)) from error
    except NotFound:
        # A HEAD response has no body, so check whether it is the container that is missing.
        try:
            await engine.request("GET", f"/containers/{segment(container_id)}/json")
        except NotFound as error:
            raise NotFound("The container no longer exists.", status=404, original=error.original) from error
        return None


async def read[T](engine: Caller, container_id: str, path: str, consume: Callable[[BinaryIO], T]) -> T:
    """Streams a container's file or directory as a tar archive to ``consume``, which runs in a thread.

    The download stops when ``consume`` returns, even if it has not read everything.
    """

    def request(connection: _ArchiveConnection) -> T:
        connection.perform("GET", _archive(container_id), {"path": path})
        return consume(io.BufferedReader(connection))

    await _refuse_leak(engine, container_id)
    return await _in_thread(engine, request)


async def write(
    engine: Caller, container_id: str, folder: str, produce: Callable[[BinaryIO], None], over_folders: bool
) -> None:
    """Calls ``produce`` in a thread to write a tar stream, and extracts that stream into a container directory.

    A file may replace a directory only if ``over_folders`` is set.
    """
    await _refuse_leak(engine, container_id)
    params = ({} if over_folders else {"noOverwriteDirNonDir": "true"}) | {"path": folder}
    await _in_thread(engine, lambda connection: connection.perform("PUT", _archive(container_id), params, produce))


async def _in_thread[T](engine: Caller, work: Callable[[_ArchiveConnection], T]) -> T:
    connection = _ArchiveConnection(engine)

    def run() -> T:
        try:
            return work(connection)
        except (ConnectionError, TimeoutError, ValueError) as error:
            raise Disconnected("The connection to the engine was lost.", original=str(error)) from error
        except tarfile.TarError as error:
            raise Disconnected("The file transfer from the engine is incomplete.", original=str(error)) from error

    thread = asyncio.ensure_future(asyncio.to_thread(run))
    thread.add_done_callback(lambda _: connection.release())
    try:
        return await asyncio.shield(thread)
    except asyncio.CancelledError:
        connection.interrupt()
        await asyncio.gather(thread, return_exceptions=True)
        raise
