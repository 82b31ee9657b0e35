"""Recording a real swarm: the replayed state equals what was live, and the recorder may be killed at any time."""

from __future__ import annotations

import asyncio
import contextlib
import random
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from backends.history.recording.export import export_period
from backends.history.recording.limits import RecordingLimits
from backends.history.recording.location import recording_path
from backends.history.recording.recorder import RECORDED, RESOLUTION, ClusterRecorder
from backends.model import Changes, Snapshot
from backends.state.fold.fold import FoldResult
from backends.state.fold.inputs import Input
from backends.state.store import Store
from tests.contract.test_swarm_lab import id_of, live, until
from tests.lab.images import BOX
from tests.lab.lab import Lab
from tests.lab.node import CommandError
from tests.lab.relay import slow
from tests.lab.spec import NEVER_PAUSE_ROLLBACK
from tests.lab.swarm import opened
from tests.unit.backends.history.recording.support import all_bytes, differences, reading

pytestmark = pytest.mark.lab

PASSWORD = "Plant3dPw"
#: The times of the last listings, which change without a notification.
_SILENT = {"taken", "listed", "listed_on", "tasks_of", "clocks"}
_CREATE = ("service", "create", "-d", "--no-resolve-image", "--stop-grace-period=0s")


def short_night(lab: Lab) -> None:
    """A crash loop, and a password wherever Docker takes one."""
    docker = lab.manager.docker
    docker("config", "create", f"--label=password={PASSWORD}", "night", "-", stdin=f"password = {PASSWORD}")
    docker("volume", "create", "-o", "type=cifs", "-o", "device=//nas/x", "-o", f"o=password={PASSWORD}", "night")
    options = (f"--env=DB_PASSWORD={PASSWORD}", f"--container-label=token={PASSWORD}", "--restart-delay=1s")
    docker(*_CREATE, "--name=night_crash", *options, BOX, "sh", "-c", "echo denied: $DB_PASSWORD; exit 3")
    check = (f"--health-cmd=true mysql -p{PASSWORD}", "--health-interval=1s", "--update-failure-action=rollback")
    docker(
        *_CREATE,
        "--name=night_web",
        "--replicas=3",
        *check,
        NEVER_PAUSE_ROLLBACK,
        BOX,
        "sh",
        "-c",
        "sleep 999",
        f"--token={PASSWORD}",
    )
    docker(*_CREATE, "--name=night_typo", "--restart-condition=none", f"--entrypoint='mysql -p{PASSWORD}'", BOX)


def long_night(lab: Lab) -> None:
    """Also an OOM kill, a bad deploy that is rolled back, a drain, and the loss of two engines."""
    short_night(lab)
    docker, worker = lab.manager.docker, lab.nodes["worker1"]
    hungry = "sleep 1; head -c 100000000 /dev/zero | tail"
    docker(*_CREATE, "--name=night_oom", "--limit-memory=8m", BOX, "sh", "-c", hungry)
    with contextlib.suppress(CommandError):  # the CLI reports the rollback as a failure
        docker("service", "update", "--no-resolve-image", "--entrypoint=false", "night_web", timeout=120)
    docker("node", "update", "--availability=drain", "worker2")
    worker.kill_engine()
    deadline = time.monotonic() + 90
    while "worker1" in lab.ready_nodes() and time.monotonic() < deadline:
        time.sleep(0.5)
    worker.start_engine()
    docker("node", "update", "--availability=active", "worker2")
    lab.manager.restart_engine()
    lab.wait_ready()


@pytest.fixture(autouse=True)
def _clean_up(lab: Lab) -> Iterator[None]:
    yield
    for line in ("service rm night_crash night_web night_typo night_oom", "config rm night", "volume rm night"):
        with contextlib.suppress(CommandError):
            lab.manager.docker(*line.split())


class LiveStates:
    """Logs a store's states. Some change without a notification, such as a container's text "Up 3 seconds"."""

    def __init__(self, store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
        self.states = [(time.time(), store.snapshot)]
        #: When all listeners had seen a state, and its index.
        self.notified = [(0.0, 0)]
        apply, notify = store.apply, store.notify

        def logged_apply(inputs: Sequence[Input]) -> FoldResult:
            folded = apply(inputs)
            self.states.append((time.time(), store.snapshot))
            return folded

        def logged_notify(changes: Changes) -> None:
            index = len(self.states)
            self.states.append((time.time(), store.snapshot))
            notify(changes)
            self.notified.append((time.time(), index))

        monkeypatch.setattr(store, "apply", logged_apply)
        monkeypatch.setattr(store, "notify", logged_notify)

    def around(self, at: float) -> list[Snapshot]:
        """The states up to ``at``, from the last one that the recorder must have stored by then."""
        first = max(index for when, index in self.notified if when < at - RESOLUTION)
        return [snapshot for when, snapshot in self.states[first:] if when <= at + 0.01]


@pytest.mark.parametrize("is_long", [False, pytest.param(True, marks=slow)])
async def test_the_replayed_state_equals_what_was_live(
    lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_long: bool
) -> None:
    async with opened(lab, interest=RECORDED) as (cluster, _):
        await until(lambda: live(cluster, "worker1", "worker2"), "both workers")
        path = recording_path(tmp_path, cluster.snapshot)
        recorder = asyncio.create_task(ClusterRecorder(cluster, tmp_path, "lab", RecordingLimits()).run())
        log = LiveStates(cluster._store, monkeypatch)

        def has_log_lines() -> bool:
            with reading(path) as recording:
                return any(recording.last_lines(id) == ["denied: ***"] for id in cluster.snapshot.tasks)

        def has_checks() -> bool:
            return any("mysql -p" in event.action for event in cluster.events.tail(500))

        try:
            await until(path.exists, "the file")
            await asyncio.to_thread(long_night if is_long else short_night, lab)
            await until(lambda: has_checks() and has_log_lines() and len(log.notified) > 50, "the night's traces")
            await until(lambda: live(cluster, "worker1", "worker2"), "both workers")
        finally:
            recorder.cancel()
            await asyncio.wait([recorder])
        assert recorder.cancelled()
        worker = id_of(cluster.snapshot, "worker1")
    with reading(path) as recording:
        spans = recording.spans()
        assert len(spans) == 1 + is_long
        # THEN at 50 random moments, the state is one that was live within the resolution
        chance = random.Random(1)
        for first, last in chance.choices(spans, [last - first for first, last in spans], k=50):
            at = chance.uniform(first, last)
            replayed = recording.state_at(at)
            mismatches = [set(differences(replayed, snapshot)) - _SILENT for snapshot in log.around(at)]
            assert set() in mismatches, at
        assert any(event.node_id == worker for event in recording.events(0, time.time(), 5000))
    # THEN the password is nowhere
    export_period(path, tmp_path / "snapshot", 0, time.time())
    assert PASSWORD.encode() not in all_bytes(path) + all_bytes(tmp_path / "snapshot")


@slow
def test_the_file_opens_after_the_recorder_was_killed_100_times(lab: Lab, tmp_path: Path) -> None:
    short_night(lab)
    chance, spans = random.Random(1), 0
    argv = [sys.executable, "-m", "tui", "-H", f"unix://{lab.manager.socket}", "record"]
    environment = {"XDG_STATE_HOME": str(tmp_path), "HOME": str(tmp_path), "DNET_TUI_SSH": "no"}
    kills = 0
    while kills < 100 or spans <= 20:  # on a busy machine, fewer recorders get to write
        kills += 1
        assert kills < 300
        with subprocess.Popen(argv, env=environment, stderr=subprocess.PIPE, text=True) as recorder:
            assert recorder.stderr is not None
            assert "recording the state" in recorder.stderr.readline()
            time.sleep(chance.choice((0.3, 2.5)) * chance.random())
            recorder.kill()
        [path] = tmp_path.rglob("*.sqlite")
        with reading(path) as recording:
            assert len(recording.spans()) >= spans
            spans = len(recording.spans())
            assert all(recording.state_at(last).services for _, last in recording.spans()[-3:])
    assert not list(tmp_path.rglob("*.damaged"))
