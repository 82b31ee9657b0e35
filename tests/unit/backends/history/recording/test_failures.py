"""The writer's limits, and what it does when the process, the disk, the file or the clock fails."""

from __future__ import annotations

import contextlib
import itertools
import os
import random
import subprocess
import sys
import time
from pathlib import Path

import pytest

from backends.history.recording.errors import NewerRecording, RecordingError, RecordingLocked
from backends.history.recording.limits import RecordingLimits
from backends.history.recording.writer import RecordingWriter
from backends.model import Container, Event
from tests.unit.backends.history.recording.support import START, differences, editing, event, reading, state


def bulky(at: float, size: int = 20_000) -> list[Event]:
    """An event that compresses badly."""
    chance = random.Random(at)
    return [event(at, attributes={str(number): chance.randbytes(30).hex() for number in range(size // 30)})]


@pytest.mark.parametrize(
    ("kind", "host", "refused"),
    [("nfs4", "other", True), ("nfs4", os.uname().nodename, False), ("ext4", "other", False)],
    ids=["another machine", "this machine", "a container"],
)
def test_a_running_recording_is_not_read_over_the_network(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str, host: str, refused: bool
) -> None:
    monkeypatch.setattr("backends.history.recording.lock.file_system_type", lambda path: kind)
    with RecordingWriter(path := tmp_path / "file", "shop") as writer:
        writer.write(START, state())
        (tmp_path / "file.lock").write_text(f"process 1 on {host}\n")
        outcome = pytest.raises(RecordingError, match="recorded on other") if refused else contextlib.nullcontext()
        with outcome, reading(path):
            pass
    with reading(path):  # the recorder has stopped
        pass


def test_all_files_are_private_and_one_process_writes(tmp_path: Path) -> None:
    path = tmp_path / "state/recordings/file"
    with RecordingWriter(path, "shop") as writer:
        writer.write(START, state())
        assert {file.name: file.stat().st_mode & 0o777 for file in path.parent.iterdir()} == dict.fromkeys(
            ("file", "file-wal", "file-shm", "file.lock"), 0o600
        )
        with pytest.raises(RecordingLocked, match=f"by process {os.getpid()} "):
            RecordingWriter(path, "shop")
        # Readers see what is added later.
        with reading(path) as first, reading(path) as second:
            writer.write(START + 1, state(1))
            writer.flush()
            assert first.spans() == second.spans() == [(START, START + 1)]
    RecordingWriter(path, "shop").close()


def test_the_size_limit_holds_on_disk(tmp_path: Path) -> None:
    limit = 1_000_000
    with RecordingWriter(tmp_path / "file", "shop", RecordingLimits(size=limit)) as writer:
        for number in range(150):
            writer.write(START + 10 * number, state(number), bulky(START + number % 20, 6000))
            writer.flush()
            assert sum(file.stat().st_size for file in tmp_path.iterdir()) <= limit
    with reading(writer.path) as recording:
        [(first, last)] = recording.spans()
        assert START < first < last == START + 1490
        assert differences(recording.state_at(first), state(int(first - START) // 10)) == []
    assert writer.path.stat().st_size > limit / 2
    # WHEN the limit is lowered, THEN the file shrinks at the next start
    with RecordingWriter(writer.path, "shop", RecordingLimits(size=limit // 2)) as writer:
        writer.write(START + 5000, state())
    assert writer.path.stat().st_size <= limit / 2


def test_a_write_beyond_the_size_limit_makes_room(tmp_path: Path) -> None:
    # GIVEN states so large that the room kept free does not suffice for the next key frame
    containers = {"c": Container(id="c", labels=bulky(START, 250_000)[0].attributes)}
    hints = []
    with RecordingWriter(tmp_path / "file", "shop", RecordingLimits(size=1_000_000)) as writer:
        for number in range(6):
            try:
                writer.write(START + 4 * 3600 * number, state(containers=containers))
            except RecordingError as error:
                hints.append(error.hint)
    # THEN the writer says why, and goes on
    assert "record.max_size" in hints[0]
    with reading(writer.path) as recording:
        assert recording.spans()[-1][1] >= START + 16 * 3600


def test_old_data_is_deleted(tmp_path: Path) -> None:
    with RecordingWriter(tmp_path / "file", "shop", RecordingLimits(seconds=86400)) as writer:
        for number in range(100):
            writer.write(START + 1800 * number, state(number), [event(START + 1800 * number)])
    with reading(writer.path) as recording:
        [(first, last)] = recording.spans()
        assert 22 * 3600 <= last - first <= 24 * 3600
        assert recording.events(0, first - 2 * 3600, 10) == []


@pytest.mark.parametrize("offset", [0, 5 * 4096])
def test_a_damaged_file_is_set_aside(tmp_path: Path, offset: int) -> None:
    with RecordingWriter(tmp_path / "file", "shop") as writer:
        writer.write(START, state())
    with writer.path.open("r+b") as file:
        file.seek(offset)
        file.write(b"\xff" * 4096)
    damaged, messages = writer.path.read_bytes(), list[str]()
    with RecordingWriter(writer.path, "shop", report=messages.append) as writer:
        writer.write(START + 10, state())
    assert "was renamed to file.damaged" in messages[0]
    assert (tmp_path / "file.damaged").read_bytes() == damaged
    with reading(writer.path) as recording:
        assert recording.spans() == [(START + 10, START + 10)]


def test_damage_is_noticed_while_recording(tmp_path: Path) -> None:
    messages = list[str]()
    with RecordingWriter(tmp_path / "file", "shop", report=messages.append) as writer:
        writer.write(START, state())
        writer.flush()
        for name in ("file", "file-wal"):  # in another process, since closing the file would drop this one's locks
            subprocess.run(
                ["dd", "if=/dev/zero", f"of={tmp_path / name}", "bs=4k", "count=16", "conv=notrunc", "status=none"],
                check=True,
            )
        with contextlib.suppress(RecordingError):
            writer.write(START + 61, state())
            writer.flush()
        writer.write(START + 70, state())
    assert "was renamed to file.damaged" in messages[0]
    with reading(writer.path) as recording:
        assert recording.spans() == [(START + 70, START + 70)]


def test_a_newer_file_is_left_alone(tmp_path: Path) -> None:
    with RecordingWriter(tmp_path / "file", "shop") as writer:
        writer.write(START, state())
    with editing(writer.path) as sql:
        sql.execute("PRAGMA user_version = 2")
    before = writer.path.read_bytes()
    with RecordingWriter(writer.path, "shop") as writer, pytest.raises(NewerRecording):
        writer.write(START + 1, state())
    assert writer.path.read_bytes() == before


def test_a_removed_file_is_started_again(tmp_path: Path) -> None:
    with RecordingWriter(tmp_path / "recordings/file", "shop") as writer:
        writer.write(START, state())
        for file in writer.path.parent.iterdir():
            file.unlink()
        writer.path.parent.rmdir()
        with pytest.raises(RecordingError, match="was removed"):
            writer.flush()
        writer.write(START + 5, state(5))
        with pytest.raises(RecordingLocked):
            RecordingWriter(writer.path, "shop")
    with reading(writer.path) as recording:
        assert differences(recording.state_at(START + 5), state(5)) == []


def test_the_clock_may_step_back(tmp_path: Path) -> None:
    messages: list[str] = []
    with RecordingWriter(tmp_path / "file", "shop", report=messages.append) as writer:
        # WHEN it steps back by 20 s, THEN the order is kept until it has caught up
        for number, seconds in enumerate((0, 100, 80, 100, 120, 140)):
            writer.write(START + seconds, state(number))
        writer.flush()
        with reading(writer.path) as recording:
            replicas = [recording.state_at(START + at).services["s1"].replicas for at in (99, 100, 120, 140)]
        assert (replicas, messages) == ([0, 3, 4, 5], [])
        # WHEN it steps back by a day, THEN the old file is kept, and a new one has the new times
        writer.write(START - 86400, state())
    assert "renamed to file.earlier" in messages[0]
    with reading(writer.path) as new, reading(tmp_path / "file.earlier") as old:
        assert (new.spans(), old.spans()) == ([(START - 86400, START - 86400)], [(START, START + 140)])


def write_for_ever(path: Path, first: int, pipe: int) -> None:
    """Reports each commit. The steps are so long that most of the time goes into merging, key frames and deleting."""
    with RecordingWriter(path, "shop", RecordingLimits(seconds=86400)) as writer:
        for number in itertools.count(first):
            writer.write(START + 400 * number, state(number), [event(START + 400 * number)])
            writer.flush()
            os.write(pipe, b".")


def kill_writers(path: Path) -> None:
    chance, first = random.Random(1), 0
    for _ in range(100):
        reader, pipe = os.pipe()
        if (pid := os.fork()) == 0:
            write_for_ever(path, first, pipe)
        os.close(pipe)
        with open(reader, "rb", buffering=0) as commits:
            count = 0 if first else len(commits.read(1))
            time.sleep(chance.random() * 0.03)
            os.kill(pid, 9)
            assert os.waitpid(pid, 0)[1] == 9
            count += len(commits.readall())
        with reading(path) as recording:
            last = round((recording.spans()[-1][1] - START) / 400)
            assert last >= first + count - 1, "a commit was lost"
            assert differences(recording.state_at(START + 400 * last), state(last)) == []
        first = last + 1
    assert not list(path.parent.glob("*.damaged"))


def _call(function: str, folder: Path, *prefix: str) -> None:
    code = f"import sys, pathlib, {__name__} as test; test.{function}(pathlib.Path(sys.argv[1], 'file'))"
    subprocess.run([*prefix, sys.executable, "-c", code, folder], check=True)


def test_the_file_opens_after_each_of_100_kills(tmp_path: Path) -> None:
    _call("kill_writers", tmp_path)  # in a process without threads, which may fork


def fill_disk(path: Path) -> None:
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=3m", "tmpfs", path.parent], check=True)
    with RecordingWriter(path, "shop") as writer:
        writer.write(START, state())
        # WHEN another program fills the disk
        with contextlib.suppress(OSError), open(path.parent / "filler", "wb", buffering=0) as filler:
            while True:
                filler.write(bytes(4096))
        for number in range(1, 4):
            with pytest.raises(RecordingError, match="disk is full"):  # noqa: PT012
                writer.write(START + number, state(number), bulky(START + number))
                writer.flush()
        # THEN the file can still be read, and with room, the recording resumes with the events of the gap
        with reading(path) as recording:
            assert recording.spans() == [(START, START)]
        os.truncate(path.parent / "filler", 1 << 20)
        writer.write(START + 10, state(10))
    # WHEN the disk is full at the start, THEN that is no damage
    with contextlib.suppress(OSError), open(path.parent / "filler", "ab", buffering=0) as filler:
        while True:
            filler.write(bytes(4096))
    with RecordingWriter(path, "shop") as writer, pytest.raises(RecordingError, match="cannot be written"):
        writer.write(START + 20, state(20))
    with reading(path) as recording:
        assert recording.spans() == [(START, START), (START + 10, START + 10)]
        assert differences(recording.state_at(START + 10), state(10)) == []
        assert len(recording.events(0, START + 10, 10)) == 3


def test_a_full_disk_loses_only_its_own_time(tmp_path: Path) -> None:
    unshare = ("unshare", "--mount", *(("--map-root-user",) if os.geteuid() else ()))
    if subprocess.run([*unshare, "true"], check=False, capture_output=True).returncode:
        pytest.skip("needs a mount namespace")
    _call("fill_disk", tmp_path, *unshare)
