"""Port checks between machines: with the real program on localhost, and between simulated machines with firewalls."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import AsyncIterator
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from backends.demo.joining import FakeMachine, FakeNet, FakePortTest
from backends.model.api import Completed
from backends.nodes.node_program import PORT_TEST, NodeProgram
from backends.nodes.probe.responses import ListenResults
from backends.nodes.swarm_ports import PortTester, run_checks
from backends.operations.joining.machine import Facts, fetch_facts
from backends.operations.joining.ports import PortEnd, PortResults, Reachability, check_ports
from backends.operations.joining.probers import Bash, start_tester, stop
from backends.util.errors import Disconnected, Unsupported
from tests.unit.backends.operations.joining.this_machine import this_machine

HERE = {"one": "127.0.0.1", "two": "127.0.0.1"}


def end(name: str, address: str, net: FakeNet, *, manager: int = 0, tools: str = "python3 bash") -> PortEnd:
    machine = FakeMachine(name, address, net, lambda: 0.0, tools=tools)
    facts = Facts(bash="bash" if "bash" in tools else "")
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
    # AND each rule is deleted on its own machine
    assert {(fix.node, fix.command) for fix in results.fixes} == {
        ("", "iptables -D INPUT -p udp -m udp --dport 7946 -j DROP"),
        ("", "iptables -D INPUT -p tcp -m tcp --dport 7946 -j DROP"),
        ("w1", "iptables -D INPUT -s 10.0.0.9/32 -p udp -m udp --dport 4789 -j DROP"),
    }


async def test_without_its_rules_a_machines_firewall_admits_all_nodes() -> None:
    net = FakeNet()
    net.blocked |= {("", "10.0.0.9", "tcp", 7946)}
    new = PortEnd("new", "10.0.0.9", None, Facts(firewall="ufw"))
    results = await check_ports(new, [end("m1", "10.0.0.1", net)], others=["10.0.0.5"])
    assert [fix.command.split("; ") for fix in results.fixes] == [
        [f"ufw allow from {address} to any port 7946 proto tcp" for address in ("10.0.0.1", "10.0.0.5")]
    ]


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


async def test_node_without_python_is_tested_as_far_as_possible() -> None:
    net = FakeNet()
    results = await check_ports(end("new", "10.0.0.9", net), [end("w1", "10.0.0.2", net, tools="")])
    assert {(p.protocol, p.inbound, p.note) for p in results.probes if p.result is not Reachability.YES} == {
        (*path, "neither python3 nor bash is installed") for path in (("tcp", True), ("udp", True), ("udp", False))
    }
    assert lost(results) == set()


async def test_packets_that_are_sent_too_late_do_not_count_as_lost() -> None:
    # GIVEN a sender that stalls until the receiver has stopped watching
    net, programs, over = FakeNet(), list[NodeProgram](), asyncio.Event()
    receiver = await start_tester(FakeMachine("two", "10.0.0.2", net, lambda: 0.0), "", programs)

    async def watch(kind: type, do: str, **values: object) -> object:
        response = await receiver.request(kind, do, **{**values, "limit": 0.01})
        over.set()
        return response

    async def stall(kind: type, do: str, **_: object) -> object:
        await over.wait()
        return kind(problems=("",))

    check, testers = ("one", "two", "7946 udp"), {"one": PortTester(stall), "two": PortTester(watch)}
    # THEN the result is unknown
    assert await run_checks([check], testers, HERE, retry=False) == ({}, {check: "a node responded too slowly"})
    await stop(*programs)


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


@contextlib.asynccontextmanager
async def local_tester() -> AsyncIterator[PortTester]:
    programs: list[NodeProgram] = []
    try:
        yield await start_tester(this_machine(), "", programs)
    finally:
        await stop(*programs)


async def listen(tester: PortTester, *ports: int) -> dict[int, str]:
    return (await tester.request(ListenResults, "listen", ports=ports)).problems


async def test_real_program_listens_connects_and_receives() -> None:
    # GIVEN two programs on this machine, and a port that is free
    port = free_port()
    checks = [("two", "one", f"{port} {protocol}") for protocol in ("tcp", "udp")]
    async with local_tester() as one, local_tester() as two:
        # WHEN one listens
        assert await listen(one, port) == {}
        # THEN the other can connect, and its datagrams arrive
        results = await run_checks(checks, {"one": one, "two": two}, HERE, retry=False, limit=30)
        assert results == (dict.fromkeys(checks, "ok"), {})
        # and a port that is taken says so
        assert "in use" in (await listen(two, port))[port]
    # THEN nobody listens any more
    async with local_tester() as three:
        assert [each.result for each in await three.connect([("127.0.0.1", port)], 3)] == ["refused"]


async def test_program_exit_raises_disconnected() -> None:
    program = NodeProgram(await this_machine().start("true"), "here", PORT_TEST)

    async def until_it_ends() -> None:
        while True:
            await program.request(ListenResults, "listen", ports=())

    with pytest.raises(Disconnected):
        await asyncio.wait_for(until_it_ends(), 60)
    await program.close()


class ScriptedMachine:
    """A machine that returns scripted command results."""

    name, sudo = "scripted", False

    def __init__(self, *answers: Completed) -> None:
        self.answers, self.commands = list(answers), list[str]()

    async def run(self, command: str, *, limit: float = 30.0) -> Completed:
        self.commands.append(command)
        return self.answers.pop(0)

    async def start(self, command: str) -> object:
        return FakePortTest(FakeMachine("", "", FakeNet(), lambda: 0.0), by="")


async def test_bash_fallback_connects_and_sends_but_cannot_listen() -> None:
    # GIVEN a machine with bash only
    refused = Completed(
        1, b"", b"bash: connect: Connection refused\nbash: line 1: /dev/tcp/10.0.0.1/1: Connection refused"
    )
    machine = ScriptedMachine(Completed(0, b"", b""), Completed(124, b"", b""), refused, Completed(0, b"", b""))
    prober = await start_tester(machine, "/bin/bash", [])  # type: ignore[arg-type]
    assert isinstance(prober, Bash)
    # WHEN ports are checked THEN each has its own result
    to = [("10.0.0.1", 1), ("10.0.0.1", 2), ("10.0.0.1", 3)]
    assert [one.result for one in await prober.connect(to, 3)] == ["open", "timed out", "refused"]
    await prober.send([("10.0.0.1", 7946, "nonce")])
    assert "/dev/udp/10.0.0.1/7946" in machine.commands[-1]
    with pytest.raises(Unsupported, match="the port test needs python3 on that machine"):
        await listen(prober, 7946)
    # and without python or bash nothing is concluded
    assert type(await start_tester(machine, "", [])) is PortTester  # type: ignore[arg-type]


async def test_facts_of_the_local_machine() -> None:
    with socket.create_server(("127.0.0.1", 0)) as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.bind(("127.0.0.1", 0))
        facts = await fetch_facts(this_machine(), towards="127.0.0.1")
        assert tcp.getsockname()[1] in facts.tcp
        assert udp.getsockname()[1] in facts.udp
    # THEN what every machine has is there, and its clock is our own
    assert facts.bash
    assert facts.ahead is not None
    assert abs(facts.ahead) <= facts.uncertainty + 0.1


async def test_ports_are_free_before_the_program_exits() -> None:
    # GIVEN a program that listens
    port = free_port()
    async with local_tester() as tester:
        assert await listen(tester, port) == {}
        # WHEN it stops THEN the port can be bound at once
        await listen(tester)
        with socket.socket() as other:
            other.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            other.bind(("127.0.0.1", port))
            other.listen()


async def test_ports_are_unknown_if_their_list_was_cut_off() -> None:
    machine = this_machine()

    async def run(command, **options):
        return replace(await machine.run(command, **options), skipped=1)

    with socket.create_server(("127.0.0.1", 0)):
        assert (await fetch_facts(machine)).tcp
        facts = await fetch_facts(SimpleNamespace(run=run))
    assert (facts.tcp, facts.udp) == (None, None)
