"""The demo: a simulated swarm whose engines run in a thread of this process."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from backends.api import Engine, ExecRequest, ExecSession, Interest
from backends.cluster import EngineCluster
from backends.errors import Unreachable
from backends.model import Changes, Key
from backends.swarm import PER_NODE
from backends.transport.local import SocketLink

if TYPE_CHECKING:
    from backends.fake import ThreadedFakeServer
    from backends.fake.scenario import Scene
    from backends.model.load import Load


class DemoTransport(SocketLink):
    """A link to the simulated engine, which runs in a thread of this process."""

    endpoint = "the built-in demo"

    def __init__(self, scene: str | Scene) -> None:
        self._scene = scene
        self._server: ThreadedFakeServer | None = None

    async def open(self) -> None:
        """Builds the simulated swarm on first use."""
        if self._server is None:
            self._server = await asyncio.to_thread(self._start)
        self.socket_path = self._server.socket_path

    async def engine_of(self, node: str) -> str:
        """Returns the socket path of the simulated Docker engine on ``node``."""
        if self._server is None:
            raise Unreachable("The demo has ended.")
        return await asyncio.to_thread(self._server.engine_of, node)

    def program(self, node_id: str, command: str) -> ExecSession:
        """Simulates running one of dnet-tui's helper scripts on a node of the demo swarm.

        ``command`` selects the script: one reports resource usage, and one diagnoses network problems.
        """
        from backends.fake.probe_program import FakeInside
        from backends.fake.watcher import FakeWatcher
        from backends.watcher.program import command as reads_load

        if self._server is None:
            raise Unreachable("The demo has ended.")
        return (FakeWatcher if command == reads_load() else FakeInside)(self._server, node_id)

    def _start(self) -> ThreadedFakeServer:
        from backends.fake import ThreadedFakeServer

        return ThreadedFakeServer(self._scene).start()

    async def close(self) -> None:
        """Stops the simulated swarm."""
        if self._server is not None:
            server, self._server = self._server, None
            await asyncio.to_thread(server.stop)


class DemoNode(SocketLink):
    """Connects to the simulated Docker engine of one node in the demo swarm."""

    def __init__(self, demo: DemoTransport, node: str) -> None:
        self._demo, self._node = demo, node
        self.endpoint = "simulated"

    async def open(self) -> None:
        """Starts the node's simulated engine on first use."""
        self.socket_path = await self._demo.engine_of(self._node)


class DemoCluster(EngineCluster):
    """The simulated swarm used in demo mode.

    At first it connects to only one node's engine. It connects to the rest when the UI first needs per-node data, such
    as volumes.
    """

    def __init__(self, demo: DemoTransport, engine_for: Callable[..., Engine], **options: Any) -> None:
        super().__init__(engine_for(demo), **options)
        self._demo, self._engine_for, self._all = demo, engine_for, False
        self.subscribe(self._sync_nodes)

    def watch(self, interest: Interest) -> None:
        """Sets which data the UI needs.

        The first request for per-node data, such as volumes, connects to all simulated nodes.
        """
        super().watch(interest)
        if (interest.load or interest.kinds & PER_NODE) and not self._all:
            self._all = True
            self._sync_nodes()

    def _sync_nodes(self, _: Changes | None = None) -> None:
        for node in self.snapshot.nodes.values() if self._all and self.snapshot.engine is not None else ():
            if node.state != "down" and node.id not in self._others and node.id != self.snapshot.node_id:
                self.add(node.id, self._engine_for(DemoNode(self._demo, node.hostname)))

    async def exec(self, key: Key, request: ExecRequest) -> ExecSession:
        """Starts a command in a simulated container."""
        from backends.fake.routes.execs import NODE_TOOLS

        if request.tools is not None:
            request = replace(request, command=request.command or ("bash",), env=(*request.env, NODE_TOOLS), tools=None)
        return await super().exec(key, request)

    async def _start_program(self, node_id: str, command: str) -> ExecSession:
        node = self.snapshot.nodes.get(node_id)
        if node is not None and node.state == "down":
            raise Unreachable(f"{node.name} is down.")
        return self._demo.program(node_id, command)

    def history(self, name: str) -> Sequence[Load]:
        """Returns recent CPU and network samples of the simulated cluster.

        Made-up earlier samples are added, so that the charts are full from the start.
        """
        from random import Random

        from msgspec.structs import replace

        from backends.watcher.history import SHORT

        past, rng = super().history(name), Random(name)
        if not past:
            return past
        first, factors = past[0], [rng.uniform(0.5, 1.5) for _ in range(SHORT)][len(past) :]
        padding = [replace(first, cpu=first.cpu * n, received=first.received * n, sent=first.sent * n) for n in factors]
        return [*padding, *past]

    def _name_of(self, address: str) -> str:
        from backends.fake.sockets import OUTSIDE, OUTSIDE_NAME

        return OUTSIDE_NAME if address == OUTSIDE else address

    async def _ensure_connected(self, node_id: str) -> None:
        self._all = True
        self._sync_nodes()
        if node_id in self._others:
            await self._wait_for_link(node_id)
