"""The flows that the connection table reports, and those it omits."""

from __future__ import annotations

import threading
from dataclasses import replace

import msgspec
import pytest

from backends.model import Attachment, Container, Link, LinkState
from backends.model.node_reports import Hello, SocketChanges, TrafficReport
from backends.state.traffic import connections
from backends.state.traffic.connections import RECENT, ConnectionTable
from backends.state.traffic.names import ReverseDnsCache
from tests.unit.backends.state.traffic.swarm import NOW, flow_lines, network, read, swarm

#: web calls rr, and both ends are open.
OPEN = """
one web.1 0601000A:D10A 0901000A:0050 01
two rr.1 0901000A:0050 0601000A:D10A 01
"""
#: Node one's load balancer connected to db.1.
BALANCED = "two db.1 0301000A:0050 0701000A:98A0 06"


def test_node_and_loopback_connections_are_hidden() -> None:
    # GIVEN gossip, the managers' port, a login and a health check
    table = read(
        """
        one - 0C8812C6:9C40 0D8812C6:1F0A 01
        one - 0C8812C6:9C42 0D8812C6:0949 01
        one - 0C8812C6:0016 018812C6:C350 01
        one web.1 0100007F:9C44 0100007F:0050 06
        one web.1 0601000A:9C44 0601000A:0050 06
        """
    )
    assert flow_lines(table.traffic(swarm(), NOW)) == set()


def test_denied_engine_is_reported_with_hint() -> None:
    link = Link(endpoint="", state=LinkState.DENIED, problem="ops may not use the engine.", hint="Join group docker.")
    denied = replace(swarm(), links={"one": link, "two": link})
    assert read(OPEN).traffic(denied, NOW).missing == ()
    # WHEN an unlisted standalone container has a connection
    few = {id: item for id, item in denied.containers.items() if item.name != "plain"}
    table = read("one plain 020011AC:D10A 0901000A:0050 01")
    (missing,) = table.traffic(replace(denied, containers=few), NOW).missing
    assert missing == (
        "one",
        "cannot look up standalone container names. ops may not use the engine. Join group docker.",
    )


def test_connection_stays_open_while_one_end_is_readable() -> None:
    table = read(OPEN)
    # WHEN the node of either end is not read any more
    for node in ("one", "two"):
        table.lost(node, "no answer")
        # THEN it stays open until both nodes are lost
        assert flow_lines(table.traffic(swarm(), NOW)) == {f"web > rr:80 task back {int(node == 'one')}/1"}


def test_tasks_are_named_one_by_one() -> None:
    assert flow_lines(read(OPEN).traffic(swarm(), NOW, tasks=True)) == {"web.1 > rr.1:80 task back 1/1"}


def test_task_behind_vip_is_named_when_its_socket_was_seen() -> None:
    called = "one web.1 0601000A:98A0 0201000A:0050 06\none web.1 0601000A:98A2 0201000A:0050 01\n"
    table = read(called + "two db.1 0301000A:0050 0701000A:98A2 01")
    assert flow_lines(table.traffic(swarm(), NOW, tasks=True)) == {
        "web.1 > db:80 vip back 0/1",
        "web.1 > db.1:80 vip back 1/1",
    }


def test_balancer_connection_is_attributed_to_the_only_candidate() -> None:
    # GIVEN all but web opened no connection
    table = read(BALANCED)
    table.add_report("one", TrafficReport(0.0, 5.0, 1.0, {"web-1".ljust(12, "0"): SocketChanges(opened=1)}), NOW)
    assert flow_lines(table.traffic(swarm(), NOW)) == {"web > db:80 vip back 0/1"}
    # WHEN db.2, on the same node, may have been it too
    table.add_report("one", TrafficReport(0.0, 5.0, 1.0, {"db-2".ljust(12, "0"): SocketChanges(opened=1)}), NOW)
    # THEN nobody is named
    traffic = table.traffic(swarm(), NOW)
    assert (traffic.flows, traffic.unattributed) == ((), 2)


def test_closed_connection_inherits_the_callers_route() -> None:
    # GIVEN one connection whose end at the caller was seen, and one that the called one closed
    closed = "two db.1 0301000A:0050 0601000A:98A4 06\n"
    seen = "one web.1 0601000A:98A2 0201000A:0050 01\ntwo db.1 0301000A:0050 0601000A:98A2 01\n"
    assert flow_lines(read(closed + seen).traffic(swarm(), NOW)) == {"web > db:80 vip back 1/2"}
    # WHEN it also calls tasks directly THEN the addresses decide
    direct = "one web.1 0601000A:98A6 0401000A:0050 01\n"
    assert "web > db:80 task back 1/2" in flow_lines(read(closed + seen + direct).traffic(swarm(), NOW))


def test_routing_mesh_caller_is_not_reported_as_external() -> None:
    calls = "two rr.1 030012AC:ED36 0C8812C6:1F90 06\n"
    closed = "one web.1 0600000A:0050 0300000A:ED38 06\n"
    assert flow_lines(read(calls + closed).traffic(swarm(), NOW)) == {"rr > web:80 mesh ingress 0/2"}
    # A container's own end of an open connection would have been seen.
    external = "one web.1 0600000A:0050 0300000A:ED40 01\n"
    flows = flow_lines(read(calls + closed + external).traffic(swarm(), NOW))
    assert flows == {"rr > web:80 mesh ingress 0/1", "outside > web:80 mesh ingress 1/2"}


def test_node_without_engine_access_uses_task_data() -> None:
    rows = f"""
        {OPEN}
        two hosted.1 030012AC:0050 018812C6:AFD2 06
        two rr.1 030012AC:9E00 4D7100CB:01BB 06
        """
    assert flow_lines(read(rows).traffic(swarm(without="two"), NOW)) == {
        "web > rr:80 task back 1/1",
        "198.18.136.1 > hosted:80 host docker_gwbridge 0/1",
        "rr > 203.0.113.77:443 bridge docker_gwbridge 0/1",
    }


def test_ipv6() -> None:
    containers = [
        Container(
            id=name * 12, name=name, node_id=node, networks=(Attachment(network="six", network_id="six", ipv6=at),)
        )
        for name, node, at in (("a", "one", "fd00:6::a"), ("b", "two", "fd00:6::b"))
    ]
    rows = f"""
        one {"a" * 12} 060000FD00000000000000000A000000:D10A 060000FD00000000000000000B000000:0050 01
        two {"b" * 12} 060000FD00000000000000000B000000:0050 060000FD00000000000000000A000000:D10A 01
        """
    flows = flow_lines(read(rows).traffic(swarm(network("six", "fd00:6::/64"), *containers), NOW))
    assert flows == {"a > b:80 task six 1/1"}


def test_ports_on_the_loopback_are_marked() -> None:
    table = read(
        """
        one web.1 0100007F:15B3 00000000:0000 0A
        one web.1 00000000:15B4 00000000:0000 0A
        one web.1 00000000000000000000000001000000:15B4 00000000000000000000000000000000:0000 0A
        """
    )
    ports = {
        (item.port, item.loopback) for item in table.traffic(swarm(), NOW).listeners if item.container.id[:3] == "web"
    }
    assert ports == {(80, False), (5555, True), (5556, False)}


def test_connections_are_remembered_for_five_minutes() -> None:
    table = read(OPEN)
    # WHEN the container has ended
    table.add_report("one", TrafficReport(0.0, 5.0, 1.0, {}, ("web-1".ljust(12, "0"),)), NOW + 5)
    table.add_report("two", TrafficReport(0.0, 5.0, 1.0, {}, ("rr-1".ljust(12, "0"),)), NOW + 5)
    assert flow_lines(table.traffic(swarm(), NOW + 5)) == {"web > rr:80 task back 0/1"}
    table.add_report("two", TrafficReport(0.0, 5.0, 1.0), NOW + 6 + RECENT)
    assert not table.traffic(swarm(), NOW + 6 + RECENT).flows


def test_observed_period_is_limited_to_retention() -> None:
    table = read(OPEN)
    for at in range(0, 601, 60):
        for node in ("one", "two"):
            table.add_report(node, TrafficReport(0.0, 5.0, 1.0), NOW + at)
    assert table.traffic(swarm(), NOW + 600).since == NOW + 600 - RECENT


def test_unobserved_period_is_not_reported() -> None:
    table = read(OPEN)
    web, later = "web-1".ljust(12, "0"), NOW + 3600
    assert table.traffic(swarm(), NOW).since == NOW
    # WHEN an hour passes in which no page is open, and a thousand connections with it
    gone = (("tcp", "0601000A:D10A", "0901000A:0050"),)
    table.add_report(
        "one", TrafficReport(0.0, 5.0, 1.0, {web: SocketChanges(gone=gone, opened=1000, accepted=500)}), later
    )
    # THEN observation restarts now: closed connections are not recent, and unseen ones are not counted
    traffic = table.traffic(swarm(), later)
    assert (traffic.since, traffic.unattributed) == (later, 0)
    assert flow_lines(traffic) == {"web > rr:80 task back 1/1"}
    table.add_report(
        "two",
        TrafficReport(0.0, 5.0, 1.0, {"rr-1".ljust(12, "0"): SocketChanges(gone=(gone[0][:1] + gone[0][:0:-1],))}),
        later,
    )
    table.add_report("two", TrafficReport(0.0, 5.0, 1.0), later + 11)
    assert not table.traffic(swarm(), later + 11).flows


def test_memory_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connections, "MAX_CLOSED", 10)
    table = ConnectionTable()
    for now in range(40):
        row = ("tcp", f"0601000A:{40000 + now:04X}", "0901000A:0050", 6)
        table.add_report(
            "one", TrafficReport(0.0, 5.0, 1.0, {"web-1".ljust(12, "0"): SocketChanges(new=(row,))}), NOW + now
        )
    (flow,) = table.traffic(swarm(), NOW + 40).flows
    assert flow.recent < 25


def test_connections_seen_only_in_counters_are_unattributed() -> None:
    table = read("", opened=7)
    row = ("tcp", "0601000A:D10A", "0901000A:0050", 6)
    # WHEN three more were opened, one is seen and one was refused
    changes = SocketChanges(new=(row,), opened=10, failed=1)
    table.add_report("one", TrafficReport(0.0, 5.0, 1.0, {"web-1".ljust(12, "0"): changes}), NOW + 5)
    assert table.traffic(swarm(), NOW + 5).unattributed == 1


def test_unreadable_nodes_are_reported() -> None:
    table = ConnectionTable()
    table.start_node("one", Hello("awk"))
    table.start_node("two", Hello("python", hidden=True))
    missing = dict(table.traffic(swarm(), NOW).missing)
    assert "install python3" in missing["one"]
    assert "hidepid" in missing["two"]


def test_byte_order_of_the_node() -> None:
    table = ConnectionTable()
    table.start_node("one", Hello("python", order="big"))
    row = ("tcp", "0A000106:D10A", "0A000109:0050", 1)
    table.add_report("one", TrafficReport(0.0, 5.0, 1.0, {"web-1".ljust(12, "0"): SocketChanges(new=(row,))}), NOW)
    assert flow_lines(table.traffic(swarm(), NOW)) == {"web > rr:80 task back 1/1"}


def test_address_of_preparing_task_is_not_attributed_to_its_node() -> None:
    # GIVEN a task that has an address, and no container yet
    snapshot = swarm()
    task = msgspec.structs.replace(snapshot.tasks["rr.1"], container_id="", state="preparing")
    containers = {id: container for id, container in snapshot.containers.items() if container.name != "rr.1"}
    snapshot = replace(snapshot, tasks={**snapshot.tasks, "rr.1": task}, containers=containers)
    # WHEN a client connects to that address THEN no flow to the node is reported
    table = read("one web.1 0601000A:D10A 0901000A:0050 06")
    assert flow_lines(table.traffic(snapshot, NOW)) == set()


def test_external_addresses_are_resolved_once() -> None:
    lookups: list[str] = []
    resolved = threading.Event()

    def lookup(address: str) -> str:
        lookups.append(address)
        return "pay.example.com"

    names = ReverseDnsCache(lookup, resolved.set)
    # WHEN an address is first seen THEN it is shown as is, and a lookup starts
    assert names.of("203.0.113.77") == "203.0.113.77"
    assert resolved.wait(10)
    # THEN it has its name from then on
    assert (names.of("203.0.113.77"), names.complete, lookups) == ("pay.example.com", True, ["203.0.113.77"])
