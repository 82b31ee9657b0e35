"""Creates the right type of connection for a Docker engine's URL.

Can also expose a connection as a local unix socket, for use by the docker CLI.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator

from backends.engine.contexts import EndpointSpec
from backends.engine.pipes import PlainPipe, relay
from backends.model.api import NodeLink
from backends.nodes.transport.private import PrivateDirectory
from backends.util.errors import BackendError, Unsupported


def transport_for(spec: EndpointSpec) -> NodeLink:
    """Creates an unopened connection for a ``unix://`` or ``tcp://`` endpoint. Raises ``Unsupported`` for other
    schemes.

    Each implementation is imported on first use.
    """
    if spec.scheme == "unix":
        from backends.nodes.transport.local import LocalNodeLink

        return LocalNodeLink(spec)
    if spec.scheme == "tcp":
        from backends.nodes.transport.tls import TcpNodeLink

        return TcpNodeLink(spec)
    raise Unsupported(
        f"{spec.url} from {spec.origin} uses the unsupported scheme {spec.scheme}.",
        hint="Use unix:///path, tcp://host:port or ssh://user@host.",
    )


@contextlib.asynccontextmanager
async def local_socket(link: NodeLink) -> AsyncIterator[str]:
    """Yields the path of a local unix socket that leads to a Docker engine.

    ``link`` is an open connection to that engine. Some connections, such as SSH, have no local socket. For those, a
    temporary socket forwards to the engine. Raises ``Unreachable`` if the temporary socket cannot be created.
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
