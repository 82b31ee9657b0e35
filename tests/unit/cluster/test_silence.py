"""LocalCluster on a scripted engine that hangs: in all it does, or only where it would tell of events."""

from __future__ import annotations

import pytest

from backends.api import Interest
from backends.errors import NotFound, TimedOut
from backends.model import LinkState, Network
from backends.state.feed.watchdog import NOT_RESPONDING, SLOW
from tests.unit.cluster.scripted import ALL, HandClock, ScriptedEngine, container, populate, running, state


@pytest.fixture
def engine() -> ScriptedEngine:
    made = ScriptedEngine(HandClock())
    populate(made)
    return made


async def test_of_an_engine_that_hangs_nothing_is_said_but_that(engine: ScriptedEngine) -> None:
    async with running(engine) as cluster:
        said: list[tuple[LinkState, str, str]] = []

        def note(_: object) -> None:
            link = cluster.snapshot.link
            said.append((link.state, link.problem, cluster.snapshot.manager_problem))

        cluster.subscribe(note)
        # WHEN it answers neither questions about its swarm nor a ping
        silence = TimedOut("too slow")
        engine.fails = dict.fromkeys(("list service", "list node", "list task", "swarm", "info", "GET /_ping"), silence)
        await engine.clock.advance(15.0)
        # THEN it is gone, and nothing was ever said of its managers
        assert state(cluster) == LinkState.STALE
        assert {managers for _, _, managers in said} <= {""}


async def test_a_quiet_engine_that_does_not_answer_at_once_is_not_called_live(engine: ScriptedEngine) -> None:
    async with running(engine) as cluster:
        said: list[str] = []
        cluster.subscribe(lambda _: said.append(cluster.snapshot.link.problem))
        engine.hangs = {"list service", "list node", "list task", "swarm", "info"}
        pings = iter([TimedOut("too slow")])
        asked = engine.call

        async def call(*arguments: object, **more: object) -> object:
            if (failed := next(pings, None)) is not None:
                raise failed
            return await asked(*arguments, **more)  # type: ignore[arg-type]

        engine.call = call  # type: ignore[method-assign,assignment]
        # WHEN the first ping fails and the second does not
        await engine.clock.advance(6.5)
        # THEN its silence was said, and is over
        assert NOT_RESPONDING in said
        assert state(cluster) == LinkState.LIVE
        assert cluster.snapshot.link.problem == ""


async def test_an_engine_of_which_bytes_arrive_is_slow_and_not_gone(engine: ScriptedEngine) -> None:
    async with running(engine) as cluster:
        asked = engine.call

        async def call(*arguments: object, **more: object) -> object:
            engine.arrive(500)  # part of the answer to another question
            raise TimedOut("too slow")

        engine.call = call  # type: ignore[method-assign,assignment]
        # WHEN nothing is answered in time, and parts of answers arrive
        silence = TimedOut("too slow")
        engine.fails = dict.fromkeys(("list service", "list node", "list task", "swarm", "info"), silence)
        for _ in range(20):
            await engine.clock.advance(2.0)
            # THEN it is there, the way to it slow, and its managers are not blamed
            assert state(cluster) == LinkState.LIVE
            assert cluster.snapshot.manager_problem == ""
        assert cluster.snapshot.link.problem == SLOW
        # and one question at a time is open
        assert engine.told_slow
        # WHEN answers are quick again THEN that is over
        engine.call, engine.fails = asked, {}  # type: ignore[method-assign]
        await engine.clock.advance(5.0)
        assert cluster.snapshot.link.problem == ""


async def test_without_events_lists_are_read_and_that_is_said(engine: ScriptedEngine) -> None:
    engine.fails = {"events": TimedOut("no header")}
    async with running(engine) as cluster:
        assert state(cluster) == LinkState.LIVE
        assert "No events arrive" in cluster.snapshot.link.problem
        # WHEN something happens of which no event tells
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


async def test_a_network_that_this_engine_does_not_have_is_no_alarm(engine: ScriptedEngine) -> None:
    # GIVEN a local network of another node, and one of the swarm that has nobody here
    engine.put(
        Network(id="far", name="shop_default", driver="bridge", node_id="node-2"),
        Network(id="empty", name="spare", scope="swarm", driver="overlay"),
    )
    engine.fails["network"] = NotFound("No such network.", status=404)
    async with running(engine) as cluster:
        said: set[str] = set()
        cluster.subscribe(lambda _: said.add(cluster.snapshot.link.problem))
        # WHEN the cursor is on the one, then on the other
        cluster.watch(Interest(kinds=ALL.kinds, networks=frozenset({"far"})))
        await engine.clock.advance(40.0)
        asked = engine.count("network")
        cluster.watch(Interest(kinds=ALL.kinds, networks=frozenset({"empty"})))
        await engine.clock.advance(40.0)
        # THEN that of another node is not asked for here, and nothing is said to be wrong
        assert asked == 0
        assert engine.count("network") > 0
        assert said <= {""}
