"""Nothing in the current directory is imported or run, whatever the search paths in the environment say."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from backends.nodes.node_program import METRICS, PORT_TEST, PROBE, NodeProgram, Part
from backends.operations.joining.machine import fetch_facts
from backends.operations.joining.probers import start_tester, stop
from tests.unit.backends.operations.joining.this_machine import this_machine

ROOT = Path(__file__).parents[5]
MODULES = ("json", "enum", "ctypes", "zlib", "resource", "binascii", "socket", "threading", "select", "tomllib")
PROGRAMS = ("sh", "python3", "awk", "id", "cat", "sudo", "grep", "uname", "readlink", "getconf", "docker", "sed", "ssh")


@pytest.fixture
def marker(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Enters a directory of planted modules and programs; returns the file that each of them would write."""
    marker = tmp_path / "ran"
    for name in MODULES:
        (tmp_path / f"{name}.py").write_text(f"open({str(marker)!r}, 'a').write({name!r})\n")
    for name in PROGRAMS:
        (tmp_path / name).write_text(f"#!/bin/sh\necho {name} >>{marker}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.chdir(tmp_path)
    return marker


@pytest.mark.skipif(sys.platform != "linux", reason="nodes run Linux")
@pytest.mark.parametrize("entry", [".", ""])
@pytest.mark.parametrize("part", [METRICS, PORT_TEST, PROBE], ids=lambda part: part.name)
def test_programs_on_nodes(marker: Path, part: Part, entry: str) -> None:
    command, source = part.command(), part.source()
    environment = {"PATH": f"{entry}:{os.defpath}", "PYTHONPATH": str(marker.parent), "DNET_TUI_PYTHON": sys.executable}
    done = subprocess.run(["/bin/sh", "-c", command], input=source, env=environment, capture_output=True, timeout=60)
    assert "hello" in json.loads(done.stdout.splitlines()[0])
    assert not marker.exists()


async def test_programs_on_a_joining_machine(marker: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONPATH", str(marker.parent))
    monkeypatch.setenv("PATH", f".:{os.defpath}")
    (marker.parent / "sh").unlink()  # the login shell, which sshd starts by its absolute path
    assert (await fetch_facts(this_machine())).ahead is not None
    programs: list[NodeProgram] = []
    tester = await start_tester(this_machine(), "", programs)
    try:
        assert await tester.send([]) == ()
    finally:
        await stop(*programs)
    assert not marker.exists()


def test_our_own_process(marker: Path) -> None:
    script = "import os, sys, dnet_tui; sys.argv[1:] = ['config']; dnet_tui.main(); os.system('id; uname')"
    environment = {**os.environ, "PATH": f":{os.defpath}:.", "PYTHONPATH": f":{ROOT}"}
    for name in ("enum", "threading"):  # Python may import them before any code of ours runs
        (marker.parent / f"{name}.py").unlink()
    done = subprocess.run([sys.executable, "-c", script], env=environment, capture_output=True, text=True, timeout=60)
    assert "config.toml\nuid=" in done.stdout
    assert not marker.exists()


@pytest.mark.parametrize("script", ["launcher.sh", "image/in-docker.sh"])
def test_launchers(marker: Path, script: str) -> None:
    tools = marker.parent / "tools"
    tools.mkdir()
    (tools / "docker").write_text("#!/bin/sh\necho docker was started\n")
    (tools / "docker").chmod(0o755)
    (tools / "link").symlink_to(shutil.copy(ROOT / "scripts/package" / script, tools / "script"))
    environment = {"PATH": f".::{tools}:{os.defpath}:", "HOME": str(tools)}
    done = subprocess.run(["/bin/sh", tools / "link"], env=environment, capture_output=True, text=True, timeout=60)
    assert ("unpack the whole tarball" in done.stderr) or ("docker was started" in done.stdout)
    assert not marker.exists()
