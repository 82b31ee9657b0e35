"""Capacity: how many more tasks of a service fit."""

from __future__ import annotations

from dataclasses import replace
from types import MappingProxyType
from typing import Any

import msgspec
import pytest

from backends.model import Kind, PublishedPort, Resources, Service, Snapshot
from backends.state.placement import Capacity, capacity
from tests.unit.backends.change.world import GIB, by_id, network, node, task, world


def capacity_of(snapshot: Snapshot | None = None, **fields: Any) -> Capacity:
    """Returns the capacity of ``web`` (two tasks, on ``mgr`` and ``w1``) with some fields replaced."""
    base = snapshot or world()
    web: Service = msgspec.structs.replace(base.services["s-web"], **fields)
    return capacity(web, replace(base, services=MappingProxyType({**base.services, "s-web": web})))


def limits(result: Capacity) -> dict[str, tuple[int | None, str]]:
    return {limit.name: (limit.more, limit.text) for limit in result.limits}


def test_without_reservations_addresses_are_the_limit() -> None:
    # GIVEN a service that reserves nothing, on an overlay
    result = capacity_of()
    # THEN every ready node fits, and the network's addresses run out first
    assert (len(result.nodes), result.node_count) == (3, 3)
    assert limits(result)["memory"] == (None, "none reserved")
    assert result.tightest is not None
    assert (result.tightest.name, result.more) == ("addresses", result.tightest.more)
    assert result.tightest.text.endswith(("free", "fewer"))


def test_reservations_are_counted_per_node() -> None:
    # GIVEN three nodes of 8 GiB, two tasks that hold 3 GiB each
    result = capacity_of(resources=Resources(reserve_memory=3 * GIB))
    # THEN 5, 5 and 8 GiB are free: one, one and two more
    assert limits(result)["memory"] == (4, "18 GiB free")
    assert result.more == 4
    # WHEN tasks are not loaded THEN the capacity is unknown
    base = world()
    listed: dict[Kind, float] = {kind: at for kind, at in base.listed.items() if kind is not Kind.TASK}
    assert limits(capacity_of(replace(base, listed=listed), resources=Resources(reserve_memory=3 * GIB)))["memory"] == (
        None,
        "",
    )
    assert limits(capacity_of(resources=Resources(reserve_cpu=2_000_000_000)))["cpu"] == (4, "8 cpu free")


def test_max_per_node_and_host_ports_limit_capacity() -> None:
    assert limits(capacity_of(max_per_node=1))["per node"] == (1, "at most 1")
    ports = (PublishedPort(target=80, published=8081, mode="host"),)
    assert limits(capacity_of(ports=ports))["ports"] == (1, "one per node")


def test_full_network_has_no_capacity() -> None:
    # GIVEN a network whose addresses are all taken
    base = world()
    small = network("n-app", "10.0.1.0/29")
    many = by_id(*base.tasks.values(), *(task(f"x{n}", "s-web", 3 + n, "w2") for n in range(6)))
    held = {id: msgspec.structs.replace(t, networks=base.tasks["t-web1"].networks) for id, t in many.items()}
    full = replace(base, networks=by_id(small), tasks=MappingProxyType(held))
    result = capacity_of(full)
    assert result.more == 0
    assert not result.nodes
    assert "no free address in app" in result.reason


@pytest.mark.parametrize("constraint", ["node.role==worker", "node.labels.none==x"])
def test_only_nodes_that_fit_count(constraint: str) -> None:
    # GIVEN a constraint THEN only the nodes that meet it count
    result = capacity_of(constraints=(constraint,))
    assert len(result.nodes) == (2 if "worker" in constraint else 0)
    assert bool(result.reason) is not bool(result.nodes)


def test_each_node_is_limited_by_its_scarcest_resource() -> None:
    snapshot = world(nodes=by_id(node("w1", nano_cpus=10**9), node("w2", memory=GIB)), tasks=by_id())
    assert capacity_of(snapshot, resources=Resources(reserve_cpu=10**9, reserve_memory=GIB)).more == 2
