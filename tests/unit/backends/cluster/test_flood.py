"""Event floods and long listings: nothing is lost, and data from events is not requested again."""

from __future__ import annotations

from backends.engine.streams import FLOOD_READ_INTERVAL, READ_INTERVAL, ReadThrottle
from backends.model import Changes, Key, Kind
from tests.unit.backends.cluster.scripted import ManualClock, ScriptedEngine, container, populate, running

ACTIONS = ("exec_start: sh", "exec_die", "kill", "oom", "die", "stop", "start", "restart", "pause", "unpause", "rename")


async def test_events_that_carry_the_state_cause_no_request() -> None:
    requests = []
    for actions in ((), (*ACTIONS, "health_status: unhealthy")):
        engine = ScriptedEngine(ManualClock())
        populate(engine)
        async with running(engine) as cluster:
            stream, engine.streams = engine.streams, []
            for _ in range(12):
                batch = [engine.event("container", action, f"c{n % 5}") for n in range(10) for action in actions]
                stream[0].put_nowait(batch)
                await engine.clock.advance(0.25)
            engine.streams = stream
            if actions:
                engine.event("container", "destroy", "c0")
            await engine.clock.advance(2)
            requests.append(sorted(engine.requests()))
    assert requests[0] == requests[1]
    assert cluster.events.total == 12 * 120 + 1
    assert [item.health for item in cluster.snapshot.containers.values()] == ["unhealthy"] * 4


async def test_event_flood_is_applied_twice_a_second() -> None:
    engine = ScriptedEngine(ManualClock())
    populate(engine)
    async with running(engine) as cluster:
        (stream,), engine.streams = engine.streams, []
        changes: list[Changes] = []
        cluster.subscribe(changes.append)
        for turn in range(60):
            if turn == 40:
                changes.clear()
            # A real stream gives all that waits as one batch.
            batch = [] if stream.empty() else stream.get_nowait()
            size = 10 if turn % 2 else 200
            batch += [engine.event("container", f"exec_start: {n}", "c0") for n in range(size)]
            stream.put_nowait(batch)
            await engine.clock.advance(0.11)
        assert 3 <= sum(change.events > 0 for change in changes) <= 5


async def test_a_long_listing_is_compared_in_parts() -> None:
    engine = ScriptedEngine(ManualClock())
    populate(engine)
    async with running(engine) as cluster:
        changes: list[Changes] = []
        cluster.subscribe(changes.append)
        engine.put(*(container(f"c{n}", image="new") for n in range(600)))
        engine.drop(Key(Kind.CONTAINER, "c0"))
        cluster.refresh()
        await engine.clock.advance(1)
        assert [len(change.keys) for change in changes if Kind.CONTAINER in change.kinds] == [250, 250, 100]
        assert [item.image for item in cluster.snapshot.containers.values()] == ["new"] * 599


def test_reads_are_throttled_only_during_a_steady_stream() -> None:
    throttle, now, reads = ReadThrottle(), 100.0, []
    for _ in range(100):
        throttle.record_read(700, now)
        reads.append(round(max(0.0, throttle.until - now), 3))
        now = max(now, throttle.until)
    assert (set(reads[:25]), set(reads[50:])) == ({0.0}, {READ_INTERVAL})
    throttle.record_read(100_000, now)
    assert throttle.until - now < READ_INTERVAL / 10
    throttle.record_read(700, now)
    assert throttle.until == now + FLOOD_READ_INTERVAL
    throttle.record_read(700, now + 1)
    assert throttle.until < now + 1
