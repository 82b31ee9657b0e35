"""HTTP server on a unix socket that acts as one simulated Docker engine."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import re
import shutil
import tempfile
from collections.abc import Awaitable

from backends.demo.api import Api, resolve
from backends.demo.handlers import (  # noqa: F401  importing these modules registers their handlers
    archive,
    change_local,
    change_swarm,
    data_helper,
    execs,
    images,
    new_container,
    read_local,
    read_swarm,
    streams,
)
from backends.demo.http import (
    HttpError,
    HttpRequest,
    HttpResponse,
    Reply,
    Stream,
    chunk,
    head,
    json_response,
    read_request,
)
from backends.demo.make.network import add_builtin_networks
from backends.demo.make.node import GIB
from backends.demo.scenario import Scene
from backends.demo.scenes import SCENARIOS
from backends.demo.world import FakeHost

_LOG = logging.getLogger(__name__)
_VERSION_PREFIX = re.compile(r"^/v\d+\.\d+(?=/)")
#: Event loop iterations from accepting a connection to the start of its handler.
_ACCEPT_TURNS = 4


class FakeServer:
    """Serves a simulated Docker Engine API on a Unix socket.

    ``scenario`` is the simulated swarm. ``host`` is the machine whose engine is simulated. If ``host`` is omitted, the
    scenario's default machine is used.
    """

    def __init__(self, scenario: str | Scene = "demo", *, host: FakeHost | None = None) -> None:
        self.scene = scene = SCENARIOS[scenario]() if isinstance(scenario, str) else scenario
        self.world = scene.world
        host = host or self.world.hosts[scene.host]
        self.api = Api(self.world, host, scene.orchestrator, scene.rollouts, self._start_standalone)
        self.socket_path = ""
        """Path of the Unix socket. If it is empty, ``start`` creates the socket in a temporary directory."""
        self._folder: str | None = None
        self._server: asyncio.Server | None = None
        self._background: list[asyncio.Task[None]] = []
        self.child_servers: dict[tuple[str, str], FakeServer] = {}
        """Servers that this server has started for other hosts. The key is ``(name, "")`` for a swarm node, and
        ``(name, address)`` for a host outside the swarm.
        """
        self._connections: dict[asyncio.Task[None], asyncio.StreamWriter] = {}

    async def start(self) -> None:
        """Starts listening, and starts the background tasks of the simulated scenario.

        If several servers share a scenario, only the first one starts those tasks.
        """
        if not self.socket_path:
            self._folder = tempfile.mkdtemp(prefix="dnet-fake-")
            self.socket_path = os.path.join(self._folder, "engine.sock")
        await self.listen()
        if not self.scene.alive:
            self.scene.alive = True
            self._background = [asyncio.create_task(step()) for step in self.scene.background]

    async def listen(self) -> None:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self.socket_path)
        self._server = await asyncio.start_unix_server(self._serve, self.socket_path, limit=1 << 20)

    async def hang_up(self) -> None:
        """Simulates an outage: drops all connections and refuses new ones until ``listen`` is called.

        Docker events are still recorded, so a client can catch up afterwards with ``GET /events?since=``.
        """
        server, self._server = self._server, None
        if server is not None:
            # asyncio leaks a connection that it has accepted but not yet served when the server closes.
            with contextlib.closing(server):
                for listener in server.sockets:
                    server.get_loop().remove_reader(listener)
                for _ in range(_ACCEPT_TURNS):
                    await asyncio.sleep(0)
        tasks = list(self._connections)
        for task, writer in list(self._connections.items()):
            writer.transport.abort()
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self.socket_path)

    async def stop(self) -> None:
        for child in self.child_servers.values():
            await child.stop()
        self.child_servers.clear()
        for task in self._background:
            task.cancel()
        await asyncio.gather(*self._background, return_exceptions=True)
        if self._background:
            self.scene.alive = False
        self._background = []
        await self.hang_up()
        if self._folder is not None:
            shutil.rmtree(self._folder, ignore_errors=True)
            self._folder = None

    async def engine_of(self, node: str) -> str:
        """Returns the socket path of a simulated engine for the swarm node with the host name ``node``.

        Starts that engine on first use. It simulates the same swarm as this server.
        """
        if (node, "") not in self.child_servers:
            self.child_servers[node, ""] = type(self)(self.scene, host=self.world.hosts[node])
            await self.child_servers[node, ""].start()
        return self.child_servers[node, ""].socket_path

    async def _start_standalone(self, name: str, address: str) -> str:
        """Returns the socket path of a simulated engine on a host outside the swarm, starting the engine on first use.

        The host is a separate machine even if a swarm node has the same name.
        """
        child = self.child_servers.get((name, address))
        if child is None:
            host = FakeHost(name, address, info={"NCPU": 4, "MemTotal": 8 * GIB, "_slow": name == "slow"})
            add_builtin_networks(self.world, host, swarm=False)
            child = self.child_servers[name, address] = type(self)(self.scene, host=host)
            await child.start()
        return child.socket_path

    # -- connections ---------------------------------------------------------------------------------------

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._connections[task] = writer
        try:
            while await self._handle_request(reader, writer):
                pass
        except ConnectionError, asyncio.CancelledError:
            pass
        except Exception:
            _LOG.exception("a simulated stream failed")
        finally:
            del self._connections[task]
            writer.transport.abort() if writer.is_closing() else writer.close()

    async def _handle_request(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> bool:
        """Handles one request. Returns whether the connection can be reused."""
        request = await read_request(reader)
        if request is None:
            return False
        try:
            reply = await self._reply(request)
        except HttpError as problem:
            reply = json_response({"message": str(problem)}, problem.status)
        except Exception as error:
            # A bug in the simulation must look like an engine error instead of ending the demo.
            _LOG.exception("%s %s", request.method, request.path)
            reply = json_response({"message": f"simulation: {error!r}"}, 500)
        if isinstance(reply, HttpResponse):
            await self._send(request, writer, reply)
            return request.headers.get("connection", "").lower() != "close"
        if isinstance(reply, Stream):
            await self._until_disconnect(reader, self._stream(writer, reply))
        else:
            await reply.run(reader, writer)
        return False

    async def _reply(self, request: HttpRequest) -> Reply:
        request.path = _VERSION_PREFIX.sub("", request.path)
        _, call = resolve(request)
        return await call(self.api)

    def _headers(self, kind: str) -> dict[str, str]:
        return {
            "Api-Version": self.api.host.api,
            "Content-Type": kind,
            "Docker-Experimental": "false",
            "Ostype": "linux",
            "Server": f"Docker/{self.api.host.engine} (linux)",
        }

    async def _send(self, request: HttpRequest, writer: asyncio.StreamWriter, reply: HttpResponse) -> None:
        headers = self._headers(reply.type) | reply.headers
        bodiless = reply.status in (204, 304)
        if not bodiless:
            headers["Content-Length"] = str(len(reply.body))
        body = b"" if bodiless or request.method == "HEAD" else reply.body
        writer.write(head(reply.status, headers))
        writer.write(body)
        await writer.drain()

    async def _stream(self, writer: asyncio.StreamWriter, reply: Stream) -> None:
        writer.write(head(200, self._headers(reply.type) | {"Transfer-Encoding": "chunked", "Connection": "close"}))
        await writer.drain()
        async with contextlib.aclosing(reply.parts) as parts:  # type: ignore[type-var]
            async for part in parts:
                if part:
                    writer.write(chunk(part))
                    await writer.drain()
        writer.write(chunk(b""))
        await writer.drain()

    async def _until_disconnect(self, reader: asyncio.StreamReader, work: Awaitable[None]) -> None:
        """Runs ``work`` until it ends or the client hangs up."""
        task = asyncio.ensure_future(work)
        disconnected = asyncio.ensure_future(reader.read(1))
        try:
            await asyncio.wait({task, disconnected}, return_when=asyncio.FIRST_COMPLETED)
            if task.done():
                task.result()
        finally:
            for part in (task, disconnected):
                part.cancel()
            await asyncio.gather(task, disconnected, return_exceptions=True)
