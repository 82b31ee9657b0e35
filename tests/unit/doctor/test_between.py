"""Faults between nodes: one cause is one finding, however many ways and networks suffer from it."""

from __future__ import annotations

from itertools import permutations

import pytest

from backends.doctor.connectivity import faults
from backends.doctor.measure import Measurements
from backends.faults.fault import FaultCause, FaultLocation, NetworkFault
from backends.faults.view import NetworkState
from backends.inside import responses
from backends.model import Network, Node, Snapshot

DATA, GOSSIP = "4789 udp", ("7946 udp", "7946 tcp")
NODES = ("one", "two", "three")
DROP = "raw [9:900] -A PREROUTING -s 10.0.0.1/32 -p udp -m udp --dport 4789 -j DROP"


def view(cards: dict[str, int] | None = None, rules: tuple[str, ...] = ()) -> NetworkState:
    """Three nodes, 10.0.0.1 and on; ``rules`` are those of the second."""
    nodes = {id: Node(id=id, hostname=id, state="ready", address=f"10.0.0.{at}") for at, id in enumerate(NODES, 1)}
    seen = {
        id: responses.NodeNetState(
            interfaces=(
                responses.NetInterface(name="eth0", mtu=(cards or {}).get(id, 1500), addresses=(f"{node.address}/24",)),
            ),
            rules=rules if id == "two" else (),
        )
        for id, node in nodes.items()
    }
    networks = {id: Network(id=id, name=id, driver="overlay", scope="swarm") for id in ("back", "front")}
    return NetworkState(Snapshot(nodes=nodes, networks=networks), nodes=seen)


def tried(
    lost: dict[tuple[str, str, str], str], large: frozenset[str] = frozenset(), silent: frozenset[str] = frozenset()
) -> Measurements:
    """All ways are open but ``lost``; overlays carry nothing for ``silent``, and no full packets for ``large``."""
    ways = {(a, b, port): lost.get((a, b, port), "ok") for a, b in permutations(NODES, 2) for port in (DATA, *GOSSIP)}
    pings = {}
    for a, b in permutations(NODES, 2):
        shut = (a, b, DATA) in lost or (b, a, DATA) in lost or not silent.isdisjoint((a, b))
        small = "silent" if shut else "ok"
        full = "silent" if shut or not large.isdisjoint((a, b)) else "ok"
        sizes = ((100, small), (1350, small), (1450, full))
        pings[a, b, "back"] = tuple(responses.PingResult(host=b, size=size, result=result) for size, result in sizes)
    return Measurements(ways, pings)


def found(fault: NetworkFault) -> tuple[FaultCause, FaultLocation]:
    return fault.cause, fault.where


def test_nothing_is_found_where_all_is_open() -> None:
    assert list(faults(view(), tried({}))) == []


def test_a_port_that_is_closed_one_way_is_told_with_the_rule_that_closes_it() -> None:
    (fault,) = faults(view(rules=(DROP,)), tried({("one", "two", DATA): "filtered"}))
    assert found(fault) == (FaultCause.VXLAN_BLOCKED, FaultLocation("", "one", "two"))
    assert fault.fix == "iptables -t raw -D PREROUTING -s 10.0.0.1/32 -p udp -m udp --dport 4789 -j DROP"
    assert fault.fix_on == "two"


def test_a_node_that_is_closed_to_all_others_is_one_finding() -> None:
    lost = {(source, "two", DATA): "lost" for source in ("one", "three")}
    assert [found(one) for one in faults(view(), tried(lost))] == [(FaultCause.VXLAN_BLOCKED, FaultLocation("two"))]


def test_what_all_nodes_lack_is_one_finding() -> None:
    lost = {(*pair, DATA): "lost" for pair in permutations(NODES, 2)}
    assert [found(one) for one in faults(view(), tried(lost))] == [(FaultCause.VXLAN_BLOCKED, FaultLocation())]


def test_both_ports_of_the_gossip_are_one_finding() -> None:
    lost = {("one", "two", port): "lost" for port in GOSSIP}
    (fault,) = faults(view(), tried(lost))
    assert found(fault) == (FaultCause.GOSSIP_BLOCKED, FaultLocation("", "one", "two"))
    assert fault.fix == ""  # it is stopped on the way, where no node has a say


def test_a_firewall_that_stops_everything_is_one_finding() -> None:
    lost = {("one", "two", port): "lost" for port in (DATA, *GOSSIP)}
    assert [found(one) for one in faults(view(), tried(lost))] == [
        (FaultCause.FIREWALL, FaultLocation("", "one", "two"))
    ]


def test_an_overlay_that_works_needs_no_open_port_at_the_address_of_the_swarm() -> None:
    # GIVEN --data-path-addr: overlays go over another card
    everything = tried({})
    lost = {way: "lost" if way[2] == DATA else "ok" for way in everything.port_checks}
    assert list(faults(view(), Measurements(lost, everything.pings))) == []


@pytest.mark.parametrize(
    ("cards", "mend"),
    [
        ({"two": 1400}, "ip link set eth0 mtu 1500"),
        ({}, "docker network create -d overlay --opt com.docker.network.driver.mtu=1350 back-1350"),
    ],
)
def test_lost_full_packets_name_the_card_that_is_set_smaller(cards: dict[str, int], mend: str) -> None:
    (fault,) = faults(view(cards), tried({}, large=frozenset({"two"})))
    assert found(fault) == (FaultCause.MTU, FaultLocation("two"))
    assert fault.fix == mend
    assert "1450 bytes are lost, 1350 pass" in fault.evidence


def test_a_silent_overlay_between_open_ports_is_told_once() -> None:
    assert [found(one) for one in faults(view(), tried({}, silent=frozenset({"two"})))] == [
        (FaultCause.VXLAN_BLOCKED, FaultLocation("two"))
    ]
