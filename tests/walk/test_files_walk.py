"""Containers on a worker: editing a file, copying in and out, cancelling a copy, forwarding a port."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.lab.images import BOX, DISTROLESS
from tests.lab.lab import Lab
from tests.lab.program import dnet_tui, subcommand
from tests.walk.test_headless_walk import run
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
SIZE = 100_000_000
#: Makes an HTTP request; run in the manager's network namespace.
_GET = "import sys, urllib.request as r; sys.stdout.write(r.urlopen(sys.argv[1], timeout=20).read().decode())"


def interrupt(process: subprocess.Popen[bytes]) -> None:
    """Sends SIGINT to a program running on a lab node, where it is the child of ``nsenter``."""
    os.kill(int(Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text()), signal.SIGINT)


@pytest.fixture
def container(lab: Lab) -> Iterator[Callable[[str], str]]:
    """Starts a container of an image on the worker: the swarm may have moved its own elsewhere."""
    worker, started = lab.nodes["worker1"], list[str]()

    def start(image: str) -> str:
        started.append(worker.docker("run", "-d", image).strip()[:12])
        return started[-1]

    yield start
    for container_id in started:
        worker.docker("rm", "-f", container_id)


def exec_on_worker(lab: Lab, container_id: str, *command: str) -> str:
    return lab.nodes["worker1"].docker("exec", container_id, *command)


def test_large_file_round_trip_and_cancelled_copy(lab: Lab, container: Callable[[str], str], tmp_path: Path) -> None:
    worker, container_id, source = lab.nodes["worker1"], container(BOX), tmp_path / "big"
    pid = worker.docker("inspect", "-f", "{{.State.Pid}}", container_id).strip()
    subprocess.run(["sh", "-c", f"head -c {SIZE} /dev/urandom > {source}"], check=True)
    # WHEN it is copied into a container on another node, and out again
    copy_in = run(lab, "cp", str(source), f"{container_id}:/tmp/big")
    copy_out = run(lab, "cp", f"{container_id}:/tmp/big", str(tmp_path / "back"))
    # THEN it is the same
    assert (copy_in.returncode, copy_out.returncode) == (0, 0), copy_in.stderr + copy_out.stderr
    assert subprocess.run(["cmp", source, tmp_path / "back"]).returncode == 0
    # WHEN a copy that would overwrite it is interrupted
    source.write_bytes(b"")
    with source.open("r+b") as file:
        file.truncate(5_000_000_000)
    copying = subprocess.Popen(
        subcommand(lab.manager, "cp", str(source), f"{container_id}:/tmp/big"), stderr=subprocess.PIPE
    )
    # The engine blocks other requests about the container during a copy, so check on the node itself.
    while ".dnet-part" not in worker.run("ls", "-A", f"/proc/{pid}/root/tmp"):
        assert copying.poll() is None
        time.sleep(0.1)
    interrupt(copying)
    assert copying.wait(60) == 130
    # THEN the old file is intact, and no staging file remains
    assert exec_on_worker(lab, container_id, "ls", "-A", "/tmp").split() == ["big"]
    assert exec_on_worker(lab, container_id, "stat", "-c", "%s", "/tmp/big").strip() == str(SIZE)
    exec_on_worker(lab, container_id, "rm", "/tmp/big")


def test_editing_a_remote_file_preserves_owner_and_mode(lab: Lab, container: Callable[[str], str]) -> None:
    container_id = container(BOX)
    exec_on_worker(
        lab,
        container_id,
        "sh",
        "-c",
        "mkdir /tmp/e; echo old > /tmp/e/note; chown 33:44 /tmp/e/note; chmod 640 /tmp/e/note",
    )
    command = dnet_tui(lab.manager, "--view", "containers", EDITOR="sed -i s/old/new/")
    with Tmux(command, columns=120, rows=36) as app:
        app.until(lambda _: "worker1" in app.listed(), "the containers of the worker")
        app.keys("/")
        app.type(container_id)
        app.wait(f"/{container_id[:12]}")
        app.keys("Enter")
        app.wait("━ 1 of")
        app.keys("f")
        for folder in ("tmp", "e"):
            app.wait(f"{folder}/")
            app.keys("/")
            app.type(f"^{folder}$")
            app.keys("Enter")
            app.wait("━ 1 of")
            app.keys("Enter")
        app.wait("note")
        app.keys("j")
        app.wait("1  old")
        app.keys("e")
        app.wait("/tmp/e/note written, owner and mode preserved")
    assert exec_on_worker(lab, container_id, "stat", "-c", "%u:%g %a", "/tmp/e/note").strip() == "33:44 640"
    assert exec_on_worker(lab, container_id, "cat", "/tmp/e/note") == "new\n"
    exec_on_worker(lab, container_id, "rm", "-r", "/tmp/e")


@pytest.mark.parametrize(("image", "page"), [(BOX, "lab box"), (DISTROLESS, "lab distroless")])
def test_forward_to_a_container_on_a_worker(lab: Lab, container: Callable[[str], str], image: str, page: str) -> None:
    # GIVEN a port that the swarm does not publish, also of an image without any program
    forwarding = subprocess.Popen(
        subcommand(lab.manager, "forward", container(image), "80:18080"), stderr=subprocess.PIPE
    )
    try:
        assert forwarding.stderr is not None
        assert "forwarding 127.0.0.1:18080 to port 80" in forwarding.stderr.readline().decode()
        # THEN it is on the manager's loopback
        response = subprocess.run(
            lab.manager.enter([sys.executable, "-c", _GET, "http://127.0.0.1:18080/"]), capture_output=True, timeout=60
        )
        assert page in response.stdout.decode(), response.stderr
    finally:
        interrupt(forwarding)
        assert forwarding.wait(60) == 130
