"""The demo: a simulated swarm whose engines run in a thread of this process."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn

from backends.cluster.combined import EngineCluster
from backends.cluster.swarm import PER_NODE
from backends.model import Changes, Key, Kind
from backends.model.access.relay_service import RelayPlan, RelayStatus, Route
from backends.model.access.status import NodeAccessStatus, SshObstacle, SshStep
from backends.model.api import Completed, Engine, ExecRequest, ExecSession, Interest
from backends.nodes.transport.local import SocketLink
from backends.util.errors import AuthRefused, TimedOut, Unreachable

if TYPE_CHECKING:
    from backends.demo.scenario import Scene
    from backends.demo.threaded import ThreadedFakeServer
    from backends.history.recording.api import RecordedHistory
    from backends.model.load import Load
    from backends.nodes.cluster_api import HostConnector

#: The nodes of the demo swarm that simulate being unreachable over SSH.
WITHOUT_SSH = ("worker-3",)


class DemoTransport(SocketLink):
    """The connection to the demo's simulated Docker engine, which runs in a thread of this process."""

    endpoint = "the built-in demo"

    def __init__(self, scene: str | Scene) -> None:
        self._scene = scene
        self._server: ThreadedFakeServer | None = None
        self._is_closed = False
        self._lock = threading.Lock()
        """Orders starting and stopping. Each runs in a thread, and so goes on if its caller is cancelled."""

    async def open(self) -> None:
        """Builds the simulated swarm on first use."""
        self._is_closed = False
        server = self._server
        if server is None:
            server = await asyncio.to_thread(self._start)
        self.socket_path = server.socket_path

    async def engine_of(self, node: str) -> str:
        """Returns the socket path of the simulated Docker engine on ``node``."""
        if self._server is None:
            raise Unreachable("The demo has ended.")
        return await asyncio.to_thread(self._server.engine_of, node)

    def program(self, node_id: str, command: str) -> ExecSession:
        """Simulates running one of dnet-tui's helper programs on a node of the demo swarm.

        ``command`` is the command line of the metrics collector, the probe or a root shell.
        """
        from backends.demo.host import FakeRootShell
        from backends.demo.metrics import FakeCollector
        from backends.demo.probe_program import FakeInside
        from backends.nodes.metrics.program import command as reads_load

        if self._server is None:
            raise Unreachable("The demo has ended.")
        if command.endswith("exec sh"):
            return FakeRootShell(self._server, node_id)
        return (FakeCollector if command == reads_load() else FakeInside)(self._server, node_id)

    async def host_logs(self, node_id: str) -> str:
        from backends.demo.past.host_logs import host_logs

        if self._server is None:
            raise Unreachable("The demo has ended.")
        return await self._server.simulate(lambda world: host_logs(world, node_id))

    async def socket_tables(self, node_id: str) -> str:
        from backends.demo.sockets import listening_tables

        if self._server is None:
            raise Unreachable("The demo has ended.")
        return await self._server.simulate(lambda world: listening_tables(world, node_id))

    def open_recording(self) -> RecordedHistory | None:
        """Returns the demo swarm's made-up history for the night before the demo started.

        Returns ``None`` if the current demo scenario has no history.
        """
        from backends.demo.past.recording import DemoRecording

        started = self._server.server.scene.night_ended if self._server is not None else None
        return None if started is None else DemoRecording(started)

    def _start(self) -> ThreadedFakeServer:
        from backends.demo.threaded import ThreadedFakeServer

        with self._lock:
            if self._is_closed:
                raise Unreachable("The demo has ended.")
            if self._server is None:
                self._server = ThreadedFakeServer(self._scene).start()
            return self._server

    async def close(self) -> None:
        self._is_closed = True
        await asyncio.to_thread(self._stop)

    def _stop(self) -> None:
        with self._lock:
            server, self._server = self._server, None
        if server is not None:
            server.stop()


class DemoNode(SocketLink):
    """Connects to the simulated Docker engine of one node in the demo swarm."""

    def __init__(self, demo: DemoTransport, node: str, refuses: Callable[[], bool] = bool) -> None:
        self._demo, self._node, self._refuses = demo, node, refuses
        self.endpoint = "simulated"

    async def open(self) -> None:
        """Starts the node's simulated engine on first use."""
        if self._refuses():
            raise AuthRefused("There is no SSH key for this node (simulated).")
        self.socket_path = await self._demo.engine_of(self._node)


class DemoNodes:
    """Simulates host access to the demo's nodes, for shells and commands.

    SSH fails for the nodes named in ``without_ssh``. They become reachable when the user starts the simulated relay
    service. Implements the ``Nodes`` and ``RelayControl`` protocols.
    """

    local, remote, automatic, shares_machine = True, False, False, False
    relay_image, start_limit = "", 0.0
    waiting = ()
    confirmation = ""
    _OBSTACLE = SshObstacle(
        SshStep.KEY, "no SSH key (simulated)", "Log in to the manager with ssh -A, so that your agent's keys are used."
    )

    def __init__(self, cluster: DemoCluster, without_ssh: Collection[str], *, readonly: bool) -> None:
        self._cluster, self._without_ssh = cluster, without_ssh
        self.relay_service, self.connect_all = self, cluster.connect_all
        self.refusal = "This session is read-only." if readonly else ""
        self.served, self.spare_images = frozenset[str](), dict[str, str]()

    def refuses(self, node_id: str) -> bool:
        return node_id not in self.served and self._cluster.snapshot.node_name(node_id) in self._without_ssh

    def covers(self, node_id: str) -> bool:
        return node_id in self.served

    def access_status(self, node_id: str) -> NodeAccessStatus | None:
        if node_id in self.served:
            relay = RelayStatus("up", Route.HOST, "none: the relay is simulated")
            return NodeAccessStatus(access_method="swarm", obstacle=self._OBSTACLE, relay=relay)
        return NodeAccessStatus(obstacle=self._OBSTACLE) if self.refuses(node_id) else None

    async def plan(self, node_ids: Iterable[str]) -> tuple[RelayPlan, ...]:
        return tuple(RelayPlan(node_id, "simulated") for node_id in node_ids)

    def start(self, plans: Sequence[RelayPlan]) -> None:
        self.served |= {plan.node_id for plan in plans if self.refuses(plan.node_id)}
        for node_id in self.served:
            self._cluster.feed_retry(node_id)

    async def end(self) -> None:
        served, self.served = self.served, frozenset()
        for node_id in served:
            await self._cluster.remove(node_id)
        self.connect_all()

    async def try_again(self, node_id: str) -> None:
        self.connect_all()
        self._cluster.feed_retry(node_id)

    def host_connector(self) -> HostConnector:
        from backends.demo.joining import FakeHostConnector

        return FakeHostConnector(self._cluster)

    def link(self, node_id: str) -> None:
        return None

    def map(self, mappings: object) -> None:
        return None

    async def test(self, node_id: str, mapping: object) -> NodeAccessStatus:
        return NodeAccessStatus(problem=Unreachable("The demo makes no SSH connections."))

    def _login(self, node_id: str, request: ExecRequest) -> ExecRequest:
        """Rewrites ``request`` so that it simulates a login shell on a node.

        A simulated SSH login runs as the user ``ops``. On a node that is reached without SSH, the shell runs as root.
        """
        script = ("-c", " ".join(request.command)) if request.command else ()
        request = replace(request, command=("bash", *script))
        return request if node_id in self.served else replace(request, user="ops", workdir="/home/ops")

    async def shell(self, node_id: str, request: ExecRequest) -> ExecSession:
        return await self._cluster.exec(Key(Kind.NODE, node_id), self._login(node_id, request))

    async def run(self, node_id: str, command: str, *, limit: float = 30.0) -> Completed:
        from backends.operations.exec_results import ExecResult, run_one

        if "dnet-tui-logs" in command:
            await self._cluster.engine_at(node_id)
            return Completed(0, (await self._cluster.transport.host_logs(node_id)).encode(), b"")
        if "dnet-tui-ports" in command:
            await self._cluster.engine_at(node_id)
            return Completed(0, (await self._cluster.transport.socket_tables(node_id)).encode(), b"")
        request, blank = self._login(node_id, ExecRequest((command,), tty=False)), ExecResult("", "", "", node_id)
        try:
            async with asyncio.timeout(limit):
                result = await run_one(self._cluster, Key(Kind.NODE, node_id), blank, request, asyncio.Semaphore())
        except TimeoutError as error:
            raise TimedOut(f"The command did not finish within {limit:g} s.") from error
        if result.code is None:
            raise Unreachable(result.problem)
        return Completed(result.code, result.stdout, result.stderr, result.skipped)

    async def connect(self, node_id: str, host: str, port: int) -> NoReturn:
        raise Unreachable("The demo's simulated nodes cannot open TCP connections.")


class DemoCluster(EngineCluster):
    """The simulated swarm used in demo mode.

    At first it connects to only one node's engine. It connects to the rest when the UI first needs per-node data, such
    as volumes.
    """

    def __init__(
        self,
        demo: DemoTransport,
        engine_for: Callable[..., Engine],
        *,
        without_ssh: Collection[str] | None = None,
        readonly: bool = False,
        **options: Any,
    ) -> None:
        """Creates the demo's cluster.

        ``without_ssh`` lists the nodes on which the simulated SSH login fails. The user can reach those nodes by
        starting the simulated relay service.

        With ``without_ssh=None``, only the Docker engines are simulated, so no shell can be opened on any node.
        """
        super().__init__(engine_for(demo), **options)
        self._nodes = DemoNodes(self, without_ssh, readonly=readonly) if without_ssh is not None else None
        self.transport, self._engine_for, self._all = demo, engine_for, False
        self.subscribe(self._sync_nodes)

    @property
    def nodes(self) -> DemoNodes | None:
        return self._nodes

    def connect_all(self) -> None:
        self._all = True
        self._sync_nodes()

    def _refuses(self, node_id: str) -> bool:
        return self._nodes is not None and self._nodes.refuses(node_id)

    def watch(self, interest: Interest) -> None:
        """Sets which data the UI needs.

        The first request for per-node data, such as volumes, connects to all simulated nodes.
        """
        super().watch(interest)
        if (interest.load or interest.kinds & PER_NODE) and not self._all:
            self.connect_all()

    def _sync_nodes(self, _: Changes | None = None) -> None:
        for node in self.snapshot.nodes.values() if self._all and self.snapshot.engine is not None else ():
            is_known = node.id in self._others or node.id == self.snapshot.node_id
            if node.state != "down" and not is_known:
                link = DemoNode(self.transport, node.hostname, partial(self._refuses, node.id))
                self.add(node.id, self._engine_for(link))

    async def exec(self, key: Key, request: ExecRequest) -> ExecSession:
        """Starts a command in a simulated container, or on a node."""
        from backends.demo.handlers.execs import NODE_TOOLS, THE_HOST

        if request.tools is not None:
            request = replace(request, command=request.command or ("bash",), env=(*request.env, NODE_TOOLS), tools=None)
        if key.kind is not Kind.NODE:
            return await super().exec(key, request)
        self._raise_if_down(key.id)
        return await (await self.engine_at(key.id)).exec(THE_HOST, request)

    def _raise_if_down(self, node_id: str) -> None:
        node = self.snapshot.nodes.get(node_id)
        if node is not None and node.state == "down":
            raise Unreachable(f"{node.name} is down.")

    async def _start_program(self, node_id: str, command: str) -> ExecSession:
        self._raise_if_down(node_id)
        if self._refuses(node_id):
            raise Unreachable("There is no SSH key for this node (simulated).")
        return self.transport.program(node_id, command)

    def history(self, name: str) -> Sequence[Load]:
        """Returns recent CPU and network samples of the simulated cluster.

        Made-up earlier samples are added, so that the charts are full from the start.
        """
        from random import Random

        from msgspec.structs import replace

        from backends.nodes.metrics.history import SHORT

        past, rng = super().history(name), Random(name)
        if not past:
            return past
        first, factors = past[0], [rng.uniform(0.5, 1.5) for _ in range(SHORT)][len(past) :]
        padding = [replace(first, cpu=first.cpu * n, received=first.received * n, sent=first.sent * n) for n in factors]
        return [*padding, *past]

    def _name_of(self, address: str) -> str:
        from backends.demo.sockets import OUTSIDE, OUTSIDE_NAME

        return OUTSIDE_NAME if address == OUTSIDE else address

    async def _ensure_connected(self, node_id: str) -> None:
        if node_id in ("", self.snapshot.node_id):
            return
        self.connect_all()
        if self._refuses(node_id):
            name = self.snapshot.node_name(node_id)
            raise Unreachable(f"{name}: there is no SSH key for it (simulated).", nodes=(name,))
        if node_id in self._others:
            await self._wait_for_link(node_id)
