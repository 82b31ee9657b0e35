"""Evaluation of the preflight checks for a joining machine."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from msgspec.structs import replace as replace_struct

from backends.model import EngineInfo, ManagerStatus, SwarmMembership
from backends.model.ip_routes import HostInterface, NodeRoutes
from backends.operations.joining.checks import Check, CheckState, PreflightResults, evaluate, worst
from backends.operations.joining.interfaces import addresses_of
from backends.operations.joining.machine import Facts, read_facts
from backends.operations.joining.ports import PortFix, PortResults, Probe, Reachability
from backends.operations.joining.preflight import join_address
from backends.util.errors import AuthRefused
from tests.unit.backends.change.world import managers, node, world

FACTS = Facts(uncertainty=0.01, uplink="10.1.0.9")


def engine(**more: Any) -> EngineInfo:
    return EngineInfo(**{"name": "new", "version": "28.5.2", **more})


def probes(**failing: str) -> tuple[Probe, ...]:
    """All ports of two nodes in both directions; ``t7946="in"`` makes inbound TCP 7946 fail."""
    results = []
    for name, manager in (("m1", True), ("w1", False)):
        for port, protocol in ((2377, "tcp"), (7946, "tcp"), (7946, "udp"), (4789, "udp")):
            for inward in (True, False):
                if port == 2377 and not manager and not inward:
                    continue
                bad = failing.get(f"{protocol[0]}{port}") == ("in" if inward else "out")
                arrives = Reachability.NO if bad else Reachability.YES
                results.append(Probe(name, port, protocol, inward, arrives, "sent, but not received" if bad else ""))
    return tuple(results)


def preflight(**more: Any) -> PreflightResults:
    """Passing results, with overrides."""
    defaults: dict[str, Any] = {
        "rtt": 0.002,
        "facts": FACTS,
        "engine": engine(),
        "ports": PortResults(probes()),
        "ahead": 0.004,
    }
    return PreflightResults(**{**defaults, **more})


def check_of(preflight: PreflightResults, id: str, role: str = "worker", **more: Any) -> Check:
    snapshot = more.pop("snapshot", world())
    return next(check for check in evaluate(preflight, role, snapshot, **more) if check.id == id)


def test_machine_passing_all_checks_is_ready() -> None:
    # GIVEN a standalone engine of the swarm's version, with all ports open
    snapshot = world(services={})
    checks = evaluate(preflight(engine=engine(version=snapshot.nodes["w1"].engine_version)), "worker", snapshot)
    # THEN all checks pass
    assert worst(checks) is CheckState.OK
    assert {check.state for check in checks} == {CheckState.OK}


def test_checks_wait_for_results_and_stop_after_failed_login() -> None:
    assert worst(evaluate(PreflightResults(), "worker", world())) is CheckState.WAIT
    # GIVEN a login that is refused
    refused = evaluate(PreflightResults(problem=AuthRefused("root is refused.")), "worker", world())
    # THEN that stops it, and the rest is not waited for
    assert worst(refused) is CheckState.STOP
    assert refused[0].message == "root is refused."
    assert {check.state for check in refused[1:]} == {CheckState.NONE}


@pytest.mark.parametrize(
    ("member", "state", "short"),
    [
        (SwarmMembership(), CheckState.OK, "none"),
        (SwarmMembership(state="pending"), CheckState.STOP, "pending"),
        (SwarmMembership(state="locked"), CheckState.STOP, "locked"),
        (SwarmMembership(state="active", node_id="elsewhere"), CheckState.STOP, "other"),
        (SwarmMembership(state="active", node_id="w1"), CheckState.STOP, "this"),
    ],
)
def test_swarm_member_cannot_join(member: SwarmMembership, state: CheckState, short: str) -> None:
    check = check_of(preflight(engine=engine(swarm=member)), "swarm")
    assert (check.state, check.short) == (state, short)


def test_duplicate_hostname_suggests_a_free_one() -> None:
    # GIVEN a machine with the same name as a running node
    check = check_of(preflight(engine=engine(name="w1")), "name")
    # THEN the check fails, and the fix uses a free name
    assert check.state is CheckState.FAIL
    assert check.fix == "hostnamectl set-hostname w3"
    # GIVEN that the node is down, it may be the same machine
    known = world()
    nodes = {**known.nodes, "w9": node("w9", state="down")}
    assert (
        check_of(preflight(engine=engine(name="w9")), "name", snapshot=replace(known, nodes=nodes)).state
        is CheckState.WARN
    )


@pytest.mark.parametrize(
    ("ahead", "state", "message"),
    [
        (0.3, CheckState.OK, ""),
        (-4.0, CheckState.WARN, "4.0 s behind"),
        (7200.0, CheckState.FAIL, "certificates may not be valid"),
        (None, CheckState.UNKNOWN, "not tested"),
    ],
)
def test_clock_skew_thresholds(ahead: float | None, state: CheckState, message: str) -> None:
    check = check_of(preflight(ahead=ahead), "clock")
    assert check.state is state
    assert message in check.message


def test_another_version_and_live_restore() -> None:
    assert check_of(preflight(engine=engine(version="20.10.24")), "engine").state in (CheckState.WARN, CheckState.OK)
    stopped = check_of(preflight(engine=engine(live_restore=True)), "engine")
    assert stopped.state is CheckState.STOP
    assert "live-restore" in stopped.message


def test_blocked_port_shows_direction() -> None:
    # GIVEN datagrams that do not arrive on the machine
    fixes = (PortFix(4789, "udp", "true"), PortFix(7946, "udp", "iptables -D INPUT -p udp --dport 7946 -j DROP"))
    check = check_of(preflight(ports=PortResults(probes(u7946="in"), fixes=fixes)), "7946/udp")
    # THEN the arrow points to the machine, and its firewall is suspected
    assert (check.state, check.short) == (CheckState.FAIL, "→")
    assert check.message.startswith("No packets arrive from any of 2 nodes to the new node (sent, but not received).")
    assert "firewall on or in front of the new node" in check.message
    assert "--dport 7946" in check.fix
    # GIVEN the other direction THEN there is no fix to run on the machine
    other = check_of(preflight(ports=PortResults(probes(t7946="out"))), "7946/tcp")
    assert (other.short, other.fix) == ("←", "")


def test_inbound_manager_port_matters_only_for_managers() -> None:
    shut = preflight(ports=PortResults(probes(t2377="in")))
    assert check_of(shut, "2377/tcp").state is CheckState.OK
    assert check_of(shut, "2377/tcp", role="manager").state is CheckState.FAIL


def test_untested_ports_are_unknown_with_reason() -> None:
    # GIVEN a machine without anything that could listen, and a node that is not reached
    unknown = tuple(
        replace(p, result=Reachability.UNKNOWN, note="the port test needs python3 on that machine") for p in probes()
    )
    assert check_of(preflight(ports=PortResults(unknown)), "4789/udp").state is CheckState.UNKNOWN
    some = tuple(
        replace(p, result=Reachability.UNKNOWN, note="its host key has changed") if p.node == "w1" else p
        for p in probes()
    )
    check = check_of(preflight(ports=PortResults(some)), "7946/udp")
    # THEN what was tested counts, and what was not is named
    assert check.state is CheckState.OK
    assert check.message == "Not tested with node w1: its host key has changed."
    # and no results at all do not count as open
    assert check_of(preflight(ports=PortResults(())), "7946/udp").state is CheckState.UNKNOWN


def test_busy_port_is_reported_in_use() -> None:
    assert check_of(preflight(ports=PortResults(probes(), busy=(7946,))), "7946/tcp").short == "in use"


def test_even_manager_count_is_a_warning() -> None:
    # GIVEN a swarm of three managers WHEN one more is to come
    three = managers(True, True, True)
    even_check = check_of(preflight(), "managers", role="manager", snapshot=three)
    # THEN four tolerate no more failures than three; with another joining there are five
    assert even_check.message.startswith("4 managers are no more fault-tolerant than 3 managers.")
    checks = evaluate(preflight(), "manager", three, other_managers=1)
    assert not [check for check in checks if check.id == "managers"]


def test_facts_are_parsed_from_script_output() -> None:
    # GIVEN what a machine wrote, with lines that mean nothing
    text = "bash=/bin/bash\nmissing=ip_vs\nnonsense\nuplink=10.0.0.5\nudp=  sl  local_address\n"
    text += "tcp=   0: 00000000:0016 00000000:0000 0A 00000000:00000000 00:00000000\n"
    text += f"tcp=   0: {0:032}:1F0A {0:032}:0000 0A 00000000:00000000 00:00000000\n"
    facts = read_facts(text)
    # THEN the others are understood
    assert (facts.bash, facts.missing, facts.uplink) == ("/bin/bash", ("ip_vs",), "10.0.0.5")
    assert facts.tcp == frozenset({22, 7946})
    assert facts.udp == frozenset()
    assert read_facts("tcp=\nudp=\n").udp is None


def test_default_route_address_is_preferred() -> None:
    # GIVEN a machine with a container bridge, a tunnel, a second network and a default route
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
    addresses = addresses_of(machine)
    # THEN the best is first, containers' own last
    assert addresses[0].text == "10.20.0.11"
    assert addresses[-1].local_only
    assert [address.note for address in addresses if address.interface in ("wg0", "eth1")] == [
        "no default route",
        "tunnel: small MTU",
    ]


def test_custom_manager_port_is_checked() -> None:
    # GIVEN a swarm that listens on 2400, where a machine reaches it
    known = world()
    own = replace_struct(known.nodes[known.node_id], manager=ManagerStatus(address="10.1.0.1:2400"))
    known = replace(known, nodes={**known.nodes, own.id: own})
    tried = tuple(replace(p, port=2400) if p.port == 2377 and not p.inbound else p for p in probes())
    checks = evaluate(preflight(ports=PortResults(tried)), "worker", known)
    # THEN it may join, and that port is named
    assert worst(checks) is CheckState.OK
    assert [check.id for check in checks if check.id.endswith("/tcp")] == ["2400/tcp", "7946/tcp"]
    # AND a blocked port is reported as 2400, not 2377
    shut = tuple(replace(p, result=Reachability.NO) if p.port == 2400 else p for p in tried)
    assert check_of(preflight(ports=PortResults(shut)), "2400/tcp", snapshot=known).state is CheckState.FAIL
    assert join_address(known) == "10.1.0.1:2400"
