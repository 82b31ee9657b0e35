"""EngineCluster on a scripted engine that hangs, entirely or only on its event stream."""

from __future__ import annotations

import pytest

from backends.model import LinkState, Network
from backends.model.api import Interest
from backends.state.feed.watchdog import NOT_RESPONDING, SLOW
from backends.util.errors import NotFound, TimedOut
from tests.unit.backends.cluster.scripted import ALL, ManualClock, ScriptedEngine, container, populate, running, state


@pytest.fixture
def engine() -> ScriptedEngine:
    scripted = ScriptedEngine(ManualClock())
    populate(scripted)
    return scripted


async def test_hanging_engine_is_not_reported_as_manager_problem(engine: ScriptedEngine) -> None:
    async with running(engine) as cluster:
        problems: list[tuple[LinkState, str, str]] = []

        def note(_: object) -> None:
            link = cluster.snapshot.link
            problems.append((link.state, link.problem, cluster.snapshot.manager_problem))

        cluster.subscribe(note)
        # WHEN it responds neither to swarm requests nor to a ping
        timeout = TimedOut("too slow")
        engine.fails = dict.fromkeys(("list service", "list node", "list task", "swarm", "info", "GET /_ping"), timeout)
        await engine.clock.advance(15.0)
        # THEN the link is stale, and no manager problem was reported
        assert state(cluster) == LinkState.STALE
        assert {managers for _, _, managers in problems} <= {""}


async def test_missed_ping_is_reported_until_engine_responds(engine: ScriptedEngine) -> None:
    async with running(engine) as cluster:
        problems: list[str] = []
        cluster.subscribe(lambda _: problems.append(cluster.snapshot.link.problem))
        engine.hangs = {"list service", "list node", "list task", "swarm", "info"}
        pings = iter([TimedOut("too slow")])
        original_call = engine.call

        async def call(*arguments: object, **more: object) -> object:
            if (failed := next(pings, None)) is not None:
                raise failed
            return await original_call(*arguments, **more)  # type: ignore[arg-type]

        engine.call = call  # type: ignore[method-assign,assignment]
        # WHEN the first ping fails and the second does not
        await engine.clock.advance(6.5)
        # THEN the problem was reported, and has cleared
        assert NOT_RESPONDING in problems
        assert state(cluster) == LinkState.LIVE
        assert cluster.snapshot.link.problem == ""


async def test_engine_that_still_sends_bytes_is_slow_not_lost(engine: ScriptedEngine) -> None:
    async with running(engine) as cluster:
        original_call = engine.call

        async def call(*arguments: object, **more: object) -> object:
            engine.arrive(500)  # part of the response to another request
            raise TimedOut("too slow")

        engine.call = call  # type: ignore[method-assign,assignment]
        # WHEN all requests time out, but partial responses arrive
        timeout = TimedOut("too slow")
        engine.fails = dict.fromkeys(("list service", "list node", "list task", "swarm", "info"), timeout)
        for _ in range(20):
            await engine.clock.advance(2.0)
            # THEN the link is live and slow, and the managers are not blamed
            assert state(cluster) == LinkState.LIVE
            assert cluster.snapshot.manager_problem == ""
        assert cluster.snapshot.link.problem == SLOW
        # and the engine client is notified, so that it sends one request at a time
        assert engine.slow_reports
        # WHEN responses are quick again THEN the problem clears
        engine.call, engine.fails = original_call, {}  # type: ignore[method-assign]
        await engine.clock.advance(5.0)
        assert cluster.snapshot.link.problem == ""


async def test_lists_are_polled_when_event_stream_fails(engine: ScriptedEngine) -> None:
    engine.fails = {"events": TimedOut("no header")}
    async with running(engine) as cluster:
        assert state(cluster) == LinkState.LIVE
        assert "No events:" in cluster.snapshot.link.problem
        # WHEN something changes without an event
        engine.put(container("new"))
        await engine.clock.advance(7.0)
        # THEN it shows nevertheless
        assert "new" in cluster.snapshot.containers
        # WHEN the stream opens after all
        engine.fails = {}
        await engine.clock.advance(6.0)
        assert cluster.snapshot.link.problem == ""
        engine.event("container", "die", "c0", exitCode="1")
        await engine.clock.advance(0.2)
        assert cluster.snapshot.containers["c0"].state == "exited"


async def test_network_missing_on_this_engine_is_not_a_problem(engine: ScriptedEngine) -> None:
    # GIVEN a local network of another node, and a swarm network without local endpoints
    engine.put(
        Network(id="far", name="shop_default", driver="bridge", node_id="node-2"),
        Network(id="empty", name="spare", scope="swarm", driver="overlay"),
    )
    engine.fails["network"] = NotFound("No such network.", status=404)
    async with running(engine) as cluster:
        problems: set[str] = set()
        cluster.subscribe(lambda _: problems.add(cluster.snapshot.link.problem))
        # WHEN the cursor is on the one, then on the other
        cluster.watch(Interest(kinds=ALL.kinds, networks=frozenset({"far"})))
        await engine.clock.advance(40.0)
        requests = engine.count("network")
        cluster.watch(Interest(kinds=ALL.kinds, networks=frozenset({"empty"})))
        await engine.clock.advance(40.0)
        # THEN the other node's network is not requested here, and no problem is reported
        assert requests == 0
        assert engine.count("network") > 0
        assert problems <= {""}
