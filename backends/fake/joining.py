"""Simulated hosts that may join the swarm: their engines, their shells and the network between them."""

from __future__ import annotations

import asyncio
import contextlib
import re
from collections.abc import Callable

from backends.access.names import parse_hop
from backends.api import Completed, Engine, NodeLink
from backends.cluster_api import Cluster, JoinTarget, Machine
from backends.contexts import EndpointSpec
from backends.errors import NotFound, Unreachable
from backends.fake.engine_json import Obj
from backends.fake.program import FakeProgram
from backends.model import Snapshot
from backends.transport.base import transport_for
from backends.transport.local import SocketLink

#: (from, to, protocol, port) of blocked traffic; empty matches all.
Rule = tuple[str, str, str, int]


class FakeNet:
    """Simulated network for testing a machine's swarm ports before the machine joins."""

    def __init__(self) -> None:
        self.blocked: set[Rule] = set()
        self.receivers: dict[str, list[asyncio.Queue[str]]] = {}
        """Queues for test packets, by IP address. Concurrent join checks can have several on one machine."""

    def passes(self, source: str, target: str, protocol: str, port: int) -> bool:
        """Returns whether traffic from ``source`` can reach a port on ``target``."""
        return not any(
            (not a or a == source) and (not b or b == target) and (not p or p == protocol) and (not n or n == port)
            for a, b, p, n in self.blocked
        )


class FakeMachine:
    """Simulated host that answers the shell commands which check a machine before it joins the swarm.

    Implements ``backends.joining.machine.Machine``.
    """

    sudo = False

    def __init__(
        self, name: str, address: str, net: FakeNet, clock: Callable[[], float], *, tools: str = "python3 bash",
        ahead: float = 0.004, missing: str = "",
    ) -> None:  # fmt: skip
        self.name, self.address, self.net = name, address, net
        self._clock, self._tools, self._ahead, self._missing = clock, tools.split(), ahead, missing

    async def run(self, command: str, *, limit: float = 30.0) -> Completed:
        if command.startswith("date"):
            return Completed(0, f"{self._clock() + self._ahead:.6f}\n".encode(), b"")
        if not command.startswith("sh -c"):
            return Completed(0, b"", b"")
        lines = ["bash=/usr/bin/bash"] if "bash" in self._tools else []
        lines += [f"missing={name}" for name in self._missing.split()]
        lines.append(f"uplink={self.address}")
        return Completed(0, ("\n".join(lines) + "\n").encode(), b"")

    async def start(self, command: str) -> FakePortTest:
        return FakePortTest(self, "python" if "python3" in self._tools else "")


class FakePortTest(FakeProgram):
    """Simulates ``backends.on_node.ports``, which tests a host's swarm ports before it joins."""

    def __init__(self, machine: FakeMachine, by: str) -> None:
        super().__init__(by)
        self._address, self._net = machine.address, machine.net

    async def respond(self, request: Obj) -> Obj:
        if request["do"] == "connect":
            results = {True: "open", False: "timed out"}
            connected = [
                {"host": host, "port": port, "result": results[self._net.passes(self._address, host, "tcp", port)]}
                for host, port in request["to"]
            ]
            return {"connected": connected}
        if request["do"] == "mark":
            for host, port, text in request["to"]:
                if self._net.passes(self._address, host, "udp", port):
                    for queue in self._net.receivers.get(host, ()):
                        queue.put_nowait(text)
            return {"problems": [""] * len(request["to"])}
        return await self._receive(request) if request["do"] == "sniff" else {}

    async def _receive(self, request: Obj) -> Obj:
        queue, texts = asyncio.Queue[str](), set[str]()
        self._net.receivers.setdefault(self._address, []).append(queue)
        self.send({"id": request["id"], "more": True})
        try:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(request["limit"]):
                    while len(texts) < request["marks"]:
                        if (text := await queue.get()).startswith(request["marker"]):
                            texts.add(text)
        finally:
            self._net.receivers[self._address].remove(queue)
        return {"packets": [["passed", "", "", text, 1] for text in texts]}


class FakeJoinCandidate:
    """Simulated host that is about to join the swarm. Its Docker engine is a separate simulated server."""

    reach = None

    def __init__(self, text: str, machine: FakeMachine, manager: Engine, engine_for: Callable[[NodeLink], Engine]):
        self.login = text
        self._machine = machine
        self._transport = _CandidateTransport(manager, machine)
        self.engine = engine_for(self._transport)
        self._open = False

    async def open(self, *, again: bool = False) -> Machine:
        await self.engine.connect()
        self._open = True
        return self._machine

    async def machine(self) -> Machine | None:
        return self._machine if self._open else None

    async def close(self) -> None:
        await self.engine.aclose()


class _CandidateTransport(SocketLink):
    """Link to the engine of a simulated machine."""

    def __init__(self, manager: Engine, machine: FakeMachine) -> None:
        self._manager, self._machine = manager, machine
        self.endpoint = f"ssh://{machine.address}"
        self._inner: NodeLink | None = None

    async def open(self) -> None:
        path = f"/_fake/machine?name={self._machine.name}&address={self._machine.address}"
        try:
            response = await self._manager.call("POST", path)
        except NotFound as error:
            raise Unreachable(f"{self._machine.address} does not respond.") from error
        socket = str(response.get("socket", "")) if isinstance(response, dict) else ""
        self._inner = transport_for(EndpointSpec(f"unix://{socket}", origin="the demo"))
        await self._inner.open()
        self.socket_path = self._inner.socket_path

    async def close(self) -> None:
        if self._inner is not None:
            await self._inner.close()


class FakeHostConnector:
    """Provides simulated hosts to add to the swarm, in place of SSH connections.

    Some hosts simulate problems. The host ``slow`` times out when joining, and the name ``nowhere`` does not resolve. A
    host whose address ends in ``.28`` has the same name as another node and drops incoming UDP.
    """

    def __init__(
        self,
        engine: Engine,
        engine_for: Callable[[NodeLink], Engine],
        snapshot: Callable[[], Snapshot],
        clock: Callable[[], float],
    ) -> None:
        self._engine, self._engine_for, self._snapshot, self._clock = engine, engine_for, snapshot, clock
        self.net = FakeNet()
        self._candidate_count = 0

    def target(self, text: str) -> JoinTarget:
        try:
            target = parse_hop(text)
        except ValueError as error:
            raise Unreachable(
                f"{text!r} is not a valid host.", hint="user@host, user@host:port, or a Host in ~/.ssh/config"
            ) from error
        if target.host == "nowhere":
            raise Unreachable("The name nowhere cannot be resolved.", hint="Enter its IP address.")
        names = {node.hostname for node in self._snapshot().nodes.values()}
        self._candidate_count += 1
        by_address = bool(re.fullmatch(r"[\d.]+", target.host))
        address = target.host if by_address else f"10.20.1.{100 + self._candidate_count}"
        name = target.host
        if by_address:
            stem = "worker-" if any(one.startswith("worker-") for one in names) else "node"
            name = next(f"{stem}{n}" for n in range(6, 999) if f"{stem}{n}" not in names)
        if address.endswith(".28"):
            name = "worker-3"
            self.net.blocked |= {("", address, "udp", 7946), ("", address, "udp", 4789)}
        return FakeJoinCandidate(
            text, FakeMachine(name, address, self.net, self._clock), self._engine, self._engine_for
        )

    def machine(self, node_id: str) -> Machine | str:
        """Returns a node's simulated machine. For worker-4, returns an error message to simulate a changed host key."""
        node = self._snapshot().nodes.get(node_id)
        if node is None:
            return FakeMachine("box", "192.168.7.21", self.net, self._clock)
        if node.name == "worker-4":
            return "its host key has changed"
        return FakeMachine(node.name, node.address, self.net, self._clock, ahead=0.0)

    def remember(self, hostname: str, text: str) -> None:
        """Does nothing: simulated nodes have no SSH login to save."""

    def known_hosts(self) -> tuple[str, ...]:
        return ("worker-6", "worker-7", "edge-9", "db-old")


def demo_host_connector(cluster: Cluster) -> FakeHostConnector:
    import time

    from backends.engine.client import SdkEngine

    return FakeHostConnector(cluster.engine, SdkEngine, lambda: cluster.snapshot, time.time)
