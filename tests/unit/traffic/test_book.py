"""What the book tells of connections, and what it leaves out."""

from __future__ import annotations

import threading
from dataclasses import replace

import msgspec
import pytest

from backends.model import Attachment, Container, Link, LinkState
from backends.traffic import connections as books
from backends.traffic.connections import RECENT, ConnectionTable
from backends.traffic.names import OutsideNames
from backends.watcher.reports import Hello, SocketChanges, TrafficReport
from tests.unit.traffic.swarm import NOW, network, read, said, swarm

#: web calls rr, and both ends are open.
OPEN = """
one web.1 0601000A:D10A 0901000A:0050 01
two rr.1 0901000A:0050 0601000A:D10A 01
"""
#: A balancer called db.1; it is that of node one.
BALANCED = "two db.1 0301000A:0050 0701000A:98A0 06"


def test_nothing_is_shown_of_nodes_and_of_loopbacks() -> None:
    # GIVEN gossip, the managers' port, a login and a health check
    book = read(
        """
        one - 0C8812C6:9C40 0D8812C6:1F0A 01
        one - 0C8812C6:9C42 0D8812C6:0949 01
        one - 0C8812C6:0016 018812C6:C350 01
        one web.1 0100007F:9C44 0100007F:0050 06
        one web.1 0601000A:9C44 0601000A:0050 06
        """
    )
    assert said(book.traffic(swarm(), NOW)) == set()


def test_what_a_login_may_not_list_is_said_with_what_helps() -> None:
    link = Link(endpoint="", state=LinkState.DENIED, problem="ops may not use the engine.", hint="Join group docker.")
    denied = replace(swarm(), links={"one": link, "two": link})
    assert read(OPEN).traffic(denied, NOW).missing == ()
    # WHEN a container that is no service's talks, and was not listed
    few = {id: one for id, one in denied.containers.items() if one.name != "plain"}
    book = read("one plain 020011AC:D10A 0901000A:0050 01")
    (missing,) = book.traffic(replace(denied, containers=few), NOW).missing
    assert missing == ("one", "some of its containers are not known. ops may not use the engine. Join group docker.")


def test_a_connection_is_open_as_long_as_an_end_that_is_read_says_so() -> None:
    book = read(OPEN)
    # WHEN the node of either end is not read any more
    for node in ("one", "two"):
        book.lost(node, "no answer")
        # THEN the other end knows, and after both nobody does
        assert said(book.traffic(swarm(), NOW)) == {f"web > rr:80 task back {int(node == 'one')}/1"}


def test_tasks_are_named_one_by_one() -> None:
    assert said(read(OPEN).traffic(swarm(), NOW, tasks=True)) == {"web.1 > rr.1:80 task back 1/1"}


def test_a_task_behind_a_virtual_address_is_named_where_its_end_was_seen() -> None:
    called = "one web.1 0601000A:98A0 0201000A:0050 06\none web.1 0601000A:98A2 0201000A:0050 01\n"
    book = read(called + "two db.1 0301000A:0050 0701000A:98A2 01")
    assert said(book.traffic(swarm(), NOW, tasks=True)) == {
        "web.1 > db:80 vip back 0/1",
        "web.1 > db.1:80 vip back 1/1",
    }


def test_a_balancer_is_told_as_the_only_one_who_may_have_called() -> None:
    # GIVEN all but web opened no connection
    book = read(BALANCED)
    book.add_report("one", TrafficReport(0.0, 5.0, 1.0, {"web-1".ljust(12, "0"): SocketChanges(opened=1)}), NOW)
    assert said(book.traffic(swarm(), NOW)) == {"web > db:80 vip back 0/1"}
    # WHEN db.2, on the same node, may have been it too
    book.add_report("one", TrafficReport(0.0, 5.0, 1.0, {"db-2".ljust(12, "0"): SocketChanges(opened=1)}), NOW)
    # THEN nobody is named
    traffic = book.traffic(swarm(), NOW)
    assert (traffic.flows, traffic.unattributed) == ((), 2)


def test_without_a_balancer_the_way_is_the_one_that_the_caller_takes() -> None:
    # GIVEN one connection whose end at the caller was seen, and one that the called one closed
    closed = "two db.1 0301000A:0050 0601000A:98A4 06\n"
    seen = "one web.1 0601000A:98A2 0201000A:0050 01\ntwo db.1 0301000A:0050 0601000A:98A2 01\n"
    assert said(read(closed + seen).traffic(swarm(), NOW)) == {"web > db:80 vip back 1/2"}
    # WHEN it calls tasks themselves, too, THEN nobody knows better than the addresses
    direct = "one web.1 0601000A:98A6 0401000A:0050 01\n"
    assert "web > db:80 task back 1/2" in said(read(closed + seen + direct).traffic(swarm(), NOW))


def test_who_calls_through_the_mesh_is_not_taken_for_a_stranger() -> None:
    calls = "two rr.1 030012AC:ED36 0C8812C6:1F90 06\n"
    closed = "one web.1 0600000A:0050 0300000A:ED38 06\n"
    assert said(read(calls + closed).traffic(swarm(), NOW)) == {"rr > web:80 mesh ingress 0/2"}
    # A container's own end of an open connection would have been seen.
    stranger = "one web.1 0600000A:0050 0300000A:ED40 01\n"
    found = said(read(calls + closed + stranger).traffic(swarm(), NOW))
    assert found == {"rr > web:80 mesh ingress 0/1", "outside > web:80 mesh ingress 1/2"}


def test_a_node_whose_engine_was_not_asked_has_its_tasks() -> None:
    rows = f"""
        {OPEN}
        two hosted.1 030012AC:0050 018812C6:AFD2 06
        two rr.1 030012AC:9E00 4D7100CB:01BB 06
        """
    assert said(read(rows).traffic(swarm(without="two"), NOW)) == {
        "web > rr:80 task back 1/1",
        "198.18.136.1 > hosted:80 host docker_gwbridge 0/1",
        "rr > 203.0.113.77:443 bridge docker_gwbridge 0/1",
    }


def test_ipv6() -> None:
    boxes = [
        Container(
            id=name * 12, name=name, node_id=node, networks=(Attachment(network="six", network_id="six", ipv6=at),)
        )
        for name, node, at in (("a", "one", "fd00:6::a"), ("b", "two", "fd00:6::b"))
    ]
    rows = f"""
        one {"a" * 12} 060000FD00000000000000000A000000:D10A 060000FD00000000000000000B000000:0050 01
        two {"b" * 12} 060000FD00000000000000000B000000:0050 060000FD00000000000000000A000000:D10A 01
        """
    found = said(read(rows).traffic(swarm(network("six", "fd00:6::/64"), *boxes), NOW))
    assert found == {"a > b:80 task six 1/1"}


def test_ports_on_the_loopback_are_marked() -> None:
    book = read(
        """
        one web.1 0100007F:15B3 00000000:0000 0A
        one web.1 00000000:15B4 00000000:0000 0A
        one web.1 00000000000000000000000001000000:15B4 00000000000000000000000000000000:0000 0A
        """
    )
    found = {(one.port, one.loopback) for one in book.traffic(swarm(), NOW).listeners if one.container.id[:3] == "web"}
    assert found == {(80, False), (5555, True), (5556, False)}


def test_connections_are_remembered_for_five_minutes() -> None:
    book = read(OPEN)
    # WHEN the container has ended
    book.add_report("one", TrafficReport(0.0, 5.0, 1.0, {}, ("web-1".ljust(12, "0"),)), NOW + 5)
    book.add_report("two", TrafficReport(0.0, 5.0, 1.0, {}, ("rr-1".ljust(12, "0"),)), NOW + 5)
    assert said(book.traffic(swarm(), NOW + 5)) == {"web > rr:80 task back 0/1"}
    book.add_report("two", TrafficReport(0.0, 5.0, 1.0), NOW + 6 + RECENT)
    assert not book.traffic(swarm(), NOW + 6 + RECENT).flows


def test_nobody_is_said_to_be_silent_for_longer_than_is_remembered() -> None:
    book = read(OPEN)
    for at in range(0, 601, 60):
        for node in ("one", "two"):
            book.add_report(node, TrafficReport(0.0, 5.0, 1.0), NOW + at)
    assert book.traffic(swarm(), NOW + 600).since == NOW + 600 - RECENT


def test_what_nobody_read_is_not_told() -> None:
    book = read(OPEN)
    web, later = "web-1".ljust(12, "0"), NOW + 3600
    assert book.traffic(swarm(), NOW).since == NOW
    # WHEN an hour passes in which no page is open, and a thousand connections with it
    gone = (("tcp", "0601000A:D10A", "0901000A:0050"),)
    book.add_report(
        "one", TrafficReport(0.0, 5.0, 1.0, {web: SocketChanges(gone=gone, opened=1000, accepted=500)}), later
    )
    # THEN it is read since now; what has gone is not of the last minutes, and what is not known is not counted
    traffic = book.traffic(swarm(), later)
    assert (traffic.since, traffic.unattributed) == (later, 0)
    assert said(traffic) == {"web > rr:80 task back 1/1"}
    book.add_report(
        "two",
        TrafficReport(0.0, 5.0, 1.0, {"rr-1".ljust(12, "0"): SocketChanges(gone=(gone[0][:1] + gone[0][:0:-1],))}),
        later,
    )
    book.add_report("two", TrafficReport(0.0, 5.0, 1.0), later + 11)
    assert not book.traffic(swarm(), later + 11).flows


def test_memory_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(books, "MAX_CLOSED", 10)
    book = ConnectionTable()
    for now in range(40):
        row = ("tcp", f"0601000A:{40000 + now:04X}", "0901000A:0050", 6)
        book.add_report(
            "one", TrafficReport(0.0, 5.0, 1.0, {"web-1".ljust(12, "0"): SocketChanges(new=(row,))}), NOW + now
        )
    (flow,) = book.traffic(swarm(), NOW + 40).flows
    assert flow.recent < 25


def test_connections_that_only_kernels_counted() -> None:
    book = read("", opened=7)
    row = ("tcp", "0601000A:D10A", "0901000A:0050", 6)
    # WHEN three more were opened, one is seen and one was refused
    told = SocketChanges(new=(row,), opened=10, failed=1)
    book.add_report("one", TrafficReport(0.0, 5.0, 1.0, {"web-1".ljust(12, "0"): told}), NOW + 5)
    assert book.traffic(swarm(), NOW + 5).unattributed == 1


def test_nodes_that_are_not_read() -> None:
    book = ConnectionTable()
    book.start_node("one", Hello("awk"))
    book.start_node("two", Hello("python", hidden=True))
    missing = dict(book.traffic(swarm(), NOW).missing)
    assert "install python3" in missing["one"]
    assert "hidepid" in missing["two"]


def test_byte_order_of_the_node() -> None:
    book = ConnectionTable()
    book.start_node("one", Hello("python", order="big"))
    row = ("tcp", "0A000106:D10A", "0A000109:0050", 1)
    book.add_report("one", TrafficReport(0.0, 5.0, 1.0, {"web-1".ljust(12, "0"): SocketChanges(new=(row,))}), NOW)
    assert said(book.traffic(swarm(), NOW)) == {"web > rr:80 task back 1/1"}


def test_the_address_of_a_task_that_is_being_prepared_is_not_that_of_its_node() -> None:
    # GIVEN a task that has an address, and no container yet
    known = swarm()
    task = msgspec.structs.replace(known.tasks["rr.1"], container_id="", state="preparing")
    boxes = {id: box for id, box in known.containers.items() if box.name != "rr.1"}
    known = replace(known, tasks={**known.tasks, "rr.1": task}, containers=boxes)
    # WHEN somebody calls who was there before, THEN no node is said to be called
    book = read("one web.1 0601000A:D10A 0901000A:0050 06")
    assert said(book.traffic(known, NOW)) == set()


def test_outside_addresses_are_asked_for_once() -> None:
    asked: list[str] = []
    answered = threading.Event()

    def ask(address: str) -> str:
        asked.append(address)
        return "pay.example.com"

    names = OutsideNames(ask, answered.set)
    # WHEN an address is first seen, THEN it stands for itself, and is asked for
    assert names.of("203.0.113.77") == "203.0.113.77"
    assert answered.wait(10)
    # THEN it has its name from then on
    assert (names.of("203.0.113.77"), names.complete, asked) == ("pay.example.com", True, ["203.0.113.77"])
