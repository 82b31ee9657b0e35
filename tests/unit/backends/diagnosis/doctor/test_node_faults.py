"""Faults between nodes: one cause is one finding, however many paths and networks it affects."""

from __future__ import annotations

from dataclasses import replace
from itertools import permutations

import pytest
from msgspec import structs

from backends.diagnosis.doctor import names
from backends.diagnosis.doctor.connectivity import faults
from backends.diagnosis.doctor.measure import Measurements
from backends.diagnosis.faults.between import open_ports, undecrypted
from backends.diagnosis.faults.causes import FaultCause
from backends.diagnosis.faults.fault import FaultLocation, NetworkFault, distinct
from backends.diagnosis.faults.node import faults as node_faults
from backends.diagnosis.faults.view import NetworkState
from backends.diagnosis.fix import Fix
from backends.model import EngineInfo, Network, Node, Service, Snapshot, Task, TaskAttachment
from backends.nodes.probe import responses

DATA, GOSSIP = "4789 udp", ("7946 udp", "7946 tcp")
NODES = ("one", "two", "three")
DROP = "*raw\n:PREROUTING ACCEPT\n[9:900] -A PREROUTING -s 10.0.0.1/32 -p udp -m udp --dport 4789 -j DROP\n"


def view(mtus: dict[str, int] | None = None, rules: str = "") -> NetworkState:
    """Three nodes, 10.0.0.1 and on; ``rules`` are those of the second."""
    nodes = {id: Node(id=id, hostname=id, state="ready", address=f"10.0.0.{at}") for at, id in enumerate(NODES, 1)}
    seen = {
        id: responses.NodeNetState(
            interfaces=(
                responses.NetInterface(name="eth0", mtu=(mtus or {}).get(id, 1500), addresses=(f"{node.address}/24",)),
            ),
            firewall=responses.Rules(iptables={"iptables": rules} if id == "two" else {}),
        )
        for id, node in nodes.items()
    }
    networks = {id: Network(id=id, name=id, driver="overlay", scope="swarm") for id in ("back", "front")}
    return NetworkState(Snapshot(nodes=nodes, networks=networks), nodes=seen)


def measured(
    lost: dict[tuple[str, str, str], str], large: frozenset[str] = frozenset(), silent: frozenset[str] = frozenset()
) -> Measurements:
    """All port checks pass except ``lost``. Overlays drop all packets of ``silent`` nodes, and full-size ones of
    ``large``.
    """
    port_checks = {
        (a, b, port): lost.get((a, b, port), "ok") for a, b in permutations(NODES, 2) for port in (DATA, *GOSSIP)
    }
    pings = {}
    for a, b in permutations(NODES, 2):
        blocked = (a, b, DATA) in lost or (b, a, DATA) in lost or not silent.isdisjoint((a, b))
        small = "timed out" if blocked else "ok"
        full = "timed out" if blocked or not large.isdisjoint((a, b)) else "ok"
        sizes = ((100, small), (1350, small), (1450, full))
        pings[a, b, "back"] = tuple(responses.PingResult(host=b, size=size, result=result) for size, result in sizes)
    return Measurements(port_checks, pings)


def cause_and_location(fault: NetworkFault) -> tuple[FaultCause, FaultLocation]:
    return fault.cause, fault.where


def test_no_faults_when_all_ports_are_open() -> None:
    assert list(faults(view(), measured({}))) == []


def test_one_way_block_names_the_firewall_rule() -> None:
    (fault,) = faults(view(rules=DROP), measured({("one", "two", DATA): "filtered"}))
    assert cause_and_location(fault) == (FaultCause.VXLAN_BLOCKED, FaultLocation("", "one", "two"))
    assert str(fault.fix) == "iptables -t raw -D PREROUTING -s 10.0.0.1/32 -p udp -m udp --dport 4789 -j DROP"
    assert fault.fix.node == "two"


def test_node_blocked_from_all_others_is_one_finding() -> None:
    lost = {(source, "two", DATA): "lost" for source in ("one", "three")}
    assert [cause_and_location(one) for one in faults(view(), measured(lost))] == [
        (FaultCause.VXLAN_BLOCKED, FaultLocation("two"))
    ]


def test_port_blocked_on_all_nodes_is_one_finding() -> None:
    lost = {(*pair, DATA): "lost" for pair in permutations(NODES, 2)}
    assert [cause_and_location(one) for one in faults(view(), measured(lost))] == [
        (FaultCause.VXLAN_BLOCKED, FaultLocation())
    ]


def test_both_gossip_ports_are_one_finding() -> None:
    lost = {("one", "two", port): "lost" for port in GOSSIP}
    (fault,) = faults(view(), measured(lost))
    assert cause_and_location(fault) == (FaultCause.GOSSIP_BLOCKED, FaultLocation("", "one", "two"))
    assert str(fault.fix) == ""  # blocked in transit, so there is nothing to fix on a node


def test_a_firewall_that_stops_everything_is_one_finding() -> None:
    lost = {("one", "two", port): "lost" for port in (DATA, *GOSSIP)}
    assert [cause_and_location(one) for one in faults(view(), measured(lost))] == [
        (FaultCause.FIREWALL, FaultLocation("", "one", "two"))
    ]


def test_working_overlay_overrides_blocked_data_port() -> None:
    # GIVEN --data-path-addr: overlays use another interface
    everything = measured({})
    lost = {check: "lost" if check[2] == DATA else "ok" for check in everything.port_checks}
    assert list(faults(view(), Measurements(lost, everything.pings))) == []


@pytest.mark.parametrize(
    ("mtus", "fix"),
    [
        ({"two": 1400}, "ip link set eth0 mtu 1500"),
        ({"one": 9000}, "dnet-tui update-network --mtu 1350 back"),
        ({}, "dnet-tui update-network --mtu 1350 back"),
    ],
)
def test_mtu_fault_names_the_smaller_interface(mtus: dict[str, int], fix: str) -> None:
    (fault,) = faults(view(mtus), measured({}, large=frozenset({"two"})))
    assert cause_and_location(fault) == (FaultCause.MTU, FaultLocation("two"))
    assert str(fault.fix) == fix
    assert ("front may need the same MTU" in fault.evidence) == fix.startswith("dnet-tui")
    assert "packets of 1450 bytes are lost, 1350 bytes pass" in fault.evidence


def test_dead_overlay_with_open_ports_is_one_finding() -> None:
    assert [cause_and_location(one) for one in faults(view(), measured({}, silent=frozenset({"two"})))] == [
        (FaultCause.VXLAN_BLOCKED, FaultLocation("two"))
    ]


@pytest.mark.parametrize(("source", "expected"), [("10.0.0.1/", True), ("10.0.0.10/", False)])
def test_a_rule_for_a_longer_address_is_not_deleted(source, expected):
    assert bool(open_ports(view(rules=DROP.replace("10.0.0.1/", source)), "one", "two", DATA)) == expected


def test_a_rule_of_the_sender_is_fixed_there() -> None:
    rules = "*filter\n:OUTPUT DROP [0:0]\n"
    (fault,) = faults(view(rules=rules), measured({("two", "one", DATA): "Operation not permitted"}))
    assert (str(fault.fix), fault.fix.node) == ("iptables -I OUTPUT -p udp -d 10.0.0.1 --dport 4789 -j ACCEPT", "two")


def test_no_fix_is_guessed_if_no_rule_blocks() -> None:
    (fault,) = faults(view(), measured({("one", "two", DATA): "filtered"}))
    assert (fault.cause, str(fault.fix)) == (FaultCause.VXLAN_BLOCKED, "")


def test_nodes_with_the_same_firewall_share_a_fix_that_admits_only_nodes() -> None:
    state = view(rules="*filter\n:INPUT DROP [0:0]\n")
    nodes = {id: structs.replace(one, firewall=state.nodes["two"].firewall) for id, one in state.nodes.items()}
    (fault,) = faults(
        replace(state, nodes=nodes), measured({(*pair, DATA): "filtered" for pair in permutations(NODES, 2)})
    )
    assert fault.fix.node == "each of them"
    assert str(fault.fix).split("; ") == [
        f"iptables -I INPUT -p udp -s 10.0.0.{at} --dport 4789 -j ACCEPT" for at in (1, 2, 3)
    ]


@pytest.mark.parametrize(
    ("firewall", "is_lost"),
    [
        (responses.Rules(), True),
        (responses.Rules(nftables="table ip docker-bridges {\nchain filter-FORWARD {\n}\n}\n"), False),
        (responses.Rules(unread=(responses.UnreadRules(text="no nft", family="ip", table="docker-bridges"),)), False),
    ],
)
def test_loss_of_the_nftables_backends_table(firewall: responses.Rules, is_lost: bool) -> None:
    snapshot = Snapshot(engines={"two": EngineInfo(id="two", name="two", firewall="nftables")})
    state = NetworkState(snapshot, nodes={"two": responses.NodeNetState(firewall=firewall)})
    assert [one.cause for one in node_faults(state)] == [FaultCause.DOCKER_RULES_LOST] * is_lost


@pytest.mark.parametrize(("zone", "fix"), [("docker", "systemctl restart docker"), ("public", ""), ("docker-2", "")])
def test_no_restart_while_firewalld_has_a_docker_bridge_in_another_zone(zone: str, fix: str) -> None:
    rule = f'iifname "docker0" goto filter_IN_{zone}'
    firewall = responses.Rules(nftables=f"table inet firewalld {{\nchain filter_INPUT_ZONES {{\n{rule}\n}}\n}}\n")
    snapshot = Snapshot(engines={"two": EngineInfo(id="two", name="two", firewall="nftables")})
    (fault,) = node_faults(NetworkState(snapshot, nodes={"two": responses.NodeNetState(firewall=firewall)}))
    assert (str(fault.fix), "ZONE_CONFLICT" in fault.evidence[-1]) == (fix, not fix)


@pytest.mark.parametrize("value", ["", "true", "false"])
def test_an_overlay_is_encrypted_whatever_the_value_of_the_option(value):
    assert Network(id="n", name="n", options={"encrypted": value}).encrypted


@pytest.mark.parametrize(
    ("missing", "cause", "fix"),
    [((), FaultCause.ENCRYPTION, "systemctl restart docker"), (("esp4",), FaultCause.KERNEL_MODULE, "")],
)
def test_undecrypted_packets_are_due_to_esp4_or_keys(missing: tuple[str, ...], cause: FaultCause, fix: str) -> None:
    state = NetworkState(view().snapshot, nodes={"two": responses.NodeNetState(missing=missing)})
    fault = undecrypted(
        state, NODES, NetworkFault(FaultCause.ENCRYPTION, "No keys.", fix=Fix(node="two")), "no traffic"
    )
    assert (fault.cause, str(fault.fix), fault.fix.node) == (cause, fix, "two" if fix else "")


def test_equal_stale_rules_in_two_tables_each_keep_their_fix() -> None:
    chain = "chain pre {\ntype nat hook prerouting priority -100;\ntcp dport 80 dnat to 172.17.0.9:80 # handle 2\n}"
    node = responses.NodeNetState(
        interfaces=(responses.NetInterface(name="docker0", addresses=("172.17.0.1/16",)),),
        held=(("container", "172.17.0.2", 0),),
        firewall=responses.Rules(nftables="".join(f"table ip {name} {{\n{chain}\n}}\n" for name in "ab")),
    )
    stale = [one for one in node_faults(replace(view(), nodes={"two": node})) if one.port == 80]
    assert len({one.fix for one in stale}) == 2
    assert distinct(stale) == stale


def test_order_of_a_dns_answer_does_not_change_the_fault() -> None:
    attached = TaskAttachment(network_id="back", network_name="back", addresses=("10.0.1.5/24",))
    task = Task(
        id="t", service_id="db", node_id="one", state="running", desired_state="running", since=1, networks=(attached,)
    )
    snapshot = replace(view().snapshot, services={"db": Service(id="db", name="db")}, tasks={"t": task})

    def fault_for(*addresses: str) -> NetworkFault:
        answer = responses.LookupResult(name="tasks.db", result="ok", addresses=addresses)
        (fault,) = names.faults(NetworkState(snapshot, at=1000), Measurements(names={("one", "t"): (answer,)}))
        return fault

    assert fault_for("10.0.1.8", "10.0.1.9").identity == fault_for("10.0.1.9", "10.0.1.8").identity
