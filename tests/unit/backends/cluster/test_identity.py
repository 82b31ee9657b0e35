"""Several engines in one cluster: each node's rows come from that node's own engine, or from none."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass

import pytest
from msgspec.structs import replace

from backends.cluster.combined import EngineCluster
from backends.model import Container, EventSource, Key, Kind, LinkState, Node, SwarmMembership, Task
from backends.model.api import Interest
from backends.util.errors import WrongEngine
from tests.unit.backends.cluster.scripted import NODE, ManualClock, ScriptedEngine, container, populate

WORKER, OTHER = "node-2", "node-3"


@dataclass
class Pair:
    """A manager, and the engine found at its worker's address."""

    cluster: EngineCluster
    worker: ScriptedEngine
    clock: ManualClock

    def link(self) -> tuple[LinkState, str]:
        link = self.cluster.snapshot.links[WORKER]
        return link.state, link.problem

    def on(self, node_id: str) -> set[str]:
        return {c.id for c in self.cluster.snapshot.containers.values() if c.node_id == node_id}


@asynccontextmanager
async def engine_pair(change: Callable[[ScriptedEngine], None] = lambda _: None) -> AsyncIterator[Pair]:
    clock = ManualClock()
    manager, worker = ScriptedEngine(clock), ScriptedEngine(clock, manager=False, node_id=WORKER)
    populate(manager)
    manager.put(Node(id=WORKER, hostname="worker1"), Node(id=OTHER, hostname="worker2"))
    worker.put(replace(container("w0"), node_id=WORKER))
    change(worker)
    interest = Interest(kinds=frozenset({Kind.NODE, Kind.CONTAINER}))
    cluster = EngineCluster(manager, clock=clock, interest=interest, chance=lambda: 0.0)
    await cluster.start()
    await clock.advance(1.0)
    cluster.add(WORKER, worker)
    await clock.advance(1.0)
    try:
        yield Pair(cluster, worker, clock)
    finally:
        await cluster.aclose()


def become(engine: ScriptedEngine, node_id: str, state: str = "active") -> None:
    engine.info_value = replace(engine.info_value, swarm=SwarmMembership(node_id=node_id, state=state))


async def test_expected_engine_supplies_the_nodes_rows() -> None:
    async with engine_pair() as pair:
        assert pair.link() == (LinkState.LIVE, "")
        assert pair.on(WORKER) == {"w0"}


async def test_a_tasks_container_is_inspected_on_its_node_before_it_is_listed(monkeypatch: pytest.MonkeyPatch) -> None:
    async def inspect(key: Key) -> dict[str, str]:
        return {"Node": WORKER}

    async with engine_pair() as pair:
        monkeypatch.setattr(pair.worker, "inspect", inspect)
        pair.cluster.engine.put(Task(id="t", node_id=WORKER, container_id="new"))
        pair.cluster.watch(Interest(kinds=frozenset({Kind.TASK})))
        await pair.clock.advance(30.0)
        assert await pair.cluster.inspect(Key(Kind.CONTAINER, "new")) == {"Node": WORKER}


@pytest.mark.parametrize(
    ("node_id", "state", "message"),
    [
        (OTHER, "active", "the engine of worker2, not of worker1"),
        ("foreign", "active", "of another swarm, not worker1"),
        ("", "inactive", "not in a swarm, so it cannot be node worker1"),
        ("", "locked", "is locked"),
    ],
)
async def test_wrong_engine_is_refused_and_identified(node_id: str, state: str, message: str) -> None:
    # GIVEN an address of a node that leads to another engine
    async with engine_pair(lambda engine: become(engine, node_id, state)) as pair:
        # THEN none of its containers are listed
        assert pair.link()[0] is LinkState.UNREACHABLE
        assert message in pair.link()[1]
        assert "w0" not in pair.cluster.snapshot.containers
        # THEN no request is routed to it
        with pytest.raises(WrongEngine):
            await pair.cluster.inspect(Key(Kind.VOLUME, f"{WORKER}/data"))


async def test_stale_entry_of_rejoined_node_is_reported() -> None:
    async with engine_pair() as pair:
        # GIVEN a machine that left and rejoined, and now has two entries with one name
        pair.cluster._primary.engine.put(Node(id="node-2b", hostname="worker1"))  # type: ignore[attr-defined]
        pair.cluster.refresh()
        await pair.clock.advance(3.0)
        become(pair.worker, "node-2b")
        pair.worker.kill()
        pair.worker.revive()
        await pair.clock.advance(6.0)
        # THEN the old one is not taken for the new one
        state, problem = pair.link()
        assert state is LinkState.STALE
        assert "a different node named worker1" in problem


async def test_engine_that_changes_identity_goes_stale() -> None:
    async with engine_pair() as pair:
        # WHEN the engine joins another swarm while we listen, and has other containers
        become(pair.worker, "foreign")
        pair.worker.put(container("x0"))
        pair.cluster.refresh()
        await pair.clock.advance(90.0)
        # THEN the node's rows stay, marked as stale, and nothing is mixed in
        assert pair.link()[0] is LinkState.STALE
        assert pair.on(WORKER) >= {"w0"}
        assert not pair.on("foreign")


async def test_the_right_engine_is_taken_when_it_comes_back() -> None:
    async with engine_pair(lambda engine: become(engine, OTHER)) as pair:
        become(pair.worker, WORKER)
        await pair.clock.advance(10.0)
        assert pair.link() == (LinkState.LIVE, "")
        assert {c.id for c in pair.cluster.snapshot.containers.values() if isinstance(c, Container)} >= {"w0"}


async def test_swarm_events_from_several_managers_are_deduplicated() -> None:
    def manage(engine: ScriptedEngine) -> None:
        engine.info_value = replace(
            engine.info_value, swarm=SwarmMembership(node_id=WORKER, state="active", control_available=True)
        )

    async with engine_pair(manage) as pair:
        first: ScriptedEngine = pair.cluster._primary.engine  # type: ignore[assignment]
        # GIVEN two managers whose clocks differ by 2 s
        for engine, late in ((pair.worker, 2.0), (first, 0.0)):
            changed = pair.clock.now
            engine.event("service", "update", "s0", scope="swarm", at=changed)
            engine.event("service", "remove", "s1", scope="swarm", at=changed + 1.0 + late)
            engine.event("container", "die", "c0" if engine is first else "w0", at=changed + late)
        await pair.clock.advance(1.0)
        events = [(e.type, e.action, e.id) for e in pair.cluster.events.tail(100) if e.source is EventSource.ENGINE]
        # THEN shared events appear once, even with different timestamps
        assert events.count(("service", "update", "s0")) == 1
        assert events.count(("service", "remove", "s1")) == 1
        # THEN what happened on each is there with its node, in the order of time
        mine = [e for e in pair.cluster.events.tail(100) if e.action == "die"]
        assert [(e.id, e.node_id) for e in mine] == [("c0", NODE), ("w0", WORKER)]
        times = [e.time for e in pair.cluster.events.tail(100)]
        assert times == sorted(times)
