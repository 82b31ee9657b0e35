"""Checks of a machine that is to join, judged from values."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from msgspec.structs import replace as replace_struct

from backends.errors import AuthRefused
from backends.joining.checks import Check, CheckState, PreflightResults, evaluate, worst
from backends.joining.interfaces import addresses_of
from backends.joining.machine import Facts, read_facts
from backends.joining.ports import PortResults, Probe, Reachability
from backends.joining.preflight import join_address
from backends.model import EngineInfo, ManagerStatus, SwarmMembership
from backends.routes import NodeRoutes
from backends.routes_text import HostInterface
from tests.unit.change.world import managers, node, world

FACTS = Facts(root=True, python="/usr/bin/python3", uncertainty=0.01, uplink="10.1.0.9")


def engine(**more: Any) -> EngineInfo:
    return EngineInfo(**{"name": "new", "version": "28.5.2", **more})


def probes(**failing: str) -> tuple[Probe, ...]:
    """All ports of two nodes, both ways; ``t7946="in"`` says which way of which port fails."""
    found = []
    for name, manager in (("m1", True), ("w1", False)):
        for port, protocol in ((2377, "tcp"), (7946, "tcp"), (7946, "udp"), (4789, "udp")):
            for inward in (True, False):
                if port == 2377 and not manager and not inward:
                    continue
                bad = failing.get(f"{protocol[0]}{port}") == ("in" if inward else "out")
                arrives = Reachability.NO if bad else Reachability.YES
                found.append(Probe(name, port, protocol, inward, arrives, "sent, nothing arrived" if bad else ""))
    return tuple(found)


def looked(**more: Any) -> PreflightResults:
    """All is well, unless told otherwise."""
    known: dict[str, Any] = {
        "rtt": 0.002,
        "facts": FACTS,
        "engine": engine(),
        "ports": PortResults(probes()),
        "ahead": 0.004,
    }
    return PreflightResults(**{**known, **more})


def of(looked: PreflightResults, id: str, role: str = "worker", **more: Any) -> Check:
    snapshot = more.pop("snapshot", world())
    return next(check for check in evaluate(looked, role, snapshot, **more) if check.id == id)


def test_a_machine_with_nothing_against_it_is_ready() -> None:
    # GIVEN a plain engine of the swarm's own version, all ports open WHEN it is judged
    checks = evaluate(looked(engine=engine(version=world().nodes["w1"].engine_version)), "worker", world())
    # THEN nothing is to be mended
    assert worst(checks) is CheckState.OK
    assert {check.state for check in checks} == {CheckState.OK}


def test_what_is_not_asked_yet_waits_and_what_cannot_be_asked_is_left_out() -> None:
    assert worst(evaluate(PreflightResults(), "worker", world())) is CheckState.WAIT
    # GIVEN a login that is refused
    refused = evaluate(PreflightResults(problem=AuthRefused("root is refused.")), "worker", world())
    # THEN that stops it, and the rest is not waited for
    assert worst(refused) is CheckState.STOP
    assert refused[0].message == "root is refused."
    assert {check.state for check in refused[1:]} == {CheckState.NONE}


@pytest.mark.parametrize(
    ("member", "mark", "short"),
    [
        (SwarmMembership(), CheckState.OK, "none"),
        (SwarmMembership(state="pending"), CheckState.STOP, "pending"),
        (SwarmMembership(state="locked"), CheckState.STOP, "locked"),
        (SwarmMembership(state="active", node_id="elsewhere"), CheckState.STOP, "other"),
        (SwarmMembership(state="active", node_id="w1"), CheckState.STOP, "this"),
    ],
)
def test_who_is_in_a_swarm_already_does_not_join(member: SwarmMembership, mark: CheckState, short: str) -> None:
    found = of(looked(engine=engine(swarm=member)), "swarm")
    assert (found.state, found.short) == (mark, short)


def test_a_name_that_a_node_has_is_told_with_a_free_one() -> None:
    # GIVEN a machine that is called as a node that is up
    found = of(looked(engine=engine(name="w1")), "name")
    # THEN that is to be mended, by a name that nobody has
    assert found.state is CheckState.FAIL
    assert found.fix == "hostnamectl set-hostname w3"
    # GIVEN that the node is down, it may be the same machine
    known = world()
    nodes = {**known.nodes, "w9": node("w9", state="down")}
    assert of(looked(engine=engine(name="w9")), "name", snapshot=replace(known, nodes=nodes)).state is CheckState.WARN


@pytest.mark.parametrize(
    ("ahead", "mark", "words"),
    [
        (0.3, CheckState.OK, ""),
        (-4.0, CheckState.WARN, "4.0 s behind"),
        (7200.0, CheckState.FAIL, "certificates may not be valid"),
        (None, CheckState.UNKNOWN, "not tested"),
    ],
)
def test_the_clock_counts_from_a_second_on(ahead: float | None, mark: CheckState, words: str) -> None:
    found = of(looked(ahead=ahead), "clock")
    assert found.state is mark
    assert words in found.message


def test_another_version_and_live_restore() -> None:
    assert of(looked(engine=engine(version="20.10.24")), "engine").state in (CheckState.WARN, CheckState.OK)
    stopped = of(looked(engine=engine(live_restore=True)), "engine")
    assert stopped.state is CheckState.STOP
    assert "live-restore" in stopped.message


def test_a_port_says_which_way_it_is_shut() -> None:
    # GIVEN datagrams that do not arrive on the machine
    found = of(looked(ports=PortResults(probes(u7946="in"))), "7946/udp")
    # THEN the arrow points there, and the filter is sought there
    assert (found.state, found.short) == (CheckState.FAIL, "→")
    assert found.message.startswith("Does not arrive there from any of 2 nodes (sent, nothing arrived).")
    assert "packet filter on that machine" in found.message
    assert "--dport 7946" in found.fix
    # GIVEN the other way THEN nothing is to be run there
    other = of(looked(ports=PortResults(probes(t7946="out"))), "7946/tcp")
    assert (other.short, other.fix) == ("←", "")


def test_the_managers_port_counts_towards_a_worker_only_from_there() -> None:
    shut = looked(ports=PortResults(probes(t2377="in")))
    assert of(shut, "2377/tcp").state is CheckState.OK
    assert of(shut, "2377/tcp", role="manager").state is CheckState.FAIL


def test_what_was_not_tested_is_unknown_with_its_reason() -> None:
    # GIVEN a machine without anything that could listen, and a node that is not reached
    unknown = tuple(replace(p, result=Reachability.UNKNOWN, note="no python3 there to listen with") for p in probes())
    assert of(looked(ports=PortResults(unknown)), "4789/udp").state is CheckState.UNKNOWN
    some = tuple(
        replace(p, result=Reachability.UNKNOWN, note="its host key has changed") if p.node == "w1" else p
        for p in probes()
    )
    found = of(looked(ports=PortResults(some)), "7946/udp")
    # THEN what was tested counts, and what was not is named
    assert found.state is CheckState.OK
    assert found.message == "Not tested with w1: its host key has changed."
    # and silence of nobody is not taken for open
    assert of(looked(ports=PortResults(())), "7946/udp").state is CheckState.UNKNOWN


def test_a_port_that_something_else_has_is_in_use() -> None:
    assert of(looked(ports=PortResults(probes(), busy=(7946,))), "7946/tcp").short == "in use"


def test_an_even_number_of_managers_is_said() -> None:
    # GIVEN a swarm of three managers WHEN one more is to come
    three = managers(True, True, True)
    told = of(looked(), "managers", role="manager", snapshot=three)
    # THEN four bear no more than three; with two more there are five
    assert told.message.startswith("4 managers survive the loss of 1, as 3 do.")
    found = evaluate(looked(), "manager", three, other_managers=1)
    assert not [check for check in found if check.id == "managers"]


def test_facts_are_read_from_what_the_script_writes() -> None:
    # GIVEN what a machine wrote, with lines that mean nothing
    text = "uid=0\npython=/usr/bin/python3\nbash=\nmissing=ip_vs\nnonsense\nuplink=10.0.0.5\ntcp=0016 1F0A \nudp=\n"
    found = read_facts(text)
    # THEN the others are understood
    assert (found.root, found.missing, found.uplink) == (True, ("ip_vs",), "10.0.0.5")
    assert found.tcp == frozenset({22, 7946})
    assert found.udp == frozenset()
    assert read_facts("tcp=\nudp=\n").udp is None


def test_the_way_out_is_the_address_that_is_meant() -> None:
    # GIVEN a machine with a bridge of containers, a tunnel, a second network and a way out
    machine = NodeRoutes(
        "",
        "box",
        (),
        (
            HostInterface("docker0", ("172.17.0.1/16",), 1500),
            HostInterface("wg0", ("10.8.0.2/24",), 1420),
            HostInterface("eth1", ("192.168.7.11/24",), 9000),
            HostInterface("eth0", ("fd00::5/64", "10.20.0.11/16"), 1500),
        ),
        "eth0",
    )
    found = addresses_of(machine)
    # THEN the best is first, containers' own last
    assert found[0].text == "10.20.0.11"
    assert found[-1].local_only
    assert [one.note for one in found if one.interface in ("wg0", "eth1")] == [
        "another network",
        "tunnel: small packets",
    ]


def test_the_port_of_the_managers_is_the_one_that_they_say() -> None:
    # GIVEN a swarm that listens on 2400, where a machine reaches it
    known = world()
    own = replace_struct(known.nodes[known.node_id], manager=ManagerStatus(address="10.1.0.1:2400"))
    known = replace(known, nodes={**known.nodes, own.id: own})
    tried = tuple(replace(p, port=2400) if p.port == 2377 and not p.inbound else p for p in probes())
    found = evaluate(looked(ports=PortResults(tried)), "worker", known)
    # THEN it may join, and that port is named
    assert worst(found) is CheckState.OK
    assert [check.id for check in found if check.id.endswith("/tcp")] == ["2400/tcp", "7946/tcp"]
    # AND a port in between that is shut is that one, not 2377
    shut = tuple(replace(p, result=Reachability.NO) if p.port == 2400 else p for p in tried)
    assert of(looked(ports=PortResults(shut)), "2400/tcp", snapshot=known).state is CheckState.FAIL
    assert join_address(known) == "10.1.0.1:2400"
