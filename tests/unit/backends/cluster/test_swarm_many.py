"""Connecting to the nodes of a large scripted swarm."""

from __future__ import annotations

import asyncio
import traceback
from collections import Counter

import pytest
from msgspec.structs import replace

from backends.cluster.swarm import SwarmCluster
from backends.model import Container, Kind, Node, Service, Task
from backends.model.api import Interest, NodeLink
from backends.nodes.ssh_provider import Machines
from backends.state.feed import turns
from backends.state.feed.feed import Feed
from backends.state.feed.queries import MANY_NODES, TASKS_SWAMPED
from backends.state.fold.inputs import Listing
from backends.state.store import Store
from backends.util import keys
from tests.unit.backends.cluster.scripted import ManualClock, ScriptedEngine, populate, running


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


async def test_a_long_task_list_is_merged_in_parts_and_replaces_the_polls_after_a_failure() -> None:
    # GIVEN many services, each with a task on the same worker
    engine, ids = ScriptedEngine(ManualClock()), [f"s{number}" for number in range(700)]
    populate(engine)
    engine.bytes_of[Kind.TASK] = 20_000
    engine.put(Node(id="w", hostname="w", state="ready"), *(Service(id=id, name=id, replicas=3) for id in ids))
    tasks = [Task(id=f"{id}.{n}", service_id=id, slot=n, node_id="w", state="running") for id in ids for n in (1, 2, 3)]
    engine.put(*tasks)
    async with running(engine, Interest(kinds=frozenset({Kind.TASK}))) as cluster:
        assert len(cluster.snapshot.tasks) == len(tasks) + 2
        cluster.watch(Interest())
        # WHEN the worker fails, and one of its tasks is gone
        engine.put(*(replace(task, state="orphaned") for task in tasks))
        engine.drop(tasks[-1].key)
        engine.event("node", "update", "w", scope="swarm", **{"state.new": "down"})
        await engine.clock.advance(TASKS_SWAMPED.shortest + 1)
        assert Counter(task.state for task in cluster.snapshot.tasks.values()) == {"running": 2, "orphaned": 2099}


async def test_a_failure_lists_all_tasks_even_if_no_screen_has_needed_them() -> None:
    engine, ids = ScriptedEngine(ManualClock()), [f"s{number}" for number in range(600)]
    populate(engine)
    services = [Service(id=id, name=id, replicas=1, running=1, desired=1, has_counts=True) for id in ids]
    engine.put(Node(id="w", hostname="w", state="ready"), *services)
    async with running(engine, Interest()) as cluster:
        assert Kind.TASK not in cluster.snapshot.listed
        engine.put(*(replace(service, running=0) for service in services))
        engine.event("node", "update", "w", scope="swarm", **{"state.new": "down"})
        await engine.clock.advance(3)
        # WHEN Swarm has replaced the tasks, of which no event tells
        engine.put(*services, *(Task(id=f"{id}.1", service_id=id, slot=1, state="running") for id in ids))
        await engine.clock.advance(TASKS_SWAMPED.shortest)
        assert {task.service_id for task in cluster.snapshot.tasks.values()} >= set(ids)


async def test_the_lists_of_many_nodes_are_applied_together_unless_cancelled() -> None:
    store, notified = Store(), []
    store.subscribe(notified.append)
    listings = [Listing(Kind.CONTAINER, [Container(id=id, node_id=id)], 1.0, id) for id in "abc"]
    first, *others = [asyncio.create_task(store.apply_together(listing)) for listing in listings]
    await asyncio.sleep(0)
    first.cancel()
    await asyncio.gather(*others)
    assert (store.snapshot.containers.keys(), len(notified)) == ({"b", "c"}, 1)


@pytest.mark.parametrize(
    ("is_typing", "is_urgent", "at_once"),
    [(True, True, turns.MAX_WHILE_TYPING), (False, False, turns.MAX_NOT_URGENT), (False, True, 40)],
)
async def test_few_turns_run_at_once_unless_the_user_waits_for_them(is_typing, is_urgent, at_once, monkeypatch) -> None:
    monkeypatch.setattr(keys, "PAUSE", 3600.0)
    monkeypatch.setattr(turns, "TURN_TIMEOUT", 3600.0)
    monkeypatch.setattr(turns, "POLL", 1e-9)
    monkeypatch.setattr(turns, "_IDLE_ITERATION", 3600.0)
    if is_typing:
        keys.TYPING.on_key_drawn()
    queue, started = turns.Turns(), []

    async def hang() -> None:
        async with queue.take(MANY_NODES, is_urgent):
            started.append(True)
            await asyncio.Event().wait()

    tasks = [asyncio.create_task(hang()) for _ in range(40)]
    for _ in range(400):
        await asyncio.sleep(0)
    assert len(started) == at_once
    # AND hanging work does not block the other queue
    async with queue.take(MANY_NODES, not is_urgent):
        monkeypatch.setattr(turns, "TURN_TIMEOUT", 0.0)
    # AND it stops counting after a while
    for _ in range(400):
        await asyncio.sleep(0)
    assert len(started) == len(tasks)
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)


async def test_typing_does_not_delay_the_report_of_a_hung_manager() -> None:
    engine, store = ScriptedEngine(ManualClock()), Store()
    engine.hangs.update(("list service", "swarm"))
    feed = Feed(engine, store, clock=engine.clock, turns=turns.Turns())
    feed.start()
    for _ in range(10):
        await engine.clock.advance(1)
        keys.TYPING.on_key_drawn()
    await feed.aclose()
    assert store.snapshot.manager_problem
