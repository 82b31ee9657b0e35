"""What the state keeps, and what it looks at, does not grow with the hours or with the other nodes."""

from __future__ import annotations

from dataclasses import replace

import pytest

from backends.model import EMPTY, Container, Event, Ipam, IpamConfig, Kind, Network, Service, Task
from backends.model.service import VirtualIP
from backends.state import grouping
from backends.state.findings import findings
from backends.state.fold import listings
from backends.state.fold.draft import TOMBSTONE_TTL
from backends.state.fold.fold import fold
from backends.state.fold.inputs import EngineEvents, Listing, Scope
from backends.state.grouping import Grouping


def test_containers_that_are_long_gone_leave_nothing() -> None:
    known = replace(EMPTY, containers={"stays": Container(id="stays")}, killed={"stays": 0.0})
    events = [
        Event(time=n * TOMBSTONE_TTL, type="container", action=action, id=f"c{n}")
        for n in range(1024)
        for action in ("oom", "destroy")
    ]
    after = fold(known, [EngineEvents(events)]).snapshot
    assert list(after.killed) == ["stays", "c1022", "c1023"]
    assert [key.id for key in after.as_of] == ["c1022", "c1023"]


def test_tasks_go_some_time_after_their_service() -> None:
    tasks = Listing(Kind.TASK, [Task(id=id, service_id=id) for id in "ab"], 1.0, scope=Scope(services=frozenset("ab")))
    for at, left in ((2.0, {"a", "b"}), (2.0 + TOMBSTONE_TTL, {"a"})):
        after = fold(EMPTY, [tasks, Listing(Kind.SERVICE, [Service(id="a")], at)]).snapshot
        assert set(after.tasks) == set(after.tasks_of) == left


def test_an_index_keeps_neither_empty_groups_nor_what_nobody_asks_for() -> None:
    index: Grouping[str] = Grouping(lambda one: (one,), str)
    source = {"0": "x"}
    assert index.of(source, "none") == ()
    assert not index._resolved
    for n in range(100):
        old, source = source, {f"{n + 1}": "y"}
        grouping.replaced(old, source, {*old, *source})
    assert not index._written
    assert (index.of(source, "x"), index.of(source, "y")) == ((), ("y",))


def test_the_listing_of_one_node_is_folded_without_a_look_at_the_others(monkeypatch: pytest.MonkeyPatch) -> None:
    def of(node: int, count: int) -> Listing:
        boxes = [Container(id=f"{node}.{n}", node_id=f"{node}") for n in range(count)]
        return Listing(Kind.CONTAINER, boxes, 1.0, f"{node}")

    known = EMPTY
    for node in range(20):
        known = fold(known, [of(node, 3)]).snapshot
    looked: list[str] = []
    monkeypatch.setattr(listings, "_is_authoritative", lambda draft, listing, one: [looked.append(one.id)])
    monkeypatch.delattr(grouping, "compress")  # the pass over all
    assert len(fold(known, [of(7, 2)]).snapshot.containers) == 59
    assert looked == ["7.2"]


def test_among_many_networks_those_in_trouble_are_found() -> None:
    ipam = Ipam(configs=(IpamConfig(subnet="10.0.0.0/24"),))
    networks = {f"{n}": Network(id=f"{n}", scope="swarm", driver="overlay", ipam=ipam) for n in range(60)}
    networks["bare"] = Network(id="bare", scope="swarm", driver="overlay")
    service = Service(id="s", running=240, virtual_ips=(VirtualIP(network_id="7", address="10.0.0.2/24"),))
    found = findings(replace(EMPTY, networks=networks, services={"s": service}), 0.0)
    assert {one.key.id for one in found if one.check == "networks"} == {"7", "bare"}
