"""The log file: rotation and write errors."""

from __future__ import annotations

import contextlib
import logging
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tui.config import logfile


def record(text: str) -> logging.LogRecord:
    return logging.LogRecord("dnet", logging.WARNING, __file__, 1, text, None, None)


def test_full_log_is_rotated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a log that is nearly full, and two processes that write it
    monkeypatch.setattr(logfile, "MAX_BYTES", 200)
    path = tmp_path / "dnet-tui.log"
    path.write_text("x" * 180 + "\n")
    one, other = logfile.LogFile(str(path)), logfile.LogFile(str(path))
    # WHEN both go on
    one.emit(record("first"))
    other.emit(record("second"))
    for handler in (one, other):
        handler.close()
    # THEN the old log is intact, and the new one has both lines
    assert (tmp_path / "dnet-tui.log.1").read_text() == "x" * 180 + "\n"
    assert [row.rpartition(" ")[2] for row in path.read_text().splitlines()] == ["first", "second"]


def test_a_full_disk_does_not_write_over_the_screen(capfd: pytest.CaptureFixture[str]) -> None:
    # GIVEN a full disk WHEN something is logged THEN nothing is printed
    handler = logfile.LogFile("/dev/full")
    handler.emit(record("first"))
    with contextlib.suppress(OSError):  # as logging does at the exit
        handler.close()
    assert capfd.readouterr() == ("", "")


@pytest.mark.parametrize(
    ("args", "code", "suffix"),
    [
        (("do", "--yes", "--", "docker", "network", "create", "x"), 1, " Nothing was sent; "),
        (("do", "--", "docker", "service", "scale", "shop_web=2"), 2, ""),
        (("plan", "--debug", "--", "docker", "network", "create", "x"), 0, ""),
    ],
)
def test_unwritable_state_folder_is_reported(tmp_path: Path, args: tuple[str, ...], code: int, suffix: str) -> None:
    # GIVEN a file in place of the state folder, and an engine reached through -H rather than --demo
    from tests.fake import ThreadedFakeServer

    (tmp_path / "state").write_text("")
    environ = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "XDG_STATE_HOME": str(tmp_path / "state")}
    with ThreadedFakeServer("demo") as server:
        # WHEN a script makes a change, is cancelled, or only plans
        done = subprocess.run(
            [sys.executable, "-m", "tui", "-H", f"unix://{server.socket_path}", *args],
            env=environ,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=120,
        )
    # THEN the message names the folder and the fix, and nothing crashes
    assert done.returncode == code
    assert (
        f"The state directory {tmp_path}/state/dnet-tui cannot be written: Not a directory."
        f" Set XDG_STATE_HOME to use another directory.{suffix}" in done.stderr
    )
    assert "crashed" not in done.stderr
