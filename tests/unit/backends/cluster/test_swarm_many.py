"""Connecting to the nodes of a large scripted swarm."""

from __future__ import annotations

import traceback

from backends.cluster.swarm import SwarmCluster
from backends.model import Kind, Node
from backends.model.api import Interest, NodeLink
from backends.nodes.ssh_provider import Machines
from tests.unit.backends.cluster.scripted import ManualClock, ScriptedEngine, populate


async def test_thousand_nodes_are_added_without_recursion() -> None:
    # GIVEN a manager that knows a thousand nodes
    clock = ManualClock()
    manager = ScriptedEngine(clock)
    populate(manager)
    manager.put(*(Node(id=f"n{number}", hostname=f"n{number}") for number in range(1000)))
    depths: list[int] = []

    def engine_for(transport: NodeLink) -> ScriptedEngine:
        depths.append(sum(1 for _ in traceback.walk_stack(None)))
        engine = ScriptedEngine(clock, node_id="elsewhere")
        engine.kill()
        return engine

    machines = Machines()
    interest = Interest(kinds=frozenset({Kind.NODE, Kind.CONTAINER}))
    cluster = SwarmCluster(manager, logins=machines, engine_for=engine_for, interest=interest)
    cluster.watch(interest)
    await cluster.start()
    try:
        while len(depths) < 1000:
            await clock.advance(0.1)
        # THEN each is added at the same stack depth
        assert max(depths) - min(depths) == 0
        assert len(cluster.snapshot.links) == 1000
    finally:
        await cluster.aclose()


async def test_duplicate_hostnames_are_distinguished_by_address() -> None:
    # GIVEN two machines that were made from one image, and a third one
    clock = ManualClock()
    manager = ScriptedEngine(clock)
    populate(manager)
    manager.put(*(Node(id=f"n{i}", hostname="debian" if i < 2 else "web", address=f"10.0.0.{i}") for i in range(3)))
    machines = Machines()
    seen: dict[str, list[str]] = {}

    def engine_for(transport: NodeLink) -> ScriptedEngine:
        engine = ScriptedEngine(clock, node_id="elsewhere")
        engine.kill()
        return engine

    interest = Interest(kinds=frozenset({Kind.NODE, Kind.CONTAINER}))
    cluster = SwarmCluster(manager, logins=machines, engine_for=engine_for, interest=interest)
    cluster.watch(interest)
    await cluster.start()
    try:
        while len(cluster._links) < 3:
            await clock.advance(0.1)
        # WHEN their SSH targets are resolved
        for node_id, transport in cluster._links.items():
            seen[node_id] = [target.host for target in (await transport._resolve()).targets]
    finally:
        await cluster.aclose()
    # THEN a duplicate name is tried after the address
    assert seen["n0"] == ["10.0.0.0", "debian"]
    assert seen["n1"] == ["10.0.0.1", "debian"]
    assert seen["n2"] == ["web", "10.0.0.2"]
