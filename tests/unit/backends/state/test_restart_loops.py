"""Which containers are in a restart loop, what it costs to find out, and that the finding has no gaps."""

from __future__ import annotations

import asyncio
from dataclasses import replace as with_fields
from datetime import UTC, datetime

import pytest
from msgspec.structs import replace

from backends.model import EMPTY, ClockOffset, Container, Event, Kind, RestartLoop, Snapshot
from backends.model.container import TASK_LABEL
from backends.state.feed.clock import SystemClock
from backends.state.feed.restart_loops import with_restart_loops
from backends.state.findings import findings
from backends.state.fold.fold import fold
from backends.state.fold.inputs import Dirty, EngineEvents, Listing
from backends.util.errors import NotFound

NOW, MONTH = 1_800_000_000.0, 30 * 86400.0
LISTED = Container(id="c", name="loop", state="running", created=NOW - MONTH, since=NOW - 5)
LOOP = RestartLoop(restarts=4, exit_code=1, began_before=NOW - 90, last_change=NOW - 35)


class Stopped(SystemClock):
    def time(self) -> float:
        return NOW


class Engine:
    """Has one container. The arguments other than ``count``, ``state`` and ``code`` are seconds before now."""

    def __init__(
        self, count=5, state="running", created=MONTH, started=5.0, finished=5.1, earlier_start=None, code=None
    ) -> None:
        def stamp(ago: float) -> str:
            return datetime.fromtimestamp(NOW - ago, UTC).isoformat().replace("+00:00", "Z")

        times = {
            "Status": state,
            "ExitCode": 2 if code is None else code,
            "StartedAt": stamp(started),
            "FinishedAt": stamp(finished),
        }
        self.json = {"Id": "c", "Created": stamp(created), "RestartCount": count, "State": times}
        self.starts, self.reads = [("other", 20), ("c", started), *[("c", earlier_start)] * bool(earlier_start)], 0
        self.exits = [] if code is None else [({"exitCode": str(code)}, finished)]

    async def inspect(self, key):
        self.reads += 1
        return self.json

    async def call(self, method, path, params):
        return [
            {"Type": "container", "Action": "start", "Actor": {"ID": id}, "timeNano": int((NOW - ago) * 1e9)}
            for id, ago in self.starts
        ] + [
            {
                "Type": "container",
                "Action": "die",
                "Actor": {"ID": "c", "Attributes": attributes},
                "timeNano": int((NOW - ago) * 1e9),
            }
            for attributes, ago in self.exits
        ]


async def loop_of(engine: Engine, listed: Container = LISTED, known: RestartLoop | None = None) -> RestartLoop | None:
    before = {"c": replace(listed, restart_loop=known)}
    return (await with_restart_loops([listed], before, engine, Stopped(), NOW))[0].restart_loop


def folded(snapshot: Snapshot, action: str, at: float, **attributes: str):
    return fold(
        snapshot, [EngineEvents([Event(time=at, type="container", action=action, id="c", attributes=attributes)])]
    )


def listed_with_loop() -> Snapshot:
    return fold(EMPTY, [Listing(Kind.CONTAINER, [replace(LISTED, restart_loop=LOOP)], NOW)]).snapshot


@pytest.mark.parametrize(
    ("facts", "is_loop"),
    [
        pytest.param({"created": 160}, True, id="has-crashed-since-its-creation"),
        pytest.param({"earlier_start": 35}, True, id="old-with-a-brief-run-in-the-events"),
        pytest.param({"finished": 65}, True, id="old-with-a-long-backoff"),
        pytest.param({"state": "restarting", "finished": 3}, True, id="waiting-after-a-brief-run"),
        pytest.param({"state": "restarting", "started": 3600}, False, id="waiting-after-a-long-run"),
        pytest.param({"earlier_start": 3600}, False, id="exits-every-hour"),
        pytest.param({"created": 305, "earlier_start": 65, "code": 0}, False, id="timer"),
        pytest.param({"created": 305, "code": 0}, False, id="timer-whose-start-has-left-the-events"),
        pytest.param({"state": "restarting", "started": 65, "code": 0}, False, id="timer-between-two-runs"),
        pytest.param({"created": 305, "earlier_start": 65, "code": 1}, True, id="fails-every-minute"),
        pytest.param({"earlier_start": 5.3, "code": 0}, True, id="exits-with-0-at-once"),
        pytest.param({"finished": 65, "code": 0}, True, id="exits-with-0-at-once-after-a-long-backoff"),
        pytest.param({"state": "restarting", "finished": 4.8, "code": 0}, True, id="exits-with-0-at-once-and-waits"),
        pytest.param({"count": 0, "earlier_start": 35}, False, id="restarted-by-hand"),
        pytest.param({"count": 2, "created": 70}, False, id="needed-three-attempts"),
        pytest.param({"created": 200, "started": 121, "finished": 122}, False, id="stays-up"),
        pytest.param({"created": 160, "state": "exited"}, False, id="stopped-since-the-list"),
    ],
)
async def test_a_loop_needs_several_restarts_and_brief_runs(facts, is_loop) -> None:
    assert (await loop_of(Engine(**facts)) is not None) is is_loop


async def test_a_timer_is_recognized_by_events_that_the_engine_has_dropped() -> None:
    exited = Event(time=NOW - 5.1, type="container", action="die", id="c", attributes={"exitCode": "0"})
    (timer,) = await with_restart_loops([LISTED], {}, Engine(created=305), Stopped(), NOW, [exited])
    assert timer.restart_loop is None


@pytest.mark.parametrize(("code", "loop", "is_found"), [(0, None, False), (1, None, True), (0, LOOP, True)])
def test_a_timer_that_is_listed_between_two_runs_is_no_finding(code, loop, is_found) -> None:
    listed = replace(LISTED, state="restarting", exit_code=code, restart_loop=loop)
    assert bool(findings(fold(EMPTY, [Listing(Kind.CONTAINER, [listed], NOW)]).snapshot, NOW)) is is_found


async def test_a_known_loop_continues_without_events() -> None:
    # GIVEN an engine that has dropped the events of the previous run
    loop = await loop_of(Engine(), known=LOOP)
    # THEN the loop keeps its start and exit code
    assert loop == replace(LOOP, restarts=5, last_change=NOW - 5)
    # THEN a loop that ended long ago proves nothing
    assert await loop_of(Engine(), known=replace(LOOP, last_change=NOW - 3600)) is None


@pytest.mark.parametrize(
    "fields", [{"since": NOW - 120}, {"created": NOW - 6}, {"state": "exited"}, {"labels": {TASK_LABEL: "t"}}]
)
async def test_ordinary_containers_are_not_inspected(fields) -> None:
    engine = Engine(created=160)
    assert await loop_of(engine, replace(LISTED, **fields), LOOP) is None
    assert engine.reads == 0


async def test_reads_are_limited_and_prefer_the_likely_loops() -> None:
    # GIVEN a host that has just started hundreds of containers
    engine = Engine(created=160)
    many = [*(replace(LISTED, id=f"{n}") for n in range(300)), replace(LISTED, state="restarting", since=NOW - 50)]
    marked = await with_restart_loops(many, {}, engine, Stopped(), NOW)
    # THEN few are inspected
    assert engine.reads == 20
    assert marked[-1].restart_loop is not None


@pytest.mark.parametrize("hangs", [False, True])
async def test_a_failed_read_keeps_the_known_loop(hangs) -> None:
    class Broken(Engine):
        async def inspect(self, key):
            if hangs:
                await asyncio.Event().wait()
            raise NotFound("no such container", status=404)

    assert await loop_of(Broken(), known=LOOP) == LOOP


def test_the_finding_lasts_through_an_exit_and_a_start() -> None:
    # GIVEN a looping container that is running
    running = listed_with_loop()
    # WHEN it exits and starts again
    died = folded(running, "die", NOW + 1, exitCode="3")
    started = folded(died.snapshot, "start", NOW + 2)
    # THEN it is the same problem throughout
    found = [f for s in (running, died.snapshot, started.snapshot) for f in findings(s, s.taken)]
    assert [f.message for f in found] == [f"keeps restarting (exit {code}), 4 times so far" for code in (1, 3, 3)]
    assert {(f.state, f.since, f.began_before, f.suggestions[0]) for f in found} == {("failing", None, NOW - 90, "why")}
    # THEN the engine is asked whether it was stopped by hand
    assert Dirty(Kind.CONTAINER, "id", "c") in died.dirty


def test_the_finding_expires_without_another_list() -> None:
    s = listed_with_loop()
    assert findings(s, NOW)
    later = with_fields(s, taken=NOW + 90)
    assert not findings(later, later.taken)
    # THEN another node's clock does not end it
    assert findings(with_fields(later, clocks={"other": ClockOffset(ahead=90.0, error=0.0, at=NOW)}), later.taken)
