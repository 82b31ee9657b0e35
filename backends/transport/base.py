"""Creates the right type of connection for a Docker engine's URL, and exposes any connection as a local unix socket
that the docker CLI can use.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator

from backends.api import NodeLink
from backends.contexts import EndpointSpec
from backends.errors import BackendError, Unsupported
from backends.pipes import PlainPipe, relay
from backends.transport.private import PrivateDirectory


def transport_for(spec: EndpointSpec) -> NodeLink:
    """Creates an unopened connection for a ``unix://`` or ``tcp://`` endpoint. Raises ``Unsupported`` for other
    schemes.

    Each implementation is imported on first use.
    """
    if spec.scheme == "unix":
        from backends.transport.local import LocalNodeLink

        return LocalNodeLink(spec)
    if spec.scheme == "tcp":
        from backends.transport.tls import TcpNodeLink

        return TcpNodeLink(spec)
    raise Unsupported(
        f"{spec.url} from {spec.origin} uses the unsupported scheme {spec.scheme}.",
        hint="Use unix:///path, tcp://host:port or ssh://user@host.",
    )


@contextlib.asynccontextmanager
async def local_socket(link: NodeLink) -> AsyncIterator[str]:
    """Yields the path of a local unix socket that connects to the Docker engine behind the open connection ``link``.

    If there is no such socket, as with SSH, a temporary one forwards to the engine. Raises ``Unreachable`` if it cannot
    be created.
    """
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
