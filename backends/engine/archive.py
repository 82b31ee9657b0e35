"""Container files as tar streams.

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
from collections.abc import Callable, Mapping
from http.client import HTTPConnection, HTTPException, HTTPResponse
from typing import BinaryIO, TypeVar, cast
from urllib.parse import quote

from backends.api import PathStat
from backends.engine.exec import Caller
from backends.engine.paths import segment
from backends.engine.responses import error_message, status_error
from backends.errors import Disconnected, NotFound

_T = TypeVar("_T")
#: Seconds without data after which a stream counts as lost; writing a large file to a slow disk takes a while.
_IDLE_TIMEOUT = 120.0
_BUFFER = 1024 * 1024
#: Bits of Go's ``os.FileMode``.
_GO_FOLDER, _GO_LINK = 1 << 31, 1 << 27
#: Device, pipe, socket, character device, irregular.
_GO_SPECIAL = 1 << 26 | 1 << 25 | 1 << 24 | 1 << 21 | 1 << 19


class _ArchiveConnection(HTTPConnection):
    """HTTP connection to an engine's Unix socket, for one ``/containers/ID/archive`` request."""

    def __init__(self, engine: Caller) -> None:
        super().__init__("docker")
        self._engine = engine
        self.cancelled = False

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(_IDLE_TIMEOUT)
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, _BUFFER)
        self.sock.connect(self._engine.socket_path)
        if self.cancelled:  # before there was a socket to shut down
            raise ConnectionAbortedError

    def send_head(
        self, method: str, container_id: str, path: str, headers: Mapping[str, str], over_folders: bool = False
    ) -> None:
        """Sends the request line and headers of a request to ``/containers/ID/archive``, the API of ``docker cp``.

        ``path`` is a file or directory in the container. ``over_folders`` lets an upload replace a directory with a
        file, or a file with a directory.
        """
        defaults, query = self._engine.defaults, f"path={quote(path, errors='surrogateescape')}"
        query += "" if over_folders else "&noOverwriteDirNonDir=true"
        self.putrequest(
            method,
            f"{defaults.prefix}/v{self._engine.api_version}/containers/{segment(container_id)}/archive?{query}",
            skip_host=True,
            skip_accept_encoding=True,
        )
        for name, text in {**defaults.headers, **headers}.items():
            self.putheader(name, text)
        self.endheaders()

    def checked_response(self) -> HTTPResponse:
        """Waits for the response. Raises ``BackendError`` for an error status."""
        response = self.getresponse()
        if response.status >= 300:
            raise status_error(response.status, error_message(response.read(_BUFFER)))
        return response

    def stop(self) -> None:
        """Shuts down the socket, which ends the thread that uses the connection."""
        self.cancelled = True
        with contextlib.suppress(OSError, AttributeError):
            self.sock.shutdown(socket.SHUT_RDWR)


class _Chunks(io.RawIOBase):
    """Writable file that sends each write as one chunk of the request body."""

    def __init__(self, sock: socket.socket) -> None:
        self._sock = sock

    def writable(self) -> bool:
        return True

    def write(self, data: object) -> int:
        view = memoryview(cast(bytes, data))
        if view.nbytes:
            self._sock.sendall(b"%x\r\n" % view.nbytes)
            self._sock.sendall(view)
            self._sock.sendall(b"\r\n")
        return view.nbytes


async def stat(engine: Caller, container_id: str, path: str) -> PathStat | None:
    """Returns the metadata of a path in a container, including a symlink's target; ``None`` if it is missing."""

    def request(connection: _ArchiveConnection) -> PathStat:
        connection.send_head("HEAD", container_id, path, {})
        path_stat = json.loads(
            base64.b64decode(connection.checked_response().getheader("X-Docker-Container-Path-Stat") or "e30=")
        )
        mode = int(path_stat.get("mode") or 0)
        return PathStat(
            size=int(path_stat.get("size") or 0),
            is_folder=bool(mode & _GO_FOLDER),
            target=str(path_stat.get("linkTarget") or "") if mode & _GO_LINK else "",
            changed=str(path_stat.get("mtime") or ""),
            is_special=bool(mode & _GO_SPECIAL),
            mode=mode & 0o777,
        )

    try:
        return await _in_thread(engine, request)
    except NotFound:
        # A HEAD response has no body, so check whether it is the container that is missing.
        try:
            await engine.call("GET", f"/containers/{segment(container_id)}/json")
        except NotFound as error:
            raise NotFound("The container no longer exists.", status=404, original=error.original) from error
        return None


async def read(engine: Caller, container_id: str, path: str, consume: Callable[[BinaryIO], _T]) -> _T:
    """Streams a container's file or directory as a tar archive to ``consume``, which runs in a thread.

    The download stops when ``consume`` returns, even if it has not read everything.
    """

    def request(connection: _ArchiveConnection) -> _T:
        connection.send_head("GET", container_id, path, {})
        return consume(cast(BinaryIO, connection.checked_response()))

    return await _in_thread(engine, request)


async def write(
    engine: Caller, container_id: str, folder: str, produce: Callable[[BinaryIO], None], over_folders: bool
) -> None:
    """Calls ``produce`` in a thread to write a tar stream, and extracts that stream into a container directory.

    A file may replace a directory only if ``over_folders`` is set.
    """

    def request(connection: _ArchiveConnection) -> None:
        headers = {"Transfer-Encoding": "chunked", "Content-Type": "application/x-tar"}
        connection.send_head("PUT", container_id, folder, headers, over_folders)
        try:
            produce(cast(BinaryIO, _Chunks(connection.sock)))
            connection.sock.sendall(b"0\r\n\r\n")
        except (BrokenPipeError, ConnectionResetError):
            pass  # the engine rejected the upload midway; the response says why
        connection.checked_response().read()

    await _in_thread(engine, request)


async def _in_thread(engine: Caller, work: Callable[[_ArchiveConnection], _T]) -> _T:
    connection = _ArchiveConnection(engine)

    def run() -> _T:
        try:
            return work(connection)
        except (HTTPException, ConnectionError, TimeoutError, ValueError) as error:
            raise Disconnected("The connection to the engine was lost.", original=str(error)) from error
        except tarfile.TarError as error:
            raise Disconnected("The file transfer from the engine is incomplete.", original=str(error)) from error
        finally:
            connection.close()

    thread = asyncio.ensure_future(asyncio.to_thread(run))
    try:
        return await asyncio.shield(thread)
    except asyncio.CancelledError:
        connection.stop()
        await asyncio.gather(thread, return_exceptions=True)
        raise
