"""Memory and work stay bounded over time and as nodes are added."""

from __future__ import annotations

from dataclasses import replace

import pytest

from backends.model import EMPTY, Container, Event, Ipam, IpamConfig, Kind, Network, Service, Snapshot, Task
from backends.model.service import VirtualIP
from backends.state import grouping
from backends.state.findings import findings
from backends.state.fold import listings
from backends.state.fold.draft import TOMBSTONE_TTL
from backends.state.fold.fold import fold
from backends.state.fold.inputs import EngineEvents, Listing, Scope
from backends.state.grouping import Grouping


def test_tombstones_of_removed_containers_expire() -> None:
    snapshot = replace(EMPTY, containers={"stays": Container(id="stays")}, killed={"stays": 0.0})
    events = [
        Event(time=n * TOMBSTONE_TTL, type="container", action=action, id=f"c{n}")
        for n in range(1024)
        for action in ("oom", "destroy")
    ]
    after = fold(snapshot, [EngineEvents(events)]).snapshot
    assert list(after.killed) == ["stays", "c1022", "c1023"]
    assert [key.id for key in after.as_of] == ["c1022", "c1023"]


def test_tasks_of_a_removed_service_expire() -> None:
    tasks = Listing(Kind.TASK, [Task(id=id, service_id=id) for id in "ab"], 1.0, scope=Scope(services=frozenset("ab")))
    for at, left in ((2.0, {"a", "b"}), (2.0 + TOMBSTONE_TTL, {"a"})):
        after = fold(EMPTY, [tasks, Listing(Kind.SERVICE, [Service(id="a")], at)]).snapshot
        assert set(after.tasks) == set(after.tasks_of) == left


def test_index_keeps_no_empty_or_unused_groups() -> None:
    groups: Grouping[float] = Grouping("killed", lambda one: (f"{one:.0f}",), float)
    snapshot = Snapshot(killed={"0": 1.0})
    assert groups.of(snapshot, "none") == ()
    (index,) = snapshot.caches.values()
    assert not index.resolved
    for n in range(100):
        old, snapshot = snapshot.killed, Snapshot(killed={f"{n + 1}": 2.0}, caches=snapshot.caches)
        grouping.replaced(snapshot, old, snapshot.killed, {*old, *snapshot.killed})
    assert not index._written
    assert (groups.of(snapshot, "1"), groups.of(snapshot, "2")) == ((), (2.0,))


def test_node_listing_does_not_scan_other_nodes(monkeypatch: pytest.MonkeyPatch) -> None:
    def of(node: int, count: int) -> Listing:
        containers = [Container(id=f"{node}.{n}", node_id=f"{node}") for n in range(count)]
        return Listing(Kind.CONTAINER, containers, 1.0, f"{node}")

    snapshot = EMPTY
    for node in range(20):
        snapshot = fold(snapshot, [of(node, 3)]).snapshot
    visited: list[str] = []
    monkeypatch.setattr(listings, "_is_authoritative", lambda draft, listing, one: [visited.append(one.id)])
    monkeypatch.delattr(grouping, "compress")  # the full scan
    assert len(fold(snapshot, [of(7, 2)]).snapshot.containers) == 59
    assert visited == ["7.2"]


def test_problem_networks_are_found_among_many() -> None:
    ipam = Ipam(configs=(IpamConfig(subnet="10.0.0.0/24"),))
    networks = {f"{n}": Network(id=f"{n}", scope="swarm", driver="overlay", ipam=ipam) for n in range(60)}
    networks["bare"] = Network(id="bare", scope="swarm", driver="overlay")
    service = Service(id="s", running=240, virtual_ips=(VirtualIP(network_id="7", address="10.0.0.2/24"),))
    problems = findings(replace(EMPTY, networks=networks, services={"s": service}), 0.0)
    assert {one.key.id for one in problems if one.check == "networks"} == {"7", "bare"}
