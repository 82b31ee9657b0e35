"""Chooses how to connect to an engine from the scheme of its URL, such as ``unix://`` or ``ssh://``.

Also provides private local sockets, through which the docker CLI reaches an engine.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
import socket
import stat
import tempfile
import time
from collections.abc import AsyncIterator

from backends.api import NodeLink
from backends.contexts import EndpointSpec
from backends.errors import BackendError, Unreachable, Unsupported
from backends.pipes import PlainPipe, relay

#: Longest path that fits into ``sockaddr_un.sun_path`` with its terminating NUL (unix(7)).
MAX_SOCKET_PATH = 107

_PREFIX = "dnet-"
#: Age in seconds below which a folder may still be waiting for its socket.
_MIN_AGE = 60.0


def transport_for(spec: EndpointSpec) -> NodeLink:
    """Creates an unopened link for an endpoint. Raises ``Unsupported`` for an unknown scheme.

    Each type of link is imported on first use.
    """
    if spec.scheme == "unix":
        from backends.transport.local import LocalNodeLink

        return LocalNodeLink(spec)
    if spec.scheme == "tcp":
        from backends.transport.tls import TcpNodeLink

        return TcpNodeLink(spec)
    if spec.scheme == "ssh":
        from backends.transport.ssh import default_link

        return default_link(spec)
    raise Unsupported(
        f"{spec.url} from {spec.origin} uses the unsupported scheme {spec.scheme}.",
        hint="Use unix:///path, tcp://host:port or ssh://user@host.",
    )


@contextlib.asynccontextmanager
async def local_socket(link: NodeLink) -> AsyncIterator[str]:
    """Yields the path of a unix socket that leads to the engine of an open link. Raises ``Unreachable``."""
    if link.socket_path:
        yield link.socket_path
        return
    clients: set[asyncio.Task[None]] = set()

    async def forward(client: PlainPipe) -> None:
        with contextlib.suppress(OSError, BackendError), contextlib.closing(await link.dial()) as stream:
            await relay(client, stream)

    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(forward(PlainPipe(reader, writer)))
        task.add_done_callback(lambda _: writer.close())
        clients.add(task)

    directory = PrivateDirectory()
    try:
        path = directory.socket("engine.sock")
        with contextlib.closing(await asyncio.start_unix_server(accept, path)):
            yield path
    finally:
        directory.remove()
        for task in clients:
            task.cancel()
        await asyncio.gather(*clients, return_exceptions=True)


class PrivateDirectory:
    """Socket directory that only this user can access (0700).

    The first instance in a process also removes directories left behind by killed processes.
    """

    _swept = False

    def __init__(self) -> None:
        base = tempfile.gettempdir()
        if len(os.fsencode(base)) > MAX_SOCKET_PATH - 40:
            base = "/tmp"  # a deep TMPDIR would make every socket path in it too long
        if not PrivateDirectory._swept:
            PrivateDirectory._swept = True
            sweep(base)
        try:
            self.path = tempfile.mkdtemp(prefix=_PREFIX, dir=base)
        except OSError as error:
            raise Unreachable(
                f"Cannot create a directory for a private socket in {base}: {error.strerror}.", original=str(error)
            ) from error

    def socket(self, name: str) -> str:
        """Returns the path of a socket in this directory, at most ``MAX_SOCKET_PATH`` bytes long."""
        return os.path.join(self.path, name)

    def remove(self) -> None:
        """Removes the directory and its contents, if it still exists."""
        shutil.rmtree(self.path, ignore_errors=True)


def sweep(base: str) -> None:
    """Removes socket directories that killed dnet-tui processes of this user left in ``base``.

    A directory is removed only if nothing listens on its sockets and it is at least a minute old.
    """
    with contextlib.suppress(OSError), os.scandir(base) as entries:
        for entry in entries:
            if entry.name.startswith(_PREFIX):
                with contextlib.suppress(OSError):
                    _remove_dead(entry)


def _remove_dead(folder: os.DirEntry[str]) -> None:
    info = folder.stat(follow_symlinks=False)
    private = stat.S_ISDIR(info.st_mode) and info.st_uid == os.geteuid() and not info.st_mode & 0o077
    if not private or time.time() - info.st_mtime < _MIN_AGE:
        return
    paths = [os.path.join(folder.path, name) for name in os.listdir(folder.path)]
    if all(_is_dead(path) for path in paths):
        for path in paths:
            os.unlink(path)
        os.rmdir(folder.path)


def _is_dead(path: str) -> bool:
    if not stat.S_ISSOCK(os.lstat(path).st_mode):
        return False
    # A datagram socket makes no connection, but its error distinguishes a stream listener from no listener.
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as probe:
        try:
            probe.connect(path)
        except ConnectionRefusedError:
            return True
        except OSError:
            return False
    return False
