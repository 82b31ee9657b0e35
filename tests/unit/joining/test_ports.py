"""Port checks between machines: with the real agent on localhost, and between simulated machines with firewalls."""

from __future__ import annotations

import ast
import asyncio
import socket
import sys
from importlib.resources import files

import pytest

from backends.api import Completed
from backends.errors import Disconnected
from backends.fake.joining import FakeMachine, FakeNet
from backends.joining.machine import Facts, fetch_facts
from backends.joining.ports import PortEnd, PortResults, Reachability, check_ports
from backends.joining.probers import Bash, Prober, prober_on, start_agent
from backends.local_machine import LocalMachine

PYTHON = Facts(python="python3", root=True)


def end(name: str, address: str, net: FakeNet, *, manager: int = 0, tools: str = "python3 bash") -> PortEnd:
    machine = FakeMachine(name, address, net, lambda: 0.0, tools=tools)
    facts = Facts(python="python3" if "python3" in tools else "", bash="bash" if "bash" in tools else "", root=True)
    return PortEnd(name, address, machine, facts, manager)


def lost(tried: PortResults) -> set[tuple[str, int, str, bool]]:
    return {(p.node, p.port, p.protocol, p.inbound) for p in tried.probes if p.result is Reachability.NO}


async def test_open_ports_pass_in_both_directions() -> None:
    # GIVEN a machine and two nodes with nothing between them
    net = FakeNet()
    nodes = [end("m1", "10.0.0.1", net, manager=2377), end("w1", "10.0.0.2", net)]
    # WHEN the ports are tried
    results = await check_ports(end("new", "10.0.0.9", net), nodes)
    # THEN all pass: 2377 towards the manager, the others with both nodes in both directions
    assert {probe.result for probe in results.probes} == {Reachability.YES}
    assert len(results.probes) == 2 * 7 + 1


async def test_blocked_ports_are_reported_with_direction() -> None:
    net = FakeNet()
    # GIVEN a machine that lets no gossip in, and a node that lets no overlay traffic in
    net.blocked |= {("", "10.0.0.9", "udp", 7946), ("10.0.0.9", "10.0.0.2", "udp", 4789), ("", "10.0.0.9", "tcp", 7946)}
    nodes = [end("m1", "10.0.0.1", net, manager=2377), end("w1", "10.0.0.2", net)]
    results = await check_ports(end("new", "10.0.0.9", net), nodes)
    # THEN just that is lost
    assert lost(results) == {
        ("m1", 7946, "udp", True),
        ("w1", 7946, "udp", True),
        ("m1", 7946, "tcp", True),
        ("w1", 7946, "tcp", True),
        ("w1", 4789, "udp", False),
    }


async def test_node_without_shell_gives_unknown_results() -> None:
    net = FakeNet()
    # GIVEN a node on which no commands can be run
    away = PortEnd("w1", "10.0.0.2", None, reason="its host key has changed")
    results = await check_ports(end("new", "10.0.0.9", net), [away])
    # THEN what needs that node is not known, and says why
    unknown = [p for p in results.probes if p.result is Reachability.UNKNOWN]
    assert {p.note for p in unknown} == {"its host key has changed"}
    assert {(p.port, p.protocol, p.inbound) for p in unknown} >= {(7946, "udp", True), (7946, "udp", False)}
    assert lost(results) == set()


async def test_custom_data_port_is_checked() -> None:
    net = FakeNet()
    results = await check_ports(end("new", "10.0.0.9", net), [end("m1", "10.0.0.1", net)], data_port=5789)
    assert {p.port for p in results.probes if p.protocol == "udp"} == {7946, 5789}


async def test_custom_manager_port_is_checked() -> None:
    net = FakeNet()
    # GIVEN a swarm that listens on 2400, and nothing but that open at its manager
    net.blocked |= {("10.0.0.9", "10.0.0.1", "tcp", 2377)}
    results = await check_ports(end("new", "10.0.0.9", net), [end("m1", "10.0.0.1", net, manager=2400)])
    # THEN it is reached, and the machine that joins is tried at the port that it will take
    assert lost(results) == set()
    assert {p.port for p in results.probes if p.protocol == "tcp" and not p.inbound} == {2400, 7946}
    assert {p.port for p in results.probes if p.protocol == "tcp" and p.inbound} == {2377, 7946}


async def test_real_agent_listens_connects_and_receives() -> None:
    # GIVEN two agents on this machine, and a port that is free
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    here = LocalMachine()
    one = await start_agent(here, sys.executable, root=True)
    two = await start_agent(here, sys.executable, root=True)
    try:
        # WHEN one listens
        listening = await one.listen("dnet-test", tcp=[port], udp=[port])
        assert listening == {"tcp": {port: "ok"}, "udp": {port: "ok"}}
        await two.listen("dnet-test")
        # THEN the other can connect, and its datagrams arrive
        assert await two.connect([("127.0.0.1", port)]) == {("127.0.0.1", port): "ours"}
        await two.send([("127.0.0.1", port)], "dnet-test|7")
        async with asyncio.timeout(60):
            while (port, "dnet-test|7") not in await one.received():
                await asyncio.sleep(0.01)
        # and a port that is taken says so
        again = await two.listen("dnet-test", tcp=[port])
        assert "in use" in again["tcp"][port]
    finally:
        await one.close()
        await two.close()
    # THEN nobody listens any more
    three = await start_agent(here, sys.executable, root=True)
    try:
        assert (await three.connect([("127.0.0.1", port)]))["127.0.0.1", port] == "refused"
    finally:
        await three.close()


async def test_agent_exit_raises_disconnected() -> None:
    agent = await start_agent(LocalMachine(), "/bin/true", root=True)

    async def until_it_ends() -> None:
        while True:
            await agent.request("received")

    with pytest.raises(Disconnected):
        await asyncio.wait_for(until_it_ends(), 60)
    await agent.close()


class ScriptedMachine:
    """A machine that returns scripted command results."""

    name, sudo, python = "scripted", False, ""

    def __init__(self, *answers: Completed) -> None:
        self.answers, self.commands = list(answers), list[str]()

    async def run(self, command: str, *, limit: float = 30.0) -> Completed:
        self.commands.append(command)
        return self.answers.pop(0)

    async def start(self, command: str) -> object:
        raise Disconnected("no")


async def test_bash_fallback_connects_and_sends_but_cannot_listen() -> None:
    # GIVEN a machine with bash only
    refused = Completed(
        1, b"", b"bash: connect: Connection refused\nbash: line 1: /dev/tcp/10.0.0.1/1: Connection refused"
    )
    machine = ScriptedMachine(Completed(0, b"", b""), Completed(124, b"", b""), refused, Completed(0, b"", b""))
    prober = await prober_on(machine, Facts(bash="/bin/bash"))  # type: ignore[arg-type]
    assert isinstance(prober, Bash)
    # WHEN ports are checked THEN each has its own result
    to = [("10.0.0.1", 1), ("10.0.0.1", 2), ("10.0.0.1", 3)]
    assert list((await prober.connect(to)).values()) == ["open", "timed out", "refused"]
    await prober.send([("10.0.0.1", 7946)], "nonce")
    assert "/dev/udp/10.0.0.1/7946" in machine.commands[-1]
    assert (await prober.listen("n", udp=[7946]))["udp"][7946] == "the port test needs python3 on that machine"
    # and without python or bash nothing is concluded
    assert type(await prober_on(machine, Facts())) is Prober  # type: ignore[arg-type]


async def test_facts_of_the_local_machine() -> None:
    facts = await fetch_facts(LocalMachine(), towards="127.0.0.1")
    # THEN what every machine has is there, and its clock is our own
    assert facts.python or facts.bash
    assert facts.ahead is not None
    assert abs(facts.ahead) <= facts.uncertainty + 0.1


def test_agent_source_parses_as_python_3_6() -> None:
    source = files("backends.joining").joinpath("agent.py").read_text(encoding="utf-8")
    ast.parse(source, feature_version=(3, 6))
    assert "from __future__" not in source


async def test_ports_are_free_as_soon_as_the_agent_is_closed() -> None:
    # GIVEN an agent that listens
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    agent = await start_agent(LocalMachine(), sys.executable, root=True)
    assert (await agent.listen("dnet-test", tcp=[port]))["tcp"][port] == "ok"
    # WHEN it stops THEN the port can be bound at once
    await agent.request("stop")
    with socket.socket() as other:
        other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        other.bind(("127.0.0.1", port))
        other.listen()
    await agent.close()
