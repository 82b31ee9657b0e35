"""EngineCluster on a scripted engine: detecting lost events after a reconnect."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from backends.model import EventSource, LinkState, Network
from backends.nodes.cluster_api import Cluster
from tests.unit.backends.cluster.scripted import NODE, START, ManualClock, ScriptedEngine, populate, running, state


@pytest.fixture
def engine() -> ScriptedEngine:
    scripted = ScriptedEngine(ManualClock())
    populate(scripted)
    return scripted


def gaps(cluster: Cluster) -> int:
    return [e.source for e in cluster.events.tail(400)].count(EventSource.GAP)


async def test_restart_that_replays_swarm_events_leaves_a_gap(engine: ScriptedEngine) -> None:
    # A restarted manager reads the Raft log and emits its newest changes again, with their original times.
    async with running(engine) as cluster:
        engine.event("container", "die", "c0", exitCode="1")
        engine.event("service", "update", "s1", scope="swarm")
        await engine.clock.advance(1.0)
        engine.kill()
        engine.event_buffer = [e for e in engine.event_buffer if e.scope == "swarm"]
        engine.event("network", "create", "n1")
        await engine.clock.advance(2.0)
        engine.revive()
        await engine.clock.advance(8.0)
        assert gaps(cluster) == 1


async def test_restart_after_only_swarm_events_leaves_a_gap(engine: ScriptedEngine) -> None:
    async with running(engine) as cluster:
        engine.event("service", "update", "s1", scope="swarm")
        await engine.clock.advance(1.0)
        engine.kill()
        await engine.clock.advance(2.0)
        engine.revive()
        await engine.clock.advance(8.0)
        assert gaps(cluster) == 1


async def test_restart_without_earlier_events_leaves_a_gap(engine: ScriptedEngine) -> None:
    async with running(engine) as cluster:
        engine.kill()
        await engine.clock.advance(2.0)
        engine.revive()
        await engine.clock.advance(8.0)
        assert gaps(cluster) == 1


@pytest.mark.parametrize("earlier", ["nothing", "swarm", "own", "own, then much of the swarm"])
async def test_a_cut_stream_of_the_same_process_leaves_no_gap(engine: ScriptedEngine, earlier: str) -> None:
    async with running(engine) as cluster:
        if "own" in earlier:
            engine.event("container", "die", "c0", exitCode="1")
        for _ in range({"nothing": 0, "own": 0, "swarm": 1}.get(earlier, 300)):
            engine.event("service", "update", "s1", scope="swarm")
        await engine.clock.advance(1.0)
        engine.cut()
        await engine.clock.advance(0.2)
        engine.event("container", "start", "c0")
        await engine.clock.advance(8.0)
        assert state(cluster) == LinkState.LIVE
        assert gaps(cluster) == 0


async def test_local_event_older_than_swarm_events_is_replayed(engine: ScriptedEngine) -> None:
    # The leader's clock may be ahead of the engine's.
    async with running(engine) as cluster:
        engine.event("container", "die", "c0", exitCode="1")
        ahead = replace(engine.event("service", "update", "s1", scope="swarm"), time=engine.clock.now + 60.0)
        engine.event_buffer = [*engine.event_buffer[:-1], replace(ahead, time_nano=int(ahead.time * 1e9))]
        await engine.clock.advance(30.0)
        engine.cut()
        await engine.clock.advance(8.0)
        assert gaps(cluster) == 0


async def test_replayed_removals_get_their_original_time() -> None:
    engine = ScriptedEngine(ManualClock())
    populate(engine)
    now = START - 10.0  # when it read the Raft log
    # GIVEN an engine's events after a restart: in log order, with removals stamped with the current time
    for action, id, at in (
        ("create", "tmp1", now - 600.0),
        ("update", "s1", now - 598.0),
        ("remove", "tmp1", now),
        ("create", "tmp2", now - 400.0),
        ("remove", "tmp2", now + 0.001),
        ("update", "s1", now - 0.1),
    ):
        engine.event("service", action, id, name=id, scope="swarm", at=at)
    async with running(engine) as cluster:
        gone = {e.id: e.time for e in cluster.events.tail(50) if e.action == "remove"}
        # THEN each is dated where it happened
        assert gone == {"tmp1": now - 598.0, "tmp2": now - 400.0}
        # AND a new removal keeps the current time
        engine.event("service", "remove", "s1", name="s1", scope="swarm")
        await engine.clock.advance(0.2)
        assert next(e for e in cluster.events.tail(50) if e.id == "s1" and e.action == "remove").time >= START


@pytest.mark.parametrize(("count", "marks"), [(255, 0), (256, 1), (4000, 1)])
async def test_a_full_buffer_begins_with_a_gap(engine: ScriptedEngine, count: int, marks: int) -> None:
    for number in range(count):
        engine.event("container", "exec_start", "c0", at=START - 420 + number / 10)
    async with running(engine) as cluster:
        await engine.clock.advance(3.0)
        # Events that arrive later do not count.
        for _ in range(10):
            engine.event("container", "exec_start", "c0")
        await engine.clock.advance(3.0)
        assert gaps(cluster) == marks
        assert ("keeps only its last 256" in cluster.events.tail(400)[0].text) == bool(marks)


@pytest.mark.parametrize(("installed", "age", "marks"), [(90_000, 600, 1), (90_000, 86_400, 0), (601, 600, 0)])
async def test_a_recent_restart_leaves_a_gap(engine: ScriptedEngine, installed: int, age: int, marks: int) -> None:
    engine.put(Network(id="h1", name="host", driver="host", node_id=NODE, created=START - installed))
    engine.put(Network(id="b1", name="bridge", driver="bridge", node_id=NODE, created=START - age))
    async with running(engine) as cluster:
        await engine.clock.advance(8.0)
        assert [e.time for e in cluster.events.tail(400) if e.action == "restarted"] == [START - age] * marks
