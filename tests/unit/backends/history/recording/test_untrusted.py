"""A file from elsewhere is read, or refused with a message."""

from __future__ import annotations

import contextlib
import os
import random
import shutil
import subprocess
import sys
import zlib
from pathlib import Path
from typing import Any

import pytest

from backends.history.recording.chunks import MAX_CHUNK
from backends.history.recording.errors import DamagedRecording, NewerRecording, RecordingError
from backends.history.recording.values import encode
from backends.model import Kind
from tests.unit.backends.history.recording.support import BOX, START, editing, reading
from tests.unit.backends.history.recording.test_round_trip import SAMPLE, write_sample


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return Path(shutil.copy(SAMPLE, tmp_path / "a file?#%.dnet"))


def read_all(path: Path) -> None:
    with reading(path) as recording:
        recording.spans()
        for at in (START + 30, START + 100):
            recording.state_at(at)
            recording.alarms_at(at)
            recording.traffic_at(at, False)
            recording.history(BOX[:12], at)
            recording.adjacent_event(at, -1)
        recording.events(0, START + 100, 100)
        recording.versions(Kind.SERVICE, 0, START + 100)
        recording.last_lines("t0")


def row(value: Any, key: Any = "s1", **columns: Any) -> bytes:
    chunk = {"keys": [encode(key)], "times": [0], "values": [encode(value)], "occurred": []}
    return zlib.compress(encode(chunk | columns))


@pytest.mark.parametrize(
    "statement",
    [
        "CREATE VIEW more AS SELECT 1",
        "CREATE TRIGGER more AFTER INSERT ON spans BEGIN SELECT 1; END",
        "ALTER TABLE spans ADD COLUMN more",
        "DROP TABLE key_frames",
        "PRAGMA application_id = 7",
        "UPDATE spans SET last = 'late'",
        "UPDATE spans SET last = 1e999",
        "UPDATE spans SET last = 5",
        "UPDATE chunks SET last = 9000000000000000000",
        "UPDATE chunks SET data = 'text'",
        "UPDATE chunks SET data = substr(data, 1, 12)",
    ],
)
def test_other_tables_and_invalid_rows_are_refused(file: Path, statement: str) -> None:
    with editing(file) as sql:
        sql.execute(statement)
    with pytest.raises(DamagedRecording, match=r"is damaged|is not a recording"):
        read_all(file)


@pytest.mark.parametrize(
    ("stream", "data", "reason"),
    [
        ("services", row({"id": "s1", "created": float("nan")}), "out of range"),
        ("services", row({"id": "s1", "restart": {"delay": float("inf")}}), "out of range"),
        ("services", row({"id": "s1", "update": {"state": "", "started": -1e18}}), "out of range"),
        ("services", row({"id": "s1", "labels": {"a": 1}}), "Expected `str`"),
        ("services", row({"name": "web"}), "missing required field"),
        ("services", row({"id": "s1"}, times=[]), "differ in length"),
        ("services", row({"id": "s1"}, times=[10**15]), "out of range"),
        ("services", row({"id": "s" * 5_000_000}), "larger than 4 MiB"),
        ("services", row(None, values=[b"\x81\xa1x" + b"\x91" * 100_000]), "recursion|truncated"),
        ("services", zlib.compress(bytes(MAX_CHUNK + 1), 1), "expands to more"),
        ("listed", row(1e300, "service"), "out of range"),
        ("metrics", row({"cpu": float("nan")}, ("n1", "node")), "out of range"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_invalid_content_is_refused(file: Path, stream: str, data: bytes, reason: str) -> None:
    with editing(file) as sql:
        sql.execute("UPDATE chunks SET data = ? WHERE stream = ?", (data, stream))
    with pytest.raises(DamagedRecording, match=reason):
        read_all(file)


def test_a_newer_format_is_named(file: Path) -> None:
    with editing(file) as sql:
        sql.executescript("PRAGMA user_version = 2; CREATE TABLE more (any)")
    with pytest.raises(NewerRecording, match="has format 2"):
        read_all(file)


def test_other_files_are_refused(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "empty").touch()
    (tmp_path / "text").write_text("services:\n" * 100)
    reasons = {"pipe": "regular file", ".": "regular file", "missing": "No such file", "empty": "not a recording"}
    for name, reason in {**reasons, "text": "not a recording"}.items():
        with pytest.raises(RecordingError, match=reason):
            read_all(tmp_path / name)


def test_random_damage_raises_no_other_error(file: Path) -> None:
    chance, original, refused = random.Random(1), file.read_bytes(), 0
    used = [offset for offset, byte in enumerate(original) if byte]
    for _ in range(300):
        data = bytearray(original)
        for offset in chance.sample(used, 2):
            data[offset] = chance.randrange(256)
        file.write_bytes(data if chance.random() < 0.9 else data[: chance.randrange(len(data))])
        try:
            read_all(file)
        except RecordingError:
            refused += 1
        for side in ("-wal", "-shm"):
            Path(f"{file}{side}").unlink(missing_ok=True)
    assert refused > 100


def test_reading_a_snapshot_changes_nothing(file: Path) -> None:
    read_all(file)
    assert (list(file.parent.iterdir()), file.read_bytes()) == ([file], SAMPLE.read_bytes())


def test_a_recording_opens_in_a_read_only_folder(tmp_path: Path) -> None:
    # GIVEN a copy of a recording, where SQLite cannot create its side files
    write_sample(tmp_path / "copy")
    (tmp_path / "copy").chmod(0o444)
    with contextlib.ExitStack() as stack:
        tmp_path.chmod(0o555)
        stack.callback(tmp_path.chmod, 0o700)
        # WHEN a user reads it whom the mode stops
        drop = ["setpriv", "--bounding-set=-dac_override"] if os.geteuid() == 0 else []
        code = f"import sys, pathlib, {__name__} as test; test.read_all(pathlib.Path(sys.argv[1]))"
        subprocess.run([*drop, sys.executable, "-c", code, tmp_path / "copy"], check=True)
    assert {path.name for path in tmp_path.iterdir()} == {"copy", "copy.lock"}
