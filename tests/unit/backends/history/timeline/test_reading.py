"""Reading a timeline from the demo's engines, and from a recording alone."""

from __future__ import annotations

import contextlib
import dataclasses
import time
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace

from backends.change.service.changes import IMAGE
from backends.demo.launch import DemoCluster, DemoTransport
from backends.engine.client import SdkEngine
from backends.history.recording.reader import open_recording
from backends.history.recording.writer import RecordingWriter
from backends.history.replay.cluster import ReplayCluster
from backends.history.replay.moment import read_moment
from backends.history.timeline import reading, recorded
from backends.history.timeline.incident import Timeline
from backends.history.timeline.past_change import of_image, settings_of
from backends.history.timeline.reading import read_timeline
from backends.history.timeline.sources import Sources
from backends.model import EngineInfo, Event, Kind, Node, Service, Snapshot, SwarmMembership, Task
from backends.model.api import Interest
from backends.state.manager_problems import NO_LEADER, NO_RESPONSE
from tui.headless.settle import RequiredData, settle

_KINDS = frozenset({Kind.NODE, Kind.SERVICE})


@pytest.fixture
async def cluster() -> AsyncIterator[DemoCluster]:
    """The demo, with only its manager contacted."""
    async with contextlib.aclosing(
        DemoCluster(DemoTransport("demo"), SdkEngine, interest=Interest(kinds=_KINDS))
    ) as demo:
        await demo.start()
        await settle(demo, RequiredData(_KINDS), 60)
        yield demo


async def read(cluster: Any, **options: Any) -> Timeline:
    timelines = read_timeline(cluster, time.time() - 43_200, time.time(), journal=None, **options)
    return [timeline async for timeline in timelines][-1]


async def test_no_node_is_contacted_and_each_is_a_gap(cluster: DemoCluster) -> None:
    timeline = await read(cluster, node_logs=False)

    assert (dict(cluster.snapshot.links), timeline.pending) == ({}, ())
    unread = {gap.lane.id for gap in timeline.gaps if gap.lane and gap.source == "engine"}
    assert unread == cluster.snapshot.nodes.keys() - {cluster.snapshot.node_id}
    assert "rollback" in {incident.kind for incident in timeline.incidents}


async def test_the_changes_of_a_task_are_read_in_both_directions(cluster: DemoCluster) -> None:
    now = time.time()
    unread = Sources(since=now - 43_200, until=now, now=now, snapshot=cluster.snapshot)

    sources = await reading._with_swarm(unread, cluster.engine, None, 60, is_quick=False)

    images = {id: changes[0] for id, changes in sources.task_changes.items() if IMAGE in settings_of(changes)}
    assert images
    for id, change in images.items():
        assert sources.undone_changes[id][0] == of_image(change.after, change.before)


@pytest.mark.parametrize(
    ("size", "node_logs", "is_reused"), [(1, False, False), (10**7, False, True), (10**7, True, False)]
)
async def test_only_a_quick_reading_reuses_a_large_task_list_that_is_a_minute_old(
    cluster: DemoCluster, monkeypatch: pytest.MonkeyPatch, size: int, node_logs: bool, is_reused: bool
) -> None:
    kinds = _KINDS | {Kind.TASK}
    cluster.watch(Interest(kinds=kinds))
    await settle(cluster, RequiredData(kinds), 60)
    monkeypatch.setattr(reading, "TYPICAL_SIZE", {Kind.TASK: size})
    monkeypatch.setattr(reading, "fetch_tasks", fetch := AsyncMock(wraps=reading.fetch_tasks))

    timeline = await read(cluster, node_logs=node_logs, clock=lambda: time.time() + 60)

    assert fetch.called is not is_reused
    assert "rollback" in {incident.kind for incident in timeline.incidents}


async def test_a_recording_is_enough_and_a_busy_one_is_read_in_part(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # GIVEN ten recorded hours in which db failed once an hour, and Swarm kept no history
    start, service = time.time() - 36_500, Service(id="db", name="db", replicas=1)
    with RecordingWriter(tmp_path / "recording", "test") as writer:
        for hour in range(10):
            at = start + 3600 * hour
            task = Task(id=f"t{hour}", service_id="db", slot=1, container_id="c", state="running", created=at, since=at)
            ended = replace(task, state="failed", desired_state="shutdown", exit_code=1, since=at + 3590)
            for version in (task, ended):
                writer.write(version.since, Snapshot(services={"db": service}, tasks={task.id: version}))
    recording = open_recording(tmp_path / "recording")

    # WHEN
    async with contextlib.aclosing(ReplayCluster(recording, read_moment(recording, start + 1, (), ()))) as replay:
        timeline = await read(replay, recording=recording)
        monkeypatch.setattr(recorded, "_MAX_CHANGES", 1)
        limited = await read(replay, recording=recording)

    # THEN
    assert [each.summary for each in timeline.incidents[:-1]] == ["db failed: exit 1; db was down for 10 s"] * 9
    assert {(gap.source, gap.total) for gap in timeline.gaps} == {("recording", True), ("logs", False)}
    assert len(limited.incidents) == 1
    assert "recorded tasks" in {gap.source for gap in limited.gaps}


def test_an_oom_kill_is_found_behind_more_events_than_are_loaded(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def event(at: float, action: str) -> Event:
        return Event(time=at, time_nano=int(at * 1e9), type="container", action=action, id="c")

    monkeypatch.setattr(recorded, "_MAX_EVENTS", 20)
    start = time.time() - 1000
    killed = Task(id="t", service_id="db", container_id="c", state="failed", exit_code=137, since=start)
    snapshot = Snapshot(tasks={"t": killed})
    with RecordingWriter(tmp_path / "recording", "test") as writer:
        writer.write(start, snapshot, [event(start, "oom")])
        writer.write(start + 600, snapshot, [event(start + 500 + number, "exec_die") for number in range(30)])

    with contextlib.closing(open_recording(tmp_path / "recording")) as recording:
        events = recorded.read_recorded(recording, start - 10, time.time()).events

    assert [each.action for each in events] == ["oom", *["exec_die"] * 20]


async def test_a_recording_shows_a_lost_quorum_and_the_downtime_on_a_removed_node(tmp_path: Path) -> None:
    start = time.time() - 1000
    engine = EngineInfo(name="m1", swarm=SwarmMembership(node_id="m", state="active", control_available=True))
    manager, worker = (Node(id=id, hostname=f"{id}1", state="ready") for id in "mw")
    old = Task(id="old", service_id="db", node_id="w", slot=1, container_id="c", created=start, since=start)
    old = replace(old, state="running", desired_state="running")
    new = replace(old, id="new", node_id="m", created=start + 300, since=start + 330)
    first = Snapshot(
        engine=engine,
        nodes={"m": manager, "w": worker},
        services={"db": Service(id="db", name="db", replicas=1)},
        tasks={"old": old},
    )
    down = {"m": manager, "w": replace(worker, state="down")}
    given_up = replace(old, desired_state="shutdown")
    removal = Event(time=start + 399, scope="swarm", type="node", action="remove", id="w", name="w1")
    changes = {
        0: {},
        100: {"manager_problem": NO_RESPONSE},
        120: {"manager_problem": NO_LEADER},
        130: {"manager_problem": "context deadline exceeded"},
        160: {},
        200: {"manager_problem": NO_LEADER},  # an ordinary election
        210: {},
        300: {"nodes": down, "tasks": {"old": given_up, "new": replace(new, state="pending")}},
        330: {"nodes": down, "tasks": {"old": given_up, "new": new}},
        400: {"nodes": {"m": manager}, "tasks": {"new": new}},
    }
    with RecordingWriter(tmp_path / "recording", "test") as writer:
        for seconds, fields in changes.items():
            writer.write(start + seconds, dataclasses.replace(first, **fields), [removal] if seconds == 400 else [])
    recording = open_recording(tmp_path / "recording")

    async with contextlib.aclosing(ReplayCluster(recording, read_moment(recording, start + 1, (), ()))) as replay:
        no_leader, lost = (await read(replay, recording=recording)).incidents

    assert (no_leader.kind, no_leader.title) == ("quorum-lost", "m1 had no leader for about 60 s")
    assert lost.effects[-1] == "db was down for at least 39 s"


async def test_a_past_crash_loop_quotes_its_log_without_secrets(cluster: DemoCluster, monkeypatch) -> None:
    async def cause() -> str:
        incidents = (await read(cluster, node_logs=False)).incidents
        return next(each.cause for each in incidents if each.title == "shop_postgres was in a crash loop")

    assert (await cause()).endswith("No space left on device")
    log = (["\x1b[31mFATAL: hunter2old was refused", "", "bye"], ["DB_PASSWORD=hunter2old"])
    monkeypatch.setattr("backends.history.timeline.reading.read_last_lines", AsyncMock(return_value=log))
    assert await cause() == "exit 1: *** was refused"
