"""Chooses the link for an engine's URL, and offers any link as a local socket, for the docker CLI."""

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
    """Creates an unopened link for an endpoint that needs no login. Raises ``Unsupported`` for any other scheme.

    Each type of link is imported on first use.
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
