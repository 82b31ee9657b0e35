"""Carries a helper's archive through a FIFO and an SSH session, because the engine's own copying is slow.

The FIFO is in a private directory of the SSH user, and only until both sides have opened it. Each side first opens it
for both reading and writing, so that neither blocks if the other has died.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
from collections.abc import Awaitable, Callable

from backends.model.api import EngineSession, NodeLink, TcpPipe
from backends.util.errors import BackendError, Disconnected
from backends.util.quoting import command_line

_START_LIMIT = 5.0
_SCRIPT = (
    'umask 077; trap exit HUP PIPE TERM; mkdir "$0" || exit; trap "rm -rf $0" EXIT; '
    'mkfifo "$0/fifo" && exec 3<>"$0/fifo" && printf + && read -r go && exec {}"$0/fifo" 3<&- && rm -r "$0" && exec cat'
)


async def open_fifo(link: NodeLink, *, writes: bool) -> tuple[str, TcpPipe] | None:
    """Returns the directory of a new FIFO on the node and a pipe to it, or ``None`` if that is not possible."""
    directory = f"/tmp/dnet-tui-data-{secrets.token_hex(8)}"
    command = command_line("exec sh -c", _SCRIPT.format(">" if writes else "<"), directory)
    with contextlib.suppress(BackendError, OSError), contextlib.ExitStack() as stack:
        async with asyncio.timeout(_START_LIMIT):
            pipe = await link.bulk_pipe(command)
            stack.callback(pipe.close)
            if await pipe.read() == b"+":
                stack.pop_all()
                return directory, pipe
    return None


class BypassedSession:
    """The session of a helper that has opened the FIFO as its stdin or stdout."""

    def __init__(self, session: EngineSession, pipe: TcpPipe, *, writes: bool) -> None:
        async def read_pipe() -> tuple[str, bytes]:
            return "stdout", await pipe.read()

        self._session, self._pipe = session, pipe
        self._frames: asyncio.Queue[tuple[str, bytes]] = asyncio.Queue(1)
        sources = [session.read_stream] if writes else [session.read_stream, read_pipe]
        self._pumps = [asyncio.create_task(self._pump(source)) for source in sources]

    async def _pump(self, read: Callable[[], Awaitable[tuple[str, bytes]]]) -> None:
        with contextlib.suppress(BackendError, OSError):
            while (frame := await read())[1]:
                await self._frames.put(frame)
        await self._frames.put(("stdout", b""))

    async def read_stream(self) -> tuple[str, bytes]:
        return await self._frames.get()

    async def write(self, data: bytes) -> None:
        try:
            await self._pipe.write(data)
        except OSError as error:
            raise Disconnected("the connection was lost") from error

    async def write_eof(self) -> None:
        await self._pipe.write_eof()

    async def close(self) -> None:
        self._pipe.close()
        for pump in self._pumps:
            pump.cancel()
        await self._session.close()
