"""Headless commands on the manager of a real swarm, as scripts use them."""

from __future__ import annotations

import json
import select
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.lab.lab import Lab
from tests.lab.program import subcommand
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
ROOT = Path(__file__).parents[2]


def run(lab: Lab, *args: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(subcommand(lab.manager, *args), capture_output=True, input=stdin, timeout=120)


def objects(result: subprocess.CompletedProcess[bytes]) -> list[dict[str, Any]]:
    return [row for row in map(json.loads, result.stdout.splitlines()) if "unasked" not in row]


def test_list_commands_match_the_swarm(lab: Lab) -> None:
    # WHEN each list is requested THEN it has the objects that docker created
    assert {row["name"] for row in objects(run(lab, "nodes", "--json"))} == set(lab.nodes)
    services = {row["name"]: (row["running"], row["wanted"]) for row in objects(run(lab, "services", "--json"))}
    assert services["web"] == (3, 3)
    assert services["shop_worker"][1] == 1
    # A service that was scaled up and down may have kept other slots than the first.
    tasks = ("service", "ps", "web", "db", "--filter", "desired-state=running", "--format", "{{.Name}}")
    assert {row["name"] for row in objects(run(lab, "tasks", "--json"))} >= set(lab.manager.docker(*tasks).split())
    assert "labnet" in {row["name"] for row in objects(run(lab, "networks", "--json"))}
    containers = objects(run(lab, "ps", "--json"))
    assert ("localbox", "manager1") in {(row["name"], row["node"]) for row in containers}


def test_crash_looping_service_is_reported_as_failing(lab: Lab) -> None:
    # GIVEN a service that fails every few seconds
    lab.manager.docker("service", "update", "-d", "--force", "--restart-delay=1s", "shop_worker")
    end = time.monotonic() + 60
    state = ""
    while state != "failing" and time.monotonic() < end:
        (row,) = objects(run(lab, "services", "--json", "--filter", "name=shop_worker"))
        state = row["state"]
    assert state == "failing"
    assert "shop_worker.1" in run(lab, "tasks", "-a", "--filter", "service=shop_worker").stdout.decode()


def test_events_follow_streams_until_stdout_closes(lab: Lab) -> None:
    def emit_events() -> None:
        lab.manager.docker("create", "--name", "headless-made", "lab/box:1")
        lab.manager.docker("rm", "-f", "headless-made")

    # GIVEN a process that follows the events of one container
    with subprocess.Popen(
        subcommand(lab.manager, "events", "--follow", "--json", "-f", "name=headless-made"), stdout=-1
    ) as program:
        assert program.stdout is not None
        # WHEN the docker CLI creates it repeatedly, until the stream is connected
        end = time.monotonic() + 60
        line = b""
        while not line and time.monotonic() < end:
            emit_events()
            line = program.stdout.readline() if _readable(program) else b""
            line = b"" if b"unasked" in line else line
        # WHEN stdout is closed THEN the next event ends the process; a signal would only reach nsenter
        program.stdout.close()
        emit_events()
        assert program.wait(60) == 141
    # THEN the event was printed with its node
    event = json.loads(line)
    assert (event["type"], event["node"], event["name"]) == ("container", "manager1", "headless-made")


def _readable(program: subprocess.Popen[bytes]) -> bool:
    assert program.stdout is not None
    return bool(select.select([program.stdout], [], [], 2)[0])


def test_exec_passes_binary_data_and_exit_code(lab: Lab) -> None:
    # WHEN a command echoes every byte value, and writes to both streams
    all_bytes = bytes(range(256)) * 4096
    script = "cat; echo to-stderr >&2; exit 9"
    result = run(lab, "exec", "-i", "localbox", "--", "sh", "-c", script, stdin=all_bytes)
    # THEN the output is intact, with separate streams and the exit code
    assert (result.returncode, result.stdout == all_bytes, result.stderr) == (9, True, b"to-stderr\n")


@pytest.mark.parametrize(
    ("args", "code"),
    [
        (["localbox", "--", "true"], 0),
        (["localbox", "--", "no-such-program"], None),  # as docker exec: 126 on 20.10, 127 on current engines
        (["localbox", "--", "/etc"], 126),
        (["-i", "agent.manager1"], 127),
        (["db", "--", "true"], 0),  # it runs on a worker, which is reached over SSH
        (["no-such-container", "--", "true"], 1),
        (["--readonly", "localbox", "--", "true"], 1),
    ],
)
def test_exit_codes(lab: Lab, args: list[str], code: int | None) -> None:
    missing = 127 if lab.manager.current else 126
    assert run(lab, "exec", *args).returncode == (missing if code is None else code)


def test_exec_honours_user_workdir_and_env(lab: Lab) -> None:
    # WHEN a command is run as another user, elsewhere, with more environment
    args = ["-u", "65534", "-w", "/tmp", "-e", "COLOUR=red", "localbox", "sh", "-c", "id -u; pwd; echo $COLOUR"]
    # THEN all three options apply
    assert run(lab, "exec", *args).stdout == b"65534\n/tmp\nred\n"


def test_exec_in_one_or_all_replicas(lab: Lab) -> None:
    # GIVEN the names of web's containers on this node
    local = {str(row["name"]) for row in objects(run(lab, "ps", "--json", "-f", "service=web"))}
    # WHEN a command is run in the service
    result = run(lab, "exec", "web", "--", "hostname")
    # THEN it runs in one replica
    assert (result.returncode, result.stdout.count(b"\n")) == (0, 1)
    # WHEN it is run in all THEN the local replicas respond, and unreachable ones are reported
    every = run(lab, "exec", "--all", "web", "--json", "--", "hostname")
    assert {row["name"] for row in objects(every)} >= local
    assert every.returncode == (0 if b"unasked" not in every.stdout else 3)


@pytest.fixture
def shell(lab: Lab) -> Iterator[Tmux]:
    """A login shell on the manager, in a terminal of 80x24."""
    if shutil.which("tmux") is None:
        pytest.fail("tmux is not installed; run tests/lab/packages.sh")
    with Tmux(lab.manager.enter(["bash", "--norc"], cwd=ROOT), env={"PS1": "manager> "}) as tmux:
        tmux.wait("manager>")
        yield tmux


def test_interactive_shell_runs_nano_and_restores_the_terminal(shell: Tmux) -> None:
    # GIVEN the current terminal settings
    shell.type("stty -g > /tmp/before; clear\n")
    # WHEN a shell is opened by the container's name alone
    shell.type(f"{sys.executable} -m tui.app.cli exec localbox\n")
    shell.wait("#")
    shell.type("nano /tmp/written\n")
    shell.wait("^X Exit")
    shell.type("by nano")
    shell.keys("C-o", "Enter", "C-x")
    shell.gone("^X Exit")
    shell.type("clear; cat /tmp/written; stty size; exit 5\n")
    # THEN nano worked, at the terminal's size, the exit code is the shell's
    shell.wait("by nano")
    shell.wait("24 80")
    shell.wait("manager>")
    shell.type("echo code=$?; stty -g | diff - /tmp/before && echo same-terminal\n")
    shell.wait("code=5")
    # THEN the terminal settings are restored
    shell.wait("\nsame-terminal")
