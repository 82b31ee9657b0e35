"""Cleanup of private socket directories left behind by killed processes."""

from __future__ import annotations

import os
import socket
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from backends.nodes.transport.private import CLI_CONFIG, PrivateDirectory, sweep

HOUR_AGO = 1_000_000.0


@pytest.fixture
def base() -> Iterator[Path]:
    """A directory with a path short enough for sockets, unlike ``tmp_path``."""
    with tempfile.TemporaryDirectory(prefix="sweep-", dir="/tmp") as folder:
        yield Path(folder)


def leftover(base: Path, name: str, *files: str, old: bool = True, mode: int = 0o700) -> Path:
    """Creates a directory with stale sockets."""
    directory = base / name
    directory.mkdir(mode=mode)
    directory.chmod(mode)
    for file in files:
        with socket.socket(socket.AF_UNIX) as bound:
            bound.bind(str(directory / file))
    if old:
        os.utime(directory, (HOUR_AGO, HOUR_AGO))
    return directory


def test_sweep_removes_stale_directories(base: Path) -> None:
    dead, empty = leftover(base, "dnet-dead", "engine.sock"), leftover(base, "dnet-empty")
    sweep(str(base))
    assert not dead.exists()
    assert not empty.exists()


def test_sweep_removes_a_temporary_cli_configuration_but_not_the_logins(base: Path) -> None:
    dead, logins = leftover(base, "dnet-dead", "engine.sock"), base / "config.json"
    logins.write_text("{}")
    (dead / CLI_CONFIG).mkdir()
    (dead / CLI_CONFIG / logins.name).symlink_to(logins)
    os.utime(dead, (HOUR_AGO, HOUR_AGO))
    sweep(str(base))
    assert list(base.iterdir()) == [logins]


def test_sweep_keeps_live_recent_and_foreign_directories(base: Path) -> None:
    # GIVEN a listening socket, and other entries with similar names
    live = leftover(base, "dnet-live")
    kept = [
        leftover(base, "dnet-young", "engine.sock", old=False),
        leftover(base, "dnet-open", "engine.sock", mode=0o755),
        leftover(base, "other", "engine.sock"),
    ]
    file = leftover(base, "dnet-file", "engine.sock")
    (file / "notes").write_text("mine")
    os.utime(file, (HOUR_AGO, HOUR_AGO))
    (base / "dnet-link").symlink_to(kept[0])
    with socket.socket(socket.AF_UNIX) as listening:
        listening.bind(str(live / "engine.sock"))
        listening.listen(1)
        os.utime(live, (HOUR_AGO, HOUR_AGO))
        # WHEN the directory is swept
        sweep(str(base))
        # THEN nothing is removed, and no connection was made to the socket
        assert (live / "engine.sock").exists()
        listening.setblocking(False)
        with pytest.raises(BlockingIOError):
            listening.accept()
    assert all((folder / "engine.sock").exists() for folder in (*kept, file))
    # AND a folder that cannot be read is no error
    sweep(str(base / "nowhere"))


def test_only_the_first_private_directory_triggers_a_sweep(base: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(PrivateDirectory, "_swept", False)
    monkeypatch.setattr(tempfile, "tempdir", str(base))
    dead = leftover(base, "dnet-dead", "engine.sock")
    first = PrivateDirectory()
    assert not dead.exists()
    # AND only the first
    again = leftover(base, "dnet-again", "engine.sock")
    other = PrivateDirectory()
    assert again.exists()
    assert os.stat(first.path).st_mode & 0o777 == 0o700
    first.remove()
    other.remove()
    assert not os.path.exists(first.path)
