"""What is written is read back: state, events, metrics, connections, alarms and log lines."""

from __future__ import annotations

import dataclasses
import random
from pathlib import Path

import pytest
from msgspec.structs import replace

from backends.history.recording import chunks
from backends.history.recording.errors import RecordingError
from backends.history.recording.export import export_period
from backends.history.recording.location import link_managers, recording_path
from backends.history.recording.reader import open_recording_of
from backends.history.recording.values import decode, encode
from backends.history.recording.writer import RecordingWriter
from backends.model import EngineInfo, Key, Kind, ManagerStatus, Node, Service, SwarmMembership
from backends.model.load import Load
from backends.state.alarms import Alarm
from backends.state.traffic.flow import Flow, FlowEndpoint, Traffic
from tests.unit.backends.history.recording.support import BOX, START, differences, editing, event, load, reading, state

#: Written by ``write_sample`` in format 1. Never regenerate it.
SAMPLE = Path(__file__).with_name("format-1.dnet")
ALARM = Alarm(
    rule="replicas", subject_id="s1", key=Key(Kind.SERVICE, "s1"), name="web", severity="err", reason="0/1", since=START
)
TRAFFIC = Traffic(flows=(Flow(caller=FlowEndpoint(name="web"), called=FlowEndpoint(name="db"), port=5432),))
STEP = 200.0


def write_sample(path: Path) -> None:
    with RecordingWriter(path, "shop") as writer:
        writer.write(START, state(0, load=load(START, 8.0)))
        writer.write(START + 30, state(1, load=load(START + 30, 16.0)), [event(START + 29, "die")], [ALARM])
        writer.write_traffic(TRAFFIC, by_task=False)
        writer.write_last_lines("t0", ["out of memory"])
        writer.interrupt()
        writer.write(START + 100, state(2), alarms=[])


@pytest.mark.parametrize("origin", ["written", "exported", "format 1"])
def test_everything_is_read_back(tmp_path: Path, origin: str) -> None:
    # GIVEN a recording, a snapshot of it, or the snapshot that the first release wrote
    write_sample(tmp_path / "written")
    export_period(tmp_path / "written", tmp_path / "exported", 0, START + 100)
    with reading(SAMPLE if origin == "format 1" else tmp_path / origin) as recording:
        # THEN it has all parts
        assert (recording.name, recording.spans()) == ("shop", [(START, START + 30), (START + 100, START + 100)])
        assert differences(recording.state_at(START + 29.9), state(0)) == []
        assert differences(recording.state_at(START + 30), state(1)) == []
        assert recording.state_at(START + 30).load == load(START + 30, 16.0)
        assert [sample.cpu for sample in recording.history(BOX[:12], START + 30)] == [8.0] + [16.0] * 6
        assert recording.history("n1", START) == [Load(8.0)]
        assert recording.events(0, START + 100, 10) == [event(START + 29, "die")]
        assert [recording.alarms_at(START + later) for later in (0, 30, 100)] == [[], [ALARM], []]
        assert (recording.traffic_at(START + 30, False), recording.traffic_at(START + 30, True)) == (TRAFFIC, None)
        assert (recording.last_lines("t0"), recording.last_lines("t1")) == (["out of memory"], None)
        # THEN no sample reaches across the gap
        assert (recording.state_at(START + 100).load, recording.traffic_at(START + 100, False)) == ({}, None)
        with pytest.raises(RecordingError, match="Nothing was recorded"):
            recording.state_at(START - 1)


def write_night(path: Path, steps: int) -> None:
    with RecordingWriter(path, "shop") as writer:
        for number in range(steps):
            at = START + number * STEP
            writer.write(at, state(number, load=load(at, number % 7)), [event(at - 1)])


@pytest.mark.parametrize("split_at", [chunks.SPLIT_AT, 500])
def test_merging_and_key_frames_change_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, split_at: int) -> None:
    # GIVEN eight hours, with rows that were merged, and split if they are large
    monkeypatch.setattr(chunks, "SPLIT_AT", split_at)
    write_night(tmp_path / "night", 150)
    with editing(tmp_path / "night") as sql:
        assert sql.execute("SELECT count(*) FROM key_frames").fetchone() == (3,)
    with reading(tmp_path / "night") as recording:
        # THEN each moment is as it was, in any order
        for number in random.Random(1).sample(range(150), 40):
            at = START + number * STEP
            assert differences(recording.state_at(at + 1), state(number)) == []
            assert recording.state_at(at).load == load(at, number % 7)
            assert [logged.at for logged in recording.events(START - 1, at, 3)] == [
                START + earlier * STEP - 1 for earlier in range(max(0, number - 2), number + 1)
            ]
            assert recording.adjacent_event(at, 1) == (at + STEP if number < 149 else None)
            assert recording.adjacent_event(at, -1) == (at - STEP if number else None)
        # THEN each change is one version, also where a key frame recorded it
        versions = recording.versions(Kind.TASK, START + 10, START + 149 * STEP)
        assert [(at, id) for at, id, task in versions if task] == [(START + 10, "t0")] + [
            (START + number * STEP, f"t{number}") for number in range(1, 150)
        ]
        assert [id for _, id, task in versions if task is None] == [f"t{number}" for number in range(149)]
        assert len(recording.versions(Kind.NODE, 0, START + 149 * STEP)) == 1


def test_a_snapshot_holds_only_its_period(tmp_path: Path) -> None:
    write_night(tmp_path / "night", 150)
    since, until = START + 50.5 * STEP, START + 60 * STEP
    # WHEN a period across a key frame is exported
    assert export_period(tmp_path / "night", tmp_path / "part", since, until) == [(since, until)]
    with reading(tmp_path / "part") as recording:
        # THEN it starts with the whole state, and has nothing from before or after
        assert differences(recording.state_at(since), state(50)) == []
        assert recording.state_at(since).load == load(START + 50 * STEP, 1)
        tasks = {id for _, id, _ in recording.versions(Kind.TASK, 0, START * 2)}
        assert tasks == {f"t{number}" for number in range(50, 61)}
        assert len(recording.events(0, START * 2, 1000)) == 10
    assert (tmp_path / "part").stat().st_mode & 0o777 == 0o600
    # THEN a period without data writes no file
    assert export_period(tmp_path / "night", tmp_path / "none", 0, START - 1) == []
    assert {path.name for path in tmp_path.iterdir() if not path.name.startswith("night")} == {"part"}


def test_thinning_keeps_the_peak(tmp_path: Path) -> None:
    # GIVEN samples every 30 s with one spike, and a day that follows
    with RecordingWriter(tmp_path / "day", "shop") as writer:
        for number in range(20):
            at = START + 30 * number
            writer.write(at, state(load=load(at, 64.0 if number == 13 else 1.0)))
        writer.write(START + 26 * 3600, state())
    with reading(tmp_path / "day") as recording:
        # THEN one sample in five minutes is left, with the highest value
        samples = [recording.state_at(START + 270 + 30 * number).load["n1"] for number in range(11)]
        assert {sample.at - START: sample.containers[BOX[:12]].cpu for sample in samples} == {270: 1, 570: 64}


def test_events_are_dated_by_the_recorders_clock_and_stored_once(tmp_path: Path) -> None:
    # GIVEN a node whose clock is an hour ahead, and a restart after which the engines send their events again
    events = [event(START + 3601, "create", ahead=3600.0), event(START + 2, "start")]
    for at in (START + 3, START + 60):
        with RecordingWriter(tmp_path / "file", "shop") as writer:
            writer.write(at, state(), events[::-1])
    with reading(tmp_path / "file") as recording:
        assert recording.events(START, START + 60, 10) == events
        assert recording.events(START, START + 1.5, 10) == events[:1]


def test_objects_of_releases_with_other_fields_are_read() -> None:
    stored = encode({"id": "s1", "name": "web", "added_later": {"any": [1]}})
    assert decode(Service, stored) == Service(id="s1", name="web")


def test_absurd_values_from_an_engine_do_not_spoil_the_file(tmp_path: Path) -> None:
    service = Service(id="s1", name="a\udc80b", created=2.5e11, updated=float("nan"), version=10**30)
    with RecordingWriter(tmp_path / "file", "shop") as writer:
        writer.write(START, state(services={"s1": service}, load=load(START, float("inf"))))
    with reading(tmp_path / "file") as recording:
        assert recording.state_at(START).services["s1"].name == "a?b"


def test_a_manager_without_a_quorum_finds_its_swarms_recording(tmp_path: Path) -> None:
    # GIVEN a recorded swarm
    membership = SwarmMembership(node_id="n1", state="active", control_available=True)
    nodes = {"n1": Node(id="n1", manager=ManagerStatus())}
    healthy = state(engine=EngineInfo(id="../e", swarm=membership), nodes=nodes)
    path = recording_path(tmp_path, healthy)
    path.parent.mkdir()
    link_managers(path, healthy)
    # THEN its manager finds the file without the swarm's ID, until it leaves the swarm
    without_id = dataclasses.replace(healthy, swarm=None)
    assert recording_path(tmp_path, without_id) == path == tmp_path / "recordings/swarm.sqlite"
    assert healthy.engine is not None
    left = dataclasses.replace(without_id, engine=replace(healthy.engine, swarm=SwarmMembership()))
    assert recording_path(tmp_path, left) == tmp_path / "recordings/---e.sqlite"


def test_a_recording_that_cannot_be_reached_is_not_taken_for_a_missing_one(tmp_path: Path) -> None:
    assert open_recording_of(tmp_path, state()) is None
    # Unlike a mode, a loop also stops root.
    (tmp_path / "recordings").symlink_to("recordings")
    with pytest.raises(RecordingError, match="cannot be searched for recordings: Too many levels of symbolic links"):
        open_recording_of(tmp_path, state())
