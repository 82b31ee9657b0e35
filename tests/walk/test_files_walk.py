"""The walk through containers on a worker: a file edited there, copies both ways, one cancelled, a port forwarded."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.lab.images import BOX, DISTROLESS
from tests.lab.lab import Lab
from tests.walk.tmux import Tmux

pytestmark = pytest.mark.lab
ROOT = Path(__file__).parents[2]
SIZE = 100_000_000
#: Makes an HTTP request where the manager's loopback is.
_GET = "import sys, urllib.request as r; sys.stdout.write(r.urlopen(sys.argv[1], timeout=20).read().decode())"


def argv(lab: Lab, *words: str) -> list[str]:
    """dnet-tui as root typed it after a login on the manager."""
    return lab.manager.enter([sys.executable, "-m", "tui.cli", *words], cwd=ROOT)


def run(lab: Lab, *words: str) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(argv(lab, *words), capture_output=True, timeout=120)


def interrupt(entered: subprocess.Popen[bytes]) -> None:
    """Presses ctrl-c in a program that was started in a machine: ``nsenter`` waits for it as its child."""
    os.kill(int(Path(f"/proc/{entered.pid}/task/{entered.pid}/children").read_text()), signal.SIGINT)


@pytest.fixture
def container(lab: Lab) -> Iterator[Callable[[str], str]]:
    """Starts a container of an image on the worker: the swarm may have moved its own elsewhere."""
    worker, made = lab.nodes["worker1"], list[str]()

    def start(image: str) -> str:
        made.append(worker.docker("run", "-d", image).strip()[:12])
        return made[-1]

    yield start
    for ident in made:
        worker.docker("rm", "-f", ident)


def inside(lab: Lab, ident: str, *command: str) -> str:
    return lab.nodes["worker1"].docker("exec", ident, *command)


def test_a_large_file_goes_to_a_worker_and_back(lab: Lab, container: Callable[[str], str], tmp_path: Path) -> None:
    worker, ident, source = lab.nodes["worker1"], container(BOX), tmp_path / "big"
    pid = worker.docker("inspect", "-f", "{{.State.Pid}}", ident).strip()
    subprocess.run(["sh", "-c", f"head -c {SIZE} /dev/urandom > {source}"], check=True)
    # WHEN it is copied into a container on another node, and out again
    there = run(lab, "cp", str(source), f"{ident}:/tmp/big")
    back = run(lab, "cp", f"{ident}:/tmp/big", str(tmp_path / "back"))
    # THEN it is the same
    assert (there.returncode, back.returncode) == (0, 0), there.stderr + back.stderr
    assert subprocess.run(["cmp", source, tmp_path / "back"]).returncode == 0
    # WHEN a copy over it is ended half-way
    source.write_bytes(b"")
    with source.open("r+b") as file:
        file.truncate(40_000_000_000)
    copying = subprocess.Popen(argv(lab, "cp", str(source), f"{ident}:/tmp/big"), stderr=subprocess.PIPE)
    # The engine answers nothing else about a container while it copies, so its node is asked.
    while ".dnet-part" not in worker.run("ls", "-A", f"/proc/{pid}/root/tmp"):
        assert copying.poll() is None
    interrupt(copying)
    assert copying.wait(60) == 130
    # THEN the old file is whole, and nothing is beside it
    assert inside(lab, ident, "ls", "-A", "/tmp").split() == ["big"]
    assert inside(lab, ident, "stat", "-c", "%s", "/tmp/big").strip() == str(SIZE)
    inside(lab, ident, "rm", "/tmp/big")


def test_a_file_is_edited_in_a_container_on_a_worker(lab: Lab, container: Callable[[str], str]) -> None:
    ident = container(BOX)
    inside(
        lab, ident, "sh", "-c", "mkdir /tmp/e; echo old > /tmp/e/note; chown 33:44 /tmp/e/note; chmod 640 /tmp/e/note"
    )
    line = f"cd {ROOT} && EDITOR='sed -i s/old/new/' exec {sys.executable} -m tui.cli --view containers"
    with Tmux(lab.manager.enter(["sh", "-c", line]), columns=120, rows=36) as app:
        app.until(lambda _: "worker1" in app.listed(), "the containers of the worker")
        app.keys("/")
        app.type(ident)
        app.wait(f"/{ident[:12]}")
        app.keys("Enter")
        app.wait("━━ 1 of")
        app.keys("f")
        for folder in ("tmp", "e"):
            app.wait(f"{folder}/")
            app.keys("/")
            app.type(f"^{folder}$")
            app.keys("Enter")
            app.wait("━━ 1 of")
            app.keys("Enter")
        app.wait("note")
        app.keys("j")
        app.wait("1  old")
        app.keys("e")
        app.wait("/tmp/e/note written, owner and mode kept")
    assert inside(lab, ident, "stat", "-c", "%u:%g %a", "/tmp/e/note").strip() == "33:44 640"
    assert inside(lab, ident, "cat", "/tmp/e/note") == "new\n"
    inside(lab, ident, "rm", "-r", "/tmp/e")


@pytest.mark.parametrize(("image", "page"), [(BOX, "lab box"), (DISTROLESS, "lab distroless")])
def test_a_port_of_a_container_on_a_worker(lab: Lab, container: Callable[[str], str], image: str, page: str) -> None:
    # GIVEN a port that the swarm does not publish, also of an image without any program
    forwarding = subprocess.Popen(argv(lab, "forward", container(image), "80:18080"), stderr=subprocess.PIPE)
    try:
        assert forwarding.stderr is not None
        assert "127.0.0.1:18080 is port 80" in forwarding.stderr.readline().decode()
        # THEN it is on the manager's loopback
        got = subprocess.run(
            lab.manager.enter([sys.executable, "-c", _GET, "http://127.0.0.1:18080/"]), capture_output=True, timeout=60
        )
        assert page in got.stdout.decode(), got.stderr
    finally:
        interrupt(forwarding)
        assert forwarding.wait(60) == 130
