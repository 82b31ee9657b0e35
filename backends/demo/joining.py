"""Simulated hosts that may join the swarm: their engines, their shells and the network between them."""

from __future__ import annotations

import asyncio
import contextlib
import re
import time
from collections.abc import Callable
from dataclasses import dataclass

from backends.demo.engine_json import Obj
from backends.demo.program import FakeProgram
from backends.engine.client import SdkEngine
from backends.model.access.names import parse_hop
from backends.model.api import Completed, Engine
from backends.nodes.cluster_api import Cluster, JoinTarget, Machine
from backends.nodes.transport.local import SocketLink
from backends.util.errors import NotFound, Unreachable

#: (source address, target address, protocol, port) of blocked traffic. An empty or zero field matches everything.
Rule = tuple[str, str, str, int]


class FakeNet:
    """Simulated network for testing a machine's swarm ports before the machine joins."""

    def __init__(self) -> None:
        self.blocked: set[Rule] = set()
        self.receivers: dict[str, list[asyncio.Queue[str]]] = {}
        """Queues that receive test packets, by the receiver's IP address. A machine has several queues if more than one
        port test runs on it at once.
        """

    def passes(self, source: str, target: str, protocol: str, port: int) -> bool:
        return not any(
            (not a or a == source) and (not b or b == target) and (not p or p == protocol) and (not n or n == port)
            for a, b, p, n in self.blocked
        )


@dataclass(eq=False)
class FakeMachine:
    """A simulated host. Implements ``backends.nodes.cluster_api.Machine``.

    Before a host joins the swarm, dnet-tui checks the host with shell commands. This class responds to those commands.
    """

    sudo = False

    name: str
    address: str
    net: FakeNet
    clock: Callable[[], float] = time.time
    tools: str = "python3 bash"
    ahead: float = 0.004
    """Seconds by which the host's clock is ahead."""

    async def run(self, command: str, *, limit: float = 30.0) -> Completed:
        if command.startswith("date"):
            return Completed(0, f"{self.clock() + self.ahead:.6f}\n".encode(), b"")
        if not command.startswith("sh -c"):
            return Completed(0, b"", b"")
        bash = "bash=/usr/bin/bash\n" if "bash" in self.tools else ""
        return Completed(0, f"{bash}uplink={self.address}\n".encode(), b"")

    async def start(self, command: str) -> FakePortTest:
        return FakePortTest(self, "python" if "python3" in self.tools else "")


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
        if request["do"] == "node":
            rules = (
                f"-A INPUT{f' -s {source}/32' * bool(source)} -p {protocol} -m {protocol} --dport {port} -j DROP\n"
                for source, target, protocol, port in sorted(self._net.blocked)
                if target == self._address and protocol and port
            )
            return {"firewall": {"iptables": {"iptables": f"*filter\n:INPUT ACCEPT [0:0]\n{''.join(rules)}"}}}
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

    def __init__(self, text: str, machine: FakeMachine, manager: Engine) -> None:
        self.login = text
        self._machine = machine
        self.engine: Engine = SdkEngine(_CandidateTransport(manager, machine))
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
    """Connection to the Docker engine of a simulated host that has not joined the swarm yet."""

    def __init__(self, manager: Engine, machine: FakeMachine) -> None:
        self._manager, self._machine = manager, machine
        self.endpoint = f"ssh://{machine.address}"

    async def open(self) -> None:
        path = f"/_fake/machine?name={self._machine.name}&address={self._machine.address}"
        try:
            response = await self._manager.call("POST", path)
        except NotFound as error:
            raise Unreachable(f"{self._machine.address} does not respond.") from error
        self.socket_path = str(response["socket"]) if isinstance(response, dict) else ""


class FakeHostConnector:
    """Provides simulated hosts to add to the swarm, in place of SSH connections.

    Some hosts simulate problems. The host ``slow`` times out when joining, and the name ``nowhere`` does not resolve. A
    host whose address ends in ``.28`` has the same name as another node and drops incoming UDP.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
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
        names = {node.hostname for node in self._cluster.snapshot.nodes.values()}
        self._candidate_count += 1
        by_address = bool(re.fullmatch(r"[\d.]+", target.host))
        address = target.host if by_address else f"10.20.1.{100 + self._candidate_count}"
        name = target.host
        if by_address:
            stem = "worker-" if any(hostname.startswith("worker-") for hostname in names) else "node"
            name = next(f"{stem}{n}" for n in range(6, 999) if f"{stem}{n}" not in names)
        if address.endswith(".28"):
            name = "worker-3"
            self.net.blocked |= {("", address, "udp", 7946), ("", address, "udp", 4789)}
        return FakeJoinCandidate(text, FakeMachine(name, address, self.net), self._cluster.engine)

    def machine(self, node_id: str) -> Machine | str:
        """Returns the simulated machine of a swarm node.

        The node named ``worker-4`` simulates a changed SSH host key, so an error message is returned for that node.
        """
        node = self._cluster.snapshot.nodes.get(node_id)
        if node is None:
            return FakeMachine("box", "192.168.7.21", self.net)
        if node.name == "worker-4":
            return "its host key has changed"
        return FakeMachine(node.name, node.address, self.net, ahead=0.0)

    def remember(self, hostname: str, text: str) -> None:
        """Does nothing: simulated nodes have no SSH login to save."""

    def known_hosts(self) -> tuple[str, ...]:
        return ("worker-6", "worker-7", "edge-9", "db-old")
