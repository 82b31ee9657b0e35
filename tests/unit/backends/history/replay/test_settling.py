"""A jump or a step shows the state that its event caused."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from backends.history.recording.api import RecordedHistory
from backends.history.recording.reader import open_recording
from backends.history.recording.writer import RecordingWriter
from backends.history.replay.moment import TimeStep, read_moment
from backends.model import EMPTY, Event, EventSource, Task

START = 1_700_000_000.0
#: Seconds after ``START``, the state of the task as listed then, and the action of an event about it.
SCRIPT = (
    (0, "starting", ""),
    (10, "starting", "running"),
    (11, "running", ""),
    (20, "running", "failed"),
    (20.5, "running", "disconnect"),
    (22, "failed", ""),
    (30, "failed", "disconnect"),
    (40, "running", ""),
    (50, "running", "shutdown"),
    (60, "shutdown", ""),
)


@pytest.fixture
def recording(tmp_path: Path) -> Iterator[RecordedHistory]:
    with RecordingWriter(tmp_path / "f", "shop") as writer:
        for seconds, state, action in SCRIPT:
            at, kind = START + seconds, "network" if action == "disconnect" else "task"
            event = Event(
                time=at, time_nano=int(at * 1e9), source=EventSource.DERIVED, type=kind, action=action, id="t"
            )
            writer.write(at, replace(EMPTY, tasks={"t": Task(id="t", state=state)}), [event] if action else [])
    with contextlib.closing(open_recording(tmp_path / "f")) as opened:
        yield opened


def test_a_jump_to_a_failure_shows_it_and_a_typed_time_is_exact(recording: RecordedHistory) -> None:
    for at in (START + 19.9, START + 20, START + 21):
        jumped, typed = read_moment(recording, at, settle=True), read_moment(recording, at)
        assert (jumped.at, jumped.wanted, jumped.snapshot.tasks["t"].state) == (START + 22, START + 22, "failed")
        assert (typed.at, typed.snapshot.tasks["t"].state) == (at, "running")


def test_a_jump_stays_within_the_recording_and_reports_a_miss(recording: RecordedHistory) -> None:
    assert read_moment(recording, START + 60, settle=True).wanted == START + 60
    missed = read_moment(recording, START - 9, settle=True)
    assert (missed.wanted, missed.at) == (START - 9, START)


@pytest.mark.parametrize(("start", "step"), [(0, 1), (60, -1)])
def test_steps_stop_at_the_same_times_in_both_directions(recording: RecordedHistory, start: int, step: int) -> None:
    stops = [read_moment(recording, START + start, [TimeStep(events=step)] * count).at - START for count in range(1, 6)]
    # The result of the last event came too late to be waited for.
    expected = [11, 22, 30, 50][::step]
    assert stops == [*expected, expected[-1]]
