"""The log: put aside when it is full, and no hindrance where it cannot be written."""

from __future__ import annotations

import contextlib
import logging
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tui import logfile


def told(text: str) -> logging.LogRecord:
    return logging.LogRecord("dnet", logging.WARNING, __file__, 1, text, None, None)


def test_a_full_log_is_put_aside(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # GIVEN a log that is nearly full, and two processes that write it
    monkeypatch.setattr(logfile, "MAX_BYTES", 200)
    path = tmp_path / "dnet-tui.log"
    path.write_text("x" * 180 + "\n")
    one, other = logfile.LogFile(str(path)), logfile.LogFile(str(path))
    # WHEN both go on
    one.emit(told("first"))
    other.emit(told("second"))
    for handler in (one, other):
        handler.close()
    # THEN the old one is whole beside the new one, which has both lines
    assert (tmp_path / "dnet-tui.log.1").read_text() == "x" * 180 + "\n"
    assert [row.rpartition(" ")[2] for row in path.read_text().splitlines()] == ["first", "second"]


def test_a_full_disk_does_not_write_over_the_screen(capfd: pytest.CaptureFixture[str]) -> None:
    # GIVEN a file that takes nothing WHEN something is logged THEN nothing is said about it
    handler = logfile.LogFile("/dev/full")
    handler.emit(told("first"))
    with contextlib.suppress(OSError):  # as logging does at the exit
        handler.close()
    assert capfd.readouterr() == ("", "")


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        (("do", "--yes", "--", "docker", "network", "create", "x"), 1, " Nothing was sent; "),
        (("do", "--", "docker", "service", "scale", "shop_web=2"), 2, ""),
        (("plan", "--debug", "--", "docker", "network", "create", "x"), 0, ""),
    ],
)
def test_a_state_folder_that_cannot_be_written_is_named(
    tmp_path: Path, words: tuple[str, ...], code: int, said: str
) -> None:
    # GIVEN a file where the state folder would be, and an engine that is none of the demo's
    from backends.fake import ThreadedFakeServer

    (tmp_path / "state").write_text("")
    environ = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "XDG_STATE_HOME": str(tmp_path / "state")}
    with ThreadedFakeServer("demo") as server:
        # WHEN a script changes something, is cancelled, or only looks
        done = subprocess.run(
            [sys.executable, "-m", "tui", "-H", f"unix://{server.socket_path}", *words],
            env=environ,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=120,
        )
    # THEN a sentence names the folder and the way out, and nothing crashes
    assert done.returncode == code
    assert (
        f"The state folder {tmp_path}/state/dnet-tui cannot be written: Not a directory."
        f" XDG_STATE_HOME=FOLDER puts it elsewhere.{said}" in done.stderr
    )
    assert "error of its own" not in done.stderr
