"""Removes leftover Docker objects if dnet-tui is killed while it creates the relay container.

Once started, the container cleans up after itself. If it is never started, a separate process must remove the container
and its image.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import math
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path

from backends.engine.client import SdkEngine
from backends.engine.contexts import EndpointSpec, TlsMaterial
from backends.model.api import Capability, Engine, ExecRequest, NodeLink
from backends.nodes.probe import helper
from backends.nodes.relay import specs
from backends.nodes.transport.base import transport_for
from backends.nodes.transport.local import LocalNodeLink
from backends.nodes.transport.tls import TcpNodeLink
from backends.util.errors import BackendError
from backends.util.quoting import command_line

#: Runs in isolated mode, with this process's module search path.
_PROGRAM = "import sys; sys.path[:] = sys.argv[2:]; from backends.nodes.relay import guard; guard.main(sys.argv[1])"


def guarded(engine: Engine, label: str) -> contextlib.AbstractAsyncContextManager[None]:
    """Returns a context manager that removes leftover Docker objects if dnet-tui is killed inside the ``with`` block.

    A separate process does the cleanup. It removes the images and never-started containers on ``engine`` that carry the
    Docker label ``label``.
    """
    link = engine.link
    return _locally(link.spec, label) if isinstance(link, LocalNodeLink | TcpNodeLink) else _on_manager(link, label)


@contextlib.asynccontextmanager
async def _locally(spec: EndpointSpec, label: str) -> AsyncIterator[None]:
    """Starts a local shell that removes leftover images and containers if dnet-tui dies inside the ``with`` block.

    On a normal exit, dnet-tui writes a line to the shell's stdin. If the shell reads EOF instead, it runs this module's
    ``main`` to do the cleanup.
    """
    request = json.dumps([spec.url, spec.tls, label], default=str)
    python = (sys.executable, "-I", "-B", "-c", _PROGRAM, request, *sys.path)
    command = ("/bin/sh", "-c", 'read -r line || exec "$@"', "dnet-tui relay", *python)
    process, null = None, subprocess.DEVNULL
    with contextlib.suppress(OSError):
        process = await asyncio.create_subprocess_exec(
            *command, stdin=subprocess.PIPE, stdout=null, stderr=null, start_new_session=True
        )
    try:
        yield
    finally:
        if process is not None:
            await process.communicate(b"\n")


@contextlib.asynccontextmanager
async def _on_manager(link: NodeLink, label: str) -> AsyncIterator[None]:
    """Starts a shell on the manager. If dnet-tui dies inside the ``with`` block, the shell removes leftover images and
    containers.

    A local process could not do this, because it cannot use dnet-tui's SSH connection to the manager.
    """

    async def guard() -> None:
        with contextlib.suppress(BackendError):
            if link.lacks(Capability.COMMANDS) is None:
                docker = "sudo -n docker" if link.sudo else "docker"
                command = command_line("sh -c", specs.GUARD, "dnet-tui relay", label, docker)
                shell = await link.shell(ExecRequest((command,), tty=False))
                try:
                    await asyncio.Future()
                finally:
                    with contextlib.suppress(BackendError):
                        await shell.write(b"\n")
                    await shell.close()

    task = asyncio.create_task(guard(), name="relay guard")  # it may have to wait for an SSH session
    try:
        yield
    finally:
        task.cancel()
        await asyncio.wait([task])


def main(request: str) -> None:
    """Removes the images and never-started containers that a killed dnet-tui has left. Runs in a separate process.

    ``request`` is a JSON list: the engine's URL, its TLS settings, and the label of the objects to remove.
    """
    url, tls, label = json.loads(request)
    if tls is not None:
        ca, cert, key = (name and Path(name) for name in tls[:3])
        tls = TlsMaterial(ca, cert, key, tls[3])

    async def remove() -> None:
        async with contextlib.aclosing(SdkEngine(transport_for(EndpointSpec(url, tls=tls)))) as engine:
            await engine.connect()
            for _ in range(3):  # the engine may still be working on the last request
                await asyncio.sleep(1.0)
                await helper.sweep(engine, math.inf, label)

    asyncio.run(remove())
