"""``dnet-tui verify``, which needs no engine."""

from __future__ import annotations

import asyncio
import gzip
import json
import os
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from tests.unit.backends.change.transfer import test_backup_archive as archive
from tests.unit.backends.change.transfer.test_backup_compressed import save
from tests.unit.tui.headless.test_json_fields import assert_declared
from tui.app.cli import main
from tui.headless import verify

RELEASED = Path(archive.__file__).with_name("backup-format-1.tar")


@pytest.fixture(autouse=True)
def no_engine(monkeypatch, tmp_path: Path) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/none.sock")


def rows(text: str) -> list[str]:
    return [" ".join(row.split()) for row in text.splitlines()]


def test_a_released_backup_is_listed(capfd) -> None:
    assert main(["verify", str(RELEASED)]) == 0
    text = capfd.readouterr().out
    assert {"service shop_db busybox:lab", "volume shop_db w1 517 B 6", "host path /root/up w1 2 B 1"} <= {*rows(text)}
    for words in ("stack shop", "writers were stopped", "lacks: pw", "does not prove", "restore --rehearse"):
        assert words in text


def test_json_has_the_declared_fields(capfd) -> None:
    assert main(["verify", "--json", "--files", str(RELEASED)]) == 0
    *files, backup = map(json.loads, capfd.readouterr().out.splitlines())
    file_fields, backup_fields = verify.JSON.values()
    assert_declared(files, file_fields)
    assert_declared([backup], backup_fields)
    by_path = {file["path"]: file for file in files}
    assert (by_path["a/sparse"]["size"], by_path["l"]["link"], by_path["a"]["mode"][0]) == (1 << 30, "../../x", "d")
    assert (backup["intact"], backup["method"]) == (True, "stopped")


@pytest.mark.parametrize("flags", [[], ["--json"]])
def test_no_environment_value_is_printed(flags: list[str], tmp_path: Path, capfd) -> None:
    spec = {"Name": "db", "TaskTemplate": {"ContainerSpec": {"Image": "pg:1", "Env": ["GREETING=hunter2"]}}}
    asyncio.run(save(tmp_path / "db.tar", archive.replace(archive.MANIFEST, services={"db": spec}, paused=True)))
    assert main(["verify", *flags, str(tmp_path)]) == 0
    text = capfd.readouterr().out
    assert ("pg:1" in text, "paused" in text, "hunter2" in text) == (True, True, False)


def test_any_listed_path_is_safe_to_print_and_can_be_pasted(tmp_path: Path, capfd) -> None:
    names = ["two words", "it's", "$(id)", "line\nbreak", "\x1b[2J'\\", "caf\udce9", "e\u0301\u202e", "größe"]
    volume = archive.tar(*((f"{archive.ROOT}/{name}", tarfile.REGTYPE, "") for name in names))
    asyncio.run(save(path := tmp_path / "db.tar", volume=volume))
    assert main(["verify", "--files", str(path)]) == 0
    listed = [row.partition(" w1  db ")[2] for row in capfd.readouterr().out.splitlines() if row.startswith("-rwx")]
    assert all(row.isprintable() for row in listed)
    pasted = subprocess.run(["bash", "-c", f"printf '%s\\0' {' '.join(listed)}"], capture_output=True, check=True)
    assert pasted.stdout.split(b"\0")[:-1] == [*map(os.fsencode, names)]


def test_damage_and_misuse_have_their_exit_codes(tmp_path: Path, capfd) -> None:
    (path := tmp_path / "cut.tar").write_bytes(RELEASED.read_bytes()[:-1500])
    for file, problem in ((path, "is incomplete"), (tmp_path / "none.tar", "not a file that you can read")):
        assert main(["verify", str(file)]) == 1
        output = capfd.readouterr()
        assert (problem in output.err, "Intact" in output.out) == (True, False)
        assert main(["verify", "--json", str(file)]) == 1
        assert json.loads(capfd.readouterr().out)["intact"] is False
    assert (main(["verify"]), main(["verify", "a", "b"])) == (2, 2)


def test_a_compressed_backup_is_read_from_a_pipe() -> None:
    data = gzip.compress(RELEASED.read_bytes())
    done = subprocess.run([sys.executable, "-m", "tui", "verify", "-"], input=data, capture_output=True, check=True)
    assert b"Intact" in done.stdout
