"""The order of a followed packet's sightings, and the rule and route behind a routing decision."""

from __future__ import annotations

import pytest

from backends.diagnosis.firewall.packet import FirewallPacket, Traversal
from backends.diagnosis.fix import Fix, FixEffect
from backends.diagnosis.follow.ip_routes import choose
from backends.diagnosis.follow.journey import FollowPlan, Journey, PathNamespace
from backends.nodes.probe.packet_responses import (
    NamespaceCapture,
    PacketSighting,
    PolicyRule,
    RouteLookup,
    RoutingState,
    TableRoute,
)
from backends.on_node.reading import ipvs_backends

TO = "10.8.0.5"
PACKET = FirewallPacket(Traversal.FORWARD, "tcp", "172.18.0.3", TO, 61024, 80, in_interface="docker0")
DEFAULT = TableRoute(to="0.0.0.0/0", gateway="10.0.0.1", interface="eth0")
VPN = TableRoute(to="0.0.0.0/0", interface="wg0", table=51820)
MAIN = PolicyRule(priority=32766, table=254)


def test_sightings_are_ordered_without_comparing_clocks() -> None:
    # GIVEN a packet that goes from node a through the mesh on b back to a, and a clock on b that is behind
    def seen(name: str, ttl: int, at: int) -> PacketSighting:
        return PacketSighting(role="request", interface=name, outgoing=True, source="", destination="", ttl=ttl, at=at)

    a, b = PathNamespace("a"), PathNamespace("b")
    captures = {
        a: NamespaceCapture(sightings=(seen("5", 63, 905), seen("1", 64, 900))),
        b: NamespaceCapture(sightings=(seen("4", 63, 3), seen("2", 64, 1), seen("3", 63, 2))),
    }
    journey = Journey(FollowPlan(a, "tcp", TO), captures, 61024, "timed out")
    assert "".join(step.seen.interface for step in journey.request) == "12345"


@pytest.mark.parametrize(
    ("rules", "routes", "removal"),
    [
        ([], [TableRoute(to="10.8.0.0/16", kind="blackhole")], "ip route del blackhole 10.8.0.0/16"),
        (
            [PolicyRule(priority=9, kind="prohibit", protocol="tcp", ports=(80, 80))],
            [],
            "ip rule del pref 9 from all ipproto tcp dport 80 prohibit",
        ),
        ([PolicyRule(priority=9, kind="prohibit", protocol="udp")], [], None),
        ([PolicyRule(priority=9, table=51820, interface="eth0")], [VPN], None),
        ([PolicyRule(priority=9, table=51820, mark=1)], [VPN], None),
        ([PolicyRule(priority=9, table=51820)], [VPN, TableRoute(to=f"{TO}/32", kind="throw", table=51820)], None),
        # As wg-quick sets it up. The VPN's rule must stay.
        (
            [
                PolicyRule(priority=8, table=254, suppressed=0),
                PolicyRule(priority=9, table=51820, mark=51820, inverted=True),
            ],
            [VPN],
            f"ip rule add to {TO} lookup main pref 8",
        ),
    ],
)
def test_only_the_deciding_rule_or_route_is_blamed(rules: list, routes: list, removal: str | None) -> None:
    state = RoutingState(route=RouteLookup(to=TO), policy=(MAIN, *rules), routes=(DEFAULT, *routes))
    choice = choose(state, PACKET, TO)
    assert (str(choice.removal) if choice.is_special else None) == removal


@pytest.mark.parametrize("at", ["", "a" * 64, "b" * 12, "c" * 10, "ingress_sbox"])
def test_every_command_of_a_fix_runs_in_its_namespace(at: str) -> None:
    up, flush = Fix.of(FixEffect.INTERFACE, "ip link set eth0 up"), Fix.of(FixEffect.NEIGHBOUR, "ip neigh flush all")
    command = str(PathNamespace("node", at).enter(Fix.chain(up, flush)))
    assert command.endswith("sh -ec 'ip link set eth0 up; ip neigh flush all'") is bool(at)


def test_a_virtual_ip_and_its_published_ports_share_their_ipvs_backends() -> None:
    rules = (
        "-A PREROUTING -p tcp -m tcp --dport 8099 -j MARK --set-xmark 0x104/0xffffffff\n"
        "-A PREROUTING -p udp -m udp --dport 53 -j MARK --set-xmark 0x105/0xffffffff\n"
        "-A INPUT -d 10.0.0.5/32 -j MARK --set-xmark 0x104/0xffffffff\n"
    )
    table = "version\nheader\nheader\nFWM  00000104 rr\n  -> 0A000006:0000 Masq 1 3 1\n"
    table += "TCP  0A000063:0050 rr\n  -> 0A000007:0050 Masq 1 0 0\n"
    marked, backends = ipvs_backends(rules, table)
    assert marked == ["10.0.0.5", "53/udp", "8099/tcp"]
    assert backends == {"8099/tcp": ["10.0.0.6"], "10.0.0.5": ["10.0.0.6"]}
