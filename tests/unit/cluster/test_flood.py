"""Many events and long listings: nothing is lost, and nothing is asked for that an event has told."""

from __future__ import annotations

from backends.engine.streams import FLOOD_READ_INTERVAL, READ_INTERVAL, ReadThrottle
from backends.model import Changes, Key, Kind
from tests.unit.cluster.scripted import HandClock, ScriptedEngine, container, populate, running

ACTIONS = ("exec_start: sh", "exec_die", "kill", "oom", "die", "stop", "start", "restart", "pause", "unpause", "rename")


async def test_events_that_carry_the_state_cause_no_request() -> None:
    requests = []
    for actions in ((), (*ACTIONS, "health_status: unhealthy")):
        engine = ScriptedEngine(HandClock())
        populate(engine)
        async with running(engine) as cluster:
            stream, engine.streams = engine.streams, []
            for _ in range(12):
                batch = [engine.event("container", one, f"c{n % 5}") for n in range(10) for one in actions]
                stream[0].put_nowait(batch)
                await engine.clock.advance(0.25)
            engine.streams = stream
            if actions:
                engine.event("container", "destroy", "c0")
            await engine.clock.advance(2)
            requests.append(sorted(engine.requests()))
    assert requests[0] == requests[1]
    assert cluster.events.total == 12 * 120 + 1
    assert [box.health for box in cluster.snapshot.containers.values()] == ["unhealthy"] * 4


async def test_a_flood_that_is_read_in_bursts_is_folded_twice_a_second() -> None:
    engine = ScriptedEngine(HandClock())
    populate(engine)
    async with running(engine) as cluster:
        (stream,), engine.streams = engine.streams, []
        told: list[Changes] = []
        cluster.subscribe(told.append)
        for turn in range(60):
            if turn == 40:
                told.clear()
            # A real stream gives all that waits as one batch.
            batch = [] if stream.empty() else stream.get_nowait()
            size = 10 if turn % 2 else 200
            batch += [engine.event("container", f"exec_start: {n}", "c0") for n in range(size)]
            stream.put_nowait(batch)
            await engine.clock.advance(0.11)
        assert 3 <= sum(one.events > 0 for one in told) <= 5


async def test_a_long_listing_is_compared_in_parts() -> None:
    engine = ScriptedEngine(HandClock())
    populate(engine)
    async with running(engine) as cluster:
        told: list[Changes] = []
        cluster.subscribe(told.append)
        engine.put(*(container(f"c{n}", image="new") for n in range(600)))
        engine.drop(Key(Kind.CONTAINER, "c0"))
        cluster.refresh()
        await engine.clock.advance(1)
        assert [len(one.keys) for one in told if Kind.CONTAINER in one.kinds] == [250, 250, 100]
        assert [box.image for box in cluster.snapshot.containers.values()] == ["new"] * 599


def test_a_stream_rests_only_while_events_never_stop_and_none_is_held_back() -> None:
    rest, now, reads = ReadThrottle(), 100.0, []
    for _ in range(100):
        rest.record_read(700, now)
        reads.append(round(max(0.0, rest.until - now), 3))
        now = max(now, rest.until)
    assert (set(reads[:25]), set(reads[50:])) == ({0.0}, {READ_INTERVAL})
    rest.record_read(100_000, now)
    assert rest.until - now < READ_INTERVAL / 10
    rest.record_read(700, now)
    assert rest.until == now + FLOOD_READ_INTERVAL
    rest.record_read(700, now + 1)
    assert rest.until < now + 1
